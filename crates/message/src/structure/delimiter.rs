//! The delimiter lines of a multipart: `--`, the boundary, `--` after the last part, and white space. RFC 2046 §5.1.1

use super::MAX_BOUNDARY;
use super::part::MimePart;
use super::raw_text::trim_end;

/// Octets of the longest delimiter, without its line end: those of a line. RFC 5322 §2.1.1
pub(crate) const MAX_DELIMITER_LINE: usize = 998;

/// The boundary of a multipart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Boundary(Box<[u8]>);

/// What follows a delimiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delimiter {
    /// The next part.
    Next,
    /// The closing delimiter: the text after it belongs to no part.
    Last,
}

impl Boundary {
    /// The boundary that a multipart declares, if it is valid.
    pub(crate) fn of(part: &MimePart) -> Option<Self> {
        // A long boundary may be split into numbered pieces. RFC 2231 §3
        let pieces = (0..).map_while(|number| part.parameter(&format!("boundary*{number}")));
        let written = match part.parameter("boundary") {
            Some(whole) => whole.as_bytes().to_vec(),
            None => pieces.flat_map(|piece| piece.as_bytes()).copied().collect(),
        };

        // RFC 2046 §5.1.1: a boundary does not end with white space.
        let boundary = trim_end(&written);
        (1..=MAX_BOUNDARY)
            .contains(&boundary.len())
            .then(|| Self(boundary.into()))
    }

    /// Whether the line is a delimiter of this multipart.
    pub(crate) fn delimiter(&self, line: &MarkedLine<'_>) -> Option<Delimiter> {
        if *self.0 == *line.mark {
            return Some(Delimiter::Next);
        }
        (line.mark_of_last == Some(&*self.0)).then_some(Delimiter::Last)
    }
}

/// A line that begins with dashes, parsed once for the comparison with several boundaries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MarkedLine<'a> {
    /// The text after the dashes, without white space at its end.
    mark: &'a [u8],
    /// The text of `mark` without the two dashes that end a closing delimiter, if it has them.
    mark_of_last: Option<&'a [u8]>,
}

impl<'a> MarkedLine<'a> {
    /// Parses a line that begins with two dashes. `line` comes without its line end.
    pub(crate) fn of(line: &'a [u8]) -> Option<Self> {
        if line.len() > MAX_DELIMITER_LINE {
            return None;
        }
        let mark = trim_end(line.strip_prefix(b"--")?);
        Some(Self {
            mark,
            mark_of_last: mark.strip_suffix(b"--"),
        })
    }
}

/// Whether a line could be a MIME boundary delimiter, that is, may start with `--`. The line so far is `kept` followed by `chunk`.
pub(crate) fn may_begin(kept: &[u8], chunk: &[u8]) -> bool {
    kept.iter().chain(chunk).take(2).all(|octet| *octet == b'-')
}
