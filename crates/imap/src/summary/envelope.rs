//! Encodes the main header fields of a message as IMAP's ENVELOPE. RFC 9051 §7.5.2

use message::structure::{ImapAddress, ImapEnvelope};

use crate::string::{nstring, string};

pub(super) fn write(envelope: &ImapEnvelope, out: &mut Vec<u8>) {
    let from = &envelope.from;
    let or_from = |list| if Vec::is_empty(list) { from } else { list };
    out.push(b'(');
    for text in [&envelope.date, &envelope.subject] {
        nstring(text.as_ref(), out);
        out.push(b' ');
    }
    for list in [
        from,
        or_from(&envelope.sender),
        or_from(&envelope.reply_to),
        &envelope.to,
        &envelope.cc,
        &envelope.bcc,
    ] {
        write_addresses(list, out);
        out.push(b' ');
    }
    nstring(envelope.in_reply_to.as_ref(), out);
    out.push(b' ');
    nstring(envelope.message_id.as_ref(), out);
    out.push(b')');
}

fn write_addresses(list: &[ImapAddress], out: &mut Vec<u8>) {
    if list.is_empty() {
        return out.extend_from_slice(b"NIL");
    }
    out.push(b'(');
    for address in list {
        match address {
            ImapAddress::Mailbox { name, mailbox, host } => {
                out.push(b'(');
                nstring(name.as_ref(), out);
                out.extend_from_slice(b" NIL ");
                string(mailbox.as_bytes(), out);
                out.push(b' ');
                string(host.as_bytes(), out);
                out.push(b')');
            }
            ImapAddress::GroupStart(name) => {
                out.extend_from_slice(b"(NIL NIL ");
                string(name.as_bytes(), out);
                out.extend_from_slice(b" NIL)");
            }
            ImapAddress::GroupEnd => out.extend_from_slice(b"(NIL NIL NIL NIL)"),
        }
    }
    out.push(b')');
}
