//! Checks that read all queued messages or all accounts of a tenant, or the audit log. Each gives up when its budget of records
//! is used. They block, and take a new snapshot for each page.
//!
//! Counters in the store would need no budget, but would cost every command something.

use std::{collections::BTreeMap, time::Duration};

use maintenance::maintenance::BACKUP_PREFIX;
use message::{MessageId, TenantId, Timestamp};
use operation_schema::{
    Problem,
    text::{duration, size},
    words::quoted,
};
use store::{
    read::{audit, directory, spool},
    record::{
        audit::{AuditEntry, AuditOutcome},
        reason::ReasonKind,
        spool::{Pause, RecipientState, Route, SpoolMessage, SpoolRecipient},
        state::AccountState,
    },
    store::Store,
};

use super::{Attention, AttentionKind, AttentionList, counted};

/// How many records are read at once.
const PAGE: usize = 256;
/// Mail that is not delivered within this time needs attention. Greylisting is over sooner.
const LONG_WAIT: Duration = Duration::from_secs(60 * 60);
/// The number of groups of waiting mail above which domains are no longer told apart.
const MAX_GROUPS: usize = 1000;
/// The share of its limit from which an account needs attention.
const NEARLY_FULL_PERCENT: u64 = 90;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Survey {
    Queue,
    Mailboxes,
}

#[derive(Clone)]
pub(crate) struct SurveyResult {
    pub(crate) at: Timestamp,
    /// The number of queued messages, or of nearly full accounts.
    pub(crate) count: usize,
    pub(crate) found: AttentionList,
    /// The problems of the operator's webhooks, whose events wait in the queues of tenants.
    pub(crate) of_server: AttentionList,
}

impl Survey {
    pub(crate) fn run(
        self,
        store: &Store,
        tenant: TenantId,
        now: Timestamp,
        budget: &mut usize,
    ) -> Result<Option<SurveyResult>, Problem> {
        let result = SurveyResult {
            at: now,
            count: 0,
            found: AttentionList::default(),
            of_server: AttentionList::default(),
        };
        match self {
            _ if *budget == 0 => Ok(None),
            Self::Queue => queue(store, tenant, result, budget),
            Self::Mailboxes => mailboxes(store, tenant, result, budget),
        }
    }
}

/// Subtracts records from the budget. Returns whether some of the budget is left.
fn spend(budget: &mut usize, records: usize) -> bool {
    *budget = budget.saturating_sub(records);
    *budget > 0
}

/// The messages that have the same kind of problem with the same domain or webhook.
struct StuckMail {
    first: MessageId,
    last: MessageId,
    messages: usize,
    /// The reason of the group's first message.
    why: String,
}

#[derive(Default)]
struct StuckGroups(BTreeMap<GroupKey, StuckMail>);

/// The kind of problem, the domain or webhook, and whether that webhook is the operator's.
type GroupKey = (AttentionKind, Option<String>, bool);

impl StuckGroups {
    /// Adds a recipient. The recipients of one message follow each other, and count once.
    fn add(&mut self, mut key: GroupKey, message: MessageId, why: &str) {
        if self.0.len() >= MAX_GROUPS && !self.0.contains_key(&key) {
            key.1 = None;
        }
        let group = self.0.entry(key).or_insert_with(|| StuckMail {
            first: message,
            last: message,
            messages: 1,
            why: why.to_owned(),
        });
        group.messages += usize::from(group.last != message);
        group.last = message;
    }

    /// Adds a problem to `result` for each group of stuck messages, the largest group first.
    fn report(self, result: &mut SurveyResult) {
        let mut groups = Vec::from_iter(self.0);
        groups.sort_unstable_by_key(|(_, group)| std::cmp::Reverse(group.messages));
        for ((kind, object, is_of_server), group) in groups {
            let list = if is_of_server {
                &mut result.of_server
            } else {
                &mut result.found
            };
            list.add(group.problem(kind, object, result.at));
        }
    }
}

fn queue(
    store: &Store,
    tenant: TenantId,
    mut result: SurveyResult,
    budget: &mut usize,
) -> Result<Option<SurveyResult>, Problem> {
    let mut groups = StuckGroups::default();
    for partition in spool::partitions_with_messages(&store.snapshot(), tenant)? {
        let mut after = None;
        loop {
            let view = store.snapshot();
            let page = spool::messages(&view, tenant, partition, after.as_deref(), PAGE)?;
            for (id, message) in page.rows {
                if !spend(budget, message.pending.into()) {
                    return Ok(None);
                }
                let recipients = spool::recipients_of(&view, tenant, id, &message)?;
                result.count += usize::from(
                    recipients
                        .iter()
                        .any(|(_, it)| !matches!(it.route, Route::Webhook(_))),
                );
                for (_, recipient) in &recipients {
                    let pause = match recipient.route.remote_domain() {
                        Some(domain) => spool::pause(&view, tenant, domain)?,
                        None => None,
                    };
                    if let Some((kind, object, why)) =
                        obstacle(&message, recipient, pause.as_ref(), result.at)
                    {
                        let is_of_server =
                            matches!(&recipient.route, Route::Webhook(route) if route.owner != tenant);
                        groups.add((kind, object.map(str::to_owned), is_of_server), id, why);
                    }
                }
            }
            let Some(next) = page.next else { break };
            after = Some(next);
        }
    }
    groups.report(&mut result);
    Ok(Some(result))
}

/// Why a queued recipient needs attention: the kind of problem, the domain or webhook concerned, and the reason. `None` if it needs none.
fn obstacle<'r>(
    message: &SpoolMessage,
    recipient: &'r SpoolRecipient,
    pause: Option<&'r Pause>,
    now: Timestamp,
) -> Option<(AttentionKind, Option<&'r str>, &'r str)> {
    let domain = recipient.route.remote_domain().map(|domain| domain.as_str());
    match (&recipient.route, &recipient.state, pause) {
        (Route::Webhook(_), RecipientState::Held { why, .. }, _) => {
            Some((AttentionKind::Webhook, domain?.split('.').next(), &why.text))
        }
        (Route::Webhook(_), ..) => None,
        // Mail in quarantine needs no attention, because it expires by itself.
        _ if recipient.is_quarantined() => None,
        // For mail that is held by the limit on new recipients, the first word of the reason is the sending account.
        (_, RecipientState::Held { why, .. }, _) if why.kind == ReasonKind::RateLimit && domain.is_some() => {
            Some((
                AttentionKind::NewRecipients,
                why.text.split(' ').next(),
                &why.text,
            ))
        }
        // Mail for root gets a group of its own, so that other held mail does not hide it.
        (_, RecipientState::Held { why, .. }, _) if ::queue::root_mail::is_written_to_root(recipient) => {
            Some((AttentionKind::Held, Some("root"), &why.text))
        }
        (_, RecipientState::Held { why, .. }, _) => Some((AttentionKind::Held, None, &why.text)),
        _ if ::queue::root_mail::waits_for_receiver(recipient) => Some((AttentionKind::RootMail, None, "")),
        (.., Some(pause)) => Some((AttentionKind::Paused, domain, &pause.why.text)),
        _ => {
            let why = recipient
                .last
                .as_ref()
                .map_or("no attempt has been made", |last| &last.why.text);
            (message.first_due() + LONG_WAIT <= now).then_some((AttentionKind::Waiting, domain, why))
        }
    }
}

impl StuckMail {
    fn problem(&self, kind: AttentionKind, object: Option<String>, now: Timestamp) -> Attention {
        if kind == AttentionKind::RootMail {
            return crate::root_mail::problem(self.messages);
        }

        let count = |one, several| counted(self.messages, one, several);
        let to = object
            .as_ref()
            .map(|object| format!(" to {object}"))
            .unwrap_or_default();
        let waiting = format!("{} for delivery{to}", count("message waits", "messages wait"));
        let (what, command) = match kind {
            AttentionKind::Held => (
                format!(
                    "{}{to} {} on hold",
                    count("message", "messages"),
                    if self.messages == 1 { "is" } else { "are" }
                ),
                "queue list --held".to_owned(),
            ),
            AttentionKind::NewRecipients => (
                format!(
                    "The account {} may be stolen: {} on hold",
                    object.as_deref().unwrap_or("of a sender"),
                    count("message is", "messages are")
                ),
                "queue list --why rate-limit".to_owned(),
            ),
            AttentionKind::Webhook => (
                format!(
                    "{} on hold, because a webhook has failed",
                    count("event is", "events are")
                ),
                object
                    .as_ref()
                    .map_or("webhook list".to_owned(), |id| format!("webhook attempts {id}")),
            ),
            AttentionKind::Paused => (
                format!("{waiting}, because no server can be reached"),
                "queue domains --paused".to_owned(),
            ),
            _ => (waiting, format!("queue why {}", self.first)),
        };
        let age = Duration::from_secs(now.since(self.first.id().timestamp()).as_secs().max(1));
        let why = format!("The first arrived {} ago. Reason: {}", duration(age), self.why);
        let problem = Attention {
            object,
            ..kind.problem(what, &why, &command)
        };
        match kind {
            AttentionKind::Held => problem.about(&self.first.to_string()).error_if(true),
            AttentionKind::NewRecipients => problem.error_if(true),
            _ => problem,
        }
    }
}

fn mailboxes(
    store: &Store,
    tenant: TenantId,
    mut result: SurveyResult,
    budget: &mut usize,
) -> Result<Option<SurveyResult>, Problem> {
    // A survey that would run out of its budget need not begin.
    if let Ok(Some(state)) = directory::tenant_state(&store.snapshot(), tenant)
        && state.accounts as usize >= *budget
    {
        return Ok(None);
    }

    let mut after = None;
    loop {
        let view = store.snapshot();
        let page = directory::accounts_page(&view, tenant, after.as_deref(), PAGE)?;
        if !spend(budget, page.rows.len()) {
            return Ok(None);
        }
        for (id, account) in page.rows {
            // Skip an account whose state cannot be read. The store counts damaged records, and that count is reported separately.
            let Ok(Some(AccountState { usage, limits, .. })) = directory::account_state(&view, tenant, id)
            else {
                continue;
            };
            let share = |used: u64, limit: Option<u64>| {
                limit.map(|limit| used.saturating_mul(100).checked_div(limit).unwrap_or(100))
            };
            if let Some(percent @ NEARLY_FULL_PERCENT..) =
                share(usage.octets, limits.octets).max(share(usage.messages, limits.messages))
            {
                let address = account.address.to_string();
                let why = format!(
                    "It has {} with {}. A full account gets no mail.",
                    counted(usage.messages as usize, "message", "messages"),
                    size(usage.octets)
                );
                let problem = AttentionKind::Mailbox.problem(
                    format!("{address} is {percent} % full"),
                    &why,
                    &format!("account show {}", quoted(&address)),
                );
                result.found.add(problem.about(&address).error_if(percent >= 100));
                result.count += 1;
            }
        }
        let Some(next) = page.next else {
            return Ok(Some(result));
        };
        after = Some(next);
    }
}

/// What the audit log says of the last backup that has ended.
#[derive(Clone, Default)]
pub(crate) enum LastBackup {
    #[default]
    Unknown,
    Never,
    Ended(Box<AuditEntry>),
}

impl LastBackup {
    pub(crate) fn find(store: &Store, mut budget: usize) -> Result<Self, Problem> {
        let mut after = None;
        while spend(&mut budget, PAGE) {
            let page = audit::newest(&store.snapshot(), after, PAGE)?;
            let found = page
                .rows
                .into_iter()
                .find(|it| it.what.starts_with(BACKUP_PREFIX) && it.outcome != AuditOutcome::Begun);
            match (found, page.next) {
                (Some(entry), _) => return Ok(Self::Ended(Box::new(entry))),
                (None, None) => return Ok(Self::Never),
                (None, next) => after = next,
            }
        }
        Ok(Self::Unknown)
    }
}
