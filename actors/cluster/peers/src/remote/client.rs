//! Calls the remote actor of one node, over a connection that is opened when it is needed.

use std::{io, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use consensus::MAX_MESSAGE_OCTETS;
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use message::id::NodeId;
use parking_lot::Mutex;
use ractor::{ActorRef, rpc::CallResult};
use supervision::{boxed, catching, report_panic};
use tokio::{sync::Semaphore, time::timeout};

use super::{Invitation, MAX_CALL_LIMIT, MAX_PENDING_OCTETS, RemoteMsg, permits, session::ActorSession};
use crate::{
    endpoint::LocalEndpoint,
    stream::{
        FAILED, HANDSHAKE_LIMIT, MAX_SMALL_FRAME, Purpose, SILENCE_LIMIT, answer_of, check_size, closed,
    },
};

/// An attempt to connect, whose result all callers share.
type Attempt = Shared<BoxFuture<'static, Result<Arc<Connection>, Arc<io::Error>>>>;

pub(crate) struct RemoteClient {
    endpoint: Arc<LocalEndpoint>,
    to: NodeId,
    latest: Mutex<Option<Attempt>>,
    pending: Arc<Semaphore>,
}

impl RemoteClient {
    pub(crate) fn new(endpoint: &Arc<LocalEndpoint>, to: NodeId) -> Self {
        Self {
            endpoint: Arc::clone(endpoint),
            to,
            latest: Mutex::default(),
            pending: Arc::new(Semaphore::new(MAX_PENDING_OCTETS)),
        }
    }

    pub(crate) async fn call(
        &self,
        service: &'static str,
        request: Bytes,
        limit: Duration,
    ) -> io::Result<Bytes> {
        check_size(request.len(), MAX_MESSAGE_OCTETS)?;
        let limit = limit.min(MAX_CALL_LIMIT);
        let call = async {
            let permit = Arc::clone(&self.pending)
                .acquire_many_owned(permits(&request))
                .await;
            let connection = self
                .connect()
                .await
                .map_err(|why| io::Error::new(why.kind(), why))?;
            #[expect(
                clippy::disallowed_methods,
                reason = "the request stays in the library's queue if the caller gives up, so the permit must outlive the caller"
            )]
            let task = tokio::spawn(boxed(async move {
                let _permit = permit;
                connection.call(service, request, limit).await
            }));
            task.await?
        };
        timeout(limit, call).await?
    }

    /// Closes the connection. Its calls fail, and the next one connects again.
    pub(crate) fn disconnect(&self) {
        if let Some(Ok(connection)) = self.latest.lock().as_ref().and_then(Shared::peek) {
            connection.session.close();
        }
    }

    fn connect(&self) -> Attempt {
        let mut latest = self.latest.lock();
        latest.take_if(|attempt| match attempt.peek() {
            Some(Ok(connection)) => !connection.session.is_open(),
            Some(Err(_)) => true,
            None => false,
        });
        let attempt = latest.get_or_insert_with(|| {
            let open = Connection::open(Arc::clone(&self.endpoint), self.to);
            let open = async {
                // A shared future that has panicked would panic again in every later caller.
                match catching(pin!(timeout(HANDSHAKE_LIMIT, open))).await {
                    Ok(opened) => opened?,
                    Err(panic) => {
                        report_panic("connection to another node", panic.clone());
                        Err(io::Error::other(panic))
                    }
                }
            };
            let attempt = open
                .map(|opened| opened.map(Arc::new).map_err(Arc::new))
                .boxed()
                .shared();
            #[expect(
                clippy::disallowed_methods,
                reason = "all callers share the attempt, which continues if they give up"
            )]
            tokio::spawn(boxed(attempt.clone()));
            attempt
        });
        attempt.clone()
    }
}

struct Connection {
    session: ActorSession,
    actor: ActorRef<RemoteMsg>,
    ticket: u128,
}

impl Connection {
    async fn open(endpoint: Arc<LocalEndpoint>, to: NodeId) -> io::Result<Self> {
        let mut stream = endpoint.dial(to, Purpose::Actors).await?;
        let invitation = stream.receive(MAX_SMALL_FRAME).await?;
        let Invitation { actor, ticket } = postcard::from_bytes(&invitation).map_err(io::Error::other)?;
        let session = ActorSession::start(stream, false).await?;
        let actor = session.remote_actor(actor).ok_or_else(closed)?.into();
        Ok(Self {
            session,
            actor,
            ticket,
        })
    }

    async fn call(&self, service: &str, request: Bytes, limit: Duration) -> io::Result<Bytes> {
        let millis = limit.as_millis() as u64;
        let call = |reply| RemoteMsg::Call(self.ticket, service.to_owned(), millis, request.into(), reply);
        // The server answers every call within its limit, at least with an error.
        match self.actor.call(call, Some(limit + SILENCE_LIMIT)).await {
            Ok(CallResult::Success(mut answer)) => answer_of(answer.pop().unwrap_or(FAILED), answer),
            _ => {
                self.session.close();
                Err(closed())
            }
        }
    }
}
