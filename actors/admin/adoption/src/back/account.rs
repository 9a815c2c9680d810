//! Brings one account, or the public folders, back to Dovecot: first everything that adds, and later what deletes.
//!
//! A message of Dovecot is deleted only if all of these hold. Then the new server had it, and its user has deleted or moved it.
//! - Its folder is the one that was copied, by its GUID and its UIDVALIDITY, and that copy was complete.
//! - Its UID is below the UIDNEXT of that copy.
//! - It does not match a message of the mailbox that has gone into this folder.
//! - Dovecot has every message that the account has now.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use migration::mirror::{AccountContents, CopiedFolder, CurrentMailbox};
use serde_json::json;

use super::{
    folders::{Folders, OldFolder, quoted},
    messages::{Copied, FolderCopy, raise_modseq},
};
use crate::{
    dovecot::{Dovecot, Refused, User},
    mail::PUBLIC,
    server::Server,
};

/// How many rounds of renaming folders are made. A renaming frees a name and moves the folders below it, so further renamings may
/// become possible. Whatever is left after the last round is copied instead.
const RENAMING_ROUNDS: usize = 4;

/// The GUID of each folder of Dovecot that was copied, by the name that it had then. A repetition finds renamed folders by it.
pub(super) type Guids = BTreeMap<String, String>;

pub(super) struct Account<'a> {
    pub(super) server: &'a Server,
    pub(super) dovecot: &'a Dovecot,
    /// The account's address on the new server. It differs from the Dovecot user's address if the account was renamed.
    pub(super) address: &'a str,
    pub(super) user: &'a User,
    /// Whether the public folders are copied instead of the user's own mail. The user is then needed only to open them.
    pub(super) is_public: bool,
}

/// What was added to Dovecot, and what is left to do there.
#[derive(Default)]
pub(super) struct Brought {
    /// The version of the account's contents that was copied to Dovecot, for detecting later changes.
    version: Vec<(String, String, u64)>,
    pub(super) added: usize,
    pub(super) flagged: usize,
    /// The folders and messages that Dovecot has not got, with the cause.
    pub(super) failures: Vec<(String, String)>,
    /// The folders that keep deleted messages, because their copy was not complete.
    pub(super) incomplete: Vec<String>,
    /// Whether POP3 clients will fetch the new messages again.
    pub(super) has_lost_unique_ids: bool,
    is_changed: bool,
    cleanups: Vec<Cleanup>,
}

/// What must be removed from one of Dovecot's folders.
struct Cleanup {
    folder: OldFolder,
    deleted: BTreeSet<u32>,
    /// The messages that get new UIDs on Dovecot, because clients have seen other messages under the same UIDs on the new server.
    renumbered: BTreeSet<u32>,
    /// Whether its user has deleted the folder.
    is_gone: bool,
}

pub(super) fn read_contents(
    server: &Server,
    address: &str,
    is_public: bool,
) -> anyhow::Result<AccountContents> {
    let answer = server.ask(
        "mirror contents",
        json!({"address": address, "public": is_public}),
    )?;
    Ok(serde_json::from_value(answer)?)
}

impl<'a> Account<'a> {
    pub(super) fn name(&self) -> &str {
        if self.is_public {
            PUBLIC
        } else {
            &self.user.address
        }
    }

    fn contents(&self) -> anyhow::Result<AccountContents> {
        read_contents(self.server, self.address, self.is_public)
    }

    fn folders(&self) -> anyhow::Result<Folders<'a>> {
        Folders::list(self.dovecot.writer(self.user)?, self.is_public)
    }

    /// Finds the GUIDs of the Dovecot folders from which the account was copied. Changes no message or folder, and does in advance the
    /// work that needs no closed ports.
    pub(super) fn find_origins(&self) -> anyhow::Result<Guids> {
        let contents = self.contents()?;
        let folders = self.folders()?;

        let mut guids = Guids::new();
        for origin in &contents.origins {
            if let Some(folder) = folders.named(&origin.name)
                && folder.uid_validity == origin.uid_validity
            {
                guids.insert(origin.name.clone(), folder.guid.clone());
                if let Some(mailbox) = contents
                    .mailboxes
                    .iter()
                    .find(|mailbox| is_copy_of(mailbox, origin))
                {
                    raise_modseq(&folders, folder, mailbox)?;
                }
            }
        }
        Ok(guids)
    }

    /// Whether the account is still as it was when it was copied back.
    pub(super) fn is_unchanged(&self, brought: &Brought) -> bool {
        self.contents()
            .is_ok_and(|contents| version_of(&contents) == brought.version)
    }

    /// Renames and creates folders, adds messages and sets flags.
    pub(super) fn bring(&self, guids: &Guids) -> anyhow::Result<Brought> {
        let contents = self.contents()?;
        let mut folders = self.folders()?;
        let origins = BTreeMap::from_iter(contents.origins.iter().filter_map(|origin| {
            let folder = folders.with_guid(guids.get(&origin.name)?)?;
            (folder.uid_validity == origin.uid_validity).then(|| (folder.guid.clone(), origin))
        }));
        let mut brought = Brought {
            version: version_of(&contents),
            is_changed: rename_folders(&mut folders, &contents, &origins)?,
            ..Brought::default()
        };

        let mut inbox_ids = None;
        for mailbox in &contents.mailboxes {
            // Skip a special folder, such as Junk, that the new server has made by itself and that has never had mail.
            if mailbox.has_special_use && mailbox.uid_next == 1 && folders.named(&mailbox.name).is_none() {
                continue;
            }
            match self.bring_mailbox(&mut folders, mailbox, &origins) {
                Ok((folder, copied)) => {
                    if mailbox.name == "INBOX" && !self.is_public {
                        inbox_ids = Some((folder.guid.clone(), unique_ids(mailbox, &copied)));
                    }
                    let origin = origins.get(&folder.guid).copied();
                    brought.record(mailbox, folder, origin, copied);
                }
                Err(error) => brought
                    .failures
                    .push((mailbox.name.clone(), format!("{error:#}"))),
            }
        }
        brought.record_gone_folders(&mut folders, &contents, &origins)?;

        if !self.is_public {
            let subscribed = contents.mailboxes.iter().filter(|mailbox| mailbox.is_subscribed);
            let mut known =
                BTreeSet::from_iter(contents.mailboxes.iter().map(|mailbox| mailbox.name.as_str()));
            known.extend(contents.origins.iter().map(|origin| origin.name.as_str()));
            folders.subscribe(&subscribed.map(|mailbox| mailbox.name.as_str()).collect(), &known)?;
        }

        drop(folders);
        if let Some((guid, ids)) = inbox_ids {
            // A failure here costs no mail, and the caller announces its effect.
            let is_stored = self.dovecot.store_unique_ids(self.user, &guid, &ids);
            brought.has_lost_unique_ids = !is_stored.unwrap_or(false);
        }
        Ok(brought)
    }

    fn bring_mailbox(
        &self,
        folders: &mut Folders<'_>,
        mailbox: &CurrentMailbox,
        origins: &BTreeMap<String, &CopiedFolder>,
    ) -> anyhow::Result<(OldFolder, Copied)> {
        let folder = folders.ensure(&mailbox.name, mailbox.uid_validity)?;
        let origin = origins
            .get(&folder.guid)
            .filter(|origin| is_copy_of(mailbox, origin));
        let copy = FolderCopy {
            server: self.server,
            address: self.address,
            mailbox,
            folders,
            folder: folder.clone(),
            is_origin: origin.is_some(),
            keeps_keywords: origin.is_some_and(|origin| !origin.is_complete),
        };
        Ok((folder, copy.run()?))
    }

    /// Deletes what the user has deleted or moved on the new server. Returns the number of those messages.
    pub(super) fn clean_up(&self, brought: &Brought) -> anyhow::Result<usize> {
        let mut count = 0;
        if !brought.cleanups.is_empty() {
            let mut folders = self.folders()?;
            // A missing message may be one that was moved, and its original is then the only copy on Dovecot.
            let may_delete = brought.failures.is_empty();
            for cleanup in &brought.cleanups {
                count += cleanup
                    .run(&mut folders, may_delete)
                    .with_context(|| cleanup.folder.written.clone())?;
            }
        }

        if brought.is_changed || !brought.cleanups.is_empty() {
            self.dovecot.recalculate(self.user)?;
        }
        Ok(count)
    }
}

impl Brought {
    fn record(
        &mut self,
        mailbox: &CurrentMailbox,
        folder: OldFolder,
        origin: Option<&CopiedFolder>,
        copied: Copied,
    ) {
        self.added += copied.added;
        self.flagged += copied.flagged;
        // Count the account as changed if it has any new messages, because an interrupted run may have added them to Dovecot already.
        self.is_changed |= mailbox.messages.iter().any(|message| !message.is_mirrored);
        for (uid, error) in copied.failures {
            self.failures
                .push((format!("{}, UID {uid}", mailbox.name), error));
        }

        let first_uncopied = origin.map_or(1, |origin| origin.uid_next);
        let mut missing_here = BTreeSet::new();
        let mut renumbered = BTreeSet::new();
        for uid in copied.old_uids {
            let is_known_to_clients = folder.uid_validity == mailbox.uid_validity && uid < mailbox.uid_next;
            match copied.pairs.get(&uid) {
                Some(here) if *here == uid => {}
                None if uid < first_uncopied => drop(missing_here.insert(uid)),
                _ if is_known_to_clients => drop(renumbered.insert(uid)),
                _ => {}
            }
        }

        if !missing_here.is_empty() && origin.is_some_and(|origin| !origin.is_complete) {
            self.incomplete.push(mailbox.name.clone());
            missing_here.clear();
        }
        if !missing_here.is_empty() || !renumbered.is_empty() {
            self.cleanups.push(Cleanup {
                folder,
                deleted: missing_here,
                renumbered,
                is_gone: false,
            });
        }
    }

    /// Plans the removal of the Dovecot folders that were once copied, and whose names the account no longer has. The deepest come first.
    fn record_gone_folders(
        &mut self,
        folders: &mut Folders<'_>,
        contents: &AccountContents,
        origins: &BTreeMap<String, &CopiedFolder>,
    ) -> anyhow::Result<()> {
        let mut gone = folders.all.clone();
        gone.retain(|folder| {
            contents
                .mailboxes
                .iter()
                .all(|mailbox| mailbox.name != folder.name)
        });
        gone.sort_by(|one, other| other.name.cmp(&one.name));

        for folder in gone {
            let Some(origin) = origins.get(&folder.guid) else {
                continue;
            };
            if !origin.is_complete {
                self.incomplete.push(folder.name);
                continue;
            }
            let mut deleted = BTreeSet::new();
            if folders.select(&folder)? > 0 {
                let responses = folders.session.run("UID FETCH 1:* (UID)")?;
                let uids = responses
                    .iter()
                    .filter_map(|response| response.fetched("UID").number());
                deleted.extend(uids.filter(|uid| *uid < origin.uid_next));
            }
            self.cleanups.push(Cleanup {
                folder,
                deleted,
                renumbered: BTreeSet::new(),
                is_gone: true,
            });
        }
        Ok(())
    }
}

impl Cleanup {
    /// Cleans up one folder on Dovecot, and returns the number of messages that were deleted.
    fn run(&self, folders: &mut Folders<'_>, may_delete: bool) -> anyhow::Result<usize> {
        let name = quoted(&self.folder.written);
        folders.select(&self.folder)?;
        folders
            .session
            .run_for(&self.renumbered, &format!("UID MOVE {{}} {name}"))?;
        if !may_delete {
            return Ok(0);
        }

        // A plain EXPUNGE would also take the messages that a user has only marked. RFC 4315 §2.1
        folders
            .session
            .run_for(&self.deleted, "UID STORE {} +FLAGS.SILENT (\\Deleted)")?;
        folders.session.run_for(&self.deleted, "UID EXPUNGE {}")?;

        // A deleted folder stays on Dovecot if mail has arrived in it there since.
        if self.is_gone && folders.select(&self.folder)? == 0 {
            folders.session.run("UNSELECT")?;
            match folders.session.run(format!("DELETE {name}")) {
                // Some of Dovecot's mailbox formats refuse to delete a folder that has others below it. The folder is empty now.
                Err(error) if error.is::<Refused>() => {}
                deleted => drop(deleted?),
            }
        }
        Ok(self.deleted.len())
    }
}

/// Gives the copied folders the names that their copies have now, as far as those are free. Returns whether any was renamed.
fn rename_folders(
    folders: &mut Folders<'_>,
    contents: &AccountContents,
    origins: &BTreeMap<String, &CopiedFolder>,
) -> anyhow::Result<bool> {
    // Rename in the order of the new names, so that a folder comes before those below it.
    let mut wanted = BTreeMap::new();
    for (guid, origin) in origins {
        if let Some(mailbox) = contents
            .mailboxes
            .iter()
            .find(|mailbox| is_copy_of(mailbox, origin))
        {
            wanted.insert(mailbox.name.as_str(), guid);
        }
    }

    let mut has_renamed = false;
    for _ in 0..RENAMING_ROUNDS {
        for (name, guid) in &wanted {
            if let Some(folder) = folders.with_guid(guid).cloned()
                && folder.name != "INBOX"
                && folders.named(name).is_none()
            {
                has_renamed |= folders.rename(&folder, name)?;
            }
        }
    }
    Ok(has_renamed)
}

/// Whether a mailbox is the copy of a folder. The id alone does not tell, because late mail for a deleted folder can make a second
/// folder point to the same mailbox.
fn is_copy_of(mailbox: &CurrentMailbox, origin: &CopiedFolder) -> bool {
    mailbox.id == origin.mailbox && mailbox.uid_validity == origin.uid_validity
}

/// A version of an account's contents, which changes with each change of a mailbox or a message.
fn version_of(contents: &AccountContents) -> Vec<(String, String, u64)> {
    let mailboxes = contents.mailboxes.iter();
    mailboxes
        .map(|mailbox| (mailbox.id.clone(), mailbox.name.clone(), mailbox.modseq))
        .collect()
}

/// The POP3 unique-ids (UIDL) that the new server has generated, by the message's UID on Dovecot. Messages that were copied from Dovecot
/// have kept Dovecot's ids, and are left out.
fn unique_ids(inbox: &CurrentMailbox, copied: &Copied) -> BTreeMap<u32, String> {
    let own = inbox.messages.iter().filter(|message| !message.is_mirrored);
    let own = BTreeSet::from_iter(own.map(|message| message.uid));
    let pairs = copied.pairs.iter().filter(|(_, uid)| own.contains(uid));
    pairs
        .map(|(old_uid, uid)| (*old_uid, format!("{}.{uid}", inbox.uid_validity)))
        .collect()
}
