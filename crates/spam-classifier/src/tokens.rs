//! The tokens of a message. Their hashes are stored: changing a token discards what was learned about it.
//!
//! HTML tags, media types, routes, dates and list headers are left out on purpose: they would send good HTML mail to Junk.

use std::{net::Ipv4Addr, ops::Range};

use message::{
    Structure,
    field::split_field,
    structure::{MAX_HEADER, PartKind},
};
use search::decode;

use crate::words::{is_in_capitals, links, parents, words};

/// Octets at the beginning of a message that are examined.
pub const MAX_MESSAGE_OCTETS: usize = 1 << 20;
/// The most tokens that are taken from one message. This limits the harm of a dictionary that is learned as spam.
pub const MAX_TOKENS: usize = 1000;
/// The most bytes of text that are examined in one part, and in all parts together.
const MAX_PART_OCTETS: usize = 64 << 10;
const MAX_TEXT_OCTETS: usize = 256 << 10;
/// The most characters of a header field that are examined.
const MAX_FIELD_CHARACTERS: usize = 1024;
/// The longest word, in bytes, that becomes a token. Of a longer word only the length counts.
const MAX_WORD_OCTETS: usize = 24;
/// The most characters of a token that an explanation shows.
const MAX_SHOWN_CHARACTERS: usize = 60;

/// A marker among the token hashes that identifies a newsletter. It is not a token: models count it, and give it no weight.
const NEWSLETTER: u32 = 0;

/// The hashes of the tokens of a message: ascending, and at most [`MAX_TOKENS`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tokens(Vec<u32>);

impl FromIterator<u32> for Tokens {
    fn from_iter<I: IntoIterator<Item = u32>>(hashes: I) -> Self {
        let mut hashes = Vec::from_iter(hashes);
        hashes.sort_unstable();
        hashes.dedup();
        hashes.truncate(MAX_TOKENS);
        hashes.shrink_to_fit();
        Self(hashes)
    }
}

impl Tokens {
    /// The hashes.
    pub fn hashes(&self) -> &[u32] {
        &self.0
    }

    /// Whether the message can be unsubscribed from, and is no discussion.
    pub fn is_newsletter(&self) -> bool {
        self.0.first() == Some(&NEWSLETTER)
    }

    /// The token hashes that count for the spam score: all except the marker for newsletters.
    pub(crate) fn scored(&self) -> &[u32] {
        self.0.strip_prefix(&[NEWSLETTER]).unwrap_or(&self.0)
    }

    /// Encodes the token hashes for storage.
    pub fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|hash| hash.to_le_bytes()).collect()
    }

    /// Reads what [`Self::encode`] has written.
    pub fn decode(octets: &[u8]) -> Self {
        octets
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(u32::from_le_bytes)
            .collect()
    }
}

/// Where a token is from. The value is hashed with its text.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum TokenKind {
    Body = b'b',
    Subject = b's',
    Link = b'u',
    Property = b'p',
    Sender = b'f',
    SenderName = b'n',
    ProvenSender = b'F',
    ProvenSenderName = b'N',
}

impl TokenKind {
    /// FNV-1a of the kind and the text in lower case.
    pub(crate) fn hash(self, text: &str) -> u32 {
        let add =
            |hash: u32, octet: u8| (hash ^ u32::from(octet.to_ascii_lowercase())).wrapping_mul(0x0100_0193);
        let first = (0x811c_9dc5 ^ self as u32).wrapping_mul(0x0100_0193);
        match text.is_ascii() {
            true => text.bytes().fold(first, add),
            false => text.to_lowercase().bytes().fold(first, add),
        }
    }

    /// Describes a token for people, without control characters.
    pub(crate) fn describe(self, text: &str) -> String {
        let shown = text
            .chars()
            .filter(|it| it.is_alphanumeric() || it.is_ascii_graphic() || " ’€£".contains(*it));
        let shown = shown
            .take(MAX_SHOWN_CHARACTERS)
            .collect::<String>()
            .to_lowercase();
        match self {
            Self::Body => format!("'{shown}' in the text"),
            Self::Subject => format!("'{shown}' in the subject"),
            Self::Link => format!("a link to '{shown}'"),
            Self::Property => text.to_owned(),
            Self::Sender => format!("the sender '{shown}'"),
            Self::SenderName => format!("'{shown}' in the sender's name"),
            Self::ProvenSender => format!("the authenticated sender '{shown}'"),
            Self::ProvenSenderName => format!("'{shown}' in the authenticated sender's name"),
        }
    }
}

/// The tokens of a message with their texts, from which a score can be explained.
#[derive(Debug)]
pub struct Sample {
    /// The hash and the kind of each token, and its place in `texts`.
    pub(crate) found: Vec<(u32, TokenKind, Range<usize>)>,
    texts: String,
    sender: u32,
    is_newsletter: bool,
}

impl Sample {
    /// Reads a message, or its beginning. Unless DMARC has proven its author, From gives other tokens, so that a forger gains
    /// nothing from what was learned about the real sender.
    pub fn of(message: &[u8], is_author_proven: bool) -> Self {
        let message = DecodedMessage::of(first(message, MAX_MESSAGE_OCTETS), is_author_proven);
        let mut found = Vec::with_capacity(MAX_TOKENS);
        let mut texts = String::with_capacity(message.text.len());
        message.each_token(&mut |kind, text| {
            found.push((kind.hash(text), kind, texts.len()..texts.len() + text.len()));
            texts.push_str(text);
        });
        let sender = TokenKind::Sender.hash(name_and_address(&message.from).1);
        Self {
            found,
            texts,
            sender,
            is_newsletter: !message.list_unsubscribe.is_empty() && !message.list_post.contains('<'),
        }
    }

    /// Reads a file, whose lines may end with a bare LF, and which may begin with the `From ` line of an mbox.
    pub fn of_file(file: &[u8]) -> Self {
        let lines = first(file, MAX_MESSAGE_OCTETS).split(|octet| *octet == b'\n');
        let lines = lines.skip(usize::from(file.starts_with(b"From ")));
        let lines: Vec<_> = lines
            .map(|line| line.strip_suffix(b"\r").unwrap_or(line))
            .collect();
        Self::of(&lines.join(&b"\r\n"[..]), false)
    }

    /// The hashes of the message's tokens.
    pub fn tokens(&self) -> Tokens {
        let hashes = self.found.iter().map(|(hash, ..)| *hash);
        hashes.chain(self.is_newsletter.then_some(NEWSLETTER)).collect()
    }

    /// A hash of the address in From.
    pub const fn sender(&self) -> u32 {
        self.sender
    }

    /// Describes, for people, the first token of the message that has this hash.
    pub(crate) fn describe(&self, hash: u32) -> Option<String> {
        let (_, kind, place) = self.found.iter().find(|(other, ..)| *other == hash)?;
        Some(kind.describe(self.texts.get(place.clone())?))
    }
}

/// The decoded text of a message.
#[derive(Default)]
struct DecodedMessage {
    subject: String,
    from: String,
    reply_to: String,
    list_unsubscribe: String,
    list_post: String,
    is_author_proven: bool,
    /// What a reader sees of all text parts.
    text: String,
    /// The text of all text parts including HTML tags, in which links are found.
    source: String,
}

impl DecodedMessage {
    fn of(message: &[u8], is_author_proven: bool) -> Self {
        let mut decoded = Self {
            is_author_proven,
            ..Self::default()
        };
        let parts = Structure::of(message).parts;
        let header = parts.first().map_or(0, |part| part.body_start as usize);
        let header = first(message, header.min(MAX_HEADER));
        // An uploaded message may have bare line feeds.
        let fields = header.chunk_by(|octet, next| *octet != b'\n' || matches!(next, b' ' | b'\t'));
        for (name, value) in fields.filter_map(split_field) {
            let field = match &*name {
                b"subject" => &mut decoded.subject,
                b"from" => &mut decoded.from,
                b"reply-to" => &mut decoded.reply_to,
                b"list-unsubscribe" => &mut decoded.list_unsubscribe,
                b"list-post" => &mut decoded.list_post,
                _ => continue,
            };
            if field.is_empty() {
                field.extend(decode::header_value(value).chars().take(MAX_FIELD_CHARACTERS));
            }
        }
        let mut left = MAX_TEXT_OCTETS;
        for part in parts
            .iter()
            .filter(|part| part.kind == PartKind::Leaf && part.media.main() == "text")
        {
            let body = message.get(part.body_start as usize..part.body_end as usize);
            let body = first(body.unwrap_or_default(), left.min(MAX_PART_OCTETS));
            left -= body.len();
            let source = decode::text(part, body);
            let of_html = (part.media.sub() == "html").then(|| search::displayed(part, body));
            decoded.text.extend([of_html.as_ref().unwrap_or(&source), "\n"]);
            decoded.source.extend([&source, "\n"]);
        }
        decoded
    }

    fn each_token(&self, add: &mut impl FnMut(TokenKind, &str)) {
        self.body_tokens(add);
        self.subject_tokens(add);
        self.sender_tokens(add);
        let links = links(&self.source).map(|link| link_tokens(link, add));
        let count = links.fold(0, |count, ()| count + 1);
        add(TokenKind::Property, &magnitude(count, "links"));
    }

    fn body_tokens(&self, add: &mut impl FnMut(TokenKind, &str)) {
        let (mut count, mut capitals) = (0, 0);
        for word in words(&self.text) {
            count += 1;
            capitals += usize::from(is_in_capitals(word));
            match word.len() {
                ..=MAX_WORD_OCTETS => add(TokenKind::Body, word),
                long => add(TokenKind::Property, &magnitude(long, "octets in one word")),
            }
        }
        for (number, what) in [
            (count, "words"),
            (100 * capitals / count.max(1), "% of the words in capitals"),
            (self.text.matches('!').count(), "exclamation marks"),
            (self.text.matches('$').count(), "dollar signs"),
        ] {
            add(TokenKind::Property, &magnitude(number, what));
        }
    }

    fn subject_tokens(&self, add: &mut impl FnMut(TokenKind, &str)) {
        let mut previous = None;
        for word in words(&self.subject) {
            add(TokenKind::Subject, word);
            if let Some(previous) = previous.replace(word) {
                add(TokenKind::Subject, &format!("{previous} {word}"));
            }
        }
        if is_in_capitals(&self.subject) {
            add(TokenKind::Property, "a subject in capitals");
        }
        if first(self.subject.as_bytes(), 3).eq_ignore_ascii_case(b"re:") {
            add(TokenKind::Property, "a subject that begins with Re:");
        }
    }

    fn sender_tokens(&self, add: &mut impl FnMut(TokenKind, &str)) {
        let (of_address, of_name) = match self.is_author_proven {
            true => (TokenKind::ProvenSender, TokenKind::ProvenSenderName),
            false => (TokenKind::Sender, TokenKind::SenderName),
        };
        let (name, address) = name_and_address(&self.from);
        words(name).for_each(|word| add(of_name, word));
        if let Some((_, domain)) = address.rsplit_once('@') {
            parents(domain)
                .chain([address])
                .for_each(|text| add(of_address, text));
        }
        match name_and_address(&self.reply_to).1 {
            "" => {}
            same if same.eq_ignore_ascii_case(address) => {
                add(TokenKind::Property, "a Reply-To with the sender's address")
            }
            _ => add(TokenKind::Property, "a Reply-To with another address"),
        }
    }
}

fn link_tokens(link: &str, add: &mut impl FnMut(TokenKind, &str)) {
    let authority = link.split(['/', '?', '#', '\\']).next().unwrap_or_default();
    let authority = authority.rsplit('@').next().unwrap_or_default();
    let (host, port) = authority.split_once(':').unwrap_or((authority, ""));
    let host = host.trim_end_matches(|last: char| !last.is_ascii_alphanumeric());
    let is_address =
        authority.starts_with('[') || host.parse::<Ipv4Addr>().is_ok() || host.parse::<u32>().is_ok();
    match is_address {
        true => add(TokenKind::Property, "a link to an IP address"),
        false => parents(host).for_each(|parent| add(TokenKind::Link, parent)),
    }
    if port.parse::<u16>().is_ok() {
        add(TokenKind::Property, "a link with a port");
    }
    if link.contains(['%', '?']) {
        add(TokenKind::Property, "a link with % or ?");
    }
}

/// Splits `name <address>` or `address (name)`.
fn name_and_address(field: &str) -> (&str, &str) {
    match (field.rsplit_once('<'), field.split_once('(')) {
        (Some((name, rest)), _) => (name, rest.split('>').next().unwrap_or_default().trim()),
        (None, Some((address, name))) => (name, address.trim()),
        (None, None) => ("", field.trim()),
    }
}

/// Formats `number` as its range between two powers of two, after the label `what`: 5 becomes "4 to 7".
fn magnitude(number: usize, what: &str) -> String {
    match number.checked_ilog2() {
        None | Some(0) => format!("{what}: {number}"),
        Some(power) => format!("{what}: {} to {}", 1_u64 << power, (2_u64 << power) - 1),
    }
}

fn first(octets: &[u8], limit: usize) -> &[u8] {
    octets.get(..limit).unwrap_or(octets)
}
