//! Email/query and Email/queryChanges. RFC 8621 §4.4, §4.5
//!
//! The index has the list of each mailbox by date, so a page of it takes no search. Other queries go through that list, or
//! through that of all emails. If their order is by date and no total is wanted, they end when the page is full.

pub(crate) mod filter;
mod order;

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use jmap::{Comparator, MethodArguments, QueryCall, QueryChangesCall, QueryFilter};
use jmap_server::{JmapCall, Result};
use mail_api::{EmailAccount, EmailList, EmailState, Emails, IndexRow, ObjectId};
use message::{Id, MessageId, Timestamp};
use parking_lot::Mutex;
use serde_json::Value;

pub(crate) use self::order::SORT_OPTIONS;
use self::{
    filter::{EmailFilter, EmailSearch, SearchLimit},
    order::EmailOrder,
};
use crate::{account, changes::CANNOT_CALCULATE};

pub(crate) async fn query(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (query, account) = (QueryCall::parse(&mut args)?, account(&call)?);
    let selection = EmailQuery::new(&call, &account, &query.filter, &query.sort, &mut args)?;
    let (_waiting, limit) = SearchLimit::begin();
    let read = move |account: &_, emails: &Emails| {
        let wanted = match query.anchor.as_deref().map(MessageId::from_object_id) {
            _ if query.calculate_total => Wanted::All,
            Some(Some(anchor)) => Wanted::After(
                anchor,
                query.limit.saturating_add(query.anchor_offset.max(0) as usize),
            ),
            Some(None) => Wanted::First(0),
            None if query.position < 0 => Wanted::All,
            None => Wanted::First(query.limit.saturating_add(query.position as usize)),
        };
        let found = selection.run(&mut EmailSearch::new(account, emails, limit), wanted)?;
        let index_of = |id: &str| {
            found
                .positions(&[MessageId::from_object_id(id)?])
                .pop()
                .map(|(at, _)| at)
        };
        let id_at = |index| found.get(index).map(|id| emails.jmap_id(id)).unwrap_or_default();
        let state = emails.mailboxes.state().to_string();
        Ok(query.respond_by_index(&state, true, found.len(), &index_of, &id_at)?)
    };
    account.read(read).await
}

/// `Email/queryChanges`. Every email that may have moved is removed, and added again if it still matches. `upToId` is ignored, as
/// the RFC allows.
pub(crate) async fn changes(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (changes, account) = (QueryChangesCall::parse(&mut args)?, account(&call)?);
    let selection = EmailQuery::new(&call, &account, &changes.filter, &changes.sort, &mut args)?;
    let (_waiting, limit) = SearchLimit::begin();
    let read = move |account: &_, emails: &Emails| {
        let history = emails
            .history(&changes.since_query_state)?
            .ok_or(CANNOT_CALCULATE)?;
        let by_thread =
            selection.collapses || selection.filter.is_by_thread || selection.order.is_by_thread();
        let moved = history.moved(by_thread);
        let present = moved.iter().filter_map(|(id, _)| emails.index.find(*id));
        let wanted = match present.map(|email| email.row.internal_date).min() {
            _ if changes.calculate_total => Wanted::All,
            None => Wanted::First(0),
            Some(oldest) if selection.order.is_newest_first() => Wanted::Since(oldest),
            Some(_) => Wanted::All,
        };
        let found = selection.run(&mut EmailSearch::new(account, emails, limit), wanted)?;
        let added = found.positions(&Vec::from_iter(moved.iter().map(|(id, _)| *id)));
        let added = added
            .into_iter()
            .map(|(at, id)| (at, emails.jmap_id(id)))
            .collect();
        let removed = moved.iter().filter(|(_, existed)| *existed).map(|(id, _)| *id);
        let state = emails.mailboxes.state().to_string();
        Ok(changes.respond(&state, found.len(), history.earlier_ids(removed), added)?)
    };
    account.read(read).await
}

struct EmailQuery {
    filter: EmailFilter,
    order: EmailOrder,
    collapses: bool,
    /// The cache key of the query's results.
    name: Id,
}

/// How much of the results a call needs.
#[derive(Clone, Copy)]
enum Wanted {
    All,
    First(usize),
    /// This many results, starting at an anchor.
    After(MessageId, usize),
    /// The results received at or after this time, if the order is newest first.
    Since(Timestamp),
}

/// The last complete results of a query, for its other pages.
#[derive(Default)]
struct CachedResults(Mutex<Option<(EmailState, Arc<Vec<MessageId>>)>>);

enum QueryResults<'e> {
    Listed(EmailList<'e>),
    Found(Arc<Vec<MessageId>>),
}

impl EmailQuery {
    fn new(
        call: &JmapCall,
        account: &EmailAccount,
        filter: &QueryFilter,
        sort: &[Comparator],
        args: &mut MethodArguments,
    ) -> Result<Self> {
        let (collapses, parsed) = (args.flag("collapseThreads")?, EmailFilter::parse(call, filter)?);
        let text = format!("{:?}", (filter, &parsed.named, sort, collapses));
        Ok(Self {
            filter: parsed,
            order: EmailOrder::parse(sort)?,
            collapses,
            name: account.cache_name(&["query", &text]),
        })
    }

    fn run<'e>(&self, search: &mut EmailSearch<'e>, wanted: Wanted) -> Result<QueryResults<'e>> {
        let (index, mailbox) = (&search.emails.index, self.filter.mailbox);
        if self.filter.is_only_mailbox()
            && self.order.is_newest_first()
            && (mailbox.is_some() || !self.collapses)
        {
            return Ok(QueryResults::Listed(index.list(mailbox, self.collapses)));
        }
        let (cache, mailboxes) = (search.account.cache(), &search.emails.mailboxes);
        let resize = |octets| cache.resize_beside(self.name, octets, mailboxes.index_name);
        let state = mailboxes.state();
        let entry = cache.entry::<CachedResults>(self.name);
        let lock = || entry.0.lock();
        if let Some((_, ids)) = lock().clone().filter(|(of, _)| *of == state) {
            return Ok(QueryResults::Found(ids));
        }
        *lock() = None;
        resize(0);
        let (ids, is_complete) = self.search(search, wanted)?;
        let ids = Arc::new(ids);
        if is_complete {
            *lock() = Some((state, Arc::clone(&ids)));
            resize(ids.capacity() * size_of::<MessageId>());
        }
        Ok(QueryResults::Found(ids))
    }

    /// Searches for at least the wanted results. Also returns whether the results are complete.
    fn search<'e>(&self, search: &mut EmailSearch<'e>, wanted: Wanted) -> Result<(Vec<MessageId>, bool)> {
        let rows = search.emails.index.list(self.filter.mailbox, false).rows();
        let (rows, is_filtered): (Box<dyn Iterator<Item = &IndexRow>>, _) = match &self.order {
            order if order.is_newest_first() => (Box::new(rows), false),
            order if order.is_oldest_first() => (Box::new(rows.rev()), false),
            order => (
                Box::new(order.sort(search, &self.filter, rows)?.into_iter()),
                true,
            ),
        };
        let (mut ids, mut threads) = (Vec::new(), HashSet::new());
        let mut wanted = if is_filtered { Wanted::All } else { wanted };
        for row in rows {
            if matches!(wanted, Wanted::First(count) if ids.len() >= count)
                || matches!(wanted, Wanted::Since(oldest) if row.row.internal_date < oldest)
            {
                return Ok((ids, false));
            }
            if threads.contains(&row.thread) || !(is_filtered || search.matches(&self.filter, row)?) {
                continue;
            }
            if let Wanted::After(anchor, count) = wanted
                && anchor == row.id
            {
                wanted = Wanted::First(ids.len().saturating_add(count));
            }
            ids.push(row.id);
            threads.extend(self.collapses.then_some(row.thread));
        }
        Ok((ids, true))
    }
}

impl QueryResults<'_> {
    fn len(&self) -> usize {
        match self {
            Self::Listed(list) => list.len(),
            Self::Found(ids) => ids.len(),
        }
    }

    fn get(&self, position: usize) -> Option<MessageId> {
        match self {
            Self::Listed(list) => list.get(position).map(|row| row.id),
            Self::Found(ids) => ids.get(position).copied(),
        }
    }

    /// Those of these emails that are in the results, with their positions.
    fn positions(&self, wanted: &[MessageId]) -> Vec<(usize, MessageId)> {
        match self {
            Self::Listed(list) => wanted
                .iter()
                .filter_map(|id| Some((list.position(*id)?, *id)))
                .collect(),
            Self::Found(ids) => {
                let wanted: BTreeSet<_> = wanted.iter().collect();
                ids.iter()
                    .copied()
                    .enumerate()
                    .filter(|(_, id)| wanted.contains(id))
                    .collect()
            }
        }
    }
}
