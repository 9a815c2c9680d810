//! The folders of a source, and the mailboxes that get their messages.

use std::collections::HashMap;

use icu_normalizer::ComposingNormalizerBorrowed;
use import_files::Folder;
use message::{
    id::{AccountId, MailboxId, TenantId},
    mailbox::{
        Flags, Keyword, Keywords, MAX_KEYWORDS, MAX_MAILBOX_KEYWORDS, MailboxName, SEPARATOR, SpecialUse,
    },
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Command, CreateMailbox, NewMailbox, Subscribe},
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::mailbox as read,
};

use super::{MAX_FOLDERS, too_many};
use crate::report::TransferReport;

/// A folder of the source that has a mailbox.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    /// The number of the folder's row in the report.
    pub(super) row: u32,
    /// The number of the mailbox in [`Folders`].
    pub(super) mailbox: u32,
}

struct Mailbox {
    key: MailboxKey,
    name: MailboxName,
    special_use: Option<SpecialUse>,
    /// The mailbox's keywords. They are read when a folder of the source is first assigned to the mailbox.
    keywords: Option<Keywords>,
}

pub(super) struct Folders {
    node: Node,
    tenant: TenantId,
    account: AccountId,
    is_dry_run: bool,
    /// The mailboxes of the account, then those that the import has added or, in a dry run, would add.
    mailboxes: Vec<Mailbox>,
    /// The mailbox of each source folder that has been opened. `None` if the folder can have no mailbox.
    opened: HashMap<Folder, Option<Target>>,
    /// The names of the folders in the source, by row.
    names: Vec<String>,
}

impl Folders {
    pub(super) fn new(
        node: Node,
        tenant: TenantId,
        account: AccountId,
        is_dry_run: bool,
    ) -> Result<Self, Problem> {
        let entries = read::mailboxes(&node.store.snapshot(), tenant, account)?;
        let mailboxes = entries.into_iter().map(|entry| Mailbox {
            key: MailboxKey::new(tenant, account, entry.id),
            name: entry.mailbox.name,
            special_use: entry.mailbox.special_use,
            keywords: None,
        });
        Ok(Self {
            node,
            tenant,
            account,
            is_dry_run,
            mailboxes: mailboxes.collect(),
            opened: HashMap::new(),
            names: Vec::new(),
        })
    }

    /// The mailboxes, by their numbers.
    pub(super) fn keys(&self) -> impl Iterator<Item = MailboxKey> {
        self.mailboxes.iter().map(|mailbox| mailbox.key)
    }

    pub(super) fn key(&self, mailbox: u32) -> Result<MailboxKey, Problem> {
        let found = self.mailboxes.get(mailbox as usize);
        Ok(found.ok_or(Rejected::NoSuchMailbox)?.key)
    }

    /// The name of a folder in its source.
    pub(super) fn name(&self, target: Target) -> &str {
        self.names.get(target.row as usize).map_or("", String::as_str)
    }

    /// Finds or creates the mailbox of a folder. If there cannot be one, that is reported once.
    pub(super) async fn open(
        &mut self,
        folder: &Folder,
        report: &mut TransferReport,
    ) -> Result<Option<Target>, Problem> {
        if let Some(known) = self.opened.get(folder) {
            return Ok(*known);
        }
        if self.opened.len() >= MAX_FOLDERS {
            return Err(too_many(MAX_FOLDERS, "folders"));
        }

        let mut target = None;
        if let Some(number) = self.mailbox_for(folder, report).await?
            && let Some(mailbox) = self.mailboxes.get_mut(number)
        {
            if mailbox.keywords.is_none() {
                mailbox.keywords = Some(read::keywords(&self.node.store.snapshot(), mailbox.key)?);
            }
            self.names.push(folder.name.clone());
            target = Some(Target {
                row: report.begin(&mailbox.name, &folder.name) as u32,
                mailbox: number as u32,
            });
        }
        self.opened.insert(folder.clone(), target);
        Ok(target)
    }

    async fn mailbox_for(
        &mut self,
        folder: &Folder,
        report: &mut TransferReport,
    ) -> Result<Option<usize>, Problem> {
        let name = match MailboxName::new(&local_name(folder)) {
            Ok(name) => name,
            Err(why) => {
                report.omit(&folder.name, why);
                return Ok(None);
            }
        };
        let special_use = folder.special_use.filter(|_| !name.is_inbox());

        let all = || self.mailboxes.iter().enumerate();
        let special = all().find(|(_, mailbox)| special_use.is_some() && mailbox.special_use == special_use);
        if let Some((number, mailbox)) = special.or_else(|| all().find(|(_, mailbox)| mailbox.name == name)) {
            self.subscribe(folder, &mailbox.name).await?;
            return Ok(Some(number));
        }

        // The mailbox may have been created meanwhile, also as the parent of another.
        let existing = read::by_name(&self.node.store.snapshot(), self.tenant, self.account, &name)?;
        let id = existing.unwrap_or_else(|| self.node.ids.id());
        if existing.is_some() {
            self.subscribe(folder, &name).await?;
        } else {
            match self.create(id, &name, special_use, folder).await {
                Err(ProposeError::Rejected(why @ Rejected::TooLarge { .. })) => {
                    report.omit(&folder.name, why);
                    return Ok(None);
                }
                created => created?,
            }
        }

        self.mailboxes.push(Mailbox {
            key: MailboxKey::new(self.tenant, self.account, id),
            name,
            special_use: special_use.filter(|_| existing.is_none()),
            keywords: None,
        });
        Ok(Some(self.mailboxes.len() - 1))
    }

    async fn create(
        &self,
        id: MailboxId,
        name: &MailboxName,
        special_use: Option<SpecialUse>,
        folder: &Folder,
    ) -> Result<(), ProposeError> {
        let create = CreateMailbox {
            parent: None,
            tenant: self.tenant,
            account: self.account,
            mailbox: NewMailbox {
                id,
                name: name.clone(),
                special_use,
                subscribed: folder.is_subscribed,
            },
        };
        self.propose(Command::CreateMailbox(create)).await
    }

    async fn subscribe(&self, folder: &Folder, name: &MailboxName) -> Result<(), ProposeError> {
        if !folder.is_subscribed {
            return Ok(());
        }
        let subscribe = Subscribe {
            tenant: self.tenant,
            account: self.account,
            name: name.clone(),
            subscribed: true,
        };
        self.propose(Command::Subscribe(subscribe)).await
    }

    /// Commits a command, except in a dry run. An import changes mailboxes and messages only through this function.
    pub(super) async fn propose(&self, command: Command) -> Result<(), ProposeError> {
        if self.is_dry_run {
            return Ok(());
        }
        self.node.propose_until_taken(command).await
    }

    /// Adds a keyword to the flags of a message and to its mailboxes. Returns false if one of them has no room for it.
    pub(super) fn add_keyword(&mut self, targets: &[Target], flags: &mut Flags, keyword: Keyword) -> bool {
        let has_room = |target: &Target| {
            let mailbox = self.mailboxes.get(target.mailbox as usize);
            let all = mailbox
                .and_then(|mailbox| mailbox.keywords.as_ref())
                .map_or(&[][..], Keywords::all);
            all.len() < MAX_MAILBOX_KEYWORDS || all.contains(&keyword)
        };
        if flags.keywords().len() >= MAX_KEYWORDS || !targets.iter().all(has_room) {
            return false;
        }

        *flags = flags.with(&Flags::new(flags.system, [keyword]));
        for target in targets {
            let mailbox = self.mailboxes.get_mut(target.mailbox as usize);
            if let Some(keywords) = mailbox.and_then(|mailbox| mailbox.keywords.as_mut()) {
                keywords.add(flags);
            }
        }
        true
    }

    /// Whether a message in one mailbox makes it needless to add the same message to another mailbox.
    pub(super) fn may_stand_in(&self, has: u32, wants: u32) -> bool {
        let (Some(has), Some(wants)) = (
            self.mailboxes.get(has as usize),
            self.mailboxes.get(wants as usize),
        ) else {
            return false;
        };
        match (has.special_use, wants.special_use) {
            // A copy in Trash, Junk or Drafts does not count, because it will be deleted or replaced.
            (Some(SpecialUse::Trash | SpecialUse::Junk | SpecialUse::Drafts), _) => false,
            // Sent and the inbox do not stand in for each other: people who write to themselves have the message in both.
            (Some(SpecialUse::Sent), _) => !wants.name.is_inbox(),
            (_, Some(SpecialUse::Sent)) => !has.name.is_inbox(),
            _ => true,
        }
    }

    /// Whether a mailbox is one of the two between which "Archive" in Gmail moves a message.
    pub(super) fn is_inbox_or_archive(&self, mailbox: u32) -> bool {
        let mailbox = self.mailboxes.get(mailbox as usize);
        mailbox.is_some_and(|it| it.name.is_inbox() || it.special_use == Some(SpecialUse::Archive))
    }
}

/// The name of the local mailbox for a folder of the source.
fn local_name(folder: &Folder) -> String {
    let levels = folder.levels.iter().filter(|level| !level.is_empty());
    let levels: Vec<_> = levels
        .map(|level| level.replace(|c: char| c == SEPARATOR || c.is_control(), "_"))
        .collect();
    let name = levels.join(&SEPARATOR.to_string());
    // Normalise to NFC: macOS writes the ü of a file name as two characters, and mail clients as one.
    let name = ComposingNormalizerBorrowed::new_nfc()
        .normalize(&name)
        .into_owned();

    // Rename a folder that begins with the name of IMAP's namespace for other users' mailboxes.
    if levels.first().is_some_and(|first| first == imap::OTHER_USERS) {
        return format!("_{name}");
    }
    name
}
