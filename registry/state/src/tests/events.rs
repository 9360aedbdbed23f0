//! Events: their order, who sees them, and what happens when the oldest are removed.

use super::*;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::changes::{
    Event, EventChange, EventCursor, EventOrder, EventPage, GetLatestEvent, ListEvents, MoveTags, TagMove, Undo,
};

const START_CURSOR: EventCursor = EventCursor { epoch: 1, position: 0, number: 0 };

fn world() -> World {
    World::new()
}

fn list(world: &World, order: EventOrder, limit: usize) -> (Vec<Event>, Option<EventCursor>, bool) {
    match world
        .ask(ListEvents { caller: None, order, repositories: Vec::new(), limit, with_security: false, cause: None })
        .unwrap()
    {
        EventPage::Events { items, next, more } => (items, next, more),
        gone @ EventPage::Gone { .. } => panic!("{gone:?}"),
    }
}

/// All events in pages of `limit`, the oldest first.
fn follow(world: &World, mut after: EventCursor, limit: usize) -> Vec<Event> {
    let mut all = Vec::new();
    loop {
        let (items, next, more) = list(world, EventOrder::After(after), limit);
        all.extend(items);
        after = next.unwrap();
        if !more {
            return all;
        }
    }
}

/// All events in pages of `limit`, listed backwards.
fn follow_backwards(world: &World, limit: usize) -> Vec<Event> {
    let (mut all, mut before) = (Vec::new(), None);
    loop {
        let (items, next, more) = list(world, EventOrder::Before(before), limit);
        all.extend(items);
        before = next;
        if !more {
            all.reverse();
            return all;
        }
    }
}

#[test]
fn pages_of_any_size_have_each_event_once_in_both_directions() {
    let mut world = world();
    for number in 0..5_u8 {
        world.push_image("a", &[number], &["one", "two", "three"]);
    }
    let all = follow(&world, START_CURSOR, 1000);
    assert_eq!(all.len(), 5 * 4, "a manifest and three tags each");
    assert!(all.is_sorted_by(|before, after| before.cursor < after.cursor));
    assert_eq!(world.ask(GetLatestEvent), all.last().unwrap().cursor);
    for limit in 1..=all.len() {
        assert_eq!(follow(&world, START_CURSOR, limit), all, "in pages of {limit}");
        assert_eq!(follow_backwards(&world, limit), all, "backwards in pages of {limit}");
    }
}

#[test]
fn an_event_tells_where_the_tag_pointed_before_and_what_caused_the_change() {
    let mut world = world();
    let (one, two) = (world.push_image("a", b"1", &["t"]), world.push_image("a", b"2", &[]));
    let move_to = |to, cause: Option<&str>| {
        let tag_move = TagMove { repository: name("a"), tag: tag("t"), to, condition: None, unchanged_since: None };
        Command::MoveTags(MoveTags {
            moves: vec![tag_move],
            partial: false,
            cause: cause.map(str::to_owned),
            overrides_write_once: false,
        })
    };
    let after = world.ask(GetLatestEvent);
    world.ok(move_to(Some(two), Some("release:2027.1")));
    let position = world.position;
    world.ok(Command::Undo(Undo { position, repository: None, overrides_write_once: false }));
    world.ok(move_to(None, None));
    let told: Vec<_> = follow(&world, after, 10).into_iter().map(|event| (event.change, event.cause)).collect();
    let set = |digest, before| EventChange::TagSet { tag: tag("t"), digest, before: Some(before) };
    assert_eq!(
        told,
        [
            (set(two, one), Some("release:2027.1".to_owned())),
            (set(one, two), Some(format!("undo:{position}"))),
            (EventChange::TagDeleted { tag: tag("t"), before: Some(one) }, None),
        ]
    );
}

#[test]
fn a_list_that_lost_events_says_where_to_begin_again() {
    let mut world = world();
    world.push_image("a", b"0", &["t"]);
    let first = world.ask(GetLatestEvent);
    world.later(30 * 24 * HOUR);
    world.push_image("a", b"1", &["t"]);
    // Nothing after the first push was lost, although its own events are gone.
    assert_eq!(follow(&world, first, 10).len(), 2);
    let gone = |after| {
        let query = ListEvents {
            caller: None,
            order: EventOrder::After(after),
            repositories: Vec::new(),
            limit: 9,
            with_security: false,
            cause: None,
        };
        match world.ask(query).unwrap() {
            EventPage::Gone { oldest, latest } => (oldest, latest),
            page @ EventPage::Events { .. } => panic!("{page:?}"),
        }
    };
    let (oldest, latest) = gone(START_CURSOR);
    assert_eq!((follow(&world, oldest, 10).len(), follow(&world, latest, 10).len()), (2, 0));
    assert_eq!(gone(EventCursor { epoch: 2, ..latest }), (oldest, latest), "it is from another epoch");
}

#[test]
fn the_oldest_events_are_removed_when_there_are_too_many() {
    let mut world = world();
    for number in 0..200_u8 {
        world.push_image("a", &[number], &["t"]);
    }
    let events = world.records.all().filter(|((table, _), _)| *table == Table::Events);
    let (count, bytes) =
        events.fold((0, 0), |(count, bytes), ((_, key), value)| (count + 1, bytes + key.len() + value.len()));
    assert!(count > 100 && bytes <= 60_000, "{count} events with {bytes} bytes");
    assert_eq!(follow_backwards(&world, 1000).len(), count);
}

#[test]
fn events_of_hidden_repositories_are_left_out_and_anonymous_callers_see_no_names() {
    let mut world = world();
    world.push_image("a", b"0", &["t"]);
    let everyone = |access| {
        let caller = Some(Caller::anonymous(access, None, world.now));
        let order = EventOrder::After(START_CURSOR);
        match world
            .ask(ListEvents { caller, order, repositories: Vec::new(), limit: 9, with_security: false, cause: None })
            .unwrap()
        {
            EventPage::Events { items, .. } => items,
            gone @ EventPage::Gone { .. } => panic!("{gone:?}"),
        }
    };
    assert_eq!(everyone(AnonymousAccess::Nothing), []);
    let seen = everyone(AnonymousAccess::Pull);
    assert!(seen.len() == 2 && seen.iter().all(|event| event.who.is_none()), "{seen:?}");
    let order = EventOrder::After(START_CURSOR);
    let query = ListEvents {
        caller: None,
        order,
        repositories: vec!["b/**".parse().unwrap()],
        limit: 9,
        with_security: false,
        cause: None,
    };
    assert!(matches!(world.ask(query).unwrap(), EventPage::Events { items, .. } if items.is_empty()));
}

#[test]
fn the_latest_events_of_a_cause_are_found_in_one_scan() {
    let mut world = world();
    let image = world.push_image("a", b"first", &["release"]);
    let moves = vec![super::changes::tag_move("a", "stable", Some(image))];
    let cause = Some("release".to_owned());
    world.ok(Command::MoveTags(MoveTags { moves, partial: false, cause: cause.clone(), overrides_write_once: false }));
    for number in 0..50 {
        world.push_image("b", &[number], &["latest"]);
    }

    let counting = Counting::new(&world.records);
    let order = EventOrder::Before(None);
    let query = ListEvents { caller: None, order, repositories: Vec::new(), limit: 9, with_security: false, cause };
    let Ok(EventPage::Events { items, more, .. }) = query.answer(&counting).unwrap() else { panic!("no events") };
    assert_eq!((items.len(), more, counting.seeks.get()), (1, false, 1));
    assert!(matches!(&items[0].change, EventChange::TagSet { tag, .. } if tag.as_str() == "stable"));
}
