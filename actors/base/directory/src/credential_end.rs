//! The reasons for which a credential (a password, app password, token, web session or certificate) is no longer valid.

use std::fmt;

/// Why a credential is not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ended {
    /// The directory is still loading, so the check must be repeated later. Never returned for
    /// [`Purpose::Live`](crate::credentials::Purpose::Live).
    NotLoaded,
    /// The account does not exist, or waits to be purged.
    AccountDeleted,
    /// The account or its tenant is suspended. The credential may become valid again when the suspension ends.
    AccountSuspended,
    /// The account was secured after a break-in (`account secure`) since the client logged in with the credential.
    AccountSecured,
    /// The account's password was changed or removed.
    PasswordChanged,
    /// The account has a second factor or must have one, so its main password works only in the browser.
    NeedsAppPassword,
    /// The app password was removed or has expired.
    AppPasswordEnded,
    /// The client certificate has expired.
    CertificateExpired,
    /// The web session has ended.
    SessionEnded,
    /// The token was deleted or has expired, or its creator no longer has the rights that the token grants.
    TokenEnded,
    /// The creator of an invitation or a similar link no longer has the right to take over the account that the link opens.
    Outranked,
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotLoaded => "the accounts are still being loaded",
            Self::AccountDeleted => "the account was deleted",
            Self::AccountSuspended => "the account is suspended",
            Self::AccountSecured => "the account was secured after a break-in",
            Self::PasswordChanged => "the password was changed",
            Self::NeedsAppPassword => "the password now works only in the browser",
            Self::AppPasswordEnded => "the app password was removed or has expired",
            Self::CertificateExpired => "the client certificate has expired",
            Self::SessionEnded => "the web session has ended",
            Self::TokenEnded => "the token has ended",
            Self::Outranked => "the administrator no longer has power over this account",
        })
    }
}
