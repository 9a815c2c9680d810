//! Strings, numbers and lists in replies. RFC 9051 §4

use message::structure::RawText;

/// Appends values to a reply.
macro_rules! put {
    ($out:expr, $($value:expr),+ $(,)?) => {{
        use $crate::string::Encode as _;
        $($value.encode(&mut $out);)+
    }};
}
pub(crate) use put;

/// Appends an untagged reply, given as for `format!` without `* ` and CRLF. Replies for each message use the faster [`put`].
macro_rules! untagged {
    ($out:expr, $($format:tt)+) => {{
        let text = format!($($format)+);
        $crate::string::put!($out, "* ", text, "\r\n");
    }};
}
pub(crate) use untagged;

/// Appends `text`, which must not contain NUL, as a quoted string. Text that is not ASCII or has line ends is sent as a literal,
/// which clients accept in IMAP4rev1 and IMAP4rev2, with or without `UTF8=ACCEPT`.
pub(crate) fn string(text: &[u8], out: &mut Vec<u8>) {
    let is_quotable = |byte: &u8| byte.is_ascii() && !matches!(byte, b'\r' | b'\n');
    if !text.iter().all(is_quotable) {
        return put!(*out, "{", text.len(), "}\r\n", text);
    }
    out.push(b'"');
    let mut start = 0;
    for special in memchr::memchr2_iter(b'"', b'\\', text) {
        put!(*out, text.get(start..special).unwrap_or_default(), "\\");
        start = special;
    }
    put!(*out, text.get(start..).unwrap_or_default(), "\"");
}

/// Appends a string or `NIL`.
pub(crate) fn nstring(text: Option<&RawText>, out: &mut Vec<u8>) {
    match text {
        Some(text) => string(text.as_bytes(), out),
        None => out.extend_from_slice(b"NIL"),
    }
}

/// Appends a number, capped at the 32 bits that RFC 3501 allows.
pub(crate) fn number(value: u64, out: &mut Vec<u8>) {
    value.min(u32::MAX.into()).encode(out);
}

/// A value in a reply. Texts and bytes are written as they are.
pub(crate) trait Encode {
    fn encode(&self, out: &mut Vec<u8>);
}

impl Encode for [u8] {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }
}

impl Encode for str {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_bytes());
    }
}

macro_rules! encode_numbers {
    ($($number:ty),+) => {$(
        impl Encode for $number {
            fn encode(&self, out: &mut Vec<u8>) {
                itoa::Buffer::new().format(*self).encode(out);
            }
        }
    )+};
}
encode_numbers!(u32, u64, usize);

/// Encodes text as an atom if it is a plain word, and otherwise as a string.
pub(crate) fn astring(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./@".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) && !text.eq_ignore_ascii_case("NIL") {
        return text.to_owned();
    }
    let mut out = Vec::new();
    string(text.as_bytes(), &mut out);
    String::from_utf8_lossy(&out).into_owned()
}

/// Appends the space before an item of a list, unless it is the first.
pub(crate) fn separate_item(out: &mut Vec<u8>) {
    if out.last() != Some(&b'(') {
        out.push(b' ');
    }
}
