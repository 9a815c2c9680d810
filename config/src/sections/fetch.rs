//! The section `fetch`.

use std::time::Duration;

use crate::{section::section, values::secret::SecretReference};

section! {
    /// Connected accounts, whose mail is fetched from other providers; see docs/use/connected-accounts.md.
    pub struct FetchConfig: Shared {
        /// The key that encrypts the passwords of connected accounts: at least 32 random characters, the same on all nodes. Without
        /// it the key is in the store, and so in backups. If it is lost or changed, users must enter their passwords again.
        key: Option<SecretReference> = None;

        /// How often a POP3 server, or an IMAP server without IDLE, is asked for mail. Also the longest wait after a failure.
        interval: Duration = Duration::from_secs(300), Duration::from_secs(1)..=Duration::from_secs(86_400);
    }
}
