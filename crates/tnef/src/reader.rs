//! Reads little-endian numbers, and knows its place in the container.

use std::ops::Range;

/// A piece of a TNEF container. Its methods return `None` if too little is left.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    /// Where `rest` begins in the container.
    offset: usize,
}

impl<'a> Reader<'a> {
    pub(crate) const fn new(container: &'a [u8]) -> Self {
        Self {
            rest: container,
            offset: 0,
        }
    }

    pub(crate) const fn rest(self) -> &'a [u8] {
        self.rest
    }

    pub(crate) const fn range(self) -> Range<usize> {
        self.offset..self.offset + self.rest.len()
    }

    /// Splits off the next octets.
    pub(crate) fn take(&mut self, length: usize) -> Option<Self> {
        let (taken, rest) = self.rest.split_at_checked(length)?;
        let piece = Self {
            rest: taken,
            offset: self.offset,
        };

        self.rest = rest;
        self.offset += length;
        Some(piece)
    }

    /// A value that has its length before it, and is padded to a multiple of four octets.
    pub(crate) fn counted(&mut self) -> Option<Self> {
        let length = self.u32()? as usize;
        let value = self.take(length)?;
        let _padding = self.take(length.next_multiple_of(4) - length);
        Some(value)
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        Some(u16::from_le_bytes(self.take(2)?.rest.try_into().ok()?))
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(self.take(4)?.rest.try_into().ok()?))
    }
}
