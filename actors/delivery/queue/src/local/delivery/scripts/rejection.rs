//! Sends only one Sieve rejection for all members of an alias, so that the sender cannot count the members.

use message::Timestamp;
use operation_schema::Problem;
use sieve::Plan;
use store::{
    command::TrackedName,
    key::trail::TRACKED,
    read::{outbound::saved, spool::SpoolView},
    view::View,
};

use super::ScriptJob;

impl ScriptJob {
    /// Drops the mail of a Sieve `reject` action if another member of the alias has already rejected the message. Otherwise returns
    /// the record to save, which keeps the other members from sending a second rejection.
    pub(super) fn drop_duplicate_rejection(
        &self,
        view: &View,
        spooled: &SpoolView,
        plan: &mut Plan,
        now: Timestamp,
    ) -> Result<Option<TrackedName>, Problem> {
        if !plan.is_rejected || spooled.message.recipients == 1 {
            return Ok(None);
        }

        let alias = crc32fast::hash(spooled.recipient.original.as_bytes());
        let name = format!("rejection/{}/{alias:08x}", self.recipient.message);
        if saved(view, &TRACKED, self.args.tenant, &name)?.is_none() {
            return Ok(Some(TrackedName {
                name,
                expires: now + self.config.outbound.expire,
                is_new: true,
            }));
        }

        let rejection = plan
            .sent
            .iter()
            .position(|mail| matches!(mail.content, sieve::OutgoingContent::Composed { .. }));
        if let Some(place) = rejection {
            plan.sent.remove(place);
            plan.notes
                .push("the sender gets one rejection for all members of the alias".to_owned());
        }
        Ok(None)
    }
}
