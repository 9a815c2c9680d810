//! Whether the logins and deliveries in the [logs](crate::history) would happen in the same way on the new server.
//!
//! Logins, senders and recipients are put to both servers by the other parts of the rehearsal, among those from the tables. This
//! part counts their results. It adds a line of its own only for a loss that has none: a login on port 25, and mail of programs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::SystemTime,
};

use jiff::civil::Date;
use serde_json::json;

use super::{NewServer, OldAnswers, THREADS};
use crate::{
    history::{History, LocalMail, LoginUse, day_of},
    mta::OUTSIDER,
    plan::{HISTORY_ITEM, ItemId, Plan, Verdict},
    program::in_parallel,
    routing::ROOT_ITEM,
    server::Failure,
    whatif::Decisions,
};

/// The most messages of local programs that are tested on the new server. A web form can have a sender for each visitor.
const MAX_LOCAL_MAIL: usize = 2_000;
/// The most entries or people that one line of the plan lists.
const MAX_LISTED: usize = 100;
const LOCAL_MAIL_ITEM: &str = "sendmail:refused";

/// What the old site now says about an entry from the logs.
#[derive(Clone)]
pub(crate) enum OldAnswer {
    /// The old site still behaves as in the log. `question` names the test, which is marked as observed if the new server behaves alike.
    /// Otherwise the plan's item named `line` tells why.
    Does {
        question: String,
        line: String,
    },
    Refuses,
    Unknown,
}

/// What would become of an entry from the logs on the new server.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// The new server behaves differently. The value is the name of the plan's line that says how.
    Different(String),
    NotChecked,
    /// The old site itself no longer behaves as in the log.
    Gone,
    Same,
}

/// The descriptions of the entries from the logs, by their outcome.
#[derive(Default)]
struct Outcomes(BTreeMap<Outcome, Vec<String>>);

impl OldAnswer {
    /// The answer "the old site still does this", for a test whose item in the plan has the same name as the test.
    pub(crate) fn does(question: String) -> Self {
        Self::Does {
            line: question.clone(),
            question,
        }
    }

    fn outcome(self, plan: &Plan) -> Outcome {
        match self {
            Self::Does { question, .. } if plan.observed.contains(&question) => Outcome::Same,
            Self::Does { line, .. } => Outcome::Different(line),
            Self::Refuses => Outcome::Gone,
            Self::Unknown => Outcome::NotChecked,
        }
    }
}

/// Sums up what becomes of the entries from the logs. Call it after all other comparisons.
pub(super) fn compare(answers: &OldAnswers, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
    let history = Arc::clone(&answers.history);
    let mut outcomes = Outcomes::default();

    add_logins(&mut outcomes, answers, plan);
    let of_senders = answers.envelopes.old_answers();
    for (name, from) in &history.senders {
        let answer = match answers.working_logins().get(name) {
            Some(account) => of_senders
                .get(&(account.as_str(), from.as_str()))
                .cloned()
                .unwrap_or(OldAnswer::Unknown),
            None => answers.logged_logins.old_answer(name, plan),
        };
        outcomes.add(answer.outcome(plan), format!("{name} sending as {from}"));
    }
    for address in history.recipients.keys() {
        outcomes.add(
            outcome_of_recipient(address, answers, plan),
            format!("mail for {address}"),
        );
    }
    add_local_mail(&mut outcomes, answers, new, plan)?;

    outcomes.report(&history, plan);
    Ok(())
}

fn add_logins(outcomes: &mut Outcomes, answers: &OldAnswers, plan: &mut Plan) {
    // The users who certainly log in on a port for other mail servers, and those who possibly do, each with the plan's item for that
    // port.
    let mut certain = Vec::<(ItemId, &str)>::new();
    let mut possible = BTreeSet::new();

    for login in answers.history.logins.keys() {
        let mut outcome = answers.logged_logins.old_answer(&login.name, plan).outcome(plan);
        if outcome != Outcome::Gone {
            let listeners = login.listeners(plan);
            let closed = Vec::from_iter(
                listeners
                    .iter()
                    .filter(|(_, listener)| listener.protocol == "smtp"),
            );
            let ports = listeners
                .iter()
                .map(|(_, listener)| answers.ports.old_answer(listener.port()));

            let of_ports = match closed[..] {
                [] => ports
                    .map(|answer| answer.outcome(plan))
                    .min()
                    .unwrap_or(Outcome::Gone),
                [(item, _), ..] if closed.len() == listeners.len() => {
                    certain.push((*item, &login.name));
                    Outcome::Different(plan.name(*item))
                }
                _ => {
                    possible.insert(login.name.as_str());
                    Outcome::NotChecked
                }
            };
            outcome = outcome.min(of_ports);
        }
        outcomes.add(outcome, describe(login));
    }

    while let Some(&(item, _)) = certain.first() {
        let names = BTreeSet::from_iter(
            certain
                .extract_if(.., |(other, _)| *other == item)
                .map(|(_, name)| name),
        );
        let detail = format!(
            "this port takes no logins any more, so these users cannot send until their mail clients use port 587 or 465: {}",
            in_list(&Vec::from_iter(names))
        );
        plan.amend(item, Verdict::NotPossible, &detail);
    }
    if !possible.is_empty() {
        let detail = format!(
            "the logs do not show the port on which these users send, and whoever logs in on port 25 must change to 587 or 465: {}. \
             To find out, give Postfix's submission ports a syslog_name, or Exim log_selector = +incoming_interface",
            in_list(&Vec::from_iter(possible))
        );
        plan.changed("history:ports", detail);
    }
}

fn describe(login: &LoginUse) -> String {
    let (name, service) = (&login.name, login.service.name());
    match login.ports[..] {
        [port] => format!("{name} logging in on port {port}"),
        _ => format!("{name} logging in to {service}"),
    }
}

fn outcome_of_recipient(address: &str, answers: &OldAnswers, plan: &Plan) -> Outcome {
    match answers.recipients.old_answer(address, &answers.routing, plan) {
        // For root's address, use the result for local programs: the old site may refuse strangers but accept mail from cron.
        OldAnswer::Refuses | OldAnswer::Unknown if answers.routing.is_root(address) => outcome_of_root(plan),
        answer => answer.outcome(plan),
    }
}

fn outcome_of_root(plan: &Plan) -> Outcome {
    if plan.items.iter().any(|item| item.name == ROOT_ITEM) {
        OldAnswer::does(ROOT_ITEM.to_owned()).outcome(plan)
    } else {
        Outcome::NotChecked
    }
}

/// Tests the logged mail of local programs such as cron: the new server must accept each message, and the earlier test of its recipient
/// says where it goes.
fn add_local_mail(
    outcomes: &mut Outcomes,
    answers: &OldAnswers,
    new: &NewServer<'_>,
    plan: &mut Plan,
) -> anyhow::Result<()> {
    let all = Vec::from_iter(&answers.history.local_mail);
    let (asked, left_out) = all.split_at(all.len().min(MAX_LOCAL_MAIL));
    let refusals = in_parallel(asked, THREADS, |mail| refusal_of(mail, new));

    let mut refused = BTreeMap::<String, BTreeSet<String>>::new();
    for (mail, refusal) in asked.iter().zip(refusals) {
        let of_recipient = if mail.to == OUTSIDER {
            answers.routing.old_answer_for_outside(plan).outcome(plan)
        } else if answers.routing.is_root(&mail.to) {
            outcome_of_root(plan)
        } else {
            outcome_of_recipient(&mail.to, answers, plan)
        };

        let outcome = match refusal? {
            Some(refusal) if of_recipient == Outcome::Same => {
                refused.entry(mail.user.clone()).or_default().insert(refusal);
                Outcome::Different(LOCAL_MAIL_ITEM.to_owned())
            }
            _ => of_recipient,
        };
        outcomes.add(outcome, describe_mail(mail));
    }
    for mail in left_out {
        outcomes.add(Outcome::NotChecked, describe_mail(mail));
    }

    for (user, refusals) in refused {
        let detail = format!(
            "programs of the user {user} have sent mail that is not taken as it is ({}); sendmail replaces a sender of another server by the user's own address. See whatif --user",
            refusals.first().map_or("", String::as_str)
        );
        plan.changed(LOCAL_MAIL_ITEM, detail);
    }
    Ok(())
}

fn refusal_of(mail: &LocalMail, new: &NewServer<'_>) -> Result<Option<String>, Failure> {
    let fields = json!({"user": mail.user, "from": mail.from, "to": [mail.to], "no_servers": true});
    let decisions = match new.server.ask("whatif", fields) {
        Err(Failure::Refused(reason)) => Decisions::unanswered(reason),
        answer => Decisions::read(answer?)?,
    };
    Ok(decisions.envelope_refusal().map(ToString::to_string))
}

fn describe_mail(LocalMail { user, from, to }: &LocalMail) -> String {
    let to = if to == OUTSIDER { "other servers" } else { to };
    format!("a program of {user} sending as {from} to {to}")
}

impl Outcomes {
    fn add(&mut self, outcome: Outcome, thing: String) {
        self.0.entry(outcome).or_default().push(thing);
    }

    fn count(&self, outcome: &Outcome) -> usize {
        self.0.get(outcome).map_or(0, Vec::len)
    }

    fn report(&self, history: &History, plan: &mut Plan) {
        let gaps = Vec::from_iter(&history.gaps);
        let Some(since) = history.since else {
            let mut detail =
                "it was not checked whether the things of the last weeks would happen in the same way"
                    .to_owned();
            if !history.places.is_empty() {
                detail += &format!(
                    ": no login or delivery was found in {}",
                    history.places.join(", ")
                );
            }
            for gap in gaps {
                detail += &format!("; {gap}");
            }
            return plan.not_checked(HISTORY_ITEM, format!("{detail}; name the logs with --log FILE"));
        };

        for (outcome, things) in &self.0 {
            let things = in_list(things);
            match outcome {
                Outcome::Different(line) => {
                    let has_line = plan
                        .items
                        .iter()
                        .any(|item| item.name == *line && item.verdict > Verdict::Kept);
                    let reference = if has_line {
                        format!(" (see {line})")
                    } else {
                        String::new()
                    };
                    plan.changed(
                        "history:different",
                        format!("would not be the same{reference}: {things}"),
                    );
                }
                Outcome::NotChecked => plan.not_checked(
                    "history:not-checked",
                    format!("could not be put to both servers: {things}"),
                ),
                Outcome::Gone => plan.agreed(
                    "history:gone",
                    format!("the old site itself no longer allows: {things}"),
                ),
                Outcome::Same => {}
            }
        }

        let mut sentence = self.sentence(since);
        if !gaps.is_empty() {
            sentence += &format!("; the logs were read only in part: {}", in_list(&gaps));
        }
        plan.agreed(HISTORY_ITEM, sentence);
    }

    fn sentence(&self, since: Date) -> String {
        let gone = self.count(&Outcome::Gone);
        let total = self.0.values().map(Vec::len).sum::<usize>() - gone;
        let is_recent = (day_of(SystemTime::now()) - since).get_days() < 300;

        let mut sentence = format!(
            "{} of {} different things that happened since {} would happen in the same way",
            with_commas(self.count(&Outcome::Same)),
            with_commas(total),
            since.strftime(if is_recent { "%-d %B" } else { "%-d %B %Y" })
        );
        let not_checked = self.count(&Outcome::NotChecked);
        if not_checked > 0 {
            sentence += &format!(
                "; {} of the others could not be checked",
                with_commas(not_checked)
            );
        }
        if gone > 0 {
            sentence += &format!(
                "; {} more would no longer happen on the old site either",
                with_commas(gone)
            );
        }
        sentence
    }
}

fn in_list(things: &[impl ToString]) -> String {
    let listed = Vec::from_iter(things.iter().take(MAX_LISTED).map(ToString::to_string)).join(", ");
    match things.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed} and {} more", with_commas(more)),
    }
}

fn with_commas(number: usize) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", with_commas(number / 1_000), number % 1_000),
    }
}
