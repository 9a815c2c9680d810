//! What the client of a mirror sends: one line of JSON with the [`SourceFacts`], and then the responses of the other server, if the
//! client relays the session. The commands for that server go to the client as parts of the answer.
//!
//! So `adopt` can run Dovecot's `imap` as root, while the server, which has no such rights, speaks the protocol.

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding as _};
use net::Socket;
use operation_schema::Problem;
use runtime::admin::{Call, Input, Output};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex, split};

/// The largest line of [`SourceFacts`], in bytes: enough for the POP3 unique-ids of about two million messages.
const MAX_FACTS: usize = 64 << 20;
/// The size of the tunnel's buffer in each direction, in bytes.
const BUFFER: usize = 256 << 10;

/// What IMAP does not tell about an account, and what must not be in the audit log.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceFacts {
    /// The password for the login, if the session is not relayed.
    pub password: Option<String>,
    /// The answers to UIDL, by the UID in the INBOX. With `None`, the ids that are stored already are kept.
    pub unique_ids: Option<BTreeMap<u32, String>>,
    /// The identifiers and letters of the ACL of each folder, if GETACL cannot be used.
    pub rights: Option<BTreeMap<String, Vec<(String, String)>>>,
    /// The addresses of the members of each group that an ACL may name.
    pub groups: BTreeMap<String, Vec<String>>,
    /// The name prefixes of virtual folders, which only show the messages of other folders.
    pub virtual_prefixes: Vec<String>,
    /// Whether the user has their own `\Seen` in shared folders.
    pub has_own_seen: bool,
    /// Whether a finished mirror still takes over what the user has read in shared and public folders.
    pub wants_last_marks: bool,
}

/// A part of the answer: bytes for the other server.
#[derive(Serialize, Deserialize)]
pub struct Relayed {
    base64: String,
}

impl Relayed {
    /// Decodes the relayed bytes; `None` if the base64 is malformed.
    #[must_use]
    pub fn bytes(&self) -> Option<Vec<u8>> {
        Base64::decode_vec(&self.base64).ok()
    }
}

pub(super) struct Tunnel {
    /// The first bytes of the other server's responses, which have arrived together with the line of facts.
    first: Vec<u8>,
    input: Input,
    output: Output,
}

impl Tunnel {
    pub(super) async fn open(call: &Call) -> Result<(SourceFacts, Self), Problem> {
        let mut input = call.input()?;
        let mut line = Vec::new();
        let first = loop {
            let mut piece = input.recv().await.ok_or_else(|| Problem::failed("interrupted"))?;
            let rest = memchr::memchr(b'\n', &piece).map(|end| piece.split_off(end + 1));
            line.append(&mut piece);
            if line.len() > MAX_FACTS {
                return Err(Problem::malformed(format!(
                    "the facts of an account have more than {MAX_FACTS} bytes"
                )));
            }
            if let Some(rest) = rest {
                break rest;
            }
        };

        // Leave out the parser's error message, because it could quote the password.
        let facts = serde_json::from_slice(&line)
            .map_err(|_| Problem::malformed("the client has sent malformed facts"))?;
        Ok((
            facts,
            Self {
                first,
                input,
                output: call.output.clone(),
            },
        ))
    }

    /// Returns the connection to the other server, and the future that relays its data. The future ends when the client has gone.
    pub(super) fn start(mut self) -> (Socket, impl Future<Output = ()>) {
        let (ours, theirs) = duplex(BUFFER);
        let (mut commands, mut responses) = split(theirs);

        let receive = async move {
            let mut next = Some(self.first);
            while let Some(piece) = next {
                // Ignore a failed write: nobody reads the responses if the session is not relayed.
                drop(responses.write_all(&piece).await);
                next = self.input.recv().await;
            }
        };
        let send = async move {
            let mut buffer = Vec::with_capacity(BUFFER);
            while commands.read_buf(&mut buffer).await.is_ok_and(|read| read > 0) {
                let base64 = Base64::encode_string(&buffer);
                buffer.clear();
                if self.output.part(Relayed { base64 }).await.is_err() {
                    break;
                }
            }
        };
        (Box::new(ours), async {
            tokio::join!(receive, send);
        })
    }
}
