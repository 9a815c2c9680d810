//! Decides whether an incoming bounce is genuine. Anybody can write a bounce, and each recipient of a message has seen its header.
//!
//! So a bounce must go to the return path, quote the random id of the message, and name a recipient whom another server has
//! accepted. One recipient must not be able to fake a bounce for another: if the message had several recipients, the bounce must
//! come from the accepting server's operator or from the recipient's domain, or quote a queue id that the server gave to this
//! recipient alone.

use std::{net::IpAddr, ops::ControlFlow};

use bytes::Bytes;
use message::{
    AccountId, EmailAddress, MessageId, ReversePath, TenantId, Timestamp, author_proof::recorded_results,
    dsn::EnhancedCode,
};
use mx::site_of;
use operation_schema::Problem;
use store::{
    key::trail::TrailKey,
    read::trail,
    record::{
        marks::ReplyMark,
        spool::{RecipientNumber, Route, Screening, SpoolRecipient},
        trail::{Settlement, TrailEvent, TrailStep},
    },
    view::View,
};

use super::report::{FailureReport, ReportedFailure, is_mail_system};
use crate::{provenance::original_address, replies::correct_status_if_sender_refused};

/// How many of the newest messages are searched for the Message-ID that a bounce quotes. Message-IDs have no index.
const MAX_SEARCHED_MESSAGES: usize = 1000;

/// The minimum length of another server's queue id that counts as proof. A shorter id could be guessed.
const MIN_QUEUE_ID_LENGTH: usize = 8;

/// Smart hosts that send their bounces from another domain, as pairs of the smart host's domain and the domain of its bounces.
const SMART_HOST_BOUNCE_DOMAINS: [(&str, &str); 5] = [
    ("amazonaws.com", "amazonses.com"),
    ("gmail.com", "google.com"),
    ("gmail.com", "googlemail.com"),
    ("google.com", "googlemail.com"),
    ("office365.com", "outlook.com"),
];

/// A message from outside that may be a bounce.
#[derive(Clone)]
pub(super) struct Bounce {
    pub(super) tenant: TenantId,
    pub(super) id: MessageId,
    pub(super) screening: Screening,
    pub(super) recipient: SpoolRecipient,
}

/// The delivery failures that an incoming bounce proves, with the message that it is about.
pub(super) struct BounceFindings {
    pub(super) sent: SentMessage,
    pub(super) failures: Vec<ProvenFailure>,
    /// Whether the bounce names a recipient whose first delivery attempt is not recorded yet.
    pub(super) is_early: bool,
}

/// The original message that a bounce is about, as its trail (delivery history) describes it.
pub(super) struct SentMessage {
    pub(super) id: MessageId,
    pub(super) sender: EmailAddress,
    pub(super) login: Option<AccountId>,
    pub(super) size: u64,
    pub(super) subject: Bytes,
    recipients: Vec<EmailAddress>,
    steps: Vec<(TrailKey, TrailStep)>,
}

/// A recipient whom another server accepted, but for whom a genuine bounce has come back later.
pub(super) struct ProvenFailure {
    pub(super) address: EmailAddress,
    /// The store key under which the bounce is added to the message's delivery history, after the entry for the delivery.
    pub(super) step: TrailKey,
    pub(super) delivered: Timestamp,
    pub(super) reporter: IpAddr,
    pub(super) reply: String,
    pub(super) status: EnhancedCode,
    pub(super) may_suppress: bool,
}

/// Facts from a message's trail (delivery history) about the server that accepted the message.
struct AcceptingServer<'t> {
    host: &'t str,
    address: IpAddr,
    queue_id: Option<&'t str>,
    /// Whether the server is the provider of a connected (external) account, which a user has chosen. Bounces from such a server
    /// must not suppress an address for the whole tenant.
    is_provider: bool,
}

impl Bounce {
    /// Checks each failure that the bounce claims against the original message's trail (delivery history). Returns `None` if the
    /// bounce is not about a message of this tenant, or not addressed to that message's sender. Does blocking reads of the store.
    pub(super) fn verify_reported_failures(
        &self,
        view: &View,
        client: IpAddr,
        report: &FailureReport,
    ) -> Result<Option<BounceFindings>, Problem> {
        let Some(sent) = self
            .find_message(view, report)?
            .filter(|sent| self.is_for_sender(sent))
        else {
            return Ok(None);
        };

        let mut failures = Vec::new();
        let mut is_early = false;
        for (number, address) in (0..).map(RecipientNumber::new).zip(&sent.recipients) {
            let Some(failure) = report.failure_of(address) else {
                continue;
            };
            let steps = sent.steps.iter().filter(|(key, _)| key.recipient == Some(number));
            match steps.max_by_key(|(key, _)| key.step) {
                Some(last) => failures
                    .extend(self.verify_reported_failure(client, report, &sent, address, failure, last)),
                None => is_early = true,
            }
        }
        Ok(Some(BounceFindings {
            sent,
            failures,
            is_early,
        }))
    }

    /// Finds the original message by the ids that the bounce quotes. The first known id wins, because later ids belong to attached
    /// messages.
    fn find_message(&self, view: &View, report: &FailureReport) -> Result<Option<SentMessage>, Problem> {
        for id in &report.ids {
            if let Some(sent) = SentMessage::read(view, self.tenant, *id)? {
                return Ok(Some(sent));
            }
        }

        // Some smart hosts remove our Received field, which holds the id. Then search the newest trails (delivery histories) for
        // the quoted Message-ID.
        let Some(wanted) = report.message_id() else {
            return Ok(None);
        };

        let mut found = None;
        let mut searched = 0;
        trail::newest_first(view, Some(self.id), &mut |tenant, id, step| {
            searched += 1;
            if tenant == self.tenant && step.headline.message_id == wanted {
                found = Some(id);
            }
            if found.is_some() || searched == MAX_SEARCHED_MESSAGES {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        found.map_or(Ok(None), |id| SentMessage::read(view, self.tenant, id))
    }

    fn is_for_sender(&self, sent: &SentMessage) -> bool {
        let sender = sent.sender.base().lookup_key();
        let addresses = [&self.recipient.address, &original_address(&self.recipient)];
        let is_to_return_path = addresses
            .iter()
            .any(|address| address.base().lookup_key() == sender);
        let is_to_submitter = sent
            .login
            .is_some_and(|account| self.recipient.route == Route::Local(account));
        is_to_return_path || is_to_submitter
    }

    /// Checks one claimed failure. The writer of the bounce must have seen the message, and must be either the accepting server or
    /// the only party who could know the message ids that the bounce quotes.
    fn verify_reported_failure(
        &self,
        client: IpAddr,
        report: &FailureReport,
        sent: &SentMessage,
        address: &EmailAddress,
        failure: &ReportedFailure,
        (key, last): &(TrailKey, TrailStep),
    ) -> Option<ProvenFailure> {
        let receipt = AcceptingServer::from_delivery_step(last)?;
        let is_from_server =
            self.is_from_accepting_server_or_domain(client, report, &receipt, &sent.sender, address);
        let has_queue_id = receipt.queue_id.is_some_and(|id| report.contains(id));
        // A quoted Message-ID proves nothing, because replies and archives repeat it. Only our own id or the other server's queue
        // id counts.
        let has_seen_message = report.ids.contains(&sent.id) || has_queue_id;
        // Our id of the message identifies the bounce's writer only for submitted mail with one recipient. The sender of forwarded
        // mail knows that id too, from our SMTP reply.
        let is_only_witness = (sent.recipients.len() == 1 && sent.login.is_some())
            || (has_queue_id && sent.count_recipients_with_queue_id(receipt.queue_id) == 1);
        if !has_seen_message || !(is_from_server || is_only_witness) {
            tracing::info!(target: "angarium::queue", message = %self.id, about = %sent.id, %client, "a bounce is not proven, and changes no trail");
            return None;
        }

        // Decide whether the bounce may put the address on the suppression list. Knowing our message id is not enough for that: the
        // only recipient may be a public mailing list, all of whose readers have seen the id.
        let is_trusted = is_from_server || !self.screening.is_checked;
        let reply = failure.reply_about(address);
        let status = correct_status_if_sender_refused(
            failure.status(),
            &reply,
            &sent.sender.to_string(),
            &address.to_string(),
        );
        Some(ProvenFailure {
            address: address.clone(),
            step: TrailKey {
                step: key.step.checked_add(1)?,
                ..*key
            },
            delivered: last.at,
            reporter: client,
            reply,
            status,
            may_suppress: is_trusted && !receipt.is_provider && failure.is_final_recipient(address),
        })
    }

    /// Whether the bounce comes from the server that accepted the message, or SPF or DKIM verifies that it comes from that server's
    /// domain or the recipient's domain.
    fn is_from_accepting_server_or_domain(
        &self,
        client: IpAddr,
        report: &FailureReport,
        receipt: &AcceptingServer<'_>,
        sender: &EmailAddress,
        recipient: &EmailAddress,
    ) -> bool {
        // The bounce's From must be an address such as MAILER-DAEMON. The IP address alone is not enough: ordinary users of that
        // server send from the same address, and so does everybody if the server is our gateway.
        if !report.author.as_ref().is_none_or(is_mail_system) {
            return false;
        }
        if client == receipt.address && !report.was_relayed {
            return true;
        }

        let server = site_of(receipt.host);
        let mut sites = vec![site_of(&recipient.domain().to_string())];
        sites.extend(
            SMART_HOST_BOUNCE_DOMAINS
                .iter()
                .filter(|(host, _)| *host == server)
                .map(|(_, other)| (*other).to_owned()),
        );
        sites.push(server);

        // Any customer of a provider can send as the postmaster of their own domain. So the bounce's From domain must belong to the
        // original sender, the recipient or the accepting server.
        let is_concerned = report.author.as_ref().is_none_or(|author| {
            author.domain() == sender.domain() || sites.contains(&site_of(&author.domain().to_string()))
        });
        let passed = recorded_results(&self.screening.fields)
            .filter(|(result, _)| matches!(*result, "spf=pass" | "dkim=pass"));
        let mut proven = passed.filter_map(|(_, domain)| domain);
        is_concerned && self.screening.is_checked && proven.any(|domain| sites.contains(&site_of(domain)))
    }
}

impl SentMessage {
    fn read(view: &View, tenant: TenantId, id: MessageId) -> Result<Option<Self>, Problem> {
        let Some(first) = trail::accepted(view, tenant, id)? else {
            return Ok(None);
        };
        let TrailEvent::Accepted {
            arrival,
            reverse_path: ReversePath::Address(sender),
            recipients,
            octets,
            ..
        } = first.event
        else {
            return Ok(None);
        };

        Ok(Some(Self {
            id,
            sender,
            login: arrival.login,
            size: octets,
            subject: first.headline.subject,
            recipients: recipients
                .into_iter()
                .map(|recipient| recipient.address)
                .collect(),
            steps: trail::of_message(view, tenant, id)?,
        }))
    }

    fn count_recipients_with_queue_id(&self, queue_id: Option<&str>) -> usize {
        let receipts = self
            .steps
            .iter()
            .filter_map(|(_, step)| AcceptingServer::from_delivery_step(step));
        receipts.filter(|receipt| receipt.queue_id == queue_id).count()
    }
}

impl<'t> AcceptingServer<'t> {
    /// Parses a delivery step of the form `host [address] (…) replied: 250 …`. Returns `None` for other steps of the trail
    /// (delivery history).
    fn from_delivery_step(step: &'t TrailStep) -> Option<Self> {
        let TrailEvent::Settled(Settlement::Delivered { reply }) = &step.event else {
            return None;
        };
        let (host, rest) = reply.split_once(" [")?;
        let (address, reply) = rest.split_once("] ")?;

        // The queue id follows one of these phrases in the replies of Postfix, Exim and this server.
        let after = ["queued as ", " id=", "accepted as "]
            .iter()
            .find_map(|words| reply.rsplit_once(words));
        let queue_id = after.and_then(|(_, rest)| rest.split(' ').next());
        Some(Self {
            host,
            address: address.parse().ok()?,
            is_provider: reply
                .strip_prefix('(')
                .is_some_and(|notes| notes.starts_with(ReplyMark::PROVIDER)),
            queue_id: queue_id.filter(|id| id.len() >= MIN_QUEUE_ID_LENGTH),
        })
    }
}
