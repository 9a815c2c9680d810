//! The part of `today` that says who would hear of an alert, and of the death of this server.

use config::Config;
use directory::{Directory, Resolution};
use runtime::admin::AdminContext;
use store::record::spool::Route;

use super::{heartbeat::LastBeat, postmaster, rules::RULES};
use crate::{AttentionKind, CheckRow, DailyReport, counted, routine::RoutineChecks};

pub(crate) fn add_to(report: &mut DailyReport, context: &AdminContext, checks: &RoutineChecks) {
    let config = context.config();
    let audience = describe_audience(context, &config);
    if audience.is_none() && config.server.profile.is_public() && !super::has_metrics(&config) {
        let why = if config.alerts.postmaster {
            "There is no receiver, and no account that gets the mail of the postmaster. Add either."
        } else {
            "Add a section [notify.NAME] to the configuration, or set alerts.postmaster."
        };
        let what = "Nobody would hear of an alert".to_owned();
        let problem = AttentionKind::Notify.problem(what, why, "alert list");
        report.found.add(problem.about("alerts.postmaster"));
    }

    let audience = audience.unwrap_or_else(|| {
        let nobody = if super::has_metrics(&config) {
            "go to nobody, unless your monitoring watches the metrics"
        } else {
            "go to nobody"
        };
        nobody.to_owned()
    });
    report.check("Alerts", audience, Some(report.at.0), &[AttentionKind::Notify]);
    add_heartbeat(report, &config, checks);
}

fn add_heartbeat(report: &mut DailyReport, config: &Config, checks: &RoutineChecks) {
    let last_beat = checks.results().alerts.last_beat.clone();
    let (result, is_problem) = match last_beat {
        _ if config.alerts.heartbeat.is_none() => {
            let remedy =
                "none, so this server cannot warn of its own failure. To send one, set alerts.heartbeat";
            (remedy.to_owned(), false)
        }
        LastBeat::NotTried => ("not sent by this node yet".to_owned(), false),
        LastBeat::Sent => ("is sent".to_owned(), false),
        LastBeat::Withheld(obstacle) => (format!("is withheld: {obstacle}"), true),
        LastBeat::Failed(_) => ("cannot be sent".to_owned(), true),
    };
    report.checks.push(CheckRow {
        name: "Heartbeat",
        result,
        at: Some(report.at),
        is_problem,
    });
}

/// Where alerts go; `None` if they go nowhere.
fn describe_audience(context: &AdminContext, config: &Config) -> Option<String> {
    if config.notify.is_empty() {
        return match postmaster::resolve(context) {
            _ if !config.alerts.postmaster => None,
            Resolution::Unknown => None,
            Resolution::Local(_, routes) => {
                let (first, route) = routes.first()?;
                let directory = context.service::<Directory>().ok()?;
                if matches!(route, Route::Local(account) if directory.is_suspended(*account)) {
                    return Some(format!(
                        "go to the postmaster ({first}), whose account is suspended"
                    ));
                }
                Some(format!("go to the postmaster ({first})"))
            }
            _ => Some("go to the postmaster, whose mailbox cannot be found now".to_owned()),
        };
    }

    let names = Vec::from_iter(config.notify.keys().map(String::as_str)).join(", ");
    let is_heard = |rule: &str| {
        let mut receivers = config.notify.values();
        receivers
            .any(|receiver| receiver.events.is_empty() || receiver.events.iter().any(|event| event == rule))
    };
    let unheard = RULES.iter().filter(|rule| !is_heard(rule.name)).count();
    if unheard > 0 {
        let rules = counted(unheard, "rule", "rules");
        return Some(format!(
            "go to {names}, but those of {rules} to nobody (see their events)"
        ));
    }
    Some(format!("go to {names}"))
}
