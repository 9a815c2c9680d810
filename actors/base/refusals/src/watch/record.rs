//! What has worked on the old site, and which of it was refused here.
//!
//! Strangers cause most refusals, so only these are noted:
//!
//! | refusal | is noted if |
//! |---|---|
//! | a recipient | the old site took mail for it, and the directory has no place for that mail |
//! | a name that no password can open | it worked on the old site, and the client has not tried several other names |
//! | a wrong password | the client has logged in with this name on the old site |
//! | AUTH or relaying on port 25 | the client has logged in on port 25 of the old site |

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::IpAddr,
};

use auth::LoginName;
use directory::{DirectorySnapshot, Resolution, authenticator::LoginAttempt};
use message::{EmailAddress, TenantId, Timestamp};
use serde::{Deserialize, Serialize};
use store::record::{ban::Network, credential::Fingerprint, directory::Protocol};

use super::PERIOD;
use crate::erasure::Erased;

/// The most refused clients that are kept for each login name.
const MAX_REFUSED_CLIENTS: usize = 8;

/// A client that has failed with this many login names is guessing passwords. Names that worked on the old site and are missing
/// here do not count.
const NAMES_OF_A_GUESSER: usize = 3;

/// The most clients whose failed login names are remembered. Above this, all are forgotten.
const MAX_FAILING_CLIENTS: usize = 10_000;

/// The logins and recipients that worked on the old server, as `adopt` sends them.
#[derive(Deserialize)]
pub(super) struct OldSite {
    logins: Vec<OldLogin>,
    recipients: Vec<OldRecipient>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldLogin {
    pub(super) name: String,
    /// The address of the account that the name stood for.
    pub(super) account: String,
    /// The IP addresses from which the login was used, as far as the logs tell.
    clients: Vec<IpAddr>,
    /// The clients that have used the login on port 25.
    clients_on_port_25: Vec<IpAddr>,
    /// The tenant of the account's domain at the time of `adopt --switch`.
    #[serde(default)]
    tenant: Option<TenantId>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OldRecipient {
    pub(super) address: String,
    /// The addresses to which the recipient's mail went. For a mailbox, that is its own address.
    pub(super) targets: Vec<String>,
    /// The tenant of the recipient's domain at the time of `adopt --switch`.
    #[serde(default)]
    tenant: Option<TenantId>,
}

/// How often something was refused.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) count: u64,
    pub(super) last: Timestamp,
    /// The client of the last refusal.
    pub(super) client: IpAddr,
}

/// The failures of one client with one login name.
#[derive(Serialize, Deserialize)]
pub(super) struct FailedLogin {
    pub(super) tally: Tally,
    /// The fingerprint of the account's password at the time of the failure. `None` if the name had no account or no password.
    pub(super) password: Option<Fingerprint>,
}

/// What worked on the old site, and what was refused here. The keys of all maps come from [`login_key`] or
/// [`EmailAddress::lookup_key`].
#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) started: Timestamp,
    pub(super) logins: BTreeMap<String, OldLogin>,
    pub(super) recipients: BTreeMap<String, OldRecipient>,
    /// The logins that have clients on port 25. Relaying is refused all the time, and must not search all logins.
    logins_on_port_25: BTreeSet<String>,
    pub(super) failed_logins: BTreeMap<String, Vec<FailedLogin>>,
    pub(super) refused_on_port_25: BTreeMap<String, Tally>,
    pub(super) refused_recipients: BTreeMap<String, Tally>,
    /// The login names with which each client has failed, except names that worked on the old site and are missing here.
    #[serde(skip)]
    tried_names: HashMap<Network, BTreeSet<String>>,
}

impl Record {
    pub(super) fn new(old_site: OldSite, directory: &DirectorySnapshot, started: Timestamp) -> Self {
        let mut record = Self {
            started,
            logins: BTreeMap::new(),
            recipients: BTreeMap::new(),
            logins_on_port_25: BTreeSet::new(),
            failed_logins: BTreeMap::new(),
            refused_on_port_25: BTreeMap::new(),
            refused_recipients: BTreeMap::new(),
            tried_names: HashMap::new(),
        };

        for mut login in old_site.logins {
            let key = login_key(&LoginName::new(login.name.as_str(), None));
            login.tenant = tenant_of(&login.account, directory);
            if !login.clients_on_port_25.is_empty() {
                record.logins_on_port_25.insert(key.clone());
            }
            record.logins.insert(key, login);
        }

        for mut recipient in old_site.recipients {
            // SMTP refuses a malformed address whatever the directory has, and no command could mend that.
            if let Ok(address) = EmailAddress::parse_utf8(&recipient.address) {
                recipient.tenant = tenant_of(&recipient.address, directory);
                record.recipients.insert(address.lookup_key(), recipient);
            }
        }
        record
    }

    pub(super) fn end(&self) -> Timestamp {
        self.started + PERIOD
    }

    /// Notes a refused recipient. This and the other `note_` methods return whether the file must be written.
    pub(super) fn note_recipient(
        &mut self,
        written: &str,
        client: IpAddr,
        directory: &DirectorySnapshot,
        now: Timestamp,
    ) -> bool {
        let Ok(address) = EmailAddress::parse_utf8(written) else {
            return false;
        };
        let spellings = [address.lookup_key(), address.base().lookup_key()];
        let Some(key) = spellings
            .into_iter()
            .find(|key| self.recipients.contains_key(key))
        else {
            return false;
        };
        if !is_lost(&directory.resolve(&address)) {
            return false;
        }

        count(&mut self.refused_recipients, key, client, now);
        true
    }

    pub(super) fn note_port_25(&mut self, client: IpAddr, sender: Option<&str>, now: Timestamp) -> bool {
        let mut suspects = Vec::new();
        for key in &self.logins_on_port_25 {
            if let Some(login) = self.logins.get(key)
                && has_client(&login.clients_on_port_25, client)
            {
                let is_sender = sender.is_some_and(|sender| sender.eq_ignore_ascii_case(&login.account));
                suspects.push((key.clone(), is_sender));
            }
        }

        // Several people can be behind one IP address. The sender may tell which of them it is.
        if suspects.iter().any(|(_, is_sender)| *is_sender) {
            suspects.retain(|(_, is_sender)| *is_sender);
        }
        let is_changed = !suspects.is_empty();
        for (key, _) in suspects {
            count(&mut self.refused_on_port_25, key, client, now);
        }
        is_changed
    }

    pub(super) fn note_failed_login(
        &mut self,
        attempt: &LoginAttempt,
        directory: &DirectorySnapshot,
        now: Timestamp,
    ) -> bool {
        let key = login_key(&attempt.name);
        let client = attempt.peer.to_canonical();
        let account = directory.account_of_login(&attempt.name);
        let password = account.and_then(|account| directory.password_fingerprint(account));

        let login = self.logins.get(&key);
        if !login.is_some_and(|login| has_client(&login.clients, client)) {
            if login.is_none() || password.is_some() {
                return self.note_guess(key, client);
            }
            if self.is_guesser(client) {
                return false;
            }
        }

        let failures = self.failed_logins.entry(key).or_default();
        let is_repeated = |failure: &mut FailedLogin| is_same_client(failure.tally.client, client);
        let earlier: u64 = failures
            .extract_if(.., is_repeated)
            .map(|failure| failure.tally.count)
            .sum();
        let tally = Tally {
            count: earlier.saturating_add(1),
            last: now,
            client,
        };
        failures.insert(0, FailedLogin { tally, password });
        failures.truncate(MAX_REFUSED_CLIENTS);
        true
    }

    /// Notes a failed login name of a client. If the client turns out to be guessing passwords, its earlier failures are dropped,
    /// except for logins that it used on the old site.
    fn note_guess(&mut self, name: String, client: IpAddr) -> bool {
        if self.is_guesser(client) {
            return false;
        }
        if self.tried_names.len() >= MAX_FAILING_CLIENTS {
            self.tried_names.clear();
        }

        self.tried_names
            .entry(network_of(client))
            .or_default()
            .insert(name);
        self.is_guesser(client) && self.forget_failures(client, |login| !has_client(&login.clients, client))
    }

    fn is_guesser(&self, client: IpAddr) -> bool {
        let names = self.tried_names.get(&network_of(client));
        names.is_some_and(|names| names.len() >= NAMES_OF_A_GUESSER)
    }

    /// Notes a successful login. A client that gets into an account counts as fixed, even if it uses another name or port now.
    pub(super) fn note_login(&mut self, attempt: &LoginAttempt, directory: &DirectorySnapshot) -> bool {
        let key = login_key(&attempt.name);
        let account = directory
            .account_of_login(&attempt.name)
            .and_then(|account| directory.address(account));
        let account = account.map(EmailAddress::lookup_key).unwrap_or_default();
        let is_of_account = |login: &OldLogin| {
            login.account.eq_ignore_ascii_case(&account) || login.name.eq_ignore_ascii_case(&key)
        };

        let on_port_25 = self.refused_on_port_25.len();
        if attempt.protocol == Protocol::Smtp {
            self.refused_on_port_25.retain(|key, tally| {
                !(is_same_client(tally.client, attempt.peer)
                    && self.logins.get(key).is_some_and(is_of_account))
            });
        }
        self.forget_failures(attempt.peer, is_of_account) || self.refused_on_port_25.len() < on_port_25
    }

    /// Forgets the failures of a client with certain logins. Returns whether there were any.
    fn forget_failures(&mut self, client: IpAddr, is_meant: impl Fn(&OldLogin) -> bool) -> bool {
        let mut is_changed = false;
        self.failed_logins.retain(|key, failures| {
            if self.logins.get(key).is_some_and(&is_meant) {
                let before = failures.len();
                failures.retain(|failure| !is_same_client(failure.tally.client, client));
                is_changed |= failures.len() < before;
            }
            !failures.is_empty()
        });
        is_changed
    }

    /// Removes all that names an erased account or belongs to an erased tenant. Returns whether there was any.
    pub(super) fn forget_erased(&mut self, erased: &Erased) -> bool {
        let before = self.logins.len() + self.recipients.len();
        let started = self.started;
        let mut has_lost_target = false;

        self.logins
            .retain(|_, login| !erased.covers(login.tenant, &login.account, started));
        self.recipients.retain(|_, recipient| {
            let targets = recipient.targets.len();
            recipient
                .targets
                .retain(|target| !erased.covers(None, target, started));
            has_lost_target |= recipient.targets.len() < targets;

            let was_alias_of_erased = targets > 0 && recipient.targets.is_empty();
            !was_alias_of_erased && !erased.covers(recipient.tenant, &recipient.address, started)
        });

        self.logins_on_port_25.retain(|key| self.logins.contains_key(key));
        self.failed_logins.retain(|key, _| self.logins.contains_key(key));
        self.refused_on_port_25
            .retain(|key, _| self.logins.contains_key(key));
        self.refused_recipients
            .retain(|key, _| self.recipients.contains_key(key));
        has_lost_target || self.logins.len() + self.recipients.len() < before
    }
}

/// Whether mail is refused because the address is missing. A suspension does not count: it is the administrator's decision.
pub(super) const fn is_lost(resolution: &Resolution) -> bool {
    matches!(
        resolution,
        Resolution::Unknown | Resolution::Foreign | Resolution::AliasLoop
    )
}

/// The map key for a login name: the name as the client has written it, in lower case, so that a change of `auth.default_domain` does not
/// change the key.
fn login_key(name: &LoginName) -> String {
    name.to_string().to_lowercase()
}

fn tenant_of(address: &str, directory: &DirectorySnapshot) -> Option<TenantId> {
    directory.tenant_of_domain(EmailAddress::parse_utf8(address).ok()?.domain().name()?)
}

fn count(tallies: &mut BTreeMap<String, Tally>, key: String, client: IpAddr, now: Timestamp) {
    let earlier = tallies.get(&key).map_or(0, |tally| tally.count);
    let tally = Tally {
        count: earlier.saturating_add(1),
        last: now,
        client: client.to_canonical(),
    };
    tallies.insert(key, tally);
}

/// An IPv4 address, or the /64 in which an IPv6 host changes its address.
fn network_of(client: IpAddr) -> Network {
    Network::of(client, 64)
}

fn is_same_client(one: IpAddr, other: IpAddr) -> bool {
    network_of(one) == network_of(other)
}

fn has_client(clients: &[IpAddr], client: IpAddr) -> bool {
    clients.iter().any(|known| is_same_client(*known, client))
}
