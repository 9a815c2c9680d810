//! Parses search keys into postfix order, so that neither parsing nor matching recurses, however deeply the keys are nested.
//! RFC 9051 §6.4.4

use std::{ops::RangeInclusive, sync::Arc};

use message::{MessageId, Timestamp, mailbox::SystemFlags};
use search::{Scope, TextKey, decode};

use crate::{
    date::parse_date,
    failure::{Result, bad, no},
    numbers::{NumberSet, SequenceSet},
    parser::Parser,
    selected::SelectedMailbox,
    view::MailboxView,
};

/// The most keys, operators and open parentheses in one search command.
const MAX_TERMS: usize = 2048;
/// The most keys that search for text in one command.
const MAX_TEXT_KEYS: usize = 256;
const DAY_SECONDS: i64 = 24 * 60 * 60;

/// The search keys of a command.
#[derive(Debug, Default)]
pub(crate) struct Criteria {
    /// The keys and operators in postfix order: each operator follows its operands.
    pub(super) terms: Vec<Term>,
    pub(super) texts: Vec<TextKey>,
    /// The lowest and the highest UID that can match.
    pub(super) bounds: (u32, u32),
    pub(crate) has_sequence_numbers: bool,
    pub(crate) has_modseq: bool,
}

/// An operator or a key. Times are seconds since 1970.
#[derive(Debug)]
pub(super) enum Term {
    Not,
    And,
    Or,
    Uids(Arc<NumberSet>),
    Flags(SystemFlags),
    /// The index of the keyword in the mailbox's keywords, or `None` if the mailbox has no such keyword.
    Keyword(Option<u8>),
    Larger(u64),
    Smaller(u64),
    ModSeq(u64),
    Arrived(RangeInclusive<i64>),
    Sent(RangeInclusive<i64>),
    Saved(RangeInclusive<i64>),
    EmailId(Option<MessageId>),
    ThreadId(Option<u64>),
    /// A search for text, given as an index into [`Criteria::texts`].
    Text(usize),
}

/// An operator or list that still waits for an operand. The parser keeps a stack of these.
enum PendingOperator {
    Not,
    FirstOfOr,
    SecondOfOr,
    FirstOfList,
    RestOfList,
}

impl Criteria {
    /// Parses keys up to the end of the command.
    pub(crate) fn parse(
        args: &mut Parser<'_>,
        charset: &[u8],
        selected: &SelectedMailbox,
        view: &MailboxView,
        now: Timestamp,
    ) -> Result<Self> {
        decode::charset(charset, b"").ok_or(no("[BADCHARSET (UTF-8 US-ASCII)] unknown character set"))?;
        let mut criteria = Self {
            bounds: (1, u32::MAX),
            ..Self::default()
        };

        // The keys of the command form an implicit list without parentheses, which is the bottom of the stack.
        let mut open = vec![PendingOperator::FirstOfList];
        while !open.is_empty() {
            if args.accept("(") {
                open.push(PendingOperator::FirstOfList);
            } else if args.accept("NOT ") {
                open.push(PendingOperator::Not);
            } else if args.accept("OR ") {
                open.push(PendingOperator::FirstOfOr);
            } else {
                criteria.parse_key(args, charset, selected, view, now)?;

                // A set of UIDs at the top level must match, so it bounds the range of messages to examine.
                if let (Some(Term::Uids(uids)), [_]) = (criteria.terms.last(), &*open) {
                    criteria.bounds = uids.at(1).zip(uids.last()).unwrap_or_default();
                }
                criteria.close_operators(args, &mut open)?;
            }
            if criteria.terms.len() + open.len() > MAX_TERMS || criteria.texts.len() > MAX_TEXT_KEYS {
                return Err(bad("[LIMIT] too many search keys"));
            }
        }
        Ok(criteria)
    }

    /// After a complete search key, appends the operators whose operands are now complete, and reads the input up to the next
    /// key.
    fn close_operators(&mut self, args: &mut Parser<'_>, open: &mut Vec<PendingOperator>) -> Result<()> {
        while let Some(innermost) = open.pop() {
            match innermost {
                PendingOperator::Not => self.terms.push(Term::Not),
                PendingOperator::SecondOfOr => self.terms.push(Term::Or),
                PendingOperator::FirstOfOr => {
                    args.space()?;
                    open.push(PendingOperator::SecondOfOr);
                    return Ok(());
                }
                PendingOperator::FirstOfList | PendingOperator::RestOfList => {
                    if matches!(innermost, PendingOperator::RestOfList) {
                        self.terms.push(Term::And);
                    }

                    let has_ended = if open.is_empty() {
                        args.end().is_ok()
                    } else {
                        args.accept(")")
                    };
                    if !has_ended {
                        args.space()?;
                        open.push(PendingOperator::RestOfList);
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }

    fn parse_key(
        &mut self,
        args: &mut Parser<'_>,
        charset: &[u8],
        selected: &SelectedMailbox,
        view: &MailboxView,
        now: Timestamp,
    ) -> Result<()> {
        let by_uid = args.accept("UID ");
        if by_uid || args.is_at_digit() || args.is_at("*") || args.is_at("$") {
            let set = args.sequence_set()?;
            self.has_sequence_numbers |= !by_uid && set != SequenceSet::Saved;
            self.terms
                .push(Term::Uids(to_covering_uid_ranges(&set, by_uid, selected)));
            return Ok(());
        }

        let name = args.word()?;
        let mut text = |scope, args: &mut Parser<'_>| -> Result<Term> {
            let string = decode::charset(charset, &args.space()?.astring()?).unwrap_or_default();
            self.texts.push(TextKey::new(scope, &string));
            Ok(Term::Text(self.texts.len() - 1))
        };
        let ago = |seconds: u32| now.as_secs() as i64 - i64::from(seconds);
        let term = match name.as_str() {
            "ALL" | "SAVEDATESUPPORTED" => Term::Flags(SystemFlags::NONE),
            "ANSWERED" | "UNANSWERED" => Term::Flags(SystemFlags::ANSWERED),
            "DELETED" | "UNDELETED" => Term::Flags(SystemFlags::DELETED),
            "DRAFT" | "UNDRAFT" => Term::Flags(SystemFlags::DRAFT),
            "FLAGGED" | "UNFLAGGED" => Term::Flags(SystemFlags::FLAGGED),
            "SEEN" | "UNSEEN" => Term::Flags(SystemFlags::SEEN),
            "KEYWORD" | "UNKEYWORD" => {
                let wanted = args.space()?.text()?;
                let mut all = view.keywords.all().iter();
                let number = all.position(|keyword| keyword.as_str().eq_ignore_ascii_case(&wanted));
                Term::Keyword(number.map(|number| number as u8))
            }
            "RECENT" | "OLD" | "NEW" => Term::Uids(Arc::clone(&selected.recent)),
            "LARGER" => Term::Larger(args.space()?.number()?),
            "SMALLER" => Term::Smaller(args.space()?.number()?),
            "BEFORE" | "ON" | "SINCE" => Term::Arrived(parse_period(&name, args)?),
            "SENTBEFORE" | "SENTON" | "SENTSINCE" => Term::Sent(parse_period(&name, args)?),
            "SAVEDBEFORE" | "SAVEDON" | "SAVEDSINCE" => Term::Saved(parse_period(&name, args)?),
            "OLDER" => Term::Arrived(i64::MIN..=ago(args.space()?.positive()?)),
            "YOUNGER" => Term::Arrived(ago(args.space()?.positive()?)..=i64::MAX),
            "MODSEQ" => Term::ModSeq(parse_modseq(args)?),
            "EMAILID" => Term::EmailId(parse_object_id(args, 'M')?),
            "THREADID" => Term::ThreadId(parse_object_id(args, 'T')?),
            "BCC" | "CC" | "FROM" | "SUBJECT" | "TO" => text(Scope::Field(name.clone().into()), args)?,
            "HEADER" => text(Scope::Field(args.space()?.astring()?.into()), args)?,
            "BODY" => text(Scope::Body, args)?,
            "TEXT" => text(Scope::Everywhere, args)?,
            _ => return Err(bad("unknown search key")),
        };

        self.has_modseq |= name == "MODSEQ";
        self.terms.push(term);

        // Negated keys and NEW are composed from simpler terms. NEW means RECENT and not SEEN.
        if name.starts_with("UN") || name == "OLD" {
            self.terms.push(Term::Not);
        } else if name == "NEW" {
            self.terms
                .extend([Term::Flags(SystemFlags::SEEN), Term::Not, Term::And]);
        }
        Ok(())
    }
}

/// Converts a command's sequence set into ranges that cover the UIDs of its messages. The ranges may include unused UIDs, because
/// leaving those out could take far more ranges than the command has.
fn to_covering_uid_ranges(set: &SequenceSet, by_uid: bool, selected: &SelectedMailbox) -> Arc<NumberSet> {
    match set {
        SequenceSet::Saved => Arc::clone(&selected.saved),
        _ if by_uid => Arc::new(set.numbers(selected.uids.last().unwrap_or(0))),
        _ => Arc::new(
            selected
                .uids
                .ranges_spanning_positions(&set.numbers(selected.uids.len())),
        ),
    }
}

/// Parses the date of a key that ends in BEFORE, ON or SINCE, and returns the matching period in seconds since 1970.
fn parse_period(key: &str, args: &mut Parser<'_>) -> Result<RangeInclusive<i64>> {
    let midnight = parse_date(&args.space()?.text()?).ok_or(bad("malformed date"))?;
    Ok(match key {
        _ if key.ends_with("BEFORE") => i64::MIN..=midnight - 1,
        _ if key.ends_with("ON") => midnight..=midnight + DAY_SECONDS - 1,
        _ => midnight..=i64::MAX,
    })
}

/// Parses the arguments of the key MODSEQ. The optional name of a flag is ignored, because all flags of a message share one
/// MODSEQ. RFC 7162 §3.1.5
fn parse_modseq(args: &mut Parser<'_>) -> Result<u64> {
    if args.is_at(" \"/flags/") {
        args.space()?.string()?;
        if !matches!(args.space()?.word()?.as_str(), "ALL" | "PRIV" | "SHARED") {
            return Err(bad("expected all, priv or shared"));
        }
    }
    args.space()?.number()
}

/// Parses an EMAILID or THREADID. Returns `None` for an id that this server cannot have issued, and which so matches nothing.
fn parse_object_id<T: std::str::FromStr>(args: &mut Parser<'_>, prefix: char) -> Result<Option<T>> {
    let id = args.space()?.atom()?.strip_prefix(prefix);
    Ok(id.and_then(|id| id.parse().ok()))
}
