//! The second factor: time-based one-time passwords (RFC 6238), and recovery codes for a lost device.

use std::time::Duration;

use aws_lc_rs::hmac;
use data_encoding::BASE32_NOPAD;
use directory::commit;
use message::{
    address::EmailAddress,
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Command, Save},
    key::access::SECOND_FACTORS,
    read,
    record::access::SecondFactor,
};
use subtle::ConstantTimeEq as _;
use supervision::Backoff;

use crate::{compare_and_swap, passkeys, rights::Principal};

const STEP_SECONDS: u64 = 30;
const RECOVERY_CODES: usize = 10;
/// After this many wrong codes in a row, from any IP address, the next attempt must wait. The wait doubles with each further failure.
const FREE_FAILURES: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_mins(1);
const LONGEST_PAUSE: Duration = Duration::from_hours(12);

/// If the last used TOTP time step is more than this many steps in the future, it was recorded while the clock was wrong.
const MAX_STEPS_AHEAD: u64 = 10;

/// A new TOTP secret in base32.
#[must_use]
pub fn new_secret() -> String {
    BASE32_NOPAD.encode(&rand::random::<[u8; 20]>())
}

/// Computes the one-time code for a time step. RFC 4226 §5.3
fn code_at(secret: &[u8], step: u64) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret);
    let tag = hmac::sign(&key, &step.to_be_bytes());
    let offset = tag.as_ref().last().map_or(0, |last| last & 0xf);
    let octets = tag.as_ref().iter().skip(offset.into()).take(4);
    let number = octets.fold(0, |number, octet| number << 8 | u32::from(*octet));
    format!("{:06}", (number & 0x7fff_ffff) % 1_000_000)
}

fn normalised(code: &str) -> String {
    code.replace([' ', '-'], "").to_ascii_lowercase()
}

/// Uses up a code, or counts a failure. The clock of the device may be wrong by one step.
fn attempt(factor: &mut SecondFactor, code: &str, now: Timestamp) -> bool {
    let (code, step) = (normalised(code), now.as_secs() / STEP_SECONDS);
    let mut unused = step.saturating_sub(1).max(factor.last_step + 1)..=step + 1;
    let used = unused.rfind(|step| {
        code_at(&factor.secret, *step)
            .as_bytes()
            .ct_eq(code.as_bytes())
            .into()
    });
    let (hash, before) = (blake3::hash(code.as_bytes()), factor.recovery_codes.len());
    factor.recovery_codes.retain(|known| hash != *known);
    let is_right = used.is_some() || factor.recovery_codes.len() < before;
    factor.last_step = used.unwrap_or(factor.last_step);
    factor.failures = if is_right {
        0
    } else {
        factor.failures.saturating_add(1)
    };
    factor.last_attempt = now;
    is_right
}

/// Forgets the last used TOTP time step if it was recorded while the clock was ahead, because it would block all codes until that time.
///
/// `latest` does not follow a clock that jumps back, so such a jump makes no used code valid again.
const fn forget_future_step(factor: &mut SecondFactor, latest: Timestamp) {
    if factor.last_step > latest.as_secs() / STEP_SECONDS + MAX_STEPS_AHEAD {
        factor.last_step = 0;
    }
}

/// How long it is until a code may be tried.
fn pause(factor: &SecondFactor, now: Timestamp) -> Duration {
    let Some(doublings) = factor.failures.checked_sub(FREE_FAILURES) else {
        return Duration::ZERO;
    };
    // The clock was set back. The next attempt stores the right time.
    if factor.last_attempt > now + FIRST_PAUSE {
        return Duration::ZERO;
    }
    let pause = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE).wait_after(doublings + 1);
    (factor.last_attempt + pause).since(now)
}

/// The result of checking the second factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodeResult {
    /// The code is right, or the account needs none.
    Passed,
    /// The account needs a code, and none was given.
    Required,
    /// The code is wrong, or was used before.
    Wrong,
}

/// Checks a code. The attempt is stored by compare and swap before its result is told, so that simultaneous requests can neither
/// use a code twice nor guess faster.
///
/// # Errors
/// Fails after too many attempts, or when the store cannot be read or written.
pub async fn verify(
    context: &AdminContext,
    (tenant, account): (TenantId, AccountId),
    code: &str,
) -> Result<CodeResult, Problem> {
    let (name, now) = (account.to_string(), context.clock.timestamp());
    let key = SECOND_FACTORS.named(tenant, &name);
    let old: SecondFactor = match context
        .read(move |store| read::record(&store.snapshot(), &key))
        .await?
    {
        None => return Ok(CodeResult::Passed),
        Some(_) if code.is_empty() => return Ok(CodeResult::Required),
        Some(factor) => factor,
    };
    let wait = pause(&old, now);
    if !wait.is_zero() {
        return Err(Problem::too_many("too many wrong codes; try again later", wait));
    }
    let mut new = old.clone();
    forget_future_step(&mut new, context.clock.latest());
    let is_right = attempt(&mut new, code, now);
    let save = Save::new(&SECOND_FACTORS, tenant, &name, &new)?.replacing(Some(&old))?;
    match compare_and_swap(context, save).await? {
        true if is_right => Ok(CodeResult::Passed),
        true => Ok(CodeResult::Wrong),
        false => Err(Problem::too_many(
            "another code is being checked",
            Duration::from_secs(1),
        )),
    }
}

/// Turns the second factor on, if the code shows that the user's app has the secret. Returns the recovery codes.
///
/// # Errors
/// Fails when secret or code is wrong, there is a second factor already, or the store cannot be written.
pub async fn enable(
    context: &AdminContext,
    (tenant, account): (TenantId, AccountId),
    secret: &str,
    code: &str,
) -> Result<Vec<String>, Problem> {
    let (factor, codes) = new_factor(secret, code, context.clock.timestamp())?;
    let save = Save::new(&SECOND_FACTORS, tenant, &account.to_string(), &factor)?;
    if !compare_and_swap(context, save.replacing::<SecondFactor>(None)?).await? {
        return Err(Problem::failed("the account has a second factor already"));
    }
    Ok(codes)
}

/// Moves the second factor to another device, so that the account is never without one. `old_code` is a code of the old device,
/// or a recovery code. Returns the new recovery codes.
///
/// # Errors
/// Fails when the secret or one of the codes is wrong, or the store cannot be written.
pub async fn replace(
    context: &AdminContext,
    (tenant, account): (TenantId, AccountId),
    old_code: &str,
    secret: &str,
    code: &str,
) -> Result<Vec<String>, Problem> {
    // The new code is checked first, so that a typing error does not use up a recovery code.
    let (factor, codes) = new_factor(secret, code, context.clock.timestamp())?;

    let name = account.to_string();
    if context
        .node
        .read_saved(SECOND_FACTORS, tenant, &name)
        .await?
        .is_none()
    {
        return Err(Problem::failed("the account has no second factor"));
    }
    if verify(context, (tenant, account), old_code).await? != CodeResult::Passed {
        return Err(Problem::not_allowed("the code is wrong or was used before").in_field("old_code"));
    }

    commit(
        context,
        Command::Save(Save::new(&SECOND_FACTORS, tenant, &name, &factor)?),
    )
    .await?;
    Ok(codes)
}

/// A second factor with its recovery codes, if the code belongs to the secret.
fn new_factor(secret: &str, code: &str, now: Timestamp) -> Result<(SecondFactor, Vec<String>), Problem> {
    let secret = BASE32_NOPAD
        .decode(secret.as_bytes())
        .ok()
        .and_then(|it| it.try_into().ok());
    let secret =
        secret.ok_or_else(|| Problem::usage("expected 32 characters of base32").in_field("secret"))?;
    // Each recovery code has 80 random bits, so that a fast hash is enough.
    let half = || {
        BASE32_NOPAD
            .encode(&rand::random::<[u8; 5]>())
            .to_ascii_lowercase()
    };
    let codes: Vec<_> = (0..RECOVERY_CODES)
        .map(|_| format!("{}-{}", half(), half()))
        .collect();
    let hashes = codes
        .iter()
        .map(|code| blake3::hash(normalised(code).as_bytes()).into());
    let mut factor = SecondFactor {
        secret,
        last_step: 0,
        recovery_codes: hashes.collect(),
        failures: 0,
        last_attempt: now,
    };
    if !attempt(&mut factor, code, now) {
        return Err(Problem::not_allowed("the code is wrong").in_field("code"));
    }
    Ok((factor, codes))
}

/// Turns the second factor off.
///
/// # Errors
/// Fails when the store cannot be written.
pub async fn disable(
    context: AdminContext,
    (tenant, account): (TenantId, AccountId),
) -> Result<Notes, Problem> {
    let delete = Save::delete(&SECOND_FACTORS, tenant, &account.to_string());
    commit(&context, Command::Save(delete)).await?;
    Ok(Notes::default())
}

/// Remove the second factor and the passkeys of an account whose owner has lost a device
#[derive(Deserialize, JsonSchema)]
pub struct TotpReset {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for TotpReset {
    const SPEC: Spec = Spec::permanent("account totp reset", "the owner has to set it up again");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let principal = Principal::of(context, &call.caller).await?;
        let (owner, address) = (principal.owner(context, &self.address)?, self.address.shown());
        principal.check_rank(owner)?;

        let has_factor = principal.snapshot.access.second_factors.contains(&owner.1);
        let has_passkeys = !passkeys::of_account(context, owner).await?.is_empty();
        let what = match (has_factor, has_passkeys) {
            (true, true) => "the second factor and the passkeys",
            (true, false) => "the second factor",
            (false, true) => "the passkeys",
            (false, false) => {
                return Err(Problem::failed(format!(
                    "{address} has no second factor and no passkey"
                )));
            }
        };

        let mut notes = Vec::new();
        if principal
            .snapshot
            .is_factor_enforced(owner.1, context.clock.timestamp())
        {
            notes.push(
                "a second factor is required, so the password only opens the page that sets up a new one"
                    .to_owned(),
            );
        }

        let at = context.clone();
        let work = async move {
            commit(&at, passkeys::removal(owner)).await?;
            disable(at, owner).await?;
            Ok(Notes::from(notes))
        };
        call.change(format!("remove {what} of {address}"))
            .with("had_factor", has_factor)
            .with("had_passkeys", has_passkeys)
            .make(context, work)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn factor(failures: u32) -> SecondFactor {
        SecondFactor {
            secret: *b"12345678901234567890",
            last_step: 0,
            recovery_codes: Vec::new(),
            failures,
            last_attempt: Timestamp::EPOCH,
        }
    }

    /// RFC 6238, appendix B
    #[test]
    fn a_code_is_valid_once_and_within_one_step() {
        for (time, code) in [
            (1_111_111_109, "081804"),
            (1_234_567_890, "005 924"),
            (20_000_000_000, "353130"),
        ] {
            for (at, is_valid) in [
                (time - 60, false),
                (time - 30, true),
                (time, true),
                (time + 30, true),
                (time + 60, false),
            ] {
                let (mut factor, now) = (factor(0), Timestamp::from_secs(at));
                assert_eq!(attempt(&mut factor, code, now), is_valid, "{code} at {at}");
                assert!(!attempt(&mut factor, code, now));
            }
        }
    }

    #[test]
    fn a_step_that_was_used_while_the_clock_was_ahead_blocks_no_code() {
        let now = Timestamp::from_secs(1_111_111_109);
        let mut factor = factor(0);
        factor.last_step = now.as_secs() / STEP_SECONDS + 1_000;

        forget_future_step(&mut factor, now);
        assert!(attempt(&mut factor, "081804", now));
        forget_future_step(&mut factor, now);
        assert!(!attempt(&mut factor, "081804", now));
    }

    #[test]
    fn the_pause_doubles_up_to_a_limit() {
        let pauses =
            [4, 5, 6, 7, u32::MAX].map(|failures| pause(&factor(failures), Timestamp::EPOCH).as_secs());
        assert_eq!(pauses, [0, 60, 120, 240, 43_200]);
    }

    #[test]
    fn a_pause_that_began_while_the_clock_was_ahead_does_not_count() {
        let factor = SecondFactor {
            last_attempt: Timestamp::from_secs(86_400),
            ..factor(5)
        };
        assert_eq!(pause(&factor, Timestamp::EPOCH), Duration::ZERO);
    }
}
