//! Random operations on several threads, each run from a seed.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use supervision::Restart::Transient;
use supervision::{CallError, Drained, Dynamic, Phase, Running, Strategy, Supervisor};

use crate::probe::{LONG, Log, Msg, OFTEN, Probe, Start, ping, shut_down, start};
use crate::settings::{Maker, names, want};
use crate::suspension;

const SEEDS: u64 = 20;

fn often(supervisor: Supervisor) -> Supervisor {
    supervisor.intensity(OFTEN.restarts, OFTEN.period)
}

/// Waits until the tree is as it should be.
async fn settles(seed: u64, running: &Running, is_whole: impl Fn() -> bool) {
    let whole = async {
        while !is_whole() {
            tokio::task::yield_now().await;
        }
    };
    if tokio::time::timeout(LONG, whole).await.is_err() {
        panic!("seed {seed}: {:#?}", running.tree("/"));
    }
}

/// Kills, panics and errors anywhere while callers call: every call ends, and afterwards all actors run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tree_recovers_from_random_failures() {
    for seed in 0..SEEDS {
        let log = Log::default();
        let ((a, to_a), (b, to_b), (c, to_c)) = (log.child("a"), log.child("b"), log.child("c"));
        let pool = log.on_demand(100, OFTEN);
        let sessions = Dynamic::<Probe>::new("sessions", 100, Transient, OFTEN);
        let inner = often(Supervisor::new("inner", Strategy::RestForOne))
            .child(b)
            .child(c)
            .child(&pool);
        let root = often(Supervisor::root(Strategy::OneForOne))
            .child(a)
            .child(inner)
            .child(&sessions);
        let running = start(root).await;
        let paths = [
            "/a",
            "/inner",
            "/inner/b",
            "/inner/c",
            "/inner/pool",
            "/inner/pool/m1",
            "/sessions",
            "/sessions/s1",
        ];
        let addresses = [to_a, to_b, to_c, pool.address("m0"), pool.address("m1")];
        let mut random = SmallRng::seed_from_u64(seed);
        let mut calls = Vec::new();
        for turn in 0..300_u32 {
            let address = addresses.choose(&mut random).unwrap().clone();
            match random.random_range(0..8) {
                0 => drop(running.kill(paths.choose(&mut random).unwrap())),
                1 => drop(address.cast(Msg::Panic)),
                2 => drop(address.cast(Msg::Fail)),
                3 => drop(address.cast(Msg::Passivate)),
                4 => {
                    let key = format!("s{turn}");
                    let time = Duration::from_micros(random.random_range(0..500));
                    let companion = move |session: supervision::Address<Msg>| async move {
                        let _ = session.call(LONG, Msg::Ping).await;
                        tokio::time::sleep(time).await;
                    };
                    // The pool may have been killed.
                    if let Ok(seat) = sessions.reserve() {
                        let _ = seat.start_with(key.as_str(), log.args(&key), companion);
                    }
                }
                _ => calls.push(tokio::spawn(async move { address.call(LONG, Msg::Ping).await })),
            }
            if random.random_bool(0.3) {
                tokio::task::yield_now().await;
            }
        }
        for call in calls {
            let answer = call.await.unwrap();
            assert!(matches!(
                answer,
                Ok(_) | Err(CallError::Unavailable | CallError::Unknown)
            ));
        }
        for address in &addresses {
            while address.call(LONG, Msg::Ping).await.is_err() {
                tokio::task::yield_now().await;
            }
        }
        let runs = |phase| matches!(phase, Phase::Up | Phase::Idle);
        let is_whole = || sessions.count() == 0 && running.tree("/").iter().all(|row| runs(row.phase));
        settles(seed, &running, is_whole).await;
        shut_down(&running).await;
    }
}

/// Random settings and failures in a row: in the end exactly those children run that the last settings want.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn varying_children_end_as_the_last_settings_want() {
    const NAMES: [&str; 5] = ["a", "b", "c", "d", "mx"];
    const CHANGES: u32 = 60;
    for seed in 0..SEEDS {
        let maker = Maker::default();
        let list = maker
            .supervisor(Strategy::OneForOne)
            .removal_deadline(|_| Duration::from_millis(5));
        let root = often(Supervisor::root(Strategy::OneForOne)).child(list);
        let running = supervision::start(root, want(0, &[])).await.unwrap();
        let mut random = SmallRng::seed_from_u64(seed);
        let mut last = Vec::new();
        for number in 1..=CHANGES {
            let mut kind = || ["x", "y"].get(random.random_range(0..3_usize)).copied();
            last = NAMES[..4]
                .iter()
                .filter_map(|name| Some((*name, kind()?)))
                .collect();
            if random.random_bool(0.5) {
                last.push(("mx", "server"));
            }
            drop(running.configure(want(number, &last)));
            let name = *NAMES.choose(&mut random).unwrap();
            match random.random_range(0..6) {
                0 => drop(running.kill("/list")),
                1 => drop(running.kill(&format!("/list/{name}"))),
                2 => drop(running.restart(&format!("/list/{name}"))),
                3 => maker.log.starts(name, &[Start::Fail]),
                4 => maker
                    .log
                    .drains(name, *[Drained::Now, Drained::Later].choose(&mut random).unwrap()),
                _ => tokio::task::yield_now().await,
            }
            if random.random_bool(0.3) {
                tokio::time::sleep(Duration::from_millis(random.random_range(0..8))).await;
            }
        }
        let below = |name: &str| {
            vec![
                name.to_owned(),
                format!("{name}/acceptor"),
                format!("{name}/pool"),
            ]
        };
        let wanted = last.iter().flat_map(|(name, _)| {
            if *name == "mx" {
                below(name)
            } else {
                vec![(*name).into()]
            }
        });
        let wanted: Vec<String> = wanted.collect();
        let is_whole =
            || running.tree("/").iter().all(|row| row.phase == Phase::Up) && names(&running) == wanted;
        settles(seed, &running, is_whole).await;
        for (name, _) in last.iter().filter(|(name, _)| *name != "mx") {
            ping(&maker.address(name)).await;
            // The new settings reach the running actors one after the other.
            let path = format!("/list/{name}");
            let configured = async {
                while running.inspect(&path).await.unwrap().value("setting") != Some(&CHANGES.into()) {
                    tokio::task::yield_now().await;
                }
            };
            let configured = tokio::time::timeout(LONG, configured).await;
            assert!(configured.is_ok(), "seed {seed}: {name} has old settings");
        }
        for name in NAMES {
            maker.log.drains(name, Drained::Now);
        }
        shut_down(&running).await;
    }
}

/// An actor that is suspended and resumed at random handles every message once and in order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suspensions_lose_and_reorder_nothing() {
    const MESSAGES: u32 = 2000;
    for seed in 0..SEEDS {
        let log = Log::default();
        let (running, a, _) = suspension::tree(&log).await;
        let mut random = SmallRng::seed_from_u64(seed);
        let to = a.clone();
        let sending = tokio::spawn(async move {
            for number in 0..MESSAGES {
                to.cast(Msg::Note(number)).unwrap();
                if number % 16 == 0 {
                    tokio::task::yield_now().await;
                }
            }
        });
        while !sending.is_finished() || a.depth() > 0 {
            match random.random_range(0..4) {
                0 => running.suspend("/a").unwrap(),
                1 => running.resume("/a").unwrap(),
                2 => drop(running.inspect("/a").await.unwrap()),
                _ => tokio::task::yield_now().await,
            }
        }
        sending.await.unwrap();
        running.resume("/a").unwrap();
        ping(&a).await;
        assert_eq!(log.take(), suspension::notes("a", 0..MESSAGES), "seed {seed}");
    }
}

/// Children on demand that passivate themselves all the time: every call is answered.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn passivation_loses_no_call() {
    let log = Log::default();
    let pool = log.on_demand(9, OFTEN);
    let running = start(often(Supervisor::root(Strategy::OneForOne)).child(&pool)).await;
    let callers: Vec<_> = (0..40_u32)
        .map(|caller| {
            let address = pool.address(["even", "odd"][caller as usize % 2]);
            tokio::spawn(async move {
                for turn in 0..100 {
                    if turn % 10 == caller % 10 {
                        let _ = address.cast(Msg::Passivate);
                    }
                    assert!(address.call(LONG, Msg::Ping).await.is_ok());
                }
            })
        })
        .collect();
    for caller in callers {
        caller.await.unwrap();
    }
    assert!(log.incarnations("even") > 1 && log.incarnations("odd") > 1);
    assert_eq!(running.crash_reports(), []);
}
