//! The client of the administration socket. It connects again for each request.
//!
//! So a shell that is left open uses nothing in the server, and survives its restart.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    os::unix::net::UnixStream,
    path::Path,
    time::Duration,
};

use operation_schema::{
    Problem, ProblemKind,
    protocol::{End, Frame, Request, to_line},
};

use crate::socket;

/// A connection to a running server.
pub struct Client(BufReader<UnixStream>);

/// Why there is no connection.
pub enum Unreachable {
    /// No server uses the data directory.
    NotRunning,
    /// This user may not open the socket.
    NotAllowed,
    /// Anything else.
    Failed(io::Error),
}

impl Unreachable {
    /// The error for the user.
    pub fn problem(&self, data: &Path) -> Problem {
        let data = data.display();
        match self {
            Self::NotRunning => no_server(format!("no server is running on {data}")),
            Self::NotAllowed => {
                Problem::not_allowed(format!("you may not use the server on {data}; try it as root"))
            }
            Self::Failed(why) => no_server(format!("cannot connect to the server on {data}: {why}")),
        }
    }
}

fn no_server(message: String) -> Problem {
    Problem::new(ProblemKind::NoServer, message)
}

impl Client {
    /// Connects to the server that uses a data directory.
    pub fn connect(data: &Path) -> Result<Self, Unreachable> {
        let stream = socket::connect(data).map_err(|why| match why.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => Unreachable::NotRunning,
            io::ErrorKind::PermissionDenied => Unreachable::NotAllowed,
            _ => Unreachable::Failed(why),
        })?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Limits the time that it waits for an answer.
    pub fn limit(&self, time: Duration) {
        drop(self.0.get_ref().set_read_timeout(Some(time)));
    }

    /// Sends a request, passes on the parts of the answer, and returns its end.
    ///
    /// # Errors
    /// When `show` fails.
    pub fn ask(
        &mut self,
        request: &Request,
        show: &mut dyn FnMut(Frame) -> io::Result<()>,
    ) -> io::Result<End> {
        self.send(request);
        self.answer(show)
    }

    /// The same for a request with input, which `start` begins to write in a thread of its own.
    ///
    /// # Errors
    /// When `start` or `show` fails.
    pub fn ask_with_input(
        mut self,
        request: &Request,
        start: impl FnOnce(UnixStream) -> io::Result<()>,
        show: &mut dyn FnMut(Frame) -> io::Result<()>,
    ) -> io::Result<End> {
        self.send(request);
        start(self.0.get_ref().try_clone()?)?;
        self.answer(show)
    }

    fn send(&mut self, request: &Request) {
        // If the server closes the connection at once, it may have sent an error before.
        drop(self.0.get_mut().write_all(to_line(request).as_bytes()));
    }

    fn answer(&mut self, show: &mut dyn FnMut(Frame) -> io::Result<()>) -> io::Result<End> {
        let mut line = String::new();
        let why = loop {
            line.clear();
            match self.0.read_line(&mut line) {
                Ok(0) => break "it closed the connection; it may be stopping".to_owned(),
                Err(why) => break why.to_string(),
                Ok(_) => {}
            }
            match serde_json::from_str(&line) {
                Ok(Frame::End(end)) => return Ok(end),
                Ok(frame) => show(frame)?,
                Err(why) => break format!("it has another version: {why}"),
            }
        };
        Ok(no_server(format!("no answer from the server: {why}")).into())
    }
}
