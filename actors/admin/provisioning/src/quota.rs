//! Quotas as people and other servers write them.

use config::ByteSize;

use crate::entry::Quota;

/// Reads "5G", "1.5 GB", "500MiB", a number of bytes, or "*:storage=5G" as Dovecot has it. 0 and "none" mean no limit.
///
/// K, M and G alone are powers of 1024, as in Dovecot; kB, MB and GB are powers of 1000, as in the configuration.
pub(crate) fn parse(text: &str) -> Result<Quota, String> {
    let wrong = || format!("{text:.60?} is not a quota such as 5 GB");
    let lower = text.trim().to_ascii_lowercase();
    let (lower, usual_unit) = match (lower.strip_prefix("*:storage="), lower.strip_prefix("*:bytes=")) {
        (Some(rest), _) => (rest, "k"),
        (_, rest) => (rest.unwrap_or(&lower), "b"),
    };
    if matches!(lower, "none" | "unlimited" | "-1") {
        return Ok(Quota(None));
    }

    let has_unit = lower.ends_with(char::is_alphabetic);
    let added_unit = if has_unit { "" } else { usual_unit };
    let size: ByteSize = format!("{lower}{added_unit}")
        .to_ascii_uppercase()
        .parse()
        .map_err(|_| wrong())?;
    let bytes = size.as_bytes();

    // Refuse a small number without a unit: whoever writes 500 does not mean bytes.
    if !has_unit && (1..100_000).contains(&bytes) {
        return Err(format!("the quota {text:.60?} needs a unit, such as MB or GB"));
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
