//! Prints accounts and tokens as text.

use crate::cli::api::{print_json, print_warnings};
use crate::cli::authors::by_author;
use crate::cli::terminal::print_line;
use crate::cli::times::now;
use roadstead_api::accounts::Account;
use roadstead_api::grants::GrantBody;
use roadstead_api::tokens::Token;
use roadstead_types::time;
use roadstead_types::time::Time;

/// One line of the list of accounts. `now` is the time of this machine: the API does not tell which accounts have
/// expired.
pub(super) fn account_line(account: &Account, now: Time) -> String {
    let is_expired = is_expired(account, now);
    let marks = [(account.administrator, "administrator"), (account.disabled, "disabled"), (is_expired, "expired")];
    let marks: Vec<&str> = marks.iter().filter(|(is, _)| *is).map(|(_, mark)| *mark).collect();
    let groups: Vec<&str> = account.groups.iter().map(String::as_str).collect();
    let expiry = account.expires.as_ref().map(|at| format!("{} {at} ", expiry_label(is_expired))).unwrap_or_default();
    let grants = account.grants.iter().map(grant_text).collect::<Vec<_>>();
    format!(
        "{:<24} {:<24} {expiry}{}{}{}",
        account.name,
        marks.join(","),
        groups.join(" "),
        grants.join(", "),
        by_author(&account.authored)
    )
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
    line(expiry_label(is_expired(account, now)), account.expires.as_deref().unwrap_or_default());
    line("administrator", yes(account.administrator));
    line("disabled", yes(account.disabled));
    line("groups", &account.groups.iter().map(String::as_str).collect::<Vec<_>>().join(" "));
    for grant in &account.grants {
        line("grant", &grant_text(grant));
    }
}

/// One line of the list of tokens.
pub(super) fn token_line(token: &Token) -> String {
    let expires = token.expires.as_deref().unwrap_or("with the account");
    let used = token.last_used.as_deref().unwrap_or("never");
    let limits = token.limits.iter().flatten().map(|limit| format!("only {}  ", grant_text(limit)));
    let limits = limits.collect::<String>();
    let author = token.author.as_ref().map(|author| format!("by {author}  ")).unwrap_or_default();
    format!("{}  expires {expires:<20}  used {used:<20}  {limits}{author}{}", token.id, token.description)
}

fn is_expired(account: &Account, now: Time) -> bool {
    account.expires.as_deref().and_then(time::parse).is_some_and(|end| end <= now)
}

const fn expiry_label(is_expired: bool) -> &'static str {
    if is_expired { "expired" } else { "expires" }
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
        let at = |text| account_line(&account, roadstead_types::time::parse(text).unwrap());
        assert!(
            !at("2026-05-31T23:59:59Z").contains("expired") && at("2026-05-31T23:59:59Z").contains(" expires 2026-06")
        );
        assert!(
            at("2026-06-01T00:00:00Z").contains("expired") && at("2026-06-01T00:00:00Z").contains("expired 2026-06")
        );
    }
}
