//! Users of this machine: their addresses, from which addresses they may send, and where mail for them goes.

use auth::Login;
use message::{AccountId, Domain, DomainName, EmailAddress, LocalPart, NodeId, TenantId, Timestamp, id::Id};
use store::command::DEFAULT_TENANT;

use super::{DirectorySnapshot, Resolution, root_mail::ROOT};

/// The directory as programs of this machine see it, which write `root`, `root@localhost` or `root@` the name of the host.
#[derive(Clone, Copy)]
pub struct LocalUsers<'a> {
    /// Accounts and aliases.
    pub directory: &'a DirectorySnapshot,
    /// `auth.default_domain`, or else the host name.
    pub domain: &'a DomainName,
    /// `server.hostname`.
    pub host: &'a DomainName,
    /// `smtp.strict`: in the domains of the server, users have only their own address and those of their account.
    pub is_strict: bool,
}

/// Whether a user may send from an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderRight {
    /// It may.
    Granted,
    /// The address belongs to somebody else on this server.
    Denied,
    /// The address is of another server.
    Foreign,
}

impl LocalUsers<'_> {
    /// The login of a user with this [address](Self::sender). Without an account it gets an id that no account has, so it has
    /// limits of its own and the rights of nobody else.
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

    /// The tenant of a user: that of its account, or else of the default domain.
    #[must_use]
    pub fn tenant(&self, login: &Login) -> TenantId {
        let of_domain = || Some(self.directory.domains.get(self.domain)?.tenant);
        let tenant = self.directory.tenant(login.account).or_else(of_domain);
        tenant.unwrap_or(DEFAULT_TENANT)
    }

    /// Whether an address has a name of this machine instead of a mail domain.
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

    /// The address from which a name sends: in the default domain if it exists there, or else at the host.
    #[must_use]
    pub fn sender(&self, name: &LocalPart) -> Option<EmailAddress> {
        // The name itself must exist: the user boss-x is not boss with a tag.
        let known = at(name, self.domain).filter(|address| {
            self.directory.addresses.contains_key(&address.lookup_key()) || self.directory.unreadable > 0
        });
        known.or_else(|| at(name, self.host))
    }

    /// The address to which mail for a name is written: in the default domain, unless only the host has it.
    #[must_use]
    pub fn recipient(&self, name: &LocalPart) -> Option<EmailAddress> {
        let exists = |address: &EmailAddress| {
            self.directory
                .addresses
                .contains_key(&address.base().lookup_key())
        };
        let usual = at(name, self.domain)?;
        let at_host = at(name, self.host).filter(|address| exists(address) && !exists(&usual));
        at_host.or(Some(usual))
    }

    /// Where the mail of a user for an address goes. If root or the user itself has no mailbox, the mail goes to
    /// [those who get the mail for root](DirectorySnapshot::root_receivers), and not to a catch-all: it has the output of cron.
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

    /// Whether a user may send from an address: its own, those of its account, and those that belong to nobody.
    #[must_use]
    pub fn sender_right(&self, login: &Login, address: &EmailAddress) -> SenderRight {
        let directory = self.directory;
        let meant = self.is_of_machine(address).then(|| {
            at(address.local(), self.domain)
                .filter(|it| address.lookup_key() != *login.name && self.is_taken(it))
        });
        let address = meant.as_ref().and_then(Option::as_ref).unwrap_or(address);
        let Some(domain) = address.domain().name() else {
            return SenderRight::Foreign;
        };

        let is_own = domain == self.domain && address.lookup_key() == *login.name;
        // An alias from www-data to a person must not let web applications write as that person.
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

        // An alias such as www-data at the host says where that user's mail goes. It does not take the address from the user.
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

    /// Whether an address has an owner, or stands for the identity of an account. If a part of the
    /// directory cannot be read, it may be in there.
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

fn at(name: &LocalPart, domain: &DomainName) -> Option<EmailAddress> {
    EmailAddress::new(name.clone(), domain.clone().into()).ok()
}
