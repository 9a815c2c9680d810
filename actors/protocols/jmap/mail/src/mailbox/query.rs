//! Mailbox/query and Mailbox/queryChanges. RFC 8621 §2.3, §2.4

use std::cmp::Ordering;

use jmap::{Comparator, JmapError, JsonObject, MethodArguments, QueryCall, QueryChangesCall, QueryFilter};
use jmap_server::{JmapCall, Result};
use mail_api::{EmailAccount, ObjectId};
use search::fold;
use serde_json::Value;

use super::list::{MailboxList, MailboxObject};
use crate::{account, changes::CANNOT_CALCULATE};

pub(crate) async fn query(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let query = QueryCall::parse(&mut args)?;
    let selection = MailboxQuery::new(&call, &query.filter, &query.sort, &mut args)?;
    let read = move |call: &JmapCall, _: &_| {
        let (_, list) = current(call)?;
        Ok(query.respond(&list.hash, true, &selection.ids(&list))?)
    };
    call.read(read).await
}

pub(crate) async fn query_changes(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let changes = QueryChangesCall::parse(&mut args)?;
    let selection = MailboxQuery::new(&call, &changes.filter, &changes.sort, &mut args)?;
    let read = move |call: &JmapCall, _: &_| {
        let (account, list) = current(call)?;
        let old = list
            .earlier(&account, &changes.since_query_state)
            .ok_or(CANNOT_CALCULATE)?;
        let (mut removed, new) = (selection.ids(&old), selection.ids(&list));
        let (total, mut added, mut next) = (new.len(), Vec::new(), 0);
        // Ids that have kept their relative order are neither removed nor added.
        for (index, id) in new.into_iter().enumerate() {
            match removed.iter().skip(next).position(|old| *old == id) {
                Some(skipped) => {
                    next += skipped;
                    removed.remove(next);
                }
                None => added.push((index, id)),
            }
        }
        Ok(changes.respond(&list.hash, total, removed, added)?)
    };
    call.read(read).await
}

fn current(call: &JmapCall) -> Result<(EmailAccount, MailboxList)> {
    let account = account(call)?;
    let list = MailboxList::read(call, &account.node.store.snapshot(), &account.mailboxes()?)?;
    list.remember(&account);
    Ok((account, list))
}

enum MailboxTest {
    Parent(Option<String>),
    /// A text that the mailbox's name must contain, case-folded.
    Name(String),
    Role(Option<String>),
    HasRole(bool),
    IsSubscribed(bool),
}

struct MailboxQuery {
    filter: QueryFilter<Vec<MailboxTest>>,
    sort: Vec<Comparator>,
    sort_as_tree: bool,
    filter_as_tree: bool,
}

impl MailboxQuery {
    fn new(
        call: &JmapCall,
        filter: &QueryFilter,
        sort: &[Comparator],
        args: &mut MethodArguments,
    ) -> Result<Self> {
        if !sort
            .iter()
            .all(|it| matches!(it.property.as_str(), "name" | "sortOrder"))
        {
            return Err(JmapError::new("unsupportedSort")
                .because("mailboxes are sorted by name or sortOrder")
                .into());
        }
        let test = |(name, value): (String, Value)| match (name.as_str(), value) {
            ("parentId", Value::Null) => Ok(MailboxTest::Parent(None)),
            ("parentId", Value::String(id)) => Ok(MailboxTest::Parent(Some(call.id(&id)))),
            ("name", Value::String(text)) => Ok(MailboxTest::Name(fold(&text))),
            ("role", Value::Null) => Ok(MailboxTest::Role(None)),
            ("role", Value::String(role)) => Ok(MailboxTest::Role(Some(role))),
            ("hasAnyRole", Value::Bool(wanted)) => Ok(MailboxTest::HasRole(wanted)),
            ("isSubscribed", Value::Bool(wanted)) => Ok(MailboxTest::IsSubscribed(wanted)),
            ("parentId" | "name" | "role" | "hasAnyRole" | "isSubscribed", _) => {
                Err(JmapError::invalid_arguments(format!("{name} has the wrong type")))
            }
            _ => Err(JmapError::new("unsupportedFilter").because(format!("there is no condition {name}"))),
        };
        let mut tests = |condition: JsonObject| condition.into_iter().map(test).collect::<jmap::Result<_>>();
        Ok(Self {
            filter: filter.clone().try_map(&mut tests)?,
            sort: sort.to_vec(),
            sort_as_tree: args.flag("sortAsTree")?,
            filter_as_tree: args.flag("filterAsTree")?,
        })
    }

    fn ids(&self, list: &MailboxList) -> Vec<String> {
        let mut sorted: Vec<_> = list.objects.iter().map(|it| (it, fold(&it.name))).collect();
        sorted.sort_by(|one, other| self.compare(one, other));
        // For each mailbox by id, its position and whether it matches.
        let mut known: Vec<_> = sorted
            .iter()
            .enumerate()
            .map(|(at, (it, name))| (it.id, at, self.matches(it, name)))
            .collect();
        known.sort_unstable();
        let known_of =
            |it: &MailboxObject| known.get(known.binary_search_by_key(&it.id, |known| known.0).ok()?);
        let mut found = Vec::new();
        for mailbox in &list.objects {
            let upwards =
                std::iter::successors(Some(mailbox), |it| list.get(it.parent?)).filter_map(known_of);
            let levels = |as_tree| if as_tree { usize::MAX } else { 1 };
            if upwards
                .clone()
                .take(levels(self.filter_as_tree))
                .all(|(.., is_match)| *is_match)
            {
                let mut path: Vec<usize> = upwards
                    .take(levels(self.sort_as_tree))
                    .map(|(_, at, _)| *at)
                    .collect();
                path.reverse();
                found.push((path, mailbox.id));
            }
        }
        found.sort_unstable();
        found.iter().map(|(_, id)| id.object_id()).collect()
    }

    fn compare(&self, one: &(&MailboxObject, String), other: &(&MailboxObject, String)) -> Ordering {
        let by = |comparator: &Comparator| {
            let order = match comparator.property.as_str() {
                "name" => one.1.cmp(&other.1),
                _ => one.0.sort_order.cmp(&other.0.sort_order),
            };
            if comparator.is_ascending {
                order
            } else {
                order.reverse()
            }
        };
        self.sort.iter().map(by).fold(Ordering::Equal, Ordering::then)
    }

    fn matches(&self, mailbox: &MailboxObject, folded_name: &str) -> bool {
        let passes = |test: &MailboxTest| match test {
            MailboxTest::Parent(id) => mailbox.parent.map(|id| id.object_id()) == *id,
            MailboxTest::Name(text) => folded_name.contains(text),
            MailboxTest::Role(role) => mailbox.role == *role,
            MailboxTest::HasRole(wanted) => mailbox.role.is_some() == *wanted,
            MailboxTest::IsSubscribed(wanted) => mailbox.is_subscribed == *wanted,
        };
        self.filter.matches(&mut |tests| tests.iter().all(passes))
    }
}
