//! A message from the queue of the old site, on its way into that of the server.

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::server::{Failure, Server, request};

/// The most recipients of one message in the new queue. An alias among them may expand to several more.
const RECIPIENTS_AT_ONCE: usize = 200;

/// A message as the server takes it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub(crate) id: String,
    pub(crate) from: String,
    pub(crate) to: Vec<String>,
    #[serde(skip)]
    pub(crate) text: Vec<u8>,
}

impl Waiting {
    /// Adds the message to the new server's queue. The server remembers the id, so a repetition adds nothing.
    pub(crate) fn import(&self, server: &Server) -> Result<(), Failure> {
        for (number, to) in self.to.chunks(RECIPIENTS_AT_ONCE).enumerate() {
            let fields = json!({"id": format!("{}.{number}", self.id), "from": self.from, "to": to, "size": self.text.len()});
            server.ask_with_input(
                &request("queue import", fields),
                &self.text,
                |_| Ok(()),
                &mut |_| Ok(()),
            )?;
        }
        Ok(())
    }
}

/// A message whose lines end with LF, as queues store it, in the form of SMTP.
pub(crate) fn with_crlf(stored: &[u8]) -> Vec<u8> {
    let mut text = Vec::new();
    for line in stored
        .strip_suffix(b"\n")
        .unwrap_or(stored)
        .split(|byte| *byte == b'\n')
    {
        text.extend_from_slice(line);
        text.extend_from_slice(b"\r\n");
    }
    text
}
