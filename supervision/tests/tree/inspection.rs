//! What an operator sees: the rows of the tree, the sums by class, the state of an actor.

use std::time::Duration;

use supervision::Restart::Transient;
use supervision::{
    Address, ClassSummary, ControlError, Dynamic, Intensity, Phase, Running, Strategy, Supervisor, Value,
};

use crate::probe::{
    LONG, Log, Msg, Probe, paths, ping, reaches, root, row, seconds, shut_down, start, until,
};

/// `/inner/a` and `/inner/pool`
async fn tree(log: &Log) -> (Running, Address<Msg>, Dynamic<Probe>) {
    let (a, to_a) = log.child("a");
    let pool = Dynamic::<Probe>::new("pool", 99, Transient, Intensity::new(1, LONG));
    let inner = Supervisor::new("inner", Strategy::OneForOne)
        .child(a)
        .child(&pool);
    (start(root().child(inner)).await, to_a, pool)
}

#[tokio::test(start_paused = true)]
async fn the_tree_has_a_row_for_each_actor_down_to_a_depth() {
    let log = Log::default();
    let (running, a, pool) = tree(&log).await;
    ping(&pool.start("x", log.args("x")).unwrap()).await;
    ping(&pool.start("y/z", log.args("y/z")).unwrap()).await;
    let all = [
        "/",
        "/inner",
        "/inner/a",
        "/inner/pool",
        "/inner/pool/x",
        "/inner/pool/y/z",
    ];
    for (path, depth, expected) in [
        ("/", 0, &all[..1]),
        ("/", 1, &all[..2]),
        ("/", 2, &all[..4]),
        ("/", usize::MAX, &all[..]),
        ("/inner/", 1, &all[1..4]),
        ("/inner/pool", 1, &all[3..]),
        ("/inner/pool/y/z", 9, &all[5..]),
        ("/inn", 9, &[]),
    ] {
        let mut seen = paths(&running, path, depth);
        seen.sort();
        assert_eq!(seen, expected, "{path} {depth}");
    }

    a.call(LONG, |reply| Msg::Slow(seconds(2), reply)).await.unwrap();
    ping(&a).await;
    let seen = row(&running, "/inner/a");
    assert_eq!(
        (seen.class, seen.phase, seen.restarts, seen.handled),
        ("probe", Phase::Up, 0, 2)
    );
    assert_eq!((seen.depth, seen.oldest, seen.failure.is_none()), (0, None, true));
    assert_eq!((seen.mean, seen.longest), (seconds(1), seconds(2)));
}

#[tokio::test(start_paused = true)]
async fn inspection_asks_the_actor() {
    let log = Log::default();
    let (running, a, _) = tree(&log).await;
    let seen = running.inspect("/inner/a").await.unwrap();
    assert_eq!(seen.value("setting"), Some(&Value::from(1)));
    let seen = running.inspect("/inner").await.unwrap();
    assert_eq!(seen.value("children"), Some(&Value::from(2)));
    assert_eq!(running.inspect("/inner/b").await, Err(ControlError::NotFound));
    assert_eq!(running.kill("inner"), Err(ControlError::NotFound));
    assert_eq!(running.restart("/"), Err(ControlError::NotFound));
    a.cast(Msg::Hang).unwrap();
    assert_eq!(running.inspect("/inner/a").await, Err(ControlError::NoAnswer));
    running.kill("/").unwrap();
    running.ended().await.unwrap_err();
    assert_eq!(running.inspect("/inner/a").await, Err(ControlError::NotRunning));
    assert_eq!(running.restart("/inner/a"), Err(ControlError::NotRunning));
}

fn probes(running: &Running) -> ClassSummary {
    let classes = running.classes();
    let names: Vec<_> = classes.iter().map(|summary| summary.class).collect();
    assert_eq!(names, ["dynamic_supervisor", "probe", "supervisor"]);
    classes.into_iter().nth(1).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_sums_of_a_class_include_actors_that_have_ended() {
    let log = Log::default();
    let (running, a, pool) = tree(&log).await;
    for key in 0..10 {
        let key = key.to_string();
        let it = pool.start(key.as_str(), log.args(&key)).unwrap();
        let time = Duration::from_millis(100);
        it.call(LONG, |reply| Msg::Slow(time, reply)).await.unwrap();
        ping(&it).await;
        it.cast(Msg::Stop).unwrap();
    }
    until("they have ended", || pool.count() == 0).await;
    let seen = probes(&running);
    assert_eq!(
        (seen.running, seen.started, seen.handled, seen.busy),
        (1, 11, 30, seconds(1))
    );
    assert_eq!((seen.crashed, seen.restarted), (0, 0));

    // One crashes and is restarted, crashes again and is parked; another is killed and restarted.
    let it = pool.start("it", log.args("it")).unwrap();
    for incarnation in 1..=2 {
        assert_eq!(ping(&it).await, incarnation);
        it.cast(Msg::Panic).unwrap();
    }
    reaches(&running, "/inner/pool/it", Phase::Parked).await;
    running.kill("/inner/a").unwrap();
    assert_eq!(ping(&a).await, 2);
    let seen = probes(&running);
    assert_eq!((seen.actors, seen.running, seen.parked), (2, 1, 1));
    assert_eq!((seen.started, seen.crashed, seen.restarted), (14, 3, 2));

    running.suspend("/inner/a").unwrap();
    a.cast(Msg::Note(1)).unwrap();
    tokio::time::sleep(seconds(5)).await;
    let seen = probes(&running);
    assert_eq!((seen.running, seen.suspended, seen.depth), (1, 1, 1));
    shut_down(&running).await;
    let seen = probes(&running);
    assert_eq!((seen.running, seen.suspended, seen.depth), (0, 0, 0));
    assert_eq!(
        (seen.started, seen.busy),
        (14, seconds(1)),
        "the suspension is no time of handling"
    );
}
