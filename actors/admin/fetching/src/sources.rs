//! The list of an account's connected accounts (sources): the mailboxes at other providers whose mail is fetched.

use message::{
    EmailAddress,
    id::{AccountId, TenantId},
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    command::{Batch, ChangeOutbox, Command, OutboxChange, Save},
    key::fetching::CONNECTED_ACCOUNTS,
    record::fetching::{ConnectedAccount, ConnectedAccounts},
};

/// The local account that gets the fetched mail.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Owner {
    pub(crate) tenant: TenantId,
    pub(crate) account: AccountId,
}

/// The list of an account's connected accounts (mailboxes at other providers) while it is edited.
pub(crate) struct Sources {
    pub(crate) owner: Owner,
    pub(crate) list: Vec<ConnectedAccount>,
    stored: Option<ConnectedAccounts>,
}

impl Sources {
    pub(crate) async fn read(node: &Node, owner: Owner) -> Result<Self, Problem> {
        let stored = node
            .read_saved(CONNECTED_ACCOUNTS, owner.tenant, &owner.account.to_string())
            .await?;
        let list = stored.clone().unwrap_or_default().0;
        Ok(Self { owner, list, stored })
    }

    pub(crate) fn find(&mut self, address: &EmailAddress) -> Result<&mut ConnectedAccount, Problem> {
        let found = self
            .list
            .iter_mut()
            .find(|source| source.address.lookup_key() == address.lookup_key());
        found.ok_or_else(|| Problem::not_found(format!("{address} is not connected to this account")))
    }

    /// Builds a batch of these commands and the command that saves the edited list of connected accounts. The batch is rejected if the
    /// list has changed since it was read.
    pub(crate) fn save_with(self, mut commands: Vec<Command>) -> Result<Command, Problem> {
        let Owner { tenant, account } = self.owner;
        let name = account.to_string();
        let save = if self.list.is_empty() {
            Save::delete(&CONNECTED_ACCOUNTS, tenant, &name)
        } else {
            Save::new(&CONNECTED_ACCOUNTS, tenant, &name, &ConnectedAccounts(self.list))?
        };

        commands.push(Command::Save(save.replacing(self.stored.as_ref())?));
        // A change of the outbox notifies the fetcher, which may run on another node, and the apps that show identities.
        commands.push(Command::ChangeOutbox(Box::new(ChangeOutbox {
            tenant,
            account,
            change: OutboxChange::Notify,
        })));
        Ok(Command::Batch(Batch(commands)))
    }
}
