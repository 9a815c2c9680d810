//! The mark of sensitive operations: those that need a recent login or re-authentication, so that a stolen session cookie cannot
//! run them.

/// What a web session needs for a request, besides its rights. Tokens and the administration socket need nothing more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sensitivity {
    /// The session needs nothing besides its rights.
    Ordinary,
    /// The session needs a recent login or re-authentication. Such a request creates access to an account, or a way out for its
    /// mail, that outlasts the session.
    Sensitive,
    /// [`Self::Critical`] for the account of the session, and [`Self::Sensitive`] for others. Such a request sets a password or
    /// removes a second factor, for which users without a role must always give their password.
    CriticalForOwnAccount,
    /// The session needs a recent re-authentication. A recent login is not enough.
    Critical,
}
