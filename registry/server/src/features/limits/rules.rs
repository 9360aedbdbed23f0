//! Finds the limits of a subject. Pure.

use std::collections::BTreeSet;

use roadstead_api::limits::Limit;
use roadstead_protocol::access::policy::SubjectPattern;
use roadstead_types::message::Message;

/// Each is per second. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    pub requests: Option<u64>,
    pub bytes: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Rules {
    /// The revision of stored resources at which they were read.
    pub revision: u64,
    limits: Vec<(Vec<SubjectPattern>, Allowance)>,
}

impl Rules {
    pub const fn new(revision: u64) -> Self {
        Self { revision, limits: Vec::new() }
    }

    pub fn add(&mut self, limit: &Limit) -> Result<(), Message> {
        let allowance =
            Allowance { requests: limit.requests_per_second.map(u64::from), bytes: limit.bytes_per_second()? };
        self.limits.push((limit.subject_patterns()?, allowance));
        Ok(())
    }

    /// The lowest of the limits that match. A `subject` of `None` means anonymous.
    pub fn allowance(&self, subject: Option<&str>) -> Allowance {
        let matches = |pattern: &SubjectPattern| pattern.matches(subject, &BTreeSet::new());
        let matching = self.limits.iter().filter(|(subjects, _)| subjects.iter().any(matches));
        Allowance {
            requests: matching.clone().filter_map(|(_, allowance)| allowance.requests).min(),
            bytes: matching.filter_map(|(_, allowance)| allowance.bytes).min(),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_of_the_matching_limits_applies_to_each_rate() {
        let mut rules = Rules::new(1);
        let limits =
            [("robot:*", Some(100), Some("1Mi")), ("robot:ci", Some(5), None), ("anonymous", None, Some("2Mi"))];
        for (subject, requests_per_second, bandwidth) in limits {
            let bandwidth = bandwidth.map(str::to_owned);
            rules.add(&Limit { subjects: vec![subject.into()], requests_per_second, bandwidth }).unwrap();
        }

        assert_eq!(rules.allowance(Some("robot:ci")), Allowance { requests: Some(5), bytes: Some(1 << 20) });
        assert_eq!(rules.allowance(Some("robot:other")).requests, Some(100));
        assert_eq!(rules.allowance(Some("user:ci")), Allowance::default());
        assert_eq!(rules.allowance(None), Allowance { requests: None, bytes: Some(2 << 20) });
    }
}
