//! What the command and the server exchange. A request is a line of JSON and then the text of its message, on the socket as in the
//! spool. An answer is a line of JSON.

use std::time::Duration;

use message::{CommandId, NodeId, Timestamp, id::Id};
use serde::{Deserialize, Serialize};

/// The longest first line of a request, in bytes.
pub const MAX_HEAD: u64 = 1 << 20;

/// The error text for a message without recipients.
pub const NO_RECIPIENTS: &str = "there are no recipients: name them, or use -t if they are in To, Cc or Bcc";

/// How long after a request the store remembers what was done for it.
const REMEMBERED: Duration = Duration::from_hours(21 * 24);

/// Exit codes of sysexits.h, which programs expect.
pub mod exit {
    /// The message was sent, or waits on disk.
    pub const OK: u8 = 0;
    /// The options are wrong.
    pub const USAGE: u8 = 64;
    /// The text or the sender is malformed.
    pub const DATA: u8 = 65;
    /// No recipient exists.
    pub const NO_USER: u8 = 67;
    /// The message was refused for another reason.
    pub const UNAVAILABLE: u8 = 69;
    /// The text cannot be read.
    pub const INPUT: u8 = 74;
    /// Try again later.
    pub const TEMPORARY: u8 = 75;
    /// The user may not send this.
    pub const NOT_ALLOWED: u8 = 77;
}

/// What the command asks for. Files in the spool outlive an upgrade, so a new field needs a default.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Send a message.
    Send(Submission),
    /// `-bv`: tell whether the recipients would be accepted.
    Verify(Submission),
    /// `mailq`: list the waiting mail.
    List,
    /// `-q`: try now what is waiting.
    Flush,
}

/// A message without its text.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Submission {
    /// When the command was run, in milliseconds since 1970.
    pub created: u64,
    /// A random number that distinguishes the request from all others with the same time. Other users cannot guess it.
    pub random: u64,
    /// The size of the message's text, in bytes. A request that ends earlier was cut off.
    pub size: u64,
    /// The command's options, which say how the message is to be sent.
    pub options: Options,
}

/// The options of the command, as they were written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// The recipient arguments. Each is a list of addresses.
    pub recipients: Vec<String>,
    /// `-t`: the header has further recipients.
    pub reads_recipients: bool,
    /// `-f`: the envelope sender.
    pub sender: Option<String>,
    /// `-F`: the sender's full name.
    pub name: Option<String>,
    /// The full name of the user, for a message without From and `-F`.
    pub user_name: Option<String>,
    /// The machine's host name as the kernel reports it, which need not be `server.hostname`.
    pub machine: Option<String>,
    /// `-N`: NOTIFY of RFC 3461.
    pub notify: Option<String>,
    /// `-R`: the RET parameter of RFC 3461, which says how much of the message a bounce returns.
    pub ret: Option<String>,
    /// `-V`: the ENVID parameter of RFC 3461, not yet encoded.
    pub envelope_id: Option<String>,
    /// `-XV`: the two delimiters of XVERP.
    pub verp: Option<String>,
}

impl Request {
    /// The request's first line: the JSON that precedes the text of the message.
    #[must_use]
    pub fn head(&self) -> String {
        operation_schema::protocol::to_line(self)
    }
}

impl Submission {
    pub(crate) const fn created(&self) -> Timestamp {
        Timestamp::from_millis(self.created)
    }

    /// The id of one of this request's store commands. The id is the same in each attempt, so the store applies the command only once.
    /// The store forgets a command's outcome at the time in its id.
    pub(crate) fn command(&self, number: u64) -> CommandId {
        let tail = self.random.wrapping_add(number);
        CommandId::new(Id::compose(self.created() + REMEMBERED, NodeId::new(0), tail))
    }
}

/// What the command prints, and how it ends.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Answer {
    /// The exit code, one of [`exit`].
    pub exit: u8,
    /// The lines for standard output.
    pub output: Vec<String>,
    /// The lines for standard error.
    pub errors: Vec<String>,
}

impl Answer {
    /// An answer that reports a failure, with its exit code and error message.
    pub fn failure(exit: u8, why: impl Into<String>) -> Self {
        Self {
            exit,
            output: Vec::new(),
            errors: vec![why.into()],
        }
    }
}
