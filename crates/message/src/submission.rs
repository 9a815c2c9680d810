//! Completes the header of a message from a mail program (RFC 6409 §8) and reads who its authors claim to be.
//!
//! Every address in From and Sender must belong to the account, so a malformed author is written anew for all readers
//! to find the same one. Resent-From makes no exception: receivers that check DMARC would reject the message.

pub mod authors;

use std::borrow::Cow;

use memchr::memmem;
use thiserror::Error;

use crate::address::{DomainName, EmailAddress};
use crate::field::{append_header, split_field, split_header};
use crate::id::MessageId;
use crate::long_lines::LineBreaker;
use crate::time::Timestamp;

/// Values for header fields that are missing.
#[derive(Debug, Clone)]
pub struct Supplement {
    /// The time for the field Date.
    pub date: Timestamp,
    /// The left part of Message-ID.
    pub id: MessageId,
    /// The right part of Message-ID: the name of this host.
    pub host: DomainName,
    /// From, or Sender of a message with several authors: an address of the account that is logged in.
    pub sender: Option<EmailAddress>,
}

/// The addresses that a message names as its authors. The caller checks whether the account may use them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    /// The addresses in From; there is at least one.
    pub from: Vec<EmailAddress>,
    /// The address in Sender, if there is one. RFC 5322 §3.6.2
    pub sender: Option<EmailAddress>,
}

/// Why a message cannot be submitted. Headers that two readers could read differently are refused, because the account is
/// checked against what is read here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SubmissionFault {
    /// A line of the header is not a field, or has a bare CR or LF.
    #[error("the header is malformed")]
    Malformed,
    /// From is missing, or Sender is missing although there are several authors, and there is no [`Supplement::sender`] to add.
    #[error("there is no From or Sender field")]
    Missing,
    /// A field that may occur once is repeated with other addresses. RFC 5322 §3.6
    #[error("there is more than one {0} field")]
    Repeated(&'static str),
    /// From or Sender is not an unambiguous list of addresses, or has too many.
    #[error("{0} can be read as different addresses: put the name in double quotes")]
    Author(&'static str),
}

/// Completes a message that is fed to it in chunks of any size.
///
/// Bcc, Resent-Bcc, Return-Path, Angarium-Assistant and NUL bytes are removed. Date, Message-ID, From and Sender are added after
/// the other fields if they are missing.
/// A malformed From or Sender with one meaning is written anew, and long lines are folded, so that this happens
/// before the message is signed. Everything else is unchanged. The header is kept in memory until it has ended: limit it with a
/// [`HeaderGauge`](crate::HeaderGauge).
#[derive(Debug)]
pub struct SubmissionCompleter {
    supplement: Supplement,
    /// The header as far as it has been read; `None` after it has ended.
    header: Option<Vec<u8>>,
}

impl SubmissionCompleter {
    /// A completer that has not read any of the message yet.
    pub const fn new(supplement: Supplement) -> Self {
        Self {
            supplement,
            header: Some(Vec::new()),
        }
    }

    /// Reads the next chunk of a submitted message, and appends the message with its completed header to `out`. Returns the
    /// addresses in From and Sender when the header ends. After an error, this completer must not be used any more.
    pub fn feed(&mut self, chunk: &[u8], out: &mut Vec<u8>) -> Result<Option<Claims>, SubmissionFault> {
        let Some(header) = &mut self.header else {
            out.extend_from_slice(chunk);
            return Ok(None);
        };
        let Some(end) = append_header(header, chunk) else {
            return Ok(None);
        };
        let header = self.header.take().unwrap_or_default();
        let (fields, rest) = header.split_at(end);
        let claims = self.complete(fields, out)?;
        out.extend_from_slice(rest);
        Ok(Some(claims))
    }

    /// Ends the message. A message without a body gets the empty line that ends its header.
    pub fn finish(&mut self, out: &mut Vec<u8>) -> Result<Option<Claims>, SubmissionFault> {
        let Some(mut header) = self.header.take() else {
            return Ok(None);
        };
        if !header.is_empty() && !header.ends_with(b"\r\n") {
            header.extend_from_slice(b"\r\n");
        }
        let claims = self.complete(&header, out)?;
        out.extend_from_slice(b"\r\n");
        Ok(Some(claims))
    }

    fn complete(&self, header: &[u8], out: &mut Vec<u8>) -> Result<Claims, SubmissionFault> {
        let (mut from, mut sender, mut has_date, mut has_id) = (None, None, false, false);

        // Remove NUL bytes: firmware of devices writes the terminators of its C strings, and some mail readers would stop there.
        let header: Vec<u8> = header.iter().copied().filter(|byte| *byte != 0).collect();
        if !has_only_lines(&header) {
            return Err(SubmissionFault::Malformed);
        }

        let mut lines = LineBreaker::default();
        for field in split_header(&header) {
            let (name, value) = split_field(field).ok_or(SubmissionFault::Malformed)?;
            let mut field = Cow::Borrowed(field);
            match &*name {
                b"from" => self.read_authors("From", &mut field, value, &mut from)?,
                b"sender" => self.read_authors("Sender", &mut field, value, &mut sender)?,
                b"date" => has_date = true,
                b"message-id" => has_id = true,
                // Removed fields. Return-Path is added by the final delivery (RFC 5321 §4.4). Angarium-Assistant tells only the
                // author which assistant wrote a draft.
                b"bcc" | b"resent-bcc" | b"return-path" | b"angarium-assistant" => continue,
                _ => {}
            }

            let start = out.len();
            lines.feed(&field, out);
            // Refuse a field whose name is too long for a line, because a name cannot be folded.
            if !field.is_empty() && out.get(start..).and_then(split_field).is_none() {
                return Err(SubmissionFault::Malformed);
            }
        }

        let mut sender = match sender.as_deref() {
            None => None,
            Some([only]) => Some(only.clone()),
            Some(_) => return Err(SubmissionFault::Author("Sender")),
        };
        let own = &self.supplement;
        let mut add =
            |name: &str, value: &str| out.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
        let account = || own.sender.clone().ok_or(SubmissionFault::Missing);
        let from = match from {
            Some(from) => from,
            None => {
                let from = account()?;
                add("From", &from.to_string());
                vec![from]
            }
        };
        // A message with several authors needs a Sender field. RFC 5322 §3.6.2
        if from.len() > 1 && sender.is_none() {
            let account = account()?;
            add("Sender", &account.to_string());
            sender = Some(account);
        }
        if !has_date {
            add("Date", &own.date.rfc5322());
        }
        if !has_id {
            add("Message-ID", &format!("<{}@{}>", own.id, own.host));
        }
        Ok(Claims { from, sender })
    }

    /// Reads From or Sender into `found`, and leaves in `field` what is to be sent. A field that is repeated with the same
    /// addresses becomes empty: PHP scripts add a From field to the one that their configuration adds.
    fn read_authors(
        &self,
        name: &'static str,
        field: &mut Cow<'_, [u8]>,
        value: &[u8],
        found: &mut Option<Vec<EmailAddress>>,
    ) -> Result<(), SubmissionFault> {
        let regular = authors::regular_value(value, self.supplement.sender.as_ref());
        let regular = regular.ok_or(SubmissionFault::Author(name))?;
        if regular != value {
            *field = [name.as_bytes(), b":", &regular].concat().into();
        }

        // Parse the field in the form in which it is sent: folding puts a space into a word that is too long for a line.
        let mut folded = Vec::new();
        LineBreaker::default().feed(field, &mut folded);
        let addresses =
            split_field(&folded).and_then(|(_, value)| authors::read_regular(&authors::unfolded(value)));
        let addresses = addresses.ok_or(SubmissionFault::Author(name))?;

        match found {
            None => *found = Some(addresses),
            Some(first) if *first == addresses => *field = Cow::Borrowed(&[]),
            Some(_) => return Err(SubmissionFault::Repeated(name)),
        }
        Ok(())
    }
}

/// Whether a header has no bare CR or LF.
fn has_only_lines(header: &[u8]) -> bool {
    let count = |octet: u8| memchr::memchr_iter(octet, header).count();
    let line_ends = memmem::find_iter(header, b"\r\n").count();
    count(b'\r') == line_ends && count(b'\n') == line_ends
}

#[cfg(test)]
mod tests;
