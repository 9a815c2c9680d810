//! A connection of HTTP/1. hyper has two buffers of 8 KiB or more for it, which is most of what a Ping of ActiveSync would cost. So
//! while a handler [waits](crate::http::WaitingMark), hyper's connection is dropped. A new one writes the response,
//! unless that is a stream of events, which is written here.

use std::{
    convert::Infallible,
    future::{poll_fn, ready},
    io,
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use http_body_util::BodyExt as _;
use hyper::{
    Request, Response, Version,
    body::Incoming,
    header::{CONNECTION, CONTENT_TYPE},
    server::conn::http1::{Builder, UpgradeableConnection},
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use supervision::Address;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use super::{
    Msg, State,
    activity::WatchedBody,
    detach::detach,
    exchange,
    socket::{LentSocket, MAX_BUFFER, drive},
};
use crate::http::EVENT_STREAM;

/// The request that is being answered.
struct CurrentRequest {
    answer: BoxFuture<'static, Response<WatchedBody>>,
    /// What a new connection is given to read instead of it, so that it asks for a response.
    substitute: &'static [u8],
}

#[derive(Clone, Default)]
struct SharedRequest(Arc<Mutex<Option<CurrentRequest>>>);

impl SharedRequest {
    fn lock(&self) -> MutexGuard<'_, Option<CurrentRequest>> {
        self.0.lock()
    }

    fn response(self) -> impl Future<Output = Result<Response<WatchedBody>, Infallible>> + Unpin {
        poll_fn(move |context| {
            let mut current = self.lock();
            let polled = current
                .as_mut()
                .map_or(Poll::Pending, |it| it.answer.poll_unpin(context));
            current.take_if(|_| polled.is_ready());
            polled.map(Ok)
        })
    }
}

const HTTP_10: &[u8] = b"POST / HTTP/1.0\r\n\r\n";

fn substitute(request: &Request<Incoming>) -> &'static [u8] {
    let fields = request.headers().get_all(CONNECTION).iter();
    let mut options = fields.flat_map(|field| field.as_bytes().split(|octet| *octet == b','));
    match request.version() {
        Version::HTTP_10 => HTTP_10,
        _ if options.any(|it| it.trim_ascii().eq_ignore_ascii_case(b"close")) => {
            b"POST / HTTP/1.1\r\nconnection: close\r\n\r\n"
        }
        _ => b"POST / HTTP/1.1\r\n\r\n",
    }
}

pub(super) async fn serve(mut socket: LentSocket, state: &Arc<State>, actor: Address<Msg>) -> io::Result<()> {
    let current = SharedRequest::default();
    loop {
        let Some((returned, mut unread)) = Box::pin(until_waiting(socket, state, &actor, &current)).await?
        else {
            return Ok(());
        };
        socket = returned;
        let Some(CurrentRequest {
            mut answer,
            substitute,
        }) = current.lock().take()
        else {
            return Err(io::Error::other("a request waits that has been answered"));
        };
        let mut octet = [0];
        let response = loop {
            tokio::select! {
                response = &mut answer => break response,
                // As hyper does, to notice that the client has gone.
                read = socket.read(&mut octet), if unread.is_empty() => match read? {
                    0 => return Ok(()),
                    _ => unread.extend(octet),
                },
            }
        };
        let kind = response.headers().get(CONTENT_TYPE);
        if substitute != HTTP_10 && kind.is_some_and(|kind| kind == EVENT_STREAM) {
            drop(answer);
            let limit = state.listener.site.load().config.web.timeout;
            return tokio::select! {
                written = Box::pin(write_events(socket, response, limit)) => written,
                never = detach(state, &actor) => never,
            };
        }
        socket.replayed = Bytes::from([substitute, &unread].concat());
        *current.lock() = Some(CurrentRequest {
            answer: ready(response).boxed(),
            substitute,
        });
    }
}

/// Writes a successful response in chunks, as the last one of its connection. RFC 9112 §7.1
fn write_events(
    mut socket: LentSocket,
    response: Response<WatchedBody>,
    limit: Duration,
) -> impl Future<Output = io::Result<()>> {
    let mut output = b"HTTP/1.1 200 OK\r\nconnection: close\r\ntransfer-encoding: chunked\r\n".to_vec();
    for (name, value) in response.headers() {
        output.extend([name.as_ref(), b": ".as_slice(), value.as_bytes(), b"\r\n"].concat());
    }
    output.extend(b"\r\n");
    let mut body = response.into_body();
    async move {
        let (mut is_last, mut ignored) = (false, [0; 16]);
        loop {
            let written = async { socket.write_all(&output).await.and(socket.flush().await) };
            timeout(limit, written).await??;
            if is_last {
                return Ok(());
            }
            drop(output);
            let frame = tokio::select! {
                frame = body.frame() => frame.transpose()?,
                // The client has gone, or sends a request that would never be answered.
                read = socket.read(&mut ignored) => return read.map(drop),
            };
            let data = frame.and_then(|frame| frame.into_data().ok()).unwrap_or_default();
            is_last = data.is_empty();
            output = [format!("{:x}\r\n", data.len()).as_bytes(), &data, b"\r\n"].concat();
        }
    }
}

/// Answers requests until one waits. Then it returns the socket, and what was read after this request.
async fn until_waiting(
    socket: LentSocket,
    state: &Arc<State>,
    actor: &Address<Msg>,
    current: &SharedRequest,
) -> io::Result<Option<(LentSocket, Vec<u8>)>> {
    let service = service_fn(|request| {
        state.activity.waiting.clear();
        // Boxed, so that a connection does not keep the memory of a request after it.
        current.lock().get_or_insert_with(|| CurrentRequest {
            substitute: substitute(&request),
            answer: exchange::answer(request, Arc::clone(state), actor.clone()).boxed(),
        });
        current.clone().response()
    });
    let mut builder = Builder::new();
    builder
        .max_buf_size(MAX_BUFFER as usize)
        .header_read_timeout(None);
    let mut connection = builder
        .serve_connection(TokioIo::new(socket), service)
        .with_upgrades();
    // Handlers run in this task, so it needs no waking for this.
    let is_waiting = poll_fn(
        |_| match state.activity.waiting.is_set() && current.lock().is_some() {
            true => Poll::Ready(()),
            false => Poll::Pending,
        },
    );
    let driven = drive(
        Pin::new(&mut connection),
        UpgradeableConnection::graceful_shutdown,
        state,
    );
    tokio::select! {
        biased;
        ended = driven => return ended.map(|()| None),
        () = is_waiting => {}
    }
    Ok(connection.into_parts().map(|parts| {
        let mut socket = parts.io.into_inner();
        let unread = [parts.read_buf, std::mem::take(&mut socket.replayed)].concat();
        (socket, unread)
    }))
}
