//! The entries that an import finds in a person's files: folders, messages, and files of events or contacts.

use std::io;

use message::{
    Timestamp,
    mailbox::{SpecialUse, SystemFlags},
};
use serde::{Deserialize, Serialize};

/// The largest message that is imported, in bytes. Exchange allows 150 MB.
pub const MAX_MESSAGE: u64 = 256 << 20;

/// The receiver of the entries that are found in the files of an import.
pub trait Sink {
    /// Takes the next entry.
    ///
    /// # Errors
    /// Fails if the sink can take no more. An error ends the reading of the source.
    fn put(&mut self, entry: Entry) -> io::Result<()>;

    /// Takes a message of a Google Takeout. By default, each label of the message becomes a folder with a copy of it.
    ///
    /// # Errors
    /// Fails if the sink can take no more. An error ends the reading of the source.
    fn put_labelled(&mut self, mail: Mail, _labels: GmailLabels) -> io::Result<()> {
        self.put(Entry::Mail(mail))
    }

    /// Is told how many bytes of the files on disk are read, and how many there are.
    fn progress(&mut self, done: u64, total: u64);
}

/// One thing that was found in the files of an import.
#[derive(Debug, Serialize, Deserialize)]
pub enum Entry {
    /// A folder, which may stay empty.
    Folder(Folder),
    /// A mail message, with its folders and flags.
    Mail(Mail),
    /// Events, tasks or contacts.
    Items(ItemFile),
    /// Data of the person that cannot be imported. The import has partly failed.
    Omitted {
        /// The file, and the place in it.
        what: String,
        /// The cause, and a remedy if there is one.
        why: String,
    },
    /// Something that was changed or guessed, or a file that has no data to import. A note does not count as a failure.
    Note(String),
}

/// A mail folder in the files that are imported.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Folder {
    /// The folder's name in the source, for reports.
    pub name: String,
    /// The levels of the name, decoded.
    pub levels: Vec<String>,
    /// The folder's special use, such as Sent or Trash, if the source says so or the folder has a usual name.
    pub special_use: Option<SpecialUse>,
    /// Whether the folder is subscribed, so that mail clients show it.
    pub is_subscribed: bool,
}

/// A message in the files that are imported.
#[derive(Debug, Serialize, Deserialize)]
pub struct Mail {
    /// The message's folders: one, or one for each label of Gmail. Consecutive messages may have different ones.
    pub folders: Vec<Folder>,
    /// The file and the place in it, for reports.
    pub place: String,
    /// The values that distinguish the message from all other messages of its source, in every run. They must be the same in all
    /// versions of this program.
    pub identity: Vec<Vec<u8>>,
    /// The message's IMAP system flags.
    pub flags: SystemFlags,
    /// The message's keywords, which may be invalid in IMAP.
    pub keywords: Vec<String>,
    /// When the message arrived, if the source has a date for it.
    pub arrived: Option<Timestamp>,
    /// The message's text, without the header fields that the file format has added. It may have any line ends.
    pub text: Vec<u8>,
}

/// The labels that a user has given to a message in Gmail.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GmailLabels {
    /// The names of the labels, with `/` between the levels.
    pub names: Vec<String>,
    /// The message's folders if the user's labels are imported as labels: the folders for Gmail's system labels, such as Inbox, or else
    /// the archive.
    pub folders: Vec<Folder>,
}

/// A file of events, tasks or contacts.
#[derive(Debug, Serialize, Deserialize)]
pub struct ItemFile {
    /// The file, for reports.
    pub place: String,
    /// The name of its calendar or address book, if the source has several.
    pub collection: Option<String>,
    /// The format of the file: calendar, vCard or CSV.
    pub format: ItemFormat,
    /// The file as it is, in any character set.
    pub data: Vec<u8>,
}

/// The format of an [`ItemFile`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ItemFormat {
    /// iCalendar or vCalendar.
    Calendar,
    /// vCards.
    Cards,
    /// Contacts as CSV.
    Csv,
}
