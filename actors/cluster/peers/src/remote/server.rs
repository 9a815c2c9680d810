//! The remote actor that takes the calls of one connection.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use consensus::MAX_MESSAGE_OCTETS;
use message::id::NodeId;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use supervision::boxed;
use tokio::{sync::Semaphore, time::timeout};

use super::{
    Invitation, MAX_CALL_LIMIT, MAX_PENDING_OCTETS, RemoteMsg, permits,
    session::{ActorSession, StopOnDrop},
};
use crate::{
    handlers::{Handlers, Job, RAFT, busy},
    network::NetworkTasks,
    stream::{FAILED, HANDSHAKE_LIMIT, OK, PeerStream, check_size},
};

/// Answers the calls of a node until the connection is closed.
pub(crate) async fn serve(from: NodeId, mut stream: PeerStream, handlers: Handlers) -> io::Result<()> {
    let gateway = RemoteGateway::new(from, handlers);
    let ticket = gateway.ticket;
    let (gateway, _) = Actor::spawn(None, gateway, ()).await.map_err(io::Error::other)?;
    let gateway = StopOnDrop(gateway.get_cell());
    let actor = gateway.0.get_id().pid();
    let invitation = postcard::to_vec(&Invitation { actor, ticket }).map_err(io::Error::other)?;
    stream.send(&invitation).await?;
    let session = timeout(HANDSHAKE_LIMIT, ActorSession::start(stream, true)).await??;
    session.ended().await;
    Ok(())
}

#[derive(Clone)]
struct RemoteGateway {
    from: NodeId,
    ticket: u128,
    handlers: Handlers,
    pending: Arc<Semaphore>,
}

impl Actor for RemoteGateway {
    type Msg = RemoteMsg;
    type Arguments = ();
    type State = NetworkTasks;

    async fn pre_start(&self, _: ActorRef<RemoteMsg>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        Ok(NetworkTasks::new())
    }

    async fn handle(
        &self,
        _: ActorRef<RemoteMsg>,
        msg: RemoteMsg,
        tasks: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let RemoteMsg::Call(ticket, service, limit, request, reply) = msg;
        if ticket != self.ticket {
            return Ok(());
        }
        let (gateway, limit) = (self.clone(), Duration::from_millis(limit).min(MAX_CALL_LIMIT));
        while tasks.try_join_next().is_some() {}
        tasks.spawn(boxed(async move {
            let _ = reply.send(match gateway.answer(&service, request.into(), limit).await {
                Ok(answer) => [&*answer, &[OK]].concat(),
                Err(why) => [why.to_string().as_bytes(), &[FAILED]].concat(),
            });
        }));
        Ok(())
    }
}

impl RemoteGateway {
    fn new(from: NodeId, handlers: Handlers) -> Self {
        Self {
            from,
            ticket: rand::random(),
            handlers,
            // Allow twice as many pending bytes as the client does, because a client may get an answer, and send more, before the
            // request's permit is released here.
            pending: Arc::new(Semaphore::new(2 * MAX_PENDING_OCTETS)),
        }
    }

    async fn answer(self, service: &str, request: Bytes, limit: Duration) -> io::Result<Bytes> {
        let permit = self
            .pending
            .try_acquire_many_owned(permits(&request))
            .map_err(|_| busy())?;
        let handler = self.handlers.service(service)?;
        let work = async move { handler(self.from, request).await };
        let answer = match service {
            RAFT => timeout(limit, work).await??,
            _ => Job::submit(&self.handlers.get(|it| &it.gateway)?, permit, limit, work).await?,
        };
        check_size(answer.len(), MAX_MESSAGE_OCTETS)?;
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_cannot_call_the_actor_of_another_connection() {
        let [own, other] = [1, 2].map(|node| RemoteGateway::new(NodeId::new(node), Handlers::default()));
        let (actor, _) = Actor::spawn(None, own.clone(), ()).await.unwrap();
        for (ticket, is_answered) in [(other.ticket, false), (own.ticket, true)] {
            let call = |reply| RemoteMsg::Call(ticket, RAFT.to_owned(), 1, Vec::new(), reply);
            assert_eq!(actor.call(call, None).await.unwrap().is_success(), is_answered);
        }
    }
}
