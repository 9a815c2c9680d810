//! The records of store format 3 whose encoding has changed since, with their conversions.

use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{AccountId, BlobId, CommandId, MailboxId, MessageId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::{
    apply::Appended,
    key::{Keyspace, Table},
    record::{
        Record,
        directory::Domain,
        mailbox::{
            DocumentId, Keyword, Mailbox, MailboxName, MailboxState, ModSeq, Parsed, SpecialUse, SystemFlags,
            Uid, UidValidity,
        },
        records,
        spool::{Arrival, Attempt, Priority, RecipientState, Route, SpoolMessage, SpoolRecipient},
        state::{AccountState, Limits, Usage},
        trail::{Settlement, TrailEvent, TrailRecipient, TrailStep},
    },
};

pub(super) const OLD_APPENDED: Table<(), ()> = Table::new(Keyspace::Once, b'a');

records! {
    OldAccountState: "account's usage of format 3",
    OldMailbox: "mailbox of format 3",
    OldMailboxState: "mailbox counters of format 3",
    OldMailboxMessage: "message of format 3",
    OldSpoolMessage: "spooled message of format 3",
    OldSpoolRecipient: "recipient of format 3",
    OldTrailStep: "message history of format 3",
    OldDomain: "domain of format 3",
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldBlobRef {
    id: BlobId,
    octets: u64,
    checksum: [u8; 32],
    chunks: u32,
}

impl OldBlobRef {
    pub(super) fn id_if_different_from(&self, message: MessageId) -> Option<BlobId> {
        if self.id.id() == message.id() {
            return None;
        }
        Some(self.id)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldAccountState {
    usage: Usage,
    limits: Limits,
    modseq: ModSeq,
    next_uid_validity: UidValidity,
    list_modseq: ModSeq,
    mailboxes: u32,
}

impl OldAccountState {
    pub(super) fn into_current(self) -> AccountState {
        AccountState {
            usage: self.usage,
            limits: self.limits,
            modseq: self.modseq,
            next_uid_validity: self.next_uid_validity,
            list_modseq: self.list_modseq,
            mailboxes: self.mailboxes,
            next_document: DocumentId::default(),
        }
    }
}

/// A mailbox record as the first builds of store format 3 wrote it. Later builds of that format already wrote today's layout. A
/// record in today's layout cannot be mistaken for this type: its creation time would be read as the length of `rights`, and
/// decoding would fail.
#[derive(Serialize, Deserialize)]
pub(super) struct OldMailbox {
    name: MailboxName,
    owner: AccountId,
    special_use: Option<SpecialUse>,
    subscribed: bool,
    /// Always empty, because no build of format 3 could grant rights.
    rights: Vec<(String, u16)>,
    created: Timestamp,
}

impl OldMailbox {
    pub(super) fn into_current(self) -> Mailbox {
        Mailbox {
            name: self.name,
            owner: self.owner,
            special_use: self.special_use,
            unused: self.subscribed,
            created: self.created,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldMailboxState {
    owner: AccountId,
    uid_validity: UidValidity,
    uid_next: Uid,
    highest_modseq: ModSeq,
    usage: Usage,
    unseen: u32,
    vanished: u32,
    vanished_floor: ModSeq,
}

impl OldMailboxState {
    pub(super) fn into_current(self) -> MailboxState {
        MailboxState {
            owner: self.owner,
            uid_validity: self.uid_validity,
            uid_next: self.uid_next,
            highest_modseq: self.highest_modseq,
            usage: self.usage,
            unseen: self.unseen,
            deleted: 0,
            vanished: self.vanished,
            vanished_floor: self.vanished_floor,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldMailboxMessage {
    pub(super) message: MessageId,
    pub(super) blob: OldBlobRef,
    pub(super) prefix: bytes::Bytes,
    pub(super) size: u64,
    pub(super) flags: OldFlags,
    pub(super) internal_date: Timestamp,
    pub(super) appended: ModSeq,
    pub(super) modseq: ModSeq,
    pub(super) parsed: Parsed,
    pub(super) structure: Option<bytes::Bytes>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldFlags {
    pub(super) system: SystemFlags,
    pub(super) keywords: Vec<Keyword>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldDomain {
    name: DomainName,
    catch_all: Option<EmailAddress>,
    created: Timestamp,
    addresses: u32,
}

impl OldDomain {
    pub(super) fn into_current(self) -> Domain {
        Domain {
            name: self.name,
            catch_all: self.catch_all,
            created: self.created,
            addresses: self.addresses,
            dkim_keys: Vec::new(),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldSpoolMessage {
    reverse_path: ReversePath,
    body: BodyKind,
    blob: OldBlobRef,
    arrival: Arrival,
    priority: Priority,
    recipients: u16,
    pending: u16,
    options: MailOptions,
}

impl OldSpoolMessage {
    pub(super) fn into_current(self, id: MessageId) -> SpoolMessage {
        SpoolMessage {
            reverse_path: self.reverse_path,
            body: self.body,
            other_blob: self.blob.id_if_different_from(id),
            octets: self.blob.octets,
            arrived: self.arrival.at,
            login: self.arrival.login,
            priority: self.priority,
            recipients: self.recipients,
            pending: self.pending,
            options: self.options,
            signatures: bytes::Bytes::new(),
            screening: Default::default(),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldSpoolRecipient {
    address: EmailAddress,
    original: String,
    route: Route,
    state: RecipientState,
    attempts: u32,
    last: Option<Attempt>,
    options: RecipientOptions,
}

impl OldSpoolRecipient {
    pub(super) fn into_current(self) -> SpoolRecipient {
        SpoolRecipient {
            address: self.address,
            original: self.original,
            route: self.route,
            state: self.state,
            attempts: self.attempts,
            last: self.last,
            options: self.options,
            warned: false,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldTrailStep {
    at: Timestamp,
    command: CommandId,
    actor: String,
    event: OldTrailEvent,
}

impl OldTrailStep {
    pub(super) fn into_current(self) -> TrailStep {
        TrailStep {
            at: self.at,
            command: matches!(self.event, OldTrailEvent::Settled(_)).then_some(self.command),
            headline: Default::default(),
            actor: self.actor,
            event: self.event.into(),
        }
    }
}

#[derive(Serialize, Deserialize)]
enum OldTrailEvent {
    Accepted {
        arrival: Box<Arrival>,
        reverse_path: ReversePath,
        options: Box<MailOptions>,
        recipients: Vec<TrailRecipient>,
        octets: u64,
        reply: String,
    },
    Appended {
        account: AccountId,
        mailbox: MailboxId,
        uid_validity: UidValidity,
        uid: Uid,
        parsed: Parsed,
    },
    Settled(Settlement),
    Removed {
        why: String,
    },
}

impl From<OldTrailEvent> for TrailEvent {
    fn from(old: OldTrailEvent) -> Self {
        match old {
            OldTrailEvent::Accepted {
                arrival,
                reverse_path,
                options,
                recipients,
                octets,
                reply,
            } => Self::Accepted {
                arrival,
                reverse_path,
                options,
                recipients,
                octets,
                reply,
            },
            OldTrailEvent::Appended {
                account,
                mailbox,
                uid_validity,
                uid,
                parsed,
            } => Self::Appended {
                account,
                appended: Appended {
                    mailbox,
                    uid_validity,
                    uid,
                    // Format 3 stored the MODSEQ of an append in another record, so a default is used here. The MODSEQ is needed
                    // only for a retried command, and no command is retried across an upgrade.
                    modseq: ModSeq::default(),
                },
                parsed,
            },
            OldTrailEvent::Settled(settlement) => Self::Settled(settlement),
            OldTrailEvent::Removed { why } => Self::Removed { why },
        }
    }
}
