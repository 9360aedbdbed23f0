//! Decides whether a cached tag needs a check at the upstream. HEAD and GET use the same rule. Pure.

use roadstead_protocol::mirror::{Mirror, TagCheck};
use roadstead_types::reference::Tag;
use roadstead_types::time::Time;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    Fresh,
    /// It needs a check, and is served if that fails.
    Stale,
    /// It is served only after a check.
    Expired,
}

/// `path` is the name of the repository in the upstream. A tag without a `check` was pushed while the mirror had no upstream.
pub fn of(mirror: &Mirror, path: &str, tag: &Tag, check: Option<TagCheck>, now: Time) -> Freshness {
    let Some(check) = check else { return Freshness::Stale };
    let age = now.0.saturating_sub(check.time.0);
    match mirror.freshness(path, tag.as_str()).and_then(|fresh| age.checked_sub(fresh)) {
        None => Freshness::Fresh,
        Some(overdue) if mirror.stale.is_none_or(|stale| overdue < stale) => Freshness::Stale,
        Some(_) => Freshness::Expired,
    }
}

/// Whether the answer that the upstream gave at `time`, that it lacks something, may be served while the upstream fails.
pub fn is_absence_usable(mirror: &Mirror, time: Time, now: Time) -> bool {
    mirror
        .fresh
        .zip(mirror.stale)
        .is_none_or(|(fresh, stale)| now.0.saturating_sub(time.0) < fresh.saturating_add(stale))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::Freshness::{Expired, Fresh, Stale};
    use super::*;
    use roadstead_api::mirrors::MirrorBody;

    #[test]
    fn a_tag_is_fresh_then_stale_then_expired() {
        let check = Some(TagCheck { time: Time(1000), revision: 1, is_vanished: false });
        for (fresh, stale, expected) in [
            ("1s", "1s", [Fresh, Fresh, Stale, Expired]),
            ("0", "forever", [Stale, Stale, Stale, Stale]),
            ("forever", "0", [Fresh, Fresh, Fresh, Fresh]),
            ("1s", "0", [Fresh, Fresh, Expired, Expired]),
        ] {
            let body = MirrorBody { fresh: Some(fresh.into()), stale: Some(stale.into()), ..MirrorBody::default() };
            let (mirror, tag) = (body.parse("a.io").unwrap(), "v1".parse().unwrap());
            assert_eq!([0, 1999, 2000, 3000].map(|now| of(&mirror, "a", &tag, check, Time(now))), expected);
        }
    }
}
