//! Adapts the log to the storage traits of openraft.

use std::{
    any::type_name_of_val,
    fmt::Debug,
    io::{self, ErrorKind},
    ops::{Bound, Range, RangeBounds},
    sync::{Arc, OnceLock},
};

use futures_util::{Stream, TryStreamExt as _, stream};
use message::id::NodeId;
use openraft::{
    LogState, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
    type_config::alias::{EntryOf, LogIdOf, VoteOf},
};
use store::simulation::SCHEDULER;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::oneshot,
};

use crate::{
    encoding::{Ballot, Types, encode, log_id, position, to_entry, to_record},
    log::{Log, LogPosition, LogRecord, Synced},
};

/// The most bytes of entries that are read at once, to be sent or applied.
pub(crate) const READ_OCTETS: usize = 2 << 20;

#[derive(Clone)]
pub(crate) struct LogStorage {
    pub(crate) log: Log,
    /// The first damage that a read has found.
    pub(crate) damage: Arc<OnceLock<String>>,
}

/// Runs blocking work on another thread. In single-threaded tests it runs in place.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if let Some(schedule) = SCHEDULER.get() {
        // In a simulation, time can pass before the work runs, and again before its caller continues.
        let place = type_name_of_val(&work).split('<').next();
        let (kind, (sender, receiver)) = (place.unwrap_or_default(), oneshot::channel());
        let finish = move |result| schedule(kind, Box::new(|| drop(sender.send(result))));
        schedule("blocking", Box::new(|| finish(work())));
        return receiver.await.map_err(io::Error::other)?;
    }
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => work(),
        #[expect(
            clippy::disallowed_methods,
            reason = "no actor waits here: Raft gets the panic as an error of its storage, and stops the node"
        )]
        _ => tokio::task::spawn_blocking(work).await?,
    }
}

/// Waits until a change of the log is durable.
async fn synced(change: impl FnOnce(Synced)) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    change(Box::new(|result| drop(sender.send(result))));
    receiver.await.map_err(io::Error::other)?
}

impl LogStorage {
    /// Waits until everything so far is durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        synced(|done| self.log.append(Vec::new(), done)).await
    }

    /// The position of an entry, if the log has it.
    pub(crate) async fn position_at(&self, index: u64) -> io::Result<Option<LogPosition>> {
        let records = self.records(index..index + 1, READ_OCTETS).await?;
        let purged = self.log.purged().filter(|purged| purged.index == index);
        Ok(records.first().map(|record| record.position).or(purged))
    }

    /// Aligns the log with a store whose last applied entry is `stored`, so that the log continues after that entry. The store may come
    /// from a snapshot.
    pub(crate) async fn continue_after(&mut self, stored: LogPosition, node: NodeId) -> io::Result<()> {
        if self
            .read_vote()
            .await?
            .is_none_or(|vote| vote.leader_id.term < stored.term)
        {
            self.save_vote(&VoteOf::<Types>::new(stored.term, node)).await?;
        }
        if self.position_at(stored.index).await? != Some(stored) {
            // The log's entries from this index on contradict a committed entry that the store has applied.
            self.log.truncate(stored.index);
            self.log.purge(stored);
        }
        self.flush().await
    }

    async fn records(&self, range: Range<u64>, max_octets: usize) -> io::Result<Vec<LogRecord>> {
        if let Some(records) = self.log.cached(range.clone(), max_octets) {
            return Ok(records);
        }
        let log = self.log.clone();
        let read = blocking(move || log.read(range, max_octets)).await;
        read.inspect_err(|error| {
            if error.kind() == ErrorKind::InvalidData {
                self.damage.get_or_init(|| error.to_string());
            }
        })
    }

    async fn entries(&self, range: Range<u64>, max_octets: usize) -> io::Result<Vec<EntryOf<Types>>> {
        let records = self.records(range, max_octets).await?;
        records.into_iter().map(to_entry).collect()
    }
}

fn half_open(range: impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    match range.end_bound() {
        Bound::Included(end) => start..end + 1,
        Bound::Excluded(end) => start..*end,
        Bound::Unbounded => start..u64::MAX,
    }
}

impl RaftLogReader<Types> for LogStorage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        self.entries(half_open(range), usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<EntryOf<Types>>> {
        self.entries(start..end, READ_OCTETS).await
    }

    /// Streams entries in parts, because a node may have gigabytes to apply.
    async fn entries_stream<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<EntryOf<Types>>> + Send {
        let parts = stream::try_unfold((&*self, half_open(range)), |(this, rest)| async move {
            if rest.is_empty() {
                return io::Result::Ok(None);
            }
            let entries = this.entries(rest.clone(), READ_OCTETS).await?;
            let rest = entries.last().map(|last| last.log_id.index + 1..rest.end);
            let entries: Vec<_> = entries.into_iter().map(Ok).collect();
            Ok(rest.map(|rest| (stream::iter(entries), (this, rest))))
        });
        parts.try_flatten()
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(Ballot::saved_in(&self.log)?.map(Ballot::vote))
    }
}

impl RaftLogStorage<Types> for LogStorage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        Ok(LogState {
            last_purged_log_id: self.log.purged().map(log_id),
            last_log_id: self.log.last().map(log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let vote = encode(&Ballot::from(*vote))?;
        synced(|done| self.log.save_vote(vote, done)).await
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: IOFlushed<Types>,
    ) -> io::Result<()> {
        let records = entries.into_iter().map(to_record).collect::<Result<_, _>>()?;
        self.log
            .append(records, Box::new(|result| flushed.io_completed(result)));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log.truncate(last.map_or(0, |last| last.index + 1));
        Ok(())
    }

    async fn purge(&mut self, up_to: LogIdOf<Types>) -> io::Result<()> {
        self.log.purge(position(up_to));
        Ok(())
    }
}
