//! `myRights` and `shareWith` as rights of IMAP. RFC 8621 §2, RFC 9670 §4

use std::collections::BTreeMap;

use jmap::{JmapError, JsonObject};
use jmap_server::{JmapCall, Result, account_id, parse_account_id};
use message::{AccountId, EmailAddress, mailbox::Rights};
use serde_json::Value;
use store::{
    command::{Command, SetAcl},
    key::mailbox::MailboxKey,
};

const RIGHTS: [(&str, Rights); 10] = [
    ("mayReadItems", Rights::READ),
    ("mayAddItems", Rights::INSERT),
    ("mayRemoveItems", Rights::DELETE_MESSAGES.with(Rights::EXPUNGE)),
    ("maySetSeen", Rights::SEEN),
    ("maySetKeywords", Rights::WRITE),
    ("mayCreateChild", Rights::CREATE),
    ("mayRename", Rights::DELETE_MAILBOX),
    ("mayDelete", Rights::DELETE_MAILBOX),
    ("maySubmit", Rights::POST),
    ("mayShare", Rights::ADMINISTER),
];

pub(super) fn to_json(rights: Rights) -> Value {
    RIGHTS
        .iter()
        .map(|(name, needed)| (*name, rights.has(*needed)))
        .collect()
}

/// The account of the tenant that has this id or this address.
fn grantee(call: &JmapCall, name: &str) -> Option<AccountId> {
    let directory = call.directory();
    let by_address = || directory.account(&name.parse::<EmailAddress>().ok()?.lookup_key());
    let found = parse_account_id(name).or_else(by_address);
    found.filter(|id| directory.tenant(*id) == Some(call.tenant) && *id != call.account)
}

/// Rewrites a patch path below `shareWith` that names an account by its address, so that it has the account's id instead.
pub(super) fn with_id(call: &JmapCall, pointer: String) -> String {
    let Some(rest) = pointer.strip_prefix("shareWith/") else {
        return pointer;
    };
    let (name, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    match grantee(call, &name.replace("~1", "/").replace("~0", "~")) {
        Some(id) => format!("shareWith/{}{rest}", account_id(id)),
        None => pointer,
    }
}

/// The commands after which a mailbox is shared as `share_with` says.
pub(super) fn share(
    call: &JmapCall,
    mailbox: MailboxKey,
    old: &[(AccountId, Rights)],
    share_with: BTreeMap<String, JsonObject>,
) -> Result<Vec<Command>> {
    let mut all: BTreeMap<_, _> = old.iter().map(|(id, old)| (*id, (*old, Rights::NONE))).collect();
    for (name, wanted) in share_with {
        let unknown = || invalid(format!("{name} is not another account of this organization"));
        let (old, new) = all.entry(grantee(call, &name).ok_or_else(unknown)?).or_default();
        *new = changed(*old, &wanted)?;
    }
    let set = |(grantee, (_, add))| {
        Command::SetAcl(SetAcl {
            mailbox,
            grantee,
            remove: Rights::ALL,
            add,
        })
    };
    Ok(all
        .into_iter()
        .filter(|(_, (old, new))| old != new)
        .map(set)
        .collect())
}

/// Applies JMAP rights to IMAP rights. Only rights that differ are changed, since IMAP has finer rights. Any right makes the
/// mailbox visible, and none hides it.
fn changed(old: Rights, wanted: &JsonObject) -> Result<Rights> {
    let is_right = |name: &str| RIGHTS.iter().any(|(known, _)| *known == name);
    if let Some((name, _)) = wanted
        .iter()
        .find(|(name, value)| !is_right(name) || !value.is_boolean())
    {
        return Err(invalid(format!("{name} is not a right, or not true or false")).into());
    }
    let (mut more, mut less) = (Rights::NONE, Rights::NONE);
    for (name, rights) in RIGHTS {
        match (old.has(rights), wanted.get(name) == Some(&Value::Bool(true))) {
            (false, true) => more = more.with(rights).with(Rights::LOOKUP),
            (true, false) => less = less.with(rights),
            _ => {}
        }
    }
    let new = old.with(more).without(less);
    Ok(if new == Rights::LOOKUP && new != old {
        Rights::NONE
    } else {
        new
    })
}

fn invalid(why: String) -> JmapError {
    JmapError::invalid_property("shareWith", why)
}
