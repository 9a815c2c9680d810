//! The command IDLE, during which the server reports changes of the selected mailbox until the client sends DONE.
//! RFC 9051 §6.3.13

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    parser::Parser,
    session::{ExpectedLine, QueuedReply},
    string::put,
};

pub(super) fn idle(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_authenticated()?;
    args.end()?;

    put!(cx.out, "+ idling\r\n");
    cx.session.expecting = ExpectedLine::Done;
    if cx.session.selected.is_some() {
        cx.session
            .replies
            .push_back(QueuedReply::Changes { may_expunge: true });
    }
    COMPLETED
}

pub(crate) fn handle_done(line: &mut Parser<'_>) -> Completion {
    line.require("DONE")?.end()?;
    COMPLETED
}
