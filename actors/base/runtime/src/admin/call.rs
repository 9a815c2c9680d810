//! One call of an operation: who makes it, and where a long answer goes.

use bytes::Bytes;
use operation_schema::{
    CommandSchema, Problem,
    protocol::{Frame, Progress, Request, to_line},
};
use serde::Serialize;
use tokio::sync::mpsc;

use super::{Bodies, Caller, Download, Input};

/// The most pieces of a streamed answer that are buffered for a slow reader. After that, the operation waits.
const WAITING_PARTS: usize = 16;

/// One call of an operation.
#[derive(Clone, Debug)]
pub struct Call {
    /// Who calls.
    pub caller: Caller,
    /// The command line, without passwords.
    pub line: String,
    /// The reason that the caller has given for the call, if any.
    pub reason: Option<String>,
    /// Whether a change is only to be checked.
    pub is_dry_run: bool,
    /// The channel to the client for the pieces of a long, streamed answer.
    pub output: Output,
    /// The bodies of a call over HTTP, or its input on the socket.
    pub bodies: Option<Bodies>,
}

impl Call {
    /// A call from the command line or the shell.
    pub fn of_request(command: &CommandSchema, request: &Request, caller: Caller, output: Output) -> Self {
        Self {
            caller,
            line: command.line(&request.request, request.reason.as_deref(), request.dry_run),
            reason: request.reason.clone(),
            is_dry_run: request.dry_run,
            output,
            bodies: None,
        }
    }

    /// The body of the HTTP request. It may be as large as a message on routes that send mail; elsewhere the usual request limit
    /// applies.
    ///
    /// # Errors
    /// Fails if the call comes from the shell instead of HTTP.
    pub fn upload(&self) -> Result<Bytes, Problem> {
        Ok(self.bodies()?.upload.clone())
    }

    /// Answers with a download instead of JSON.
    ///
    /// # Errors
    /// Fails if the call comes from the shell instead of HTTP.
    pub fn download(&self, download: Download) -> Result<(), Problem> {
        self.bodies()?.set_download(download);
        Ok(())
    }

    /// What the client sends after its request, if the operation [has input](super::Registered::with_input). It can be taken once.
    ///
    /// # Errors
    /// Fails if the operation runs on another node than the one that the client is connected to.
    pub fn input(&self) -> Result<Input, Problem> {
        let input = self.bodies.as_ref().and_then(Bodies::take_input);
        input.ok_or_else(|| Problem::usage("this runs only on the node that has the files; leave out --node"))
    }

    fn bodies(&self) -> Result<&Bodies, Problem> {
        let bodies = self.bodies.as_ref().filter(|bodies| bodies.is_http());
        bodies.ok_or_else(|| Problem::usage("this works only in the REST API"))
    }
}

/// Where parts of an answer and progress reports go. A slow reader makes the operation wait (backpressure).
#[derive(Clone, Debug)]
pub struct Output(mpsc::Sender<String>);

/// The client has closed the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client has disconnected")]
pub struct Disconnected;

impl Output {
    /// An output and its reading end.
    pub fn channel() -> (Self, mpsc::Receiver<String>) {
        let (sender, receiver) = mpsc::channel(WAITING_PARTS);
        (Self(sender), receiver)
    }

    /// Streams one piece of a long answer to the client. The piece has the operation's answer type.
    ///
    /// # Errors
    /// When the client has disconnected.
    pub async fn part(&self, part: impl Serialize) -> Result<(), Disconnected> {
        let line = to_line(&Frame::Part(part));
        self.0.send(line).await.map_err(|_| Disconnected)
    }

    /// Passes on a line from the output of another node.
    pub(super) async fn relay(&self, line: String) -> Result<(), Disconnected> {
        self.0.send(line).await.map_err(|_| Disconnected)
    }

    /// Streams one piece of a long answer to the client, from a thread that may block.
    pub fn part_blocking(&self, part: impl Serialize) -> Result<(), Disconnected> {
        let line = to_line(&Frame::Part(part));
        self.0.blocking_send(line).map_err(|_| Disconnected)
    }

    /// Reports the progress of long work; a slow client misses some of it. Returns false when the client has disconnected.
    pub fn progress(&self, what: &str, done: u64, total: Option<u64>) -> bool {
        let what = what.to_owned();
        drop(
            self.0
                .try_send(to_line(&Frame::<()>::Progress(Progress { what, done, total }))),
        );
        !self.0.is_closed()
    }

    /// Waits until the client has disconnected.
    pub async fn closed(&self) {
        self.0.closed().await;
    }
}
