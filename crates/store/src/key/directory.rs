//! Keys of tenants, domains, accounts, addresses and bans.

use message::{
    address::DomainName,
    id::{AccountId, NodeId, TenantId},
};

use super::{Key, KeyPart, Partition, SYSTEM_TENANT, Table, tables, take_bytes};
use crate::record::{
    ban::{Ban, Network},
    directory::{Account, Address, Claim, DecoyKey, Domain, Tenant},
    list::{HeldPostMark, ListMember},
    maintenance::MaintenanceJob,
};

tables! {
    /// The record of each tenant, with its name.
    TENANTS: Table<(), Tenant> = (Directory, b't');
    /// The records that reserve each tenant's name, so that the name is unique on the server.
    TENANT_NAMES: Table<String, Claim> = (Directory, b'n');
    /// The domains of each tenant, by name.
    DOMAINS: Table<DomainName, Domain> = (Directory, b'd');
    /// The records that reserve each domain's name for one tenant, so that no two tenants have the same domain.
    DOMAIN_NAMES: Table<DomainName, Claim> = (Directory, b'e');
    /// The accounts of each tenant, by id.
    ACCOUNTS: Table<AccountId, Account> = (Directory, b'a');
    /// Addresses of accounts and aliases, by
    /// [`EmailAddress::lookup_key`](message::address::EmailAddress::lookup_key).
    ADDRESSES: Table<String, Address> = (Directory, b'@');
    /// Members of mailing lists, by the id of the list, a slash and [`member_number`](message::list::member_number).
    LIST_MEMBERS: Table<String, ListMember> = (Directory, b'M');
    /// Marker records of mailing list posts that were held for a moderator, by the id of the message. The background cleanup
    /// removes the markers of posts that have left the mail queue.
    HELD_POSTS: Table<String, HeldPostMark> = (Spool, b'P');
    /// The secret from which fake SCRAM salts are derived for login names that do not exist, so that a login reveals no accounts.
    DECOY_KEYS: Table<(), DecoyKey> = (Directory, b'k');
    /// Banned networks.
    BANS: Table<Network, Ban> = (Directory, b'b');
    /// The running maintenance job of each node.
    MAINTENANCE_JOBS: Table<(), MaintenanceJob> = (Directory, b'w');
}

/// Returns the key of a tenant's record.
#[must_use]
pub fn tenant(tenant: TenantId) -> Key {
    TENANTS.key(tenant, Partition::OF_TENANT, &[])
}

/// Returns the key of the record that reserves a tenant's name.
#[must_use]
pub fn tenant_name(name: &str) -> Key {
    TENANT_NAMES.key(SYSTEM_TENANT, Partition::OF_TENANT, &[name.as_bytes()])
}

/// Returns the key of a domain's record.
#[must_use]
pub fn domain(tenant: TenantId, name: &DomainName) -> Key {
    DOMAINS.key(tenant, Partition::OF_TENANT, &[name.as_str().as_bytes()])
}

/// Returns the key of the record that reserves a domain's name for a tenant.
#[must_use]
pub fn domain_name(name: &DomainName) -> Key {
    DOMAIN_NAMES.key(SYSTEM_TENANT, Partition::OF_TENANT, &[name.as_str().as_bytes()])
}

/// Returns the key of an account's record.
#[must_use]
pub fn account(tenant: TenantId, account: AccountId) -> Key {
    ACCOUNTS.key(tenant, Partition::OF_TENANT, &[account.as_bytes()])
}

/// Returns the key of the record of an address, which is given as its lookup key.
#[must_use]
pub fn address(tenant: TenantId, lookup_key: &str) -> Key {
    ADDRESSES.key(tenant, Partition::OF_TENANT, &[lookup_key.as_bytes()])
}

/// Returns the key of the record with the secret from which fake SCRAM salts are derived for login names that do not exist.
#[must_use]
pub fn decoy_key() -> Key {
    DECOY_KEYS.key(SYSTEM_TENANT, Partition::OF_TENANT, &[])
}

/// Returns the key of a network's ban.
#[must_use]
pub fn ban(network: &Network) -> Key {
    let (octets, bits) = network.octets_and_prefix();
    BANS.key(SYSTEM_TENANT, Partition::OF_TENANT, &[&octets, &[bits]])
}

/// Returns the key of a node's running maintenance job.
#[must_use]
pub fn maintenance_job(node: NodeId) -> Key {
    MAINTENANCE_JOBS.key(SYSTEM_TENANT, Partition::of_node(node), &[])
}

impl KeyPart for Network {
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let octets = take_bytes::<16>(rest)?;
        let [bits] = take_bytes::<1>(rest)?;
        Self::from_octets_and_prefix(octets, bits)
    }
}
