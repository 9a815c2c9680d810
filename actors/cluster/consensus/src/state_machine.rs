//! Writes committed entries to the store.
//!
//! These writes are not synced, and after a power cut each keyspace may have kept a different part of them. So a node
//! starts at its last *checkpoint*, which was synced. The entries that it had *applied* after that are written again as one
//! batch, so that no reader sees a record go back in time.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use futures_util::{Stream, TryStreamExt as _};
use message::id::NodeId;
use openraft::{
    EntryPayload, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StoredMembership,
    storage::{EntryResponder, RaftStateMachine},
    type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use store::{
    engine::Write,
    key::{Key, Keyspace},
    record::{self, Record},
    replica::{EvaluatedGroup, TaskAnswers, applied_key},
    store::Store,
    view::View,
};
use tokio::sync::{oneshot, watch};

use crate::{
    encoding::{BatchOrigin, Content, Members, Types, decode, log_id, position, to_entry},
    log::{Log, LogPosition},
    log_storage::{LogStorage, READ_OCTETS, blocking},
};

/// The last log entry that a store has applied, with the cluster's members at that point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StorePosition {
    pub(crate) last: LogPosition,
    members: Members,
    members_since: LogPosition,
}

impl Record for StorePosition {
    const NAME: &'static str = "position in the log";
}

/// What the store has applied of the log. Tasks watch this value to wait for entries.
pub(crate) struct Applied {
    pub(crate) position: StorePosition,
    /// The bytes of entries that were applied since the process started.
    pub(crate) octets: u64,
    /// The sequence number of this process's last committed batch of commands, and the answers to those commands.
    pub(crate) answers: Option<(u64, TaskAnswers)>,
}

/// The store of a node and its position.
pub(crate) struct ReplicatedStore {
    pub(crate) node: NodeId,
    /// Identifies this process among the restarts of the node; see [`BatchOrigin::run`].
    pub(crate) run: u64,
    pub(crate) store: Store,
    pub(crate) storage: LogStorage,
    pub(crate) applied: watch::Sender<Applied>,
    /// Up to where the log is about to be purged.
    pub(crate) purging: Mutex<Option<LogPosition>>,
    /// The callers that wait for a view of the store at a marker entry of the log (for comparing the stores), by the marker's id.
    pub(crate) marks: Mutex<BTreeMap<u64, oneshot::Sender<View>>>,
    /// The last entry that was applied before the start.
    replay_until: LogPosition,
    writer: Mutex<Writer>,
}

struct Writer {
    position: StorePosition,
    unwritten: EvaluatedGroup,
    /// The nodes that have subscribers to event streams.
    subscribers: BTreeSet<NodeId>,
}

fn checkpoint_key() -> Key {
    Key {
        space: Keyspace::Meta,
        bytes: b"checkpoint".to_vec(),
    }
}

impl StorePosition {
    fn read(view: &View, key: &Key) -> io::Result<Self> {
        let value = view.get(key).map_err(io::Error::other)?;
        let value = value.ok_or_else(|| io::Error::other("the store has no position in the log"))?;
        record::decode(&value).map_err(io::Error::other)
    }

    fn write(&self, key: Key) -> io::Result<Write> {
        Ok((key, Some(record::encode(self).map_err(io::Error::other)?)))
    }

    /// The writes that record this log position in a store, both as its last applied entry and as its last checkpoint.
    fn start(&self) -> io::Result<Vec<Write>> {
        Ok(vec![self.write(applied_key())?, self.write(checkpoint_key())?])
    }

    fn membership(&self) -> StoredMembershipOf<Types> {
        StoredMembership::new(Some(log_id(self.members_since)), self.members.clone().into())
    }

    /// Describes a snapshot to openraft. Snapshots have no data here: a node fetches the store by itself.
    fn snapshot(&self, last: LogPosition) -> SnapshotOf<Types, ()> {
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(last)),
            last_membership: self.membership(),
        };
        Snapshot { meta, snapshot: () }
    }
}

/// The log index that a view of the store is at, and the position records that a copy of the store needs besides the view's tables.
///
/// Take the view after a [barrier](Store::barrier): then it has all entries that its receiver may have confirmed and lost.
pub fn snapshot_position(view: &View) -> io::Result<(u64, Vec<Write>)> {
    let position = StorePosition::read(view, &applied_key())?;
    Ok((position.last.index, position.start()?))
}

/// Like [`snapshot_position`], but without a barrier, for a receiver that still has its log. The store may not have
/// recovered from a power cut yet, so its copy starts at its checkpoint too.
pub fn checkpoint_position(view: &View) -> io::Result<(LogPosition, Vec<Write>)> {
    let applied = StorePosition::read(view, &applied_key())?.write(applied_key())?;
    let checkpoint = StorePosition::read(view, &checkpoint_key())?;
    Ok((
        checkpoint.last,
        vec![applied, checkpoint.write(checkpoint_key())?],
    ))
}

/// Makes a stopped node the only voter of its cluster. Returns the last index that it had. Blocks.
///
/// All entries of its log are applied first, because a lost leader may have acknowledged them.
pub fn make_sole_voter(node: NodeId, store: &Store, log: &Log) -> io::Result<u64> {
    let mut last = LogPosition { term: 0, index: 0 };
    if store.snapshot().has(&applied_key()).map_err(io::Error::other)? {
        last = ReplicatedStore::open(node, 0, store, log.clone())?.apply_whole_log()?;
    }
    let logged = log.last().unwrap_or(last);
    let first = LogPosition {
        term: last.term.max(logged.term) + 1,
        index: last.index.max(logged.index) + 1,
    };
    let members = Members {
        voters: vec![[node].into()],
        all: [node].into(),
    };
    let position = StorePosition {
        last: first,
        members,
        members_since: first,
    };
    store
        .replica()
        .sync(position.start()?)
        .map_err(io::Error::other)?;
    Ok(last.index)
}

impl ReplicatedStore {
    pub(crate) fn open(node: NodeId, run: u64, store: &Store, log: Log) -> io::Result<Self> {
        let view = store.snapshot();
        let position = StorePosition::read(&view, &checkpoint_key())?;
        Ok(Self {
            node,
            run,
            store: store.clone(),
            storage: LogStorage {
                log,
                damage: Arc::default(),
            },
            applied: watch::Sender::new(Applied {
                position: position.clone(),
                octets: 0,
                answers: None,
            }),
            purging: Mutex::default(),
            marks: Mutex::default(),
            replay_until: StorePosition::read(&view, &applied_key())?.last,
            writer: Mutex::new(Writer {
                position,
                unwritten: EvaluatedGroup::default(),
                subscribers: BTreeSet::new(),
            }),
        })
    }

    /// The last entry that the store has.
    pub(crate) fn last(&self) -> LogPosition {
        self.applied.borrow().position.last
    }

    /// Makes everything durable that is applied.
    pub(crate) async fn checkpoint(&self) -> io::Result<StorePosition> {
        let position = self.applied.borrow().position.clone();
        // A leader with a slow disk applies entries that only the other nodes have synced.
        self.storage.flush().await?;
        let (replica, write) = (self.store.replica(), position.write(checkpoint_key())?);
        blocking(move || replica.sync(vec![write]).map_err(io::Error::other)).await?;
        Ok(position)
    }

    /// Applies all entries of the log, committed or not. Returns the last entry that the store has afterwards.
    fn apply_whole_log(&self) -> io::Result<LogPosition> {
        let (log, known) = (&self.storage.log, self.replay_until);
        let logged = log.read(known.index..known.index + 1, READ_OCTETS)?;
        if logged.first().map(|record| record.position).or(log.purged()) != Some(known) {
            // The store is ahead of the log.
            return Ok(known);
        }
        let mut next = self.last().index + 1;
        while log.last().is_some_and(|last| next <= last.index) {
            for record in log.read(next..u64::MAX, READ_OCTETS)? {
                self.apply(to_entry(record)?)?;
                next += 1;
            }
        }
        Ok(self.last())
    }

    /// Writes one committed entry to the store. Blocks.
    fn apply(&self, entry: EntryOf<Types>) -> io::Result<()> {
        let writer = &mut *self.writer.lock();
        let last = position(entry.log_id);
        if last.index != writer.position.last.index + 1 {
            return Err(io::Error::other(format!(
                "the log has a gap before entry {}",
                last.index
            )));
        }
        writer.position.last = last;
        let (mut answers, mut mark, mut octets) = (None, None, 0);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(membership) => {
                writer.position.members = Members::from(&membership);
                writer.position.members_since = last;
                writer
                    .subscribers
                    .retain(|node| writer.position.members.all.contains(node));
            }
            EntryPayload::Normal(encoded) => match decode(&encoded.0)? {
                Content::Mark(id) => mark = self.marks.lock().remove(&id),
                Content::Group(group, batches) => {
                    octets = encoded.0.len() as u64;
                    writer.unwritten.append(group);
                    writer.note_subscribers(&batches);
                    let mut batches = batches.into_iter();
                    answers = batches.rfind(|(origin, _)| (origin.node, origin.run) == (self.node, self.run));
                }
            },
        }
        if last.index < self.replay_until.index {
            return Ok(());
        }
        let (group, replica) = (std::mem::take(&mut writer.unwritten), self.store.replica());
        replica
            .write(group, writer.position.write(applied_key())?)
            .map_err(io::Error::other)?;
        replica.set_remote_subscribers(writer.subscribers.iter().any(|node| *node != self.node));
        if let Some(waiting) = mark {
            drop(waiting.send(self.store.snapshot()));
        }
        self.applied.send_modify(|applied| {
            applied.position = writer.position.clone();
            applied.octets += octets;
            if let Some((origin, answers)) = answers {
                applied.answers = Some((origin.number, answers));
            }
        });
        Ok(())
    }
}

impl Writer {
    fn note_subscribers(&mut self, batches: &[(BatchOrigin, TaskAnswers)]) {
        for (origin, _) in batches {
            match origin.has_subscribers {
                true => self.subscribers.insert(origin.node),
                false => self.subscribers.remove(&origin.node),
            };
        }
    }
}

impl RaftStateMachine<Types> for Arc<ReplicatedStore> {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let position = &self.applied.borrow().position;
        Ok((Some(log_id(position.last)), position.membership()))
    }

    async fn apply<S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send>(
        &mut self,
        mut entries: S,
    ) -> io::Result<()> {
        while let Some((entry, responder)) = entries.try_next().await? {
            let this = Self::clone(self);
            blocking(move || ReplicatedStore::apply(&this, entry)).await?;
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        Self::clone(self)
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, (): ()) -> io::Result<()> {
        Err(io::Error::other(
            "a snapshot is only installed while the node is stopped",
        ))
    }

    /// Names the oldest position from which the log can bring a node up to date.
    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        let purged = self.purging.lock().or(self.storage.log.purged());
        Ok(purged.map(|purged| self.applied.borrow().position.snapshot(purged)))
    }
}

impl RaftSnapshotBuilder<Types> for Arc<ReplicatedStore> {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        let position = self.checkpoint().await?;
        Ok(position.snapshot(position.last))
    }
}
