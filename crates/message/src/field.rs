//! Header fields: finding them in a header section, and composing folded ones. RFC 5322 §2.2

use memchr::memmem;

/// Columns that a composed line should not exceed, CRLF excluded. RFC 5322 §2.1.1
pub(crate) const FOLD_AT: usize = 78;
/// The initial buffer size in bytes, which is enough for most composed fields, such as Received.
const USUAL_FIELD: usize = 256;
/// Columns of a tab when folding.
const TAB_COLUMNS: usize = 8;

/// Appends the next chunk of a message to the buffer `header`. Once the empty line after the header section has arrived, returns the
/// length of that section without the empty line.
pub fn append_header(header: &mut Vec<u8>, chunk: &[u8]) -> Option<usize> {
    // The empty line may have begun in the previous chunk.
    let from = header.len().saturating_sub(3);
    header.extend_from_slice(chunk);
    if header.starts_with(b"\r\n") {
        return Some(0);
    }
    let empty_line = memmem::find(header.get(from..).unwrap_or_default(), b"\r\n\r\n");
    empty_line.map(|at| from + at + 2)
}

/// Splits a header section, whose lines end in CRLF, into fields with their folded lines.
pub fn split_header(mut header: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let line_ends = memchr::memchr_iter(b'\n', header).map(|at| at + 1);
        let mut line_ends = line_ends.filter(|end| header.split_at(*end).0.ends_with(b"\r\n"));
        let end = line_ends.find(|end| !matches!(header.get(*end), Some(b' ' | b'\t')));
        let (field, rest) = header.split_at(end.unwrap_or(header.len()));
        header = rest;
        (!field.is_empty()).then_some(field)
    })
}

/// Splits a field into its name, in lower case, and its value. White space may follow the name (RFC 5322 §4.5).
pub fn split_field(field: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let (name, value) = field.split_at(memchr::memchr(b':', field)?);
    let name = name.trim_ascii_end();
    let is_name = !name.is_empty() && name.iter().all(u8::is_ascii_graphic);
    is_name.then(|| (name.to_ascii_lowercase(), value.get(1..).unwrap_or_default()))
}

/// A header field that is folded between words.
#[derive(Debug, Clone)]
pub struct FoldedField {
    text: String,
    column: usize,
}

impl FoldedField {
    /// A field without a value; `name` with its colon.
    pub fn begin(name: &str) -> Self {
        Self {
            text: String::with_capacity(USUAL_FIELD) + name,
            column: name.len(),
        }
    }

    /// Appends a word after a space, or on the next line if this one would be too long.
    pub fn word(&mut self, word: &str) {
        if self.column + 1 + word.len() > FOLD_AT && self.column > TAB_COLUMNS {
            self.line();
        }
        if !self.text.ends_with('\t') {
            self.text.push(' ');
            self.column += 1;
        }
        self.text.push_str(word);
        self.column += word.len();
    }

    /// Continues on the next line.
    pub fn line(&mut self) {
        self.text.push_str("\r\n\t");
        self.column = TAB_COLUMNS;
    }

    /// The field with its final CRLF.
    pub fn end(mut self) -> String {
        self.text.push_str("\r\n");
        self.text
    }
}

/// The fields of a header: the name of each, and the field with its folded lines and line end. Other lines are left out.
pub fn named_fields(header: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut rest = header;
    std::iter::from_fn(move || {
        while !matches!(rest, [] | [b'\n', ..] | [b'\r', b'\n', ..]) {
            let (field, behind) = rest.split_at(field_octets(rest));
            rest = behind;
            if let Some(colon) = memchr::memchr2(b':', b'\n', field)
                && let (name, [b':', ..]) = field.split_at(colon)
            {
                return Some((name.trim_ascii_end(), field));
            }
        }
        None
    })
}

/// The length of the first field in bytes: up to the end of a line after which no folded line comes.
fn field_octets(header: &[u8]) -> usize {
    let mut line_ends = memchr::memchr_iter(b'\n', header).map(|position| position + 1);
    line_ends
        .find(|end| !matches!(header.get(*end), Some(b' ' | b'\t')))
        .unwrap_or(header.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_split_into_fields() {
        let check = |header: &str, expected: &[(&str, &str)]| {
            let fields = split_header(header.as_bytes()).map(|field| match split_field(field) {
                Some((name, value)) => (String::from_utf8(name).unwrap(), value),
                None => ("-".to_owned(), field),
            });
            let expected = expected
                .iter()
                .map(|(name, value)| ((*name).to_owned(), value.as_bytes()));
            assert_eq!(
                fields.collect::<Vec<_>>(),
                expected.collect::<Vec<_>>(),
                "{header:?}"
            );
        };
        check("", &[]);
        check("A: b\r\n", &[("a", " b\r\n")]);
        check(
            "A: b\r\n c\r\n\t\r\nB \t:c:d\r\ne:\r\n",
            &[("a", " b\r\n c\r\n\t\r\n"), ("b", "c:d\r\n"), ("e", "\r\n")],
        );
        check(
            " a:b\r\nno colon\r\n:c\r\na:b",
            &[
                ("-", " a:b\r\n"),
                ("-", "no colon\r\n"),
                ("-", ":c\r\n"),
                ("a", "b"),
            ],
        );
    }
}
