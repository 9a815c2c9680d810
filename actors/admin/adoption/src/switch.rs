//! Moves the ports from Postfix and Dovecot to the server.
//!
//! | step | after a kill or a failure here |
//! |---|---|
//! | copy, until little is left | the old site runs |
//! | pause Postfix's deliveries, close all ports, copy what has changed, compare | the next run opens the old site again and starts over |
//! | **finish the mirrors** | from here on, the next run only completes the switch |
//! | open the ports, take over the queue, stop Dovecot | each of these can be repeated |

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow, ensure};
use serde_json::json;

use crate::{
    Adoption, Machine, Outcome,
    dovecot::{Sessions, Statuses, differences},
    mail::{MailCopy, PUBLIC},
    plan::{Plan, Verdict},
    processes::wait_until,
    server::Server,
    settings::reload,
    site::{Site, Survey},
    system,
    target::Target,
};

/// The ports are closed when a round of catching up has taken less than this, or after so many rounds.
const SHORT_ROUND: Duration = Duration::from_secs(3);
const MAX_ROUNDS: usize = 5;
/// How long the server may take to answer on a port.
const OPENING_TIME: Duration = Duration::from_secs(10);

/// A switch before its point of no return.
struct Switch<'s> {
    site: &'s Site,
    adoption: &'s Adoption,
    survey: Survey,
    copy: MailCopy<'s>,
    /// The folders as they were before their last copy began.
    statuses: Statuses,
}

pub(crate) fn run(
    site: &Site,
    adoption: &Adoption,
    target: &mut Target<'_>,
    machine: &dyn Machine,
) -> anyhow::Result<Outcome> {
    reopen(site, target, machine)?;
    let mut survey = site.survey(adoption)?;
    site.prepare(target, &mut survey)?;
    if has_obstacles(&mut survey.plan, adoption) {
        return Ok(refusal(survey.plan, Vec::new()));
    }
    target.config_file()?.check_opening(&target.journal)?;

    let server = Server::at(&adoption.data);
    let mut copy = MailCopy::new(&server, machine, adoption.parallel);
    let statuses = site.copy_all(adoption, &survey, target, &mut copy, machine)?;
    let mut switch = Switch {
        site,
        adoption,
        survey,
        copy,
        statuses,
    };
    if switch.has_mail_obstacles() {
        return Ok(switch.refusal());
    }
    for _ in 0..MAX_ROUNDS {
        let start = Instant::now();
        switch.catch_up()?;
        if start.elapsed() < SHORT_ROUND {
            break;
        }
    }

    target.journal.is_closing = true;
    target.journal.save()?;
    let closed_at = match switch.close_and_compare(target, machine) {
        Ok(Some(closed_at)) => closed_at,
        other => {
            reopen(site, target, machine)
                .context("the switch was given up, and the old site could not be opened again")?;
            return other.map(|_| switch.refusal()).context("the switch was given up");
        }
    };

    site.report(&mut switch.survey, &switch.copy);
    let mut outcome = Outcome {
        plan: switch.survey.plan,
        is_done: true,
        summary: vec![switch.copy.summary()],
    };
    open_ports(site, target)?;
    outcome.summary.push(format!(
        "the ports were closed for {:.1} s",
        closed_at.elapsed().as_secs_f64()
    ));

    let has_marks =
        |report: &migration::mirror::MirrorReport| report.shared_folders + report.public_folders > 0;
    let readers = switch
        .copy
        .reports
        .iter()
        .filter(|(address, report)| *address != PUBLIC && has_marks(report));
    let readers = Vec::from_iter(readers.map(|(address, _)| address.clone()));
    finish(site, adoption, target, machine, Some(readers), outcome)
}

impl Switch<'_> {
    /// Copies the accounts that have changed since their last copy began.
    fn catch_up(&mut self) -> anyhow::Result<()> {
        let now = Sessions::new(&self.site.dovecot, &self.survey.users).statuses(self.adoption.parallel)?;
        self.copy_changed(now)
    }

    fn copy_changed(&mut self, now: Statuses) -> anyhow::Result<()> {
        let sessions = Sessions::new(&self.site.dovecot, &self.survey.users);
        let mut accounts = sessions.addresses();
        accounts.retain(|address| {
            now.get(address) != self.statuses.get(address)
                || !self.copy.reports.contains_key(address)
                || self.copy.failures.contains_key(address)
        });

        self.statuses = now;
        sessions.copy(&mut self.copy, &accounts)
    }

    /// Returns when the ports were closed, or `None` if something has turned out not to be possible.
    fn close_and_compare(
        &mut self,
        target: &mut Target<'_>,
        machine: &dyn Machine,
    ) -> anyhow::Result<Option<Instant>> {
        machine.say("waiting for the deliveries of Postfix to end");
        self.site.postfix.pause()?;
        self.catch_up()?;

        machine.say("closing the old ports");
        let closed_at = Instant::now();
        close(self.site)?;

        // Users may have changed passwords and scripts until now.
        let sessions = Sessions::new(&self.site.dovecot, &self.survey.users);
        let (latest, statuses) = thread::scope(|scope| {
            let statuses = scope.spawn(|| sessions.statuses(self.adoption.parallel));
            (self.site.survey(self.adoption), statuses.join())
        });
        let mut latest = latest?;
        let statuses = statuses.map_err(|_| anyhow!("internal error: counting the messages crashed"))??;
        ensure!(
            Sessions::new(&self.site.dovecot, &latest.users).addresses() == sessions.addresses(),
            "a user was added or removed meanwhile; run this command again"
        );
        target.journal.make_steps(&target.server, &mut latest.plan)?;
        self.survey.plan.add_obstacles_of(latest.plan);

        self.copy_changed(statuses)?;
        if has_obstacles(&mut self.survey.plan, self.adoption) || self.has_mail_obstacles() {
            return Ok(None);
        }
        let different = differences(&self.statuses, &self.copy.reports);
        ensure!(
            different.is_empty(),
            "{} folders differ from their copies, such as {}",
            different.len(),
            different.first().map_or("", String::as_str)
        );
        Ok(Some(closed_at))
    }

    fn has_mail_obstacles(&self) -> bool {
        let mut plan = Plan::default();
        self.copy.report_in(&mut plan);
        has_obstacles(&mut plan, self.adoption)
    }

    fn refusal(mut self) -> Outcome {
        self.site.report(&mut self.survey, &self.copy);
        refusal(self.survey.plan, vec![self.copy.summary()])
    }
}

pub(crate) fn has_obstacles(plan: &mut Plan, adoption: &Adoption) -> bool {
    plan.waive(&adoption.waived);
    plan.count(Verdict::NotPossible) > 0
}

pub(crate) const fn refusal(plan: Plan, summary: Vec<String>) -> Outcome {
    Outcome {
        plan,
        is_done: false,
        summary,
    }
}

fn close(site: &Site) -> anyhow::Result<()> {
    site.postfix.stop()?;
    if site.dovecot.is_running() {
        site.dovecot.close()?;
    }
    Ok(())
}

/// Lets the old site work again, if a switch has disturbed it and has not reached its point of no return.
pub(crate) fn reopen(site: &Site, target: &mut Target<'_>, machine: &dyn Machine) -> anyhow::Result<()> {
    if !target.journal.is_closing {
        return Ok(());
    }
    machine.say("opening the old site again");
    site.dovecot.reopen()?;
    site.postfix.reopen()?;
    target.journal.is_closing = false;
    target.journal.save()
}

/// Continues a switch that has passed its point of no return. The machine may have started the old programs again since.
pub(crate) fn complete(
    site: &Site,
    adoption: &Adoption,
    target: &mut Target<'_>,
    machine: &dyn Machine,
) -> anyhow::Result<Outcome> {
    site.postfix.pause()?;
    close(site)?;
    open_ports(site, target)?;
    finish(
        site,
        adoption,
        target,
        machine,
        None,
        Outcome {
            plan: Plan::default(),
            is_done: true,
            summary: Vec::new(),
        },
    )
}

fn open_ports(site: &Site, target: &Target<'_>) -> anyhow::Result<()> {
    const ADVICE: &str = "the old ports are closed and the new ones not open; mend the cause and run this command again, or take the way back";
    target
        .server
        .ask("mirror finish", json!({"source": site.dovecot.source()}))
        .context(ADVICE)?;

    let mut file = target.config_file()?;
    file.open_listeners(&target.journal);
    file.save(&target.server).context(ADVICE)?;

    let answers = |address: &SocketAddr| {
        TcpStream::connect_timeout(&reachable(*address), Duration::from_secs(1)).is_ok()
    };
    let addresses = file.addresses(&target.journal.listeners);
    // A run that was killed may have written the file and not told the server.
    if !addresses.iter().all(answers) {
        reload(&target.server).context(ADVICE)?;
    }
    for address in &addresses {
        ensure!(
            wait_until(OPENING_TIME, || answers(address)),
            "the server does not answer on {address}; does it use this configuration file? Now {ADVICE}"
        );
    }
    Ok(())
}

fn reachable(address: SocketAddr) -> SocketAddr {
    match address {
        _ if !address.ip().is_unspecified() => address,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, address.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, address.port()).into(),
    }
}

/// What needs no closed ports. `readers` are the accounts that get a last look; all, if that is not known.
fn finish(
    site: &Site,
    adoption: &Adoption,
    target: &Target<'_>,
    machine: &dyn Machine,
    readers: Option<Vec<String>>,
    mut outcome: Outcome,
) -> anyhow::Result<Outcome> {
    let plan = &mut outcome.plan;
    let is_of_system = site.postfix.is_of_system();
    system::disable(plan, "postfix", is_of_system);
    system::take_sendmail(
        plan,
        is_of_system && target.config_file()?.has(&["server", "sendmail"]),
    );
    let taken = site.postfix.hand_over_queue(&target.server, plan)?;
    outcome
        .summary
        .push(format!("took over {taken} messages from the queue of Postfix"));

    if site.dovecot.is_running() {
        let users = site.users(adoption, &mut Plan::default())?;
        let sessions = Sessions::new(&site.dovecot, &users);
        let mut copy = MailCopy::new(&target.server, machine, adoption.parallel);
        sessions.copy_late(&mut copy, &readers.unwrap_or_else(|| sessions.addresses()))?;
        copy.report_in(plan);
    }
    outcome
        .summary
        .push(target.server.train_filters(&site.dovecot.source())?);
    outcome.is_done = !has_obstacles(plan, adoption);

    // It is needed to mend what has failed.
    if outcome.is_done {
        system::disable(plan, "dovecot", site.dovecot.is_of_system());
        site.dovecot.stop()?;
    }
    outcome.summary.push("Angarium has the ports".to_owned());
    Ok(outcome)
}
