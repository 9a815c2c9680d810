//! Folders, and their names in a file system.

use message::mailbox::SpecialUse;

use crate::Folder;

/// Special uses, and the usual names of their folders.
const USUAL_NAMES: [(SpecialUse, &[&str]); 5] = [
    (SpecialUse::Archive, &["Archive"]),
    (SpecialUse::Drafts, &["Drafts"]),
    (SpecialUse::Junk, &["Junk", "Spam", "Junk Email", "Junk E-mail"]),
    (SpecialUse::Sent, &["Sent", "Sent Items", "Sent Messages"]),
    (SpecialUse::Trash, &["Trash", "Deleted Items", "Deleted Messages"]),
];

/// What Outlook and other programs call the inbox and the folders of [`TRANSLATED_USES`], with a line for each language.
const TRANSLATED_NAMES: &str = include_str!("folder_names.txt");
const TRANSLATED_USES: [SpecialUse; 4] = [
    SpecialUse::Sent,
    SpecialUse::Drafts,
    SpecialUse::Trash,
    SpecialUse::Junk,
];

/// The column of [`TRANSLATED_NAMES`] that contains this folder name.
fn column_of(name: &str) -> Option<usize> {
    let name = name.to_lowercase();
    TRANSLATED_NAMES.lines().find_map(|line| {
        line.split(" | ")
            .position(|names| names.split(", ").any(|known| known == name))
    })
}

pub(crate) fn is_inbox(name: &str) -> bool {
    column_of(name) == Some(0)
}

/// Like [`at`], but also recognises translated folder names. Files cannot declare the special use of a folder.
pub(crate) fn in_any_language(levels: Vec<String>) -> Folder {
    let mut folder = at(levels);
    if let [only] = &folder.levels[..]
        && let Some(column @ 1..) = column_of(only)
    {
        folder.special_use = TRANSLATED_USES.get(column - 1).copied();
    }
    folder
}

/// A subscribed folder, whose special use follows from its name.
#[must_use]
pub fn at(levels: Vec<String>) -> Folder {
    let has_name = |usual: &&str| matches!(&levels[..], [only] if only.eq_ignore_ascii_case(usual));
    let special = USUAL_NAMES.iter().find(|(_, names)| names.iter().any(has_name));
    Folder {
        name: levels.join("/"),
        special_use: special.map(|special| special.0),
        levels,
        is_subscribed: true,
    }
}

/// Decodes a level in modified UTF-7, with dots as Dovecot's listescape writes them. Some programs use UTF-8 instead.
pub(crate) fn level_of_file(name: &str) -> String {
    let name = name.replace("\\2e", ".").replace("\\5c", "\\");
    imap::utf7::decode(&name).unwrap_or(name)
}

/// Like [`level_of_file`], for an mbox, or a directory of them. Thunderbird has the children of a folder in NAME.sbd.
pub(crate) fn level_of_mbox(name: &str) -> String {
    level_of_file(mbox_stem(name))
}

pub(crate) fn mbox_stem(name: &str) -> &str {
    name.trim_end_matches(".mbox").trim_end_matches(".sbd")
}
