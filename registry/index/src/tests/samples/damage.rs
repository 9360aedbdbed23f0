//! The sample of the command that ends the mark of a damaged blob.

use super::check;
use roadstead_protocol::command::{Command, MarkIntact};
use roadstead_types::digest::Digest;
use roadstead_types::object_key::ObjectKey;

#[test]
fn the_end_of_a_damage_mark_can_be_read() {
    let keys = vec![ObjectKey("blobs/c/1/20270101/object".into())];
    check("command-mark-intact", &Command::MarkIntact(MarkIntact { digest: Digest::of(b"layer"), keys }));
}
