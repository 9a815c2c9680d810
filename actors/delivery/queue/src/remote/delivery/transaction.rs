//! Sends a message by SMTP or LMTP: gets a connection, adapts the message to the server's extensions, and acts on the replies.

use message::BodyKind;
use runtime::node::SendPermit;
use smtp::{
    Mail,
    client::{DeliveryFailure, RecipientResult},
};
use store::record::reason::{Reason, ReasonKind};

use super::{
    AttemptEnd, Delivery, DeliveryProgress, DueMail, Outcome,
    detours::{find_block_reply, needs_new_connection, needs_other_server},
    outcomes::outcomes_from_replies,
    pause::origin_of_mail,
};
use crate::{
    remote::{
        connection::{Connection, Envelope},
        message_text::MessageText,
        pool::Lease,
        target::{NextHop, Target, Unreachable},
    },
    replies::Scope,
};

impl Delivery {
    /// Sends the message over the delivery's current connection if that is suitable. Otherwise gets a new connection, and returns
    /// [`AttemptEnd::Connected`] without sending.
    pub(super) async fn send_or_connect(
        &self,
        mail: &DueMail,
        next: Option<&DueMail>,
        target: &Target,
        progress: &mut DeliveryProgress,
    ) -> Result<Vec<Outcome>, AttemptEnd> {
        let mail_origin = origin_of_mail(mail, progress);
        let is_suitable = |lease: &mut Lease| {
            // If MAIL and RCPT of this message were already pipelined, its transaction must be completed, even if sending to the
            // provider has been paused since.
            let may_send = lease.connection.has_begun || !self.pool.is_paused(lease, mail_origin);
            may_send && lease.is_usable() && lease.target == *target
        };
        if let Some(lease) = progress.lease.take_if(is_suitable) {
            // The next message's envelope can be pipelined on this connection only if that message has the same target.
            let has_same_target = |next: &&DueMail| match self.next_hop(next, progress) {
                Ok(NextHop::Server(other)) => *other == *target,
                _ => false,
            };
            let next = next
                .filter(has_same_target)
                .filter(|next| !self.pool.is_paused(&lease, origin_of_mail(next, progress)));
            return self.send_and_handle_replies(mail, next, lease, progress).await;
        }

        let connected = tokio::select! {
            connected = self.connect(mail, target, progress) => connected,
            // Stop connecting when the routes are reconfigured. Behind a blocked port, the old route would hold up the domain for
            // minutes.
            () = self.wait_for_route_change() => return Err(AttemptEnd::Stopped),
        };
        match connected {
            Ok(true) => Err(AttemptEnd::Connected),
            Ok(false) => {
                progress.summary.is_crowded = true;
                Err(AttemptEnd::Stopped)
            }
            Err(error) => {
                Box::pin(self.record_refused_session(target, &error)).await;
                if let Some((host, reply)) = &error.block
                    && Box::pin(self.record_ip_block(mail, target, host, reply, progress)).await
                {
                    return Err(AttemptEnd::Diverted);
                }
                Ok(Box::pin(self.handle_unreachable(mail, error, progress)).await)
            }
        }
    }

    /// Completes when a reload of the configuration brings routes that differ from those of this delivery.
    async fn wait_for_route_change(&self) {
        let mut newest = self.newest_config.clone();
        while newest.changed().await.is_ok() {
            if newest.borrow().routes != self.config.routes {
                return;
            }
        }
    }

    /// Takes a connection for a message from the pool, and stores it in `progress`. Returns `false` if too many queues wait for the
    /// receiving site, or the queue is shutting down.
    async fn connect(
        &self,
        mail: &DueMail,
        target: &Target,
        progress: &mut DeliveryProgress,
    ) -> Result<bool, Unreachable> {
        // Return the old connection first, so that it does not count against the receiving site's limit while this delivery waits.
        if let Some(lease) = progress.lease.take() {
            lease.end().await;
        }

        let is_last = self.has_expired(mail);
        let origin = origin_of_mail(mail, progress);
        let mut is_draining = self.is_draining.clone();
        progress.lease = tokio::select! {
            lease = self.pool.connect(target, &self.config, origin, is_last, None) => lease?,
            // Give up at shutdown. Nothing has been sent yet, and a server that does not answer would delay each restart by the
            // whole shutdown deadline.
            _ = is_draining.wait_for(|is_draining| *is_draining) => None,
        };
        Ok(progress.lease.is_some())
    }

    /// Sends the message and acts on the replies: adjusts the receiving site's limits, records blocks, tries a second server, and
    /// pauses or resumes the domain.
    ///
    /// The attempt does not count if a reused connection was to blame for the failure, or if this node is no longer the leader.
    async fn send_and_handle_replies(
        &self,
        mail: &DueMail,
        next: Option<&DueMail>,
        mut lease: Lease,
        progress: &mut DeliveryProgress,
    ) -> Result<Vec<Outcome>, AttemptEnd> {
        let is_reused = lease.connection.messages > 0;
        let results = self
            .run_smtp_transaction(mail, next, &mut lease, &mut progress.permit)
            .await;
        if progress.permit.has_expired() || (is_reused && needs_new_connection(&results)) {
            return Err(AttemptEnd::Stopped);
        }

        let lowered_limit = self
            .pool
            .learn_from_replies(
                &lease,
                &results,
                origin_of_mail(mail, progress),
                self.config.outbound.warm_up,
            )
            .await;
        if self
            .update_authentication_refusals(mail, &mut lease, &results)
            .await
        {
            Box::pin(lease.end()).await;
            return Err(AttemptEnd::Diverted);
        }

        let connection = &lease.connection;
        if let Some(reply) = find_block_reply(mail, connection, &results)
            && Box::pin(self.record_ip_block(mail, &lease.target, &connection.host, &reply, progress)).await
        {
            Box::pin(lease.end()).await;
            return Err(AttemptEnd::Diverted);
        }

        let mut lost = session_loss_reason(connection, &results);
        let mut outcomes = outcomes_from_replies(mail, connection, &results);
        if lease.has_other_servers && !progress.has_other_server_failed && needs_other_server(&results) {
            Box::pin(self.try_other_server(mail, lease, &results, &mut outcomes, progress)).await;
            // Do not pause the domain while a second server answers, even if the second server has refused this message.
            if !progress.has_other_server_failed {
                lost = None;
            }
        } else {
            progress.lease = Some(lease);
        }

        if let Some(reason) = lost {
            // Pause the domain, and defer this message's recipients as well: if this message causes the failure, other messages
            // must be tried first after the pause.
            if self.may_pause_domain(mail, progress) {
                self.pause_domain(&reason, None, progress).await;
                if let Some(limit) = lowered_limit {
                    progress.note_awaited_pause(limit);
                }
            }
        } else if progress.pause.take().is_some() {
            // The server can be reached again, so delete the domain's pause record.
            self.save_domain_pause(None).await;
        }
        Ok(outcomes)
    }

    /// Runs the SMTP transaction for `mail`, and pipelines the envelope of `next` behind it.
    pub(super) async fn run_smtp_transaction(
        &self,
        mail: &DueMail,
        next: Option<&DueMail>,
        lease: &mut Lease,
        permit: &mut SendPermit,
    ) -> Vec<RecipientResult> {
        let count = mail.recipients.len();
        let has_room = lease.may_carry_next_message();

        // The envelope may have been sent already, pipelined behind the previous message.
        if !lease.connection.has_begun {
            match self.prepare_envelope(mail, &lease.connection).await {
                Ok(envelope) => lease.connection.begin_transaction(&envelope),
                Err(error) => return vec![Err(error); count],
            }
        }

        let next = match next {
            Some(next) if has_room => self.prepare_envelope(next, &lease.connection).await.ok(),
            _ => None,
        };
        lease
            .connection
            .complete_transaction(count, &self.message_text(mail), next.as_ref(), permit)
            .await
    }

    /// Builds the arguments of MAIL and RCPT. Also prepares a conversion if the server cannot take the message as it is, and signs
    /// the message.
    pub(super) async fn prepare_envelope(
        &self,
        mail: &DueMail,
        connection: &Connection,
    ) -> Result<Envelope, DeliveryFailure> {
        let message = &mail.message;
        if message.options.require_tls && !connection.security.is_proven {
            return Err(DeliveryFailure::RequireTlsNotOffered);
        }

        let mut parameters = Mail {
            reverse_path: mail.return_path.clone(),
            declared_size: None,
            body: message.body,
            options: message.options.clone(),
            verp: None,
        };

        let offered = connection.extensions();
        let is_refused = (message.body != BodyKind::SevenBit && !offered.eight_bit_mime)
            || (message.options.utf8 && !offered.utf8);
        // Many clients declare 8BITMIME or SMTPUTF8 for mail that is plain ASCII. Such mail needs no conversion.
        if is_refused
            && (self.message_text(mail).is_ascii().await || Box::pin(self.convert_to_seven_bit(mail)).await?)
        {
            parameters.body = BodyKind::SevenBit;
            parameters.options.utf8 = false;
        }

        if mail.signed_conversion().is_none() && self.message_text(mail).has_long_lines().await? {
            Box::pin(self.shorten_lines(mail)).await?;
        }

        let fields = self
            .build_prepended_header_fields(mail, connection.target())
            .await?;
        // Declare SIZE only for an unchanged message, because the size after a conversion is not known.
        if mail.signed_conversion().is_none() && mail.beginning.lock().is_none() {
            parameters.declared_size = Some(mail.blob.octets + fields.len() as u64);
        }
        *mail.fields.lock() = fields;

        let recipients = mail.recipients.iter();
        let recipients = recipients.map(|(_, to)| (to.address.clone(), to.options.clone()));
        Ok((parameters, recipients.collect()))
    }

    pub(super) fn message_text<'m>(&'m self, mail: &'m DueMail) -> MessageText<'m> {
        MessageText {
            conversion: mail.conversion(),
            beginning: mail.beginning.lock().clone(),
            node: &self.node,
            tenant: self.tenant,
            blob: &mail.blob,
            fields: mail.fields.lock().clone(),
            first: &mail.text,
            has_secret_link: mail.has_secret_link,
        }
    }
}

/// Returns why the session has ended, if it ended so early that other messages would fail in the same way.
fn session_loss_reason(connection: &Connection, results: &[RecipientResult]) -> Option<Reason> {
    let refusal = connection.last_refusal;
    if connection.has_failed_after_mail
        || refusal.is_some_and(|refusal| refusal.scope != Scope::ServerAddress)
        || !results
            .iter()
            .all(|result| matches!(result, Err(DeliveryFailure::Unsent)))
    {
        return None;
    }

    let kind = if refusal.is_some_and(|refusal| refusal.is_throttled) {
        ReasonKind::Throttled
    } else {
        ReasonKind::ConnectionLost
    };
    Some(Reason::new(
        kind,
        format!("{}: {}", connection.server, connection.failure()),
    ))
}
