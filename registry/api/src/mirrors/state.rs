//! The state of a mirror, which follows from a check of its upstreams. Pure.

use super::{MirrorCheck, NamedMirror};
use crate::health::{Health, State};
use roadstead_types::message::Message;

/// A mirror with the result of checking its upstreams.
#[derive(Clone, Debug)]
pub struct CheckedMirror {
    pub mirror: NamedMirror,
    pub state: State,
    /// Why each failing upstream fails, or why none was checked.
    pub problems: Vec<Message>,
}

impl NamedMirror {
    /// Whether it fetches from an upstream, which can be checked.
    pub fn has_upstream(&self) -> bool {
        !self.deleted && self.definition.from.as_ref().is_some_and(|from| !from.is_empty())
    }
}

impl MirrorCheck {
    /// Each upstream that fails, with its error.
    pub fn problems(&self) -> Vec<Message> {
        self.upstreams.iter().filter_map(|test| Some(test.error.as_ref()?.about(&test.address))).collect()
    }
}

impl CheckedMirror {
    /// `check` is `None` if none was attempted, and has the reason if it was refused.
    pub fn of(mirror: NamedMirror, check: Option<Result<MirrorCheck, Message>>) -> Self {
        let (checked, problems) = match check {
            Some(Ok(check)) => (check.upstreams.len(), check.problems()),
            Some(Err(why)) => (0, vec![why]),
            None => (0, Vec::new()),
        };

        let state = if mirror.deleted {
            Health::Neutral.titled("Deleted", "已刪除")
        } else if !mirror.definition.routes.is_empty() {
            Health::Neutral.titled("Group", "群組")
        } else if !mirror.has_upstream() {
            Health::Neutral.titled("No upstream", "沒有上游")
        } else if checked == 0 {
            Health::Unchecked.titled("Not checked", "未檢查")
        } else if problems.len() == checked {
            Health::Failing.titled("Unreachable", "無法連線")
        } else if !problems.is_empty() {
            Health::Failing.titled("Partly unreachable", "部分無法連線")
        } else if mirror.limits.iter().any(|limit| limit.remaining == 0) {
            Health::Warning.titled("Pull limit reached", "已達拉取上限")
        } else {
            Health::Good.titled("Reachable", "可連線")
        };

        Self { mirror, state, problems }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirrors::{LimitBody, MirrorBody, SourceBody};
    use crate::resource::ConnectionTest;
    use roadstead_protocol::delta::Savings;

    fn mirror() -> NamedMirror {
        NamedMirror {
            name: "hub".into(),
            managed_by: "administrator".into(),
            deleted: false,
            definition: MirrorBody { from: Some(vec![SourceBody::default(); 2]), ..MirrorBody::default() },
            manifests: 0,
            stored_bytes: 0,
            evicted_bytes: 0,
            hits: 0,
            misses: 0,
            served_bytes: 0,
            upstream_bytes: 0,
            savings: Savings::default(),
            limits: Vec::new(),
        }
    }

    fn check(failures: [bool; 2]) -> MirrorCheck {
        let test = |fails: bool| ConnectionTest { address: "a".into(), error: fails.then(|| "timed out".into()) };
        MirrorCheck { upstreams: failures.map(test).into() }
    }

    #[test]
    fn a_mirror_is_good_only_if_all_of_its_upstreams_have_answered_and_allow_pulls() {
        let limits = vec![LimitBody { url: "a".into(), remaining: 0, limit: 100 }];
        for (mirror, check, expected) in [
            (mirror(), Some(Ok(check([false, false]))), (Health::Good, "Reachable")),
            (mirror(), Some(Ok(check([true, false]))), (Health::Failing, "Partly unreachable")),
            (mirror(), Some(Ok(check([true, true]))), (Health::Failing, "Unreachable")),
            (mirror(), Some(Err("refused".into())), (Health::Unchecked, "Not checked")),
            (mirror(), None, (Health::Unchecked, "Not checked")),
            (NamedMirror { deleted: true, ..mirror() }, None, (Health::Neutral, "Deleted")),
            (
                NamedMirror { limits, ..mirror() },
                Some(Ok(check([false, false]))),
                (Health::Warning, "Pull limit reached"),
            ),
        ] {
            let state = CheckedMirror::of(mirror, check).state;
            assert_eq!((state.health, state.title.english), expected);
        }
    }
}
