//! Errors of commands, and exit codes.

use std::{error::Error, fmt, io, sync::Arc, time::Duration};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The exit code of the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Exit(pub u8);

impl Exit {
    /// Success.
    pub const DONE: Self = Self(0);
    /// The command failed, or a check has findings.
    pub const FAILED: Self = Self(1);
    /// The command line or the configuration is wrong.
    pub const USAGE: Self = Self(2);
    /// No server is running, or it does not answer.
    pub const NO_SERVER: Self = Self(3);
    /// The user lacks the permission.
    pub const NOT_ALLOWED: Self = Self(4);
}

/// An error message for administrators. Other errors are converted with `?`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Problem {
    /// The message, in lower case and without a full stop.
    pub message: String,
    /// The kind of problem, which decides the exit code and the HTTP status.
    pub kind: ProblemKind,
    /// The field of the request that is wrong.
    pub field: Option<String>,
}

/// What has gone wrong.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ProblemKind {
    /// The request cannot be parsed.
    Malformed,
    /// A value in the request is wrong or missing.
    Usage,
    /// The caller is not known.
    Unauthorized,
    /// The caller lacks the permission.
    NotAllowed,
    /// What the request names does not exist.
    NotFound,
    /// The path does not have this HTTP method.
    WrongMethod,
    /// The body has another media type than is needed.
    WrongType,
    /// The request is too large.
    TooLarge,
    /// The object was changed since the caller has read it.
    Outdated,
    /// The command is not possible in the present state.
    Failed,
    /// A rate limit was reached; the caller may try again after this many seconds.
    TooMany(u64),
    /// A temporary failure: nothing was changed, and a retry may succeed.
    Unavailable,
    /// No server is running, or it does not answer.
    NoServer,
    /// An error of another part of the program.
    #[serde(serialize_with = "error_as_text", deserialize_with = "error_from_text")]
    Error(Arc<dyn Error + Send + Sync>),
}

fn error_as_text<S: Serializer>(error: &impl fmt::Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(error)
}

fn error_from_text<'de, D: Deserializer<'de>>(text: D) -> Result<Arc<dyn Error + Send + Sync>, D::Error> {
    Ok(Arc::new(io::Error::other(String::deserialize(text)?)))
}

impl Problem {
    /// A problem of any kind.
    #[must_use]
    pub fn new(kind: ProblemKind, message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            kind,
            field: None,
        }
    }

    /// The command failed.
    #[must_use]
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::Failed, message)
    }

    /// The command line is wrong.
    #[must_use]
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::Usage, message)
    }

    /// The user lacks the permission.
    #[must_use]
    pub fn not_allowed(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::NotAllowed, message)
    }

    /// What the command names does not exist.
    #[must_use]
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::NotFound, message)
    }

    /// The caller is not known.
    #[must_use]
    pub fn unauthorized(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::Unauthorized, message)
    }

    /// The request cannot be parsed.
    #[must_use]
    pub fn malformed(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::Malformed, message)
    }

    /// A temporary failure: nothing was changed, and a retry may succeed.
    #[must_use]
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ProblemKind::Unavailable, message)
    }

    /// A rate limit was reached; the caller should wait for this time.
    #[must_use]
    pub fn too_many(message: impl Into<String>, wait: Duration) -> Self {
        Self::new(ProblemKind::TooMany(wait.as_secs_f64().ceil() as u64), message)
    }

    /// Names the field of the request that is wrong.
    #[must_use]
    pub fn in_field(self, field: &str) -> Self {
        let field = Some(field.to_owned());
        Self { field, ..self }
    }

    /// The exit code.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        match self.kind {
            ProblemKind::Malformed | ProblemKind::Usage => Exit::USAGE,
            ProblemKind::Unauthorized | ProblemKind::NotAllowed => Exit::NOT_ALLOWED,
            ProblemKind::NoServer => Exit::NO_SERVER,
            _ => Exit::FAILED,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// `Problem` itself does not implement [`std::error::Error`], because that would conflict with this blanket conversion.
impl<E: Error + Send + Sync + 'static> From<E> for Problem {
    fn from(error: E) -> Self {
        let message = error.to_string();
        Self::new(ProblemKind::Error(Arc::new(error)), message)
    }
}
