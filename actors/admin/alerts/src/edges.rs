//! The part of `today` about edges.

use edge::{EdgeRow, EdgeState};
use runtime::admin::AdminContext;

use super::{Attention, AttentionKind, DailyReport};

const SMTP_PORT: u16 = 25;

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) {
    let edges = match edge::list(context).await {
        Ok(edges) => edges,
        // The failure of a shard is reported elsewhere, and a cluster has no edges.
        Err(_) if context.cluster.is_some() => return,
        Err(error) => {
            let what = "The edges cannot be read".to_owned();
            let problem = AttentionKind::Edge.problem(what, &format!("Reason: {error}"), "edge list");
            return report.found.add(problem.about("store").error_if(true));
        }
    };
    if edges.is_empty() {
        return;
    }

    let connected = edges
        .iter()
        .filter(|edge| edge.state == EdgeState::Connected)
        .count();
    let has_cover = edges
        .iter()
        .any(|edge| edge.ports.contains(&SMTP_PORT) && edge.error.is_none());
    for edge in &edges {
        if let Some(problem) = problem_of(edge, connected, has_cover) {
            let cause = problem.what.clone();
            report
                .found
                .add(problem.about(&edge.edge.to_string()).caused_by(&cause));
        }
    }

    let result = format!("{connected} of {} connected", edges.len());
    report.check("Edges", result, Some(report.at.0), &[AttentionKind::Edge]);
}

fn problem_of(edge: &EdgeRow, connected: usize, has_cover: bool) -> Option<Attention> {
    let name = edge.edge;
    let reason = edge.error.as_deref().unwrap_or("not known yet");
    let problem = |what, why: &str| AttentionKind::Edge.problem(what, why, "edge list");

    match edge.state {
        EdgeState::Disconnected => {
            let effect = if has_cover {
                "Another edge takes the mail."
            } else if connected > 0 {
                "No other edge is known to take mail on port 25."
            } else {
                "No mail comes in or goes out; senders try again later."
            };
            let what = format!("The edge {name} is not connected");
            Some(
                problem(what, &format!("{effect} Reason: {reason}"))
                    .error_if(!has_cover)
                    .stops_mail_if(connected == 0),
            )
        }
        EdgeState::Connected if edge.error.is_some() => {
            let what = format!("The edge {name} works only in part");
            Some(problem(what, &format!("Reason: {reason}")).error_if(true))
        }
        EdgeState::Expired => {
            let what = format!("The edge {name} has not joined");
            let why = "Its token has expired. Add the edge again, or remove it.";
            let problem = AttentionKind::Edge.problem(what, why, &format!("edge add {name}"));
            Some(problem.shown_by("edge list").error_if(connected == 0))
        }
        EdgeState::Invited if connected == 0 => {
            let what = format!("The edge {name} has not joined yet");
            Some(problem(
                what,
                "Mail to other servers waits. Run `edge join` on the edge.",
            ))
        }
        _ => None,
    }
}
