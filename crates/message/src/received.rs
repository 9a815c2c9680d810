//! The trace fields: Received and Return-Path (RFC 5321 §4.4), Delivered-To (RFC 9228) and X-Original-To.
//!
//! The text of a message is stored once for all its recipients. So Return-Path, Delivered-To and X-Original-To are a
//! prefix in each mailbox's entry: no recipient sees those of another, and a redirect does not send them on.

use std::net::IpAddr;

use crate::address::{EmailAddress, ReversePath};
use crate::field::FoldedField;
use crate::id::MessageId;
use crate::time::Timestamp;

/// The most bytes that are kept of a word from the client: the length of the longest domain. RFC 5321 §4.5.3.1.2
const MAX_WORD: usize = 255;

/// What a Received field says about a transaction.
#[derive(Debug, Clone)]
pub struct Received<'a> {
    /// The argument of EHLO or HELO as the client gave it. Octets that could end a line, a comment or the field are
    /// replaced.
    pub helo: &'a [u8],
    /// The address of the client; none if the message comes from this server, or if the client is not to be named.
    pub peer: Option<IpAddr>,
    /// The name of this host.
    pub by: &'a str,
    /// The protocol, as [`protocol_keyword`] returns it.
    pub with: &'a str,
    /// Version and cipher suite of TLS.
    pub tls: Option<(&'a str, &'a str)>,
    /// The id of the message.
    pub id: MessageId,
    /// The recipient, if there is exactly one. Several recipients are not listed, because they must not learn of each other.
    pub recipient: Option<&'a EmailAddress>,
    /// When the message was received.
    pub at: Timestamp,
}

impl Received<'_> {
    /// The whole field, folded, with its final CRLF.
    pub fn compose(&self) -> String {
        let mut field = FoldedField::begin("Received:");
        if let Some(peer) = self.peer {
            field.word("from");
            field.word(&sanitised(self.helo));
            field.word(&match peer.to_canonical() {
                IpAddr::V4(v4) => format!("([{v4}])"),
                IpAddr::V6(v6) => format!("([IPv6:{v6}])"),
            });
            field.line();
        }
        field.word("by");
        field.word(&sanitised(self.by.as_bytes()));
        field.word("with");
        field.word(self.with);
        if let Some((version, cipher)) = self.tls {
            field.word(&format!("({}", sanitised(version.as_bytes())));
            field.word(&format!("{})", sanitised(cipher.as_bytes())));
        }
        field.line();
        field.word("id");
        // Header fields are ASCII unless SMTPUTF8 was agreed on.
        let is_utf8 = self.with.starts_with(UTF8);
        let recipient = self.recipient.filter(|address| is_utf8 || !address.needs_utf8());
        match recipient {
            None => field.word(&format!("{};", self.id)),
            Some(recipient) => {
                field.word(&self.id.to_string());
                field.word("for");
                field.word(&format!("<{recipient}>;"));
            }
        }
        field.line();
        field.word(&self.at.rfc5322());
        field.end()
    }
}

/// `Return-Path: <…>` and CRLF, which the final delivery adds.
pub fn return_path_line(reverse_path: &ReversePath) -> String {
    format!("Return-Path: {reverse_path}\r\n")
}

/// The fields that the final delivery adds for one recipient, in the order of Postfix. `original` is the address that the sender
/// has named, and `owner` that of the mailbox to which it leads.
pub fn delivery_fields(reverse_path: &ReversePath, original: &EmailAddress, owner: &EmailAddress) -> String {
    let return_path = return_path_line(reverse_path);
    format!("{return_path}X-Original-To: {original}\r\nDelivered-To: {owner}\r\n")
}

/// The command with which a client began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Greeting {
    /// SMTP without extensions.
    Helo,
    /// SMTP. RFC 5321 §4.1.1.1
    Ehlo,
    /// LMTP. RFC 2033 §4.1
    Lhlo,
}

/// What keywords of transactions with SMTPUTF8 begin with. RFC 6531 §4.3
const UTF8: &str = "UTF8";

/// The keyword after `with`, such as `ESMTPSA`. RFC 3848 §1, RFC 6531 §4.3
pub fn protocol_keyword(greeting: Greeting, encrypted: bool, authenticated: bool, utf8: bool) -> String {
    let protocol = match greeting {
        Greeting::Lhlo => "LMTP",
        _ if utf8 => "SMTP",
        Greeting::Helo if !encrypted && !authenticated => "SMTP",
        Greeting::Helo | Greeting::Ehlo => "ESMTP",
    };
    let optional = |word: &'static str, is_given: bool| if is_given { word } else { "" };
    let (prefix, tls, auth) = (
        optional(UTF8, utf8),
        optional("S", encrypted),
        optional("A", authenticated),
    );
    format!("{prefix}{protocol}{tls}{auth}")
}

/// A word from outside: characters that do not occur in domains and address literals become `?`.
fn sanitised(word: &[u8]) -> String {
    if word.is_empty() {
        return "unknown".to_owned();
    }
    let is_allowed = |octet: u8| octet.is_ascii_alphanumeric() || b".-_:[]".contains(&octet);
    let octets = word.iter().copied().take(MAX_WORD);
    octets
        .map(|octet| if is_allowed(octet) { char::from(octet) } else { '?' })
        .collect()
}

#[cfg(test)]
mod tests;
