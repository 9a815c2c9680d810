//! Passkeys (WebAuthn): adding and removing them, and the login with one.
//!
//! All passkeys of an account are one record, which changes by compare and swap. The user handle is the id of the account, so a login
//! needs no index. `webauthn` checks the browser's answers, and `challenge` makes and checks the challenges.

mod challenge;
mod cose;
mod webauthn;

use data_encoding::BASE64URL_NOPAD;
use directory::{DirectorySnapshot, commit, current_snapshot};
use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::{Problem, Time};
use runtime::admin::{AdminContext, Call};
use serde_json::{Value, json};
use store::{
    command::{Command, Save},
    key::{access::PASSKEYS, credential::SESSION_DETAILS},
    record::{
        access::{Passkey, Passkeys, SpentChallenge},
        credential::{Fingerprint, SessionDetails},
    },
};

pub use self::webauthn::RelyingParty;
use self::{
    challenge::{Challenges, LIFETIME, Purpose},
    webauthn::{ALGORITHMS, Assertion, Registration},
};
use crate::{
    compare_and_swap, is_valid,
    sessions::{SessionUser, printable},
};

/// The most passkeys that an account can have.
const MAX_PASSKEYS: usize = 20;
/// The most challenges that an account can use within the lifetime of a challenge.
const MAX_SPENT: usize = 100;

const EXPIRED: &str = "the challenge was used or has expired; try again";
const UNKNOWN: &str = "the passkey is unknown, or its account cannot log in";

/// The passkey record of an account as it was read, and as it is to be written.
struct Edit {
    tenant: TenantId,
    name: String,
    old: Option<Passkeys>,
    new: Passkeys,
}

impl Edit {
    async fn read(context: &AdminContext, (tenant, account): (TenantId, AccountId)) -> Result<Self, Problem> {
        let name = account.to_string();
        let old = context.node.read_saved(PASSKEYS, tenant, &name).await?;
        Ok(Self {
            tenant,
            name,
            new: old.clone().unwrap_or_default(),
            old,
        })
    }

    /// Uses up a challenge. Returns false if it was used before.
    fn spend(&mut self, challenge: SpentChallenge, now: Timestamp) -> Result<bool, Problem> {
        let spent = &mut self.new.spent;
        if spent.contains(&challenge) {
            return Ok(false);
        }

        // A used challenge is remembered for twice its lifetime, because the clock of another node may be behind.
        spent.retain(|it| now < it.expires + LIFETIME);
        if spent.len() >= MAX_SPENT {
            return Err(Problem::too_many("too many logins with passkeys", LIFETIME));
        }
        spent.push(challenge);
        Ok(true)
    }

    async fn commit(self, context: &AdminContext) -> Result<(), Problem> {
        let save = Save::new(&PASSKEYS, self.tenant, &self.name, &self.new)?.replacing(self.old.as_ref())?;
        if !compare_and_swap(context, save).await? {
            return Err(Problem::failed(
                "the passkeys were changed at the same time; try again",
            ));
        }
        Ok(())
    }
}

/// The passkeys of an account, the oldest first.
///
/// # Errors
/// Fails when the store cannot be read.
pub async fn of_account(
    context: &AdminContext,
    owner: (TenantId, AccountId),
) -> Result<Vec<Passkey>, Problem> {
    Ok(Edit::read(context, owner).await?.new.keys)
}

/// The JSON that describes a passkey to its owner.
#[must_use]
pub fn describe(passkey: &Passkey) -> Value {
    json!({
        "id": BASE64URL_NOPAD.encode(&passkey.id),
        "name": passkey.name,
        "created": Time::from(passkey.created),
        "last_used": passkey.last_used.map(Time::from),
    })
}

/// The command that removes all passkeys of an account.
#[must_use]
pub fn removal((tenant, account): (TenantId, AccountId)) -> Command {
    Command::Save(Save::delete(&PASSKEYS, tenant, &account.to_string()))
}

async fn check_room(context: &AdminContext, known: &[Passkey]) -> Result<(), Problem> {
    // An older node would not delete passkeys with their account.
    directory::require_level(context, directory::APP_FORMAT_LEVEL).await?;
    if known.len() >= MAX_PASSKEYS {
        return Err(Problem::failed(format!(
            "an account can have {MAX_PASSKEYS} passkeys; remove one first"
        )));
    }
    Ok(())
}

/// The `PublicKeyCredentialCreationOptionsJSON` for a new passkey. Nothing is stored.
///
/// # Errors
/// Fails when the account cannot have another one.
pub async fn creation_options(
    context: &AdminContext,
    owner: (TenantId, AccountId),
    address: &str,
    party: &RelyingParty,
) -> Result<Value, Problem> {
    let known = of_account(context, owner).await?;
    check_room(context, &known).await?;

    let (_, account) = owner;
    let snapshot = current_snapshot(context).await?;
    let challenges = Challenges::new(&snapshot, Purpose::Registration(account), &party.host)?;
    let excluded = known
        .iter()
        .map(|it| json!({"type": "public-key", "id": BASE64URL_NOPAD.encode(&it.id)}));

    Ok(json!({
        "rp": {"id": party.host, "name": party.host},
        "user": {"id": BASE64URL_NOPAD.encode(account.as_bytes()), "name": address, "displayName": address},
        "challenge": BASE64URL_NOPAD.encode(&challenges.issue(context.clock.timestamp())),
        "pubKeyCredParams": ALGORITHMS.map(|algorithm| json!({"type": "public-key", "alg": algorithm})),
        "timeout": LIFETIME.as_secs() * 1000,
        "excludeCredentials": Vec::from_iter(excluded),
        "authenticatorSelection": {
            "residentKey": "required",
            "requireResidentKey": true,
            "userVerification": "required",
        },
        "attestation": "none",
    }))
}

/// Stores the browser's answer to [`creation_options`], with an entry in the audit log.
///
/// # Errors
/// Fails when the answer is not accepted, the account cannot have another passkey, or the store cannot be written.
pub async fn add(
    context: &AdminContext,
    call: &Call,
    owner: (TenantId, AccountId),
    name: &str,
    credential: &Value,
    party: &RelyingParty,
) -> Result<Passkey, Problem> {
    let name = printable(name.trim());
    if name.is_empty() {
        return Err(Problem::usage("a passkey needs a name").in_field("name"));
    }

    let wrong = |why: &str| Problem::usage(why).in_field("credential");
    let now = context.clock.timestamp();
    let snapshot = current_snapshot(context).await?;
    let registration = Registration::check(credential, party).map_err(wrong)?;
    let challenges = Challenges::new(&snapshot, Purpose::Registration(owner.1), &party.host)?;
    let challenge = challenges
        .check(&registration.challenge, now)
        .ok_or_else(|| wrong(EXPIRED))?;

    let mut edit = Edit::read(context, owner).await?;
    check_room(context, &edit.new.keys).await?;
    if !edit.spend(challenge, now)? {
        return Err(wrong(EXPIRED));
    }
    if edit.new.keys.iter().any(|known| known.id == registration.id) {
        return Err(Problem::failed("the account has this passkey already"));
    }

    let change = call.change(format!("add the passkey {name:?} to {}", call.caller.name));
    let passkey = Passkey {
        id: registration.id,
        name,
        host: party.host.clone(),
        algorithm: registration.algorithm,
        public_key: registration.public_key,
        counter: registration.counter,
        created: now,
        last_used: None,
    };
    edit.new.keys.push(passkey.clone());

    let at = context.clone();
    let session = call.caller.credential.clone().unwrap_or_default();
    let work = async move {
        // The password and the audit log have taken time, in which an administrator may have secured the account.
        if !is_valid(&*current_snapshot(&at).await?, &session, now) {
            return Err(Problem::unauthorized("the session has ended; log in again"));
        }
        edit.commit(&at).await
    };
    change.make(context, work).await?;
    Ok(passkey)
}

/// Removes the passkey with this id, with an entry in the audit log.
///
/// # Errors
/// Fails when the account has no such passkey, or the store cannot be written.
pub async fn remove(
    context: &AdminContext,
    call: &Call,
    owner: (TenantId, AccountId),
    id: &str,
) -> Result<(), Problem> {
    let mut edit = Edit::read(context, owner).await?;
    let place = edit
        .new
        .keys
        .iter()
        .position(|it| BASE64URL_NOPAD.encode(&it.id) == id);
    let place = place.ok_or_else(|| Problem::not_found("there is no such passkey"))?;
    let Passkey { id, name, .. } = edit.new.keys.remove(place);
    let kept_session = unbind_session(&*current_snapshot(context).await?, call, &id)?;

    let at = context.clone();
    let change = call.change(format!("remove the passkey {name:?} of {}", call.caller.name));
    let work = async move {
        if let Some(unbind) = kept_session {
            commit(&at, unbind).await?;
        }
        edit.commit(&at).await
    };
    change.make(context, work).await?;
    Ok(())
}

/// Sessions that began with a passkey end when the passkey is removed. Returns the command that spares the caller's own session, if it
/// began with that passkey.
fn unbind_session(
    snapshot: &DirectorySnapshot,
    call: &Call,
    passkey: &[u8],
) -> Result<Option<Command>, Problem> {
    let session = call.caller.credential.as_ref();
    let Some(session) = session.and_then(|id| snapshot.access.credentials.get(id)) else {
        return Ok(None);
    };
    let details = snapshot.session_details(session);
    let Some(details) = details.filter(|details| details.passkey == Some(Fingerprint::of(passkey))) else {
        return Ok(None);
    };

    let unbound = SessionDetails {
        passkey: None,
        ..details.clone()
    };
    let save = Save::new(&SESSION_DETAILS, session.tenant, &session.id, &unbound)?;
    Ok(Some(Command::Save(save)))
}

/// The `PublicKeyCredentialRequestOptionsJSON` for a login. Nothing is stored.
///
/// # Errors
/// Fails when the store has no key for challenges.
pub fn request_options(
    snapshot: &DirectorySnapshot,
    party: &RelyingParty,
    now: Timestamp,
) -> Result<Value, Problem> {
    let challenges = Challenges::new(snapshot, Purpose::Login, &party.host)?;
    Ok(json!({
        "challenge": BASE64URL_NOPAD.encode(&challenges.issue(now)),
        "timeout": LIFETIME.as_secs() * 1000,
        "rpId": party.host,
        "allowCredentials": [],
        "userVerification": "required",
    }))
}

/// The result of a login with a passkey.
pub enum PasskeyLogin {
    /// The owner of this account has logged in.
    Passed(AccountId, SessionUser),
    /// Why the answer is not accepted.
    Refused(&'static str),
}

/// Checks the browser's answer to [`request_options`]. The use is stored before the result is told, so that simultaneous requests
/// cannot use a challenge twice, and a passkey that is removed meanwhile gives no session.
///
/// # Errors
/// Fails when the store cannot be read or written.
pub async fn log_in(
    context: &AdminContext,
    credential: &Value,
    party: &RelyingParty,
) -> Result<PasskeyLogin, Problem> {
    let now = context.clock.timestamp();
    let snapshot = current_snapshot(context).await?;
    let assertion = match Assertion::check(credential, party) {
        Ok(assertion) => assertion,
        Err(why) => return Ok(PasskeyLogin::Refused(why)),
    };
    let challenges = Challenges::new(&snapshot, Purpose::Login, &party.host)?;
    let Some(challenge) = challenges.check(&assertion.challenge, now) else {
        return Ok(PasskeyLogin::Refused(EXPIRED));
    };

    let Some((owner, user)) = active_user(&snapshot, &assertion.user_handle) else {
        return Ok(PasskeyLogin::Refused(UNKNOWN));
    };
    let mut edit = Edit::read(context, owner).await?;
    let is_used = |it: &&mut Passkey| it.id == assertion.id && it.host == party.host;
    let Some(passkey) = edit.new.keys.iter_mut().find(is_used) else {
        return Ok(PasskeyLogin::Refused(UNKNOWN));
    };
    if let Err(why) = assertion.verify(passkey) {
        return Ok(PasskeyLogin::Refused(why));
    }

    passkey.counter = assertion.counter;
    passkey.last_used = Some(now);
    if !edit.spend(challenge, now)? {
        return Ok(PasskeyLogin::Refused(EXPIRED));
    }
    edit.commit(context).await?;
    Ok(PasskeyLogin::Passed(owner.1, user.with_passkey(&assertion.id)))
}

/// The account of a user handle, if it may log in.
fn active_user(snapshot: &DirectorySnapshot, handle: &[u8]) -> Option<((TenantId, AccountId), SessionUser)> {
    let account = AccountId::from_bytes(handle.try_into().ok()?);
    snapshot.login(&snapshot.address(account)?.lookup_key())?;

    let owner = (snapshot.tenant(account)?, account);
    Some((owner, SessionUser::of_account(snapshot, account)?))
}
