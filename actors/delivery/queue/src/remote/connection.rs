//! An SMTP or LMTP client connection to another mail server, over which messages are sent one after the other.

use std::{net::IpAddr, time::Duration};

use auth::{Secret, sasl::Bindings};
use config::TlsRequired;
use invariant::Invariant;
use message::{EmailAddress, RecipientOptions, conversion::EncodingConverter};
use mx::{ConnectAttempt, Connector, HostError, ServerChoice};
use net::{ServerName, Socket, TlsClient, TlsFailure, TlsPolicy, TlsRequirement};
use runtime::{clock::Clock, node::SendPermit};
use smtp::{
    Mail,
    client::{
        ClientError, ClientEvent, ClientPhase, ClientSettings, DeliveryFailure, RecipientResult,
        ServerExtensions, SmtpClient, StartTls,
    },
};
use store::record::reason::ReasonKind;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{Instant, timeout, timeout_at},
};

use super::{
    message_text::MessageText,
    target::{Target, Unreachable},
};
use crate::{
    replies::{ClassifiedRefusal, classify_refusal, is_throttled},
    secret_links::redact_secret_links,
};

/// The size of the buffer for reading from the other server. SMTP replies are short.
const READ_BUFFER_BYTES: usize = 4096;
/// How long to wait for a last reply from a server once the session has ended or failed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// An established SMTP or LMTP session, over which messages can be sent.
pub(crate) struct Connection {
    client: SmtpClient,
    /// The socket to the other server, with or without TLS.
    stream: Socket,
    input: Box<[u8; READ_BUFFER_BYTES]>,
    clock: Clock,
    /// The server's name and IP address in the form `host [address]`, for trails (delivery histories) and logs.
    pub(super) server: String,
    pub(super) host: String,
    pub(super) address: IpAddr,
    /// Whether and how the connection is protected by TLS.
    pub(super) security: ConnectionSecurity,
    /// The key by which the pool matches messages to this connection for reuse.
    pub(super) key: ConnectionKey,
    /// How many messages have been sent over this connection.
    pub(super) messages: u32,
    /// Whether the envelope of the next message has been sent already, so that its transaction must be completed.
    pub(super) has_begun: bool,
    /// The error text, once the session has failed.
    failure: Option<String>,
    /// The classification of the refusal with which the server ended the session, if it did.
    pub(super) last_refusal: Option<ClassifiedRefusal>,
    /// Whether the session ended at RCPT or DATA. That may be the server's reaction to one address, and not a fault of the server.
    pub(super) has_failed_after_mail: bool,
    /// Whether the connection has carried a message with a [secret link](crate::secret_links). Such a connection carries no further
    /// message.
    pub(super) has_secret_link: bool,
}

/// Identifies connections that are interchangeable: messages with equal keys can use the same connection.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ConnectionKey {
    /// The destination and the connection settings, with the MX host in place of the recipient domain, because many domains share
    /// one MX host.
    target: Target,
    tls: TlsRequirement,
}

impl ConnectionKey {
    pub(super) fn new(target: &Target, host: &ServerName<'static>, tls: &TlsRequirement) -> Self {
        let mut target = target.clone();
        if let ServerChoice::Domain(_) = target.server {
            target.server = ServerChoice::SmartHost {
                host: host.clone(),
                port: 0,
            };
        }
        Self {
            target,
            tls: tls.clone(),
        }
    }
}

fn tls_error(error: TlsFailure) -> (HostError, ReasonKind) {
    (error.into(), ReasonKind::Tls)
}

/// The TLS protection of a connection to another mail server.
pub(super) struct ConnectionSecurity {
    /// Whether the server's identity is verified as REQUIRETLS demands. RFC 8689 §4.2.1
    pub(super) is_proven: bool,
    /// A description of the encryption, for the trails (delivery histories) of messages.
    pub(super) shown: String,
    /// Why the connection does not meet the domain's TLS policy, for TLS reports. Without a policy, any TLS is enough.
    failure: Option<TlsFailure>,
}

/// The arguments of the MAIL command and the RCPT commands of one transaction.
pub(super) type Envelope = (Mail, Vec<(EmailAddress, RecipientOptions)>);

/// Maps the required TLS level to the SMTP client's use of STARTTLS.
const fn starttls_policy(required: TlsRequired) -> StartTls {
    match required {
        TlsRequired::None => StartTls::Never,
        TlsRequired::Optional => StartTls::IfOffered,
        TlsRequired::Encrypted | TlsRequired::Verified => StartTls::Required,
    }
}

impl Connection {
    /// Tries the addresses of all the target's servers in turn, and returns the first session that is ready for mail. `mechanism`
    /// is the SASL mechanism that has worked for this target before.
    pub(super) async fn open(
        connector: &Connector,
        mut attempt: ConnectAttempt<'_>,
        target: &Target,
        mechanism: Option<&'static str>,
        clock: Clock,
    ) -> Result<Self, Unreachable> {
        let client = target.build_client_settings(connector).await?;
        let tls = target.tls_client(connector)?;
        let mechanism = target.configured_sasl_mechanism().or(mechanism);

        let mut kind = None;
        while let Some(found) = attempt.next().await {
            let server = format!("{} [{}]", found.host.to_str(), found.address.ip());
            let key = ConnectionKey::new(target, &found.host, &found.tls);
            let connect = |stream, level| {
                let mut settings = client.clone();
                settings.start_tls = starttls_policy(level);
                let peer = (found.host.to_str().into_owned(), found.address.ip());
                Self::greet(&tls, settings, mechanism, stream, key.clone(), peer, clock)
            };

            // Greet the server, and count the outcome of TLS for the domain's TLS report.
            let mut greeted = connect(found.stream, found.tls.level).await;
            match &greeted {
                Ok(connection) => {
                    let failure = &connection.security.failure;
                    attempt.count(&found.tls, Some(found.address.ip()), failure.as_ref());
                }
                Err((HostError::Tls(error), _)) => {
                    attempt.count(&found.tls, Some(found.address.ip()), Some(error));
                }
                Err(_) => {}
            }

            // With opportunistic TLS, retry in clear text after a failed handshake. Never do so with a login, because an attacker
            // who breaks the handshake would get the password.
            if let Err((HostError::Tls(error), _)) = &greeted
                && found.tls.level == TlsRequired::Optional
                && client.login.is_none()
            {
                tracing::info!(target: "angarium::outbound", server, why = %error, "sending in clear text");
                greeted = match attempt.dial(found.address).await {
                    Ok(stream) => connect(stream, TlsRequired::None).await,
                    Err(error) => Err((
                        HostError::Connect(error.to_string().into()),
                        ReasonKind::Unreachable,
                    )),
                };
            }

            match greeted {
                Ok(connection) => return Ok(connection),
                Err((error, failure_kind)) => {
                    if failure_kind == ReasonKind::Login {
                        target.forget_token(connector).await;
                    }
                    kind = Some(failure_kind);
                    attempt.failed(found.host, Some(found.address.ip()), error);
                }
            }
        }
        Err(Unreachable::all_servers_failed(kind, &attempt.failures))
    }

    /// Begins an SMTP session on a connected socket: greeting, EHLO, TLS and login, as the settings require.
    pub(super) async fn greet(
        tls: &TlsClient,
        mut settings: ClientSettings,
        mechanism: Option<&str>,
        mut stream: Socket,
        key: ConnectionKey,
        (host, address): (String, IpAddr),
        clock: Clock,
    ) -> Result<Self, (HostError, ReasonKind)> {
        if let Some(login) = &mut settings.login {
            login.nonce = rand::random();
        }

        let mut security = ConnectionSecurity {
            is_proven: false,
            shown: "not encrypted".to_owned(),
            failure: Some(TlsFailure::NotOffered),
        };
        let mut bindings = None;
        if key.target.has_implicit_tls {
            let tls_bindings;
            (stream, security, tls_bindings) = do_tls_handshake(tls, stream, &key.tls).await?;
            bindings = Some(tls_bindings);
        }

        let mut connection = Self {
            client: SmtpClient::new(settings, bindings, clock.tick()),
            stream,
            input: Box::new([0; READ_BUFFER_BYTES]),
            clock,
            server: format!("{host} [{address}]"),
            host,
            address,
            security,
            key,
            messages: 0,
            has_begun: false,
            failure: None,
            last_refusal: None,
            has_failed_after_mail: false,
            has_secret_link: false,
        };
        if let Some(mechanism) = mechanism {
            connection.client.log_in_only_with(mechanism);
        }

        loop {
            match connection.next_event().await {
                ClientEvent::Ready => return Ok(connection),
                ClientEvent::StartTls => {
                    let bindings;
                    (connection.stream, connection.security, bindings) =
                        do_tls_handshake(tls, connection.stream, &connection.key.tls).await?;
                    connection.client.tls_established(bindings, clock.tick());
                }
                ClientEvent::Failed(phase, error) => {
                    return Err(classify_greeting_failure(connection.target(), phase, &error));
                }
                ClientEvent::SendText | ClientEvent::Finished(_) => {}
            }
        }
    }

    /// The settings with which mail is sent over this connection. The target names the MX host instead of the recipient domain.
    pub(super) const fn target(&self) -> &Target {
        &self.key.target
    }

    /// The SMTP extensions that the server has announced in its EHLO reply.
    pub(super) const fn extensions(&self) -> &ServerExtensions {
        self.client.extensions()
    }

    /// The SASL mechanism with which this connection has logged in, if any.
    pub(super) const fn login_mechanism(&self) -> Option<&'static str> {
        self.client.login_mechanism()
    }

    /// Whether the server refused EHLO only temporarily, so that it may offer more extensions on another attempt.
    pub(super) fn has_deferred_ehlo(&self) -> bool {
        self.client.has_deferred_ehlo()
    }

    /// Whether the session is idle and can begin another message.
    pub(super) fn is_open(&self) -> bool {
        !self.has_begun && self.client.phase() == ClientPhase::Idle
    }

    /// The reason why the session has ended, for trails (delivery histories) and logs.
    pub(super) fn failure(&self) -> &str {
        self.failure.as_deref().unwrap_or("the connection was closed")
    }

    /// Begins a transaction with the MAIL and RCPT commands of a message. The caller must then call [`Connection::complete_transaction`].
    pub(super) fn begin_transaction(&mut self, (mail, recipients): &Envelope) {
        self.has_begun = true;
        self.client.send(mail, recipients, self.clock.tick());
    }

    /// Completes the transaction that has begun, and pipelines the envelope of the `next` message if the server allows that (RFC
    /// 2920). Returns one result for each of the `count` recipients, in envelope order.
    pub(super) async fn complete_transaction(
        &mut self,
        count: usize,
        text: &MessageText<'_>,
        next: Option<&Envelope>,
        permit: &mut SendPermit,
    ) -> Vec<RecipientResult> {
        self.messages += 1;
        self.has_begun = false;
        // If the message contains a secret link (such as a password reset link), hide the text of all replies, beginning with those
        // to MAIL and RCPT: the server may quote the link from an earlier attempt.
        self.has_secret_link |= text.has_secret_link;
        let next = next.filter(|_| !self.has_secret_link);

        loop {
            match self.next_event().await {
                ClientEvent::SendText => self.send_text(text, next, permit).await,
                ClientEvent::Finished(results) => {
                    while !self.has_begun
                        && let Some(event) = self.poll()
                    {
                        self.record_failure(&event);
                    }
                    return results;
                }
                event @ ClientEvent::Failed(..) => {
                    self.record_failure(&event);
                    return vec![Err(DeliveryFailure::Unsent); count];
                }
                ClientEvent::Ready | ClientEvent::StartTls => {}
            }
        }
    }

    fn record_failure(&mut self, event: &ClientEvent) {
        if let ClientEvent::Failed(phase, error) = event {
            self.failure = Some(format!("{phase}: {error}"));
            self.has_failed_after_mail = matches!(phase, ClientPhase::Recipient | ClientPhase::Data);
            if let ClientError::Refused(reply) = error {
                self.last_refusal = Some(classify_refusal(*phase, reply, false));
            }
        }
    }

    /// Sends the message's text and its end marker. After a local error the connection is dropped without the end marker, so that
    /// the server discards the message.
    async fn send_text(&mut self, text: &MessageText<'_>, next: Option<&Envelope>, permit: &mut SendPermit) {
        self.client.text(&text.fields, self.clock.tick());
        let mut converter = text.conversion.map(EncodingConverter::new);
        for number in 0..text.blob.chunks {
            let mut chunk = match text.beginning.as_ref().and_then(|new| new.chunk(number)) {
                Some(replacement) => Some(replacement),
                None => text.chunk(number).await,
            };
            if let (Some(octets), Some(converter)) = (&mut chunk, &mut converter) {
                let mut lines = Vec::new();
                // A conversion error is not expected here, because the same conversion succeeded when the message was signed.
                let converted = converter.feed(octets, &mut lines);
                chunk = if converted.is_ok() {
                    Some(lines.into())
                } else {
                    None
                };
            }
            let Some(chunk) = chunk else {
                // Drop the connection. A server does not deliver a message whose end marker is missing.
                return self.client.disconnected();
            };

            self.client.text(&chunk, self.clock.tick());
            // The last chunk is not flushed here, but sent together with the end marker.
            if number + 1 < text.blob.chunks {
                self.flush().await;
            }
            if self.client.has_ended() {
                return;
            }
        }

        if let Some(converter) = converter {
            let mut lines = Vec::new();
            if converter.finish(&mut lines).is_err() {
                return self.client.disconnected();
            }
            self.client.text(&lines, self.clock.tick());
        }

        // Confirm that this node is still the cluster's leader before sending the final dot. If another node has become the leader,
        // that node will send the message too.
        if !permit.confirm().await {
            return self.client.disconnected();
        }
        self.has_begun = next.is_some_and(|(mail, recipients)| self.client.follow(mail, recipients));
        self.client.end_text(self.clock.tick());
    }

    /// Sends a small message from memory to one recipient, and then ends the session.
    pub(super) async fn send_message_and_quit(
        mut self,
        envelope: &Envelope,
        text: &[u8],
    ) -> Result<(), String> {
        self.begin_transaction(envelope);
        let failure = loop {
            match self.next_event().await {
                ClientEvent::SendText => {
                    self.client.text(text, self.clock.tick());
                    self.client.end_text(self.clock.tick());
                }
                ClientEvent::Finished(results) => break results.into_iter().find_map(Result::err),
                ClientEvent::Failed(phase, error) => {
                    return Err(format!("{}: {phase}: {error}", self.server));
                }
                ClientEvent::Ready | ClientEvent::StartTls => {}
            }
        };

        let result = failure.map_or(Ok(()), |error| Err(format!("{}: {error}", self.server)));
        self.quit().await;
        result
    }

    /// Ends the session with QUIT, and waits briefly for the server's reply.
    pub(super) async fn quit(mut self) {
        self.client.quit(self.clock.tick());
        // The reply to QUIT does not matter, and neither does a timeout.
        let _ = timeout(CLOSE_TIMEOUT, self.next_event()).await;
    }

    /// Writes to and reads from the server until the SMTP client has an event.
    async fn next_event(&mut self) -> ClientEvent {
        loop {
            self.flush().await;
            if let Some(event) = self.poll() {
                return event;
            }
            if self.client.has_ended() {
                return ClientEvent::Failed(ClientPhase::Closed, ClientError::Disconnected);
            }
            self.receive(self.deadline_instant()).await;
        }
    }

    /// Takes the SMTP client's next event, if there is one. Every reply passes through here, so secret links are redacted before a
    /// reply is classified or recorded.
    fn poll(&mut self) -> Option<ClientEvent> {
        let mut event = self.client.poll()?;
        redact_secret_links(&mut event, self.has_secret_link);
        Some(event)
    }

    fn deadline_instant(&self) -> Instant {
        let limit = self.clock.instant(self.client.deadline());
        limit.unwrap_or_else(|| Instant::now() + CLOSE_TIMEOUT)
    }

    /// Writes the SMTP client's pending output to the server.
    async fn flush(&mut self) {
        let output = self.client.output();
        if output.is_empty() {
            return;
        }

        let limit = self.deadline_instant();
        let write = async {
            self.stream.write_all(&output).await?;
            self.stream.flush().await
        };
        if !matches!(timeout_at(limit, write).await, Ok(Ok(()))) {
            // The write has failed. Read once more, because the server may have sent a reply that explains why.
            self.receive(Instant::now() + CLOSE_TIMEOUT).await;
            self.client.disconnected();
        }
    }

    async fn receive(&mut self, limit: Instant) {
        match timeout_at(limit, self.stream.read(&mut *self.input)).await {
            Ok(Ok(octets @ 1..)) => {
                let input = self
                    .input
                    .get(..octets)
                    .expect_or_default("a read fills at most its buffer");
                self.client.receive(input, self.clock.tick());
            }
            Ok(_) => self.client.disconnected(),
            Err(_) => self.client.timeout(self.clock.tick().max(self.client.deadline())),
        }
    }
}

/// Classifies the error that ended a session before it was ready for mail.
fn classify_greeting_failure(
    target: &Target,
    phase: ClientPhase,
    error: &ClientError,
) -> (HostError, ReasonKind) {
    let kind = match error {
        ClientError::TlsNotOffered => return tls_error(TlsFailure::NotOffered),
        // Some servers offer STARTTLS but close the connection when TLS begins. That counts as a failed handshake.
        _ if phase == ClientPhase::StartTls => {
            return tls_error(TlsFailure::Handshake(error.to_string().into()));
        }
        ClientError::Refused(reply) if is_throttled(phase, reply) => ReasonKind::Throttled,
        // A login failure at a connected (external) account's provider bounces the message, so a temporary (4xx) refusal must not
        // count as a login failure.
        ClientError::LoginRefused(reply) if target.is_provider && reply.code < 500 => ReasonKind::Refused,
        ClientError::LoginNotOffered if target.is_provider => ReasonKind::Unsupported,
        ClientError::LoginNotOffered | ClientError::LoginRefused(_) | ClientError::LoginUnproven => {
            ReasonKind::Login
        }
        ClientError::TimedOut | ClientError::Disconnected => ReasonKind::ConnectionLost,
        _ => ReasonKind::Refused,
    };
    (HostError::Smtp(format!("{phase}: {error}").into()), kind)
}

/// Performs the TLS handshake. The returned channel bindings tie a SASL login to this connection.
async fn do_tls_handshake(
    client: &TlsClient,
    stream: Socket,
    tls: &TlsRequirement,
) -> Result<(Socket, ConnectionSecurity, Bindings), (HostError, ReasonKind)> {
    let secured = client.handshake(stream, tls).await.map_err(tls_error)?;
    let bindings = Bindings {
        exporter: secured.exporter().map(Secret::new),
        end_point: None,
    };
    let security = ConnectionSecurity {
        is_proven: tls.is_host_proven && secured.verified.is_ok(),
        shown: secured.description(tls),
        failure: secured.verified.err().filter(|_| tls.policy != TlsPolicy::None),
    };
    Ok((Box::new(secured.stream), security, bindings))
}
