//! mbox files, with the flags that mail clients and the labels that Google keep in their headers.

mod equal;
pub(crate) mod separator;
mod split;

use std::mem;

use message::Timestamp;

use self::{
    equal::EqualMessages,
    split::{Piece, Splitter},
};
use crate::{
    Entry, Folder, MAX_MESSAGE, Mail,
    fields::{self, State},
    format,
    gmail::{self, Labels},
    input::{Input, lines, skip_blank_lines},
    limits::{MAX_MESSAGES, too_large},
    output::{Failure, Output},
};

/// The most bytes before the first message that are taken for a title and quoted in a note. A longer text may be the rest of a message.
const MAX_TITLE: usize = 200;
/// Dates that programs write when they have none: the beginning of 1970 or earlier, and that of `git format-patch`.
const PLACEHOLDERS: [u64; 2] = [0, 1_000_684_800];

/// Where the messages of a file go.
pub(crate) struct Target<'t> {
    /// The name of the file, for reports.
    pub(crate) place: &'t str,
    /// The folder for messages that have no Gmail labels.
    pub(crate) folder: Folder,
    /// The parent of the folders of labels.
    pub(crate) into: &'t [String],
    /// The first part of each message's identity, by which a repeated import recognises the message.
    pub(crate) origin: String,
}

pub(crate) fn read(input: Input<'_>, target: Target<'_>, output: &mut Output<'_>) -> Result<(), Failure> {
    let mut file = MboxFile {
        target,
        equal: EqualMessages::default(),
        labels: Labels::default(),
        number: 0,
        expunged: 0,
        has_mail: false,
    };
    let result = file.read(Splitter::new(input, MAX_MESSAGE), output);
    if matches!(result, Err(Failure::Sink(_))) {
        return result;
    }

    let place = file.target.place;
    for note in file.labels.notes() {
        output.note(format!("{place}: {note}"))?;
    }
    if file.expunged > 0 {
        output.note(format!(
            "{place}: messages that were deleted or moved in Thunderbird were left out: {}",
            file.expunged
        ))?;
    }

    match result {
        Err(Failure::Source(why)) => {
            output.omit(format!("{place}, from message {} on", file.number + 1), why)
        }
        _ if file.has_mail => Ok(()),
        _ => output.send(Entry::Folder(file.target.folder)),
    }
}

struct MboxFile<'t> {
    target: Target<'t>,
    equal: EqualMessages,
    labels: Labels,
    /// The number of messages that have been read so far.
    number: usize,
    expunged: usize,
    has_mail: bool,
}

impl MboxFile<'_> {
    fn read(&mut self, mut splitter: Splitter<'_>, output: &mut Output<'_>) -> Result<(), Failure> {
        while let Some(mut piece) = splitter.next()? {
            if piece.separator.is_empty() && !self.keep_first_message(&mut piece, output)? {
                continue;
            }
            if self.number == MAX_MESSAGES {
                return Err(Failure::because(format!(
                    "it has more than {MAX_MESSAGES} messages, which is the limit"
                )));
            }

            self.read_message(piece, output)?;
            self.number += 1;
        }
        Ok(())
    }

    /// Reports the text before an mbox's first "From " line if that text is not a message. Returns whether a message remains in it.
    fn keep_first_message(&self, piece: &mut Piece, output: &mut Output<'_>) -> Result<bool, Failure> {
        let place = self.target.place;
        let starts = lines(&piece.text).scan(0, |end, line| Some(mem::replace(end, *end + line.len())));
        let message = starts
            .take_while(|start| *start <= MAX_TITLE)
            .find(|start| format::is_message(piece.text.split_at(*start).1));

        let length = message.unwrap_or(piece.text.len());
        if piece.is_too_large || length > MAX_TITLE {
            let why = "it is no message; the file may be damaged, or a part of a larger one";
            output.omit(format!("{place}, the text before the first \"From \" line"), why)?;
            return Ok(false);
        }

        let title = Vec::from_iter(piece.text.drain(..length));
        let title = String::from_utf8_lossy(title.trim_ascii());
        if !title.is_empty() {
            output.note(format!("{place}: {title:?} begins no message, and was left out"))?;
        }
        Ok(message.is_some())
    }

    fn read_message(&mut self, mut piece: Piece, output: &mut Output<'_>) -> Result<(), Failure> {
        let place = format!("{}, message {}", self.target.place, self.number + 1);
        if piece.is_too_large {
            return output.omit(place, too_large(MAX_MESSAGE));
        }
        if self.is_folder_data(&piece.text) {
            return Ok(());
        }

        // A Gmail label in a message that a mail client has filed says nothing about its present folder.
        let is_own_export = piece.is_own_export();
        let is_filed = is_own_export || fields::leading_value(&piece.text, "x-mozilla-status").is_some();
        let mut state = State::take(&mut piece.text);
        let mut text = piece.text;
        if text.trim_ascii().is_empty() {
            return output.omit(place, "it is empty");
        }

        // Positions change when other messages are deleted, so a message is known by its text. Messages with equal texts are numbered.
        let hash = blake3::hash(&text);
        let count = self.equal.count(&hash)?;
        let identity = [
            self.target.origin.as_bytes(),
            hash.as_bytes(),
            &count.to_be_bytes(),
        ]
        .map(<[u8]>::to_vec);
        if state.is_expunged {
            self.expunged += 1;
            return Ok(());
        }

        let mut folders = vec![self.target.folder.clone()];
        let mut labels = None;
        if !is_own_export {
            drop_lines_before_header(&mut text);
        }
        if !is_filed && let Some(labelled) = self.labels.read(&text, self.target.into) {
            fields::remove(&mut text, &gmail::FIELDS);
            folders = labelled.folders;
            labels = Some(labelled.of_user);
            state.flags = state.flags.with(labelled.flags);
            state.keywords.extend(labelled.keywords);
        }

        if piece.has_doubtful_line {
            output.note(format!(
                "{place}: a line that looks like the beginning of a message was kept as a part of its text"
            ))?;
        }
        self.has_mail = true;
        let mail = Mail {
            folders,
            place,
            identity: identity.into(),
            flags: state.flags,
            keywords: state.keywords,
            arrived: arrival(&piece.separator, &text, is_own_export),
            text,
        };
        match labels {
            Some(labels) => output.send_labelled(mail, labels),
            None => output.send(Entry::Mail(mail)),
        }
    }

    /// Whether a message is the pseudo-message in which UW-IMAP and Dovecot keep the internal data of a folder.
    fn is_folder_data(&self, text: &[u8]) -> bool {
        let mut subjects = fields::values(text, "subject");
        fields::values(text, "x-imap").next().is_some()
            && (self.number == 0
                || subjects.any(|subject| subject.trim_ascii().ends_with(b"FOLDER INTERNAL DATA")))
    }
}

/// Removes empty lines and an earlier separator that would hide a header.
fn drop_lines_before_header(text: &mut Vec<u8>) {
    let mut rest = skip_blank_lines(text);
    if lines(rest).next().and_then(separator::after_from).is_some() {
        rest = separator::after_line(rest);
    }

    if rest.len() < text.len() && format::is_message(rest) {
        text.drain(..text.len() - rest.len());
    }
}

fn arrival(separator: &[u8], text: &[u8], is_own_export: bool) -> Option<Timestamp> {
    match separator::date(separator) {
        Some(date) if is_own_export || !PLACEHOLDERS.contains(&date.as_secs()) => Some(date),
        placeholder => fields::arrival(text).or(placeholder),
    }
}
