use fixture::{Fixture, bad_disk::BadDisk};
use message::{id::ThreadId, references::MessageIds};
use runtime::admin::DEFAULT_TENANT;
use store::{
    apply::Rejected,
    command::{Append, CopyMessages, Proposal, Save, WriteAuditEntry},
    key::{
        access::CREDENTIALS,
        outbound::SUPPRESSIONS,
        retention::{ARCHIVED, LEGAL_HOLDS, RETENTION_POLICIES},
        tenant::ONLY,
        trail::{TRACKED, TrailKey},
    },
    read::outbound::all_saved,
    record::{
        access::{CredentialKind, Grant, Maker, StoredCredential},
        audit::{AuditEntry, AuditOutcome},
        mailbox::{Flags, MailboxName, Parsed, Rights, SpecialUse, Uid},
        outbound::Suppression,
        retention::{LegalHold, LegalHolds, RetentionPolicy},
        spool::RecipientNumber,
        trail::Tracked,
    },
    store::Store,
};

use super::*;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Delivers a message to the INBOX; returns its id.
async fn deliver(fixture: &Fixture) -> MessageId {
    deliver_with(fixture, ThreadId::default(), None).await
}

async fn deliver_with(fixture: &Fixture, thread: ThreadId, summary: Option<bytes::Bytes>) -> MessageId {
    let now = fixture.clock.timestamp();
    let message = fixture.accept(fixture.account, now, now).await.message;
    let append = Append {
        tenant: DEFAULT_TENANT,
        message,
        recipient: RecipientNumber::new(0),
        attempt: 1,
        account: fixture.account,
        mailbox: fixture.inbox.mailbox,
        prefix: bytes::Bytes::new(),
        flags: Flags::default(),
        internal_date: now,
        thread,
        parsed: Parsed::Not,
        summary,
        accept: None,
    };
    commit(fixture, Command::Append(append), now).await;
    message
}

async fn commit(fixture: &Fixture, command: Command, at: Timestamp) {
    let proposal = Proposal::new(fixture.ids.id(), at, command);
    fixture.store.propose(proposal).await.unwrap();
}

async fn deliver_and_expunge(fixture: &Fixture) -> MessageId {
    let message = deliver(fixture).await;
    let expunge = Expunge {
        mailbox: fixture.inbox,
        uids: vec![Uid::new(1)],
        only_deleted: false,
    };
    commit(fixture, Command::Expunge(expunge), fixture.clock.timestamp()).await;
    message
}

/// Removes everything that has expired by then; returns the number of commands.
async fn sweep(fixture: &Fixture, now: Timestamp) -> usize {
    let mut round = Round::default();
    round.begin(&fixture.store.snapshot()).unwrap();
    let mut steps = 0;
    for mut search in round.searches {
        loop {
            let (found, next) = step(&fixture.store.snapshot(), &fixture.config, &search, now).unwrap();
            let is_done = found.is_none() && next.is_none();
            search.position = next;
            if let Some(command) = found {
                fixture.store.propose(fixture.proposal(command)).await.unwrap();
                steps += 1;
                assert!(steps < 100, "{search:?} does not end");
            }
            if is_done {
                break;
            }
        }
    }
    steps
}

#[tokio::test]
async fn removes_records_after_their_retention_time() {
    let fixture = Fixture::new().await;
    let message = deliver_and_expunge(&fixture).await;
    let now = fixture.clock.timestamp();
    let vanished = || {
        mailbox::vanished(&fixture.store.snapshot(), fixture.inbox, 10)
            .unwrap()
            .len()
    };
    let trail = || {
        trail::of_message(&fixture.store.snapshot(), DEFAULT_TENANT, message)
            .unwrap()
            .len()
    };

    for (name, until) in [
        ("a@far.test", Some(now)),
        ("b@far.test", Some(now + DAY * 9)),
        ("c@far.test", None),
    ] {
        let (since, why) = (now, "550".into());
        let save = Save::new(
            &SUPPRESSIONS,
            DEFAULT_TENANT,
            name,
            &Suppression { since, until, why },
        );
        let command = Command::Save(save.unwrap());
        fixture.store.propose(fixture.proposal(command)).await.unwrap();
    }
    let suppressed = || {
        let page = all_saved(&fixture.store.snapshot(), &SUPPRESSIONS, DEFAULT_TENANT, None, 10);
        page.unwrap().rows.len()
    };

    assert_eq!(sweep(&fixture, now).await, 0);
    assert_eq!((vanished(), trail()), (1, 2));
    assert!(fixture.store.recall(DEFAULT_TENANT, message).await.unwrap());

    assert!(sweep(&fixture, now + DAY * 31).await >= 3);
    assert_eq!((vanished(), trail(), suppressed()), (0, 0, 2));
    assert!(!fixture.store.recall(DEFAULT_TENANT, message).await.unwrap());
    assert_eq!(sweep(&fixture, now + DAY * 31).await, 0);
}

#[tokio::test]
async fn removes_tracking_records_that_have_expired_or_lost_their_account() {
    let fixture = Fixture::new().await;
    let (now, own) = (fixture.clock.timestamp(), fixture.account);
    for (account, days) in [(own, 0), (own, 2), (fixture.ids.id(), 2)] {
        let record = Tracked {
            expires: now + DAY * days,
        };
        let save = Save::new(&TRACKED, DEFAULT_TENANT, &format!("{account}/{days}"), &record);
        fixture.propose(Command::Save(save.unwrap())).await.unwrap();
    }
    sweep(&fixture, now + DAY).await;
    let left = all_saved(&fixture.store.snapshot(), &TRACKED, DEFAULT_TENANT, None, 10).unwrap();
    assert!(matches!(&*left.rows, [(name, _)] if *name == format!("{own}/2")));
}

#[tokio::test]
async fn forgets_the_ids_of_a_conversation_after_its_last_message() {
    let fixture = Fixture::new().await;
    let now = fixture.clock.timestamp();
    for header in [
        "Message-ID: <a@x>",
        "Message-ID: <b@x>\nReferences: <a@x>",
        "Message-ID: <c@x>",
        "Message-ID: <d@x>",
        "References: <c@x> <d@x>",
    ] {
        let summary = [&[1, 0, header.len() as u8], header.as_bytes()].concat();
        let thread = ThreadId::of_message_id(MessageIds::of(header.as_bytes()).root().unwrap());
        deliver_with(&fixture, thread, Some(summary.into())).await;
    }
    let expunge = Expunge {
        mailbox: fixture.inbox,
        uids: vec![Uid::new(1), Uid::new(3), Uid::new(4), Uid::new(5)],
        only_deleted: false,
    };
    commit(&fixture, Command::Expunge(expunge), now).await;

    let merge = THREAD_MERGES.entry(DEFAULT_TENANT, fixture.account, ThreadId::of_message_id(b"d@x"));
    assert!(fixture.store.snapshot().has(&merge).unwrap());
    for round in 0..threads::ROUNDS as u32 {
        sweep(&fixture, now + DAY * 400 + INTERVAL * round).await;
    }

    assert!(!fixture.store.snapshot().has(&merge).unwrap());
    let keys = [b"a@x", b"b@x", b"c@x"]
        .map(|id| KNOWN_THREADS.entry(DEFAULT_TENANT, fixture.account, ThreadId::of_message_id(id)));
    assert_eq!(
        keys.map(|key| fixture.store.snapshot().has(&key).unwrap()),
        [true, true, false]
    );
}

#[tokio::test]
async fn removes_credentials_that_have_expired_or_lost_their_account() {
    let fixture = Fixture::new().await;
    let now = fixture.clock.timestamp();
    let owner = |account| Grant::Owner(DEFAULT_TENANT, account);
    for (name, grant, expires) in [
        ("expired", Grant::Operator, Some(now)),
        ("kept", Grant::Operator, Some(now + DAY * 2)),
        ("kept", owner(fixture.account), None),
        ("orphan", owner(fixture.ids.id()), None),
    ] {
        let tenant = grant.tenant().unwrap_or(SYSTEM_TENANT);
        let record = StoredCredential {
            hash: [0; 32],
            name: name.to_owned(),
            kind: CredentialKind::Link,
            grant,
            maker: Maker::Local,
            created: now,
            expires,
            last_used: None,
        };
        let save = Save::new(&CREDENTIALS, tenant, name, &record).unwrap();
        commit(&fixture, Command::Save(save), now).await;
    }
    sweep(&fixture, now + DAY).await;
    for tenant in [SYSTEM_TENANT, DEFAULT_TENANT] {
        let page = all_saved(&fixture.store.snapshot(), &CREDENTIALS, tenant, None, 10).unwrap();
        assert_eq!(Vec::from_iter(page.rows.iter().map(|(name, _)| name)), ["kept"]);
    }
}

#[tokio::test]
async fn junk_and_trash_expire_by_save_date() {
    let mut fixture = Fixture::new().await;
    let (now, store, from) = (fixture.clock.timestamp(), fixture.store.clone(), fixture.inbox);
    deliver(&fixture).await;
    let entries = || mailbox::mailboxes(&store.snapshot(), from.tenant, from.account).unwrap();
    // Archive, Drafts, INBOX, Junk, Sent, Trash.
    let counts = || Vec::from_iter(entries().iter().map(|entry| entry.state.usage.messages));
    for entry in entries() {
        // At first the clock is wrong.
        for days in [900, 0, 10] {
            let copy = CopyMessages {
                from,
                to: MailboxKey::new(from.tenant, from.account, entry.id),
                uids: vec![Uid::new(1)],
                remove: false,
                rights: Rights::ALL,
            };
            commit(&fixture, Command::CopyMessages(copy), now + DAY * days).await;
        }
    }
    sweep(&fixture, now + DAY * 500).await;
    assert_eq!(counts(), [3, 3, 4, 3, 3, 3]);

    let mut config = Config::clone(&fixture.config);
    (config.imap.junk_retention, config.imap.trash_retention) = (DAY * 5, DAY * 15);
    fixture.config = config.into();
    let mut round = Round::default();
    round.begin(&store.snapshot()).unwrap();
    let by_unproven_clock = round.next(&store.snapshot(), &fixture.config, now + DAY * 16, false);
    assert!(by_unproven_clock.is_none());
    sweep(&fixture, now + DAY * 16).await;
    assert_eq!(counts(), [3, 3, 4, 1, 3, 2]);
}

#[tokio::test]
async fn a_legal_hold_stops_expiry_in_folders_and_in_the_archive() {
    let fixture = Fixture::new().await;
    let (now, store, inbox) = (fixture.clock.timestamp(), &fixture.store, fixture.inbox);
    let policy = RetentionPolicy {
        folders: [("INBOX".to_owned(), DAY * 5), ("*".to_owned(), DAY)].into(),
        is_archiving: true,
        archive: Some(DAY * 10),
        copy_to: None,
    };
    let save = Save::new(&RETENTION_POLICIES, inbox.tenant, ONLY, &policy).unwrap();
    commit(&fixture, Command::Save(save), now).await;
    deliver(&fixture).await;
    let hold = LegalHold {
        name: "case".to_owned(),
        account: Some((
            fixture.account,
            message::EmailAddress::parse(b"a@example.org").unwrap(),
        )),
        since: now,
    };
    // Days, whether it is held, and the messages in the INBOX, in the archive and with data.
    for (days, is_held, expected) in [
        (4, false, (1, 1, 1)),
        (11, true, (1, 1, 1)),
        (6, false, (0, 1, 1)),
        (11, false, (0, 0, 0)),
    ] {
        let holds = LegalHolds(Vec::from_iter(is_held.then(|| hold.clone())));
        let save = Save::new(&LEGAL_HOLDS, inbox.tenant, ONLY, &holds).unwrap();
        commit(&fixture, Command::Save(save), now).await;
        sweep(&fixture, now + DAY * days).await;
        let view = store.snapshot();
        let filed = mailbox::state(&view, inbox).unwrap().unwrap().usage.messages;
        let archived = all_saved(&view, &ARCHIVED, inbox.tenant, None, 9).unwrap().rows;
        let checked = store::verify::verify(&view, |finding| panic!("{finding}")).unwrap();
        assert_eq!(
            (filed, archived.len(), checked.messages),
            expected,
            "after {days} days"
        );
    }
}

#[tokio::test]
async fn the_retention_of_a_folder() {
    let fixture = Fixture::new().await;
    let all = mailbox::mailboxes(&fixture.store.snapshot(), DEFAULT_TENANT, fixture.account);
    let mut mailbox = all.unwrap().remove(0).mailbox;
    let days = [("*", 1), ("Trash", 2), ("Contracts", 0), ("Projects", 3)];
    let policy = RetentionPolicy {
        folders: days.map(|(name, days)| (name.to_owned(), DAY * days)).into(),
        ..RetentionPolicy::default()
    };
    for (name, special_use, expected) in [
        ("Papierkorb", Some(SpecialUse::Trash), Some(2)),
        ("INBOX", Some(SpecialUse::Trash), Some(1)),
        ("Trash/Deleted by mistake", None, Some(1)),
        ("Contracts/2020", None, None),
        ("Projects/Oak/Plans", None, Some(3)),
        ("Projects of Ann", None, Some(1)),
        ("Scheduled", Some(SpecialUse::Scheduled), None),
    ] {
        (mailbox.name, mailbox.special_use) = (MailboxName::new(name).unwrap(), special_use);
        let found = retention::of_mailbox(&fixture.config, &policy, &mailbox);
        assert_eq!(found, expected.map(|days| DAY * days), "{name}");
    }
}

#[tokio::test]
async fn only_mail_in_quarantine_expires() {
    let fixture = Fixture::new().await;
    let (now, mut accepted) = (fixture.clock.timestamp(), Vec::new());
    for number in 0..41 {
        let why = (number % 20 == 0).then(|| "forged".to_owned());
        accepted.push(
            fixture
                .accept_text(b"\r\n", |it| it.screening.quarantine = why)
                .await
                .message,
        );
    }
    let gone = || {
        let view = fixture.store.snapshot();
        Vec::from_iter((0..41).filter(|number| !is_spooled(&view, DEFAULT_TENANT, accepted[*number])))
    };
    let release = store::command::Settle {
        tenant: DEFAULT_TENANT,
        message: accepted[0],
        recipient: RecipientNumber::new(0),
        attempt: 2,
        settlement: store::record::trail::Settlement::Deferred {
            next_due: now,
            why: "released".into(),
        },
        route: None,
        actor: String::new(),
        accept: None,
    };
    commit(&fixture, Command::Settle(release), now).await;
    sweep(&fixture, now + DAY * 9).await;
    assert!(gone().is_empty());
    sweep(&fixture, now + DAY * 11).await;
    assert_eq!(gone(), [20, 40]);
    let steps = trail::of_message(&fixture.store.snapshot(), DEFAULT_TENANT, accepted[20]).unwrap();
    assert!(format!("{steps:?}").contains("not released from quarantine within 10d"));
}

#[tokio::test]
async fn old_messages_in_the_queue_keep_no_other_history() {
    let fixture = Fixture::new().await;
    let now = fixture.clock.timestamp();
    for _ in 0..STEP {
        fixture.accept(fixture.account, now, now).await;
    }
    let delivered = deliver_and_expunge(&fixture).await;
    sweep(&fixture, now + DAY * 31).await;
    assert!(!fixture.store.recall(DEFAULT_TENANT, delivered).await.unwrap());
}

#[tokio::test]
async fn keeps_the_audit_log_for_its_own_time() {
    let fixture = Fixture::new().await;
    let now = fixture.clock.timestamp();
    let entry = AuditEntry {
        id: fixture.ids.id(),
        at: now,
        who: "uid 0".to_owned(),
        line: "ban add 192.0.2.1".to_owned(),
        reason: None,
        touches: 1,
        what: "bans 192.0.2.1".to_owned(),
        inverse: None,
        outcome: AuditOutcome::Begun,
        ended: None,
        detail: String::new(),
    };
    let record = Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry: entry.clone() }));
    fixture.store.propose(fixture.proposal(record)).await.unwrap();
    let kept = || audit::newest(&fixture.store.snapshot(), None, 10).unwrap().rows;

    sweep(&fixture, now + DAY * 399).await;
    assert_eq!(kept(), [entry]);
    sweep(&fixture, now + DAY * 401).await;
    assert_eq!(kept(), []);
}

#[tokio::test]
async fn a_wrongly_dated_audit_entry_neither_blocks_nor_hastens_the_removal_of_others() {
    let fixture = Fixture::new().await;
    let start = fixture.clock.timestamp();
    let ahead = start + DAY * 3650;
    // More entries follow the one from the future than a step removes. The last entry is from a clock that was behind.
    let mut dates = vec![ahead];
    dates.extend(vec![start; STEP + 10]);
    dates.extend([start + DAY * 100, Timestamp::EPOCH]);
    for (number, &at) in (0..).zip(&dates) {
        let place = ahead + Duration::from_millis(number);
        let entry = AuditEntry {
            id: message::id::Id::compose(place, message::id::NodeId::new(0), 0).into(),
            at,
            who: "uid 0".to_owned(),
            line: "reload".to_owned(),
            reason: None,
            touches: 0,
            what: "reloads".to_owned(),
            inverse: None,
            outcome: AuditOutcome::Done,
            ended: Some(at),
            detail: String::new(),
        };
        let record = Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry }));
        fixture.store.propose(fixture.proposal(record)).await.unwrap();
    }

    for (days, expected) in [(399, dates.len()), (401, 2), (501, 0)] {
        let now = start + DAY * days;
        let search = Search::new(SYSTEM_TENANT, Expired::MisdatedAudit(now));
        for _ in 0..3 {
            let (command, _) = step(&fixture.store.snapshot(), &fixture.config, &search, now).unwrap();
            if let Some(command) = command {
                fixture.store.propose(fixture.proposal(command)).await.unwrap();
            }
        }
        let kept = audit::newest(&fixture.store.snapshot(), None, usize::MAX).unwrap();
        assert_eq!(kept.rows.len(), expected, "after {days} days");
    }
}

#[tokio::test]
async fn unreadable_records_do_not_keep_a_round_from_ending() {
    let disk = BadDisk::default();
    let fixture = Fixture::over(Store::over(disk.clone(), Default::default()).unwrap()).await;
    let message = deliver(&fixture).await;
    let (view, now) = (fixture.store.snapshot(), fixture.clock.timestamp());
    let mut round = Round::default();
    round.begin(&view).unwrap();
    disk.fail_on(TrailKey::accepted(message).key(DEFAULT_TENANT));
    assert!(round.next(&view, &fixture.config, now, true).is_none());
    assert_eq!(round.searches, []);

    round.search_deleted(DEFAULT_TENANT);
    round.postpone(&ProposeError::Overloaded);
    assert_eq!(round.searches.len(), 1);
    round.postpone(&Rejected::Unreadable("bad block".to_owned()).into());
    assert_eq!(round.searches, []);
}

#[tokio::test]
async fn only_the_mailboxes_of_a_large_tenant_wait_for_the_directory() {
    let fixture = Fixture::new().await;
    let (view, now) = (fixture.store.snapshot(), fixture.clock.timestamp());
    let mut round = Round {
        is_directory_loading: true,
        ..Round::default()
    };
    round.begin(&view).unwrap();
    assert!(round.next(&view, &fixture.config, now, true).is_none());
    assert_eq!(round.searches, []);

    let mut further_accounts = Search::new(DEFAULT_TENANT, Expired::Mailboxes);
    further_accounts.position = Some(store::key::directory::account(DEFAULT_TENANT, fixture.account).bytes);
    round.searches.push_back(further_accounts);
    round.search_deleted(DEFAULT_TENANT);
    assert!(round.next(&view, &fixture.config, now, true).is_none());
    assert_eq!(round.searches.len(), 1);
    assert!(round.waits_for_directory());

    round.is_directory_loading = false;
    assert!(round.next(&view, &fixture.config, now, true).is_none());
    assert_eq!(round.searches, []);
}

#[tokio::test]
async fn a_record_that_is_renewed_during_a_sweep_stays() {
    let fixture = Fixture::new().await;
    let now = fixture.clock.timestamp();
    let save =
        |expires| Command::Save(Save::new(&TRACKED, DEFAULT_TENANT, "a", &Tracked { expires }).unwrap());
    commit(&fixture, save(now - DAY), now).await;
    let (view, search) = (
        fixture.store.snapshot(),
        Search::new(DEFAULT_TENANT, Expired::Table(0)),
    );
    let delete = EXPIRING
        .iter()
        .find_map(|table| table(&view, &search, now).unwrap().0);
    commit(&fixture, save(now + DAY), now).await;
    let answer = fixture.propose(delete.unwrap()).await;
    assert!(matches!(answer, Err(ProposeError::Rejected(Rejected::Stale(_)))));
}
