//! Searches in several mailboxes at once.

use std::collections::{BTreeMap, BTreeSet};

use imap::{ImapError, Matcher, OpenMessage};
use message::{
    EmailAddress, MailboxId, Timestamp,
    mailbox::{MailboxName, SpecialUse, SystemFlags},
};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use search::{Scope, TextKey, parts::has_attachment};
use serde::{Deserialize, Serialize};

use crate::{
    EmailAccount, Emails, IndexRow,
    account::{MailAccount, no_message, unreadable},
    found::{EmailId, FoundMail},
    list::MAX_WORK,
    mailbox_ref,
};

/// The most messages on a page. The text of each is read for its preview.
pub(crate) const MAX_FOUND: u64 = 100;
/// The most words and phrases in a search.
const MAX_WORDS: usize = 32;
/// The search effort ([`Matcher::work`]) after which counting the matches is given up: about two seconds.
const MAX_COUNTING_WORK: usize = 6 * MAX_WORK;
/// The search effort ([`Matcher::work`]) that is charged for reading the list of a message's MIME parts.
const PARTS_WORK: usize = 2048;

/// Search the messages of several mailboxes, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct MailSearch {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Only those with each of these words and "quoted phrases" in the header or the body
    search: Option<String>,
    /// Names of the mailboxes (default: all but those for junk and trash)
    #[serde(default)]
    mailboxes: Vec<String>,
    /// Only those with this text in From
    from: Option<String>,
    /// Only those with this text in To or Cc
    to: Option<String>,
    /// Only those with this text in Subject
    subject: Option<String>,
    /// Only those without $seen
    #[serde(default)]
    unseen: bool,
    /// Only those with $flagged
    #[serde(default)]
    flagged: bool,
    /// Only those with an attachment
    #[serde(default)]
    has_attachment: bool,
    /// Only those received at this time or later, such as 2026-12-24T18:00:00Z
    since: Option<Arg<Timestamp>>,
    /// Only those received before this time
    before: Option<Arg<Timestamp>>,
    /// Only the message with this id of JMAP, which may also be in junk or trash
    email: Option<Arg<EmailId>>,
    /// List the oldest first
    #[serde(default)]
    oldest_first: bool,
    /// Also count the matches of all pages
    #[serde(default)]
    count: bool,
    /// Number of messages (default and at most: 100)
    limit: Option<u64>,
    /// Continue after this message; a page may be empty although others follow
    after: Option<Arg<EmailId>>,
}

/// A page of the messages that a search has found.
#[derive(Serialize, JsonSchema)]
pub struct FoundPage {
    /// The items of this page.
    items: Vec<FoundMail>,
    /// The value of `after` for the next page; null on the last page.
    next: Option<String>,
    /// The matches of all pages. Missing without count, or if counting would take too long.
    #[serde(skip_serializing_if = "Option::is_none")]
    total: Option<usize>,
}

/// Tests messages against the conditions of a search.
struct SearchFilter<'s> {
    search: &'s MailSearch,
    account: &'s EmailAccount,
    emails: &'s Emails,
    mailboxes: BTreeSet<MailboxId>,
    texts: Vec<Vec<TextKey>>,
    matchers: BTreeMap<MailboxId, Matcher>,
    /// The search effort ([`Matcher::work`]) that all tests have used so far.
    work: usize,
}

impl<'s> SearchFilter<'s> {
    fn new(search: &'s MailSearch, account: &'s EmailAccount, emails: &'s Emails) -> Result<Self, Problem> {
        Ok(Self {
            search,
            account,
            emails,
            mailboxes: search.searched_mailboxes(emails)?,
            texts: search.texts()?,
            matchers: BTreeMap::new(),
            work: 0,
        })
    }

    /// The copy to examine, if the message is in a searched mailbox and has the wanted date and flags. Reads nothing.
    fn searched_copy(&self, row: &'s IndexRow) -> Option<&'s IndexRow> {
        let emails = self.emails;
        let mut copies = emails.index.copies(row);
        let searched = copies.find(|copy| self.mailboxes.contains(&emails.index.mailbox(copy).mailbox));
        searched.filter(|_| self.search.has_date_and_flags(emails, row))
    }

    /// Whether a copy has the wanted texts and an attachment, if one is wanted. Blocks.
    fn matches(&mut self, copy: &IndexRow) -> Result<bool, Problem> {
        match self.examine(copy) {
            Err(ImapError::Expunged) => Ok(false),
            is_match => is_match.map_err(unreadable),
        }
    }

    fn examine(&mut self, copy: &IndexRow) -> imap::Result<bool> {
        let source = self.account.source();
        let mailbox = self.emails.index.mailbox(copy);
        if self.search.has_attachment {
            self.work += PARTS_WORK;
            let parts = OpenMessage::new(mailbox_ref(mailbox), &copy.row, None).parts(&source)?;
            if !has_attachment(&parts) {
                return Ok(false);
            }
        }

        let matcher = self
            .matchers
            .entry(mailbox.mailbox)
            .or_insert_with(|| Matcher::of_alternatives(mailbox_ref(mailbox), self.texts.clone()));
        let is_match = matcher.matches(&copy.row, &source);
        self.work += std::mem::take(&mut matcher.work);
        is_match
    }
}

impl Operation for MailSearch {
    const SPEC: Spec = Spec::read("mail search").on(Server::Running).administrators();
    type Answer = FoundPage;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let owner = account.id;

        let account = account.seen_by(owner);
        account
            .read(move |account, emails| self.page(account, emails))
            .await
    }
}

impl MailSearch {
    /// Runs the search, and returns one page of results. Blocks.
    fn page(&self, account: &EmailAccount, emails: &Emails) -> Result<FoundPage, Problem> {
        let mut filter = SearchFilter::new(self, account, emails)?;
        let limit = self.limit.unwrap_or(MAX_FOUND).clamp(1, MAX_FOUND) as usize;

        let mut items = Vec::new();
        let mut last_examined = None;
        let mut next = None;
        for row in self.candidates(emails, self.after.as_deref())? {
            let Some(copy) = filter.searched_copy(row) else {
                continue;
            };
            if items.len() == limit || filter.work > MAX_WORK {
                next = last_examined.map(|id| EmailId(id).to_string());
                break;
            }
            last_examined = Some(row.id);

            if filter.matches(copy)?
                && let Some(email) = emails.email(row.id)
            {
                match FoundMail::of(account, emails, &email) {
                    Err(ImapError::Expunged) => {}
                    found => items.push(found.map_err(unreadable)?),
                }
            }
        }

        let total = if self.count {
            self.count_matches(account, emails)?
        } else {
            None
        };
        Ok(FoundPage { items, next, total })
    }

    /// The matches of all pages; `None` if counting would take too long. Blocks.
    fn count_matches(&self, account: &EmailAccount, emails: &Emails) -> Result<Option<usize>, Problem> {
        let mut filter = SearchFilter::new(self, account, emails)?;
        let mut total = 0;
        for row in self.candidates(emails, None)? {
            let Some(copy) = filter.searched_copy(row) else {
                continue;
            };
            if filter.work > MAX_COUNTING_WORK {
                return Ok(None);
            }
            total += usize::from(filter.matches(copy)?);
        }
        Ok(Some(total))
    }

    /// The messages that the caller may read, in the order of the answer, from the one that follows `after` on.
    fn candidates<'e>(
        &self,
        emails: &'e Emails,
        after: Option<&EmailId>,
    ) -> Result<Box<dyn Iterator<Item = &'e IndexRow> + 'e>, Problem> {
        if let Some(Arg(EmailId(id))) = self.email {
            let row = emails
                .index
                .find(id)
                .ok_or_else(|| no_message().in_field("email"))?;
            return Ok(Box::new(std::iter::once(row)));
        }

        let all = emails.index.list(None, false);
        let position = after.map(|after| {
            all.position(after.0).ok_or_else(|| {
                Problem::not_found("the last message of the previous page is gone; begin again")
                    .in_field("after")
            })
        });
        let position = position.transpose()?;

        if self.oldest_first {
            let passed = position.map_or(0, |position| all.len() - position);
            return Ok(Box::new(all.rows().rev().skip(passed)));
        }
        Ok(Box::new(
            all.rows().skip(position.map_or(0, |position| position + 1)),
        ))
    }

    fn searched_mailboxes(&self, emails: &Emails) -> Result<BTreeSet<MailboxId>, Problem> {
        if self.mailboxes.is_empty() {
            let usual = emails.mailboxes.readable().filter(|it| {
                let is_discarded =
                    matches!(it.mailbox.special_use, Some(SpecialUse::Junk | SpecialUse::Trash));
                !is_discarded || self.email.is_some()
            });
            return Ok(usual.map(|it| it.key.mailbox).collect());
        }

        let mut named = BTreeSet::new();
        for word in &self.mailboxes {
            let name = MailboxName::new(word).ok();
            let mut readable = emails.mailboxes.readable();
            let Some(found) = readable.find(|it| Some(&it.mailbox.name) == name.as_ref()) else {
                return Err(Problem::not_found(format!("there is no mailbox {word}")).in_field("mailboxes"));
            };
            named.insert(found.key.mailbox);
        }
        Ok(named)
    }

    /// The text conditions of the search. A message must contain one text of each list.
    fn texts(&self) -> Result<Vec<Vec<TextKey>>, Problem> {
        let words = jmap::search_words(self.search.as_deref().unwrap_or_default());
        if words.len() > MAX_WORDS {
            return Err(Problem::usage(format!("a search has at most {MAX_WORDS} words")).in_field("search"));
        }

        let mut texts = Vec::from_iter(
            words
                .iter()
                .map(|word| vec![TextKey::new(Scope::Everywhere, word)]),
        );
        let fields: [(&[&str], _); 3] = [
            (&["from"], &self.from),
            (&["to", "cc"], &self.to),
            (&["subject"], &self.subject),
        ];
        for (names, text) in fields {
            if let Some(text) = text {
                let in_field = |name: &&str| TextKey::new(Scope::Field((*name).into()), text);
                texts.push(names.iter().map(in_field).collect());
            }
        }
        Ok(texts)
    }

    fn has_date_and_flags(&self, emails: &Emails, email: &IndexRow) -> bool {
        let received = email.row.internal_date;
        let has = |flag| emails.index.copies(email).any(|copy| copy.row.flags.has(flag));

        self.since.as_deref().is_none_or(|since| received >= *since)
            && self.before.as_deref().is_none_or(|before| received < *before)
            && !(self.unseen && has(SystemFlags::SEEN))
            && (!self.flagged || has(SystemFlags::FLAGGED))
    }
}
