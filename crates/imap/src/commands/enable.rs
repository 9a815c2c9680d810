//! The command ENABLE, with which a client turns on IMAP4rev2, UTF8=ACCEPT, CONDSTORE or QRESYNC. RFC 9051 §6.3.1

use std::mem;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    parser::Parser,
    string::put,
};

pub(super) fn enable(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_authenticated()?;
    let mut names = Vec::new();
    while args.accept(" ") {
        names.push(args.atom()?);
    }
    args.end()?;

    let mut enabled = cx.session.enabled;
    put!(cx.out, "* ENABLED");
    for name in names {
        let (name, switch) = match name.to_ascii_uppercase().as_str() {
            "IMAP4REV2" => ("IMAP4rev2", &mut enabled.rev2),
            "UTF8=ACCEPT" => ("UTF8=ACCEPT", &mut enabled.utf8),
            "CONDSTORE" => ("CONDSTORE", &mut enabled.condstore),
            "QRESYNC" => ("QRESYNC", &mut enabled.qresync),
            _ => continue,
        };
        if !mem::replace(switch, true) {
            put!(cx.out, " ", name);
        }
    }
    put!(cx.out, "\r\n");

    enabled.condstore |= enabled.qresync;
    if enabled.condstore {
        cx.enable_condstore();
    }
    cx.session.enabled = enabled;
    COMPLETED
}
