//! Sizes in bytes, written with a unit.

use std::{fmt, str::FromStr};

use crate::setting::{InvalidSetting, from_str, text_setting};

/// A size in bytes: `"50MiB"`, `"50MB"` or `"512B"`. A number without a unit is an error.
///
/// Units are `B`; `kB`, `MB`, `GB`, `TB` (powers of 1,000); `KiB`, `MiB`, `GiB`, `TiB` (powers of 1,024). It is printed in
/// the largest unit that divides it, so that printing loses nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ByteSize(u64);

/// From the largest to the smallest.
const UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("TB", 1_000_000_000_000),
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("kB", 1_000),
    ("B", 1),
];

// SMTP_MAX_MESSAGE_SIZE is usually a number of bytes.
text_setting!(ByteSize: "a size", "\"50MiB\" or \"50MB\"", |text| from_str(text).or_else(|| from_str(text).map(Self::bytes)));

impl ByteSize {
    /// A size in bytes.
    pub const fn bytes(count: u64) -> Self {
        Self(count)
    }

    /// A size in KiB.
    pub const fn kib(count: u64) -> Self {
        Self(count.saturating_mul(1 << 10))
    }

    /// A size in MiB.
    pub const fn mib(count: u64) -> Self {
        Self(count.saturating_mul(1 << 20))
    }

    /// A size in GiB.
    pub const fn gib(count: u64) -> Self {
        Self(count.saturating_mul(1 << 30))
    }

    /// The number of bytes.
    pub const fn as_bytes(self) -> u64 {
        self.0
    }

    /// The number of bytes as a length in memory.
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let divides = |(_, factor): &(&str, u64)| self.0 != 0 && self.0.is_multiple_of(*factor);
        let (unit, factor) = UNITS.into_iter().find(divides).unwrap_or(("B", 1));
        write!(f, "{}{unit}", self.0 / factor)
    }
}

const INVALID: InvalidSetting = InvalidSetting("a size such as \"50MiB\"");

impl FromStr for ByteSize {
    type Err = InvalidSetting;

    fn from_str(text: &str) -> Result<Self, InvalidSetting> {
        let digits = text.find(|c: char| !c.is_ascii_digit()).ok_or(INVALID)?;
        let (count, unit) = text.split_at(digits);
        let count: u64 = count.parse().map_err(|_| INVALID)?;
        let (_, factor) = UNITS.into_iter().find(|(name, _)| *name == unit).ok_or(INVALID)?;
        count.checked_mul(factor).map(Self).ok_or(INVALID)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn reads_a_number_with_its_unit() {
        for (text, expected) in [
            ("0B", Some(0)),
            ("2kB", Some(2_000)),
            ("50MiB", Some(52_428_800)),
            ("18446744073709551615B", Some(u64::MAX)),
            ("", None),
            ("B", None),
            ("512", None),
            ("50mb", None),
            ("50 MB", None),
            ("-1B", None),
            ("1.5GB", None),
            ("٥MB", None),
            ("18446744073709551616B", None),
            ("99999999999TiB", None),
        ] {
            assert_eq!(text.parse().ok(), expected.map(ByteSize), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn printing_loses_nothing(count: u64, shift in 0_u32..64) {
            let size = ByteSize::bytes(count >> shift);
            prop_assert_eq!(size.to_string().parse(), Ok(size));
        }
    }
}
