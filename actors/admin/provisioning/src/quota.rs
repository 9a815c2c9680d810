//! Quotas as people and other servers write them.

use crate::entry::Quota;

/// Reads "5G", "1.5 GB", "500MiB", a number of bytes, or "*:storage=5G" as Dovecot has it. 0 and "none" mean no limit.
///
/// K, M and G alone are powers of 1024, as in Dovecot; kB, MB and GB are powers of 1000, as in the configuration.
pub(crate) fn parse(text: &str) -> Result<Quota, String> {
    let wrong = || format!("{text:.60?} is not a quota such as 5GiB");
    let lower = text.trim().to_ascii_lowercase();
    let (lower, usual_unit) = match (lower.strip_prefix("*:storage="), lower.strip_prefix("*:bytes=")) {
        (Some(rest), _) => (rest, "k"),
        (_, rest) => (rest.unwrap_or(&lower), "b"),
    };
    if matches!(lower, "none" | "unlimited" | "-1") {
        return Ok(Quota(None));
    }

    let (number, unit) = lower.split_at(
        lower
            .find(|it: char| !it.is_ascii_digit() && it != '.' && it != ',')
            .unwrap_or(lower.len()),
    );
    let unit = Some(unit.trim()).filter(|unit| !unit.is_empty());
    let factor: u64 = match unit.unwrap_or(usual_unit) {
        "b" => 1,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        "g" | "gib" => 1 << 30,
        "t" | "tib" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => return Err(wrong()),
    };

    // Three digits after the mark may be thousands or decimals.
    let (whole, decimals) = number.split_once(['.', ',']).unwrap_or((number, ""));
    if decimals.len() > 2 {
        return Err(wrong());
    }
    let hundredths: u128 = format!("{whole}{decimals:0<2}")
        .parse()
        .ok()
        .filter(|_| !whole.is_empty())
        .ok_or_else(wrong)?;
    let bytes = hundredths
        .checked_mul(factor.into())
        .and_then(|it| u64::try_from(it / 100).ok())
        .ok_or_else(wrong)?;

    // Whoever writes 500 does not mean bytes.
    if unit.is_none() && (1..100_000).contains(&bytes) {
        return Err(format!("the quota {text:.60?} needs a unit, such as MiB or GiB"));
    }
    Ok(Quota(Some(bytes).filter(|bytes| *bytes > 0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_are_read() {
        for (text, bytes) in [
            ("5G", Some(5 << 30)),
            ("500 MiB", Some(500 << 20)),
            ("1,5 GB", Some(1_500_000_000)),
            ("1073741824", Some(1 << 30)),
            ("*:storage=1048576", Some(1 << 30)),
            ("*:bytes=2M", Some(2 << 20)),
            ("0", None),
            ("None", None),
        ] {
            assert_eq!(parse(text), Ok(Quota(bytes)), "{text}");
        }
    }

    #[test]
    fn what_could_mean_two_things_is_refused() {
        for text in ["500", "1,024 MB", "1.07E+09", "GB", "5 apples", "99999999999T"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
