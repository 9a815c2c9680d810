//! Shows the commands and replies of live sessions to administrators, without passwords and message texts. Nothing is stored,
//! unlike the trail of a message, which is its history in the store.
//!
//! Without a trace a new connection only reads an atomic number. A connection is traced from its start or not at all,
//! because hiding passwords depends on what was sent before. Connections never wait for a trace: lines that are not
//! read in time are dropped and counted.

mod imap;
mod mask;
pub mod operations;

use std::{
    fmt,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

use message::{id::ConnectionId, time::Timestamp};
use parking_lot::{Mutex, MutexGuard};
use runtime::clock::Clock;
use store::record::ban::Network;
use tokio::sync::mpsc;

use crate::ExpectedInput;

/// The most traces that may run at the same time.
pub const MAX_TRACES: usize = 8;
/// The most lines that are buffered for the reader of a trace. Further lines are dropped.
const MAX_WAITING: usize = 1024;
/// The most lines that a trace shows of one reply.
const MAX_REPLY_LINES: usize = 40;

/// The protocols, as far as hiding passwords is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TracedProtocol {
    /// SMTP, submission and LMTP.
    Smtp,
    /// POP3.
    Pop3,
    /// IMAP.
    Imap,
    /// ManageSieve.
    ManageSieve,
}

/// A line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceLine {
    /// The id of the traced connection.
    pub connection: ConnectionId,
    /// The address of the client.
    pub peer: SocketAddr,
    /// When the line was traced.
    pub at: Timestamp,
    /// `C:` for the client, `S:` for the server, `--` for events of the connection.
    pub by: &'static str,
    /// Printable text of limited length.
    pub text: String,
}

const CLIENT: &str = "C:";
const SERVER: &str = "S:";
const EVENT: &str = "--";

/// All running traces. Clones share them.
#[derive(Clone, Default)]
pub struct SessionTraces(Arc<Traces>);

#[derive(Default)]
struct Traces {
    /// The number of running traces in `list`. New connections read this number, so that they need no lock.
    count: AtomicUsize,
    list: Mutex<Vec<RunningTrace>>,
}

#[derive(Clone)]
struct RunningTrace {
    protocol: TracedProtocol,
    networks: Vec<Network>,
    dropped: Arc<AtomicU64>,
    lines: mpsc::Sender<TraceLine>,
}

/// The reader of a trace. Dropping it ends the trace.
pub struct TraceReader {
    dropped: Arc<AtomicU64>,
    lines: mpsc::Receiver<TraceLine>,
}

/// The error when [`MAX_TRACES`] traces are already running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{MAX_TRACES} traces are running already")]
pub struct TooManyTraces;

impl SessionTraces {
    /// Traces new connections from these networks.
    ///
    /// # Errors
    /// Fails with [`TooManyTraces`] if [`MAX_TRACES`] traces are already running.
    pub fn add(
        &self,
        protocol: TracedProtocol,
        networks: Vec<Network>,
    ) -> Result<TraceReader, TooManyTraces> {
        let mut traces = self.running();
        if traces.len() >= MAX_TRACES {
            return Err(TooManyTraces);
        }
        let (sender, receiver) = mpsc::channel(MAX_WAITING);
        let dropped = Arc::<AtomicU64>::default();
        traces.push(RunningTrace {
            protocol,
            networks,
            dropped: Arc::clone(&dropped),
            lines: sender,
        });
        self.0.count.store(traces.len(), Relaxed);
        Ok(TraceReader {
            dropped,
            lines: receiver,
        })
    }

    /// The writer for a new connection; `None` if no trace includes it.
    pub(crate) fn start(
        &self,
        protocol: TracedProtocol,
        connection: ConnectionId,
        peer: SocketAddr,
        clock: Clock,
    ) -> Option<TraceWriter> {
        if self.0.count.load(Relaxed) == 0 {
            return None;
        }
        let mut traces = self.running().clone();
        traces.retain(|trace| {
            let mut networks = trace.networks.iter();
            trace.protocol == protocol && networks.any(|network| network.contains(peer.ip()))
        });
        (!traces.is_empty()).then_some(TraceWriter {
            protocol,
            connection,
            peer,
            clock,
            traces,
            data: 0,
            framing: imap::ImapFraming::default(),
        })
    }

    /// Locks the list of traces, and removes the traces that have ended.
    fn running(&self) -> MutexGuard<'_, Vec<RunningTrace>> {
        let mut traces = self.0.list.lock();
        traces.retain(|trace| !trace.lines.is_closed());
        self.0.count.store(traces.len(), Relaxed);
        traces
    }
}

impl fmt::Debug for SessionTraces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SessionTraces").field(&self.0.count).finish()
    }
}

impl TraceReader {
    /// The next line.
    pub async fn next(&mut self) -> Option<TraceLine> {
        self.lines.recv().await
    }

    /// The number of trace lines that were dropped since the last call, because the reader was too slow.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.dropped.swap(0, Relaxed)
    }
}

/// Writes what a connection sends and receives to the traces that include it.
pub(crate) struct TraceWriter {
    protocol: TracedProtocol,
    connection: ConnectionId,
    peer: SocketAddr,
    clock: Clock,
    traces: Vec<RunningTrace>,
    /// The bytes of message data that were received since the last trace line.
    data: u64,
    framing: imap::ImapFraming,
}

impl TraceWriter {
    /// Traces input that the session has consumed.
    pub(crate) fn received(&mut self, expected: ExpectedInput, input: &[u8]) {
        if input.is_empty() {
            return;
        }
        let is_imap_command = self.protocol == TracedProtocol::Imap && expected == ExpectedInput::Command;
        let expected = match is_imap_command && self.framing.continues_command(input) {
            true => ExpectedInput::Data,
            false => expected,
        };
        match expected {
            ExpectedInput::Data => self.data = self.data.saturating_add(input.len() as u64),
            ExpectedInput::Command => self.write(CLIENT, mask::command(self.protocol, input)),
            ExpectedInput::Credentials => self.write(CLIENT, mask::MASKED.to_owned()),
        }
    }

    /// Traces output of the session. `is_continued` means that the output continues an earlier reply, which in POP3 is a message.
    pub(crate) fn sent(&mut self, output: &[u8], is_continued: bool) {
        if output.is_empty() {
            return;
        }
        let shown = match self.protocol {
            TracedProtocol::Smtp => MAX_REPLY_LINES,
            // In ManageSieve, a reply that begins with a literal is a Sieve script. Show only its first line.
            TracedProtocol::ManageSieve if output.starts_with(b"{") => 1,
            TracedProtocol::ManageSieve if mask::is_one_string(output) => {
                return self.write(SERVER, mask::MASKED.to_owned());
            }
            TracedProtocol::ManageSieve => MAX_REPLY_LINES,
            TracedProtocol::Pop3 if is_continued => 0,
            // In POP3, a message or a long list follows the first line of a reply, so only that line is shown.
            TracedProtocol::Pop3 => 1,
            TracedProtocol::Imap => {
                let lines = self.framing.replies(output);
                return lines.into_iter().for_each(|line| self.write(SERVER, line));
            }
        };
        let mut rest = output;
        for _ in 0..shown {
            let (line, after) = mask::split_line(rest);
            self.write(SERVER, mask::reply(self.protocol, line));
            rest = after;
            if rest.is_empty() {
                return;
            }
        }
        self.write(SERVER, mask::omitted(rest.len() as u64));
    }

    /// Writes an event of the connection to the traces.
    pub(crate) fn note(&mut self, text: &str) {
        self.write(EVENT, text.to_owned());
    }

    fn write(&mut self, by: &'static str, text: String) {
        let data = std::mem::take(&mut self.data);
        if data > 0 {
            self.send(CLIENT, mask::omitted(data));
        }
        self.send(by, text);
    }

    fn send(&self, by: &'static str, text: String) {
        let line = TraceLine {
            connection: self.connection,
            peer: self.peer,
            at: self.clock.timestamp(),
            by,
            text,
        };
        for trace in &self.traces {
            if let Err(mpsc::error::TrySendError::Full(_)) = trace.lines.try_send(line.clone()) {
                trace.dropped.fetch_add(1, Relaxed);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(traces: &SessionTraces, protocol: TracedProtocol, network: &str) -> TraceReader {
        traces.add(protocol, vec![network.parse().unwrap()]).unwrap()
    }

    fn start(traces: &SessionTraces, protocol: TracedProtocol) -> Option<TraceWriter> {
        let peer = SocketAddr::from(([192, 0, 2, 7], 4711));
        traces.start(protocol, ConnectionId::from_bytes([1; 16]), peer, Clock::system())
    }

    fn lines(reader: &mut TraceReader) -> Vec<String> {
        std::iter::from_fn(|| reader.lines.try_recv().ok())
            .map(|line| format!("{} {}", line.by, line.text))
            .collect()
    }

    #[test]
    fn selects_new_connections_by_network_and_protocol() {
        let traces = SessionTraces::default();
        assert!(start(&traces, TracedProtocol::Smtp).is_none());
        let matching = add(&traces, TracedProtocol::Smtp, "192.0.2.0/24");
        let _other = add(&traces, TracedProtocol::Pop3, "198.51.100.1");
        assert!(start(&traces, TracedProtocol::Smtp).is_some());
        assert!(start(&traces, TracedProtocol::Pop3).is_none());
        drop(matching);
        assert!(start(&traces, TracedProtocol::Smtp).is_none());
    }

    #[test]
    fn limits_the_number_of_traces() {
        let traces = SessionTraces::default();
        let mut readers: Vec<_> = (0..MAX_TRACES)
            .map(|_| add(&traces, TracedProtocol::Smtp, "::/0"))
            .collect();
        let add = || traces.add(TracedProtocol::Smtp, vec!["::/0".parse().unwrap()]);
        assert!(add().is_err());
        readers.pop();
        assert!(add().is_ok());
    }

    #[test]
    fn hides_passwords_and_messages_of_smtp() {
        let traces = SessionTraces::default();
        let mut reader = add(&traces, TracedProtocol::Smtp, "192.0.2.7");
        let mut writer = start(&traces, TracedProtocol::Smtp).unwrap();
        writer.note("connected");
        writer.sent(b"220 mx ESMTP\r\n", false);
        writer.received(ExpectedInput::Command, b"auth plain AGFubmEAc2VjcmV0\r\n");
        writer.sent(b"235-a\r\n235 b\r\n", false);
        writer.received(ExpectedInput::Command, b"DATA\r\n");
        writer.received(ExpectedInput::Data, &[b'x'; 100]);
        writer.received(ExpectedInput::Data, &[b'x'; 50]);
        writer.sent(b"250 Ok\r\n", false);
        writer.received(ExpectedInput::Credentials, b"c2VjcmV0\r\n");
        writer.received(ExpectedInput::Command, b"");
        writer.sent(&[], false);
        assert_eq!(
            lines(&mut reader),
            [
                "-- connected",
                "S: 220 mx ESMTP",
                "C: auth plain ***",
                "S: 235-a",
                "S: 235 b",
                "C: DATA",
                "C: <150 bytes>",
                "S: 250 Ok",
                "C: ***",
            ]
        );
    }

    #[test]
    fn hides_passwords_and_scripts_of_managesieve() {
        let traces = SessionTraces::default();
        let mut reader = add(&traces, TracedProtocol::ManageSieve, "192.0.2.7");
        let mut writer = start(&traces, TracedProtocol::ManageSieve).unwrap();
        for (command, reply) in [
            ("authenticate \"PLAIN\" {6+}\r\nsecret\r\n", "\"secret\"\r\n"),
            ("PUTSCRIPT \"a\" \"secret\"\r\n", "OK\r\n"),
            ("GETSCRIPT \"a\"\r\n", "{6}\r\nsecret\r\nOK\r\n"),
        ] {
            writer.received(ExpectedInput::Command, command.as_bytes());
            writer.sent(reply.as_bytes(), false);
        }
        let expected = [
            "C: authenticate \"PLAIN\" ***",
            "S: ***",
            "C: PUTSCRIPT ***",
            "S: OK",
            "C: GETSCRIPT \"a\"",
            "S: {6}",
            "S: <12 bytes>",
        ];
        assert_eq!(lines(&mut reader), expected);
    }

    #[test]
    fn hides_messages_of_pop3() {
        let traces = SessionTraces::default();
        let mut reader = add(&traces, TracedProtocol::Pop3, "192.0.2.7");
        let mut writer = start(&traces, TracedProtocol::Pop3).unwrap();
        writer.received(ExpectedInput::Command, b"RETR 1\r\n");
        writer.sent(b"+OK 20 octets\r\nSubject: x\r\n\r\n", false);
        writer.sent(b"+OK this is mail\r\n.\r\n", true);
        assert_eq!(
            lines(&mut reader),
            ["C: RETR 1", "S: +OK 20 octets", "S: <14 bytes>", "S: <21 bytes>"]
        );
    }

    #[test]
    fn hides_passwords_and_messages_of_imap() {
        let traces = SessionTraces::default();
        let mut reader = add(&traces, TracedProtocol::Imap, "192.0.2.7");
        let mut writer = start(&traces, TracedProtocol::Imap).unwrap();
        for (input, output, expected) in [
            ("a login anna secret\r\n", "a NO\r\n", "C: a login ***|S: a NO"),
            ("a LOGIN anna {14}\r\n", "+ go\r\n", "C: a LOGIN ***|S: + ***"),
            ("my list secret\r\n", "a NO\r\n", "C: <16 bytes>|S: a NO"),
            (
                "a LOGIN b {6+}\r\nsecret\r\n",
                "a NO\r\n",
                "C: a LOGIN ***|S: a NO",
            ),
            (
                "a AUTHENTICATE PLAIN secret\r\n",
                "",
                "C: a AUTHENTICATE PLAIN ***",
            ),
            ("a AUTHENTICATE secret\r\n", "", "C: a AUTHENTICATE ***"),
            (
                "secret\r\n",
                "secret BAD x\r\n",
                "C: <8 bytes that are not a command>|S: *** BAD x",
            ),
            (
                "a FETCH 1 BODY[]\r\n",
                "* 1 FETCH (UID 1 BODY[] {15}\r\nx\r\n",
                "C: a FETCH 1 BODY[]|S: * 1 FETCH (UID 1 BODY ***|S: <3 bytes>",
            ),
            (
                "",
                "a OK\r\ntext\r\n PREVIEW \"x\")\r\na OK\r\n",
                "S: <27 bytes>|S: a OK",
            ),
        ] {
            writer.received(ExpectedInput::Command, input.as_bytes());
            writer.sent(output.as_bytes(), input.is_empty());
            assert_eq!(lines(&mut reader).join("|"), expected);
        }
    }

    #[test]
    fn drops_lines_that_are_not_read() {
        let traces = SessionTraces::default();
        let mut reader = add(&traces, TracedProtocol::Smtp, "192.0.2.7");
        let mut writer = start(&traces, TracedProtocol::Smtp).unwrap();
        for _ in 0..MAX_WAITING + 5 {
            writer.received(ExpectedInput::Command, b"NOOP\r\n");
        }
        assert_eq!(lines(&mut reader).len(), MAX_WAITING);
        assert_eq!((reader.dropped(), reader.dropped()), (5, 0));
        writer.sent(&b"250-x\r\n".repeat(1000), false);
        assert_eq!(lines(&mut reader).len(), MAX_REPLY_LINES + 1);
    }
}
