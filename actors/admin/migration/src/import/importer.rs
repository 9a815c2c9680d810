//! Adds messages to an account, in batches.

use std::{
    collections::{HashMap, HashSet},
    mem, slice,
};

use import_files::{Folder, GmailLabels, Mail};
use mailbox::upload::Upload;
use message::{
    Timestamp,
    id::{AccountId, Id, TenantId},
    mailbox::{Flags, Keyword, Rights, SystemFlags, Uid},
};
use operation_schema::Problem;
use runtime::{admin::Output, node::Node};
use store::{
    apply::Rejected,
    command::{Batch, Command, CopyMessages, ImportMessages, LAST_UID, NewMessage},
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::mailbox as read,
};

use super::{
    Fingerprint, LabelsAs, MAX_MESSAGES,
    digest::Digest,
    folders::{Folders, Target},
    labels::{Labels, MAX_LABELS, MAX_OF_MESSAGE},
    repaired,
    stored::{Found, OwedCopy, StoredMessages},
    too_many,
};
use crate::report::TransferReport;

/// The most commands that are committed together, and the most bytes of their messages.
const BATCH_COMMANDS: usize = 100;
const BATCH_BYTES: u64 = 2 << 20;

/// A message that waits for its commit. It gets into all its mailboxes or into none.
struct Pending {
    /// The message's place in its source, for reports.
    place: String,
    targets: Vec<Target>,
    bytes: u64,
    commands: Vec<Command>,
}

/// How many copies of one message text the sources of an import have for one mailbox.
#[derive(Default)]
struct Occurrences {
    /// The highest number of copies that any earlier source had.
    earlier: u32,
    /// The last source that has the text, and its number of copies.
    source: u32,
    current: u32,
    /// The mailbox for which this message text was first found in a source.
    first_mailbox: u32,
}

/// Stands for both the inbox and the archive in [`Importer::occurrences`], if Gmail's labels stay labels. A message that was archived
/// between two Takeouts is still one message.
const INBOX_OR_ARCHIVE: u32 = u32::MAX;

const KEPT_AS_THEY_ARE: &str = "messages that were here already keep their folders and labels as they are";

/// Adds messages to the mailboxes of an account, and skips those that it has already. Its functions block.
pub(crate) struct Importer {
    node: Node,
    tenant: TenantId,
    account: AccountId,
    output: Output,
    is_dry_run: bool,
    /// Whether the caller has named the mailboxes. If so, they get a message even if another mailbox has it already.
    pub(crate) is_placed: bool,
    folders: Folders,
    /// The account's labels. `None` if Gmail's labels become folders.
    labels: Option<Labels>,
    /// Whether any source of this import has come from Gmail.
    has_seen_gmail: bool,
    /// The first part of the identity of the last message from a Google Takeout. It tells which file the message came from.
    takeout_file: Option<Vec<u8>>,
    stored: StoredMessages,
    /// The fingerprints of the messages that this run has added.
    added: HashSet<Fingerprint>,
    /// The number of the current source; 0 if there is only one.
    source: u32,
    /// The number of copies of each message, by the hash of its text and its mailbox. Only used if there are several sources.
    occurrences: HashMap<(u64, u32), Occurrences>,
    batch: Vec<Pending>,
    pub(crate) report: TransferReport,
}

impl Importer {
    pub(super) fn new(
        node: Node,
        tenant: TenantId,
        account: AccountId,
        output: Output,
        is_dry_run: bool,
    ) -> Result<Self, Problem> {
        let folders = Folders::new(node.clone(), tenant, account, is_dry_run)?;
        Ok(Self {
            stored: StoredMessages::new(&node.store, &folders)?,
            node,
            tenant,
            account,
            output,
            is_dry_run,
            is_placed: false,
            folders,
            labels: None,
            has_seen_gmail: false,
            takeout_file: None,
            added: HashSet::new(),
            source: 0,
            occurrences: HashMap::new(),
            batch: Vec::new(),
            report: TransferReport::default(),
        })
    }

    /// Begins one of several sources. A message that an earlier source had for the same mailbox is not added again.
    pub(crate) const fn begin_source(&mut self) {
        self.source = self.source.saturating_add(1);
    }

    pub(crate) fn treat_labels_as(&mut self, kind: LabelsAs) -> Result<(), Problem> {
        if kind == LabelsAs::Labels {
            self.labels = Some(Labels::new(
                self.node.clone(),
                self.tenant,
                self.account,
                self.is_dry_run,
            )?);
        }
        Ok(())
    }

    /// Records that a source comes from Gmail, and returns whether its labels are imported as labels or as folders.
    pub(crate) const fn meet_gmail(&mut self) -> LabelsAs {
        self.has_seen_gmail = true;
        if self.labels.is_some() {
            LabelsAs::Labels
        } else {
            LabelsAs::Folders
        }
    }

    /// Finds or creates the mailbox of a folder. If there cannot be one, that is reported.
    pub(crate) async fn open(&mut self, folder: &Folder) -> Result<Option<Target>, Problem> {
        self.folders.open(folder, &mut self.report).await
    }

    pub(crate) fn progress(&self, what: &str, done: u64, total: u64) -> Result<(), Problem> {
        if !self
            .output
            .progress(&what.escape_debug().to_string(), done, Some(total))
        {
            return Err(Problem::failed("interrupted"));
        }
        Ok(())
    }

    /// Hashes the place of a message in its source. The result must be the same in all versions of this program.
    pub(crate) fn fingerprint(&self, parts: &[&[u8]]) -> Fingerprint {
        let mut hasher = blake3::Hasher::new();
        hasher.update(self.account.id().as_bytes());
        for part in parts {
            hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
        }

        let mut hash = [0; 8];
        hasher.finalize_xof().fill(&mut hash);
        Fingerprint(u64::from_be_bytes(hash))
    }

    /// Adds a message of a file to those of its folders that lack it.
    pub(crate) async fn add_mail(&mut self, mail: Mail) -> Result<(), Problem> {
        self.add_with_labels(mail, &[]).await
    }

    /// Adds a message of a Google Takeout, with its labels as labels or as folders.
    pub(crate) async fn add_labelled(&mut self, mut mail: Mail, labels: GmailLabels) -> Result<(), Problem> {
        // A Takeout of selected labels has a file for each, and a message is in the files of all its labels.
        let file = mail.identity.first();
        if self.takeout_file.as_ref() != file {
            self.takeout_file = file.cloned();
            self.begin_source();
        }

        if self.meet_gmail() == LabelsAs::Folders {
            return self.add_mail(mail).await;
        }
        mail.folders = labels.folders;
        self.add_with_labels(mail, &labels.names).await
    }

    async fn add_with_labels(&mut self, mut mail: Mail, labels: &[String]) -> Result<(), Problem> {
        if mail.text.is_empty() || mail.folders.is_empty() {
            self.report.omit(mail.place, "it is empty, or in no folder");
            return Ok(());
        }
        let mut targets: Vec<Target> = Vec::new();
        for folder in &mail.folders {
            let target = self.open(folder).await?;
            targets.extend(target.filter(|new| targets.iter().all(|old| old.mailbox != new.mailbox)));
        }

        let text = repaired(&mem::take(&mut mail.text));
        let digest = Digest::of(&text);
        targets.retain(|target| !self.is_in_earlier_source(digest, *target));
        if targets.is_empty() {
            return Ok(());
        }

        let fingerprint = self.fingerprint(&Vec::from_iter(mail.identity.iter().map(Vec::as_slice)));
        if self.has(fingerprint, &targets).await? {
            self.note_unchanged_labels(labels);
            return Ok(());
        }
        let targets = self.missing(digest, &targets).await?;
        if targets.is_empty() {
            self.note_unchanged_labels(labels);
            return Ok(());
        }

        let mut flags = self.flags(&targets, mail.flags, mail.keywords.iter().map(String::as_str));
        self.add_labels(&targets, &mut flags, labels).await?;
        let date = self.date(&targets, mail.arrived);
        if self.is_dry_run {
            self.remember(fingerprint)?;
            self.count(&targets, text.len() as u64);
            return Ok(());
        }
        let mut upload = self.upload(fingerprint);
        upload.push(&text).await?;
        self.add(upload.finish(flags, date), targets, mail.place).await
    }

    /// Whether an earlier source of this import had the message for the same mailbox. If so, the report counts it as known.
    fn is_in_earlier_source(&mut self, digest: Digest, target: Target) -> bool {
        if self.source == 0 {
            return false;
        }

        let place = if self.labels.is_some() && self.folders.is_inbox_or_archive(target.mailbox) {
            INBOX_OR_ARCHIVE
        } else {
            target.mailbox
        };
        let seen = self
            .occurrences
            .entry((digest.text, place))
            .or_insert_with(|| Occurrences {
                first_mailbox: target.mailbox,
                ..Occurrences::default()
            });
        if seen.source != self.source {
            seen.earlier = seen.earlier.max(mem::take(&mut seen.current));
            seen.source = self.source;
        }
        seen.current += 1;

        let is_repeated = seen.current <= seen.earlier;
        if is_repeated && seen.first_mailbox != target.mailbox {
            self.report.note(KEPT_AS_THEY_ARE.to_owned());
        }
        self.report
            .count_known_in(target.row as usize, is_repeated.into());
        is_repeated
    }

    /// Whether a message was imported before from the same place. If so, the report counts it as already there.
    pub(crate) async fn has(
        &mut self,
        fingerprint: Fingerprint,
        targets: &[Target],
    ) -> Result<bool, Problem> {
        for target in targets {
            let found = if self.added.contains(&fingerprint) {
                Found::Yes
            } else {
                self.stored
                    .claim_fingerprint(fingerprint, *target, &self.folders, !self.is_placed)
            };
            if !self.accept(found, *target).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The folders whose mailboxes lack a message with this digest. For the other folders, the report counts the message as already
    /// there.
    pub(crate) async fn missing(
        &mut self,
        digest: Digest,
        targets: &[Target],
    ) -> Result<Vec<Target>, Problem> {
        let mut missing = Vec::new();
        for target in targets {
            let found =
                self.stored
                    .claim_text(&self.node.store, digest, *target, &self.folders, !self.is_placed)?;
            if !self.accept(found, *target).await? {
                missing.push(*target);
            }
        }
        Ok(missing)
    }

    /// Handles the result of looking for a message among the stored ones: counts a match, and makes any copy that another folder now
    /// needs. Returns whether the account has the message.
    async fn accept(&mut self, found: Found, target: Target) -> Result<bool, Problem> {
        match found {
            Found::No => return Ok(false),
            Found::Yes => {}
            Found::Displacing(owed) => self.copy_stored(owed).await?,
        }
        self.report.count_known_in(target.row as usize, 1);
        Ok(true)
    }

    async fn copy_stored(&mut self, OwedCopy { target, mailbox, uid }: OwedCopy) -> Result<(), Problem> {
        self.report.count_known_in(target.row as usize, -1);
        let place = format!("a message of {}", self.folders.name(target));
        let from = self.folders.key(mailbox)?;
        let Some(original) = read::message(&self.node.store.snapshot(), from, uid)? else {
            self.report
                .omit(place, "its copy here was moved meanwhile; repeat the import");
            return Ok(());
        };

        self.push(Pending {
            place,
            targets: vec![target],
            bytes: original.size,
            commands: vec![copy(from, uid, self.folders.key(target.mailbox)?)],
        })
        .await
    }

    /// The flags of a message, without the keywords that its mailboxes cannot have.
    pub(crate) fn flags<'k>(
        &mut self,
        targets: &[Target],
        system: SystemFlags,
        keywords: impl Iterator<Item = &'k str>,
    ) -> Flags {
        let mut flags = Flags::new(system, []);
        for text in keywords {
            if !Keyword::new(text).is_ok_and(|keyword| self.folders.add_keyword(targets, &mut flags, keyword))
            {
                self.note(
                    targets,
                    &format!("the keyword {text} was left out: it is invalid, or there are too many"),
                );
            }
        }
        flags
    }

    /// Gives labels to a message that is about to be added. A label for which there is no room is named in the report, and the message
    /// is imported without it.
    pub(crate) async fn add_labels(
        &mut self,
        targets: &[Target],
        flags: &mut Flags,
        names: &[String],
    ) -> Result<(), Problem> {
        let Some(labels) = &mut self.labels else {
            return Ok(());
        };
        if names.len() > MAX_OF_MESSAGE {
            self.report.note(format!(
                "messages with more than {MAX_OF_MESSAGE} labels were imported with only so many"
            ));
        }

        for name in names.iter().take(MAX_OF_MESSAGE) {
            let Some(keyword) = labels.keyword(name).await? else {
                self.report.note(format!(
                    "the label {name} was left out, because an import fills an account with at most {MAX_LABELS} labels; \
                     its messages were imported without it"
                ));
                continue;
            };
            if !Keyword::new(&keyword).is_ok_and(|keyword| self.folders.add_keyword(targets, flags, keyword))
            {
                self.report.note(format!(
                    "some messages were imported without the label {name}, because they or their folder have too many labels"
                ));
            }
        }
        Ok(())
    }

    /// Reports that a message with these labels in Gmail is here already. The user may have changed its labels since.
    pub(crate) fn note_unchanged_labels(&mut self, names: &[String]) {
        if !names.is_empty() {
            self.report.note(KEPT_AS_THEY_ARE.to_owned());
        }
    }

    /// Returns a message's date of arrival. Without one, returns the current time and says so in the report.
    pub(crate) fn date(&mut self, targets: &[Target], date: Option<Timestamp>) -> Timestamp {
        date.unwrap_or_else(|| {
            self.note(
                targets,
                "messages without a valid date of arrival got the current one",
            );
            self.node.clock.timestamp()
        })
    }

    fn note(&mut self, targets: &[Target], note: &str) {
        for target in targets {
            self.report
                .note(format!("{}: {note}", self.folders.name(*target)));
        }
    }

    /// Begins the upload of a message, under an id that ends with its fingerprint.
    pub(crate) fn upload(&self, fingerprint: Fingerprint) -> Upload {
        let new: Id = self.node.ids.id();
        let id = Id::compose(new.timestamp(), new.node(), fingerprint.0);
        Upload::with_id(&self.node, self.tenant, id.into())
    }

    /// Stores a message once, for any number of folders.
    pub(crate) async fn add(
        &mut self,
        message: NewMessage,
        targets: Vec<Target>,
        place: String,
    ) -> Result<(), Problem> {
        let Some((first, others)) = targets.split_first() else {
            return Ok(());
        };
        let blob = &message.blob.sealed.blob;
        let bytes = blob.octets;
        self.remember(Fingerprint(blob.id.id().tail()))?;

        let mailbox = self.folders.key(first.mailbox)?;
        let mut commands = vec![Command::ImportMessages(ImportMessages {
            mailbox,
            messages: vec![message],
            replace: None,
        })];
        for other in others {
            commands.push(copy(mailbox, LAST_UID, self.folders.key(other.mailbox)?));
        }
        self.push(Pending {
            place,
            targets,
            bytes,
            commands,
        })
        .await
    }

    fn remember(&mut self, fingerprint: Fingerprint) -> Result<(), Problem> {
        if self.stored.len() + self.added.len() >= MAX_MESSAGES {
            return Err(too_many(MAX_MESSAGES, "messages"));
        }
        self.added.insert(fingerprint);
        Ok(())
    }

    async fn push(&mut self, pending: Pending) -> Result<(), Problem> {
        self.batch.push(pending);
        let commands: usize = self.batch.iter().map(|pending| pending.commands.len()).sum();
        let bytes: u64 = self.batch.iter().map(|pending| pending.bytes).sum();
        if commands >= BATCH_COMMANDS || bytes >= BATCH_BYTES {
            self.commit().await?;
        }
        Ok(())
    }

    pub(super) async fn commit(&mut self) -> Result<(), Problem> {
        let batch = mem::take(&mut self.batch);
        if batch.is_empty() {
            return Ok(());
        }
        match self.write(&batch).await {
            Err(ProposeError::Rejected(_)) => {}
            written => return Ok(written?),
        }

        // The batch has failed, so write its messages one by one: a bad message must not keep the others out. A full quota would refuse
        // all the rest, and ends the import.
        for pending in &batch {
            match self.write(slice::from_ref(pending)).await {
                Err(ProposeError::Rejected(why @ Rejected::TooLarge { .. })) => {
                    self.report.omit(&pending.place, why)
                }
                written => written?,
            }
        }
        Ok(())
    }

    /// Commits a batch of messages. The report counts them only when they are durable.
    async fn write(&mut self, batch: &[Pending]) -> Result<(), ProposeError> {
        let commands = batch.iter().flat_map(|pending| pending.commands.iter().cloned());
        self.folders
            .propose(Command::Batch(Batch(commands.collect())))
            .await?;
        for pending in batch {
            self.count(&pending.targets, pending.bytes);
        }
        Ok(())
    }

    fn count(&mut self, targets: &[Target], bytes: u64) {
        for target in targets {
            self.report.count_in(target.row as usize, 1, bytes);
        }
    }

    pub(super) fn into_report(mut self) -> TransferReport {
        if self.labels.is_some() && !self.has_seen_gmail {
            self.report
                .note("this mail is not from Gmail, so its folders stay folders".to_owned());
        }
        for (target, count) in self.stored.elsewhere() {
            self.note(
                &[target],
                &format!("other mailboxes have {count} of its messages already, which were not added again"),
            );
        }
        self.report
    }
}

fn copy(from: MailboxKey, uid: Uid, to: MailboxKey) -> Command {
    Command::CopyMessages(CopyMessages {
        from,
        to,
        uids: vec![uid],
        remove: false,
        rights: Rights::ALL,
    })
}
