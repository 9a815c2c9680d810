//! Text files as Windows and editors save them: the configuration, secrets, scripts and PEM.

pub use crate::not_pem::describe_not_pem;

/// Notepad and PowerShell put this character before UTF-8 and UTF-16.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// A file without its byte order mark, and in UTF-8 if it was valid UTF-16. Anything else stays as it is.
pub fn to_utf8(content: Vec<u8>) -> Vec<u8> {
    if let Some(text) = from_utf16(&content) {
        return text.into_bytes();
    }
    match content.strip_prefix(b"\xef\xbb\xbf") {
        Some(rest) => rest.to_vec(),
        None => content,
    }
}

/// Decodes a UTF-16 file and strips its byte order mark. A file without a byte order mark is recognised only if its first character is
/// ASCII. `None` if the file is not UTF-16.
pub fn from_utf16(content: &[u8]) -> Option<String> {
    let unit = match content {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => u16::from_be_bytes,
        _ => return None,
    };
    let (pairs, []) = content.as_chunks() else {
        return None;
    };

    let text = String::from_utf16(&Vec::from_iter(pairs.iter().copied().map(unit))).ok()?;
    (!text.contains('\0')).then(|| text.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}

/// Replaces each CR that no LF follows by LF. Excel on macOS ends lines with CR alone, which [`str::lines`] takes for one line.
pub fn replace_bare_cr(text: &str) -> String {
    let pieces = text.split("\r\n").map(|piece| piece.replace('\r', "\n"));
    Vec::from_iter(pieces).join("\r\n")
}

/// Normalises PEM text. The PEM parser skips a certificate without an error if a byte order mark or a space precedes it, or if `cat`
/// has put it on the last line of the previous certificate.
pub fn regular_pem(content: &[u8]) -> Vec<u8> {
    let text = from_utf16(content).unwrap_or_else(|| String::from_utf8_lossy(content).into_owned());
    let text = text
        .replace(BYTE_ORDER_MARK, "")
        .replace("----------BEGIN ", "-----\n-----BEGIN ");
    let lines = text.split(['\r', '\n']).map(str::trim);
    lines
        .flat_map(|line| [line, "\n"])
        .collect::<String>()
        .into_bytes()
}

/// Names the first character in an invalid line that is invisible or only looks like TOML syntax, such as a typographic quote.
pub(crate) fn lookalike(line: &str) -> Option<String> {
    line.chars().find_map(|character| {
        let (name, remedy) = match character {
            '“' | '”' | '„' | '‘' | '’' | '‚' | '«' | '»' => {
                ("a typographic quote", "write \" instead")
            }
            '‐' | '‑' | '–' | '—' | '−' => ("a typographic dash", "write - instead"),
            '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{ad}' | BYTE_ORDER_MARK => {
                ("an invisible character", "remove it")
            }
            _ if character.is_whitespace() && !character.is_ascii() => {
                ("a no-break or other special space", "write a plain space instead")
            }
            _ => return None,
        };
        Some(format!(
            "the line has {name} (U+{:04X}): {remedy}",
            u32::from(character)
        ))
    })
}
