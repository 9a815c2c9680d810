//! SEARCH, with the results of ESEARCH, SEARCHRES and PARTIAL. RFC 9051 §6.4.4, RFC 9394

use std::sync::{Arc, Mutex};

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, bad},
    parser::Parser,
    query::{Query, Results, ReturnOptions, criteria::Criteria, matcher::Matcher},
    session::QueuedReply,
};

pub(super) fn search(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.selected()?;
    let (has_options, mut options) = (args.is_at(" RETURN ("), ReturnOptions::default());
    if has_options {
        args.require(" RETURN")?.options(|option, args| {
            match option {
                "MIN" => options.min = true,
                "MAX" => options.max = true,
                "COUNT" => options.count = true,
                "SAVE" => options.save = true,
                "ALL" if options.partial.is_none() => options.all = true,
                "PARTIAL" if options.partial.is_none() && !options.all => {
                    options.partial = Some(args.space()?.partial_range()?);
                }
                _ => return Err(bad("unknown or conflicting option")),
            }
            Ok(())
        })?;
    }
    options.all |= options == ReturnOptions::default();
    let charset = args.accept(" CHARSET ").then(|| args.astring()).transpose()?;
    let results = match has_options || cx.session.enabled.rev2 {
        true => Results::Extended(options),
        false => Results::Numbers,
    };
    let completion = match cx.session.has_crashed {
        true => Err(ImapError::Crashed),
        false => begin(cx, args, charset.as_deref().unwrap_or(b"UTF-8"), results),
    };
    // A search that ends with NO, now or in a later turn, saves nothing. RFC 5182 §2.1
    if options.save && !matches!(completion, Err(ImapError::Bad(_))) {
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
    let query = Query::new(view, matcher, cx.by_uid, results);
    cx.session
        .replies
        .push_back(QueuedReply::Query(Arc::new(Mutex::new(query))));
    COMPLETED
}
