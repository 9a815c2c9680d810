//! SEARCH, with the results of ESEARCH, SEARCHRES and PARTIAL. RFC 9051 §6.4.4, RFC 9394

use std::sync::Arc;

use parking_lot::Mutex;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::ImapError,
    parser::Parser,
    query::{Query, Results, criteria::Criteria, matcher::Matcher, returned::ReturnOptions},
    session::QueuedReply,
};

pub(super) fn search(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;

    // IMAP4rev2 always answers with ESEARCH, even without RETURN.
    let mut options = ReturnOptions::parse(args)?;
    if options.is_none() && cx.session.enabled.rev2 {
        options = Some(ReturnOptions::all());
    }

    let charset = if args.accept(" CHARSET ") {
        Some(args.astring()?)
    } else {
        None
    };
    let charset = charset.as_deref().unwrap_or(b"UTF-8");
    begin_search_with_return_options(cx, args, charset, Results::Numbers, options)
}

/// Like [`queue_search`], for a command that may save its result as `$` with `RETURN (SAVE)`.
pub(super) fn begin_search_with_return_options(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    charset: &[u8],
    results: Results,
    options: Option<ReturnOptions>,
) -> Completion {
    let completion = if cx.session.has_crashed {
        Err(ImapError::Crashed)
    } else {
        queue_search(cx, args, charset, results, options)
    };

    // Clear the saved search result (`$`) now, so that it is empty if the search fails with NO, at once or later. RFC 5182 §2.1
    if options.is_some_and(|options| options.save) && !matches!(completion, Err(ImapError::Bad(_))) {
        cx.session.require_selected()?.saved = Arc::default();
    }
    completion
}

/// Parses the search keys at the end of SEARCH, SORT or THREAD, and queues the search.
pub(super) fn queue_search(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    charset: &[u8],
    results: Results,
    options: Option<ReturnOptions>,
) -> Completion {
    let view = cx.selected_view()?;
    cx.report_new_messages(&view)?;
    let criteria = Criteria::parse(
        args.space()?,
        charset,
        cx.session.require_selected()?,
        &view,
        cx.backend.now(),
    )?;

    // Expunges must not be reported during a search whose keys use sequence numbers. RFC 7162 §3.2.10.2
    cx.may_expunge &= !criteria.has_sequence_numbers;
    if criteria.has_modseq {
        cx.enable_condstore();
    }

    let matcher = Matcher::new(cx.session.require_selected()?.mailbox, criteria);
    let query = Query::new(view, matcher, cx.by_uid, results, options);
    cx.session
        .replies
        .push_back(QueuedReply::Query(Arc::new(Mutex::new(query))));
    COMPLETED
}
