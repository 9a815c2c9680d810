//! Connections that only carry a push stream share one actor, because an actor would be two thirds of the memory of each. Ending
//! the shared one, as a shutdown does, ends them all. Their tasks stay with the supervisor, and still count for its limit.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use message::id::ConnectionId;
use supervision::{Actor as _, Address, Settings};
use tokio::sync::watch;

use super::{Msg, State, WebConnection, activity::Activity};

/// Stops the actor of a connection, and then does its work. Never returns.
pub(super) async fn detach<T>(state: &State, actor: &Address<Msg>) -> T {
    if let Some(mut shared) = shared_actor(state) {
        // A call, because the actor may still be starting.
        let _ = Box::pin(actor.call(WebConnection::START_LIMIT, Msg::Detach)).await;
        let _ = shared.changed().await;
        state.activity.drain();
    }
    std::future::pending().await
}

/// A channel that is closed when the shared actor ends; `None` if that cannot be started.
fn shared_actor(state: &State) -> Option<watch::Receiver<()>> {
    let listener = &state.listener;
    let mut shared = listener.streams.lock();
    if shared.as_ref().is_none_or(|it| it.has_changed().is_err()) {
        let (id, (sender, receiver)): (ConnectionId, _) =
            (listener.site.load().admin.ids.id(), watch::channel(()));
        let args = Arc::new(State {
            listener: Arc::clone(listener),
            security: state.security.clone(),
            peer: SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
            activity: Activity::new(),
        });
        let draining = args.activity.draining();
        let task = |_| async move {
            draining.await;
            drop(sender);
        };
        let reservation = listener.connections.reserve().ok()?;
        reservation
            .start_with(id.to_string(), move |_: &Settings| Arc::clone(&args), task)
            .ok()?;
        *shared = Some(receiver);
    }
    shared.clone()
}
