//! When attendees are busy.

use groupware::GroupwareError;
use message::EmailAddress;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{OpenAccount, reading},
    times::ListedPeriod,
};

/// The most people whose calendars one free-busy request reads.
const MAX_FREE_BUSY: usize = 50;

/// When somebody is busy.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct AttendeeTimes {
    attendee: String,
    /// False for somebody outside of the tenant.
    known: bool,
    busy: Vec<BusyTime>,
}

#[derive(Serialize, JsonSchema)]
struct BusyTime {
    start: String,
    end: String,
    /// busy, busy-tentative or busy-unavailable.
    kind: String,
}

/// Show when people and rooms of the same tenant are busy
#[derive(Deserialize, JsonSchema)]
pub struct EventBusy {
    /// Address of the account that asks
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Their addresses
    attendees: Vec<Arg<EmailAddress>>,
    #[serde(flatten)]
    period: ListedPeriod,
}

impl Operation for EventBusy {
    const SPEC: Spec = reading("event busy");
    type Answer = Vec<AttendeeTimes>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let (range, zone) = self.period.resolve(account.now())?;
        if self.attendees.len() > MAX_FREE_BUSY {
            return Err(Problem::usage(format!(
                "free and busy times are shown for at most {MAX_FREE_BUSY} attendees"
            ))
            .in_field("attendees"));
        }
        let mut rows = Vec::new();
        for Arg(attendee) in self.attendees {
            let periods = account
                .user
                .free_busy(&attendee, range)
                .await
                .map_err(GroupwareError::problem)?;
            let busy = periods.iter().flatten().map(|period| BusyTime {
                start: zone.show_instant(period.start),
                end: zone.show_instant(period.end),
                kind: period.kind.name().to_lowercase(),
            });
            rows.push(AttendeeTimes {
                attendee: attendee.to_string(),
                known: periods.is_some(),
                busy: busy.collect(),
            });
        }
        Ok(rows)
    }
}
