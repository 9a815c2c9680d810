//! The part of `today` about accounts: directories, imported password hashes, and scripts that fail.

use directory::{Directory, DirectorySnapshot};
use operation_schema::Problem;
use provisioning::Synchronisations;
use runtime::admin::AdminContext;

use super::{AttentionKind, DailyReport, counted};

pub(crate) fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let directory = context.service::<Directory>()?;
    let snapshot = directory.snapshot();
    add_directories(report, context)?;
    add_scripts(report, directory, &snapshot);

    let imported = snapshot.imported_hashes();
    if imported > 0 {
        let accounts = counted(imported, "account still has", "accounts still have");
        report.check(
            "Passwords",
            format!("{accounts} an imported hash"),
            Some(report.at.0),
            &[],
        );
    }
    Ok(())
}

fn add_directories(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let last = context.service::<Synchronisations>()?;
    for name in context.config().directory.keys() {
        let Some(why) = last.of(name).and_then(|it| it.problem) else {
            continue;
        };
        let what = format!("The directory {name} is not fully synchronised");
        let problem = AttentionKind::Directory.problem(
            what,
            &format!("Reason: {why}"),
            &format!("directory sync {name} --dry-run"),
        );
        report.found.add(problem.about(name).shown_by("directory status"));
    }
    Ok(())
}

fn add_scripts(report: &mut DailyReport, directory: &Directory, snapshot: &DirectorySnapshot) {
    for (account, message) in directory.script_failures.recent(report.at.0) {
        let Some(address) = snapshot.address(account).map(|it| it.shown().to_string()) else {
            continue;
        };
        let what = format!("A Sieve script has failed for {address}");
        let problem = AttentionKind::Script.problem(
            what,
            "The message was kept, but not sorted.",
            &format!("trail {message}"),
        );
        report.found.add(problem.about(&address));
    }
}
