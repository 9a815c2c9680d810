//! The table of commands. Each file has the grammar of a command, the states that allow it, and its effect; its tests are
//! in `tests/transcripts/imap`. A command changes nothing before it is parsed completely.
//! A restricted login can use only the commands that `restricted.rs` lists.

mod acl;
pub(crate) mod append;
pub(crate) mod authenticate;
pub(crate) mod capability;
mod connection;
mod copy;
mod create;
mod delete;
mod enable;
mod expunge;
mod fetch;
pub(crate) mod idle;
pub(crate) mod list;
mod metadata;
pub(crate) mod notify;
mod quota;
mod rename;
mod restricted;
mod search;
mod select;
mod sort;
mod status;
mod store;
mod subscribe;
mod thread;

use crate::{
    context::{CommandContext, Completion},
    failure::{ImapError, bad},
    list::ListCommand,
    parser::Parser,
};

/// Runs the command that follows a tag.
pub(crate) async fn run_command(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.by_uid = args.space()?.accept("UID ");
    let name = args.word()?;
    cx.may_expunge = cx.by_uid || !matches!(name.as_str(), "FETCH" | "STORE" | "SEARCH" | "SORT" | "THREAD");
    restricted::require_command_allowed(cx, &name)?;

    // Catch up with the cluster first, because the client may have seen a newer state on a connection to another node.
    if matches!(name.as_str(), "STATUS" | "LIST" | "NOOP") {
        cx.backend.catch_up().await?;
    }

    if matches!(name.as_str(), "GETACL" | "SETACL" | "DELETEACL" | "LISTRIGHTS") {
        cx.backend.require_all_accounts()?;
    }

    match (name.as_str(), cx.by_uid) {
        // If the session crashes during a command, that command is run again with `has_crashed` set, and most commands then just fail.
        // The following commands handle the repetition themselves. For example, APPEND must report a message that was already stored,
        // or the client would store it twice.
        ("APPEND", false) => append::append(cx, args).await,
        ("REPLACE", _) => append::replace(cx, args).await,
        ("COPY", _) => copy::copy(cx, args, false).await,
        ("MOVE", _) => copy::copy(cx, args, true).await,
        ("IDLE", false) => idle::idle(cx, args),
        ("SELECT", false) => select::select(cx, args, false).await,
        ("EXAMINE", false) => select::select(cx, args, true).await,
        ("SEARCH", _) => search::search(cx, args),
        ("SORT", _) => sort::sort(cx, args),
        _ if cx.session.has_crashed => Err(ImapError::Crashed),

        ("FETCH", _) => fetch::fetch(cx, args).await,
        ("STORE", _) => store::store(cx, args).await,
        ("EXPUNGE", _) => expunge::expunge(cx, args).await,
        ("THREAD", _) => thread::thread(cx, args),
        (_, true) => Err(bad("unknown UID command")),

        ("CAPABILITY", _) => capability::capability(cx, args),
        ("ID", _) => capability::id(cx),
        ("NOOP", _) => connection::noop(cx, args),
        ("CHECK", _) => connection::check(cx, args),
        ("LOGOUT", _) => connection::logout(cx, args),
        ("STARTTLS", _) => connection::starttls(cx, args),
        ("COMPRESS", _) => connection::compress(cx, args),
        ("LOGIN", _) => authenticate::login(cx, args).await,
        ("AUTHENTICATE", _) => authenticate::authenticate(cx, args).await,
        ("ENABLE", _) => enable::enable(cx, args),
        ("UNSELECT", _) => select::unselect(cx, args),
        ("CLOSE", _) => expunge::close(cx, args).await,
        ("CREATE", _) => create::create(cx, args).await,
        ("DELETE", _) => delete::delete(cx, args).await,
        ("RENAME", _) => rename::rename(cx, args).await,
        ("SUBSCRIBE", _) => subscribe::subscribe(cx, args, true).await,
        ("UNSUBSCRIBE", _) => subscribe::subscribe(cx, args, false).await,
        ("LIST", _) => list::list(cx, args, ListCommand::List),
        ("LSUB", _) => list::list(cx, args, ListCommand::Lsub),
        ("XLIST", _) => list::list(cx, args, ListCommand::Xlist),
        ("NAMESPACE", _) => list::namespace(cx, args),
        ("STATUS", _) => status::status(cx, args),
        ("NOTIFY", _) => notify::notify(cx, args),
        ("GETQUOTA", _) => quota::get(cx, args),
        ("GETQUOTAROOT", _) => quota::get_root(cx, args),
        ("SETQUOTA", _) => quota::set(cx),
        ("GETACL", _) => acl::get(cx, args),
        ("SETACL", _) => acl::set(cx, args, true).await,
        ("DELETEACL", _) => acl::set(cx, args, false).await,
        ("LISTRIGHTS", _) => acl::list_rights(cx, args),
        ("MYRIGHTS", _) => acl::my_rights(cx, args),
        ("GETMETADATA", _) => metadata::get(cx, args),
        ("SETMETADATA", _) => metadata::set(cx, args).await,
        _ => Err(bad("unknown command")),
    }
}
