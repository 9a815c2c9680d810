//! The order of the results of a query. RFC 8621 §4.4.2

use imap::{SORTED_FIELDS, SortKey, sort_value};
use jmap::{Comparator, JmapError};
use jmap_server::Result;
use mail_api::{IndexRow, parse_keywords, unreadable};
use message::mailbox::Flags;

use super::filter::{EmailFilter, EmailSearch, ThreadKeyword};

pub(crate) const SORT_OPTIONS: [&str; 9] = [
    "receivedAt",
    "size",
    "from",
    "to",
    "subject",
    "sentAt",
    "hasKeyword",
    "allInThreadHaveKeyword",
    "someInThreadHaveKeyword",
];

/// The most bytes of sort keys for the results of one query.
const MAX_SORTED_OCTETS: usize = 64 << 20;

/// The criteria, each with whether it is ascending. Among equal emails the newest is the first.
pub(super) struct EmailOrder(Vec<(EmailSortKey, bool)>);

enum EmailSortKey {
    Received,
    Size,
    Header(SortKey),
    Keyword(Flags),
    InThread(ThreadKeyword),
}

impl EmailOrder {
    pub(super) fn parse(sort: &[Comparator]) -> Result<Self> {
        let criterion = |comparator: &Comparator| {
            let keyword = comparator
                .other
                .get("keyword")
                .and_then(|it| parse_keywords([it.as_str()?]));
            let keyword = keyword.ok_or_else(|| JmapError::invalid_arguments("this order needs a keyword"));
            let key = match comparator.property.as_str() {
                "receivedAt" => EmailSortKey::Received,
                "size" => EmailSortKey::Size,
                "from" => EmailSortKey::Header(SortKey::DisplayFrom),
                "to" => EmailSortKey::Header(SortKey::DisplayTo),
                "subject" => EmailSortKey::Header(SortKey::Subject),
                "sentAt" => EmailSortKey::Header(SortKey::Date),
                "hasKeyword" => EmailSortKey::Keyword(keyword?),
                name @ ("allInThreadHaveKeyword" | "someInThreadHaveKeyword") => {
                    EmailSortKey::InThread(ThreadKeyword {
                        keyword: keyword?,
                        of_all: name.starts_with("all"),
                    })
                }
                other => {
                    return Err(JmapError::new("unsupportedSort")
                        .because(format!("emails are not sorted by {other}")));
                }
            };
            Ok((key, comparator.is_ascending))
        };
        Ok(Self(sort.iter().map(criterion).collect::<jmap::Result<_>>()?))
    }

    pub(super) fn is_newest_first(&self) -> bool {
        matches!(self.0[..], [] | [(EmailSortKey::Received, false)])
    }

    pub(super) fn is_oldest_first(&self) -> bool {
        matches!(self.0[..], [(EmailSortKey::Received, true)])
    }

    pub(super) fn is_by_thread(&self) -> bool {
        self.0
            .iter()
            .any(|(key, _)| matches!(key, EmailSortKey::InThread(_)))
    }

    /// Filters emails, and sorts the matches in this order.
    pub(super) fn sort<'e>(
        &self,
        search: &mut EmailSearch<'e>,
        filter: &EmailFilter,
        emails: impl Iterator<Item = &'e IndexRow>,
    ) -> Result<Vec<&'e IndexRow>> {
        let (mut matching, mut octets) = (Vec::new(), 0);
        for email in emails {
            if search.matches(filter, email)? {
                let value = self.value(search, email)?;
                octets += value.len();
                matching.push((value, email));
            }
            if octets > MAX_SORTED_OCTETS {
                return Err(JmapError::new("unsupportedSort")
                    .because("too many emails for this order")
                    .into());
            }
        }
        matching.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(matching.into_iter().map(|(_, email)| email).collect())
    }

    /// The sort key of an email: bytes that compare as the emails do.
    fn value(&self, search: &mut EmailSearch<'_>, email: &IndexRow) -> Result<Vec<u8>> {
        let mut value = Vec::new();
        for (position, (key, is_ascending)) in (1..).zip(&self.0) {
            let (start, date) = (value.len(), email.row.internal_date);
            match key {
                // Clients see whole seconds, within which the next criterion decides.
                EmailSortKey::Received if position < self.0.len() => {
                    value.extend(date.as_secs().to_be_bytes())
                }
                EmailSortKey::Received => value.extend(date.as_millis().to_be_bytes()),
                EmailSortKey::Size => value.extend(email.row.size.to_be_bytes()),
                EmailSortKey::Keyword(keyword) => {
                    value.push(search.emails.index.has_keyword(email, keyword).into())
                }
                EmailSortKey::InThread(test) => value.push(search.thread_has(test, email.thread).into()),
                EmailSortKey::Header(key) => {
                    let header = search.read(email, |message, source| {
                        message.fields(source, &[], &SORTED_FIELDS)
                    })?;
                    value
                        .extend(sort_value(&[(*key, false)], &email.row, || Ok(header)).map_err(unreadable)?);
                }
            }
            if !is_ascending {
                value.iter_mut().skip(start).for_each(|octet| *octet = !*octet);
            }
        }
        Ok(value)
    }
}
