//! The operations of a running Angarium, over its administration socket.

use std::{
    io::{self, Write as _},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
};

use operation_schema::{
    Exit,
    protocol::{End, Frame, Request, join},
};
use serde_json::{Value, json};
use shell::client::Client;

/// Why an operation has no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The server has refused the operation, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The server cannot be reached, for this reason.
    #[error("{0}")]
    Gone(String),
}

pub(crate) type Answer = Result<Value, Failure>;

pub(crate) struct Server {
    pub(crate) data: PathBuf,
}

/// The request with the fields of a JSON object that are not null.
pub(crate) fn request(operation: &str, fields: Value) -> Request {
    let Value::Object(mut fields) = fields else {
        return Request::new(operation, serde_json::Map::new());
    };
    fields.retain(|_, value| !value.is_null());
    Request::new(operation, fields)
}

impl Server {
    pub(crate) fn at(data: &Path) -> Self {
        Self {
            data: data.to_owned(),
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.connect().is_ok()
    }

    fn connect(&self) -> Result<Client, Failure> {
        Client::connect(&self.data).map_err(|why| Failure::Gone(why.problem(&self.data).message))
    }

    pub(crate) fn ask(&self, operation: &str, fields: Value) -> Answer {
        let mut answer = Value::Null;
        let end = self.connect()?.ask(&request(operation, fields), &mut |frame| {
            if let Frame::Part(part) = frame {
                join(&mut answer, part);
            }
            Ok(())
        });
        join(&mut answer, last_part(end)?);
        Ok(answer)
    }

    /// The answer of an operation that shows something; `None` if there is no such thing.
    pub(crate) fn look_up(&self, operation: &str, fields: Value) -> Result<Option<Value>, Failure> {
        match self.ask(operation, fields) {
            Err(Failure::Refused(_)) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Trains the spam filters of the accounts that were copied from a source. Returns a line for the summary: the move does not
    /// depend on it.
    pub(crate) fn train_filters(&self, source: &str) -> Result<String, Failure> {
        let mirrors = self.ask("mirror list", json!({}))?;
        let rows = mirrors.as_array().into_iter().flatten();
        let of_source = rows.filter(|row| row.get("source").is_some_and(|it| it == source));

        let mut trained = 0;
        for address in of_source.filter_map(|row| row.get("address")) {
            match self.ask("filter train", json!({"address": address})) {
                Err(Failure::Refused(why)) => {
                    return Ok(format!(
                        "the spam filter of {address} and others was not trained: {why}"
                    ));
                }
                answer => answer.map(|_| trained += 1)?,
            }
        }
        Ok(format!("trained the spam filters of {trained} accounts"))
    }

    /// Runs an operation that has input. `more` may send the rest of it, and `show` gets the parts of the answer.
    pub(crate) fn ask_with_input(
        &self,
        request: &Request,
        input: &[u8],
        more: impl FnOnce(UnixStream) -> io::Result<()>,
        show: &mut dyn FnMut(Frame) -> io::Result<()>,
    ) -> Answer {
        let start = |mut socket: UnixStream| match socket.write_all(input) {
            Ok(()) => more(socket),
            // Ignore a failed write: the server has answered without reading all input.
            Err(_) => Ok(()),
        };
        last_part(self.connect()?.ask_with_input(request, start, show))
    }
}

fn last_part(end: io::Result<End>) -> Answer {
    let end = end.map_err(|why| Failure::Gone(why.to_string()))?;
    match end.error {
        Some(why) if end.exit == Exit::NO_SERVER => Err(Failure::Gone(why)),
        Some(why) => Err(Failure::Refused(why)),
        None => Ok(end.answer.unwrap_or_default()),
    }
}

/// The strings of a JSON array.
pub(crate) fn strings(list: Option<&Value>) -> Vec<&str> {
    list.and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}
