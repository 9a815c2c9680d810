//! The commands of ACL. Identifiers are `anyone`, and the addresses of accounts and groups of the same tenant;
//! the owner always has all rights. RFC 4314

use message::mailbox::Rights;

use crate::{
    backend::ListChange,
    context::{COMPLETED, CommandContext, Completion},
    failure::{bad, no},
    parser::Parser,
    string::{astring, put, untagged},
};

/// SETACL, and without rights DELETEACL.
pub(super) async fn set(cx: &mut CommandContext<'_>, args: &mut Parser<'_>, has_rights: bool) -> Completion {
    let namespace = cx.namespace()?;
    let (name, identifier) = (args.space()?.text()?, args.space()?.text()?);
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
    let (name, acl) = (namespace.encode(&found.name), cx.backend.acl(found.info.mailbox)?);
    put!(cx.out, "* ACL ", name);
    for (account, rights) in [(found.info.mailbox.owner, Rights::ALL)].into_iter().chain(acl) {
        if let Some(address) = cx.backend.identifier(account) {
            put!(cx.out, " ", astring(&address), " ", astring(&letters(rights)));
        }
    }
    put!(cx.out, "\r\n");
    COMPLETED
}

pub(super) fn list_rights(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let (name, identifier) = (args.space()?.text()?, args.space()?.text()?);
    args.end()?;
    let found = namespace.find(&name, Rights::ADMINISTER)?;
    let rights = match cx.backend.grantee(&identifier) {
        Some(account) if account == found.info.mailbox.owner => &letters(Rights::ALL),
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
    // RFC 4314 §4: any of these rights is enough.
    let others = [
        Rights::INSERT,
        Rights::CREATE,
        Rights::DELETE_MAILBOX,
        Rights::ADMINISTER,
    ]
    .into_iter();
    let found = others.fold(namespace.find(&name, Rights::NONE), |found, right| {
        found.or_else(|_| namespace.find(&name, right))
    })?;
    let name = namespace.encode(&found.name);
    untagged!(cx.out, "MYRIGHTS {name} {}", letters(found.rights));
    COMPLETED
}

/// With the two letters for clients of RFC 2086. RFC 4314 §2.1.1
fn letters(rights: Rights) -> String {
    let implied = ["c", "d"]
        .into_iter()
        .filter(|letter| Rights::parse(letter).is_some_and(|members| rights.has_any(members)));
    implied.fold(rights.to_string(), |letters, letter| letters + letter)
}
