//! Moves the ports from Postfix and Dovecot to the server.
//!
//! | step | after a kill or a failure here |
//! |---|---|
//! | copy, run the `checks`, and copy until little is left | the old site runs |
//! | pause Postfix's deliveries, close all ports, copy what has changed, compare | the next run opens the old site again and starts over |
//! | save the queue of a container, and stop the containers | the same |
//! | ask the questions again on the real ports, which serve nobody else yet | the same |
//! | **finish the mirrors** | from here on, the next run only completes the switch |
//! | open the ports, take over the queue, stop Dovecot | each of these can be repeated |

mod checks;

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow, ensure};
use serde_json::json;

pub(crate) use self::checks::foresee;
use crate::{
    Adoption, Containers, Machine, Outcome, SiteOptions,
    dovecot::{Sessions, Statuses, differences},
    history::begin_watch,
    mail::{MailCopy, PUBLIC},
    plan::{Plan, Verdict},
    postfix::import_saved,
    processes::wait_until,
    rehearsal::{OldAnswers, answers},
    server::Server,
    settings::{Place, reload},
    site::{Site, Survey},
    system,
    target::Target,
};

/// The name prefix of the plan's items that would make the switch fail. They cannot be waived.
pub(crate) const BLOCKER: &str = "switch:";

/// The ports are closed when a round of catching up has taken less than this, or after the maximum number of rounds.
const SHORT_ROUND: Duration = Duration::from_secs(3);
const MAX_ROUNDS: usize = 5;
/// How long the server may take to answer on a port.
const OPENING_TIME: Duration = Duration::from_secs(10);

/// How long containers may take to start Postfix and Dovecot.
const STARTING_TIME: Duration = Duration::from_secs(180);

/// A switch before its point of no return.
struct Switch<'s> {
    site: &'s Site,
    adoption: &'s Adoption,
    survey: Survey,
    answers: &'s OldAnswers,
    copy: MailCopy<'s>,
    /// The counters that Dovecot's folders had before their last copy began.
    statuses: Statuses,
}

pub(crate) fn run(
    site: &Site,
    adoption: &Adoption,
    mut survey: Survey,
    answers: &OldAnswers,
    target: &mut Target<'_>,
    machine: &dyn Machine,
) -> anyhow::Result<Outcome> {
    if has_obstacles(&mut survey.plan, adoption) {
        return Ok(refusal(survey.plan, Vec::new()));
    }

    let server = Server::at(&adoption.data);
    let mut copy = MailCopy::new(&server, machine, adoption.parallel);
    let statuses = site.copy_all(adoption, &survey, target, &mut copy, machine)?;
    foresee(site, adoption, &mut survey, answers, target, &copy, &statuses)?;
    let mut switch = Switch {
        site,
        adoption,
        survey,
        answers,
        copy,
        statuses,
    };
    if switch.has_mail_obstacles() || has_obstacles(&mut switch.survey.plan, adoption) {
        return Ok(switch.refusal());
    }
    target.journal.account_ids = crate::back::account_ids(&server, &switch.survey.users)?;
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
            let cause = other
                .as_ref()
                .err()
                .map(|error| format!(" ({error:#})"))
                .unwrap_or_default();
            reopen(adoption, &site.options, target, machine).with_context(|| {
                format!("the switch was given up{cause}, and the old site could not be opened again")
            })?;
            return other.map(|_| switch.refusal()).context("the switch was given up");
        }
    };

    // Begin the watch before the point of no return, because a run that only completes the switch has no answers of the old site.
    let watch = begin_watch(&target.server, &switch.survey, answers);
    let readers = switch.readers();
    site.report(&mut switch.survey, &switch.copy);
    let mut outcome = Outcome {
        plan: switch.survey.plan,
        is_done: true,
        summary: vec![switch.copy.summary()],
    };
    open_ports(&site.dovecot.source(), target)?;
    outcome.summary.push(format!(
        "the ports were closed for {:.1} s",
        closed_at.elapsed().as_secs_f64()
    ));
    outcome.summary.push(watch);

    if site.options.containers.is_some() {
        return finish_containers(adoption, &site.dovecot.source(), target, outcome);
    }
    let changed_late = (!site.mta.delivers_while_stopped()).then_some(readers);
    finish(site, adoption, target, machine, changed_late, outcome)
}

impl Switch<'_> {
    /// The accounts that have read marks in the folders of others.
    fn readers(&self) -> Vec<String> {
        let readers = self.copy.reports.iter().filter(|(address, report)| {
            *address != PUBLIC && report.shared_folders + report.public_folders > 0
        });
        readers.map(|(address, _)| address.clone()).collect()
    }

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

    /// Closes the old ports, copies what has changed, and compares both sites. Returns the time at which the ports were closed, or
    /// `None` if something has turned out not to be possible.
    fn close_and_compare(
        &mut self,
        target: &mut Target<'_>,
        machine: &dyn Machine,
    ) -> anyhow::Result<Option<Instant>> {
        machine.say(&format!(
            "waiting for the deliveries of {} to end",
            self.site.mta.name()
        ));
        self.site.mta.pause()?;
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
        self.answers.correct(&mut latest.plan);
        target.journal.make_steps(&target.server, &mut latest.plan)?;
        // Ignore new findings about Postfix's transports, because the program behind a closed socket cannot be recognised.
        latest
            .plan
            .items
            .retain(|item| !(item.name.starts_with("postfix:") && item.name.ends_with("_transport")));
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

        if let Some(containers) = &self.site.options.containers {
            machine.say("stopping the containers");
            self.stop_containers(containers, target)?;
        }

        machine.say("asking the questions again, on the real ports");
        let mut again = self.survey.plan.with_losses_only();
        self.answers.compare(target, Place::RealPorts, &mut again)?;
        self.survey.plan.add_obstacles_of(again);
        Ok((!has_obstacles(&mut self.survey.plan, self.adoption)).then_some(closed_at))
    }

    /// Stops the containers. They hold the ports of the machine until they stop, and afterwards nothing in them can be asked.
    fn stop_containers(&mut self, containers: &Containers, target: &mut Target<'_>) -> anyhow::Result<()> {
        let readers = self.readers();
        Sessions::new(&self.site.dovecot, &self.survey.users).copy(&mut self.copy, &readers)?;

        let postfix = self
            .site
            .mta
            .as_postfix()
            .context("only Postfix can be adopted from containers")?;
        let queue = postfix.queue_directory()?;
        let saved = queue.messages()?;
        postfix.save_queue(&self.adoption.data)?;
        ensure!(
            self.site.mta.is_running() && self.site.dovecot.is_closed()?,
            "a container was restarted meanwhile; stop its watchdog, and run this command again"
        );

        target.journal.has_stopped_containers = true;
        target.journal.save()?;
        containers.stop()?;
        ensure!(
            !self.site.mta.is_running() && !self.site.dovecot.is_running(),
            "--stop has not stopped Postfix and Dovecot"
        );
        ensure!(
            queue.messages()? == saved,
            "the queue of Postfix has changed while its container stopped; run this command again"
        );
        Ok(())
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
    site.mta.stop()?;
    if site.dovecot.is_running() {
        site.dovecot.close()?;
    }
    Ok(())
}

/// Lets the old site work again, if a switch has disturbed it and has not reached its point of no return.
pub(crate) fn reopen(
    adoption: &Adoption,
    options: &SiteOptions,
    target: &mut Target<'_>,
    machine: &dyn Machine,
) -> anyhow::Result<()> {
    if !target.journal.is_closing {
        return Ok(());
    }
    machine.say("opening the old site again");

    // A run that was killed may have written the file and not told the server. If the server has died, it has no ports either.
    if let Err(error) = target.close_twins().and_then(|()| reload(&target.server)) {
        machine.say(&format!("{error:#}"));
    }

    if target.journal.has_stopped_containers {
        // A failed --start is harmless if --stop has failed too, because the containers are then still running.
        let started = options
            .containers
            .as_ref()
            .context("its containers were stopped; give --exec again")?
            .start();
        let limit = if started.is_ok() {
            STARTING_TIME
        } else {
            Duration::ZERO
        };
        let is_up = wait_until(limit, || {
            thread::sleep(Duration::from_secs(1));
            Site::find(adoption, options).is_ok_and(|site| site.mta.is_running() && site.dovecot.is_running())
        });
        if !is_up {
            started?;
            anyhow::bail!("--start has not started Postfix and Dovecot");
        }
    }

    // If a container was never stopped, its Dovecot and Postfix still have their ports closed, so reopen them.
    let site = Site::find(adoption, options)?;
    site.dovecot.reopen()?;
    site.mta.reopen()?;
    target.journal.has_stopped_containers = false;
    target.journal.is_closing = false;
    target.journal.save()
}

/// Continues a switch that has passed its point of no return. The machine may have started the old programs again since.
pub(crate) fn complete(
    adoption: &Adoption,
    options: &SiteOptions,
    source: &str,
    target: &Target<'_>,
    machine: &dyn Machine,
) -> anyhow::Result<Outcome> {
    let outcome = Outcome {
        plan: Plan::default(),
        is_done: true,
        summary: Vec::new(),
    };
    if let Some(containers) = &options.containers {
        ensure!(
            containers.host("dovecot").is_err(),
            "the containers run again, and may have new mail; fetch that with --imap and --switch, stop them, and run this command again"
        );
        open_ports(source, target)?;
        return finish_containers(adoption, source, target, outcome);
    }

    let site = Site::find(adoption, options)?;
    site.mta.pause()?;
    close(&site)?;
    open_ports(source, target)?;
    finish(&site, adoption, target, machine, None, outcome)
}

fn open_ports(source: &str, target: &Target<'_>) -> anyhow::Result<()> {
    const ADVICE: &str = "the old ports are closed and the new ones not open; mend the cause and run this command again, or take the way back";
    target
        .server
        .ask("mirror finish", json!({"source": source}))
        .context(ADVICE)?;

    let mut file = target.config_file()?;
    file.open_listeners(&target.journal);
    file.save(&target.server).context(ADVICE)?;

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

fn finish_containers(
    adoption: &Adoption,
    source: &str,
    target: &Target<'_>,
    mut outcome: Outcome,
) -> anyhow::Result<Outcome> {
    let taken = import_saved(&target.server, &mut outcome.plan)?;
    outcome.plan.changed(
        "service:containers",
        "they are stopped; remove them, as with docker compose down, or a restart of the machine may give them the ports again. Their queue still has its messages",
    );

    outcome
        .summary
        .push(format!("took over {taken} messages from the queue of Postfix"));
    outcome.summary.push(target.server.train_filters(source)?);
    outcome.summary.push("Angarium has the ports".to_owned());
    outcome.is_done = !has_obstacles(&mut outcome.plan, adoption);
    Ok(outcome)
}

/// The last steps of a switch, which need no closed ports. `readers` are the accounts that are copied one last time; all accounts, if
/// they are not known.
fn finish(
    site: &Site,
    adoption: &Adoption,
    target: &Target<'_>,
    machine: &dyn Machine,
    readers: Option<Vec<String>>,
    mut outcome: Outcome,
) -> anyhow::Result<Outcome> {
    let plan = &mut outcome.plan;
    let is_of_system = site.mta.is_of_system();
    system::disable(plan, site.mta.service(), is_of_system);
    system::take_sendmail(
        plan,
        is_of_system && target.config_file()?.has(&["server", "sendmail"]),
    );
    let taken = site.mta.hand_over_queue(&target.server, plan)?;
    outcome.summary.push(format!(
        "took over {taken} messages from the queue of {}",
        site.mta.name()
    ));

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

    // Disable Dovecot only after a successful switch, because it is needed to mend what has failed.
    if outcome.is_done {
        system::disable(plan, "dovecot", site.dovecot.is_of_system());
        site.dovecot.stop()?;
    }
    outcome.summary.push("Angarium has the ports".to_owned());
    Ok(outcome)
}
