//! What is found in the files of a person.

use std::io;

use message::{
    Timestamp,
    mailbox::{SpecialUse, SystemFlags},
};
use serde::{Deserialize, Serialize};

/// Bytes of a message. Exchange allows 150 MB.
pub const MAX_MESSAGE: u64 = 256 << 20;

/// Takes what is found.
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

    /// Learns how many bytes of the files on disk are read, and how many there are.
    fn progress(&mut self, done: u64, total: u64);
}

/// One thing that was found.
#[derive(Debug, Serialize, Deserialize)]
pub enum Entry {
    /// A folder, which may stay empty.
    Folder(Folder),
    /// A message.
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
    /// Something that was changed or guessed, or a file that has no data to import. It is no failure.
    Note(String),
}

/// A folder of a source.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Folder {
    /// Its name there, for reports.
    pub name: String,
    /// The levels of the name, decoded.
    pub levels: Vec<String>,
    /// What it is for, if the source says so or it has a usual name.
    pub special_use: Option<SpecialUse>,
    /// Whether mail clients show it.
    pub is_subscribed: bool,
}

/// A message of a source.
#[derive(Debug, Serialize, Deserialize)]
pub struct Mail {
    /// Its folders: one, or one for each label of Gmail. Consecutive messages may have different ones.
    pub folders: Vec<Folder>,
    /// The file and the place in it, for reports.
    pub place: String,
    /// What tells it from all other messages of its source in every run. It must be the same in all versions of this program.
    pub identity: Vec<Vec<u8>>,
    /// Its flags.
    pub flags: SystemFlags,
    /// Its keywords, which may be invalid.
    pub keywords: Vec<String>,
    /// When it arrived, if anything tells.
    pub arrived: Option<Timestamp>,
    /// Its text without the fields that belong to the file, with any line ends.
    pub text: Vec<u8>,
}

/// The labels that a user has given to a message in Gmail.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GmailLabels {
    /// The names of the labels, with `/` between the levels.
    pub names: Vec<String>,
    /// The folders of the message when labels stay labels: those of Gmail's own labels, such as Inbox, or else the archive.
    pub folders: Vec<Folder>,
}

/// A file of events, tasks or contacts.
#[derive(Debug, Serialize, Deserialize)]
pub struct ItemFile {
    /// The file, for reports.
    pub place: String,
    /// The name of its calendar or address book, if the source has several.
    pub collection: Option<String>,
    /// What it has.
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
