//! The settings of a listener.

use std::time::Duration;

use auth::sasl::lines::Mechanisms;
use message::{DomainName, Timestamp};

use crate::reply::{SmtpReply, table};

/// The role of an SMTP listener, which decides its protocol and whether clients must log in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    /// Mail from other servers. RFC 5321
    #[default]
    Relay,
    /// Mail from users who have logged in. RFC 6409
    Submission,
    /// LMTP: mail from a server that keeps the queue itself, and gets one reply for each recipient. RFC 2033
    Lmtp,
}

/// The limits of a session, and the extensions that it offers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SmtpSettings {
    /// The name of this server in its greeting.
    pub hostname: String,
    /// Whether the listener serves other mail servers, submission or LMTP.
    pub mode: Mode,
    /// Whether to refuse input that violates the standard even if its meaning is clear.
    pub strict: bool,
    /// The domain that is appended to a sender address without a domain.
    pub sender_domain: Option<DomainName>,
    /// The domain that is appended to a recipient address without a domain.
    pub recipient_domain: Option<DomainName>,
    /// The largest accepted message in bytes, as announced with SIZE. RFC 1870
    pub max_message_size: u64,
    /// The most recipients of one message. Further recipients are refused with 452.
    pub max_recipients: usize,
    /// Permanent errors since the last accepted message, after which the session is closed.
    pub max_errors: u32,
    /// Unknown commands since the last accepted message, after which the session is closed.
    pub max_unknown_commands: u32,
    /// The session is closed after this many recipients were refused with 5xx since the last accepted message. These refusals do
    /// not count towards `max_errors`, because legitimate mailing lists have outdated addresses.
    pub max_refused_recipients: u32,
    /// Commands since the last accepted message, after which the session is closed. Accepted recipients are not counted.
    pub max_commands_without_mail: u32,
    /// The most transactions in one session, as announced with LIMITS. RFC 9422
    pub max_transactions: u32,
    /// Whether STARTTLS is offered. RFC 3207
    pub starttls: bool,
    /// Whether the client is a trusted proxy that may use XCLIENT.
    pub xclient: bool,
    /// The mechanisms of AUTH. RFC 4954
    pub mechanisms: Mechanisms,
    /// Whether SMTPUTF8 is offered. RFC 6531
    pub utf8: bool,
    /// Whether BINARYMIME is offered. RFC 3030
    pub binary_mime: bool,
    /// Whether DSN (delivery status notifications) is offered. RFC 3461
    pub dsn: bool,
    /// The limits of FUTURERELEASE (scheduled sending), or `None` if that extension is not offered. RFC 4865
    pub future_release: Option<FutureRelease>,
    /// Whether REQUIRETLS is offered on encrypted connections. RFC 8689
    pub require_tls: bool,
    /// The reply to a client that sends before it was greeted: [`table::EARLY_TALKER`] or
    /// [`table::EARLY_TALKER_DEFERRED`].
    pub early_talker: SmtpReply,
    /// The timeouts for the client's commands, messages and whole session.
    pub timeouts: Timeouts,
}

/// The limits on how long a client may ask the server to hold a message before delivery. RFC 4865
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FutureRelease {
    /// The longest delay that the parameter HOLDFOR may request.
    pub max_interval: Duration,
    /// The latest time that the parameter HOLDUNTIL may request.
    pub max_until: Timestamp,
}

impl SmtpSettings {
    /// The default limits, without optional extensions.
    pub fn new(hostname: impl Into<String>) -> Self {
        Self {
            hostname: hostname.into(),
            mode: Mode::Relay,
            strict: false,
            sender_domain: None,
            recipient_domain: None,
            max_message_size: 50 << 20,
            max_recipients: 1000,
            max_errors: 20,
            max_unknown_commands: 10,
            max_refused_recipients: 100,
            max_commands_without_mail: 100,
            max_transactions: 10_000,
            starttls: false,
            xclient: false,
            mechanisms: Mechanisms::default(),
            utf8: false,
            binary_mime: false,
            dsn: false,
            future_release: None,
            require_tls: false,
            early_talker: table::EARLY_TALKER,
            timeouts: Timeouts::default(),
        }
    }
}

/// The timeouts that the server applies to a client. RFC 5321 §4.5.3.2
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeouts {
    /// The delay of the greeting, during which the client must not send anything.
    pub greeting: Duration,
    /// The timeout for a complete command line.
    pub command: Duration,
    /// The timeout for the next bytes of a message.
    pub data_block: Duration,
    /// The time limit for receiving a whole message.
    pub data_total: Duration,
    /// The time limit for the whole session. A message that has begun may still be completed.
    pub session_total: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            greeting: Duration::ZERO,
            command: Duration::from_secs(5 * 60),
            data_block: Duration::from_secs(3 * 60),
            data_total: Duration::from_secs(60 * 60),
            session_total: Duration::from_secs(4 * 60 * 60),
        }
    }
}
