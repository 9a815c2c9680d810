//! A message in a file. Its header tells how it has arrived, as far as the server that took it has noted that.

use std::net::IpAddr;

use message::Timestamp;
use search::decode;

use crate::{Arrival, Examiner, Letter, Report, ReverseName, is_public};

/// Reads a message whose lines may end with a bare LF, and which may begin with the `From ` line of an mbox.
#[must_use]
pub fn letter_of_file(file: &[u8]) -> Letter {
    let file = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file);
    let mut examiner = Examiner::default();
    for line in file
        .split(|octet| *octet == b'\n')
        .skip(usize::from(file.starts_with(b"From ")))
    {
        examiner.feed(line.strip_suffix(b"\r").unwrap_or(line));
        examiner.feed(b"\r\n");
    }
    examiner.finish()
}

/// The signals of a message in a file, without those that need the directory or DNS.
#[must_use]
pub fn report_of_file(file: &[u8]) -> Report {
    let lines = file.split_inclusive(|octet| *octet == b'\n');
    let header: usize = lines
        .take_while(|line| !matches!(*line, b"\n" | b"\r\n"))
        .map(<[u8]>::len)
        .sum();

    let mut arrival = Arrival::default();
    let mut checks = Vec::new();
    for (name, value) in decode::fields(file.split_at(header).0) {
        let value = Vec::from_iter(value.to_lowercase().split_whitespace()).join(" ");
        match name.as_slice() {
            b"received" if arrival.client.is_none() => read_received(&value, &mut arrival),
            b"delivered-to" | b"x-original-to" => arrival.recipients.push(value),
            b"received-spf" | b"authentication-results" => checks.push((name, value)),
            _ => {}
        }
    }

    // Use the topmost field of each kind, which the last server has added.
    for kind in [&b"received-spf"[..], b"authentication-results"] {
        if let Some((_, value)) = checks.iter().find(|(name, _)| name == kind) {
            read_results(value, &mut arrival);
        }
    }
    arrival.recipients.retain(|address| address.contains('@'));
    letter_of_file(file).report(&arrival)
}

/// Reads `from HELO (NAME [ADDRESS]) … for <RECIPIENT>; DATE`, if the address is a public one.
fn read_received(value: &str, arrival: &mut Arrival) {
    let from = value
        .strip_prefix("from ")
        .and_then(|rest| rest.split(" by ").next());
    let Some((helo, comment)) = from.and_then(|from| from.split_once(" (")) else {
        return;
    };
    let Some((name, rest)) = comment.split_once('[') else {
        return;
    };
    let address = rest
        .split(']')
        .next()
        .and_then(|it| it.trim_start_matches("ipv6:").parse::<IpAddr>().ok());
    let Some(address) = address.filter(|address| is_public(*address)) else {
        return;
    };

    arrival.client = Some(address);
    arrival.helo = Some(helo.to_owned());
    arrival.name = match name.trim().trim_end_matches('.') {
        // An empty name means that the server has not looked up the reverse DNS name.
        "" => ReverseName::Unknown,
        "unknown" => ReverseName::Missing,
        name => ReverseName::Confirmed(name.to_owned()),
    };

    let recipient = value
        .split_once(" for <")
        .and_then(|(_, rest)| rest.split('>').next());
    arrival.recipients.extend(recipient.map(str::to_owned));
    let date = value
        .rsplit_once(';')
        .and_then(|(_, date)| decode::date(date.as_bytes()));
    arrival.at = date
        .and_then(|date| u64::try_from(date.utc).ok())
        .map(Timestamp::from_secs);
}

/// Reads Received-SPF (RFC 7208 §9.1) or Authentication-Results (RFC 8601).
fn read_results(value: &str, arrival: &mut Arrival) {
    let proven = arrival.proven_domains.get_or_insert_default();
    let is_of_spf = value.contains("client-ip=");
    let results = if is_of_spf {
        vec![format!("spf={value}")]
    } else {
        value.split("; ").map(str::to_owned).collect()
    };

    for result in results {
        arrival.has_failed_spf |= result.starts_with("spf=fail") || result.starts_with("spf=softfail");
        if !["spf=pass", "dkim=pass", "dmarc=pass"]
            .iter()
            .any(|passed| result.starts_with(passed))
        {
            continue;
        }
        for key in [
            "envelope-from=",
            "smtp.mailfrom=",
            "domain of ",
            "header.d=",
            "header.i=",
            "header.from=",
        ] {
            let named = result
                .split_once(key)
                .and_then(|(_, rest)| rest.split([' ', ';']).next());
            proven.extend(
                named
                    .and_then(|it| it.rsplit('@').next())
                    .map(|it| it.trim_matches(['"', '<', '>']).to_owned()),
            );
        }
    }
}
