//! The addresses of links and images. They are absolute or lead to a place in the message, and need no escaping in a string of CSS.

/// The most hosts of remote images in one message. Images from further hosts are left out, so that the reader can be shown the full
/// list.
const MAX_HOSTS: usize = 32;

const LINK_STARTS: [&str; 5] = ["http://", "https://", "mailto:", "tel:", "#"];

/// The allowed URL prefixes of images that are part of the message. SVG is not among them.
const LOCAL_IMAGES: [&str; 5] = [
    "cid:",
    "data:image/gif;",
    "data:image/jpeg;",
    "data:image/png;",
    "data:image/webp;",
];

pub(crate) fn link(value: &str) -> Option<String> {
    let url = normalized(value);
    LINK_STARTS
        .iter()
        .any(|start| has_prefix(&url, start))
        .then_some(url)
}

/// The servers of the remote images so far.
#[derive(Default)]
pub(crate) struct ImageHosts(pub(crate) Vec<String>);

impl ImageHosts {
    /// Returns the normalised URL of an image, or `None` if the image is not allowed. The host of a remote image is recorded.
    pub(crate) fn image(&mut self, value: &str) -> Option<String> {
        let url = normalized(value);
        if LOCAL_IMAGES.iter().any(|start| has_prefix(&url, start)) {
            return Some(url);
        }
        let host = host(&url)?;
        if !self.0.contains(&host) {
            (self.0.len() < MAX_HOSTS).then(|| self.0.push(host))?;
        }
        Some(url)
    }
}

/// The host of a URL. `None` if a browser could see another host: with a user name, percent signs, or characters that it would map.
fn host(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let (host, port) = authority.split_once(':').unwrap_or((authority, ""));
    let is_plain = matches!(&*scheme.to_ascii_lowercase(), "http" | "https")
        && (1..=253).contains(&host.len())
        && host
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        && port.chars().all(|c| c.is_ascii_digit());
    is_plain.then(|| host.to_ascii_lowercase())
}

fn normalized(value: &str) -> String {
    let value = value.trim_matches(|c: char| c == ' ' || c.is_control());
    let mut url = String::from(if value.starts_with("//") { "https:" } else { "" });
    for c in value.chars().filter(|c| !c.is_control()) {
        match c {
            ' ' | '"' | '\'' | '(' | ')' | '<' | '>' | '\\' => url += &format!("%{:02X}", u32::from(c)),
            _ => url.push(c),
        }
    }
    url
}

pub(crate) fn has_prefix(text: &str, prefix: &str) -> bool {
    text.get(..prefix.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}
