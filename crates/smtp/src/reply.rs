//! The SMTP server's replies. No reply echoes text that the client has sent.

pub mod table;

use std::borrow::Cow;

/// The most text in a reply line, in bytes: 512 (RFC 5321 §4.5.3.1.5) minus the codes and CRLF, rounded down.
const MAX_LINE_TEXT_BYTES: usize = 480;

/// A reply: one or more lines. RFC 5321 §4.2
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SmtpReply(Cow<'static, str>);

impl SmtpReply {
    /// A reply of one line. `codes` are the reply code and the enhanced status code (RFC 3463): `250 2.0.0`. Characters of the
    /// text that are not printable ASCII are replaced by `?`.
    pub fn new(codes: &str, text: &str) -> Self {
        let printable = |character| {
            if matches!(character, ' '..='~') {
                character
            } else {
                '?'
            }
        };
        let mut line =
            String::with_capacity(codes.len() + text.len().min(MAX_LINE_TEXT_BYTES) + " \r\n".len());
        line.extend([codes, " "]);
        line.extend(text.chars().take(MAX_LINE_TEXT_BYTES).map(printable));
        Self((line + "\r\n").into())
    }

    /// A SASL challenge, whose line can be longer than others. RFC 4954 §4
    pub(crate) fn new_challenge(challenge: &str) -> Self {
        Self(format!("334 {challenge}\r\n").into())
    }

    /// The reply to EHLO, which has no enhanced codes. RFC 2034 §4
    pub(crate) fn new_ehlo_reply(lines: &[&str]) -> Self {
        let bytes = lines.iter().map(|line| line.len() + "250-\r\n".len()).sum();
        let mut reply = String::with_capacity(bytes);
        for (number, line) in lines.iter().enumerate() {
            let code = if number + 1 == lines.len() { "250 " } else { "250-" };
            reply.extend([code, line, "\r\n"]);
        }
        Self(reply.into())
    }

    /// The lines as they are sent, each with its CRLF.
    pub fn wire(&self) -> &str {
        &self.0
    }

    /// Whether the command was accepted: 2xx or 3xx.
    pub fn is_positive(&self) -> bool {
        self.0.starts_with(['2', '3'])
    }

    /// Whether the client must not try again: 5xx.
    pub fn is_permanent(&self) -> bool {
        self.0.starts_with('5')
    }

    /// Whether the connection is closed after this reply. RFC 5321 §3.8
    pub fn closes(&self) -> bool {
        self.0.starts_with("421")
    }
}
