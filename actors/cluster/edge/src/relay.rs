//! Runs one connection in a task, and passes its bytes on in both directions.

use std::{
    cell::RefCell,
    future::poll_fn,
    io,
    pin::{Pin, pin},
    task::{Poll, ready},
    time::Duration,
};

use supervision::{Tasks, catching, report_panic};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf, split},
    task::AbortHandle,
    time::timeout,
};

use crate::wire::within;

/// How long a side may block writes by not reading, and how long a server may go on after its client has finished.
const PATIENCE: Duration = Duration::from_secs(300);

/// How long a client is still read after the server has finished. Closing a socket with unread input would destroy the last reply.
const LINGER: Duration = Duration::from_secs(2);

thread_local! {
    /// The read buffer, which all connections of a thread share, so that idle connections need none.
    static READ_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; 16 << 10]);
}

/// How one direction has ended.
enum End {
    /// The sender has finished, and the receiver knows.
    Finished,
    SenderBroken,
    ReceiverBroken,
}

/// Starts the task of one connection. A panic in the task is reported, and closes only that connection: untrusted clients must not
/// be able to crash the actor that has all other connections.
pub(crate) fn spawn_connection(
    tasks: &mut Tasks,
    name: &'static str,
    connection: impl Future<Output = ()> + Send + 'static,
) -> AbortHandle {
    // Pinned inside the task, the future would take its memory twice.
    let mut connection = Box::pin(connection);
    tasks.spawn(name, async move {
        if let Err(panic) = catching(connection.as_mut()).await {
            report_panic(&format!("{name} of an edge"), panic);
        }
    })
}

/// Relays bytes in both directions until the connection has ended.
pub(crate) async fn relay(client: impl AsyncRead + AsyncWrite, server: impl AsyncRead + AsyncWrite) {
    let (from_client, to_client) = split(client);
    let (from_server, to_server) = split(server);
    let mut requests = pin!(forward(from_client, to_server));
    let mut replies = pin!(forward(from_server, to_client));

    tokio::select! {
        end = &mut requests => {
            // A server that has stopped reading may still have sent a reply that says why, so wait for its replies.
            if !matches!(end, End::SenderBroken) {
                drop(timeout(PATIENCE, replies).await);
            }
        }
        end = &mut replies => {
            if matches!(end, End::Finished) {
                drop(timeout(LINGER, requests).await);
            }
        }
    }
}

async fn forward(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> End {
    loop {
        let Ok(bytes) = read(&mut from).await else {
            return End::SenderBroken;
        };
        if bytes.is_empty() {
            return match to.shutdown().await {
                Ok(()) => End::Finished,
                Err(_) => End::ReceiverBroken,
            };
        }
        if within(PATIENCE, to.write_all(&bytes)).await.is_err() {
            return End::ReceiverBroken;
        }
    }
}

/// Reads the bytes that have arrived. The result is empty at the end of the input.
async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    poll_fn(|context| {
        READ_BUFFER.with_borrow_mut(|buffer| {
            let mut buffer = ReadBuf::new(buffer);
            ready!(Pin::new(&mut *from).poll_read(context, &mut buffer))?;
            Poll::Ready(Ok(buffer.filled().to_vec()))
        })
    })
    .await
}
