//! Makes a mailbox equal to its folder on the other server. Its functions block.

use std::collections::{BTreeMap, BTreeSet};

use directory::suspended::end_sessions;
use message::{
    MailboxId,
    mailbox::{FlagChange, Flags, MailboxName, ModSeq, Rights, SystemFlags, Uid, UidValidity},
};
use operation_schema::Problem;
use store::{
    apply::Rejected,
    command::{
        AlignMailbox, ChangeFlags, Command, CopyMessages, CreateMailbox, DeleteMailbox, Expunge, MAX_COPIED,
        MAX_EXPUNGED, MAX_FLAGGED, MarkRecent, NewMailbox, PlaceMessages, RequireEmpty,
    },
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::{
        directory::account_state,
        mailbox::{self, ALL_UIDS},
    },
    record::{mailbox::MailboxState, mirror::MirroredFolder},
};

use super::{
    FolderReport,
    account::AccountMirror,
    fetch::{self, FETCHED_AT_ONCE, Fetched, SourceMessages},
    listing::SourceFolder,
};
use crate::remote::{
    client::{ImapClient, RemoteError, Result, fatal},
    session::{Examined, MAY_HIDE_OLDER, RemoteSession, together_or_alone},
};

/// The highest UIDVALIDITY that is taken over from the other server: later mailboxes of the account need higher ones.
const MAX_UID_VALIDITY: u32 = u32::MAX - 1_000_000;
/// The highest MODSEQ that is taken over from the other server. IMAP has 63 bits.
const MAX_MODSEQ: u64 = 1 << 62;
/// How often the mirroring of a folder is attempted, if each time new local mail takes a UID that the other server has used.
const ATTEMPTS: u32 = 3;

/// The messages of a mailbox.
#[derive(Default)]
pub(super) struct StoredMessages {
    /// The messages that have come from the other server, by UID.
    pub(super) mirrored: BTreeMap<u32, Flags>,
    /// The messages that have not come from the other server, in the order of their UIDs.
    own: Vec<Uid>,
}

/// The last 64 bits of a mirrored message's id: a hash of its mailbox and UID. The result must be the same in all versions of this
/// program.
pub(super) fn tail(mailbox: MailboxId, uid: u32) -> u64 {
    let mut hash = [0; 8];
    blake3::Hasher::new()
        .update(b"mirror")
        .update(mailbox.as_bytes())
        .update(&uid.to_be_bytes())
        .finalize_xof()
        .fill(&mut hash);
    u64::from_be_bytes(hash)
}

/// Whether a run must begin again, because the mailbox was changed here meanwhile.
#[derive(PartialEq, Eq)]
enum Attempt {
    Done,
    Overtaken,
}

impl AccountMirror {
    pub(super) async fn follow_folder(
        &mut self,
        session: &mut RemoteSession,
        folder: &SourceFolder,
    ) -> Result<MailboxKey> {
        for _ in 0..ATTEMPTS {
            let examined = session.examine(&folder.encoded).await?;
            let known = self.begin_folder(folder, examined).await?;
            let key = self.key(known.mailbox);

            let is_unchanged = examined.modseq > 0
                && known.modseq == examined.modseq
                && Some(known.uid_next) == examined.uid_next
                && known.messages == examined.messages
                && known.complete_at == Some(self.state(key)?.highest_modseq);
            if is_unchanged {
                self.report_folder(folder, known, 0);
                return Ok(key);
            }
            if self.follow_messages(session, folder, examined, known).await? == Attempt::Done {
                return Ok(key);
            }
        }
        Err(fatal(format!(
            "{} keeps getting mail on this server; repeat the command when that has stopped",
            folder.written
        )))
    }

    /// Finds or creates the mailbox, and gives it the UIDVALIDITY of the folder.
    async fn begin_folder(&mut self, folder: &SourceFolder, examined: Examined) -> Result<MirroredFolder> {
        let existing =
            mailbox::by_name(&self.view(), self.tenant, self.owner, &folder.name).map_err(Problem::from)?;
        let known = self.record.folders.get(&folder.name).copied();
        if let Some(known) = known
            .filter(|known| Some(known.mailbox) == existing && known.uid_validity == examined.uid_validity)
        {
            return Ok(known);
        }
        // Remove the old mirrored messages: the folder's messages have other UIDs on the other server now, or its copy was renamed
        // here.
        if let Some(known) = known {
            self.expunge_mirrored(self.key(known.mailbox)).await?;
        }

        let key = self.key(existing.unwrap_or_else(|| self.context.ids.id()));
        let mut commands = Vec::new();
        if existing.is_none() {
            let mailbox = NewMailbox {
                id: key.mailbox,
                name: folder.name.clone(),
                special_use: None,
                subscribed: false,
            };
            commands.push(Command::CreateMailbox(CreateMailbox {
                tenant: self.tenant,
                account: self.owner,
                mailbox,
                parent: None,
            }));
        }
        let uid_validity = match examined.uid_validity {
            kept @ 1..=MAX_UID_VALIDITY => UidValidity::new(kept),
            _ => {
                self.report.note(format!(
                    "{}: its UIDVALIDITY cannot be kept, so clients will download it again",
                    folder.written
                ));
                self.unused_uid_validity()?
            }
        };
        commands.push(align(key, Some(uid_validity), 1, 0));

        let new = MirroredFolder {
            mailbox: key.mailbox,
            uid_validity: examined.uid_validity,
            uid_next: 1,
            modseq: 0,
            messages: 0,
            complete_at: None,
        };
        let was_used = existing.is_some() && self.state(key)?.uid_next.get() > 1;
        self.record.folders.insert(folder.name.clone(), new);
        self.commit_with_record(commands).await?;
        if was_used {
            self.end_sessions().await;
        }
        Ok(new)
    }

    async fn follow_messages(
        &mut self,
        session: &mut RemoteSession,
        folder: &SourceFolder,
        examined: Examined,
        known: MirroredFolder,
    ) -> Result<Attempt> {
        let key = self.key(known.mailbox);
        let source = self.list_source(session, folder, examined, key, 1).await?;
        let after_last = source
            .by_uid
            .last_key_value()
            .map_or(1, |(uid, _)| uid.saturating_add(1));
        let uid_next = after_last.max(examined.uid_next.unwrap_or(1));
        let modseq = examined.modseq.min(MAX_MODSEQ);

        // Raise the MODSEQ first, so that each change of this run is newer than anything that a client has seen on the other server.
        self.commit(vec![align(key, None, 1, modseq)])
            .await
            .map_err(Problem::from)?;
        let stored = self.stored_messages(key)?;
        self.make_way(folder, key, &stored.own, known, uid_next).await?;
        let gone = stored
            .mirrored
            .keys()
            .filter(|uid| !source.by_uid.contains_key(uid));
        self.expunge(key, gone.copied().map(Uid::new).collect()).await?;
        self.follow_flags(key, &stored, &source, known.modseq).await?;

        let wanted = Vec::from_iter(
            source
                .by_uid
                .keys()
                .copied()
                .filter(|uid| !stored.mirrored.contains_key(uid)),
        );
        let Some(failures) = self.copy_messages(session, key, &source, &wanted).await? else {
            return Ok(Attempt::Overtaken);
        };
        let missing = self.leave_out_existing(session, folder, failures).await?;

        let seen = MarkRecent {
            mailbox: key,
            up_to: Uid::new(uid_next - 1),
        };
        self.commit(vec![
            align(key, None, uid_next, modseq),
            Command::MarkRecent(seen),
        ])
        .await
        .map_err(Problem::from)?;

        // The result is read back, so that the report says what the mailbox really holds.
        let highest_modseq = self.state(key)?.highest_modseq;
        let result = self.stored_messages(key)?;
        if result.own.first().is_some_and(|uid| uid.get() < uid_next) {
            return Ok(Attempt::Overtaken);
        }
        let is_complete = result.mirrored.keys().eq(source.by_uid.keys()) && source.lost_keywords.is_empty();
        let done = MirroredFolder {
            uid_next,
            modseq: examined.modseq,
            messages: result.mirrored.len() as u32,
            complete_at: is_complete.then_some(highest_modseq),
            ..known
        };
        self.record.folders.insert(folder.name.clone(), done);
        self.report_folder(folder, done, missing);
        Ok(Attempt::Done)
    }

    /// Lists the messages of the other server's selected folder from the UID `first` on. `key` is the local mailbox that gets them.
    pub(super) async fn list_source(
        &mut self,
        session: &mut RemoteSession,
        folder: &SourceFolder,
        examined: Examined,
        key: MailboxKey,
        first: u32,
    ) -> Result<SourceMessages> {
        // Some servers refuse FETCH in an empty folder.
        if examined.messages == 0 {
            return Ok(SourceMessages::default());
        }
        let keywords = mailbox::keywords(&self.view(), key).map_err(Problem::from)?;
        let list = async |client: &mut ImapClient| {
            fetch::list_messages(client, first, examined.modseq > 0, &keywords).await
        };
        let mut source = session.run(list).await?;

        if examined.may_hide_older {
            self.report.note(format!("{}: {MAY_HIDE_OLDER}", folder.written));
        }
        for keyword in &source.lost_keywords {
            self.report.leave_out(
                format!("{}, keyword {keyword}", folder.written),
                "it is invalid, or there are too many",
            );
        }
        if self.is_public() {
            // Do not copy `\Seen`, because each reader of this folder has their own read marks.
            for message in source.by_uid.values_mut() {
                message.flags.system = message.flags.system.without(SystemFlags::SEEN);
            }
        }
        Ok(source)
    }

    /// Moves messages that have arrived here to UIDs which the other server has not used.
    async fn make_way(
        &mut self,
        folder: &SourceFolder,
        key: MailboxKey,
        own: &[Uid],
        known: MirroredFolder,
        uid_next: u32,
    ) -> Result<()> {
        let Some(first) = own.first().filter(|uid| uid.get() < uid_next) else {
            return Ok(());
        };

        // A client that has seen these messages here has cached them under their UIDs, and would mistake the other server's messages
        // for them.
        let was_shown =
            known.uid_next > 1 && mailbox::recent_mark(&self.view(), key).map_err(Problem::from)? >= *first;
        let uid_validity = if was_shown {
            Some(self.unused_uid_validity()?)
        } else {
            None
        };
        self.commit(vec![align(key, uid_validity, uid_next, 0)])
            .await
            .map_err(Problem::from)?;
        self.end_sessions().await;

        for uids in own.chunks(MAX_COPIED) {
            let moved = CopyMessages {
                from: key,
                to: key,
                uids: uids.to_vec(),
                remove: true,
                rights: Rights::ALL,
            };
            self.commit(vec![Command::CopyMessages(moved)])
                .await
                .map_err(Problem::from)?;
        }
        self.report.note(format!(
            "{}: {} messages that only this server has got new UIDs",
            folder.written,
            own.len()
        ));
        Ok(())
    }

    /// Copies the flags of the other server's messages to their mirrored copies. `since` is the HIGHESTMODSEQ of the last run.
    async fn follow_flags(
        &mut self,
        key: MailboxKey,
        stored: &StoredMessages,
        source: &SourceMessages,
        since: u64,
    ) -> Result<()> {
        let mut by_flags: BTreeMap<String, (&Flags, Vec<Uid>)> = BTreeMap::new();
        for (uid, message) in &source.by_uid {
            let Some(flags) = stored.mirrored.get(uid) else {
                continue;
            };
            // Flags that were changed there and changed back need a new MODSEQ, too: a client may have seen them in between.
            if *flags != message.flags || message.modseq > since {
                self.report.changed += u64::from(*flags != message.flags);
                let group = by_flags.entry(format!("{:?}", message.flags));
                group
                    .or_insert((&message.flags, Vec::new()))
                    .1
                    .push(Uid::new(*uid));
            }
        }

        for (flags, uids) in by_flags.values() {
            // Only a real change gives a new MODSEQ, so toggle `\Draft` and set it back. Nobody sees the toggled state, because both
            // changes are in one batch.
            let mut other = (*flags).clone();
            other.system = if flags.system.has(SystemFlags::DRAFT) {
                flags.system.without(SystemFlags::DRAFT)
            } else {
                flags.system.with(SystemFlags::DRAFT)
            };
            for uids in uids.chunks(MAX_FLAGGED) {
                let replace = |flags: &Flags| {
                    Command::ChangeFlags(ChangeFlags {
                        mailbox: key,
                        uids: uids.to_vec(),
                        change: FlagChange::Replace(flags.clone()),
                        unchanged_since: None,
                    })
                };
                self.commit(vec![replace(&other), replace(flags)])
                    .await
                    .map_err(Problem::from)?;
            }
        }
        Ok(())
    }

    /// Copies the missing messages. Returns why some of them could not be fetched, or `None` if a message that has arrived here has
    /// taken one of the UIDs.
    async fn copy_messages(
        &mut self,
        session: &mut RemoteSession,
        key: MailboxKey,
        source: &SourceMessages,
        wanted: &[u32],
    ) -> Result<Option<Vec<(u32, String)>>> {
        let mut failures = Vec::new();
        let mut fetched = Fetched::default();
        let mut attempt = Attempt::Done;

        for part in wanted.chunks(FETCHED_AT_ONCE) {
            let fetch = async |client: &mut ImapClient, uids: &mut BTreeSet<u32>| {
                fetch::request(client, uids).await?;
                while self
                    .receive(client, uids, source, |uid| tail(key.mailbox, uid), &mut fetched)
                    .await?
                {
                    if fetched.is_full() && self.place(key, &mut fetched).await? == Attempt::Overtaken {
                        attempt = Attempt::Overtaken;
                    }
                }
                Ok(())
            };
            failures.extend(together_or_alone(session, part.iter().copied().collect(), fetch).await?);
            if self.place(key, &mut fetched).await? == Attempt::Overtaken || attempt == Attempt::Overtaken {
                return Ok(None);
            }
        }
        Ok(Some(failures))
    }

    async fn place(&mut self, key: MailboxKey, fetched: &mut Fetched) -> Result<Attempt> {
        let messages = Vec::from_iter(
            fetched
                .take()
                .into_iter()
                .map(|(uid, message)| (Uid::new(uid), message)),
        );
        let count = messages.len();
        let bytes: u64 = messages
            .iter()
            .map(|(_, message)| message.blob.sealed.blob.octets)
            .sum();
        if count == 0 {
            return Ok(Attempt::Done);
        }

        match self
            .commit(vec![Command::PlaceMessages(PlaceMessages {
                mailbox: key,
                messages,
            })])
            .await
        {
            Err(ProposeError::Rejected(Rejected::Stale(_))) => return Ok(Attempt::Overtaken),
            placed => placed.map_err(Problem::from)?,
        }
        self.count_copied(count, bytes);
        Ok(Attempt::Done)
    }

    pub(super) fn count_copied(&mut self, messages: usize, bytes: u64) {
        self.report.copied += messages as u64;
        self.report.bytes += bytes;
        self.output.progress("messages", self.report.copied, None);
    }

    /// Reports the messages that could not be fetched, except those that were expunged meanwhile. Returns how many they are.
    pub(super) async fn leave_out_existing(
        &mut self,
        session: &mut RemoteSession,
        folder: &SourceFolder,
        mut failures: Vec<(u32, String)>,
    ) -> Result<u32> {
        if !failures.is_empty() {
            let examined = session.examine(&folder.encoded).await?;
            let mut now = SourceMessages::default();
            if examined.messages > 0 {
                let list = async |client: &mut ImapClient| {
                    fetch::list_messages(client, 1, false, &Default::default()).await
                };
                now = session.run(list).await?;
            }
            failures.retain(|(uid, _)| now.by_uid.contains_key(uid));
        }

        for (uid, why) in &failures {
            self.report
                .leave_out(format!("{}, UID {uid}", folder.written), why);
        }
        Ok(failures.len() as u32)
    }

    fn report_folder(&mut self, folder: &SourceFolder, known: MirroredFolder, missing: u32) {
        if self
            .state(self.key(known.mailbox))
            .is_ok_and(|state| state.uid_validity.get() != known.uid_validity)
        {
            self.report.note(format!(
                "{}: it has another UIDVALIDITY here, so clients will download it again",
                folder.written
            ));
        }
        self.report.folders.push(FolderReport {
            folder: folder.written.clone(),
            uid_validity: known.uid_validity,
            uid_next: known.uid_next,
            messages: known.messages,
            missing,
        });
    }

    /// Removes the copy of a folder that the other server does not have any more. The mailbox stays if it has mail that only this
    /// server has.
    pub(super) async fn remove_folder(&mut self, name: &MailboxName) -> Result<()> {
        let Some(known) = self.record.folders.get(name).copied() else {
            return Ok(());
        };
        let key = self.key(known.mailbox);
        self.expunge_mirrored(key).await?;

        let mut commands = Vec::new();
        let entry = mailbox::entry(&self.view(), key).map_err(Problem::from)?;
        if let Some(entry) =
            entry.filter(|entry| entry.state.usage.messages == 0 && !entry.mailbox.name.is_inbox())
        {
            commands.push(Command::RequireEmpty(RequireEmpty(key)));
            commands.push(Command::DeleteMailbox(DeleteMailbox {
                mailbox: key,
                name: entry.mailbox.name,
            }));
        }
        self.record.folders.remove(name);
        Ok(self.commit_with_record(commands).await?)
    }

    async fn expunge_mirrored(&mut self, key: MailboxKey) -> Result<()> {
        if mailbox::state(&self.view(), key)
            .map_err(Problem::from)?
            .is_none()
        {
            return Ok(());
        }
        let uids = self.stored_messages(key)?.mirrored.into_keys().map(Uid::new);
        self.expunge(key, uids.collect()).await
    }

    /// Expunges messages. `mail undelete` can bring them back, as after any expunge.
    async fn expunge(&mut self, key: MailboxKey, uids: Vec<Uid>) -> Result<()> {
        for part in uids.chunks(MAX_EXPUNGED) {
            let expunge = Expunge {
                mailbox: key,
                uids: part.to_vec(),
                only_deleted: false,
            };
            self.commit(vec![Command::Expunge(expunge)])
                .await
                .map_err(Problem::from)?;
            self.report.expunged += part.len() as u64;
        }
        Ok(())
    }

    pub(super) fn stored_messages(&self, key: MailboxKey) -> std::result::Result<StoredMessages, Problem> {
        let view = self.view();
        let keywords = mailbox::keywords(&view, key)?;
        let mut stored = StoredMessages::default();
        mailbox::each_message(&view, key, ALL_UIDS, |uid, row| {
            if row.message.id().tail() == tail(key.mailbox, uid.get()) {
                stored.mirrored.insert(uid.get(), keywords.flags(&row.flags));
            } else {
                stored.own.push(uid);
            }
        })?;
        Ok(stored)
    }

    fn state(&self, key: MailboxKey) -> Result<MailboxState> {
        let state = mailbox::state(&self.view(), key).map_err(Problem::from)?;
        state.ok_or_else(|| {
            RemoteError::Refused("its copy was deleted meanwhile; repeat the command".to_owned())
        })
    }

    fn unused_uid_validity(&self) -> std::result::Result<UidValidity, Problem> {
        let state = account_state(&self.view(), self.tenant, self.owner)?;
        Ok(state
            .ok_or_else(|| Problem::failed("the account was deleted"))?
            .next_uid_validity)
    }

    /// Ends the account's sessions, because no session expects that a UID which it knows names another message.
    async fn end_sessions(&self) {
        let owner = self.owner;
        end_sessions(&self.context, &|account| account == owner).await;
    }
}

const fn align(
    mailbox: MailboxKey,
    uid_validity: Option<UidValidity>,
    uid_next: u32,
    modseq: u64,
) -> Command {
    Command::AlignMailbox(AlignMailbox {
        mailbox,
        uid_validity,
        uid_next: Uid::new(uid_next),
        modseq: ModSeq::new(modseq),
    })
}
