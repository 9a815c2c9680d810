//! `mailbox list` and `mailbox check`.

use directory::accounts::{FoundAccount, find};
use message::{
    EmailAddress,
    mailbox::{MailboxName, Uid},
};
use operation_schema::{Exit, Octets, Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::mailbox::MailboxKey,
    read::mailbox::{self as read, ALL_UIDS},
    record::mailbox::{MailboxMessage, MailboxState},
    store::Store,
    verify::verify_blob,
    view::View,
};

use crate::{progress::AccountProgress, report::MAX_LINES};

/// How many records of messages are read at once.
pub(crate) const PAGE: usize = 256;

/// List the mailboxes of an account
#[derive(Deserialize, JsonSchema)]
pub struct MailboxList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// A mailbox.
#[derive(Serialize, JsonSchema)]
pub struct ListedMailbox {
    name: String,
    messages: u64,
    unseen: u32,
    size: Octets,
    special_use: Option<String>,
    subscribed: bool,
    uid_validity: u32,
    uid_next: u32,
}

impl Operation for MailboxList {
    const SPEC: Spec = Spec::read("mailbox list");
    type Answer = Vec<ListedMailbox>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let FoundAccount { tenant, id, .. } = find(context, &self.address).await?;
        let list = move |store: &Store| {
            let view = store.snapshot();
            let subscribed = read::subscriptions(&view, tenant, id)?;
            let rows = read::mailboxes(&view, tenant, id)?
                .into_iter()
                .map(|entry| ListedMailbox {
                    name: entry.mailbox.name.to_string(),
                    messages: entry.state.usage.messages,
                    unseen: entry.state.unseen,
                    size: Octets(entry.state.usage.octets),
                    special_use: entry.mailbox.special_use.map(|special| format!("{special:?}")),
                    subscribed: subscribed.contains(&entry.mailbox.name),
                    uid_validity: entry.state.uid_validity.get(),
                    uid_next: entry.state.uid_next.get(),
                });
            Ok::<_, Problem>(rows.collect())
        };
        context.read(list).await
    }
}

/// Read all messages of an account, and compare them with their checksums and with the counters of their mailboxes
#[derive(Deserialize, JsonSchema)]
pub struct MailboxCheck {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// The result of a check.
#[derive(Default, Serialize, JsonSchema)]
pub struct CheckedMailboxes {
    mailboxes: u64,
    messages: u64,
    problems: u64,
    /// The first problems.
    findings: Vec<String>,
}

impl Operation for MailboxCheck {
    const SPEC: Spec = Spec::read("mailbox check").administrators();
    type Answer = CheckedMailboxes;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let FoundAccount { tenant, id, .. } = find(context, &self.address).await?;
        let (view, output) = (context.store.snapshot(), call.output.clone());
        // The check takes long, so it runs on a thread of its own, not on the threads that read for sessions.
        let check = supervision::blocking(move || {
            let mut checked = CheckedMailboxes::default();
            let progress = AccountProgress::new(&view, tenant, id, &output)?;
            for (name, mailbox) in read::names(&view, tenant, id)? {
                checked.mailboxes += 1;
                if let Err(why) =
                    checked.mailbox(&view, MailboxKey::new(tenant, id, mailbox), &name, &progress)
                {
                    checked.found(format!("{name}: {why}"));
                }
            }
            Ok(checked)
        });
        check.await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        match answer.problems {
            0 => Exit::DONE,
            _ => Exit::FAILED,
        }
    }
}

impl CheckedMailboxes {
    fn mailbox(
        &mut self,
        view: &View,
        key: MailboxKey,
        name: &MailboxName,
        progress: &AccountProgress<'_>,
    ) -> Result<(), Problem> {
        let state = read::entry(view, key)?
            .ok_or_else(|| Problem::failed("its record is missing"))?
            .state;
        let (mut messages, mut octets, mut unseen, mut deleted) = (0, 0, 0, 0);
        let mut rest = Some(ALL_UIDS);
        while let Some(uids) = rest {
            let page = read::messages(view, key, uids, PAGE)?;
            for (uid, message) in page.rows {
                if !progress.advance(1) {
                    return Err(Problem::failed("interrupted"));
                }
                messages += 1;
                octets += message.size;
                unseen += u64::from(message.flags.system.unseen());
                deleted += u64::from(message.flags.system.deleted());
                if let Err(why) = check_message(view, key, &state, uid, &message) {
                    self.found(format!("{name}, UID {uid}: {why}"));
                }
            }
            rest = page.next;
        }
        self.messages += messages;
        for (what, counter, found) in [
            ("messages", state.usage.messages, messages),
            ("octets", state.usage.octets, octets),
            ("unseen messages", state.unseen.into(), unseen),
            ("messages with \\Deleted", state.deleted.into(), deleted),
        ] {
            if counter != found {
                self.found(format!("{name}: {found} {what} instead of {counter}"));
            }
        }
        Ok(())
    }

    fn found(&mut self, finding: String) {
        self.problems += 1;
        if self.findings.len() < MAX_LINES {
            self.findings.push(finding);
        }
    }
}

fn check_message(
    view: &View,
    key: MailboxKey,
    state: &MailboxState,
    uid: Uid,
    message: &MailboxMessage,
) -> Result<(), Problem> {
    if uid >= state.uid_next || message.modseq > state.highest_modseq {
        return Err(Problem::failed("UID or MODSEQ is ahead of the mailbox's"));
    }
    let content = read::content(view, key, uid)?;
    let content = content.filter(|content| content.blob.octets + content.prefix.len() as u64 == message.size);
    let content = content.ok_or_else(|| Problem::failed("the message has another size"))?;
    Ok(verify_blob(view, key.tenant, &content.blob)?)
}
