//! The file `refusals` in the data directory: a line of JSON for each change of the table. Lines are appended without a sync, so a
//! power cut can lose the last ones. A damaged line is skipped, and the whole file may be deleted.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use crate::{
    Refusal,
    table::{Entry, Seen},
};

/// The file is rewritten when its lines exceed twice the table's entries by this number.
const SPARE_LINES: usize = 1_000;

/// The most bytes that are read of the file. A full table with the longest lines needs less.
const MAX_SIZE: u64 = 256 << 20;

/// The file in which refusals are saved. All methods block.
pub(crate) struct RefusalFile {
    path: PathBuf,
    was_read: bool,
    /// The lines in the file. `None` if it is damaged or a write has failed: then the file must be rewritten.
    lines: Option<usize>,
}

impl RefusalFile {
    pub(crate) fn new(data: &Path) -> Self {
        Self {
            path: data.join("refusals"),
            was_read: false,
            lines: None,
        }
    }

    /// Calls `restore` for each intact line of the file. Later calls do nothing, because the table is then newer than the file.
    pub(crate) fn read_once(&mut self, mut restore: impl FnMut(Refusal, Seen)) -> io::Result<()> {
        if std::mem::replace(&mut self.was_read, true) {
            return Ok(());
        }

        let mut reader = match File::open(&self.path) {
            Ok(file) => BufReader::new(file.take(MAX_SIZE)),
            Err(why) if why.kind() == io::ErrorKind::NotFound => {
                self.lines = Some(0);
                return Ok(());
            }
            Err(why) => return Err(self.named(&why)),
        };

        let mut whole = 0;
        let mut damaged = 0_usize;
        let mut line = Vec::new();
        while reader
            .read_until(b'\n', &mut line)
            .map_err(|why| self.named(&why))?
            > 0
        {
            match serde_json::from_slice(&line) {
                Ok((refusal, seen)) if line.ends_with(b"\n") => {
                    restore(refusal, seen);
                    whole += 1;
                }
                _ => damaged += 1,
            }
            line.clear();
        }

        if damaged == 0 {
            self.lines = Some(whole);
        } else {
            tracing::warn!(target: "angarium::store", file = %self.path.display(), damaged, "skipped damaged lines of refusals");
        }
        Ok(())
    }

    /// Whether `more` lines can be appended without rewriting the file, if the table has `entries` entries.
    pub(crate) fn has_room(&self, more: usize, entries: usize) -> bool {
        self.lines
            .is_some_and(|lines| lines + more <= 2 * entries + SPARE_LINES)
    }

    /// Whether the file has exactly one line for each of the table's `entries`.
    pub(crate) fn is_exact(&self, entries: usize) -> bool {
        self.lines == Some(entries)
    }

    pub(crate) fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        if entries.is_empty() {
            return Ok(());
        }

        let before = self.lines.take();
        write(&self.path, OpenOptions::new().append(true), entries).map_err(|why| self.named(&why))?;
        self.lines = before.map(|lines| lines + entries.len());
        Ok(())
    }

    /// Replaces the file with one that has these entries. The new file is synced first, so that a power cut leaves the old one or
    /// the new one.
    pub(crate) fn replace(&mut self, entries: &[Entry]) -> io::Result<()> {
        self.lines = None;
        let temporary = self.path.with_extension("new");

        write(&temporary, OpenOptions::new().write(true).truncate(true), entries)
            .and_then(|file| file.sync_data())
            .and_then(|()| fs::rename(&temporary, &self.path))
            .map_err(|why| self.named(&why))?;
        self.lines = Some(entries.len());
        Ok(())
    }

    fn named(&self, why: &io::Error) -> io::Error {
        io::Error::new(why.kind(), format!("{}: {why}", self.path.display()))
    }
}

fn write(path: &Path, options: &mut OpenOptions, entries: &[Entry]) -> io::Result<File> {
    let mut writer = BufWriter::new(options.create(true).mode(0o600).open(path)?);
    for (refusal, seen) in entries {
        serde_json::to_writer(&mut writer, &(&**refusal, seen))?;
        writer.write_all(b"\n")?;
    }
    Ok(writer.into_inner()?)
}
