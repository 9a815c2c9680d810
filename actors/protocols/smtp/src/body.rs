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
    text::{Text, forged_author, unlisted_author},
};

/// The message that is arriving.
pub(super) enum Body {
    /// It is written to the store.
    Writing(Box<Writing>),
    /// It is refused with this reply.
    Failed(SmtpReply),
}

/// A message that is written to the store.
pub(super) struct Writing {
    pub(super) writer: BlobWriter,
    /// Comes first, so that all checks see the header that mail clients will see.
    header_end: Option<HeaderEnd>,
    text: Text,
    /// For a submitted message that goes to other servers.
    pub(super) signer: Option<MessageSigner>,
    /// For a message from a client that is not trusted.
    pub(super) verifier: Option<Box<MessageVerifier>>,
    /// Finds the signals of spam in such a message.
    pub(super) examiner: Option<Box<Examiner>>,
    /// Removes forged header fields from such a message.
    cleaner: Option<HeaderCleaner>,
    /// The domain of From in a submitted message.
    pub(super) author: Option<DomainName>,
    /// Decides whether a submitted message is sent from a mask.
    pub(super) authorship: Option<Authorship>,
    /// For a post to a mailing list, and for mail from outside that is passed on.
    pub(super) post_header: Option<PostHeader>,
    /// Recorded in the history of the message.
    pub(super) verdict: Option<&'static str>,
}

/// The header section of a message, as far as it has arrived.
#[derive(Default)]
pub(super) struct PostHeader {
    pub(super) bytes: Vec<u8>,
    is_complete: bool,
}

impl PostHeader {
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

impl Writing {
    /// Returns the addresses in From and Sender of a submitted message when they are known.
    async fn write(&mut self, octets: &Bytes, hostname: &str) -> Result<Option<Claims>, Failure> {
        let repaired = self
            .header_end
            .as_mut()
            .map(|header_end| header_end.repair(octets));
        match repaired {
            Some(Cow::Owned(repaired)) => self.write_repaired(&repaired.into(), hostname).await,
            Some(Cow::Borrowed(_)) | None => self.write_repaired(octets, hostname).await,
        }
    }

    async fn write_repaired(&mut self, octets: &Bytes, hostname: &str) -> Result<Option<Claims>, Failure> {
        let (mut stored, claims) = self.text.feed(octets).map_err(Failure::Text)?;

        // The sender has signed the text as it arrives, not as it is stored.
        if let Some(verifier) = &mut self.verifier {
            verifier.feed(octets);
        }
        if let Some(examiner) = &mut self.examiner {
            examiner.feed(octets);
        }
        if let Some(cleaner) = &mut self.cleaner {
            stored = cleaner.feed(stored, false, hostname);
        }

        self.push(&stored, claims).await
    }

    async fn end(&mut self, hostname: &str) -> Result<Option<Claims>, Failure> {
        let (mut rest, claims, verdict) = self.text.end().map_err(Failure::Text)?;
        self.verdict = verdict;
        if let Some(cleaner) = &mut self.cleaner {
            rest = cleaner.feed(rest, true, hostname);
        }
        self.push(&rest, claims).await
    }

    /// Stores the next bytes, and shows them to all that need the text as it is stored.
    async fn push(&mut self, octets: &Bytes, claims: Option<Claims>) -> Result<Option<Claims>, Failure> {
        if let Some(signer) = &mut self.signer {
            signer.feed(octets);
        }
        if let Some(header) = &mut self.post_header {
            header.feed(octets);
        }
        if let Some(claims) = &claims {
            // The claims come together with the whole header.
            self.authorship = Some(Authorship::new(claims, octets));
            let author = claims.from.first();
            self.author = author.and_then(|author| author.domain().name().cloned());
        }

        self.writer.push(octets).await.map_err(Failure::Blob)?;
        Ok(claims)
    }
}

/// Why a message is refused.
enum Failure {
    /// Its content.
    Text(SmtpReply),
    /// It cannot be stored.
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
        let received = self.received(id, settings);

        let declared_size = self.mail().and_then(|mail| mail.declared_size);
        let blob = id.id().into();
        let mut writer = parts.node.store.direct_blob_writer(self.tenant(), blob);
        writer.expect(declared_size.unwrap_or(0)).map_err(refusal)?;
        writer.push(received.as_bytes()).await.map_err(refusal)?;

        let writing = Writing {
            writer,
            header_end: self.header_end(),
            text: self.text(id),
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
            post_header: (self.is_post() || (self.screener().is_some() && self.has_remote_recipient()))
                .then(PostHeader::default),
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
            .flat_map(|it| it.recipients.iter());
        recipients.flat_map(|recipient| &recipient.route)
    }

    /// Whether the message is for a mailing list.
    fn is_post(&self) -> bool {
        self.routes()
            .any(|(address, route)| self.posted_to(address, route).is_some())
    }

    /// Whether the message gets DKIM signatures: it was submitted, and is for another server or a mailing list.
    fn is_to_be_signed(&self) -> bool {
        self.state.server.settings().mode == Mode::Submission
            && self.state.provider.is_none()
            && (self.has_remote_recipient() || self.is_post())
    }

    fn has_remote_recipient(&self) -> bool {
        self.routes().any(|(_, route)| route.remote_domain().is_some())
    }

    /// What repairs the end of the header section. Nothing does in strict mode, or in a binary message.
    fn header_end(&self) -> Option<HeaderEnd> {
        let settings = self.state.server.settings();
        if settings.strict || self.mail()?.body == BodyKind::BinaryMime {
            return None;
        }

        Some(HeaderEnd::new(match settings.mode {
            Mode::Submission => Origin::Submission,
            Mode::Relay | Mode::Lmtp => Origin::Transit,
        }))
    }

    /// How the text of the message is processed.
    fn text(&self, id: MessageId) -> Text {
        let parts = &self.parts;
        let server = &self.state.server;
        let mail = self.mail();

        let mut text = Text::begin(parts.header);
        if mail.is_some_and(|mail| mail.body == BodyKind::BinaryMime) {
            text = text.with_binary_conversion();
        }

        if server.settings().mode == Mode::Submission {
            let sender = match mail.map(|mail| &mail.reverse_path) {
                Some(ReversePath::Address(address)) => Some(address.clone()),
                // The address of the account can have changed since the login.
                Some(ReversePath::Null) | None => server.login().and_then(|login| {
                    let directory = self.directory();
                    // A user of this machine needs no account.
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

    /// The trace field of RFC 5321 §4.4.
    fn received(&self, id: MessageId, settings: impl FnOnce() -> Settings) -> String {
        let server = &self.state.server;

        // A recipient must not learn of the others. RFC 5321 §7.2
        let recipients = server
            .transaction()
            .map(|transaction| transaction.recipients.as_slice());
        let recipient = match recipients {
            Some([only]) => self.address(&only.named),
            _ => None,
        };

        // The address of a user tells where they are.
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

    pub(super) async fn write(&mut self, octets: &Bytes) {
        let Some(Body::Writing(writing)) = &mut self.body else {
            return;
        };

        let written = writing.write(octets, self.parts.home.as_str()).await;
        self.check_written(written);
    }

    /// Writes what the repair of the header and the other filters still hold back.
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
        self.check_written(written);
    }

    /// Refuses the message if it could not be written, or if From or Sender belong to somebody else.
    fn check_written(&mut self, written: Result<Option<Claims>, Failure>) {
        match written {
            Ok(None) => {}
            Ok(Some(claims)) if self.may_claim(&claims) => {}
            Ok(Some(_)) if !self.is_tenant_loaded() => {
                self.fail_body(Failure::Text(super::loading::still_loading()));
            }
            Ok(Some(claims)) => {
                let access = self.access();
                let mut authors = claims.from.iter().chain(&claims.sender);
                let (reason, reply) = if authors.all(|author| access.may_send(author)) {
                    ("From or Sender is not the account's", forged_author())
                } else {
                    (
                        "From or Sender is outside the credential's restriction",
                        unlisted_author(),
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
                self.fail_body(Failure::Text(reply));
            }
            Err(why) => self.fail_body(why),
        }
    }

    /// Whether From and Sender are addresses of the account.
    fn may_claim(&self, claims: &Claims) -> bool {
        let mut authors = claims.from.iter().chain(&claims.sender);
        authors.all(|author| self.may_send_as(&ReversePath::Address(author.clone())))
    }

    fn fail_body(&mut self, why: Failure) {
        let reply = match why {
            Failure::Text(reply) => reply,
            Failure::Blob(why) => {
                tracing::warn!(target: "angarium::smtp", connection = %self.connection.id, %why, "a body cannot be written");
                refusal(why)
            }
        };
        self.body = Some(Body::Failed(reply));
    }
}

pub(super) fn refusal(why: BlobError) -> SmtpReply {
    match why {
        BlobError::Overloaded => table::OVERLOADED,
        BlobError::Full => table::STORE_FULL,
        _ => table::LOCAL_ERROR,
    }
}
