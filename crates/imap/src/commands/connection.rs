//! Commands about the connection itself: NOOP, CHECK, LOGOUT, STARTTLS, and COMPRESS (RFC 4978).

use super::{capability, notify};
use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{bad, no},
    parser::Parser,
    session::AfterTurn,
};

pub(super) fn noop(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    args.end()?;

    notify::report_other_mailboxes(cx);
    COMPLETED
}

/// Handles CHECK like NOOP: there is nothing to flush, because every change is already durable.
pub(super) fn check(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;
    noop(cx, args)
}

pub(super) fn logout(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    args.end()?;

    cx.bye("logging out");
    COMPLETED
}

pub(super) fn starttls(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_not_authenticated()?;
    args.end()?;

    if !capability::offers_starttls(cx.session) {
        return Err(bad("STARTTLS is not available"));
    }
    cx.session.then = AfterTurn::StartTls;
    Ok("begin TLS".into())
}

pub(super) fn compress(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_authenticated()?;
    args.space()?.require("DEFLATE")?.end()?;
    if std::mem::replace(&mut cx.session.enabled.compress, true) {
        return Err(no("[COMPRESSIONACTIVE] the connection is compressed already"));
    }
    cx.session.then = AfterTurn::Compress;
    Ok("begin compression".into())
}
