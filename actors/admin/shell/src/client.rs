//! The client of the administration socket. Commands open a new connection for each request, so an interactive shell that is left open
//! uses no resources in the server, and survives a restart of the server.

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
    /// No server is running on the data directory.
    NotRunning,
    /// This user may not open the socket.
    NotAllowed,
    /// The connection failed with another I/O error.
    Failed(io::Error),
}

impl Unreachable {
    /// The error message for the user, with its exit code. `data` is the data directory.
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

    /// Sets the read timeout for the server's answers.
    pub fn limit(&self, time: Duration) {
        drop(self.0.get_ref().set_read_timeout(Some(time)));
    }

    /// Sends a request, calls `show` for each partial result and progress report, and returns the final result.
    ///
    /// # Errors
    /// Fails only if `show` fails. A lost connection is reported in the returned [`End`].
    pub fn ask(
        &mut self,
        request: &Request,
        show: &mut dyn FnMut(Frame) -> io::Result<()>,
    ) -> io::Result<End> {
        self.send(request);
        self.answer(show)
    }

    /// Like [`Self::ask`], for a request that is followed by a stream of input. `start` gets a clone of the socket, and must write the
    /// input from another thread.
    ///
    /// # Errors
    /// Fails if the socket cannot be cloned, or if `start` or `show` fails.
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
        // A write error is ignored: the server may have sent an error message before it closed the connection, and `answer` reads that
        // message.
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
