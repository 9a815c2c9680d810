//! `mail archive`: all mail of an account as one download, a ZIP file with an mbox file for each mailbox. The export of all its
//! data is the same with a Maildir, and with its collections.
//!
//! A download can take hours, so it holds neither a snapshot nor a thread between two pieces. A second round collects what has
//! arrived meanwhile, and with it the messages that were moved into a mailbox that was written already.

use std::{
    collections::{HashMap, VecDeque},
    ops::RangeInclusive,
};

use bytes::Bytes;
use directory::accounts::{FoundAccount, find};
use message::{
    AccountId, EmailAddress, MailboxId, TenantId,
    mailbox::{MailboxName, SEPARATOR, Uid},
};
use operation_schema::{Problem, Server, Spec};
use runtime::{
    admin::{AdminContext, Arg, ByteStream, Call, Operation},
    node::NamedLock,
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use store::{key::mailbox::MailboxKey, read::mailbox as read, store::Store, view::View};

use crate::{
    download::{pieces, zip_download},
    exporter::{Unreadable, read_text, write_line},
    import::lock_account,
    items::ItemFiles,
    maildir, mbox,
    report::{MAX_LINES, shortened},
    zip::{ZipWriter, escaped},
};

/// The most messages in one piece of the download, and the number of bytes after which a piece ends early.
const PIECE: (usize, u64) = (64, 1 << 20);

/// Download all mail of an account: a ZIP file with an mbox file for each mailbox
#[derive(Deserialize, JsonSchema)]
pub struct MailArchive {
    /// Address of the account
    address: Arg<EmailAddress>,
}

impl Operation for MailArchive {
    const SPEC: Spec = Spec::read("mail archive")
        .on(Server::Running)
        .administrators()
        .hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let archive = Archive::new(context, &find(context, &self.address).await?).await?;
        call.download(zip_download(&self.address.to_string(), archive.stream(context)))
    }
}

/// A ZIP file with these documents, the collections of an account, and its mail as a Maildir.
///
/// # Errors
/// Fails when an import or export of the account is running.
pub async fn account_zip(
    context: &AdminContext,
    account: &FoundAccount,
    documents: &[(&str, Value)],
) -> Result<ByteStream, Problem> {
    let (mut archive, tenant, id) = (Archive::new(context, account).await?, account.tenant, account.id);
    for (name, document) in documents {
        archive.zip.add(name, &serde_json::to_vec_pretty(document)?)?;
    }
    archive.is_maildir = true;
    archive.items = context
        .read(move |store| ItemFiles::of(&store.snapshot(), tenant, id))
        .await?;
    Ok(archive.stream(context))
}

struct Archive {
    _lock: NamedLock,
    tenant: TenantId,
    account: AccountId,
    zip: ZipWriter,
    is_maildir: bool,
    items: ItemFiles,
    round: u8,
    /// The files that are still to be written in this round.
    waiting: VecDeque<ArchiveFile>,
    /// For each mailbox, the UID at which the second round, for newly arrived mail, begins.
    next_uids: HashMap<MailboxId, Uid>,
    messages: u64,
    omitted: Vec<String>,
}

struct ArchiveFile {
    /// The name of the mbox file, or of the directory with a slash at its end.
    name: String,
    key: MailboxKey,
    rest: RangeInclusive<Uid>,
    is_begun: bool,
}

impl Archive {
    async fn new(context: &AdminContext, account: &FoundAccount) -> Result<Box<Self>, Problem> {
        Ok(Box::new(Self {
            _lock: lock_account(context, account.id).await?,
            tenant: account.tenant,
            account: account.id,
            zip: ZipWriter::new(context.clock.timestamp()),
            is_maildir: false,
            items: ItemFiles::default(),
            round: 0,
            waiting: VecDeque::new(),
            next_uids: HashMap::new(),
            messages: 0,
            omitted: Vec::new(),
        }))
    }

    fn stream(self: Box<Self>, context: &AdminContext) -> ByteStream {
        pieces(context, Some(self.account), self, Self::piece)
    }

    /// Makes the next bytes of the ZIP file. Also returns the state, unless these bytes are the last.
    fn piece(mut self: Box<Self>, store: &Store) -> Result<(Bytes, Option<Box<Self>>), Problem> {
        let view = store.snapshot();
        if self.items.write(store, &view, &mut self.zip)? {
            return Ok((self.zip.take().into(), Some(self)));
        }
        match self.waiting.pop_front() {
            Some(file) => self.write(store, &view, file)?,
            None if self.round < 2 => self.begin_round(&view)?,
            None => {
                let mut report = format!("This archive has {} messages.\r\n", self.messages);
                report.extend(
                    self.omitted
                        .iter()
                        .map(|line| format!("Not included: {line}\r\n")),
                );
                self.zip.add("README.txt", report.as_bytes())?;
                return Ok((self.zip.finish().into(), None));
            }
        }
        Ok((self.zip.take().into(), Some(self)))
    }

    fn begin_round(&mut self, view: &View) -> Result<(), Problem> {
        self.round += 1;
        for (name, mailbox) in read::names(view, self.tenant, self.account)? {
            let key = MailboxKey::new(self.tenant, self.account, mailbox);
            let Some(state) = read::state(view, key)? else {
                continue;
            };
            let first = self.next_uids.insert(mailbox, state.uid_next);
            if first != Some(state.uid_next) {
                let folder = if self.round == 1 {
                    "Mail"
                } else {
                    "Arrived during the export"
                };
                let name = match self.is_maildir {
                    true => format!("Maildir/{}/", maildir::folder_of(&name)).replace("//", "/"),
                    false => format!("{folder}/{}.mbox", file_name(&name)),
                };
                self.waiting.push_back(ArchiveFile {
                    name,
                    key,
                    rest: first.unwrap_or(Uid::new(0))..=Uid::new(state.uid_next.get().saturating_sub(1)),
                    is_begun: self.is_maildir && first.is_some(),
                });
            }
        }
        Ok(())
    }

    fn begin_file(&mut self, view: &View, file: &ArchiveFile) -> Result<(), Problem> {
        if !self.is_maildir {
            return self.zip.begin(&file.name);
        }
        for part in ["cur/", "new/", "tmp/"] {
            self.zip.begin(&format!("{}{part}", file.name))?;
        }
        let mut keywords = Vec::new();
        maildir::write_keywords(&mut keywords, &read::keywords(view, file.key)?)?;
        self.zip
            .add(&format!("{}{}", file.name, maildir::KEYWORDS), &keywords)
    }

    /// Writes the next messages of a file.
    fn write(&mut self, store: &Store, view: &View, mut file: ArchiveFile) -> Result<(), Problem> {
        if !std::mem::replace(&mut file.is_begun, true) {
            self.begin_file(view, &file)?;
        }
        let page = read::messages(view, file.key, file.rest.clone(), PIECE.0)?;
        let (keywords, mut rest, mut octets) = (read::keywords(view, file.key)?, page.next, 0);
        for (uid, message) in page.rows {
            if octets >= PIECE.1 {
                rest = Some(uid..=*file.rest.end());
                break;
            }
            octets += message.size;
            match read_text(store, view, file.key, uid) {
                Ok(text) if self.is_maildir => {
                    let ((unique, letters), mut entry) = (maildir::name_of(uid, &message), Vec::new());
                    let mut lines = text.split_inclusive(|octet| *octet == b'\n');
                    lines.try_for_each(|line| write_line(&mut entry, line))?;
                    self.zip
                        .add(&format!("{}cur/{unique}:2,{letters}", file.name), &entry)?;
                    self.messages += 1;
                }
                Ok(text) => {
                    let (mut entry, flags) = (Vec::new(), keywords.flags(&message.flags));
                    mbox::write_message(&mut entry, &text, &flags, message.internal_date)?;
                    self.zip.write(&entry);
                    self.messages += 1;
                }
                Err(Unreadable::Outage(why)) => return Err(why.into()),
                Err(Unreadable::Damaged(_)) if self.omitted.len() >= MAX_LINES => {
                    return Err(Problem::failed("too many messages are damaged"));
                }
                Err(Unreadable::Damaged(why)) => {
                    tracing::warn!(target: "angarium::admin", account = %self.account, %uid, why, "a message was left out of an export");
                    self.omitted
                        .push(shortened(format!("{}, UID {uid}: it is damaged", file.name)));
                }
            }
        }
        if let Some(rest) = rest.filter(|rest| !rest.is_empty()) {
            self.waiting.push_front(ArchiveFile { rest, ..file });
        }
        Ok(())
    }
}

/// Turns a mailbox name into a path that every system can unpack. Different names have different paths.
fn file_name(name: &MailboxName) -> String {
    Vec::from_iter(name.as_str().split(SEPARATOR).map(escaped)).join("/")
}
