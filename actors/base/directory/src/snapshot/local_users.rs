//! The Unix users of this machine: their addresses, the addresses that they may send from, and where mail for them goes.

use auth::Login;
use message::{AccountId, Domain, DomainName, EmailAddress, LocalPart, NodeId, TenantId, Timestamp, id::Id};
use store::command::DEFAULT_TENANT;

use super::{DirectorySnapshot, Resolution, root_mail::ROOT};

/// The directory as seen by local programs, which write addresses such as `root`, `root@localhost` or `root@HOSTNAME`.
#[derive(Clone, Copy)]
pub struct LocalUsers<'a> {
    /// The snapshot in which accounts and aliases are looked up.
    pub directory: &'a DirectorySnapshot,
    /// The mail domain of Unix users: `auth.default_domain`, or else the host name.
    pub domain: &'a DomainName,
    /// The host name of this server (`server.hostname`).
    pub host: &'a DomainName,
    /// The setting `smtp.strict`. If set, the only local addresses that a Unix user may send from are the user's own and those of
    /// the user's account.
    pub is_strict: bool,
}

/// Whether a Unix user may send from an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderRight {
    /// The user may send from the address.
    Granted,
    /// The address belongs to somebody else on this server.
    Denied,
    /// The address is not in a local domain.
    Foreign,
}

impl LocalUsers<'_> {
    /// The login of the Unix user with this uid and [sender address](Self::sender). A Unix user without a mail account gets an
    /// account id that no real account has, and so has separate rate limits and no account's rights.
    #[must_use]
    pub fn login(&self, uid: u32, address: &EmailAddress) -> Login {
        let name = address.lookup_key();
        let account = self
            .directory
            .account(&name)
            .or_else(|| self.directory.local_user(address));
        let account = account.filter(|_| address.domain().name() == Some(self.domain));
        let own_id = Id::compose(Timestamp::from_millis(0), NodeId::new(0), uid.into());

        Login {
            account: account.unwrap_or(AccountId::new(own_id)),
            name: name.into(),
            mechanism: "local user",
        }
    }

    /// The tenant of a Unix user: the tenant of the user's account, or else the tenant of the default domain.
    #[must_use]
    pub fn tenant(&self, login: &Login) -> TenantId {
        let of_domain = || Some(self.directory.domains.get(self.domain)?.tenant);
        let tenant = self.directory.tenant(login.account).or_else(of_domain);
        tenant.unwrap_or(DEFAULT_TENANT)
    }

    /// Whether the domain of an address is a name of this machine, such as `localhost`, and not a mail domain.
    #[must_use]
    pub fn is_of_machine(&self, address: &EmailAddress) -> bool {
        let Domain::Name(name) = address.domain() else {
            return matches!(&*address.domain().to_string(), "[127.0.0.1]" | "[IPv6:::1]");
        };
        let short = self.host.as_str().split('.').next();
        let is_machine = name == self.host
            || Some(name.as_str()) == short
            || matches!(name.as_str(), "localhost" | "localhost.localdomain");

        is_machine && !self.directory.domains.contains_key(name) && !self.directory.routed.contains_key(name)
    }

    /// The sender address of a Unix user name: in the default domain if the address exists there, or else at the host name.
    #[must_use]
    pub fn sender(&self, name: &LocalPart) -> Option<EmailAddress> {
        // Tags are not stripped here: the Unix user `boss-x` is not `boss` with the tag `x`.
        let known = address_at(name, self.domain).filter(|address| {
            self.directory.addresses.contains_key(&address.lookup_key()) || self.directory.unreadable > 0
        });
        known.or_else(|| address_at(name, self.host))
    }

    /// The recipient address for a bare user name: in the default domain, unless the address exists only at the host name.
    #[must_use]
    pub fn recipient(&self, name: &LocalPart) -> Option<EmailAddress> {
        let exists = |address: &EmailAddress| {
            self.directory
                .addresses
                .contains_key(&address.base().lookup_key())
        };
        let usual = address_at(name, self.domain)?;
        let at_host = address_at(name, self.host).filter(|address| exists(address) && !exists(&usual));
        at_host.or(Some(usual))
    }

    /// The address to which a Unix user's mail for `address` is delivered. If the mail is for root or for the user, and that
    /// recipient has no mailbox, the mail goes to [the receivers of root's mail](DirectorySnapshot::root_receivers). It must not go
    /// to a catch-all, because it may contain the output of cron jobs.
    #[must_use]
    pub fn destination(&self, login: &Login, address: &EmailAddress) -> Option<EmailAddress> {
        let address = if self.is_of_machine(address) {
            self.recipient(address.local())?
        } else {
            address.clone()
        };

        let name = address.base().local().folded();
        let directory = self.directory;
        if name == ROOT {
            return directory.root_instead_of(&address).or(Some(address));
        }

        let own = EmailAddress::parse_utf8(&login.name).ok();
        let is_own = own.is_some_and(|own| own.local().folded() == name);
        let is_ours = address
            .domain()
            .name()
            .is_some_and(|name| name == self.domain || name == self.host);
        if !is_own || !is_ours {
            return Some(address);
        }

        let has_mailbox = match directory.resolve(&address) {
            Resolution::Local(..) => directory.is_owned(&address),
            Resolution::Unknown => false,
            Resolution::Foreign => self.domain != self.host,
            Resolution::Relay
            | Resolution::Discard
            | Resolution::Refused
            | Resolution::AliasLoop
            | Resolution::Unreadable => true,
        };

        if has_mailbox {
            Some(address)
        } else {
            directory.root_address()
        }
    }

    /// Whether a Unix user may send from an address. Allowed are the user's own address, the addresses of the user's account, and
    /// local addresses that belong to nobody.
    #[must_use]
    pub fn sender_right(&self, login: &Login, address: &EmailAddress) -> SenderRight {
        let directory = self.directory;

        // An address such as `boss@localhost` is judged as `boss` in the default domain, if somebody has that address.
        let in_default_domain = if self.is_of_machine(address) {
            address_at(address.local(), self.domain)
                .filter(|candidate| address.lookup_key() != *login.name && self.is_taken(candidate))
        } else {
            None
        };
        let address = in_default_domain.as_ref().unwrap_or(address);
        let Some(domain) = address.domain().name() else {
            return SenderRight::Foreign;
        };

        let is_own = domain == self.domain && address.lookup_key() == *login.name;
        // An alias from `www-data` to a person must not let web applications send as that person.
        let has_account = directory.account(&login.name) == Some(login.account);
        let is_root = login.name.starts_with("root@");
        let is_of_account = (has_account || is_root) && directory.may_send_as(login.account, address);
        if is_own || is_of_account || self.is_of_machine(address) {
            return SenderRight::Granted;
        }
        let Some(hosted) = directory.domains.get(domain) else {
            return SenderRight::Foreign;
        };

        if directory.allows_any_local_sender && hosted.tenant == self.tenant(login) {
            return SenderRight::Granted;
        }

        // An alias such as `www-data@HOSTNAME` only says where that Unix user's mail goes. The user may still send from the
        // address.
        let is_own_alias = || {
            domain == self.host
                && address.lookup_key() == *login.name
                && directory.account(&login.name).is_none()
        };
        let is_free = || hosted.tenant == self.tenant(login) && (!self.is_taken(address) || is_own_alias());
        let may_borrow = !self.is_strict || address.lookup_key() == *login.name;
        if may_borrow && is_free() {
            SenderRight::Granted
        } else {
            SenderRight::Denied
        }
    }

    /// Whether an address belongs to an account, alias or list, or is a variant of an address that some account may send as. While
    /// a part of the directory is unreadable, every address counts as taken, because its owner may be in that part.
    fn is_taken(&self, address: &EmailAddress) -> bool {
        let directory = self.directory;
        let mut keys = Vec::new();
        for address in [address.clone()]
            .into_iter()
            .chain(directory.in_main_domain(address))
        {
            keys.push(address.lookup_key());
            keys.extend(
                directory
                    .without_tags(&address)
                    .iter()
                    .map(EmailAddress::lookup_key),
            );
        }

        directory.unreadable > 0
            || directory.is_owned(address)
            || keys
                .iter()
                .any(|key| directory.is_identity(key) || directory.account(key).is_some())
    }
}

fn address_at(name: &LocalPart, domain: &DomainName) -> Option<EmailAddress> {
    EmailAddress::new(name.clone(), domain.clone().into()).ok()
}
