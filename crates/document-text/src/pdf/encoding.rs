//! Characters for the codes and the glyph names of fonts. §9.6.6, §9.7.5.2, Annex D

use encoding_rs::{BIG5, EUC_JP, EUC_KR, Encoding, GBK, MACINTOSH, SHIFT_JIS, WINDOWS_1252};

/// The names of glyphs that are neither a plain letter nor one with an accent, each before its text.
const GLYPHS: &str = "zero 0 one 1 two 2 three 3 four 4 five 5 six 6 seven 7 eight 8 nine 9 period . comma , hyphen - \
    colon : semicolon ; parenleft ( parenright ) slash / at @ underscore _ exclam ! question ? quotedbl \" quotesingle ' \
    numbersign # dollar $ percent % ampersand & asterisk * plus + minus - less < equal = greater > bracketleft [ \
    bracketright ] backslash \\ braceleft { braceright } bar | asciitilde ~ asciicircum ^ quoteleft ‘ quoteright ’ \
    quotedblleft “ quotedblright ” quotedblbase „ endash – emdash — bullet • section § degree ° Euro € sterling £ yen ¥ \
    ff ff fi fi fl fl ffi ffi ffl ffl germandbls ß ae æ AE Æ oe œ OE Œ oslash ø Oslash Ø lslash ł Lslash Ł eth ð Eth Ð \
    thorn þ Thorn Þ dcroat đ Dcroat Đ dotlessi ı mu µ";

/// The name of each accent, the character for it alone, and the one that combines with a letter.
const ACCENTS: [(&str, char, char); 14] = [
    ("grave", '`', '\u{300}'),
    ("acute", '´', '\u{301}'),
    ("circumflex", 'ˆ', '\u{302}'),
    ("tilde", '˜', '\u{303}'),
    ("macron", '¯', '\u{304}'),
    ("breve", '˘', '\u{306}'),
    ("dotaccent", '˙', '\u{307}'),
    ("dieresis", '¨', '\u{308}'),
    ("ring", '˚', '\u{30a}'),
    ("hungarumlaut", '˝', '\u{30b}'),
    ("caron", 'ˇ', '\u{30c}'),
    ("cedilla", '¸', '\u{327}'),
    ("commaaccent", '\u{326}', '\u{326}'),
    ("ogonek", '˛', '\u{328}'),
];

/// The encoding that applies to the character codes that a font does not map itself.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum BaseEncoding {
    Standard,
    #[default]
    WinAnsi,
    MacRoman,
    Utf16,
    /// A character set of East Asia, with one or two bytes for a character.
    Mixed(&'static Encoding),
    /// The codes are only glyph numbers, so their characters are unknown.
    Unknown,
}

impl BaseEncoding {
    /// The encoding of a predefined CMap with this name, such as `90ms-RKSJ-H`.
    pub(super) fn of_cmap(name: &[u8]) -> Self {
        match str::from_utf8(name).unwrap_or_default() {
            name if name.contains("UCS2") || name.contains("UTF16") => Self::Utf16,
            name if name.contains("RKSJ") => Self::Mixed(SHIFT_JIS),
            name if name.contains("B5") => Self::Mixed(BIG5),
            name if name.starts_with("GB") => Self::Mixed(GBK),
            name if name.starts_with("KSC") => Self::Mixed(EUC_KR),
            name if name.starts_with("EUC") => Self::Mixed(EUC_JP),
            _ => Self::Unknown,
        }
    }

    pub(super) fn push(self, code: u16, text: &mut String) {
        let [_, byte] = code.to_be_bytes();
        match (self, byte) {
            (Self::Unknown, _) => text.push(' '),
            (Self::Utf16, _) => text.extend(char::from_u32(code.into())),
            (Self::Mixed(encoding), _) => {
                let bytes = code.to_be_bytes();
                let bytes = bytes.strip_prefix(&[0]).unwrap_or(&bytes);
                text.push_str(&encoding.decode_without_bom_handling(bytes).0);
            }
            (_, ..0x80) => text.push(byte.into()),
            (Self::Standard, 0xae) => text.push_str("fi"),
            (Self::Standard, 0xaf) => text.push_str("fl"),
            (Self::Standard, 0xfb) => text.push('ß'),
            (Self::MacRoman, _) => text.push_str(&MACINTOSH.decode_without_bom_handling(&[byte]).0),
            _ => text.push_str(&WINDOWS_1252.decode_without_bom_handling(&[byte]).0),
        }
    }
}

/// The text of a glyph, by the rules of Adobe's glyph list: `a.sc` is a form of `a`, and `f_i` is a ligature.
pub(super) fn glyph_text(name: &[u8]) -> Option<String> {
    let name = str::from_utf8(name).ok()?.split('.').next()?;
    name.split('_').take(4).map(component_text).collect()
}

fn component_text(name: &str) -> Option<String> {
    if matches!(name.as_bytes(), [letter] if letter.is_ascii_alphabetic()) {
        return Some(name.to_owned());
    }
    if name == "space" {
        return Some(" ".to_owned());
    }

    for (accent, alone, combining) in ACCENTS {
        match name.strip_suffix(accent) {
            Some("") => return Some(alone.into()),
            Some(letter) if letter.len() == 1 => return Some(format!("{letter}{combining}")),
            _ => {}
        }
    }

    let digits = name.strip_prefix("uni").or_else(|| name.strip_prefix('u'));
    if let Some(number) = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()) {
        return char::from_u32(number).map(String::from);
    }

    let mut words = GLYPHS.split(' ');
    let mut glyphs = std::iter::from_fn(|| words.next().zip(words.next()));
    glyphs
        .find(|(known, _)| *known == name)
        .map(|(_, text)| text.to_owned())
}

/// The combining form of an accent that stands alone.
pub(super) fn combining_accent(character: char) -> Option<char> {
    let accent = ACCENTS.iter().find(|(_, alone, _)| *alone == character);
    accent.map(|(.., combining)| *combining)
}

/// Decodes a text string, one that is not shown with a font. It is in UTF-16 or UTF-8 with a byte order mark, or else much like
/// Windows-1252. §7.9.2.2
pub(super) fn text_string(bytes: &[u8]) -> String {
    WINDOWS_1252.decode(bytes).0.into_owned()
}
