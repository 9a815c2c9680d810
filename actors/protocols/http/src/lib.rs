//! The web listener, on which REST, JMAP, DAV, ActiveSync and the pages are built. This crate depends on none of them.
//!
//! [`listener`] runs connections, and passes each [`http::Request`] to the [`router`], which has a route for each protocol. What
//! they share: [`login`] (passwords, sessions and tokens), [`request_limits`], [`mail_access`] (the audit of access to other
//! people's mail), [`websocket`], [`streams`] for what outlasts a request, and [`push`] for clients that are not connected.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod http;
pub mod listener;
pub mod login;
pub mod mail_access;
pub mod push;
pub mod request_limits;
pub mod router;
pub mod streams;
pub mod websocket;

use std::sync::Arc;

use config::Config;
use connection::sasl::Logins;
use runtime::admin::{AdminContext, Registered};

/// What the handlers of a listener use. A reload makes a new `Site`; state that must outlast a reload belongs to the context of its
/// protocol.
#[derive(Clone)]
pub struct Site {
    /// The context of operations, with the services of the running server.
    pub admin: AdminContext,
    /// The settings.
    pub config: Arc<Config>,
    /// The table of operations.
    pub operations: &'static [Registered],
    /// Accounts, passwords and bans.
    pub logins: Logins,
    /// The OpenID provider of administrators.
    pub oidc: login::LoginProvider,
}
