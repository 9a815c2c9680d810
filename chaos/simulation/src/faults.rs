//! The faults. They overlap, and each seed uses only some kinds, so that rare combinations of these occur often.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use anyhow::Result;
use message::id::NodeId;
use rand::{random, random_bool, random_range, rng, seq::IteratorRandom as _};

use crate::world::{NODES, World, between};

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    PowerCut,
    PowerCutOfAll,
    PowerCutAfterVote,
    Pause,
    SlowWork,
    Partition,
    BadNetwork,
    Handover,
    LogFails,
    StoreFails,
    FullDisk,
    FlippedBit,
    ClockJump,
    KilledActor,
    CrashLoop,
}

use Fault::*;

const ALL: [Fault; 16] = [
    Kill,
    PowerCut,
    PowerCutOfAll,
    PowerCutAfterVote,
    Pause,
    SlowWork,
    Partition,
    BadNetwork,
    Handover,
    LogFails,
    StoreFails,
    FullDisk,
    FlippedBit,
    ClockJump,
    KilledActor,
    CrashLoop,
];

pub(crate) fn plan(world: &mut World) {
    let kinds = ALL.into_iter().sample(&mut rng(), random_range(2..=ALL.len()));
    next(world, kinds, between(1500.0, 15_000.0));
}

/// Half of the faults are aimed at the leader.
fn next(world: &mut World, kinds: Vec<Fault>, longest_pause: Duration) {
    let leader = world.raft.leader().filter(|_| random());
    let victim = leader.unwrap_or_else(any_node);
    world.after(
        longest_pause.mul_f64(random::<f64>().powi(2)),
        victim,
        move |world, victim| {
            if !world.is_healed {
                inject(world, victim, kinds[random_range(0..kinds.len())])?;
                next(world, kinds, longest_pause);
            }
            Ok(())
        },
    );
}

pub(crate) fn any_node() -> NodeId {
    NODES[random_range(0..NODES.len())]
}

/// Only faults that have found a victim are counted.
fn inject(world: &mut World, node: NodeId, fault: Fault) -> Result<()> {
    let (time, now) = (between(200.0, 12_000.0), world.now);
    // Two damaged logs may have had the only copies of an entry.
    let may_damage = world
        .machines
        .iter()
        .all(|(other, it)| *other == node || !it.has_flipped_bits);
    let machine = world.machine(node);
    let name = match fault {
        Kill => return world.end("fault: kill", node, false),
        PowerCut => return world.end("fault: power cut", node, true),
        PowerCutOfAll => {
            return NODES
                .into_iter()
                .try_for_each(|node| world.end("fault: power cut", node, true));
        }
        PowerCutAfterVote => {
            world.network.cuts_next_voter = true;
            return Ok(());
        }
        Pause if machine.process.is_some() => {
            machine.paused_until = now + time;
            "fault: process paused"
        }
        SlowWork => {
            machine
                .slow_until
                .values_mut()
                .filter(|_| random_bool(0.3))
                .for_each(|until| *until = now + time);
            "fault: slow disk or threads"
        }
        Partition => {
            let (links, is_total) = (
                NODES.into_iter().flat_map(|it| [(node, it), (it, node)]),
                random(),
            );
            for link in links.filter(|_| is_total || random()) {
                world.network.cut.push(link);
                world.after(time, node, move |world, _| {
                    let cut = &mut world.network.cut;
                    if let Some(at) = cut.iter().position(|it| *it == link) {
                        cut.remove(at);
                    }
                    Ok(())
                });
            }
            "fault: partition"
        }
        BadNetwork => {
            world.network.unreliability = random_range(0.0..0.1);
            world.after(time, node, |world, _| Ok(world.network.unreliability = 0.0));
            return Ok(());
        }
        Handover => {
            there_and_back(world);
            return Ok(());
        }
        LogFails => {
            machine
                .disk
                .fail_after(random::<bool>().then(|| random_range(0..30)));
            machine.disk.fail_after_reuse(Some(random_range(2..8)));
            "fault: write or sync of the log fails"
        }
        StoreFails => {
            machine.engine.is_failing.store(true, Relaxed);
            "fault: write of the store fails"
        }
        FullDisk => {
            machine.disk.set_full(true);
            world.after(time, node, |world, node| {
                Ok(world.machine(node).disk.set_full(false))
            });
            "fault: full disk"
        }
        FlippedBit if may_damage && machine.process.is_some() => {
            machine.has_flipped_bits = true;
            machine.disk.flip_any_bit()?;
            "fault: bit of the log flipped"
        }
        ClockJump => {
            machine.clock_ahead = between(100.0, 30_000.0);
            "fault: wall clock set"
        }
        KilledActor => {
            let Some(tree) = machine.server().map(|server| &server.tree) else {
                return Ok(());
            };
            let actor = tree
                .tree("/")
                .into_iter()
                .filter(|row| row.path != "/")
                .choose(&mut rng());
            if actor.is_none_or(|actor| tree.kill(&actor.path).is_err()) {
                return Ok(());
            }
            "fault: actor killed"
        }
        CrashLoop => {
            let child = ["mailboxes", "queues"][random_range(0..2)];
            crash_loop(world, node, format!("/tenants/default/{child}"), 6);
            return Ok(());
        }
        Pause | FlippedBit => return Ok(()),
    };
    world.note_and_count(node, name);
    Ok(())
}

/// Kills an actor so often that its supervisor exceeds its restart intensity and is restarted itself.
fn crash_loop(world: &mut World, node: NodeId, path: String, kills: u8) {
    world.after(between(100.0, 600.0), node, move |world, node| {
        let server = world.machine(node).server();
        if server.is_some_and(|server| server.tree.kill(&path).is_ok()) {
            world.note_and_count(node, "fault: actor killed in a loop");
        }
        if kills > 1 && !world.is_healed {
            crash_loop(world, node, path, kills - 1);
        }
        Ok(())
    });
}

/// Makes a node lead again while its committer still works for its last term.
fn there_and_back(world: &mut World) {
    let Some(leader) = world.raft.leader() else { return };
    let other = NODES
        .into_iter()
        .filter(|it| *it != leader)
        .choose(&mut rng())
        .unwrap_or(leader);
    let there = between(200.0, 1000.0);
    let back = there + between(200.0, 1000.0);
    let end = world.now + back + between(100.0, 1000.0);
    let kinds = world.machine(leader).slow_until.iter_mut();
    kinds
        .filter(|(kind, _)| kind.contains("committer"))
        .for_each(|(_, until)| *until = end);
    for (delay, from, to) in [(there, leader, other), (back, other, leader)] {
        world.after(delay, from, move |world, from| Ok(hand_over(world, from, to)));
    }
}

fn hand_over(world: &mut World, from: NodeId, to: NodeId) {
    let transfer = |server: crate::server::Server| async move { drop(server.consensus.transfer(to).await) };
    if world.raft.leader() == Some(from) && world.machines[&from].spawn(transfer) {
        world.note_and_count(from, "fault: handover");
    }
}

impl World {
    /// Ends the process of a node, if it has one.
    pub(crate) fn end(&mut self, fault: &'static str, node: NodeId, is_power_cut: bool) -> Result<()> {
        if self.machines[&node].process.is_none() {
            return Ok(());
        }
        self.note_and_count(node, fault);
        self.stop(node, is_power_cut)
    }
}

/// Cancels the faults that have not struck yet. The others end by themselves.
pub(crate) fn heal(world: &mut World) {
    (world.is_healed, world.network.cuts_next_voter) = (true, false);
    for machine in world.machines.values() {
        machine.disk.fail_after(None);
        machine.disk.fail_after_reuse(None);
        machine.engine.is_failing.store(false, Relaxed);
    }
}
