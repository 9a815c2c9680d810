//! What a client has changed: its elements, compared with those that it was shown.
//!
//! MS-ASCMD deletes missing elements if a client has sent no `Supported` at all. They are kept here: a value that
//! returns to such a phone does less harm than one that is lost everywhere.

use calendar::{CalendarError, Component, Property, Zones};
use jiff::tz::TimeZone;

use crate::{
    Element, SyncOptions, Tag, Version,
    tags::{airsync, base, calendar as cal, contacts, contacts2},
};

/// Who reads or changes an item, and when.
#[derive(Clone, Debug)]
pub struct ItemContext {
    /// The client's version.
    pub version: Version,
    /// The client's options, which say what types and sizes of bodies it accepts.
    pub options: SyncOptions,
    /// The elements that the client has listed in `Supported`, as the bit set that [`supported`] returns.
    pub supported: u64,
    /// The email addresses of the user who owns the synchronised folder, in lower case. The account's own address comes first.
    pub addresses: Vec<String>,
    /// The zone of dates and of times without a zone.
    pub zone: TimeZone,
    /// The current time, in Unix seconds.
    pub now: i64,
}

impl ItemContext {
    pub(super) fn zones(&self, object: &Component) -> Zones {
        Zones::of(object).with_floating(self.zone.clone())
    }

    /// Whether an ORGANIZER or ATTENDEE is the collection's owner.
    pub(super) fn is_owner(&self, person: &Property) -> bool {
        person
            .address()
            .is_some_and(|address| self.addresses.contains(&address))
    }

    /// Whether somebody else organizes an entry.
    pub(super) fn is_invited(&self, entry: &Component) -> bool {
        entry
            .get("ORGANIZER")
            .is_some_and(|organizer| !self.is_owner(organizer))
    }
}

/// Why a client's change is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ItemError {
    /// An element has a value that is wrong or cannot be stored.
    #[error("invalid {0:?}")]
    Invalid(Tag),
    /// The object is of another class, or has no such instance.
    #[error("no such item or instance")]
    NotFound,
    /// A limit of recurrence is exceeded.
    #[error(transparent)]
    Calendar(#[from] CalendarError),
}

/// The children of `Supported` as a set of bits. Devices keep it across upgrades.
pub fn supported(element: &Element) -> u64 {
    element
        .children()
        .iter()
        .fold(0, |bits, child| bits | bit(child.tag))
}

fn bit(tag: Tag) -> u64 {
    /// Contacts2 has no bits of its own in the set. Its tags borrow these tokens, which no ghosted element of the code page Contacts
    /// uses.
    const SPARE: [u8; 10] = [0, 1, 2, 3, 4, 9, 10, 11, 0x3D, 0x3E];
    // Bodies, exceptions and pictures always keep their value when a change omits them, so they need no bit. MS-ASCMD §2.2.3.24
    if tag.page == base::Body.page || [cal::Exceptions, contacts::Picture].contains(&tag) {
        return 0;
    }
    let place = match tag.page == contacts2::CustomerId.page {
        true => SPARE.get(usize::from(tag.token.wrapping_sub(contacts2::CustomerId.token))),
        false => Some(&tag.token),
    };
    place
        .and_then(|place| 1_u64.checked_shl((*place).into()))
        .unwrap_or(0)
}

pub(super) struct ItemEdit<'a> {
    pub(super) shown: Element,
    pub(super) sent: &'a Element,
    supported: u64,
}

impl<'a> ItemEdit<'a> {
    pub(super) fn new(shown: Vec<Element>, sent: &'a Element, supported: u64) -> Self {
        Self {
            shown: airsync::ApplicationData.with(shown),
            sent,
            supported,
        }
    }

    /// The value of an element after the client's edit. A missing element keeps its value unless it was named in `Supported`; an
    /// empty element has no value.
    pub(super) fn value(&self, tag: Tag) -> Option<&Element> {
        let kept = || self.shown.child(tag).filter(|_| self.supported & bit(tag) == 0);
        self.sent.child(tag).or_else(kept).filter(|it| has_content(it))
    }

    pub(super) fn text(&self, tag: Tag) -> &str {
        self.value(tag).map_or("", Element::text)
    }

    pub(super) fn is_changed(&self, tag: Tag) -> bool {
        match (
            self.value(tag),
            self.shown.child(tag).filter(|it| has_content(it)),
        ) {
            (Some(now), Some(before)) => !is_same(now, before),
            (now, before) => now.is_some() || before.is_some(),
        }
    }

    /// The new text of the element with this tag, if the client has changed that element.
    pub(super) fn changed(&self, tag: Tag) -> Option<&str> {
        self.is_changed(tag).then(|| self.text(tag))
    }

    /// The new value of an enumeration, if it has changed.
    pub(super) fn changed_number(&self, tag: Tag, default: u8) -> Option<u8> {
        let now = self.text(tag).trim().parse().unwrap_or(default);
        (now != self.shown.number(tag).unwrap_or(default)).then_some(now)
    }
}

pub(super) fn has_content(element: &Element) -> bool {
    !element.children().is_empty() || !element.text().trim().is_empty()
}

fn is_same(one: &Element, other: &Element) -> bool {
    let (ones, others) = (one.children(), other.children());
    one.tag == other.tag
        && is_same_text(one.text(), other.text())
        && ones.len() == others.len()
        && ones.iter().zip(others).all(|(one, other)| is_same(one, other))
}

/// Compares texts without regard to line endings and surrounding white space, which clients change.
pub(super) fn is_same_text(one: &str, other: &str) -> bool {
    one.trim().lines().eq(other.trim().lines())
}
