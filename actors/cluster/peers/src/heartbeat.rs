//! Asks another node for its report, and measures the offset of its clock.

use std::{io, sync::Arc, time::Duration};

use bytes::Buf as _;
use runtime::clock::Clock;
use tokio::time::{Instant, timeout};

use crate::{network::PeerReport, pool::StreamPool, stream::MAX_SMALL_FRAME};

/// The timeout for a heartbeat's answer. It is short enough for a second attempt before the node counts as unreachable.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

pub(crate) async fn heartbeat(streams: &Arc<StreamPool>, clock: Clock) -> io::Result<PeerReport> {
    let (began, sent) = (Instant::now(), clock.timestamp());
    let mut report = timeout(ANSWER_LIMIT, streams.call(&[], MAX_SMALL_FRAME)).await??;
    let round_trip = began.elapsed();
    // If this node was suspended meanwhile, the answer says nothing about the clocks.
    if round_trip > ANSWER_LIMIT {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let (theirs, ours) = (report.try_get_i64()?, (sent + round_trip / 2).as_millis());
    Ok(PeerReport {
        report,
        clock_offset_millis: theirs.saturating_sub_unsigned(ours),
        round_trip,
        at: began + round_trip,
    })
}
