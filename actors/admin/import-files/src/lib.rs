//! Reads the files, folders and archives that people import, and recognises each by its content. This crate does not depend on the
//! store.
//!
//! [`read`] passes what it finds to a [`Sink`], one [`Entry`] at a time. A file, a directory and an archive are all a list of
//! members (`tree`). The content of a member says how it is read (`format`), and its path says which folder it is in (`layout`).
//! `walk` joins these, and calls the reader of each format.
//!
//! A path in an archive only ever names a folder: nothing is unpacked to it, and no link is followed.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod compression;
mod emlx;
mod entry;
mod fields;
mod folder;
mod format;
mod gmail;
mod input;
mod layout;
mod limits;
mod maildir;
mod mbox;
mod output;
mod pst;
mod temporary;
mod tree;
mod walk;

use std::{io, path::PathBuf};

pub use self::{
    entry::{Entry, Folder, GmailLabels, ItemFile, ItemFormat, MAX_MESSAGE, Mail, Sink},
    folder::at as folder_at,
};
use self::{output::Output, tree::Tree};

/// How files are read.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The levels of the mailbox for a single file, or of the parent of a directory's mailboxes.
    pub into: Vec<String>,
}

/// Reads everything below these paths. What cannot be read becomes an [`Entry::Omitted`]. Blocks.
///
/// # Errors
/// Fails if the sink fails, or if a path does not exist or cannot be listed.
pub fn read(paths: &[PathBuf], options: &Options, sink: &mut dyn Sink) -> io::Result<()> {
    let list = |path: &PathBuf| {
        Tree::on_disk(path).map_err(|why| io::Error::new(why.kind(), format!("{}: {why}", path.display())))
    };
    let trees = paths.iter().map(list).collect::<io::Result<Vec<_>>>()?;

    let mut output = Output::new(sink, trees.iter().map(Tree::size).sum());
    for tree in trees {
        walk::read_path(tree, &options.into, &mut output)?;
    }
    Ok(())
}
