mod filtering;

use std::{fs, path::Path};

use directory::DirectorySnapshot;
use fixture::{Fixture, bad_disk::BadDisk};
use message::{
    address::{DomainName, EmailAddress},
    envelope::Hold,
    id::MessageId,
};
use runtime::admin::DEFAULT_TENANT;
use store::{
    command::{CreateAccount, CreateDomain, CreateTenant, NewMailbox, ResumeAccount, SuspendAccount},
    engine::Engine as _,
    key::{self, trail::TrailKey},
    options::{MIN_CHUNK_OCTETS, Options},
    read::{self, spool, trail},
    record::{
        mailbox::{MessageSummary, Parsed},
        reason::Reason,
        spool::{RecipientNumber, SpoolMessage},
        state::Limits,
        trail::{Settlement, TrailEvent},
    },
    view::View,
};
use supervision::{Inbox, Settings, alone};

use super::*;

/// A delivery actor whose queue is the test, over a disk with unreadable records.
struct Delivery {
    disk: BadDisk,
    fixture: Fixture,
    delivery: Address<Msg>,
    queue: Inbox<local::Msg>,
}

impl Delivery {
    async fn new() -> Self {
        let disk = BadDisk::default();
        let store = Store::over(disk.clone(), Options::default()).unwrap();
        Self::over(store, disk).await
    }

    async fn over(store: Store, disk: BadDisk) -> Self {
        let fixture = Fixture::over(store).await;
        Self::of(fixture, disk).await
    }

    async fn of(fixture: Fixture, disk: BadDisk) -> Self {
        create_other_tenant(&fixture).await;
        let mut config = Config::clone(&fixture.config);
        config.queue.retry = vec![Duration::ZERO];
        let snapshot = DirectorySnapshot::read(&fixture.store.snapshot(), &config);
        let (address, queue) = Address::detached();
        let args = Args {
            worker: 1,
            tenant: DEFAULT_TENANT,
            queue: address,
            directory: Directory::from(snapshot),
            spam_filter: SpamFilter::default(),
            node: fixture.node.clone(),
            recent: RecentDeliveries::default(),
            scripts: CompiledScripts::default(),
            calendars: CalendarLocks::default(),
            limits: limits::Limits::new(&fixture.config, fixture.clock),
        };
        let mut delivery = Self {
            delivery: alone::<LocalDelivery>(Settings::new(config), args),
            disk,
            fixture,
            queue,
        };
        assert!(matches!(delivery.report().await, local::Msg::Ready { .. }));
        delivery
    }

    /// Waits for the next message that the delivery actor sends to its queue.
    async fn report(&mut self) -> local::Msg {
        let report = tokio::time::timeout(Duration::from_secs(60), self.queue.next()).await;
        report.expect("the delivery has crashed").unwrap()
    }

    /// Accepts a message for an account.
    async fn accept(&self, account: AccountId) -> Arc<Spooled> {
        let now = self.fixture.clock.timestamp();
        self.fixture.accept(account, now, now).await
    }

    /// Accepts a message for an address of the other tenant.
    async fn accept_for_other(&self, address: &str, text: &[u8]) -> Arc<Spooled> {
        let edit = |spooled: &mut Spooled| {
            let recipient = &mut spooled.recipients[0];
            recipient.address = EmailAddress::parse(address.as_bytes()).unwrap();
            address.clone_into(&mut recipient.original);
            recipient.route = Route::Tenant(OTHER_TENANT);
        };
        self.fixture.accept_text(text, edit).await
    }

    /// The messages in the spool of the other tenant.
    fn copies(&self) -> Vec<(MessageId, SpoolMessage)> {
        let view = self.fixture.store.snapshot();
        let partitions = spool::partitions_with_messages(&view, OTHER_TENANT).unwrap();
        let messages = |partition| spool::messages(&view, OTHER_TENANT, partition, None, 10).unwrap();
        partitions
            .into_iter()
            .flat_map(|partition| messages(partition).rows)
            .collect()
    }

    /// Makes an attempt.
    async fn deliver(&mut self, message: MessageId, spooled: Option<Arc<Spooled>>) {
        self.delivery.cast(deliver(message, spooled)).unwrap();
        self.must_be_recorded().await;
    }

    async fn must_be_recorded(&mut self) {
        assert!(matches!(
            self.report().await,
            local::Msg::Done {
                is_recorded: true,
                ..
            }
        ));
    }

    /// The last step in the trail of a message.
    fn last(&self, message: MessageId) -> TrailEvent {
        let snapshot = View::from(self.disk.memory.snapshot());
        let mut steps = trail::of_message(&snapshot, DEFAULT_TENANT, message).unwrap();
        steps.pop().unwrap().1.event
    }
}

const OTHER_TENANT: TenantId = TenantId::new(2);

/// Creates a tenant with the account bob@example.net.
async fn create_other_tenant(fixture: &Fixture) {
    let mailboxes = NewMailbox::first(std::array::from_fn(|_| fixture.ids.id()));
    for command in [
        Command::CreateTenant(CreateTenant {
            tenant: OTHER_TENANT,
            name: "other".to_owned(),
            limits: Limits::default(),
            max_accounts: None,
        }),
        Command::CreateDomain(CreateDomain {
            tenant: OTHER_TENANT,
            name: DomainName::parse_utf8("example.net").unwrap(),
            catch_all: None,
        }),
        Command::CreateAccount(CreateAccount {
            tenant: OTHER_TENANT,
            account: fixture.ids.id(),
            address: EmailAddress::parse(b"bob@example.net").unwrap(),
            password: None,
            limits: Limits::default(),
            mailboxes,
        }),
    ] {
        fixture.store.propose(fixture.proposal(command)).await.unwrap();
    }
}

/// The request to deliver a message to its first recipient.
fn deliver(message: MessageId, spooled: Option<Arc<Spooled>>) -> Msg {
    let number = RecipientNumber::new(0);
    Msg::Deliver {
        recipient: DueRecipient { message, number },
        spooled,
        crashes: 0,
    }
}

#[tokio::test]
async fn an_unreadable_record_defers_its_recipient_only() {
    let mut test = Delivery::new().await;
    let (account, inbox) = (test.fixture.account, test.fixture.inbox);
    for is_new in [true, false] {
        for record in 0..5 {
            let spooled = test.accept(account).await;
            let (message, blob) = (spooled.message, spooled.blob.id);
            let first = RecipientNumber::new(0);
            let (key, is_recorded) = match record {
                0 => (key::mailbox::account_state(DEFAULT_TENANT, account), true),
                1 => (inbox.state(), true),
                2 => (key::blob::chunk(DEFAULT_TENANT, blob, 0), true),
                // No result can be recorded for a recipient that cannot be read, so the recipient stays due.
                3 => (key::spool::message(DEFAULT_TENANT, message), false),
                _ => (key::spool::recipient(DEFAULT_TENANT, message, first), false),
            };
            test.disk.fail_on(key.clone());
            test.deliver(message, is_new.then_some(spooled)).await;
            match test.last(message) {
                TrailEvent::Settled(Settlement::Deferred { why, .. }) if is_recorded => {
                    assert!(why.text.contains("bad block"), "{key}: {why}");
                }
                TrailEvent::Accepted { .. } if !is_recorded => {}
                other => panic!("{key}: {other:?}"),
            }
            test.disk.recover();
            test.deliver(message, None).await;
            assert!(matches!(test.last(message), TrailEvent::Appended { .. }), "{key}");
        }
    }
}

#[tokio::test]
async fn scheduled_mail_is_held_only_if_the_store_confirms_the_suspension() {
    let disk = BadDisk::default();
    let fixture = Fixture::over(Store::over(disk.clone(), Options::default()).unwrap()).await;
    let (tenant, account) = (DEFAULT_TENANT, fixture.account);
    let suspend = Command::SuspendAccount(SuspendAccount {
        tenant,
        account,
        refuses_mail: false,
    });
    fixture.store.propose(fixture.proposal(suspend)).await.unwrap();

    // No actor updates this test's directory, so the directory never learns that the account was resumed.
    let mut test = Delivery::of(fixture, disk).await;
    let schedule = |spooled: &mut Spooled| {
        spooled.arrival.login = Some(account);
        spooled.options.hold = Some(Hold::For(1));
    };
    let text = b"Subject: x\r\n\r\n";

    let message = test.fixture.accept_text(text, schedule).await.message;
    test.deliver(message, None).await;
    let last = test.last(message);
    assert!(
        matches!(last, TrailEvent::Settled(Settlement::Held { .. })),
        "{last:?}"
    );

    let resume = test
        .fixture
        .proposal(Command::ResumeAccount(ResumeAccount { tenant, account }));
    test.fixture.store.propose(resume).await.unwrap();
    let message = test.fixture.accept_text(text, schedule).await.message;
    test.deliver(message, None).await;
    let last = test.last(message);
    assert!(matches!(last, TrailEvent::Appended { .. }), "{last:?}");
}

#[tokio::test]
async fn a_message_is_delivered_once_while_its_history_is_unreadable() {
    let mut test = Delivery::new().await;
    let spooled = test.accept(test.fixture.account).await;
    let step = TrailKey::of_recipient(spooled.message, RecipientNumber::new(0), 1);
    test.disk.fail_on(step.key(DEFAULT_TENANT));
    for _ in 0..2 {
        test.deliver(spooled.message, Some(Arc::clone(&spooled))).await;
        let inbox = store::read::mailbox::state(&test.fixture.store.snapshot(), test.fixture.inbox);
        assert_eq!(inbox.unwrap().unwrap().usage.messages, 1);
    }
}

#[tokio::test]
async fn the_committer_need_not_wait_for_the_counters_of_an_account() {
    let mut test = Delivery::new().await;
    let counters = test.fixture.inbox.state();
    test.disk.reads_by_committer(&counters);
    for reads in [&[false, true][..], &[true]] {
        let spooled = test.accept(test.fixture.account).await;
        test.deliver(spooled.message, Some(spooled)).await;
        assert_eq!(test.disk.reads_by_committer(&counters), reads);
    }
}

#[tokio::test]
async fn a_message_is_read_once_while_the_store_is_overloaded() {
    let mut test = Delivery::new().await;
    let spooled = test.accept(test.fixture.account).await;
    let (message, blob) = (spooled.message, spooled.blob.id);
    let usual = test.fixture.store.options();
    test.fixture.store.configure(&Options {
        max_queue: 0,
        ..usual.clone()
    });
    test.delivery.cast(deliver(message, Some(spooled))).unwrap();
    // While the delivery actor waits for the store, it still handles other actor messages, such as a shutdown.
    test.delivery.cast(Msg::Start).unwrap();
    assert!(matches!(test.report().await, local::Msg::Ready { .. }));
    test.disk.fail_on(key::blob::chunk(DEFAULT_TENANT, blob, 0));
    test.fixture.store.configure(&usual);
    test.must_be_recorded().await;
    assert!(matches!(test.last(message), TrailEvent::Appended { .. }));
}

#[tokio::test]
async fn a_message_is_stored_with_its_summary() {
    let mut test = Delivery::new().await;
    let message = test.accept(test.fixture.account).await.message;
    test.deliver(message, None).await;
    let TrailEvent::Appended { appended, parsed, .. } = test.last(message) else {
        panic!("{:?}", test.last(message))
    };
    assert_eq!(parsed, Parsed::Whole);
    let key = test.fixture.inbox.summary(appended.uid);
    let stored: MessageSummary = read::record(&test.fixture.store.snapshot(), &key)
        .unwrap()
        .unwrap();
    let summary = stored.summary.unwrap();
    let summary = imap::Summary::read(&summary).unwrap();
    assert!(summary.envelope().starts_with(b"(NIL \"x\" NIL"));
    // Positions are those in the message that clients read.
    let header = stored.prefix.len() as u64 + "Subject: x\r\n\r\n".len() as u64;
    assert_eq!(summary.section(&[], imap::SectionText::Header), Some(0..header));
}

#[tokio::test]
async fn an_unreadable_account_is_not_treated_as_deleted() {
    let mut test = Delivery::new().await;
    let account = test.fixture.ids.id();
    let message = test.accept(account).await.message;
    let key = key::directory::account(DEFAULT_TENANT, account);
    test.disk.fail_on(key);
    test.deliver(message, None).await;
    let TrailEvent::Settled(Settlement::Deferred { why, .. }) = test.last(message) else {
        panic!("{:?}", test.last(message));
    };
    assert!(why.text.contains("bad block"), "{why}");
    test.disk.recover();
    test.deliver(message, None).await;
    let bounced = Settlement::Bounced {
        why: Reason::new(
            ReasonKind::NoSuchAddress,
            "the account was deleted; no report: the return path is <>",
        ),
    };
    assert_eq!(test.last(message), TrailEvent::Settled(bounced));
}

#[tokio::test]
async fn a_due_time_set_while_the_clock_was_ahead_is_ignored() {
    let mut test = Delivery::new().await;
    let (account, now) = (test.fixture.account, test.fixture.clock.timestamp());
    let later = now + Duration::from_secs(1_000_000);
    let held_back = test.fixture.accept(account, now, later).await;
    test.deliver(held_back.message, None).await;
    assert!(matches!(
        test.last(held_back.message),
        TrailEvent::Accepted { .. }
    ));
    let ahead = test.fixture.accept(account, later, later).await;
    test.deliver(ahead.message, None).await;
    assert!(matches!(test.last(ahead.message), TrailEvent::Appended { .. }));
}

#[tokio::test]
async fn a_message_for_another_tenant_is_copied_once() {
    let mut test = Delivery::new().await;
    let spooled = test
        .accept_for_other("bob@example.net", b"Subject: x\r\n\r\n")
        .await;
    let message = spooled.message;
    test.deliver(message, Some(Arc::clone(&spooled))).await;
    let copies = test.copies();
    let [(copy, copied)] = copies.as_slice() else {
        panic!("{copies:?}")
    };
    let view = test.fixture.store.snapshot();
    let accepted = trail::accepted(&view, OTHER_TENANT, *copy).unwrap().unwrap();
    let TrailEvent::Accepted { arrival, .. } = accepted.event else {
        panic!("{accepted:?}")
    };
    assert_eq!(arrival.verdicts, [format!("copy-of={message}")]);
    let reply = format!("250 2.0.0 Ok, accepted as {copy}");
    assert_eq!(
        test.last(message),
        TrailEvent::Settled(Settlement::Delivered { reply })
    );
    let recipients = spool::recipients(&view, OTHER_TENANT, *copy).unwrap();
    assert!(matches!(recipients[0].1.route, Route::Local(_)), "{recipients:?}");
    let blob = read::blob(&view, OTHER_TENANT, copied.blob(*copy)).unwrap();
    let reader = test.fixture.store.blob_reader(OTHER_TENANT, &blob);
    let text = String::from_utf8(reader.whole(1000).unwrap().to_vec()).unwrap();
    let trace = format!("Received: by localhost with local\r\n\tid {copy} for <bob@example.net>;\r\n\t");
    assert!(
        text.starts_with(&trace) && text.ends_with("\r\nSubject: x\r\n\r\n"),
        "{text}"
    );
    // The queue has not heard of the result, and assigns the recipient again.
    test.deliver(message, Some(spooled)).await;
    test.deliver(message, None).await;
    assert_eq!(test.copies(), copies);
}

#[tokio::test]
async fn a_message_for_a_deleted_address_of_another_tenant_is_bounced() {
    let mut test = Delivery::new().await;
    for address in ["carol@example.net", "bob@example.com"] {
        let message = test.accept_for_other(address, b"\r\n").await.message;
        test.deliver(message, None).await;
        let bounced = Settlement::Bounced {
            why: Reason::new(
                ReasonKind::NoSuchAddress,
                "the address was deleted; no report: the return path is <>",
            ),
        };
        assert_eq!(test.last(message), TrailEvent::Settled(bounced), "{address}");
    }
}

#[tokio::test]
async fn a_crash_before_a_copy_is_accepted_leaves_nothing_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let (running, crashed) = (dir.path().join("running"), dir.path().join("crashed"));
    let usual = Options {
        chunk_octets: MIN_CHUNK_OCTETS,
        reserve_octets: 0,
        reserve_file_octets: 0,
        ..Options::default()
    };
    let (store, _) = Store::open(&running, usual.clone()).unwrap();
    let mut test = Delivery::over(store, BadDisk::default()).await;
    // The first chunk becomes small and is written. The command has the second, for which the queue has no room.
    let noise = std::iter::successors(Some(1_u32), |last| {
        let next = last ^ (last << 13);
        let next = next ^ (next >> 17);
        Some(next ^ (next << 5))
    });
    let noise = noise.map(|number| number as u8).take(40_000);
    let text: Vec<u8> = vec![b'a'; MIN_CHUNK_OCTETS].into_iter().chain(noise).collect();
    let message = test.accept_for_other("bob@example.net", &text).await.message;
    test.fixture.store.configure(&Options {
        max_queue_octets: 20_000,
        ..usual.clone()
    });
    test.delivery.cast(deliver(message, None)).unwrap();
    test.delivery.cast(Msg::Start).unwrap();
    assert!(matches!(test.report().await, local::Msg::Ready { .. }));
    copy_files(&running, &crashed);
    let (store, report) = Store::open(&crashed, usual.clone()).unwrap();
    assert_eq!(report.swept_uploads, 1);
    let recipients = spool::recipients(&store.snapshot(), DEFAULT_TENANT, message).unwrap();
    assert_eq!(recipients.len(), 1);

    test.fixture.store.configure(&usual);
    test.must_be_recorded().await;
    assert_eq!(test.copies().len(), 1);
}

/// Copies a directory, as a crash would leave it.
fn copy_files(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let (from, to) = entry
            .map(|entry| (entry.path(), to.join(entry.file_name())))
            .unwrap();
        if from.is_dir() {
            copy_files(&from, &to);
        } else {
            fs::copy(from, to).unwrap();
        }
    }
}
