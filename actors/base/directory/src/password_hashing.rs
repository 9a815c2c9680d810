//! Hashes new passwords with Argon2id, and computes their SCRAM verifiers.

use auth::{Cost, PasswordHash, ScramVerifier, Secret, VerifierError};
use config::AuthConfig;
use operation_schema::Problem;
use runtime::admin::{AdminContext, Notes};
use store::record::directory as records;
use supervision::ActorError;

/// Whether a new password works with SCRAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramSupport {
    /// The password works with SCRAM, or SCRAM is turned off in the configuration.
    Works,
    /// The password has characters that SASLprep (RFC 4013) forbids, so it has no SCRAM verifier.
    Impossible,
}

impl ScramSupport {
    pub(crate) fn warnings(self) -> Notes {
        let note = "the password has characters that SASLprep forbids (RFC 4013): it works with PLAIN, not with SCRAM";
        match self {
            Self::Impossible => vec![note.to_owned()].into(),
            Self::Works => Notes::default(),
        }
    }
}

/// Hashes a password on the thread pool, with the cost that the configuration sets.
///
/// # Errors
/// Fails if the password is empty or too long.
pub async fn hash(
    context: &AdminContext,
    password: Secret,
) -> Result<(records::Password, ScramSupport), Problem> {
    let auth = context.config().auth.clone();
    context.reads.run(move || hash_with(&auth, &password)).await?
}

/// Hashes a password and computes its SCRAM verifier, like [`hash`], but on the calling thread, which it blocks.
///
/// # Errors
/// Fails if the password is empty or too long.
pub fn hash_with(auth: &AuthConfig, password: &Secret) -> Result<(records::Password, ScramSupport), Problem> {
    let cost = argon2_cost(auth)?;
    let prepared = auth::saslprep::for_hash(password.clone());
    let hash = PasswordHash::create(&prepared, rand::random(), cost)?.into();

    if !auth.scram {
        return Ok((records::Password { hash, scram: None }, ScramSupport::Works));
    }
    let (scram, support) = match ScramVerifier::create(password, rand::random(), auth.scram_iterations) {
        Ok(verifier) => (Some(verifier.to_text()), ScramSupport::Works),
        Err(VerifierError::Password) => (None, ScramSupport::Impossible),
        Err(error) => return Err(error.into()),
    };
    Ok((records::Password { hash, scram }, support))
}

/// The Argon2id parameters that the configuration sets for new password hashes.
pub(crate) fn argon2_cost(auth: &AuthConfig) -> Result<Cost, ActorError> {
    let memory_kib = u32::try_from(auth.argon2_memory.as_bytes() / 1024).unwrap_or(u32::MAX);
    Cost::new(memory_kib, auth.argon2_iterations, auth.argon2_parallelism).map_err(ActorError::because)
}
