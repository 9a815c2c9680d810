//! Why a command fails.

use std::borrow::Cow;

/// The result of a command, or of a step of it.
pub type Result<T> = std::result::Result<T, ImapError>;

/// The tagged reply to a command that has failed. The text may begin with a response code (RFC 5530).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImapError {
    /// The command is malformed, or not allowed in this state.
    #[error("BAD {0}")]
    Bad(Cow<'static, str>),
    /// The command is refused.
    #[error("NO {0}")]
    No(Cow<'static, str>),
    /// The mailbox does not exist, or the user must not know that it does.
    #[error("NO [NONEXISTENT] no such mailbox")]
    NoSuchMailbox,
    /// A mailbox has this name already.
    #[error("NO [ALREADYEXISTS] the mailbox exists")]
    MailboxExists,
    /// Another session has expunged a message.
    #[error("NO [EXPUNGEISSUED] some of the messages no longer exist")]
    Expunged,
    /// The session crashed during the command.
    #[error("NO [SERVERBUG] internal error, try again")]
    Crashed,
    /// The store has not confirmed the change, which may or may not have been made. NO would promise that it was not made
    /// (RFC 9051 §6.3.12), so the session ends without a tagged reply.
    #[error("[UNAVAILABLE] cannot confirm the change")]
    Unconfirmed,
}

impl ImapError {
    /// Whether this is a temporary failure (`[UNAVAILABLE]`), after which nothing has changed.
    pub(crate) fn is_unavailable(&self) -> bool {
        matches!(self, Self::No(text) if text.starts_with("[UNAVAILABLE]"))
    }

    /// Turns "no such mailbox" into TRYCREATE, which tells the client that it may create the destination of APPEND, COPY or MOVE.
    pub(crate) fn suggest_create(self) -> Self {
        match self {
            Self::NoSuchMailbox => no("[TRYCREATE] no such mailbox"),
            other => other,
        }
    }
}

pub(crate) fn bad(text: impl Into<Cow<'static, str>>) -> ImapError {
    ImapError::Bad(text.into())
}

pub(crate) fn no(text: impl Into<Cow<'static, str>>) -> ImapError {
    ImapError::No(text.into())
}
