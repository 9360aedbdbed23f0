//! The texts of the web UI in all languages. Each language is a value of [`Texts`], so a missing text does not compile. To add a text, add
//! a field to [`Texts`] and its value to each file in `texts/`.

mod english;
mod traditional_chinese;

use roadstead_api::stored::Title;

/// A language of the web UI.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Language {
    #[default]
    English,
    /// As written in Taiwan.
    TraditionalChinese,
}

impl Language {
    /// The language tag (BCP 47).
    pub const fn tag(self) -> &'static str {
        match self {
            Self::English => "en",
            Self::TraditionalChinese => "zh-Hant",
        }
    }

    pub const fn texts(self) -> &'static Texts {
        match self {
            Self::English => &english::TEXTS,
            Self::TraditionalChinese => &traditional_chinese::TEXTS,
        }
    }

    pub const fn choose(self, title: Title) -> &'static str {
        match self {
            Self::English => title.english,
            Self::TraditionalChinese => title.traditional_chinese,
        }
    }

    /// The language for a tag such as `en-GB` or `zh-TW`. `None` for languages that the web UI does not have.
    pub fn from_tag(tag: &str) -> Option<Self> {
        let tag = tag.trim().to_ascii_lowercase();
        let mut parts = tag.split('-');
        match parts.next()? {
            "en" => Some(Self::English),
            "zh" if parts.any(|part| matches!(part, "hant" | "tw" | "hk" | "mo")) => Some(Self::TraditionalChinese),
            _ => None,
        }
    }

    /// The first language that the reader prefers and the web UI has (RFC 9110, "Accept-Language").
    pub fn negotiate(accepted: &str) -> Self {
        let weight =
            |parameters: &str| parameters.trim().strip_prefix("q=").and_then(|q| q.parse().ok()).unwrap_or(1.0);
        let mut wanted: Vec<(f32, Self)> = accepted
            .split(',')
            .filter_map(|range| {
                let (tag, parameters) = range.split_once(';').unwrap_or((range, ""));
                Some((weight(parameters), Self::from_tag(tag)?))
            })
            .filter(|(weight, _)| *weight > 0.0)
            .collect();
        wanted.sort_by(|(a, _), (b, _)| b.total_cmp(a)); // stable: the first of equals wins
        wanted.first().map_or_else(Self::default, |(_, language)| *language)
    }
}

/// Every text of the web UI. In some, `{}` stands for a name or a number: see [`fill`].
#[derive(Debug)]
pub struct Texts {
    pub other_language: &'static str,
    pub other_language_name: &'static str,
    pub light: &'static str,
    pub dark: &'static str,
    pub system_theme: &'static str,
    pub skip: &'static str,
    pub pages: &'static str,
    pub actions: &'static str,

    pub search: &'static str,
    pub search_hint: &'static str,
    pub search_help: &'static str,
    pub filter: &'static str,
    pub filter_tags: &'static str,
    pub nothing_found: &'static str,
    pub show_all: &'static str,
    pub next: &'static str,
    pub older: &'static str,
    pub latest_first: &'static str,
    pub by_name: &'static str,

    pub repositories: &'static str,
    pub no_repositories: &'static str,
    pub no_tags: &'static str,
    pub name: &'static str,
    pub tag: &'static str,
    pub tags: &'static str,
    pub image: &'static str,
    pub digest: &'static str,
    pub size: &'static str,
    pub download: &'static str,
    pub created: &'static str,
    pub pushed: &'static str,
    pub first_pushed: &'static str,
    pub pulled: &'static str,
    pub platforms: &'static str,
    pub no_platform: &'static str,
    pub unknown_platform: &'static str,
    pub signed: &'static str,
    pub signature: &'static str,
    pub signed_hint: &'static str,
    pub used_by: &'static str,
    pub uses_incomplete: &'static str,
    pub kind: &'static str,
    pub layers: &'static str,
    pub content: &'static str,
    pub attachments: &'static str,

    pub configuration: &'static str,
    pub entrypoint: &'static str,
    pub command: &'static str,
    pub user: &'static str,
    pub directory: &'static str,
    pub ports: &'static str,
    pub environment: &'static str,
    pub built: &'static str,

    pub copied: &'static str,
    pub copy_command: &'static str,
    pub copy_command_of: &'static str,
    pub copy_digest: &'static str,
    pub copy_digest_of: &'static str,

    pub changes: &'static str,
    pub no_changes: &'static str,
    pub change: &'static str,
    pub change_pushed: &'static str,
    pub change_moved: &'static str,
    pub change_set: &'static str,
    pub change_deleted: &'static str,
    pub when: &'static str,
    pub who: &'static str,
    pub on_the_host: &'static str,
    pub anonymous: &'static str,
    pub history: &'static str,
    pub now: &'static str,
    pub was_deleted: &'static str,
    pub point_here: &'static str,
    pub set_tag_hint: &'static str,
    pub set_tag: &'static str,
    pub undo: &'static str,
    pub reverted: &'static str,

    pub delete: &'static str,
    pub delete_repository: &'static str,
    pub delete_tag_only: &'static str,
    pub delete_image: &'static str,
    pub deletes_copy: &'static str,
    pub deletes_image: &'static str,
    pub deletes_repository: &'static str,
    pub delete_now: &'static str,
    pub delete_restorable: &'static str,
    pub cancel: &'static str,
    pub protected: &'static str,
    pub go_on: &'static str,
    pub deletes_write_once: &'static str,
    pub moves_write_once: &'static str,
    pub lifts_deny: &'static str,
    pub lifts_write_once: &'static str,
    pub and_more: &'static str,
    pub lift_rule: &'static str,
    pub done_lifted: &'static str,
    pub open_to_all: &'static str,
    pub deleted_images: &'static str,
    pub nothing_deleted: &'static str,
    pub until: &'static str,
    pub bring_back: &'static str,

    pub done_moved: &'static str,
    pub done_deleted: &'static str,
    pub done_undone: &'static str,

    pub not_found: &'static str,
    pub not_found_hint: &'static str,
    pub login_required: &'static str,
    pub login_required_hint: &'static str,
    pub failed: &'static str,

    pub log_in: &'static str,
    pub log_in_with: &'static str,
    pub log_out: &'static str,
    pub password: &'static str,
    pub user_name: &'static str,
    pub wrong_password: &'static str,
    pub login_needs_https: &'static str,
    pub first_administrator: &'static str,
    pub first_administrator_hint: &'static str,
    pub token: &'static str,
    pub account: &'static str,
    pub groups: &'static str,
    pub password_again: &'static str,
    pub log_in_again: &'static str,
    pub change_password: &'static str,
    pub new_password: &'static str,
    pub sessions: &'static str,
    pub sessions_of: &'static str,
    pub this_browser: &'static str,
    pub address: &'static str,

    pub tokens: &'static str,
    pub no_tokens: &'static str,
    pub tokens_hint: &'static str,
    pub new_token: &'static str,
    pub author: &'static str,
    pub description: &'static str,
    pub expires: &'static str,
    pub never: &'static str,
    pub last_used: &'static str,
    pub days: &'static str,
    pub read_only: &'static str,
    pub token_created: &'static str,
    pub token_login: &'static str,
    pub token_ci: &'static str,
    pub copy_token: &'static str,

    pub access: &'static str,
    pub access_to: &'static str,
    pub access_hint: &'static str,
    pub subject: &'static str,
    pub subject_hint: &'static str,
    pub role: &'static str,
    pub denied: &'static str,
    pub given_in: &'static str,
    pub rule_number: &'static str,
    pub policy_of: &'static str,
    pub robot_of: &'static str,
    pub nobody_yet: &'static str,
    pub everyone: &'static str,
    pub give_access: &'static str,
    pub take_access: &'static str,
    pub ci_access: &'static str,
    pub ci_hint: &'static str,
    pub create_robot: &'static str,
    pub ask: &'static str,
    pub ask_hint: &'static str,
    pub allowed: &'static str,
    pub refused: &'static str,
    pub role_pull: &'static str,
    pub role_create: &'static str,
    pub verb_overwrite: &'static str,
    pub role_push: &'static str,
    pub role_delete: &'static str,
    pub role_admin: &'static str,

    pub administration: &'static str,
    pub users: &'static str,
    pub robots: &'static str,
    pub new_user: &'static str,
    pub new_robot: &'static str,
    pub no_accounts: &'static str,
    pub administrator: &'static str,
    pub disabled: &'static str,
    pub objects_go_on: &'static str,
    pub delete_account_hint: &'static str,
    pub disabled_hint: &'static str,
    pub status: &'static str,
    pub save: &'static str,
    pub permissions: &'static str,
    pub permissions_hint: &'static str,
    pub groups_hint: &'static str,
    pub members: &'static str,
    pub no_groups: &'static str,
    pub add_member: &'static str,
    pub policies: &'static str,
    pub issuers: &'static str,
    pub quotas: &'static str,
    pub mirrors: &'static str,
    pub no_mirrors: &'static str,
    pub new_mirror: &'static str,
    pub upstream: &'static str,
    pub hits: &'static str,
    pub misses: &'static str,
    pub served: &'static str,
    pub downloaded: &'static str,
    pub pulls_left: &'static str,
    pub managed_by: &'static str,
    pub mirror_deleted: &'static str,
    pub delete_mirror_hint: &'static str,
    pub mirror_note: &'static str,
    pub retentions: &'static str,
    pub exceeded_limit: &'static str,
    pub limit_hint: &'static str,
    pub confirm: &'static str,
    pub replay_days: &'static str,
    pub try_rules: &'static str,
    pub newest_hint: &'static str,
    pub trial: &'static str,
    pub report: &'static str,
    pub empty_report: &'static str,
    pub partial_report: &'static str,
    pub deletion: &'static str,
    pub reason: &'static str,
    pub report_only: &'static str,
    pub kept: &'static str,
    pub used_later: &'static str,
    pub expires_on: &'static str,
    pub would_expire_on: &'static str,
    pub delete_retention_hint: &'static str,
    pub webhooks: &'static str,
    pub webhook_secret: &'static str,
    pub copy_secret: &'static str,
    pub webhook_hint: &'static str,
    pub receiver: &'static str,
    pub delivered: &'static str,
    pub pending: &'static str,
    pub failed_events: &'static str,
    pub resend: &'static str,
    pub delete_webhook_hint: &'static str,
    pub notes: &'static str,
    pub deprecated: &'static str,
    pub deprecate: &'static str,
    pub end_deprecation: &'static str,
    pub deprecate_hint: &'static str,
    pub audit: &'static str,
    pub new_document: &'static str,
    pub document_hint: &'static str,
    pub delete_rules_hint: &'static str,
    pub rules: &'static str,
    pub no_documents: &'static str,
    pub used: &'static str,
    pub limit_size: &'static str,
    pub limit_tags: &'static str,
    pub no_quotas: &'static str,
    pub still_counted: &'static str,
    pub new_quota: &'static str,
    pub no_records: &'static str,
    pub refused_pulls: &'static str,
    pub denied_short: &'static str,
    pub details: &'static str,
    pub repository: &'static str,
    pub group: &'static str,
    pub policy: &'static str,
    pub quota: &'static str,
    pub issuer: &'static str,
    pub object_saved: &'static str,
    pub object_deleted: &'static str,
    pub write_once_tags: &'static str,

    pub registry: &'static str,
    pub storage: &'static str,
    pub stored: &'static str,
    pub largest: &'static str,
    pub no_limit: &'static str,
    pub free: &'static str,
    pub blobs: &'static str,
    pub manifests: &'static str,
    pub reclaimed: &'static str,
    pub set_aside: &'static str,
    pub health: &'static str,
    pub node: &'static str,
    pub leader: &'static str,
    pub up_to_date: &'static str,
    pub behind: &'static str,
    pub unreachable: &'static str,
    pub level: &'static str,
    pub version: &'static str,
    pub backups: &'static str,
    pub no_backups: &'static str,
    pub host_only: &'static str,
    pub objects: &'static str,
    pub done_saved: &'static str,
    pub done_gone: &'static str,
    pub finish: &'static str,

    pub show: &'static str,
    pub since: &'static str,
    pub up_to: &'static str,
    pub not_known: &'static str,
    pub past_tags: &'static str,
    pub promote: &'static str,
    pub promote_hint: &'static str,
    pub images_and_tags: &'static str,
    pub release_name: &'static str,
    pub people: &'static str,
    pub people_hint: &'static str,
    pub last_seen: &'static str,
    pub suspended: &'static str,
    pub revoke_access: &'static str,
    pub external_groups: &'static str,
    pub token_limits: &'static str,
}

impl Texts {
    pub fn in_days(&self, days: &str) -> String {
        fill(self.days, days)
    }
}

/// Puts a value in the place of `{}`.
pub fn fill(text: &str, value: &str) -> String {
    text.replacen("{}", value, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preferred_language_is_chosen() {
        for (accepted, language) in [
            ("", Language::English),
            ("de-DE,de;q=0.9", Language::English),
            ("zh-TW,zh;q=0.9,en-US;q=0.8,en;q=0.7", Language::TraditionalChinese),
            ("zh-Hant-HK", Language::TraditionalChinese),
            ("zh-CN,zh;q=0.9", Language::English),
            ("en;q=0.5, zh-Hant;q=0.8", Language::TraditionalChinese),
            ("zh-Hant;q=0, en", Language::English),
            ("*;q=0.5", Language::English),
        ] {
            assert_eq!(Language::negotiate(accepted), language, "{accepted:?}");
        }
    }

    #[test]
    fn texts_of_both_languages_have_the_same_places() {
        let places = |language: Language| -> Vec<(String, usize)> {
            let all = format!("{:#?}", language.texts());
            let fields = all.lines().filter_map(|line| line.split_once(": "));
            fields.map(|(name, text)| (name.trim().to_owned(), text.matches("{}").count())).collect()
        };
        assert_eq!(places(Language::English), places(Language::TraditionalChinese));
    }
}
