//! The command that creates or changes a mailing list. [`DeleteAlias`](super::DeleteAlias) deletes one.

use message::{EmailAddress, TenantId};
use serde::{Deserialize, Serialize};

pub use super::protocols::LIST_PROTOCOL;
use super::{domain::adjust_address_count, plan::read_plan};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::directory::address,
    record::{
        directory::{Address, AddressOwner},
        list::{MAX_LIST_NAME_OCTETS, MAX_MODERATORS, MailingList},
    },
};

/// Creates or changes a mailing list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetList {
    /// The list's tenant.
    pub tenant: TenantId,
    /// The list's address, in a domain of the tenant.
    pub address: EmailAddress,
    /// The list's settings as the caller has read them; `None` for a new list. The command is `Stale` if they have changed.
    pub before: Option<MailingList>,
    /// The new settings.
    pub after: MailingList,
}

impl SetList {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("name", self.after.name.len(), MAX_LIST_NAME_OCTETS)?;
        check_limit("moderators", self.after.moderators.len(), MAX_MODERATORS)?;

        let key = address(self.tenant, &self.address.lookup_key());
        match (&self.before, tx.find::<Address>(&key)?.map(|row| row.owner)) {
            (None, None) => {
                read_plan(self.tenant, tx)?.check_active()?;
                adjust_address_count(self.tenant, &self.address, 1, tx)?;
            }
            (None, Some(_)) => return Err(Rejected::Exists(Noun::Address)),
            (Some(before), Some(AddressOwner::List(found))) if *before == *found => {}
            (Some(_), _) => return Err(Rejected::Stale("the list was changed meanwhile")),
        }

        let row = Address {
            address: self.address.clone(),
            owner: AddressOwner::List(Box::new(self.after.clone())),
        };
        tx.put(key, &row)?;
        tx.notify(Change::Address(self.tenant, self.address.clone()));
        Ok(Outcome::Done)
    }
}
