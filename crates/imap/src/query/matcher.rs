//! Tests messages against search keys, reading as little as possible. The keys are evaluated with the data that is already
//! loaded. While the result is undecided, the cheapest missing data is read, and the keys are evaluated again.

use std::{collections::BTreeMap, sync::Arc};

use message::mailbox::SystemFlags;
use search::{BlockMatches, Document, Scope, Text, TextKey};

use super::{
    WORK_PER_RECORD_READ,
    criteria::{Criteria, Term},
};
use crate::{
    backend::{MailboxRef, MessageContent, MessageDetails, MessageSource},
    failure::Result,
    fetch::content::OpenMessage,
    summary::{FieldSelection, SectionText},
    view::MessageRow,
};

/// A search requests an update of the full-text index after it has had to read this many unindexed messages.
const MAX_UNINDEXED_MESSAGES: usize = 16;

/// A search counts the messages that it must read because they are not in the full-text index. Towards [`MAX_UNINDEXED_MESSAGES`], a
/// message counts once more for every this many bytes of its text and attached documents.
const BYTES_COUNTED_AS_ONE_UNINDEXED_MESSAGE: usize = 64 << 10;
/// The most blocks of the full-text index whose results are cached during a search. Each takes 5 to 23 KiB.
const MAX_CACHED_INDEX_BLOCKS: usize = 2048;
/// The cost of looking up one key in a block of the full-text index, in the units of [`Matcher::work`].
const WORK_PER_INDEX_LOOKUP: usize = 20_000;

/// Tests the messages of one mailbox.
#[derive(Debug)]
pub struct Matcher {
    /// The mailbox whose messages are tested. If the matcher only [searches for texts](Self::of_texts), the caller may switch to
    /// another mailbox of the same owner.
    pub mailbox: MailboxRef,
    pub(super) criteria: Criteria,
    /// Whether only messages that contain one of the texts can match.
    needs_a_text: bool,
    /// The header fields that the search keys need.
    fields: FieldSelection,
    blocks: BTreeMap<u32, BlockMatches>,
    unindexed: usize,
    /// How many of the most recently tested messages in a row needed their whole text to be read.
    opened_in_a_row: usize,
    operands: Vec<Verdict>,
    /// The work so far, in keys that were tested and bytes that were decoded: about 10 ns each.
    pub work: usize,
}

/// Whether a message matches, or else which data must be read next to decide that.
type Verdict = std::result::Result<bool, MissingData>;

/// The data that must be read before a key can be decided, ordered from cheapest to most expensive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MissingData {
    Block,
    Details,
    Header,
    Text,
}

/// The data of a message that has been read so far.
#[derive(Default)]
struct LoadedData {
    content: Option<Arc<dyn MessageContent>>,
    details: Option<MessageDetails>,
    header: Option<Text>,
    text: Option<Text>,
}

impl Matcher {
    pub(crate) fn new(mailbox: MailboxRef, criteria: Criteria) -> Self {
        let names = criteria.texts.iter().filter_map(|key| match &key.scope {
            Scope::Field(name) => Some(name.as_slice()),
            Scope::Body | Scope::FileName | Scope::Documents | Scope::Everywhere => None,
        });
        Self {
            mailbox,
            needs_a_text: needs_a_text(&criteria.terms),
            fields: FieldSelection::only(names.chain([&b"date"[..]])),
            criteria,
            blocks: BTreeMap::new(),
            unindexed: 0,
            opened_in_a_row: 0,
            operands: Vec::new(),
            work: 0,
        }
    }

    /// A matcher for the messages that contain all of these texts.
    pub fn of_texts(mailbox: MailboxRef, texts: Vec<TextKey>) -> Self {
        Self::of_alternatives(mailbox, texts.into_iter().map(|text| vec![text]).collect())
    }

    /// A matcher for the messages that contain at least one text from each of these lists.
    pub fn of_alternatives(mailbox: MailboxRef, lists: Vec<Vec<TextKey>>) -> Self {
        const ALWAYS_TRUE: Term = Term::Flags(SystemFlags::NONE);

        // Keep the list of terms short, with one key for each text, because every term is evaluated for every message.
        let mut terms = Vec::new();
        let mut texts = Vec::new();
        for (position, list) in lists.into_iter().enumerate() {
            if list.is_empty() {
                terms.extend([ALWAYS_TRUE, Term::Not]);
            }
            for (alternative, text) in list.into_iter().enumerate() {
                terms.push(Term::Text(texts.len()));
                texts.push(text);
                if alternative > 0 {
                    terms.push(Term::Or);
                }
            }
            if position > 0 {
                terms.push(Term::And);
            }
        }
        if terms.is_empty() {
            terms.push(ALWAYS_TRUE);
        }

        Self::new(
            mailbox,
            Criteria {
                terms,
                texts,
                ..Criteria::default()
            },
        )
    }

    /// Whether a message matches.
    pub fn matches(&mut self, row: &MessageRow, backend: &dyn MessageSource) -> Result<bool> {
        self.matches_with_content(row, None, backend)
    }

    /// Whether a message matches the search keys. `content` is the opened message, if it was read ahead.
    pub(super) fn matches_with_content(
        &mut self,
        row: &MessageRow,
        content: Option<&Arc<dyn MessageContent>>,
        backend: &dyn MessageSource,
    ) -> Result<bool> {
        let document = Document::new(row.document, row.id_check, row.size);

        // The index rules out most messages of a search, which need not go through the terms.
        if self.needs_a_text
            && let Some(block) = self.blocks.get(&document.block())
            && block.rules_out(document)
        {
            self.work += self.criteria.texts.len();
            self.opened_in_a_row = 0;
            return Ok(false);
        }

        let mut loaded = LoadedData {
            content: content.cloned(),
            ..LoadedData::default()
        };
        loop {
            match self.evaluate_terms(row, document, &loaded) {
                Ok(is_match) => {
                    self.opened_in_a_row = loaded.text.map_or(0, |_| self.opened_in_a_row + 1);
                    return Ok(is_match);
                }
                Err(missing) => self.read_missing(missing, row, document, &mut loaded, backend)?,
            }
        }
    }

    /// Whether the text of the last few messages had to be read, so that reading the next messages ahead will probably pay.
    pub(super) const fn should_read_ahead(&self) -> bool {
        self.opened_in_a_row >= 3
    }

    /// Evaluates the postfix terms on a stack, in three-valued logic: true, false, or undecided until more data is read.
    fn evaluate_terms(&mut self, row: &MessageRow, document: Document, loaded: &LoadedData) -> Verdict {
        let block = self.blocks.get(&document.block());
        let details = loaded.details.as_ref().ok_or(MissingData::Details);
        let text = loaded.text.as_ref().ok_or(MissingData::Text);
        let header = loaded.header.as_ref().ok_or(MissingData::Header);

        for term in &self.criteria.terms {
            let mut operand = || self.operands.pop().unwrap_or(Ok(false));
            let verdict = match term {
                Term::Not => operand().map(|is_match| !is_match),
                Term::And => combine_verdicts(operand(), operand(), false),
                Term::Or => combine_verdicts(operand(), operand(), true),
                Term::Uids(uids) => Ok(uids.contains(row.uid)),
                Term::Flags(flags) => Ok(row.flags.has(*flags)),
                Term::Keyword(number) => {
                    Ok(number.is_some_and(|number| row.keyword_numbers().contains(&number)))
                }
                Term::Larger(size) => Ok(u64::from(row.size) > *size),
                Term::Smaller(size) => Ok(u64::from(row.size) < *size),
                Term::ModSeq(modseq) => Ok(row.modseq >= *modseq),
                Term::Arrived(period) => Ok(period.contains(&(row.internal_date.as_secs() as i64))),
                Term::Sent(period) => header.map(|header| {
                    // A message without a valid Date field counts as sent on arrival, as in SORT.
                    let arrived = row.internal_date.as_secs() as i64;
                    period.contains(&header.date().map_or(arrived, |date| date.local))
                }),
                Term::Saved(period) => {
                    details.map(|details| period.contains(&(details.saved.as_secs() as i64)))
                }
                Term::EmailId(id) => details.map(|details| Some(details.id) == *id),
                Term::ThreadId(id) => details.map(|details| Some(details.thread.get()) == *id),
                Term::Text(position) => block.ok_or(MissingData::Block).and_then(|block| {
                    match (block.get(document, *position), self.criteria.texts.get(*position)) {
                        (None, Some(key)) if matches!(key.scope, Scope::Field(_)) => {
                            Ok(header?.contains(key))
                        }
                        (None, Some(key)) => Ok(text?.contains(key)),
                        (answer, _) => Ok(answer == Some(true)),
                    }
                }),
            };
            self.operands.push(verdict);
        }
        self.work += self.criteria.terms.len();
        self.operands.pop().unwrap_or(Ok(false))
    }

    fn read_missing(
        &mut self,
        missing: MissingData,
        row: &MessageRow,
        document: Document,
        loaded: &mut LoadedData,
        backend: &dyn MessageSource,
    ) -> Result<()> {
        let mut message = OpenMessage::new(self.mailbox, row, None);
        message.content.clone_from(&loaded.content);
        let keys = &self.criteria.texts;
        let block = self.blocks.get(&document.block());
        let is_unindexed = block.is_some_and(|block| !block.contents.has(document));
        let mut bytes = 0;
        self.work += WORK_PER_RECORD_READ;

        match missing {
            MissingData::Block => {
                if self.blocks.len() == MAX_CACHED_INDEX_BLOCKS {
                    self.blocks.pop_first();
                }
                let matches = backend.search_index(self.mailbox, document.block(), keys)?;
                self.blocks.insert(document.block(), matches);
                self.work += WORK_PER_INDEX_LOOKUP * keys.len();
            }
            MissingData::Details => loaded.details = Some(backend.details(self.mailbox, row.uid)?),
            MissingData::Header => {
                let mut header = Vec::new();
                if !message.summary(backend)?.header_fields(&self.fields, &mut header) {
                    header = message.header(backend, &[], SectionText::Header)?;
                }
                loaded.header = Some(Text::of_header(&header));
                self.work += message.octets_read as usize + header.len() * keys.len();
            }
            MissingData::Text => {
                loaded.text = Some(Text::read(|| {
                    let mut message = message.clone();
                    let mut rest = 0..row.size.into();
                    std::iter::from_fn(move || message.read(backend, &mut rest).transpose())
                })?);
                let of_documents = loaded.text.as_ref().map_or(0, Text::document_work);
                self.work += row.size as usize * keys.len() + of_documents;
                bytes = row.size as usize + of_documents;
            }
        }

        // Count the messages that had to be read because they are not in the full-text index. A large message counts several times, so
        // that indexing is requested long before a few costly messages use up the search's time.
        if is_unindexed && self.unindexed < MAX_UNINDEXED_MESSAGES {
            self.unindexed += 1 + bytes / BYTES_COUNTED_AS_ONE_UNINDEXED_MESSAGE;
            if self.unindexed >= MAX_UNINDEXED_MESSAGES {
                backend.request_indexing(self.mailbox)?;
            }
        }
        Ok(())
    }
}

/// Whether the postfix terms are false for every message that contains none of their texts, whatever else is true of the message.
fn needs_a_text(terms: &[Term]) -> bool {
    const UNDECIDED: Verdict = Err(MissingData::Details);

    let mut operands = Vec::new();
    for term in terms {
        let mut operand = || operands.pop().unwrap_or(UNDECIDED);
        let verdict = match term {
            Term::Not => operand().map(|is_match| !is_match),
            Term::And => combine_verdicts(operand(), operand(), false),
            Term::Or => combine_verdicts(operand(), operand(), true),
            Term::Text(_) => Ok(false),
            _ => UNDECIDED,
        };
        operands.push(verdict);
    }
    operands.pop() == Some(Ok(false))
}

/// Combines two verdicts with OR if `decisive` is true, and with AND if it is false. If the result is undecided, it names the
/// cheaper missing data.
fn combine_verdicts(one: Verdict, other: Verdict, decisive: bool) -> Verdict {
    match (one, other) {
        _ if one == Ok(decisive) || other == Ok(decisive) => Ok(decisive),
        (Err(one), Err(other)) => Err(one.min(other)),
        _ => one.and(other),
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Term::{And, Larger, Not, Or, Text},
        needs_a_text,
    };

    #[test]
    fn a_text_is_needed_unless_other_keys_can_match_without_it() {
        assert!(needs_a_text(&[Text(0), Text(1), Or]));
        assert!(needs_a_text(&[Larger(1), Not, Text(0), And]));
        assert!(needs_a_text(&[Text(0), Text(1), Not, And]));

        assert!(!needs_a_text(&[Larger(1)]));
        assert!(!needs_a_text(&[Text(0), Not]));
        assert!(!needs_a_text(&[Text(0), Larger(1), Or]));
        assert!(!needs_a_text(&[Text(0), Larger(1), And, Not]));
    }
}
