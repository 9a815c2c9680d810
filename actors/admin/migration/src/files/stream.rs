//! The stream format in which entries travel from the thread or process that reads the files to the import.
//!
//! Each frame has two lengths of four bytes (big-endian), a [`Frame`] in postcard, and the text of its message or file. Both sides
//! are the same program, but the receiver checks the lengths before it takes any memory. Only [`Frame::End`] completes a stream.

use std::{
    fs,
    io::{self, BufWriter, Write},
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    slice,
    time::{Duration, Instant},
};

use import_files::{Entry, GmailLabels, MAX_MESSAGE, Mail, Options, Sink};
use message::mailbox::SEPARATOR;
use operation_schema::Problem;
use runtime::admin::Input;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// The largest frame, in bytes, not counting the text of its message or file.
const MAX_HEAD: usize = 1 << 20;
/// Bytes that are written at once, and how many such pieces may wait in a channel.
const PIECE_BYTES: usize = 64 << 10;
const PIECES: usize = 8;
/// How often progress is sent.
const PROGRESS: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
pub(super) enum Frame {
    Entry(Entry),
    /// Begins the entries of the next path, if the user has named several.
    NextPath,
    /// How many bytes of the files have been read, and their total size.
    Progress {
        done: u64,
        total: u64,
    },
    /// The reading has ended early, for this reason.
    Failed(String),
    End,
    /// A message of a Google Takeout.
    Labelled(Mail, GmailLabels),
}

impl Frame {
    /// The position in the source (for reports) and the content of this frame's message or file. The content is sent raw, because
    /// postcard would encode it byte by byte.
    fn text(&mut self) -> Option<(&str, &mut Vec<u8>)> {
        match self {
            Self::Entry(Entry::Mail(mail)) | Self::Labelled(mail, _) => Some((&mail.place, &mut mail.text)),
            Self::Entry(Entry::Items(file)) => Some((&file.place, &mut file.data)),
            _ => None,
        }
    }
}

/// Reads files and writes the input of `import`. Blocks. Errors of reading are part of that input; a writer fails only when the import
/// has ended, and the import then reports the reason.
pub fn send_files(paths: &[PathBuf], into: Option<&str>, to: impl Write) {
    let levels = into.into_iter().flat_map(|name| name.split(SEPARATOR));
    let options = Options {
        into: levels.map(str::to_owned).collect(),
    };
    let mut sender = Sender {
        to: BufWriter::with_capacity(PIECE_BYTES, to),
        before: 0,
        current: 0,
        after: 0,
        reported: None,
    };

    // Catch a panic and send a last frame, so that the import does not wait for ever.
    let last = match catch_unwind(AssertUnwindSafe(|| sender.read(paths, &options))) {
        Ok(Ok(())) => Frame::End,
        Ok(Err(why)) => Frame::Failed(why.to_string()),
        Err(_) => Frame::Failed("internal error: reading the files crashed".to_owned()),
    };
    drop(sender.send(last).and_then(|()| sender.to.flush()));
}

struct Sender<W: Write> {
    to: BufWriter<W>,
    /// The sizes in bytes of the earlier paths, of the current path and of the later ones, for the progress report. The size of a
    /// directory is known when it is read.
    before: u64,
    current: u64,
    after: u64,
    reported: Option<Instant>,
}

impl<W: Write> Sender<W> {
    fn read(&mut self, paths: &[PathBuf], options: &Options) -> io::Result<()> {
        let size = |path| fs::metadata(path).map_or(0, |found| found.len());
        let sizes: Vec<u64> = paths.iter().map(size).collect();
        self.after = sizes.iter().sum();

        for (path, size) in paths.iter().zip(sizes) {
            self.before += mem::replace(&mut self.current, size);
            self.after -= size;
            if paths.len() > 1 {
                self.send(Frame::NextPath)?;
            }
            import_files::read(slice::from_ref(path), options, self)?;
        }
        Ok(())
    }

    fn send(&mut self, mut frame: Frame) -> io::Result<()> {
        let text = frame.text().map(|(_, text)| mem::take(text)).unwrap_or_default();
        let head = postcard::to_vec(&frame).map_err(io::Error::other)?;
        if let Err(why) = check_lengths(head.len(), text.len()) {
            let what = format!("{:.500}", frame.text().map_or("an entry", |(place, _)| place));
            let why = why.message;
            return self.send(Frame::Entry(Entry::Omitted { what, why }));
        }

        self.to.write_all(&(head.len() as u32).to_be_bytes())?;
        self.to.write_all(&(text.len() as u32).to_be_bytes())?;
        self.to.write_all(&head)?;
        self.to.write_all(&text)
    }
}

impl<W: Write> Sink for Sender<W> {
    fn put(&mut self, entry: Entry) -> io::Result<()> {
        self.send(Frame::Entry(entry))
    }

    fn put_labelled(&mut self, mail: Mail, labels: GmailLabels) -> io::Result<()> {
        self.send(Frame::Labelled(mail, labels))
    }

    fn progress(&mut self, done: u64, total: u64) {
        self.current = total;
        if self.reported.is_some_and(|last| last.elapsed() < PROGRESS) {
            return;
        }
        self.reported = Some(Instant::now());

        let progress = Frame::Progress {
            done: self.before + done,
            total: self.before + total + self.after,
        };
        // Ignore a failure to send progress: sending the next entry will then fail too.
        drop(self.send(progress).and_then(|()| self.to.flush()));
    }
}

fn check_lengths(head: usize, text: usize) -> Result<(), Problem> {
    if head > MAX_HEAD {
        return Err(Problem::failed(format!(
            "its names and keywords have more than {MAX_HEAD} bytes"
        )));
    }
    if text as u64 > MAX_MESSAGE {
        return Err(Problem::failed(format!("it has more than {MAX_MESSAGE} bytes")));
    }
    Ok(())
}

/// Writes the input of an operation in the same process. Blocks while the operation is not reading.
pub struct InputWriter(mpsc::Sender<Vec<u8>>);

impl InputWriter {
    /// A writer and its reading end.
    #[must_use]
    pub fn channel() -> (Self, Input) {
        let (sender, input) = mpsc::channel(PIECES);
        (Self(sender), input)
    }
}

impl Write for InputWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = bytes.get(..PIECE_BYTES).unwrap_or(bytes);
        let sent = self.0.blocking_send(piece.to_vec());
        sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Divides an input into frames.
pub(super) struct Receiver {
    input: Input,
    piece: bytes::Bytes,
}

impl Receiver {
    pub(super) const fn new(input: Input) -> Self {
        Self {
            input,
            piece: bytes::Bytes::new(),
        }
    }

    pub(super) async fn next(&mut self) -> Result<Frame, Problem> {
        let malformed = |why| Problem::malformed(format!("the client has sent a malformed entry: {why}"));
        let head = self.length().await?;
        let text = self.length().await?;
        check_lengths(head, text).map_err(|why| malformed(why.message))?;

        let frame = postcard::from_bytes(&self.take(head).await?);
        let mut frame: Frame = frame.map_err(|why| malformed(why.to_string()))?;
        match frame.text() {
            Some((_, empty)) => *empty = self.take(text).await?,
            None if text > 0 => return Err(malformed("it can have no text".to_owned())),
            None => {}
        }
        Ok(frame)
    }

    async fn length(&mut self) -> Result<usize, Problem> {
        let bytes = self.take(size_of::<u32>()).await?;
        Ok(bytes
            .iter()
            .fold(0, |length, byte| (length << 8) | usize::from(*byte)))
    }

    async fn take(&mut self, length: usize) -> Result<Vec<u8>, Problem> {
        let mut taken = Vec::with_capacity(length);
        while taken.len() < length {
            if self.piece.is_empty() {
                let piece = self.input.recv().await;
                self.piece = piece.ok_or_else(|| Problem::failed("interrupted"))?.into();
            }
            let part = self.piece.len().min(length - taken.len());
            taken.extend_from_slice(&self.piece.split_to(part));
        }
        Ok(taken)
    }
}
