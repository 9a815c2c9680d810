//! Mailing list posts that wait for a moderator. Such posts are in quarantine, so `queue release` also approves a post, and a post
//! is deleted after `inbound.quarantine_retention`.

use config::{Config, print_duration};
use directory::{Directory, lists::KnownList};
use message::{EmailAddress, MessageId, Timestamp, dsn::EnhancedCode};
use operation_schema::{Octets, Problem, Scope, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::Command,
    key::directory::HELD_POSTS,
    read::{ReadError, outbound::saved_after, spool, trail},
    record::{
        reason::{Reason, ReasonKind},
        spool::{RecipientNumber, Route},
        trail::Settlement,
    },
    view::View,
};

use crate::{
    attempt::{DueRecipient, Failure, truncate_for_record},
    bounce::ResultCommandBuilder,
};

/// The actor path that a post's trail (delivery history) shows for a moderator's decision.
const TRAIL_ACTOR_PATH: &str = "/moderation";

/// Composes the notice that asks the moderators for approval. Returns the text before and the text after the attached post.
pub(crate) fn compose_approval_request(
    config: &Config,
    list: &KnownList,
    (id, at): (MessageId, Timestamp),
    (held, reason): (MessageId, &str),
    link: Option<String>,
) -> (String, String) {
    let host = &config.server.hostname;
    let date = at.rfc5322();
    let list = &list.address;
    let domain = list.domain();
    let retention = print_duration(config.inbound.quarantine_retention);
    let link = link.map_or_else(String::new, |link| {
        format!("Approve or reject it here:\r\n\r\n    {link}\r\n\r\n")
    });
    // The X-Loop field keeps the notice out of mailing lists, to which a moderator's alias may lead.
    let before = format!(
        "From: <postmaster@{domain}>\r\nTo: moderators:;\r\nSubject: A post to {list} needs approval\r\nDate: {date}\r\n\
         Message-ID: <{id}@{host}>\r\nAuto-Submitted: auto-generated\r\nX-Loop: {list}\r\nMIME-Version: 1.0\r\n\
         Content-Type: multipart/mixed; boundary=\"{id}\"\r\n\r\n--{id}\r\n\r\n\
         The attached post is held, because {reason}.\r\nWithout a decision it is deleted after {retention}.\r\n\r\n{link}\
         An administrator can decide in the console, or run:\r\n\r\n    angarium mailing-list approve {list} {held}\r\n    \
         angarium mailing-list reject {list} {held}\r\n\r\n--{id}\r\nContent-Type: message/rfc822\r\n\r\n"
    );
    (before, format!("\r\n--{id}--\r\n"))
}

/// A post that waits for a moderator.
#[derive(Serialize, JsonSchema)]
pub struct HeldPost {
    message: String,
    /// The envelope sender (return path) of the post.
    pub sender: String,
    /// The subject of the post. In a listing it is empty unless the caller has the scope queue:read or accounts:write.
    pub subject: String,
    arrived: Time,
    size: Octets,
    #[serde(skip)]
    attempts: u32,
}

impl HeldPost {
    /// Reads the message `id`, if it is a post that waits for a moderator of this list. Does blocking reads of the store.
    fn read(view: &View, list: &KnownList, id: MessageId) -> Result<Option<Self>, ReadError> {
        let Some(found) = spool::recipient(view, list.tenant, id, RecipientNumber::default())? else {
            return Ok(None);
        };
        let to = &found.recipient;
        let is_held_post =
            to.is_quarantined() && matches!(to.route, Route::Members { .. }) && to.address == list.address;
        if !is_held_post {
            return Ok(None);
        }

        let headline = trail::accepted(view, list.tenant, id)?.map(|step| step.headline);
        Ok(Some(Self {
            message: id.to_string(),
            sender: found.message.reverse_path.to_string(),
            subject: search::decode::header_value(&headline.unwrap_or_default().subject),
            arrived: found.message.arrived.into(),
            size: Octets(found.message.octets),
            attempts: found.recipient.attempts,
        }))
    }

    /// Finds the held post of a list by its message id, or fails with "not found".
    pub async fn find(context: &AdminContext, list: &KnownList, id: MessageId) -> Result<Self, Problem> {
        let missing = format!("no post {id} waits for a moderator of {}", list.address);
        let list = list.clone();

        let found = context
            .read(move |store| Self::read(&store.snapshot(), &list, id))
            .await?;
        found.ok_or_else(|| Problem::not_found(missing))
    }
}

/// Approves or rejects a held post. The sender of a rejected post gets a bounce, unless the sender's address may be forged. If two
/// moderators decide at once, the store rejects the second decision.
pub async fn decide(
    context: &AdminContext,
    list: &KnownList,
    id: MessageId,
    is_approved: bool,
    who: &str,
) -> Result<(), Problem> {
    let attempt = HeldPost::find(context, list, id)
        .await?
        .attempts
        .saturating_add(1);

    let builder = ResultCommandBuilder {
        node: context,
        directory: context.service::<Directory>()?,
        config: &context.config(),
        tenant: list.tenant,
        actor: TRAIL_ACTOR_PATH,
    };
    let post = DueRecipient {
        message: id,
        number: RecipientNumber::default(),
    };

    let settle = if is_approved {
        let why = Reason::new(
            ReasonKind::Operator,
            truncate_for_record(format!("approved by {who}")),
        );
        builder.build_result_command(
            post,
            attempt,
            Settlement::Deferred {
                next_due: context.clock.timestamp(),
                why,
            },
        )
    } else {
        let reason = "A moderator of the list has rejected the message";
        let failure = Failure::explained(ReasonKind::Operator, EnhancedCode::new(5, 7, 1), reason);
        let settle = builder.build_list_refusal_command(post, attempt, &failure).await;
        // The bounce could not be written. Committing the resulting deferral would release the rejected post, so fail instead.
        if let Settlement::Deferred { why, .. } = &settle.settlement {
            return Err(Problem::unavailable(format!("the post is still held: {why}")));
        }
        settle
    };
    Ok(context.propose_until_taken(Command::Settle(settle)).await?)
}

/// List the posts that wait for a moderator of a mailing list
#[derive(Deserialize, JsonSchema)]
pub struct MailingListHeld {
    /// Address of the list
    #[schemars(extend("format" = "list"))]
    address: Arg<EmailAddress>,
    /// List at most this many posts (default: 1000)
    limit: Option<usize>,
}

impl Operation for MailingListHeld {
    const SPEC: Spec = Spec::read("mailing-list held");
    type Answer = Vec<HeldPost>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let list = KnownList::find(context, &self.address).await?;
        let limit = self.limit.unwrap_or(1000);
        let held = context.read(move |store| {
            let view = store.snapshot();
            let mut held = Vec::new();
            let mut marks = saved_after(&view, &HELD_POSTS, list.tenant, None);
            while held.len() < limit
                && let Some((id, _)) = marks.next().transpose()?
            {
                let Ok(id) = id.parse() else { continue };
                held.extend(HeldPost::read(&view, &list, id)?);
            }
            Ok::<_, ReadError>(held)
        });
        let mut held = held.await?;

        // Hide subjects from the help desk, as trails (delivery histories) do. Callers who may decide about posts need the
        // subjects.
        let scopes = call.caller.scopes;
        if !scopes.has(Scope::QueueRead) && !scopes.has(Scope::AccountsWrite) {
            held.iter_mut().for_each(|post| post.subject.clear());
        }
        Ok(held)
    }
}

macro_rules! decisions {
    ($($(#[$doc:meta])+ $name:ident: $verb:literal, $is_approved:literal, $effect:literal;)+) => {$(
        $(#[$doc])+
        #[derive(Deserialize, JsonSchema)]
        pub struct $name {
            /// Address of the list
            #[schemars(extend("format" = "list"))]
            address: Arg<EmailAddress>,
            /// Id of the held post
            message: Arg<MessageId>,
        }

        impl Operation for $name {
            const SPEC: Spec = Spec::permanent(concat!("mailing-list ", $verb), $effect).on(Server::Running);
            type Answer = Changed;

            async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
                let list = KnownList::find(context, &self.address).await?;
let id = self.message.0;
                HeldPost::find(context, &list, id).await?;
                let change = call.change(format!("{} the post {id} to {}", $verb, list.address));
                let at = context.clone();
let who = call.caller.name.clone();
                let work = async move { decide(&at, &list, id, $is_approved, &who).await.map(|()| Notes::default()) };
                change.make(context, work).await
            }
        }
    )+};
}

decisions! {
    /// Distribute a held post to the members of a mailing list
    MailingListApprove: "approve", true, "a delivery cannot be undone";
    /// Delete a held post of a mailing list; its sender is told
    MailingListReject: "reject", false, "the post is deleted";
}
