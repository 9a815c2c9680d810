//! `mailbox export`: writes the mailboxes of an account into a directory, with one message in memory at a time.

use std::{
    fs::{self, DirBuilder, File},
    io::{self},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use directory::accounts::{FoundAccount, find};
use message::EmailAddress;
use operation_schema::{Exit, Problem, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Output};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    key::mailbox::MailboxKey,
    read::mailbox::{self as read},
    store::Store,
};

use crate::{
    exporter::{Exporter, MARKER},
    import::lock_account,
    maildir, mbox,
    progress::AccountProgress,
    report::TransferReport,
};

/// Write the mailboxes of an account into a directory; run it again to add what is new
#[derive(Deserialize, JsonSchema)]
pub struct MailboxExport {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// A new or empty directory, or that of an earlier export
    #[schemars(extend("format" = FILE))]
    directory: String,
    /// The format (default: maildir)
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
    const SPEC: Spec = Spec::harmless("mailbox export");
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = find(context, &self.address).await?;
        let lock = lock_account(context, account.id).await?;
        directory::history::record_use(context, call, &account, "exported all mail").await?;
        let change = call.change(format!("export {} to {}", *self.address, self.directory));
        let (store, output) = (context.store.clone(), call.output.clone());
        let work = move || {
            let _lock = lock;
            let report = self.export(&store, &account, &output);
            report.map_err(|why| Problem::failed(format!("{}: {why}", self.directory)))
        };
        change
            .make(context, async { supervision::blocking(work).await })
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
        let progress = AccountProgress::new(&view, tenant, id, output)?;
        for (name, mailbox) in read::names(&view, tenant, id)? {
            let key = MailboxKey::new(tenant, id, mailbox);
            let mut exporter = Exporter {
                store,
                view: &view,
                key,
                progress: &progress,
                name: &name,
                report: &mut report,
            };
            let written = match self.format {
                ExportFormat::Maildir => maildir::export(&root, &mut exporter),
                ExportFormat::Mbox => mbox::export(&root, &mut exporter),
            };
            if !progress.advance(0) {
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

/// Creates the export directory and marks it. Fails if the directory has content other than an earlier export of this account in this
/// format.
fn claim(root: &Path, content: &str) -> io::Result<()> {
    // The directory is private, so that other users of the machine cannot read the mail.
    DirBuilder::new().recursive(true).mode(0o700).create(root)?;
    let marker = root.join(MARKER);
    if fs::read_dir(root)?.next().is_none() {
        fs::write(&marker, content)?;
        File::open(&marker)?.sync_all()?;
    }
    match fs::read(marker).is_ok_and(|found| found == content.as_bytes()) {
        true => Ok(()),
        false => Err(io::Error::other(
            "it is not empty, and not an export of this account in this format",
        )),
    }
}
