//! Hides passwords and messages in traces of IMAP, where a command or a reply with literals spans lines and turns.

use super::{
    MAX_REPLY_LINES,
    mask::{MASKED, MECHANISMS, omitted, shown, split_line},
};

/// Commands without passwords. RFC 9051 and its extensions
const COMMANDS: &str = "APPEND CAPABILITY CHECK CLOSE COMPRESS COPY CREATE DELETE DELETEACL ENABLE EXAMINE EXPUNGE FETCH \
    GETACL GETMETADATA GETQUOTA GETQUOTAROOT ID IDLE LIST LISTRIGHTS LOGOUT LSUB MOVE MYRIGHTS NAMESPACE NOOP NOTIFY RENAME \
    REPLACE SEARCH SELECT SETACL SETQUOTA SORT STARTTLS STATUS STORE SUBSCRIBE THREAD UID UNSELECT UNSUBSCRIBE XLIST";
/// A FETCH reply is cut after the first of these. Metadata may be secret, too.
const PRIVATE: [&str; 8] = [
    "BODY",
    "BINARY",
    "RFC822 ",
    "RFC822.HEADER",
    "RFC822.TEXT",
    "ENVELOPE",
    "PREVIEW",
    "METADATA",
];

/// The first line of a command without passwords. The rest are literals and the arguments between them.
pub(super) fn command(input: &[u8]) -> String {
    let line = String::from_utf8_lossy(split_line(input).0);
    let mut words = line.split(' ');
    let [tag, verb, argument] = [(); 3].map(|()| words.next().unwrap_or_default());
    let is_mechanism = MECHANISMS.iter().any(|name| name.eq_ignore_ascii_case(argument));
    match verb.to_ascii_uppercase().as_str() {
        "AUTHENTICATE" if is_mechanism => shown(&format!("{tag} {verb} {argument} {MASKED}")),
        "AUTHENTICATE" | "LOGIN" | "SETMETADATA" => shown(&format!("{tag} {verb} {MASKED}")),
        verb if COMMANDS.split(' ').any(|name| name == verb) || line.eq_ignore_ascii_case("DONE") => {
            shown(&line)
        }
        _ => format!("<{} bytes that are not a command>", input.len()),
    }
}

/// The first line of a reply without challenges and contents of messages.
pub(super) fn reply(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    match line.splitn(4, ' ').collect::<Vec<_>>().as_slice() {
        ["+", ..] => format!("+ {MASKED}"),
        // The tag of a line that is not a command may be a password.
        [tag, "BAD", ..] if *tag != "*" => shown(&line.replacen(tag, MASKED, 1)),
        ["*", _, "FETCH", ..] | ["*", "METADATA", ..] => {
            let ends = PRIVATE
                .iter()
                .filter_map(|name| Some(line.find(name)? + name.len()));
            match ends.min().and_then(|end| line.get(..end)) {
                Some(open) => shown(&format!("{open} {MASKED}")),
                None => shown(&line),
            }
        }
        _ => shown(&line),
    }
}

/// Where the commands and the replies of a connection begin.
#[derive(Default)]
pub(super) struct ImapFraming {
    /// A command has announced a literal, and has not been answered.
    is_in_command: bool,
    is_in_reply: bool,
    /// Bytes that remain of a literal in a reply.
    literal: usize,
}

impl ImapFraming {
    /// Whether the input belongs to an earlier command.
    pub(super) fn continues_command(&mut self, input: &[u8]) -> bool {
        let continues = self.is_in_command;
        self.is_in_command |= split_line(input).0.ends_with(b"}");
        continues
    }

    /// What is shown of the output.
    pub(super) fn replies(&mut self, mut output: &[u8]) -> Vec<String> {
        let (mut lines, mut hidden) = (Vec::new(), 0);
        while !output.is_empty() {
            let (literal, text) = output.split_at(self.literal.min(output.len()));
            self.literal -= literal.len();
            hidden += literal.len() as u64;
            if text.is_empty() {
                break;
            }
            let (line, rest) = split_line(text);
            let is_untagged = line.starts_with(b"*");
            if self.is_in_reply || (is_untagged && lines.len() >= MAX_REPLY_LINES) {
                hidden += (text.len() - rest.len()) as u64;
            } else {
                lines.extend((hidden > 0).then(|| omitted(std::mem::take(&mut hidden))));
                lines.push(reply(line));
                self.is_in_command &= is_untagged || line.starts_with(b"+");
            }
            let announced = literal_length(line).filter(|_| is_untagged || self.is_in_reply);
            self.literal = announced.unwrap_or(0);
            self.is_in_reply = announced.is_some() || (rest.is_empty() && !text.ends_with(b"\n"));
            output = rest;
        }
        lines.extend((hidden > 0).then(|| omitted(hidden)));
        lines
    }
}

fn literal_length(line: &[u8]) -> Option<usize> {
    let digits = line.strip_suffix(b"}")?.rsplit(|&octet| octet == b'{').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}
