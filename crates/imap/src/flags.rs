//! Flags in commands and replies, and the rights that they need.

use message::mailbox::{Flags, Keyword, MAX_KEYWORDS, Rights, SystemFlags};

use crate::{
    failure::{Result, bad, no},
    parser::Parser,
    string::{put, separate},
};

/// The system flags, and the right to change each. RFC 4314 §4
const SYSTEM: [(&str, SystemFlags, Rights); 5] = [
    ("Answered", SystemFlags::ANSWERED, Rights::WRITE),
    ("Flagged", SystemFlags::FLAGGED, Rights::WRITE),
    ("Deleted", SystemFlags::DELETED, Rights::DELETE_MESSAGES),
    ("Seen", SystemFlags::SEEN, Rights::SEEN),
    ("Draft", SystemFlags::DRAFT, Rights::WRITE),
];

/// Parses flags with or without parentheses. `\Recent` is ignored: programs that copy mail pass it on.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Flags> {
    let (mut system, mut keywords) = (SystemFlags::NONE, Vec::new());
    let flag = |parser: &mut Parser<'_>| {
        let (is_system, name) = (parser.accept("\\"), parser.atom()?);
        if !is_system {
            keywords.push(Keyword::new(name).map_err(|_| no("[LIMIT] the keyword is too long"))?);
        } else if !name.eq_ignore_ascii_case("Recent") {
            let known = SYSTEM.iter().find(|(known, ..)| known.eq_ignore_ascii_case(name));
            system = system.with(known.ok_or(bad("unknown system flag"))?.1);
        }
        Ok(())
    };
    match parser.is_at("(") {
        true => parser.list(flag)?,
        false => parser.separated(" ", flag)?,
    };
    if keywords.len() > MAX_KEYWORDS {
        return Err(no("[LIMIT] too many keywords"));
    }
    Ok(Flags::new(system, keywords))
}

/// Appends a list of flags; `last` is `\Recent` or `\*`.
pub(crate) fn write<'k>(
    system: SystemFlags,
    keywords: impl IntoIterator<Item = &'k Keyword>,
    last: Option<&'k str>,
    out: &mut Vec<u8>,
) {
    out.push(b'(');
    for (name, ..) in SYSTEM.iter().filter(|(_, flag, _)| system.has(*flag)) {
        separate(out);
        put!(*out, "\\", name);
    }
    for name in keywords.into_iter().map(Keyword::as_str).chain(last) {
        separate(out);
        put!(*out, name);
    }
    out.push(b')');
}

/// All system flags and these keywords.
pub(crate) fn all(keywords: &[Keyword]) -> Flags {
    let system = SYSTEM
        .iter()
        .fold(SystemFlags::NONE, |all, (_, flag, _)| all.with(*flag));
    Flags::new(system, keywords.iter().cloned())
}

/// Those of the flags that these rights allow to change.
pub(crate) fn allowed(flags: &Flags, rights: Rights) -> Flags {
    let forbidden = SYSTEM.iter().filter(|(.., right)| !rights.has(*right));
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
