//! The page that asks before a form overrides or lifts a protection. It names the protection, and sends the form again with the answer.

use askama::Template;

use super::documents::fingerprint;
use super::frame::Frame;
use super::texts::{Texts, fill};
use super::{PageContext, PageError, PageResult, page};
use roadstead_api::images::OverrideWriteOnce;
use roadstead_api::preview::{MAX_NAMED_ITEMS, PlannedChange, Preview};
use roadstead_protocol::access::policy::Policy;
use roadstead_protocol::access::protections::{Protection, lifted};

/// What a change would override, for people.
#[derive(Debug)]
pub struct Question {
    pub lines: Vec<String>,
}

#[derive(Template)]
#[template(path = "question.html")]
struct QuestionPage<'a> {
    frame: Frame,
    question: &'a Question,
    fields: &'a [(&'a str, &'a str)],
}

impl Question {
    fn new(t: &Texts, mut lines: Vec<String>, count: usize) -> Self {
        let more = count.saturating_sub(lines.len());
        lines.extend((more > 0).then(|| fill(t.and_more, &more.to_string())));
        Self { lines }
    }

    pub fn of_preview(t: &Texts, preview: &Preview) -> Self {
        let mut lines = Vec::new();
        for tag in &preview.write_once {
            let text = if tag.deleted { t.deletes_write_once } else { t.moves_write_once };
            lines.push(fill(&fill(text, &tag.tag), &tag.policy));
        }
        Self::new(t, lines, preview.write_once_count)
    }

    /// The write-once tags that a change would move or delete.
    pub async fn of_change(context: &PageContext, change: &PlannedChange) -> Result<Self, PageError> {
        let preview = context.api().preview(change).await?;
        Ok(Self::of_preview(context.texts(), &preview))
    }

    /// What a policy would no longer forbid. `None` deletes it.
    pub fn of_policy(context: &PageContext, name: &str, before: &Policy, after: Option<&Policy>) -> Self {
        let t = context.texts();
        let lifted = lifted(before, after);
        let line = |protection: &Protection<'_>| {
            let (text, what) = match protection {
                Protection::Deny { subject, repositories, verb } => {
                    (t.lifts_deny, format!("{subject} · {} · {repositories}", verb.into_str()))
                }
                Protection::WriteOnce { repositories, tags } => (t.lifts_write_once, format!("{repositories}:{tags}")),
            };
            fill(&fill(text, name), &what)
        };
        Self::new(t, lifted.iter().take(MAX_NAMED_ITEMS).map(line).collect(), lifted.len())
    }

    /// The override for the change, once the reader has agreed to this question about it.
    pub const fn agreed_override(&self) -> OverrideWriteOnce {
        OverrideWriteOnce(!self.lines.is_empty())
    }

    /// The value of the field `confirmed` that agrees to this question, and to no other.
    pub fn answer(&self) -> String {
        fingerprint(&self.lines)
    }

    /// The page that asks. `None` if there is nothing to ask, or the reader has agreed. `fields` are those of the form.
    pub fn ask(&self, context: &PageContext, confirmed: &str, fields: &[(&str, &str)]) -> Option<PageResult> {
        if self.lines.is_empty() || self.answer() == confirmed {
            return None;
        }
        Some(page(&QuestionPage { frame: Frame::new(context), question: self, fields }))
    }
}
