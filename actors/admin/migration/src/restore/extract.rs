//! Reads one account of a backup, through a temporary store that has the message data of no other account. Blocks.

use std::{
    collections::HashSet,
    fs, io,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use config::Config;
use directory::accounts::{FoundAccount, find_in};
use message::{EmailAddress, id::BlobId, mailbox::MailboxName, time::Timestamp};
use operation_schema::Problem;
use runtime::admin::Output;
use store::{
    backup::{self, BackupProgress},
    key::{Key, Keyspace, blob::CHUNKS, bucket::OBJECTS, mailbox::MailboxKey},
    options::Options,
    read::{
        collection,
        mailbox::{self, ALL_UIDS, MailboxEntry},
    },
    record::collection::{ItemContent, TOP},
    store::Store,
};

/// Where the temporary store is, in the data directory. What a crash leaves there is removed by the next restoration.
const DIRECTORY: &str = "restoring";

/// Which backup, account and folder are to be restored.
pub(super) struct Wanted {
    pub(super) directory: PathBuf,
    pub(super) name: Option<String>,
    /// The current time, by which the newest backup is chosen if none is named.
    pub(super) now: Timestamp,
    pub(super) address: EmailAddress,
    pub(super) folder: Option<MailboxName>,
}

/// A temporary store, which is deleted when this is dropped.
pub(super) struct Extract {
    pub(super) store: Store,
    /// The name of the backup.
    pub(super) name: String,
    path: PathBuf,
}

impl Drop for Extract {
    fn drop(&mut self) {
        let closed = self.store.close().map_err(|why| why.to_string());
        if let Err(why) = closed.and(remove(&self.path).map_err(|why| why.to_string())) {
            tracing::warn!(target: "angarium::store", why, path = %self.path.display(), "cannot remove a temporary store");
        }
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

impl Extract {
    /// Extracts an account from a backup. Reads the backup twice: first to learn which message data the account has, and then to copy
    /// that data.
    pub(super) fn read(
        config: &Config,
        wanted: &Wanted,
        output: &Output,
    ) -> Result<(Self, FoundAccount), Problem> {
        let chosen = match &wanted.name {
            Some(name) => Some(name.clone()),
            None => backup::newest_name(&wanted.directory, wanted.now)?,
        };

        let outline = Self::write(config, wanted, chosen.as_deref(), &HashSet::new(), output)?;
        let account = find_in(&outline.store, &wanted.address).map_err(|why| Problem {
            message: format!("in the backup {}, {why}", outline.name),
            ..why
        })?;
        let (blobs, name) = (
            outline.blobs(&account, wanted.folder.as_ref())?,
            outline.name.clone(),
        );
        drop(outline);

        Ok((Self::write(config, wanted, Some(&name), &blobs, output)?, account))
    }

    fn write(
        config: &Config,
        wanted: &Wanted,
        name: Option<&str>,
        blobs: &HashSet<BlobId>,
        output: &Output,
    ) -> Result<Self, Problem> {
        let path = config.server.data.join(DIRECTORY);
        remove(&path)?;

        let is_wanted = |key: &Key| match key.space {
            Keyspace::Spool | Keyspace::Trail | Keyspace::Once => false,
            Keyspace::Blob => {
                let data = CHUNKS.parse(&key.bytes).or_else(|| OBJECTS.parse(&key.bytes));
                data.is_none_or(|(_, (blob, _))| blobs.contains(&blob))
            }
            Keyspace::Meta | Keyspace::Directory | Keyspace::Mailbox | Keyspace::Summary => true,
        };
        let mut watch = |progress: &BackupProgress| {
            if output.progress("segments", progress.segments, progress.total) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        let restored = backup::restore_part(&wanted.directory, name, &path, &is_wanted, &mut watch)?;

        let options = Options {
            cache_octets: 32 << 20,
            reserve_file_octets: 0,
            ..Options::default()
        };
        let (store, _) = Store::open(&path, options).inspect_err(|_| drop(remove(&path)))?;
        let extract = Self {
            store,
            name: restored.manifest.name(),
            path,
        };
        maintenance::encryption::set_master_key(&extract.store, config);
        extract.store.check_master_key()?;
        Ok(extract)
    }

    /// The account's mailboxes in the backup: all of them, or only `top` and those below it.
    pub(super) fn mailboxes(
        &self,
        account: &FoundAccount,
        top: Option<&MailboxName>,
    ) -> Result<Vec<MailboxEntry>, Problem> {
        let mut all = mailbox::mailboxes(&self.store.snapshot(), account.tenant, account.id)?;
        all.retain(|it| top.is_none_or(|top| it.mailbox.name == *top || it.mailbox.name.is_below(top)));
        match top.filter(|_| all.is_empty()) {
            Some(top) => Err(Problem::not_found(format!(
                "in the backup {}, there is no folder {:?}",
                self.name,
                top.as_str()
            ))),
            None => Ok(all),
        }
    }

    fn blobs(&self, account: &FoundAccount, top: Option<&MailboxName>) -> Result<HashSet<BlobId>, Problem> {
        let (view, mut blobs) = (self.store.snapshot(), HashSet::new());
        let key = |id| MailboxKey::new(account.tenant, account.id, id);

        for entry in self.mailboxes(account, top)? {
            mailbox::each_message(&view, key(entry.id), ALL_UIDS, |_, message| {
                blobs.extend([message.blob()])
            })?;
        }
        for id in collection::list(&view, account.tenant, account.id)?
            .own
            .into_iter()
            .filter(|_| top.is_none())
        {
            for item in collection::items(&view, key(id), TOP) {
                if let ItemContent::Blob(blob) = item?.content {
                    blobs.insert(blob.id);
                }
            }
        }
        Ok(blobs)
    }
}
