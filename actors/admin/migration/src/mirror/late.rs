//! Adds the mail that has arrived on the other server after the finish, as from senders that still had the old MX record. Users work
//! here by now, so that mail gets the next UIDs, and nothing else is changed. Its functions block.

use std::collections::BTreeSet;

use operation_schema::Problem;
use store::{
    command::{Command, CreateMailbox, ImportMessages, NewMailbox},
    key::mailbox::MailboxKey,
    read::mailbox,
    record::mirror::MirroredFolder,
};

use super::{
    account::AccountMirror,
    fetch::{self, Fetched, SourceMessages},
    listing::SourceFolder,
};
use crate::remote::{
    client::{ImapClient, RemoteError, Result},
    session::{RemoteSession, together_or_alone},
};

impl AccountMirror {
    pub(super) async fn add_late_mail(
        &mut self,
        session: &mut RemoteSession,
        folders: &[&SourceFolder],
    ) -> Result<()> {
        for folder in folders {
            match self.add_late_mail_of(session, folder).await {
                Err(RemoteError::Refused(why)) => self.report.leave_out(&folder.written, why),
                added => added?,
            }
        }
        Ok(())
    }

    async fn add_late_mail_of(&mut self, session: &mut RemoteSession, folder: &SourceFolder) -> Result<()> {
        let examined = session.examine(&folder.encoded).await?;
        let known = self.record.folders.get(&folder.name).copied();
        if known.is_some_and(|known| known.uid_validity != examined.uid_validity) {
            let why = "its messages have new UIDs there; mailbox import imap adds those that are missing";
            return Err(RemoteError::Refused(why.to_owned()));
        }
        let first = known.map_or(1, |known| known.uid_next);
        if examined.messages == 0 || examined.uid_next.is_some_and(|next| next <= first) {
            return Ok(());
        }

        let key = self.mailbox_for_late_mail(folder, known).await?;
        let mut known = known.unwrap_or(MirroredFolder {
            mailbox: key.mailbox,
            uid_validity: examined.uid_validity,
            uid_next: first,
            modseq: 0,
            messages: 0,
            complete_at: None,
        });
        known.mailbox = key.mailbox;

        // Commit the messages one by one, each together with the mirror's record, so that a crash neither duplicates nor skips a
        // message.
        let source = self.list_source(session, folder, examined, key, first).await?;
        for &uid in source.by_uid.keys() {
            let mut fetched = Fetched::default();
            let failures = self.fetch_one(session, &source, uid, &mut fetched).await?;
            if self.leave_out_existing(session, folder, failures).await? > 0 {
                return Err(RemoteError::Refused(format!(
                    "the messages after UID {uid} wait until that one is repaired or deleted"
                )));
            }
            let Some((_, message)) = fetched.take().pop() else {
                continue;
            };

            let bytes = message.blob.sealed.blob.octets;
            known.uid_next = uid.saturating_add(1);
            known.messages += 1;
            self.record.folders.insert(folder.name.clone(), known);
            let import = ImportMessages {
                mailbox: key,
                messages: vec![message],
                replace: None,
            };
            self.commit_with_record(vec![Command::ImportMessages(import)])
                .await?;
            self.count_copied(1, bytes);
        }
        Ok(())
    }

    async fn fetch_one(
        &self,
        session: &mut RemoteSession,
        source: &SourceMessages,
        uid: u32,
        fetched: &mut Fetched,
    ) -> Result<Vec<(u32, String)>> {
        let id: message::Id = self.context.ids.id();
        let fetch = async |client: &mut ImapClient, uids: &mut BTreeSet<u32>| {
            fetch::request(client, uids).await?;
            while self.receive(client, uids, source, |_| id.tail(), fetched).await? {}
            Ok(())
        };
        together_or_alone(session, BTreeSet::from([uid]), fetch).await
    }

    /// The mailbox for mail that has arrived in a folder after the switch: the folder's copy, even if the user has renamed it, or else a
    /// mailbox of the same name.
    async fn mailbox_for_late_mail(
        &self,
        folder: &SourceFolder,
        known: Option<MirroredFolder>,
    ) -> std::result::Result<MailboxKey, Problem> {
        let view = self.view();
        if let Some(key) = known.map(|known| self.key(known.mailbox))
            && mailbox::state(&view, key)?.is_some()
        {
            return Ok(key);
        }
        if let Some(id) = mailbox::by_name(&view, self.tenant, self.owner, &folder.name)? {
            return Ok(self.key(id));
        }

        let mailbox = NewMailbox {
            id: self.context.ids.id(),
            name: folder.name.clone(),
            special_use: None,
            subscribed: true,
        };
        let key = self.key(mailbox.id);
        self.commit(vec![Command::CreateMailbox(CreateMailbox {
            tenant: self.tenant,
            account: self.owner,
            mailbox,
            parent: None,
        })])
        .await?;
        Ok(key)
    }
}
