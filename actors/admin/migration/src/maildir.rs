//! Writes Maildir++ as Dovecot has it: folders `.A.B`, flags in the names of files, `dovecot-keywords` and `subscriptions`. The time of a
//! file is the date of arrival.

use std::{
    collections::{BTreeSet, HashMap},
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use message::mailbox::{MailboxName, SystemFlags};
use mx::{Maildir, write_file};

use crate::exporter::{Exporter, file_levels, write_line};

pub(crate) const KEYWORDS: &str = "dovecot-keywords";
const SUBSCRIPTIONS: &str = "subscriptions";
/// The first lines of a Dovecot `subscriptions` file that has tabs between folder levels. The older format has dots.
const SUBSCRIPTIONS_HEAD: &str = "V\t2\n\n";
/// The most keywords of a Maildir, because each is written as one lower-case letter in file names.
const LETTERS: u8 = 26;

const FLAGS: [(char, SystemFlags); 5] = [
    ('D', SystemFlags::DRAFT),
    ('F', SystemFlags::FLAGGED),
    ('R', SystemFlags::ANSWERED),
    ('S', SystemFlags::SEEN),
    ('T', SystemFlags::DELETED),
];

/// Writes the messages of a mailbox that are not there yet, and the flags of the others.
pub(crate) fn export(root: &Path, exporter: &mut Exporter<'_>) -> io::Result<()> {
    let folder = folder_of(exporter.name);
    exporter.report.begin(exporter.name, &folder);
    let maildir = Maildir::create(root.join(folder))?;
    let (path, keywords) = (maildir.path(), exporter.keywords()?);
    let (unfinished, cur) = (path.join("tmp/export"), path.join("cur"));
    write_file(&unfinished, &path.join(KEYWORDS), |file| {
        write_keywords(file, &keywords)
    })?;
    for keyword in keywords.all().iter().skip(LETTERS.into()) {
        let (name, keyword) = (exporter.name, keyword.as_str());
        exporter.report.note(format!(
            "{name}: the keyword {keyword} was left out: a Maildir has at most {LETTERS}"
        ));
    }
    let existing = exported(path)?;
    exporter.each(|exporter, uid, message| {
        let seconds = message.internal_date.as_secs();
        let (unique, letters) = name_of(uid, message);
        let finished = cur.join(format!("{unique}:2,{letters}"));
        if let Some(old) = existing.get(&unique) {
            fs::rename(old, finished)?;
            exporter.report.count_known();
        } else if let Some(text) = exporter.text(uid)? {
            write_file(&unfinished, &finished, |file| {
                text.split_inclusive(|octet| *octet == b'\n')
                    .try_for_each(|line| write_line(file, line))?;
                file.flush()?;
                file.get_ref()
                    .set_modified(UNIX_EPOCH + Duration::from_secs(seconds))
            })?;
            exporter.report.count(1, message.size);
        }
        Ok(())
    })?;
    File::open(cur)?.sync_all()?;
    File::open(path)?.sync_all()
}

/// The directory of a mailbox in Maildir++; empty for the INBOX.
pub(crate) fn folder_of(name: &MailboxName) -> String {
    match name.is_inbox() {
        true => String::new(),
        false => format!(".{}", file_levels(name).join(".")),
    }
}

pub(crate) fn write_keywords(
    file: &mut impl io::Write,
    keywords: &message::mailbox::Keywords,
) -> io::Result<()> {
    (0..LETTERS)
        .zip(keywords.all())
        .try_for_each(|(number, keyword)| writeln!(file, "{number} {}", keyword.as_str()))
}

/// The two parts of the name of a message's file: what never changes, and the letters of its flags.
pub(crate) fn name_of(
    uid: message::mailbox::Uid,
    message: &store::record::mailbox::MailboxMessage,
) -> (String, String) {
    let seconds = message.internal_date.as_secs();
    let mut letters = letters_of(message.flags.system, &FLAGS);
    letters.extend(message.flags.keywords().iter().copied().filter_map(letter));
    (format!("{seconds:010}.U{uid:010}.{}", message.message), letters)
}

pub(crate) fn export_subscriptions(root: &Path, names: &BTreeSet<MailboxName>) -> io::Result<()> {
    write_file(&root.join("tmp/export"), &root.join(SUBSCRIPTIONS), |file| {
        file.write_all(SUBSCRIPTIONS_HEAD.as_bytes())?;
        names
            .iter()
            .try_for_each(|name| writeln!(file, "{}", file_levels(name).join("\t")))
    })
}

fn letter(keyword: u8) -> Option<char> {
    (keyword < LETTERS).then(|| (b'a' + keyword).into())
}

pub(crate) fn letters_of(flags: SystemFlags, table: &[(char, SystemFlags)]) -> String {
    let set = table.iter().filter(|(_, flag)| flags.has(*flag));
    set.map(|(letter, _)| letter).collect()
}

/// The files of the messages of a folder, by the part of their names that never changes.
fn exported(folder: &Path) -> io::Result<HashMap<String, PathBuf>> {
    let mut files = HashMap::new();
    for part in [folder.join("new"), folder.join("cur")] {
        if part.is_symlink() {
            return Err(io::Error::other("links are not followed"));
        }
        for entry in fs::read_dir(part)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let unique = name.split(":2,").next().unwrap_or_default();
            files.insert(unique.to_owned(), entry.path());
        }
    }
    Ok(files)
}
