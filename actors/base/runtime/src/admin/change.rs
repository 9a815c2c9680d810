//! Changes: each is recorded in the audit log before it is made, and again with its outcome.

use futures_util::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use message::id::ReceiptId;
use operation_schema::{Problem, Receipt};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use store::{
    command::{Command, Save, WriteAuditEntry},
    key::trail::{AuditKey, TENANT_AUDIT},
    record::audit::{AuditEntry, AuditOutcome, AuditReference},
};
use supervision::{boxed, catching, report_panic};

use super::{
    AdminContext, Call,
    receipts::{self, Parameters},
};
use crate::audit_order::next_receipt;
use crate::blocking_pool::{AnyValue, unbox};
use crate::events::record_outcome;

/// A change that was checked and is to be made.
#[derive(Debug)]
pub struct Change<'c> {
    call: &'c Call,
    what: String,
    parameters: Parameters,
    touches: u64,
    undo: Option<String>,
    needs_record: bool,
}

/// The answer to a change.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Changed<A = Notes> {
    /// The record of the change; null if there was nothing to change.
    pub receipt: Option<Receipt>,
    /// What else there is to tell; nothing after a dry run.
    #[serde(flatten)]
    pub answer: Option<A>,
}

/// Remarks on a change.
// A remark must make sense without a command line. A command that helps follows as " (`domain add`)", which the pages leave
// out. The same holds for errors.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Notes {
    /// Remarks.
    pub notes: Vec<String>,
}

impl From<Vec<String>> for Notes {
    fn from(notes: Vec<String>) -> Self {
        Self { notes }
    }
}

impl Call {
    /// A change of one thing. `what` is a sentence without a full stop that begins with a verb, such as `delete the domain
    /// example.org`.
    #[must_use]
    pub fn change(&self, what: impl Into<String>) -> Change<'_> {
        Change {
            call: self,
            what: what.into(),
            parameters: Parameters::new(),
            touches: 1,
            undo: None,
            needs_record: true,
        }
    }
}

impl<'c> Change<'c> {
    /// Sets the command that undoes the change.
    #[must_use]
    pub fn undone_by(mut self, undo: impl Into<String>) -> Self {
        self.undo = Some(undo.into());
        self
    }

    /// Adds a parameter to the receipt (the confirmation of the change in the answer), for a fact that is not among the names and
    /// switches of the request. The web pages word their confirmation from the parameters. The value must not be a secret.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.parameters.insert(name.to_owned(), value.into());
        self
    }

    /// Adds a parameter that is a list of names, such as addresses.
    #[must_use]
    pub fn with_list(self, name: &str, items: &[impl ToString]) -> Self {
        self.with(name, items.iter().map(ToString::to_string).collect::<Value>())
    }

    /// Sets how many objects the change affects.
    #[must_use]
    pub fn touching(mut self, touches: usize) -> Self {
        self.touches = touches as u64;
        self
    }

    /// Lets the change be made even if the audit log cannot be written: ending sessions and restarting actors must work on a full
    /// disk.
    #[must_use]
    pub fn even_unrecorded(mut self) -> Self {
        self.needs_record = false;
        self
    }

    /// Makes the change, unless it is a dry run. Once begun, it is finished and recorded even if the client goes away.
    ///
    /// # Errors
    /// Fails with the error of `apply`, which is recorded. Also fails if the change cannot be recorded; it is then not made.
    pub fn make<A: Send + 'static>(
        self,
        context: &'c AdminContext,
        apply: impl Future<Output = Result<A, Problem>> + Send + 'static,
    ) -> BoxFuture<'c, Result<Changed<A>, Problem>> {
        self.make_typed(context, Box::pin(apply)).boxed()
    }

    /// The body of [`Self::make`]. It is generic only over the answer type, which most changes share, to keep the binary small.
    async fn make_typed<A: Send + 'static>(
        self,
        context: &AdminContext,
        apply: BoxFuture<'static, Result<A, Problem>>,
    ) -> Result<Changed<A>, Problem> {
        let apply = Box::pin(apply.map_ok(|answer| Box::new(answer) as AnyValue));
        let Changed { receipt, answer } = self.make_boxed(context, apply).boxed().await?;
        let answer = answer.map(unbox).transpose()?;
        Ok(Changed { receipt, answer })
    }

    /// Records and makes the change. It is not generic, so that the binary contains this code only once.
    async fn make_boxed(
        self,
        context: &AdminContext,
        mut apply: BoxFuture<'static, Result<AnyValue, Problem>>,
    ) -> Result<Changed<AnyValue>, Problem> {
        let id = next_receipt(context).await;
        let at = context.clock.timestamp();
        let receipt = Receipt {
            id: id.to_string(),
            at: at.into(),
            what: self.what.clone(),
            touches: self.touches,
            undo: self.undo.clone(),
            dry_run: self.call.is_dry_run,
        };
        receipts::remember(&receipt.id, self.parameters);
        if receipt.dry_run {
            return Ok(Changed {
                receipt: Some(receipt),
                answer: None,
            });
        }
        let entry = AuditEntry {
            id,
            at,
            who: self.call.caller.to_string(),
            line: self.call.line.clone(),
            reason: self.call.reason.clone(),
            touches: self.touches,
            what: self.what,
            inverse: self.undo,
            outcome: AuditOutcome::Begun,
            ended: None,
            detail: String::new(),
        }
        .fitting();
        context.count_audit_entry(&self.call.caller, &entry)?;
        let begun = tokio::try_join!(biased; show_to_tenant(context, id), record(context, entry.clone()));
        if let Err(why) = begun {
            tracing::error!(target: "angarium::audit", %why, "cannot write the audit log");
            if self.needs_record {
                return Err(Problem::unavailable(format!(
                    "nothing was changed, because the audit log cannot be written: {why}"
                )));
            }
        }

        let context = context.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "a change and its audit entry must not be cancelled with the client's connection"
        )]
        let made = tokio::spawn(boxed(async move {
            // A panic is caught, so that the audit log gets an outcome.
            let made = catching(apply.as_mut()).await.unwrap_or_else(|panic| {
                report_panic("change", panic.clone());
                Err(Problem::failed(format!("internal error: {panic}")))
            });
            finish(&context, entry, made.as_ref().err()).await;
            made
        }));
        Ok(Changed {
            receipt: Some(receipt),
            answer: Some(made.await??),
        })
    }
}

/// Makes an audit entry visible to the tenant in whose context the change was made.
async fn show_to_tenant(context: &AdminContext, receipt: ReceiptId) -> Result<(), Problem> {
    let Some(tenant) = context.store.tenant() else {
        return Ok(());
    };
    let expires = context.clock.latest() + context.config().store.audit_retention;
    let save = Save::new(
        &TENANT_AUDIT,
        tenant,
        &AuditKey(receipt).name(),
        &AuditReference { receipt, expires },
    )?;
    context.propose(Command::Save(save)).await?;
    Ok(())
}

async fn record(context: &AdminContext, entry: AuditEntry) -> Result<(), Problem> {
    context
        .propose(Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry })))
        .await?;
    Ok(())
}

/// Records the outcome, in the audit log and in the log.
async fn finish(context: &AdminContext, begun: AuditEntry, failed: Option<&Problem>) {
    let outcome = match failed {
        None => AuditOutcome::Done,
        Some(problem) => AuditOutcome::Failed(problem.message.clone()),
    };
    let entry = AuditEntry {
        outcome,
        ended: Some(context.clock.timestamp()),
        ..begun
    }
    .fitting();
    tracing::info!(
        target: "angarium::audit",
        receipt = %entry.id,
        who = entry.who,
        line = entry.line,
        reason = entry.reason,
        touches = entry.touches,
        failed = failed.map(tracing::field::display),
        "{}",
        entry.what,
    );
    if let Err(why) = record_outcome(context, context.store.tenant(), entry).await {
        tracing::error!(target: "angarium::audit", %why, "cannot write the outcome to the audit log");
    }
}
