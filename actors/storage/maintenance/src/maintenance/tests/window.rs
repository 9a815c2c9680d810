//! Space is reclaimed automatically in the daily window, once, and only if there is something to gain and little load.

use std::sync::mpsc;

use message::address::DomainName;
use store::command::CreateDomain;

use super::*;

/// As many commands are a high load, and make a compaction worthwhile.
const MANY: u64 = MIN_COMMANDS;

/// A maintenance actor with a paused clock.
struct Night {
    fixture: Fixture,
    clock: Clock,
    maintenance: Address<Msg>,
    domains: u64,
    /// Blocks a thread, so that tokio does not advance its paused clock by itself.
    _blocked: mpsc::Sender<()>,
}

impl Night {
    /// Begins at this hour and minute; the window is from two to three.
    async fn at(fixture: Fixture, hour: u64, minute: u64) -> Self {
        let (blocked, receiver) = mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || receiver.recv());
        let clock = Clock::starting(Timestamp::from_secs((24 + hour) * 3600 + minute * 60 + 30));
        let node = Node::new(fixture.store.clone(), clock, &fixture.config);
        let maintenance = start(node, config("store.maintenance=02:00-03:00"));
        // When it answers, it has counted the commands so far.
        maintenance.call(LIMIT, Msg::Show).await.unwrap();
        Self {
            maintenance,
            clock,
            fixture,
            domains: 0,
            _blocked: blocked,
        }
    }

    async fn commands(&mut self, count: u64) {
        for _ in 0..count {
            self.domains += 1;
            let create = Command::CreateDomain(CreateDomain {
                tenant: DEFAULT_TENANT,
                name: DomainName::parse_utf8(&format!("d{}.example", self.domains)).unwrap(),
                catch_all: None,
            });
            self.fixture
                .store
                .propose(self.fixture.proposal(create))
                .await
                .unwrap();
        }
    }

    /// Advances the clock by a minute and waits until the actor has handled its timer.
    async fn minute(&self) {
        // Timers have a resolution of a millisecond.
        tokio::time::advance(CHECK_INTERVAL + Duration::from_millis(1)).await;
        for _ in 0..3 {
            tokio::task::yield_now().await;
            self.maintenance.call(LIMIT, Msg::Show).await.unwrap();
        }
    }

    fn time(&self) -> (u64, u64) {
        let minutes = self.clock.timestamp().as_millis() / 60_000;
        (minutes / 60 % 24, minutes % 60)
    }

    fn jobs(&self) -> Vec<AuditEntry> {
        audit::newest(&self.fixture.store.snapshot(), None, 10)
            .unwrap()
            .rows
    }

    /// Waits until no job runs.
    async fn finish(&self) {
        let started = Instant::now();
        while directory::maintenance_job(&self.fixture.store.snapshot(), NodeId::new(0))
            .unwrap()
            .is_some()
        {
            assert!(started.elapsed() < LIMIT, "it does not end");
            self.maintenance.call(LIMIT, Msg::Show).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn reclaims_space_once_in_each_window_when_the_load_is_low() {
    let mut night = Night::at(Fixture::new().await, 1, 40).await;
    night.commands(MANY).await;
    while night.time() < (1, 59) {
        night.minute().await;
        assert!(night.jobs().is_empty(), "at {:?}", night.time());
    }
    night.minute().await;
    let jobs = night.jobs();
    assert_eq!((night.time(), jobs.len()), ((2, 0), 1));
    assert_eq!(
        (jobs[0].who.as_str(), jobs[0].line.as_str()),
        (AUTOMATIC, "space reclaim")
    );
    night.finish().await;
    assert_eq!(night.jobs()[0].outcome, AuditOutcome::Done);
    // Not again in the same window.
    while night.time() < (2, 20) {
        night.minute().await;
    }
    assert_eq!(night.jobs().len(), 1);
    night.commands(MANY).await;
    while night.time() != (1, 59) {
        night.minute().await;
        assert_eq!(night.jobs().len(), 1, "at {:?}", night.time());
    }
    // In the next window it waits for a low load.
    for _ in 0..3 {
        night.commands(MANY).await;
        night.minute().await;
        assert_eq!(night.jobs().len(), 1, "the load is high");
    }
    night.minute().await;
    assert_eq!((night.time(), night.jobs().len()), ((2, 3), 2));
    night.finish().await;
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_reclamation_is_not_repeated_in_the_same_window() {
    let fixture = Fixture::new().await;
    let record = MaintenanceJob {
        receipt: fixture.ids.id(),
        at: fixture.clock.timestamp(),
        who: AUTOMATIC.to_owned(),
        line: "space reclaim".to_owned(),
        reason: None,
        task: MaintenanceTask::Reclaim,
        position: None,
        done: 0,
        found: 0,
    };
    let receipt = record.receipt;
    let save = Command::SetMaintenanceJob(SetMaintenanceJob {
        job: Some(record),
        node: NodeId::new(0),
    });
    fixture.store.propose(fixture.proposal(save)).await.unwrap();
    let mut night = Night::at(fixture, 2, 10).await;
    night.commands(MANY).await;
    while night.time() < (2, 59) {
        night.minute().await;
    }
    let jobs = night.jobs();
    assert_eq!(jobs.iter().map(|entry| entry.id).collect::<Vec<_>>(), [receipt]);
    assert!(matches!(&jobs[0].outcome, AuditOutcome::Failed(why) if why.contains("interrupted")));
}

#[tokio::test(start_paused = true)]
async fn few_commands_are_not_worth_a_compaction() {
    let mut night = Night::at(Fixture::new().await, 1, 59).await;
    night.commands(MANY - 1).await;
    for _ in 0..5 {
        night.minute().await;
    }
    assert!(night.jobs().is_empty());
    night.commands(1).await;
    night.minute().await;
    assert_eq!(night.jobs().len(), 1);
    night.finish().await;
}
