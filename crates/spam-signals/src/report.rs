//! The signals of one message, their sum, and the header field that has them.

use std::{collections::BTreeSet, fmt, iter::Sum, ops::Add};

use message::field::split_header;

use crate::Signal;

const FIELD: &str = "X-Angarium-Signals:";
const REASON: &str = "its signals of spam have";
/// The prefix of a reason's name if the reason is a listing in a DNS list.
const LISTED: &str = "listed-by-";
/// The most reasons in the header field that get an explanatory sentence. More would not fit into the fields that are put before the
/// message.
const MAX_SENTENCES: usize = 12;

/// A spam score of the built-in signals, in tenths of a point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Points(u32);

impl Points {
    /// A message with at least this many points is junk.
    pub const JUNK: Self = Self(50);
    /// The spam classifier, while it has learned few good newsletters, may file a message in Junk only if the built-in signals give it
    /// at least this many points.
    pub const SUSPICIOUS: Self = Self(30);
    /// The most points that the signals about the client and about the message's form give together.
    const FORMAL: Self = Self(45);

    /// A score of this many tenths of a point.
    #[must_use]
    pub const fn tenths(tenths: u32) -> Self {
        Self(tenths)
    }

    /// The score in points, as a floating-point number.
    #[must_use]
    pub fn as_f64(self) -> f64 {
        f64::from(self.0) / 10.0
    }

    /// Formats this score as the reason for filing a message in Junk, as the header and the trail show it.
    #[must_use]
    pub fn as_reason(self) -> String {
        format!("{REASON} {self} points, and {} mean junk", Self::JUNK)
    }

    /// Whether a reason for Junk is one that [`Self::as_reason`] has written.
    #[must_use]
    pub fn is_reason(text: &str) -> bool {
        text.starts_with(REASON)
    }

    fn parse(text: &str) -> Option<Self> {
        text.replace('.', "").parse().ok().map(Self)
    }
}

impl Add for Points {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl Sum for Points {
    fn sum<I: Iterator<Item = Self>>(points: I) -> Self {
        points.fold(Self(0), Add::add)
    }
}

impl fmt::Display for Points {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0 / 10, self.0 % 10)
    }
}

/// What the signals say about a message, whoever gets it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The signals that the message has.
    pub signals: BTreeSet<Signal>,
    /// The names of the DNS lists that list the message's client or the host of a link, with their points.
    pub listings: Vec<(String, Points)>,
    /// Whether SPF or DKIM has proven the domain in From.
    pub is_author_proven: bool,
    /// Whether the message can be unsubscribed from, and is not from a discussion list.
    pub is_newsletter: bool,
}

/// One reason for a message's score: a signal, or a listing in a DNS list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The reason's name in the header.
    pub name: String,
    /// The points that the reason adds to the score.
    pub points: Points,
    /// A sentence that explains the reason to users.
    pub sentence: String,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.points, self.name, self.sentence)
    }
}

impl Report {
    /// Adds `signal` if `is_found` is true.
    pub fn add_if(&mut self, is_found: bool, signal: Signal) {
        self.signals.extend(is_found.then_some(signal));
    }

    /// The total points of the message's signals and listings.
    #[must_use]
    pub fn points(&self) -> Points {
        let sum = |is_formal| {
            let signals = self
                .signals
                .iter()
                .filter(|signal| signal.is_formal() == is_formal);
            signals.map(|signal| signal.points()).sum::<Points>()
        };
        let of_lists = self.listings.iter().map(|(_, points)| *points).sum();
        sum(true).min(Points::FORMAL) + sum(false) + of_lists
    }

    /// Whether users are to be warned.
    #[must_use]
    pub fn has_warning(&self) -> bool {
        self.warnings().next().is_some()
    }

    /// The warnings about the message that users are shown.
    pub fn warnings(&self) -> impl Iterator<Item = &'static str> {
        let warnings = self.signals.iter().filter(|signal| signal.is_warning());
        warnings.map(|signal| signal.sentence())
    }

    /// Removes the warnings about a proven author whom the recipient knows, such as a colleague with a private address.
    pub fn trust_author(&mut self) {
        if self.is_author_proven {
            self.signals
                .retain(|signal| !matches!(signal, Signal::ColleaguesName | Signal::LookAlikeDomain));
        }
    }

    /// The reasons for the score: warnings first, and then the strongest.
    #[must_use]
    pub fn reasons(&self) -> Vec<Reason> {
        let mut signals = Vec::from_iter(self.signals.iter().copied());
        signals.sort_by_key(|signal| std::cmp::Reverse((signal.is_warning(), signal.points())));
        let of_signals = signals.into_iter().map(|signal| Reason {
            name: signal.name().to_owned(),
            points: signal.points(),
            sentence: signal.sentence().to_owned(),
        });

        let of_lists = self.listings.iter().map(|(list, points)| {
            let list = list.replace(|it: char| !it.is_ascii_alphanumeric(), "-");
            Reason {
                name: format!("{LISTED}{list}"),
                points: *points,
                sentence: format!("The list {list} knows its server or one of its links for spam."),
            }
        });
        of_signals.chain(of_lists).collect()
    }

    /// A whole header field, with one reason on each line.
    #[must_use]
    pub fn field(&self) -> String {
        let mut field = format!("{FIELD} points={}", self.points());
        for (is_true, word) in [
            (self.is_author_proven, "; proven"),
            (self.is_newsletter, "; newsletter"),
        ] {
            field.extend(is_true.then_some(word));
        }
        for (number, reason) in self.reasons().iter().enumerate() {
            field += &format!(";\r\n {}={}", reason.name, reason.points);
            if number < MAX_SENTENCES {
                field += &format!(" ({})", reason.sentence);
            }
        }
        field + "\r\n"
    }

    /// Parses the spam signal report from the header fields that this server has put before a message. `None` if the message was not
    /// examined.
    #[must_use]
    pub fn of_fields(fields: &[u8]) -> Option<Self> {
        let field = split_header(fields).find_map(|field| field.strip_prefix(FIELD.as_bytes()))?;
        let mut report = Self::default();
        for entry in str::from_utf8(field)
            .ok()?
            .split(';')
            .filter_map(|entry| entry.split_whitespace().next())
        {
            let (name, points) = entry.split_once('=').unwrap_or((entry, ""));
            report.is_author_proven |= name == "proven";
            report.is_newsletter |= name == "newsletter";
            report
                .signals
                .extend(Signal::ALL.iter().find(|signal| signal.name() == name));
            report.listings.extend(
                name.strip_prefix(LISTED)
                    .map(str::to_owned)
                    .zip(Points::parse(points)),
            );
        }
        Some(report)
    }
}
