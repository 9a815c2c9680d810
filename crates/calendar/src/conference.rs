//! Finds the link with which people join an online meeting.

use crate::{Component, Property};

const PROPERTIES: [&str; 4] = [
    "CONFERENCE",
    "X-GOOGLE-CONFERENCE",
    "X-MICROSOFT-SKYPETEAMSMEETINGURL",
    "X-MICROSOFT-ONLINEMEETINGEXTERNALLINK",
];

/// Services whose links are often only in the text: the domain, and a part of the path that tells a meeting from a help page.
const SERVICES: [(&str, &str); 11] = [
    ("meet.google.com", "-"),
    ("teams.microsoft.com", "/l/meetup-join/"),
    ("teams.microsoft.com", "/meet/"),
    ("teams.live.com", "/meet/"),
    ("zoom.us", "/j/"),
    ("zoom.us", "/my/"),
    ("webex.com", "/j.php"),
    ("webex.com", "/meet/"),
    ("meet.jit.si", "/"),
    ("whereby.com", "/"),
    ("facetime.apple.com", "/join"),
];

impl Component {
    /// The https URL of an entry's online meeting.
    pub fn conference(&self) -> Option<String> {
        let mut declared = PROPERTIES
            .into_iter()
            .flat_map(|name| self.all(name))
            .map(Property::text);
        if let Some(url) =
            declared.find(|url| url.starts_with("https://") && !url.contains(char::is_whitespace))
        {
            return Some(url);
        }

        for text in ["LOCATION", "URL", "DESCRIPTION"]
            .into_iter()
            .filter_map(|name| self.text(name))
        {
            let mut words = text.split(|it: char| it.is_whitespace() || "<>()\"'\\".contains(it));
            if let Some(url) = words.find(|word| is_meeting(word)) {
                return Some(url.trim_end_matches(['.', ',', ';']).replace("&amp;", "&"));
            }
        }
        None
    }
}

fn is_meeting(url: &str) -> bool {
    let Some(rest) = url.strip_prefix("https://") else {
        return false;
    };
    let (host, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    SERVICES.iter().any(|(domain, part)| {
        let subdomain = host.strip_suffix(domain);
        subdomain.is_some_and(|it| it.is_empty() || it.ends_with('.')) && path.contains(part)
    })
}
