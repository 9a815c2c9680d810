//! The header of the message while scripts read and edit it.

use std::borrow::Cow;

use message::{
    EmailAddress,
    field::{split_field, split_header},
    structure::{ImapAddress, address_list},
};
use search::decode::header_value;

use crate::Delivery;

/// Names each account that has redirected a message.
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

    /// The addresses in it, without names and quotes. A malformed one may have no `@`.
    pub(crate) fn addresses(&self) -> Vec<String> {
        address_list(&self.unfolded())
            .iter()
            .filter_map(ImapAddress::text)
            .collect()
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
            .map(|text| EmailAddress::parse_utf8(&text).ok())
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

    /// RFC 3834 §5
    pub(crate) fn is_automatic(&self) -> bool {
        self.has_word("Auto-Submitted", |word| word != "no")
    }

    /// All fields but the private ones.
    pub(crate) fn octets(&self) -> Vec<u8> {
        let fields = self.0.iter().filter(|field| !field.is_private);
        Vec::from_iter(fields.map(|field| &*field.raw)).concat()
    }
}
