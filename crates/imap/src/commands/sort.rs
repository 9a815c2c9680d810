//! The command SORT, including sorting by display name and the result options of ESORT. RFC 5256 §3, RFC 5957, RFC 5267 §3

use super::search;
use crate::{
    context::{CommandContext, Completion},
    failure::bad,
    parser::Parser,
    query::{Results, order::SortKey, returned::ReturnOptions},
};

pub(super) fn sort(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;
    let options = ReturnOptions::parse(args)?;

    let mut keys = Vec::new();
    args.require(" (")?.separated(" ", |args| {
        let is_reversed = args.accept("REVERSE ");
        let key = match args.word()?.as_str() {
            "ARRIVAL" => SortKey::Arrival,
            "CC" => SortKey::Cc,
            "DATE" => SortKey::Date,
            "DISPLAYFROM" => SortKey::DisplayFrom,
            "DISPLAYTO" => SortKey::DisplayTo,
            "FROM" => SortKey::From,
            "SIZE" => SortKey::Size,
            "SUBJECT" => SortKey::Subject,
            "TO" => SortKey::To,
            _ => return Err(bad("unknown sort key")),
        };

        // Skip a repeated sort key, because it cannot change the order.
        if keys.iter().all(|(earlier, _)| *earlier != key) {
            keys.push((key, is_reversed));
        }
        Ok(())
    })?;
    let charset = args.require(") ")?.astring()?;
    search::begin_search_with_return_options(cx, args, &charset, Results::Sorted(keys, Vec::new()), options)
}
