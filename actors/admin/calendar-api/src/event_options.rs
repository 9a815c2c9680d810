//! Who may read an event, whether it takes up time, and its meeting link.

use calendar::{Component, Property};
use operation_schema::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Properties in which Google and Microsoft repeat the meeting link. They would keep the old link alive.
const COPIES_OF_LINK: [&str; 3] = [
    "X-GOOGLE-CONFERENCE",
    "X-MICROSOFT-SKYPETEAMSMEETINGURL",
    "X-MICROSOFT-ONLINEMEETINGEXTERNALLINK",
];

// The property CLASS. RFC 5545 §3.8.1.3
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Visibility {
    Public,
    Private,
}

impl Visibility {
    /// All instances of a private series are private, whatever their own entries say.
    pub(crate) fn of(calendar: &Component, entry: &Component) -> Self {
        if entry.is_private() || calendar.master().is_some_and(Component::is_private) {
            Self::Private
        } else {
            Self::Public
        }
    }

    pub(crate) fn set(self, entry: &mut Component) {
        match self {
            Self::Public => entry.set_value("CLASS", "PUBLIC"),
            // An event that is private already keeps its CLASS, which another program may have set to CONFIDENTIAL.
            Self::Private if entry.is_private() => {}
            Self::Private => entry.set_value("CLASS", "PRIVATE"),
        }
    }
}

// The property TRANSP. RFC 5545 §3.8.2.7
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ShowAs {
    Busy,
    Free,
}

impl ShowAs {
    pub(crate) fn of(entry: &Component) -> Self {
        if entry.is("TRANSP", "TRANSPARENT") {
            Self::Free
        } else {
            Self::Busy
        }
    }

    pub(crate) fn set(self, entry: &mut Component) {
        if self == Self::of(entry) {
            return;
        }

        let value = match self {
            Self::Busy => "OPAQUE",
            Self::Free => "TRANSPARENT",
        };
        entry.set_value("TRANSP", value);

        // Outlook prefers this property to TRANSP, and would show the old value.
        entry.remove("X-MICROSOFT-CDO-BUSYSTATUS");
    }
}

/// Replaces the meeting link, or removes it if `url` is empty. Numbers for dialling in stay. RFC 7986 §5.11
pub(crate) fn set_conference(entry: &mut Component, url: &str) -> Result<(), Problem> {
    if !url.is_empty() && !is_https_url(url) {
        return Err(Problem::usage("expected a link that begins with https://").in_field("conference"));
    }

    let old = entry.conference();
    if old.as_deref() == Some(url) && entry.value("CONFERENCE") == Some(url) {
        return Ok(());
    }

    entry.properties.retain(|line| match line.name() {
        "CONFERENCE" => !line.value().starts_with("https://"),
        "URL" => line.text() == url || Some(line.text()) != old,
        name => !COPIES_OF_LINK.contains(&name),
    });

    if !url.is_empty() {
        entry.push(Property::new("CONFERENCE", url).with_param("VALUE", "URI"));
    } else if entry.conference().is_some() {
        let message = "the location or the description has a meeting link too; remove it there as well";
        return Err(Problem::usage(message).in_field("conference"));
    }
    Ok(())
}

fn is_https_url(text: &str) -> bool {
    let is_forbidden = |letter: char| letter.is_whitespace() || letter.is_control() || letter == '\\';
    let has_host = text
        .strip_prefix("https://")
        .is_some_and(|rest| !rest.is_empty() && !rest.starts_with(['/', '?', '#']));
    has_host && !text.contains(is_forbidden)
}
