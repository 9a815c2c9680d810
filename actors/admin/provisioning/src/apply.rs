//! Applies the steps of a plan to the store. Each step is atomic, and after a crash the next plan contains the remaining ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use directory::{
    commit, current_snapshot, new_password::GivenPassword, rename, succession::Handover, suspended,
};
use managesieve_server::forwarding;
use message::AccountId;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Batch, Command, MAX_BATCH, SetPassword},
    propose::ProposeError,
};

use crate::{
    entry::{Entry, Source},
    plan::{self, Plan, Step},
    report::{Effect, SyncReport},
};

/// How many commands are committed together: few enough that mail does not wait long for the committer.
const USUAL_BATCH: usize = MAX_BATCH / 4;

/// The entries of people and groups, with the source that they come from.
pub(crate) struct Feed {
    pub(crate) source: Source,
    pub(crate) entries: Vec<Entry>,
}

pub(crate) async fn plan(context: &AdminContext, feed: &Arc<Feed>) -> Result<Plan, Problem> {
    directory::require_format_level(context).await?;
    let (at, feed, snapshot) = (
        context.clone(),
        Arc::clone(feed),
        current_snapshot(context).await?,
    );
    context
        .read(move |_| plan::plan(&at, &snapshot, &feed.source, &feed.entries))
        .await
}

/// Applies the steps of a plan, and plans once more after a suspension, or if the steps may have freed an address that another entry
/// needs.
pub(crate) async fn apply_until_settled(
    context: &AdminContext,
    feed: &Arc<Feed>,
    first: Plan,
) -> Result<SyncReport, Problem> {
    let first = apply(context, first).await?;
    if first.suspended == 0 && (first.failed == 0 || first.changed == 0) {
        return Ok(first);
    }

    let mut second = plan(context, feed).await?;
    second.report = SyncReport {
        failed: second.report.failed,
        problems: second.report.problems,
        ..first
    };
    apply(context, second).await
}

pub(crate) async fn apply(
    context: &AdminContext,
    Plan { steps, report }: Plan,
) -> Result<SyncReport, Problem> {
    let mut writer = Writer {
        context,
        report,
        waiting: Vec::new(),
        notes: BTreeMap::new(),
        suspended: BTreeSet::new(),
    };
    let written = writer.write_all(steps).await;

    if !writer.suspended.is_empty() {
        suspended::end_sessions(context, &|account| writer.suspended.contains(&account)).await;
    }
    written.map(|()| writer.report)
}

struct Writer<'a> {
    context: &'a AdminContext,
    report: SyncReport,
    waiting: Vec<Step>,
    /// What is reported for an account once its step is written.
    notes: BTreeMap<AccountId, Vec<String>>,
    suspended: BTreeSet<AccountId>,
}

impl Writer<'_> {
    async fn write_all(&mut self, steps: Vec<Step>) -> Result<(), Problem> {
        let mut commands = 0;
        for mut step in steps {
            // Commit the pending steps when the batch is full, and before a rename or the handover of an address, which are worked out
            // from the current store.
            if commands >= USUAL_BATCH || step.renamed_from.is_some() || step.has_predecessor {
                self.flush().await?;
                commands = 0;
            }
            match self.complete(&mut step).await {
                Ok(()) => {
                    commands += step.commands.len();
                    self.waiting.push(step);
                }
                Err(why) => self.report.fail(&step.address.to_string(), &why.message),
            }
        }
        self.flush().await
    }

    /// Adds to a step the commands that are slow to make, or that depend on the result of earlier steps, such as those for a rename.
    async fn complete(&mut self, step: &mut Step) -> Result<(), Problem> {
        let (tenant, account) = (step.tenant, step.account);

        if let Some((from, keeps_alias)) = step.renamed_from.take() {
            let former = rename::note_former_address(self.context, tenant, account, &from).await?;
            step.commands.extend(former);

            let (to, snapshot) = (step.address.clone(), current_snapshot(self.context).await?);
            let renaming = self.context.read(move |store| {
                let (forwardings, _) =
                    forwarding::following(&store.snapshot(), &snapshot, tenant, [&from, &to])?;
                Ok::<_, Problem>([rename::commands(store, &from, to, keeps_alias)?, forwardings].concat())
            });
            step.commands.splice(..0, renaming.await?);
        }

        if !matches!(step.password, GivenPassword::None)
            && !step.password.is_current(self.context, account).await?
        {
            let (password, _) = mem::take(&mut step.password).stored(self.context).await?;
            step.commands.push(Command::SetPassword(SetPassword {
                tenant,
                account,
                password,
            }));
        }
        if step
            .commands
            .iter()
            .any(|command| matches!(command, Command::ResumeAccount(_)))
        {
            directory::access::end_sessions(self.context, tenant, Some(account)).await?;
        }

        if step.has_predecessor {
            let aliases = mem::take(&mut step.inherited_aliases);
            let handover =
                Handover::plan_keeping(self.context, &step.address, Some(account), aliases).await?;
            step.commands = match handover
                .batch_with(self.context, mem::take(&mut step.commands))
                .await?
            {
                Command::Batch(Batch(commands)) => commands,
                only => vec![only],
            };
            self.notes.insert(account, handover.notes);
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Problem> {
        let steps = mem::take(&mut self.waiting);
        match self.write(&steps).await {
            Err(ProposeError::Rejected(_)) => {}
            written => return Ok(written?),
        }

        // The batch has failed, so write its steps one by one: one bad account must not keep the others out.
        for step in steps.chunks(1) {
            match (self.write(step).await, step) {
                (Err(ProposeError::Rejected(why)), [step]) => {
                    self.report.fail(&step.address.to_string(), &why.to_string())
                }
                (written, _) => written?,
            }
        }
        Ok(())
    }

    async fn write(&mut self, steps: &[Step]) -> Result<(), ProposeError> {
        if steps.is_empty() {
            return Ok(());
        }
        // There may be no commands at all, if a provider has only sent the current password again.
        let commands = Vec::from_iter(steps.iter().flat_map(|step| step.commands.iter().cloned()));
        if !commands.is_empty() {
            commit(self.context, Command::Batch(Batch(commands))).await?;
        }

        for step in steps {
            self.report.count(step.effect, &step.what);
            self.report
                .notes
                .extend(self.notes.remove(&step.account).unwrap_or_default());
            self.suspended
                .extend((step.effect == Effect::Suspended).then_some(step.account));
        }
        Ok(())
    }
}
