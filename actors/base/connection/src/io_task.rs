//! The I/O task of a connection. The task knows nothing of the protocol.

use std::{io, pin::pin, sync::Arc, time::Duration};

use bytes::{Buf, Bytes};
use runtime::clock::Clock;
use supervision::{Address, CallError};
use telemetry::{SECURITY_STRANGERS_PROXY, TLS_HANDSHAKES_FAILED, TLS_HANDSHAKES_MADE, TLS_HANDSHAKES_TIME};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};

use crate::{
    ConnectionState, Input, Next, ProtocolInfo, Security, Turn, TurnRequest,
    compression::Compression,
    deadline::DeadlineTimer,
    listener::proxy,
    stream::{Stream, keep_alive},
    tls::log_failed_handshake,
    trace::TraceWriter,
};

/// The timeout for one turn of the session, in which it handles one command or one part of a message. It is as long as SMTP clients wait
/// for the reply to a message (RFC 5321 §4.5.3.2.6), because the store may be slow while it compacts. A crash of the session is noticed
/// at once.
const TURN_LIMIT: Duration = Duration::from_secs(10 * 60);

/// How often the I/O task checks whether the client is still connected, while the session is busy with one input (a turn).
const DISCONNECT_CHECK: Duration = Duration::from_secs(10);

/// The timeout for closing a connection gracefully.
const CLOSE_LIMIT: Duration = Duration::from_secs(5);

/// The connection is closed when the session has crashed this often on the same input.
const MAX_CRASHES: usize = 2;

/// The most attempts to have the session handle one input (a turn), including attempts while the session actor was not running.
const MAX_ATTEMPTS: usize = 4;

/// When more than this many bytes of output are buffered, they are sent before the session handles further input.
const OUTPUT_HIGH_WATER: usize = 64 << 10;

pub(crate) struct IoTask {
    protocol: &'static ProtocolInfo,
    stream: Stream,
    security: Security,
    compression: Option<Box<Compression>>,
    /// Input that the session has not consumed yet.
    unread: Bytes,
    /// Whether the client has sent anything. Only its first input can be a PROXY header.
    has_received: bool,
    /// Whether nothing has been sent to the client since its last input.
    is_unanswered: bool,
    /// Output that was not sent yet.
    output: Vec<u8>,
    /// The deadline by which the client must send more input, or read our output.
    deadline: DeadlineTimer,
    disconnect_check: DeadlineTimer,
    state: Arc<ConnectionState>,
    session: Address<TurnRequest>,
    trace: Option<Box<TraceWriter>>,
}

/// The next step of the loop.
enum Step {
    /// Handle the unread input, or read more.
    Read,
    /// Read more: the unread input is not enough.
    ReadMore,
    /// Ask the session to handle this input, which is called a turn.
    Turn(Input),
    /// Ask the session for more output.
    Continue,
    End,
}

/// The outcome of asking the session to handle an input. The session's response, a [`Turn`], is in the [`ConnectionState`].
enum Asked {
    /// The session may have seen the input. If no finished turn is in the [`ConnectionState`], the session has crashed.
    Reached,
    /// The session actor is being restarted, or it is parked (given up after too many crashes), which the next attempt reports at once.
    NotRunning,
}

impl IoTask {
    pub(crate) fn new(
        protocol: &'static ProtocolInfo,
        stream: TcpStream,
        security: Security,
        clock: Clock,
        state: Arc<ConnectionState>,
        session: Address<TurnRequest>,
        trace: Option<TraceWriter>,
    ) -> Self {
        if protocol.keepalive
            && let Err(why) = keep_alive(&stream)
        {
            tracing::debug!(target: "angarium::connection", %why, "cannot enable TCP keep-alive");
        }

        Self {
            protocol,
            stream: Stream::Plain(stream),
            security,
            compression: None,
            unread: Bytes::new(),
            has_received: false,
            is_unanswered: false,
            output: Vec::new(),
            deadline: DeadlineTimer::new(clock),
            disconnect_check: DeadlineTimer::new(clock),
            state,
            session,
            trace: trace.map(Box::new),
        }
    }

    /// Runs the connection until either side closes it. An idle connection keeps this future in memory, so large steps are boxed.
    pub(crate) async fn run(&mut self) {
        self.protocol.opened.count(1);
        let _open = self.protocol.open.share(1);
        self.note("connected");

        if let Err(why) = self.serve().await {
            tracing::debug!(target: "angarium::connection", %why, "connection ended");
            self.note(&why.to_string());
        }

        self.state.set_login(None);
        self.note("closed");
        Box::pin(self.close()).await;
    }

    async fn serve(&mut self) -> io::Result<()> {
        if matches!(self.security, Security::Implicit(_)) {
            Box::pin(self.handshake()).await?;
        }

        let mut step = Step::Turn(Input::Start);
        loop {
            step = match step {
                _ if self.state.must_hang_up() => return Ok(()),
                Step::Turn(input) => Box::pin(self.turn(input)).await?,
                Step::End => return self.flush().await,
                Step::Continue => {
                    self.flush().await?;
                    // A fast client never makes the socket block: let the runtime poll the other sockets.
                    tokio::task::yield_now().await;
                    Step::Turn(Input::Continue)
                }
                Step::Read if self.state.is_ready(&self.unread) => {
                    if self.output.len() > OUTPUT_HIGH_WATER {
                        self.flush().await?;
                    }
                    Step::Turn(Input::Bytes(self.unread.clone()))
                }
                Step::Read | Step::ReadMore => {
                    self.flush().await?;
                    self.wait().await?
                }
            };
        }
    }

    /// Waits for input, a shutdown, the deadline, or a wake-up.
    async fn wait(&mut self) -> io::Result<Step> {
        if self.protocol.quick_ack && std::mem::take(&mut self.is_unanswered) {
            self.stream.acknowledge();
        }

        let read = async {
            match &mut self.compression {
                Some(compression) => Box::pin(compression.read(&mut self.stream, &self.unread)).await,
                None => self.stream.read(&self.unread).await,
            }
        };
        let input = tokio::select! {
            biased;
            read = read => return match read? {
                Some(unread) => {
                    self.unread = unread;
                    Ok(self.received())
                }
                None => Ok(Step::End),
            },
            () = self.state.drain_requested() => Input::Drain,
            () = self.deadline.passed() => Input::Timeout,
            () = self.state.woken() => Input::Wake,
        };
        Ok(Step::Turn(input))
    }

    /// Chooses the step after input has arrived. Closes the connection if the first input is a PROXY header: the header of a
    /// trusted proxy has been removed before this point.
    fn received(&mut self) -> Step {
        self.is_unanswered = true;
        let is_first = !self.has_received;
        self.has_received = true;
        if !is_first || !proxy::is_signature(&self.unread) {
            return Step::Read;
        }

        let peer = self.state.peer;
        SECURITY_STRANGERS_PROXY.count(1);
        tracing::warn!(target: "angarium::security", %peer, "PROXY header from a client that is not a trusted proxy");
        Step::End
    }

    /// Asks the session to handle one input (a turn), and retries if the session has crashed.
    async fn turn(&mut self, input: Input) -> io::Result<Step> {
        let expected = self.trace.as_ref().map(|_| self.state.expects());
        let began = Instant::now();
        let mut crashes = 0;

        for _ in 0..MAX_ATTEMPTS {
            let asked = self.ask(&input).await?;

            // A session may crash after it has stored its response to the input (the turn), but before it has answered the I/O task.
            if let Some(mut turn) = self.state.take_turn() {
                // The client's timeout starts only when the reply is sent, so the time spent handling the input is added.
                turn.deadline += began.elapsed();
                if let Some((trace, expected)) = self.trace.as_mut().zip(expected) {
                    let consumed = self.unread.get(..turn.consumed).unwrap_or_default();
                    trace.received(expected, consumed);
                    trace.sent(&turn.output, matches!(input, Input::Continue));
                }
                let had_input = matches!(input, Input::Bytes(_));
                return self.apply_turn(turn, had_input).await;
            }

            if matches!(asked, Asked::Reached) {
                crashes += 1;
            }
            if crashes == MAX_CRASHES {
                break;
            }
        }

        self.output.extend_from_slice(self.protocol.session_lost);
        self.note("the session has crashed too often");
        Ok(Step::End)
    }

    /// Waits for the session as long as the client is connected.
    async fn ask(&mut self, input: &Input) -> io::Result<Asked> {
        let mut answer = pin!(self.session.call(TURN_LIMIT, |reply| TurnRequest {
            input: input.clone(),
            reply,
        }));

        loop {
            self.disconnect_check.set_after(DISCONNECT_CHECK);
            tokio::select! {
                biased;
                answer = &mut answer => return Ok(match answer {
                    Ok(()) | Err(CallError::Unknown) => Asked::Reached,
                    Err(CallError::Unavailable) => Asked::NotRunning,
                }),
                () = self.disconnect_check.passed() => {}
            }

            // The session ends with this task, and a message that was not committed yet is withdrawn: the client will
            // send it again.
            if self.stream.is_disconnected().await {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
        }
    }

    /// Carries out the session's response to an input: drops the consumed input, queues the output, and takes the next step that the
    /// session asks for.
    async fn apply_turn(&mut self, turn: Turn, had_input: bool) -> io::Result<Step> {
        self.unread.advance(turn.consumed.min(self.unread.len()));
        if self.unread.is_empty() {
            // An empty `Bytes` slice would keep its whole buffer allocated while the connection is idle.
            self.unread = Bytes::new();
        }

        if self.output.is_empty() {
            // Taking the buffer saves a copy.
            self.output = turn.output;
        } else {
            self.output.extend(turn.output);
        }
        self.deadline.set(turn.deadline);

        match turn.next {
            // Read more first: a session that consumes nothing would otherwise be given the same input forever.
            Next::Read if had_input && turn.consumed == 0 => Ok(Step::ReadMore),
            Next::Read => Ok(Step::Read),
            Next::Continue => Ok(Step::Continue),
            Next::Close => Ok(Step::End),
            Next::Compress => {
                self.flush().await?;
                // What the client has sent after the command is compressed already.
                let compressed = std::mem::take(&mut self.unread);
                self.compression = Some(Box::new(Compression::new(compressed)));
                Ok(Step::Read)
            }
            Next::StartTls => {
                self.flush().await?;
                // RFC 3207 §4.2, CVE-2011-0411: input before the handshake must not count as encrypted.
                self.unread = Bytes::new();
                Box::pin(self.handshake()).await?;
                Ok(Step::Turn(Input::Secured))
            }
        }
    }

    async fn handshake(&mut self) -> io::Result<()> {
        let Some(tls) = self.security.tls() else {
            return Err(io::Error::other("this listener has no TLS"));
        };

        let started = Instant::now();
        let handshake = tokio::select! {
            handshake = timeout(tls.handshake_limit(), self.stream.start_tls(tls)) => {
                handshake.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            }
            () = self.state.drain_requested() => Err(io::ErrorKind::ConnectionAborted.into()),
        };

        match handshake {
            Ok(handshake) => {
                TLS_HANDSHAKES_MADE.count(1);
                TLS_HANDSHAKES_TIME.took(started.elapsed());
                self.note(&format!("TLS: {} {}", handshake.version, handshake.cipher));
                self.state.set_tls(handshake);
                if let Some(expires) = self.stream.client_certificate_expires() {
                    self.state.certificate_expires.get_or_init(|| expires);
                }
                Ok(())
            }
            Err(why) => {
                TLS_HANDSHAKES_FAILED.count(1);
                if let Some(cause) = log_failed_handshake(&self.state.peer, &why) {
                    self.note(&format!("TLS: {cause}"));
                }
                Err(why)
            }
        }
    }

    async fn flush(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            return Ok(());
        }

        self.is_unanswered = false;
        // The output buffer is moved out, so that an idle connection keeps no buffer.
        let mut output = std::mem::take(&mut self.output);
        if let Some(compression) = &mut self.compression {
            output = compression.deflate(&output)?;
        }

        tokio::select! {
            biased;
            written = self.stream.write(&output) => written,
            () = self.deadline.passed() => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    /// Tells a session that is receiving a message that the client has disconnected, and closes the socket.
    async fn close(&mut self) {
        if self.state.is_in_message() {
            let told = self.session.call(CLOSE_LIMIT, |reply| TurnRequest {
                input: Input::Gone,
                reply,
            });
            // If the call fails, the next start of the server removes the incomplete message.
            let _ = told.await;
        }

        drop(timeout(CLOSE_LIMIT, self.stream.close()).await);
    }

    fn note(&mut self, text: &str) {
        if let Some(trace) = &mut self.trace {
            trace.note(text);
        }
    }
}
