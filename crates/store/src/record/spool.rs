//! The spool: messages that are not delivered yet, and their recipients.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{AccountId, BlobId, ConnectionId, MessageId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    blob::BlobRef,
    deserialize_trailing_field,
    reason::{Reason, ReasonKind},
    retention::ArchiveRoute,
    webhook::WebhookRoute,
};

/// Maximum total size in bytes of a message's DKIM signatures. Two signatures take less than 3000 bytes.
pub const MAX_SIGNATURES_OCTETS: usize = 16 << 10;
/// Maximum size in bytes of the header fields that the checks of an incoming message add to it; see [`Screening`].
pub const MAX_SCREENING_OCTETS: usize = 16 << 10;
/// Maximum size in bytes of a stored text about a message, such as a HELO name, an SMTP reply or a reason.
pub const MAX_FACT_OCTETS: usize = 1024;
/// The most check results (such as `spf=pass`) and annotations by this server that are stored for a message, in
/// [`Arrival::verdicts`].
pub const MAX_VERDICTS: usize = 16;
/// How many recipients a message may have. RFC 5321 §4.5.3.1.8 asks for at least 100.
pub const MAX_RECIPIENTS: usize = 1000;
/// The placeholder due time (in the year 9999) of a message that is scheduled for later sending. The message becomes due only
/// through [`OutboxChange::Release`](crate::command::OutboxChange::Release).
pub const ON_RELEASE: Timestamp = Timestamp::from_millis(253_370_764_800_000);

/// A message in the spool. The record is deleted with the message's last pending recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpoolMessage {
    /// The envelope sender.
    pub reverse_path: ReversePath,
    /// The BODY parameter of the SMTP command MAIL.
    pub body: BodyKind,
    /// The id of the message's blob, if it differs from the message's id. They differ for messages that were stored in version 3
    /// of the store format.
    pub other_blob: Option<BlobId>,
    /// Size in bytes of the message's data.
    pub octets: u64,
    /// When the message arrived. The first entry of its delivery history says from where it came.
    pub arrived: Timestamp,
    /// The account that submitted the message, if any. In that case the envelope sender is known to be genuine, and gets
    /// delivery reports.
    pub login: Option<AccountId>,
    /// The message's priority in the queue.
    pub priority: Priority,
    /// How many recipients the message has had in total; they are numbered from 0.
    pub recipients: u16,
    /// How many recipients are still in the spool.
    pub pending: u16,
    /// The parameters of MAIL other than BODY, which are passed on to the next server.
    pub options: MailOptions,
    /// DKIM-Signature fields, which are sent to other servers before the data. Empty for most mail that stays on this server.
    pub signatures: Bytes,
    /// The result of the checks (such as SPF, DMARC and spam scanners) before the message was accepted. An empty result is not
    /// encoded, so older records without this field stay readable.
    #[serde(
        skip_serializing_if = "Screening::is_empty",
        deserialize_with = "deserialize_trailing_field"
    )]
    pub screening: Screening,
}

/// The result of the checks, such as SPF, DMARC and spam scanners, that a message went through before it was accepted. Reasons
/// have at most [`MAX_FACT_OCTETS`] bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Screening {
    /// Header fields that precede the message's data wherever it is delivered: at most [`MAX_SCREENING_OCTETS`] bytes.
    pub fields: Bytes,
    /// Whether SPF, DKIM and DMARC were evaluated.
    pub is_checked: bool,
    /// Whether SPF or DKIM has authenticated the domain of the envelope sender, so that bounces may be sent there without risking
    /// backscatter.
    pub is_sender_proven: bool,
    /// Whether DMARC has passed, which authenticates the domain in From.
    pub is_author_proven: bool,
    /// The reason for filing the message into Junk; `None` if it is not junk.
    pub junk: Option<String>,
    /// The reason for holding all recipients in quarantine when the message is accepted; `None` for no quarantine.
    pub quarantine: Option<String>,
}

impl Screening {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl SpoolMessage {
    /// Returns when the message was first due. That is later than its arrival if the sender has asked to hold it back.
    #[must_use]
    pub fn first_due(&self) -> Timestamp {
        self.options
            .hold
            .map_or(self.arrived, |hold| hold.due(self.arrived))
    }

    /// Returns the id of the message's blob. `message` is the id of this message, which is stored only in the record's key.
    #[must_use]
    pub fn blob(&self, message: MessageId) -> BlobId {
        self.other_blob.unwrap_or(message.id().into())
    }
}

/// When and from whom a message came. Strings are printable and have at most [`MAX_FACT_OCTETS`] bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// When the message arrived.
    pub at: Timestamp,
    /// The connection on which the message arrived; `None` for a message that the server wrote itself.
    pub connection: Option<ConnectionId>,
    /// The address of the client.
    pub peer: Option<SocketAddr>,
    /// The argument of EHLO or HELO.
    pub helo: String,
    /// The protocol as in `Received`: `ESMTPS`. RFC 3848
    pub protocol: String,
    /// TLS version and cipher suite.
    pub tls: Option<String>,
    /// The account that had logged in.
    pub login: Option<AccountId>,
    /// Results of checks, such as `spf=pass`, and machine-readable annotations ("marks") by this server: at most [`MAX_VERDICTS`]
    /// entries. Code writes and reads the annotations only through the module [`marks`](super::marks).
    pub verdicts: Vec<String>,
}

impl Arrival {
    /// Creates the facts about a message's arrival with only the time filled in.
    #[must_use]
    pub const fn new(at: Timestamp) -> Self {
        Self {
            at,
            connection: None,
            peer: None,
            helo: String::new(),
            protocol: String::new(),
            tls: None,
            login: None,
            verdicts: Vec::new(),
        }
    }
}

/// The number of a recipient of a message, from 0, in the order of RCPT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RecipientNumber(u16);

impl RecipientNumber {
    /// Wraps the number of a recipient, counted from 0.
    #[must_use]
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Returns the recipient's number, counted from 0.
    #[must_use]
    pub const fn get(self) -> u16 {
        self.0
    }
}

/// A recipient in the spool, to which the message is not delivered yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpoolRecipient {
    /// The address to which the message is delivered.
    pub address: EmailAddress,
    /// The recipient's address as the client wrote it in RCPT, without a source route, for delivery reports.
    pub original: String,
    /// How the message gets to this recipient.
    pub route: Route,
    /// Whether the recipient is scheduled for an attempt, or held.
    pub state: RecipientState,
    /// How many attempts have failed.
    pub attempts: u32,
    /// The last failed attempt.
    pub last: Option<Attempt>,
    /// The parameters of the SMTP command RCPT, such as NOTIFY.
    pub options: RecipientOptions,
    /// Whether the sender was told that the message is delayed.
    pub warned: bool,
}

impl SpoolRecipient {
    /// Whether the recipient still waits for the message's scheduled send time, with the placeholder due time [`ON_RELEASE`]. The
    /// queue cannot have started to deliver to such a recipient.
    #[must_use]
    pub fn awaits_release(&self) -> bool {
        self.state == RecipientState::Due(ON_RELEASE)
    }

    /// Whether the recipient is held in quarantine.
    #[must_use]
    pub fn is_quarantined(&self) -> bool {
        matches!(&self.state, RecipientState::Held { why, .. } if why.kind == ReasonKind::Quarantined)
    }
}

/// How a recipient gets a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Route {
    /// The message is delivered into a mailbox of this local account.
    Local(AccountId),
    /// The message is sent to the mail exchangers (MX) of this remote domain.
    Remote(DomainName),
    /// The message is discarded, for example because a scanner asked for that, or because the recipient is an alias without targets.
    Discard,
    /// The message is passed to the mail queue of another tenant of this server, which resolves the recipient's address.
    Tenant(TenantId),
    /// The message is sent to the mail exchangers of this domain, with an envelope sender other than its own: an SRS address for
    /// forwarded mail, so that SPF passes, or an address that names the recipient (VERP).
    Forward {
        /// The domain to whose mail exchangers the message is delivered.
        domain: DomainName,
        /// The envelope sender to use in place of the message's own.
        return_path: EmailAddress,
    },
    /// The recipient is a webhook, which gets an event instead of the message.
    Webhook(Box<WebhookRoute>),
    /// The message goes to the mailing list that has the recipient's address. It is a post, a bounce or a request to unsubscribe.
    List,
    /// The message is a post that a mailing list has accepted, and is distributed to the list's members. The recipient's address
    /// is the list's.
    Members {
        /// The number of the last list member who has got a copy of the post. The distribution continues with the next member.
        after: Option<u64>,
    },
    /// A copy of the message is sent to an external archive, with the original envelope in added header fields and the null
    /// sender `<>`. The delivery is retried forever.
    Archive(Box<ArchiveRoute>),
}

impl Route {
    /// Returns the remote domain to which the message goes. For a webhook, returns the made-up domain name by which its delivery
    /// queue is known.
    #[must_use]
    pub const fn remote_domain(&self) -> Option<&DomainName> {
        match self {
            Self::Remote(domain) | Self::Forward { domain, .. } => Some(domain),
            Self::Webhook(route) => Some(&route.queue),
            Self::Archive(route) => Some(&route.domain),
            Self::Local(_) | Self::Discard | Self::Tenant(_) | Self::List | Self::Members { .. } => None,
        }
    }

    /// Returns the delivery queue that serves this route.
    #[must_use]
    pub fn destination(&self) -> Destination {
        match self {
            Self::Local(_) | Self::Discard | Self::Tenant(_) | Self::List | Self::Members { .. } => {
                Destination::Local
            }
            Self::Remote(domain) | Self::Forward { domain, .. } => Destination::Remote(domain.clone()),
            Self::Webhook(route) => Destination::Remote(route.queue.clone()),
            Self::Archive(route) => Destination::Remote(route.domain.clone()),
        }
    }
}

/// A delivery queue: the local queue, or the queue for one remote domain.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    /// The queue for mailboxes and other tenants of this server.
    Local,
    /// The queue for this remote domain.
    Remote(DomainName),
}

impl Destination {
    /// Returns the remote domain's name; empty for the local queue.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Local => "",
            Self::Remote(domain) => domain.as_str(),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text.is_empty() {
            return Some(Self::Local);
        }
        DomainName::parse(text.as_bytes()).ok().map(Self::Remote)
    }
}

/// Which messages of a queue are delivered first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[repr(u8)]
pub enum Priority {
    /// Delivered before all other messages.
    High = 0,
    /// Delivered in the order of arrival.
    #[default]
    Normal = 1,
    /// Delivered only when no other messages are due.
    Low = 2,
}

impl Priority {
    /// All priorities, the highest first.
    pub const ALL: [Self; 3] = [Self::High, Self::Normal, Self::Low];

    pub(crate) fn from_octet(octet: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|priority| *priority as u8 == octet)
    }
}

/// Whether a pending recipient is scheduled for delivery or held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecipientState {
    /// The recipient's next delivery attempt is due at this time.
    Due(Timestamp),
    /// The recipient is on hold, and waits for an administrator.
    Held {
        /// When the recipient was put on hold.
        since: Timestamp,
        /// Why the recipient is held.
        why: Reason,
    },
}

/// A failed attempt to deliver a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// When the attempt ended.
    pub at: Timestamp,
    /// Why the attempt failed.
    pub why: Reason,
}

/// The value of an entry in the index of recipients by due time. The value is empty, because the key has all the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Due;

/// A backoff for a remote domain: no connections are made to its servers for a while. The domain's recipients stay due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// When the first of the consecutive connection failures happened.
    pub since: Timestamp,
    /// When the next connection is attempted.
    pub until: Timestamp,
    /// The failure that caused the pause.
    pub why: Reason,
    /// How many attempts have failed in a row.
    pub failures: u32,
}

impl Pause {
    /// The longest that deliveries to a domain are ever paused. The longest wait in the setting `queue.retry` is a day, and
    /// random jitter adds up to a tenth.
    const MAX_DURATION: Duration = Duration::from_hours(27);

    /// Whether deliveries to the domain are paused at `now`. A pause that begins in the future or ends too far ahead does not
    /// count, because it was written while the clock was ahead.
    #[must_use]
    pub fn holds(&self, now: Timestamp) -> bool {
        self.since <= now && now < self.until && self.until <= now + Self::MAX_DURATION
    }
}

/// A message that is entering the spool, with its envelope and recipients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spooled {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The id for the message, which must be unused.
    pub message: MessageId,
    /// The envelope sender.
    pub reverse_path: ReversePath,
    /// The BODY parameter of the SMTP command MAIL.
    pub body: BodyKind,
    /// The message's data.
    pub blob: BlobRef,
    /// When and from whom the message came.
    pub arrival: Arrival,
    /// The message's priority in the queue.
    pub priority: Priority,
    /// When the message's delivery may begin.
    pub due: Timestamp,
    /// The parameters of MAIL other than BODY.
    pub options: MailOptions,
    /// DKIM-Signature fields, which are sent to other servers before the data: at most [`MAX_SIGNATURES_OCTETS`] bytes.
    pub signatures: Bytes,
    /// The result of the checks (such as SPF, DMARC and spam scanners) before the message was accepted.
    pub screening: Screening,
    /// 1 to [`MAX_RECIPIENTS`] recipients, numbered from 0 in this order.
    pub recipients: Vec<Addressee>,
}

/// A recipient of a message that is entering the spool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addressee {
    /// The address to which the message is delivered.
    pub address: EmailAddress,
    /// The recipient's address as the client wrote it in RCPT, without a source route.
    pub original: String,
    /// How the message gets to this recipient.
    pub route: Route,
    /// The parameters of the SMTP command RCPT, such as NOTIFY.
    pub options: RecipientOptions,
}

/// A pending recipient together with its message: all that a delivery attempt needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpoolView {
    /// The spool record of the message.
    pub message: SpoolMessage,
    /// The message's data.
    pub blob: BlobRef,
    /// The spool record of the recipient.
    pub recipient: SpoolRecipient,
}
