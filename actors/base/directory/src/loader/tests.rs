use fixture::{Fixture, LOGIN, bad_disk::BadDisk};
use futures_util::FutureExt;
use message::Timestamp;
use store::{
    command::{Command, DEFAULT_TENANT, DeleteAlias, Save, SetCatchAll, SuspendAccount},
    engine::{Engine, Group},
    key::{self, access::SECOND_FACTORS},
    options::Options,
    record::access::SecondFactor,
};

use super::*;
use crate::{
    Resolution,
    snapshot::incomplete::RecordAvailability,
    tests::{
        OTHER, account, address, create_account, create_alias, create_domain, create_tenant, described, name,
    },
};

const BOB: &str = "bob@example.org";
const INFO: &str = "info@example.org";

/// A directory that loads only when a test makes a step.
struct Loading {
    fixture: Fixture,
    disk: BadDisk,
    backlog: LoadingBacklog,
    snapshot: DirectorySnapshot,
}

impl Loading {
    async fn new() -> Self {
        let disk = BadDisk::default();
        let mut loading = Self {
            fixture: Fixture::over(Store::over(disk.clone(), Options::default()).unwrap()).await,
            disk,
            backlog: LoadingBacklog::default(),
            snapshot: DirectorySnapshot::default(),
        };
        let factor = SecondFactor {
            secret: [0; 20],
            last_step: 0,
            recovery_codes: Vec::new(),
            failures: 0,
            last_attempt: Timestamp::EPOCH,
        };

        for command in [
            create_account(DEFAULT_TENANT, 3, BOB),
            Command::Save(
                Save::new(&SECOND_FACTORS, DEFAULT_TENANT, &account(3).to_string(), &factor).unwrap(),
            ),
            create_alias(DEFAULT_TENANT, INFO, BOB),
            create_alias(DEFAULT_TENANT, "bob+shop@example.org", LOGIN),
            create_alias(DEFAULT_TENANT, "shop-*@example.org", BOB),
            Command::SetCatchAll(SetCatchAll {
                tenant: DEFAULT_TENANT,
                name: name("example.org"),
                catch_all: Some(address(LOGIN)),
            }),
            create_tenant(OTHER, "other"),
            create_domain(OTHER, "tenant.example"),
            create_account(OTHER, 4, "carol@tenant.example"),
        ] {
            loading.commit(command).await;
        }
        for number in 5..12 {
            let login = format!("user{number}@example.org");
            loading
                .commit(create_account(DEFAULT_TENANT, number, &login))
                .await;
        }

        loading.snapshot.configure(&loading.fixture.config);
        loading.begin();
        loading
    }

    /// Commits a command to the store without telling the directory.
    async fn commit(&self, command: Command) {
        self.fixture
            .store
            .propose(self.fixture.proposal(command))
            .await
            .unwrap();
    }

    fn begin(&mut self) {
        self.backlog = LoadingBacklog::new(&self.fixture.store, &mut self.snapshot).unwrap();
    }

    fn load_next_batch(&mut self) -> bool {
        self.backlog
            .load_next_batch(&self.fixture.store, &mut self.snapshot)
    }

    fn look_up(&mut self, question: impl Fn(&DirectorySnapshot) -> RecordAvailability) {
        while let RecordAvailability::Needs(tenant, lookup) = question(&self.snapshot) {
            self.snapshot
                .load_on_demand(&self.fixture.store.snapshot(), tenant, lookup)
                .unwrap();
        }
    }

    fn read_at_once(&self) -> DirectorySnapshot {
        DirectorySnapshot::read(&self.fixture.store.snapshot(), &self.fixture.config)
    }

    fn finish_and_compare(&mut self) {
        while self.load_next_batch() {}
        assert!(self.snapshot.is_complete());

        let accounts = Vec::from_iter((3..13).map(account));
        let expected = self.read_at_once();
        assert_eq!(
            described(&self.snapshot, &accounts),
            described(&expected, &accounts)
        );
        assert_eq!(
            self.snapshot.access.second_factors,
            expected.access.second_factors
        );
    }
}

fn suspend_bob() -> Command {
    Command::SuspendAccount(SuspendAccount {
        tenant: DEFAULT_TENANT,
        account: account(3),
        refuses_mail: true,
    })
}

fn delete_info() -> Command {
    Command::DeleteAlias(DeleteAlias {
        tenant: DEFAULT_TENANT,
        address: address(INFO),
    })
}

#[tokio::test]
async fn after_each_step_an_answer_is_right_or_temporary() {
    let mut loading = Loading::new().await;
    let whole = loading.read_at_once();

    while !loading.snapshot.is_complete() {
        for (local, can_be_looked_up) in [
            ("bob", true),
            ("bob+shop", true),
            ("bob+other", true),
            ("info", true),
            ("shop-1", false),
            ("anyone", false),
            ("postmaster", false),
        ] {
            let to = address(&format!("{local}@example.org"));
            let before = loading.snapshot.clone();
            assert_eq!(before.resolve(&to), Resolution::Unreadable, "{to}");

            loading.look_up(|snapshot| snapshot.record_availability_for_address(&to));
            let expected = if can_be_looked_up {
                whole.resolve(&to)
            } else {
                Resolution::Unreadable
            };
            assert_eq!(loading.snapshot.resolve(&to), expected, "{to}");
            loading.snapshot = before;
        }
        assert_eq!(
            loading.snapshot.resolve(&address("a@far.example")),
            Resolution::Foreign
        );
        assert!(loading.load_next_batch());
    }
    loading.finish_and_compare();
}

#[tokio::test]
async fn a_small_tenant_does_not_wait_for_a_large_one() {
    let mut loading = Loading::new().await;
    while !loading.snapshot.is_loaded(OTHER) {
        assert!(loading.load_next_batch());
    }
    assert!(!loading.snapshot.is_loaded(DEFAULT_TENANT));
    assert_eq!(
        loading.snapshot.resolve(&address("nobody@tenant.example")),
        Resolution::Unknown
    );
}

#[tokio::test]
async fn a_login_is_known_only_with_its_second_factor() {
    let mut loading = Loading::new().await;
    let change = Change::Account(DEFAULT_TENANT, account(3));
    loading
        .backlog
        .apply_changes(&loading.fixture.store, &mut loading.snapshot, &[change])
        .unwrap();
    assert!(loading.snapshot.login(BOB).is_some());
    assert!(!loading.snapshot.knows_login(BOB));

    loading.look_up(|snapshot| snapshot.record_availability_for_login(BOB));
    // Another tenant's queue asks for the sender of a message.
    loading.look_up(|snapshot| snapshot.record_availability_for_account(OTHER, account(3)));
    assert!(loading.snapshot.knows_login(BOB) && loading.snapshot.login(BOB).is_some());
    assert!(loading.snapshot.needs_app_password(account(3), Timestamp::EPOCH));
}

#[tokio::test]
async fn a_change_between_any_two_steps_is_kept() {
    for steps in 0..12 {
        let mut loading = Loading::new().await;
        for _ in 0..steps {
            loading.load_next_batch();
        }

        loading.commit(delete_info()).await;
        loading.commit(suspend_bob()).await;
        let changes = [
            Change::Address(DEFAULT_TENANT, address(INFO)),
            Change::Account(DEFAULT_TENANT, account(3)),
        ];
        loading
            .backlog
            .apply_changes(&loading.fixture.store, &mut loading.snapshot, &changes)
            .unwrap();
        loading.finish_and_compare();
    }
}

#[tokio::test]
async fn missed_changes_are_found_and_known_accounts_stay_meanwhile() {
    for steps in 0..12 {
        let mut loading = Loading::new().await;
        for _ in 0..steps {
            loading.load_next_batch();
        }
        loading.look_up(|snapshot| snapshot.record_availability_for_login(LOGIN));
        for command in [
            delete_info(),
            suspend_bob(),
            Command::Save(Save::delete(
                &SECOND_FACTORS,
                DEFAULT_TENANT,
                &account(3).to_string(),
            )),
            create_account(DEFAULT_TENANT, 12, "carol@example.org"),
        ] {
            loading.commit(command).await;
        }

        loading.begin();
        assert!(!loading.snapshot.knows_login(LOGIN));
        while loading.load_next_batch() {
            assert_eq!(
                loading.snapshot.tenant(loading.fixture.account),
                Some(DEFAULT_TENANT)
            );
        }
        loading.finish_and_compare();
    }
}

#[tokio::test]
async fn a_tenant_is_served_while_it_is_read_again() {
    let mut loading = Loading::new().await;
    loading.finish_and_compare();
    let before = loading.snapshot.clone();
    loading.commit(suspend_bob()).await;

    loading.begin();
    assert_eq!(
        loading.snapshot.resolve(&address("new@tenant.example")),
        Resolution::Unreadable
    );
    loading.look_up(|snapshot| snapshot.record_availability_for_login(BOB));
    assert!(loading.snapshot.login(BOB).is_none());

    let caught = address("anyone@example.org");
    while loading.load_next_batch() {
        assert!(loading.snapshot.is_loaded(DEFAULT_TENANT));
        assert_eq!(loading.snapshot.resolve(&caught), before.resolve(&caught));
    }
    loading.finish_and_compare();
}

#[tokio::test]
async fn a_postponed_change_makes_only_its_tenant_wait() {
    let mut loading = Loading::new().await;
    loading.finish_and_compare();

    loading.commit(suspend_bob()).await;
    loading
        .backlog
        .postpone(&mut loading.snapshot, Change::Account(DEFAULT_TENANT, account(3)));
    assert!(!loading.snapshot.knows_login(BOB));
    assert!(loading.snapshot.is_current(OTHER));
    loading.finish_and_compare();
}

#[tokio::test]
async fn a_tenant_whose_names_are_lost_is_served() {
    let mut loading = Loading::new().await;
    let writes = vec![
        (key::directory::tenant_name("other"), None),
        (key::directory::domain_name(&name("tenant.example")), None),
    ];
    loading.disk.write(Group { writes, sync: true }).unwrap();
    loading.snapshot = DirectorySnapshot::default();
    loading.snapshot.configure(&loading.fixture.config);
    loading.begin();

    let carol = address("carol@tenant.example");
    loading.look_up(|snapshot| snapshot.record_availability_for_address(&carol));
    assert!(matches!(loading.snapshot.resolve(&carol), Resolution::Local(..)));
    loading.finish_and_compare();
}

#[tokio::test]
async fn a_tenant_is_stuck_from_many_failures_until_its_next_page() {
    let mut loading = Loading::new().await;
    let error = StoreError::Unavailable("moved".to_owned());
    for _ in 0..MAX_CONSECUTIVE_FAILURES {
        assert!(loading.backlog.failing_tenants().is_empty());
        loading.backlog.count_failure(&loading.snapshot, OTHER, &error);
    }
    assert_eq!(loading.backlog.failing_tenants(), HashSet::from([OTHER]));

    loading.backlog.failed_at.clear();
    loading.finish_and_compare();
    assert!(loading.backlog.failing_tenants().is_empty());
}

#[tokio::test]
async fn an_unreadable_record_hides_no_other() {
    for key in [
        key::directory::address(DEFAULT_TENANT, LOGIN),
        key::directory::address(DEFAULT_TENANT, INFO),
        key::directory::account(DEFAULT_TENANT, account(5)),
        key::directory::domain(DEFAULT_TENANT, &name("example.org")),
        key::directory::tenant_name("other"),
    ] {
        let mut loading = Loading::new().await;
        loading.disk.fail_on(key);
        loading.begin();
        while loading.load_next_batch() {}

        let expected = loading.read_at_once();
        let accounts = Vec::from_iter((3..12).map(account));
        assert_eq!(
            described(&loading.snapshot, &accounts),
            described(&expected, &accounts)
        );
        assert!(loading.snapshot.access.second_factors.contains(&account(3)));
    }
}

#[tokio::test]
async fn consecutive_steps_end_with_each_complete_tenant() {
    let mut loading = Loading::new().await;
    let store = &loading.fixture.store;

    assert!(
        loading
            .backlog
            .load_batches(store, &mut loading.snapshot, || true)
    );
    assert!(loading.snapshot.is_loaded(OTHER) && !loading.snapshot.is_loaded(DEFAULT_TENANT));

    assert!(
        loading
            .backlog
            .load_batches(store, &mut loading.snapshot, || true)
    );
    assert!(loading.snapshot.is_complete());
    loading.finish_and_compare();
}

#[tokio::test]
async fn steps_are_single_while_a_tenant_fails() {
    let mut loading = Loading::new().await;
    let error = StoreError::Unavailable("moved".to_owned());
    loading.backlog.count_failure(&loading.snapshot, OTHER, &error);

    let store = &loading.fixture.store;
    assert!(
        loading
            .backlog
            .load_batches(store, &mut loading.snapshot, || true)
    );
    assert_eq!(loading.backlog.cursors.len(), 2);
}

#[tokio::test]
async fn a_load_yields_to_a_task_only_while_that_task_waits() {
    let loader = Loader::default();
    let _loading = loader.lock().await;
    // A start in the future keeps the time limit out of this test.
    let started = Instant::now() + Duration::from_secs(3600);
    assert!(loader.may_continue(started));

    let mut waiting = Box::pin(loader.lock());
    assert!(waiting.as_mut().now_or_never().is_none());
    assert!(!loader.may_continue(started));

    drop(waiting);
    assert!(loader.may_continue(started));
}
