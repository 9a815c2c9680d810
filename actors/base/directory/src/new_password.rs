//! A password that is about to be set: in clear text, as a hash from another server, or none at all.

use std::pin::pin;

use auth::{PasswordHash, Secret, imported, strength::PasswordPolicy};
use message::AccountId;
use operation_schema::{Problem, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Notes};
use schemars::JsonSchema;
use serde::Deserialize;
use store::record::directory::Password;

use crate::{current_snapshot, password_hashing, require_format_level};

/// The fields of a request that sets a password.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct NewPassword {
    #[schemars(extend("x-unless" = ["hash", "no_password"]))]
    #[schemars(with = "Arg<Secret>")]
    #[serde(default)]
    password: Option<Arg<Secret>>,
    /// Instead of a password, its hash from Dovecot, OpenLDAP or /etc/shadow
    #[schemars(extend("format" = TEXT))]
    hash: Option<String>,
    /// No password: only app passwords, tokens and single sign-on work
    #[serde(default)]
    no_password: bool,
    /// Refuse a password that its owner could not choose, because it is short or easy to guess
    #[serde(default)]
    check_strength: bool,
}

/// A new password as an administrator or an import gives it: in clear text, as a hash, or none.
#[derive(Clone, Debug, Default)]
pub enum GivenPassword {
    /// The account gets no password.
    #[default]
    None,
    /// A password in clear text, which has yet to be hashed.
    Clear(Secret),
    /// A password hash that other software has made.
    Imported(PasswordHash),
}

impl NewPassword {
    /// Validates the password fields of a request, and returns the password. `known` holds the account's address and full name,
    /// which the strength check treats as easy to guess.
    pub(crate) async fn validate(
        self,
        context: &AdminContext,
        call: &Call,
        known: [String; 2],
    ) -> Result<GivenPassword, Problem> {
        let password = self.password.filter(|password| !password.expose().is_empty());
        let given = match (password, self.hash, self.no_password) {
            (Some(Arg(password)), None, false) => {
                GivenPassword::clear(password).map_err(|error| error.in_field("password"))?
            }
            (None, Some(hash), false) => {
                GivenPassword::from_hash(&hash).map_err(|error| error.in_field("hash"))?
            }
            (None, None, true) => GivenPassword::None,
            (None, None, false) if call.is_dry_run => GivenPassword::None,
            (None, None, false) => return Err(Problem::usage("password is required").in_field("password")),
            _ => {
                return Err(Problem::usage(
                    "give only one of a password, --hash and --no-password",
                ));
            }
        };
        if matches!(given, GivenPassword::Imported(_)) {
            require_format_level(context).await?;
        }

        if self.check_strength {
            let policy = policy(context);
            let password = given.clone();
            let check = context.read(move |_| {
                let strength = password.check_strength(policy, &known.each_ref().map(String::as_str));
                strength.map_err(|error| Problem::usage(error).in_field("password"))
            });
            check.await?;
        }
        Ok(given)
    }
}

impl GivenPassword {
    /// Whether an account already has this password. Callers check this to avoid setting the same password again, which would end
    /// the account's connections and log its devices out.
    ///
    /// # Errors
    /// Fails if the directory is not loaded, or the check of the hash panics.
    pub async fn is_current(&self, context: &AdminContext, account: AccountId) -> Result<bool, Problem> {
        let snapshot = crate::current_snapshot(context).await?;
        let Some(current) = snapshot
            .credentials(account)
            .and_then(|known| known.password.clone())
        else {
            return Ok(false);
        };

        match self {
            // Compare only with a hash that this server has made. A hash that was imported from other software counts as different even
            // for the same password, so that it gets replaced.
            Self::Clear(password) if !current.is_imported() => {
                let prepared = auth::saslprep::for_hash(password.clone());
                let verifying = pin!(supervision::blocking(move || current.verify(&prepared)));

                // Catch a panic in the hash check. Otherwise the actor that synchronises accounts would crash on the same hash
                // after each restart.
                supervision::catching(verifying).await.map_err(|panic| {
                    supervision::report_panic("password check", panic);
                    Problem::failed("the current password cannot be checked")
                })
            }
            Self::Imported(hash) => Ok(hash.to_phc() == current.to_phc()),
            Self::Clear(_) | Self::None => Ok(false),
        }
    }

    /// Accepts a password in clear text, as its owner would type it.
    ///
    /// # Errors
    /// Fails if the text is a password hash. Its owner could not log in if the hash were taken as the password.
    pub fn clear(password: Secret) -> Result<Self, Problem> {
        if str::from_utf8(password.expose()).is_ok_and(is_hash) {
            return Err(Problem::usage(
                "this password looks like a hash; give it with --hash",
            ));
        }
        Ok(Self::Clear(password))
    }

    /// Parses the password field of a Dovecot, OpenLDAP or `/etc/shadow` entry. The field may hold a hash, a password in clear
    /// text, or a placeholder for "no password".
    ///
    /// # Errors
    /// Fails if this server cannot verify passwords against the hash.
    pub fn from_hash(text: &str) -> Result<Self, Problem> {
        let text = text.trim();
        match imported::split_scheme(text) {
            Some((scheme, clear)) if matches!(&*scheme, "PLAIN" | "CLEAR" | "CLEARTEXT") => {
                Ok(Self::Clear(Secret::new(clear)))
            }
            // In `/etc/shadow`, a leading `*` or `!` locks the password.
            Some((_, rest)) if rest.starts_with(['*', '!']) => Ok(Self::None),
            None if text.starts_with(['*', '!']) => Ok(Self::None),
            _ => PasswordHash::import(text)
                .map(Self::Imported)
                .map_err(|error| Problem::usage(error.to_string())),
        }
    }

    /// Checks a clear-text password against the strength policy. A hash, or no password, always passes. Blocks the thread while it
    /// estimates the strength.
    ///
    /// # Errors
    /// Fails with an explanation if the password is too weak.
    pub fn check_strength(&self, policy: PasswordPolicy, known: &[&str]) -> Result<(), String> {
        match self {
            Self::None | Self::Imported(_) => Ok(()),
            Self::Clear(password) => policy.check(&String::from_utf8_lossy(password.expose()), known),
        }
    }

    /// Converts the password to its stored form, hashing it if needed. Also returns warnings for the user, such as that SCRAM will
    /// not work.
    ///
    /// # Errors
    /// Fails if the password is empty or too long.
    pub async fn stored(self, context: &AdminContext) -> Result<(Option<Password>, Notes), Problem> {
        Ok(match self {
            Self::None => (None, Notes::default()),
            Self::Imported(hash) => (Some(Password::hashed(hash)), Notes::default()),
            Self::Clear(password) => {
                let (password, scram) = password_hashing::hash(context, password).await?;
                (Some(password), scram.warnings())
            }
        })
    }
}

/// Whether a text is a whole password hash of a known kind.
#[must_use]
pub fn is_hash(text: &str) -> bool {
    matches!(PasswordHash::import(text), Ok(_) | Err(imported::HashError::Cost))
}

/// The password policy from the settings `auth.min_password_length` and `auth.min_password_strength`.
#[must_use]
pub fn policy(context: &AdminContext) -> PasswordPolicy {
    let config = context.config();
    PasswordPolicy {
        min_length: config.auth.min_password_length as usize,
        min_strength: config.auth.min_password_strength as u8,
    }
}

/// Checks the strength of a password that the owner of an account has chosen, and hashes it.
///
/// # Errors
/// Fails if the password is weaker than `auth.min_password_length` and `auth.min_password_strength` allow.
pub async fn chosen_by_owner(
    context: &AdminContext,
    account: AccountId,
    password: &str,
) -> Result<Password, Problem> {
    let config = context.config();
    let policy = policy(context);
    let snapshot = current_snapshot(context).await?;
    let password = password.to_owned();

    let hashed = context.node.read_for(account, move |_| {
        let address = snapshot
            .address(account)
            .map(ToString::to_string)
            .unwrap_or_default();
        let known = [address.as_str(), snapshot.name(account).unwrap_or_default()];
        policy.check(&password, &known)?;
        password_hashing::hash_with(&config.auth, &Secret::new(password)).map_err(|error| error.message)
    });
    match hashed.await? {
        Ok((password, _)) => Ok(password),
        Err(error) => Err(Problem::usage(error).in_field("password")),
    }
}
