//! Mailing lists: what the header of a post says, the fields that a list adds (RFC 2369, RFC 2919, RFC 8058), the signed tokens in
//! return paths and links, and the status in a bounce.
//!
//! Refusals of content, size or policy do not count as bounces: a provider that takes three posts for spam would lose
//! all its members.

use aws_lc_rs::{digest, hmac};
use subtle::ConstantTimeEq;

use crate::address::{EmailAddress, MAX_LOCAL_PART};
use crate::compose::display_name;
use crate::dsn::EnhancedCode;
use crate::field::{split_field, split_header};
use crate::id::Id;
use crate::structure::Structure;
use crate::submission::authors;

/// Characters of a token, which is written as an [`Id`].
const TOKEN_LENGTH: usize = 26;
/// The longest local part of a list's address in bytes, so that `+b-` and a token can follow.
pub const MAX_LIST_LOCAL_PART: usize = MAX_LOCAL_PART - 3 - TOKEN_LENGTH;

/// What mail to an address of a list is for. Anybody can write a token: verify it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListMailKind {
    /// A post, sent to `list@`, also with any other tag.
    Post,
    /// `list+b-TOKEN@`, the return path of a member's copy.
    Bounce(Id),
    /// A request to unsubscribe, sent to `list+u-TOKEN@`.
    Unsubscribe(Id),
}

impl ListMailKind {
    /// Classifies mail by the address that it was sent to. Case is ignored, because some servers change the case of local parts.
    pub fn of(address: &EmailAddress) -> Self {
        let tag = address.detail().unwrap_or_default().to_ascii_lowercase();
        match tag.split_once('-').map(|(kind, token)| (kind, token.parse())) {
            Some(("b", Ok(token))) => Self::Bounce(token),
            Some(("u", Ok(token))) => Self::Unsubscribe(token),
            _ => Self::Post,
        }
    }

    /// The address at `list` to which this kind of mail is sent.
    pub fn address(self, list: &EmailAddress) -> String {
        let (local, domain) = (list.local().as_str(), list.domain());
        match self {
            Self::Post => list.to_string(),
            Self::Bounce(token) => format!("{local}+b-{token}@{domain}"),
            Self::Unsubscribe(token) => format!("{local}+u-{token}@{domain}"),
        }
    }
}

/// Whether an address can be that of a list: it must fit into List-Id and into a URL as it is.
pub fn is_list_address(address: &EmailAddress) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c);
    let local = address.local().as_str();
    let mut words = local.split('.');
    local.len() <= MAX_LIST_LOCAL_PART && words.all(|word| !word.is_empty() && word.chars().all(is_plain))
}

/// The number that identifies a mailing list member in signed tokens and in the store: 56 bits of the SHA-256 of the member's address.
pub fn member_number(address: &EmailAddress) -> u64 {
    first_56_bits(digest::digest(&digest::SHA256, address.lookup_key().as_bytes()).as_ref())
}

fn first_56_bits(octets: &[u8]) -> u64 {
    let first = octets.iter().take(7);
    first.fold(0, |number, octet| number << 8 | u64::from(*octet))
}

/// What a token allows. A token for one purpose is not valid for another.
#[derive(Debug, Clone, Copy)]
pub enum TokenPurpose {
    /// To report that a post has not reached a member.
    Bounce,
    /// To remove a member.
    Unsubscribe,
    /// To approve or reject the held post with this id.
    Moderate(Id),
}

/// Signs the tokens of one list. A token has a member number, 16 bits that tell posts apart, and 56 bits of a MAC.
pub struct ListSigner {
    key: hmac::Key,
    list: Id,
}

impl ListSigner {
    /// Makes the signer for a list. The secret must have at least 16 random bytes.
    pub fn new(secret: &[u8], list: Id) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
        Self { key, list }
    }

    /// Makes a signed token for a purpose, a member and a post. It does not expire.
    pub fn token(&self, purpose: TokenPurpose, member: u64, post: u16) -> Id {
        let purpose = match purpose {
            TokenPurpose::Bounce => "bounce",
            TokenPurpose::Unsubscribe => "unsubscribe",
            TokenPurpose::Moderate(message) => &format!("moderate {message}"),
        };
        let text = format!("list {} {purpose} {member} {post}", self.list);
        let mac = first_56_bits(hmac::sign(&self.key, text.as_bytes()).as_ref());
        Id::from_bytes((u128::from(member) << 72 | u128::from(post) << 56 | u128::from(mac)).to_be_bytes())
    }

    /// The member and the post in a token, if it is genuine.
    pub fn verify(&self, purpose: TokenPurpose, token: Id) -> Option<(u64, u16)> {
        let value = u128::from_be_bytes(token.to_bytes());
        let (member, post) = ((value >> 72) as u64, (value >> 56) as u16);
        let expected = self.token(purpose, member, post);
        bool::from(expected.as_bytes().ct_eq(token.as_bytes())).then_some((member, post))
    }
}

/// The header section of a post, without the empty line after it.
#[derive(Clone, Copy)]
pub struct PostHeader<'h>(pub &'h [u8]);

impl<'h> PostHeader<'h> {
    fn values(self, name: &'static str) -> impl Iterator<Item = &'h [u8]> {
        let fields = split_header(self.0).filter_map(split_field);
        fields.filter_map(move |(found, value)| (found == name.as_bytes()).then_some(value))
    }

    /// The address in From, if there is exactly one.
    pub fn author(self) -> Option<EmailAddress> {
        let [value] = Vec::from_iter(self.values("from").take(2)).try_into().ok()?;
        let [author] = authors::read(value)?.try_into().ok()?;
        Some(author)
    }

    /// Whether any header field called `name` has a value that starts with `beginning`. Both arguments must be in lower case.
    pub fn has(self, name: &'static str, beginning: &str) -> bool {
        let mut values = self.values(name).map(<[u8]>::to_ascii_lowercase);
        values.any(|value| value.trim_ascii().starts_with(beginning.as_bytes()))
    }

    /// The lists that have distributed the post, as X-Loop names them.
    pub fn loops(self) -> impl Iterator<Item = EmailAddress> {
        self.values("x-loop")
            .flat_map(|value| EmailAddress::parse(value.trim_ascii()))
    }

    /// The header with the fields of `list` in place of any List-* fields that it has. RFC 2369 §5
    pub fn for_list(self, list: &EmailAddress, name: &str) -> Vec<u8> {
        let name = display_name(name);
        let (local, domain) = (list.local().as_str(), list.domain());
        let mut header =
            format!("List-Id: {name}<{local}.{domain}>\r\nList-Post: <mailto:{list}>\r\nX-Loop: {list}\r\n")
                .into_bytes();
        let is_of_list =
            |field: &&[u8]| split_field(field).is_some_and(|(name, _)| name.starts_with(b"list-"));
        header.extend(split_header(self.0).filter(|field| !is_of_list(field)).flatten());
        header
    }
}

/// The fields with which one member leaves a list. One-click needs a `link` with HTTPS. RFC 8058 §3.1
pub fn unsubscribe_fields(list: &EmailAddress, token: Id, link: Option<&str>) -> String {
    let mail = ListMailKind::Unsubscribe(token).address(list);
    match link {
        None => format!("List-Unsubscribe: <mailto:{mail}>\r\n"),
        Some(link) => format!(
            "List-Unsubscribe: <{link}>,\r\n <mailto:{mail}>\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n"
        ),
    }
}

/// The status and the diagnosis in a delivery report (RFC 3464), if it says that an address fails permanently. A refusal of the size,
/// the content or the sender of one message does not say that.
pub fn permanent_failure(report: &[u8]) -> Option<(EnhancedCode, String)> {
    let structure = Structure::of(report);
    let is_status = |media| {
        matches!(
            media,
            "message/delivery-status" | "message/global-delivery-status"
        )
    };
    let part = structure
        .parts
        .iter()
        .find(|part| is_status(part.media.as_str()))?;
    let fields = PostHeader(report.get(part.body_start.try_into().ok()?..part.body_end.try_into().ok()?)?);
    let words = |name| {
        let value = String::from_utf8_lossy(fields.values(name).next().unwrap_or_default());
        Vec::from_iter(value.split_whitespace().map(str::to_owned))
    };
    let status: EnhancedCode = words("status").first()?.parse().ok()?;
    let is_about_message = matches!(
        (status.subject, status.detail),
        (6 | 7, _) | (1, 7 | 8) | (2, 2 | 3) | (3, 4)
    );
    let has_failed = words("action").first()?.eq_ignore_ascii_case("failed");
    (has_failed && status.class == 5 && !is_about_message)
        .then(|| (status, words("diagnostic-code").join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_only_for_its_list_purpose_member_and_post() {
        let signer = |list| ListSigner::new(b"0123456789abcdef", Id::from_bytes([list; 16]));
        let list =
            EmailAddress::parse_utf8(&format!("{}@example.org", "l".repeat(MAX_LIST_LOCAL_PART))).unwrap();
        let member = member_number(&list);
        let token = signer(1).token(TokenPurpose::Bounce, member, 7);
        let path =
            EmailAddress::parse_utf8(&ListMailKind::Bounce(token).address(&list).to_uppercase()).unwrap();
        assert_eq!(ListMailKind::of(&path), ListMailKind::Bounce(token));
        assert_eq!(signer(1).verify(TokenPurpose::Bounce, token), Some((member, 7)));
        assert_eq!(signer(2).verify(TokenPurpose::Bounce, token), None);
        assert_eq!(signer(1).verify(TokenPurpose::Unsubscribe, token), None);
        for bit in 0..128 {
            let changed = Id::from_bytes((u128::from_be_bytes(token.to_bytes()) ^ 1 << bit).to_be_bytes());
            assert_eq!(signer(1).verify(TokenPurpose::Bounce, changed), None);
        }
    }

    #[test]
    fn an_ambiguous_author_is_none() {
        let author = |header: &str| PostHeader(header.as_bytes()).author().map(|it| it.to_string());
        assert_eq!(author("FROM : A <a@x.test>\r\n").as_deref(), Some("a@x.test"));
        assert_eq!(author("From: a@x.test\r\nFrom: b@x.test\r\n"), None);
        assert_eq!(author("From: a@x.test, b@x.test\r\n"), None);
    }
}
