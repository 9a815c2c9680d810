//! Whether a message is accepted, signed and filtered.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::Permissions,
    io::Write as _,
    os::unix::fs::PermissionsExt as _,
    time::SystemTime,
};

use message::Timestamp;

use super::{NewServer, OldPort};
use crate::{
    mta::{Envelope, OUTSIDER},
    plan::{Plan, Verdict},
    site::Survey,
    whatif::{Decisions, Refusal},
};

const ORDINARY: &str = "This message tries the mail server before it is moved. It is delivered to nobody.";
/// The test pattern that spam filters know.
const GTUBE: &str = "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X";

#[derive(Default)]
pub(super) struct Messages {
    outgoing: Vec<Outgoing>,
    incoming: Vec<Incoming>,
}

/// A user's message that the old site has accepted. There is one for each domain.
struct Outgoing {
    port: u16,
    domain: String,
    account: String,
    /// The DNS names of the keys that have signed it.
    keys: BTreeSet<String>,
}

/// Whether the old site has accepted the test messages of an unauthenticated client.
struct Incoming {
    port: u16,
    recipient: String,
    accepts_ordinary: bool,
    refuses_spam: bool,
}

impl Messages {
    pub(super) fn ask(smtp: &[OldPort<'_>], survey: &mut Survey) -> Self {
        let active = survey.users.iter().rev().filter(|user| user.can_send());
        let by_domain =
            BTreeMap::from_iter(active.filter_map(|user| Some((user.address.rsplit_once('@')?.1, user))));
        let plan = &mut survey.plan;
        let mut messages = Self::default();

        if let Some(old) = smtp.iter().find(|old| old.is_for_users) {
            for (domain, user) in &by_domain {
                let name = format!("signature:{domain}");
                let reply = old.server.hold(
                    Some(user.login.clone()),
                    &user.address,
                    &letter(&user.address, OUTSIDER, ORDINARY),
                );
                let keys = match reply.and_then(|reply| old.server.header(&reply)) {
                    Ok(header) => keys(&header),
                    Err(error) => {
                        plan.not_checked(name, format!("{error:#}"));
                        continue;
                    }
                };
                if keys.is_empty() && old.server.has_content_filter() {
                    plan.not_checked(
                        name,
                        "a content filter may sign, and cannot be tried without sending",
                    );
                }
                messages.outgoing.push(Outgoing {
                    port: old.port,
                    domain: domain.to_string(),
                    account: user.address.clone(),
                    keys,
                });
            }
        }

        // If the plan already reports a milter as lost, do not report its effect as a second loss.
        let keeps_milters = !plan
            .items
            .iter()
            .any(|item| item.name.starts_with("milter:") && item.verdict == Verdict::NotPossible);
        for old in smtp.iter().filter(|old| !old.is_for_users) {
            let Some(user) = by_domain.values().next() else {
                break;
            };
            match [ORDINARY, GTUBE].map(|body| {
                old.server
                    .hold(None, OUTSIDER, &letter(OUTSIDER, &user.address, body))
            }) {
                [Ok(ordinary), Ok(spam)] => messages.incoming.push(Incoming {
                    port: old.port,
                    recipient: user.address.clone(),
                    accepts_ordinary: ordinary.starts_with('2'),
                    refuses_spam: keeps_milters && spam.starts_with('5') && spam != ordinary,
                }),
                [Err(error), _] | [_, Err(error)] => {
                    plan.not_checked(format!("filter:{}", old.port), format!("{error:#}"))
                }
            }
        }
        messages
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        for outgoing in new.due(self.outgoing.iter()) {
            outgoing.compare(new, plan)?;
        }
        self.incoming
            .iter()
            .try_for_each(|incoming| incoming.compare(new, plan))
    }
}

impl Outgoing {
    fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let name = format!("signature:{}", self.domain);
        let answer = try_letter(new, self.port, Some(&self.account), OUTSIDER, ORDINARY)?;
        if let Some(refusal) = &answer.refusal {
            plan.impossible(name, format!("the old site accepts a message of {}, and Angarium refuses it ({refusal}); see the server's log", self.account));
            return Ok(());
        }

        let keys = &answer.signed_by;
        let (same, lost): (Vec<_>, Vec<_>) = self
            .keys
            .iter()
            .cloned()
            .partition(|key| keys.iter().any(|new| new.eq_ignore_ascii_case(key)));
        for key in &same {
            plan.observe(format!("dkim:{key}"));
        }
        if !lost.is_empty() {
            let verdict = if same.is_empty() {
                Verdict::NotPossible
            } else {
                Verdict::Changed
            };
            plan.add(
                name,
                verdict,
                format!(
                    "its mail was signed with {}, and Angarium does not do that; use domain key import",
                    lost.join(" and ")
                ),
            );
        }
        Ok(())
    }
}

impl Incoming {
    fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let ordinary = try_letter(new, self.port, None, &self.recipient, ORDINARY)?;
        let spam = try_letter(new, self.port, None, &self.recipient, GTUBE)?;
        self.judge(&ordinary, &spam, plan);
        Ok(())
    }

    fn judge(&self, ordinary: &Decisions, spam: &Decisions, plan: &mut Plan) {
        const REMEDY: &str =
            "see the scanners of its listener, and whether the user of the server can reach them";
        let name = format!("filter:{}", self.port);

        // Any other temporary refusal is the scanner's own, as when it greylists.
        if let Some(refusal) = &ordinary.refusal
            && (refusal.is_scanner_failure() || self.accepts_ordinary && refusal.rejects_text())
        {
            plan.impossible(name, format!("Angarium refuses {refusal}; {REMEDY}"));
        } else if self.refuses_spam && spam.refusal.as_ref().is_some_and(Refusal::rejects_text) {
            plan.agreed(&name, "the test pattern for spam is refused");
        } else if self.refuses_spam {
            plan.impossible(
                name,
                format!("the old site refuses the test pattern for spam, and Angarium does not; {REMEDY}"),
            );
        }
    }
}

/// Asks the new server what it would do with a test message. The server reads the message from its data directory, because its systemd
/// unit hides `/tmp`.
fn try_letter(
    new: &NewServer<'_>,
    port: u16,
    account: Option<&str>,
    to: &str,
    body: &str,
) -> anyhow::Result<Decisions> {
    let from = account.unwrap_or(OUTSIDER);
    let mut file = tempfile::NamedTempFile::with_prefix_in("rehearsal-", &new.server.data)?;
    file.write_all(letter(from, to, body).as_bytes())?;
    file.as_file().set_permissions(Permissions::from_mode(0o644))?;

    let envelope = Envelope {
        client: None,
        login: None,
        from: from.to_owned(),
        to: to.to_owned(),
    };
    Ok(new.what_if(port, account, &envelope, Some(file.path()))?)
}

fn letter(from: &str, to: &str, body: &str) -> String {
    let lines = [
        format!("From: <{from}>"),
        format!("To: <{to}>"),
        "Subject: Rehearsal".to_owned(),
        format!("Date: {}", Timestamp::from(SystemTime::now()).rfc5322()),
        format!("Message-ID: <{:x}@angarium.invalid>", rand::random::<u64>()),
        String::new(),
        body.to_owned(),
    ];
    lines
        .map(|line| line.replace(char::is_control, "?") + "\r\n")
        .concat()
}

/// The DNS names of the keys in the signatures of a header, whose lines end with LF.
fn keys(header: &str) -> BTreeSet<String> {
    let unfolded = header.replace("\n ", "").replace("\n\t", "").to_lowercase();
    let mut keys = BTreeSet::new();
    for signature in unfolded
        .lines()
        .filter_map(|line| line.strip_prefix("dkim-signature:"))
    {
        if let [Some(selector), Some(domain)] =
            ["s=", "d="].map(|name| signature.split(';').find_map(|tag| tag.trim().strip_prefix(name)))
        {
            keys.insert(format!("{selector}._domainkey.{domain}"));
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The answer of `whatif` with this code and status, and with a text that means nothing.
    fn answer(refusal: Option<(&str, u16)>) -> Decisions {
        let answer = json!({
            "refused": refusal.map(|_| "xyzzy"),
            "refused_code": refusal.map(|(code, status)| json!({"code": code, "status": status})),
            "signed_by": [],
            "recipients": [],
        });
        Decisions::read(answer).unwrap()
    }

    #[test]
    fn filters_are_judged_by_codes() {
        let incoming = Incoming {
            port: 25,
            recipient: "ann@example.org".to_owned(),
            accepts_ordinary: true,
            refuses_spam: true,
        };
        let rejected = Some(("message", 554));
        for (ordinary, spam, verdict) in [
            (None, rejected, Verdict::Kept),
            (Some(("message", 451)), rejected, Verdict::Kept),
            (Some(("not-scanned", 451)), rejected, Verdict::NotPossible),
            (rejected, rejected, Verdict::NotPossible),
            (None, None, Verdict::NotPossible),
            (None, Some(("message", 451)), Verdict::NotPossible),
            (None, Some(("recipient", 550)), Verdict::NotPossible),
        ] {
            let mut plan = Plan::default();
            incoming.judge(&answer(ordinary), &answer(spam), &mut plan);
            let verdicts = Vec::from_iter(plan.items.iter().map(|item| item.verdict));
            assert_eq!(verdicts, [verdict], "{ordinary:?} {spam:?}");
        }
    }
}
