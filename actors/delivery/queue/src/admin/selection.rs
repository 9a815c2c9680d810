//! Selects the queued messages that a command applies to, either by their ids or by a filter. The messages are read in batches, so
//! the queue may have any length.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use crate::time::QueueTime;
use directory::tenants::listed;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    id::{AccountId, MessageId, TenantId},
    time::Timestamp,
};
use operation_schema::{Problem, words::quoted};
use runtime::admin::{AdminContext, Arg, Word};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    key::{Partition, spool::message as message_key},
    read::{ReadError, spool, trail},
    record::{
        directory::Identity,
        reason::{Reason, ReasonKind},
        spool::{Pause, RecipientNumber, RecipientState, SpoolMessage, SpoolRecipient},
    },
    store::Store,
    view::View,
};

/// The maximum number of messages that are scanned to fill one batch of matching messages.
const MAX_SCANNED_MESSAGES: usize = 100_000;
/// How many messages are read from the store at once.
const MESSAGES_PER_STORE_READ: usize = 256;

/// A selection of queued messages, by ids, by a filter, or by both.
#[derive(Default, Deserialize, JsonSchema)]
pub(crate) struct Selection {
    /// Ids of messages
    #[serde(default)]
    message: Vec<Arg<MessageId>>,
    #[serde(flatten)]
    filter: Filter,
}

/// The conditions that the selected recipients and their messages must all meet.
#[derive(Default, Deserialize, JsonSchema)]
pub(crate) struct Filter {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
    /// Only recipients whose mail goes to the servers of this domain
    domain: Option<Arg<DomainName>>,
    /// Only mail from this sender: an address, @ and a domain, or <> for reports
    sender: Option<Arg<Sender>>,
    /// Only these recipients: an address, or @ and a domain
    recipient: Option<Arg<Identity>>,
    /// Only messages that arrived at least this long ago, such as 2h
    older_than: Option<Arg<Duration>>,
    /// Only recipients that wait or are held for this reason
    #[schemars(extend("enum" = ReasonKind::ALL.iter().map(|kind| kind.name()).collect::<Vec<_>>()))]
    why: Option<Arg<ReasonKind>>,
    /// Only recipients that are held for an administrator
    #[serde(default)]
    held: bool,
    #[serde(skip)]
    spares_quarantine: bool,
    /// If set, only mail that this account has submitted matches.
    #[serde(skip)]
    login: Option<AccountId>,
}

/// The value of the sender filter: an address or a domain, or `None` for the null return path `<>`.
struct Sender(Option<Identity>);

impl Word for Sender {
    const FORMAT: &'static str = "sender";

    fn parse(word: &str) -> Result<Self, String> {
        match word {
            "<>" => Ok(Self(None)),
            word => Identity::parse(word).map(|identity| Self(Some(identity))),
        }
    }
}

fn matches_identity(address: &EmailAddress, identity: &Identity) -> bool {
    match identity {
        Identity::Address(wanted) => address.lookup_key() == wanted.lookup_key(),
        Identity::Domain(domain) => address.domain().name() == Some(domain),
    }
}

impl Filter {
    pub(super) fn of_domain(domain: DomainName) -> Self {
        Self {
            domain: Some(Arg(domain)),
            ..Self::default()
        }
    }

    fn matches_message(&self, message: &SpoolMessage, time: QueueTime) -> bool {
        let is_from = |sender: &Arg<Sender>| match (&message.reverse_path, &sender.0.0) {
            (ReversePath::Address(address), Some(identity)) => matches_identity(address, identity),
            (ReversePath::Null, None) => true,
            _ => false,
        };
        // Use the earlier of the system time and the steady time (which ignores clock jumps). `queue delete` selects by age too, so
        // a clock that is ahead must not make mail seem old.
        let age = time.earliest().since(message.arrived);

        self.sender.as_ref().is_none_or(is_from)
            && self.login.is_none_or(|login| message.login == Some(login))
            && self.older_than.as_ref().is_none_or(|least| least.0 <= age)
    }

    /// Reduces a message to its matching recipients. Returns `None` if the message or all its recipients do not match.
    fn keep_matching_recipients(&self, mut queued: QueuedMessage, time: QueueTime) -> Option<QueuedMessage> {
        let has_any = self.matches_message(&queued.message, time)
            && queued.retain_recipients(|queued, recipient| self.matches_recipient(queued, recipient));
        if has_any { Some(queued) } else { None }
    }

    fn matches_recipient(&self, queued: &QueuedMessage, recipient: &SpoolRecipient) -> bool {
        let domain = self.domain.as_ref();
        let identity = self.recipient.as_ref();
        let kind = queued.wait_reason(recipient).map(|reason| reason.kind);
        domain.is_none_or(|domain| recipient.route.remote_domain() == Some(&domain.0))
            && identity.is_none_or(|identity| matches_identity(&recipient.address, &identity.0))
            && self.why.as_ref().is_none_or(|wanted| kind == Some(wanted.0))
            && !(self.spares_quarantine && recipient.is_quarantined())
            && (!self.held || matches!(recipient.state, RecipientState::Held { .. }))
    }
}

/// A message in the queue with pending recipients.
#[derive(Clone)]
pub(super) struct QueuedMessage {
    pub(super) tenant: TenantId,
    pub(super) id: MessageId,
    pub(super) message: SpoolMessage,
    pub(super) recipients: Vec<(RecipientNumber, SpoolRecipient)>,
    /// The current pauses of the recipients' domains, whose servers could not be reached.
    pub(super) pauses: Vec<(DomainName, Pause)>,
}

impl QueuedMessage {
    fn read(
        view: &View,
        tenant: TenantId,
        id: MessageId,
        message: SpoolMessage,
        now: Timestamp,
    ) -> Result<Self, ReadError> {
        let recipients = spool::recipients(view, tenant, id)?;
        let mut pauses: Vec<(DomainName, Pause)> = Vec::new();
        for (_, recipient) in &recipients {
            if let Some(domain) = recipient.route.remote_domain()
                && !pauses.iter().any(|(known, _)| known == domain)
                && let Some(pause) = spool::pause(view, tenant, domain)?
                && pause.holds(now)
            {
                pauses.push((domain.clone(), pause));
            }
        }
        Ok(Self {
            tenant,
            id,
            message,
            recipients,
            pauses,
        })
    }

    /// Returns the backoff of the recipient's unreachable domain, if that backoff delays the recipient's next attempt.
    pub(super) fn delaying_domain_pause(&self, recipient: &SpoolRecipient) -> Option<&Pause> {
        let (Some(domain), RecipientState::Due(due)) = (recipient.route.remote_domain(), &recipient.state)
        else {
            return None;
        };
        let (_, pause) = self.pauses.iter().find(|(paused, _)| paused == domain)?;
        (*due < pause.until).then_some(pause)
    }

    /// The reason why a recipient is held, or why its last attempt or its domain's last connection has failed.
    pub(super) fn wait_reason<'a>(&'a self, recipient: &'a SpoolRecipient) -> Option<&'a Reason> {
        match (&recipient.state, self.delaying_domain_pause(recipient)) {
            (RecipientState::Held { why, .. }, _) => Some(why),
            (RecipientState::Due(_), Some(pause)) => Some(&pause.why),
            (RecipientState::Due(_), None) => recipient.last.as_ref().map(|last| &last.why),
        }
    }

    /// Keeps only the recipients that satisfy `is_wanted`. Returns whether any recipient is left.
    pub(super) fn retain_recipients(
        &mut self,
        mut is_wanted: impl FnMut(&Self, &SpoolRecipient) -> bool,
    ) -> bool {
        let mut recipients = std::mem::take(&mut self.recipients);
        recipients.retain(|(_, recipient)| is_wanted(self, recipient));
        self.recipients = recipients;
        !self.recipients.is_empty()
    }
}

/// Finds a queued message of any tenant by its id.
pub(super) async fn find_queued_message(
    context: &AdminContext,
    id: MessageId,
) -> Result<Option<QueuedMessage>, Problem> {
    let now = context.clock.timestamp();
    context
        .read(move |store| {
            let snapshot = store.snapshot();
            let Some(tenant) = spool::tenant_of(&snapshot, id)? else {
                return Ok(None);
            };
            let Some(message) = spool::message(&snapshot, tenant, id)? else {
                return Ok(None);
            };
            QueuedMessage::read(&snapshot, tenant, id, message, now).map(Some)
        })
        .await
}

pub(super) async fn require_queued(context: &AdminContext, id: MessageId) -> Result<QueuedMessage, Problem> {
    find_queued_message(context, id).await?.ok_or_else(|| {
        Problem::not_found(format!(
            "message {id} is not in the queue; trace {id} shows what happened to it"
        ))
    })
}

/// A position in the listing of all tenants' queued messages, used as a pagination cursor.
type QueuePosition = (TenantId, MessageId);

/// The tenants whose queues are read, each with its name if the server has several tenants.
type NamedTenants = Vec<(TenantId, Option<String>)>;

/// Reads the selected messages in batches, each message with only its selected recipients.
#[derive(Clone)]
pub(super) struct SelectionReader {
    context: AdminContext,
    filter: Arc<Filter>,
    tenants: Arc<NamedTenants>,
    next: UnreadMessages,
}

#[derive(Clone)]
enum UnreadMessages {
    /// The messages that were named by id and have not been returned yet.
    Messages(VecDeque<QueuedMessage>),
    /// The whole queue is scanned, continuing after this position.
    After(Option<QueuePosition>),
    End,
}

impl Selection {
    /// Selects all mail that an account has submitted, from any sender address.
    pub(super) fn submitted_by(account: AccountId) -> Self {
        let filter = Filter {
            login: Some(account),
            ..Filter::default()
        };
        Self {
            message: Vec::new(),
            filter,
        }
    }

    /// Excludes quarantined mail from the selection, unless that mail is requested by id or with `--why`.
    pub(super) const fn exclude_quarantine(&mut self) {
        self.filter.spares_quarantine = self.message.is_empty() && self.filter.why.is_none();
    }

    /// Whether neither ids nor a filter were given.
    pub(super) fn selects_all_mail(&self) -> bool {
        let filter = &self.filter;
        self.message.is_empty()
            && filter.tenant.is_none()
            && filter.domain.is_none()
            && filter.sender.is_none()
            && filter.recipient.is_none()
            && filter.older_than.is_none()
            && filter.why.is_none()
            && !filter.held
    }

    /// Adds the caller's tenant to the filter, so that the selection means the same when an operator repeats the command.
    pub(super) async fn add_caller_tenant(&mut self, context: &AdminContext) -> Result<(), Problem> {
        if let (None, Some(id)) = (&self.filter.tenant, context.store.tenant()) {
            let tenant = context.read(move |store| store::read::directory::tenant(&store.snapshot(), id));
            self.filter.tenant = tenant.await?.map(|tenant| tenant.name);
        }
        Ok(())
    }

    /// The command-line arguments that select the same messages after an administrator has held them, for the `queue release`
    /// command that is suggested as the way to undo the hold.
    pub(super) fn arguments_for_undoing_hold(&self) -> String {
        let filter = &self.filter;
        let sender = |Arg(Sender(identity)): &Arg<Sender>| {
            identity.as_ref().map_or("<>".to_owned(), Identity::to_string)
        };
        let options = [
            ("tenant", filter.tenant.clone()),
            ("domain", filter.domain.as_deref().map(DomainName::to_string)),
            ("sender", filter.sender.as_ref().map(sender)),
            ("recipient", filter.recipient.as_deref().map(Identity::to_string)),
        ];
        let options = options
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        let options = options.map(|(name, value)| format!(" --{name} {}", quoted(&value)));
        let ids = self.message.iter().map(|id| format!(" {}", id.0));
        let held = format!(" --why {}", ReasonKind::Operator.name());
        [held].into_iter().chain(options).chain(ids).collect()
    }

    pub(super) async fn reader(self, context: &AdminContext) -> Result<SelectionReader, Problem> {
        let mut reader = self.filter.reader(context, None).await?;
        if self.message.is_empty() {
            return Ok(reader);
        }

        let filter = &reader.filter;
        let time = QueueTime::of(&context.clock);
        let ids: BTreeSet<_> = self.message.into_iter().map(|id| id.0).collect();
        let mut messages = VecDeque::new();
        for id in ids {
            let queued = require_queued(context, id).await?;
            if filter.tenant.is_none() || reader.tenants.iter().any(|(tenant, _)| *tenant == queued.tenant) {
                messages.extend(filter.keep_matching_recipients(queued, time));
            }
        }
        reader.next = UnreadMessages::Messages(messages);
        Ok(reader)
    }
}

impl Filter {
    /// Creates a reader for the matching messages, starting after the message `after` if that is given.
    pub(super) async fn reader(
        self,
        context: &AdminContext,
        after: Option<MessageId>,
    ) -> Result<SelectionReader, Problem> {
        let filter = Arc::new(self);
        let of = Arc::clone(&filter);
        let (tenants, after) = context
            .read(move |store| {
                let view = store.snapshot();
                let mut tenants = listed(&view, of.tenant.as_deref())?;
                // When all tenants are listed, skip those without queued mail. That check reads every database shard, so a listing
                // for one tenant leaves it out and does not depend on other tenants' shards.
                if of.tenant.is_none() {
                    let queued = spool::tenants(&view)?;
                    tenants.retain(|(tenant, _)| queued.contains(tenant));
                }
                let after = after.map(|after| Ok::<_, Problem>((tenant_of(&view, after)?, after)));
                Ok::<_, Problem>((tenants, after.transpose()?))
            })
            .await?;

        Ok(SelectionReader {
            context: context.clone(),
            filter,
            tenants: Arc::new(tenants),
            next: UnreadMessages::After(after),
        })
    }
}

/// Finds the tenant of a message that is or was in the queue.
fn tenant_of(view: &View, id: MessageId) -> Result<TenantId, Problem> {
    let found = match spool::tenant_of(view, id)? {
        None => trail::tenant_of(view, id)?,
        found => found,
    };
    found.ok_or_else(|| Problem::not_found(format!("message {id} is unknown")))
}

impl SelectionReader {
    /// Reads the next batch of at most `limit` messages. A batch can be empty although more batches follow. Returns `None` after
    /// the last batch.
    pub(super) async fn read_next_batch(
        &mut self,
        limit: usize,
    ) -> Result<Option<Vec<QueuedMessage>>, Problem> {
        let time = QueueTime::of(&self.context.clock);
        match &mut self.next {
            UnreadMessages::End => Ok(None),
            UnreadMessages::Messages(messages) => {
                let found = messages.drain(..limit.min(messages.len())).collect();
                if messages.is_empty() {
                    self.next = UnreadMessages::End;
                }
                Ok(Some(found))
            }
            UnreadMessages::After(after) => {
                let tenants = Arc::clone(&self.tenants);
                let filter = Arc::clone(&self.filter);
                let after = *after;
                let read =
                    move |store: &Store| read_matching_batch(store, &tenants, after, &filter, time, limit);
                let (found, last) = self.context.read(read).await?;
                self.next = last.map_or(UnreadMessages::End, |last| UnreadMessages::After(Some(last)));
                Ok(Some(found))
            }
        }
    }

    /// The id of the last message that was scanned, as the cursor for the next page. Returns `None` if no more messages can follow.
    pub(super) fn last_scanned_message(&self) -> Option<MessageId> {
        match self.next {
            UnreadMessages::After(Some((_, last))) => Some(last),
            _ => None,
        }
    }

    /// The name of a tenant for display, or `None` if the server has only one tenant.
    pub(super) fn tenant_name(&self, tenant: TenantId) -> Option<&str> {
        let (_, name) = self.tenants.iter().find(|(known, _)| *known == tenant)?;
        name.as_deref()
    }
}

/// Reads up to `limit` matching messages after a position. Also returns the position at which to continue, if more may follow. Does
/// blocking reads of the store.
fn read_matching_batch(
    store: &Store,
    tenants: &NamedTenants,
    after: Option<QueuePosition>,
    filter: &Filter,
    time: QueueTime,
    limit: usize,
) -> Result<(Vec<QueuedMessage>, Option<QueuePosition>), ReadError> {
    let snapshot = store.snapshot();
    let mut found = Vec::new();
    let mut scanned = 0;

    let first = after.map_or_else(TenantId::default, |(tenant, _)| tenant);
    for (tenant, _) in tenants.iter().filter(|(tenant, _)| *tenant >= first) {
        let tenant = *tenant;
        let after = after.filter(|after| after.0 == tenant).map(|(_, after)| after);
        for partition in spool::partitions_with_messages(&snapshot, tenant)? {
            let started = after.filter(|after| Partition::of_message(*after) == partition);
            if started.is_none() && after.is_some_and(|after| Partition::of_message(after) > partition) {
                continue;
            }
            let mut position = started.map(|after| message_key(tenant, after).bytes);
            loop {
                let page = spool::messages(
                    &snapshot,
                    tenant,
                    partition,
                    position.as_deref(),
                    MESSAGES_PER_STORE_READ,
                )?;
                for (id, message) in page.rows {
                    scanned += 1;
                    if filter.matches_message(&message, time) {
                        let queued = QueuedMessage::read(&snapshot, tenant, id, message, time.system())?;
                        found.extend(filter.keep_matching_recipients(queued, time));
                    }
                    if found.len() >= limit || scanned >= MAX_SCANNED_MESSAGES {
                        return Ok((found, Some((tenant, id))));
                    }
                }
                position = page.next;
                if position.is_none() {
                    break;
                }
            }
        }
    }
    Ok((found, None))
}

#[cfg(test)]
mod tests {
    use fixture::Fixture;
    use store::command::{Command, CreateTenant};

    use super::*;

    #[tokio::test]
    async fn a_message_named_by_its_id_must_belong_to_the_named_tenant() {
        let fixture = Fixture::new().await;
        let other = CreateTenant {
            tenant: TenantId::new(2),
            name: "other".to_owned(),
            limits: Default::default(),
            max_accounts: None,
        };
        fixture.propose(Command::CreateTenant(other)).await.unwrap();
        let id = fixture.accept_text(b"\r\n", |_| {}).await.message;
        let context = AdminContext::new(fixture.node.clone(), Arc::clone(&fixture.config));
        for (tenant, expected) in [("default", 1), ("other", 0)] {
            let mut selection = Selection::default();
            selection.message.push(Arg(id));
            selection.filter.tenant = Some(tenant.to_owned());
            let mut reader = selection.reader(&context).await.unwrap();
            assert_eq!(
                reader.read_next_batch(9).await.unwrap().unwrap().len(),
                expected,
                "{tenant}"
            );
        }
    }
}
