//! Searches in several mailboxes at once.

use std::collections::{BTreeMap, BTreeSet};

use imap::{ImapError, Matcher};
use message::{
    EmailAddress, MailboxId, Timestamp,
    mailbox::{MailboxName, SpecialUse, SystemFlags},
};
use operation_schema::{Page, Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use search::{Scope, TextKey};
use serde::Deserialize;

use crate::{
    EmailAccount, Emails, IndexRow,
    account::{MailAccount, no_message, unreadable},
    found::{EmailId, FoundMail},
    list::MAX_WORK,
    mailbox_ref,
};

/// Messages of a page, at most. The beginning of each is read for its preview.
pub(crate) const MAX_FOUND: u64 = 100;
/// Words and phrases of a search.
const MAX_WORDS: usize = 32;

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
    /// Only those received at this time or later, such as 2026-12-24T18:00:00Z
    since: Option<Arg<Timestamp>>,
    /// Only those received before this time
    before: Option<Arg<Timestamp>>,
    /// Only the message with this id of JMAP, which may also be in junk or trash
    email: Option<Arg<EmailId>>,
    /// List the oldest first
    #[serde(default)]
    oldest_first: bool,
    /// Number of messages (default and at most: 100)
    limit: Option<u64>,
    /// Continue after this message; a page may be empty although others follow
    after: Option<Arg<EmailId>>,
}

impl Operation for MailSearch {
    const SPEC: Spec = Spec::read("mail search").on(Server::Running).administrators();
    type Answer = Page<FoundMail>;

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
    /// Blocks.
    fn page(&self, account: &EmailAccount, emails: &Emails) -> Result<Page<FoundMail>, Problem> {
        let mailboxes = self.searched_mailboxes(emails)?;
        let texts = self.texts()?;
        let limit = self.limit.unwrap_or(MAX_FOUND).clamp(1, MAX_FOUND) as usize;

        let mut matchers = BTreeMap::new();
        let mut work = 0;
        let mut items = Vec::new();
        let mut last_examined = None;

        for row in self.candidates(emails)? {
            let mut copies = emails.index.copies(row);
            let searched = copies.find(|copy| mailboxes.contains(&emails.index.mailbox(copy).mailbox));
            let Some(copy) = searched.filter(|_| self.has_date_and_flags(emails, row)) else {
                continue;
            };
            if items.len() == limit || work > MAX_WORK {
                let next = last_examined.map(|id| EmailId(id).to_string());
                return Ok(Page { items, next });
            }
            last_examined = Some(row.id);

            let mailbox = emails.index.mailbox(copy);
            let matcher = matchers
                .entry(mailbox.mailbox)
                .or_insert_with(|| Matcher::of_alternatives(mailbox_ref(mailbox), texts.clone()));
            let found = matcher
                .matches(&copy.row, &account.source())
                .and_then(|is_match| {
                    let email = is_match.then(|| emails.email(row.id)).flatten();
                    email
                        .map(|email| FoundMail::of(account, emails, &email))
                        .transpose()
                });
            work += std::mem::take(&mut matcher.work);

            match found {
                Err(ImapError::Expunged) => {}
                found => items.extend(found.map_err(unreadable)?),
            }
        }
        Ok(Page { items, next: None })
    }

    /// The messages that the caller may read, in the order of the answer, from the beginning of this page on.
    fn candidates<'e>(
        &self,
        emails: &'e Emails,
    ) -> Result<Box<dyn Iterator<Item = &'e IndexRow> + 'e>, Problem> {
        if let Some(Arg(EmailId(id))) = self.email {
            let row = emails
                .index
                .find(id)
                .ok_or_else(|| no_message().in_field("email"))?;
            return Ok(Box::new(std::iter::once(row)));
        }

        let all = emails.index.list(None, false);
        let position = self.after.as_deref().map(|after| {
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

    /// A message must contain one text of each list.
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
