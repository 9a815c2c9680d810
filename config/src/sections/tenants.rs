//! The sections `tenants` and `tiers`.

use message::DomainName;

use crate::{section::section, setting::choices, values::byte_size::ByteSize};

section! {
    /// Organisations that share this server.
    pub struct TenantsConfig: Shared {
        /// Your domain for tenants. With "example.org", the tenant acme can add acme.example.org and names below it without
        /// a proof. Tenants without the feature "own-domains" can add no others.
        domain: Option<DomainName> = None;
    }
}

choices! {
    /// A feature that a tier may include.
    pub enum Feature {
        /// The REST API with tokens.
        Api = "api",
        /// Webhooks.
        Webhooks = "webhooks",
        /// Domains that are not below `tenants.domain`.
        OwnDomains = "own-domains",
        /// Scanners with the protocol of ClamAV.
        VirusFilter = "virus-filter",
        /// The spam filter that learns.
        SpamFilter = "spam-filter",
        /// Mailing lists.
        Lists = "lists",
        /// Archives. They do not count against any limit of the tier.
        Archive = "archive",
    }
}

section! {
    /// Tiers: named sets of limits and features for "angarium tenant add --tier". You can change these four and add others.
    /// 0 means no limit.
    pub struct Tier: Shared {
        /// The most accounts that a tenant can have.
        accounts: u32 = 0;

        /// The most domains that a tenant can have.
        domains: u32 = 0;

        /// The total size of all mail that a tenant can store.
        size: ByteSize = ByteSize::bytes(0);

        /// Messages that all accounts can submit in a day (UTC). Further ones get 450 4.7.1.
        sent: u32 = 0;

        /// Deliveries to mailboxes at the same time, at most queue.workers.
        deliveries: u32 = 0;

        /// Accounts at other providers that each account can connect. With 0, it is 10.
        connected_accounts: u32 = 0;

        /// Masked addresses of each account. With 0, it is 1000.
        masks: u32 = 0;

        /// Links for forgotten passwords that all accounts can get in a day. With 0, it is 1000.
        password_resets: u32 = 0;

        /// Whether the tenant can require a second factor and set a signature template.
        organisation_rules: bool = true;

        /// Whether users can make masked addresses and send from them. Existing ones receive mail in either case.
        allow_masks: bool = true;

        /// Whether users can connect accounts at other providers. With false, existing ones neither fetch nor send.
        allow_connected_accounts: bool = true;

        /// Whether users can send mail through the outgoing server of a connected account.
        allow_provider_sending: bool = true;

        /// Any of "api", "webhooks", "own-domains", "virus-filter", "spam-filter", "lists" and "archive".
        features: Vec<Feature> = Vec::new();
    }
}
