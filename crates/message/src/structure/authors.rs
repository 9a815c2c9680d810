//! Parses the fields that name authors (From, Sender) for display, so that they show the same author that DMARC and the sender check
//! have read.

use memchr::memrchr;

use super::budget::ParseBudget;
use super::envelope::ImapAddress;
use super::tokens::Cursor;
use super::{MAX_FIELD, addresses};
use crate::submission::authors::{repaired, shows_exactly};

const AUTHOR_FIELDS: [&[u8]; 5] = [b"from", b"sender", b"reply-to", b"resent-from", b"resent-sender"];

/// The addresses in the unfolded value of the field with this name.
///
/// `From: Doe, Jane <jane@example.org>` has one author. The same in To has two recipients, because `Doe` may be a local user.
pub fn field_addresses(name: &[u8], value: &[u8]) -> Vec<ImapAddress> {
    if !AUTHOR_FIELDS.iter().any(|field| field.eq_ignore_ascii_case(name)) {
        return addresses::address_list(value);
    }

    let mut list = Vec::new();
    append(
        value.get(..MAX_FIELD).unwrap_or(value),
        &mut list,
        &mut ParseBudget::new(),
    );
    list
}

/// Parses the authors in `value` and appends them to `list`. An ambiguous value is shown with all that it has.
pub(super) fn append(value: &[u8], list: &mut Vec<ImapAddress>, budget: &mut ParseBudget) {
    let Some((author, regular)) = repaired(value) else {
        return addresses::append(value, list, budget);
    };

    // Try the smallest repair first: if it yields the right author, it keeps most of the display name.
    let quoted = with_quoted_name(value);
    let gentle = quoted.as_deref().unwrap_or(value);
    if shows_exactly(gentle, &[author]) {
        addresses::append(gentle, list, budget);
    } else {
        addresses::append(&regular, list, budget);
    }
}

/// `"name" <address>` for a value with one author whose name should have been in quotes.
fn with_quoted_name(value: &[u8]) -> Option<Vec<u8>> {
    let (name, bracketed) = value.split_at(memrchr(b'<', value)?);

    let mut cursor = Cursor::new(value);
    cursor.skip_to(|octet| b",:;@<".contains(&octet));
    let is_regular = cursor.rest().len() == bracketed.len();
    let is_group = cursor.peek() == Some(b':') && bracketed.contains(&b';');
    let is_comment = memrchr(b'(', name) > memrchr(b')', name) && bracketed.contains(&b')');
    if is_regular || is_group || is_comment {
        return None;
    }

    let mut quoted = vec![b'"'];
    for octet in name.trim_ascii() {
        match octet {
            b'"' => {}
            b'\\' => quoted.extend_from_slice(b"\\\\"),
            _ => quoted.push(*octet),
        }
    }
    quoted.push(b'"');
    quoted.extend_from_slice(bracketed);
    Some(quoted)
}
