//! Lets a connected account leave out the mail that has been imported, or fetched by an earlier connection.

use message::id::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::node::Node;
use store::{apply::Rejected, read::directory::inbox, store::Store};

use super::{
    digest::Digest,
    folders::{Folders, Target},
    stored::{Found, StoredMessages},
};

/// The messages that an account had when this was read.
pub struct ExistingMail {
    folders: Folders,
    messages: StoredMessages,
    inbox: Target,
}

impl ExistingMail {
    /// Reads which messages the account has. Blocks.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn read(node: &Node, tenant: TenantId, account: AccountId) -> Result<Self, Problem> {
        let folders = Folders::new(node.clone(), tenant, account, true)?;
        let inbox = inbox(&node.store.snapshot(), tenant, account)?;
        let number = folders.keys().position(|key| Some(key.mailbox) == inbox);

        Ok(Self {
            messages: StoredMessages::new(&node.store, &folders)?,
            folders,
            inbox: Target {
                row: 0,
                mailbox: number.ok_or(Rejected::NoSuchMailbox)? as u32,
            },
        })
    }

    /// Whether the account has a message with this digest. Each stored message can be claimed only once. Blocks.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn claim(&mut self, store: &Store, digest: Digest) -> Result<bool, Problem> {
        let found = self
            .messages
            .claim_text(store, digest, self.inbox, &self.folders, true)?;
        Ok(matches!(found, Found::Yes))
    }
}
