//! Mirrors an account: its list of folders, its subscriptions and the unique-ids of POP3. Its functions block.

use std::collections::{BTreeMap, BTreeSet};

use directory::accounts::FoundAccount;
use message::{
    AccountId, TenantId,
    mailbox::{MailboxName, SpecialUse},
};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Output};
use store::{
    command::{
        Batch, Command, DeleteMailbox, MAX_MAILBOXES, NewMailbox, RequireEmpty, Save, SetMetadata, Subscribe,
    },
    key::{
        mailbox::MailboxKey,
        mirror::{MIRRORS, UNIQUE_IDS, unique_ids_name},
    },
    propose::ProposeError,
    read::{mailbox, mirror},
    record::mirror::{MAX_UNIQUE_ID_BYTES, Mirror, UniqueIds},
    view::View,
};

use super::{
    FolderReport, MirrorReport, SourceFacts,
    listing::{self, Listing, Owner, SourceFolder},
};
use crate::remote::{
    client::{RemoteError, Result},
    session::RemoteSession,
};

/// How many small commands are committed together.
const COMMANDS_AT_ONCE: usize = 200;

pub(super) struct AccountMirror {
    pub(super) context: AdminContext,
    pub(super) output: Output,
    pub(super) tenant: TenantId,
    /// The account whose session on the other server is being read, and its domain.
    pub(super) user: AccountId,
    pub(super) domain: String,
    /// The account that is written: the user, or that of the public folders.
    pub(super) owner: AccountId,
    pub(super) facts: SourceFacts,
    pub(super) record: Mirror,
    /// The mirror's record as the store has it.
    saved: Option<Mirror>,
    pub(super) report: MirrorReport,
}

impl AccountMirror {
    pub(super) fn new(
        context: AdminContext,
        user: &FoundAccount,
        owner: AccountId,
        source: String,
        facts: SourceFacts,
        output: Output,
    ) -> std::result::Result<Self, Problem> {
        let saved = mirror::mirror(&context.store.snapshot(), user.tenant, owner)?;
        // Require the same name for the old server only until the mirror is finished. After that a copy deletes nothing, and the old
        // server often gets another name.
        if let Some(other) = saved
            .as_ref()
            .filter(|saved| saved.source != source && !saved.is_finished)
        {
            return Err(Problem::failed(format!(
                "the account is a copy from {}, not from {source}",
                other.source
            )));
        }

        Ok(Self {
            context,
            output,
            tenant: user.tenant,
            user: user.id,
            domain: user.record.address.domain().to_string(),
            owner,
            facts,
            record: saved.clone().unwrap_or(Mirror {
                source,
                ..Mirror::default()
            }),
            saved,
            report: MirrorReport::default(),
        })
    }

    pub(super) async fn run(&mut self, session: &mut RemoteSession, is_dry_run: bool) -> Result<()> {
        let listing = listing::list(session, &self.domain, &self.facts, &mut self.report).await?;
        let wanted = if self.is_public() {
            Owner::Public
        } else {
            Owner::User
        };
        let mut folders = Vec::from_iter(listing.folders.iter().filter(|folder| folder.owner == wanted));
        // An empty answer must not look as if the user had deleted everything.
        if folders.is_empty() && !self.is_public() {
            return Err(Problem::failed("the server lists no INBOX").into());
        }
        folders.sort_by_key(|folder| !folder.name.is_inbox());
        for folder in folders.split_off(folders.len().min(MAX_MAILBOXES)) {
            self.report.leave_out(
                &folder.written,
                format!("an account has at most {MAX_MAILBOXES} folders"),
            );
        }

        if is_dry_run {
            return self.count(session, &folders).await;
        }
        if self.record.is_finished {
            self.add_late_mail(session, &folders).await?;
            if self.facts.wants_last_marks {
                self.copy_read_marks(session, &listing).await?;
            }
            return Ok(());
        }
        self.follow(session, &listing, &folders).await
    }

    pub(super) fn is_public(&self) -> bool {
        self.owner != self.user
    }

    async fn count(&mut self, session: &mut RemoteSession, folders: &[&SourceFolder]) -> Result<()> {
        for folder in folders {
            match session.examine(&folder.encoded).await {
                Ok(examined) => self.report.folders.push(FolderReport {
                    folder: folder.written.clone(),
                    uid_validity: examined.uid_validity,
                    uid_next: examined.uid_next.unwrap_or(0),
                    messages: examined.messages,
                    missing: 0,
                }),
                Err(RemoteError::Refused(why)) => self.report.leave_out(&folder.written, why),
                Err(why) => return Err(why),
            }
        }
        Ok(())
    }

    async fn follow(
        &mut self,
        session: &mut RemoteSession,
        listing: &Listing,
        folders: &[&SourceFolder],
    ) -> Result<()> {
        let names: BTreeSet<&MailboxName> = folders.iter().map(|folder| &folder.name).collect();
        if self.saved.is_none() {
            self.remove_default_folders(&names).await?;
        }

        for folder in folders {
            match self.follow_folder(session, folder).await {
                Ok(key) => self.copy_rights(session, folder, key, listing.has_acl).await?,
                Err(RemoteError::Refused(why)) => self.report.leave_out(&folder.written, why),
                Err(why) => return Err(why),
            }
        }
        // Folders that are gone are deleted last, so that the mail of a renamed folder is here all the time.
        let gone = Vec::from_iter(
            self.record
                .folders
                .keys()
                .filter(|name| !names.contains(name))
                .cloned(),
        );
        for name in gone {
            self.remove_folder(&name).await?;
        }

        let mut commands = self.special_uses(folders)?;
        if !self.is_public() {
            commands.extend(self.subscriptions(&listing.subscriptions)?);
            self.copy_unique_ids().await?;
            self.copy_read_marks(session, listing).await?;
        }
        for part in commands.chunks(COMMANDS_AT_ONCE) {
            self.commit(part.to_vec()).await.map_err(Problem::from)?;
        }
        Ok(self.commit_with_record(Vec::new()).await?)
    }

    /// Removes the default folders of a new account, such as Sent and Junk, that the other server does not have. Clients would show
    /// them as new folders.
    async fn remove_default_folders(
        &mut self,
        listed: &BTreeSet<&MailboxName>,
    ) -> std::result::Result<(), Problem> {
        let defaults = NewMailbox::first(std::array::from_fn(|_| self.context.ids.id()));
        let mut commands = Vec::new();
        for entry in mailbox::mailboxes(&self.view(), self.tenant, self.owner)? {
            let name = entry.mailbox.name;
            let is_default = defaults.iter().any(|default| default.name == name) && !name.is_inbox();
            if is_default && entry.state.usage.messages == 0 && !listed.contains(&name) {
                let mailbox = self.key(entry.id);
                commands.push(Command::RequireEmpty(RequireEmpty(mailbox)));
                commands.push(Command::DeleteMailbox(DeleteMailbox { mailbox, name }));
            }
        }
        self.commit_with_record(commands).await
    }

    /// The commands that copy the special uses of the other server's folders. A mailbox that only this server has keeps its special
    /// use, unless a folder of the other server claims it.
    fn special_uses(&self, folders: &[&SourceFolder]) -> std::result::Result<Vec<Command>, Problem> {
        let wanted: BTreeMap<&MailboxName, Option<SpecialUse>> = folders
            .iter()
            .map(|folder| (&folder.name, folder.special_use))
            .collect();
        let mut commands = Vec::new();

        for entry in mailbox::mailboxes(&self.view(), self.tenant, self.owner)? {
            let before = entry.mailbox.special_use;
            let unclaimed = before.filter(|_| !wanted.values().any(|claimed| *claimed == before));
            let after = wanted.get(&entry.mailbox.name).copied().unwrap_or(unclaimed);
            if after != before {
                commands.push(Command::SetMetadata(SetMetadata {
                    tenant: self.tenant,
                    account: self.owner,
                    mailbox: Some(entry.id),
                    user: self.owner,
                    entries: Vec::new(),
                    special_use: Some(after),
                }));
            }
        }
        Ok(commands)
    }

    fn subscriptions(&self, wanted: &BTreeSet<MailboxName>) -> std::result::Result<Vec<Command>, Problem> {
        let view = self.view();
        let mut before = mailbox::subscriptions(&view, self.tenant, self.user)?;
        // Keep the subscriptions of the mailboxes that only this server has.
        for (name, _) in mailbox::names(&view, self.tenant, self.user)? {
            if !self.record.folders.contains_key(&name) {
                before.remove(&name);
            }
        }

        let change = |name: &MailboxName| {
            Command::Subscribe(Subscribe {
                tenant: self.tenant,
                account: self.user,
                name: name.clone(),
                subscribed: wanted.contains(name),
            })
        };
        Ok(before.symmetric_difference(wanted).map(change).collect())
    }

    async fn copy_unique_ids(&mut self) -> std::result::Result<(), Problem> {
        let Some(ids) = self.facts.unique_ids.take() else {
            return Ok(());
        };
        let mut wanted: BTreeMap<String, UniqueIds> = BTreeMap::new();
        for (uid, id) in ids {
            if (1..=MAX_UNIQUE_ID_BYTES).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic())
            {
                wanted
                    .entry(unique_ids_name(self.user, uid))
                    .or_default()
                    .0
                    .insert(uid, id);
            } else {
                self.report.note(format!(
                    "INBOX, UID {uid}: its UIDL is not valid in POP3, so clients will download it again"
                ));
            }
        }

        let mut saves = Vec::new();
        for (name, stored) in mirror::unique_ids(&self.view(), self.tenant, self.user)? {
            match wanted.get(&name) {
                Some(ids) if *ids == stored => drop(wanted.remove(&name)),
                Some(_) => {}
                None => saves.push(Save::delete(&UNIQUE_IDS, self.tenant, &name)),
            }
        }
        for (name, ids) in &wanted {
            saves.push(Save::new(&UNIQUE_IDS, self.tenant, name, ids)?);
        }
        for part in saves.chunks(16) {
            self.commit(part.iter().cloned().map(Command::Save).collect())
                .await?;
        }
        Ok(())
    }

    pub(super) fn view(&self) -> View {
        self.context.store.snapshot()
    }

    pub(super) const fn key(&self, mailbox: message::MailboxId) -> MailboxKey {
        MailboxKey::new(self.tenant, self.owner, mailbox)
    }

    pub(super) async fn commit(&self, commands: Vec<Command>) -> std::result::Result<(), ProposeError> {
        if commands.is_empty() {
            return Ok(());
        }
        self.context
            .propose_until_taken(Command::Batch(Batch(commands)))
            .await
    }

    /// Commits commands together with the mirror's record, if that has changed. Fails if the mirror was finished meanwhile.
    pub(super) async fn commit_with_record(
        &mut self,
        mut commands: Vec<Command>,
    ) -> std::result::Result<(), Problem> {
        if self.saved.as_ref() != Some(&self.record) {
            let save = Save::new(&MIRRORS, self.tenant, &self.owner.to_string(), &self.record)?;
            commands.push(Command::Save(save.replacing(self.saved.as_ref())?));
        }
        self.commit(commands).await?;
        self.saved = Some(self.record.clone());
        Ok(())
    }
}
