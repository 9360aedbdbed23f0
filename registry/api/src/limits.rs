//! Limits: how many requests and bytes an account may have each second.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::replications::parse_bandwidth;
use crate::stored::StoredKind;
use roadstead_config::input::document::{Definition, InKubernetes, not_null};
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::policy::SubjectPattern;
use roadstead_protocol::gate::Rule;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::Time;

pub const LIMITS: &str = "limits";
const MAX_SUBJECTS: usize = 100;

/// Slows down accounts. Each one that it matches has the whole limit, together with the robots that it has created as a repository
/// administrator. Of several limits, the lowest applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limit {
    /// Subjects as in a policy, such as `robot:ci` or `robot:*`, but no groups. With `anonymous`, each address has the limit.
    #[schemars(length(min = 1, max = 100))]
    pub subjects: Vec<String>,
    /// Further requests get status 429. After a pause, at least 50 can come at once.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    #[schemars(range(min = 1))]
    pub requests_per_second: Option<u32>,
    /// The most bytes a second of pulls and pushes together, such as `20Mi`. Transfers are slowed to it.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub bandwidth: Option<String>,
}

impl Limit {
    pub fn subject_patterns(&self) -> Result<Vec<SubjectPattern>, Message> {
        if !(1..=MAX_SUBJECTS).contains(&self.subjects.len()) {
            return Err(message!("a limit needs 1 to 100 subjects", "限速需要 1 到 100 個對象").naming(["subjects"]));
        }

        let parse = |text: &String| {
            if text.trim().starts_with("group:") {
                return Err(message!(
                    "{text:?} is a group, and a limit applies to accounts; list them, or use a pattern such as robot:ci-*",
                    "{text:?} 是群組，而限速適用於帳號；請逐一列出，或使用 robot:ci-* 這類樣式"
                ));
            }
            text.trim().parse()
        };
        self.subjects.iter().map(parse).collect::<Result<_, _>>().map_err(|why| why.in_field("subjects"))
    }

    pub fn bytes_per_second(&self) -> Result<Option<u64>, Message> {
        self.bandwidth.as_deref().map(parse_bandwidth).transpose()
    }

    /// The local accounts that it names without a pattern.
    pub fn named_accounts(&self) -> Vec<(AccountKind, String)> {
        let named = |subject: &String| {
            let (kind, name) = subject.trim().split_once(':').filter(|_| !subject.contains('*'))?;
            let kind = [AccountKind::User, AccountKind::Robot].into_iter().find(|known| known.into_str() == kind)?;
            Some((kind, name.to_owned()))
        };
        self.subjects.iter().filter_map(named).collect()
    }
}

/// The warning about one of [`Limit::named_accounts`] that does not exist. It can be created later.
pub fn missing_account(kind: AccountKind, name: &str) -> Message {
    let subject = format!("{}:{name}", kind.into_str());
    message!("there is no account {subject}, so it is not limited", "找不到帳號 {subject}，因此不會對它限速")
}

impl Definition for Limit {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryLimit");
}

impl StoredKind for Limit {
    const NOUN: &str = "limit";
    const PLURAL: &str = LIMITS;
    const PUT: &str = "Creates or changes a limit. It also applies to running transfers.";
    const SAMPLE: &str = "\
subjects: [robot:ci]  # with robot:*, each robot has this limit
requestsPerSecond: 100
bandwidth: 50Mi       # bytes a second";

    fn validate(&self) -> Result<(), Message> {
        self.subject_patterns()?;

        match (self.requests_per_second, self.bytes_per_second()?) {
            (None, None) => Err(message!(
                "a limit needs requestsPerSecond, bandwidth or both",
                "限速需要 requestsPerSecond、bandwidth 或兩者"
            )
            .naming(["requestsPerSecond", "bandwidth"])),
            (Some(0), _) => Err(message!(
                "requestsPerSecond must be at least 1; to stop an account, disable it",
                "requestsPerSecond 至少為 1；若要停止帳號，請將它停用"
            )
            .naming(["requestsPerSecond"])),
            _ => Ok(()),
        }
    }

    fn rule(&self) -> Result<Option<Rule>, Message> {
        Ok(None)
    }

    fn summary(&self, _: Time) -> String {
        let requests = self.requests_per_second.map(|requests| format!("{requests} requests/s"));
        let bytes = self.bandwidth.as_ref().map(|bytes| format!("{}/s", bytes.trim().trim_end_matches("/s")));
        let rates: Vec<_> = requests.into_iter().chain(bytes).collect();
        format!("{} for {}", rates.join(" and "), self.subjects.join(", "))
    }
}
