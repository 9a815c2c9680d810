//! The delivery attempt for a recipient that is a webhook. Such an attempt never pauses the queue, and never causes a bounce.
//!
//! Each webhook is queued like a remote domain, so that the scheduler, the crash counts and the queue commands work for webhooks
//! too.

use config::{Feature, WebhookUrl};
use directory::DirectorySnapshot;
use memchr::memmem;
use message::{
    dsn::EnhancedCode,
    field::{split_field, split_header},
    id::TenantId,
};
use net::WebhookTarget;
use operation_schema::Problem;
use runtime::admin::Reach;
use search::{PREVIEW_SOURCE_OCTETS, decode::header_value, first_words};
use store::{
    command::{Command, Remove},
    key::{
        SYSTEM_TENANT,
        webhook::{WEBHOOK_ATTEMPTS, attempt_name},
    },
    read::tenant::plan,
    record::{
        event::{Event, EventData},
        reason::{Reason, ReasonKind},
        recovery::LINK_PROTOCOL,
        spool::{RecipientNumber, Route},
        trail::{Settlement, TrailEvent},
        webhook::{Webhook, WebhookAttempt, WebhookRoute},
    },
    store::Store,
};
use supervision::with_jitter;
use tokio::time::Instant;
use webhooks::{self, events::to_json, is_success};

use super::{Delivery, DueMail, Outcome};
use crate::{
    attempt::{Failure, truncate_for_record},
    schedule::{LONGEST_RETRY, RETRY_JITTER},
    secret_links::quotes_link,
};

/// The size limit for the JSON body of a webhook request.
const MAX_BODY_BYTES: usize = 20_000;
/// The size limit for a mail's subject in a webhook event.
const MAX_SUBJECT_BYTES: usize = 512;
/// The length limit for a mail's text in a webhook event.
const MAX_TEXT_CHARS: usize = 16_000;
/// The HTTP status with which a webhook endpoint says that it wants no more events.
const HTTP_GONE: u16 = 410;

/// Whether a message contains an account recovery link. The account may have more rights than the webhook's owner, so the text must
/// not be sent. Does blocking reads of the store.
fn has_recovery_link(
    store: &Store,
    tenant: message::TenantId,
    id: message::MessageId,
) -> Result<bool, Problem> {
    let event = store::read::trail::accepted(&store.snapshot(), tenant, id)?.map(|step| step.event);
    Ok(matches!(event, Some(TrailEvent::Accepted { arrival, .. }) if arrival.protocol == LINK_PROTOCOL))
}

/// Whether a message cites the Message-ID of a recovery mail. Bounces and automatic replies do that, and they may quote the
/// recovery link.
fn cites_recovery_mail(beginning: &[u8]) -> bool {
    memmem::find(beginning, format!("<{LINK_PROTOCOL}.").as_bytes()).is_some()
}

impl Delivery {
    /// Sends the webhook event of the message's first recipient. Each recipient has its own route and event, so there is never more
    /// than one here.
    pub(super) async fn call_webhook(&self, id: &str, mail: &DueMail) -> Vec<Outcome> {
        let Some((number, recipient)) = mail.recipients.first() else {
            return Vec::new();
        };
        let Route::Webhook(route) = &recipient.route else {
            // This is ordinary mail that somebody has addressed to the webhook queue's domain name, so it bounces.
            let status = EnhancedCode::new(5, 1, 2);
            let failure = Failure::explained(ReasonKind::NoSuchAddress, status, "there is no such domain");
            return mail.same_outcome_for_all(Err(failure));
        };

        // Everybody who can see the message can see these reasons, so they contain neither the webhook's URL nor its response.
        let reason = |what: &str| {
            Reason::new(
                ReasonKind::Webhook,
                truncate_for_record(format!("webhook {id} {what}")),
            )
        };
        let failed = |what: &str| self.retry_or_hold(recipient.attempts, reason(what));
        let settlement = match self.try_webhook(id, route, mail).await {
            Ok(WebhookResult::Deleted) => {
                return self
                    .remove_recipient(mail, *number, reason("was deleted").text)
                    .await;
            }
            Ok(WebhookResult::Disabled(why)) => Settlement::Held {
                why: reason(&format!("is disabled: {why}")),
            },
            Ok(WebhookResult::Replied(status)) if is_success(status) => Settlement::Delivered {
                reply: format!("webhook {id} replied {status} to {}", route.event.kind.name()),
            },
            Ok(WebhookResult::Replied(status)) => failed(&format!("replied {status}")),
            Ok(WebhookResult::Unreachable) => failed("cannot be reached"),
            Err(error) => {
                tracing::error!(target: "angarium::queue", webhook = id, why = %error, "cannot call a webhook");
                failed("cannot be called because of an error of this server")
            }
        };
        vec![Some(Ok(settlement))]
    }

    fn retry_or_hold(&self, attempts_before: u32, why: Reason) -> Settlement {
        match self.config.webhooks.retry.get(attempts_before as usize) {
            Some(wait) => Settlement::Deferred {
                next_due: self.node.clock.timestamp() + with_jitter(*wait, RETRY_JITTER).min(LONGEST_RETRY),
                why,
            },
            None => Settlement::Held {
                why: why.and("this was the last attempt"),
            },
        }
    }

    async fn try_webhook(
        &self,
        id: &str,
        route: &WebhookRoute,
        mail: &DueMail,
    ) -> Result<WebhookResult, Problem> {
        let owner = route.owner;
        let Some(webhook) = webhooks::read(&self.node, owner, id).await? else {
            return Ok(WebhookResult::Deleted);
        };

        if let Some(reason) = webhook.disabled {
            return Ok(WebhookResult::Disabled(reason));
        }

        // The branches below either return the result of the attempt, or yield the reason for disabling the webhook.
        let reason = if self.tenant_may_use_webhooks(owner).await? {
            match self.post_event(&webhook, route, mail).await? {
                Some(HTTP_GONE) => "it replied 410 Gone",
                Some(status) => return Ok(WebhookResult::Replied(status)),
                None => return Ok(WebhookResult::Unreachable),
            }
        } else {
            "the tier of the tenant has no webhooks"
        };

        let disabled = Webhook {
            disabled: Some(reason.to_owned()),
            ..webhook.clone()
        };
        // Disabling fails harmlessly if another attempt has disabled the webhook first, or the webhook was changed meanwhile.
        if webhooks::replace(&self.node, owner, Some(webhook), Some(disabled))
            .await
            .is_ok()
        {
            tracing::warn!(target: "angarium::queue", webhook = id, why = reason, "a webhook was disabled");
        }
        Ok(WebhookResult::Disabled(reason.to_owned()))
    }

    /// Whether the service plan (tier) of the tenant `owner` includes webhooks. This reads the store, because the in-memory
    /// directory may not know a new tier yet.
    async fn tenant_may_use_webhooks(&self, owner: TenantId) -> Result<bool, Problem> {
        let read = move |store: &Store| plan(&store.snapshot(), owner);
        Ok(owner == SYSTEM_TENANT || self.node.read(read).await??.has(Feature::Webhooks.word()))
    }

    /// Sends the HTTP request and records the attempt. Returns the HTTP status, or `None` if there was no response.
    async fn post_event(
        &self,
        webhook: &Webhook,
        route: &WebhookRoute,
        mail: &DueMail,
    ) -> Result<Option<u16>, Problem> {
        // Fail temporarily while the directory is loading, because the event would lack the addresses of accounts.
        self.directory.snapshot().require_loaded(self.tenant)?;

        let started = Instant::now();
        let now = self.node.clock.timestamp();
        let mut event = self
            .add_mail_content_to_event(route.event.clone(), mail, webhook.has_text)
            .await?;
        let body = event_json(&mut event, &self.directory.snapshot())
            .ok_or_else(|| Problem::failed("the event is malformed"))?;

        let target = WebhookTarget {
            url: &WebhookUrl::new(&webhook.url).ok_or_else(|| Problem::failed("its URL is malformed"))?,
            is_private: webhook.is_private,
            config: &self.config,
        };
        let keys = webhooks::keys(webhook, &self.config, self.node.clock.steady())?;
        let client = self.pool.client(&self.config)?;
        let (status, response) = match target.post(&client, (event.id, body), &keys, now).await {
            Ok((status, response)) => (Some(status), response),
            Err(error) => (None, error),
        };

        // Do not record the attempt if the webhook is gone: its tenant may have been erased during the request, and must leave no
        // data behind.
        if let Ok(None) = webhooks::read(&self.node, route.owner, &webhook.id).await {
            return Ok(status);
        }

        let attempt = WebhookAttempt {
            id: self.node.ids.id(),
            event,
            message: mail.id,
            status,
            response: truncate_for_record(response),
            took: started.elapsed(),
        };
        let name = attempt_name(&webhook.id, attempt.id);
        let saved = self
            .node
            .save(WEBHOOK_ATTEMPTS, route.owner, &name, Some(&attempt));
        if let Err(error) = saved.await {
            tracing::warn!(target: "angarium::queue", webhook = webhook.id, why = %error, "cannot record the attempt of a webhook");
        }
        Ok(status)
    }

    /// Adds the mail's subject to an event, and the mail's text if `has_text` is set. An event that is being resent already
    /// contains them.
    async fn add_mail_content_to_event(
        &self,
        mut event: Event,
        mail: &DueMail,
        has_text: bool,
    ) -> Result<Event, Problem> {
        let tenant = self.tenant;
        let blob = mail.blob.id;
        let read = move |store: &Store| {
            let EventData::Message(facts) = &mut event.data else {
                return Ok(event);
            };
            facts.text.take_if(|_| !has_text);
            if facts.subject.is_none() {
                let mut beginning = store.blob_chunk(tenant, blob, 0)?;
                beginning.truncate(PREVIEW_SOURCE_OCTETS as usize);
                facts.subject = Some(read_subject(&beginning));
                if has_text
                    && !has_recovery_link(store, tenant, facts.message)?
                    && !cites_recovery_mail(&beginning)
                {
                    facts.text =
                        Some(first_words(&beginning, MAX_TEXT_CHARS)).filter(|text| !quotes_link(text));
                }
            }
            Ok(event)
        };
        self.node.read(read).await?
    }

    async fn remove_recipient(
        &self,
        mail: &DueMail,
        recipient: RecipientNumber,
        why: String,
    ) -> Vec<Outcome> {
        let remove = Remove {
            tenant: self.tenant,
            message: mail.id,
            recipients: vec![recipient],
            why,
            actor: self.actor.to_string(),
        };
        // An error can be ignored: either the recipient is gone already, or it stays due and is removed at the next attempt.
        drop(self.node.propose(Command::Remove(remove)).await);
        vec![None]
    }
}

/// The result of one attempt to call a webhook.
enum WebhookResult {
    Replied(u16),
    Unreachable,
    Disabled(String),
    Deleted,
}

fn read_subject(beginning: &[u8]) -> String {
    let header = split_header(beginning).take_while(|field| !field.starts_with(b"\r\n"));
    let field = header
        .filter_map(split_field)
        .find(|(name, _)| name == b"subject");
    let subject = field.map_or_else(String::new, |(_, value)| header_value(value));
    let mut subject = subject.trim().replace("\r\n", "");
    subject.truncate(subject.floor_char_boundary(MAX_SUBJECT_BYTES));
    subject
}

/// Serialises an event as JSON. While the JSON is too long, first the mail's text and then the list of recipients is halved.
fn event_json(event: &mut Event, directory: &DirectorySnapshot) -> Option<String> {
    loop {
        let body = to_json(event, &Reach::Server, directory)?.to_string();
        let (EventData::Message(facts), MAX_BODY_BYTES..) = (&mut event.data, body.len()) else {
            return Some(body);
        };
        match facts.text.as_mut().filter(|text| !text.is_empty()) {
            Some(text) => text.truncate(text.floor_char_boundary(text.len() / 2)),
            None => facts.to.truncate(facts.to.len() / 2),
        }
    }
}
