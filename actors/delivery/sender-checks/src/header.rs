//! Removes the header fields that only this server may write. RFC 8601 §5

use bytes::Bytes;
use message::field::{append_header, split_header};
use sender_auth::claims_name;

/// The names of the header fields that our filters write. Names that continue with a hyphen, such as `X-Spam-Score`, count too.
const OWN_FIELDS: [&str; 3] = ["x-angarium", "x-spam", "x-virus"];

/// Holds back the header of a message until it is complete. The caller limits its size and refuses bare line ends.
#[derive(Default)]
pub struct HeaderCleaner {
    header: Vec<u8>,
    is_done: bool,
}

impl HeaderCleaner {
    /// Takes the next bytes, and returns what is to be stored.
    pub fn feed(&mut self, octets: Bytes, is_last: bool, hostname: &str) -> Bytes {
        if self.is_done {
            return octets;
        }
        let Some(length) = append_header(&mut self.header, &octets).or(is_last.then_some(self.header.len()))
        else {
            return Bytes::new();
        };
        self.is_done = true;
        let mut text = std::mem::take(&mut self.header);
        let fields = || split_header(text.get(..length).unwrap_or_default());
        if fields().any(|field| is_forged(field, hostname)) {
            let kept = Vec::from_iter(fields().filter(|field| !is_forged(field, hostname))).concat();
            text.splice(..length, kept);
        }
        // A first line that begins with white space would continue our Received field. RFC 5322 §2.2.3
        if matches!(text.first(), Some(b' ' | b'\t')) {
            text.splice(..0, *b"X-Malformed:");
        }
        text.into()
    }
}

fn is_forged(field: &[u8], hostname: &str) -> bool {
    let has_name = |own: &str| {
        field.split_at_checked(own.len()).is_some_and(|(name, rest)| {
            name.eq_ignore_ascii_case(own.as_bytes()) && matches!(rest.trim_ascii_start(), [b'-' | b':', ..])
        })
    };
    OWN_FIELDS.into_iter().any(has_name) || claims_name(field, hostname)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_cannot_continue_our_last_field() {
        let stored = HeaderCleaner::default().feed(" (trusted)\r\n\r\n".into(), true, "mx.test");
        assert_eq!(stored, "X-Malformed: (trusted)\r\n\r\n");
    }

    #[test]
    fn only_our_fields_are_removed_from_any_chunks() {
        let forged =
            "authentication-results :\r\n (a) MX.test;\r\n\tdmarc=pass\r\nX-SPAM-Flag: no\r\nX-Spam : no\r\n";
        let honest = "Authentication-Results: other.test; none\r\nX-Spammer: no\r\n";
        for body in [String::new(), format!("\r\n{forged}")] {
            let text = format!("{forged}{honest}X-Angarium-Junk: a\r\n{body}");
            for size in 1..=text.len() {
                let (mut cleaner, mut stored) = (HeaderCleaner::default(), Vec::new());
                for chunk in text.as_bytes().chunks(size) {
                    stored.extend(cleaner.feed(Bytes::copy_from_slice(chunk), false, "mx.test"));
                }
                stored.extend(cleaner.feed(Bytes::new(), true, "mx.test"));
                assert_eq!(String::from_utf8(stored).unwrap(), format!("{honest}{body}"));
            }
        }
    }
}
