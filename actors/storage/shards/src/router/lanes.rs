//! The requests that wait on this node: a lane (queue) for each shard, and the tasks that are parked: set aside for a moment after a
//! shard has turned them away.

use std::{
    collections::{HashMap, VecDeque},
    mem,
    sync::Arc,
    time::Duration,
};

use message::id::TenantId;
use parking_lot::Mutex;
use store::{options::Options, propose::ProposeError};
use tokio::{
    sync::{Notify, oneshot, watch},
    time::Instant,
};

use super::StoreCaller;
use crate::request::{Request, Response};

/// A batch takes no further request when it has this many bytes.
const BATCH_BYTES: usize = 4 << 20;

/// A task that is still turned away after this time gets a temporary error.
const PARK_LIMIT: Duration = Duration::from_secs(10);

pub(crate) struct Lanes {
    state: Mutex<State>,
    /// For each shard's queue (lane), the signal that a request was added.
    filled: Vec<Notify>,
    /// Set when the store is closed, and all its tasks are answered.
    pub(crate) is_finished: watch::Sender<bool>,
}

struct State {
    limits: Options,
    lanes: Vec<Lane>,
    /// For each tenant that has had tasks, the index of the shard in whose queue they are put.
    routes: HashMap<TenantId, usize>,
    parked: HashMap<TenantId, Vec<Waiting>>,
    /// Nothing takes requests any more, but a move may still be running.
    is_closed: bool,
}

#[derive(Default)]
struct Lane {
    waiting: VecDeque<Waiting>,
    bytes: usize,
}

pub(crate) struct Waiting {
    pub(crate) request: Arc<Request>,
    pub(crate) bytes: usize,
    pub(crate) caller: Caller,
    /// When the request was first turned away by a shard.
    parked_at: Option<Instant>,
}

pub(crate) enum Caller {
    Store(TenantId, StoreCaller),
    /// The request comes from a transaction or a move, not from a caller of the store.
    Shards(oneshot::Sender<Result<Response, ProposeError>>),
}

impl Waiting {
    pub(crate) fn new(request: Request, bytes: usize, caller: Caller) -> Self {
        Self {
            request: Arc::new(request),
            bytes,
            caller,
            parked_at: None,
        }
    }

    const fn tenant(&self) -> Option<TenantId> {
        match self.caller {
            Caller::Store(tenant, _) => Some(tenant),
            Caller::Shards(_) => None,
        }
    }

    fn is_withdrawn(&self) -> bool {
        match (&self.caller, self.request.task()) {
            (Caller::Store(_, caller), Some(task)) => task.is_withdrawn(&caller.reply),
            (Caller::Shards(reply), _) => reply.is_closed(),
            (Caller::Store(..), None) => false,
        }
    }

    fn fail(self, why: ProposeError) {
        match self.caller {
            Caller::Store(_, caller) => caller.answer(Err(why)),
            Caller::Shards(reply) => drop(reply.send(Err(why))),
        }
    }
}

impl Lanes {
    pub(crate) fn new(shards: usize, limits: &Options) -> Self {
        let state = State {
            limits: limits.clone(),
            lanes: (0..shards).map(|_| Lane::default()).collect(),
            routes: HashMap::new(),
            parked: HashMap::new(),
            is_closed: false,
        };
        Self {
            state: Mutex::new(state),
            filled: (0..shards).map(|_| Notify::new()).collect(),
            is_finished: watch::Sender::new(false),
        }
    }

    pub(crate) fn configure(&self, limits: &Options) {
        self.state.lock().limits = limits.clone();
    }

    /// Adds a task of a tenant behind the tenant's other tasks. If there are none, `guess` names the tenant's shard.
    pub(crate) fn push_for(&self, tenant: TenantId, waiting: Waiting, guess: impl FnOnce() -> usize) {
        let mut state = self.state.lock();
        if let Some(parked) = state.parked.get_mut(&tenant) {
            parked.push(waiting);
            return;
        }

        let shard = *state.routes.entry(tenant).or_insert_with(guess);
        self.push_locked(&mut state, shard, waiting);
    }

    pub(crate) fn push(&self, shard: usize, waiting: Waiting) {
        self.push_locked(&mut self.state.lock(), shard, waiting);
    }

    /// Adds a request to a shard's queue (lane). A full lane refuses the request, unless it has no size: such requests free space, or end
    /// locks.
    fn push_locked(&self, state: &mut State, shard: usize, waiting: Waiting) {
        let (Some(lane), Some(filled)) = (state.lanes.get_mut(shard), self.filled.get(shard)) else {
            return;
        };

        let is_full = lane.waiting.len() >= state.limits.max_queue
            || (lane.bytes > 0 && lane.bytes + waiting.bytes > state.limits.max_queue_octets);
        if state.is_closed || (is_full && waiting.bytes > 0) {
            waiting.fail(ProposeError::Overloaded);
            return;
        }

        lane.bytes += waiting.bytes;
        lane.waiting.push_back(waiting);
        filled.notify_one();
    }

    /// Waits for the next batch of requests in a shard's queue. Cancel safe.
    pub(crate) async fn take(&self, shard: usize) -> Vec<Waiting> {
        loop {
            let batch = self.take_waiting(shard);
            match self.filled.get(shard) {
                Some(filled) if batch.is_empty() => filled.notified().await,
                _ => return batch,
            }
        }
    }

    fn take_waiting(&self, shard: usize) -> Vec<Waiting> {
        let state = &mut *self.state.lock();
        let mut batch = Vec::new();
        let mut bytes = 0;

        while batch.len() < state.limits.max_group.max(1)
            && bytes < BATCH_BYTES
            && let Some(lane) = state.lanes.get_mut(shard)
            && let Some(waiting) = lane.waiting.pop_front()
        {
            lane.bytes -= waiting.bytes;
            if !waiting.is_withdrawn() {
                bytes += waiting.bytes;
                batch.push(waiting);
            }
        }
        batch
    }

    /// Returns requests to the front of a shard's queue.
    pub(crate) fn put_back(&self, shard: usize, requests: Vec<Waiting>) {
        if let Some(lane) = self.state.lock().lanes.get_mut(shard) {
            for waiting in requests.into_iter().rev() {
                lane.bytes += waiting.bytes;
                lane.waiting.push_front(waiting);
            }
        }
    }

    /// Sets aside (parks) the tasks that a shard has turned away, and the later tasks of their tenants. Returns those tenants.
    pub(crate) fn park(&self, shard: usize, turned_away: Vec<Waiting>) -> Vec<TenantId> {
        if turned_away.is_empty() {
            return Vec::new();
        }

        let state = &mut *self.state.lock();
        let mut tenants = Vec::new();
        for mut waiting in turned_away {
            let Some(tenant) = waiting.tenant() else { continue };
            let parked = state.parked.entry(tenant).or_insert_with(|| {
                tenants.push(tenant);
                Vec::new()
            });

            if waiting.parked_at.get_or_insert_with(Instant::now).elapsed() < PARK_LIMIT {
                parked.push(waiting);
            } else {
                waiting.fail(ProposeError::Overloaded);
            }
        }

        if let Some(lane) = state.lanes.get_mut(shard) {
            for waiting in mem::take(&mut lane.waiting) {
                let Some(parked) = waiting.tenant().and_then(|tenant| state.parked.get_mut(&tenant)) else {
                    lane.waiting.push_back(waiting);
                    continue;
                };
                lane.bytes -= waiting.bytes;
                parked.push(waiting);
            }
        }
        tenants
    }

    /// Puts the tasks of a tenant that were set aside (parked) into the queue of this shard.
    pub(crate) fn unpark(&self, tenant: TenantId, shard: usize) {
        let mut state = self.state.lock();
        state.routes.insert(tenant, shard);
        for waiting in state.parked.remove(&tenant).unwrap_or_default() {
            self.push_locked(&mut state, shard, waiting);
        }
    }

    /// Answers requests with an error. Their tenants may have left a shard that is down, so the shard for their next tasks is chosen
    /// again.
    pub(crate) fn fail(&self, requests: impl IntoIterator<Item = Waiting>, why: &ProposeError) {
        for waiting in requests {
            if let Some(tenant) = waiting.tenant() {
                self.state.lock().routes.remove(&tenant);
            }
            waiting.fail(why.clone());
        }
    }

    /// Fails all unsent requests in a shard's queue with a temporary error.
    pub(crate) fn refuse(&self, shard: usize) {
        let lane = self.state.lock().lanes.get_mut(shard).map(mem::take);
        self.fail(lane.unwrap_or_default().waiting, &ProposeError::Overloaded);
    }

    /// Fails all requests, and later ones too.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        let parked = mem::take(&mut self.state.lock().parked);
        self.fail(parked.into_values().flatten(), &ProposeError::Overloaded);
        (0..self.filled.len()).for_each(|shard| self.refuse(shard));
    }
}
