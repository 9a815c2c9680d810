//! The commands for access control lists (ACL). An identifier is `anyone`, or the address of an account or group of the same
//! tenant. The owner of a mailbox always has all rights. RFC 4314

use message::mailbox::Rights;

use crate::{
    backend::ListChange,
    context::{COMPLETED, CommandContext, Completion},
    failure::{bad, no},
    parser::Parser,
    string::{astring, put, untagged},
};

/// Handles SETACL, or DELETEACL if `has_rights` is false.
pub(super) async fn set(cx: &mut CommandContext<'_>, args: &mut Parser<'_>, has_rights: bool) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    let identifier = args.space()?.text()?;
    let letters = if has_rights {
        args.space()?.text()?
    } else {
        String::new()
    };
    args.end()?;

    let rights =
        Rights::parse(letters.strip_prefix(['+', '-']).unwrap_or(&letters)).ok_or(bad("unknown right"))?;
    let (remove, add) = match letters.chars().next() {
        Some('+') => (Rights::NONE, rights),
        Some('-') => (rights, Rights::NONE),
        _ => (Rights::ALL, rights),
    };

    let mailbox = namespace.find(&name, Rights::ADMINISTER)?.info.mailbox;
    let grantee = cx
        .backend
        .grantee(&identifier)
        .ok_or(no("[CANNOT] no user has this address"))?;
    if grantee != mailbox.owner {
        cx.backend
            .change(ListChange::Acl {
                mailbox,
                grantee,
                remove,
                add,
            })
            .await?;
    } else if !add.has(remove) {
        return Err(no("[CANNOT] the owner always has all rights"));
    }
    COMPLETED
}

pub(super) fn get(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    args.end()?;

    let found = namespace.find(&name, Rights::ADMINISTER)?;
    let name = namespace.encode(&found.name);
    let acl = cx.backend.acl(found.info.mailbox)?;
    put!(cx.out, "* ACL ", name);
    for (account, rights) in [(found.info.mailbox.owner, Rights::ALL)].into_iter().chain(acl) {
        if let Some(address) = cx.backend.identifier(account) {
            put!(
                cx.out,
                " ",
                astring(&address),
                " ",
                astring(&format_rights(rights))
            );
        }
    }
    put!(cx.out, "\r\n");
    COMPLETED
}

pub(super) fn list_rights(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    let identifier = args.space()?.text()?;
    args.end()?;

    let found = namespace.find(&name, Rights::ADMINISTER)?;
    let rights = match cx.backend.grantee(&identifier) {
        Some(account) if account == found.info.mailbox.owner => &format_rights(Rights::ALL),
        Some(_) => "\"\" l r s w i p k x t e a c d",
        None => "\"\"",
    };
    let name = namespace.encode(&found.name);
    untagged!(cx.out, "LISTRIGHTS {name} {} {rights}", astring(&identifier));
    COMPLETED
}

pub(super) fn my_rights(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    args.end()?;

    // MYRIGHTS is allowed with the right to look up or read the mailbox, or with any of the following rights. RFC 4314 §4
    let mut found = namespace.find(&name, Rights::NONE);
    for right in [
        Rights::INSERT,
        Rights::CREATE,
        Rights::DELETE_MAILBOX,
        Rights::ADMINISTER,
    ] {
        found = found.or_else(|_| namespace.find(&name, right));
    }
    let found = found?;

    let name = namespace.encode(&found.name);
    untagged!(cx.out, "MYRIGHTS {name} {}", format_rights(found.rights));
    COMPLETED
}

/// Formats rights as letters, and adds the obsolete letters `c` and `d` for clients of RFC 2086. RFC 4314 §2.1.1
fn format_rights(rights: Rights) -> String {
    let implied = ["c", "d"]
        .into_iter()
        .filter(|letter| Rights::parse(letter).is_some_and(|members| rights.has_any(members)));
    implied.fold(rights.to_string(), |letters, letter| letters + letter)
}
