//! Checks tenants, domains, accounts and addresses.

use message::{address::DomainName, id::TenantId};

use super::{StopReason, StoreCheck};
use crate::{
    key::{
        Key,
        directory::{self, ACCOUNTS, ADDRESSES, DOMAIN_NAMES, DOMAINS, TENANT_NAMES, TENANTS},
        mailbox::{self, TENANT_STATES},
        people::DELETED_ACCOUNTS,
    },
    read::undamaged,
    record::directory::{AddressOwner, Claim, Tenant},
};

impl StoreCheck<'_> {
    /// Reports a domain whose name is reserved for another tenant. If the record of the reservation (the "claim") is unreadable,
    /// it is skipped here, and reported when its own table is checked.
    fn check_domain_claim(&mut self, key: &Key, tenant: TenantId, name: &DomainName) {
        let Ok(Some(Claim { tenant: holder })) = undamaged(self.view, &directory::domain_name(name)) else {
            return;
        };
        if holder == tenant {
            return;
        }

        let name_of = |id| match undamaged::<Tenant>(self.view, &directory::tenant(id)) {
            Ok(Some(row)) => row.name,
            _ => id.to_string(),
        };
        let problem = format!(
            "the tenant {} has the domain {name}, which belongs to the tenant {}",
            name_of(tenant),
            name_of(holder)
        );
        self.report(Some(key), problem, false);
    }

    pub(super) fn check_directory(&mut self) -> Result<(), StopReason> {
        self.check_table(&TENANTS, |check, _, tenant, (), row| {
            check.add_to_checksum("names of tenants", &directory::tenant_name(&row.name), &tenant, 1);
            check.count_in_checksum("tenants", &mailbox::tenant_state(tenant), 1);
            Ok(())
        })?;
        self.check_table(&TENANT_NAMES, |check, key, _, _, row| {
            check.add_to_checksum("names of tenants", key, &row.tenant, -1);
            Ok(())
        })?;
        self.check_table(&TENANT_STATES, |check, key, _, (), row| {
            check.count_in_checksum("tenants", key, -1);
            check.subtract_stored("numbers of accounts", key, row.accounts);
            check.subtract_stored("numbers of domains", key, row.domains);
            check.add_usage("usages of tenants", key, row.usage, -1);
            Ok(())
        })?;
        self.check_table(&DOMAINS, |check, key, tenant, name, row| {
            check.report_unless(key, row.name == name, "the domain has another name");
            check.add_to_checksum("names of domains", &directory::domain_name(&name), &tenant, 1);
            check.count_in_checksum("numbers of domains", &mailbox::tenant_state(tenant), 1);
            check.subtract_stored("numbers of addresses", key, row.addresses);
            check.check_domain_claim(key, tenant, &name);
            Ok(())
        })?;
        self.check_table(&DOMAIN_NAMES, |check, key, _, _, row| {
            check.add_to_checksum("names of domains", key, &row.tenant, -1);
            Ok(())
        })?;
        self.check_table(&ACCOUNTS, |check, _, tenant, id, row| {
            let address = directory::address(tenant, &row.address.lookup_key());
            check.add_to_checksum("addresses of accounts", &address, &(id, &row.address), 1);
            check.count_in_checksum("accounts", &mailbox::account_state(tenant, id), 1);
            check.count_in_checksum("numbers of accounts", &mailbox::tenant_state(tenant), 1);
            Ok(())
        })?;
        self.check_table(&DELETED_ACCOUNTS, |check, _, tenant, id, _| {
            check.count_in_checksum("accounts", &mailbox::account_state(tenant, id), 1);
            Ok(())
        })?;
        self.check_table(&ADDRESSES, |check, key, tenant, lookup_key, row| {
            let is_same = row.address.lookup_key() == lookup_key;
            check.report_unless(key, is_same, "the address is another one");
            if let Some(name) = row.address.domain().name() {
                check.count_in_checksum("numbers of addresses", &directory::domain(tenant, name), 1);
            }
            if let AddressOwner::Account(id) = row.owner {
                check.add_to_checksum("addresses of accounts", key, &(id, &row.address), -1);
            }
            Ok(())
        })
    }
}
