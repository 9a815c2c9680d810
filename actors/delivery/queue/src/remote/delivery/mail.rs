//! Reads the messages of a delivery from the spool.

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
    forwarded::{Forwarder, forwarder},
    provenance::{original_address, read_arrival},
    remote::{message_text::NewBeginning, routing},
    schedule::must_wait,
    secret_links::has_secret_link,
    time::QueueTime,
};

/// Recipients of one transaction. RFC 5321 §4.5.3.1.8 asks servers to take 100, but Amazon SES refuses a message with more than 50.
const MAX_TRANSACTION_RECIPIENTS: usize = 50;

/// Octets of text that are read ahead for a delivery.
const READ_AHEAD_BYTES: u64 = 32 << 10;

/// A message with due recipients, at most [`MAX_TRANSACTION_RECIPIENTS`], all with the same return path.
pub(super) struct DueMail {
    pub(super) id: MessageId,
    pub(super) message: SpoolMessage,
    pub(super) return_path: ReversePath,
    /// The sender whose route it takes.
    pub(super) route_sender: ReversePath,
    pub(super) may_use_fallback: bool,
    /// `None` unless it is forwarded mail. All its recipients have the same.
    pub(super) forwarder: Option<Forwarder>,
    /// Whether anybody can have this server send it. Then no answer to it may affect the mail of users.
    pub(super) is_caused_by_stranger: bool,
    /// Whether the replies of other servers are recorded without their text.
    pub(super) has_secret_link: bool,
    pub(super) blob: BlobRef,
    /// The first chunk of the text, once it was read.
    pub(super) text: OnceLock<Bytes>,
    /// The message in 7 bit, if a server has needed it so.
    pub(super) seven_bit: OnceLock<Rewritten>,
    /// The message in short lines, if it has long ones.
    pub(super) short_lines: OnceLock<Rewritten>,
    /// The header fields that are sent before the data. They are made with each envelope, because they depend on the server.
    pub(super) fields: Mutex<Bytes>,
    /// The header with a new From, if the message needs one. It is made with `fields`.
    pub(super) beginning: Mutex<Option<Arc<NewBeginning>>>,
    pub(super) recipients: Vec<(RecipientNumber, SpoolRecipient)>,
    pub(super) has_more: bool,
}

/// A message whose text changes while it is sent.
pub(super) struct Rewritten {
    /// `None` if its long lines are only broken.
    pub(super) conversion: Option<ConversionTarget>,
    /// Ours, of the new text.
    pub(super) signatures: Bytes,
}

impl Delivery {
    /// The messages that are due, with the last pause of the domain.
    pub(super) async fn read(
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
                mail.classify(&view, &config, &directory, tenant, time);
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
    pub(super) fn rewritten(&self) -> Option<&Rewritten> {
        self.seven_bit.get().or(self.short_lines.get())
    }

    /// Our signatures of the text as it is sent, unless it gets a new From.
    pub(super) fn signatures(&self) -> &Bytes {
        self.rewritten()
            .map_or(&self.message.signatures, |rewritten| &rewritten.signatures)
    }

    pub(super) fn conversion(&self) -> Option<ConversionTarget> {
        self.rewritten()?.conversion
    }

    /// The same message for some of its recipients, by their positions.
    pub(super) fn only_for(&self, positions: &[usize]) -> Self {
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

    /// The same outcome for each recipient.
    pub(super) fn for_all(&self, result: Result<Settlement, Failure>) -> Vec<Outcome> {
        vec![Some(result); self.recipients.len()]
    }

    /// Fills in the fields that depend on who has caused the message: the sender that chooses its route, its forwarder, and whether
    /// it may use the fallback route. Does blocking reads of the store.
    fn classify(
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
            routing::read_sender(view, config, directory, tenant, self.id, &self.message, recipient);
        self.forwarder = forwarder(view, directory, tenant, self.id, &self.message, recipient);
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

    /// Reads a message; `None` if nothing of it is due for the destination.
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
        // From may come to name the alias, which the members of another alias must not learn.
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
            // If it fails, it is tried again when the message is sent.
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

/// Whether a message is forwarded, or is this server's answer to other mail. Blocks.
fn is_caused_by_stranger(view: &View, tenant: TenantId, mail: &DueMail) -> bool {
    if mail.message.login.is_some() {
        return false;
    }
    if mail.forwarder.is_some() {
        return true;
    }

    match mail.message.priority {
        // Reports to other domains, such as those of DMARC.
        Priority::Low => true,
        // Bounces and automatic replies.
        Priority::Normal => mail.return_path == ReversePath::Null,
        // A notice about a message, unlike an alert, which must not wait behind forwarded mail.
        Priority::High => {
            matches!(read_arrival(view, tenant, mail.id), Ok(Some(arrival)) if arrival.made_from().is_some())
        }
    }
}

/// The address that has led mail without a login to a recipient, unless the sender has named the recipient itself.
fn forwarding_alias(message: &SpoolMessage, recipient: &SpoolRecipient) -> Option<String> {
    if message.login.is_some() {
        return None;
    }
    Some(original_address(recipient).lookup_key()).filter(|named| *named != recipient.address.lookup_key())
}
