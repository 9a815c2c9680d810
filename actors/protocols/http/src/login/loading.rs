//! Lets requests wait while their tenant is loading.
//!
//! Looking up one account, as for IMAP, would not do. Identities, principals and invitations need the aliases of the user, and
//! the store has no index of aliases by their target. A client would delete its copies of whatever is missing.

use access::CredentialSecret;
use directory::LOADING_LIMIT;
use operation_schema::Problem;

use super::Slot;
use crate::{Site, http::Request};

/// Waits until the token or session of a request can be verified, if it has one.
pub(crate) async fn wait_for_credential(site: &Site, request: &Request) -> Result<(), Problem> {
    let Some(secret) = secret_of(request) else {
        return Ok(());
    };
    let directory = &site.logins.directory;
    directory
        .wait_until(LOADING_LIMIT, |snapshot| secret.can_be_verified(snapshot))
        .await?;

    let snapshot = directory.snapshot();
    match secret.find(&snapshot) {
        Some(found) => directory.look_up_credential(found.id.clone()).await,
        None => Ok(()),
    }
}

fn secret_of(request: &Request) -> Option<CredentialSecret> {
    let Some(field) = request.header("authorization") else {
        return Slot::of(request).ok()?.cookie().of(request);
    };
    let (scheme, token) = field.split_once(' ')?;
    scheme
        .eq_ignore_ascii_case("bearer")
        .then(|| CredentialSecret(token.trim().to_owned()))
}
