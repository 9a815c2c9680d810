//! The mail of an account as one user sees it in JMAP. [`mailbox::emails`] has the index that it is read from.

use directory::credentials::access::Access;
use mailbox::{
    content::TenantMessages,
    emails::{EmailCopy, Emails, IndexedEmail, UserMailbox, UserMailboxes, digest},
    views::ViewCache,
};
use message::{
    AccountId, Id, MailboxId, TenantId,
    mailbox::{FlagChange, MailboxName, SpecialUse, Uid},
};
use operation_schema::Problem;
use runtime::node::Node;
use spam::MailAction;
use store::command::{Command, CreateMailbox, NewMailbox, SetMetadata};

use crate::{MailAccount, MailService};

/// The mail of an account as one user sees it.
#[derive(Clone)]
pub struct EmailAccount {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The tenant of both `owner` and `user`.
    pub tenant: TenantId,
    /// The account that has the mail.
    pub owner: AccountId,
    /// The owner, or an account that has rights to some of its mailboxes.
    pub user: AccountId,
    service: MailService,
    /// What the credential of `user` may do.
    access: Access,
}

impl MailAccount {
    /// This account's mail as a user sees it, under the same restriction.
    #[must_use]
    pub fn seen_by(self, user: AccountId) -> EmailAccount {
        let access = self.access().clone();
        EmailAccount::new(self.node, self.service, self.tenant, self.id, user).with_access(access)
    }
}

impl EmailAccount {
    /// The mail of `owner`. A user without rights sees no mailbox.
    #[must_use]
    pub const fn new(
        node: Node,
        service: MailService,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
    ) -> Self {
        Self {
            node,
            tenant,
            owner,
            user,
            service,
            access: Access::FULL,
        }
    }

    /// Limits this view of the account's mail to what a credential with this access sees.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// What the credential of the user may do.
    #[must_use]
    pub const fn access(&self) -> &Access {
        &self.access
    }

    /// Runs work with the current emails on the user's share of the thread pool.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self, &Emails) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let account = self.clone();
        let read = move |_: &_| read(&account, &account.emails()?);
        self.node.read_for(self.user, read).await?
    }

    /// The mailboxes that the user has rights to. Blocks, but needs no index.
    pub fn mailboxes(&self) -> Result<UserMailboxes, Problem> {
        let snapshot = self.node.store.snapshot();
        UserMailboxes::read_with_access(&snapshot, self.tenant, self.owner, self.user, &self.access)
    }

    /// The current emails. Blocks. While the result is kept, the next update has to copy a part of the index.
    pub fn emails(&self) -> Result<Emails, Problem> {
        Emails::current_with_access(
            self.cache(),
            Some(&self.service.index),
            &self.node.store,
            self.tenant,
            self.owner,
            self.user,
            &self.access,
        )
    }

    /// The cache that indexes and the views of IMAP are kept in.
    #[must_use]
    pub fn cache(&self) -> &ViewCache {
        &self.service.views
    }

    /// Where messages are read from.
    #[must_use]
    pub const fn source(&self) -> TenantMessages<'_> {
        TenantMessages {
            store: &self.node.store,
            index: &self.service.index,
            tenant: self.tenant,
        }
    }

    /// The mailbox with a role. If the owner has none, the mailbox with the name of the role gets it, or is created.
    pub async fn ensure_role(&self, role: SpecialUse) -> Result<MailboxId, Problem> {
        let attempt = async || {
            let account = self.clone();
            let read = self.node.read_for(self.user, move |_| account.mailboxes());
            let mailboxes = read.await??;
            if let Some(found) = mailboxes.with_role(role) {
                return Ok(found.key.mailbox);
            }
            let (id, command) = self.give_role(&mailboxes, role)?;
            self.node.propose(command).await?;
            Ok::<_, Problem>(id)
        };
        match attempt().await {
            // Another request may have created it at the same time.
            Err(_) => attempt().await,
            found => found,
        }
    }

    fn give_role(
        &self,
        mailboxes: &UserMailboxes,
        role: SpecialUse,
    ) -> Result<(MailboxId, Command), Problem> {
        self.access.require_unrestricted("giving a folder a role")?;

        let (tenant, account) = (self.tenant, self.owner);
        let name = MailboxName::new(role.attribute().trim_start_matches('\\')).ok();
        let name = name.filter(|_| self.user == account);
        let name = name.ok_or_else(|| Problem::not_allowed("only the owner gives a mailbox a role"))?;
        let is_usable = |it: &&UserMailbox| it.mailbox.name == name && it.mailbox.special_use.is_none();
        if let Some(named) = mailboxes.all.iter().find(is_usable) {
            let set = SetMetadata {
                tenant,
                account,
                mailbox: Some(named.key.mailbox),
                user: account,
                entries: Vec::new(),
                special_use: Some(Some(role)),
            };
            return Ok((named.key.mailbox, Command::SetMetadata(set)));
        }
        let id = self.node.ids.id();
        let create = CreateMailbox {
            tenant,
            account,
            mailbox: NewMailbox {
                id,
                name,
                special_use: Some(role),
                subscribed: true,
            },
            parent: None,
        };
        Ok((id, Command::CreateMailbox(create)))
    }

    /// A cache key for data of this user and account, made from `parts`. Credentials with different restrictions share nothing.
    #[must_use]
    pub fn cache_name(&self, parts: &[&str]) -> Id {
        let access = format!("{:?}", self.access);
        let ids = [
            &self.owner.as_bytes()[..],
            self.user.as_bytes(),
            access.as_bytes(),
        ];
        digest(ids.into_iter().chain(parts.iter().map(|part| part.as_bytes())))
    }

    /// Tells the spam filter how an email was changed, as IMAP does. What others do in a shared mailbox does not train the filter.
    pub async fn learn(&self, before: IndexedEmail) {
        if self.user != self.owner {
            return;
        }
        let id = before.id;
        let Ok(Some(after)) = self.read(move |_, emails| Ok(emails.email(id))).await else {
            return;
        };
        let has =
            |email: &IndexedEmail, copy: &EmailCopy| email.copies.iter().any(|it| it.mailbox == copy.mailbox);
        let from = before.copies.iter().find(|copy| !has(&after, copy));
        let from = from.unwrap_or(&before.first).mailbox;
        let observed = match after.copies.iter().find(|copy| !has(&before, copy)) {
            Some(new) => Some((MailAction::CopiedFrom(from), new)),
            None => MailAction::of_flags(&FlagChange::Add(after.flags.without(&before.flags)))
                .zip(Some(&after.first)),
        };
        if let Some((action, copy)) = observed {
            spam::observe(
                &self.node,
                action,
                copy.mailbox,
                [Uid::new(copy.row.uid)].into_iter(),
            )
            .await;
        }
    }
}
