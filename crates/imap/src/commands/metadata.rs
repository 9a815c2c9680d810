//! GETMETADATA and SETMETADATA, for a mailbox or, with the name `""`, for the server. RFC 5464

use std::collections::BTreeMap;

use bytes::Bytes;
use message::mailbox::Rights;

use crate::{
    backend::ListChange,
    context::{COMPLETED, CommandContext, Completion},
    failure::{Result, bad, no},
    namespace::{Namespace, VisibleMailbox, parents, parse_special_use, require_rights},
    parser::Parser,
    string::{astring, put, separate_item, string},
};

/// The entry for the special use of a mailbox. RFC 6154 §4
const SPECIAL_USE: &str = "/private/specialuse";

pub(super) fn get(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let mut max_size = usize::MAX;
    let mut depth = 0;
    let mut option = |option: &str, args: &mut Parser<'_>| {
        match option {
            "MAXSIZE" => max_size = args.space()?.number()?,
            "DEPTH" if args.accept(" 0") => depth = 0,
            "DEPTH" if args.accept(" 1") => depth = 1,
            "DEPTH" if args.accept(" infinity") => depth = usize::MAX,
            _ => return Err(bad("unknown option")),
        }
        Ok(())
    };
    args.options(&mut option)?;
    let name = args.space()?.text()?;

    // Also accept options after the mailbox name: the examples in RFC 5464 put them there, and clients follow those examples.
    if args.is_at(" (MAXSIZE ") || args.is_at(" (DEPTH ") {
        args.options(&mut option)?;
    }
    let wanted = args.space()?.one_or_list(parse_entry_name)?;
    args.end()?;

    let found = find_mailbox(namespace, &name)?;
    let mut stored = namespace.metadata(found.as_ref().map(|found| found.info.mailbox))?;
    if let Some(special_use) = found.as_ref().and_then(|found| found.special_use) {
        stored.push((SPECIAL_USE.to_owned(), special_use.into()));
    }

    // Without DEPTH, a requested entry that does not exist is returned as NIL. With DEPTH, entries below a requested name match too.
    let mut entries: BTreeMap<&str, Option<&Bytes>> = wanted
        .iter()
        .filter(|_| depth == 0)
        .map(|name| (name.as_str(), None))
        .collect();
    for (name, value) in &stored {
        let mut names = parents(name).rev().take(depth).chain([name.as_str()]);
        if names.any(|name| wanted.iter().any(|wanted| wanted == name)) {
            entries.insert(name, Some(value));
        }
    }

    // Leave out values above MAXSIZE. The tagged reply then gives the size of the longest.
    let longest = entries.values().flatten().map(|value| value.len()).max();
    entries.retain(|_, value| value.is_none_or(|value| value.len() <= max_size));
    if !entries.is_empty() {
        let name = namespace.encode(found.as_ref().map_or("", |found| &found.name));
        put!(cx.out, "* METADATA ", name, " (");
        for (name, value) in entries {
            write_entry(name, value, &mut cx.out);
        }
        put!(cx.out, ")\r\n");
    }

    match longest.filter(|longest| *longest > max_size) {
        Some(longest) => Ok(format!("[METADATA LONGENTRIES {longest}] completed").into()),
        None => COMPLETED,
    }
}

fn write_entry(name: &str, value: Option<&Bytes>, out: &mut Vec<u8>) {
    separate_item(out);
    put!(*out, astring(name), " ");
    match value {
        None => put!(*out, "NIL"),
        Some(value) if value.contains(&0) => put!(*out, "~{", value.len(), "}\r\n", value),
        Some(value) => string(value, out),
    }
}

pub(super) async fn set(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    let mut entries = args.require(" (")?.separated(" ", |args| {
        let name = parse_entry_name(args)?;
        if parents(&name).count() < 2 {
            return Err(bad("invalid entry name"));
        }
        let value = if args.space()?.accept("~") {
            Some(args.literal()?.into())
        } else {
            args.nstring()?
        };
        Ok((name, value.map(|value| Bytes::from(value.into_owned()))))
    })?;
    args.require(")")?.end()?;

    let found = find_mailbox(namespace, &name)?;
    if entries.iter().any(|(name, _)| name.starts_with("/shared")) {
        require_rights(
            found.as_ref().map_or(Rights::NONE, |found| found.rights),
            Rights::WRITE,
        )?;
    }

    let mailbox = found.map(|found| found.info.mailbox);
    let special_use = match entries.extract_if(.., |(name, _)| name == SPECIAL_USE).last() {
        None => None,
        Some(_) if mailbox.is_none_or(|mailbox| mailbox.owner != namespace.user) => {
            return Err(no("[USEATTR] only the owner of a mailbox sets its special use"));
        }
        Some((_, value)) => Some(
            value
                .map(|value| parse_special_use(&String::from_utf8_lossy(&value)))
                .transpose()?,
        ),
    };

    cx.backend
        .change(ListChange::Metadata {
            mailbox,
            entries,
            special_use,
        })
        .await?;
    COMPLETED
}

/// Finds the mailbox that a METADATA command names. The empty name stands for the server, and gives `None`.
fn find_mailbox(namespace: Namespace<'_>, name: &str) -> Result<Option<VisibleMailbox>> {
    if name.is_empty() {
        return Ok(None);
    }
    namespace.find(name, Rights::LOOKUP.with(Rights::READ)).map(Some)
}

/// Parses the name of a METADATA entry, and converts it to lower case. RFC 5464 §3.2
fn parse_entry_name(args: &mut Parser<'_>) -> Result<String> {
    let name = args.text()?.to_ascii_lowercase();
    let mut levels = name.split('/');
    let is_valid = matches!(
        (levels.next(), levels.next()),
        (Some(""), Some("private" | "shared"))
    ) && levels.all(|level| !level.is_empty())
        && name
            .bytes()
            .all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'*' | b'%'));

    if !is_valid {
        return Err(bad("invalid entry name"));
    }
    Ok(name)
}
