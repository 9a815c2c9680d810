//! The text of a message in compressed RTF, or the HTML that Outlook has wrapped in it. [MS-OXRTFCP], [MS-OXRTFEX]

use std::collections::HashMap;

use crate::{bytes::u32_at, properties::decode};

/// The largest RTF document after decompression, in bytes.
const MAX_DOCUMENT: u32 = 256 << 20;
/// The preset content of the decompression dictionary.
const PRESET: &[u8] =
    b"{\\rtf1\\ansi\\mac\\deff0\\deftab720{\\fonttbl;}{\\f0\\fnil \\froman \\fswiss \\fmodern \\fscript \
    \\fdecor MS Sans SerifSymbolArialTimes New RomanCourier{\\colortbl\\red0\\green0\\blue0\r\n\\par \
    \\pard\\plain\\f0\\fs20\\b\\i\\u\\tab\\tx";
const DICTIONARY_SIZE: usize = 4096;
/// The deepest nesting of RTF groups whose settings are tracked.
const MAX_NESTING: usize = 1000;
/// Groups that have no text of the document, beside those that begin with `\*`.
const HIDDEN_GROUPS: [&[u8]; 6] = [
    b"fonttbl",
    b"colortbl",
    b"stylesheet",
    b"info",
    b"pict",
    b"object",
];

/// Decompresses an RTF document; `None` if it is damaged.
pub fn decompress(compressed: &[u8]) -> Option<Vec<u8>> {
    let size = u32_at(compressed, 4).ok().filter(|size| *size <= MAX_DOCUMENT)? as usize;
    let mut input = compressed.get(16..)?.iter().copied();
    match compressed.get(8..12)? {
        b"MELA" => return Some(input.take(size).collect()),
        b"LZFu" => {}
        _ => return None,
    }

    // The decompression dictionary is a ring buffer of the latest output bytes. Its initial content, zeros and then the preset text, is
    // put before the real output.
    let mut output = [[0; DICTIONARY_SIZE].as_slice(), PRESET].concat();
    let start = output.len();
    while output.len() - start < size {
        let control = input.next()?;
        for bit in 0..8 {
            if output.len() - start >= size {
                break;
            }
            if control & (1 << bit) == 0 {
                output.push(input.next()?);
                continue;
            }

            let reference = usize::from(u16::from_be_bytes([input.next()?, input.next()?]));
            let distance = (output.len() - (reference >> 4)) % DICTIONARY_SIZE;
            if distance == 0 {
                return Some(output.split_off(start));
            }
            for _ in 0..(reference & 0xf) + 2 {
                output.push(*output.get(output.len() - distance)?);
            }
        }
    }
    Some(output.split_off(start))
}

/// What a document was made from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// The document was written as RTF.
    #[default]
    RichText,
    /// Outlook has wrapped plain text.
    PlainText,
    /// Outlook has wrapped HTML.
    Html,
}

/// The HTML if the document was made from it, and otherwise its plain text.
pub fn read(document: &[u8]) -> (Source, String) {
    let mut reader = Reader {
        rest: document,
        ..Reader::default()
    };
    while let Some(byte) = reader.next() {
        match byte {
            b'{' => reader.open(),
            b'}' => reader.close(),
            b'\\' => reader.control(),
            b'\r' | b'\n' | 0 => {}
            _ => reader.byte(byte),
        }
    }
    reader.flush();
    (reader.source, String::from_utf16_lossy(&reader.text))
}

/// The settings that apply until the end of an RTF group.
#[derive(Clone, Copy, Default)]
struct Group {
    is_hidden: bool,
    /// Whether the text is between `\htmlrtf` and `\htmlrtf0`, and so only for readers that show the RTF.
    is_not_html: bool,
    /// Whether the text is a wrapped HTML tag. Tags are in the document's code page, whatever the font.
    is_tag: bool,
    font: i64,
    /// How many fallback bytes follow each `\u` for readers without Unicode; `None` means one.
    substitutes: Option<i64>,
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a [u8],
    source: Source,
    group: Group,
    outer: Vec<Group>,
    depth: usize,
    code_page: Option<i64>,
    code_pages_of_fonts: HashMap<i64, i64>,
    /// How many fallback bytes of the last `\u` must still be skipped.
    skipped: i64,
    /// Bytes that are not decoded yet, because a character can take several, and their code page.
    pending: Vec<u8>,
    pending_code_page: Option<i64>,
    text: Vec<u16>,
}

impl Reader<'_> {
    fn next(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn open(&mut self) {
        self.depth += 1;
        if self.depth <= MAX_NESTING {
            self.outer.push(self.group);
        }
    }

    fn close(&mut self) {
        if self.depth <= MAX_NESTING {
            self.group = self.outer.pop().unwrap_or_default();
        }
        self.depth = self.depth.saturating_sub(1);
        self.skipped = 0;
    }

    fn control(&mut self) {
        let letters = self.rest.iter().take_while(|it| it.is_ascii_alphabetic()).count();
        if letters == 0 {
            return self.symbol();
        }

        let (word, rest) = self.rest.split_at(letters);
        let sign = usize::from(rest.starts_with(b"-"));
        let digits = rest
            .iter()
            .skip(sign)
            .take_while(|it| it.is_ascii_digit())
            .count();
        let (number, rest) = rest.split_at(if digits == 0 { 0 } else { sign + digits });
        self.rest = rest.strip_prefix(b" ").unwrap_or(rest);
        self.word(word, str::from_utf8(number).ok().and_then(|it| it.parse().ok()));
    }

    fn symbol(&mut self) {
        match self.next() {
            Some(b'\'') => {
                let digits = self.rest.split_off(..2).and_then(|it| str::from_utf8(it).ok());
                if let Some(byte) = digits.and_then(|it| u8::from_str_radix(it, 16).ok()) {
                    self.byte(byte);
                }
            }
            Some(b'*') if self.rest.starts_with(b"\\htmltag") => {
                self.group.is_tag = true;
                self.group.is_not_html = false;
            }
            Some(b'*') => self.group.is_hidden = true,
            Some(byte @ (b'\\' | b'{' | b'}')) => self.byte(byte),
            Some(b'~') => self.characters("\u{a0}"),
            Some(b'_') => self.characters("-"),
            Some(b'\r' | b'\n') => self.characters("\r\n"),
            _ => {}
        }
    }

    fn word(&mut self, word: &[u8], number: Option<i64>) {
        match (word, number) {
            (b"fromhtml", _) => self.source = Source::Html,
            (b"fromtext", _) => self.source = Source::PlainText,
            (b"htmlrtf", _) => self.group.is_not_html = number != Some(0),
            (b"ansicpg", _) => self.code_page = number,
            (b"f" | b"deff", Some(font)) => self.group.font = font,
            (b"fcharset", Some(set)) => {
                self.code_pages_of_fonts
                    .extend(code_page_of(set).map(|page| (self.group.font, page)));
            }
            (b"uc", _) => self.group.substitutes = number,
            (b"u", Some(unit)) => {
                // Units above 32767 are written as negative numbers.
                self.units([unit as u16]);
                self.skipped = self.group.substitutes.unwrap_or(1);
            }
            (b"bin", Some(size)) => {
                self.rest = usize::try_from(size)
                    .ok()
                    .and_then(|size| self.rest.get(size..))
                    .unwrap_or_default();
            }
            (b"par" | b"line" | b"row", _) => self.characters("\r\n"),
            (b"tab" | b"cell", _) => self.characters("\t"),
            (b"lquote", _) => self.characters("‘"),
            (b"rquote", _) => self.characters("’"),
            (b"ldblquote", _) => self.characters("“"),
            (b"rdblquote", _) => self.characters("”"),
            (b"bullet", _) => self.characters("•"),
            (b"endash", _) => self.characters("–"),
            (b"emdash", _) => self.characters("—"),
            _ => self.group.is_hidden |= HIDDEN_GROUPS.contains(&word),
        }
    }

    fn is_shown(&self) -> bool {
        !(self.group.is_hidden || self.group.is_not_html)
    }

    fn byte(&mut self, byte: u8) {
        if self.skipped > 0 {
            self.skipped -= 1;
        } else if self.is_shown() {
            let of_font = self
                .code_pages_of_fonts
                .get(&self.group.font)
                .filter(|_| !self.group.is_tag);
            let code_page = of_font.copied().or(self.code_page);
            if code_page != self.pending_code_page {
                self.flush();
                self.pending_code_page = code_page;
            }
            self.pending.push(byte);
        }
    }

    fn characters(&mut self, text: &str) {
        self.units(text.encode_utf16());
    }

    fn units(&mut self, units: impl IntoIterator<Item = u16>) {
        if self.is_shown() {
            self.flush();
            self.text.extend(units);
        }
    }

    fn flush(&mut self) {
        if !self.pending.is_empty() {
            self.text
                .extend(decode(&self.pending, self.pending_code_page).encode_utf16());
            self.pending.clear();
        }
    }
}

/// The code page for a character set number of `\fcharset`.
fn code_page_of(set: i64) -> Option<i64> {
    Some(match set {
        0 => 1252,
        128 => 932,
        129 => 949,
        134 => 936,
        136 => 950,
        161 => 1253,
        162 => 1254,
        163 => 1258,
        177 => 1255,
        178 => 1256,
        186 => 1257,
        204 => 1251,
        222 => 874,
        238 => 1250,
        _ => return None,
    })
}
