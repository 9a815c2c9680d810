//! Limits the spam from a stolen account: above `limits.new_recipients_per_account`, mail to addresses that the account has never
//! written to is accepted but held in the queue. A refusal would tell the thief to retry later, and would lose the mail of a
//! legitimate program that does not retry.

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use smtp::{SmtpReply, reply::table};
use spam::Standing;
use store::{
    command::{Command, MAX_BATCH, Settle, Spooled, correspondents::has_written_to},
    key::filter::ModelKey,
    record::{
        marks::Mark,
        reason::{Reason, ReasonKind},
        spool::RecipientNumber,
        trail::Settlement,
    },
    store::Store,
};
use telemetry::LIMITS_HELD_RECIPIENTS;

use super::SmtpSession;

/// The most recipients of one message that can be held. Each needs a command in the batch, which must also have room for the
/// message itself and for the caller's extra commands.
pub(super) const MAX_HELD_RECIPIENTS: usize = MAX_BATCH - 16;

impl SmtpSession {
    /// Counts the recipients that the account has never written to. Returns the commands that hold the recipients above the daily
    /// limit.
    pub(super) async fn hold_new_recipients(
        &self,
        spooled: &mut Spooled,
        actor: &str,
    ) -> Result<Vec<Command>, SmtpReply> {
        let limits = &self.parts.logins.limits;
        let Some(login) = self.login().filter(|_| spooled.screening.quarantine.is_none()) else {
            return Ok(Vec::new());
        };
        let address = self.directory().address(login.account).cloned();
        let Some(most) = limits.most_new_recipients(address.as_ref()) else {
            return Ok(Vec::new());
        };

        let mut held = self.find_new_recipients(spooled, login.account).await?;
        held.retain(|_| !limits.admits_new_recipient(login.account));
        if held.is_empty() {
            return Ok(Vec::new());
        }
        if held.len() > MAX_HELD_RECIPIENTS {
            return Err(SmtpReply::new(
                "452 4.5.3",
                "Too many new recipients in one message",
            ));
        }

        let name = address.map_or_else(|| login.name.to_string(), |address| address.to_string());
        tracing::warn!(
            target: "angarium::security",
            peer = %self.state.peer, account = name, message = %spooled.message,
            "the account has written to too many new recipients today; their mail is held"
        );
        LIMITS_HELD_RECIPIENTS.count(held.len() as u64);
        spooled.arrival.add_mark(Mark::TooManyNewRecipients);

        let reason = Reason::new(
            ReasonKind::RateLimit,
            format!("{name} has written to more than {most} new recipients in a day"),
        );
        let mut commands = build_hold_commands(spooled, held, &reason, actor);
        let mark = directory::suspects::mark(spooled.tenant, login.account, spooled.arrival.at);
        commands.push(mark.or(Err(table::LOCAL_ERROR))?);
        Ok(commands)
    }

    /// The recipients on other servers that are new to the account.
    async fn find_new_recipients(
        &self,
        spooled: &Spooled,
        account: AccountId,
    ) -> Result<Vec<RecipientNumber>, SmtpReply> {
        let numbered = (0..).map(RecipientNumber::new).zip(&spooled.recipients);
        let remote = numbered.filter(|(_, to)| to.route.remote_domain().is_some());
        let remote = Vec::from_iter(remote.map(|(number, to)| (number, to.address.clone())));
        if remote.is_empty() {
            return Ok(Vec::new());
        }

        let tenant = spooled.tenant;
        let read = self
            .parts
            .node
            .try_read(move |store| filter_unknown_recipients(store, tenant, account, remote));
        read.await.map_err(|error| {
            tracing::error!(target: "angarium::smtp", why = %error, "cannot read whom an account has written to");
            table::LOCAL_ERROR
        })
    }
}

/// Builds the commands that put recipients on hold in the same batch that accepts their message.
pub(super) fn build_hold_commands(
    spooled: &Spooled,
    recipients: Vec<RecipientNumber>,
    reason: &Reason,
    actor: &str,
) -> Vec<Command> {
    let held = recipients.into_iter().map(|recipient| Settle {
        tenant: spooled.tenant,
        message: spooled.message,
        recipient,
        attempt: 1,
        settlement: Settlement::Held { why: reason.clone() },
        route: None,
        actor: actor.to_owned(),
        accept: None,
    });
    held.map(Command::Settle).collect()
}

/// Keeps the recipients that the account has never written to, and whose mail it has never moved out of Junk. Blocks on store reads.
fn filter_unknown_recipients(
    store: &Store,
    tenant: TenantId,
    account: AccountId,
    recipients: Vec<(RecipientNumber, EmailAddress)>,
) -> Result<Vec<RecipientNumber>, Problem> {
    let view = store.snapshot();
    let mut unknown = Vec::new();
    for (number, address) in recipients {
        let is_known = has_written_to(&view, tenant, account, &address)?
            || Standing::read(&view, ModelKey { tenant, account }, &address, true)? == Standing::Welcome;
        if !is_known {
            unknown.push(number);
        }
    }
    Ok(unknown)
}
