//! Enables a feature level once all members support it and no node is joining.

use roadstead_protocol::feature_level::{INITIAL_LEVEL, OLDEST_SERVED_LEVEL, RELEASED_LEVEL};

use super::guards::{all_caught_up, all_know_the_level, has_leader, no_member_joining};
use super::{IndexState, Next, Pod, Step};

pub(super) fn next(view: &IndexState) -> Next {
    let Some(leader) = view.leader().filter(|_| view.is_bootstrapped) else { return Next::Done };

    // This release raises old data by itself, whatever the spec says.
    let raises_itself = leader.level > OLDEST_SERVED_LEVEL;
    if leader.level_in_force < OLDEST_SERVED_LEVEL && raises_itself {
        let why = leader.raise_error.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        return Next::Waiting(format!(
            "waiting for the index to raise its feature level to {OLDEST_SERVED_LEVEL}{why}"
        ));
    }
    if !view.enables_levels {
        return Next::Done;
    }

    let highest = view.pods.iter().filter_map(Pod::node_status).map(|status| status.level).max().unwrap_or_default();
    // Between releases, the level of this build is a draft, whose data no later build can read.
    let highest = if highest == INITIAL_LEVEL { RELEASED_LEVEL } else { highest };
    if highest <= leader.level_in_force {
        return Next::Done;
    }

    let result = has_leader(view)
        .and_then(|()| no_member_joining(view, None))
        .and_then(|()| all_caught_up(view, None))
        .and_then(|()| all_know_the_level(view, highest));
    Next::guarded(result, format!("enable feature level {highest}"), Step::EnableLevel { level: highest })
}
