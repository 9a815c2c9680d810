//! Makes a change at a provider atomically, as far as the provider's API can tell.
//!
//! No answer of a provider is trusted: each step is read back. A provider that cannot replace a record in one step gets the new
//! record first, and loses the old record only when the new record is listed. So a kill may leave both records, which the next
//! plan mends, but never leaves the name without a record.

use std::time::Duration;

use operation_schema::{Problem, ProblemKind};
use tokio::time::sleep;

use crate::provider::{Edit, Listed, Provider, RecordSet, limited, read};

/// The pauses before a set is read again, for APIs that show a change late. The pauses add up to a minute.
const PAUSES: [Duration; 8] = [
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(5),
    Duration::from_secs(8),
    Duration::from_secs(10),
    Duration::from_secs(15),
    Duration::from_secs(15),
];

/// Carries out the edit. If that fails, restores the set's previous records, and says what is left to do by hand.
pub(crate) async fn apply(
    provider: &mut dyn Provider,
    set: &RecordSet<'_>,
    edit: &Edit,
) -> Result<(), Problem> {
    let Err(failure) = write(provider, set, edit).await else {
        return Ok(());
    };

    let mut problem = take_back(provider, set, edit, &failure.problem.message).await;
    let is_restored = matches!(problem.kind, ProblemKind::Unavailable);
    match failure.problem.kind {
        ProblemKind::TooMany(seconds) => problem.kind = ProblemKind::TooMany(seconds),
        _ if failure.stage == Stage::Refused && edit.delete.is_empty() => {}
        _ => problem.kind = ProblemKind::Failed,
    }

    // The provider's program (the operator's own script) may have stored the record under a name or type that it does not list.
    if failure.stage == Stage::AdditionNotShown {
        let has_old_alias = set.kind == "CNAME" && !edit.delete.is_empty();
        if is_restored && !provider.can_replace() && !has_old_alias {
            let blind = Edit {
                delete: edit.add.iter().map(|value| set.record(value.clone())).collect(),
                ..Edit::default()
            };
            if let Err(error) = limited(provider.change(set, &blind), "take back", set).await {
                problem.message += &format!(" ({error})");
            }
        }
        problem.message += "; first look whether the provider has the new record after all";
    }
    Err(problem)
}

/// Restores the records that the set had before the edit. The result is the error to report, of the kind `Unavailable` if the
/// API shows the set as before. The API may be behind, so only the name servers can confirm that.
pub(crate) async fn take_back(
    provider: &mut dyn Provider,
    set: &RecordSet<'_>,
    edit: &Edit,
    cause: &str,
) -> Problem {
    match restore(provider, set, edit).await {
        Ok(outcome) => Problem::unavailable(format!("{cause}. {outcome}. {}", by_hand(set, edit))),
        Err(error) => Problem::failed(format!(
            "{cause}. Taking the change back has failed too, so the records may be wrong now ({error}). {}",
            by_hand(set, edit)
        )),
    }
}

/// The edit as an instruction to the operator.
pub(crate) fn by_hand(set: &RecordSet<'_>, edit: &Edit) -> String {
    let deletions = edit
        .delete
        .iter()
        .map(|record| format!("delete \"{}\"", record.value));
    let additions = edit.add.iter().map(|value| format!("add \"{value}\""));
    let steps = Vec::from_iter(deletions.chain(additions));
    format!("By hand, at {} {}: {}", set.name, set.kind, steps.join(", "))
}

/// Undoes what the API shows of the edit, and says what was done.
pub(crate) async fn restore(
    provider: &mut dyn Provider,
    set: &RecordSet<'_>,
    edit: &Edit,
) -> Result<&'static str, Problem> {
    let now = read(provider, set).await?;
    let before = Vec::from_iter(edit.present.iter().map(|record| record.value.clone()));

    // If a value that the edit adds is missing, an unexpected new value is taken for that value, mangled by the provider. Otherwise
    // somebody else has added the unexpected value.
    let is_mangled = edit.add.iter().any(|value| copies(&now, value) == 0);
    let added = now
        .iter()
        .map(|record| record.value.clone())
        .filter(|value| !before.contains(value) && (edit.add.contains(value) || is_mangled));

    let undo = Edit::new(&now, &before, &Vec::from_iter(added));
    if undo.is_empty() {
        return Ok("The API shows no change");
    }
    write(provider, set, &undo)
        .await
        .map_err(|failure| failure.problem)?;
    Ok("The change was taken back at the API")
}

struct Failure {
    stage: Stage,
    problem: Problem,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Refused,
    Unreadable,
    AdditionNotShown,
    OtherResult,
}

async fn write(provider: &mut dyn Provider, set: &RecordSet<'_>, edit: &Edit) -> Result<(), Failure> {
    // A name can have only one CNAME, so the new one cannot be added before the old one is deleted.
    if provider.can_replace() || set.kind == "CNAME" || edit.add.is_empty() || edit.delete.is_empty() {
        step(provider, set, edit).await?;
        return Ok(());
    }

    // Infomaniak replaces the SPF record when a second one is added, so the old records may go in this step.
    let addition = Edit::new(&edit.present, &edit.add, &[]);
    send(provider, set, &addition).await?;
    let now = read_back(provider, set, &Edit::new(&edit.keep, &edit.add, &[])).await?;

    let old = Vec::from_iter(edit.delete.iter().map(|record| record.value.clone()));
    let deletion = Edit::new(&now, &[], &old);
    if !deletion.is_empty() {
        step(provider, set, &deletion).await?;
    }
    Ok(())
}

async fn step(provider: &mut dyn Provider, set: &RecordSet<'_>, edit: &Edit) -> Result<Vec<Listed>, Failure> {
    send(provider, set, edit).await?;
    read_back(provider, set, edit).await
}

async fn send(provider: &mut dyn Provider, set: &RecordSet<'_>, edit: &Edit) -> Result<(), Failure> {
    let sent = limited(provider.change(set, edit), "change", set).await;
    sent.map_err(|problem| Failure {
        stage: Stage::Refused,
        problem,
    })
}

/// Returns the records as soon as the API shows the result of the edit.
async fn read_back(
    provider: &mut dyn Provider,
    set: &RecordSet<'_>,
    edit: &Edit,
) -> Result<Vec<Listed>, Failure> {
    let mut pauses = PAUSES.into_iter();
    loop {
        let now = read(provider, set).await.map_err(|problem| Failure {
            stage: Stage::Unreadable,
            problem,
        })?;
        let Some((stage, fault)) = difference(set, edit, &now) else {
            return Ok(now);
        };

        let Some(pause) = pauses.next() else {
            let message = format!(
                "cannot change {} of {}: the provider has accepted the change, but {fault}",
                set.kind, set.name
            );
            return Err(Failure {
                stage,
                problem: Problem::failed(message),
            });
        };
        sleep(pause).await;
    }
}

fn difference(set: &RecordSet<'_>, edit: &Edit, now: &[Listed]) -> Option<(Stage, String)> {
    if let Some(value) = edit.add.iter().find(|value| copies(now, value) == 0) {
        return Some((Stage::AdditionNotShown, format!("does not show \"{value}\"")));
    }

    let mut deleted = edit.delete.iter().map(|record| &record.value);
    if let Some(value) = deleted.find(|value| copies(now, value) > copies(&edit.keep, value)) {
        return Some((Stage::OtherResult, format!("still has \"{value}\"")));
    }

    // A concurrent ACME order may have removed its own ACME challenge meanwhile.
    let lost = edit.keep.iter().find(|record| copies(now, &record.value) == 0);
    let lost = lost.filter(|_| !is_challenge(set))?;
    Some((Stage::OtherResult, format!("has lost \"{}\"", lost.value)))
}

/// Whether the set holds ACME challenges. The records of ACME's challenge dns-01 come and go within seconds, and do no harm to each
/// other. RFC 8555 §8.4
pub(crate) fn is_challenge(set: &RecordSet<'_>) -> bool {
    set.name.starts_with("_acme-challenge.")
}

fn copies(records: &[Listed], value: &str) -> usize {
    records.iter().filter(|record| record.value == value).count()
}

#[cfg(test)]
mod tests;
