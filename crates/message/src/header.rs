//! Limits on the header section of a message, checked while it streams by.

use thiserror::Error;

/// What a header section may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderLimits {
    /// The largest header section in bytes, the empty line included.
    pub octets: u64,
    /// The largest field in bytes, with its name, folds and line ends.
    pub field_octets: u64,
    /// The most fields in a header.
    pub fields: u32,
    /// The number of `Received` fields at which a message is considered to be in a loop. RFC 5321 §6.3
    pub hops: u32,
}

/// The limit that was exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum HeaderExcess {
    /// Too many fields: see [`HeaderLimits::fields`].
    #[error("the header has too many fields")]
    Fields,
    /// The header section is too large: see [`HeaderLimits::octets`].
    #[error("the header is too large")]
    Section,
    /// One field is too large: see [`HeaderLimits::field_octets`].
    #[error("a header field is too large")]
    Field,
    /// Too many `Received` fields: see [`HeaderLimits::hops`].
    #[error("the message is in a loop")]
    Hops,
}

/// The beginning of a trace field.
const RECEIVED: &[u8] = b"received:";

/// Measures a message that is fed to it in chunks of any size. Lines end with LF; whether a bare LF is allowed is checked
/// elsewhere.
#[derive(Debug, Clone)]
pub struct HeaderGauge {
    limits: HeaderLimits,
    position: HeaderPosition,
    /// The beginning of the current line, until it is long enough to recognise a trace field.
    start: Vec<u8>,
    octets: u64,
    /// Octets of the current field.
    field_octets: u64,
    fields: u32,
    hops: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HeaderPosition {
    LineStart,
    InLine,
    Body,
}

impl HeaderGauge {
    /// Starts to measure a new message's header against these limits.
    pub const fn new(limits: HeaderLimits) -> Self {
        Self {
            limits,
            position: HeaderPosition::LineStart,
            start: Vec::new(),
            octets: 0,
            field_octets: 0,
            fields: 0,
            hops: 0,
        }
    }

    /// Takes the next octets of the message. After an error the gauge must not be used any more.
    pub fn feed(&mut self, mut chunk: &[u8]) -> Result<(), HeaderExcess> {
        while !chunk.is_empty() && self.position != HeaderPosition::Body {
            let is_start = self.position == HeaderPosition::LineStart;
            let most = if is_start {
                RECEIVED.len() - self.start.len()
            } else {
                chunk.len()
            };
            let piece = chunk.get(..most).unwrap_or(chunk);
            let length = memchr::memchr(b'\n', piece).map_or(piece.len(), |end| end + 1);
            let (piece, rest) = chunk.split_at(length);
            chunk = rest;
            let has_line_end = piece.ends_with(b"\n");
            if is_start {
                self.start.extend_from_slice(piece);
                if !has_line_end && self.start.len() < RECEIVED.len() {
                    return Ok(());
                }
                self.begin_line()?;
            } else {
                self.count(piece.len())?;
            }
            if self.position != HeaderPosition::Body {
                self.position = if has_line_end {
                    HeaderPosition::LineStart
                } else {
                    HeaderPosition::InLine
                };
            }
        }
        Ok(())
    }

    /// Whether the empty line has come: everything after it is the body.
    pub fn has_ended(&self) -> bool {
        self.position == HeaderPosition::Body
    }

    fn begin_line(&mut self) -> Result<(), HeaderExcess> {
        match &*self.start {
            b"\n" | b"\r\n" => self.position = HeaderPosition::Body,
            [b' ' | b'\t', ..] => {}
            start => {
                self.hops += u32::from(start.eq_ignore_ascii_case(RECEIVED));
                self.fields += 1;
                self.field_octets = 0;
            }
        }
        if self.fields > self.limits.fields {
            return Err(HeaderExcess::Fields);
        }
        if self.hops >= self.limits.hops {
            return Err(HeaderExcess::Hops);
        }
        self.count(self.start.len())?;
        self.start.clear();
        Ok(())
    }

    fn count(&mut self, octets: usize) -> Result<(), HeaderExcess> {
        self.octets += octets as u64;
        self.field_octets += octets as u64;
        let excess = |octets: u64, limit: u64| octets.checked_sub(limit).filter(|excess| *excess > 0);
        let of_section = excess(self.octets, self.limits.octets);
        let of_field = excess(self.field_octets, self.limits.field_octets);
        // If one chunk exceeds both limits, report the limit that was reached first.
        match (of_section, of_field) {
            (None, None) => Ok(()),
            (section, field) if section >= field => Err(HeaderExcess::Section),
            _ => Err(HeaderExcess::Field),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: HeaderLimits = HeaderLimits {
        octets: 100,
        field_octets: 40,
        fields: 5,
        hops: 3,
    };

    #[test]
    fn each_limit_is_exact_for_any_chunks() {
        let check = |message: &str, expected: Result<bool, HeaderExcess>| {
            for size in 1..=message.len().max(1) {
                let mut gauge = HeaderGauge::new(LIMITS);
                let mut chunks = message.as_bytes().chunks(size);
                let found = chunks.try_for_each(|chunk| gauge.feed(chunk));
                let found = found.map(|()| gauge.has_ended());
                assert_eq!(found, expected, "{message:?} in chunks of {size}");
            }
        };
        check("", Ok(false));
        check("\r\n", Ok(true));
        check("\n", Ok(true));
        check("a: b\r\n\r\nbody: x\r\n", Ok(true));
        check(&"a:b\n".repeat(5), Ok(false));
        check(&"a:b\n".repeat(6), Err(HeaderExcess::Fields));
        check(&("a:b\n".repeat(5) + "\n" + &"a:b\n".repeat(200)), Ok(true));
        check(&("a:".to_owned() + &"x".repeat(37) + "\n"), Ok(false));
        check(
            &("a:".to_owned() + &"x".repeat(38) + "\n"),
            Err(HeaderExcess::Field),
        );
        check(
            &("a:b\n".to_owned() + &" x\r\n".repeat(10)),
            Err(HeaderExcess::Field),
        );
        let field = format!("a:{}\n", "x".repeat(30));
        check(&(field.repeat(3) + "\n"), Ok(true));
        check(&(field.repeat(3) + "\r\n"), Err(HeaderExcess::Section));
        check(&(field.repeat(2) + "\n" + &field.repeat(9)), Ok(true));
        check(&(" ".repeat(40) + &"x".repeat(80)), Err(HeaderExcess::Field));
        check("Received: a\r\nreceived:b\r\n\r\nReceived: c\r\n", Ok(true));
        check(
            "Received: a\r\nRECEIVED:b\r\nReceived:\r\n",
            Err(HeaderExcess::Hops),
        );
        check(
            "Receive: a\r\n Received: b\r\nX-Received: c\r\nReceived",
            Ok(false),
        );
    }
}
