//! The calendar in which an AI assistant adds an event.

use groupware::{Collection, CollectionKind};
use operation_schema::Problem;

use crate::account::OpenAccount;

impl OpenAccount {
    /// Whether the caller has a token for MCP.
    pub(crate) fn is_used_by_assistant(&self) -> bool {
        !self.user.access().mcp_scopes().is_empty()
    }

    /// A calendar that only its owner can see: preferably the default calendar. In any other calendar, an assistant could pass on what
    /// it has read.
    pub(crate) async fn private_calendar(&self) -> Result<Collection, Problem> {
        let mut calendars = self.collections.clone();
        calendars.retain(|it| it.kind == CollectionKind::Calendar && it.is_writable());
        calendars.sort_by_key(|it| !it.is_default());

        let read = self.read(move |reader| {
            for calendar in calendars {
                if !reader.is_shared_or_published(&calendar)? {
                    return Ok(Some(calendar));
                }
            }
            Ok(None)
        });
        read.await?.ok_or_else(|| {
            Problem::not_allowed(
                "every calendar of the account is shared or published, and an assistant adds events only to a private one",
            )
        })
    }
}
