//! DATA and BDAT: writes the text of a message to the store as it arrives, after a Received field.

use std::borrow::Cow;

use bytes::Bytes;
use config::Config;
use dkim::{MessageSigner, MessageVerifier};
use message::{
    BodyKind, DomainName, EmailAddress, MessageId, ReversePath,
    field::append_header,
    header_end::{HeaderEnd, Origin},
    received::Received,
    submission::{Claims, Supplement},
};
use sender_checks::HeaderCleaner;
use smtp::{Mode, SmtpReply, reply::table};
use spam_signals::Examiner;
use store::{
    blob::{BlobError, BlobWriter},
    record::spool::Route,
};
use supervision::Settings;
use telemetry::SECURITY_SENDERS_FORGED;

use super::{
    SmtpSession,
    masks::Authorship,
    replies::{blob_error_reply, directory_loading_reply},
    text::{TextFilter, forged_author_reply, unlisted_author_reply},
};

/// The state of the message whose text is arriving.
pub(super) enum Body {
    /// The text is being written to the store.
    Writing(Box<IncomingMessage>),
    /// The message will be refused with this reply, and the rest of its text is discarded.
    Failed(SmtpReply),
}

/// A message that is being written to the store, with the filters and checks that see its text on the way.
pub(super) struct IncomingMessage {
    pub(super) writer: BlobWriter,
    /// Repairs an irregular end of the header section. It runs first, so that all checks see the header that mail clients will
    /// see.
    header_end: Option<HeaderEnd>,
    text: TextFilter,
    /// Hashes the text for DKIM signing. Set for a submitted message that goes to another server or to a mailing list.
    pub(super) signer: Option<MessageSigner>,
    /// Verifies the DKIM signatures of a message from an untrusted client.
    pub(super) verifier: Option<Box<MessageVerifier>>,
    /// Applies the built-in spam scoring rules to a message of an untrusted client.
    pub(super) examiner: Option<Box<Examiner>>,
    /// Removes forged header fields from a message of an untrusted client.
    cleaner: Option<HeaderCleaner>,
    /// The domain of From in a submitted message.
    pub(super) author: Option<DomainName>,
    /// The authors of a submitted message, which decide whether it is sent from a masked address (an alias that hides the real
    /// one).
    pub(super) authorship: Option<Authorship>,
    /// A copy of the header section. It is kept only for a post to a mailing list, and for mail from an untrusted client that is
    /// forwarded to another server.
    pub(super) collected_header: Option<CollectedHeader>,
    /// A note for the delivery history, such as that the message was converted from BINARYMIME.
    pub(super) verdict: Option<&'static str>,
}

/// The header section of a message, as far as it has arrived.
#[derive(Default)]
pub(super) struct CollectedHeader {
    pub(super) bytes: Vec<u8>,
    is_complete: bool,
}

impl CollectedHeader {
    fn feed(&mut self, bytes: &[u8]) {
        if self.is_complete {
            return;
        }
        if let Some(end) = append_header(&mut self.bytes, bytes) {
            self.bytes.truncate(end);
            self.is_complete = true;
        }
    }
}

impl IncomingMessage {
    /// Filters and stores the next bytes of the message text that the client has sent. For a submitted message, the call that
    /// completes the header returns the addresses in From and Sender.
    async fn write(&mut self, bytes: &Bytes, hostname: &str) -> Result<Option<Claims>, WriteFailure> {
        let repaired = self
            .header_end
            .as_mut()
            .map(|header_end| header_end.repair(bytes));
        match repaired {
            Some(Cow::Owned(repaired)) => {
                self.filter_and_store_repaired_bytes(&repaired.into(), hostname)
                    .await
            }
            Some(Cow::Borrowed(_)) | None => self.filter_and_store_repaired_bytes(bytes, hostname).await,
        }
    }

    async fn filter_and_store_repaired_bytes(
        &mut self,
        bytes: &Bytes,
        hostname: &str,
    ) -> Result<Option<Claims>, WriteFailure> {
        let (mut stored, claims) = self.text.feed(bytes).map_err(WriteFailure::Text)?;

        // Verify DKIM on the bytes as they arrive, because the sender has signed those and not the filtered bytes that are
        // stored.
        if let Some(verifier) = &mut self.verifier {
            verifier.feed(bytes);
        }
        if let Some(examiner) = &mut self.examiner {
            examiner.feed(bytes);
        }
        if let Some(cleaner) = &mut self.cleaner {
            stored = cleaner.feed(stored, false, hostname);
        }

        self.store_filtered_bytes(&stored, claims).await
    }

    async fn end(&mut self, hostname: &str) -> Result<Option<Claims>, WriteFailure> {
        let (mut rest, claims, verdict) = self.text.end().map_err(WriteFailure::Text)?;
        self.verdict = verdict;
        if let Some(cleaner) = &mut self.cleaner {
            rest = cleaner.feed(rest, true, hostname);
        }
        self.store_filtered_bytes(&rest, claims).await
    }

    /// Stores filtered bytes, and passes them to the DKIM signer and to the copy of the header, which need the text as it is
    /// stored.
    async fn store_filtered_bytes(
        &mut self,
        bytes: &Bytes,
        claims: Option<Claims>,
    ) -> Result<Option<Claims>, WriteFailure> {
        if let Some(signer) = &mut self.signer {
            signer.feed(bytes);
        }
        if let Some(header) = &mut self.collected_header {
            header.feed(bytes);
        }
        if let Some(claims) = &claims {
            // `claims` (the addresses in From and Sender) is set only in the one call in which `bytes` holds the whole header
            // section.
            self.authorship = Some(Authorship::new(claims, bytes));
            let author = claims.from.first();
            self.author = author.and_then(|author| author.domain().name().cloned());
        }

        self.writer.push(bytes).await.map_err(WriteFailure::Blob)?;
        Ok(claims)
    }
}

/// Why an incoming message is refused while its text is being stored.
enum WriteFailure {
    /// The content of the message is unacceptable, for the reason in this reply.
    Text(SmtpReply),
    /// The text could not be written to the store.
    Blob(BlobError),
}

impl SmtpSession {
    /// Begins to store a message, with its Received field. Returns the id of the message.
    pub(super) async fn begin_body(
        &mut self,
        settings: impl FnOnce() -> Settings,
    ) -> Result<MessageId, SmtpReply> {
        if self.state.is_sender_probe {
            return Err(table::ONLY_BOUNCES);
        }

        let parts = &self.parts;
        let id: MessageId = parts.node.ids.id();
        let received = self.compose_received_field(id, settings);

        let declared_size = self.mail().and_then(|mail| mail.declared_size);
        let blob = id.id().into();
        let mut writer = parts.node.store.direct_blob_writer(self.tenant(), blob);
        writer
            .expect(declared_size.unwrap_or(0))
            .map_err(blob_error_reply)?;
        writer.push(received.as_bytes()).await.map_err(blob_error_reply)?;

        let writing = IncomingMessage {
            writer,
            header_end: self.new_header_repair(),
            text: self.new_text_filter(id),
            signer: self.is_to_be_signed().then(MessageSigner::new),
            verifier: self
                .screener()
                .and_then(|screener| screener.verifier())
                .map(Box::new),
            examiner: self
                .screener()
                .and_then(|screener| screener.examiner())
                .map(Box::new),
            cleaner: self.screener().map(|_| HeaderCleaner::default()),
            author: None,
            authorship: None,
            collected_header: (self.is_list_post()
                || (self.screener().is_some() && self.has_remote_recipient()))
            .then(CollectedHeader::default),
            verdict: None,
        };
        self.body = Some(Body::Writing(Box::new(writing)));
        Ok(id)
    }

    /// The recipients of the transaction after the expansion of aliases.
    fn routes(&self) -> impl Iterator<Item = &(EmailAddress, Route)> {
        let recipients = self
            .state
            .server
            .transaction()
            .into_iter()
            .flat_map(|transaction| transaction.recipients.iter());
        recipients.flat_map(|recipient| &recipient.route)
    }

    /// Whether the message is for a mailing list.
    fn is_list_post(&self) -> bool {
        self.routes()
            .any(|(address, route)| self.find_addressed_list(address, route).is_some())
    }

    /// Whether the message gets DKIM signatures: it was submitted, and is for another server or a mailing list.
    fn is_to_be_signed(&self) -> bool {
        self.state.server.settings().mode == Mode::Submission
            && self.state.provider.is_none()
            && (self.has_remote_recipient() || self.is_list_post())
    }

    fn has_remote_recipient(&self) -> bool {
        self.routes().any(|(_, route)| route.remote_domain().is_some())
    }

    /// Creates the filter that repairs an irregular end of the header section. Strict mode and binary messages have no such
    /// repair.
    fn new_header_repair(&self) -> Option<HeaderEnd> {
        let settings = self.state.server.settings();
        if settings.strict || self.mail()?.body == BodyKind::BinaryMime {
            return None;
        }

        Some(HeaderEnd::new(match settings.mode {
            Mode::Submission => Origin::Submission,
            Mode::Relay | Mode::Lmtp => Origin::Transit,
        }))
    }

    /// Creates the filter that limits the header, converts a binary message, and completes the header of a submitted message.
    fn new_text_filter(&self, id: MessageId) -> TextFilter {
        let parts = &self.parts;
        let server = &self.state.server;
        let mail = self.mail();

        let mut text = TextFilter::begin(parts.header);
        if mail.is_some_and(|mail| mail.body == BodyKind::BinaryMime) {
            text = text.with_binary_conversion();
        }

        if server.settings().mode == Mode::Submission {
            let sender = match mail.map(|mail| &mail.reverse_path) {
                Some(ReversePath::Address(address)) => Some(address.clone()),
                // Look up the account's current address, which may have changed since the login.
                Some(ReversePath::Null) | None => server.login().and_then(|login| {
                    let directory = self.directory();
                    // A local Unix user may have no account. The login name then serves as the address.
                    let of_user = || EmailAddress::parse_utf8(&parts.local_user.as_ref()?.name).ok();
                    directory.address(login.account).cloned().or_else(of_user)
                }),
            };

            text = text.with_missing_fields(Supplement {
                date: parts.node.clock.timestamp(),
                id,
                host: parts.home.clone(),
                sender,
            });
        }
        text
    }

    /// Composes the Received header field for this message. RFC 5321 §4.4
    fn compose_received_field(&self, id: MessageId, settings: impl FnOnce() -> Settings) -> String {
        let server = &self.state.server;

        // The Received field names a recipient only if there is just one, so that blind copies stay hidden. RFC 5321 §7.2
        let recipients = server
            .transaction()
            .map(|transaction| transaction.recipients.as_slice());
        let recipient = match recipients {
            Some([only]) => self.effective_recipient_address(&only.named),
            _ => None,
        };

        // On submission, the client's IP address is left out unless `smtp.reveal_clients` is set, because it shows where the user
        // is.
        let names_client = server.settings().mode != Mode::Submission
            || settings().shared_of::<Config>().smtp.reveal_clients;

        let tls = self.connection.tls();
        Received {
            helo: self.helo().as_bytes(),
            peer: names_client.then_some(self.state.peer.ip()),
            by: self.parts.home.as_str(),
            with: &server.protocol(),
            tls: tls.map(|tls| (tls.version, &*tls.cipher)),
            id,
            recipient: recipient.as_ref(),
            at: self.parts.node.clock.timestamp(),
        }
        .compose()
    }

    pub(super) async fn write(&mut self, bytes: &Bytes) {
        let Some(Body::Writing(writing)) = &mut self.body else {
            return;
        };

        let written = writing.write(bytes, self.parts.home.as_str()).await;
        self.refuse_if_failed_or_forged(written);
    }

    /// Flushes the header repair and the other filters at the end of the text, and stores the bytes that they held back.
    pub(super) async fn end_text(&mut self) {
        if let Some(Body::Writing(writing)) = &mut self.body
            && let Some(mut header_end) = writing.header_end.take()
        {
            let rest = header_end.finish();
            if !rest.is_empty() {
                self.write(&rest.into()).await;
            }
        }

        let Some(Body::Writing(writing)) = &mut self.body else {
            return;
        };
        let written = writing.end(self.parts.home.as_str()).await;
        self.refuse_if_failed_or_forged(written);
    }

    /// Refuses the message if it could not be written, or if From or Sender belong to somebody else.
    fn refuse_if_failed_or_forged(&mut self, written: Result<Option<Claims>, WriteFailure>) {
        match written {
            Ok(None) => {}
            Ok(Some(claims)) if self.may_use_author_addresses(&claims) => {}
            Ok(Some(_)) if !self.is_tenant_loaded() => {
                self.fail_body(WriteFailure::Text(directory_loading_reply()));
            }
            Ok(Some(claims)) => self.refuse_forged_author(&claims),
            Err(error) => self.fail_body(error),
        }
    }

    /// Refuses a message whose From or Sender the client may not use, and logs this as a security event.
    fn refuse_forged_author(&mut self, claims: &Claims) {
        let access = self.credential_access();
        let mut authors = claims.from.iter().chain(&claims.sender);
        let (reason, reply) = if authors.all(|author| access.may_send(author)) {
            ("From or Sender is not the account's", forged_author_reply())
        } else {
            (
                "From or Sender is outside the credential's restriction",
                unlisted_author_reply(),
            )
        };

        let login = self.login();
        tracing::warn!(
            target: "angarium::security",
            peer = %self.state.peer,
            account = login.map(|login| &*login.name),
            mechanism = login.map(|login| login.mechanism),
            reason,
            "a message was refused",
        );
        SECURITY_SENDERS_FORGED.count(1);
        self.fail_body(WriteFailure::Text(reply));
    }

    /// Whether the client may use every address in From and Sender.
    fn may_use_author_addresses(&self, claims: &Claims) -> bool {
        let mut authors = claims.from.iter().chain(&claims.sender);
        authors.all(|author| self.may_send_as(&ReversePath::Address(author.clone())))
    }

    fn fail_body(&mut self, error: WriteFailure) {
        let reply = match error {
            WriteFailure::Text(reply) => reply,
            WriteFailure::Blob(error) => {
                tracing::warn!(target: "angarium::smtp", connection = %self.connection.id, why = %error, "a body cannot be written");
                blob_error_reply(error)
            }
        };
        self.body = Some(Body::Failed(reply));
    }
}
