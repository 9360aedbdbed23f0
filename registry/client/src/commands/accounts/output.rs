//! Prints accounts and tokens as text.

use crate::api::{print_json, print_warnings};
use crate::table::{marks, print_rows};
use crate::terminal::print_line;
use crate::times::now;
use roadstead_api::accounts::Account;
use roadstead_api::grants::GrantBody;
use roadstead_api::tokens::Token;
use roadstead_types::time;
use roadstead_types::time::Time;

pub(super) fn print_accounts(accounts: &[Account]) {
    let rows = accounts.iter().map(|account| account_row(account, now()));
    print_rows(["NAME", "STATUS", "EXPIRES", "GROUPS", "PERMISSIONS", "AUTHOR"], rows);
}

/// `now` is the time of this machine: the API does not tell which accounts have expired.
fn account_row(account: &Account, now: Time) -> [String; 6] {
    [
        account.name.clone(),
        marks([
            (account.administrator, "administrator"),
            (account.scanner, "scanner"),
            (account.second_site, "second site"),
            (account.disabled, "disabled"),
            (is_expired(account, now), "expired"),
        ]),
        account.expires.clone().unwrap_or_default(),
        Vec::from_iter(account.groups.clone()).join(","),
        account.grants.iter().map(grant_text).collect::<Vec<_>>().join(", "),
        account.authored.text().unwrap_or_default(),
    ]
}

/// Prints one account.
pub(super) fn print_account(account: &Account, now: Time) {
    print_line(&format!("{} {}", account.kind, account.name));

    let line = |name: &str, text: &str| {
        if !text.is_empty() {
            print_line(&format!("  {name:<14} {text}"));
        }
    };
    let yes = |is: bool| if is { "yes" } else { "" };

    line("description", &account.description);
    line("created", &account.created);
    line("author", &account.authored.text().unwrap_or_default());
    line(if is_expired(account, now) { "expired" } else { "expires" }, account.expires.as_deref().unwrap_or_default());
    line("administrator", yes(account.administrator));
    line("scanner", yes(account.scanner));
    line("second site", yes(account.second_site));
    line("disabled", yes(account.disabled));
    line("groups", &account.groups.iter().map(String::as_str).collect::<Vec<_>>().join(" "));
    for grant in &account.grants {
        line("grant", &grant_text(grant));
    }
}

pub(super) fn print_tokens(tokens: &[Token]) {
    let row = |token: Token| {
        [
            token.id,
            token.expires.unwrap_or_else(|| "with the account".to_owned()),
            token.last_used.unwrap_or_else(|| "never".to_owned()),
            token.limits.iter().flatten().map(grant_text).collect::<Vec<_>>().join(", "),
            token.author.unwrap_or_default(),
            token.description,
        ]
    };
    print_rows(["ID", "EXPIRES", "LAST USED", "LIMITED TO", "AUTHOR", "DESCRIPTION"], tokens.iter().cloned().map(row));
}

fn is_expired(account: &Account, now: Time) -> bool {
    account.expires.as_deref().and_then(time::parse).is_some_and(|end| end <= now)
}

fn grant_text(grant: &GrantBody) -> String {
    format!("{} {}", grant.role_or_verbs(","), grant.repositories)
}

/// Prints an account in an answer of the API.
pub fn show(account: &Account, as_json: bool) -> anyhow::Result<()> {
    print_warnings(&account.warnings);
    if as_json {
        return print_json(account);
    }
    print_account(account, now());
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_expired_account_is_marked_in_the_list() {
        let account: Account = serde_json::from_value(json!({
            "name": "ci", "kind": "robot", "description": "", "created": "2026-01-01T00:00:00Z", "disabled": false,
            "administrator": false, "expires": "2026-06-01T00:00:00Z", "groups": [], "grants": [], "hasPassword": false,
        }))
        .unwrap();
        let at = |text| account_row(&account, time::parse(text).unwrap());
        assert_eq!(at("2026-05-31T23:59:59Z")[1..3], ["", "2026-06-01T00:00:00Z"]);
        assert_eq!(at("2026-06-01T00:00:00Z")[1..3], ["expired", "2026-06-01T00:00:00Z"]);
    }
}
