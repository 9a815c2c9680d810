//! The one connection that writes.
//!
//! Its advisory lock keeps other processes waiting. The database ends the connection, and so frees the lock, when the heartbeat
//! stops. Safety depends on neither: each connection takes a new epoch, and a commit of an earlier epoch changes nothing.
//!
//! The database counts the commits. After a lost reply, the writer takes a new epoch, and the count then tells whether that commit
//! was made. Any other count means that acknowledged commits are lost, and the process ends.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicI64, Ordering::SeqCst},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use shards::SortedWrites;
use store::engine::{StoreError, remote::StoreLink};

use crate::{
    DatabaseError,
    connection::{Connection, Connector},
    locks::{Sharing, lock_presence, lock_writer},
    schema,
    shared::identity,
};

/// Between two heartbeats, and two attempts to connect.
const INTERVAL: Duration = Duration::from_millis(500);

const WRITER_SETTINGS: &str =
    "SET idle_session_timeout = '4s'; SET tcp_user_timeout = '10s'; SET statement_timeout = 0";

const TAKEN_OVER: &str = "another process has taken over the database, or it was restored to an earlier time";

/// The status of the writer, readable without its mutex.
#[derive(Default)]
pub(crate) struct Status {
    pub(crate) epoch: AtomicI64,
    /// How many the database has confirmed since it was created.
    pub(crate) commits: AtomicI64,
    /// Why the writer has no connection.
    pub(crate) outage: Mutex<Option<String>>,
    /// Why the last commit was refused.
    pub(crate) refusal: Mutex<Option<String>>,
}

pub(crate) struct Writer {
    connector: Arc<Connector>,
    /// The random number of this process.
    owner: i64,
    session: Mutex<Session>,
    status: Arc<Status>,
    store: OnceLock<StoreLink>,
}

enum Session {
    Connected(Box<Connection>),
    Disconnected,
    /// Disconnected during a commit.
    InDoubt,
    /// This process must never write again.
    Ended(String),
}

/// A connection with the lock, and what the table `shard` had when it took its epoch.
struct Claim {
    connection: Connection,
    epoch: i64,
    commits: i64,
}

impl Status {
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        match &*self.outage.lock() {
            Some(why) => Err(StoreError::Unavailable(why.clone())),
            None => Ok(()),
        }
    }
}

impl Writer {
    /// Makes this process the owner of the database.
    pub(crate) fn claim(connector: Arc<Connector>) -> Result<Self, DatabaseError> {
        let owner = rand::random();
        let claim = connector.wait(async {
            let connection = connector.connect().await?;
            lock(&connection).await?;
            schema::migrate(&connection).await?;
            identity::require_whole_store(&connection).await?;
            connection.query("UPDATE shard SET owner = $1", &[&owner]).await?;
            next_epoch(connection, owner).await?.ok_or(DatabaseError::Locked)
        })?;

        Ok(Self {
            connector,
            owner,
            session: Mutex::new(Session::Connected(Box::new(claim.connection))),
            status: Arc::new(Status {
                epoch: claim.epoch.into(),
                commits: claim.commits.into(),
                ..Status::default()
            }),
            store: OnceLock::new(),
        })
    }

    pub(crate) fn status(&self) -> Arc<Status> {
        Arc::clone(&self.status)
    }

    pub(crate) fn attach(&self, store: StoreLink) {
        self.store.get_or_init(|| store);
    }

    /// Runs a statement that is safe to repeat. The committer reads here, so that it never waits for the pool.
    pub(crate) fn query<T>(
        &self,
        query: impl AsyncFnOnce(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        self.status.check()?;
        self.query_in(&mut self.session.lock(), query)
    }

    fn query_in<T>(
        &self,
        session: &mut Session,
        query: impl AsyncFnOnce(&Connection) -> Result<T, DatabaseError>,
    ) -> Result<T, StoreError> {
        let result = self.connector.wait(query(self.connected(session)?));
        match &result {
            Ok(_) => {}
            Err(DatabaseError::Refused(why)) => self.note_refusal(why),
            Err(why) => {
                *session = Session::Disconnected;
                self.begin_outage(why.to_string());
            }
        }
        Ok(result?)
    }

    /// Returns only when the result is known, or the store is closed.
    pub(crate) fn commit(&self, writes: &SortedWrites) -> Result<(), StoreError> {
        self.status.check()?;
        let mut session = self.session.lock();
        let connection = self.connected(&mut session)?;
        let epoch = self.status.epoch.load(SeqCst);
        let before = self.status.commits.load(SeqCst);

        match self
            .connector
            .wait(connection.commit(epoch, before, writes, None))
        {
            Ok(true) => {
                self.status.commits.store(before + 1, SeqCst);
                *self.status.refusal.lock() = None;
                Ok(())
            }
            Ok(false) => Err(self.end(&mut session, TAKEN_OVER.to_owned())),
            Err(DatabaseError::Refused(why)) => {
                self.note_refusal(&why);
                Err(StoreError::Unavailable(why))
            }
            Err(why) => {
                *session = Session::InDoubt;
                self.begin_outage(why.to_string());
                self.resolve(&mut session)?;

                let is_committed = self.status.commits.load(SeqCst) > before;
                tracing::warn!(target: "angarium::store", is_committed, "the database has settled a commit whose reply was lost");
                if is_committed { Ok(()) } else { Err(why.into()) }
            }
        }
    }

    /// Tries to connect until that works. Without a store nobody could stop the wait, so there is one attempt.
    fn resolve(&self, session: &mut Session) -> Result<(), StoreError> {
        loop {
            match self.reconnect(session) {
                Err(StoreError::Unavailable(why)) if self.store.get().is_none_or(StoreLink::is_closing) => {
                    return Err(self.end(session, format!("the database has not confirmed a commit: {why}")));
                }
                Err(StoreError::Unavailable(_)) => thread::sleep(INTERVAL),
                result => return result,
            }
        }
    }

    fn connected<'s>(&self, session: &'s mut Session) -> Result<&'s Connection, StoreError> {
        match session {
            Session::Connected(connection) if !connection.client.is_closed() => {}
            Session::Ended(why) => return Err(self.poison(why.clone())),
            _ => self.reconnect(session)?,
        }

        match session {
            Session::Connected(connection) => Ok(connection),
            _ => Err(StoreError::Unavailable("not connected".to_owned())),
        }
    }

    fn reconnect(&self, session: &mut Session) -> Result<(), StoreError> {
        let claim = self.connector.wait(async {
            let connection = self.connector.connect().await?;
            // A new owner would keep the lock for ever.
            if connection
                .query("SELECT FROM shard WHERE owner = $1", &[&self.owner])
                .await?
                .is_empty()
            {
                return Ok(None);
            }
            lock(&connection).await?;
            next_epoch(connection, self.owner).await
        });
        let Some(claim) = claim.inspect_err(|why| self.begin_outage(why.to_string()))? else {
            return Err(self.end(session, TAKEN_OVER.to_owned()));
        };

        let confirmed = self.status.commits.load(SeqCst);
        let sent = confirmed + i64::from(matches!(session, Session::InDoubt));
        if !(confirmed..=sent).contains(&claim.commits) {
            let why = format!(
                "the database has lost data: it had confirmed {confirmed} commits, and now has {}",
                claim.commits
            );
            return Err(self.end(session, why));
        }

        self.status.epoch.store(claim.epoch, SeqCst);
        self.status.commits.store(claim.commits, SeqCst);
        *session = Session::Connected(Box::new(claim.connection));
        if self.status.outage.lock().take().is_some() {
            tracing::warn!(target: "angarium::store", epoch = claim.epoch, "the database is available again");
            self.store.get().into_iter().for_each(StoreLink::resume);
        }
        Ok(())
    }

    fn begin_outage(&self, why: String) {
        if self.status.outage.lock().replace(why.clone()).as_ref() != Some(&why) {
            tracing::error!(target: "angarium::store", why, "the database is unavailable; clients get temporary errors");
        }
        self.store.get().into_iter().for_each(StoreLink::pause);
    }

    fn note_refusal(&self, why: &str) {
        if self.status.refusal.lock().replace(why.to_owned()).as_deref() != Some(why) {
            tracing::error!(target: "angarium::store", why, "the database refuses changes; clients get temporary errors");
        }
    }

    fn end(&self, session: &mut Session, why: String) -> StoreError {
        *session = Session::Ended(why.clone());
        *self.status.outage.lock() = Some(why.clone());
        self.poison(why)
    }

    fn poison(&self, why: String) -> StoreError {
        if let Some(store) = self.store.get().filter(|store| !store.is_closing()) {
            store.poison(why.clone());
        }
        StoreError::Poisoned(why)
    }
}

/// The settings are checked each time, because a failover leads to another server.
async fn lock(connection: &Connection) -> Result<(), DatabaseError> {
    let risks = schema::check_durability(connection).await?;
    connection.execute(WRITER_SETTINGS).await?;
    lock_presence(connection, Sharing::Alone).await?;
    lock_writer(connection).await?;
    schema::warn_of(&risks);
    Ok(())
}

/// `None` if the database has another owner. This commit waits for the synchronous standby, which then has all earlier ones too.
async fn next_epoch(connection: Connection, owner: i64) -> Result<Option<Claim>, DatabaseError> {
    let sql = "UPDATE shard SET epoch = epoch + 1 WHERE owner = $1 RETURNING epoch, commits";
    let Some(shard) = connection.query(sql, &[&owner]).await?.pop() else {
        return Ok(None);
    };
    Ok(Some(Claim {
        connection,
        epoch: shard.try_get(0)?,
        commits: shard.try_get(1)?,
    }))
}

/// A thread that keeps the lock, notices an outage and connects again. It ends when this is dropped.
pub(crate) struct Heartbeat {
    _stop: mpsc::Sender<()>,
}

impl Heartbeat {
    pub(crate) fn start(writer: Arc<Writer>) -> Result<Self, DatabaseError> {
        let (stop, stopped) = mpsc::channel();
        let beat = move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // The writer reports a failure itself.
                drop(writer.query_in(&mut writer.session.lock(), async |it| it.execute("SELECT").await));
            }
        };

        thread::Builder::new()
            .name("heartbeat".to_owned())
            .spawn(beat)
            .map_err(DatabaseError::unusable)?;
        Ok(Self { _stop: stop })
    }
}
