//! GETQUOTA, GETQUOTAROOT and SETQUOTA. An account with a quota has one root, `""`. RFC 9208

use message::mailbox::Rights;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{Result, no},
    parser::Parser,
    string::{put, untagged},
};

pub(super) fn get(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_authenticated()?;
    let root = args.space()?.astring()?;
    args.end()?;

    let reply = quota_reply(cx)?.filter(|_| root.is_empty());
    put!(cx.out, reply.ok_or(no("[NONEXISTENT] no such quota root"))?);
    COMPLETED
}

/// Handles GETQUOTAROOT. For a mailbox of another user, no quota root is shown.
pub(super) fn get_root(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let given = args.space()?.text()?;
    args.end()?;

    let reply = if namespace.split_owner_and_name(&given)?.0 == namespace.user {
        quota_reply(cx)?
    } else {
        namespace.find(&given, Rights::READ).map(|_| None)?
    };
    let name = namespace.encode(namespace.parse_name(&given)?.as_str());
    match reply {
        Some(reply) => put!(cx.out, "* QUOTAROOT ", name, " \"\"\r\n", reply),
        None => untagged!(cx.out, "QUOTAROOT {name}"),
    }
    COMPLETED
}

pub(super) fn set(cx: &CommandContext<'_>) -> Completion {
    cx.session.require_authenticated()?;
    Err(no("[NOPERM] only an administrator can change a quota"))
}

/// The QUOTA reply, if there is a limit.
fn quota_reply(cx: &CommandContext<'_>) -> Result<Option<String>> {
    let resources = [("STORAGE", 1024), ("MESSAGE", 1)]
        .into_iter()
        .zip(cx.namespace()?.quota()?);
    let limited: Vec<String> = resources
        .filter_map(|((name, unit), (used, limit))| {
            Some(format!("{name} {} {}", used.div_ceil(unit), limit? / unit))
        })
        .collect();
    if limited.is_empty() {
        return Ok(None);
    }
    Ok(Some(format!("* QUOTA \"\" ({})\r\n", limited.join(" "))))
}
