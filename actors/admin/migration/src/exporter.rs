//! What the exports to Maildir and mbox share: reading messages, line ends, and names of files.

use std::io::{self, Write};

use message::mailbox::{Keywords, MailboxName, SEPARATOR, Uid};
use store::{
    blob::BlobError,
    engine::StoreError,
    key::mailbox::MailboxKey,
    prefetch::MESSAGES_AT_ONCE,
    read::mailbox::{self as read, ALL_UIDS},
    record::mailbox::MailboxMessage,
    store::Store,
    view::View,
};

use crate::{inspect::PAGE, progress::AccountProgress, report::TransferReport};

/// The name of the file that marks a directory as the export of one account. An export overwrites no directory without it.
pub(crate) const MARKER: &str = "angarium-export";

/// Reads a mailbox for an export.
pub(crate) struct Exporter<'e> {
    pub(crate) store: &'e Store,
    pub(crate) view: &'e View,
    pub(crate) key: MailboxKey,
    pub(crate) progress: &'e AccountProgress<'e>,
    pub(crate) name: &'e MailboxName,
    pub(crate) report: &'e mut TransferReport,
}

impl Exporter<'_> {
    pub(crate) fn keywords(&self) -> io::Result<Keywords> {
        read::keywords(self.view, self.key).map_err(io::Error::other)
    }

    pub(crate) fn each(
        &mut self,
        mut write: impl FnMut(&mut Self, Uid, &MailboxMessage) -> io::Result<()>,
    ) -> io::Result<()> {
        let state = read::state(self.view, self.key).map_err(io::Error::other)?;
        let (total, mut done, mut rest) = (state.map(|state| state.usage.messages), 0, Some(ALL_UIDS));
        while let Some(uids) = rest {
            let page = read::messages(self.view, self.key, uids, PAGE).map_err(io::Error::other)?;
            for rows in page.rows.chunks(MESSAGES_AT_ONCE) {
                read::prefetch(self.view, rows.iter().map(|(uid, _)| (self.key, *uid)));
                for (uid, message) in rows {
                    if !self.progress.advance(1) {
                        return Err(io::Error::other("interrupted"));
                    }
                    write(self, *uid, message)?;
                    done += 1;
                }
            }
            rest = page.next;
        }
        if total != Some(done) {
            self.report
                .omit(self.name, "records of messages are damaged; run mailbox check");
        }
        Ok(())
    }

    /// Reads the text of a message. An unreadable message is reported, and gives `None`. An outage of the bucket ends the export.
    pub(crate) fn text(&mut self, uid: Uid) -> io::Result<Option<Vec<u8>>> {
        match read_text(self.store, self.view, self.key, uid) {
            Ok(text) => return Ok(Some(text)),
            Err(Unreadable::Outage(why)) => return Err(why),
            Err(Unreadable::Damaged(why)) => self.report.omit(format!("{}, UID {uid}", self.name), why),
        }
        Ok(None)
    }
}

/// Why a message cannot be exported.
pub(crate) enum Unreadable {
    /// The bucket does not answer, so the next messages will fail, too.
    Outage(io::Error),
    Damaged(String),
}

/// Reads the whole text of a message into memory.
pub(crate) fn read_text(
    store: &Store,
    view: &View,
    key: MailboxKey,
    uid: Uid,
) -> Result<Vec<u8>, Unreadable> {
    let content = read::content(view, key, uid);
    view.check_available()
        .map_err(|why| Unreadable::Outage(io::Error::other(why)))?;
    let content = content.map_err(|why| Unreadable::Damaged(why.to_string()))?;
    let content = content.ok_or_else(|| Unreadable::Damaged("it is missing".to_owned()))?;
    match store
        .blob_reader(key.tenant, &content.blob)
        .whole(content.blob.octets)
    {
        Ok(data) => Ok([content.prefix, data].concat()),
        Err(BlobError::Bucket(why)) if why.is_outage() => Err(Unreadable::Outage(io::Error::other(why))),
        Err(BlobError::Store(why @ StoreError::Unavailable(_))) => {
            Err(Unreadable::Outage(io::Error::other(why)))
        }
        Err(BlobError::Encryption(why)) => Err(Unreadable::Outage(io::Error::other(why))),
        Err(why) => Err(Unreadable::Damaged(why.to_string())),
    }
}

/// Writes a line with LF instead of CRLF.
pub(crate) fn write_line(file: &mut impl Write, line: &[u8]) -> io::Result<()> {
    match line.strip_suffix(b"\r\n").filter(|line| !line.ends_with(b"\r")) {
        Some(line) => file.write_all(line).and_then(|()| file.write_all(b"\n")),
        None => file.write_all(line),
    }
}

/// The levels of a name for files: in modified UTF-7, and with dots as Dovecot's listescape writes them.
pub(crate) fn file_levels(name: &MailboxName) -> Vec<String> {
    let levels = name.as_str().split(SEPARATOR);
    levels
        .map(|level| {
            imap::utf7::encode(level)
                .replace('\\', "\\5c")
                .replace('.', "\\2e")
        })
        .collect()
}
