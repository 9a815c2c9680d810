//! The emails and threads of each mailbox by date, and how many of them are unread.

use message::mailbox::SystemFlags;
use serde::{Deserialize, Serialize};

use super::order::{IndexRows, SortedBy};

/// Rows by date, the oldest first.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct DatedLists {
    /// One row number for each email.
    pub(super) emails: Vec<u32>,
    pub(super) mailboxes: Vec<MailboxLists>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct MailboxLists {
    pub(super) emails: Vec<u32>,
    /// The newest email that the mailbox has of each thread.
    pub(super) threads: Vec<u32>,
    pub(super) unread_emails: usize,
    pub(super) unread_threads: usize,
}

impl DatedLists {
    /// Builds the lists of emails and threads for these rows, which must be whole threads. The lists are not sorted yet.
    pub(super) fn of(rows: &IndexRows, numbers: &[u32], mailboxes: usize, trash: Option<usize>) -> Self {
        let mut lists = Self {
            emails: Vec::new(),
            mailboxes: vec![MailboxLists::default(); mailboxes],
        };
        let row = |it: &u32| rows.get(*it);
        let mut members = Vec::new();
        for thread in numbers.chunk_by(|one, other| row(one).thread == row(other).thread) {
            // Unread emails in Trash make a thread unread only there, and unread emails outside Trash only in the other mailboxes. RFC
            // 8621 §2
            let (mut unread_in_trash, mut unread_elsewhere) = (false, false);
            for email in thread.chunk_by(|one, other| row(one).id == row(other).id) {
                let copies = email.iter().filter(|it| row(it).is_visible());
                let is_unread = |flags: SystemFlags| flags.unseen() && !flags.has(SystemFlags::DRAFT);
                let is_unread = copies.clone().all(|it| is_unread(row(it).row.flags));
                lists.emails.extend(rows.first(email));
                for (number, copy) in copies.map(|it| (*it, row(it))) {
                    let mailbox = usize::from(copy.mailbox);
                    unread_in_trash |= is_unread && Some(mailbox) == trash;
                    unread_elsewhere |= is_unread && Some(mailbox) != trash;
                    members.push((mailbox, copy.id, copy.row.internal_date, number, is_unread));
                }
            }
            members.sort_unstable();
            members.dedup_by_key(|(mailbox, id, ..)| (*mailbox, *id));
            for emails in members.chunk_by(|one, other| one.0 == other.0) {
                let newest = emails.iter().max_by_key(|(_, id, date, ..)| (*date, *id));
                let Some(&(mailbox, _, _, newest, _)) = newest else {
                    continue;
                };
                let Some(list) = lists.mailboxes.get_mut(mailbox) else {
                    continue;
                };
                let is_unread = if Some(mailbox) == trash {
                    unread_in_trash
                } else {
                    unread_elsewhere
                };
                list.emails.extend(emails.iter().map(|(.., number, _)| number));
                list.threads.push(newest);
                list.unread_emails += emails.iter().filter(|(.., is_unread)| *is_unread).count();
                list.unread_threads += usize::from(is_unread);
            }
            members.clear();
        }
        lists
    }

    pub(super) fn remove(&mut self, rows: &IndexRows, old: &Self) {
        SortedBy::Date.remove(rows, &mut self.emails, &old.emails);
        for (lists, old) in self.mailboxes.iter_mut().zip(&old.mailboxes) {
            SortedBy::Date.remove(rows, &mut lists.emails, &old.emails);
            SortedBy::Date.remove(rows, &mut lists.threads, &old.threads);
            lists.unread_emails -= old.unread_emails;
            lists.unread_threads -= old.unread_threads;
        }
    }

    pub(super) fn insert(&mut self, rows: &IndexRows, new: Self) {
        SortedBy::Date.insert(rows, &mut self.emails, new.emails);
        self.mailboxes
            .resize_with(new.mailboxes.len(), MailboxLists::default);
        for (lists, new) in self.mailboxes.iter_mut().zip(new.mailboxes) {
            SortedBy::Date.insert(rows, &mut lists.emails, new.emails);
            SortedBy::Date.insert(rows, &mut lists.threads, new.threads);
            lists.unread_emails += new.unread_emails;
            lists.unread_threads += new.unread_threads;
        }
    }
}
