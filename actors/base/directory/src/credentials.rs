//! Whether a credential still holds.
//!
//! Each open connection, link, push subscription and deferred action keeps a [`CredentialRef`], and asks
//! [`DirectorySnapshot::check_credential`] before it acts. The answer follows from replicated state alone, so no message has to
//! announce the end of a credential, and none can be lost. The check reads only memory.
//!
//! | module | content |
//! |---|---|
//! | [`access`] | what a credential may do within its account |
//! | [`connections`] | closes idle connections whose credential has ended |
//! | [`long_requests`] | ends imports and downloads whose credential has ended |
//! | [`made`] | names the records of scheduled mail and public links |
//! | [`provenance`] | records who has made a link or a deferred action |
//! | [`restricting`] | makes and describes restricted app passwords and tokens |
//! | [`rights`] | what a token or a web session permits now |
//! | [`roles`] | the roles, and which includes which |
//! | [`sessions`] | how long a web session and its administrative role last |

pub mod access;
pub mod connections;
pub mod factor_rule;
pub mod invitations;
pub mod long_requests;
pub mod made;
pub mod provenance;
pub mod restricting;
pub mod rights;
pub mod roles;
pub mod sessions;

use std::fmt;

use auth::AppPassword;
use message::{AccountId, Timestamp};
use runtime::admin::Caller;
pub use store::record::credential::{CredentialRef, CredentialSource, Fingerprint};
use store::record::{access::Maker, directory::Protocol};

use self::{rights::Rights, roles::role_of};
use crate::DirectorySnapshot;

/// What a credential must still be good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// A connection, a stream, a long poll or a push subscription. The credential must pass a login to this protocol now.
    /// The account must have been looked up, as each login does.
    Live(Protocol),
    /// Something that its maker has left to happen later, such as scheduled mail or a public link. A logout or a new password
    /// does not end it.
    Deferred,
    /// A way into this account, such as an invitation. As [`Self::Deferred`], and the maker must outrank the account's current role.
    Takeover(AccountId),
}

/// Why a credential does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ended {
    /// There is no answer yet, because the directory is loading. Ask again later. Never for [`Purpose::Live`].
    NotLoaded,
    /// The account does not exist, or waits to be purged.
    AccountDeleted,
    /// The account or its tenant is suspended. The credential may hold again after that.
    AccountSuspended,
    /// `account secure` has run since the credential was presented.
    AccountSecured,
    /// The account has another password, or none.
    PasswordChanged,
    /// The account has a second factor or must have one, so its password works only in the browser.
    NeedsAppPassword,
    /// The app password was removed or has expired.
    AppPasswordEnded,
    /// The client certificate has expired.
    CertificateExpired,
    /// The web session has ended.
    SessionEnded,
    /// The token was deleted or has expired, or its maker has lost the rights.
    TokenEnded,
    /// The maker no longer has power over the account that the link or address leads into.
    Outranked,
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotLoaded => "the accounts are still being loaded",
            Self::AccountDeleted => "the account was deleted",
            Self::AccountSuspended => "the account is suspended",
            Self::AccountSecured => "the account was secured after a break-in",
            Self::PasswordChanged => "the password was changed",
            Self::NeedsAppPassword => "the password now works only in the browser",
            Self::AppPasswordEnded => "the app password was removed or has expired",
            Self::CertificateExpired => "the client certificate has expired",
            Self::SessionEnded => "the web session has ended",
            Self::TokenEnded => "the token has ended",
            Self::Outranked => "the administrator no longer has power over this account",
        })
    }
}

impl DirectorySnapshot {
    /// A reference to a credential that an account presents now.
    #[must_use]
    pub fn credential_of(&self, account: AccountId, source: CredentialSource) -> CredentialRef {
        CredentialRef {
            account: Some(account),
            epoch: self.epoch_number(account),
            source,
        }
    }

    /// The credential that a password would be, if it is right. `given` is the password if it has the form of an app password.
    /// This does not verify the account's own password.
    #[must_use]
    pub fn password_credential(
        &self,
        account: AccountId,
        given: Option<&AppPassword>,
    ) -> Option<CredentialRef> {
        let mut app_passwords = self.credentials(account)?.app_passwords.iter();
        let source = match app_passwords.find(|known| given.is_some_and(|given| given.matches(&known.hash))) {
            Some(known) => CredentialSource::AppPassword(Fingerprint::of(&known.hash)),
            None => CredentialSource::Password(self.password_fingerprint(account)?),
        };
        Some(self.credential_of(account, source))
    }

    /// A reference to the token or web session with this id, if it exists.
    #[must_use]
    pub fn stored_credential(&self, id: &str) -> Option<CredentialRef> {
        let record = &self.access.credentials.get(id)?.record;
        let account = record.grant.account();

        let source = match (record.is_session(), account, &record.maker) {
            (false, ..) => CredentialSource::Token(id.to_owned()),
            (true, Some(_), _) => CredentialSource::Session(id.to_owned()),
            // A session without an account stands for a user of the OpenID provider, or for whoever ran `angarium web`.
            (true, None, Maker::Credential(user)) => CredentialSource::Token(user.clone()),
            (true, None, _) => CredentialSource::Local,
        };
        Some(CredentialRef {
            account,
            epoch: account.map_or(0, |account| self.epoch_number(account)),
            source,
        })
    }

    /// The credential of the caller of an operation. `None` if its token or session has just been deleted, and for a client of JMAP
    /// that has sent a password, which a [`Caller`] cannot name.
    #[must_use]
    pub fn credential_of_caller(&self, caller: &Caller) -> Option<CredentialRef> {
        match (&caller.credential, caller.account) {
            (Some(id), _) => self.stored_credential(id),
            (None, Some(_)) => None,
            (None, None) => Some(CredentialRef {
                account: None,
                epoch: 0,
                source: CredentialSource::Local,
            }),
        }
    }

    /// Decides whether a credential still holds.
    ///
    /// # Errors
    /// Why it does not.
    pub fn check_credential(
        &self,
        credential: &CredentialRef,
        purpose: Purpose,
        now: Timestamp,
    ) -> Result<(), Ended> {
        let protocol = match purpose {
            Purpose::Live(protocol) => Some(protocol),
            Purpose::Deferred | Purpose::Takeover(_) => None,
        };
        if protocol.is_none() && !self.knows_maker(credential) {
            return Err(Ended::NotLoaded);
        }

        if let Some(account) = credential.account {
            self.check_account(account, credential.epoch)?;
        }
        self.check_source(credential, protocol, now)?;

        if let Purpose::Takeover(target) = purpose
            && !self.has_power_over(credential, target, now)
        {
            return Err(Ended::Outranked);
        }
        Ok(())
    }

    /// Whether all records are loaded on which a credential depends.
    fn knows_maker(&self, credential: &CredentialRef) -> bool {
        if self.is_complete() {
            return true;
        }

        let tenant = credential.account.map(|account| self.tenant(account));
        let knows_account = tenant.is_none_or(|tenant| tenant.is_some_and(|tenant| self.is_loaded(tenant)));
        let knows_token = match &credential.source {
            CredentialSource::Token(id) => {
                let token = self.access.credentials.get(id);
                token.is_some_and(|token| rights::require_tenants(self, token).is_ok())
            }
            _ => true,
        };
        knows_account && knows_token
    }

    fn check_account(&self, account: AccountId, epoch: u64) -> Result<(), Ended> {
        if self.tenant(account).is_none() {
            return Err(Ended::AccountDeleted);
        }
        // Before the suspension, which may pass: `account secure` also suspends the account for a moment.
        if epoch != self.epoch_number(account) {
            return Err(Ended::AccountSecured);
        }
        if self.is_suspended(account) {
            return Err(Ended::AccountSuspended);
        }
        Ok(())
    }

    /// With a protocol, the credential must pass a login to it. Without one, only app passwords and tokens must still be valid.
    fn check_source(
        &self,
        credential: &CredentialRef,
        protocol: Option<Protocol>,
        now: Timestamp,
    ) -> Result<(), Ended> {
        let is_live = protocol.is_some();
        match &credential.source {
            CredentialSource::Password(fingerprint) if is_live => {
                let account = credential.account.ok_or(Ended::AccountDeleted)?;
                if self.password_fingerprint(account) != Some(*fingerprint) {
                    return Err(Ended::PasswordChanged);
                }
                if protocol != Some(Protocol::Web) && self.needs_app_password(account, now) {
                    return Err(Ended::NeedsAppPassword);
                }
                Ok(())
            }
            CredentialSource::AppPassword(fingerprint) => {
                let account = credential.account.ok_or(Ended::AppPasswordEnded)?;
                let found = self.app_password(account, *fingerprint);

                let is_valid = found.is_some_and(|found| match protocol {
                    Some(protocol) => self.app_password_opens(account, found, protocol, now),
                    None => found.expires.is_none_or(|end| now < end),
                });
                if is_valid {
                    Ok(())
                } else {
                    Err(Ended::AppPasswordEnded)
                }
            }
            CredentialSource::Session(id) if is_live && self.stored_rights(id, now).is_none() => {
                Err(Ended::SessionEnded)
            }
            CredentialSource::Token(id) if self.stored_rights(id, now).is_none() => Err(Ended::TokenEnded),
            CredentialSource::Certificate(expires) if is_live && *expires < now => {
                Err(Ended::CertificateExpired)
            }
            _ => Ok(()),
        }
    }

    /// Whether the maker behind a valid credential could set the password of an account now.
    fn has_power_over(&self, credential: &CredentialRef, target: AccountId, now: Timestamp) -> bool {
        if credential.account == Some(target) {
            return true;
        }

        let rights = match (&credential.source, credential.account) {
            (CredentialSource::Local, _) => return true,
            (CredentialSource::Token(id), _) => self.stored_rights(id, now),
            (_, Some(maker)) => role_of(self, maker).map(Rights::from),
            (_, None) => None,
        };
        rights.is_some_and(|rights| rights.can_take_over(self, target))
    }

    fn stored_rights(&self, id: &str, now: Timestamp) -> Option<Rights> {
        Rights::of(self, self.access.credentials.get(id)?, now).ok()
    }
}
