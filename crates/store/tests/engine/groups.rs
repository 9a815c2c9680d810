//! Groups of commands that are committed together, the queue before them and the change feed behind them.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Waker},
};

use message::address::DomainName;
use store::{
    apply::{Outcome, Rejected},
    command::{Command, CreateDomain, Proposal},
    feed::Feed,
    key,
    options::Options,
    propose::ProposeError,
    store::Store,
};

use crate::{
    fixture::{
        NOW, TENANT, accept, accept_command, add_account, blob, message, noise, small, spooled, wait,
        write_blob,
    },
    gate::{Failure, GatedEngine, Room},
};

/// A store whose committer is held up with message 0, so that the next proposals are one group.
fn gated(
    engine: &GatedEngine,
    options: Options,
) -> (Store, impl Future<Output = Result<Outcome, ProposeError>>) {
    let store = Store::over(engine.clone(), options).unwrap();
    add_account(&store);
    engine.shut();
    let first = store.propose(small(&store, 0));
    engine.wait_for_writer();
    (store, first)
}

#[test]
fn commands_that_wait_together_share_one_sync() {
    let engine = GatedEngine::default();
    let (store, first) = gated(&engine, Options::default());
    let others: Vec<_> = (1..=20).map(|n| store.propose(small(&store, n))).collect();
    let (writes, synced) = engine.writes();
    engine.open();
    assert_eq!(wait(first), Ok(Outcome::Done));
    for other in others {
        assert_eq!(wait(other), Ok(Outcome::Done));
    }
    assert_eq!(engine.writes(), (writes + 2, synced + 2));
    assert!((0..=20).all(|n| spooled(&store, n).is_some()));
    let statistics = store.statistics();
    // The fifth class has groups of up to 32.
    assert_eq!(
        (
            statistics.sequence,
            statistics.commands,
            statistics.group_sizes[5]
        ),
        (24, 24, 1)
    );
}

#[test]
fn a_group_is_bounded_in_commands_and_in_octets() {
    let default = Options::default;
    for (options, expected) in [
        (
            Options {
                max_group: 5,
                ..default()
            },
            3,
        ),
        // Each command counts about 1.6 KiB.
        (
            Options {
                max_group_octets: 4 << 10,
                ..default()
            },
            6,
        ),
        // A group has at least one command.
        (
            Options {
                max_group_octets: 1,
                ..default()
            },
            12,
        ),
    ] {
        let engine = GatedEngine::default();
        let (store, _first) = gated(&engine, options);
        let others: Vec<_> = (1..=12).map(|n| store.propose(small(&store, n))).collect();
        let before = engine.writes().0;
        engine.open();
        others.into_iter().for_each(|other| drop(wait(other).unwrap()));
        assert_eq!(engine.writes().0 - before, 1 + expected);
    }
}

#[test]
fn a_command_counts_in_the_queue_with_all_its_recipients() {
    let engine = GatedEngine::default();
    let (store, _first) = gated(&engine, Options::default());
    let Command::Accept(mut accept) = small(&store, 1).command else {
        panic!("another command");
    };
    let spooled = Arc::make_mut(&mut accept.spooled);
    spooled.recipients = vec![spooled.recipients[0].clone(); 1000];
    let proposal = Proposal::new(accept_command(1), NOW, Command::Accept(accept));
    let _answer = store.propose(proposal);
    // Two records for each.
    let octets = store.statistics().queued_octets;
    assert!(octets > 100_000, "{octets}");
    engine.open();
}

#[test]
fn a_rejected_command_fails_alone() {
    let engine = GatedEngine::default();
    let (store, first) = gated(&engine, Options::default());
    let domain = |n| {
        let create = CreateDomain {
            tenant: TENANT,
            name: DomainName::parse(b"example.net").unwrap(),
            catch_all: None,
        };
        store.propose(Proposal::new(
            accept_command(n),
            NOW,
            Command::CreateDomain(create),
        ))
    };
    let before = store.propose(small(&store, 1));
    let created = domain(76);
    // The domain is in the same group, and not yet in the engine.
    let again = domain(77);
    let after = store.propose(small(&store, 2));
    engine.open();
    assert_eq!(wait(first), Ok(Outcome::Done));
    assert_eq!(wait(before), Ok(Outcome::Done));
    assert_eq!(wait(created), Ok(Outcome::Done));
    assert!(matches!(
        wait(again),
        Err(ProposeError::Rejected(Rejected::Exists(_)))
    ));
    assert_eq!(wait(after), Ok(Outcome::Done));
    assert_eq!(store.statistics().rejected, 1);
    assert_eq!(wait(store.recall(TENANT, message(77))), Ok(false));
    assert_eq!(wait(store.recall(TENANT, message(1))), Ok(true));
}

#[test]
fn a_repeated_id_gives_the_first_outcome_within_a_group_and_later() {
    let engine = GatedEngine::default();
    let (store, _first) = gated(&engine, Options::default());
    let create = || {
        let create = CreateDomain {
            tenant: TENANT,
            name: DomainName::parse(b"example.net").unwrap(),
            catch_all: None,
        };
        store.propose(Proposal::new(
            accept_command(76),
            NOW,
            Command::CreateDomain(create),
        ))
    };
    let (one, repeated) = (create(), create());
    let (accepted, accepted_again) = (store.propose(small(&store, 1)), store.propose(small(&store, 1)));
    let recalled = store.recall(TENANT, message(1));
    let unknown = store.recall(TENANT, message(99));
    engine.open();
    for answer in [wait(one), wait(repeated), wait(accepted), wait(accepted_again)] {
        assert_eq!(answer, Ok(Outcome::Done));
    }
    assert_eq!(wait(recalled), Ok(true));
    assert_eq!(wait(unknown), Ok(false));
    assert_eq!(wait(create()), Ok(Outcome::Done));
    assert_eq!(wait(store.propose(small(&store, 1))), Ok(Outcome::Done));
    assert_eq!(store.statistics().repeated, 2);
}

#[test]
fn a_command_is_withdrawn_by_dropping_its_future() {
    let engine = GatedEngine::default();
    let (store, first) = gated(&engine, Options::default());
    drop(store.propose(small(&store, 1)));
    let recalled = store.recall(TENANT, message(1));
    let again = store.propose(small(&store, 2));
    engine.open();
    assert_eq!(wait(first), Ok(Outcome::Done));
    assert_eq!(wait(recalled), Ok(false));
    assert_eq!(wait(again), Ok(Outcome::Done));
    assert!(spooled(&store, 1).is_none());
    assert!(spooled(&store, 2).is_some());
    // It can be proposed again under its id.
    assert_eq!(wait(store.propose(small(&store, 1))), Ok(Outcome::Done));
    assert!(spooled(&store, 1).is_some());
}

#[test]
fn a_command_that_is_being_written_cannot_be_withdrawn_but_recalled() {
    let engine = GatedEngine::default();
    let (store, first) = gated(&engine, Options::default());
    drop(first);
    let recalled = store.recall(TENANT, message(0));
    engine.open();
    assert_eq!(wait(recalled), Ok(true));
    assert!(spooled(&store, 0).is_some());
}

#[test]
fn commands_wait_for_room_in_the_queue_where_they_can_be_withdrawn() {
    let engine = GatedEngine::default();
    let store = Store::over(engine.clone(), Options::default()).unwrap();
    add_account(&store);
    engine.set_room(Room::Awaited);
    let kept = store.propose(small(&store, 1));
    let withdrawn = store.propose(small(&store, 2));
    assert_eq!(store.statistics().queued, 2);
    drop(withdrawn);
    engine.set_room(Room::Enough);
    assert_eq!(wait(kept), Ok(Outcome::Done));
    assert_eq!(wait(store.recall(TENANT, message(2))), Ok(false));
    assert!(spooled(&store, 2).is_none());
}

#[test]
fn commands_that_find_no_room_in_time_are_refused_until_there_is_room() {
    let engine = GatedEngine::default();
    let store = Store::over(engine.clone(), Options::default()).unwrap();
    add_account(&store);
    let body = wait(write_blob(&store, 3, &noise(3, 300 << 10)));
    assert!(has_chunk(&store, 3));
    wait(store.propose(small(&store, 0))).unwrap();
    engine.set_room(Room::Awaited);
    let waiting: Vec<_> = (1..=2).map(|n| store.propose(small(&store, n))).collect();
    engine.set_room(Room::Lacking);
    for answer in waiting {
        assert_eq!(wait(answer), Err(ProposeError::Overloaded));
    }
    let late = wait(store.propose(small(&store, 1)));
    assert_eq!(late, Err(ProposeError::Overloaded));
    // Outcomes can be recalled all the same, and discarded message data is deleted later.
    assert_eq!(wait(store.recall(TENANT, message(0))), Ok(true));
    assert_eq!(wait(store.recall(TENANT, message(1))), Ok(false));
    store.discard_blob(TENANT, &body.blob);
    assert_eq!(wait(store.recall(TENANT, message(1))), Ok(false));
    assert!(has_chunk(&store, 3));
    engine.set_room(Room::Enough);
    assert_eq!(wait(store.propose(small(&store, 1))), Ok(Outcome::Done));
    assert!(!has_chunk(&store, 3));
}

/// Whether the first chunk of a blob is there.
fn has_chunk(store: &Store, n: u64) -> bool {
    store
        .snapshot()
        .has(&key::blob::chunk(TENANT, blob(n), 0))
        .unwrap()
}

#[test]
fn nothing_is_answered_or_visible_before_it_is_durable() {
    let engine = GatedEngine::default();
    let (store, first) = gated(&engine, Options::default());
    let mut changes = store.changes();
    let mut answer = std::pin::pin!(store.propose(small(&store, 1)));
    assert!(is_pending(answer.as_mut()));
    assert!(spooled(&store, 0).is_none());
    engine.open();
    wait(first).unwrap();
    wait(answer).unwrap();
    let mut sequences = Vec::new();
    while sequences.len() < 2 {
        let Some(Feed::Committed(group)) = wait(changes.next()) else {
            panic!("the feed ended")
        };
        sequences.extend(group.iter().map(|committed| committed.sequence));
    }
    assert_eq!(sequences, [4, 5]);
}

#[test]
fn the_changes_of_a_command_are_published_before_its_answer() {
    let store = Store::over(GatedEngine::default(), Options::default()).unwrap();
    add_account(&store);
    let mut changes = store.changes();
    for n in 0..100 {
        wait(store.propose(small(&store, n))).unwrap();
        assert!(matches!(changes.ready(), Some(Feed::Committed(_))), "{n}");
    }
    assert!(changes.ready().is_none());
}

#[test]
fn a_slow_subscriber_is_told_that_it_lags() {
    let store = Store::over(GatedEngine::default(), Options::default()).unwrap();
    add_account(&store);
    let mut changes = store.changes();
    for n in 0..1030 {
        wait(store.propose(small(&store, n))).unwrap();
    }
    drop(store);
    assert!(matches!(wait(changes.next()), Some(Feed::Lagged(_))));
    let mut last = 0;
    while let Some(Feed::Committed(group)) = wait(changes.next()) {
        last = group.last().unwrap().sequence;
    }
    assert_eq!(last, 1033);
}

#[test]
fn a_full_queue_refuses_at_once() {
    let default = Options::default;
    for (options, room) in [
        (
            Options {
                max_queue: 6,
                ..default()
            },
            6,
        ),
        (
            Options {
                max_queue_octets: 4 << 10,
                ..default()
            },
            2,
        ),
    ] {
        let engine = GatedEngine::default();
        let (store, first) = gated(&engine, options);
        let others: Vec<_> = (1..=room).map(|n| store.propose(small(&store, n))).collect();
        assert_eq!(store.statistics().queued as u64, room);
        assert_eq!(
            wait(store.propose(small(&store, 50))),
            Err(ProposeError::Overloaded)
        );
        // Outcomes can be recalled all the same.
        let recalled = store.recall(TENANT, message(0));
        engine.open();
        assert_eq!(wait(recalled), Ok(true));
        wait(first).unwrap();
        others.into_iter().for_each(|other| drop(wait(other).unwrap()));
        assert_eq!(wait(store.propose(small(&store, 50))), Ok(Outcome::Done));
    }
}

#[test]
fn after_a_failed_write_the_store_refuses_everything() {
    for failure in [Failure::Error, Failure::Panic] {
        // After the three commands that create the account.
        let engine = GatedEngine::failing_at(4, failure);
        let (store, first) = gated(&engine, Options::default());
        let second = store.propose(small(&store, 1));
        let poisoned = store.poisoned();
        engine.open();
        assert!(matches!(
            wait(first),
            Err(ProposeError::Poisoned | ProposeError::Unknown)
        ));
        assert_eq!(wait(second), Err(ProposeError::Poisoned));
        assert!(!wait(poisoned).is_empty());
        assert!(!wait(store.poisoned()).is_empty());
        assert_eq!(wait(store.propose(small(&store, 2))), Err(ProposeError::Poisoned));
        assert_eq!(
            wait(store.recall(TENANT, message(0))),
            Err(ProposeError::Poisoned)
        );
        store.close().unwrap_err();
    }
}

#[test]
fn closing_finishes_waiting_commands_and_refuses_new_ones() {
    let engine = GatedEngine::default();
    let (store, first) = gated(&engine, Options::default());
    let second = store.propose(small(&store, 1));
    let late = accept(2, wait(write_blob(&store, 2, b"late")));
    let closing = {
        let store = store.clone();
        std::thread::spawn(move || store.close())
    };
    while still_open(&store) {}
    let refused = store.propose(late);
    engine.open();
    assert_eq!(wait(first), Ok(Outcome::Done));
    assert_eq!(wait(second), Ok(Outcome::Done));
    assert_eq!(wait(refused), Err(ProposeError::Unknown));
    closing.join().unwrap().unwrap();
    store.close().unwrap();
}

/// Whether a recall is queued, which a closed store refuses at once.
fn still_open(store: &Store) -> bool {
    let open = is_pending(std::pin::pin!(store.recall(TENANT, message(0))));
    std::thread::yield_now();
    open
}

fn is_pending(future: Pin<&mut impl Future>) -> bool {
    future.poll(&mut Context::from_waker(Waker::noop())).is_pending()
}
