//! Proposals of another time in requests and answers.

use calendar::{
    Component, Property,
    itip::{Proposal, ProposedTime},
};
use operation_schema::Problem;
use runtime::admin::Arg;
use schemars::JsonSchema;
use serde::Serialize;

use crate::times::{Moment, NamedZone};

/// Another time that an attendee has proposed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ProposalRow {
    /// A time with its offset, or the first day.
    start: String,
    /// Of whole days, the day after the last.
    end: String,
    /// Whether the organizer has declined the proposal.
    declined: bool,
}

impl ProposalRow {
    pub(crate) fn of(attendee: &Property, zone: &NamedZone) -> Option<Self> {
        let proposal = Proposal::of(attendee)?;
        let zones = zone.zones(&Component::calendar());
        let [start, end] = proposal.time.whens().map(|when| zone.show(&zones, &when));
        Some(Self {
            start,
            end,
            declined: proposal.is_declined,
        })
    }
}

/// Parses the start and end of a proposal. A time without an offset is refused, because an answer names no time zone.
pub(crate) fn proposed_time(
    start: Option<Arg<Moment>>,
    end: Option<Arg<Moment>>,
) -> Result<Option<ProposedTime>, Problem> {
    match (start.map(|start| start.0), end.map(|end| end.0)) {
        (None, None) => Ok(None),
        (Some(Moment::Instant(start)), Some(Moment::Instant(end))) => Ok(Some(ProposedTime::new(start, end))),
        (Some(start @ Moment::Day(_)), Some(end @ Moment::Day(_))) => {
            let [start, end] = [start, end].map(|day| day.instant(&NamedZone::UTC));
            Ok(Some(ProposedTime::days(start, end)))
        }
        _ => Err(Problem::usage(
            "a proposal needs a start and an end: two times with an offset, or two days",
        )
        .in_field("proposed_start")),
    }
}
