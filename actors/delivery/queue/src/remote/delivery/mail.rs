//! Reads the messages of a remote delivery from the store, with their due recipients.

use std::{
    collections::VecDeque,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use config::Config;
use directory::DirectorySnapshot;
use message::{
    ReversePath,
    conversion::ConversionTarget,
    id::{MessageId, TenantId},
};
use parking_lot::Mutex;
use store::{
    blob::BlobRef,
    read::{ReadError, blob, spool},
    record::{
        spool::{
            Destination, Pause, Priority, RecipientNumber, RecipientState, Route, SpoolMessage,
            SpoolRecipient,
        },
        trail::Settlement,
    },
    store::Store,
    view::View,
};
use supervision::ActorError;

use super::{Delivery, Outcome, detours::may_use_fallback};
use crate::{
    attempt::Failure,
    forwarded::{Forwarder, find_forwarder},
    provenance::{is_reached_through_alias, original_address, read_arrival},
    remote::{message_text::ReplacedFirstChunks, routing},
    schedule::must_wait,
    secret_links::has_secret_link,
    time::QueueTime,
};

/// The maximum number of recipients in one SMTP transaction. RFC 5321 §4.5.3.1.8 asks servers to accept 100, but Amazon SES refuses
/// a message with more than 50.
const MAX_TRANSACTION_RECIPIENTS: usize = 50;

/// How much message text a delivery reads ahead in total, together with the envelopes.
const READ_AHEAD_BYTES: u64 = 32 << 10;

/// A message with the due recipients for one SMTP transaction: at most [`MAX_TRANSACTION_RECIPIENTS`], all with the same return
/// path.
pub(super) struct DueMail {
    pub(super) id: MessageId,
    pub(super) message: SpoolMessage,
    pub(super) return_path: ReversePath,
    /// The sender address by which the message's route is chosen.
    pub(super) route_sender: ReversePath,
    pub(super) may_use_fallback: bool,
    /// The local address that forwards the message, or `None` if it is not forwarded. All recipients here have the same forwarder.
    pub(super) forwarder: Option<Forwarder>,
    /// Whether any outsider can make this server send such mail, as with forwarded mail and bounces. Replies to such mail must not
    /// affect the users' own mail.
    pub(super) is_caused_by_stranger: bool,
    /// Whether the message contains a secret link, so that the replies of other servers are recorded without their text.
    pub(super) has_secret_link: bool,
    pub(super) blob: BlobRef,
    /// A cache for the first chunk of the message's text.
    pub(super) text: OnceLock<Bytes>,
    /// Set once the message has been converted to 7 bit for a server without 8BITMIME or SMTPUTF8.
    pub(super) seven_bit: OnceLock<SignedConversion>,
    /// Set once the message has been rewritten because it has lines that are too long for SMTP.
    pub(super) short_lines: OnceLock<SignedConversion>,
    /// The header fields that are sent before the stored text. They are rebuilt with each envelope, because they depend on the
    /// server.
    pub(super) fields: Mutex<Bytes>,
    /// The new beginning of a forwarded message whose From field is replaced by the forwarding address. It is rebuilt together with
    /// `fields`.
    pub(super) beginning: Mutex<Option<Arc<ReplacedFirstChunks>>>,
    pub(super) recipients: Vec<(RecipientNumber, SpoolRecipient)>,
    pub(super) has_more: bool,
}

/// Describes how a message's text is converted while it is sent, with the signatures for the converted text.
pub(super) struct SignedConversion {
    /// The MIME conversion to apply, or `None` if long lines are merely broken.
    pub(super) conversion: Option<ConversionTarget>,
    /// Our DKIM signatures of the converted text.
    pub(super) signatures: Bytes,
}

impl Delivery {
    /// Reads those of the `messages` that have due recipients in the domain, together with the domain's most recent pause.
    pub(super) async fn read_due_messages(
        &self,
        messages: Vec<MessageId>,
    ) -> Result<(VecDeque<DueMail>, Option<Pause>), ActorError> {
        let tenant = self.tenant;
        let domain = self.domain.clone();
        let time = QueueTime::of(&self.node.clock);
        let mut room = match self.pause {
            Some(_) => 0,
            None => READ_AHEAD_BYTES,
        };
        let config = Arc::clone(&self.config);
        let directory = self.directory.snapshot();

        let read = move |store: &Store| {
            let view = store.snapshot();
            let pause = spool::pause(&view, tenant, &domain);
            let destination = Destination::Remote(domain);
            let mut mails = VecDeque::with_capacity(messages.len());
            for id in messages {
                match DueMail::read(store, &view, tenant, id, &destination, time, &mut room) {
                    Ok(mail) => mails.extend(mail),
                    Err(error) => {
                        tracing::error!(target: "angarium::queue", message = %id, why = %error, "cannot read the spool");
                    }
                }
            }

            for mail in &mut mails {
                mail.fill_in_origin(&view, &config, &directory, tenant, time);
            }
            (mails, pause)
        };

        let (mails, pause) = self.node.read(read).await?;
        match pause {
            Ok(pause) => Ok((mails, pause)),
            Err(error) => {
                tracing::error!(target: "angarium::queue", why = %error, "cannot read the spool");
                Ok((VecDeque::new(), None))
            }
        }
    }
}

impl DueMail {
    pub(super) fn signed_conversion(&self) -> Option<&SignedConversion> {
        self.seven_bit.get().or(self.short_lines.get())
    }

    /// Our DKIM signatures of the text as it is sent. A message that gets a new From is signed separately.
    pub(super) fn signatures(&self) -> &Bytes {
        self.signed_conversion()
            .map_or(&self.message.signatures, |rewritten| &rewritten.signatures)
    }

    pub(super) fn conversion(&self) -> Option<ConversionTarget> {
        self.signed_conversion()?.conversion
    }

    /// Copies the message with only the recipients at these indices of `recipients`.
    pub(super) fn copy_with_recipients(&self, positions: &[usize]) -> Self {
        Self {
            message: self.message.clone(),
            return_path: self.return_path.clone(),
            route_sender: self.route_sender.clone(),
            forwarder: self.forwarder.clone(),
            blob: self.blob.clone(),
            text: self.text.clone(),
            seven_bit: OnceLock::new(),
            short_lines: OnceLock::new(),
            fields: Mutex::default(),
            beginning: Mutex::default(),
            recipients: positions
                .iter()
                .filter_map(|position| self.recipients.get(*position).cloned())
                .collect(),
            ..*self
        }
    }

    /// Gives every recipient of the message the same outcome.
    pub(super) fn same_outcome_for_all(&self, result: Result<Settlement, Failure>) -> Vec<Outcome> {
        vec![Some(result); self.recipients.len()]
    }

    /// Fills in the fields that depend on who has caused the message: the sender that chooses its route, its forwarder, and whether
    /// it may use the fallback route. Does blocking reads of the store.
    fn fill_in_origin(
        &mut self,
        view: &View,
        config: &Config,
        directory: &DirectorySnapshot,
        tenant: TenantId,
        time: QueueTime,
    ) {
        let Some((_, recipient)) = self.recipients.first() else {
            return;
        };

        self.route_sender =
            routing::read_routing_sender(view, config, directory, tenant, self.id, &self.message, recipient);
        self.forwarder = find_forwarder(view, directory, tenant, self.id, &self.message, recipient);
        self.is_caused_by_stranger = is_caused_by_stranger(view, tenant, self);
        self.may_use_fallback = config.outbound.fallback.is_some()
            && may_use_fallback(
                view,
                directory,
                tenant,
                &self.message,
                &recipient.route,
                time.system(),
            );
    }

    /// Reads a message with its due recipients for `destination`, or returns `None` if there are no such recipients. The text is
    /// read too if it fits into the remaining `room`, in bytes.
    fn read(
        store: &Store,
        view: &View,
        tenant: TenantId,
        id: MessageId,
        destination: &Destination,
        time: QueueTime,
        room: &mut u64,
    ) -> Result<Option<Self>, ReadError> {
        let Some(mut message) = spool::message(view, tenant, id)? else {
            return Ok(None);
        };
        let mut recipients = spool::recipients_of(view, tenant, id, &message)?;
        recipients.retain(|(_, recipient)| {
            matches!(recipient.state, RecipientState::Due(_))
                && recipient.route.destination() == *destination
                && !must_wait(&message, recipient, time)
        });
        let Some((_, first)) = recipients.first() else {
            return Ok(None);
        };

        let route = first.route.clone();
        let due = recipients.len();
        // Recipients of different aliases go into separate transactions. A replaced From may name the alias, which the members of
        // another alias must not learn.
        let alias = forwarding_alias(&message, first);
        recipients.retain(|(_, recipient)| {
            recipient.route == route && forwarding_alias(&message, recipient) == alias
        });
        recipients.truncate(MAX_TRANSACTION_RECIPIENTS);

        if let Route::Archive(copy) = &route {
            let fields = [copy.fields.as_bytes(), &message.screening.fields].concat();
            message.screening.fields = fields.into();
        }

        let blob = blob(view, tenant, message.blob(id))?;
        let is_ahead = blob.chunks == 1 && blob.octets <= *room;
        let mut text = None;
        if is_ahead {
            *room -= blob.octets;
            // A read error is ignored here, because the chunk is read again when the message is sent.
            text = store.blob_reader(tenant, &blob).chunk(0).ok();
        }

        Ok(Some(Self {
            id,
            return_path: routing::return_path(&message, &route),
            route_sender: ReversePath::Null,
            may_use_fallback: false,
            forwarder: None,
            is_caused_by_stranger: false,
            has_secret_link: !matches!(route, Route::Webhook(_))
                && has_secret_link(view, tenant, id, &message),
            blob,
            text: text.map_or_else(OnceLock::new, OnceLock::from),
            seven_bit: OnceLock::new(),
            short_lines: OnceLock::new(),
            fields: Mutex::default(),
            beginning: Mutex::default(),
            has_more: recipients.len() < due,
            message,
            recipients,
        }))
    }
}

/// Whether any outsider can make this server send such a message: it is forwarded mail, or this server's automatic answer to other
/// mail. Does blocking reads of the store.
fn is_caused_by_stranger(view: &View, tenant: TenantId, mail: &DueMail) -> bool {
    if mail.message.login.is_some() {
        return false;
    }
    if mail.forwarder.is_some() {
        return true;
    }

    match mail.message.priority {
        // Low priority marks reports to other domains, such as DMARC reports.
        Priority::Low => true,
        // With normal priority, the null return path marks bounces and automatic replies.
        Priority::Normal => mail.return_path == ReversePath::Null,
        // Of this server's high-priority mail, only a notice about another message counts as mail that an outsider can trigger,
        // which is queued with forwarded mail. An alert does not, because it must not wait behind forwarded mail.
        Priority::High => {
            matches!(read_arrival(view, tenant, mail.id), Ok(Some(arrival)) if arrival.made_from().is_some())
        }
    }
}

/// The alias through which mail from outside has reached a recipient. Returns `None` for submitted mail, and if the sender wrote to
/// the recipient directly.
fn forwarding_alias(message: &SpoolMessage, recipient: &SpoolRecipient) -> Option<String> {
    if message.login.is_some() || !is_reached_through_alias(recipient) {
        return None;
    }
    Some(original_address(recipient).lookup_key())
}
