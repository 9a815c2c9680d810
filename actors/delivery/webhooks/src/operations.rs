//! `webhook add`, `list`, `show`, `change` and `rotate`. `webhook delete` also empties a queue, so the crate `queue` has it.

use std::time::Duration;

use config::{Feature, WebhookUrl};
use directory::tenants::listed;
use message::id::TenantId;
use net::WebhookTarget;
use operation_schema::{Problem, Scope, Spec, Time, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation, Reach};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::SYSTEM_TENANT,
    read::{
        directory::tenant as read_tenant,
        tenant::plan,
        webhook::{attempts, owners, webhooks},
    },
    record::{
        event::{EventType, derived_id},
        tenant::Status,
        webhook::{MAX_WEBHOOKS, Webhook, queue_of},
    },
    view::View,
};

use super::{CONFIGURED, new_secret, new_webhook, replace, shown_secret};
use crate::events::EventTypes;

/// How long requests are also signed with the old secret after a rotation.
pub(crate) const ROTATION_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// The webhooks that the caller sees, with their tenants. The webhooks of the server are only for operators.
fn visible(view: &View) -> Result<Vec<(TenantId, Webhook)>, Problem> {
    let mut all = Vec::new();
    for owner in view
        .tenant()
        .map_or_else(|| owners(view), |tenant| Ok(vec![tenant]))?
    {
        all.extend(webhooks(view, owner)?.into_iter().map(|webhook| (owner, webhook)));
    }
    Ok(all)
}

/// The webhook with this id, and its tenant.
///
/// # Errors
/// When the caller sees no such webhook.
pub async fn find(context: &AdminContext, id: &str) -> Result<(TenantId, Webhook), Problem> {
    let all = context.read(|store| visible(&store.snapshot())).await?;
    let found = all.into_iter().find(|(_, webhook)| webhook.id == id);
    found.ok_or_else(|| Problem::not_found("there is no such webhook"))
}

/// The tenant of this name, or else that of the caller.
fn named_tenant(view: &View, name: Option<&str>) -> Result<Option<TenantId>, Problem> {
    match name {
        Some(_) => Ok(listed(view, name)?.first().map(|(tenant, _)| *tenant)),
        None => Ok(view.tenant()),
    }
}

/// Refuses a tenant that may not use webhooks now.
pub(super) async fn check_tenant(context: &AdminContext, owner: TenantId) -> Result<(), Problem> {
    if owner == SYSTEM_TENANT {
        return Ok(());
    }
    let plan = context.read(move |store| plan(&store.snapshot(), owner)).await?;
    match plan.status() {
        _ if !plan.has(Feature::Webhooks.word()) => Err(Problem::not_allowed(
            "the tier of this tenant has no webhooks; the operator can change it",
        )),
        Status::Active => Ok(()),
        _ => Err(Problem::not_allowed(
            "the tenant is restricted, suspended or deleted",
        )),
    }
}

fn set_url(
    context: &AdminContext,
    call: &Call,
    webhook: &mut Webhook,
    url: &str,
    is_private: bool,
) -> Result<(), Problem> {
    if is_private && !matches!(call.caller.reach, Reach::Server) {
        return Err(
            Problem::not_allowed("only an operator may allow http and private addresses").in_field("private"),
        );
    }
    let invalid = |why: &str| Problem::usage(why).in_field("url");
    let url = &WebhookUrl::new(url)
        .ok_or_else(|| invalid("expected a URL such as https://hooks.example.org/mail"))?;
    let config = &context.config();
    WebhookTarget {
        url,
        is_private,
        config,
    }
    .check()
    .map_err(|why| invalid(&why))?;
    (webhook.url, webhook.is_private) = (url.to_string(), is_private);
    Ok(())
}

/// Sets the event types of a webhook. If `types` is empty, they stay as they are.
fn set_events(webhook: &mut Webhook, types: &[Arg<EventTypes>]) -> Result<(), Problem> {
    let is_wanted = |kind: &EventType| types.iter().any(|types| types.0.0.contains(kind));
    if is_wanted(&EventType::QueueChanged) {
        let why = "queue.changed is only for event streams, because each call of a webhook changes the queue";
        return Err(Problem::usage(why).in_field("events"));
    }
    if !types.is_empty() {
        webhook.events = EventType::ALL.iter().copied().filter(is_wanted).collect();
    }
    Ok(())
}

/// Refuses a webhook with message texts unless the caller may read mail: whoever chooses the URL can read the texts.
fn check_text(call: &Call, webhook: &Webhook) -> Result<(), Problem> {
    match webhook.has_text && !call.caller.scopes.has(Scope::MailRead) {
        true => Err(Problem::not_allowed(
            "a webhook that gets the text of messages needs the scope mail:read",
        )
        .in_field("text")),
        false => Ok(()),
    }
}

/// Names a webhook for the audit log, by its id and host. The path of its URL is left out, because it may be a secret.
#[must_use]
pub fn described(webhook: &Webhook) -> String {
    let host = WebhookUrl::new(&webhook.url).map_or_else(String::new, |url| url.authority);
    format!("the webhook {} at {host}", webhook.id)
}

/// A webhook with its new secret.
#[derive(Serialize, JsonSchema)]
pub struct WebhookSecret {
    id: String,
    /// Verifies the signatures. It is shown only now.
    secret: String,
}

async fn save_with_secret(
    context: AdminContext,
    owner: TenantId,
    before: Option<Webhook>,
    after: Webhook,
) -> Result<WebhookSecret, Problem> {
    let (id, secret) = (after.id.clone(), shown_secret(&after));
    replace(&context, owner, before, Some(after)).await?;
    Ok(WebhookSecret { id, secret })
}

/// Send events to a web server
#[derive(Deserialize, JsonSchema)]
pub struct WebhookAdd {
    /// Its URL, with https and a public address
    #[schemars(extend("format" = TEXT))]
    url: String,
    /// Types of events, such as message.bounced or message.* (default: message.received)
    #[serde(default)]
    events: Vec<Arg<EventTypes>>,
    /// Send the beginning of the text of messages, too
    #[serde(default)]
    text: bool,
    /// Allow http and private addresses; only for operators
    #[serde(default)]
    private: bool,
    /// Its tenant; without one, an operator's webhook gets the events of the server and of all tenants
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for WebhookAdd {
    const SPEC: Spec = Spec::change("webhook add", "webhook delete");
    type Answer = Changed<WebhookSecret>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let read = context.read(move |store| {
            let view = store.snapshot();
            let owner = named_tenant(&view, self.tenant.as_deref())?.unwrap_or(SYSTEM_TENANT);
            match webhooks(&view, owner)?.len() {
                MAX_WEBHOOKS.. => Err(Problem::failed(format!(
                    "there may be at most {MAX_WEBHOOKS} webhooks"
                ))),
                _ => Ok(owner),
            }
        });
        let owner = read.await?;
        check_tenant(context, owner).await?;
        let mut webhook = new_webhook(context, derived_id(context.ids.id(), 0).to_string());
        webhook.has_text = self.text;
        set_url(context, call, &mut webhook, &self.url, self.private)?;
        set_events(&mut webhook, &self.events)?;
        check_text(call, &webhook)?;
        let change = call
            .change(format!("add {}", described(&webhook)))
            .undone_by(format!("webhook delete {}", webhook.id));
        change
            .make(context, save_with_secret(context.clone(), owner, None, webhook))
            .await
    }
}

/// A webhook.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct WebhookRow {
    id: String,
    url: String,
    events: Vec<&'static str>,
    enabled: bool,
    disabled_reason: Option<String>,
    /// Whether the webhook gets the text of messages.
    text: bool,
    /// Whether the webhook may use http and a private address.
    private: bool,
    created: Time,
    /// Null if it gets the events of the server and of all tenants.
    tenant: Option<String>,
    last_attempt: Option<Time>,
    /// The status of the last response, or why there was none.
    last_result: Option<String>,
}

fn row(view: &View, (owner, webhook): (TenantId, Webhook)) -> Result<WebhookRow, Problem> {
    let last = attempts(view, owner, &webhook.id, None, 1)?.rows.pop();
    Ok(WebhookRow {
        id: webhook.id,
        url: webhook.url,
        events: webhook.events.into_iter().map(EventType::name).collect(),
        enabled: webhook.disabled.is_none(),
        disabled_reason: webhook.disabled,
        text: webhook.has_text,
        private: webhook.is_private,
        created: webhook.created.into(),
        tenant: read_tenant(view, owner)?.map(|tenant| tenant.name),
        last_attempt: last.as_ref().map(|last| last.id.timestamp().into()),
        last_result: last.map(|last| last.status.map_or(last.response, |status| status.to_string())),
    })
}

/// List the webhooks
#[derive(Deserialize, JsonSchema)]
pub struct WebhookList {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for WebhookList {
    const SPEC: Spec = Spec::read("webhook list").administrators();
    type Answer = Vec<WebhookRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let read = context.read(move |store| {
            let view = store.snapshot();
            let only = named_tenant(&view, self.tenant.as_deref())?;
            let mut all = visible(&view)?;
            all.retain(|(owner, _)| only.is_none_or(|only| only == *owner));
            all.into_iter().map(|found| row(&view, found)).collect()
        });
        read.await
    }
}

/// Show a webhook
#[derive(Deserialize, JsonSchema)]
pub struct WebhookShow {
    /// Its id
    id: String,
}

impl Operation for WebhookShow {
    const SPEC: Spec = Spec::read("webhook show").administrators();
    type Answer = WebhookRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<WebhookRow, Problem> {
        let found = find(context, &self.id).await?;
        context.read(move |store| row(&store.snapshot(), found)).await
    }
}

/// Change, disable or enable a webhook
#[derive(Deserialize, JsonSchema)]
pub struct WebhookChange {
    /// Its id
    id: String,
    /// Another URL
    #[schemars(extend("format" = TEXT))]
    url: Option<String>,
    /// Allow http and private addresses; only for operators, and needed again for each new URL
    private: Option<bool>,
    /// Other types of events
    #[serde(default)]
    events: Vec<Arg<EventTypes>>,
    /// Send the beginning of the text of messages, too
    text: Option<bool>,
    /// Do not send the text any more
    #[serde(default)]
    no_text: bool,
    /// Send events again
    enabled: Option<bool>,
    /// Send no new events, and hold those in the queue
    #[serde(default)]
    disabled: bool,
}

impl Operation for WebhookChange {
    const SPEC: Spec = Spec::permanent("webhook change", "its earlier settings are not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (owner, before) = find(context, &self.id).await?;
        let mut after = before.clone();
        let url = self.url.as_ref().unwrap_or(&before.url);
        if *url != before.url || self.private.is_some_and(|private| private != before.is_private) {
            check_not_configured(&before, "webhooks.url")?;
            set_url(context, call, &mut after, url, self.private == Some(true))?;
        }
        set_events(&mut after, &self.events)?;
        after.has_text = !self.no_text && self.text.unwrap_or(before.has_text);
        if after != before {
            check_text(call, &after)?;
        }
        let (mut verb, mut notes) = ("change", Notes::default());
        if self.disabled || self.enabled == Some(false) {
            (verb, after.disabled) = ("disable", Some("by an administrator".to_owned()));
        } else if self.enabled == Some(true) && after.disabled.take().is_some() {
            check_tenant(context, owner).await?;
            verb = "enable";
            notes.notes.extend(
                queue_of(&self.id)
                    .map(|queue| format!("to send the events that were held, release them in the queue (`queue release --domain {queue}`)")),
            );
        }
        let (change, at) = (
            call.change(format!("{verb} {}", described(&after))),
            context.clone(),
        );
        let work = async move {
            replace(&at, owner, Some(before), Some(after))
                .await
                .map(|()| notes)
        };
        change.make(context, work).await
    }
}

/// Refuses to change the webhook of the configuration.
///
/// # Errors
/// Fails if this is the webhook of `webhooks.url`. The message names the setting to change.
pub fn check_not_configured(webhook: &Webhook, setting: &str) -> Result<(), Problem> {
    match webhook.id == CONFIGURED {
        true => Err(Problem::failed(format!(
            "this is set by {setting} in the configuration"
        ))),
        false => Ok(()),
    }
}

/// Give a webhook a new secret; for a day, requests are signed with the old one, too
#[derive(Deserialize, JsonSchema)]
pub struct WebhookRotate {
    /// Its id
    id: String,
}

impl Operation for WebhookRotate {
    const SPEC: Spec = Spec::permanent("webhook rotate", "the old secret expires");
    type Answer = Changed<WebhookSecret>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (owner, before) = find(context, &self.id).await?;
        if context.config().webhooks.secret.is_some() {
            check_not_configured(&before, "webhooks.secret")?;
        }
        let after = Webhook {
            secret: new_secret(),
            old_secret: Some((before.secret.clone(), context.clock.steady() + ROTATION_TIME)),
            ..before.clone()
        };
        let change = call.change(format!("replace the secret of {}", described(&after)));
        change
            .make(
                context,
                save_with_secret(context.clone(), owner, Some(before), after),
            )
            .await
    }
}
