//! The conditions of a query, and the search that tests emails against them. RFC 8621 §4.4.1

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use imap::{ImapError, Matcher, OpenMessage, backend::MessageSource};
use jmap::{JmapError, JsonObject, QueryFilter, parse_utc_date, search_words};
use jmap_server::{JmapCall, Result};
use mail_api::{EmailAccount, Emails, IndexRow, ObjectId, mailbox_ref, parse_keywords, unreadable};
use message::{MailboxId, ThreadId, Timestamp, mailbox::Flags};
use search::{Scope, TextKey};
use serde_json::Value;

const MAX_TIME: Duration = Duration::from_secs(10);
/// The most words and phrases in all conditions of a filter, and the most bytes of one condition.
const MAX_WORDS: usize = 32;
const MAX_TEXT_OCTETS: usize = 4096;
/// The time limit is checked after this many in-memory tests. It is also checked before each read of a message.
const TESTS_PER_CHECK: usize = 4096;
/// For threads with more emails than this, the results of thread conditions are cached during a search.
const SHORT_THREAD: usize = 8;
/// What the condition `text` searches besides the body, the names of files and the text of documents.
const TEXT_FIELDS: [&str; 5] = ["subject", "from", "to", "cc", "bcc"];

/// A filter of emails.
pub(crate) struct EmailFilter {
    /// A mailbox that all results are in. That condition is not repeated among the tests.
    pub(super) mailbox: Option<MailboxId>,
    /// Whether a result depends on other emails of its thread.
    pub(super) is_by_thread: bool,
    /// All mailboxes that the filter names, with creation ids resolved.
    pub(super) named: Vec<MailboxId>,
    tests: QueryFilter<EmailTest>,
    /// For each text condition and each of its words, the parts of a message in which the word may occur.
    texts: Vec<Vec<Vec<TextKey>>>,
}

enum EmailTest {
    InMailbox(MailboxId),
    InOtherThan(Vec<MailboxId>),
    Before(Timestamp),
    MinSize(u64),
    Keyword(Flags),
    InThread(ThreadKeyword),
    /// A position in [`EmailFilter::texts`].
    Text(usize),
    HasAttachment,
}

/// A keyword that a thread must have: on all its emails if `of_all` is set, and otherwise on at least one.
pub(super) struct ThreadKeyword {
    pub(super) keyword: Flags,
    pub(super) of_all: bool,
}

impl EmailFilter {
    pub(crate) fn parse(call: &JmapCall, filter: &QueryFilter) -> Result<Self> {
        let mut parsed = Self {
            mailbox: None,
            is_by_thread: false,
            named: Vec::new(),
            tests: QueryFilter::And(Vec::new()),
            texts: Vec::new(),
        };
        let mut all = Vec::new();
        flatten(parsed.convert(call, filter)?, &mut all);
        all.retain(|test| match test {
            QueryFilter::Condition(EmailTest::InMailbox(id)) => *parsed.mailbox.get_or_insert(*id) != *id,
            _ => true,
        });
        all.sort_by_key(cost);
        parsed.tests = QueryFilter::And(all);
        Ok(parsed)
    }

    pub(super) fn is_only_mailbox(&self) -> bool {
        matches!(&self.tests, QueryFilter::And(tests) if tests.is_empty())
    }

    fn convert(&mut self, call: &JmapCall, filter: &QueryFilter) -> Result<QueryFilter<EmailTest>> {
        let (operator, filters): (fn(_) -> _, _) = match filter {
            QueryFilter::And(filters) => (QueryFilter::And, filters),
            QueryFilter::Or(filters) => (QueryFilter::Or, filters),
            QueryFilter::Not(filters) => (QueryFilter::Not, filters),
            QueryFilter::Condition(condition) => return self.condition(call, condition),
        };
        let tests = filters.iter().map(|filter| self.convert(call, filter));
        let mut tests: Vec<_> = tests.collect::<Result<_>>()?;
        tests.sort_by_key(cost);
        Ok(operator(tests))
    }

    fn condition(&mut self, call: &JmapCall, condition: &JsonObject) -> Result<QueryFilter<EmailTest>> {
        let mut all = Vec::new();
        for (name, value) in condition.iter().filter(|(_, value)| !value.is_null()) {
            let invalid =
                || JmapError::invalid_arguments(format!("the condition {name} has an invalid value"));
            let test = QueryFilter::Condition(self.test(call, name, value)?.ok_or_else(invalid)?);
            let is_negated = matches!(
                name.as_str(),
                "after" | "maxSize" | "notKeyword" | "noneInThreadHaveKeyword"
            );
            all.push(match is_negated || *value == false {
                true => QueryFilter::Not(vec![test]),
                false => test,
            });
        }
        if self.texts.iter().map(|words| words.len().max(1)).sum::<usize>() > MAX_WORDS {
            return Err(unsupported(format!("a search may have {MAX_WORDS} words")).into());
        }
        all.sort_by_key(cost);
        Ok(QueryFilter::And(all))
    }

    /// The test of a condition, or of its opposite; `None` if the value is invalid.
    fn test(&mut self, call: &JmapCall, name: &str, value: &Value) -> Result<Option<EmailTest>> {
        let (text, field) = (value.as_str(), |name: &str| Scope::Field(name.into()));
        let keyword = || parse_keywords([text?]);
        // A text that is not a valid id matches no mailbox.
        let mut mailbox = |id: &Value| {
            let id = MailboxId::from_object_id(&call.id(id.as_str()?));
            self.named.extend(id);
            Some(id.unwrap_or(MailboxId::from_bytes([0; 16])))
        };
        Ok(match name {
            "inMailbox" => mailbox(value).map(EmailTest::InMailbox),
            "inMailboxOtherThan" => {
                let ids = value.as_array().and_then(|ids| ids.iter().map(mailbox).collect());
                ids.map(|mut ids: Vec<_>| {
                    ids.sort_unstable();
                    EmailTest::InOtherThan(ids)
                })
            }
            "before" | "after" => text.and_then(parse_utc_date).map(EmailTest::Before),
            "minSize" | "maxSize" => value.as_u64().map(EmailTest::MinSize),
            "hasKeyword" | "notKeyword" => keyword().map(EmailTest::Keyword),
            "allInThreadHaveKeyword" | "someInThreadHaveKeyword" | "noneInThreadHaveKeyword" => {
                self.is_by_thread = true;
                let of_all = name.starts_with("all");
                keyword().map(|keyword| EmailTest::InThread(ThreadKeyword { keyword, of_all }))
            }
            "hasAttachment" => value.as_bool().map(|_| EmailTest::HasAttachment),
            "text" => self.text(
                text,
                &[
                    &TEXT_FIELDS.map(field)[..],
                    &[Scope::FileName, Scope::Body, Scope::Documents],
                ]
                .concat(),
            ),
            "filename" => self.text(text, &[Scope::FileName]),
            "body" => self.text(text, &[Scope::Body]),
            "from" | "to" | "cc" | "bcc" | "subject" => self.text(text, &[field(name)]),
            "header" => match value.as_array().map(Vec::as_slice) {
                Some([Value::String(name)]) => self.text(Some(""), &[field(name)]),
                Some([Value::String(name), text]) => self.text(text.as_str(), &[field(name)]),
                _ => None,
            },
            _ => return Err(unsupported(format!("there is no condition {name}")).into()),
        })
    }

    fn text(&mut self, text: Option<&str>, scopes: &[Scope]) -> Option<EmailTest> {
        let mut words = search_words(text.filter(|text| text.len() <= MAX_TEXT_OCTETS)?);
        // Without search words, search for the empty word, which matches if the header field exists.
        words.extend(words.is_empty().then(String::new));
        let keys = |word: &String| {
            scopes
                .iter()
                .map(|scope| TextKey::ignoring_accents(scope.clone(), word))
                .collect()
        };
        self.texts.push(words.iter().map(keys).collect());
        Some(EmailTest::Text(self.texts.len() - 1))
    }
}

/// Collects the filters that must all match.
fn flatten(filter: QueryFilter<EmailTest>, all: &mut Vec<QueryFilter<EmailTest>>) {
    match filter {
        QueryFilter::And(filters) => filters.into_iter().for_each(|filter| flatten(filter, all)),
        other => all.push(other),
    }
}

/// The cost by which tests are ordered: tests on data in memory come first, then tests that the search index answers.
fn cost(filter: &QueryFilter<EmailTest>) -> u8 {
    match filter {
        QueryFilter::And(all) | QueryFilter::Or(all) | QueryFilter::Not(all) => {
            all.iter().map(cost).max().unwrap_or(0)
        }
        QueryFilter::Condition(EmailTest::InThread(_)) => 1,
        QueryFilter::Condition(EmailTest::Text(_)) => 2,
        QueryFilter::Condition(EmailTest::HasAttachment) => 3,
        QueryFilter::Condition(_) => 0,
    }
}

fn unsupported(why: String) -> JmapError {
    JmapError::new("unsupportedFilter").because(why)
}

/// Ends work on the thread pool after [`MAX_TIME`], or when its call was dropped because the client has gone.
pub(crate) struct SearchLimit {
    call: Weak<()>,
    end: Instant,
}

impl SearchLimit {
    /// Starts the time limit of a search. The caller keeps the returned guard while it waits: dropping the guard cancels the search.
    pub(crate) fn begin() -> (Arc<()>, Self) {
        let waiting = Arc::new(());
        let (call, end) = (Arc::downgrade(&waiting), Instant::now() + MAX_TIME);
        (waiting, Self { call, end })
    }

    pub(crate) fn check(&self) -> Result<()> {
        if self.call.strong_count() == 0 || Instant::now() > self.end {
            return Err(
                unsupported("this search takes too long; narrow it, or try again later".into()).into(),
            );
        }
        Ok(())
    }
}

/// Tests and reads emails for one query.
pub(super) struct EmailSearch<'e> {
    pub(super) account: &'e EmailAccount,
    pub(super) emails: &'e Emails,
    limit: SearchLimit,
    tests: usize,
    /// One matcher for each of the filter's texts, in the same order.
    matchers: Vec<Matcher>,
    /// Cached results, by the memory address of the test and the thread.
    long_threads: HashMap<(usize, ThreadId), bool>,
}

impl<'e> EmailSearch<'e> {
    pub(super) fn new(account: &'e EmailAccount, emails: &'e Emails, limit: SearchLimit) -> Self {
        Self {
            account,
            emails,
            limit,
            tests: 0,
            matchers: Vec::new(),
            long_threads: HashMap::new(),
        }
    }

    pub(super) fn matches(&mut self, filter: &EmailFilter, email: &IndexRow) -> Result<bool> {
        let mut failure = None;
        let is_match = filter.tests.matches(&mut |test| {
            failure.is_none()
                && self
                    .passes(filter, test, email)
                    .unwrap_or_else(|why| failure.replace(why).is_some())
        });
        failure.map_or(Ok(is_match), Err)
    }

    fn passes(&mut self, filter: &EmailFilter, test: &EmailTest, email: &IndexRow) -> Result<bool> {
        self.tests += 1;
        if self.tests.is_multiple_of(TESTS_PER_CHECK) {
            self.limit.check()?;
        }
        let index = &self.emails.index;
        let mailboxes = || index.copies(email).map(|copy| index.mailbox(copy).mailbox);
        Ok(match test {
            EmailTest::InMailbox(id) => mailboxes().any(|it| it == *id),
            EmailTest::InOtherThan(ids) => mailboxes().any(|it| ids.binary_search(&it).is_err()),
            // Compare whole seconds, because clients see no fractions.
            EmailTest::Before(time) => Timestamp::from_secs(email.row.internal_date.as_secs()) < *time,
            EmailTest::MinSize(size) => u64::from(email.row.size) >= *size,
            EmailTest::Keyword(keyword) => index.has_keyword(email, keyword),
            EmailTest::InThread(test) => self.thread_has(test, email.thread),
            EmailTest::Text(position) => self.contains(filter, *position, email)?,
            EmailTest::HasAttachment => {
                let parts = self.read(email, |message, source| message.parts(source))?;
                jmap::email::has_attachment(&parts)
            }
        })
    }

    pub(super) fn thread_has(&mut self, test: &ThreadKeyword, thread: ThreadId) -> bool {
        let (index, key) = (&self.emails.index, (std::ptr::from_ref(test).addr(), thread));
        if let Some(known) = self.long_threads.get(&key) {
            return *known;
        }
        let (mut all, mut with) = (0, 0);
        for email in index.thread(thread) {
            (all, with) = (
                all + 1,
                with + usize::from(index.has_keyword(email, &test.keyword)),
            );
        }
        let has = if test.of_all { with == all } else { with > 0 };
        self.long_threads
            .extend((all > SHORT_THREAD).then_some((key, has)));
        has
    }

    fn contains(&mut self, filter: &EmailFilter, position: usize, email: &IndexRow) -> Result<bool> {
        let mailbox = mailbox_ref(self.emails.index.mailbox(email));
        if self.matchers.is_empty() {
            let matchers = filter
                .texts
                .iter()
                .map(|keys| Matcher::of_alternatives(mailbox, keys.clone()));
            self.matchers = matchers.collect();
        }
        let Some(matcher) = self.matchers.get_mut(position) else {
            return Ok(false);
        };
        matcher.mailbox = mailbox;
        let is_match = matcher.matches(&email.row, &self.account.source());
        if matcher.work > TESTS_PER_CHECK {
            matcher.work = 0;
            self.limit.check()?;
        }
        unless_expunged(is_match)
    }

    pub(super) fn read<T: Default>(
        &self,
        email: &IndexRow,
        read: impl FnOnce(&mut OpenMessage, &dyn MessageSource) -> imap::Result<T>,
    ) -> Result<T> {
        self.limit.check()?;
        let mut message = OpenMessage::new(mailbox_ref(self.emails.index.mailbox(email)), &email.row, None);
        unless_expunged(read(&mut message, &self.account.source()))
    }
}

/// A message that was moved or expunged during the search counts as empty. That is a change after the state of the results, so
/// the client learns of it.
pub(crate) fn unless_expunged<T: Default>(read: imap::Result<T>) -> Result<T> {
    match read {
        Err(ImapError::Expunged) => Ok(T::default()),
        other => other.map_err(unreadable),
    }
}
