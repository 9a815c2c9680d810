//! Search and Find: in mailboxes through the search index, and in the addresses of the tenant. Everything here blocks.

use std::{cmp::Reverse, ops::Range};

use activesync::{
    Element, SyncOptions,
    tags::{airsync, base, email, email2, find, operations as item_operations, search as tags},
};
use groupware::Reader;
use imap::{ImapError, Matcher, backend::MailboxRef};
use mail_api::unreadable;
use message::Timestamp;
use operation_schema::Problem;
use search::{Scope, TextKey};

use crate::{
    client::Client,
    fetch::parse_range,
    folders::{Class, Folder},
    items, recipients,
};

/// The most results of a search, and of one answer.
const MAX_RESULTS: usize = 1000;
const MAX_PAGE: usize = 100;
/// Once an answer has this many bytes, no further result is added.
const MAX_ANSWER: usize = 4 << 20;
/// The most words and phrases in a query.
const MAX_TERMS: usize = 32;
/// The limit on the [work](Matcher::work) of a search, which amounts to a few seconds.
const MAX_WORK: usize = 256 << 20;
/// Statuses of Search. MS-ASCMD §2.2.3.177.13
const INVALID: u8 = 2;
const TOO_COMPLEX: u8 = 8;
const TIMED_OUT: u8 = 10;

/// When a message was received, the index of its mailbox, and its UID.
type FoundMail = (Timestamp, usize, u32);

/// A query for messages.
struct MailQuery {
    /// The ids of the folders to search. If the list is empty, all mailboxes are searched.
    folders: Vec<String>,
    is_deep: bool,
    /// The alternatives of the query (OR). A message matches if it has all texts of one alternative.
    alternatives: Vec<Vec<TextKey>>,
    received: Range<Timestamp>,
}

/// Parses a query text: words, phrases in quotation marks, `OR`, and names of fields as in `from:anna`, which is what iOS sends
/// with Find.
fn alternatives(text: &str) -> Option<Vec<Vec<TextKey>>> {
    let (mut alternatives, mut keys, mut is_quoted) = (Vec::new(), Vec::new(), false);
    let words = text.split(|it: char| {
        is_quoted ^= it == '"';
        !is_quoted && (it.is_whitespace() || it == '(' || it == ')')
    });
    for (count, word) in words.filter(|word| !matches!(*word, "" | "AND")).enumerate() {
        let (scope, text) = match word
            .split_once(':')
            .map(|(name, text)| (name.to_lowercase(), text))
        {
            _ if count == MAX_TERMS => return None,
            None if word == "OR" => {
                alternatives.push(std::mem::take(&mut keys));
                continue;
            }
            Some((name, text)) if ["from", "to", "cc", "bcc", "subject"].contains(&&*name) => {
                (Scope::Field(name.into()), text)
            }
            _ => (Scope::Everywhere, word),
        };
        keys.push(TextKey::ignoring_accents(
            scope,
            text.trim_end_matches('*').trim_matches('"'),
        ));
    }
    alternatives.retain(|keys| !keys.is_empty());
    alternatives.extend((!keys.is_empty() || alternatives.is_empty()).then_some(keys));
    Some(alternatives)
}

impl MailQuery {
    /// Parses a query. `conditions` are the children of `And`, or of the `Query` of Find.
    fn parse(conditions: &[Element], options: &Element) -> Result<Self, u8> {
        let mut query = Self {
            folders: Vec::new(),
            is_deep: options.has(tags::DeepTraversal) || options.has(find::DeepTraversal),
            alternatives: vec![Vec::new()],
            received: Timestamp::EPOCH..Timestamp::from_millis(u64::MAX),
        };
        for condition in conditions {
            let value = condition
                .text_of(tags::Value)
                .filter(|_| condition.has(email::DateReceived));
            let time = value.and_then(Timestamp::parse_rfc3339).ok_or(INVALID);
            match condition.tag {
                airsync::CollectionId => query.folders.push(condition.text().to_owned()),
                tags::FreeText | find::FreeText => {
                    query.alternatives = alternatives(condition.text()).ok_or(TOO_COMPLEX)?
                }
                tags::GreaterThan => query.received.start = time?,
                tags::LessThan => query.received.end = time?,
                airsync::Class => {}
                _ => return Err(TOO_COMPLEX),
            }
        }
        let mut classes = conditions.iter().filter(|it| it.tag == airsync::Class).peekable();
        let is_mail = classes.peek().is_none() || classes.any(|class| class.text() == Class::Mail.name());
        is_mail.then_some(query).ok_or(TOO_COMPLEX)
    }

    /// The mailboxes in which to look; `None` if one that is named does not exist.
    fn mailboxes(&self, client: &Client, reader: &Reader) -> Result<Option<Vec<Folder>>, Problem> {
        let mut all = Vec::from_iter(client.folders(reader)?.into_iter().map(|it| it.folder));
        all.retain(|folder| folder.class == Class::Mail);
        let named = |id: &String| {
            id.parse()
                .ok()
                .and_then(|id| all.iter().find(|folder| folder.id() == id))
                .cloned()
        };
        let Some(named) = self
            .folders
            .iter()
            .take(all.len())
            .map(named)
            .collect::<Option<Vec<_>>>()
        else {
            return Ok(None);
        };
        let is_within = |it: &Folder, top: &Folder| it.id() == top.id() || (self.is_deep && it.is_below(top));
        all.retain(|it| {
            if named.is_empty() {
                it.key.account == client.account
            } else {
                named.iter().any(|top| is_within(it, top))
            }
        });
        Ok(Some(all))
    }

    /// At most the `limit` last messages of each mailbox that match, the newest first.
    fn run(
        &self,
        client: &Client,
        folders: &[Folder],
        limit: usize,
    ) -> Result<Option<Vec<FoundMail>>, Problem> {
        let (mut found, mut work) = (Vec::new(), 0);
        for (index, folder) in folders.iter().enumerate() {
            let account = client.mail(folder.key.account);
            let (view, source) = (account.view(folder.id())?.unwrap_or_default(), account.source());
            let mailbox = MailboxRef {
                owner: folder.key.account,
                id: folder.id(),
            };
            let mut matchers = Vec::from_iter(
                self.alternatives
                    .iter()
                    .map(|keys| Matcher::of_texts(mailbox, keys.clone())),
            );
            let end = found.len() + limit;
            for row in view
                .below(u32::MAX)
                .filter(|row| self.received.contains(&row.internal_date))
            {
                for matcher in &mut matchers {
                    let matched = matcher.matches(row, &source);
                    work += std::mem::take(&mut matcher.work);
                    if !matches!(matched, Err(ImapError::Expunged)) && matched.map_err(unreadable)? {
                        found.push((row.internal_date, index, row.uid));
                        break;
                    }
                }
                if work > MAX_WORK {
                    return Ok(None);
                }
                if found.len() == end {
                    break;
                }
            }
        }
        found.sort_unstable_by_key(|result| Reverse(*result));
        found.truncate(MAX_RESULTS);
        Ok(Some(found))
    }
}

/// The results in a range, the index of the first, and how many were found.
struct ResultPage {
    results: Vec<Element>,
    first: usize,
    total: usize,
}

impl ResultPage {
    fn elements(self, range: activesync::Tag, total: activesync::Tag) -> Vec<Element> {
        let last = (self.first + self.results.len()).saturating_sub(1);
        let range = (!self.results.is_empty()).then(|| range.text(format!("{}-{last}", self.first)));
        self.results
            .into_iter()
            .chain(range)
            .chain([total.text(self.total)])
            .collect()
    }
}

fn wanted_range(options: &Element) -> Result<Range<usize>, u8> {
    let text = options.text_of(tags::Range).or(options.text_of(find::Range));
    let (first, last) = text.map_or(Some((0, MAX_PAGE)), parse_range).ok_or(INVALID)?;
    let first = first.min(MAX_RESULTS);
    Ok(first..last.min(first + MAX_PAGE - 1) + 1)
}

fn messages(
    (client, reader): (&Client, &Reader),
    conditions: &[Element],
    options: &Element,
    result: impl Fn(&Folder, u32, Vec<Element>) -> Element,
) -> Result<Result<ResultPage, u8>, Problem> {
    let (query, range) = match (MailQuery::parse(conditions, options), wanted_range(options)) {
        (Ok(query), Ok(range)) => (query, range),
        (Err(status), _) | (_, Err(status)) => return Ok(Err(status)),
    };
    let Some(folders) = query.mailboxes(client, reader)? else {
        return Ok(Err(INVALID));
    };
    // Search beyond the requested range, so that the total makes the client ask for the next page.
    let Some(found) = query.run(client, &folders, range.end + MAX_PAGE)? else {
        return Ok(Err(TIMED_OUT));
    };
    let (options, mut results, mut octets) = (SyncOptions::parse(options), Vec::new(), 0);
    for (_, index, uid) in found.iter().take(range.end).skip(range.start) {
        if let Some(folder) = folders.get(*index).filter(|_| octets < MAX_ANSWER)
            && let Some(data) = items::render(client, reader, folder, *uid, &options)?
        {
            results.push(result(folder, *uid, data));
            octets += results.last().map_or(0, Element::size);
        }
    }
    Ok(Ok(ResultPage {
        results,
        first: range.start,
        total: found.len(),
    }))
}

fn people(
    client: &Client,
    text: &str,
    options: &Element,
    result: impl Fn(Vec<Element>) -> Element,
) -> Result<Result<ResultPage, u8>, Problem> {
    let found = recipients::gal(client, text)?;
    Ok(wanted_range(options).map(|range| ResultPage {
        first: range.start,
        total: found.len(),
        results: found
            .into_iter()
            .take(range.end)
            .skip(range.start)
            .map(result)
            .collect(),
    }))
}

pub(crate) fn search(client: &Client, reader: &Reader, request: &Element) -> Result<Element, Problem> {
    let empty = tags::Options.empty();
    let store = request.child(tags::Store).unwrap_or(&empty);
    let [query, options] = [tags::Query, tags::Options].map(|tag| store.child(tag).unwrap_or(&empty));
    let page = match store.text_of(tags::Name).map(str::to_lowercase).as_deref() {
        Some("gal") => people(client, query.text(), options, |data| {
            tags::Result.with([tags::Properties.with(data)])
        })?,
        Some("mailbox") => messages(
            (client, reader),
            query.child(tags::And).unwrap_or(query).children(),
            options,
            |folder, uid, data| {
                tags::Result.with([
                    airsync::Class.text(folder.class.name()),
                    tags::LongId.text(folder.item_id(uid)),
                    airsync::CollectionId.text(folder.id()),
                    tags::Properties.with(data),
                ])
            },
        )?,
        _ => Err(INVALID),
    };
    let mut store = tags::Store.with([tags::Status.text(page.as_ref().err().unwrap_or(&1))]);
    if let Ok(page) = page {
        // A search without matches is answered with one empty `Result`. MS-ASCMD §2.2.3.155.2
        store.extend(page.results.is_empty().then(|| tags::Result.empty()));
        store.extend(page.elements(tags::Range, tags::Total));
    }
    Ok(tags::Search.with([tags::Status.text(1), tags::Response.with([store])]))
}

pub(crate) fn find(client: &Client, reader: &Reader, request: &Element) -> Result<Element, Problem> {
    let empty = find::Options.empty();
    let criterion = request.inside(find::ExecuteSearch).first().unwrap_or(&empty);
    let [query, options] = [find::Query, find::Options].map(|tag| criterion.child(tag).unwrap_or(&empty));
    let page = match criterion.tag {
        find::GalSearchCriterion => people(client, query.text(), options, |data| {
            find::Result.with([find::Properties.with(data)])
        })?,
        find::MailBoxSearchCriterion => {
            let mut options = options.clone();
            options.push(base::BodyPreference.with([
                base::Type.text(1),
                base::TruncationSize.text(0),
                base::Preview.text(255),
            ]));
            messages(
                (client, reader),
                query.children(),
                &options,
                |folder, uid, data| {
                    find::Result.with([
                        airsync::Class.text(folder.class.name()),
                        airsync::ServerId.text(folder.item_id(uid)),
                        airsync::CollectionId.text(folder.id()),
                        overview(&find::Properties.with(data)),
                    ])
                },
            )?
        }
        _ => Err(INVALID),
    };
    let status = if page.is_ok() { 1 } else { INVALID };
    let mut response =
        find::Response.with([item_operations::Store.text("Mailbox"), find::Status.text(status)]);
    response.extend(
        page.into_iter()
            .flat_map(|page| page.elements(find::Range, find::Total)),
    );
    Ok(find::Find.with([find::Status.text(1), response]))
}

/// What Find shows of a message.
fn overview(data: &Element) -> Element {
    let same = |tag| data.child(tag).cloned();
    find::Properties.with([
        same(email::Subject),
        same(email::DateReceived),
        same(email::DisplayTo),
        data.text_of(email::Cc).map(|list| find::DisplayCc.text(list)),
        data.text_of(email2::Bcc).map(|list| find::DisplayBcc.text(list)),
        same(email::Importance),
        same(email::Read),
        same(email2::IsDraft),
        data.child(base::Body)
            .and_then(|body| body.text_of(base::Preview))
            .map(|text| find::Preview.text(text)),
        Some(find::HasAttachments.flag(data.has(base::Attachments))),
        same(email::From),
    ])
}
