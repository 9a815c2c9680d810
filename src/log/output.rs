//! The outputs of the log: standard error, a file and journald. Each output has a thread that writes lines from a queue. If the queue
//! is full, lines are dropped, and a later line says how many.

use std::{
    ffi::OsString,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::{fs::OpenOptionsExt as _, net::UnixDatagram},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::{Duration, SystemTime},
};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::line::{Format, dropped_line};

/// The capacity of an output's queue in bytes, which is about 40,000 lines.
const MAX_WAITING: usize = 8 << 20;

/// After a burst, an output's buffer shrinks back to this many bytes.
const USUAL_SIZE: usize = 64 << 10;

/// How long lines are collected before they are written together, because waking a thread for each line is expensive.
const COLLECT: Duration = Duration::from_millis(10);

/// How long the exiting process waits for an output to write its queued lines.
const FINISH_LIMIT: Duration = Duration::from_secs(2);

/// One output of the log. When this value is dropped, its thread writes the queued lines and ends.
pub(super) struct LogOutput {
    pub(super) format: Format,
    queue: Arc<LineQueue>,
}

#[derive(Default)]
struct LineQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: String,
    dropped: u64,
    is_closed: bool,
    is_finished: bool,
}

impl LineQueue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl LogOutput {
    /// Starts the output's thread. Each write to `writer` consists of one or more whole lines.
    pub(super) fn start(name: &str, format: Format, writer: impl Write + Send + 'static) -> io::Result<Self> {
        let queue = Arc::<LineQueue>::default();
        let its = Arc::clone(&queue);
        #[expect(
            clippy::disallowed_methods,
            reason = "the log is written before the tree starts and after it has ended; mail does not depend on it"
        )]
        thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || run(&its, format, writer))?;
        Ok(Self { format, queue })
    }

    /// Adds a line to the queue, or counts it as dropped if the queue is full.
    pub(super) fn write(&self, line: &str) {
        let mut state = self.queue.lock();
        if state.lines.len() + line.len() > MAX_WAITING {
            state.dropped += 1;
            return;
        }
        let was_empty = state.lines.is_empty();
        state.lines.push_str(line);
        drop(state);
        if was_empty {
            self.queue.changed.notify_all();
        }
    }

    fn close(&self) {
        self.queue.lock().is_closed = true;
        self.queue.changed.notify_all();
    }

    /// Closes the output, and waits up to [`FINISH_LIMIT`] for the queued lines to be written.
    pub(super) fn finish(&self) {
        self.close();
        let is_busy = |state: &mut State| !state.is_finished;
        let mut state = self.queue.lock();
        self.queue
            .changed
            .wait_while_for(&mut state, is_busy, FINISH_LIMIT);
    }
}

impl Drop for LogOutput {
    fn drop(&mut self) {
        self.close();
    }
}

fn run(queue: &LineQueue, format: Format, mut writer: impl Write) {
    let mut lines = String::new();
    loop {
        let is_idle = |state: &mut State| state.lines.is_empty() && !state.is_closed;
        let mut state = queue.lock();
        queue.changed.wait_while(&mut state, is_idle);
        if state.lines.is_empty() {
            state.is_finished = true;
            queue.changed.notify_all();
            return;
        }
        if !state.is_closed {
            drop(state);
            thread::sleep(COLLECT);
            state = queue.lock();
        }
        std::mem::swap(&mut state.lines, &mut lines);
        let dropped = std::mem::take(&mut state.dropped);
        drop(state);
        if dropped > 0 {
            lines += &dropped_line(format, SystemTime::now(), dropped);
        }
        if writer
            .write_all(lines.as_bytes())
            .and_then(|()| writer.flush())
            .is_err()
        {
            queue.lock().dropped += dropped + lines.matches('\n').count() as u64;
        }
        lines.clear();
        lines.shrink_to(USUAL_SIZE);
    }
}

/// A log file that is rotated by size: a full `FILE` is renamed to `FILE.1`, `FILE.1` to `FILE.2`, and so on.
pub(super) struct LogFile {
    path: PathBuf,
    file: File,
    size: u64,
    max_size: u64,
    /// How many rotated files are kept.
    count: u32,
}

impl LogFile {
    pub(super) fn open(path: &Path, max_size: u64, count: u32) -> io::Result<Self> {
        let file = append_to(path)?;
        Ok(Self {
            path: path.to_owned(),
            size: file.metadata()?.len(),
            file,
            max_size,
            count,
        })
    }

    fn rotate(&mut self) -> io::Result<()> {
        let numbered = |number: u32| {
            let mut name = OsString::from(&self.path);
            name.push(format!(".{number}"));
            PathBuf::from(name)
        };
        if self.count == 0 {
            return self.file.set_len(0);
        }
        for number in (1..self.count).rev() {
            match fs::rename(numbered(number), numbered(number + 1)) {
                Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(why),
                _ => {}
            }
        }
        fs::rename(&self.path, numbered(1))?;
        self.file = append_to(&self.path)?;
        Ok(())
    }
}

/// Opens the log file for appending. A new file gets mode 0640, because the log contains addresses that other users must not read.
fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)
}

impl Write for LogFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        if self.size > 0 && self.size.saturating_add(lines.len() as u64) > self.max_size {
            // If the rotation fails, it is retried only after the file has grown by `max_size` again.
            self.size = 0;
            drop(self.rotate());
        }
        self.file.write_all(lines)?;
        self.size = self.size.saturating_add(lines.len() as u64);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The socket of journald.
pub(super) const JOURNAL: &str = "/run/systemd/journal/socket";

/// Sends entries to journald: `NAME=value` lines in a datagram. An empty line ends an entry.
pub(super) struct Journal {
    socket: UnixDatagram,
    path: PathBuf,
}

impl Journal {
    pub(super) fn open(path: impl Into<PathBuf>) -> io::Result<Self> {
        let path = path.into();
        UnixDatagram::unbound()?.connect(&path)?;
        Ok(Self {
            socket: UnixDatagram::unbound()?,
            path,
        })
    }
}

impl Write for Journal {
    fn write(&mut self, entries: &[u8]) -> io::Result<usize> {
        for entry in String::from_utf8_lossy(entries).split_terminator("\n\n") {
            // Send to the path instead of connecting once, because a restart of journald replaces its socket.
            self.socket.send_to(format!("{entry}\n").as_bytes(), &self.path)?;
        }
        Ok(entries.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tempfile::TempDir;

    use super::*;

    /// A writer that blocks until the test releases it, and then forwards all lines to a channel.
    struct Slow(mpsc::Receiver<()>, mpsc::Sender<String>);

    impl Write for Slow {
        fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
            let _ = self.0.recv();
            drop(self.1.send(String::from_utf8_lossy(lines).into_owned()));
            Ok(lines.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_slow_output_drops_lines_and_says_how_many() {
        let (go, wait) = mpsc::channel();
        let (written, lines) = mpsc::channel();
        let output = LogOutput::start("test", Format::Text { colour: false }, Slow(wait, written)).unwrap();
        let line = format!("{}\n", "x".repeat(1023));
        let count = 4 * MAX_WAITING / line.len();
        for _ in 0..count {
            output.write(&line);
        }
        drop(go);
        output.finish();
        drop(output);
        let text: String = lines.iter().collect();
        let written = text.lines().filter(|line| line.starts_with('x')).count();
        assert!(written >= count / 4, "{written}");
        // There are two reports if the queue was full before the thread first emptied it.
        let reports = text.lines().filter_map(|line| line.split_once("dropped="));
        let dropped: usize = reports.map(|(_, count)| count.parse::<usize>().unwrap()).sum();
        assert!(dropped >= count / 2, "{dropped}");
        assert_eq!(written + dropped, count);
    }

    #[test]
    fn a_full_file_is_rotated() {
        for (count, expected) in [
            (
                2,
                &[
                    ("a.log", "six is too long\n"),
                    ("a.log.1", "five\n"),
                    ("a.log.2", "three\n4\n"),
                ][..],
            ),
            (0, &[("a.log", "six is too long\n")]),
        ] {
            let directory = TempDir::new().unwrap();
            let path = directory.path().join("a.log");
            for lines in [
                &["one\n", "two\n", "three\n"][..],
                &["4\n", "five\n", "six is too long\n"],
            ] {
                let mut log = LogFile::open(&path, 8, count).unwrap();
                lines
                    .iter()
                    .for_each(|line| log.write_all(line.as_bytes()).unwrap());
            }
            for (name, text) in expected {
                assert_eq!(
                    fs::read_to_string(directory.path().join(name)).unwrap(),
                    *text,
                    "{name}"
                );
            }
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), expected.len());
        }
    }

    #[test]
    fn a_file_that_cannot_be_rotated_is_written_further() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("a.log");
        fs::create_dir_all(directory.path().join("a.log.1/not empty")).unwrap();
        let mut log = LogFile::open(&path, 4, 1).unwrap();
        log.write_all(b"one\n").unwrap();
        log.write_all(b"two\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "one\ntwo\n");
    }

    #[test]
    fn each_entry_of_the_journal_is_a_datagram() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("socket");
        assert!(Journal::open(&path).is_err());
        let mut received = [0; 64];
        let mut ours = None;
        for _ in 0..2 {
            // The second round binds a new socket, as after a restart of journald.
            let journal = UnixDatagram::bind(&path).unwrap();
            let ours = ours.get_or_insert_with(|| Journal::open(&path).unwrap());
            ours.write_all(b"MESSAGE=one\nA=b\n\nMESSAGE=two\n\n").unwrap();
            assert_eq!(journal.recv(&mut received).unwrap(), 16);
            assert_eq!(journal.recv(&mut received).unwrap(), 12);
            fs::remove_file(&path).unwrap();
        }
    }
}
