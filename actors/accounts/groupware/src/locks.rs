//! Write locks on files and folders (RFC 4918 §6, §7). The locks of a collection are one record; a write commits on the condition that
//! the record is unchanged.

use std::time::Duration;

use message::id::AccountId;
use runtime::clock::is_due;
use store::{
    command::{Command, Save},
    key::{collection::LOCKS, mailbox::MailboxKey},
    read::record,
    record::collection::{AccessLevel, CollectionKind, FileLock, FileLocks},
};

use crate::{
    error::{GroupwareError, Result},
    reader::{Collection, Reader},
    user::{User, retry},
};

/// How many locks a collection may have.
const MAX_LOCKS: usize = 100;
/// The most bytes of a lock's token and its description of the owner together.
const MAX_LOCK_OCTETS: usize = 1280;
/// How long a lock lasts without a refresh.
const MAX_LOCK_TIME: Duration = Duration::from_secs(60 * 60);

/// The locks of a collection as a user has read them.
pub(crate) struct LockTable {
    /// The collection that the locks belong to. `None` unless it is a collection of files.
    key: Option<MailboxKey>,
    user: AccountId,
    stored: Option<FileLocks>,
    /// The locks that have not expired.
    active: Vec<FileLock>,
}

impl LockTable {
    pub(crate) fn read(reader: &Reader<'_>, collection: &Collection) -> Result<Self> {
        let key = (collection.kind == CollectionKind::Files).then_some(collection.key);
        let stored: Option<FileLocks> = match key {
            Some(key) => record(reader.view, &LOCKS.named(key.tenant, &key.mailbox.to_string()))?,
            None => None,
        };
        let all = stored.iter().flat_map(|locks| &locks.0);
        // A lock that ends far ahead was taken by a wrong clock. The bound is twice the longest lock time, so that a small correction
        // ends no lock.
        let active = all.filter(|lock| !is_due(lock.expires, MAX_LOCK_TIME * 2, reader.steady_now));
        Ok(Self {
            key,
            user: reader.account,
            active: active.cloned().collect(),
            stored,
        })
    }

    /// Checks that a path is not locked, or that the user has one of its locks.
    pub(crate) fn check(&self, path: &str, tokens: &[String]) -> Result<()> {
        let mut covering = self.active.iter().filter(|lock| lock.covers(path));
        let is_held = |lock: &FileLock| lock.account == self.user && tokens.contains(&lock.token);
        match covering.clone().next() {
            Some(lock) if !covering.any(is_held) => Err(GroupwareError::Locked(lock.path.clone())),
            _ => Ok(()),
        }
    }

    /// Checks the locks for adding or removing a path, which changes its parent folder and everything below the path.
    pub(crate) fn check_member(&self, path: &str, tokens: &[String]) -> Result<()> {
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let below = self.active.iter().filter(|lock| lock.is_within(path));
        let mut paths = [folder, path].into_iter().chain(below.map(|lock| &*lock.path));
        paths.try_for_each(|path| self.check(path, tokens))
    }

    /// The command that fails if the locks have changed.
    pub(crate) fn unchanged(&self) -> Result<Option<Command>> {
        let Some(key) = self.key else { return Ok(None) };
        let save = Save::unchanged(&LOCKS, key.tenant, &key.mailbox.to_string(), self.stored.as_ref())?;
        Ok(Some(Command::Save(save)))
    }

    /// Like [`Self::unchanged`], but the command also releases the locks at and below a path.
    pub(crate) fn ending(&self, path: &str) -> Result<Option<Command>> {
        self.replaced(
            self.active
                .iter()
                .filter(|lock| !lock.is_within(path))
                .cloned()
                .collect(),
        )
    }

    fn replaced(&self, locks: Vec<FileLock>) -> Result<Option<Command>> {
        let Some(key) = self.key else { return Ok(None) };
        let name = key.mailbox.to_string();
        let save = match locks.is_empty() {
            true => Save::delete(&LOCKS, key.tenant, &name),
            false => Save::new(&LOCKS, key.tenant, &name, &FileLocks(locks))?,
        };
        Ok(Some(Command::Save(save.replacing(self.stored.as_ref())?)))
    }
}

impl Reader<'_> {
    /// The locks in a collection.
    pub fn locks(&self, collection: &Collection) -> Result<Vec<FileLock>> {
        collection.require(AccessLevel::Read)?;
        Ok(LockTable::read(self, collection)?.active)
    }
}

impl User {
    /// Takes a lock for at most an hour, or refreshes the one with its token. Its path need not exist.
    ///
    /// The end of the lock is a steady time, so that a jump of the clock lets nobody overwrite the file.
    pub async fn lock(&self, collection: &Collection, mut lock: FileLock) -> Result<()> {
        if lock.token.len() + lock.owner.len() > MAX_LOCK_OCTETS {
            return Err(GroupwareError::TooLarge(
                "the owner of the lock is too long".to_owned(),
            ));
        }
        lock.account = self.account;
        lock.expires = lock
            .expires
            .min(self.groupware.node.clock.steady() + MAX_LOCK_TIME);
        self.change_locks(collection, |locks| {
            locks.retain(|other| other.token != lock.token || other.account != lock.account);
            let conflicts = |other: &&FileLock| {
                let overlaps = other.covers(&lock.path) || lock.covers(&other.path);
                other.token == lock.token || (overlaps && (other.exclusive || lock.exclusive))
            };
            if let Some(other) = locks.iter().find(conflicts) {
                return Err(GroupwareError::Locked(other.path.clone()));
            }
            locks.push(lock.clone());
            let too_many = || GroupwareError::TooLarge(format!("there are {MAX_LOCKS} locks already"));
            (locks.len() <= MAX_LOCKS).then_some(()).ok_or_else(too_many)
        })
        .await
    }

    /// Ends a lock that covers a path. The owner of the collection may end the locks of other users.
    pub async fn unlock(&self, collection: &Collection, path: &str, token: &str) -> Result<()> {
        self.change_locks(collection, |locks| {
            let found = locks.iter().position(|it| it.token == token && it.covers(path));
            let lock = locks.remove(found.ok_or(GroupwareError::NotFound)?);
            match [lock.account, collection.owner()].contains(&self.account) {
                true => Ok(()),
                false => Err(GroupwareError::Forbidden("the lock is another user's")),
            }
        })
        .await
    }

    async fn change_locks(
        &self,
        collection: &Collection,
        change: impl Fn(&mut Vec<FileLock>) -> Result<()>,
    ) -> Result<()> {
        collection.require(AccessLevel::Write)?;
        retry(|| async {
            let collection = collection.clone();
            let table = self
                .read(move |reader| LockTable::read(reader, &collection))
                .await?;
            let mut locks = table.active.clone();
            change(&mut locks)?;
            let save = table.replaced(locks)?;
            let save = save.ok_or(GroupwareError::Forbidden("only files can be locked"))?;
            self.commit(vec![save]).await.map(drop)
        })
        .await
    }
}
