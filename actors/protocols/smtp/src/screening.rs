//! Runs the checks of the crate `sender-checks` for clients that are neither trusted nor logged in. The futures of these checks
//! are boxed, so that they do not enlarge every session.

use std::sync::Arc;

use dkim::MessageVerifier;
use message::{EmailAddress, ReversePath, id::TenantId};
use sender_checks::{ExaminedMail, Findings, Screener};
use smtp::{SmtpReply, reply::table};
use spam_signals::Examiner;

use super::{SmtpSession, replies::directory_loading_reply};

impl SmtpSession {
    /// The checks for untrusted senders, or `None` if this client is trusted or logged in.
    pub(super) fn screener(&self) -> Option<&Arc<Screener>> {
        let screener = self.parts.screener.as_ref()?;
        self.is_screened_by(screener).then_some(screener)
    }

    fn is_screened_by(&self, screener: &Screener) -> bool {
        self.login().is_none() && !screener.trusts(self.state.peer.ip())
    }

    /// Refuses an untrusted client that uses one of our domains in MAIL, if `inbound.refuse_local_senders` is set.
    pub(super) fn screen_sender(&self, sender: &ReversePath) -> Result<(), SmtpReply> {
        self.screen_sender_with(self.parts.screener.as_deref(), sender)
    }

    /// Like [`Self::screen_sender`], but with the sender checks (`screener`) as a parameter, because a session without a
    /// connection, as in a dry run, has none of its own.
    pub(super) fn screen_sender_with(
        &self,
        screener: Option<&Screener>,
        sender: &ReversePath,
    ) -> Result<(), SmtpReply> {
        let (Some(screener), ReversePath::Address(sender)) = (screener, sender) else {
            return Ok(());
        };
        if !screener.refuses_local_senders() || !self.is_screened_by(screener) {
            return Ok(());
        }

        let domain = sender.domain().name();
        let is_ours = domain.is_some_and(|domain| {
            *domain == self.parts.home || self.directory().tenant_of_domain(domain).is_some()
        });
        if is_ours {
            return Err(SmtpReply::new(
                "550 5.7.1",
                "Log in to send from an address of this server",
            ));
        }
        Ok(())
    }

    /// Checks an untrusted client for this recipient. The client's reputation and SPF are looked up at the first recipient that
    /// exists, because only then is the tenant known, and so that guessed addresses cause no DNS lookups.
    pub(super) async fn screen_recipient(
        &mut self,
        tenant: TenantId,
        recipient: &EmailAddress,
    ) -> Result<(), SmtpReply> {
        let Some(screener) = self.screener().cloned() else {
            return Ok(());
        };

        let server = &self.state.server;
        let peer = self.state.peer;
        let sender = &server.transaction().ok_or(table::MAIL_FIRST)?.mail.reverse_path;
        let checks = match &mut self.state.checks {
            Some(checks) => checks,
            none => {
                let helo = server.hello().map_or("", |hello| &hello.name);
                none.insert(Arc::new(
                    Box::pin(screener.check_client(peer.ip(), helo, sender)).await,
                ))
            }
        };
        Box::pin(screener.check_recipient(checks, tenant, recipient)).await
    }

    pub(super) async fn screen_message(
        &self,
        message: Option<Box<MessageVerifier>>,
        examiner: Option<Box<Examiner>>,
    ) -> Result<Findings, SmtpReply> {
        let Some(screener) = self.screener() else {
            return Ok(Findings::default());
        };
        let checks = self.state.checks.as_ref().ok_or(table::LOCAL_ERROR)?;
        let mut findings =
            Box::pin(screener.check_message(checks, self.tenant(), message.map(|boxed| *boxed))).await?;

        if let Some((examiner, transaction)) = examiner.zip(self.state.server.transaction()) {
            let recipients = transaction.recipients.iter();
            let directory = self.directory();
            let mail = ExaminedMail {
                examiner: *examiner,
                helo: self.helo(),
                recipients: recipients
                    .filter_map(|recipient| self.effective_recipient_address(&recipient.named))
                    .collect(),
                tenant: self.tenant(),
                directory: &directory,
            };
            if !Box::pin(screener.add_known_signals(checks, mail, &mut findings)).await {
                return Err(directory_loading_reply());
            }
        }
        Ok(findings)
    }
}
