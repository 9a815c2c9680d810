//! What the I/O task and the session of a connection tell each other. A turn handles one command, or a part of a message.

use std::any::Any;

use bytes::Bytes;
use message::Tick;
use supervision::Reply;

/// What the I/O task tells the session.
#[derive(Clone, Debug)]
pub enum Input {
    /// The connection is open: send the greeting.
    Start,
    /// All input from the client that the session has not consumed yet.
    Bytes(Bytes),
    /// The last output was sent, and the session has more.
    Continue,
    /// The TLS handshake that the session asked for has succeeded.
    Secured,
    /// The client has sent nothing before the deadline that the session set in its last [`Turn`].
    Timeout,
    /// Something has changed that the session watches. The client may be in the middle of a command.
    Wake,
    /// The server is shutting down: end the session when no command is in progress.
    Drain,
    /// The client has disconnected in the middle of a message.
    Gone,
}

/// Asks a session to handle one input, which is called a turn.
pub struct TurnRequest {
    /// What has happened.
    pub(crate) input: Input,
    /// The session answers here once it has stored the resulting [`Turn`] in the state of the connection.
    pub(crate) reply: Reply<()>,
}

/// A session's response to one [`Input`]: what it has consumed, what to send, and what to do next.
#[derive(Debug)]
pub struct Turn {
    /// How many bytes of the input were consumed.
    pub consumed: usize,
    /// What to send.
    pub output: Vec<u8>,
    /// What to do next.
    pub next: Next,
    /// Until when the client must send something.
    pub deadline: Tick,
}

impl Turn {
    /// A response that closes the connection at once without any further output, even in the middle of a reply.
    #[must_use]
    pub const fn hang_up(now: Tick) -> Self {
        Self {
            consumed: 0,
            output: Vec::new(),
            next: Next::Close,
            deadline: now,
        }
    }
}

/// What the I/O task does after the session has handled an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Handle the remaining input, or read more.
    Read,
    /// Send the output, then ask for more.
    Continue,
    /// Send the output, discard the remaining input, and start TLS.
    StartTls,
    /// Send the output, then use DEFLATE in both directions, also for the remaining input (RFC 4978).
    Compress,
    /// Send the output and close.
    Close,
}

/// A copy of the protocol state after an input was handled, from which a crashed session is restarted.
pub trait Checkpoint: Any + Send {
    /// Whether the session can do anything with `input`: it has a complete line, a line that is too long, or message
    /// data.
    fn is_ready(&self, input: &[u8]) -> bool;

    /// The kind of input that the session expects next.
    fn expects(&self) -> ExpectedInput;

    /// Whether the session needs [`Input::Gone`] if the client disconnects now.
    fn is_in_message(&self) -> bool {
        false
    }
}

/// The kind of input that a session expects next. Traces use it to hide credentials and message data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedInput {
    /// A command.
    Command,
    /// A SASL response.
    Credentials,
    /// Message data, or input that is ignored.
    Data,
}
