//! The part of `today` about logins and recipients that worked before `angarium adopt --switch`, and are refused now.

use refusals::WatchReport;
use runtime::admin::AdminContext;

use crate::{AttentionKind, DailyReport, counted};

const CHECK: &str = "Adoption";

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) {
    let watch = match WatchReport::of(context).await {
        Ok(Some(watch)) => watch,
        Ok(None) => return,
        Err(error) => {
            report.unchecked.push(AttentionKind::Adoption);
            let how = format!(
                "The logins and recipients of the old server are not watched: {}. If the file is damaged, delete it.",
                error.message
            );
            return report.add_gap(CHECK, &how);
        }
    };

    let result = format!(
        "{} refused, of {} and {} that worked on the old server; watched until {}",
        watch.findings.len(),
        counted(watch.logins, "login", "logins"),
        counted(watch.recipients, "recipient", "recipients"),
        watch.end.rfc3339(),
    );
    for finding in watch.findings {
        let problem = AttentionKind::Adoption.problem(finding.what, &finding.why, &finding.command);
        report.found.add(problem.about(&finding.object).shown_by("today"));
    }
    report.check(CHECK, result, Some(report.at.0), &[AttentionKind::Adoption]);
}
