//! Chooses the colour of a new calendar, so that calendars can be told apart without a choice by the user.

use groupware::{COLOR, Collection, CollectionKind, GroupwareError};
use operation_schema::Problem;

use crate::{account::OpenAccount, collections::colour_in};

/// The colours in the order in which they are given. `ui/calendar/colours.ts` has the same list, with names.
const PALETTE: [&str; 10] = [
    TEAL, "#d9822b", "#8e5bd0", "#3b78d8", "#5a9e3a", "#d64541", "#c9a400", "#96643c", "#d0508f", "#7c8b88",
];

/// The app shows the account's first calendar, which has no stored colour, in teal.
const TEAL: &str = "#2f8f83";

/// The colour that the user has asked for, or else the first of the palette's colours that the account's calendars use least.
pub(crate) async fn colour_of_new_calendar(
    account: &OpenAccount,
    wanted: Option<String>,
) -> Result<String, Problem> {
    if let Some(colour) = wanted.filter(|colour| !colour.is_empty()) {
        return Ok(colour);
    }

    // An import adds several calendars, so the list in `account` may be out of date.
    let mut calendars = account
        .user
        .collections()
        .await
        .map_err(GroupwareError::problem)?;
    calendars.retain(|collection| collection.kind == CollectionKind::Calendar);

    let least_used = PALETTE.into_iter().min_by_key(|colour| {
        calendars
            .iter()
            .filter(|calendar| has_colour(calendar, colour))
            .count()
    });
    Ok(least_used.unwrap_or(TEAL).to_owned())
}

fn has_colour(calendar: &Collection, colour: &str) -> bool {
    let stored = calendar.property(COLOR).and_then(colour_in);
    stored.unwrap_or(TEAL).eq_ignore_ascii_case(colour)
}
