//! Finds messages by their trails (delivery histories), and decides what a caller may see of them. There is no search index: the
//! trails are read backwards in time, a bounded number for each page.
//!
//! An index would cost every message several keys, and few messages are ever looked for. Only the fields that a caller may see are
//! searched, because otherwise the help desk could guess subjects word by word.

mod sentences;

use std::{net::IpAddr, ops::ControlFlow};

use invariant::Invariant;
use message::{EmailAddress, MessageId, ReversePath, TenantId, Timestamp, mailbox::SpecialUse};
use operation_schema::{Octets, Page, Problem, Role, Scope, Spec, Time};
use refusals::{RefusalList, RefusalPage, RefusalRow};
use runtime::admin::{AdminContext, Arg, Call, Caller, Operation, Reach};
use schemars::JsonSchema;
use search::{decode::header_value, fold};
use serde::{Deserialize, Serialize};
use store::{
    key::{mailbox::MailboxKey, trail::TrailKey},
    read::{directory, mailbox, trail},
    record::{
        ban::Network,
        trail::{Settlement, TrailEvent, TrailStep},
    },
    view::View,
};

pub use self::sentences::Trail;

/// The default and the maximum number of messages on a page of `find`.
const DEFAULT_LISTED_MESSAGES: u64 = 100;
const MAX_LISTED_MESSAGES: u64 = 1000;
/// The maximum number of trails (delivery histories) that are searched for one page of results.
const MAX_SEARCHED_TRAILS: usize = 50_000;

/// Find messages that this server has accepted or refused, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct Find {
    /// A part of an address, a subject or a Message-ID, or the id from the reply to the sender
    search: Option<String>,
    /// Only from this IP address or network
    client: Option<Arg<Network>>,
    /// Only from this time on
    since: Option<Arg<Timestamp>>,
    /// Only up to this time
    until: Option<Arg<Timestamp>>,
    /// Number of messages (default: 100)
    limit: Option<u64>,
    /// Continue after this message; a page may be empty although others follow
    after: Option<Arg<MessageId>>,
}

/// A page of accepted messages. The first page also lists the newest refused messages.
#[derive(Serialize, JsonSchema)]
pub struct FoundMail {
    /// Remarks that say why the list of refused messages may be incomplete.
    notes: Vec<String>,
    /// The accepted messages on this page, the newest first.
    pub items: Vec<FoundMessage>,
    /// The value of `after` for the next page; null on the last page.
    pub next: Option<String>,
    refused: Vec<RefusalRow>,
}

impl From<FoundMail> for Page<FoundMessage> {
    fn from(found: FoundMail) -> Self {
        Self {
            items: found.items,
            next: found.next,
        }
    }
}

/// An accepted message that matches the search.
#[derive(Serialize, JsonSchema)]
pub struct FoundMessage {
    id: String,
    at: Time,
    /// The delivery state of the recipient that needs the most attention.
    state: DeliveryState,
    /// The recipients for whom the message was stored in Junk.
    #[schemars(extend("x-json-only" = true))]
    junk_for: Vec<String>,
    /// The envelope sender; empty for bounces and other mail with the null return path.
    from: String,
    /// The first 100 recipients of the message.
    to: Vec<String>,
    /// The subject; null unless the caller has both the administrator role and the scope queue:read.
    subject: Option<String>,
    size: Octets,
    message_id: Option<String>,
    tenant: Option<String>,
}

/// The delivery state of a recipient. States that are listed later need more attention.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum DeliveryState {
    Delivered,
    Removed,
    Queued,
    Deferred,
    Bounced,
    Held,
}

impl DeliveryState {
    fn from_history(recipient: u16, steps: &[(TrailKey, TrailStep)]) -> Self {
        let own = steps
            .iter()
            .filter(|(key, _)| key.recipient.is_some_and(|number| number.get() == recipient));
        match own.max_by_key(|(key, _)| key.step).map(|(_, step)| &step.event) {
            None | Some(TrailEvent::Accepted { .. } | TrailEvent::Filtered { .. }) => Self::Queued,
            Some(TrailEvent::Appended { .. } | TrailEvent::Settled(Settlement::Delivered { .. })) => {
                Self::Delivered
            }
            Some(TrailEvent::Settled(Settlement::Deferred { .. })) => Self::Deferred,
            Some(TrailEvent::Settled(Settlement::Bounced { .. })) => Self::Bounced,
            Some(TrailEvent::Settled(Settlement::Held { .. })) => Self::Held,
            Some(TrailEvent::Removed { .. }) => Self::Removed,
        }
    }
}

impl Operation for Find {
    const SPEC: Spec = Spec::read("find").argument("search");
    type Answer = FoundMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let mut refusals = match self.after {
            None => self.refused_mail_query().run(context, call).await?,
            Some(_) => RefusalPage::default(),
        };
        if refusals.next.is_some() {
            let note = "there are more refusals; the command refusals lists all";
            refusals.notes.push(note.to_owned());
        }

        let caller = call.caller.clone();
        let accepted = context.read(move |store| self.read_result_page(&store.snapshot(), &caller));
        let Page { items, next } = accepted.await?;
        Ok(FoundMail {
            notes: refusals.notes,
            items,
            next,
            refused: refusals.items,
        })
    }
}

impl Find {
    fn refused_mail_query(&self) -> RefusalList {
        RefusalList {
            search: self.search.clone(),
            client: self.client.clone(),
            since: self.since.clone(),
            until: self.until.clone(),
            limit: self.limit,
            after: None,
        }
    }

    fn is_selected(&self, message: &VisibleMessage) -> bool {
        let is_client = |network: &Network| message.client.is_some_and(|client| network.contains(client));
        self.client.as_deref().is_none_or(is_client)
            && self.since.as_deref().is_none_or(|since| message.at.0 >= *since)
            && self.until.as_deref().is_none_or(|until| message.at.0 <= *until)
    }

    fn read_result_page(&self, view: &View, caller: &Caller) -> Result<Page<FoundMessage>, Problem> {
        let search = self.search.as_deref().unwrap_or_default().trim();
        // The user may have pasted a whole SMTP reply, whose last word is the message's id.
        let named = match search.rsplit(' ').next().map(str::parse) {
            Some(Ok(id)) if self.after.is_none() => VisibleMessage::read(view, id, caller)?,
            _ => None,
        };

        let mut found = Vec::from_iter(named);
        let mut next = None;
        if found.is_empty() {
            let limit = self
                .limit
                .unwrap_or(DEFAULT_LISTED_MESSAGES)
                .clamp(1, MAX_LISTED_MESSAGES) as usize;
            let wanted = fold(search);
            let mut examined = 0;
            trail::newest_first(view, self.after.as_deref().copied(), &mut |tenant, id, first| {
                found.extend(
                    VisibleMessage::from_first_step(view, tenant, id, &first, caller)
                        .filter(|it| self.is_selected(it) && it.matches_search_text(&wanted)),
                );
                examined += 1;
                if found.len() < limit && examined < MAX_SEARCHED_TRAILS {
                    return ControlFlow::Continue(());
                }
                next = Some(id.to_string());
                ControlFlow::Break(())
            })?;
        }

        let items = found
            .iter()
            .map(|it| it.build_result_row(view, &trail::of_message(view, it.tenant, it.id)?));
        Ok(Page {
            items: items.collect::<Result<_, _>>()?,
            next,
        })
    }
}

/// Whether the caller may see subjects and crash reports, which can quote a message. The help desk and read-only users of the shell
/// may not.
fn may_see_content(caller: &Caller) -> bool {
    caller.scopes.has(Scope::QueueRead) && caller.role == Role::Administrator
}

/// The facts about an accepted message that the caller may see. Only these facts are searched, so that a search reveals nothing
/// else.
struct VisibleMessage {
    tenant: TenantId,
    id: MessageId,
    at: Time,
    client: Option<IpAddr>,
    from: String,
    /// The recipients that the caller may see, each with its index in the envelope.
    recipients: Vec<(u16, String)>,
    subject: Option<String>,
    message_id: Option<String>,
    size: Octets,
}

impl VisibleMessage {
    fn read(view: &View, id: MessageId, caller: &Caller) -> Result<Option<Self>, Problem> {
        let Some(tenant) = trail::tenant_of(view, id)? else {
            return Ok(None);
        };
        let first = trail::accepted(view, tenant, id)?;
        Ok(first.and_then(|first| Self::from_first_step(view, tenant, id, &first, caller)))
    }

    fn from_first_step(
        view: &View,
        tenant: TenantId,
        id: MessageId,
        first: &TrailStep,
        caller: &Caller,
    ) -> Option<Self> {
        let TrailEvent::Accepted {
            arrival,
            reverse_path,
            recipients,
            octets,
            ..
        } = &first.event
        else {
            return None;
        };

        let reach = &caller.reach;
        let headline = &first.headline;
        let sender = match reverse_path {
            ReversePath::Address(sender) => Some(sender),
            ReversePath::Null => None,
        };
        // The message counts as sent by the caller's own users only if it was submitted with a login, because otherwise anybody can
        // claim to be the sender.
        let is_sender = arrival.login.is_some() && sender.is_some_and(|sender| reach.has_address(sender));
        let named = (0..).zip(recipients).filter_map(|(number, recipient)| {
            let alias = headline.aliases.iter().find(|(other, ..)| *other == number);
            let (address, alias) =
                alias.map_or((&recipient.address, None), |(_, alias, own)| (own, Some(alias)));
            Some((number, recipient_name(view, reach, is_sender, address, alias)?))
        });
        let recipients: Vec<_> = named.collect();

        let decoded =
            |value: &[u8]| (!value.is_empty()).then(|| header_value(value).replace(['\r', '\n'], ""));
        if recipients.is_empty() {
            return None;
        }
        Some(Self {
            tenant,
            id,
            at: first.at.into(),
            client: arrival.peer.map(|peer| peer.ip()),
            from: sender
                .map(|sender| sender.shown().to_string())
                .unwrap_or_default(),
            recipients,
            subject: decoded(&headline.subject).filter(|_| may_see_content(caller)),
            message_id: decoded(&headline.message_id),
            size: Octets(*octets),
        })
    }

    fn matches_search_text(&self, folded: &str) -> bool {
        let addresses = self.recipients.iter().map(|(_, name)| name).chain([&self.from]);
        addresses
            .chain(&self.subject)
            .chain(&self.message_id)
            .any(|text| fold(text).contains(folded))
    }

    fn recipients_with_junk_copy(
        &self,
        view: &View,
        steps: &[(TrailKey, TrailStep)],
    ) -> Result<Vec<String>, Problem> {
        let mut names = Vec::new();
        for (key, step) in steps {
            let TrailEvent::Appended {
                account, appended, ..
            } = &step.event
            else {
                continue;
            };
            let is_of_step = |number: u16| key.recipient.is_some_and(|it| it.get() == number);
            let Some((_, name)) = self.recipients.iter().find(|(number, _)| is_of_step(*number)) else {
                continue;
            };

            let entry = mailbox::entry(view, MailboxKey::new(self.tenant, *account, appended.mailbox))?;
            if entry.is_some_and(|it| it.mailbox.special_use == Some(SpecialUse::Junk)) {
                names.push(name.clone());
            }
        }

        names.dedup();
        Ok(names)
    }

    fn build_result_row(
        &self,
        view: &View,
        steps: &[(TrailKey, TrailStep)],
    ) -> Result<FoundMessage, Problem> {
        let states = self
            .recipients
            .iter()
            .map(|(number, _)| DeliveryState::from_history(*number, steps));
        let mut to: Vec<_> = self.recipients.iter().map(|(_, name)| name.clone()).collect();
        to.dedup();
        Ok(FoundMessage {
            id: self.id.to_string(),
            at: self.at,
            state: states
                .max()
                .expect_or(DeliveryState::Queued, "a found message has a recipient"),
            junk_for: self.recipients_with_junk_copy(view, steps)?,
            from: self.from.clone(),
            to,
            subject: self.subject.clone(),
            size: self.size,
            message_id: self.message_id.clone(),
            tenant: directory::tenant(view, self.tenant)?.map(|tenant| tenant.name),
        })
    }
}

/// The address that is shown to the caller for a recipient, or `None` if the caller may not see that recipient. A sender does not
/// learn where somebody else's alias leads.
fn recipient_name(
    view: &View,
    reach: &Reach,
    is_sender: bool,
    address: &EmailAddress,
    alias: Option<&EmailAddress>,
) -> Option<String> {
    let is_own = |address: &EmailAddress| {
        let is_in_view = |name| matches!(directory::tenant_of_domain(view, name), Ok(Some(_)));
        *reach == Reach::Server
            || reach.has_address(address) && address.domain().name().is_some_and(is_in_view)
    };
    match alias {
        Some(alias) if is_own(alias) || is_own(address) => {
            Some(format!("{} (via {})", address.shown(), alias.shown()))
        }
        _ if is_sender || reach.has_address(address) => Some(alias.unwrap_or(address).shown().to_string()),
        _ => None,
    }
}
