//! Ends imports, downloads and uploads whose credential has ended while they run.

use std::{future::pending, io, time::Duration};

use futures_util::StreamExt as _;
use operation_schema::Problem;
use runtime::{
    admin::{AdminContext, ByteStream, Caller},
    clock::Clock,
};
use tokio::time::sleep;

use super::{CredentialRef, Ended, Purpose};
use crate::Directory;

/// How often a request checks its credential while the request waits, such as for the other server of an import.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The credential of a long-running request, together with the directory and clock that are needed to check it.
#[derive(Clone)]
pub struct RequestCredential {
    directory: Directory,
    clock: Clock,
    credential: CredentialRef,
    purpose: Purpose,
}

impl RequestCredential {
    /// Wraps a credential that must stay valid for `purpose` while the request runs.
    #[must_use]
    pub fn new(directory: &Directory, clock: Clock, credential: CredentialRef, purpose: Purpose) -> Self {
        Self {
            directory: directory.clone(),
            clock,
            credential,
            purpose,
        }
    }

    /// The token or web session of an operation's caller. `None` for a caller on the administration socket, who has no credential
    /// that could end.
    ///
    /// # Errors
    /// Fails if the token or session has just been deleted.
    pub fn of_caller(
        context: &AdminContext,
        caller: &Caller,
        purpose: Purpose,
    ) -> Result<Option<Self>, Problem> {
        if caller.credential.is_none() {
            return Ok(None);
        }

        let directory = context.service::<Directory>()?;
        let credential = directory.snapshot().credential_of_caller(caller);
        let credential =
            credential.ok_or_else(|| Problem::unauthorized("the credential is no longer valid"))?;
        Ok(Some(Self::new(directory, context.clock, credential, purpose)))
    }

    /// The credential with which the request was authenticated.
    #[must_use]
    pub const fn credential(&self) -> &CredentialRef {
        &self.credential
    }

    /// Wraps a byte stream so that it yields an error in place of each chunk once the credential has ended.
    pub fn guard(self, pieces: ByteStream) -> ByteStream {
        let guarded = pieces.map(move |piece| match self.end_reason() {
            Some(ended) => Err(io::Error::other(ended.to_string())),
            None => piece,
        });
        guarded.boxed()
    }

    /// Waits until the credential has ended, and returns the error for its request. If `credential` is `None`, this waits forever.
    pub async fn until_ended(credential: Option<Self>) -> Problem {
        let Some(credential) = credential else {
            return pending().await;
        };
        loop {
            if let Some(ended) = credential.end_reason() {
                return Problem::failed(format!("stopped, because {ended}"));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Why the request's credential is no longer valid, or `None` if it still is. A directory that is still loading does not stop the
    /// request, which has already passed a login.
    fn end_reason(&self) -> Option<Ended> {
        let snapshot = self.directory.snapshot();
        let checked = snapshot.check_credential(&self.credential, self.purpose, self.clock.timestamp());
        checked.err().filter(|ended| *ended != Ended::NotLoaded)
    }
}
