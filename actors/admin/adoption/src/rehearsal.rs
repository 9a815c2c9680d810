//! Asks the running old site and the new server the same questions, and compares their answers.
//!
//! | question | the old site | the new server |
//! |---|---|---|
//! | what a port offers (`ports`) | a connection | a connection to the listener's twin |
//! | who can log in, and by which names (`logins`) | `doveadm auth lookup` | `account show` |
//! | what a port accepts, who may send as whom (`envelopes`, `forgery`), who may relay (`networks`) | its `smtpd` | `whatif` on the twin |
//! | whether mail is signed and filtered (`messages`) | a held message | `whatif` on the twin |
//! | where an address leads (`crate::routing`) | its SMTP server, and `sendmail -bv` or `exim -bt` | `whatif` |
//!
//! The logs add logins, senders and recipients to those from the tables, and `history` sums up what becomes of them.
//!
//! The old answers are kept, so the switch can ask the new server again when the old site has closed.

mod dialogue;
mod envelopes;
mod forgery;
mod history;
mod logged_logins;
mod logins;
mod messages;
mod networks;
mod ports;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use serde_json::json;

use self::{
    envelopes::Envelopes, logged_logins::LoggedLogins, logins::Logins, messages::Messages,
    networks::Networks, ports::Ports,
};
pub(crate) use self::{history::OldAnswer, ports::answers};
use crate::{
    history::History,
    mta::{Envelope, STRANGER, TrialServer},
    plan::Plan,
    routing::{LoggedRecipients, OldRouting},
    server::{Failure, Server},
    settings::{Place, Twin},
    side_effects::plan_side_effects,
    site::{Site, Survey},
    step::Step,
    target::Target,
    whatif::Decisions,
};

/// The most tests of one kind that are repeated during the switch, while the ports are closed.
const MAX_REPEATED: usize = 100;
pub(crate) const THREADS: usize = 4;

/// What the old site has answered.
pub(crate) struct OldAnswers {
    ports: Ports,
    logins: Logins,
    logged_logins: LoggedLogins,
    envelopes: Envelopes,
    messages: Messages,
    networks: Networks,
    routing: OldRouting,
    recipients: LoggedRecipients,
    history: Arc<History>,
}

/// An SMTP port of the old site.
pub(crate) struct OldPort<'p> {
    port: u16,
    pub(crate) is_for_users: bool,
    pub(crate) server: Box<dyn TrialServer + 'p>,
}

pub(crate) struct NewServer<'s> {
    pub(crate) server: &'s Server,
    twins: &'s [Twin],
    place: Place,
}

impl OldAnswers {
    /// Asks the old site all questions. A question that cannot be asked becomes an item of the plan.
    pub(crate) fn ask(site: &Site, survey: &mut Survey) -> anyhow::Result<Self> {
        let mut smtp = Vec::new();
        for (port, server) in site.mta.trial_servers()? {
            let is_for_users = survey
                .plan
                .listeners
                .iter()
                .any(|(_, listener)| listener.port() == port && listener.protocol == "submission");
            smtp.push(OldPort {
                port,
                is_for_users,
                server,
            });
        }

        let mut routing = OldRouting::ask(site, survey, &smtp)?;
        let recipients = routing.set_aside(&survey.logged_addresses, &survey.plan);
        let logged_logins = LoggedLogins::ask(site, survey)?;
        let logged_senders = survey.history.senders_by_account(&logged_logins.accounts);
        let answers = Self {
            ports: Ports::ask(site, &mut survey.plan),
            logins: Logins::of(survey),
            envelopes: Envelopes::ask(&smtp, survey, &routing.of_strangers, &logged_senders),
            messages: Messages::ask(&smtp, survey),
            networks: Networks::ask(&smtp, survey),
            routing,
            logged_logins,
            recipients,
            history: Arc::clone(&survey.history),
        };
        if !smtp.is_empty() {
            site.mta.delete_trials()?;
        }

        answers.correct(&mut survey.plan);
        plan_side_effects(&mut survey.plan, &site.dovecot);
        Ok(answers)
    }

    /// Corrects the plan with the behaviour that the old site has shown in tests, although its settings do not show it.
    pub(crate) fn correct(&self, plan: &mut Plan) {
        self.routing.correct(plan);
        self.envelopes.correct(plan);
        self.networks.correct(plan);
    }

    /// The address of the account for each name that could log in to the old site. The names are in lower case.
    pub(crate) const fn working_logins(&self) -> &BTreeMap<String, String> {
        &self.logged_logins.accounts
    }

    /// The addresses for which the old site took mail, each with those who got it.
    pub(crate) fn working_recipients(&self) -> BTreeMap<&str, Vec<&str>> {
        self.recipients.working(&self.routing)
    }

    /// Runs the same tests against the new server. Each difference from the old site becomes an item of the plan, and each agreement is
    /// recorded as observed.
    pub(crate) fn compare(&self, target: &Target<'_>, place: Place, plan: &mut Plan) -> anyhow::Result<()> {
        target.with_twins(place, |twins| {
            let new = NewServer {
                server: &target.server,
                twins,
                place,
            };
            self.ports.compare(&new, plan);
            self.logins.compare(&new, plan)?;
            self.envelopes.compare(&new, plan)?;
            self.messages.compare(&new, plan)?;
            self.networks.compare(&new, plan)?;
            self.routing.compare(&new, plan)?;

            // Compare the entries from the logs only while the old site still runs. There can be thousands, which must not keep the
            // ports closed.
            if place == Place::Beside {
                self.logged_logins.compare(&new, plan)?;
                self.recipients.compare(&self.routing, new.server, plan)?;
                history::compare(self, &new, plan)?;
            }
            Ok(())
        })?;

        observe_items(plan);
        Ok(())
    }
}

impl NewServer<'_> {
    fn twin(&self, port: u16) -> Option<&Twin> {
        self.twins.iter().find(|twin| twin.ports.contains(&port))
    }

    /// The tests to run now: all of them while the old site runs, or an evenly spaced sample while the ports are closed.
    pub(crate) fn due<T>(&self, questions: impl ExactSizeIterator<Item = T>) -> Vec<T> {
        let step = match self.place {
            Place::Beside => 1,
            Place::RealPorts => questions.len().div_ceil(MAX_REPEATED).max(1),
        };
        questions.step_by(step).collect()
    }

    /// The answer of `whatif`. A question that `whatif` rejects counts as refused mail.
    fn what_if(
        &self,
        port: u16,
        account: Option<&str>,
        envelope: &Envelope,
        file: Option<&Path>,
    ) -> Result<Decisions, Failure> {
        let Some(twin) = self.twin(port) else {
            return Ok(Decisions::unanswered("the port has no listener".to_owned()));
        };
        let fields = json!({
            "listener": twin.name,
            "client": envelope.client.unwrap_or(STRANGER),
            "login": account,
            "from": Some(&envelope.from).filter(|from| !from.is_empty()),
            "to": [envelope.to],
            "file": file,
            "no_servers": true,
        });
        match self.server.ask("whatif", fields) {
            Err(Failure::Refused(error)) => Ok(Decisions::unanswered(error)),
            answer => Decisions::read(answer?),
        }
    }
}

/// Marks an item of the plan as observed (seen to work) if it was tested, and both servers have behaved alike in all its tests.
fn observe_items(plan: &mut Plan) {
    let mut questions = Vec::new();
    for (item, step) in &plan.steps {
        let question = match step {
            Step::Account { address, .. } => format!("login:{address}"),
            Step::Alias { address, .. } => format!("routing:{address}"),
            Step::CatchAll { domain, .. } | Step::AliasDomain { domain, .. } => {
                format!("routing:no-such-address@{domain}")
            }
            Step::Identity { address, identity } => format!("sender:{address}/{identity}"),
            Step::SendingBan { address } => format!("sender:{address}/{address}"),
            _ => continue,
        };
        questions.push((plan.name(*item), question));
    }

    for (item, listener) in &plan.listeners {
        questions.push((plan.name(*item), format!("offers:{}", listener.port())));
        if matches!(listener.protocol, "smtp" | "submission") {
            questions.push((plan.name(*item), format!("accepts:{}", listener.port())));
        }
    }

    for item in &plan.items {
        let question = match item.name.split_once(':') {
            Some(("mailbox" | "relay_recipient" | "virtual", address)) if address.find('@') > Some(0) => {
                format!("routing:{address}")
            }
            Some(("domain" | "relay", domain)) => format!("routing:no-such-address@{domain}"),
            Some(("transport", domain)) => format!("routing:somebody@{domain}"),
            Some(("sender_login", address))
                if plan.observed.contains(&format!("sender:{address}/{address}")) =>
            {
                format!("sender:{address}/{address}")
            }
            _ => continue,
        };
        questions.push((item.name.clone(), question));
    }

    let mut agreed = BTreeMap::new();
    for (item, question) in questions {
        *agreed.entry(item).or_insert(true) &= plan.observed.contains(&question);
    }
    plan.observed.extend(
        agreed
            .into_iter()
            .filter(|(_, is_agreed)| *is_agreed)
            .map(|(item, _)| item),
    );
}
