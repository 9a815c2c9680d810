//! Advice for the case that only some name servers have the right record. Waiting helps only if those servers have the newest
//! version of the zone. Otherwise the faulty version spreads to all servers.

use net::Resolver;

/// What one name server says about a record.
pub(super) struct ServerAnswer<'s> {
    pub(super) server: &'s str,
    /// The serial number of this server's copy of the zone, if known.
    pub(super) serial: Option<u32>,
    /// What is wrong with this server's answer; `None` if the server has the right record.
    pub(super) fault: Option<String>,
}

/// The SOA serial number of the zone that contains `name`.
pub(super) async fn zone_serial(resolver: &Resolver, name: &str) -> Option<u32> {
    let mut name = name;
    loop {
        let answer = resolver.serial(name).await.ok()?;
        if let (None, Some(serial)) = (&answer.alias_of, answer.records.first()) {
            return Some(*serial);
        }
        name = name.split_once('.')?.1;
    }
}

/// The advice for the administrator when some name servers have the right record and others do not.
pub(super) fn advise_on_disagreement(answers: &[ServerAnswer<'_>]) -> String {
    let (wrong, right): (Vec<_>, Vec<_>) = answers.iter().partition(|answer| answer.fault.is_some());
    let names = Vec::from_iter(wrong.iter().map(|answer| answer.server)).join(", ");
    if right
        .iter()
        .any(|good| wrong.iter().all(|bad| good.is_newer_than(bad)))
    {
        return format!("not all name servers have it yet: wait for {names}");
    }

    let newest = wrong
        .iter()
        .find(|bad| right.iter().all(|good| bad.is_newer_than(good)));
    if let Some(newest) = newest {
        return format!(
            "correct it, because the newest version of the zone is wrong: at {}, {}",
            newest.server,
            newest.fault.as_deref().unwrap_or_default()
        );
    }

    // The zone serial numbers do not show which servers are up to date (some DNS providers never change them), so give advice for
    // both cases.
    let fault = wrong.first().and_then(|answer| answer.fault.as_deref());
    format!(
        "the name servers disagree: wait if you have just corrected it, and otherwise correct it at {names}, where {}",
        fault.unwrap_or_default()
    )
}

impl ServerAnswer<'_> {
    /// Compares zone serial numbers, which wrap around. RFC 1982 §3.2
    fn is_newer_than(&self, other: &Self) -> bool {
        let both = self.serial.zip(other.serial);
        both.is_some_and(|(own, other)| own.wrapping_sub(other).cast_signed() > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_is_advised_only_if_the_newest_zone_is_right() {
        for (right, wrong, beginning) in [
            (Some(2), Some(1), "not all name servers have it yet: wait for bad"),
            (Some(0), Some(u32::MAX), "not all name servers have it yet"),
            (Some(1), Some(2), "correct it"),
            (Some(1), Some(1), "the name servers disagree"),
            (Some(2), None, "the name servers disagree"),
        ] {
            let good = ServerAnswer {
                server: "good",
                serial: right,
                fault: None,
            };
            let bad = ServerAnswer {
                server: "bad",
                serial: wrong,
                fault: Some("it is missing".to_owned()),
            };
            let advice = advise_on_disagreement(&[good, bad]);
            assert!(advice.starts_with(beginning), "{right:?} {wrong:?}: {advice}");
        }
    }
}
