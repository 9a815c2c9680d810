//! The methods of mailboxes. RFC 8621 §2
//!
//! The store knows when the counts of a mailbox have changed, but not when its name, its rights or a subscription have. So the
//! state has a hash of these, under which the list is cached.

mod list;
mod query;
mod rights;
mod set;
mod tree;

use jmap::{ChangedIds, ChangesCall, GetCall, MethodArguments};
use jmap_server::{JmapCall, Result};
use mail_api::{Emails, ObjectId};
use serde_json::{Value, json};

pub(crate) use self::{
    list::MailboxList,
    query::{query, query_changes},
    set::set,
};
use crate::{account, changes::CANNOT_CALCULATE};

/// The most bytes in one level of a mailbox name.
pub(crate) const MAX_NAME_OCTETS: usize = 255;
const COUNTS: [&str; 4] = ["totalEmails", "unreadEmails", "totalThreads", "unreadThreads"];
/// The properties of a Mailbox. `shareWith` must stay the last one.
const PROPERTIES: [&str; 12] = [
    "id",
    "name",
    "parentId",
    "role",
    "sortOrder",
    "totalEmails",
    "unreadEmails",
    "totalThreads",
    "unreadThreads",
    "myRights",
    "isSubscribed",
    "shareWith",
];

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let defaults = match &PROPERTIES {
        all if call.uses(crate::MAIL_SHARING.uri) => &all[..],
        [others @ .., _] => &others[..],
    };
    let get = GetCall::parse(&mut args, defaults, &|name| PROPERTIES.contains(&name))?;
    let account = account(&call)?;
    let read = move |account: &_, emails: &Emails| {
        let list = MailboxList::read(&call, &emails.snapshot, &emails.mailboxes)?;
        list.remember(account);
        let objects = list
            .objects
            .iter()
            .map(|it| it.to_json(emails.index.counts(it.id)));
        Ok(get.respond_from(&list.state(), objects.collect())?)
    };
    account.read(read).await
}

pub(crate) async fn changes(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (changes, account) = (ChangesCall::parse(&mut args)?, account(&call)?);
    let read = move |account: &_, emails: &Emails| {
        let list = MailboxList::read(&call, &emails.snapshot, &emails.mailboxes)?;
        list.remember(account);
        let (hash, email_state) = changes.since_state.split_once('.').ok_or(CANNOT_CALCULATE)?;
        let old = list.earlier(account, hash).ok_or(CANNOT_CALCULATE)?;
        // If another mailbox has become Trash, the counts of unread threads may have changed in every mailbox.
        let history = emails.history(email_state)?;
        let recounted = history.filter(|_| old.with_role("trash") == list.with_role("trash"));
        let recounted = recounted.map(|history| history.recounted());

        let mut ids = ChangedIds {
            new_state: list.state(),
            ..ChangedIds::default()
        };
        let mut has_only_counts = true;
        for new in &list.objects {
            let Some(old) = old.get(new.id) else {
                ids.created.push(new.id.object_id());
                continue;
            };
            has_only_counts &= old == new;
            if old != new || recounted.as_ref().is_none_or(|it| it.contains(&new.id)) {
                ids.updated.push(new.id.object_id());
            }
        }
        let destroyed = old.objects.iter().filter(|it| list.get(it.id).is_none());
        ids.destroyed.extend(destroyed.map(|it| it.id.object_id()));
        has_only_counts &= ids.created.is_empty() && ids.destroyed.is_empty();
        if ids.created.len() + ids.updated.len() + ids.destroyed.len() > changes.max_changes {
            return Err(CANNOT_CALCULATE
                .because("more mailboxes than maxChanges have changed")
                .into());
        }
        let mut response = changes.respond(ids);
        if let Value::Object(members) = &mut response {
            members.insert(
                "updatedProperties".into(),
                json!(has_only_counts.then_some(COUNTS)),
            );
        }
        Ok(response)
    };
    account.read(read).await
}
