//! `Email/countUnread`: the unread counts beside the folders and labels of the web app.
//!
//! `unreadThreads` of RFC 8621 §2 also counts a thread whose unread email is in another mailbox, so Sent would show a count after
//! each reply. Here a thread counts for a mailbox only if an unread email is in it.
//!
//! The index knows how many unread emails a mailbox has, so its list is read only down to the oldest of them. The answer is cached
//! until an email changes.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use jmap::{JsonObject, MethodArguments};
use jmap_server::{JmapCall, Result};
use mail_api::{EmailAccount, EmailIndex, EmailState, Emails, IndexRow, ObjectId};
use message::{
    MailboxId, ThreadId,
    mailbox::{Flags, SpecialUse, SystemFlags},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use store::read::mailbox;

use crate::account;

/// The approximate memory, in bytes, that one count takes in a cached answer.
const FIGURE_BYTES: usize = 300;

#[derive(Default)]
struct CachedCounts(Mutex<Option<(CountedState, Value)>>);

/// The data on which the unread counts depend: the state of the emails, and which mailboxes are Junk and Trash.
type CountedState = (EmailState, Vec<MailboxId>);

#[derive(Default)]
struct KeywordCount {
    /// Unread emails that have the keyword themselves.
    emails: usize,
    /// Unread threads in which at least one email, read or not, has the keyword.
    threads: usize,
}

/// Answers `Email/countUnread`.
pub async fn count_unread(call: JmapCall, _: MethodArguments) -> Result<Value> {
    let read = |account: &EmailAccount, emails: &Emails| {
        let roles = [SpecialUse::Junk, SpecialUse::Trash];
        let thrown_away = roles.iter().filter_map(|role| emails.mailboxes.with_role(*role));
        let thrown_away = Vec::from_iter(thrown_away.map(|found| found.key.mailbox));
        let state = (emails.mailboxes.state(), thrown_away);

        let name = account.cache_name(&["unread"]);
        let entry = account.cache().entry::<CachedCounts>(name);
        let mut cached = entry.0.lock();
        if let Some((counted, answer)) = &*cached
            && *counted == state
        {
            return Ok(answer.clone());
        }

        let (mailboxes, keywords) = count(emails, &state.1)?;
        let bytes = (mailboxes.len() + keywords.len()) * FIGURE_BYTES;
        let answer = json!({"mailboxes": mailboxes, "keywords": keywords});
        *cached = Some((state, answer.clone()));
        account
            .cache()
            .resize_beside(name, bytes, emails.mailboxes.index_name);
        Ok(answer)
    };
    account(&call)?.read(read).await
}

/// The unread threads by mailbox, and the unread emails and threads by keyword. Mail in the mailboxes `thrown_away` (Junk and
/// Trash) is not counted for any keyword.
fn count(emails: &Emails, thrown_away: &[MailboxId]) -> Result<(JsonObject, JsonObject)> {
    let index = &emails.index;
    let mut by_mailbox = JsonObject::new();
    let mut unread_threads = HashSet::new();

    for found in emails.mailboxes.readable() {
        let id = found.key.mailbox;
        let unread = index
            .list(Some(id), false)
            .rows()
            .filter(|email| is_unread(index, email));
        let unread = unread.take(index.counts(id).unread_emails);
        let threads: HashSet<ThreadId> = unread.map(|email| email.thread).collect();

        if !threads.is_empty() {
            by_mailbox.insert(id.object_id(), json!({"threads": threads.len()}));
        }
        if !thrown_away.contains(&id) {
            unread_threads.extend(threads);
        }
    }

    let by_keyword = count_keywords(emails, &unread_threads, thrown_away)?;
    Ok((by_mailbox, by_keyword))
}

fn count_keywords(
    emails: &Emails,
    threads: &HashSet<ThreadId>,
    thrown_away: &[MailboxId],
) -> Result<JsonObject> {
    let index = &emails.index;
    let names = label_keywords(emails)?;
    if names.is_empty() {
        return Ok(JsonObject::new());
    }

    let mut counts: BTreeMap<&str, KeywordCount> = BTreeMap::new();
    for thread in threads {
        let mut of_thread = BTreeSet::new();
        for email in index.thread(*thread) {
            let mut of_email = BTreeSet::new();
            let mut is_kept = false;
            for copy in index.copies(email) {
                let mailbox = index.mailbox(copy).mailbox;
                let numbers = copy.row.keyword_numbers().iter();
                let found = numbers.filter_map(|number| names.get(&(mailbox, *number)));
                of_email.extend(found.map(String::as_str));
                is_kept |= !thrown_away.contains(&mailbox);
            }

            if is_kept && is_unread(index, email) {
                for keyword in &of_email {
                    counts.entry(*keyword).or_default().emails += 1;
                }
            }
            of_thread.append(&mut of_email);
        }
        for keyword in of_thread {
            counts.entry(keyword).or_default().threads += 1;
        }
    }

    let figures = counts.into_iter().map(|(keyword, count)| {
        (
            keyword.to_owned(),
            json!({"emails": count.emails, "threads": count.threads}),
        )
    });
    Ok(figures.collect())
}

/// The keywords that can be labels, in lower case, by their mailbox and their number in it. Those with a `$` belong to programs.
fn label_keywords(emails: &Emails) -> Result<HashMap<(MailboxId, u8), String>> {
    let mut names = HashMap::new();
    for found in emails.mailboxes.readable() {
        let keywords = mailbox::keywords(&emails.snapshot, found.key)?;
        for (number, keyword) in (0..=u8::MAX).zip(keywords.all()) {
            if !keyword.as_str().starts_with('$') {
                names.insert((found.key.mailbox, number), keyword.as_str().to_ascii_lowercase());
            }
        }
    }
    Ok(names)
}

/// Whether an email is unread, as `unreadEmails` defines it: neither read nor a draft. RFC 8621 §2
fn is_unread(index: &EmailIndex, email: &IndexRow) -> bool {
    let has = |flag| index.has_keyword(email, &Flags::new(flag, []));
    !has(SystemFlags::SEEN) && !has(SystemFlags::DRAFT)
}
