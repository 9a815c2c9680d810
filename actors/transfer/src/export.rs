//! `mailbox export`: writes the mailboxes of an account into a directory, with one message in memory at a time.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use directory::accounts::{FoundAccount, find};
use message::{
    EmailAddress,
    mailbox::{Keywords, MailboxName, SEPARATOR, Uid},
};
use operations::{Exit, Problem, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Output};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    key::mailbox::MailboxKey,
    read::mailbox::{self as read, ALL_UIDS},
    record::mailbox::MailboxMessage,
    store::Store,
    view::View,
};

use crate::{
    import::{TransferLock, decode_name},
    inspect::PAGE,
    maildir, mbox,
    report::TransferReport,
};

/// The file that says whose export a directory has. Nothing else is overwritten.
pub(crate) const MARKER: &str = "angarium-export";

/// Write the mailboxes of an account into a directory; a repetition adds what is new
#[derive(Deserialize, JsonSchema)]
pub struct MailboxExport {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// A new or empty directory, or that of an earlier export
    #[schemars(extend("format" = FILE))]
    directory: String,
    /// The format (maildir)
    #[serde(default)]
    format: ExportFormat,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum ExportFormat {
    #[default]
    Maildir,
    Mbox,
}

impl Operation for MailboxExport {
    const SPEC: Spec = Spec::permanent("mailbox export", "the files must be deleted by hand");
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = find(context, &self.address).await?;
        let lock = TransferLock::take(account.id)?;
        let change = call.change(format!("export {} to {}", *self.address, self.directory));
        let (store, output) = (context.store.clone(), call.output.clone());
        let work = move || {
            let _lock = lock;
            let report = self.export(&store, &account, &output);
            report.map_err(|why| Problem::failed(format!("{}: {why}", self.directory)))
        };
        change
            .make(context, async { tokio::task::spawn_blocking(work).await? })
            .await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        TransferReport::exit(answer)
    }
}

impl MailboxExport {
    fn export(
        &self,
        store: &Store,
        account: &FoundAccount,
        output: &Output,
    ) -> Result<TransferReport, Problem> {
        let FoundAccount { tenant, id, .. } = *account;
        let root = PathBuf::from(&self.directory);
        claim(&root, &format!("{:?} of account {id}\n", self.format))?;
        let (view, mut report) = (store.snapshot(), TransferReport::default());
        for (name, mailbox) in read::names(&view, tenant, id)? {
            let key = MailboxKey::new(tenant, id, mailbox);
            let mut exporter = Exporter {
                store,
                view: &view,
                key,
                output,
                name: &name,
                report: &mut report,
            };
            let written = match self.format {
                ExportFormat::Maildir => maildir::export(&root, &mut exporter),
                ExportFormat::Mbox => mbox::export(&root, &mut exporter),
            };
            if !output.progress("messages", report.copied, None) {
                return Err(Problem::failed("interrupted"));
            }
            if let Err(why) = written {
                report.omit(name, why);
            }
        }
        if let ExportFormat::Maildir = self.format {
            maildir::export_subscriptions(&root, &read::subscriptions(&view, tenant, id)?)?;
        }
        File::open(root)?.sync_all()?;
        Ok(report)
    }
}

/// Makes sure that a directory has nothing but this export.
fn claim(root: &Path, content: &str) -> io::Result<()> {
    // Other users must not read mail.
    DirBuilder::new().recursive(true).mode(0o700).create(root)?;
    let marker = root.join(MARKER);
    if fs::read_dir(root)?.next().is_none() {
        fs::write(&marker, content)?;
        File::open(&marker)?.sync_all()?;
    }
    match fs::read(marker).is_ok_and(|found| found == content.as_bytes()) {
        true => Ok(()),
        false => Err(io::Error::other(
            "it is not empty, and no export of this account in this format",
        )),
    }
}

/// Reads a mailbox for an export.
pub(crate) struct Exporter<'e> {
    store: &'e Store,
    view: &'e View,
    key: MailboxKey,
    output: &'e Output,
    pub(crate) name: &'e MailboxName,
    pub(crate) report: &'e mut TransferReport,
}

impl Exporter<'_> {
    pub(crate) fn keywords(&self) -> io::Result<Keywords> {
        read::keywords(self.view, self.key).map_err(io::Error::other)
    }

    pub(crate) fn each(
        &mut self,
        mut write: impl FnMut(&mut Self, Uid, &MailboxMessage) -> io::Result<()>,
    ) -> io::Result<()> {
        let state = read::state(self.view, self.key).map_err(io::Error::other)?;
        let (total, mut done, mut rest) = (state.map(|state| state.usage.messages), 0, Some(ALL_UIDS));
        while let Some(uids) = rest {
            let page = read::messages(self.view, self.key, uids, PAGE).map_err(io::Error::other)?;
            for (uid, message) in page.rows {
                if !self.output.progress(self.name.as_str(), done, total) {
                    return Err(io::Error::other("interrupted"));
                }
                write(self, uid, &message)?;
                done += 1;
            }
            rest = page.next;
        }
        if total != Some(done) {
            self.report
                .omit(self.name, "records of messages are damaged; run mailbox check");
        }
        Ok(())
    }

    /// A message. If it cannot be read, that is reported.
    pub(crate) fn text(&mut self, uid: Uid) -> Option<Vec<u8>> {
        let read = || {
            let content =
                read::content(self.view, self.key, uid)?.ok_or_else(|| Problem::failed("it is missing"))?;
            let data = self
                .store
                .blob_reader(self.key.tenant, &content.blob)
                .whole(content.blob.octets)?;
            Ok::<_, Problem>([content.prefix, data].concat())
        };
        read()
            .map_err(|why| self.report.omit(format!("{}, UID {uid}", self.name), why))
            .ok()
    }
}

/// Writes a line with LF instead of CRLF.
pub(crate) fn write_line(file: &mut impl Write, line: &[u8]) -> io::Result<()> {
    match line.strip_suffix(b"\r\n").filter(|line| !line.ends_with(b"\r")) {
        Some(line) => file.write_all(line).and_then(|()| file.write_all(b"\n")),
        None => file.write_all(line),
    }
}

/// The levels of a name for files: in modified UTF-7, and with dots as Dovecot's listescape writes them.
pub(crate) fn file_levels(name: &MailboxName) -> Vec<String> {
    let levels = name.as_str().split(SEPARATOR);
    levels
        .map(|level| {
            imap::utf7::encode(level)
                .replace('\\', "\\5c")
                .replace('.', "\\2e")
        })
        .collect()
}

/// The reverse, for one level.
pub(crate) fn level_of_file(level: &str) -> String {
    decode_name(level.replace("\\2e", ".").replace("\\5c", "\\").as_bytes())
}
