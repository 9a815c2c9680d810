//! Fetches an iCalendar feed, and makes events of it.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use calendar::{Component, FileItem, ItemFile, Length};
use config::Config;
use memchr::memmem;
use net::{DnsSettings, Download, WebClient};
use operation_schema::Problem;
use url::Url;

use crate::{Result, User};

const FEED: Download = Download {
    accepted_types: "text/calendar, */*;q=0.5",
    max_bytes: 16 << 20,
    max_redirects: 5,
    time: Duration::from_secs(30),
};
const MAX_EVENTS: usize = 20_000;
const MAX_LINES: usize = 600_000;
/// The most bytes that all events of a feed may take when stored. Each event has its own copy of its time zones.
const MAX_STORED: usize = 64 << 20;
/// How many bytes at the beginning of a feed are searched for the calendar's own properties.
const MAX_HEAD: usize = 16 << 10;

/// The time between checks, and the bounds of what a feed may ask for instead. RFC 7986 §5.7
pub(super) const USUAL_INTERVAL: Duration = Duration::from_hours(1);
pub(super) const MIN_INTERVAL: Duration = Duration::from_mins(15);
pub(super) const MAX_INTERVAL: Duration = Duration::from_hours(24);

/// Where a feed is.
#[derive(Clone)]
pub struct FeedSource {
    url: Url,
    /// Whether an operator has allowed a private address.
    pub(super) is_private: bool,
}

impl FeedSource {
    /// Parses the URL of a feed. The scheme `webcal` stands for `https`.
    ///
    /// # Errors
    /// Fails with the reason if the text is not the URL of a feed.
    pub fn new(text: &str, is_private: bool) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected a URL such as https://example.com/holidays.ics";
        let (scheme, rest) = text.trim().split_once("://").ok_or(EXPECTED)?;
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "https" | "webcal" | "webcals" => "https",
            "http" => "http",
            _ => return Err(EXPECTED),
        };

        let url = Url::parse(&format!("{scheme}://{rest}")).map_err(|_| EXPECTED)?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("a feed cannot have a user and a password; use its public or secret link");
        }
        Ok(Self { url, is_private })
    }

    /// The whole URL of the feed, which may contain a secret.
    #[must_use]
    pub fn url(&self) -> &str {
        self.url.as_str()
    }

    /// The host of the URL, which can be shown because it contains no secret.
    #[must_use]
    pub fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }
}

/// A feed that was fetched completely.
pub struct Feed {
    /// The name of the calendar, from NAME or X-WR-CALNAME.
    pub name: Option<String>,
    /// A warning about the events that were skipped.
    pub left_out: Option<String>,
    pub(super) interval: Duration,
    /// Valid objects, by UID.
    pub(super) events: BTreeMap<String, Bytes>,
    pub(super) bytes: usize,
}

impl User {
    /// Fetches and reads a feed.
    pub async fn fetch_feed(&self, config: &Config, source: &FeedSource) -> Result<Feed> {
        let client = WebClient::new(&DnsSettings::of(config)).map_err(Problem::from)?;
        let file = FEED
            .fetch(&client, config, &source.url, source.is_private)
            .await
            .map_err(unusable)?;
        self.read(move |_| Ok(Feed::read(&file).map_err(unusable)?)).await
    }
}

fn unusable(cause: String) -> Problem {
    Problem::failed(format!("the feed cannot be used: {cause:.400}"))
}

impl Feed {
    fn read(file: &[u8]) -> Result<Self, String> {
        let head = check_whole(file)?;
        let items = ItemFile::read(file);
        if items.len() > MAX_EVENTS {
            return Err(format!("it has more than {MAX_EVENTS} events"));
        }

        let name = head.text("NAME").or_else(|| head.text("X-WR-CALNAME"));
        let interval = head
            .value("REFRESH-INTERVAL")
            .or_else(|| head.value("X-PUBLISHED-TTL"))
            .and_then(Length::parse);
        let interval = interval.map_or(USUAL_INTERVAL, |length| {
            Duration::from_secs(length.total_seconds().unsigned_abs())
        });
        let mut feed = Self {
            name: name
                .map(|name| format!("{:.100}", name.replace(char::is_control, " ").trim()))
                .filter(|name| !name.is_empty()),
            left_out: None,
            interval: interval.clamp(MIN_INTERVAL, MAX_INTERVAL),
            events: BTreeMap::new(),
            bytes: 0,
        };

        let mut errors = Vec::new();
        for item in items {
            errors.extend(feed.add(item).err());
            if feed.bytes > MAX_STORED {
                return Err(format!("its events take more than {} MiB", MAX_STORED >> 20));
            }
        }

        match errors.first() {
            Some(first) if feed.events.is_empty() => {
                return Err(format!("it has no event that can be read: {first}"));
            }
            Some(first) => {
                feed.left_out = Some(format!(
                    "left out {} of the feed's entries, such as {first:.300}",
                    errors.len()
                ))
            }
            None => {}
        }
        Ok(feed)
    }

    fn add(&mut self, item: FileItem) -> Result<(), String> {
        let label = item.label.unwrap_or_else(|| "one".to_owned());
        let mut object = item.object.map_err(|error| format!("{label}: {error}"))?;
        if object.children("VEVENT").next().is_none() {
            return Err(format!("{label}: it is not an event"));
        }

        // Remove the alarms, the organizer and the attendees: the events of a feed must neither send invitations nor trigger reminders.
        for entry in object.entries_mut() {
            entry.components.retain(|child| child.name() != "VALARM");
            entry.remove("ORGANIZER");
            entry.remove("ATTENDEE");
        }
        let outline = calendar::check_calendar(&object).map_err(|error| format!("{label}: {error}"))?;

        let data = object.to_bytes();
        self.bytes += data.len();
        self.events.insert(outline.uid, data.into());
        Ok(())
    }
}

/// Checks that the feed is complete, and returns the properties of the calendar itself. An import repairs a truncated file, but for a
/// feed that would delete events.
fn check_whole(file: &[u8]) -> Result<Component, String> {
    let upper = file.to_ascii_uppercase();
    let start = memmem::find(&upper, b"BEGIN:VCALENDAR")
        .ok_or("it is not an iCalendar file, but perhaps a web page or a login form")?;
    if memmem::rfind(&upper, b"END:VCALENDAR") < memmem::rfind(&upper, b"BEGIN:V") {
        return Err("it is cut off".to_owned());
    }
    if memchr::memchr_iter(b'\n', file)
        .count()
        .max(memchr::memchr_iter(b'\r', file).count())
        > MAX_LINES
    {
        return Err(format!("it has more than {MAX_LINES} lines"));
    }

    let head = String::from_utf8_lossy(
        file.get(start..file.len().min(start + MAX_HEAD))
            .unwrap_or_default(),
    );
    let own = head
        .lines()
        .skip(1)
        .take_while(|line| !line.starts_with("BEGIN:") && !line.starts_with("END:"));
    let text = format!(
        "BEGIN:VCALENDAR\r\n{}\r\nEND:VCALENDAR\r\n",
        Vec::from_iter(own).join("\r\n")
    );
    Ok(Component::parse(text.as_bytes()).unwrap_or_else(|_| Component::calendar()))
}
