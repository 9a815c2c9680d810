//! Events, contacts, tasks and notes: stored iCalendar and vCard as `ApplicationData`, and back.
//!
//! A client knows only a part of an object. So its data is compared with what it was shown, and only the lines of elements that
//! differ are changed. A new item is such a change of an empty object.

mod attendees;
mod contact;
mod edit;
mod event;
mod event_change;
mod exceptions;
mod fields;
mod invitation;
mod note;
mod pattern;
mod series;
mod slots;
mod task;
mod times;

use calendar::{Component, EntryKind, Property, When};

use self::edit::ItemEdit;
pub use self::{
    edit::{ItemContext, ItemError, supported},
    exceptions::{change_instance, instance_id, remove_instance},
    fields::body_text,
    invitation::{invitation, invitation_from},
    times::parse_time,
};
use crate::{Element, Version, tags::calendar as cal};

/// What a folder holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemClass {
    /// VEVENT. MS-ASCAL
    Event,
    /// VCARD. MS-ASCNTC
    Contact,
    /// VTODO. MS-ASTASK
    Task,
    /// VJOURNAL. MS-ASNOTE
    Note,
}

impl ItemClass {
    const fn entry(self) -> Option<EntryKind> {
        match self {
            Self::Event => Some(EntryKind::Event),
            Self::Contact => None,
            Self::Task => Some(EntryKind::Todo),
            Self::Note => Some(EntryKind::Journal),
        }
    }

    /// Whether a client can be shown the object: it is of this class, and not a group of contacts.
    pub fn holds(self, object: &Component) -> bool {
        match self.entry() {
            Some(kind) => object.main().is_some_and(|entry| entry.name() == kind.name()),
            None => !object.is("KIND", "group") && !object.is("X-ADDRESSBOOKSERVER-KIND", "group"),
        }
    }

    /// Converts a stored object into the children of `ApplicationData` that the client is sent.
    pub fn show(self, object: &Component, context: &ItemContext) -> Option<Vec<Element>> {
        if !self.holds(object) {
            return None;
        }
        let mut elements = match self {
            Self::Event => event::show(object, context)?,
            Self::Contact => contact::show(object, context),
            Self::Task => task::show(object.main()?, &context.zones(object), context),
            Self::Note => note::show(object.main()?, context),
        };
        elements.retain(edit::has_content);
        Some(elements)
    }

    /// Builds the iCalendar or vCard object for a client's `Add` command. The object gets the UID `uid` unless the client has chosen a
    /// UID.
    pub fn create(self, uid: &str, data: &Element, context: &ItemContext) -> Result<Component, ItemError> {
        let chosen = [cal::UID, cal::ClientUid]
            .into_iter()
            .filter_map(|tag| data.text_of(tag));
        let uid = chosen.map(str::trim).find(|uid| !uid.is_empty()).unwrap_or(uid);
        let mut object = Component::card(uid);
        if let Some(kind) = self.entry() {
            let now = When::utc(context.now);
            let entry = Component::new(kind.name())
                .with(Property::from_text("UID", uid))
                .with(Property::from_when("DTSTAMP", &now))
                .with(Property::from_when("CREATED", &now));
            object = Component::calendar();
            object.components.push(entry);
        }
        self.change(&mut object, data, context)?;
        Ok(object)
    }

    /// Applies a `Change`. Returns whether the client must be sent the item again. That is needed if exceptions have changed too, or
    /// a value has moved into an element that the client believes to be empty, so that the client's next change would delete that
    /// value.
    pub fn change(
        self,
        object: &mut Component,
        data: &Element,
        context: &ItemContext,
    ) -> Result<bool, ItemError> {
        if !self.holds(object) {
            return Err(ItemError::NotFound);
        }
        // From version 16.0, `Supported` has no effect on events (MS-ASCAL §3.1.5.3).
        let ignores_supported = self == Self::Event && context.version >= Version::V16_0;
        let supported = if ignores_supported { 0 } else { context.supported };
        let edit = ItemEdit::new(self.show(object, context).unwrap_or_default(), data, supported);
        let (zones, mut has_other_changes) = (context.zones(object), false);
        match (self, object.main_mut()) {
            (Self::Task, Some(entry)) => task::change(entry, &edit, &zones, context)?,
            (Self::Note, Some(entry)) => note::change(entry, &edit, context),
            (Self::Event, _) => has_other_changes = series::change(object, &edit, context)?,
            _ => contact::change(object, &edit, context)?,
        }
        let shown = self.show(object, context).unwrap_or_default();
        let can_move =
            |tag| tag == cal::Reminder || tag == crate::tags::tasks::ReminderTime || slots::is_slot(tag);
        Ok(has_other_changes
            || shown
                .iter()
                .any(|it| can_move(it.tag) && edit.value(it.tag).is_none()))
    }
}

#[cfg(test)]
mod tests;
