//! Passes the results of reading to the sink: entries, progress, and the summary of the files that have nothing to import.

use std::{collections::BTreeMap, fmt::Display, io, mem, rc::Rc};

use crate::{Entry, GmailLabels, Mail, Sink, format::extension, limits::Meter};

/// For each path that the user has named, how many files of unknown format get a note of their own.
const MAX_NAMED: usize = 20;
/// The most groups in the summary of the skipped files that have no note of their own.
const MAX_GROUPS: usize = 50;

/// Why reading has stopped.
#[derive(Debug)]
pub(crate) enum Failure {
    /// A file cannot be read. The rest of that file is skipped.
    Source(io::Error),
    /// The sink has failed, which ends the whole import.
    Sink(io::Error),
}

impl Failure {
    pub(crate) fn because(why: impl Into<String>) -> Self {
        Self::Source(io::Error::other(why.into()))
    }
}

impl From<io::Error> for Failure {
    fn from(why: io::Error) -> Self {
        Self::Source(why)
    }
}

pub(crate) struct Output<'s> {
    sink: &'s mut dyn Sink,
    /// The total size of all files on disk, in bytes.
    total: u64,
    /// The bytes of the files on disk before the current one.
    finished: u64,
    /// The meter of the current file on disk.
    pub(crate) meter: Rc<Meter>,
    /// Whether the current path has yielded any entry other than an informational note.
    has_result: bool,
    unknown: usize,
    /// How many files were skipped without a note of their own, by kind of file.
    skipped: BTreeMap<String, u64>,
}

impl<'s> Output<'s> {
    pub(crate) fn new(sink: &'s mut dyn Sink, total: u64) -> Self {
        Self {
            sink,
            total,
            finished: 0,
            meter: Meter::new(0),
            has_result: false,
            unknown: 0,
            skipped: BTreeMap::new(),
        }
    }

    pub(crate) fn send(&mut self, entry: Entry) -> Result<(), Failure> {
        self.show_progress();
        self.put(entry).map_err(Failure::Sink)
    }

    pub(crate) fn send_labelled(&mut self, mail: Mail, labels: GmailLabels) -> Result<(), Failure> {
        self.show_progress();
        self.has_result = true;
        self.sink.put_labelled(mail, labels).map_err(Failure::Sink)
    }

    pub(crate) fn note(&mut self, note: String) -> Result<(), Failure> {
        self.send(Entry::Note(note))
    }

    pub(crate) fn omit(&mut self, what: impl Display, why: impl Display) -> Result<(), Failure> {
        self.send(Entry::Omitted {
            what: what.to_string(),
            why: why.to_string(),
        })
    }

    /// Reports a file whose format is not known.
    pub(crate) fn unknown(&mut self, place: &str, name: &str) -> Result<(), Failure> {
        self.unknown += 1;
        if self.unknown <= MAX_NAMED {
            return self.note(format!("{place}: {UNKNOWN}, and was left out"));
        }

        match &*extension(name) {
            ending if (1..=8).contains(&ending.len()) => self.skip(&format!("unknown .{ending} files")),
            _ => self.skip(OTHERS),
        }
        Ok(())
    }

    /// Counts a file for the summary.
    pub(crate) fn skip(&mut self, group: &str) {
        let has_room = self.skipped.len() < MAX_GROUPS || self.skipped.contains_key(group);
        let group = if has_room { group } else { OTHERS };
        *self.skipped.entry(group.to_owned()).or_default() += 1;
    }

    /// Starts counting the progress for the next file on disk, and counts the previous file as finished.
    pub(crate) fn begin_file(&mut self, size: u64) {
        self.finished += mem::replace(&mut self.meter, Meter::new(size)).size();
        self.show_progress();
    }

    /// Finishes a path that the user has named: reports its skipped files, and reports if it had nothing to import.
    pub(crate) fn finish_path(&mut self, place: &str) -> Result<(), Failure> {
        self.begin_file(0);
        self.unknown = 0;

        let groups = mem::take(&mut self.skipped).into_iter();
        let groups = Vec::from_iter(groups.map(|(group, count)| format!("{group} ({count})")));
        for line in groups.chunks(6) {
            self.note(format!("{place}: files that were left out: {}", line.join(", ")))?;
        }

        if !self.has_result {
            self.omit(place, "it has no mail, calendars or contacts in a known format")?;
        }
        self.has_result = false;
        Ok(())
    }

    pub(crate) fn show_progress(&mut self) {
        self.sink.progress(self.finished + self.meter.done(), self.total);
    }
}

pub(crate) const UNKNOWN: &str =
    "it is not an mbox, a message, a calendar, vCards, CSV with known column titles, or an archive";
const OTHERS: &str = "other files";

/// Lets a reader that measures its own progress within the current file use this output as its sink.
impl Sink for Output<'_> {
    fn put(&mut self, entry: Entry) -> io::Result<()> {
        self.has_result |= !matches!(entry, Entry::Note(_));
        self.sink.put(entry)
    }

    fn progress(&mut self, done: u64, total: u64) {
        let size = self.meter.size();
        let share = u128::from(size) * u128::from(done.min(total)) / u128::from(total.max(1));
        let done = self.meter.done().max(share.try_into().unwrap_or(size));
        self.sink.progress(self.finished + done, self.total);
    }
}
