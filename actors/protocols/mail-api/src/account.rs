//! Finds an account, its mailboxes and its messages. Every id from a request is checked here against the account, and
//! against the restriction of the caller: a hidden mailbox gets the answer of one that does not exist.

use std::{fmt, sync::Arc};

use ::mailbox::content::TenantMessages;
use directory::{
    accounts::{self, FoundAccount},
    credentials::access::{self, Access},
};
use imap::{
    ImapError, OpenMessage,
    backend::MailboxRef,
    view::{MailboxView, MessageRow},
};
use message::{
    AccountId, EmailAddress, MailboxId, TenantId,
    mailbox::{Flags, MailboxName, Rights},
};
use operation_schema::Problem;
use runtime::{
    admin::{AdminContext, Call, Word},
    node::Node,
};
use store::{key::mailbox::MailboxKey, read::mailbox};

use crate::MailService;

/// Names a message in a mailbox. The id is never given to another message, and changes when the message is moved.
#[derive(Clone, Copy)]
pub(crate) struct MailId {
    pub(crate) mailbox: MailboxId,
    pub(crate) uid: u32,
}

impl Word for MailId {
    const FORMAT: &'static str = "mail";

    fn parse(word: &str) -> Result<Self, String> {
        match word
            .split_once('-')
            .map(|(mailbox, uid)| (mailbox.parse(), uid.parse()))
        {
            Some((Ok(mailbox), Ok(uid))) => Ok(Self { mailbox, uid }),
            _ => Err(format!("{word:?} is not the id of a message in a mailbox")),
        }
    }
}

impl fmt::Display for MailId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.mailbox, self.uid)
    }
}

/// The mail of one account.
#[derive(Clone)]
pub struct MailAccount {
    pub(crate) tenant: TenantId,
    pub(crate) id: AccountId,
    pub(crate) node: Node,
    pub(crate) service: MailService,
    access: Access,
}

/// A message of the account.
pub struct StoredMail {
    pub(crate) id: MailId,
    /// The message's row in the mailbox's list, with its UID, size and date.
    pub row: MessageRow,
    /// The message's flags and keywords.
    pub flags: Flags,
    /// Reads the bytes of the message.
    pub content: OpenMessage,
}

impl MailAccount {
    /// The account with this address as the caller may use it, if the context has its tenant.
    pub(crate) async fn find(
        context: &AdminContext,
        call: &Call,
        address: &EmailAddress,
    ) -> Result<Self, Problem> {
        let FoundAccount { tenant, id, .. } = accounts::find(context, address).await?;
        let access = access::of_caller(context, &call.caller)?;
        Ok(Self::new(context, tenant, id)?.with_access(access))
    }

    /// The account with this id, which must be one of the tenant.
    ///
    /// # Errors
    /// When the server is not running.
    pub fn new(context: &AdminContext, tenant: TenantId, id: AccountId) -> Result<Self, Problem> {
        Ok(Self::with_service(
            context,
            context.service::<MailService>()?.clone(),
            tenant,
            id,
        ))
    }

    /// Like [`Self::new`], for a protocol whose context already has the mail service.
    #[must_use]
    pub fn with_service(
        context: &AdminContext,
        service: MailService,
        tenant: TenantId,
        id: AccountId,
    ) -> Self {
        // Set the size of the view cache here, because there may be no IMAP listener that sets it.
        service
            .views
            .set_budget(context.config().imap.view_cache.as_bytes() as usize);
        // Use the store of all tenants, as IMAP does: from here on, every store key is built with this account's tenant.
        Self {
            tenant,
            id,
            node: context.of_tenant(None).node,
            service,
            access: Access::FULL,
        }
    }

    /// Limits this handle of the account to what a credential with this access may use.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// What the credential of the caller may do.
    #[must_use]
    pub const fn access(&self) -> &Access {
        &self.access
    }

    /// The caller's rights to a mailbox of the account.
    #[must_use]
    pub fn rights(&self, mailbox: MailboxId) -> Rights {
        self.access.rights(mailbox, Rights::ALL)
    }

    /// Checks that the caller has all of these rights to a mailbox of the account.
    ///
    /// # Errors
    /// Fails with "not allowed" if the caller lacks one of the rights.
    pub fn require(&self, mailbox: MailboxId, needed: Rights) -> Result<(), Problem> {
        if self.rights(mailbox).has(needed) {
            return Ok(());
        }
        Err(Problem::not_allowed(
            "the restriction of the token does not allow this in that mailbox",
        ))
    }

    /// Runs work on a thread that may block.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let account = self.clone();
        self.node.reads.run(move || read(&account)).await?
    }

    /// The mailbox with this name.
    pub(crate) async fn mailbox(&self, name: &str) -> Result<MailboxId, Problem> {
        let name =
            MailboxName::new(name).map_err(|why| Problem::usage(why.to_string()).in_field("mailbox"))?;
        self.read(move |account| {
            let found = mailbox::by_name(&account.node.store.snapshot(), account.tenant, account.id, &name)?;
            let found = found.filter(|mailbox| account.rights(*mailbox).has(Rights::LOOKUP));
            found.ok_or_else(|| Problem::not_found(format!("there is no mailbox {name}")).in_field("mailbox"))
        })
        .await
    }

    /// The message with this id.
    pub(crate) async fn message(&self, id: MailId) -> Result<StoredMail, Problem> {
        self.read(move |account| {
            let view = account.view(id.mailbox)?.ok_or_else(no_message)?;
            Ok(account.open(id.mailbox, &view, view.row(id.uid).ok_or_else(no_message)?))
        })
        .await
    }

    /// The list of a mailbox's messages; `None` unless the mailbox belongs to the account and the caller may read it. The owner is
    /// checked in the mailbox's record: several accounts share one key range (partition) of the store, so a lookup by mailbox id can also
    /// find another account's mailbox. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn view(&self, mailbox: MailboxId) -> Result<Option<Arc<MailboxView>>, Problem> {
        if !self.rights(mailbox).has(Rights::READ) {
            return Ok(None);
        }

        let (store, key) = (&self.node.store, self.key(mailbox));
        match mailbox::state(&store.snapshot(), key)? {
            Some(state) if state.owner == self.id => Ok(self.service.views.view(store, key)?),
            _ => Ok(None),
        }
    }

    /// Makes a handle for one message in a mailbox's list. Nothing is read from the store yet.
    pub fn open(&self, mailbox: MailboxId, view: &MailboxView, row: &MessageRow) -> StoredMail {
        StoredMail {
            id: MailId {
                mailbox,
                uid: row.uid,
            },
            row: row.clone(),
            flags: view.flags(row),
            content: OpenMessage::new(
                MailboxRef {
                    owner: self.id,
                    id: mailbox,
                },
                row,
                None,
            ),
        }
    }

    pub(crate) fn key(&self, mailbox: MailboxId) -> MailboxKey {
        MailboxKey::new(self.tenant, self.id, mailbox)
    }

    /// The source from which the account's messages are read.
    pub const fn source(&self) -> TenantMessages<'_> {
        TenantMessages {
            store: &self.node.store,
            index: &self.service.index,
            tenant: self.tenant,
        }
    }
}

pub(crate) fn no_message() -> Problem {
    Problem::not_found("there is no such message")
}

/// Converts an error from reading a message into a problem for the caller. The details are in the log.
pub fn unreadable(why: ImapError) -> Problem {
    match why {
        ImapError::Expunged => no_message(),
        _ => Problem::unavailable("a message cannot be read"),
    }
}
