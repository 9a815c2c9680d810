//! What becomes of each record in format 3. Keys, message data and most records are the same there.
//!
//! A record is a version byte, its fields in postcard, and a CRC-32. Postcard writes the fields of a struct one after the
//! other, as it writes a tuple. Format 3 began to count all versions from 1 again; a store of format 1 may have any
//! earlier version of a record.

use bytes::Bytes;
use message::{
    address::{EmailAddress, ReversePath},
    envelope::{MailOptions, RecipientOptions},
    id::{AccountId, CommandId, ReceiptId},
    time::Timestamp,
};
use serde::{Serialize, de::DeserializeOwned};
use store::{
    key::{Key, Keyspace, PREFIX_OCTETS, directory::maintenance_job},
    record::{
        directory::{Account, Password, Suspension},
        mailbox::{MailboxName, SpecialUse},
        maintenance::MaintenanceJob,
        spool::Arrival,
    },
};

/// The result of converting an old record.
pub(crate) enum Converted {
    /// The record is not needed any more.
    Dropped,
    /// The record is stored with this key and value.
    Record(Key, Bytes),
    /// A mailbox. Whether its owner is subscribed to it has moved to a record of the account.
    Mailbox {
        record: Bytes,
        name: MailboxName,
        is_subscribed: bool,
        subscriptions: Key,
    },
    /// The files of a configuration that `reload --rollback` could return to.
    Configuration(ReceiptId, Vec<String>),
}

/// Converts an old record to format 3. A record that cannot be read stays as it is, so that the check of the new store reports it.
pub(crate) fn convert(key: &Key, value: Bytes) -> Converted {
    converted(key, &value).unwrap_or_else(|| Converted::Record(key.clone(), value))
}

/// The converted form of a record; `None` if the record stays as it is.
fn converted(key: &Key, value: &[u8]) -> Option<Converted> {
    // Drop the metadata, because the new store gets its own sequence number. Drop the recorded results of commands too: they only
    // served retries within the old process.
    if matches!(key.space, Keyspace::Meta | Keyspace::Once) {
        return Some(Converted::Dropped);
    }
    if key.space == Keyspace::Blob {
        return None;
    }

    let kind = *key.bytes.get(PREFIX_OCTETS - 1)?;
    let (&version, fields) = without_checksum(value)?.split_first()?;
    let fields = match (key.space, kind, version) {
        (Keyspace::Directory, b'a', 1) => first_account(fields)?,
        (Keyspace::Directory, b'a', 2) => appended(fields, &None::<Suspension>)?,
        (Keyspace::Spool, b'm', 1) => appended(fields, &MailOptions::default())?,
        (Keyspace::Spool, b'r', 1) => appended(fields, &RecipientOptions::default())?,
        (Keyspace::Trail, b'h', 1) => first_trail_step(fields)?,
        (Keyspace::Directory, b'a', 3) | (Keyspace::Spool, b'm' | b'r', 2) | (Keyspace::Trail, b'h', 2) => {
            fields.to_vec()
        }
        (Keyspace::Mailbox, b'x', 1) => return mailbox(key, fields),
        (Keyspace::Directory, b'w', 1) => return job(fields),
        (Keyspace::Trail, b'g', 1) => return configuration(fields),
        _ => return None,
    };
    Some(Converted::Record(key.clone(), record(&fields)))
}

/// Converts an account record of version 1, which had one password and nothing else.
fn first_account(fields: &[u8]) -> Option<Vec<u8>> {
    let (address, hash, created): (EmailAddress, Option<String>, Timestamp) = decode(fields)?;
    encode(&Account {
        address,
        password: hash.map(Password::hashed),
        app_passwords: Vec::new(),
        identities: Vec::new(),
        created,
        suspended: None,
    })
}

/// Converts a trail step of version 1. In version 1, the step that accepts a message had no parameters of MAIL and RCPT. The other
/// steps are the same.
fn first_trail_step(fields: &[u8]) -> Option<Vec<u8>> {
    const ACCEPTED: u32 = 0;

    let (head, event) = postcard::take_from_bytes::<(Timestamp, CommandId, String, u32)>(fields).ok()?;
    if head.3 != ACCEPTED {
        return Some(fields.to_vec());
    }

    let (arrival, sender, addresses, size, reply): (Arrival, ReversePath, Vec<EmailAddress>, u64, String) =
        decode(event)?;
    let with_options = |address| (address, RecipientOptions::default());
    let recipients: Vec<_> = addresses.into_iter().map(with_options).collect();
    encode(&(
        head,
        arrival,
        sender,
        MailOptions::default(),
        recipients,
        size,
        reply,
    ))
}

fn mailbox(key: &Key, fields: &[u8]) -> Option<Converted> {
    /// The fields of an old mailbox record: name, owner, special use, subscription, the number of grants, and the time of creation.
    type Fields = (MailboxName, AccountId, Option<SpecialUse>, bool, usize, Timestamp);

    // The number of grants is always 0, because no command of the old versions could grant rights.
    let (name, owner, special_use, is_subscribed, 0, created) = decode::<Fields>(fields)? else {
        return None;
    };
    let tenant_and_partition = key.bytes.get(..PREFIX_OCTETS - 1)?;
    let subscriptions = [tenant_and_partition, b"u", owner.as_bytes()].concat();
    Some(Converted::Mailbox {
        record: record(&encode(&(&name, owner, special_use, is_subscribed, created))?),
        name,
        is_subscribed,
        subscriptions: Key::new(Keyspace::Mailbox, subscriptions),
    })
}

/// Converts a maintenance job, which now belongs to a node. The job begins again, because a check reads the store in another way.
fn job(fields: &[u8]) -> Option<Converted> {
    let job = MaintenanceJob {
        position: None,
        done: 0,
        found: 0,
        ..decode(fields)?
    };
    let key = maintenance_job(job.receipt.id().node());
    Some(Converted::Record(key, record(&encode(&job)?)))
}

fn configuration(fields: &[u8]) -> Option<Converted> {
    let (receipt, _, files): (ReceiptId, Timestamp, Vec<(String, String)>) = decode(fields)?;
    let texts = files.into_iter().map(|(name, text)| format!("# {name}\n{text}"));
    Some(Converted::Configuration(receipt, texts.collect()))
}

/// A record of version 1 with these fields.
pub(crate) fn record(fields: &[u8]) -> Bytes {
    let mut bytes = [&[1], fields].concat();
    let checksum = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&checksum.to_be_bytes());
    bytes.into()
}

/// The bytes before a trailing CRC-32, if the checksum matches.
pub(crate) fn without_checksum(bytes: &[u8]) -> Option<&[u8]> {
    let (summed, checksum) = bytes.split_last_chunk()?;
    (crc32fast::hash(summed) == u32::from_be_bytes(*checksum)).then_some(summed)
}

fn appended(fields: &[u8], last: &impl Serialize) -> Option<Vec<u8>> {
    let mut extended = fields.to_vec();
    postcard::to_extend(last, &mut extended).ok()?;
    Some(extended)
}

fn encode(fields: &impl Serialize) -> Option<Vec<u8>> {
    postcard::to_vec(fields).ok()
}

fn decode<T: DeserializeOwned>(fields: &[u8]) -> Option<T> {
    let (decoded, rest) = postcard::take_from_bytes(fields).ok()?;
    rest.is_empty().then_some(decoded)
}
