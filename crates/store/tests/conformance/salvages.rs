//! Whether a store without some of its records is rebuilt: it must be consistent, and intact messages must still be in
//! their mailboxes.

use std::{cell::RefCell, collections::BTreeSet};

use bytes::Bytes;
use message::id::{BlobId, TenantId};
use rand::{RngExt as _, SeedableRng as _};
use store::{
    engine::{Engine as _, Group, memory::MemoryEngine},
    key::{self, Key, Keyspace, PREFIX_OCTETS},
    read,
    record::{self, mailbox::MailboxMessage, spool::SpoolMessage},
    salvage::{is_derived, rebuild},
    verify::{verify, verify_blob},
    view::View,
};

use crate::{
    damage::{changed, rows},
    run::Row,
};

#[test]
fn a_store_is_rebuilt_without_a_record() {
    let rows = rows();
    let mut seen = std::collections::BTreeMap::new();
    for (at, (space, key, value)) in rows.iter().enumerate() {
        // Some of each kind.
        let count: &mut u32 = seen.entry((*space, key[PREFIX_OCTETS - 1])).or_default();
        *count += 1;
        if *count <= 4 {
            rebuilt(&rows, &[(at, None)]);
            rebuilt(&rows, &[(at, changed(value))]);
        }
    }
}

#[test]
fn a_store_is_rebuilt_without_several_records() {
    let rows = rows();
    let mut rng = rand::rngs::SmallRng::seed_from_u64(3053);
    for round in 0..48 {
        let places: BTreeSet<usize> = (0..2 + round % 12)
            .map(|_| rng.random_range(0..rows.len()))
            .collect();
        let damage = places
            .into_iter()
            .map(|at| (at, changed(&rows[at].2).filter(|_| rng.random())));
        rebuilt(&rows, &damage.collect::<Vec<_>>());
    }
}

#[test]
fn nothing_is_lost_of_a_whole_store() {
    assert_eq!(rebuilt(&rows(), &[]), Vec::<String>::new());
}

#[test]
fn damaged_legal_holds_become_a_hold_on_the_whole_tenant() {
    let (rows, engine) = (rows(), MemoryEngine::default());
    let is_hold = |row: &Row| (row.0, row.1[PREFIX_OCTETS - 1]) == (Keyspace::Directory, b'j');
    let copied = rows.iter().filter(|row| !is_derived(&key(row)));
    let copied = copied.map(|row| match is_hold(row) {
        true => (key(row), changed(&row.2).map(Bytes::from)),
        false => (key(row), Some(row.2.clone())),
    });
    engine.write(Group::new(copied.collect(), false)).unwrap();
    rebuild(&engine, &|_| {}).unwrap();
    let damaged = rows.iter().find(|row| is_hold(row)).unwrap();
    let (tenant, _) = key::retention::LEGAL_HOLDS.parse(&damaged.1).unwrap();
    let holds = read::retention::holds(&engine.snapshot().into(), tenant).unwrap();
    assert_eq!(holds.on(&[]).unwrap().name, "salvage");
}

type Damage = (usize, Option<Vec<u8>>);

/// Rebuilds a damaged store, checks it, and returns what was lost.
fn rebuilt(rows: &[Row], damage: &[Damage]) -> Vec<String> {
    let engine = MemoryEngine::default();
    let copied = rows.iter().enumerate().filter(|(_, row)| !is_derived(&key(row)));
    let copied = copied.filter_map(|(at, row)| {
        let value = match damage.iter().find(|(hit, _)| *hit == at) {
            Some((_, other)) => other.clone()?.into(),
            None => row.2.clone(),
        };
        Some((key(row), Some(value)))
    });
    engine.write(Group::new(copied.collect(), false)).unwrap();
    let lost = RefCell::new(Vec::new());
    rebuild(&engine, &|what| lost.borrow_mut().push(what)).unwrap();
    let lost = lost.into_inner();

    let about: Vec<_> = damage
        .iter()
        .map(|(at, other)| (key(&rows[*at]), other.is_some()))
        .collect();
    let after = View::from(engine.snapshot());
    let mut found = Vec::new();
    verify(&after, |finding| found.push(finding)).unwrap();
    assert!(found.is_empty(), "{about:?}: {found:?} after {lost:#?}");
    for row in rows {
        let Some((tenant, blob)) = mail(&key(row), &row.2) else {
            continue;
        };
        // Without the record of its data, a message is whole if all chunks are there.
        let is_hit = |key: &Key| about.iter().any(|(hit, _)| hit == key);
        let chunks = [&key::blob::chunk(tenant, blob, 0).bytes[..PREFIX_OCTETS + 16]].concat();
        let has_lost_chunks = about
            .iter()
            .any(|(hit, _)| hit.space == Keyspace::Blob && hit.bytes.starts_with(&chunks));
        if is_hit(&key(row)) || has_lost_chunks {
            continue;
        }
        if is_deleted(rows, &key(row)) {
            continue;
        }
        assert!(
            read::blob(&after, tenant, blob).is_ok_and(|blob| verify_blob(&after, tenant, &blob).is_ok()),
            "{about:?}: the octets of {} are gone: {lost:#?}",
            key(row)
        );
        // A message without recipients is moved into an account for found messages.
        let waits = |other: &Row| {
            let id = &row.1[PREFIX_OCTETS..];
            let is_recipient = other.0 == Keyspace::Spool && other.1[PREFIX_OCTETS - 1] == b'r';
            is_recipient
                && other.1[PREFIX_OCTETS..].starts_with(id)
                && !about.iter().any(|(hit, _)| *hit == key(other))
        };
        let is_there = after.get(&key(row)).unwrap().is_some();
        assert!(
            is_there || row.0 == Keyspace::Spool && !rows.iter().any(waits),
            "{about:?}: {} was moved: {lost:#?}",
            key(row)
        );
    }
    lost
}

/// Whether a message is in a mailbox that was deleted.
fn is_deleted(rows: &[Row], message: &Key) -> bool {
    let id = &message.bytes[PREFIX_OCTETS..PREFIX_OCTETS + 16];
    let is_tombstone = |row: &Row| row.1[PREFIX_OCTETS - 1] == b'z' && row.1.ends_with(id);
    message.space == Keyspace::Mailbox
        && rows
            .iter()
            .any(|row| row.0 == Keyspace::Mailbox && is_tombstone(row))
}

/// The data of a message, in a mailbox or in the spool.
fn mail(key: &Key, value: &Bytes) -> Option<(TenantId, BlobId)> {
    match key.space {
        Keyspace::Mailbox => {
            let (tenant, ..) = key::mailbox::MESSAGES.parse(&key.bytes)?;
            Some((tenant, record::decode::<MailboxMessage>(value).ok()?.blob()))
        }
        Keyspace::Spool => {
            let (tenant, id) = key::spool::MESSAGES.parse(&key.bytes)?;
            Some((tenant, record::decode::<SpoolMessage>(value).ok()?.blob(id)))
        }
        _ => None,
    }
}

fn key(row: &Row) -> Key {
    Key {
        space: row.0,
        bytes: row.1.clone(),
    }
}
