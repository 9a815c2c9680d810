//! The rules for what becomes of the records that a zone already has when this server publishes its own.

use directory::dns::with_reject;

use super::{
    Mandate,
    plan::{Decision, RecordSet},
};

pub(super) fn host(mx: &str) -> &str {
    mx.rsplit(' ').next().unwrap_or_default().trim_end_matches('.')
}

/// Whether an MX record leads to this server.
fn has_our_mx(set: &RecordSet) -> bool {
    set.found.iter().any(|mx| {
        set.own
            .iter()
            .chain(&set.wanted)
            .any(|ours| host(ours) == host(mx))
    })
}

/// Decides about the MX records. `allies` are the operator's other mail servers. Their records stay, and so do all preference values.
pub(super) fn mx(set: &RecordSet, allies: &[&str], mandate: Mandate) -> Decision {
    let mut values = set.found.clone();
    values.retain(|mx| allies.contains(&host(mx)) || set.wanted.iter().any(|ours| host(ours) == host(mx)));

    if mandate != Mandate::MoveMail {
        let stranger = set
            .found
            .iter()
            .find(|mx| !values.contains(mx) && !set.own.contains(mx));
        // If the only MX records are those of the operator's other mail servers, these are gateways, which an MX record for this server
        // would bypass.
        let gateway = set.found.first().filter(|_| !has_our_mx(set));
        if let Some(other) = stranger.or(gateway) {
            return Decision::Keep(format!(
                "it is \"{other}\"; it stays until you move the mail here (`domain publish --mx`)"
            ));
        }
    }

    for mx in &set.wanted {
        if !values.iter().any(|other| host(other) == host(mx)) {
            values.push(mx.clone());
        }
    }
    Decision::Set(values)
}

/// Decides about records that point to the mail server. Values that somebody else has published are replaced only when the mail is moved
/// here.
pub(super) fn service(set: &RecordSet, mandate: Mandate) -> Decision {
    match set.foreign() {
        Some(other) if mandate != Mandate::MoveMail => Decision::Keep(format!(
            "it is \"{other}\"; moving the mail here replaces it (`domain publish --mx`)"
        )),
        _ => Decision::Set(set.wanted.clone()),
    }
}

/// Decides about a DKIM record. A selector belongs to whoever had it first, and a key that was revoked by hand stays so.
pub(super) fn dkim(set: &RecordSet) -> Decision {
    if set.foreign().is_none() {
        return Decision::Set(set.wanted.clone());
    }

    let key = set
        .wanted
        .first()
        .and_then(|record| record.rsplit(' ').next())
        .unwrap_or_default();
    if set
        .found
        .iter()
        .all(|record| record.replace(' ', "").contains(key))
    {
        return Decision::Set(set.found.clone());
    }
    Decision::Keep("the selector has another key, or was revoked".to_owned())
}

/// Decides about a policy record, of which a name may have only one. A policy that somebody else has published stays. Version 1.1.0 has
/// left our policy beside the foreign policy at some providers. Two policies make each other invalid, so our policy is deleted.
pub(super) fn policy(set: &RecordSet) -> Decision {
    match set.foreign() {
        None => Decision::Set(set.wanted.clone()),
        Some(_) => {
            let is_foreign = |value: &&String| !set.own.contains(value) && !set.wanted.contains(value);
            only_one(set.found.iter().filter(is_foreign).cloned().collect())
        }
    }
}

/// Decides about the DMARC record. A policy that somebody else has published is set to `reject` for as long as ours is `reject`.
/// `replaced` remembers the original record, so that it can be put back.
pub(super) fn dmarc(set: &RecordSet, replaced: &mut Option<String>) -> Decision {
    // Forget the replaced record if it was put back, or if the operator has written another.
    replaced.take_if(|old| !set.found.contains(&with_reject(old)));

    if set.wanted.concat().contains("p=reject") {
        let Some(foreign) = set.found.iter().find(|value| !set.own.contains(value)) else {
            return policy(set);
        };
        replaced.get_or_insert(foreign.clone());
        let theirs = set.found.iter().filter(|value| !set.own.contains(value));
        return only_one(theirs.map(|value| with_reject(value)).collect());
    }

    match replaced {
        Some(old)
            if set
                .found
                .iter()
                .all(|value| with_reject(value) == with_reject(old)) =>
        {
            Decision::Set(vec![old.clone()])
        }
        _ => policy(set),
    }
}

/// Checks that only one record remains. Equal values count as one: an interrupted change may have left the old record and the new one,
/// which have now become equal.
pub(super) fn only_one(mut values: Vec<String>) -> Decision {
    values.dedup();
    if values.len() > 1 {
        return Decision::Keep("there are several such records: delete all but one".to_owned());
    }
    Decision::Set(values)
}

#[cfg(test)]
mod tests {
    use super::{Mandate::*, *};

    fn values(text: &str) -> Vec<String> {
        text.split_terminator('|').map(String::from).collect()
    }

    fn set(wanted: &str, found: &str, own: &str) -> RecordSet {
        RecordSet {
            name: "example.org".into(),
            kind: "TXT",
            wanted: values(wanted),
            found: values(found),
            own: values(own),
        }
    }

    fn shown(decision: Decision) -> String {
        match decision {
            Decision::Set(values) => values.join("|"),
            Decision::Keep(_) => "kept".into(),
        }
    }

    #[test]
    fn mail_moves_only_when_the_operator_asks() {
        for (found, own, mandate, expected) in [
            ("", "", Publish, "10 us."),
            ("", "10 us.", Maintain, "10 us."),
            ("0 .", "", Publish, "kept"),
            ("5 other.", "10 us.", Maintain, "kept"),
            ("5 other.|10 us.", "", Publish, "kept"),
            ("20 ally.", "", Publish, "kept"),
            ("1 us.|20 ally.", "", Publish, "1 us.|20 ally."),
            ("10 old.", "10 old.", Publish, "10 us."),
            ("5 other.|20 ally.", "", MoveMail, "20 ally.|10 us."),
        ] {
            assert_eq!(
                shown(mx(&set("10 us.", found, own), &["ally"], mandate)),
                expected,
                "{found}"
            );
        }
    }

    #[test]
    fn a_foreign_policy_is_never_weaker_than_it_was() {
        let theirs = "v=DMARC1; p=quarantine; pct=50; rua=mailto:a@example.net";
        let strict = "v=DMARC1; p=reject; rua=mailto:a@example.net";
        assert_eq!(
            shown(policy(&set("v=DMARC1; p=none", theirs, "v=DMARC1; p=none"))),
            theirs
        );

        let mut replaced = None;
        let both = format!("{theirs}|{strict}");
        for found in [theirs, &both, strict] {
            assert_eq!(shown(dmarc(&set("p=reject", found, ""), &mut replaced)), strict);
        }
        for found in [strict, &both, theirs] {
            assert_eq!(shown(dmarc(&set("p=none", found, ""), &mut replaced)), theirs);
        }
        for ours in ["p=reject", "p=none"] {
            assert_eq!(shown(dmarc(&set(ours, strict, ""), &mut replaced)), strict);
        }
    }

    #[test]
    fn an_imported_key_takes_no_selector_from_another_sender() {
        assert_eq!(shown(dkim(&set("k=rsa; p=AA", "p=BB", ""))), "kept");
        assert_eq!(shown(dkim(&set("k=rsa; p=AA", "t=s; p=A A", ""))), "t=s; p=A A");
        assert_eq!(shown(dkim(&set("k=rsa; p=AA", "p=", "k=rsa; p=AA"))), "kept");
    }
}
