//! Carries Raft's requests and answers. Each has a delay of its own, so they overtake each other.

use std::{io, time::Duration};

use anyhow::Result;
use bytes::Bytes;
use consensus::{Ballot, Lane, Transport};
use futures_util::future::BoxFuture;
use message::id::NodeId;
use rand::random_bool;
use tokio::sync::oneshot;

use crate::world::{World, between, post};

#[derive(Default)]
pub(crate) struct Network {
    /// From which node to which nothing arrives. Partitions may overlap, so a link can be here twice.
    pub(crate) cut: Vec<(NodeId, NodeId)>,
    /// The probability of each fault of a frame.
    pub(crate) unreliability: f64,
    /// The next node that votes for another loses its power at once.
    pub(crate) cuts_next_voter: bool,
}

impl Network {
    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to))
    }
}

pub(crate) struct Link;

/// Dropping it is a connection that was reset.
type Caller = oneshot::Sender<Bytes>;

impl Transport for Link {
    fn call(&self, to: NodeId, _: Lane, request: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        let (caller, answer) = oneshot::channel();
        post(move |world, from| {
            world.note_vote(from, Ballot::on_the_wire(&request, None)?)?;
            if world.is_unlucky(from, "fault: frame repeated") {
                let again = request.clone();
                let repeat =
                    move |world: &mut World, to| world.receive(from, to, again, oneshot::channel().0);
                world.after(between(1.0, 10_000.0), to, repeat);
            }
            world.transmit(from, to, request, caller, move |world, request, caller| {
                world.receive(from, to, request, caller)
            })
        });
        Box::pin(async { answer.await.map_err(|_| io::ErrorKind::ConnectionReset.into()) })
    }
}

impl World {
    fn receive(&mut self, from: NodeId, to: NodeId, request: Bytes, caller: Caller) -> Result<()> {
        self.machines[&to].spawn(|server| async move {
            let Ok(answer) = server.consensus.handle(from, request.clone()).await else {
                return;
            };
            post(move |world, to| {
                let vote = Ballot::on_the_wire(&request, Some(&answer))?;
                world.note_vote(to, vote)?;
                if vote.is_some() && std::mem::take(&mut world.network.cuts_next_voter) {
                    world.after(Duration::ZERO, to, |world, node| {
                        world.end("fault: power cut after a vote", node, true)
                    });
                }
                world.transmit(to, from, answer, caller, |_, answer, caller| {
                    Ok(drop(caller.send(answer)))
                })
            });
        });
        Ok(())
    }

    fn transmit(
        &mut self,
        from: NodeId,
        to: NodeId,
        frame: Bytes,
        caller: Caller,
        arrive: impl FnOnce(&mut Self, Bytes, Caller) -> Result<()> + 'static,
    ) -> Result<()> {
        let name = blake3::hash(&frame).to_hex();
        self.note(
            from,
            format_args!("sends {name:.8} to {to}, {} octets", frame.len()),
        );
        if self.network.is_cut(from, to) || self.is_unlucky(from, "fault: frame dropped") {
            // The caller gives up before that.
            self.after(Duration::from_secs(30), from, |_, _| Ok(drop(caller)));
        } else if !self.is_unlucky(from, "fault: connection reset") {
            let longest = if self.is_unlucky(from, "fault: frame delayed") {
                10_000.0
            } else {
                10.0
            };
            self.after(between(longest / 100.0, longest), to, move |world, to| {
                world.note(to, format_args!("receives {name:.8}"));
                arrive(world, frame, caller)
            });
        }
        Ok(())
    }

    fn is_unlucky(&mut self, node: NodeId, fault: &'static str) -> bool {
        random_bool(self.network.unreliability)
            .then(|| self.note_and_count(node, fault))
            .is_some()
    }
}
