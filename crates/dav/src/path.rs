//! The segments of paths in URLs.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::Malformed;

/// The longest name, in octets.
pub const MAX_SEGMENT: usize = 1024;
/// The most segments in a path: 64 levels of files, below `/dav/files/ADDRESS`.
const MAX_SEGMENTS: usize = 67;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'@');

/// Percent-encodes a name as one segment of a URL's path.
#[must_use]
pub fn encode(name: &str) -> String {
    utf8_percent_encode(name, ESCAPED).to_string()
}

/// Builds the URL of a file: appends `path`, with each segment percent-encoded, to the URL of the WebDAV collection (folder).
#[must_use]
pub fn join(collection: &str, path: &str) -> String {
    collection.to_owned() + &path.split('/').map(encode).collect::<Vec<_>>().join("/")
}

/// The authority of a URL, if it is not only a path, and its path.
#[must_use]
pub fn split(url: &str) -> (Option<&str>, &str) {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    match url.split_once("://").filter(|_| !url.starts_with('/')) {
        Some((_, rest)) => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            (Some(authority), path)
        }
        None => (None, url),
    }
}

/// The decoded names in a path or URL. A name may contain `/`, a tab or a line break, since clients derive names from UIDs.
///
/// # Errors
/// Fails if a name is `.` or `..`, too long, not UTF-8 or has other control characters.
pub fn segments(url: &str) -> Result<Vec<String>, Malformed> {
    let mut names = Vec::new();
    for segment in split(url).1.split('/').filter(|segment| !segment.is_empty()) {
        let name = percent_decode_str(segment).decode_utf8();
        let name = name.map_err(|_| Malformed("the path is not in UTF-8"))?;
        let is_forbidden = |it: char| it.is_control() && !matches!(it, '\t' | '\n' | '\r');
        if name == "." || name == ".." || name.contains(is_forbidden) {
            return Err(Malformed("the path has a dot segment or a control character"));
        }
        if name.len() > MAX_SEGMENT || names.len() == MAX_SEGMENTS {
            return Err(Malformed("the path or a name in it is too long"));
        }
        names.push(name.into_owned());
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_decoded_once_and_never_lead_upwards() {
        let name = "a/b %2e+€?#@\n";
        let url = format!("https://host:8443//x/{}/?query", encode(name));
        assert_eq!(segments(&url).unwrap(), ["x", name]);
        assert_eq!(segments("/a/http://b").unwrap(), ["a", "http:", "b"]);
        for path in [
            "/a/../b",
            "/%2e%2E",
            "/.",
            "/a%00",
            "/%ff",
            &"a".repeat(1025),
            &"/a".repeat(68),
        ] {
            assert!(segments(path).is_err(), "{path}");
        }
    }
}
