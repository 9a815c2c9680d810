mod stored_data;

use std::fmt::Debug;

use message::id::{Id, NodeId};
use proptest::prelude::*;

use super::{mailbox::MailboxKey, spool::DueKey, trail::TrailKey, *};
use crate::record::spool::{Destination, Priority};

#[test]
fn the_key_after_a_prefix() {
    for (prefix, expected) in [
        (&[1, 2][..], Some(vec![1, 3])),
        (&[1, 255], Some(vec![2])),
        (&[255, 255], None),
        (&[], None),
    ] {
        assert_eq!(first_key_after_prefix(prefix), expected);
    }
}

#[test]
fn no_two_tables_share_their_keys() {
    let mut seen = std::collections::BTreeSet::from([*blob::CHUNKS, *blob::UPLOADS]);
    for table in all_tables() {
        assert!(seen.insert(**table), "{:?}", **table);
    }
}

/// The bytes of keys are part of the store format, and must never change.
#[test]
fn keys_do_not_change() {
    assert_eq!(Keyspace::ALL.map(|space| space as u8), [0, 1, 2, 3, 4, 5, 6, 7]);
    let tenant = TenantId::new(1);
    let id = Id::compose(Timestamp::from_millis(0x0102), NodeId::new(2), 3);
    let place = MailboxKey::new(tenant, AccountId::from_bytes([7; ID_LENGTH]), id.into());
    for (key, expected) in [
        (directory::tenant(tenant), "directory:00000001000074"),
        (directory::tenant_name("a"), "directory:0000000000006e61"),
        (
            directory::address(tenant, "a@b"),
            "directory:00000001000040614062",
        ),
        (
            directory::maintenance_job(message::NodeId::new(0)),
            "directory:00000000000077",
        ),
        (
            directory::ban(&"192.0.2.0/24".parse().unwrap()),
            "directory:0000000000006200000000000000000000ffffc000020078",
        ),
        (
            spool::message(tenant, id.into()),
            "spool:0000000100026d00000000010200020000000000000003",
        ),
        (
            trail::audit(id.into()),
            "trail:00000000000075fffffffffefdfffdfffffffffffffffc",
        ),
        // The partition of the account is 121.
        (
            place.message(Uid::new(9)),
            "mailbox:0000000100796d0000000001020002000000000000000300000009",
        ),
        (
            once::result(id.into()),
            "once:0000000000007200000000010200020000000000000003",
        ),
        (
            blob::blob(tenant, id.into()),
            "blob:0000000100006200000000010200020000000000000003",
        ),
    ] {
        assert_eq!(key.to_string(), expected);
    }
}

#[test]
fn the_due_index_is_in_order_of_delivery() {
    let key = |priority, due, destination: &Destination| {
        let due = DueKey {
            destination: destination.clone(),
            priority,
            due: Timestamp::from_millis(due),
            message: MessageId::from_bytes([0; ID_LENGTH]),
            recipient: RecipientNumber::new(0),
        };
        due.key(TenantId::new(1))
    };
    let remote = Destination::Remote(DomainName::parse(b"example.org").unwrap());
    let order = [
        key(Priority::High, 9, &Destination::Local),
        key(Priority::Normal, 1, &Destination::Local),
        key(Priority::Normal, 300, &Destination::Local),
        key(Priority::Low, 0, &Destination::Local),
        key(Priority::High, 0, &remote),
    ];
    assert!(order.is_sorted());
}

fn check<I: KeyPart + PartialEq + Debug, R>(table: &Table<I, R>, key: &Key, tenant: TenantId, id: I) {
    assert_eq!(table.parse(&key.bytes), Some((tenant, id)));
    assert!(table.has(key));
    assert_eq!(table.parse(&key.bytes[..key.bytes.len() - 1]), None);
}

proptest! {
    #[test]
    fn keys_are_read_back(tenant: u32, id: [u8; 16], other: [u8; 16], number in 0..u16::MAX, big: u64, small: u32) {
        let tenant = TenantId::new(tenant);
        let id = Id::from_bytes(id);
        let (message, recipient, blob) = (MessageId::new(id), RecipientNumber::new(number), BlobId::new(id));
        let due = DueKey {
            destination: Destination::Remote(DomainName::parse(b"example.org").unwrap()),
            priority: Priority::Low,
            due: Timestamp::from_millis(big),
            message,
            recipient,
        };
        check(&spool::DUE, &due.key(tenant), tenant, due);
        check(&spool::MESSAGES, &spool::message(tenant, message), tenant, message);
        check(&spool::RECIPIENTS, &spool::recipient(tenant, message, recipient), tenant, (message, recipient));
        for step in [TrailKey::of_recipient(message, recipient, small), TrailKey::accepted(message)] {
            check(&trail::STEPS, &step.key(tenant), tenant, step);
        }
        check(&trail::AUDIT, &trail::audit(id.into()), SYSTEM_TENANT, trail::AuditKey(id.into()));
        check(&once::RESULTS, &once::result(id.into()), SYSTEM_TENANT, id.into());
        check(&blob::BLOBS, &blob::blob(tenant, blob), tenant, blob);
        check(&blob::CHUNKS, &blob::chunk(tenant, blob, small), tenant, (blob, small));
        let (account, mailbox) = (AccountId::from_bytes(other), MailboxId::new(id));
        let place = MailboxKey::new(tenant, account, mailbox);
        let (uid, modseq) = (Uid::new(small), ModSeq::new(big));
        check(&mailbox::MESSAGES, &place.message(uid), tenant, (mailbox, uid));
        check(&mailbox::SUMMARIES, &place.summary(uid), tenant, (mailbox, uid));
        check(&mailbox::KEYWORDS, &place.keywords(), tenant, mailbox);
        check(&mailbox::CHANGED, &place.changed(modseq, uid), tenant, (mailbox, modseq, uid));
        check(&mailbox::VANISHED, &place.vanished(modseq), tenant, (mailbox, modseq));
        let name = MailboxName::new("a/b").unwrap();
        check(&mailbox::NAMES, &mailbox::name(tenant, account, &name), tenant, (account, name));
        check(&directory::ACCOUNTS, &directory::account(tenant, account), tenant, account);
    }

    #[test]
    fn other_octets_are_not_a_key_or_are_read_back(mut key in prop::collection::vec(any::<u8>(), PREFIX_OCTETS..60)) {
        key[4..PREFIX_OCTETS].copy_from_slice(&[0, 0, b'q']);
        if let Some((tenant, due)) = spool::DUE.parse(&key) {
            prop_assert_eq!(spool::DUE.parse(&due.key(tenant).bytes), Some((tenant, due)));
        }
    }
}
