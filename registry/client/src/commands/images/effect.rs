//! Says what the deletion of an image or a repository frees, and what a permanent one leaves.

use super::questions::Deletion;
use crate::terminal::count;
use roadstead_api::preview::Preview;
use roadstead_api::statistics::display_freed;
use roadstead_protocol::statistics::{KeptBlobs, PermanentDeletion};
use roadstead_types::display::display_size;

/// The space that a deletion frees, if the registry can tell.
pub(super) fn freed(preview: &Preview, what: Deletion) -> Option<String> {
    let freed = if what == Deletion::Permanently { Some(preview.permanent.as_ref()?.freed) } else { preview.freed };
    freed.map(display_freed)
}

/// The blobs that can still be downloaded after a permanent deletion, and why.
pub(super) fn kept_lines(preview: &Preview, what: Deletion) -> Vec<String> {
    let Some(permanent) = preview.permanent.as_ref().filter(|_| what == Deletion::Permanently) else {
        return Vec::new();
    };
    let PermanentDeletion { freed, in_use, restorable, unreferenced } = permanent;
    let start =
        |kept: &KeptBlobs| format!("still downloadable: {} ({})", count(kept.blobs, "blob"), display_size(kept.bytes));
    let holders = |kept: &KeptBlobs| {
        let names: Vec<_> = kept.holders.iter().map(String::as_str).chain(kept.more.then_some("…")).collect();
        names.join(", ")
    };

    let mut lines = Vec::new();
    if in_use.blobs > 0 {
        lines.push(format!("{} of other images in {}", start(in_use), holders(in_use)));
    }
    if unreferenced.blobs > 0 {
        lines.push(format!("{} in {}, until the grace period there ends", start(unreferenced), holders(unreferenced)));
    }
    if restorable.blobs > 0 {
        lines.push(format!(
            "{} of deleted images that can be restored; to delete those permanently, run:",
            start(restorable)
        ));
        lines.extend(restorable.holders.iter().map(|image| format!("  roadstead image delete {image} --now")));
        lines.extend(restorable.more.then(|| "  and so on: `roadstead image deleted` lists them".to_owned()));
    }
    lines.extend(freed.partial.then(|| "not all blobs were examined, so more of them can stay".to_owned()));
    lines
}
