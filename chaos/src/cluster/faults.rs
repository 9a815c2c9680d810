//! The kinds of faults, and their order in a round.
//!
//! Each is a function that gets the indexes of its target and of the two other nodes. It injects the fault, checks that the fault
//! has taken effect and how the cluster behaves meanwhile, and removes it.

mod links;
mod machines;
mod members;
mod processes;

use anyhow::Context;
use futures_util::future::LocalBoxFuture;
use rand::{
    RngExt as _, SeedableRng as _,
    rngs::StdRng,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use super::{ledger::Ledger, testbed::Testbed};

/// A kind of fault.
#[derive(Clone, Copy)]
pub(super) struct Fault {
    pub(super) name: &'static str,
    /// How often it is drawn, relative to the others.
    weight: u32,
    run: fn(&mut Testbed, [usize; 3]) -> LocalBoxFuture<'_, anyhow::Result<()>>,
}

macro_rules! faults {
    ($($module:ident::$name:ident: $weight:literal,)*) => {
        &[$(Fault {
            name: stringify!($name),
            weight: $weight,
            run: |testbed, nodes| Box::pin($module::$name(testbed, nodes)),
        }),*]
    };
}

impl Fault {
    pub(super) const ALL: &[Self] = faults! {
        processes::kill: 30,
        processes::kill_majority: 5,
        processes::kill_all: 5,
        processes::kill_actors: 5,
        processes::freeze: 15,
        processes::handover: 10,
        processes::rolling_restart: 1,
        links::partition: 15,
        links::cut_link: 3,
        links::one_way: 8,
        links::packet_loss: 3,
        links::stranger: 1,
        machines::clock_offset: 1,
        machines::slow_syncs: 5,
        machines::slow_syncs_of_two: 2,
        machines::failed_sync: 5,
        machines::full_disk: 5,
        machines::power_cut: 20,
        machines::power_cut_of_two: 8,
        machines::power_cut_of_all: 8,
        members::fall_behind: 1,
        members::fall_behind_of_two: 1,
        members::lose_store: 1,
        members::replace: 1,
        members::recover: 1,
    };

    /// The kinds with these names; all if there is no name.
    pub(super) fn named(names: &[String]) -> Vec<Self> {
        let is_named = |fault: &Self| names.is_empty() || names.iter().any(|name| name == fault.name);
        Self::ALL.iter().copied().filter(is_named).collect()
    }

    pub(super) fn cuts_power(&self) -> bool {
        self.name.starts_with("power_cut")
    }

    /// Injects the fault, and waits until all nodes accept mail again. Returns the role that its target had.
    pub(super) async fn inject(
        self,
        testbed: &mut Testbed,
        seed: u64,
        load: Option<&mut Ledger>,
    ) -> anyhow::Result<&'static str> {
        testbed.rng = StdRng::seed_from_u64(seed);
        let leader = testbed.cluster.settle().await?;
        if let Some(ledger) = load {
            ledger.wait_for(0).await?;
        }
        let (role, target) = match testbed.rng.random_range(0..5) {
            after @ (1 | 2) => ("follower", (leader + after) % 3),
            _ => ("leader", leader),
        };
        let what = format!("{} of the {role} {}", self.name, testbed.node(target).name);
        let nodes = [target, (target + 1) % 3, (target + 2) % 3];
        (self.run)(testbed, nodes).await.context(what.clone())?;
        testbed.accept(&nodes).await.context(format!("after {what}"))?;
        Ok(role)
    }
}

/// Each kind once, and then kinds by their weights. Every fault has a seed for its own choices, so that timing cannot change those
/// of later faults.
pub(super) fn schedule(mut kinds: Vec<Fault>, count: usize, rng: &mut StdRng) -> Vec<(Fault, u64)> {
    kinds.shuffle(rng);
    let faults = (0..count).map_while(|index| {
        let fault = kinds
            .get(index)
            .or_else(|| kinds.choose_weighted(rng, |kind| kind.weight).ok())?;
        Some((*fault, rng.random()))
    });
    faults.collect()
}

/// Replaces the program of the followers, and then that of the leader.
pub(super) async fn upgrade(testbed: &mut Testbed) -> anyhow::Result<()> {
    let leader = testbed.cluster.settle().await?;
    processes::rolling_restart(testbed, [leader, (leader + 1) % 3, (leader + 2) % 3]).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_decides_the_schedule_which_begins_with_every_kind() {
        let of = |seed, count| -> Vec<_> {
            let faults = schedule(Fault::named(&[]), count, &mut StdRng::seed_from_u64(seed));
            faults
                .into_iter()
                .map(|(fault, seed)| (fault.name, seed))
                .collect()
        };
        assert_eq!(of(1, 50)[..40], of(1, 40));
        assert_ne!(of(1, 50), of(2, 50));
        let short = of(1, Fault::ALL.len());
        assert!(
            Fault::ALL
                .iter()
                .all(|kind| short.iter().any(|(name, _)| *name == kind.name))
        );
    }
}
