//! Addresses and actors without a tree, for tests.

use std::marker::PhantomData;
use std::sync::Arc;

use tokio::sync::mpsc;

use crate::actor::Actor;
use crate::address::Address;
use crate::context::Context;
use crate::error::ActorError;
use crate::run::Run;
use crate::runner::spawn;
use crate::settings::Settings;
use crate::slot::{Phase, Slot, SlotChildren};
use crate::tree::Tree;

/// Receives the messages sent to an address from [`Address::detached`].
#[derive(Debug)]
pub struct Inbox<M>(mpsc::UnboundedReceiver<M>);

impl<M> Inbox<M> {
    /// Waits for the next message sent to the detached address.
    pub async fn next(&mut self) -> Option<M> {
        self.0.recv().await
    }
}

impl<M: Send + 'static> Address<M> {
    /// Makes an address whose messages go to the returned inbox, for tests. Needs a tokio runtime.
    pub fn detached() -> (Self, Inbox<M>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let address = alone::<Forwarder<M>>(Settings::default(), sender);
        (address, Inbox(receiver))
    }

    /// Makes an address without an actor, so that every message sent to it fails.
    pub fn closed() -> Self {
        Self::new(Slot::new(
            Arc::from("closed"),
            "closed",
            SlotChildren::Nothing,
            Phase::Closed,
        ))
    }
}

/// Starts an actor without a supervisor. Needs a tokio runtime.
pub fn alone<A: Actor>(settings: Settings, args: A::Args) -> Address<A::Msg> {
    let slot = Slot::new(
        Arc::from("alone"),
        A::CLASS,
        SlotChildren::Nothing,
        Phase::Waiting,
    );
    let tree = Tree::new(settings);
    Run::start_root(&slot, |run| spawn::<A>(run, |_, _| args), &tree);
    Address::new(slot)
}

struct Forwarder<M>(PhantomData<fn() -> M>);

impl<M: Send + 'static> Actor for Forwarder<M> {
    const CLASS: &'static str = "forwarder";
    type Msg = M;
    type Args = mpsc::UnboundedSender<M>;
    type State = mpsc::UnboundedSender<M>;

    async fn pre_start(_: &Context<M>, sender: Self::Args) -> Result<Self::State, ActorError> {
        Ok(sender)
    }

    async fn handle(_: &Context<M>, msg: M, sender: &mut Self::State) -> Result<(), ActorError> {
        // If the inbox was dropped, the message is dropped too, and the caller gets an error.
        let _ = sender.send(msg);
        Ok(())
    }
}
