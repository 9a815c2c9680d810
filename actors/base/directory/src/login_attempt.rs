//! [`LoginAttempt`], which the authenticator and the observer of logins both receive.

use std::net::IpAddr;

use auth::{LoginName, PasswordHolder};
use store::record::directory::Protocol;

/// An attempt to log in.
#[derive(Clone, Debug)]
pub struct LoginAttempt {
    /// The login name that the client gave.
    pub name: LoginName,
    /// The IP address of the client.
    pub peer: IpAddr,
    /// The protocol of the login. It decides which app passwords work, and whether the main password does.
    pub protocol: Protocol,
    /// Identifies the connection, if the connection stays logged in. While it is open, its password stays cached, and need not be
    /// hashed again after a restart of the server.
    pub holder: Option<PasswordHolder>,
}
