//! Operations on the quarantine: for administrators, who release with `queue release`, and for each user on their own mail.

use std::{cmp::Reverse, time::Duration};

use directory::{accounts, current_snapshot, tenants::listed};
use message::{AccountId, EmailAddress, MessageId};
use operation_schema::{Octets, Problem, Scope, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use spam_signals::Preview;
use store::{
    command::{Command, Settle},
    read::spool,
    record::{
        reason::{Reason, ReasonKind},
        spool::Route,
        trail::Settlement,
    },
    store::Store,
};
use tenancy::quarantine::{Quarantined, send_digests};

/// The most messages in a list. The newest ones are listed.
const MAX_LISTED: usize = 500;
/// How many chunks of a message are searched for attachments.
const MAX_CHUNKS: u32 = 400;

/// A message in quarantine. Links in its texts are made harmless, as in example[.]org.
#[derive(Serialize, JsonSchema)]
pub struct QuarantineRow {
    id: String,
    arrived: Time,
    /// The sender as the message states it, which may be forged.
    from: String,
    to: Vec<String>,
    /// Empty in the list for administrators without the scope queue:read.
    subject: String,
    why: String,
}

/// A message in quarantine with the beginning of its text.
#[derive(Serialize, JsonSchema)]
pub struct QuarantinePreview {
    #[serde(flatten)]
    row: QuarantineRow,
    size: Octets,
    /// The beginning of the message as plain text; no remote content is loaded for it.
    text: String,
    /// The names of the attachments.
    attachments: Vec<String>,
}

impl QuarantinePreview {
    fn of(held: &Quarantined, preview: Preview) -> Self {
        Self {
            row: QuarantineRow {
                id: held.id.to_string(),
                arrived: held.message.arrived.into(),
                from: preview.author,
                to: held
                    .recipients
                    .iter()
                    .map(|(_, to)| to.address.shown().to_string())
                    .collect(),
                subject: preview.subject,
                why: held.why().to_owned(),
            },
            size: Octets(held.message.octets),
            text: preview.text,
            attachments: preview.files,
        }
    }
}

/// The previews of the newest of these quarantined messages. Blocks.
fn newest(store: &Store, mut found: Vec<Quarantined>) -> Result<Vec<QuarantinePreview>, Problem> {
    found.sort_by_key(|held| Reverse(held.id));

    let mut previews = Vec::new();
    for held in found.iter().take(MAX_LISTED) {
        if let Some(preview) = held.short_preview(store)? {
            previews.push(QuarantinePreview::of(held, preview));
        }
    }
    Ok(previews)
}

/// Finds a quarantined message by its id. Blocks.
fn find(store: &Store, id: MessageId) -> Result<Quarantined, Problem> {
    let view = store.snapshot();
    let tenant = spool::tenant_of(&view, id)?.ok_or_else(|| not_held(id))?;
    let message = spool::message(&view, tenant, id)?.ok_or_else(|| not_held(id))?;
    Quarantined::of(store, tenant, id, message)?.ok_or_else(|| not_held(id))
}

fn not_held(id: MessageId) -> Problem {
    Problem::not_found(format!("message {id} is not in quarantine"))
}

/// The message without its other recipients, who may be Bcc recipients; `None` if the account may not see it.
fn only_for(account: AccountId, mut held: Quarantined) -> Option<Quarantined> {
    held.recipients
        .retain(|(_, to)| to.route == Route::Local(account));
    let is_shown = held.accounts().next().is_some();
    is_shown.then_some(held)
}

fn require_self_release(context: &AdminContext) -> Result<(), Problem> {
    if !context.config().inbound.self_release {
        return Err(Problem::not_allowed(
            "only administrators see the quarantine, unless the operator sets inbound.self_release",
        ));
    }
    Ok(())
}

/// List the newest 500 messages in quarantine with their senders and subjects; queue release delivers one
#[derive(Deserialize, JsonSchema)]
pub struct QuarantineList {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for QuarantineList {
    const SPEC: Spec = Spec::read("quarantine list").administrators();
    type Answer = Vec<QuarantineRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let read = context.read(move |store| {
            let mut found = Vec::new();
            for (tenant, _) in listed(&store.snapshot(), self.tenant.as_deref())? {
                Quarantined::each(store, tenant, |held| found.push(held))?;
            }
            newest(store, found)
        });
        let mut rows = Vec::from_iter(read.await?.into_iter().map(|preview| preview.row));

        // Hide the subjects from a caller without the scope `queue:read`, such as the help desk, as the trails of messages do.
        if !call.caller.scopes.has(Scope::QueueRead) {
            rows.iter_mut().for_each(|row| row.subject.clear());
        }
        Ok(rows)
    }
}

/// Show the beginning of a message in quarantine as plain text, and the names of its attachments
#[derive(Deserialize, JsonSchema)]
pub struct QuarantineShow {
    /// Id of the message, from quarantine list
    message: Arg<MessageId>,
}

impl Operation for QuarantineShow {
    const SPEC: Spec = Spec::read("quarantine show").administrators();
    type Answer = QuarantinePreview;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<QuarantinePreview, Problem> {
        let id = self.message.0;
        let held = context.read(move |store| find(store, id)).await?;

        // The message is the mail of its recipients, so record the access where each of them can see who has read it.
        let directory = current_snapshot(context).await?;
        for (_, recipient) in &held.recipients {
            if let Route::Local(account) = recipient.route
                && let Some(address) = directory.address(account)
            {
                access::audit_mail_access(context, call, Self::SPEC.name, address, Scope::MailRead).await?;
            }
        }

        let read = context.read(move |store| {
            held.preview(store, MAX_CHUNKS)
                .map(|it| QuarantinePreview::of(&held, it))
        });
        read.await
    }
}

/// Send users the digest of their new mail in quarantine now, instead of once a day
#[derive(Deserialize, JsonSchema)]
pub struct QuarantineDigest {}

impl Operation for QuarantineDigest {
    const SPEC: Spec = Spec::permanent("quarantine digest", "the digests are delivered").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_self_release(context)?;
        let own = context.clone();
        let work = async move {
            let directory = current_snapshot(&own).await?;
            let sent = send_digests(&own, &directory, Duration::ZERO).await?;
            Ok(Notes {
                notes: vec![format!("digests: {sent}")],
            })
        };
        call.change("send the digests of the quarantine")
            .make(context, work)
            .await
    }
}

/// List the mail in quarantine that an account may release, which is none without inbound.self_release
#[derive(Deserialize, JsonSchema)]
pub struct MailQuarantine {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for MailQuarantine {
    const SPEC: Spec = Spec::read("mail quarantine").administrators();
    type Answer = Vec<QuarantinePreview>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let account = accounts::find(context, &self.address).await?;
        if !context.config().inbound.self_release {
            return Ok(Vec::new());
        }

        let read = context.read(move |store| {
            let mut found = Vec::new();
            Quarantined::each(store, account.tenant, |held| {
                found.extend(only_for(account.id, held))
            })?;
            newest(store, found)
        });
        read.await
    }
}

/// Deliver a message in quarantine to one account; needs inbound.self_release
#[derive(Deserialize, JsonSchema)]
pub struct MailRelease {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the message, from mail quarantine
    message: Arg<MessageId>,
}

impl Operation for MailRelease {
    const SPEC: Spec = Spec::permanent("mail release", "a delivery cannot be undone");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_self_release(context)?;
        let account = accounts::find(context, &self.address).await?;
        let id = self.message.0;
        let held = context.read(move |store| find(store, id)).await?;
        let held = only_for(account.id, held).ok_or_else(|| not_held(id))?;

        let own = context.clone();
        let why = Reason::new(
            ReasonKind::Operator,
            format!("released for {}", account.record.address),
        );
        let work = async move {
            for (number, recipient) in held.recipients {
                let release = Settle {
                    tenant: held.tenant,
                    message: id,
                    recipient: number,
                    attempt: recipient.attempts.saturating_add(1),
                    settlement: Settlement::Deferred {
                        next_due: own.clock.timestamp(),
                        why: why.clone(),
                    },
                    route: None,
                    actor: "/shell".to_owned(),
                    accept: None,
                };
                own.propose(Command::Settle(release)).await?;
            }
            Ok(Notes::default())
        };
        let change = call.change(format!("release message {id} for {}", account.record.address));
        change.make(context, work).await
    }
}
