//! The part of `today` about providers and block lists that block the addresses of this server.

use config::Config;
use operation_schema::Problem;
use queue::remote::blocks::{Blocker, current_blocks};
use runtime::admin::AdminContext;

use crate::{AttentionKind, DailyReport, counted, routine::RoutineChecks};

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let config = context.config();
    let now = report.at.0;
    let effect = match &config.outbound.fallback {
        Some(route) => {
            format!("Mail of users that would go directly takes the route {route}; other mail waits.")
        }
        None => "The mail waits; outbound.fallback would send it through a smart host.".to_owned(),
    };

    for (site, block) in context
        .read(move |store| current_blocks(&store.snapshot(), now))
        .await?
    {
        let reply = block.why.text;
        let blocker = Blocker::named_in(&reply);
        let what = match blocker {
            Some(blocker) => format!("{} blocks the address of this server, at {site}", blocker.name),
            None => format!("{site} blocks the address of this server"),
        };
        let effect = match block.failures {
            0 => "So far only forwarded or automatic mail was refused, and waits.",
            _ => effect.as_str(),
        };
        let why = format!(
            "{} {effect} Last refusal, at {}: {reply}",
            advice(blocker),
            block.since.rfc3339()
        );
        let problem = AttentionKind::Blocked.problem(what, &why, "queue domains");
        report.found.add(
            problem
                .about(&site)
                .shown_by("today")
                .error_if(config.outbound.fallback.is_none()),
        );
    }

    add_listings(report, &config, context.service()?);
    Ok(())
}

fn add_listings(report: &mut DailyReport, config: &Config, checks: &RoutineChecks) {
    let Some((listings, at)) = checks.results().own_listings.clone() else {
        return;
    };

    for (name, address) in &listings.listed {
        // The zone is not shown, because it may contain the key of a subscription.
        let zone = config.dns_lists.get(name).and_then(|list| list.zone.as_ref());
        let blocker = zone.and_then(|zone| Blocker::named_in(zone.as_str()));
        let what = format!("The address {address} of this server is on the block list {name}");
        let why = format!(
            "Servers that use this list refuse mail from this address. {}",
            advice(blocker)
        );
        let problem = AttentionKind::Blocked.problem(what, &why, "check routine");
        report.found.add(problem.about(&format!("{name}/{address}")));
    }

    if !listings.listed.is_empty() {
        report.check(
            "Block lists",
            counted(listings.listed.len(), "listing", "listings"),
            Some(at),
            &[AttentionKind::Blocked],
        );
    } else if let Some(reason) = listings.unchecked.first() {
        report.check("Block lists", format!("not checked: {reason}"), Some(at), &[]);
        report.add_gap(
            "Block lists",
            &format!("{reason}; look this server up on the web pages of the lists"),
        );
    } else {
        report.check("Block lists", "not listed".to_owned(), Some(at), &[]);
    }
}

fn advice(blocker: Option<&Blocker>) -> String {
    match blocker {
        Some(blocker) => format!("Ask at {} for delisting.", blocker.page),
        None => "Ask the operator of the list for delisting.".to_owned(),
    }
}
