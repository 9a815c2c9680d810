//! What a font says about each code: its characters and its width. §9.6, §9.7, §9.10

use std::collections::BTreeMap;

use encoding_rs::SHIFT_JIS;
use memchr::memmem;

use super::{
    encoding::{BaseEncoding, glyph_text},
    file::{File, OBJECT_WORK},
    syntax::{Parser, Token, Value},
};

/// The glyph width that is assumed for fonts that need not list their widths, such as Helvetica.
const USUAL_WIDTH: f32 = 500.0;
/// The most UTF-16 units that one character code may stand for.
const MAX_UNITS: usize = 16;
/// The work that is charged for looking up the name of a glyph.
const GLYPH_NAME_WORK: usize = 256;

/// A map from ranges of character codes to values. Ranges are never expanded, so a large one costs no more than a small one.
struct Ranges<T>(BTreeMap<u16, (u16, T)>);

impl<T> Default for Ranges<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Ranges<T> {
    fn insert(&mut self, file: &File<'_>, first: u16, last: u16, value: T) {
        if file.work.spend(OBJECT_WORK) && file.values.spend(1) {
            self.0.insert(first, (last, value));
        }
    }

    /// The value for the range that contains `code`, with the offset of `code` in that range.
    fn get(&self, code: u16) -> Option<(u16, &T)> {
        let (first, (last, value)) = self.0.range(..=code).next_back()?;
        (code <= *last).then_some((code - first, value))
    }
}

#[derive(Default)]
pub(super) struct Font<'f> {
    has_wide_codes: bool,
    pub(super) is_vertical: bool,
    /// Maps ranges of character codes to text. Each value is the UTF-16 text of the range's first code; for later codes, its last unit
    /// is incremented.
    texts: Ranges<Vec<u16>>,
    base: BaseEncoding,
    /// A width for each code of a range, or one for all.
    widths: Ranges<&'f [Value]>,
    default_width: f32,
    /// The unit of widths, as a fraction of the font size.
    unit: f32,
}

impl<'f> Font<'f> {
    pub(super) fn read(file: &'f File<'_>, dictionary: &'f Value) -> Self {
        let matrix = file.get(dictionary, "FontMatrix").items();
        let mut font = Self {
            unit: matrix.first().and_then(Value::number).unwrap_or(0.001),
            ..Self::default()
        };

        if file.get(dictionary, "Subtype").name() == b"Type0" {
            font.read_composite(file, dictionary);
        } else {
            font.read_simple(file, dictionary);
        }
        font
    }

    /// Takes the bytes of the next code from a string.
    pub(super) fn next_code<'s>(&self, string: &mut &'s [u8]) -> Option<&'s [u8]> {
        let is_wide = match (self.base, *string.first()?) {
            (BaseEncoding::Mixed(_), ..0x80) => false,
            (BaseEncoding::Mixed(encoding), 0xa1..=0xdf) => encoding != SHIFT_JIS,
            _ => self.has_wide_codes,
        };
        string.split_off(..if is_wide { 2 } else { 1 })
    }

    /// Appends the characters of a code.
    pub(super) fn push_text(&self, code: u16, text: &mut String) {
        let Some((distance, units)) = self.texts.get(code) else {
            return self.base.push(code, text);
        };
        if let Some((last, before)) = units.split_last() {
            let units = before.iter().copied().chain([last.wrapping_add(distance)]);
            text.extend(char::decode_utf16(units).flatten());
        }
    }

    /// How far the glyph of a code advances, as a fraction of the font size.
    pub(super) fn width(&self, file: &File<'_>, code: u16) -> f32 {
        if self.is_vertical {
            return 1.0;
        }
        // Estimate the width: a CJK font lists its widths by glyph, and only Adobe's tables tell the glyph of a code.
        if matches!(self.base, BaseEncoding::Mixed(_) | BaseEncoding::Utf16) {
            return if code < 0x100 { 0.5 } else { 1.0 };
        }

        let listed = self.widths.get(code).and_then(|(distance, widths)| {
            file.resolve(widths.get(usize::from(distance)).or(widths.first())?)
                .number()
        });
        listed.unwrap_or(self.default_width) * self.unit
    }

    fn read_simple(&mut self, file: &'f File<'_>, dictionary: &'f Value) {
        let first = code_of(file.get(dictionary, "FirstChar")).unwrap_or(0);
        self.add_widths(file, first, file.get(dictionary, "Widths").items());
        self.default_width = USUAL_WIDTH;

        let encoding = file.get(dictionary, "Encoding");
        self.base = match encoding.name().max(file.get(encoding, "BaseEncoding").name()) {
            b"WinAnsiEncoding" => BaseEncoding::WinAnsi,
            b"MacRomanEncoding" => BaseEncoding::MacRoman,
            _ => BaseEncoding::Standard,
        };

        // Read the mappings from codes to text, from the most reliable to the least. The first that has a code wins.
        self.read_unicode_map(file, file.get(dictionary, "ToUnicode"));
        self.read_differences(file, file.get(encoding, "Differences").items());
        if encoding.is_null() && self.texts.0.is_empty() {
            let program = file.get(file.get(dictionary, "FontDescriptor"), "FontFile");
            self.read_builtin_encoding(file, &file.data(program));
        }
    }

    fn read_composite(&mut self, file: &'f File<'_>, dictionary: &'f Value) {
        let encoding = file.get(dictionary, "Encoding");
        self.has_wide_codes = !has_single_bytes(&file.data(encoding));
        self.is_vertical = encoding.name().ends_with(b"-V");
        self.base = BaseEncoding::of_cmap(encoding.name());
        self.read_unicode_map(file, file.get(dictionary, "ToUnicode"));

        if let Some(descendant) = file.get(dictionary, "DescendantFonts").items().first() {
            let descendant = file.resolve(descendant);
            self.default_width = file.get(descendant, "DW").number().unwrap_or(1000.0);
            self.read_widths(file, file.get(descendant, "W").items());
        }
    }

    /// Reads a CID font's widths: entries of the forms `first [width …]` and `first last width`. §9.7.4.3
    fn read_widths(&mut self, file: &'f File<'_>, entries: &'f [Value]) {
        let mut entries = entries.iter().map(|entry| file.resolve(entry));
        while file.work.spend(OBJECT_WORK)
            && let Some(first) = entries.next().and_then(code_of)
            && let Some(second) = entries.next()
        {
            if let Value::Array(widths) = second {
                self.add_widths(file, first, widths);
            } else if let Some((last, width)) = code_of(second).zip(entries.next()) {
                self.widths.insert(file, first, last, width.items());
            }
        }
    }

    fn add_widths(&mut self, file: &File<'_>, first: u16, widths: &'f [Value]) {
        if let Some(further) = widths.len().checked_sub(1) {
            let last = first.saturating_add(u16::try_from(further).unwrap_or(u16::MAX));
            self.widths.insert(file, first, last, widths);
        }
    }

    /// Reads the array `Differences` of an encoding: a code, and then glyph names for this code and the following ones.
    fn read_differences(&mut self, file: &File<'_>, differences: &[Value]) {
        let mut code = 0;
        for entry in differences
            .iter()
            .take_while(|_| file.work.spend(GLYPH_NAME_WORK))
        {
            if let Some(first) = code_of(entry) {
                code = first;
            } else {
                self.add_glyph(file, code, entry.name());
                code = code.saturating_add(1);
            }
        }
    }

    /// Reads the lines `dup 12 /fi put` of a Type 1 font. TeX relies on them.
    fn read_builtin_encoding(&mut self, file: &File<'_>, program: &[u8]) {
        let clear = memmem::find(program, b"eexec").and_then(|end| program.get(..end));
        let mut code = None;
        for token in Parser::new(clear.unwrap_or_default()) {
            let Token::Value(value) = token else {
                code = None;
                continue;
            };
            if let (Some(code), Value::Name(name)) = (code, &value)
                && file.work.spend(GLYPH_NAME_WORK)
            {
                self.add_glyph(file, code, name);
            }
            code = code_of(&value);
        }
    }

    fn add_glyph(&mut self, file: &File<'_>, code: u16, name: &[u8]) {
        if self.texts.get(code).is_none()
            && let Some(text) = glyph_text(name)
        {
            self.texts.insert(file, code, code, text.encode_utf16().collect());
        }
    }

    /// Reads a ToUnicode CMap. §9.10.3
    fn read_unicode_map(&mut self, file: &File<'_>, stream: &Value) {
        let data = file.data(stream);
        let mut section: &[u8] = b"";
        let mut operands = Vec::new();

        for token in Parser::new(&data) {
            match token {
                Token::Value(value) => operands.push(value),
                Token::Keyword(word) => {
                    section = word;
                    operands.clear();
                }
            }
            match (section, operands.as_slice()) {
                (b"beginbfchar", [code, text]) => self.add_texts(file, code, code, text),
                (b"beginbfrange", [first, last, texts]) => self.add_texts(file, first, last, texts),
                (b"beginbfchar" | b"beginbfrange", _) => continue,
                _ => {}
            }
            operands.clear();
        }
    }

    fn add_texts(&mut self, file: &File<'_>, first: &Value, last: &Value, texts: &Value) {
        let Some((first, last)) = code_of(first).zip(code_of(last)) else {
            return;
        };
        if let Value::Array(texts) = texts {
            for (code, text) in (first..=last).zip(texts) {
                self.texts.insert(file, code, code, units_of(text));
            }
        } else {
            self.texts.insert(file, first, last, units_of(texts));
        }
    }
}

/// A code as a number, or as a string of one or two bytes.
fn code_of(value: &Value) -> Option<u16> {
    match value {
        Value::String(bytes) if bytes.len() <= 2 => Some(big_endian(bytes)),
        other => other.whole()?.try_into().ok(),
    }
}

fn units_of(text: &Value) -> Vec<u16> {
    match text {
        Value::String(bytes) => bytes.chunks(2).take(MAX_UNITS).map(big_endian).collect(),
        _ => Vec::new(),
    }
}

pub(super) fn big_endian(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |code, byte| code << 8 | u16::from(*byte))
}

/// Whether the first range of codes in a CMap has one byte. §9.7.6.2
fn has_single_bytes(map: &[u8]) -> bool {
    let mut tokens = Parser::new(map);
    tokens.find(|token| matches!(token, Token::Keyword(b"begincodespacerange")));
    matches!(tokens.next(), Some(Token::Value(Value::String(first))) if first.len() == 1)
}
