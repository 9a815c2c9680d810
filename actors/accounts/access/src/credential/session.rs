//! The parts of a credential that only web sessions have: re-authentication (a proof), an administrative role that can lapse, and
//! "remember this device".

use config::Config;
use directory::{
    DirectorySnapshot,
    access::IndexedCredential,
    credentials::{
        roles::role_of,
        sessions::{self, is_within},
    },
};
use message::{EmailAddress, Timestamp};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Sensitivity};
use store::record::credential::RoleUse;

use super::{Circumstances, Credential, CredentialSecret, caller, uses};
use crate::{
    grants::RoleName,
    proof::{self, ProofKind},
};

impl Credential {
    /// Adds the cookie of a [proof] to this session, which may bring back its role. A cookie of another session is ignored.
    #[must_use]
    pub fn with_proof(mut self, cookie: &CredentialSecret) -> Self {
        let snapshot = self.directory.snapshot();
        self.circumstances.proved = proof::open(&snapshot, &self.id, cookie);

        if let Some(found) = snapshot.access.credentials.get(&self.id)
            && let Ok((caller, grant)) = caller(&snapshot, found, self.circumstances, self.clock.timestamp())
        {
            self.caller = caller;
            self.grant = grant;
        }
        self
    }

    /// Refuses a sensitive request of a session that has not re-authenticated recently (has no recent proof). `account` is the one that
    /// the request is about. A token needs no proof, because making it has needed one.
    ///
    /// # Errors
    /// Fails with a [`proof::refusal`] if the user must re-authenticate first.
    pub fn require_proof(
        &self,
        sensitivity: Sensitivity,
        account: Option<&EmailAddress>,
    ) -> Result<(), Problem> {
        if !self.is_session || sensitivity == Sensitivity::Ordinary || self.proved_until().is_some() {
            return Ok(());
        }

        let snapshot = self.directory.snapshot();
        let target = account.and_then(|address| snapshot.account(&address.lookup_key()));
        let is_own_account = self.caller.account.is_some_and(|(_, own)| Some(own) == target);
        let recent_login_is_enough = match sensitivity {
            Sensitivity::Sensitive => true,
            Sensitivity::CriticalForOwnAccount => !is_own_account,
            // A critical request needs a re-authentication. The exception is a session from `angarium web`: it has no account to
            // re-authenticate with, so a recent login is enough.
            _ => self.caller.account.is_none(),
        };

        let now = self.clock.timestamp();
        let session = snapshot.access.credentials.get(&self.id);
        let login_is_recent =
            session.is_some_and(|session| is_within(proof::LIFETIME, session.record.created, now));

        if recent_login_is_enough && login_is_recent {
            return Ok(());
        }
        Err(proof::refusal("a session alone is not enough for this"))
    }

    /// Until when the user's last re-authentication allows sensitive operations. `None` if there was none, or if that time has passed.
    #[must_use]
    pub fn proved_until(&self) -> Option<Timestamp> {
        let proved = self.circumstances.proved?;
        is_within(proof::LIFETIME, proved, self.clock.timestamp()).then(|| proved + proof::LIFETIME)
    }

    /// The ways in which the user of this session can re-authenticate; empty for a token.
    #[must_use]
    pub fn proofs(&self, config: &Config) -> Vec<ProofKind> {
        let snapshot = self.directory.snapshot();
        match snapshot.access.credentials.get(&self.id) {
            Some(session) if self.is_session => proof::kinds(&snapshot, config, session),
            _ => Vec::new(),
        }
    }

    /// Whether it is the session of a remembered device.
    #[must_use]
    pub fn is_remembered(&self) -> bool {
        let snapshot = self.directory.snapshot();
        let found = snapshot.access.credentials.get(&self.id);
        found.is_some_and(|found| sessions::remembered_for(&snapshot, found).is_some())
    }

    /// The administrative role that this session would get back if its user re-authenticated.
    #[must_use]
    pub fn lapsed_role(&self) -> Option<RoleName> {
        let snapshot = self.directory.snapshot();
        let session = snapshot.access.credentials.get(&self.id)?;
        let role = RoleName::of(&role_of(&snapshot, session.record.grant.account()?)?);

        let could_have_role = self.is_session && self.circumstances.is_console && role != RoleName::Owner;
        let has_lapsed = !keeps_role(&snapshot, session, self.circumstances, self.clock.timestamp());
        (could_have_role && has_lapsed).then_some(role)
    }

    /// Records that this session has used its administrative role, so that the role lasts another hour.
    pub fn note_administration(&self, context: &AdminContext) {
        let snapshot = self.directory.snapshot();
        let Some(session) = snapshot.access.credentials.get(&self.id) else {
            return;
        };
        if self.is_background || snapshot.session_details(session).is_none() {
            return;
        }

        let used = RoleUse {
            at: self.clock.timestamp(),
            proved: self.circumstances.proved.unwrap_or(session.record.created),
        };
        uses::note_role_use(context, session, used);
    }
}

/// Whether a session still has its administrative role, counted from its login or from its user's last re-authentication.
pub(super) fn keeps_role(
    snapshot: &DirectorySnapshot,
    session: &IndexedCredential,
    circumstances: Circumstances,
    now: Timestamp,
) -> bool {
    let mut proofs = [Some(session.record.created), circumstances.proved]
        .into_iter()
        .flatten();
    proofs.any(|proved| sessions::keeps_role(snapshot, session, proved, now))
}
