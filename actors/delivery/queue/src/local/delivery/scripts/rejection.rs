//! The members of an alias send one rejection between them, so that the sender cannot count them.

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
    /// Removes the rejection from a plan if another member has sent one. Otherwise returns the record that says that this one has.
    pub(super) fn reject_once(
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
