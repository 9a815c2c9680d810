//! SORT. RFC 5256 §3

use super::search;
use crate::{
    context::{CommandContext, Completion},
    failure::bad,
    parser::Parser,
    query::{Results, order::SortKey},
};

pub(super) fn sort(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.selected()?;
    let mut keys = Vec::new();
    args.require(" (")?.separated(" ", |args| {
        let is_reversed = args.accept("REVERSE ");
        let key = match args.word()?.as_str() {
            "ARRIVAL" => SortKey::Arrival,
            "CC" => SortKey::Cc,
            "DATE" => SortKey::Date,
            "FROM" => SortKey::From,
            "SIZE" => SortKey::Size,
            "SUBJECT" => SortKey::Subject,
            "TO" => SortKey::To,
            _ => return Err(bad("unknown sort key")),
        };
        // A repeated key decides nothing.
        if keys.iter().all(|(earlier, _)| *earlier != key) {
            keys.push((key, is_reversed));
        }
        Ok(())
    })?;
    let charset = args.require(") ")?.astring()?;
    search::begin(cx, args, &charset, Results::Sorted(keys, Vec::new()))
}
