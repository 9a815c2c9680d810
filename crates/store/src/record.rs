//! The stored types. An encoded record is a version byte, the fields in postcard, and a CRC-32 of both (big-endian).
//!
//! A damaged record yields the error [`Damaged`](crate::key::Damaged), not a panic. Reads of lists leave the record out and
//! report it.

pub mod access;
pub mod acme;
pub mod alert;
pub mod api;
pub mod assistant;
pub mod audit;
pub mod ban;
pub mod blob;
pub mod bucket;
pub mod bulk;
pub mod cluster;
pub mod collection;
pub mod credential;
pub mod directory;
pub mod dmarc;
pub mod edge;
pub mod encryption;
pub mod event;
pub mod expunged;
pub mod fetching;
pub mod filter;
pub mod inbound;
pub mod jmap;
pub mod list;
pub mod logins;
pub mod mailbox;
pub(crate) mod mailbox_key;
pub mod maintenance;
pub mod marks;
pub mod masks;
pub mod meetings;
pub mod mirror;
pub mod openpgp;
pub mod organisation;
pub mod outbound;
pub mod outbox;
pub mod outcome;
pub mod people;
pub mod policy;
pub mod properties;
pub mod reason;
pub mod recovery;
pub mod restriction;
pub mod retention;
pub mod script;
pub mod seen;
mod settlement;
pub mod spool;
pub mod state;
pub mod tenant;
pub mod threads;
pub mod trail;
pub mod webhook;
pub mod zone;

use bytes::{Buf as _, Bytes};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::literal::{Literal, intern};

/// A type that is stored under a key.
///
/// A record type whose fields change gets the next version, and the store gets the next format number.
/// [`upgrade`](crate::upgrade) then converts the records of the previous version.
pub trait Record: Serialize + DeserializeOwned {
    /// The name of this record type in error messages and reports of damage.
    const NAME: &'static str;
    /// The version byte that is written, and the only version that is read.
    const VERSION: u8 = 1;
}

macro_rules! records {
    ($($record:ty: $name:literal $(version $version:literal)?,)+) => {$(
        impl Record for $record {
            const NAME: &'static str = $name;
            $(const VERSION: u8 = $version;)?
        }
    )+};
}

pub(crate) use records;

records! {
    directory::Tenant: "tenant",
    directory::Claim: "name",
    directory::Domain: "domain" version 2,
    directory::Account: "account",
    directory::Address: "address",
    list::ListMember: "member of a list",
    list::HeldPostMark: "held post of a list",
    directory::DecoyKey: "secret of unknown accounts",
    access::Grant: "role",
    access::StoredCredential: "token or session",
    access::SecondFactor: "second factor",
    access::Passkeys: "passkeys",
    access::AccessHistory: "access history",
    alert::SavedAlerts: "alerts",
    alert::AlertSilence: "silence",
    ban::Ban: "ban",
    cluster::SharedSettings: "shared settings",
    cluster::Roster: "members of the cluster",
    filter::Training: "state of a spam filter",
    filter::TrainingEvent: "training event",
    inbound::InboundPolicy: "inbound policy",
    inbound::GreylistBucket: "greylist",
    maintenance::MaintenanceJob: "maintenance job",
    spool::SpoolMessage: "spooled message" version 2,
    spool::SpoolRecipient: "recipient",
    spool::Due: "entry of the due index",
    spool::Pause: "pause of a domain",
    outbound::Suppression: "suppressed address",
    outbound::SiteLimit: "limit of a site",
    outbound::StsPolicyText: "MTA-STS policy",
    acme::AcmeAccount: "ACME account",
    acme::AcmeCertificate: "certificate",
    acme::KeyAuthorization: "ACME challenge",
    outbound::RefreshToken: "refresh token",
    outbound::SourceAddress: "source address",
    dmarc::DmarcCounts: "DMARC counts",
    dmarc::DmarcDay: "DMARC reports",
    edge::Edge: "edge",
    zone::Enforcement: "enforcement",
    zone::HostNameHistory: "history of host names",
    zone::Publication: "publication",
    zone::TlsDay: "TLS reports",
    outbound::TlsCounts: "TLS counts",
    state::TenantState: "tenant's usage",
    tenant::TenantPlan: "tenant's plan",
    tenant::DayUsage: "usage of a day",
    tenant::Notices: "notices about limits",
    tenant::StorageFull: "mark of full storage",
    tenant::Erasure: "report on an erasure",
    tenant::PendingDomain: "pending domain",
    tenant::Branding: "branding",
    state::AccountState: "account's usage" version 2,
    mailbox::Named: "mailbox name",
    mailbox::Mailbox: "mailbox",
    mailbox::MailboxState: "mailbox counters" version 2,
    mailbox::MailboxMessage: "message" version 2,
    mailbox::MessageSummary: "summary of a message",
    mailbox::Keywords: "keywords",
    mailbox::ChangeMark: "entry of the index of changed messages",
    mailbox::Vanished: "expunged messages",
    mailbox::MailboxTombstone: "deleted mailbox",
    bulk::BulkStep: "step of a large change",
    mailbox::BlobTombstone: "deleted blob",
    collection::CollectionList: "list of collections",
    collection::CollectionRow: "collection",
    collection::CollectionState: "collection counters",
    collection::CollectionTombstone: "deleted collection",
    collection::Item: "item",
    collection::IndexedItem: "entry of an index of items",
    collection::RemovedItem: "removed item",
    collection::FileLocks: "locks",
    collection::Device: "device",
    collection::PushSubscriptions: "push subscriptions",
    collection::PushKey: "key for push messages",
    collection::Bookable: "room or resource",
    collection::Correspondents: "correspondents",
    outbox::Outbox: "submissions and snoozes",
    outbox::SubmittedEnvelope: "envelope of a submission",
    outbox::SenderIdentities: "identities",
    outbox::Preferences: "preferences",
    jmap::UploadedBlobs: "uploads",
    jmap::JmapSubscriptions: "push subscriptions of JMAP",
    script::ScriptList: "list of scripts",
    script::ScriptSource: "script",
    script::MailRules: "rules",
    properties::Subscriptions: "subscriptions",
    properties::Acl: "access control list",
    properties::SharedMailboxes: "index of shared mailboxes",
    properties::Metadata: "metadata",
    properties::RecentMark: "mark of recent messages",
    blob::BlobRow: "blob",
    encryption::EncryptionMark: "mark of encryption",
    encryption::WrappedKey: "wrapped key",
    webhook::Webhooks: "webhooks",
    webhook::WebhookAttempt: "attempt of a webhook",
    trail::Tracked: "tracking record of a script",
    trail::OtlpPosition: "position of the export of traces",
    trail::TrailStep: "message history" version 2,
    api::IdempotentRequest: "idempotent request",
    audit::AuditReference: "audit entry of a tenant",
    audit::AuditEntry: "audit entry",
    outcome::Outcome: "outcome of a command",
}

/// Initial capacity in bytes of the buffer for encoding a record. Few records are larger.
const ENCODE_BUFFER_BYTES: usize = 1024;

/// Encodes a record with its version byte and checksum.
///
/// # Errors
/// Fails if postcard cannot encode a field, which is a bug.
pub fn encode<R: Record>(record: &R) -> Result<Bytes, RecordError> {
    let mut octets = Vec::with_capacity(ENCODE_BUFFER_BYTES);
    octets.push(R::VERSION);
    postcard::to_extend(record, &mut octets).map_err(|_| RecordError(R::NAME, "cannot be encoded"))?;
    Ok(append_checksum(octets))
}

fn append_checksum(mut octets: Vec<u8>) -> Bytes {
    let checksum = crc32fast::hash(&octets);
    octets.extend_from_slice(&checksum.to_be_bytes());
    // Copy the bytes to drop spare capacity: the storage engine keeps this allocation in its write buffer (memtable), but counts
    // only the length towards that buffer's size.
    Bytes::copy_from_slice(&octets)
}

/// Verifies the checksum and version of a stored record, and decodes it.
///
/// # Errors
/// Fails if the record is damaged or has an unknown version.
pub fn decode<R: Record>(octets: &[u8]) -> Result<R, RecordError> {
    let error = |problem| RecordError(R::NAME, problem);
    let fields = verify_and_get_fields(octets, R::VERSION).map_err(error)?;
    match postcard::take_from_bytes(fields) {
        Ok((record, [])) => Ok(record),
        Ok(_) | Err(_) => Err(error("malformed fields")),
    }
}

/// Extracts the field `summary` from an encoded [`MessageSummary`](mailbox::MessageSummary) without copying it. Returns `None` if
/// the record is damaged, and `Some(None)` if the field is absent.
pub(crate) fn decode_summary(mut octets: Bytes) -> Option<Option<Bytes>> {
    type BorrowedSummaryFields<'r> = (&'r [u8], mailbox::Parsed, Option<&'r [u8]>);
    let fields = verify_and_get_fields(&octets, mailbox::MessageSummary::VERSION).ok()?;
    let Ok(((_, _, summary), [])) = postcard::take_from_bytes::<BorrowedSummaryFields<'_>>(fields) else {
        return None;
    };
    let Some(length) = summary.map(<[u8]>::len) else {
        return Some(None);
    };

    // The summary is the last field, so it ends where the fields end. The version byte precedes the fields.
    let end = 1 + fields.len();
    octets.truncate(end);
    octets.advance(end - length);
    Some(Some(octets))
}

/// Returns the encoded fields of a record, after verifying its checksum and version.
fn verify_and_get_fields(octets: &[u8], version: u8) -> Result<&[u8], &'static str> {
    let (summed, _) = octets.split_last_chunk::<4>().ok_or("too short")?;
    let (&found, fields) = summed.split_first().ok_or("too short")?;
    if !has_checksum(octets) {
        return Err("wrong checksum");
    }
    if found != version {
        return Err("unknown version");
    }
    Ok(fields)
}

/// Whether a record of any type and version has the right checksum.
pub(crate) fn has_checksum(octets: &[u8]) -> bool {
    let parts = octets.split_last_chunk();
    parts.is_some_and(|(summed, checksum)| crc32fast::hash(summed) == u32::from_be_bytes(*checksum))
}

/// Deserialises the last field of a record, which older records lack and which is omitted when empty. A missing field gets its
/// default.
fn deserialize_trailing_field<'de, D: serde::Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(T::deserialize(deserializer).unwrap_or_default())
}

/// A record that cannot be encoded or decoded: the name of the record type, and the problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{0}: {1}")]
pub struct RecordError(
    #[serde(deserialize_with = "intern")] pub Literal,
    #[serde(deserialize_with = "intern")] pub Literal,
);

#[cfg(test)]
mod tests {
    use super::{spool::Due, *};

    #[test]
    fn damage_is_reported() {
        let octets = encode(&Due).unwrap();
        let sealed = |octets: &[u8]| [octets, &crc32fast::hash(octets).to_be_bytes()].concat();
        for (octets, why) in [
            (octets[..4].to_vec(), "too short"),
            (vec![0; 8], "wrong checksum"),
            (sealed(&[9]), "unknown version"),
            (sealed(&[1, 0]), "malformed fields"),
        ] {
            assert_eq!(decode::<Due>(&octets), Err(RecordError(Due::NAME, why)));
        }
    }
}
