//! Reports that the system's clock has jumped, for as long as the server does not believe the new time.

use std::time::Duration;

use operation_schema::text::duration;
use runtime::clock::Clock;

use crate::{AttentionKind, DailyReport};

/// A jump of the clock of this size is an error: if it is believed, mail is returned and deleted days too early.
const LARGE_JUMP: Duration = Duration::from_hours(24);

pub(crate) fn add_to(report: &mut DailyReport, clock: Clock) {
    let Some(doubt) = clock.doubt() else {
        return;
    };

    // An alert has room for 240 bytes of this text.
    let mut why =
        "Scheduled mail, bounces and deletions wait until due by the old and the new time.".to_owned();
    if doubt.lacks_downtime && doubt.is_ahead() {
        why.push_str(" The machine may have been off for that long.");
    }
    why.push_str(" Correct the clock, or run `clock accept` if it is right.");
    if let Some(rest) = doubt.believed_in() {
        why.push_str(&format!(" Otherwise it is accepted in {}.", duration(rest)));
    }

    let what = format!("The system's clock is {}", doubt.describe_difference());
    let problem = AttentionKind::Clock.problem(what, &why, "clock status");
    report
        .found
        .add(problem.error_if(doubt.difference() >= LARGE_JUMP));
}
