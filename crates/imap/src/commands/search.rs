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
    cx.session.selected()?;
    let options = ReturnOptions::parse(args)?.or(cx.session.enabled.rev2.then(ReturnOptions::all));
    let charset = args.accept(" CHARSET ").then(|| args.astring()).transpose()?;
    let charset = charset.as_deref().unwrap_or(b"UTF-8");
    begin_returning(cx, args, charset, Results::Numbers, options)
}

/// [Begins](begin) a command that may save its result.
pub(super) fn begin_returning(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    charset: &[u8],
    results: Results,
    options: Option<ReturnOptions>,
) -> Completion {
    let completion = if cx.session.has_crashed {
        Err(ImapError::Crashed)
    } else {
        begin(cx, args, charset, results, options)
    };

    // A search that ends with NO, now or in a later turn, saves nothing. RFC 5182 §2.1
    if options.is_some_and(|options| options.save) && !matches!(completion, Err(ImapError::Bad(_))) {
        cx.session.selected()?.saved = Arc::default();
    }
    completion
}

/// Parses the search keys with which SEARCH, SORT and THREAD end, and queues its work.
pub(super) fn begin(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    charset: &[u8],
    results: Results,
    options: Option<ReturnOptions>,
) -> Completion {
    let view = cx.view()?;
    cx.report_new(&view)?;
    let criteria = Criteria::parse(
        args.space()?,
        charset,
        cx.session.selected()?,
        &view,
        cx.backend.now(),
    )?;
    // RFC 7162 §3.2.10.2
    cx.may_expunge &= !criteria.has_sequence_numbers;
    if criteria.has_modseq {
        cx.enable_condstore();
    }
    let matcher = Matcher::new(cx.session.selected()?.mailbox, criteria);
    let query = Query::new(view, matcher, cx.by_uid, results, options);
    cx.session
        .replies
        .push_back(QueuedReply::Query(Arc::new(Mutex::new(query))));
    COMPLETED
}
