//! What follows a failed attempt: another one, a notice of the delay, or a bounce. Also reports of success, if the sender wants
//! them. RFC 3461, RFC 3464
//!
//! The report to the sender is accepted into the spool by the command that settles the recipient: both happen, or neither. It has
//! `<>` as return path, so that none follows if it cannot be delivered itself.
//!
//! Forwarded mail that fails is [kept](keeping), and its recipient gets a [`notice`]. Mail for root that fails is held, and its
//! report goes to the operators: the one to its sender would take the way that has just failed.
//!
//! If an address leads to several others, its report of success says `expanded`: the sender must not learn who reads
//! it.

mod keeping;
mod notice;
mod privacy;

use std::sync::Arc;

use bytes::Bytes;
use config::Config;
use directory::{
    Directory, Resolution, Routes,
    dkim_keys::DomainKeys,
    provider_senders::leads_to_provider,
    suppressions::{is_for_good, suppress},
};
use dkim::MessageSigner;
use message::{
    address::{Domain, EmailAddress, LocalPart, ReversePath},
    dsn::{DeliveryAction, DeliveryReport, EnhancedCode, RecipientReport},
    envelope::{BodyKind, Notify, RecipientOptions, Return},
    fetched::FetchedMark,
    id::{MessageId, TenantId},
    time::Timestamp,
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    blob::SealedBlob,
    command::{Accept, Addressee, Settle, Spooled},
    read::spool::SpoolView,
    record::{
        marks::{Mark, Relation, ReportMark},
        reason::{Reason, ReasonKind},
        spool::{MAX_FACT_OCTETS, Route, SpoolMessage, SpoolRecipient},
        trail::Settlement,
    },
};

use self::keeping::Keeping;
use crate::{
    attempt::{Cause, DueRecipient, Failure, shortened},
    schedule::retry_wait,
    scheduled::is_former_address,
    time::QueueTime,
};

/// The longest message that a bounce returns whole, if its sender wants that. A report fits into one chunk of the store.
const MAX_WHOLE_OCTETS: u64 = 32 << 10;

/// Room that a recorded reason leaves for what is added to it.
const ADDED_OCTETS: usize = 200;

/// The status in a report of success.
const SUCCESS: EnhancedCode = EnhancedCode::new(2, 0, 0);

/// Makes the commands that settle attempts, with the delivery status notifications (DSN) for the senders.
#[derive(Clone, Copy)]
pub(crate) struct Settler<'r> {
    /// Store, clock, ids and threads.
    pub(crate) node: &'r Node,
    /// Finds the sender.
    pub(crate) directory: &'r Directory,
    /// The current settings.
    pub(crate) config: &'r Config,
    /// The tenant of the messages.
    pub(crate) tenant: TenantId,
    /// The path of the delivering actor.
    pub(crate) actor: &'r str,
}

/// Why a sender gets no report.
enum NoReport {
    /// Nobody expects one, or it would reach nobody.
    Pointless(&'static str),
    /// The message came from outside, and neither SPF nor DKIM has proven its sender: it may be somebody who never wrote it.
    Unverified,
    /// A temporary error.
    NotNow(String),
}

/// Who gets a report.
struct Reader<'a> {
    address: &'a EmailAddress,
    tenant: TenantId,
    routes: Routes,
    role: ReaderRole,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReaderRole {
    /// Gets what it has asked for, and does not learn where an alias leads.
    Sender,
    /// Gets the address that has failed and, if it fits, the whole message.
    Operator,
}

const UNVERIFIED: &str = "the message came from outside, and its sender was not verified";

const NOT_WANTED: NoReport = NoReport::Pointless("the sender wants none");

impl From<Problem> for NoReport {
    fn from(why: Problem) -> Self {
        Self::NotNow(why.message)
    }
}

impl Settler<'_> {
    /// The command that ends an attempt without a report.
    pub(crate) fn settle(&self, recipient: DueRecipient, attempt: u32, settlement: Settlement) -> Settle {
        Settle {
            tenant: self.tenant,
            message: recipient.message,
            recipient: recipient.number,
            attempt,
            settlement,
            route: None,
            actor: self.actor.to_owned(),
            accept: None,
        }
    }

    /// The command that ends a failed attempt, with the report to the sender if there must be one.
    ///
    /// A message that cannot be delivered is held for an administrator if its sender cannot be told.
    pub(crate) async fn failed(&self, recipient: DueRecipient, attempt: u32, failure: &Failure) -> Settle {
        // Boxed, so that it does not enlarge the future of each successful delivery.
        let (mut settlement, accept) = Box::pin(self.conclude(recipient, attempt, failure)).await;
        if let Some(report) = &accept
            && let Settlement::Deferred { why, .. } | Settlement::Bounced { why } | Settlement::Held { why } =
                &mut settlement
        {
            why.text += &ReportMark::new(report.spooled.message).to_string();
        }
        Settle {
            accept,
            ..self.settle(recipient, attempt, settlement)
        }
    }

    /// The same for a message that a mailing list refuses. It is not held if its sender cannot be told: no administrator wants it,
    /// unless it is for root.
    pub(crate) async fn refused(&self, recipient: DueRecipient, attempt: u32, failure: &Failure) -> Settle {
        let mut settle = self.failed(recipient, attempt, failure).await;
        let view = Box::pin(recipient.read(self.node, self.tenant)).await;
        if view.is_ok_and(|view| view.is_some_and(|view| self.is_kept_for_root(&view, failure))) {
            return settle;
        }

        if let Settlement::Held { why } = settle.settlement {
            settle.settlement = Settlement::Bounced { why };
        }
        settle
    }

    /// Whether a message is mail for root, and no administrator has given it up.
    fn is_kept_for_root(&self, view: &SpoolView, failure: &Failure) -> bool {
        let named = original_address(&view.recipient);
        let directory = self.directory.snapshot();

        failure.kind != ReasonKind::Operator
            && !matches!(view.recipient.route, Route::Webhook(_))
            && directory.is_mail_for_root(&view.message.reverse_path, &named, &view.recipient.address)
    }

    async fn conclude(
        &self,
        recipient: DueRecipient,
        attempt: u32,
        failure: &Failure,
    ) -> (Settlement, Option<Accept>) {
        let outbound = &self.config.outbound;
        let time = QueueTime::of(&self.node.clock);
        let next_due = time.system() + retry_wait(self.config, attempt);
        let mut text = failure.cause.to_string();
        text.truncate(text.floor_char_boundary(MAX_FACT_OCTETS - ADDED_OCTETS));
        let mut why = Reason::new(failure.kind, text);
        let deferred = |why| (Settlement::Deferred { next_due, why }, None);

        let Ok(Some(view)) = recipient.read(self.node, self.tenant).await else {
            // The recipient is done or cannot be read, so the store will reject this.
            return deferred(why);
        };
        if matches!(view.recipient.route, Route::Archive(_)) {
            return deferred(why.and("a copy for the archive is never given up"));
        }
        if failure.status.class != 5 && FetchedMark::of_fields(&view.message.screening.fields).is_some() {
            return deferred(why.and("mail from a connected account is never given up"));
        }
        // Its bounce would go to root, too.
        if failure.status.class != 5 && self.directory.snapshot().is_root_address(&view.recipient.address) {
            return deferred(why.and("mail for root is never given up"));
        }
        let tried_for = time.tried_for(&view.message, &view.recipient, self.config);
        let action = if failure.status.class == 5 {
            DeliveryAction::Failed
        } else if tried_for >= outbound.expire {
            why = why.and(format_args!("tried for {:?} (outbound.expire)", outbound.expire));
            DeliveryAction::Failed
        } else if tried_for >= outbound.warn_after && awaits_notice(&view.message, &view.recipient) {
            DeliveryAction::Delayed(time.expiry(&view.message, &view.recipient, self.config))
        } else {
            return deferred(why);
        };
        // A server that one user has chosen must not suppress an address for the whole tenant.
        let is_trusted = !leads_to_provider(&view.recipient.route);
        if is_trusted && is_for_good(failure.status) && matches!(failure.cause, Cause::Reply { .. }) {
            suppress(self.node, self.tenant, &view.recipient.address, why.clone()).await;
        }

        if matches!(action, DeliveryAction::Failed) {
            match self.keep(recipient.message, &view, failure).await {
                Ok(Keeping::No) if self.is_kept_for_root(&view, failure) => {
                    return self.hold_for_root(recipient.message, &view, failure, why).await;
                }
                Ok(Keeping::No) => {}
                Ok(Keeping::InAccount) => {
                    let why = why.and("the account that has forwarded it has a copy, or one is queued");
                    return (Settlement::Bounced { why }, None);
                }
                Ok(Keeping::Held) => {
                    return self.hold_forwarded(recipient.message, &view, failure, why).await;
                }
                Err(error) => {
                    let text = shortened(format!("{why}; cannot keep it: {}", error.message));
                    return deferred(Reason::new(why.kind, text));
                }
            }
        }

        let report = self.report(recipient.message, &view, action, Some(failure)).await;
        match (action, report) {
            (DeliveryAction::Delayed(_), report) => (Settlement::Deferred { next_due, why }, report.ok()),
            (_, Ok(report)) => (Settlement::Bounced { why }, Some(report)),
            (_, Err(NoReport::Pointless(reason))) => {
                let why = why.and(format_args!("no report: {reason}"));
                (Settlement::Bounced { why }, None)
            }
            (_, Err(NoReport::Unverified)) => {
                let why = why.and(format_args!("no report: {UNVERIFIED}"));
                (Settlement::Held { why }, None)
            }
            (_, Err(NoReport::NotNow(reason))) => {
                deferred(why.and(format_args!("cannot report it: {reason}")))
            }
        }
    }

    /// Holds mail for root that has failed, and tells the operators if that is possible.
    async fn hold_for_root(
        &self,
        message: MessageId,
        view: &SpoolView,
        failure: &Failure,
        why: Reason,
    ) -> (Settlement, Option<Accept>) {
        let why = why.and("mail for root is kept");
        let Some((address, tenant, routes)) = self.directory.snapshot().operators_behind_root() else {
            let why = why.and("there is no operator to tell");
            return (Settlement::Held { why }, None);
        };

        let operators = Reader {
            address: &address,
            tenant,
            routes,
            role: ReaderRole::Operator,
        };
        let report = self.report_to(operators, message, view, DeliveryAction::Failed, Some(failure));
        match report.await {
            Ok(report) => (Settlement::Held { why }, Some(report)),
            Err(missing) => hold_without_report(&why, missing),
        }
    }

    /// Holds forwarded mail that has failed. Its sender is told if that is possible, but not again after a release.
    async fn hold_forwarded(
        &self,
        message: MessageId,
        view: &SpoolView,
        failure: &Failure,
        why: Reason,
    ) -> (Settlement, Option<Accept>) {
        let why = why.and("forwarded mail is kept");
        if view.recipient.warned {
            return (Settlement::Held { why }, None);
        }

        let report = self.report(message, view, DeliveryAction::Failed, Some(failure));
        match report.await {
            Ok(report) => (Settlement::Held { why }, Some(report)),
            Err(missing) => hold_without_report(&why, missing),
        }
    }

    /// The report that a message has reached a recipient, whose sender wants one. It is accepted with the recipient's state.
    pub(crate) async fn success(&self, recipient: DueRecipient, action: DeliveryAction) -> Option<Accept> {
        let report = Box::pin(async {
            let view = recipient.read(self.node, self.tenant).await?;
            let view = view.ok_or(NoReport::Pointless("the recipient is done"))?;
            let action = match self.directory.resolve(&original_address(&view.recipient)) {
                Resolution::Local(_, routes) if routes.len() > 1 => DeliveryAction::Expanded,
                _ => action,
            };
            self.report(recipient.message, &view, action, None).await
        });
        let report = report.await;
        if let Err(NoReport::NotNow(why)) = &report {
            tracing::warn!(target: "angarium::queue", message = %recipient.message, why, "cannot report a delivery to the sender");
        }
        report.ok()
    }

    /// A message to the sender, to be accepted with the recipient's state.
    async fn report(
        &self,
        message: MessageId,
        view: &SpoolView,
        action: DeliveryAction,
        failure: Option<&Failure>,
    ) -> Result<Accept, NoReport> {
        let original = &view.message;
        let mut sender = self.report_address(view, action)?;
        let accounts = self.directory.snapshot();
        // The address of a connected account is unproven, and its mailbox may be just what cannot be reached.
        if leads_to_provider(&view.recipient.route)
            && let Some(account) = original.login
        {
            sender = accounts
                .address(account)
                .ok_or(NoReport::Pointless("the sender's account was deleted"))?;
        }
        // The address that an account had before a rename is dead, or has another holder.
        if let Some(account) = original.login
            && !accounts.may_send_as(account, sender)
            && let Some(present) = accounts.address(account)
        {
            let (tenant, address) = (self.tenant, sender.clone());
            let is_former = self
                .node
                .try_read(move |store| is_former_address(&store.snapshot(), tenant, account, &address));
            if is_former.await? {
                sender = present;
            }
        }

        let looked_up = self.directory.look_up_address(sender).await;
        looked_up.map_err(|error| NoReport::NotNow(error.message))?;
        let root = self
            .directory
            .snapshot()
            .root_instead_of_sender(sender, original.login);
        let (tenant, routes) = self.find(root.as_ref().unwrap_or(sender))?;

        let reader = Reader {
            address: sender,
            tenant,
            routes,
            role: ReaderRole::Sender,
        };
        self.report_to(reader, message, view, action, failure).await
    }

    /// Writes a report, to be accepted with the recipient's state.
    async fn report_to(
        &self,
        reader: Reader<'_>,
        message: MessageId,
        view: &SpoolView,
        action: DeliveryAction,
        failure: Option<&Failure>,
    ) -> Result<Accept, NoReport> {
        let Reader {
            address: to,
            tenant,
            routes,
            role,
        } = reader;
        let original = &view.message;
        let now = self.node.clock.timestamp();

        let mut named = original_address(&view.recipient);
        let mut mail_options = original.options.clone();
        let mut recipient_options = view.recipient.options.clone();
        if role == ReaderRole::Operator {
            named.clone_from(&view.recipient.address);
            mail_options.ret = Some(Return::Full);
            recipient_options.notify = None;
        }

        let ours = if original.login.is_some() { to } else { &named };
        let (domain, keys) = match routes.iter().any(|(_, route)| route.remote_domain().is_some()) {
            true => self.signer(ours).await?,
            false => (to.domain().clone(), None),
        };
        let from = EmailAddress::new(LocalPart::postmaster(), domain)
            .or(Err(NoReport::Pointless("the domain of the sender is too long")))?;
        let mut cause = failure.map(|failure| failure.cause.clone());
        let mut returned = self.beginning(message, view).await;
        // The copy that returns to an account after a failed redirect still has the fields that name the redirect's target.
        if matches!(view.recipient.route, Route::Local(_)) {
            returned = privacy::without_redirects(&returned);
        }
        if named != view.recipient.address {
            cause = cause.and_then(|cause| privacy::cause(cause, &view.recipient.address, &named));
            returned = privacy::returned(&returned, &view.recipient.address);
        }

        let id: MessageId = self.node.ids.id();
        let report = DeliveryReport {
            id,
            at: now,
            host: &self.config.server.hostname,
            from: &from,
            to,
            accepted: original.arrived,
            options: &mail_options,
            recipients: &[RecipientReport {
                address: &named,
                options: &recipient_options,
                action,
                status: failure.map_or(SUCCESS, |failure| failure.status),
                diagnosis: cause.as_ref().and_then(Cause::diagnosis),
                tried: Some(now),
            }],
            original: &returned,
            // RFC 8689 §5 advises against returning more of a message with REQUIRETLS than its header.
            is_whole: view.blob.octets <= MAX_WHOLE_OCTETS && !original.options.require_tls,
        };
        let text = report.compose().ok_or(NOT_WANTED)?;
        let (mut spooled, sealed) =
            write_report(self.node, tenant, id, &text, keys.as_deref(), to, routes).await?;
        spooled
            .arrival
            .add_mark(Mark::MadeFrom(Relation::Report, message));
        if original.login.is_none() && role == ReaderRole::Sender {
            spooled.arrival.add_mark(Mark::SentFor(&named));
        }
        spooled.options.require_tls = original.options.require_tls;
        Ok(Accept::generated(spooled, sealed, self.actor))
    }

    /// Where a report goes, if the sender wants one and is known to be genuine.
    fn report_address<'v>(
        &self,
        view: &'v SpoolView,
        action: DeliveryAction,
    ) -> Result<&'v EmailAddress, NoReport> {
        let SpoolView {
            message, recipient, ..
        } = view;
        let ReversePath::Address(sender) = &message.reverse_path else {
            return Err(NoReport::Pointless("the return path is <>"));
        };
        if !action.is_wanted(recipient.options.notify) {
            return Err(NOT_WANTED);
        }
        if message.login.is_none() && !message.screening.is_sender_proven {
            return Err(NoReport::Unverified);
        }
        // With XVERP the return path of each recipient is another address of the sender.
        if let Route::Forward { return_path, .. } = &recipient.route
            && message.login.is_some()
            && let Resolution::Local(..) | Resolution::Unreadable = self.directory.resolve(return_path)
        {
            return Ok(return_path);
        }
        Ok(sender)
    }

    /// The tenant of a sender, and the addresses that get its mail.
    fn find(&self, sender: &EmailAddress) -> Result<(TenantId, Routes), NoReport> {
        match (self.directory.resolve(sender), sender.domain()) {
            (Resolution::Local(tenant, routes), _) => Ok((tenant, routes)),
            // The domain was local when the message was accepted.
            (Resolution::Foreign | Resolution::Relay, Domain::Name(domain)) => {
                let route = Route::Remote(domain.clone());
                Ok((self.tenant, vec![(sender.clone(), route)]))
            }
            (Resolution::AliasLoop | Resolution::Unreadable, _) => Err(NoReport::NotNow(
                "the address of the sender cannot be resolved".to_owned(),
            )),
            (
                Resolution::Discard
                | Resolution::Unknown
                | Resolution::Refused
                | Resolution::Foreign
                | Resolution::Relay,
                _,
            ) => Err(NoReport::Pointless("the sender receives no mail")),
        }
    }

    /// The domain of From in a report that leaves this server, with its keys: that of an address, or the host name if its
    /// domain is not ours any more.
    async fn signer(&self, ours: &EmailAddress) -> Result<(Domain, Option<Arc<DomainKeys>>), Problem> {
        let hostname = &self.config.server.hostname;
        for domain in ours.domain().name().into_iter().chain([hostname]) {
            let keys = self.directory.dkim_keys(self.node, domain).await;
            if let Some(keys) = keys? {
                return Ok((Domain::Name(domain.clone()), Some(keys)));
            }
        }
        Ok((Domain::Name(hostname.clone()), None))
    }

    /// The first chunk of a message; nothing if it cannot be read, so that the sender is told all the same.
    async fn beginning(&self, message: MessageId, view: &SpoolView) -> Bytes {
        let reader = self.node.store.blob_reader(self.tenant, &view.blob);
        self.node.try_read(move |_| reader.chunk(0)).await.unwrap_or_else(|why| {
            tracing::error!(target: "angarium::queue", %message, %why, "cannot return the header of a message");
            Bytes::new() })
    }
}

/// Holds a message, and notes why nobody was told.
fn hold_without_report(why: &Reason, missing: NoReport) -> (Settlement, Option<Accept>) {
    let missing = match missing {
        NoReport::Pointless(reason) => reason.to_owned(),
        NoReport::Unverified => UNVERIFIED.to_owned(),
        NoReport::NotNow(reason) => reason,
    };
    let why = Reason::new(why.kind, shortened(format!("{why}; no report: {missing}")));
    (Settlement::Held { why }, None)
}

/// The address to which the sender wrote. That to which an alias leads can be a secret.
pub(crate) fn original_address(recipient: &SpoolRecipient) -> EmailAddress {
    EmailAddress::parse_utf8(&recipient.original).unwrap_or_else(|_| recipient.address.clone())
}

/// Signs a report and writes it into the store. Returns its envelope and its data, ready for an [`Accept`].
pub(crate) async fn write_report(
    node: &Node,
    tenant: TenantId,
    id: MessageId,
    text: &[u8],
    keys: Option<&DomainKeys>,
    to: &EmailAddress,
    routes: Routes,
) -> Result<(Spooled, SealedBlob), Problem> {
    let now = node.clock.timestamp();
    let mut signer = MessageSigner::new();
    signer.feed(text);
    let signatures = keys.map(|keys| keys.sign(signer, now)).transpose();
    let signatures = signatures.map_err(|why| Problem::failed(format!("cannot sign the report: {why}")))?;
    let mut writer = node.store.blob_writer(tenant, id.id().into());
    writer.push(text).await?;
    let sealed = writer.seal();
    let addressee = |(address, route)| Addressee {
        address,
        original: to.to_string(),
        route,
        options: RecipientOptions {
            notify: Some(Notify::Never),
            original: None,
        },
    };
    let mut spooled = Spooled {
        signatures: signatures.unwrap_or_default().into(),
        recipients: routes.into_iter().map(addressee).collect(),
        ..node.generated_message(tenant, id, &sealed.blob)
    };
    if !text.is_ascii() {
        spooled.body = BodyKind::EightBitMime;
        spooled.options.utf8 = true;
    }
    Ok((spooled, sealed))
}

/// Whether the sender must be told when the message is late.
pub(crate) fn awaits_notice(message: &SpoolMessage, recipient: &SpoolRecipient) -> bool {
    // Senders on other servers are told only of failures.
    let is_known = message.login.is_some() && message.reverse_path != ReversePath::Null;
    let is_wanted = DeliveryAction::Delayed(Timestamp::EPOCH).is_wanted(recipient.options.notify);
    is_known && is_wanted && !recipient.warned
}

#[cfg(test)]
mod tests;
