//! The command THREAD, which groups the results of a search into conversations. RFC 5256 §3

use super::search;
use crate::{
    context::{CommandContext, Completion},
    failure::bad,
    parser::Parser,
    query::{Results, ThreadAlgorithm},
};

pub(super) fn thread(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;
    let algorithm = match args.space()?.word()?.as_str() {
        "ORDEREDSUBJECT" => ThreadAlgorithm::OrderedSubject,
        "REFERENCES" => ThreadAlgorithm::References,
        _ => return Err(bad("unknown algorithm")),
    };
    let charset = args.space()?.astring()?;
    search::queue_search(cx, args, &charset, Results::Threads(algorithm, Vec::new()), None)
}
