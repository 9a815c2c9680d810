//! `Email/set`: updates and destroys.

use futures_util::future::join_all;
use jmap::{JmapError, MethodArguments, PatchObject, SetCall, no_other_properties};
use jmap_server::{JmapCall, MAX_ATTEMPTS, Result, explain};
use mail_api::{EmailAccount, Emails, IndexedEmail};
use mailbox::restricted::record_deletions;
use serde_json::Value;
use store::{
    command::{Batch, Command},
    propose::ProposeError,
};

use super::{
    create::{EmailOrigin, create_all},
    filing::{EmailFiling, refused, state},
    get::{find, metadata},
};
use crate::account;

/// What the client wants done with one Email.
#[derive(Clone)]
struct EmailChange {
    id: String,
    action: Action,
}

#[derive(Clone)]
enum Action {
    Update(PatchObject),
    Destroy,
}

/// The end of one attempt at a change.
enum Attempted {
    /// The change was committed, or refused permanently.
    Finished(jmap::Result<()>),
    /// The Email's message was moved after it was read, so the change must be planned again.
    Stale,
}

impl From<jmap::Result<()>> for Attempted {
    fn from(outcome: jmap::Result<()>) -> Self {
        match outcome {
            Err(why) if why.kind == "stateMismatch" => Self::Stale,
            outcome => Self::Finished(outcome),
        }
    }
}

/// Creates, updates and destroys, in this order.
pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut set = SetCall::parse(&mut args, &state(&call).await?)?;
    create_all(&call, &mut set, &EmailOrigin::Draft).await;

    let updates = set.updates().into_iter().map(|(id, patch)| EmailChange {
        id,
        action: Action::Update(patch),
    });
    for (id, outcome) in change_all(&call, updates.collect()).await {
        set.updated(&id, outcome.map(|()| Value::Null));
    }

    let destroys = set.destroys().into_iter().map(|id| EmailChange {
        id,
        action: Action::Destroy,
    });
    for (id, outcome) in change_all(&call, destroys.collect()).await {
        set.destroyed(&id, outcome);
    }

    Ok(set.respond(&state(&call).await?))
}

/// The outcome for each id. The call does not fail as a whole, because a part of it may be committed.
async fn change_all(call: &JmapCall, mut waiting: Vec<EmailChange>) -> Vec<(String, jmap::Result<()>)> {
    let mut outcomes = Vec::new();
    let mut failure = JmapError::new("serverUnavailable").because("the email is being changed by others");

    for _ in 0..MAX_ATTEMPTS {
        if waiting.is_empty() {
            break;
        }
        if call.is_outdated().await {
            failure = JmapError::new("stateMismatch").because("another client has changed the state");
            break;
        }
        let attempts = match attempt(call, waiting.clone()).await {
            Ok(attempts) => attempts,
            Err(why) => {
                failure = explain(why);
                break;
            }
        };

        for (change, attempted) in std::mem::take(&mut waiting).into_iter().zip(attempts) {
            match attempted {
                Attempted::Finished(outcome) => outcomes.push((change.id, outcome)),
                Attempted::Stale => waiting.push(change),
            }
        }
    }

    outcomes.extend(
        waiting
            .into_iter()
            .map(|change| (change.id, Err(failure.clone()))),
    );
    outcomes
}

/// Plans all changes in one read of the account's index, and commits each as its own batch.
async fn attempt(call: &JmapCall, changes: Vec<EmailChange>) -> Result<Vec<Attempted>> {
    let account = account(call)?;
    let reader = call.clone();
    let plan_all = move |_: &EmailAccount, emails: &Emails| {
        let plans = changes.into_iter().map(|change| plan(&reader, emails, change));
        Ok(plans.collect::<Vec<_>>())
    };
    let plans = account.read(plan_all).await?;

    if !call.access().is_unrestricted() {
        Box::pin(record_planned_deletions(call, &plans)).await?;
    }

    let is_committed = commit_together(call, &plans).await?;
    let commit = async |plan: jmap::Result<(IndexedEmail, Vec<Command>)>| {
        let (before, commands) = plan?;
        if !commands.is_empty() {
            if !is_committed {
                call.commit(commands).await.map_err(explain)?;
            }
            account.learn(before).await;
        }
        Ok(())
    };
    // Commit all changes at once, so that the store can sync them together.
    let outcomes = join_all(plans.into_iter().map(&commit)).await;
    Ok(outcomes.into_iter().map(Attempted::from).collect())
}

/// Notes what a restricted credential deletes, so that it can be undeleted even if it looks like a replaced draft.
async fn record_planned_deletions(
    call: &JmapCall,
    plans: &[jmap::Result<(IndexedEmail, Vec<Command>)>],
) -> Result<()> {
    let mut recordings = Vec::new();
    for command in plans.iter().flatten().flat_map(|(_, commands)| commands) {
        if let Command::Expunge(expunge) = command {
            recordings.push(record_deletions(call.admin(), expunge));
        }
    }

    for recorded in join_all(recordings).await {
        recorded?;
    }
    Ok(())
}

/// Tries to commit all changes as one batch, and returns whether that has succeeded. With `ifInState`, separate commits wait for
/// each other, and a delivery between two of them would fail the rest. If a change is rejected, or the batch is too large, each
/// change needs its own commit.
async fn commit_together(
    call: &JmapCall,
    plans: &[jmap::Result<(IndexedEmail, Vec<Command>)>],
) -> Result<bool> {
    if call.condition().is_none() {
        return Ok(false);
    }

    let mut all = Vec::new();
    for (_, commands) in plans.iter().flatten() {
        all.extend_from_slice(commands);
    }
    if all.is_empty() {
        return Ok(true);
    }

    match call
        .admin()
        .propose_if(call.condition(), Command::Batch(Batch(all)))
        .await
    {
        Ok(_) => Ok(true),
        Err(ProposeError::Rejected(_)) => Ok(false),
        Err(why) => Err(why.into()),
    }
}

/// The Email as it is now, and the commands that change it.
fn plan(call: &JmapCall, emails: &Emails, change: EmailChange) -> jmap::Result<(IndexedEmail, Vec<Command>)> {
    let email = find(emails, &change.id).ok_or(JmapError::not_found())?;

    let commands = match change.action {
        Action::Update(patch) => {
            let filing = patched(call, &change.id, &email, patch)?;
            emails.change(&email, &filing.flags, &filing.mailboxes)
        }
        // An Email in no mailbox is gone.
        Action::Destroy => emails.change(&email, &email.flags, &[]),
    };
    Ok((email, commands.map_err(refused)?))
}

/// The keywords and mailboxes of an Email after a patch.
fn patched(call: &JmapCall, id: &str, email: &IndexedEmail, patch: PatchObject) -> jmap::Result<EmailFiling> {
    // Keywords ignore case, and a mailbox may be named by its creation id.
    let normalised = |(pointer, value): (String, Value)| match pointer.split_once('/') {
        Some(("keywords", _)) => (pointer.to_ascii_lowercase(), value),
        Some(("mailboxIds", id)) => (format!("mailboxIds/{}", call.id(id)), value),
        _ => (pointer, value),
    };
    let patch = PatchObject(patch.0.into_iter().map(normalised).collect());

    let before = metadata(id, email);
    let mut after = Value::from(before.clone());
    patch.apply(&mut after)?;
    let mut after = after.as_object_mut().map(std::mem::take).unwrap_or_default();
    let filing = EmailFiling::take(call, &mut after)?;
    filing.check_assistant_keyword(call, &email.flags)?;

    // Other metadata may be repeated, but not changed. RFC 8620 §5.3
    let mut others = patch.0;
    others.retain(|name, value| {
        let is_filing = matches!(name.split('/').next(), Some("keywords" | "mailboxIds"));
        !is_filing && before.get(name) != Some(value)
    });
    no_other_properties(&others)?;
    Ok(filing)
}
