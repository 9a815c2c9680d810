//! Flags in commands and replies, and the rights that they need.

use message::mailbox::{Flags, Keyword, MAX_KEYWORDS, Rights, SystemFlags};

use crate::{
    failure::{Result, bad, no},
    parser::Parser,
    string::{put, separate_item},
};

/// The system flags, and the right to change each. RFC 4314 §4
const SYSTEM_FLAGS: [(&str, SystemFlags, Rights); 5] = [
    ("Answered", SystemFlags::ANSWERED, Rights::WRITE),
    ("Flagged", SystemFlags::FLAGGED, Rights::WRITE),
    ("Deleted", SystemFlags::DELETED, Rights::DELETE_MESSAGES),
    ("Seen", SystemFlags::SEEN, Rights::SEEN),
    ("Draft", SystemFlags::DRAFT, Rights::WRITE),
];

/// Parses flags with or without parentheses. `\Recent` is ignored rather than refused, because tools that copy mail send it.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Flags> {
    let mut system = SystemFlags::NONE;
    let mut keywords = Vec::new();
    let flag = |parser: &mut Parser<'_>| {
        let is_system = parser.accept("\\");
        let name = parser.atom()?;
        if !is_system {
            keywords.push(Keyword::new(name).map_err(|_| no("[LIMIT] the keyword is too long"))?);
        } else if !name.eq_ignore_ascii_case("Recent") {
            let known = SYSTEM_FLAGS
                .iter()
                .find(|(known, ..)| known.eq_ignore_ascii_case(name));
            system = system.with(known.ok_or(bad("unknown system flag"))?.1);
        }
        Ok(())
    };

    if parser.is_at("(") {
        parser.list(flag)?
    } else {
        parser.separated(" ", flag)?
    };
    if keywords.len() > MAX_KEYWORDS {
        return Err(no("[LIMIT] too many keywords"));
    }
    Ok(Flags::new(system, keywords))
}

/// Appends a parenthesised list of flags. `last` is an extra flag for the end of the list: `\Recent` or `\*`.
pub(crate) fn write<'k>(
    system: SystemFlags,
    keywords: impl IntoIterator<Item = &'k Keyword>,
    last: Option<&'k str>,
    out: &mut Vec<u8>,
) {
    out.push(b'(');
    for (name, ..) in SYSTEM_FLAGS.iter().filter(|(_, flag, _)| system.has(*flag)) {
        separate_item(out);
        put!(*out, "\\", name);
    }
    for name in keywords.into_iter().map(Keyword::as_str).chain(last) {
        separate_item(out);
        put!(*out, name);
    }
    out.push(b')');
}

/// All system flags and these keywords.
pub(crate) fn system_flags_and_keywords(keywords: &[Keyword]) -> Flags {
    let system = SYSTEM_FLAGS
        .iter()
        .fold(SystemFlags::NONE, |all, (_, flag, _)| all.with(*flag));
    Flags::new(system, keywords.iter().cloned())
}

/// The subset of `flags` that a user with these rights may change.
pub(crate) fn allowed(flags: &Flags, rights: Rights) -> Flags {
    let forbidden = SYSTEM_FLAGS.iter().filter(|(.., right)| !rights.has(*right));
    let system = forbidden.fold(flags.system, |left, (_, flag, _)| left.without(*flag));
    Flags::new(
        system,
        flags
            .keywords()
            .iter()
            .filter(|_| rights.has(Rights::WRITE))
            .cloned(),
    )
}
