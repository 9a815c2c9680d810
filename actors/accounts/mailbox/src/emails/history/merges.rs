//! Changes with the ids of JMAP. When a thread is merged into another, its emails are destroyed and created with new ids. RFC 8621 §3

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use message::{MessageId, ThreadId};
use operation_schema::Problem;

use super::{CopyLife, EmailHistory, ObjectChanges};
use crate::emails::{EmailState, ObjectId, ids::email_id};

impl EmailHistory<'_> {
    pub(super) fn read_merges(&mut self, since: EmailState) -> Result<(), Problem> {
        let index = &self.emails.index;
        self.merged = Arc::new(
            self.emails
                .mailboxes
                .merged_threads(&self.emails.snapshot, since)?,
        );

        let threads = self.merged.differences(&index.merged);
        for number in threads.iter().flat_map(|thread| index.with_thread(*thread)) {
            self.regrouped.push(CopyLife::of(index.rows.get(*number)));
        }
        for (copy, _) in &self.expunged {
            if threads.contains(&copy.thread) {
                self.regrouped.push(*copy);
            }
        }
        Ok(())
    }

    /// At most `limit` ids of emails that have changed; `None` if merges alone have changed too many.
    pub fn email_ids(&self, limit: usize) -> Result<Option<ObjectChanges<String>>, Problem> {
        let mut renamed = BTreeMap::new();
        for copy in &self.regrouped {
            if self.merged.root(copy.stored_thread) != copy.thread && self.existed_before(copy) {
                renamed.insert(copy.id, copy);
            }
        }
        let room = limit.saturating_sub(2 * renamed.len());
        if room == 0 {
            return Ok(None);
        }

        let page = self.emails(room);
        let merged_after = self
            .emails
            .mailboxes
            .merged_threads(&self.emails.snapshot, page.state)?;
        let mut copies = renamed;
        let listed = BTreeSet::from_iter(page.created.iter().chain(&page.updated).chain(&page.destroyed));
        copies.extend(
            self.copies()
                .filter(|copy| listed.contains(&copy.id))
                .map(|copy| (copy.id, copy)),
        );

        let mut before = BTreeSet::new();
        let mut after = BTreeSet::new();
        for (id, copy) in copies {
            if self.existed_before(copy) {
                before.insert(self.earlier_id(copy));
            }
            if self.existed(copy.thread, Some(id), page.state.at) {
                after.insert(email_id(
                    id,
                    copy.stored_thread,
                    merged_after.root(copy.stored_thread),
                ));
            }
        }
        Ok(Some(page.with_ids(&before, &after)))
    }

    /// At most `limit` ids of threads that have changed. After a merge the changes cannot be split into pages, so it is `None` if there
    /// are more.
    #[must_use]
    pub fn thread_ids(&self, limit: usize) -> Option<ObjectChanges<String>> {
        let page = self.threads(limit);
        let mut before = BTreeSet::from_iter(
            page.updated
                .iter()
                .chain(&page.destroyed)
                .map(ThreadId::object_id),
        );
        let mut after =
            BTreeSet::from_iter(page.updated.iter().chain(&page.created).map(ThreadId::object_id));

        for copy in &self.regrouped {
            before.remove(&copy.thread.object_id());
        }
        for copy in &self.regrouped {
            if self.existed_before(copy) {
                before.insert(self.merged.root(copy.stored_thread).object_id());
            }
            if self.emails.index.find(copy.id).is_some() {
                after.insert(copy.thread.object_id());
            }
        }

        let is_whole = !page.has_more && before.union(&after).count() <= limit;
        (is_whole || self.regrouped.is_empty()).then(|| page.with_ids(&before, &after))
    }

    /// The ids that emails had at the state from which the history starts.
    #[must_use]
    pub fn earlier_ids(&self, emails: impl Iterator<Item = MessageId>) -> Vec<String> {
        let changed = BTreeMap::from_iter(self.copies().map(|copy| (copy.id, copy)));
        let ids = emails.map(|id| match changed.get(&id) {
            Some(copy) => self.earlier_id(copy),
            None => self.emails.jmap_id(id),
        });
        ids.collect()
    }

    fn earlier_id(&self, copy: &CopyLife) -> String {
        email_id(copy.id, copy.stored_thread, self.merged.root(copy.stored_thread))
    }

    fn existed_before(&self, copy: &CopyLife) -> bool {
        self.existed(copy.thread, Some(copy.id), self.since)
    }
}

impl<T> ObjectChanges<T> {
    /// Rebuilds this page of changes from the JMAP ids that its objects have in the old state and in the new one.
    fn with_ids(&self, before: &BTreeSet<String>, after: &BTreeSet<String>) -> ObjectChanges<String> {
        ObjectChanges {
            state: self.state,
            has_more: self.has_more,
            created: after.difference(before).cloned().collect(),
            updated: after.intersection(before).cloned().collect(),
            destroyed: before.difference(after).cloned().collect(),
        }
    }
}
