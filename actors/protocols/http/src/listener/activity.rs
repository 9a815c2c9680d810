//! How long a connection waits for its client. It is measured by requests and bodies, not at the socket: in HTTP/2 a client
//! can keep the socket busy while it sends no request and takes no response.

use std::{
    collections::BTreeMap,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Frame, SizeHint};
use parking_lot::{Mutex, MutexGuard};
use runtime::admin::ByteStream;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout},
};

use crate::http::WaitingMark;

/// A client must send or read at least this many bytes of a body within `web.timeout`.
const PIECE: usize = 16 << 10;

/// The open requests of a connection, and whether it is to end.
pub(super) struct Activity {
    requests: Mutex<Requests>,
    pub(super) is_draining: watch::Sender<bool>,
    pub(super) waiting: WaitingMark,
}

struct Requests {
    count: u64,
    /// The open requests by their number, each with the time since which its response waits to be read. `None` while the server is
    /// working on it.
    open: BTreeMap<u64, Option<Instant>>,
    last_end: Instant,
}

impl Activity {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            requests: Mutex::new(Requests {
                count: 0,
                open: BTreeMap::new(),
                last_end: Instant::now(),
            }),
            is_draining: watch::Sender::new(false),
            waiting: WaitingMark::default(),
        })
    }

    pub(super) fn begin(self: &Arc<Self>) -> OpenRequest {
        let mut requests = self.requests();
        requests.count += 1;
        let number = requests.count;
        requests.open.insert(number, None);
        OpenRequest {
            activity: Arc::clone(self),
            number,
        }
    }

    pub(super) fn open_requests(&self) -> usize {
        self.requests().open.len()
    }

    /// Returns when there has been no request for `limit`, or a response has not been read for that long. Time before the call does
    /// not count.
    pub(super) async fn stalled(&self, limit: Duration) {
        let mut since = Instant::now();
        while since.elapsed() < limit {
            sleep_until(since + limit).await;
            let requests = self.requests();
            since = match requests.open.values().flatten().min() {
                Some(unread) => *unread,
                None if requests.open.is_empty() => requests.last_end,
                None => Instant::now(),
            };
        }
    }

    pub(super) fn drain(&self) {
        self.is_draining.send_replace(true);
    }

    /// Returns when the connection is to end.
    pub(super) fn draining(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut is_draining = self.is_draining.subscribe();
        async move { drop(is_draining.wait_for(|is_draining| *is_draining).await) }
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.requests.lock()
    }
}

/// Counts as an open request until it is dropped.
pub(super) struct OpenRequest {
    activity: Arc<Activity>,
    number: u64,
}

impl OpenRequest {
    /// Wraps a response body, so that the request counts as open until the body is sent.
    pub(super) fn answer(self, body: UnsyncBoxBody<Bytes, io::Error>) -> WatchedBody {
        self.set_unread(Some(Instant::now()));
        WatchedBody {
            request: self,
            body,
            rest: Bytes::new(),
        }
    }

    fn set_unread(&self, since: Option<Instant>) {
        self.activity.requests().open.insert(self.number, since);
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let mut requests = self.activity.requests();
        requests.open.remove(&self.number);
        requests.last_end = Instant::now();
    }
}

/// The body of a response, in pieces. hyper asks for the next piece when the client has room for it.
pub(super) struct WatchedBody {
    request: OpenRequest,
    body: UnsyncBoxBody<Bytes, io::Error>,
    rest: Bytes,
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        while self.rest.is_empty() {
            self.request.set_unread(None);
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(frame) => self.rest = frame?.into_data().unwrap_or_default(),
                None => return Poll::Ready(None),
            }
        }
        self.request.set_unread(Some(Instant::now()));
        let length = self.rest.len().min(PIECE);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let length = self.body.size_hint().exact();
        length.map_or_else(SizeHint::new, |length| {
            SizeHint::with_exact(length + self.rest.len() as u64)
        })
    }
}

/// The body of a request, which fails if the handler has to wait longer than `limit` for a piece of it.
pub(super) fn with_time_limit(body: ByteStream, limit: Duration) -> ByteStream {
    let pieces = stream::try_unfold((body, 0, limit), move |(mut body, received, left)| async move {
        let began = Instant::now();
        let next = timeout(left, body.next()).await;
        let next = next.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "it is sent too slowly"))?;
        let Some(data) = next.transpose()? else {
            return io::Result::Ok(None);
        };
        let state = match received + data.len() {
            PIECE.. => (body, 0, limit),
            received => (body, received, left.saturating_sub(began.elapsed())),
        };
        Ok(Some((data, state)))
    });
    Box::pin(pieces)
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt as _;
    use http_body_util::BodyExt as _;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn only_waiting_for_the_client_is_limited() {
        let activity = Activity::new();
        let stalls = async || timeout(10 * LIMIT, activity.stalled(LIMIT)).await.is_ok();
        assert!(stalls().await, "no request");
        let request = activity.begin();
        assert!(!stalls().await, "a slow handler");
        let events = stream::iter([Ok(vec![0; PIECE + 1].into())]).chain(stream::pending());
        let mut body = request.answer(crate::http::streamed("", Box::pin(events)).into_body());
        for length in [PIECE, 1] {
            let piece = body.frame().await.unwrap().unwrap().into_data().unwrap();
            assert_eq!(piece.len(), length);
            assert!(stalls().await, "an unread response");
        }
        assert!(timeout(LIMIT, body.frame()).await.is_err());
        assert!(!stalls().await, "a stream without news");
        drop(body);
        assert!(stalls().await, "no further request");
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_has_a_minimum_rate() {
        for (length, is_enough) in [(1, false), (PIECE / 2, true)] {
            let body = stream::iter(0..20).then(move |_| async move {
                tokio::time::sleep(LIMIT / 3).await;
                Ok(vec![0; length].into())
            });
            let read = with_time_limit(Box::pin(body), LIMIT).try_collect::<Vec<_>>();
            assert_eq!(read.await.is_ok(), is_enough);
        }
    }
}
