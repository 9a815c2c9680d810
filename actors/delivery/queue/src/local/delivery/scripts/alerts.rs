//! Makes sure that an account keeps a copy of an alert, whatever its scripts or forwarding rules do: an alert counts as sent once
//! it is queued for the account. The account also keeps a message that returns to it because it could not be forwarded.

use message::mailbox::MailboxName;
use operation_schema::Problem;
use sieve::{Plan, StoredCopy};
use store::{
    read::trail,
    record::{mailbox::Flags, marks::Mark},
    view::View,
};

use super::ScriptJob;
use crate::{local::ALERT_SENDER, provenance::read_arrival};

impl ScriptJob {
    /// Whether the message is a copy that returns to the account after the account's redirect has failed.
    pub(super) fn is_returned_redirect(&self, view: &View) -> Result<bool, Problem> {
        let arrival = read_arrival(view, self.args.tenant, self.recipient.message)?;
        Ok(arrival.is_some_and(|arrival| arrival.has_mark(Mark::NotForwarded)))
    }

    /// Adds a copy in the INBOX if the message must not be lost and the Sieve scripts would store it nowhere. That applies to an
    /// alert of this server, and to a message that returns after its redirect has failed. The scripts' redirects are still carried
    /// out.
    pub(super) fn ensure_inbox_copy(&self, view: &View, plan: &mut Plan) -> Result<(), Problem> {
        if !plan.stored.is_empty() {
            return Ok(());
        }
        let accepted = trail::accepted(view, self.args.tenant, self.recipient.message)?;
        let reason = if accepted.is_some_and(|step| step.actor == ALERT_SENDER) {
            "it is an alert"
        } else if self.is_returned_redirect(view)? {
            "it could not be forwarded"
        } else {
            return Ok(());
        };

        plan.stored.push(StoredCopy {
            mailbox: MailboxName::inbox(),
            special_use: None,
            flags: Flags::default(),
            header: None,
        });
        plan.is_rejected = false;
        plan.notes
            .push(format!("kept in the INBOX all the same, because {reason}"));
        Ok(())
    }
}
