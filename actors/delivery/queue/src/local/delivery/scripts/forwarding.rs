//! Avoids a duplicate when an account forwards to a colleague who gets the same message anyway, for example through an alias for
//! all staff.

use message::{AccountId, EmailAddress};
use operation_schema::Problem;
use sieve::{OutgoingContent, Plan};
use store::{
    read::{script::mail_rules, spool, trail},
    record::{script::RuleAction, spool::Route, trail::TrailEvent},
    view::View,
};

use super::ScriptJob;

impl ScriptJob {
    /// Skips the account's forwarding rule for this delivery if the forwarding target is itself a recipient of the message.
    /// Redirects of Sieve scripts stay.
    pub(super) fn drop_duplicate_forwarding(&self, view: &View, plan: &mut Plan) -> Result<(), Problem> {
        if plan.sent.is_empty() {
            return Ok(());
        }
        let Some(to) = self.read_forwarding_target(view, self.account)? else {
            return Ok(());
        };
        let Some(target) = self.args.directory.snapshot().account(&to.lookup_key()) else {
            return Ok(());
        };
        // Keep the forwarding if this account stores no copy and the target forwards too. Two accounts that forward to each other
        // must not both rely on the other's copy.
        if plan.stored.is_empty() && self.read_forwarding_target(view, target)?.is_some() {
            return Ok(());
        }

        let is_forwarding = |mail: &sieve::Outgoing| {
            mail.to == to && matches!(mail.content, OutgoingContent::Redirect { is_edited: false, .. })
        };
        if plan.sent.iter().any(is_forwarding) && self.is_recipient(view, target)? {
            plan.sent.retain(|mail| !is_forwarding(mail));
            plan.remove_redirect_note(&to);
            plan.notes
                .push(format!("not forwarded to <{to}>, who is a recipient"));
        }
        Ok(())
    }

    fn read_forwarding_target(
        &self,
        view: &View,
        account: AccountId,
    ) -> Result<Option<EmailAddress>, Problem> {
        let rules = mail_rules(view, self.args.tenant, account)?.rules;
        Ok(rules.iter().find_map(|rule| match &rule.action {
            RuleAction::Forward { to, .. } => EmailAddress::parse_utf8(to).ok(),
            _ => None,
        }))
    }

    /// Whether the message is still queued for an account, or was already delivered to that account.
    fn is_recipient(&self, view: &View, account: AccountId) -> Result<bool, Problem> {
        let waiting = spool::recipients(view, self.args.tenant, self.recipient.message)?;
        if waiting
            .iter()
            .any(|(_, recipient)| recipient.route == Route::Local(account))
        {
            return Ok(true);
        }

        let steps = trail::of_message(view, self.args.tenant, self.recipient.message)?;
        Ok(steps.iter().any(
            |(_, step)| matches!(step.event, TrailEvent::Appended { account: other, .. } if other == account),
        ))
    }
}
