//! The audit log: what administrators changed.

use message::id::ReceiptId;
use operation_schema::{Milliseconds, Page, Problem, Spec, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    read::audit,
    record::audit::{AuditEntry, AuditOutcome},
};

use super::{AdminContext, Arg, Call, Operation};

/// The default and the maximum number of entries on a page. They are low because an entry may have 200 KiB.
const DEFAULT_LIMIT: u64 = 50;
const MAX_LIMIT: u64 = 1000;

/// List the changes that administrators made, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct AuditList {
    /// Entries of a page (default: 50, at most 1000)
    limit: Option<u64>,
    /// Continue after this receipt
    after: Option<Arg<ReceiptId>>,
}

/// A change in the audit log.
#[derive(Serialize, JsonSchema)]
pub struct AuditRow {
    receipt: String,
    at: Time,
    who: String,
    outcome: &'static str,
    touches: u64,
    what: String,
    reason: Option<String>,
    undo: Option<String>,
    /// Whether data was exported, or the archive was searched.
    #[schemars(extend("x-code" = true))]
    is_export: bool,
}

/// Whether a stored command line is that of an operation which hands out the data of users. A line begins with its operation.
fn is_export(line: &str) -> bool {
    let mut words = line.split(' ');
    matches!(
        (words.next(), words.next()),
        (Some("account" | "archive"), Some("export" | "download"))
            | (Some("collection" | "mailbox"), Some("export"))
            | (Some("archive"), Some("search"))
    )
}

impl Operation for AuditList {
    const SPEC: Spec = Spec::read("audit list");
    type Answer = Page<AuditRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT) as usize;
        let after = self.after.map(|after| after.0);
        let page = context
            .read(move |store| audit::newest(&store.snapshot(), after, limit))
            .await?;
        let row = |entry: AuditEntry| AuditRow {
            receipt: entry.id.to_string(),
            at: entry.at.into(),
            who: entry.who,
            outcome: entry.outcome.word(),
            touches: entry.touches,
            what: entry.what,
            reason: entry.reason,
            undo: entry.inverse,
            is_export: is_export(&entry.line),
        };
        Ok(Page {
            items: page.rows.into_iter().map(row).collect(),
            next: page.next.map(|next| next.to_string()),
        })
    }
}

/// Show a change with its command line and outcome
#[derive(Deserialize, JsonSchema)]
pub struct AuditShow {
    /// Its receipt, from audit list
    receipt: Arg<ReceiptId>,
}

/// Everything about a change.
#[derive(Serialize, JsonSchema)]
pub struct AuditDetails {
    receipt: String,
    at: Time,
    who: String,
    line: String,
    reason: Option<String>,
    what: String,
    touches: u64,
    outcome: &'static str,
    /// Why the change failed, or why its outcome is not known.
    why: Option<String>,
    took: Option<Milliseconds>,
    undo: Option<String>,
    details: Vec<String>,
}

impl Operation for AuditShow {
    const SPEC: Spec = Spec::read("audit show");
    type Answer = AuditDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let receipt = self.receipt.0;
        let entry = context
            .read(move |store| audit::entry(&store.snapshot(), receipt))
            .await?
            .ok_or_else(|| Problem::not_found(format!("receipt {receipt} is unknown or has expired")))?;
        let outcome = entry.outcome.word();
        let why = match entry.outcome {
            AuditOutcome::Failed(why) => Some(why),
            AuditOutcome::Begun => Some("still in progress".to_owned()),
            AuditOutcome::Unknown => {
                Some("the server crashed during the change; it may be done or not".to_owned())
            }
            AuditOutcome::Done => None,
        };
        Ok(AuditDetails {
            receipt: entry.id.to_string(),
            at: entry.at.into(),
            who: entry.who,
            line: entry.line,
            reason: entry.reason,
            what: entry.what,
            touches: entry.touches,
            outcome,
            why,
            took: entry.ended.map(|ended| ended.since(entry.at).into()),
            undo: entry.inverse,
            details: entry.detail.lines().map(str::to_owned).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exports_are_known_by_their_operation() {
        for operation in [
            "account export",
            "account download",
            "archive export",
            "archive download",
            "archive search",
            "collection export",
            "mailbox export",
        ] {
            assert!(is_export(operation));
            assert!(is_export(&format!("{operation} --reason xyzzy ann@example.org")));
        }
        for line in ["account add export@example.org", "archive copy export", "reload"] {
            assert!(!is_export(line), "{line}");
        }
    }
}
