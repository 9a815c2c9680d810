//! The attempt for a recipient that is a webhook. It never pauses the queue, and never causes a report to the sender.
//!
//! A webhook has the queue of a domain, so that the scheduler, the count of crashes and the queue commands serve it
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

/// Octets of the body of a request.
const MAX_BODY_BYTES: usize = 20_000;
/// Octets of a subject.
const MAX_SUBJECT_BYTES: usize = 512;
/// Characters of a text.
const MAX_TEXT_CHARS: usize = 16_000;
/// The status by which a web server says that it wants no more events.
const GONE: u16 = 410;

/// Whether the text of a message opens an account, which may have more rights than the owner of a webhook. Blocks.
fn has_recovery_link(
    store: &Store,
    tenant: message::TenantId,
    id: message::MessageId,
) -> Result<bool, Problem> {
    let event = store::read::trail::accepted(&store.snapshot(), tenant, id)?.map(|step| step.event);
    Ok(matches!(event, Some(TrailEvent::Accepted { arrival, .. }) if arrival.protocol == LINK_PROTOCOL))
}

/// Whether a message has the Message-ID of one with a recovery link, as a bounce or an automatic reply does that may quote the link.
fn names_recovery_mail(beginning: &[u8]) -> bool {
    memmem::find(beginning, format!("<{LINK_PROTOCOL}.").as_bytes()).is_some()
}

impl Delivery {
    /// Sends the event of the first recipient: the others have other routes.
    pub(super) async fn call_webhook(&self, id: &str, mail: &DueMail) -> Vec<Outcome> {
        let Some((number, recipient)) = mail.recipients.first() else {
            return Vec::new();
        };
        let Route::Webhook(route) = &recipient.route else {
            // Somebody has addressed mail to the name of the queue.
            let status = EnhancedCode::new(5, 1, 2);
            let failure = Failure::explained(ReasonKind::NoSuchAddress, status, "there is no such domain");
            return mail.for_all(Err(failure));
        };

        // Everybody who sees the message sees these texts, so they have neither the URL nor the response.
        let reason = |what: &str| {
            Reason::new(
                ReasonKind::Webhook,
                truncate_for_record(format!("webhook {id} {what}")),
            )
        };
        let failed = |what: &str| self.retry_or_hold(recipient.attempts, reason(what));
        let settlement = match self.try_webhook(id, route, mail).await {
            Ok(WebhookResult::Deleted) => {
                return self.remove(mail, *number, reason("was deleted").text).await;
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

        // Each path that does not return here has found a reason to disable the webhook.
        let reason = if self.has_feature(owner).await? {
            match self.post(&webhook, route, mail).await? {
                Some(GONE) => "it replied 410 Gone",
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
        // It fails if another attempt was faster, or the webhook was changed meanwhile.
        if webhooks::replace(&self.node, owner, Some(webhook), Some(disabled))
            .await
            .is_ok()
        {
            tracing::warn!(target: "angarium::queue", webhook = id, why = reason, "a webhook was disabled");
        }
        Ok(WebhookResult::Disabled(reason.to_owned()))
    }

    /// From the store: the directory may not know a new tier yet.
    async fn has_feature(&self, owner: TenantId) -> Result<bool, Problem> {
        let read = move |store: &Store| plan(&store.snapshot(), owner);
        Ok(owner == SYSTEM_TENANT || self.node.read(read).await??.has(Feature::Webhooks.word()))
    }

    /// Sends the request and records the attempt. Returns the status, if there was a response.
    async fn post(
        &self,
        webhook: &Webhook,
        route: &WebhookRoute,
        mail: &DueMail,
    ) -> Result<Option<u16>, Problem> {
        // The event would lack the addresses of accounts.
        self.directory.snapshot().require_loaded(self.tenant)?;

        let started = Instant::now();
        let now = self.node.clock.timestamp();
        let mut event = self
            .with_content(route.event.clone(), mail, webhook.has_text)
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

        // Nothing must be left of a tenant that was erased during the request.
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

    /// Adds the subject of the message, and its text if that is wanted. An event that is sent again has them already.
    async fn with_content(&self, mut event: Event, mail: &DueMail, has_text: bool) -> Result<Event, Problem> {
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
                    && !names_recovery_mail(&beginning)
                {
                    facts.text =
                        Some(first_words(&beginning, MAX_TEXT_CHARS)).filter(|text| !quotes_link(text));
                }
            }
            Ok(event)
        };
        self.node.read(read).await?
    }

    async fn remove(&self, mail: &DueMail, recipient: RecipientNumber, why: String) -> Vec<Outcome> {
        let remove = Remove {
            tenant: self.tenant,
            message: mail.id,
            recipients: vec![recipient],
            why,
            actor: self.actor.to_string(),
        };
        // If it fails, the recipient is gone already, or stays due.
        drop(self.node.propose(Command::Remove(remove)).await);
        vec![None]
    }
}

/// How the call of a webhook has ended.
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

/// The JSON of an event. While it is too long, first the text and then the list of recipients is shortened.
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
