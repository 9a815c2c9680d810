//! The chores of an organisation, as operations: [`groups`], [`public_folders`] and [`sharing`] of mailboxes, rules about
//! [`senders`], [`deleted_mail`], the [`quarantine`], and what takes several steps: a [`leaver`], a [`rename`] and a [`break_in`].
//! [`restored`] keeps a restore from undoing the end of a credential.
//!
//! There is no actor. The crate `directory` has the accounts themselves.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod break_in;
pub mod deleted_mail;
pub mod groups;
pub mod leaver;
mod openings;
pub mod openpgp_keys;
pub mod public_folders;
pub mod quarantine;
pub mod rename;
pub mod restored;
pub mod senders;
pub mod sharing;

use operation_schema::{Problem, Scope};
use runtime::admin::Call;

/// Requires the scope for changing passwords, for an operation that lets somebody else read an account's mail. Whoever may set the
/// password could read the mail anyway.
fn require_power_over_mail(call: &Call) -> Result<(), Problem> {
    if !call.caller.scopes.has(Scope::PasswordsWrite) {
        return Err(Problem::not_allowed(
            "this gives access to mail, so it needs the scope passwords:write, too",
        ));
    }
    Ok(())
}
