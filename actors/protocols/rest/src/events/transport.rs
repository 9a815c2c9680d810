//! Sends events as server-sent events, or over a WebSocket (RFC 6455).

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _, future::BoxFuture, stream};
use http_listener::{
    http::{self, Request, Response},
    websocket::{CLIENT_LIMIT, PING_INTERVAL, accept_websocket},
};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use operation_schema::Problem;
use tokio::{
    sync::mpsc,
    time::{Instant, Interval, MissedTickBehavior, interval_at, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::protocol::{CloseFrame, Message, Role, WebSocketConfig, frame::coding::CloseCode},
};

use super::stream::EventSource;

/// The most bytes of a message from the client, which is ignored, and the size of the buffer for it.
const MAX_INPUT: usize = 512;

/// The most bytes of frames that may wait for the client. This is more than an event with all recipients of a message has.
const MAX_OUTPUT: usize = 1 << 20;

/// How events are sent to a client.
pub(super) enum Transport {
    Body(mpsc::Sender<Bytes>),
    WebSocket(OnUpgrade),
}

/// The response with which a stream begins, and the transport for its events.
pub(super) fn accept(request: &mut Request) -> Result<(Response, Transport), Problem> {
    if !request
        .header("upgrade")
        .is_some_and(|to| to.eq_ignore_ascii_case("websocket"))
    {
        let (sender, mut receiver) = mpsc::channel(1);
        let body = stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok);
        return Ok((http::event_stream(Box::pin(body)), Transport::Body(sender)));
    }
    accept_websocket(request).map(|(response, upgrade)| (response, Transport::WebSocket(upgrade)))
}

impl Transport {
    /// Sends events until the client or the source ends.
    pub(super) fn run(self, source: EventSource) -> BoxFuture<'static, ()> {
        match self {
            Self::Body(body) => Box::pin(send_body(body, source)),
            Self::WebSocket(upgrade) => Box::pin(send_frames(upgrade, source)),
        }
    }
}

fn pings() -> Interval {
    let mut pings = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    pings
}

/// Sends server-sent events into the response body. The listener closes the connection of a client that does not read.
async fn send_body(body: mpsc::Sender<Bytes>, mut source: EventSource) {
    let mut pings = pings();
    while let Ok(place) = body.reserve().await {
        let text = tokio::select! {
            () = body.closed() => None,
            _ = pings.tick() => source.credential.current().map(|_| ": ping\n\n".to_owned()),
            next = source.next() => next.map(|(id, event)| format!("id: {id}\ndata: {event}\n\n")),
        };
        let Some(text) = text else { return };
        place.send(text.into());
    }
}

async fn send_frames(upgrade: OnUpgrade, mut source: EventSource) {
    let Ok(upgraded) = upgrade.await else { return };
    let config = WebSocketConfig::default()
        .read_buffer_size(MAX_INPUT)
        .max_frame_size(Some(MAX_INPUT))
        .max_message_size(Some(MAX_INPUT))
        .write_buffer_size(0)
        .max_write_buffer_size(MAX_OUTPUT);
    let mut socket =
        WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
    let (mut pings, mut heard) = (pings(), Instant::now());
    loop {
        let frame = tokio::select! {
            // Reading also answers pings, and the client's close frame.
            read = socket.next() => match read {
                Some(Ok(_)) => {
                    heard = Instant::now();
                    continue;
                }
                Some(Err(_)) | None => None,
            },
            _ = pings.tick() => {
                let is_alive = heard.elapsed() < CLIENT_LIMIT && source.credential.current().is_some();
                is_alive.then(|| Message::Ping(Bytes::new()))
            }
            next = source.next() => next.map(|(_, event)| Message::text(event.to_string())),
        };
        let close = CloseFrame {
            code: CloseCode::Away,
            reason: "".into(),
        };
        let is_last = frame.is_none();
        let sent = timeout(
            CLIENT_LIMIT,
            socket.send(frame.unwrap_or(Message::Close(Some(close)))),
        )
        .await;
        if is_last || !matches!(sent, Ok(Ok(()))) {
            return;
        }
    }
}
