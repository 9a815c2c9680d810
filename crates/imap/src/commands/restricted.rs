//! Which commands may be used after a login with a [restricted](crate::backend::Backend::is_restricted) credential, which opens only a
//! part of the account.
//!
//! A command that is not listed here is refused before its arguments are read, so the refusal tells nothing about a mailbox.
//! List a new command only if it finds mailboxes, rights and facts about the account through [`Namespace`](crate::namespace::Namespace).

use crate::{
    context::CommandContext,
    failure::{Result, no},
};

/// The commands that touch no mailbox. A login with a restricted credential may use them.
const ALLOWED_CONNECTION_COMMANDS: [&str; 10] = [
    "AUTHENTICATE",
    "CAPABILITY",
    "COMPRESS",
    "ENABLE",
    "ID",
    "LOGIN",
    "LOGOUT",
    "NAMESPACE",
    "NOOP",
    "STARTTLS",
];

/// The commands that name mailboxes. A login with a restricted credential may use them, because they check its rights in each
/// mailbox.
const ALLOWED_MAILBOX_COMMANDS: [&str; 12] = [
    "APPEND",
    "EXAMINE",
    "GETMETADATA",
    "GETQUOTA",
    "GETQUOTAROOT",
    "LIST",
    "LSUB",
    "MYRIGHTS",
    "NOTIFY",
    "SELECT",
    "STATUS",
    "XLIST",
];

/// The commands that work in the selected mailbox. A login with a restricted credential may use them, because they check its
/// rights there and in any destination mailbox.
const ALLOWED_MESSAGE_COMMANDS: [&str; 13] = [
    "CHECK", "CLOSE", "COPY", "EXPUNGE", "FETCH", "IDLE", "MOVE", "REPLACE", "SEARCH", "SORT", "STORE",
    "THREAD", "UNSELECT",
];

/// Refuses a command that is not allowed after a login with a restricted credential. `name` is in upper case, and without the prefix
/// UID.
pub(super) fn require_command_allowed(cx: &CommandContext<'_>, name: &str) -> Result<()> {
    if cx.session.user.is_none() || !cx.backend.is_restricted() {
        return Ok(());
    }

    let is_listed = ALLOWED_CONNECTION_COMMANDS.contains(&name)
        || ALLOWED_MAILBOX_COMMANDS.contains(&name)
        || ALLOWED_MESSAGE_COMMANDS.contains(&name);
    if !is_listed {
        return Err(no(
            "[NOPERM] this command is not possible with a restricted password",
        ));
    }
    Ok(())
}
