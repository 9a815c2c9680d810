//! Converts record values between the providers' formats and one canonical form, so that values are compared by their meaning.

use std::net::IpAddr;

use hickory_resolver::proto::rr::{Name, RData};
use operation_schema::Problem;

/// The most bytes of one string in a TXT record. RFC 1035 §3.3
pub(crate) const MAX_STRING: usize = 255;

/// How the three digits after a backslash are read.
#[derive(Clone, Copy)]
pub(crate) enum Escapes {
    /// Decimal digits, as in a zone file. RFC 1035 §5.1
    Decimal = 10,
    /// Octal digits, as Route 53 writes them.
    Octal = 8,
}

/// The canonical form of a value from an API whose host names are complete with or without a final dot, and whose texts may have
/// quotes.
pub(crate) fn from_api(kind: &str, spelling: &str) -> String {
    if kind == "TXT" {
        return unquoted(spelling, Escapes::Decimal);
    }

    let value = spelling.to_ascii_lowercase();
    let words = Vec::from_iter(value.split_whitespace());
    match (kind, words.as_slice()) {
        ("AAAA", [address]) => address
            .parse::<IpAddr>()
            .map_or_else(|_| value.clone(), |address| address.to_string()),
        ("TLSA", [usage, selector, matching, data @ ..]) => {
            format!("{usage} {selector} {matching} {}", data.concat())
        }
        ("MX", [preference]) => format!("{preference} ."),
        ("MX" | "SRV" | "CNAME", _) => format!("{}.", words.join(" ").trim_end_matches('.')),
        _ => words.join(" "),
    }
}

/// The canonical form of a value in the syntax of a zone file, where a host name without a final dot lies in the zone.
pub(crate) fn from_zone_file(kind: &str, spelling: &str, zone: &str) -> String {
    let spelling = spelling.trim();
    if !matches!(kind, "MX" | "SRV" | "CNAME") || spelling.ends_with('.') {
        return from_api(kind, spelling);
    }

    match spelling.strip_suffix('@') {
        Some(numbers) => from_api(kind, &format!("{numbers}{zone}")),
        None => from_api(kind, &format!("{spelling}.{zone}")),
    }
}

/// The canonical form of a name server's answer. Names stay in Punycode, although hickory prints names in Unicode.
pub(crate) fn from_dns(kind: &str, data: &RData) -> String {
    let text = match data {
        RData::TXT(text) => return String::from_utf8_lossy(&text.txt_data.concat()).into_owned(),
        RData::CNAME(target) => target.to_ascii(),
        RData::MX(mx) => format!("{} {}", mx.preference, mx.exchange.to_ascii()),
        RData::SRV(srv) => format!(
            "{} {} {} {}",
            srv.priority,
            srv.weight,
            srv.port,
            srv.target.to_ascii()
        ),
        other => other.to_string(),
    };
    from_api(kind, &text)
}

/// Joins the quoted strings of a text. A text that is anything else than such strings is returned unchanged.
pub(crate) fn unquoted(spelling: &str, escapes: Escapes) -> String {
    // A zone file has brackets around strings that span lines.
    let trimmed = spelling.trim();
    let in_brackets = trimmed.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let strings = in_brackets.unwrap_or(trimmed).trim();

    match joined_strings(strings.as_bytes(), escapes) {
        Some(text) => String::from_utf8_lossy(&text).into_owned(),
        None => spelling.to_owned(),
    }
}

fn joined_strings(mut rest: &[u8], escapes: Escapes) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    loop {
        rest = rest.strip_prefix(b"\"")?;
        loop {
            let (byte, after) = match rest {
                [b'"', after @ ..] => {
                    rest = after.trim_ascii_start();
                    break;
                }
                [b'\\', b'0'..=b'9', b'0'..=b'9', b'0'..=b'9', after @ ..] => {
                    let digits = str::from_utf8(rest.get(1..4)?).ok()?;
                    (u8::from_str_radix(digits, escapes as u32).ok()?, after)
                }
                [b'\\', byte, after @ ..] | [byte, after @ ..] => (*byte, after),
                [] => return None,
            };
            text.push(byte);
            rest = after;
        }

        if rest.is_empty() {
            return Some(text);
        }
    }
}

/// A value as in a zone file: a text is cut into quoted strings.
pub(crate) fn to_zone_file(kind: &str, value: &str, escapes: Escapes) -> String {
    if kind != "TXT" {
        return value.to_owned();
    }

    let mut text = String::from('"');
    for (index, byte) in value.bytes().enumerate() {
        if index > 0 && index % MAX_STRING == 0 {
            text += "\" \"";
        }
        match (byte, escapes) {
            (b'"' | b'\\', _) => text.extend(['\\', char::from(byte)]),
            (b' '..=b'~', _) => text.push(char::from(byte)),
            (_, Escapes::Decimal) => text += &format!("\\{byte:03}"),
            (_, Escapes::Octal) => text += &format!("\\{byte:03o}"),
        }
    }
    text + "\""
}

/// The part of a name before its zone; `apex` is the provider's word for the zone itself.
pub(crate) fn relative_name<'n>(name: &'n str, zone: &str, apex: &'n str) -> &'n str {
    let label = name.strip_suffix(zone).and_then(|rest| rest.strip_suffix('.'));
    label.unwrap_or(apex)
}

/// The fully qualified name of a `label` in a zone. This is the reverse of [`relative_name`].
pub(crate) fn full_name(label: &str, zone: &str) -> String {
    match label {
        "" | "@" => zone.to_owned(),
        _ => format!("{}.{zone}", label.to_ascii_lowercase()),
    }
}

pub(crate) fn absolute(name: &str) -> Result<Name, Problem> {
    Ok(Name::from_ascii(format!("{name}."))?)
}

/// Whether two different TXT values belong to the same standard, such as SPF, which allows only one record at a name. Receivers
/// treat a name with both as having no record, or a faulty one. RFC 7208 §4.5, RFC 7489 §6.6.3, RFC 6376 §3.6.2.2, RFC 8461 §3.1,
/// RFC 8460 §3
#[must_use]
pub fn are_rivals(text: &str, other: &str) -> bool {
    text != other && record_version(text).is_some_and(|own| Some(own) == record_version(other))
}

/// The version tag with which a TXT record begins, in lower case, such as `v=spf1`. Receivers ignore a text with a space before
/// that tag. Only SPF allows no spaces inside the tag, and needs a space after the tag. RFC 7208 §4.5
#[must_use]
pub fn record_version(text: &str) -> Option<&'static str> {
    let first_word = text
        .split(char::is_whitespace)
        .next()
        .filter(|word| !word.is_empty())?;
    if first_word.eq_ignore_ascii_case("v=spf1") {
        return Some("v=spf1");
    }

    let text = text.replace(' ', "").to_ascii_lowercase();
    ["v=dmarc1", "v=dkim1", "v=stsv1", "v=tlsrptv1"]
        .into_iter()
        .find(|version| text.starts_with(version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_value_gives_the_same() {
        for (kind, spelling, value) in [
            ("TXT", "v=spf1 mx ~all", "v=spf1 mx ~all"),
            ("TXT", r#""v=spf1 mx" " ~all""#, "v=spf1 mx ~all"),
            ("TXT", r#"( "v=spf1 m""x ~all" )"#, "v=spf1 mx ~all"),
            ("TXT", r#""a\; \"b\" \\ \195\164""#, r#"a; "b" \ ä"#),
            ("TXT", r#""a" and "b""#, r#""a" and "b""#),
            ("TXT", r#""open"#, r#""open"#),
            ("TXT", "(remark)", "(remark)"),
            ("AAAA", "2001:DB8:0:0::1", "2001:db8::1"),
            ("MX", "10  Mail", "10 mail.example.org."),
            ("MX", "10 @", "10 example.org."),
            ("MX", "0 .", "0 ."),
            ("CNAME", "mx.example.net.", "mx.example.net."),
            ("TLSA", "3 1 1 AB CD", "3 1 1 abcd"),
        ] {
            assert_eq!(from_zone_file(kind, spelling, "example.org"), value);
        }
    }

    #[test]
    fn a_long_text_is_cut_and_joined_again() {
        let text = format!("{}ä\"\\", "a".repeat(254));
        for (escapes, end) in [
            (Escapes::Decimal, r#"a\195" "\164\"\\""#),
            (Escapes::Octal, r#"a\303" "\244\"\\""#),
        ] {
            let spelling = to_zone_file("TXT", &text, escapes);
            assert!(spelling.ends_with(end), "{spelling}");
            assert_eq!(unquoted(&spelling, escapes), text);
        }
    }

    #[test]
    fn only_records_of_one_standard_are_rivals() {
        assert!(are_rivals("v=DMARC1; p=none", "V = dmarc1; p=reject"));
        assert!(!are_rivals("v=spf1 -all", "v=spf1 -all"));
        assert!(!are_rivals("v=spf1 -all", "v=DMARC1; p=none"));
        assert!(!are_rivals("proof=1", "proof=2"));
        assert!(are_rivals("v=spf1 -all", "V=SPF1"));
        assert!(!are_rivals("v=spf1 -all", " v=spf1 mx -all"));
        assert!(!are_rivals("v=spf1 -all", "v=spf1mx -all"));
    }
}
