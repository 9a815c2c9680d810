//! The book: an append-only file with one JSON value a line, first the `Run`, then `Record`s.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Write as _},
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use anyhow::{Context, Result, ensure};
use serde::Serialize;

use crate::{
    Account, fail,
    letter::Run,
    lock,
    model::{Model, Record},
};

/// Changes with the records and with the way in which messages are made.
pub(crate) const FORMAT: u32 = 1;

pub(crate) struct Book {
    pub(crate) run: Run,
    file: File,
    model: Mutex<Model>,
    /// Both count writes.
    written: AtomicU64,
    synced: Mutex<u64>,
}

impl Book {
    /// Opens a book for `send`, or begins one with `new`.
    pub(crate) fn open(path: &Path, accounts: &[Account], new: &Run) -> Result<Self> {
        let mut file = File::options().read(true).append(true).create(true).open(path)?;
        file.try_lock().context("another process uses it")?;
        if file.metadata()?.len() == 0 {
            file.write_all(&lines(&[new])?)?;
            File::open(path.canonicalize()?.parent().context("no directory")?)?.sync_all()?;
        }
        let (book, length) = Self::replay(path, file, accounts)?;
        book.file.set_len(length)?;
        Ok(book)
    }

    /// Opens a book for `check`, whose records stay in memory.
    pub(crate) fn read(path: &Path, accounts: &[Account]) -> Result<Self> {
        let file = File::open(path)?;
        file.try_lock_shared().context("`send` still uses it")?;
        let (book, _) = Self::replay(path, file, accounts)?;
        lock(&book.model).is_final = true;
        Ok(book)
    }

    /// Also returns the length of the whole lines. A last line without an end was not synced, so nothing was sent on its account.
    fn replay(path: &Path, file: File, accounts: &[Account]) -> Result<(Self, u64)> {
        let (mut reader, mut line) = (BufReader::new(File::open(path)?), Vec::new());
        let mut length = reader.read_until(b'\n', &mut line)?;
        let run: Run = serde_json::from_slice(&line).context("it is not a book")?;
        ensure!(
            run.format == FORMAT && line.ends_with(b"\n"),
            "it has another format"
        );
        ensure!(
            run.users
                .iter()
                .eq(accounts.iter().map(|account| &account.address)),
            "it has other users"
        );
        let mut model = Model::default();
        for position in 2_u64.. {
            line.clear();
            reader.read_until(b'\n', &mut line)?;
            if !line.ends_with(b"\n") {
                break;
            }
            let record = serde_json::from_slice::<Record>(&line).ok();
            record
                .and_then(|record| model.apply(&record))
                .with_context(|| format!("line {position} is damaged"))?;
            length += line.len();
        }
        let book = Self {
            run,
            file,
            model: model.into(),
            written: 0.into(),
            synced: 0.into(),
        };
        Ok((book, length as u64))
    }

    /// Gives access to the model, and writes what `change` has recorded, without a sync.
    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut Model) -> T) -> T {
        let mut model = lock(&self.model);
        let result = change(&mut model);
        if !model.is_final && !model.unwritten.is_empty() {
            let written = lines(&model.unwritten).and_then(|lines| Ok((&self.file).write_all(&lines)?));
            written
                .context("cannot write the book")
                .unwrap_or_else(|error| fail(error));
            self.written.fetch_add(1, SeqCst);
        }
        model.unwritten.clear();
        result
    }

    /// Makes all that was recorded durable. One sync serves all threads that wait.
    pub(crate) fn sync(&self) {
        let needed = self.written.load(SeqCst);
        let mut synced = lock(&self.synced);
        if *synced < needed {
            *synced = self.written.load(SeqCst);
            self.file
                .sync_data()
                .context("cannot sync the book")
                .unwrap_or_else(|error| fail(error));
        }
    }

    /// Records `request` durably, and `reply` if `action` succeeds.
    pub(crate) fn attempt(
        &self,
        request: Record,
        reply: Record,
        action: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.with(|model| model.record(request));
        self.sync();
        action()?;
        self.with(|model| model.record(reply));
        Ok(())
    }
}

fn lines(values: &[impl Serialize]) -> Result<Vec<u8>> {
    let mut lines = Vec::with_capacity(128);
    for value in values {
        serde_json::to_writer(&mut lines, value)?;
        lines.push(b'\n');
    }
    Ok(lines)
}
