//! The files of a Maildir: flags in their names, and keywords as Dovecot has them.

use std::collections::HashMap;

use message::{Timestamp, mailbox::SystemFlags};

use crate::{
    Folder, Mail,
    fields::{self, State, flags_of_letters},
    format::extension,
    mbox::separator,
    tree::Member,
};

const FLAGS: [(char, SystemFlags); 5] = [
    ('D', SystemFlags::DRAFT),
    ('F', SystemFlags::FLAGGED),
    ('R', SystemFlags::ANSWERED),
    ('S', SystemFlags::SEEN),
    ('T', SystemFlags::DELETED),
];

/// The separators before the flags in a Maildir file name: with a colon, or with a substitute on systems where file names cannot have
/// one.
const INFO: [&str; 7] = [":2,", ";2,", "!2,", "\u{f022}2,", "\u{f03a}2,", "%3A2,", "_2,"];

/// By how many seconds two timestamps of the same delivery may differ, for example because of a wrong time zone.
const SAME_DELIVERY: u64 = 24 * 60 * 60;

/// One folder in Maildir format.
pub(crate) struct Maildir {
    pub(crate) folder: Folder,
    /// The folder's keywords, by the letter that stands for each in file names.
    keywords: HashMap<char, String>,
    /// Whether Thunderbird has written this Maildir. Thunderbird keeps the flags in the header, as in an mbox.
    is_thunderbirds: bool,
}

impl Maildir {
    /// Prepares to read a Maildir folder. `list` is the content of its file `dovecot-keywords`.
    pub(crate) fn new(folder: Folder, list: &str, is_thunderbirds: bool) -> Self {
        let numbered = list.lines().filter_map(|line| line.split_once(' '));
        let lettered =
            numbered.filter_map(|(number, keyword)| Some((('a'..='z').nth(number.parse().ok()?)?, keyword)));
        // The Maildir flag P ("passed") means that the message was forwarded.
        let keywords = lettered.chain([('P', "$Forwarded")]);
        Self {
            folder,
            keywords: keywords
                .map(|(letter, keyword)| (letter, keyword.to_owned()))
                .collect(),
            is_thunderbirds,
        }
    }

    pub(crate) fn mail(&self, member: &Member, place: &str, mut text: Vec<u8>) -> Mail {
        let name = member.name();
        let info = INFO.iter().find_map(|mark| name.split_once(mark));
        let letters = info.and_then(|(_, info)| info.split([',', '.']).next());
        let letters = letters.unwrap_or_default();

        // Remove a leading mbox `From ` line, which procmail and Thunderbird write into Maildir files too.
        if separator::begins_message(&text, true) {
            text.drain(..text.len() - separator::after_line(&text).len());
        }

        let is_thunderbirds = self.is_thunderbirds || (info.is_none() && extension(name) == "eml");
        let mut state = if is_thunderbirds {
            State::take(&mut text)
        } else {
            State::default()
        };
        let keywords = letters.chars().filter_map(|letter| self.keywords.get(&letter));
        state.keywords.extend(keywords.cloned());

        // mbsync and OfflineIMAP put the UID into the name. Their files, and Thunderbird's, have the time of the download.
        let arrived = if is_thunderbirds || name.contains(",U=") {
            fields::arrival(&text).or(member.modified)
        } else {
            arrival(member, &text)
        };

        let unique = name.split_once(":2,").map_or(name, |(unique, _)| unique);
        let identity = [
            self.folder.name.as_bytes(),
            unique.as_bytes(),
            &member.size.to_be_bytes(),
        ];
        Mail {
            folders: vec![self.folder.clone()],
            place: place.to_owned(),
            identity: identity.map(<[u8]>::to_vec).into(),
            flags: state.flags.with(flags_of_letters(letters, &FLAGS)),
            keywords: state.keywords,
            arrived,
            text,
        }
    }
}

/// The flags of a message that was taken out of its Maildir.
pub(crate) fn flags_of_single_file(name: &str) -> SystemFlags {
    let letters = name
        .split_once(":2,")
        .and_then(|(_, info)| info.split([',', '.']).next());
    flags_of_letters(letters.unwrap_or_default(), &FLAGS)
}

/// When a message arrived: the modification time of its file, unless that is the time of a later copy, as after `cp -r` or `scp -r`.
fn arrival(member: &Member, text: &[u8]) -> Option<Timestamp> {
    let Some(named) = time_in_name(member.name()) else {
        return member.modified.or_else(|| fields::arrival(text));
    };
    let Some(modified) = member.modified else {
        return Some(named);
    };

    // No message arrives after its file was named, so a much later modification time is that of a copy. The header must confirm this,
    // because the number in a name need not be a time.
    let is_much_later = |time: Timestamp| time.as_secs() > named.as_secs() + SAME_DELIVERY;
    if is_much_later(modified)
        && let Some(received) = fields::arrival(text)
        && !is_much_later(received)
    {
        return Some(received);
    }
    Some(modified)
}

fn time_in_name(name: &str) -> Option<Timestamp> {
    let (seconds, _) = name
        .split_once('.')
        .filter(|(seconds, _)| matches!(seconds.len(), 9 | 10))?;
    seconds.parse().ok().map(Timestamp::from_secs)
}

/// The name of a folder as it is compared with a subscription, whose levels Dovecot divides by tabs, dots or slashes.
pub(crate) fn subscription_key(name: &str) -> String {
    name.replace(['\t', '/'], ".")
}
