//! The loop of events. A step is one event on one node, and then all tasks of that node until they wait.
//!
//! Code on a node reaches the world only by [`post`]. An error of an action is a broken promise, and ends the run.

use std::{cell::RefCell, collections::BTreeMap, fmt, time::Duration};

use anyhow::{Context as _, Result, ensure};
use message::id::NodeId;
use rand::random;
use store::simulation::SCHEDULER;

use crate::{
    clients, faults, machine::Machine, mail::MailPromises, network::Network, replicas::RaftPromises, system,
};

pub(crate) const NODES: [NodeId; 3] = [NodeId::new(1), NodeId::new(2), NodeId::new(3)];

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(60);
/// How long a cluster without faults may take for each stage of its recovery.
const PROGRESS_LIMIT: Duration = Duration::from_secs(90);

type Action = Box<dyn FnOnce(&mut World, NodeId) -> Result<()>>;

thread_local! {
    static POSTED: RefCell<Vec<Action>> = RefCell::default();
}

/// Has an action taken at the end of this step, with the node that runs.
pub(crate) fn post(action: impl FnOnce(&mut World, NodeId) -> Result<()> + 'static) {
    POSTED.with_borrow_mut(|posted| posted.push(Box::new(action)));
}

/// A time between so many milliseconds. All orders of magnitude are equally likely.
pub(crate) fn between(least: f64, most: f64) -> Duration {
    Duration::from_secs_f64(least * (most / least).powf(random()) / 1000.0)
}

#[derive(Default)]
pub(crate) struct World {
    pub(crate) now: Duration,
    pub(crate) machines: BTreeMap<NodeId, Machine>,
    pub(crate) network: Network,
    pub(crate) raft: RaftPromises,
    pub(crate) mail: MailPromises,
    /// No faults and clients are started any more.
    pub(crate) is_healed: bool,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    /// Of the event log.
    pub(crate) hash: blake3::Hasher,
    pub(crate) prints_log: bool,
    /// By their time, and then in the order in which they were planned.
    events: BTreeMap<(Duration, u64), (NodeId, Action)>,
    planned: u64,
}

impl World {
    /// Forms a cluster, injects faults under load, ends them, and waits until all mail is delivered.
    pub(crate) fn run(&mut self) -> Result<()> {
        SCHEDULER.get_or_init(|| |kind, job| post(move |world, node| world.plan_job(node, kind, job)));
        for node in NODES {
            self.machines.insert(node, Machine::new(node)?);
            self.after(Duration::ZERO, node, Self::tick);
            self.after(Duration::ZERO, node, Self::start);
        }
        self.until("the cluster is formed", Self::is_settled)?;
        self.after(Duration::ZERO, NODES[0], clients::create_accounts);
        self.until("the accounts are created", |world| world.mail.has_accounts())?;
        clients::plan(self);
        faults::plan(self);
        let end = self.now + FAULT_TIME;
        self.until("the faults end", |world| world.now >= end)?;
        faults::heal(self);
        self.until("all nodes are up to date", Self::is_settled)?;
        for node in NODES {
            self.after(Duration::ZERO, node, clients::send_until_accepted);
        }
        self.until("all nodes accept mail", |world| {
            world.mail.served.len() == NODES.len()
        })?;
        self.until("all mail is delivered", |world| {
            world.mail.is_spool_empty && world.is_settled()
        })?;
        NODES.into_iter().try_for_each(|node| self.check_at_end(node))
    }

    fn until(&mut self, goal: &str, is_reached: impl Fn(&Self) -> bool) -> Result<()> {
        let deadline = self.now + PROGRESS_LIMIT;
        while !is_reached(self) {
            ensure!(
                self.now < deadline,
                "no progress: {PROGRESS_LIMIT:?} are not enough until {goal}"
            );
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<()> {
        let ((at, _), (node, action)) = self.events.pop_first().context("no events")?;
        self.now = at;
        self.count("steps");
        let (monotonic, wall) = self.machines[&node].clocks(at);
        system::set_time(monotonic, wall);
        action(self, node)?;
        self.machines[&node].run_tasks(at);
        POSTED
            .take()
            .into_iter()
            .try_for_each(|action| action(self, node))
    }

    /// Lets the timers of a node expire. They are late by up to the time between these events.
    fn tick(&mut self, node: NodeId) -> Result<()> {
        self.after(between(5.0, 40.0), node, Self::tick);
        Ok(())
    }

    pub(crate) fn after(
        &mut self,
        delay: Duration,
        node: NodeId,
        action: impl FnOnce(&mut Self, NodeId) -> Result<()> + 'static,
    ) {
        self.planned += 1;
        self.events
            .insert((self.now + delay, self.planned), (node, Box::new(action)));
    }

    pub(crate) fn machine(&mut self, node: NodeId) -> &mut Machine {
        self.machines.get_mut(&node).expect("one of the nodes")
    }

    /// Adds a line to the event log.
    pub(crate) fn note(&mut self, node: NodeId, what: impl fmt::Display) {
        let line = format!("{:10.6} node {node}: {what}", self.now.as_secs_f64());
        self.hash.update(line.as_bytes());
        if self.prints_log {
            println!("{line}");
        }
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub(crate) fn note_and_count(&mut self, node: NodeId, what: &'static str) {
        self.note(node, what);
        self.count(what);
    }
}
