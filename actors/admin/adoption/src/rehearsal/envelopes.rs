//! What each port accepts, and who may send as whom.

use std::collections::{BTreeMap, BTreeSet};

use super::{NewServer, OldAnswer, OldPort, THREADS, forgery::Forgeries};
use crate::{
    dovecot::User,
    mta::{Envelope, OUTSIDER},
    plan::{Plan, Verdict},
    program::in_parallel,
    routing::{Fate, Fates},
    site::Survey,
    step::Step,
};

const CHECK_SENDERS: [&str; 2] = ["smtp", "check_senders"];

#[derive(Default)]
pub(super) struct Envelopes {
    /// The few general questions that are asked of each port.
    of_ports: Vec<Question>,
    /// The questions about each user's sender addresses. If the ports answer differently, the strictest answer counts.
    of_senders: Vec<Question>,
    /// The aliases that lead to one account, each with that account's address. This server lets the account send from them.
    own_aliases: BTreeMap<String, String>,
    /// The users who may send from no address to other servers.
    barred: BTreeMap<String, Ban>,
    forgeries: Forgeries,
    /// The pairs of account and sender that only the logs suggest.
    only_logged: BTreeSet<(String, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ban {
    AllMail,
    /// The user may still write to the site's own addresses.
    OutsideMail,
}

struct Question {
    port: u16,
    is_for_users: bool,
    /// The address of the user who has logged in.
    account: Option<String>,
    envelope: Envelope,
    /// Whether the old site has accepted the envelope.
    is_accepted: bool,
}

impl Envelopes {
    pub(super) fn ask(
        smtp: &[OldPort<'_>],
        survey: &mut Survey,
        routing: &BTreeMap<String, Fates>,
        logged: &BTreeSet<(String, String)>,
    ) -> Self {
        let users = BTreeMap::from_iter(
            survey
                .users
                .iter()
                .filter(|user| user.can_send())
                .map(|user| (user.address.as_str(), user)),
        );
        let recipient = routing
            .iter()
            .find(|(_, fates)| matches!(fates[..], [Fate::Account(_)]));
        let recipient = recipient.map(|(address, _)| address.as_str());
        let plan = &mut survey.plan;

        let mut of_ports = Vec::new();
        for old in smtp {
            of_ports.extend(ask_port(old, recipient, users.values().next().copied(), plan));
        }

        let mut pairs = senders_to_try(&users, plan, routing);
        let only_logged = logged - &pairs;
        pairs.extend(logged.iter().cloned());
        let of_senders = ask_senders(smtp, &users, &pairs, plan);
        let addresses = Vec::from_iter(users.keys().copied());
        Self {
            of_ports,
            barred: ask_barred(smtp, &users, &of_senders, recipient, plan),
            forgeries: Forgeries::ask(smtp, &addresses, recipient, plan),
            of_senders,
            only_logged,
            own_aliases: own_aliases(routing),
        }
    }

    pub(super) fn correct(&self, plan: &mut Plan) {
        self.correct_identities(plan);
        self.forgeries.correct(plan);

        for (address, ban) in &self.barred {
            let name = format!("sending:{address}");
            let item = match ban {
                Ban::AllMail => plan.kept(name, "it is barred from sending, until account set --sending allowed"),
                Ban::OutsideMail => plan.impossible(
                    name,
                    format!("{address} could write only to the site's own addresses, and now cannot send at all; account set --sending allowed lifts the whole ban"),
                ),
            };
            plan.step(
                item,
                Step::SendingBan {
                    address: address.clone(),
                },
            );
        }
    }

    /// Corrects the plan's sender addresses by the test results, because a policy service or a pattern may decide about senders. If the
    /// old site refuses a user another's address, this server checks senders too, and each address that the old site has accepted becomes
    /// an identity of its user.
    fn correct_identities(&self, plan: &mut Plan) {
        let (own, foreign): (Vec<_>, Vec<_>) = self.of_senders.iter().partition(|question| question.is_own());
        // Count only users who can send from their own address. Any other refusal does not show that the old site checks senders.
        let able = BTreeSet::from_iter(
            own.iter()
                .filter(|question| question.is_accepted)
                .map(|question| &question.envelope.from),
        );
        let is_checked = foreign.iter().any(|question| {
            !question.is_accepted
                && able.contains(&question.envelope.from)
                && question.account.iter().all(|account| able.contains(account))
        });
        if !is_checked {
            return;
        }

        plan.settings.retain(|(_, setting)| setting.path != CHECK_SENDERS);
        for item in plan
            .items
            .iter_mut()
            .filter(|item| item.name == "sender_login:check")
        {
            item.verdict = Verdict::Changed;
            item.detail = "the old site has refused foreign senders, so users send from their own addresses, and from the aliases that it has accepted; see account identity add".to_owned();
        }

        let known = BTreeSet::from_iter(plan.steps.iter().map(|(_, step)| step.key()));
        for question in foreign.into_iter().filter(|question| question.is_accepted) {
            let address = question.account.clone().unwrap_or_default();
            let detail = format!("{address} may send from it");
            let step = Step::Identity {
                address,
                identity: question.envelope.from.clone(),
            };
            if !known.contains(&step.key()) {
                let item = plan.kept(format!("sender_login:{}", question.envelope.from), detail);
                plan.step(item, step);
            }
        }
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        for questions in self.of_ports.chunk_by(|one, other| one.port == other.port) {
            compare_port(questions, new, plan)?;
        }

        self.forgeries.compare(new, plan)?;

        let due = new.due(self.of_senders.iter());
        let differences = in_parallel(&due, THREADS, |question| question.difference(new));
        let mut same = 0;
        for (question, difference) in due.iter().zip(differences) {
            if let Some(difference) = difference? {
                self.plan_difference(plan, question, &difference);
            } else {
                plan.observe(question.name());
                same += 1;
            }
        }

        if same > 0 {
            plan.agreed(
                "senders",
                format!(
                    "{same} of {} pairs of user and sender are accepted or refused as they were",
                    due.len()
                ),
            );
        }
        Ok(())
    }

    /// The old site's answers, by account and sender.
    pub(super) fn old_answers(&self) -> BTreeMap<(&str, &str), OldAnswer> {
        let mut answers = BTreeMap::new();
        for question in &self.of_senders {
            let pair = (
                question.account.as_deref().unwrap_or_default(),
                question.envelope.from.as_str(),
            );
            let answer = if question.is_accepted {
                OldAnswer::does(question.name())
            } else {
                OldAnswer::Refuses
            };
            answers.insert(pair, answer);
        }
        answers
    }

    fn plan_difference(&self, plan: &mut Plan, question: &Question, difference: &str) {
        let from = &question.envelope.from;
        let pair = (question.account.clone().unwrap_or_default(), from.clone());
        if !question.is_accepted && self.only_logged.contains(&pair) {
            return;
        }

        if question.is_accepted {
            plan.impossible(question.name(), format!("{difference}; use account identity add"));
        } else if self.own_aliases.get(from) == question.account.as_ref() {
            plan.changed(
                question.name(),
                "a user may now send from an alias that leads only to that user",
            );
        } else if let Some(of_owner) = self
            .of_senders
            .iter()
            .find(|other| other.is_own() && !other.is_accepted && other.envelope.from == *from)
        {
            plan.impossible(
                of_owner.name(),
                format!("no user could send from {from}, and here one can; account set {from} --sending banned bars its owner"),
            );
        } else {
            plan.impossible(
                question.name(),
                format!("{difference}; see account identity list and smtp.check_senders"),
            );
        }
    }
}

/// The aliases that deliver to exactly one local account, with its address.
fn own_aliases(routing: &BTreeMap<String, Fates>) -> BTreeMap<String, String> {
    let mut aliases = BTreeMap::new();
    for (address, fates) in routing {
        let accounts = Vec::from_iter(fates.iter().filter(|fate| matches!(fate, Fate::Account(_))));
        if let [Fate::Account(account)] = accounts[..]
            && account != address
        {
            aliases.insert(address.clone(), account.clone());
        }
    }
    aliases
}

/// Tries relaying, a local recipient and, for submission, an authenticated user. Empty unless the old site gives a final reply to all.
fn ask_port(
    old: &OldPort<'_>,
    recipient: Option<&str>,
    user: Option<&User>,
    plan: &mut Plan,
) -> Vec<Question> {
    let name = format!("accepts:{}", old.port);
    let mut of_strangers = vec![Question::new(old, None, "", OUTSIDER)];
    of_strangers.extend(recipient.map(|address| Question::new(old, None, "", address)));
    let mut expected = of_strangers.len();
    let mut answered = ask(old, of_strangers, &name, plan);

    if old.is_for_users
        && let Some(user) = user
    {
        let question = Question::new(old, Some(user), &user.address, OUTSIDER);
        expected += 1;
        answered.extend(ask(old, vec![question], &name, plan));
    }

    if answered.len() < expected {
        answered.clear();
    }
    answered
}

/// Tries each pair of login and sender on each submission port, and keeps the strictest answer.
fn ask_senders(
    smtp: &[OldPort<'_>],
    users: &BTreeMap<&str, &User>,
    pairs: &BTreeSet<(String, String)>,
    plan: &mut Plan,
) -> Vec<Question> {
    let mut strictest = BTreeMap::<_, Question>::new();
    let mut ports_differ = false;
    for old in smtp.iter().filter(|old| old.is_for_users) {
        let questions = pairs.iter().filter_map(|(account, from)| {
            let user = users.get(account.as_str())?;
            Some(Question::new(old, Some(user), from, OUTSIDER))
        });
        for question in ask(old, questions.collect(), "senders:others", plan) {
            let is_accepted = question.is_accepted;
            let known = strictest.entry(question.name()).or_insert(question);
            ports_differ |= known.is_accepted != is_accepted;
            known.is_accepted &= is_accepted;
        }
    }

    if ports_differ {
        plan.impossible("senders:ports", "one port has accepted senders that another has refused, and now all refuse them; see account identity add");
    }
    strictest.into_values().collect()
}

/// Finds the users who are banned from sending: the old site has refused every sender address for them, but has accepted the mail of
/// another user.
fn ask_barred(
    smtp: &[OldPort<'_>],
    users: &BTreeMap<&str, &User>,
    of_senders: &[Question],
    recipient: Option<&str>,
    plan: &mut Plan,
) -> BTreeMap<String, Ban> {
    let accepted = of_senders.iter().filter(|question| question.is_accepted);
    let able = BTreeSet::from_iter(accepted.filter_map(|question| question.account.as_ref()));
    let mut barred = BTreeMap::new();
    for question in of_senders.iter().filter(|question| question.is_own()) {
        if !able.is_empty() && !able.contains(&question.envelope.from) {
            barred.insert(question.envelope.from.clone(), Ban::AllMail);
        }
    }

    let (Some(old), Some(recipient)) = (smtp.iter().find(|old| old.is_for_users), recipient) else {
        return barred;
    };
    let questions = barred.keys().filter_map(|address| {
        let user = users.get(address.as_str())?;
        Some(Question::new(old, Some(user), address, recipient))
    });
    for question in ask(old, questions.collect(), "senders:others", plan) {
        if question.is_accepted {
            barred.insert(question.envelope.from, Ban::OutsideMail);
        }
    }
    barred
}

fn compare_port(questions: &[Question], new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
    let name = format!(
        "accepts:{}",
        questions.first().map_or(0, |question| question.port)
    );
    let mut is_same = true;
    for question in questions {
        let Some(difference) = question.difference(new)? else {
            continue;
        };
        if question.is_for_users
            && question.account.is_none()
            && question.is_accepted
            && question.envelope.to != OUTSIDER
        {
            plan.changed(
                &name,
                "it also took mail for local addresses without a login, and now needs one",
            );
        } else {
            plan.impossible(&name, format!("{difference}; see the protocol of its listener"));
            is_same = false;
        }
    }

    if is_same {
        plan.observe(name);
    }
    Ok(())
}

/// The pairs of account and sender address to test. Each account tries its own address, that of the next user, its identities, and the
/// addresses that deliver to it.
fn senders_to_try(
    users: &BTreeMap<&str, &User>,
    plan: &Plan,
    routing: &BTreeMap<String, Fates>,
) -> BTreeSet<(String, String)> {
    let mut pairs = BTreeSet::new();
    for (account, next) in users.keys().zip(users.keys().cycle().skip(1)) {
        pairs.extend([account, next].map(|from| (account.to_string(), from.to_string())));
    }

    for (_, step) in &plan.steps {
        match step {
            Step::Identity { address, identity } if !identity.starts_with('@') => {
                pairs.insert((address.clone(), identity.clone()));
            }
            Step::Alias { address, .. } => {
                for fate in routing.get(address).into_iter().flatten() {
                    if let Fate::Account(account) = fate {
                        pairs.insert((account.clone(), address.clone()));
                    }
                }
            }
            _ => {}
        }
    }
    pairs
}

/// Returns the questions to which the old site has given a final answer.
fn ask(old: &OldPort<'_>, questions: Vec<Question>, name: &str, plan: &mut Plan) -> Vec<Question> {
    let envelopes = Vec::from_iter(questions.iter().map(|question| question.envelope.clone()));
    let asks_policy = envelopes.iter().all(|envelope| envelope.login.is_some());
    let replies = match old.server.replies(&envelopes, asks_policy) {
        Ok(replies) => replies,
        Err(error) => {
            plan.not_checked(name, format!("{error:#}"));
            return Vec::new();
        }
    };

    let mut answered = Vec::new();
    for (question, reply) in questions.into_iter().zip(replies) {
        // By default, Postfix refuses to relay with 454.
        if reply.starts_with('4') && !reply.starts_with("454") {
            plan.not_checked(name, format!("the old site has answered {reply}"));
        } else {
            answered.push(Question {
                is_accepted: reply.starts_with('2'),
                ..question
            });
        }
    }
    answered
}

impl Question {
    fn new(old: &OldPort<'_>, user: Option<&User>, from: &str, to: &str) -> Self {
        Self {
            port: old.port,
            is_for_users: old.is_for_users,
            account: user.map(|user| user.address.clone()),
            envelope: Envelope {
                client: None,
                login: user.map(|user| user.login.clone()),
                from: from.to_owned(),
                to: to.to_owned(),
            },
            is_accepted: false,
        }
    }

    fn name(&self) -> String {
        format!(
            "sender:{}/{}",
            self.account.as_deref().unwrap_or_default(),
            self.envelope.from
        )
    }

    fn is_own(&self) -> bool {
        self.account.as_ref() == Some(&self.envelope.from)
    }

    fn difference(&self, new: &NewServer<'_>) -> anyhow::Result<Option<String>> {
        let answer = new.what_if(self.port, self.account.as_deref(), &self.envelope, None)?;
        let mail = match &self.account {
            Some(account) => format!("mail of {account} from {}", self.envelope.from),
            None if self.envelope.to == OUTSIDER => "a stranger's mail for another server".to_owned(),
            None => format!("a stranger's mail for {}", self.envelope.to),
        };

        // Only the replies to MAIL FROM and RCPT TO count: a milter may reject the empty test message after DATA.
        Ok(match answer.envelope_refusal() {
            // A refusal for a full mailbox does not count as a difference between the ports.
            Some(refusal) if self.is_accepted && !refusal.is_mailbox_full() => Some(format!(
                "the old site accepts {mail}, and Angarium refuses it ({refusal})"
            )),
            None if !self.is_accepted => {
                Some(format!("the old site refuses {mail}, and Angarium accepts it"))
            }
            _ => None,
        })
    }
}
