//! The rollback (`adopt --back`): moves the ports from the server to the old site again, with what users have done since the switch.
//!
//! | step | after a kill here | after a failure here |
//! |---|---|---|
//! | start Dovecot without ports, and look for what cannot go back | the server works | the server works |
//! | close the new ports, give `sendmail` back, hold the queue | the next run starts over | the server opens again |
//! | add folders, messages and flags to Dovecot, and then delete what users have deleted | the same | the same |
//! | **record that the old site has the mail** | from here on, no run changes mail on Dovecot | |
//! | start the old programs, hand over the queue, stop the server | each of these can be repeated | the same |
//!
//! No mail of an account is changed on the server. Its mail is read over the administration socket, so no password is made. Dovecot's
//! own `doveadm sync` is not used: over IMAP it brings deleted messages back under new UIDs, and duplicates renamed folders.

mod account;
mod folders;
mod mail;
mod messages;
mod owners;
mod queue;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::json;

pub(crate) use self::owners::{AccountIds, account_ids};
use self::{account::Guids, mail::Accounts, owners::Owners, queue::MessageIds};
use crate::{
    Adoption, Machine, Outcome, SiteOptions,
    journal::{self, Journal},
    mail::mirrors,
    plan::{Plan, Verdict},
    processes::wait_until,
    program::in_parallel,
    rehearsal::answers,
    server::Server,
    settings::reload,
    site::Site,
    switch::{has_obstacles, refusal},
    system,
    target::Target,
};

/// How long deliveries that are under way may take before their messages are put on hold.
const DELIVERY_TIME: Duration = Duration::from_secs(10);
/// How long the sessions of the new server may take to end, and the old programs to answer.
const PORT_TIME: Duration = Duration::from_secs(60);

const CONTAINERS: &str = "--back cannot go back to containers: when they start, they open their ports at once and send their old \
    queue again. Stop Angarium, start them, and give them the new mail with mailbox export and doveadm import";
const STAYS: &str = "changes of accounts, passwords, aliases, scripts, automatic replies and rights do not go back, nor do calendars, \
    contacts and each reader's own read marks in shared folders. They stay in Angarium's data directory";
/// The warning that old passwords come back. It can name nobody, because the server does not record when a password was changed.
const OLD_PASSWORDS: &str = "whoever has changed their password since the switch has the old one again, even if it was stolen; \
    set such passwords on the old site";

/// How far the rollback to the old site (`adopt --back`) has come. It is a part of the journal.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    phase: Phase,
    /// The GUIDs of Dovecot's folders, by account. They are recorded before a folder is renamed.
    guids: BTreeMap<String, Guids>,
    /// The listeners that were closed, and the messages that were put on hold. Both are recorded before the change is made.
    closed_listeners: BTreeSet<String>,
    held: MessageIds,
    /// The addresses that the old site would not deliver to their present owner (see [`Owners::changed_addresses`]). Their queued mail
    /// stays on the new server.
    changed_addresses: BTreeSet<String>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Phase {
    #[default]
    NotBegun,
    /// Mail is being copied back, so Dovecot may have some of the new mail. Users still belong to the new server.
    Copying,
    /// Dovecot has the mail, and users may be working there.
    Reopening,
    Done,
}

/// Refuses to adopt again once the rollback has begun. A further copy would mistake the mail that has gone back for newly arrived mail,
/// and duplicate it.
pub(crate) fn refuse_adoption(journal: &Journal) -> anyhow::Result<()> {
    match journal.way_back.phase {
        Phase::NotBegun => Ok(()),
        Phase::Copying | Phase::Reopening => bail!("the way back has begun; --back completes it"),
        Phase::Done => bail!(
            "this site has gone back, and Angarium's copy is out of date; to adopt it again, stop Angarium, move its data directory away, and run this command again"
        ),
    }
}

pub(crate) fn run(
    adoption: &Adoption,
    options: &SiteOptions,
    machine: &dyn Machine,
) -> anyhow::Result<Outcome> {
    ensure!(options.containers.is_none(), CONTAINERS);
    ensure!(
        adoption.remote.is_none(),
        "--back cannot go back to a server that was adopted with --imap"
    );
    let _lock = journal::lock(&adoption.data)?;
    let mut target = Target::real(adoption, machine)?;
    ensure!(
        !target.journal.listeners.is_empty(),
        "no site was switched to this server, so there is no way back"
    );

    let site = Site::find(adoption, options)?;
    let mut outcome = refusal(Plan::default(), Vec::new());
    if target.journal.way_back.phase == Phase::Done {
        outcome.summary.push("this site has already gone back".to_owned());
        outcome.is_done = true;
        return Ok(outcome);
    }
    if !target.server.is_running() {
        machine.start_server()?;
    }
    ensure!(
        mirrors(&target.server, &site.dovecot.source())?
            .iter()
            .any(|mirror| mirror.finished),
        "this server was not switched from {}, so there is no way back; --copy opens the old site after an interrupted switch",
        site.dovecot.source()
    );

    if target.journal.way_back.phase != Phase::Reopening {
        ensure!(
            !site.mta.is_running(),
            "{} is running, so users may be working on the old site, whose flags would be overwritten; stop it and Dovecot first",
            site.mta.name()
        );
        let copied = copy_back(&site, adoption, &mut target, machine, &mut outcome);
        // Stop the temporary Dovecot. It has no ports, and must not be taken for the one that serves users.
        let stopped = site.dovecot.stop();
        let copied = copied.and(stopped);

        if copied.is_err() || has_obstacles(&mut outcome.plan, adoption) {
            let cause = copied.as_ref().err().map(|error| format!(" ({error:#})"));
            give_up(&site, &mut target, machine).with_context(|| {
                let cause = cause.unwrap_or_default();
                format!("the way back was given up{cause}, and Angarium could not be opened again; run this command again")
            })?;
            return copied
                .map(|()| outcome)
                .context("the way back was given up, and Angarium serves as before");
        }
        target.journal.way_back.phase = Phase::Reopening;
        target.journal.save()?;
    }

    reopen_old_site(&site, adoption, &mut target, machine, &mut outcome)?;
    Ok(outcome)
}

/// Copies the mail back to Dovecot. Returns early if the plan has an obstacle.
fn copy_back(
    site: &Site,
    adoption: &Adoption,
    target: &mut Target<'_>,
    machine: &dyn Machine,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let plan = &mut outcome.plan;
    machine.say("starting Dovecot without its ports, and looking at its folders");
    site.dovecot.start_without_ports()?;

    let server = Server::at(&adoption.data);
    let users = site.users(adoption, &mut Plan::default())?;
    let owners = Owners::find(
        &server,
        &site.dovecot.source(),
        &users,
        &target.journal.account_ids,
        plan,
    )?;
    target
        .journal
        .way_back
        .changed_addresses
        .clone_from(&owners.changed_addresses);

    let mut accounts = Accounts::find(&server, &site.dovecot, &owners, adoption.parallel, plan)?;
    plan.changed("passwords", OLD_PASSWORDS);
    accounts.find_origins(&mut target.journal.way_back.guids, plan);
    queue::movable(&server, &target.journal.way_back, plan)?;
    if let Some(socket) = target.config_file()?.sendmail_socket() {
        queue::check_spool(socket, plan)?;
    }
    if has_obstacles(plan, adoption) {
        return Ok(());
    }

    machine.say("closing the ports of Angarium");
    close_ports(target)?;
    system::give_sendmail_back(site.mta.is_of_system())?;
    wait_until(DELIVERY_TIME, || queue::is_idle(&server));
    hold_queue(target, plan)?;

    machine.say("bringing the new mail to Dovecot");
    let brought = accounts.bring(&target.journal.way_back.guids, plan)?;
    if !has_obstacles(plan, adoption) {
        outcome.summary.push(accounts.clean_up(&brought, plan));
    }
    Ok(())
}

/// Closes all listeners, also those that were added after the switch, and ends their sessions.
fn close_ports(target: &mut Target<'_>) -> anyhow::Result<()> {
    let mut file = target.config_file()?;
    let progress = &mut target.journal.way_back;
    progress.phase = Phase::Copying;
    progress.closed_listeners.extend(file.close_listeners());
    target.journal.save()?;
    file.save(&target.server)?;
    // A run that was killed may have written the file and not told the server.
    reload(&target.server)?;

    let addresses = file.addresses(&target.journal.listeners);
    let closed = &target.journal.way_back.closed_listeners;
    ensure!(
        wait_until(PORT_TIME, || !addresses.iter().any(answers)),
        "the ports are still open; does the server use this configuration file?"
    );
    ensure!(
        wait_until(PORT_TIME, || end_sessions(&target.server, closed)
            .is_ok_and(|count| count == 0)),
        "some sessions do not end; see angarium who"
    );
    Ok(())
}

/// Ends the sessions of these listeners, and returns how many they still had.
fn end_sessions(server: &Server, listeners: &BTreeSet<String>) -> anyhow::Result<usize> {
    #[derive(Deserialize)]
    struct Session {
        #[serde(rename = "session")]
        id: String,
        listener: String,
    }

    let mut sessions: Vec<Session> = serde_json::from_value(server.ask("who", json!({}))?)?;
    sessions.retain(|session| listeners.contains(&session.listener));
    // Ignore a failure: `kick` is refused for a session that has ended by itself.
    in_parallel(&sessions, 16, |session| {
        drop(server.ask("kick", json!({"session": session.id})));
    });
    Ok(sessions.len())
}

fn hold_queue(target: &mut Target<'_>, plan: &mut Plan) -> anyhow::Result<()> {
    let mut staying = Plan::default();
    let movable = queue::movable(&target.server, &target.journal.way_back, &mut staying)?;
    plan.add_obstacles_of(staying);

    target.journal.way_back.held.extend(movable);
    target.journal.save()?;
    queue::change(&target.server, "queue hold", &target.journal.way_back.held)
}

/// Abandons the rollback: reopens the new server's listeners and releases its queue, if this run or an earlier one has closed them.
fn give_up(site: &Site, target: &mut Target<'_>, machine: &dyn Machine) -> anyhow::Result<()> {
    if target.journal.way_back.phase == Phase::NotBegun {
        return Ok(());
    }
    machine.say("opening Angarium again");

    let mut file = target.config_file()?;
    file.reopen_listeners(&target.journal.way_back.closed_listeners);
    file.save(&target.server)?;
    reload(&target.server)?;
    queue::change(&target.server, "queue release", &target.journal.way_back.held)?;

    // Programs of the machine may have left mail with the old MTA meanwhile.
    let mut plan = Plan::default();
    system::take_sendmail(
        &mut plan,
        site.mta.is_of_system() && file.has(&["server", "sendmail"]),
    );
    site.mta.hand_over_queue(&target.server, &mut plan)?;
    for item in plan
        .items
        .iter()
        .filter(|item| item.verdict == Verdict::NotPossible)
    {
        machine.say(&format!("{}: {}", item.name, item.detail));
    }

    target.journal.way_back.closed_listeners.clear();
    target.journal.way_back.held.clear();
    target.journal.save()
}

fn reopen_old_site(
    site: &Site,
    adoption: &Adoption,
    target: &mut Target<'_>,
    machine: &dyn Machine,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    const ADVICE: &str =
        "Dovecot has the mail, but the old site is not open; mend the cause and run this command again";
    let plan = &mut outcome.plan;
    let mta = site.mta.name();
    machine.say(&format!("starting Dovecot and {mta}"));
    system::enable(plan, "dovecot", site.dovecot.is_of_system());
    system::enable(plan, site.mta.service(), site.mta.is_of_system());
    site.dovecot.start().context(ADVICE)?;
    site.mta.reopen().context(ADVICE)?;

    let addresses = target.config_file()?.addresses(&target.journal.listeners);
    wait_until(PORT_TIME, || addresses.iter().all(answers));
    let (open, silent): (Vec<_>, Vec<_>) = addresses.into_iter().partition(answers);
    for address in silent {
        plan.impossible(
            format!("port:{}", address.port()),
            format!("nothing answers on {address}, so its clients get no service; see the logs of Dovecot and {mta}"),
        );
    }
    let ports = BTreeSet::from_iter(open.iter().map(|address| address.port()));
    let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(", ");
    outcome
        .summary
        .push(format!("the old site answers on the ports {ports}"));

    hold_queue(target, plan)?;
    let count = queue::hand_over(&target.server, &*site.mta, &target.journal.way_back.held, plan)?;
    outcome
        .summary
        .push(format!("gave {count} messages of the queue to {mta}"));
    plan.changed("settings", STAYS);
    if has_obstacles(plan, adoption) {
        return Ok(());
    }

    // Stop the new server too. If it kept running, it would fetch the mail of connected accounts into mailboxes that nobody reads.
    if machine.is_service() {
        system::disable(plan, "angarium", true);
    } else {
        plan.changed(
            "service:angarium",
            "it still runs, with only the listener preview on loopback; stop it",
        );
    }
    outcome.is_done = !has_obstacles(plan, adoption);
    if outcome.is_done {
        target.journal.way_back.phase = Phase::Done;
        target.journal.save()?;
    }
    Ok(())
}
