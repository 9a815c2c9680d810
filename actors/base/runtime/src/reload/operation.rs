//! `reload`: read the configuration again and use it.

use config::{Difference, Explained};
use operation_schema::{Exit, Milliseconds, Problem, Receipt, Server, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use supervision::Address;

use super::{ReloadOutcome, Reloaded, reloader};
use crate::admin::{AdminContext, Call, Operation};

/// Read the configuration again and use it; if it has errors, nothing changes
#[derive(Deserialize, JsonSchema)]
pub struct Reload {
    /// Only show what would change, like --dry-run
    #[serde(default)]
    plan: bool,
}

/// What a reload changed, or would change.
#[derive(Serialize, JsonSchema)]
pub struct ReloadReport {
    receipt: Receipt,
    outcome: &'static str,
    errors: Vec<String>,
    warnings: Vec<String>,
    /// Settings that name a file with new content, such as a certificate.
    changed_files: Vec<String>,
    took: Milliseconds,
    settings: Vec<SettingRow>,
}

/// A setting that differs.
#[derive(Serialize, JsonSchema)]
pub struct SettingRow {
    key: String,
    old: Option<String>,
    new: Option<String>,
    /// Where the new value comes from.
    source: Option<String>,
    needs_restart: bool,
}

impl Operation for Reload {
    const SPEC: Spec =
        Spec::permanent("reload", "change the configuration back and reload again").on(Server::Running);
    type Answer = ReloadReport;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ReloadReport, Problem> {
        let request = reloader::ReloadRequest {
            who: call.caller.to_string(),
            line: call.line.clone(),
            reason: call.reason.clone(),
            is_plan: self.plan || call.is_dry_run,
        };
        let reloader = context.service::<Address<reloader::Msg>>()?;
        let started = crate::clock::Clock::system().timestamp();
        let reloaded = reloader::request(reloader, request).await?;
        if reloaded.outcome != ReloadOutcome::Done {
            return Ok(report(reloaded));
        }

        // The new configuration stays in use even if secrets are unreadable: a secret manager that is down must not block a renewed
        // certificate.
        let mut report = report(reloaded);
        report.errors = super::secrets::unreadable(&context.config(), started).await;
        if !report.errors.is_empty() {
            report.outcome = "incomplete";
            report.warnings.push(
                "the new configuration is in use; some secrets still have an earlier value (`secret list`)"
                    .to_owned(),
            );
        }
        Ok(report)
    }

    fn exit(answer: &ReloadReport) -> Exit {
        match answer.outcome {
            "done" | "planned" => Exit::DONE,
            "invalid" => Exit::USAGE,
            _ => Exit::FAILED,
        }
    }
}

fn report(reloaded: Reloaded) -> ReloadReport {
    let changes = reloaded.changes;
    ReloadReport {
        receipt: Receipt {
            id: reloaded.id.to_string(),
            at: reloaded.at.into(),
            what: "reload the configuration".to_owned(),
            touches: changes.settings.len() as u64,
            dry_run: reloaded.outcome == ReloadOutcome::Planned,
            undo: None,
        },
        outcome: reloaded.outcome.word(),
        errors: reloaded.outcome.errors().to_vec(),
        warnings: changes.warnings,
        changed_files: changes.files,
        took: reloaded.took.into(),
        settings: changes.settings.into_iter().map(setting).collect(),
    }
}

fn setting(difference: Difference) -> SettingRow {
    let value = |side: &Option<Explained>| side.as_ref().and_then(|side| side.value.clone());
    SettingRow {
        needs_restart: difference.needs_restart(),
        old: value(&difference.old),
        new: value(&difference.new),
        source: difference.new.map(|side| side.origin.to_string()),
        key: difference.key,
    }
}
