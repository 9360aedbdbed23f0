//! The folder that you copy to make a new kind: what [`Example`] does with events. It is compiled only for tests.

use super::stored::EventHandler;
use crate::workers::follower::Undelivered;
use roadstead_api::example::Example;
use roadstead_index::Index;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::pattern::matches_glob;
use roadstead_protocol::changes::{Event, EventChange};
use roadstead_protocol::command::Command;
use roadstead_protocol::resource::ResourceChange;

impl EventHandler for Example {
    fn wants(&self, event: &Event) -> bool {
        matches!(&event.change, EventChange::TagSet { tag, .. } if matches_glob(&self.tags, tag.as_str()))
    }

    async fn handle(&self, index: &Index, event: &Event) -> Result<(), Undelivered> {
        let EventChange::TagSet { tag, .. } = &event.change else { return Ok(()) };
        let change =
            ResourceChange::Describe { repository: event.repository.clone(), text: format!("Newest release: {tag}") };
        index.submit(Some("example"), Command::Access(Box::new(AccessChange::Resource(Box::new(change))))).await?;
        Ok(())
    }
}
