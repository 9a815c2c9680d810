//! Properties that stand for header fields, and their parsed forms. RFC 8621 §4.1.2, §4.1.3

use icu_normalizer::ComposingNormalizerBorrowed;
use message::{
    Timestamp,
    structure::{ImapAddress, RawText, field_addresses},
};
use search::decode;
use serde_json::{Value, json};
use time::{OffsetDateTime, UtcOffset};

/// The longest name of a header field, in bytes.
const MAX_NAME: usize = 255;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HeaderForm {
    Raw,
    Text,
    Addresses,
    GroupedAddresses,
    MessageIds,
    Date,
    Urls,
}

/// A property such as `header:List-Post:asURLs:all`.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeaderProperty<'p> {
    pub(super) field: &'p str,
    pub(super) form: HeaderForm,
    pub(super) is_all: bool,
}

impl<'p> HeaderProperty<'p> {
    /// Parses a header property of an Email, including the short names such as `subject`.
    pub(super) fn of_email(property: &'p str) -> Option<Self> {
        Self::parse(match property {
            "messageId" => "header:Message-ID:asMessageIds",
            "inReplyTo" => "header:In-Reply-To:asMessageIds",
            "references" => "header:References:asMessageIds",
            "sender" => "header:Sender:asAddresses",
            "from" => "header:From:asAddresses",
            "to" => "header:To:asAddresses",
            "cc" => "header:Cc:asAddresses",
            "bcc" => "header:Bcc:asAddresses",
            "replyTo" => "header:Reply-To:asAddresses",
            "subject" => "header:Subject:asText",
            "sentAt" => "header:Date:asDate",
            other => other,
        })
    }

    /// Parses a property name of the form `header:…`. `None` if it is malformed, or asks for a form that the field must not have.
    pub(super) fn parse(property: &'p str) -> Option<Self> {
        let rest = property.strip_prefix("header:")?;
        let (rest, is_all) = rest
            .strip_suffix(":all")
            .map_or((rest, false), |rest| (rest, true));
        let (field, form) = rest.split_once(':').unwrap_or((rest, "asRaw"));
        let (form, kind) = match form {
            "asRaw" => (HeaderForm::Raw, None),
            "asText" => (HeaderForm::Text, Some(HeaderForm::Text)),
            "asAddresses" => (HeaderForm::Addresses, Some(HeaderForm::Addresses)),
            "asGroupedAddresses" => (HeaderForm::GroupedAddresses, Some(HeaderForm::Addresses)),
            "asMessageIds" => (HeaderForm::MessageIds, Some(HeaderForm::MessageIds)),
            "asDate" => (HeaderForm::Date, Some(HeaderForm::Date)),
            "asURLs" => (HeaderForm::Urls, Some(HeaderForm::Urls)),
            _ => return None,
        };
        let is_name = (1..=MAX_NAME).contains(&field.len()) && field.bytes().all(|it| it.is_ascii_graphic());
        let is_allowed = kind.is_none() || defined_form(field).is_none_or(|defined| Some(defined) == kind);
        (is_name && is_allowed).then_some(Self { field, form, is_all })
    }

    /// The value of this property, taken from the given header fields.
    pub(super) fn value(&self, fields: &[(&[u8], &[u8])]) -> Value {
        let named = fields
            .iter()
            .filter(|(name, _)| name.eq_ignore_ascii_case(self.field.as_bytes()));
        let mut values = named.map(|(name, value)| self.form.read(name, value));
        match self.is_all {
            true => values.collect(),
            false => values.next_back().unwrap_or_default(),
        }
    }
}

/// The parsed form (addresses, date, text and so on) of a header field that RFC 5322 or RFC 2369 defines. `None` for other fields,
/// which may be requested in any form.
fn defined_form(field: &str) -> Option<HeaderForm> {
    let field = field.to_ascii_lowercase();
    Some(
        match (field.as_str(), field.strip_prefix("resent-").unwrap_or(&field)) {
            (_, "from" | "sender" | "reply-to" | "to" | "cc" | "bcc") => HeaderForm::Addresses,
            ("in-reply-to" | "references", _) | (_, "message-id") => HeaderForm::MessageIds,
            (_, "date") => HeaderForm::Date,
            ("subject" | "comments" | "keywords", _) => HeaderForm::Text,
            ("list-help" | "list-unsubscribe" | "list-subscribe", _) => HeaderForm::Urls,
            ("list-post" | "list-owner" | "list-archive", _) => HeaderForm::Urls,
            ("received" | "return-path", _) => HeaderForm::Raw,
            _ => return None,
        },
    )
}

/// The names and values of the fields of a header as they are written, without the last line end.
pub(super) fn raw_fields(header: &[u8]) -> Vec<(&[u8], &[u8])> {
    let fields = header.chunk_by(|octet, next| *octet != b'\n' || matches!(next, b' ' | b'\t'));
    let fields = fields.take_while(|field| !matches!(field, [b'\n', ..] | [b'\r', b'\n', ..]));
    Vec::from_iter(fields.filter_map(|field| {
        let (name, value) = field.split_at(field.iter().position(|octet| *octet == b':')?);
        let (name, value) = (name.trim_ascii_end(), value.get(1..)?);
        let value = value
            .strip_suffix(b"\r\n")
            .or(value.strip_suffix(b"\n"))
            .unwrap_or(value);
        (!name.is_empty() && name.iter().all(u8::is_ascii_graphic)).then_some((name, value))
    }))
}

/// The property `headers`.
pub(super) fn headers(fields: &[(&[u8], &[u8])]) -> Value {
    let field = |(name, value): &(&[u8], &[u8])| json!({ "name": raw(name), "value": raw(value) });
    fields.iter().map(field).collect()
}

impl HeaderForm {
    fn read(self, name: &[u8], value: &[u8]) -> Value {
        let unfolded = RawText::new(value);
        let or_null = |list: Vec<String>| Value::from(Some(list).filter(|list| !list.is_empty()));
        match self {
            Self::Raw => raw(value).into(),
            Self::Text => text(unfolded.as_bytes()).into(),
            Self::Addresses => field_addresses(name, unfolded.as_bytes())
                .iter()
                .filter_map(address)
                .collect(),
            Self::GroupedAddresses => groups(&field_addresses(name, unfolded.as_bytes())),
            Self::MessageIds => or_null(message_ids(&unfolded.to_string())),
            Self::Date => date(unfolded.as_bytes()).into(),
            Self::Urls => or_null(in_brackets(&unfolded.to_string())),
        }
    }
}

fn raw(value: &[u8]) -> String {
    String::from_utf8_lossy(value).replace('\0', "")
}

fn text(value: &[u8]) -> String {
    let text = decode::header_value(value).replace(|it: char| it.is_control() && it != '\t', "");
    match text.is_ascii() {
        true => text,
        false => ComposingNormalizerBorrowed::new_nfc()
            .normalize(&text)
            .into_owned(),
    }
}

fn address(address: &ImapAddress) -> Option<Value> {
    let ImapAddress::Mailbox { name, mailbox, host } = address else {
        return None;
    };
    let name = name.as_ref().map(|name| text(name.as_bytes()).trim().to_owned());
    // Without its quotes, `"a@b"@c` would look like an address at `b`.
    let email = match mailbox.to_string() {
        local if *host != "" && local.contains(is_special) => format!("{}@{host}", quoted(&local)),
        _ => address.text()?,
    };
    Some(json!({ "name": name.filter(|name| !name.is_empty()), "email": email }))
}

/// Whether a character must be quoted in a local part. RFC 5322 §3.2.3
pub(super) fn is_special(character: char) -> bool {
    "()<>[]:;@\\,\" \t".contains(character)
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Consecutive addresses outside of groups make a group without a name.
fn groups(list: &[ImapAddress]) -> Value {
    let runs = list.split(|it| *it == ImapAddress::GroupEnd);
    let runs = runs.flat_map(|run| run.chunk_by(|_, next| !matches!(next, ImapAddress::GroupStart(_))));
    Value::from_iter(runs.map(|run| {
        let name = match run.first() {
            Some(ImapAddress::GroupStart(name)) => Some(text(name.as_bytes())),
            _ => None,
        };
        json!({ "name": name, "addresses": Value::from_iter(run.iter().filter_map(address)) })
    }))
}

/// Parses a list of message ids. Some programs forget the brackets around a single id.
pub(super) fn message_ids(value: &str) -> Vec<String> {
    match value.trim() {
        id if id.contains('@') && !id.contains(['<', '>', ' ', '\t', '(']) => vec![id.to_owned()],
        _ => in_brackets(value),
    }
}

/// What stands in angle brackets outside of comments, without white space. RFC 2369 §2
fn in_brackets(value: &str) -> Vec<String> {
    let (mut found, mut item, mut comments) = (Vec::new(), None::<String>, 0_usize);
    for character in value.chars().filter(|it| !it.is_whitespace() && !it.is_control()) {
        match (&mut item, character) {
            (Some(_), '>') => found.extend(item.take().filter(|item| !item.is_empty())),
            (Some(item), '<') => item.clear(),
            (Some(item), _) => item.push(character),
            (None, '(') => comments += 1,
            (None, ')') => comments = comments.saturating_sub(1),
            (None, '<') if comments == 0 => item = Some(String::new()),
            (None, _) => {}
        }
    }
    found
}

/// Converts a date field to RFC 3339, in the time zone of the sender.
fn date(value: &[u8]) -> Option<String> {
    let date = decode::date(value)?;
    let offset = UtcOffset::from_whole_seconds((date.local - date.utc).try_into().ok()?).ok()?;
    let local = OffsetDateTime::from_unix_timestamp(date.local).ok()?;
    let (hour, minute, second) = local.to_hms();
    let zone = if offset.is_utc() {
        "Z".to_owned()
    } else {
        zone(offset, ":")
    };
    Some(format!(
        "{}T{hour:02}:{minute:02}:{second:02}{zone}",
        local.date()
    ))
}

pub(super) fn zone(offset: UtcOffset, separator: &str) -> String {
    let (sign, minutes) = (
        if offset.is_negative() { '-' } else { '+' },
        offset.whole_minutes().abs(),
    );
    format!("{sign}{:02}{separator}{:02}", minutes / 60, minutes % 60)
}

/// The time in the newest Received field. RFC 8621 §4.8
pub fn received_at(beginning: &[u8]) -> Option<Timestamp> {
    let mut fields = raw_fields(beginning).into_iter();
    let (_, value) = fields.find(|(name, _)| name.eq_ignore_ascii_case(b"received"))?;
    let date = decode::date(RawText::new(value.rsplit(|octet| *octet == b';').next()?).as_bytes())?;
    Some(Timestamp::from_secs(date.utc.try_into().ok()?))
}
