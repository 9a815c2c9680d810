//! The logins of an SMTP session, and the addresses from which a client may send.

use std::{net::SocketAddr, time::Duration};

use auth::{Login, LoginName};
use directory::{DirectorySnapshot, LocalUsers, SenderRight, restrictions::SENDING_BANNED};
use message::{Domain, TenantId, Tick, address::ReversePath};
use smtp::{SmtpReply, Xclient, reply::table};

use super::{Parts, SmtpSession, replies::directory_loading_reply};

/// How long a client whose credential has become invalid may take to finish its message, and to receive the refusal.
pub(super) const INVALID_LOGIN_GRACE: Duration = Duration::from_secs(4);

impl Parts {
    /// The rules for the sender and recipient addresses of local Unix users.
    #[must_use]
    pub fn local_users<'a>(&'a self, directory: &'a DirectorySnapshot) -> LocalUsers<'a> {
        let domain = self.logins.default_domain.as_ref().and_then(Domain::name);
        LocalUsers {
            directory,
            domain: domain.unwrap_or(&self.home),
            host: &self.home,
            is_strict: self.is_strict,
        }
    }
}

impl SmtpSession {
    /// Handles XCLIENT: continues the session for the client behind a trusted proxy, with the login that it has used at the
    /// proxy.
    pub(super) async fn switch_to_proxied_client(&mut self, client: &Xclient) {
        let mut login = None;
        if let Some(name) = &client.login {
            match self.login_at_proxy(name).await {
                Ok(found) => login = Some(found),
                Err(reply) => return self.state.server.reply(reply),
            }
        }

        let proxy = self.state.peer;
        let address = client.address.unwrap_or(proxy.ip());
        // If the proxy gives no port, use 0 rather than the proxy's own port.
        self.state.peer = SocketAddr::new(address, client.port.unwrap_or(0));
        self.sasl.peer = self.state.peer;
        tracing::debug!(
            target: "angarium::smtp",
            connection = %self.connection.id, %proxy, peer = %self.state.peer, "a proxy has sent XCLIENT"
        );
        let settings = self.parts.settings(address);
        self.sasl
            .accept_from_proxy(login.as_ref().map(|login| login.account));
        self.state.server.restart(settings, address, login);
    }

    async fn login_at_proxy(&self, name: &str) -> Result<Login, SmtpReply> {
        let logins = &self.parts.logins;
        let name = LoginName::new(name, logins.default_domain.as_ref());
        // The future is boxed, so that this rare lookup does not enlarge the future that handles every input of the session.
        let name = Box::pin(logins.directory.resolve_login_name(name)).await;
        let name = name.map_err(|_| directory_loading_reply())?;
        logins
            .directory
            .look_up_login(name.key())
            .await
            .map_err(|_| directory_loading_reply())?;

        let found = name.address().and_then(|address| self.directory().login(address));
        let (account, _) = found.ok_or(table::AUTH_FAILED)?;
        Ok(Login {
            account,
            name: name.key().into(),
            mechanism: "XCLIENT",
        })
    }

    /// The tenant of a client that has logged in.
    pub(super) fn tenant_of_login(&self) -> Option<TenantId> {
        let login = self.login()?;
        let directory = self.directory();
        if self.parts.local_user.is_some() {
            return Some(self.parts.local_users(&directory).tenant(login));
        }
        directory.tenant(login.account)
    }

    /// Whether the client's credential is no longer valid. A relay and a local Unix user have no credential, and lose their login
    /// only when their account is suspended.
    pub(super) fn has_lost_login(&self) -> bool {
        let logins = &self.parts.logins;
        self.login().is_some_and(|login| {
            logins.has_ended(&self.connection) || logins.directory.is_suspended(login.account)
        })
    }

    /// Whether the client is still sending a message, although its credential became invalid at least [`INVALID_LOGIN_GRACE`] ago. The
    /// directory wakes such a session every few seconds, so that this is checked even without input.
    pub(super) fn is_invalid_login_grace_over(&mut self, now: Tick) -> bool {
        if self.state.server.is_between_commands() || !self.has_lost_login() {
            return false;
        }
        now.since(*self.lost_login_at.get_or_insert(now)) >= INVALID_LOGIN_GRACE
    }

    /// Refuses the mail of an account that is banned from sending. Submission, relays, JMAP, REST, ActiveSync and sendmail all
    /// come through here.
    pub(super) fn check_sending_ban(&self) -> Result<(), SmtpReply> {
        let Some(login) = self.login() else {
            return Ok(());
        };
        let directory = self.directory();
        if !directory.is_sending_banned(login.account) {
            return Ok(());
        }

        // Unix users such as root and www-data send with the account to which their alias points. A sending ban on that account
        // must not stop the mail of cron and of web applications.
        let is_user_by_alias = self.parts.local_user.is_some() && directory.account(&login.name).is_none();
        if is_user_by_alias {
            return Ok(());
        }
        Err(SmtpReply::new(
            "550 5.7.1",
            &format!("Not sent, {SENDING_BANNED}"),
        ))
    }

    /// Whether the client may send from this address: its own, one of its send-as addresses (identities), or the null reverse-path.
    /// A restricted credential may allow fewer. A client without a login may use any address.
    pub(super) fn may_send_as(&self, reverse_path: &ReversePath) -> bool {
        let Some(login) = self.login() else {
            return true;
        };
        if !self.credential_allows(reverse_path) {
            return false;
        }

        let directory = self.directory();
        let is_local_user = self.parts.local_user.is_some();
        match reverse_path {
            // The directory does not know who owns a masked address; only the store does. So the ownership is checked separately,
            // by `is_foreign_mask`, at MAIL and at the end of the message.
            ReversePath::Address(address) if directory.tenant_of_mask(address).is_some() => {
                directory.inbox(login.account).is_some()
            }
            ReversePath::Address(address) if self.is_provider_address(address) => true,
            ReversePath::Address(address) if is_local_user => {
                self.parts.local_users(&directory).sender_right(login, address) == SenderRight::Granted
            }
            ReversePath::Address(address) if directory.may_send_as(login.account, address) => true,
            ReversePath::Address(address) => {
                let is_tolerated = directory.tolerates_sender(login.account, address);
                if is_tolerated {
                    tracing::info!(
                        target: "angarium::smtp",
                        account = %login.name, sender = %address, "the sender is not an identity of the account; accepting it"
                    );
                }
                is_tolerated
            }
            ReversePath::Null => is_local_user || directory.inbox(login.account).is_some(),
        }
    }
}
