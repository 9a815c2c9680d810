//! Push as server-sent events. RFC 8620 §7.3
//!
//! A stream is only the body of a response. It has no task besides that of its connection, so that it costs little memory.

use std::time::Duration;

use bytes::Bytes;
use directory::credentials::connections::CredentialEnd;
use futures_util::stream;
use http_listener::{
    http::{self, Request, Response},
    websocket::PING_INTERVAL,
};
use hyper::{Version, header::CONNECTION};
use operation_schema::{Problem, Scope};
use telemetry::{JMAP_STREAMS_OPEN, metric::GaugeShare};
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, sleep_until},
};

use super::states::{StateWatch, is_bounded, state_change};
use crate::{call::JmapCall, error::Result, service::MAX_STREAMS};

/// The longest interval between pings that a client may ask for, in seconds.
const MAX_PING: u64 = 3600;

struct StateStream {
    watch: StateWatch,
    types: Option<Vec<String>>,
    /// The stream's first event, until it has been sent.
    first: Option<String>,
    closes_after_state: bool,
    has_sent_state: bool,
    ping: Option<Duration>,
    last_event: Instant,
    end_of_login: CredentialEnd,
    _open: OpenStream,
}

/// A guard that counts an open push stream against its user's limit, and in the metrics.
pub(super) type OpenStream = (OwnedSemaphorePermit, GaugeShare);

pub(super) fn open_stream(call: &JmapCall) -> Result<OpenStream> {
    let permit = call.service().streams.of(call.user).try_acquire_owned();
    let too_many = |_| Problem::too_many(format!("a user may have {MAX_STREAMS} streams"), PING_INTERVAL);
    Ok((permit.map_err(too_many)?, JMAP_STREAMS_OPEN.share(1)))
}

pub(crate) async fn respond(call: &JmapCall, request: Request) -> Result<Response> {
    call.require(Scope::MailRead)?;
    let parameter = |wanted| {
        request
            .query()
            .find(|(name, _)| name == wanted)
            .map(|(_, value)| value.into_owned())
    };
    let types = parameter("types").filter(|types| types != "*");
    let types = types.map(|types| Vec::from_iter(types.split(',').map(str::to_owned)));
    let ping = parameter("ping").map_or(Ok(0), |seconds| seconds.parse::<u64>());
    let closes = parameter("closeafter").unwrap_or_else(|| "no".to_owned());
    let (Ok(ping), true, "no" | "state") = (ping, is_bounded(types.as_deref()), closes.as_str()) else {
        return Err(Problem::malformed(
            "expected types, closeafter=state or no, and ping in seconds",
        ));
    };
    let last_id = request.header("last-event-id");
    let mut stream = Box::new(StateStream {
        _open: open_stream(call)?,
        watch: StateWatch::new(call.clone(), last_id)?,
        types,
        first: None,
        closes_after_state: closes == "state",
        has_sent_state: false,
        ping: (ping > 0).then(|| Duration::from_secs(ping.min(MAX_PING))),
        last_event: Instant::now(),
        end_of_login: call.end_of_login()?,
    });
    call.audit("events", Scope::MailRead).await?;
    // A client that waits for one change is not sent the present states, or its request would end at once.
    match stream.closes_after_state && last_id.is_none() {
        true => drop(stream.watch.changes().await?),
        false => stream.first = stream.state_event().await?,
    }
    request.waiting.set();

    let events = stream::unfold(stream, |mut stream| async {
        Some((Ok(Bytes::from(stream.next().await?)), stream))
    });
    let mut response = http::event_stream(Box::pin(events));
    // With `closeafter=state`, a client may wait for the end of the connection.
    if request.head.version == Version::HTTP_11 {
        http::set(&mut response, CONNECTION, "close");
    }
    Ok(response)
}

impl StateStream {
    /// The next event or comment; `None` at the end, which is also after an error: the client reconnects.
    async fn next(&mut self) -> Option<String> {
        if self.first.is_some() || (self.closes_after_state && self.has_sent_state) {
            return self.first.take();
        }
        let ping_due = self.ping.map(|ping| self.last_event + ping);
        let deadline = ping_due
            .into_iter()
            .fold(Instant::now() + PING_INTERVAL, Instant::min);
        loop {
            tokio::select! {
                biased;
                () = self.end_of_login.wait() => return None,
                () = self.watch.woken() => {}
                () = sleep_until(deadline) => break,
            }
            if let Some(event) = Box::pin(self.state_event()).await.ok()? {
                return Some(event);
            }
        }
        self.watch.call.check_login().ok()?;
        let Some(ping) = self.ping.filter(|_| ping_due == Some(deadline)) else {
            return Some(":\n\n".to_owned());
        };
        self.last_event = Instant::now();
        Some(format!(
            "event: ping\ndata: {{\"@type\":\"Ping\",\"interval\":{}}}\n\n",
            ping.as_secs()
        ))
    }

    async fn state_event(&mut self) -> Result<Option<String>> {
        self.watch.call.check_login()?;
        let Some(change) = state_change(&self.watch.changes().await?, self.types.as_deref()) else {
            return Ok(None);
        };
        (self.has_sent_state, self.last_event) = (true, Instant::now());
        Ok(Some(format!(
            "event: state\nid: {}\ndata: {change}\n\n",
            self.watch.push_state()
        )))
    }
}
