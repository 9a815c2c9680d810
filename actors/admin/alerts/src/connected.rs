//! The part of `today` about connected accounts. Their owners are told of failures, so these raise no alert.

use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    key::fetching::{FETCH_PROGRESS, source_name},
    read::{fetching::all_connected_accounts, outbound::saved},
    record::fetching::SourceState,
    view::View,
};

use super::{DailyReport, counted};

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    if let Some(result) = context
        .read(|store| summary(&store.snapshot().skip_unavailable()))
        .await?
    {
        report.check("Connected accounts", result, Some(report.at.0), &[]);
    }
    Ok(())
}

/// A summary of how many connected accounts fail. `None` without connected accounts. Blocks.
fn summary(view: &View) -> Result<Option<String>, Problem> {
    let mut total = 0;
    let mut failing = 0;
    let mut with_stored_key = 0;
    for (tenant, account, sources) in all_connected_accounts(view)? {
        for source in sources.0 {
            let is_failing = match source.state {
                SourceState::Active => {
                    let progress = saved(view, &FETCH_PROGRESS, tenant, &source_name(account, source.id))?;
                    progress.is_none_or(|progress| progress.trouble.is_some())
                }
                SourceState::Paused => false,
                SourceState::WrongPassword(_) => true,
            };
            total += 1;
            failing += usize::from(is_failing);
            with_stored_key += usize::from(!source.password.has_configured_key);
        }
    }
    if total == 0 {
        return Ok(None);
    }

    let mut result = format!("{failing} of {total} failing");
    if failing > 0 {
        result += " (their owners see why)";
    }
    if with_stored_key > 0 && !view.is_encrypted()? {
        let passwords = counted(with_stored_key, "password", "passwords");
        result += &format!(
            "; anybody who gets a backup can read {passwords} for other providers. \
             To prevent that, set fetch.key to a key that is kept apart from the backups"
        );
    }
    Ok(Some(result))
}
