//! The commands that change the keywords and mailboxes of an email.

use message::{
    MailboxId,
    mailbox::{FlagChange, Flags, Rights, Uid},
};
use store::command::{ChangeFlags, Command, CopyMessages, Expunge, LAST_UID, RequireMessage};

use super::{
    EmailCopy, Emails, IndexedEmail,
    mailboxes::{ChangeRefusal, rights_for},
};

impl Emails {
    /// The commands for one [`Batch`](store::command::Batch) after which an email has these flags and is in these mailboxes; none if
    /// the email is in that state already. The batch is rejected as stale if a copy was moved or deleted in the meantime. Flags that
    /// others have changed in the meantime stay.
    pub fn change(
        &self,
        email: &IndexedEmail,
        flags: &Flags,
        mailboxes: &[MailboxId],
    ) -> Result<Vec<Command>, ChangeRefusal> {
        let is_kept = |copy: &&EmailCopy| mailboxes.contains(&copy.mailbox.mailbox);
        let (kept, mut removed): (Vec<&EmailCopy>, Vec<_>) = email.copies.iter().partition(is_kept);
        let mut added = mailboxes.to_vec();
        added.sort_unstable();
        added.dedup();
        added.retain(|id| kept.iter().all(|copy| copy.mailbox.mailbox != *id));
        if added.is_empty() && removed.is_empty() && *flags == email.flags {
            return Ok(Vec::new());
        }
        for copy in &removed {
            let rights = Rights::DELETE_MESSAGES.with(Rights::EXPUNGE);
            self.mailboxes.require(copy.mailbox.mailbox, rights)?;
        }
        let require = |copy: &EmailCopy| {
            Command::RequireMessage(RequireMessage {
                mailbox: copy.mailbox,
                uid: Uid::new(copy.row.uid),
            })
        };
        let mut commands: Vec<Command> = email.copies.iter().map(require).collect();
        for copy in kept {
            self.set_flags(
                copy,
                copy.mailbox.mailbox,
                Uid::new(copy.row.uid),
                flags,
                &mut commands,
            )?;
        }
        // Moves come last, since they remove the message that the copy commands read. Unlike a copy, a move never counts for the quota.
        let moved = removed.split_off(removed.len().saturating_sub(added.len()));
        let copied = std::iter::repeat_n((&email.first, false), added.len() - moved.len());
        for ((copy, remove), id) in copied.chain(moved.into_iter().map(|it| (it, true))).zip(added) {
            commands.push(Command::CopyMessages(CopyMessages {
                from: copy.mailbox,
                to: self.mailboxes.require(id, Rights::INSERT)?,
                uids: vec![Uid::new(copy.row.uid)],
                remove,
                rights: Rights::ALL,
            }));
            self.set_flags(copy, id, LAST_UID, flags, &mut commands)?;
        }
        commands.extend(removed.into_iter().map(|copy| {
            Command::Expunge(Expunge {
                mailbox: copy.mailbox,
                uids: vec![Uid::new(copy.row.uid)],
                only_deleted: false,
            })
        }));
        Ok(commands)
    }

    /// Adds the commands that give these flags to a message that has the flags of `copy`.
    fn set_flags(
        &self,
        copy: &EmailCopy,
        mailbox: MailboxId,
        uid: Uid,
        flags: &Flags,
        commands: &mut Vec<Command>,
    ) -> Result<(), ChangeRefusal> {
        let (less, more) = (copy.flags.without(flags), flags.without(&copy.flags));
        let mailbox = self.mailboxes.require(mailbox, rights_for(&less.with(&more)))?;
        let given = |flags: Flags| (flags != Flags::default()).then_some(flags);
        let changes = [
            given(less).map(FlagChange::Remove),
            given(more).map(FlagChange::Add),
        ];
        commands.extend(changes.into_iter().flatten().map(|change| {
            let change = ChangeFlags {
                mailbox,
                uids: vec![uid],
                change,
                unchanged_since: None,
            };
            change.by(self.mailboxes.own_seen.as_ref().map(|(reader, _)| *reader))
        }));
        Ok(())
    }
}
