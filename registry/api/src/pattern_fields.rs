//! Where each kind of definition has its patterns.

use crate::exceptions::Exception;
use crate::gates::Gate;
use crate::grants::GrantBody;
use crate::limits::Limit;
use crate::mirrors::MirrorBody;
use crate::patterns::PatternKind::{self, ForeignRepositories, Names, Repositories, Tags};
use crate::patterns::{HasPatterns, WrittenPattern};
use crate::quotas::QuotaBody;
use crate::replications::ReplicationBody;
use crate::retention::RetentionBody;
use crate::teams::TeamBody;
use crate::webhooks::WebhookBody;
use roadstead_protocol::access::issuer::Issuer;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Policy, SubjectPattern};

/// Names from a source whose host is not known.
const FOREIGN: PatternKind = ForeignRepositories { source: None };

fn list<'d>(field: &str, kind: &PatternKind, texts: impl IntoIterator<Item = &'d String>) -> Vec<WrittenPattern<'d>> {
    WrittenPattern::all(field, kind, texts.into_iter().map(String::as_str))
}

impl HasPatterns for Policy {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        let mut all = Vec::new();
        for (at, rule) in self.rules.iter().enumerate() {
            let subjects = rule.subjects.iter().map(SubjectPattern::as_str);
            all.extend(WrittenPattern::all(&format!("rules[{at}].subjects"), &Names, subjects));

            let repositories = rule.repositories.iter().map(Pattern::as_str);
            all.extend(WrittenPattern::all(&format!("rules[{at}].repositories"), &Repositories, repositories));
        }

        for (at, entry) in self.write_once.iter().enumerate() {
            let repositories = entry.repositories.iter().map(Pattern::as_str);
            all.extend(WrittenPattern::all(&format!("writeOnce[{at}].repositories"), &Repositories, repositories));
            all.extend(list(&format!("writeOnce[{at}].tags"), &Tags, &entry.tags));
        }
        all
    }
}

impl HasPatterns for [GrantBody] {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        list("repositories", &Repositories, self.iter().map(|grant| &grant.repositories))
    }
}

impl HasPatterns for Issuer {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        let mut all = Vec::new();
        for (at, rule) in self.rules.iter().enumerate() {
            all.extend(list(&format!("rules[{at}].claims"), &Names, rule.conditions().map(|(_, value)| value)));
        }
        all
    }
}

impl HasPatterns for Limit {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        list("subjects", &Names, &self.subjects)
    }
}

impl HasPatterns for QuotaBody {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        list("repositories", &Repositories, [&self.repositories])
    }
}

impl HasPatterns for RetentionBody {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        let mut all = list("repositories", &Repositories, &self.repositories);
        all.extend(list("keep", &Tags, &self.keep));
        for (at, rule) in self.remove.iter().enumerate() {
            all.extend(list(&format!("remove[{at}].tags"), &Tags, &rule.tags));
        }
        all
    }
}

impl HasPatterns for TeamBody {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        let mut all = list("repositories", &Repositories, &self.repositories);
        for (at, members) in self.members.iter().enumerate() {
            all.extend(list(&format!("members[{at}].subjects"), &Names, &members.subjects));
        }

        let Some(retention) = &self.retention else { return all };
        all.extend(list("retention.keep", &Tags, &retention.keep));
        for (at, rule) in retention.remove.iter().enumerate() {
            all.extend(list(&format!("retention.remove[{at}].tags"), &Tags, &rule.tags));
        }
        all
    }
}

impl HasPatterns for Gate {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        [list("repositories", &Repositories, &self.repositories), list("tags", &Tags, &self.tags)].concat()
    }
}

impl HasPatterns for Exception {
    /// An import of VEX takes the names from the publisher of an image.
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        list("repositories", &FOREIGN, &self.repositories)
    }
}

impl HasPatterns for WebhookBody {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        [list("repositories", &Repositories, &self.repositories), list("tags", &Tags, &self.tags)].concat()
    }
}

impl HasPatterns for ReplicationBody {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        let kind = self.from.as_ref().map_or(Repositories, |from| {
            let address = from.url.split_once("://").map_or(from.url.as_str(), |(_, address)| address);
            ForeignRepositories { source: address.split('/').next().map(str::to_owned) }
        });

        let mut all = list("repositories", &kind, self.repositories.iter().flatten());
        all.extend(list("tags", &Tags, self.tags.iter().flatten()));
        all
    }
}

impl HasPatterns for MirrorBody {
    fn written_patterns(&self) -> Vec<WrittenPattern<'_>> {
        let mut all = list("repositories", &FOREIGN, &self.repositories);
        for rule in &self.tags {
            all.extend(list("tags.pattern", &Tags, [&rule.pattern]));
            all.extend(list("tags.repositories", &FOREIGN, &rule.repositories));
        }
        for route in &self.routes {
            all.extend(list("routes.repositories", &FOREIGN, &route.repositories));
        }
        all
    }
}
