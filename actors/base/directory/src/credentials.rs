//! Decides whether a credential (a password, app password, token, web session or certificate) is still valid.
//!
//! Each open connection, link, push subscription and deferred action keeps a [`CredentialRef`], and calls
//! [`DirectorySnapshot::check_credential`] before it acts. The answer follows from replicated state alone, so no message has to
//! announce that a credential has ended, and no such message can be lost. The check reads only memory.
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
mod digests;
pub mod factor_rule;
pub mod invitations;
pub mod long_requests;
pub mod made;
pub mod provenance;
pub mod restricting;
pub mod rights;
pub mod roles;
pub mod sessions;

use auth::AppPassword;
use message::{AccountId, Timestamp};
use runtime::admin::Caller;
pub use store::record::credential::{CredentialRef, CredentialSource, Fingerprint};
use store::record::{access::Maker, directory::Protocol};

use self::{rights::Rights, roles::role_of};
use crate::DirectorySnapshot;
pub use crate::credential_end::Ended;

/// The use for which a credential must still be valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// The credential keeps a connection, a stream, a long poll or a push subscription open. It is valid only if a new login to this
    /// protocol would succeed with it now. The caller must have loaded the account's records, as each login does.
    Live(Protocol),
    /// The credential has set up an action that happens later, such as scheduled mail or a public link. A logout or a new password does
    /// not cancel the action.
    Deferred,
    /// The credential has created a link or address that gives access to this account, such as an invitation. The rules of
    /// [`Self::Deferred`] apply. In addition, the link's creator must still have the right to set this account's password.
    Takeover(AccountId),
}

impl DirectorySnapshot {
    /// Builds a reference to a credential with which an account logs in now. The reference records the account's access epoch, a
    /// number that `account secure` changes to invalidate all earlier credentials.
    #[must_use]
    pub fn credential_of(&self, account: AccountId, source: CredentialSource) -> CredentialRef {
        CredentialRef {
            account: Some(account),
            epoch: self.epoch_number(account),
            source,
        }
    }

    /// Finds which credential a login password claims to be: an app password, or else the main password. `given` is `Some` if the
    /// password has the form of an app password. This function does not verify the main password.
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
            // A web session without an account belongs either to a user of the OpenID provider, as in this match arm, or to the person
            // who ran `angarium web`, as in the next arm.
            (true, None, Maker::Credential(user)) => CredentialSource::Token(user.clone()),
            (true, None, _) => CredentialSource::Local,
        };
        Some(CredentialRef {
            account,
            epoch: account.map_or(0, |account| self.epoch_number(account)),
            source,
        })
    }

    /// The credential of the caller of an operation. `None` if the caller's token or session has just been deleted. Also `None` for
    /// a JMAP client that sent a password, because a [`Caller`] cannot refer to a password.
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

    /// Checks that a credential is still valid for a purpose.
    ///
    /// # Errors
    /// Fails with the reason why the credential has ended, or with [`Ended::NotLoaded`] if that cannot be decided yet.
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
        if protocol.is_none() && !self.has_records_of_credential(credential) {
            return Err(Ended::NotLoaded);
        }

        if let Some(account) = credential.account {
            self.check_account(account, credential.epoch)?;
        }
        self.check_credential_source(credential, protocol, now)?;

        if let Purpose::Takeover(target) = purpose
            && !self.may_set_password_of(credential, target, now)
        {
            return Err(Ended::Outranked);
        }
        Ok(())
    }

    /// Whether the snapshot has loaded all records on which the validity of a credential depends.
    fn has_records_of_credential(&self, credential: &CredentialRef) -> bool {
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
        // First check whether the command `account secure` has revoked the credential, which it does by changing the account's epoch
        // number. That reason takes precedence over a suspension: it is final, and `account secure` also suspends the account for a
        // moment.
        if epoch != self.epoch_number(account) {
            return Err(Ended::AccountSecured);
        }
        if self.is_suspended(account) {
            return Err(Ended::AccountSuspended);
        }
        Ok(())
    }

    /// Checks that the password, token, session or certificate is still valid, apart from the state of its account. With a `protocol`,
    /// the credential must still be able to log in to that protocol. Without a `protocol`, only app passwords and tokens are checked.
    fn check_credential_source(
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
                    Some(protocol) => self.app_password_allows_login(account, found, protocol, now),
                    None => found.expires.is_none_or(|end| now < end),
                });
                if is_valid {
                    Ok(())
                } else {
                    Err(Ended::AppPasswordEnded)
                }
            }
            CredentialSource::Session(id)
                if is_live && self.rights_of_token_or_session(id, now).is_none() =>
            {
                Err(Ended::SessionEnded)
            }
            CredentialSource::Token(id) if self.rights_of_token_or_session(id, now).is_none() => {
                Err(Ended::TokenEnded)
            }
            CredentialSource::Certificate(expires) if is_live && *expires < now => {
                Err(Ended::CertificateExpired)
            }
            _ => Ok(()),
        }
    }

    /// Whether the holder of a valid credential could set the password of the account `target` now.
    fn may_set_password_of(&self, credential: &CredentialRef, target: AccountId, now: Timestamp) -> bool {
        if credential.account == Some(target) {
            return true;
        }

        let rights = match (&credential.source, credential.account) {
            (CredentialSource::Local, _) => return true,
            (CredentialSource::Token(id), _) => self.rights_of_token_or_session(id, now),
            (_, Some(maker)) => role_of(self, maker).map(Rights::from),
            (_, None) => None,
        };
        rights.is_some_and(|rights| rights.can_take_over(self, target))
    }

    fn rights_of_token_or_session(&self, id: &str, now: Timestamp) -> Option<Rights> {
        Rights::of(self, self.access.credentials.get(id)?, now).ok()
    }
}
