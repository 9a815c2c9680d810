//! The server's side of the `sendmail` command.
//!
//! The command interprets nothing. It writes its options and the text, a [`request`], to a socket (`serve.rs`). If it gets no final
//! answer, it writes the same bytes to the [`spool`], where the [`pickup`] actor finds them. In both cases the system says who the
//! user is, and `send.rs` gives the message to a submission session, after `header.rs` and `envelope.rs` have completed the
//! addresses. The id of the request makes a second attempt harmless.
//!
//! Requests have their own socket because SMTP has no place for that id. A user without an account does not borrow the
//! postmaster's: a broken web application would use up that person's limits, and post to lists in their name.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
// The futures of a session are nested deeply.
#![recursion_limit = "256"]

mod addresses;
mod envelope;
mod header;
mod notice;
pub mod pickup;
mod queue;
pub mod request;
mod send;
mod serve;
pub mod spool;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use auth::Login;
use config::Config;
use message::LocalPart;
use nix::unistd::{Uid, User};
use runtime::admin::AdminContext;
use smtp_server::Parts;
use supervision::blocking;
use tokio::time::timeout;

use self::spool::Spool;
pub use self::{queue::list_spool, serve::serve};

/// The usual value of `server.sendmail`.
pub const SOCKET: &str = "/run/angarium/sendmail.sock";

/// The timeout for looking up a user in the system, whose user database may be on another host.
const LOOK_UP_LIMIT: Duration = Duration::from_secs(5);

/// The socket for requests, beside that of `server.sendmail`, which speaks SMTP.
#[must_use]
pub fn request_socket(socket: &Path) -> PathBuf {
    with_suffix(socket, ".requests")
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// What is needed to send the mail of users.
#[derive(Clone)]
pub struct LocalMail {
    /// The configuration, the store and the operations.
    pub admin: AdminContext,
    /// Builds the services that an SMTP submission session needs, from the current configuration.
    pub submission: Arc<dyn Fn(&Config) -> Parts + Send + Sync>,
    /// The directory in which mail waits while it cannot be submitted.
    pub spool: Spool,
}

impl LocalMail {
    /// Builds the services and the login for an SMTP submission session of the Unix user `uid`.
    ///
    /// # Errors
    /// Fails with the reason if the user cannot be looked up at present.
    pub async fn session_parts(&self, uid: u32) -> Result<(Parts, Login), String> {
        let looked_up = blocking(move || User::from_uid(Uid::from_raw(uid)));
        let Ok(Ok(user)) = timeout(LOOK_UP_LIMIT, looked_up).await else {
            return Err(format!("The system cannot look up the user {uid}"));
        };

        let mut parts = (self.submission)(&self.admin.config());
        let directory = parts.logins.directory.snapshot();
        let users = parts.local_users(&directory);
        // The tenant must be loaded: a user may send from any address that belongs to nobody, and only the tenant's complete directory
        // can tell that.
        for domain in [users.domain, users.host] {
            if let Some(tenant) = directory.tenant_of_domain(domain) {
                directory.require_loaded(tenant).map_err(|error| error.message)?;
            }
        }

        let address = |name: &str| users.sender(&LocalPart::from_content(name).ok()?);
        // In containers, users often have no name.
        let address = user
            .and_then(|user| address(&user.name))
            .or_else(|| address(&format!("uid-{uid}")))
            .ok_or("The host name is too long for an address")?;

        let login = users.login(uid, &address);
        parts.local_user = Some(login.clone());
        Ok((parts, login))
    }
}
