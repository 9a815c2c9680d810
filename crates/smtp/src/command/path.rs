//! Repairs the paths of MAIL and RCPT as printers, scripts and old mail clients write them.

use message::submission::authors;
use message::{DomainName, EmailAddress, LocalPart};

/// Returns the path in the form of RFC 5321, and the parameters that follow it. Returns `None` if the text is ambiguous or
/// invalid.
///
/// The angle brackets may be missing or doubled. A display name may precede the address, and a dot or a comment may follow it. An
/// address without a domain gets `domain`.
pub(super) fn repair<'a>(text: &'a [u8], domain: Option<&DomainName>) -> Option<(String, &'a [u8])> {
    let (path, parameters) = text.split_at(path_length(text)?);
    let path = std::str::from_utf8(path).ok()?;

    let address = match without_brackets(path) {
        "" => return Some(("<>".to_owned(), parameters)),
        named if named.contains('<') => parse_named_address(path)?,
        name if !name.contains('@') => {
            let local = LocalPart::parse_utf8(name).ok()?;
            EmailAddress::new(local, domain?.clone().into()).ok()?
        }
        address => parse_unquoted_address(address)?,
    };
    Some((format!("<{address}>"), parameters))
}

/// The length of the path at the start of `text`: up to its closing angle bracket, or up to the first space if it has no
/// brackets.
fn path_length(text: &[u8]) -> Option<usize> {
    let mut depth = 0_usize;
    let mut first_space = None;
    let mut is_quoted = false;

    let mut bytes = text.iter().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' if is_quoted => drop(bytes.next()),
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'<' => depth += 1,
            b'>' if depth == 1 => return Some(at + 1),
            b'>' => depth = depth.checked_sub(1)?,
            b' ' | b'\t' if depth == 0 => first_space = first_space.or(Some(at)),
            // A parameter begins here. Stop, because angle brackets in its value do not belong to the path.
            b'=' if depth == 0 && first_space.is_some() => break,
            _ => {}
        }
    }

    if depth != 0 || text.is_empty() {
        return None;
    }
    Some(first_space.unwrap_or(text.len()))
}

fn without_brackets(mut path: &str) -> &str {
    while let Some(inside) = path.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')) {
        path = inside.trim_ascii();
    }
    path
}

/// Parses `Name <address>`, as in a From field. There must be exactly one address.
fn parse_named_address(path: &str) -> Option<EmailAddress> {
    let [address] = authors::read(without_brackets(path).as_bytes())?
        .try_into()
        .ok()?;
    Some(address)
}

/// Parses an address, and adds quotes around its local part if they are needed but missing.
fn parse_unquoted_address(address: &str) -> Option<EmailAddress> {
    // Remove a trailing comment. A host without a domain name sends `root@nas.(none)`, for example.
    let comment = address.strip_suffix(')').and_then(|rest| rest.rsplit_once('('));
    let address = comment.map_or(address, |(address, _)| address.trim_ascii_end());
    let address = address.strip_suffix('.').unwrap_or(address);
    if let Ok(address) = EmailAddress::parse_utf8(address) {
        return Some(address);
    }

    // Do not quote a local part with special characters: the text could be a list of addresses, or a source route to another
    // server.
    let (local, domain) = address.split_once('@')?;
    if local.is_empty() || local.contains(['"', ',', ';', ':', '(', '>']) {
        return None;
    }
    EmailAddress::parse_utf8(&format!("\"{}\"@{domain}", local.replace('\\', "\\\\"))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repaired(text: &str) -> Option<String> {
        let (path, parameters) = repair(text.as_bytes(), Some(&"example.org".parse().unwrap()))?;
        Some(path + std::str::from_utf8(parameters).unwrap())
    }

    #[test]
    fn a_path_with_one_meaning_is_repaired() {
        for (text, expected) in [
            ("a@x.example", "<a@x.example>"),
            ("a=b@x.example SIZE=1 AUTH=<>", "<a=b@x.example> SIZE=1 AUTH=<>"),
            ("<<a@x.example>> SIZE=1", "<a@x.example> SIZE=1"),
            ("< a@x.example >", "<a@x.example>"),
            ("<a@x.example.>", "<a@x.example>"),
            ("Office Printer <a@x.example> SIZE=1", "<a@x.example> SIZE=1"),
            ("<\"Doe, Jane\" <a@x.example>>", "<a@x.example>"),
            ("<jane doe@x.example>", "<\"jane doe\"@x.example>"),
            ("<DOMAIN\\jane@x.example>", "<\"DOMAIN\\\\jane\"@x.example>"),
            ("<root@nas.(none)>", "<root@nas>"),
            ("<a@x.example (Jane Doe)>", "<a@x.example>"),
            ("<root>", "<root@example.org>"),
            ("root", "<root@example.org>"),
            ("< >", "<>"),
        ] {
            assert_eq!(repaired(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_path_with_two_meanings_is_not() {
        for text in [
            "",
            "<a@x.example",
            "a@x.example>",
            "<a@x.example,b@y.example>",
            "<a,b@y.example>",
            "<a@x.example@y.example>",
            "<b@y.example <a@x.example>>",
            "<a\u{202e}@x.example>",
            "<a\x07 b@x.example>",
        ] {
            assert_eq!(repaired(text), None, "{text}");
        }
    }
}
