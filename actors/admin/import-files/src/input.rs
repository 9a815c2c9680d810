//! A stream with lookahead, and the conversion of text from the encodings and line ends of other systems.

use std::io::{self, Read};

use encoding_rs::{Decoder, Encoding, UTF_16BE, UTF_16LE};

pub(crate) const BOM: &[u8] = b"\xef\xbb\xbf";
/// How many bytes at the beginning of a file are used to recognise its format.
pub(crate) const HEAD: usize = 64 << 10;

/// A stream with lookahead. After a read error it returns the bytes that came before, and only then the error.
pub(crate) struct Input<'r> {
    reader: Box<dyn Read + 'r>,
    buffer: Vec<u8>,
    /// How many bytes at the start of the buffer have been consumed.
    start: usize,
    has_ended: bool,
    failure: Option<io::Error>,
}

impl<'r> Input<'r> {
    pub(crate) fn new(reader: impl Read + 'r) -> Self {
        Self {
            reader: Box::new(reader),
            buffer: Vec::new(),
            start: 0,
            has_ended: false,
            failure: None,
        }
    }

    /// Returns the next `count` bytes without consuming them; fewer only at the end of the stream.
    pub(crate) fn peek(&mut self, count: usize) -> &[u8] {
        let available = self.buffer.len() - self.start;
        if available < count && !self.has_ended {
            // Compact the buffer only when no more bytes must be moved than were consumed. That keeps the total time linear.
            if self.start >= available {
                self.buffer.drain(..self.start);
                self.start = 0;
            }

            let wanted = (count - available).max(HEAD);
            let result = (&mut self.reader)
                .take(wanted as u64)
                .read_to_end(&mut self.buffer);
            self.has_ended = !matches!(result, Ok(read) if read == wanted);
            self.failure = result.err();
        }

        let rest = self.buffer.get(self.start..).unwrap_or_default();
        rest.get(..count).unwrap_or(rest)
    }

    pub(crate) fn consume(&mut self, count: usize) {
        self.start = self.buffer.len().min(self.start + count);
    }

    /// Returns the error that has ended the stream, even if the reader has not reached that point yet.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.failure.take().map_or(Ok(()), Err)
    }

    /// The text without a byte order mark, in UTF-8 if it was UTF-16, and with LF if its lines ended with CR.
    pub(crate) fn into_text(mut self) -> Self {
        if let Some(encoding) = utf16(self.peek(4)) {
            self = Self::new(FromUtf16 {
                input: self,
                decoder: Some(encoding.new_decoder()),
                decoded: io::Cursor::default(),
            });
        }

        if self.peek(BOM.len()) == BOM {
            self.consume(BOM.len());
        }

        if has_bare_returns(self.peek(HEAD)) {
            self = Self::new(FromReturns(self));
        }
        self
    }
}

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.peek(buffer.len().min(HEAD)).read(buffer)?;
        self.consume(count);

        if count == 0 && !buffer.is_empty() {
            self.check()?;
        }
        Ok(count)
    }
}

/// The byte order of a text in UTF-16. A text without a byte order mark is recognised too, because all our formats begin with ASCII.
pub(crate) fn utf16(head: &[u8]) -> Option<&'static Encoding> {
    match head {
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => Some(UTF_16BE),
        _ => None,
    }
}

/// Whether lines end as on the classic Mac OS. An editor may have added an LF at the very end.
fn has_bare_returns(head: &[u8]) -> bool {
    let head = head.trim_ascii();
    memchr::memchr(b'\n', head).is_none() && memchr::memchr(b'\r', head).is_some()
}

struct FromReturns<'r>(Input<'r>);

impl Read for FromReturns<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        for slot in buffer.iter_mut() {
            let (byte, length) = match self.0.peek(2) {
                [] => break,
                [b'\r', b'\n'] => (b'\n', 2),
                [b'\r', ..] => (b'\n', 1),
                [other, ..] => (*other, 1),
            };
            *slot = byte;
            self.0.consume(length);
            count += 1;
        }

        if count == 0 && !buffer.is_empty() {
            self.0.check()?;
        }
        Ok(count)
    }
}

struct FromUtf16<'r> {
    input: Input<'r>,
    /// The UTF-16 decoder. `None` after the end of the stream.
    decoder: Option<Decoder>,
    decoded: io::Cursor<String>,
}

impl Read for FromUtf16<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.decoded.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let Some(decoder) = &mut self.decoder else {
                return self.input.check().map(|()| 0);
            };

            let units = self.input.peek(HEAD);
            let is_last = units.is_empty();
            let mut text = String::with_capacity(2 * units.len() + 16);
            let (_, used, _) = decoder.decode_to_string(units, &mut text, is_last);

            self.input.consume(used);
            self.decoded = io::Cursor::new(text);
            if is_last {
                self.decoder = None;
            }
        }
    }
}

/// The lines of a text with their ends.
pub(crate) fn lines(mut text: &[u8]) -> impl Iterator<Item = &[u8]> + Clone {
    std::iter::from_fn(move || {
        let end = memchr::memchr(b'\n', text).map_or(text.len(), |at| at + 1);
        let (line, rest) = text.split_at(end);
        text = rest;
        (!line.is_empty()).then_some(line)
    })
}

/// Whether a line has nothing but its end.
pub(crate) fn is_empty_line(line: &[u8]) -> bool {
    line.iter().all(|byte| matches!(byte, b'\r' | b'\n'))
}

/// A text from its first line that is not blank.
pub(crate) fn skip_blank_lines(text: &[u8]) -> &[u8] {
    let blank = lines(text).take_while(|line| line.trim_ascii().is_empty());
    text.split_at(blank.map(<[u8]>::len).sum()).1
}
