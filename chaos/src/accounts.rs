//! The addresses of the numbered test accounts.

use testkit::DOMAIN;

/// Accounts from this number on are addresses on other servers.
pub(crate) const FIRST: usize = 1 << 20;

/// The domain of an account on another server.
pub(crate) fn domain(account: usize) -> String {
    format!("d{}.test", account.saturating_sub(FIRST))
}

/// The address of an account, here or on another server.
pub(crate) fn address(account: usize) -> String {
    match account < FIRST {
        true => format!("a{account}@{DOMAIN}"),
        false => format!("a@{}", domain(account)),
    }
}
