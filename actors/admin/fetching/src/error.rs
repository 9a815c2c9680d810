//! Why a session has ended.

use migration::provider::ProviderError;
use operation_schema::Problem;

/// Response codes that blame the credentials. RFC 5530, RFC 3206
const WRONG_PASSWORD: [&str; 2] = ["[authenticationfailed]", "[auth]"];

/// Response codes for a temporary refusal, and the words of servers that send no code.
const TEMPORARY: [&str; 15] = [
    "[unavailable]",
    "[inuse]",
    "[limit]",
    "[serverbug]",
    "[overquota]",
    "[in-use]",
    "[sys/temp]",
    "[login-delay]",
    "too many",
    "throttled",
    "try again",
    "temporar",
    "bandwidth",
    "unable to lock",
    "but not connected",
];

#[derive(Debug)]
pub(crate) enum FetchError {
    /// The provider has refused the password, with this reply. The password is tried again a few times, and then the source stops.
    WrongPassword(String),
    /// The account is over its quota. The smallest waiting message needs this many bytes.
    NoRoom(u64),
    /// Any other failure, with its reason. A later attempt may work.
    Failed(String),
}

impl FetchError {
    pub(crate) fn failed(error: impl ToString) -> Self {
        Self::Failed(error.to_string())
    }

    pub(crate) fn text(&self) -> &str {
        match self {
            Self::WrongPassword(text) | Self::Failed(text) => text,
            Self::NoRoom(_) => "the account is full, so mail waits at the provider",
        }
    }
}

impl From<Problem> for FetchError {
    fn from(problem: Problem) -> Self {
        Self::Failed(problem.message)
    }
}

impl From<ProviderError> for FetchError {
    fn from(error: ProviderError) -> Self {
        match error {
            ProviderError::Login(reply) if blames_password(&reply) => Self::WrongPassword(reply),
            ProviderError::Login(text) | ProviderError::Refused(text) | ProviderError::Broken(text) => {
                Self::Failed(text)
            }
        }
    }
}

/// Whether a refused login means a wrong password. A refusal without a known reason counts as a wrong password, because more attempts
/// could lock the user out.
fn blames_password(reply: &str) -> bool {
    let reply = reply.to_ascii_lowercase();
    WRONG_PASSWORD.iter().any(|code| reply.contains(code))
        || !TEMPORARY.iter().any(|words| reply.contains(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_provider_is_no_wrong_password() {
        assert!(blames_password("NO LOGIN failed."));
        assert!(blames_password("-ERR [AUTH] Wrong password, try again"));
        assert!(!blames_password(
            "NO [UNAVAILABLE] Maximum number of connections exceeded"
        ));
        assert!(!blames_password("NO [ALERT] Too many simultaneous connections."));
        assert!(!blames_password(
            "-ERR [IN-USE] Mailbox is locked by another POP3 session."
        ));
    }
}
