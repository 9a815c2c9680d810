//! Contacts (RFC 9610), calendars (draft-ietf-jmap-calendars-33) and principals (RFC 9670) over JMAP.
//!
//! The objects are the collections and items of CardDAV and CalDAV. All writes go through [`groupware::User`], which checks
//! rights and limits and sends invitations.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod blobs;
mod card_index;
mod collections;
mod error;
mod events;
mod items;
mod principals;
mod query;
pub mod reminders;
mod search;
mod set;
mod state;
mod view;

use calendar::MAX_ATTENDEES;
use directory::credentials::access::Access;
use jmap_server::{AccountPart, Capability, JmapMethod, account_id};
use serde_json::{Value, json};

use crate::{
    principals::DerivedType::{Identity, Notification, Principal},
    view::ItemType::{Card, Event},
};

/// All capabilities of this crate.
pub static CAPABILITIES: [&Capability; 6] =
    [&CONTACTS, &CALENDARS, &PARSE, &PRINCIPALS, &OWNER, &AVAILABILITY];

/// Wraps a function as a [`JmapMethod`]. `$first` is passed before the call and its arguments.
macro_rules! method {
    ($scope:ident $name:literal, $function:path $(, $first:expr)?) => {
        JmapMethod::$scope($name, |call, args| Box::pin(async { Ok($function($($first,)? call, args).await?) }))
    };
}

fn has_contacts(access: &Access) -> bool {
    access.collections(Card.collection_kind()).is_some()
}

fn has_calendars(access: &Access) -> bool {
    access.collections(Event.collection_kind()).is_some()
}

static CONTACTS: Capability = Capability {
    uri: "urn:ietf:params:jmap:contacts",
    account: |call, store| {
        let limits = json!({ "maxAddressBooksPerCard": 1, "mayCreateAddressBook": call.has_owner_rights() });
        Ok(view::has_collections(Card, call, store)?.then_some(limits))
    },
    is_shared: true,
    methods: &[
        method!(read "AddressBook/get", collections::get, Card).for_restricted_if(has_contacts),
        method!(read "AddressBook/changes", collections::changes, Card).for_restricted_if(has_contacts),
        method!(write "AddressBook/set", collections::set, Card).with_state_of(AccountPart::Contacts),
        method!(read "ContactCard/get", items::get, Card).for_restricted_if(has_contacts),
        method!(read "ContactCard/changes", items::changes, Card).for_restricted_if(has_contacts),
        method!(read "ContactCard/query", query::query, Card).for_restricted_if(has_contacts),
        method!(read "ContactCard/queryChanges", query::query_changes, Card).for_restricted_if(has_contacts),
        method!(write "ContactCard/set", set::set, Card)
            .with_state_of(AccountPart::Contacts)
            .for_restricted_if(has_contacts),
        method!(write "ContactCard/merge", set::merge),
        method!(write "ContactCard/copy", set::copy, Card)
            .with_state_of(AccountPart::Contacts)
            .for_restricted_if(has_contacts),
    ],
    states: |call, store| Ok(collections::states(Card, call, store)?),
    blobs: Some(('P', |call, store, id| Ok(blobs::open(call, store, id)?))),
    ..Capability::EMPTY
};

static CALENDARS: Capability = Capability {
    uri: principals::CALENDARS,
    account: |call, store| {
        let limits = json!({
            "maxCalendarsPerEvent": 1,
            "minDateTime": "0001-01-01T00:00:00Z",
            "maxDateTime": "9999-01-01T00:00:00Z",
            "maxExpandedQueryDuration": format!("P{}D", events::MAX_DAYS),
            "maxParticipantsPerEvent": MAX_ATTENDEES,
            "mayCreateCalendar": call.has_owner_rights(),
        });
        Ok(view::has_collections(Event, call, store)?.then_some(limits))
    },
    is_shared: true,
    methods: &[
        method!(read "Calendar/get", collections::get, Event).for_restricted_if(has_calendars),
        method!(read "Calendar/changes", collections::changes, Event).for_restricted_if(has_calendars),
        method!(write "Calendar/set", collections::set, Event).with_state_of(AccountPart::Calendars),
        method!(read "CalendarEvent/get", items::get, Event).for_restricted_if(has_calendars),
        method!(read "CalendarEvent/changes", items::changes, Event).for_restricted_if(has_calendars),
        method!(read "CalendarEvent/query", query::query, Event).for_restricted_if(has_calendars),
        method!(read "CalendarEvent/queryChanges", query::query_changes, Event)
            .for_restricted_if(has_calendars),
        method!(write "CalendarEvent/set", set::set, Event)
            .with_state_of(AccountPart::Calendars)
            .for_restricted_if(has_calendars),
        method!(write "CalendarEvent/copy", set::copy, Event)
            .with_state_of(AccountPart::Calendars)
            .for_restricted_if(has_calendars),
        method!(read "ParticipantIdentity/get", principals::get, Identity).for_restricted_if(has_calendars),
        method!(read "ParticipantIdentity/changes", principals::changes, Identity)
            .for_restricted_if(has_calendars),
        method!(write "ParticipantIdentity/set", principals::set, Identity),
        method!(read "CalendarEventNotification/get", principals::get, Notification)
            .for_restricted_if(has_calendars),
        method!(read "CalendarEventNotification/changes", principals::changes, Notification)
            .for_restricted_if(has_calendars),
        method!(read "CalendarEventNotification/query", principals::query, Notification)
            .for_restricted_if(has_calendars),
        method!(read "CalendarEventNotification/queryChanges", principals::query_changes, Notification)
            .for_restricted_if(has_calendars),
        method!(write "CalendarEventNotification/set", principals::set, Notification),
    ],
    states: |call, store| Ok(collections::states(Event, call, store)?),
    // A restricted credential may have calendars without contacts.
    blobs: Some(('P', |call, store, id| Ok(blobs::open(call, store, id)?))),
    ..Capability::EMPTY
};

static PARSE: Capability = Capability {
    uri: "urn:ietf:params:jmap:calendars:parse",
    is_shared: true,
    methods: &[method!(read "CalendarEvent/parse", items::parse).for_restricted_if(has_calendars)],
    ..Capability::EMPTY
};

static PRINCIPALS: Capability = Capability {
    uri: "urn:ietf:params:jmap:principals",
    account: |call, _| Ok(Some(json!({ "currentUserPrincipalId": account_id(call.user) }))),
    methods: &[
        method!(read "Principal/get", principals::get, Principal),
        method!(read "Principal/changes", principals::changes, Principal),
        method!(read "Principal/query", principals::query, Principal),
        method!(read "Principal/queryChanges", principals::query_changes, Principal),
        method!(write "Principal/set", principals::set, Principal),
        method!(read "ShareNotification/get", principals::get, Notification),
        method!(read "ShareNotification/changes", principals::changes, Notification),
        method!(read "ShareNotification/query", principals::query, Notification),
        method!(read "ShareNotification/queryChanges", principals::query_changes, Notification),
        method!(write "ShareNotification/set", principals::set, Notification),
    ],
    ..Capability::EMPTY
};

/// An account capability only: `session` returns no object, so the session's capabilities omit it. RFC 9670 §1.5.2
static OWNER: Capability = Capability {
    uri: "urn:ietf:params:jmap:principals:owner",
    session: |_| Value::Bool(true),
    account: |call, _| {
        let (principals, owner) = (account_id(call.user), account_id(call.account));
        Ok(Some(
            json!({ "accountIdForPrincipal": principals, "principalId": owner }),
        ))
    },
    is_shared: true,
    ..Capability::EMPTY
};

static AVAILABILITY: Capability = Capability {
    uri: "urn:ietf:params:jmap:principals:availability",
    account: |_, _| {
        Ok(Some(
            json!({ "maxAvailabilityDuration": format!("P{}D", events::MAX_DAYS) }),
        ))
    },
    methods: &[method!(read "Principal/getAvailability", principals::availability)],
    ..Capability::EMPTY
};
