//! Operations on the mailboxes of an account: list, check, export and import.
//!
//! Long operations end when their client goes away, except the one in `owner_import`. No background job continues them: running the
//! same command again does the rest.
//!
//! `files` and `remote` (IMAP) add messages through `import`. `maildir` and `mbox` write one format each, and read the messages through
//! `exporter`.
//! `archive` is the export that users download, with the `items` of their collections. `audit` reads the archive of a tenant.
//! `restore` imports one account from a backup. [`mirror`] keeps an account as it is on another server, with its UIDs.
//! [`provider`] offers this crate's IMAP client and message hashes to the code that fetches mail from a user's other accounts.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod archive;
mod audit;
mod download;
mod export;
mod exporter;
mod files;
mod import;
mod inspect;
mod items;
mod maildir;
mod mbox;
pub mod mirror;
mod owner_import;
mod progress;
pub mod provider;
mod remote;
mod report;
mod restore;
mod zip;

pub use self::{
    archive::{MailArchive, account_zip},
    audit::{ArchiveDownload, ArchiveExport, ArchiveSearch},
    download::{save_new, zip_download},
    export::MailboxExport,
    files::{Import, ImportMaildir, ImportMbox, InputWriter, send_files},
    inspect::{MailboxCheck, MailboxList},
    mirror::{MirrorContents, MirrorCopy, MirrorFinish, MirrorList, MirrorMessage},
    owner_import::MailImport,
    remote::{ImportImap, response::ResponseItem},
    restore::AccountRestore,
};
