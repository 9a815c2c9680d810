//! Calls the dead man's switch of `alerts.heartbeat`, but only while the server can take mail. In a cluster, the leader calls.
//!
//! The heartbeat has a task apart from the rounds of alerts, so a slow receiver does not make the server seem dead.

use config::Config;
use runtime::admin::AdminContext;
use store::space::Space;
use tokio::time::sleep;

use super::{receivers, run_checks};
use crate::routine::RoutineChecks;

/// Whether the last round of checks has found the server able to take mail. The heartbeat is sent only then.
pub(super) enum Fitness {
    Fit,
    /// The server refuses mail, or the checks have failed. Holds the description of the problem.
    Unfit(String),
}

/// What became of the last heartbeat.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) enum LastBeat {
    /// No heartbeat is configured, no heartbeat was due yet, or this node does not lead.
    #[default]
    NotTried,
    Sent,
    /// The server cannot take mail, for this reason.
    Withheld(String),
    /// The request has failed, for this reason.
    Failed(String),
}

impl LastBeat {
    /// Why the last heartbeat did not reach the dead man's switch.
    pub(super) fn error(&self) -> Option<String> {
        match self {
            Self::NotTried | Self::Sent => None,
            Self::Withheld(obstacle) => Some(format!(
                "it is withheld, because the server cannot take mail: {obstacle}"
            )),
            Self::Failed(error) => Some(error.clone()),
        }
    }
}

pub(crate) async fn run((checks, context): (RoutineChecks, AdminContext)) {
    loop {
        sleep(2 * context.config().alerts.interval).await;
        let fitness = checks.results().alerts.fitness.take();
        let beat = Box::pin(beat(&context, &context.config(), fitness)).await;

        let before = std::mem::replace(&mut checks.results().alerts.last_beat, beat.clone());
        if let LastBeat::Withheld(obstacle) = &beat
            && !matches!(before, LastBeat::Withheld(_))
        {
            tracing::warn!(target: "angarium::admin", obstacle, "the server cannot take mail; the heartbeat is withheld");
        }
    }
}

/// Sends one heartbeat, if the server can take mail. `fitness` is the result of a round since the last heartbeat, if there was one.
async fn beat(context: &AdminContext, config: &Config, fitness: Option<Fitness>) -> LastBeat {
    let Some(url) = config.alerts.heartbeat.as_ref().filter(|_| context.is_leading()) else {
        return LastBeat::NotTried;
    };

    let fitness = match fitness {
        Some(fitness) => fitness,
        None => Box::pin(run_checks(context, true)).await.fitness(),
    };
    if let Fitness::Unfit(obstacle) = fitness {
        return LastBeat::Withheld(obstacle);
    }
    if let Err(obstacle) = test_store(context, config).await {
        return LastBeat::Withheld(obstacle);
    }

    match receivers::heartbeat(context, config, url).await {
        Ok(()) => LastBeat::Sent,
        Err(failure) => LastBeat::Failed(failure.why),
    }
}

/// Tests that the store can commit. The checks of a round only read, so they do not see a store that cannot write.
async fn test_store(context: &AdminContext, config: &Config) -> Result<(), String> {
    if let Some(reason) = context.unready() {
        return Err(reason);
    }
    if context.space(0) == Space::Low {
        return Err("the disk is full".to_owned());
    }
    context
        .test_commit(config.alerts.interval.max(super::ANSWER_TIME))
        .await
}
