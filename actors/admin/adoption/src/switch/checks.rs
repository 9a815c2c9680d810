//! Tries beforehand what the switch otherwise first does with the ports closed. Each `--copy` runs these checks, and so does the switch.

use super::BLOCKER;
use crate::{
    Adoption,
    dovecot::{Sessions, Statuses, differences},
    mail::MailCopy,
    plan::Plan,
    program,
    rehearsal::OldAnswers,
    settings::Place,
    site::{Site, Survey},
    step::Step,
    target::Target,
};

/// Adds an item to the plan for each check that fails. `before` has the counters of Dovecot's folders from when `copy` began.
pub(crate) fn foresee(
    site: &Site,
    adoption: &Adoption,
    survey: &mut Survey,
    answers: &OldAnswers,
    target: &Target<'_>,
    copy: &MailCopy<'_>,
    before: &Statuses,
) -> anyhow::Result<()> {
    let after = Sessions::new(&site.dovecot, &survey.users).statuses(adoption.parallel)?;
    let plan = &mut survey.plan;
    compare_folders(plan, before, after, copy);

    // Compare both servers again: the first comparison ran before the mail was copied, and a mailbox that is over its quota now refuses
    // mail.
    let has_new_mail = copy.reports.values().any(|report| report.copied > 0);
    if has_new_mail && plan.steps.iter().any(|(_, step)| is_limit(step)) {
        let mut again = plan.with_losses_only();
        answers.compare(target, Place::Beside, &mut again)?;
        plan.add_obstacles_of(again);
    }

    let opening = target
        .config_file()
        .and_then(|file| file.check_opening(&target.journal));
    if opening.is_ok() {
        record(plan, "ports", check_low_ports(target));
    }
    record(plan, "listeners", opening);
    record(plan, "dovecot", site.dovecot.check_closing());
    if let Some(containers) = &site.options.containers {
        record(plan, "--stop", program::check_installed(&containers.stop));
        record(plan, "--start", program::check_installed(&containers.start));
    }

    // This failure is only a warning, because the switch needs to see deliveries end only if one is under way.
    if let Err(error) = site.mta.check_pause() {
        plan.changed(
            format!("{BLOCKER}deliveries"),
            format!(
                "the end of a delivery of {} cannot be seen ({error:#}), so the switch gives up unless none is under way",
                site.mta.name()
            ),
        );
    }
    Ok(())
}

const fn is_limit(step: &Step) -> bool {
    matches!(step, Step::Quota { bytes, messages, .. } if bytes.is_some() || messages.is_some())
}

fn record(plan: &mut Plan, name: &str, result: anyhow::Result<()>) {
    if let Err(error) = result {
        plan.impossible(
            format!("{BLOCKER}{name}"),
            format!("the switch would fail: {error:#}"),
        );
    }
}

/// Compares the copied folders with Dovecot's counts. Users work meanwhile, so only the folders that have not changed during the copy
/// are compared.
fn compare_folders(plan: &mut Plan, before: &Statuses, mut after: Statuses, copy: &MailCopy<'_>) {
    for (address, folders) in &mut after {
        let earlier = before.get(address);
        folders.retain(|name, status| earlier.and_then(|earlier| earlier.get(name)) == Some(status));
    }

    let name = format!("{BLOCKER}folders");
    match differences(&after, &copy.reports).as_slice() {
        [] => plan.agreed(&name, "the copies have the numbers that doveadm counts"),
        different @ [first, ..] => {
            let count = different.len();
            plan.impossible(
                name,
                format!("the switch would fail: {count} folders differ from their copies, such as {first}"),
            );
        }
    }
}

/// Checks that the server may open ports below 1024. The usual test listeners have high ports, which any user may open.
fn check_low_ports(target: &Target<'_>) -> anyhow::Result<()> {
    let mut file = target.config_file()?;
    if !file.add_low_twin(&target.journal) {
        return Ok(());
    }
    let opened = file.save(&target.server);
    target.close_twins()?;
    opened.map_err(|error| {
        error.context("the server cannot open a port below 1024; give it the capability CAP_NET_BIND_SERVICE")
    })
}
