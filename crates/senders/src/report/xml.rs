//! As much XML as reports need. A document type is refused, so no entity is ever expanded or fetched.

/// Octets of the names of nested elements together.
const MAX_PATH: usize = 256;

/// Elements that have only text.
pub(super) fn leaves(values: &[(&str, &str)]) -> String {
    let mut xml = String::new();
    for (name, text) in values {
        xml.extend(["<", name, ">"]);
        for character in text.chars() {
            match character {
                '&' => xml += "&amp;",
                '<' => xml += "&lt;",
                '>' => xml += "&gt;",
                other => xml.push(other),
            }
        }
        xml.extend(["</", name, ">"]);
    }
    xml
}

/// An element around [`leaves`].
pub(super) fn element(name: &str, values: &[(&str, &str)]) -> String {
    format!("<{name}>{}</{name}>", leaves(values))
}

/// At each end tag, calls `visit` with the path of the element (`/a/b`, without prefixes of namespaces) and the text before
/// the tag, whose references are not decoded. `None` if the document is malformed or incomplete, or if `visit` says so.
pub(super) fn read(mut rest: &str, mut visit: impl FnMut(&str, &str) -> Option<()>) -> Option<()> {
    let (mut path, mut text) = (String::new(), String::new());
    loop {
        let (before, markup) = rest.split_once('<')?;
        text += before;
        let inside;
        if let Some(comment) = markup.strip_prefix("!--") {
            (_, rest) = comment.split_once("-->")?;
            continue;
        }
        if let Some(data) = markup.strip_prefix("![CDATA[") {
            (inside, rest) = data.split_once("]]>")?;
            text += inside;
            continue;
        }
        (inside, rest) = markup.split_once('>')?;
        let name = inside
            .trim_start_matches('/')
            .split_ascii_whitespace()
            .next()?
            .rsplit(':')
            .next()?;
        if inside.starts_with('!') || path.len() + name.len() > MAX_PATH {
            return None;
        }
        if inside.starts_with('/') {
            visit(&path, text.trim())?;
            path.truncate(path.strip_suffix(name)?.strip_suffix('/')?.len());
            if path.is_empty() {
                return Some(());
            }
        } else if !inside.ends_with(['/', '?']) {
            path.extend(["/", name]);
        }
        text.clear();
    }
}
