//! Sizes in bytes, written with a unit.

use std::{fmt, str::FromStr};

use crate::setting::{InvalidSetting, from_str, text_setting};

/// A size in bytes: `"5 GB"`, `"1.5gb"`, `"50MiB"` or `"512B"`. A number without a unit is an error.
///
/// Units are `B`; `kB`, `MB`, `GB`, `TB` (powers of 1,000); `KiB`, `MiB`, `GiB`, `TiB` (powers of 1,024). Case does not
/// matter. `K`, `M`, `G` and `T` alone are powers of 1,024, as in Dovecot. A size is printed in the largest unit that divides
/// it, so that printing loses nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ByteSize(u64);

/// The units with their sizes in bytes, from the largest to the smallest.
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

// A plain number of bytes is accepted too, because the environment variable `SMTP_MAX_MESSAGE_SIZE` usually has no unit.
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
        let text = text.trim();
        let end = text
            .find(|c: char| !matches!(c, '0'..='9' | '.' | ','))
            .ok_or(INVALID)?;
        let (number, unit) = text.split_at(end);
        let factor = factor_of(unit.trim_start()).ok_or(INVALID)?;

        // Three digits after a point or comma are ambiguous (thousands or decimals), so they are refused.
        let (whole, decimals) = number.split_once(['.', ',']).unwrap_or((number, ""));
        if whole.is_empty() || decimals.len() > 2 {
            return Err(INVALID);
        }

        let hundredths: u128 = format!("{whole}{decimals:0<2}").parse().map_err(|_| INVALID)?;
        let bytes = hundredths.checked_mul(u128::from(factor)).ok_or(INVALID)? / 100;
        u64::try_from(bytes).map(Self).map_err(|_| INVALID)
    }
}

fn factor_of(unit: &str) -> Option<u64> {
    // A single letter must be a capital, because "5m" is a duration.
    let unit = match unit {
        "K" => "KiB",
        "M" => "MiB",
        "G" => "GiB",
        "T" => "TiB",
        other => other,
    };
    let (_, factor) = UNITS
        .into_iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
    Some(factor)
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
            ("50mb", Some(50_000_000)),
            ("50 MB", Some(50_000_000)),
            ("5G", Some(5 << 30)),
            ("5m", None),
            ("1,024 MB", None),
            ("1.2.GB", None),
            ("1,5 GiB", Some(3 << 29)),
            ("-1B", None),
            ("1.5GB", Some(1_500_000_000)),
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
