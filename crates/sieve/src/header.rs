//! The header of the message while scripts read and edit it.

use std::borrow::Cow;

use message::{
    EmailAddress, LocalPart,
    field::{split_field, split_header},
    structure::{ImapAddress, Structure, address_list},
    submission::authors,
};
use search::decode::{header_value, parameter};

use crate::Delivery;

/// The header field that names each account that has redirected a message.
pub(crate) const REDIRECTED_FROM: &str = "X-Sieve-Redirected-From";

#[derive(Clone)]
pub(crate) struct Field<'d> {
    name: Vec<u8>,
    pub(crate) raw: Cow<'d, [u8]>,
    pub(crate) is_private: bool,
}

impl<'d> Field<'d> {
    pub(crate) fn new(raw: Cow<'d, [u8]>, is_private: bool) -> Self {
        let name = split_field(&raw).map(|(name, _)| name).unwrap_or_default();
        Self {
            name,
            raw,
            is_private,
        }
    }

    pub(crate) fn is(&self, name: &str) -> bool {
        !name.is_empty() && self.name.eq_ignore_ascii_case(name.as_bytes())
    }

    fn unfolded(&self) -> Vec<u8> {
        let value = self
            .raw
            .iter()
            .copied()
            .skip_while(|octet| *octet != b':')
            .skip(1);
        value.filter(|octet| !matches!(octet, b'\r' | b'\n')).collect()
    }

    /// The value, unfolded, trimmed and decoded.
    pub(crate) fn text(&self) -> String {
        header_value(&self.unfolded())
    }

    /// The addresses in this field. An author field is parsed in the same way as for DMARC and the sender check, where that succeeds.
    pub(crate) fn addresses(&self) -> Vec<Address> {
        let value = self.unfolded();
        let mut list = Vec::from_iter(address_list(&value).iter().filter_map(Address::of_header));

        if (self.is("From") || self.is("Sender"))
            && let Some(authors) = authors::read(&value)
        {
            // Where the strict and the lenient parser agree, the domain stays as it is written, which may be in Unicode.
            let shown = Vec::from_iter(list.into_iter().filter_map(|it| Some((it.parse()?, it))));
            let as_written =
                |author: &EmailAddress| Some(shown.iter().find(|(parsed, _)| parsed == author)?.1.clone());
            list = authors
                .iter()
                .map(|author| as_written(author).unwrap_or_else(|| Address::of(author)))
                .collect();
        }
        list
    }

    /// The type and the subtype of Content-Type, or the disposition of Content-Disposition. Empty for other fields. RFC 5703 §4.1
    pub(crate) fn media_type(&self) -> (String, Option<String>) {
        let text = self.text();
        let before_parameters = text.split(';').next().unwrap_or_default();
        let without_comments = before_parameters.split(['(', ')']).step_by(2);
        let bare: String = without_comments.flat_map(str::split_whitespace).collect();

        match bare.split_once('/') {
            Some((main, sub)) if self.is("Content-Type") => (main.to_owned(), Some(sub.to_owned())),
            _ if self.is("Content-Type") || self.is("Content-Disposition") => (bare, None),
            _ => (String::new(), None),
        }
    }

    /// The decoded values of the named parameters that this field has.
    pub(crate) fn parameters(&self, names: &[String]) -> Vec<String> {
        // Any field is read as Content-Disposition, so that a script sees the file names that mail clients are shown.
        let value = self.unfolded();
        let start = memchr::memchr(b';', &value).unwrap_or(value.len());
        let entity = [
            b"Content-Disposition: inline",
            value.split_at(start).1,
            b"\r\n\r\n",
        ]
        .concat();
        let part = Structure::of(&entity).parts.into_iter().next();
        let all = part
            .and_then(|part| part.disposition)
            .map(|it| it.parameters)
            .unwrap_or_default();

        names
            .iter()
            .filter_map(|name| parameter(&all, &name.to_ascii_lowercase()))
            .collect()
    }
}

/// An address without its name and its quotes. Either part of a malformed one may be empty.
#[derive(Clone)]
pub(crate) struct Address {
    pub(crate) local: String,
    pub(crate) domain: String,
}

impl Address {
    pub(crate) fn of(address: &EmailAddress) -> Self {
        Self {
            local: address.local().as_str().to_owned(),
            domain: address.domain().to_string(),
        }
    }

    fn of_header(address: &ImapAddress) -> Option<Self> {
        let ImapAddress::Mailbox { mailbox, host, .. } = address else {
            return None;
        };
        Some(Self {
            local: mailbox.to_string(),
            domain: host.to_string(),
        })
    }

    /// Whether the address can be split into a local part and a domain.
    pub(crate) fn has_parts(&self) -> bool {
        !self.local.is_empty() && !self.domain.is_empty() && !self.domain.contains('@')
    }

    pub(crate) fn whole(&self) -> String {
        if self.domain.is_empty() {
            return self.local.clone();
        }
        format!("{}@{}", self.local, self.domain)
    }

    fn parse(&self) -> Option<EmailAddress> {
        let quoted = LocalPart::from_content(&self.local).ok()?;
        EmailAddress::parse_utf8(&format!("{quoted}@{}", self.domain)).ok()
    }
}

#[derive(Clone)]
pub(crate) struct Header<'d>(pub(crate) Vec<Field<'d>>);

impl<'d> Header<'d> {
    pub(crate) fn of(delivery: &Delivery<'d>) -> Self {
        let fields =
            |octets, is_private| split_header(octets).map(move |raw| Field::new(raw.into(), is_private));
        Self(
            fields(delivery.private_fields, true)
                .chain(fields(delivery.header, false))
                .collect(),
        )
    }

    pub(crate) fn of_part(header: &[u8]) -> Self {
        Self(
            split_header(header)
                .map(|raw| Field::new(raw.to_vec().into(), false))
                .collect(),
        )
    }

    pub(crate) fn named(&self, name: &str) -> impl Iterator<Item = &Field<'d>> {
        self.0.iter().filter(move |field| field.is(name))
    }

    /// The value of the first field with a name.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.named(name).next().map(Field::text)
    }

    /// The addresses in all fields with a name; `None` for a malformed one.
    pub(crate) fn addresses(&self, name: &str) -> impl Iterator<Item = Option<EmailAddress>> {
        self.named(name)
            .flat_map(Field::addresses)
            .map(|address| address.parse())
    }

    /// The addresses in the only From field; `None` if readers could disagree about them.
    pub(crate) fn authors(&self) -> Option<Vec<EmailAddress>> {
        match Vec::from_iter(self.named("From")).as_slice() {
            [field] => authors::read(&field.unfolded()),
            _ => None,
        }
    }

    /// Whether a field has one of these words, before any parameters and comments.
    pub(crate) fn has_word(&self, name: &str, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.named(name).any(|field| {
            let text = field.text().to_ascii_lowercase();
            text.split([';', '('])
                .take(1)
                .flat_map(|words| words.split(','))
                .any(|word| is_wanted(word.trim()))
        })
    }

    /// Whether Auto-Submitted marks the message as automatic. RFC 3834 §5
    pub(crate) fn is_automatic(&self) -> bool {
        self.has_word("Auto-Submitted", |word| word != "no")
    }

    /// The raw bytes of the header, without the fields that were added only for this account.
    pub(crate) fn octets(&self) -> Vec<u8> {
        let fields = self.0.iter().filter(|field| !field.is_private);
        Vec::from_iter(fields.map(|field| &*field.raw)).concat()
    }
}
