//! The server's own records about meetings, kept apart from the copy in the calendar, which clients rewrite and delete.

use std::time::Duration;

use message::{AccountId, EmailAddress, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    MeetingRecord: "record of a meeting",
    FormerAddress: "former address of an account",
}

/// The cluster's format level (the newest data format that all its nodes support) from which the records of meetings and former
/// addresses are written.
pub const MEETINGS_FORMAT_LEVEL: u32 = 12;

/// How long the record of a meeting outlives the meeting.
pub const MEETING_RETENTION: Duration = Duration::from_hours(180 * 24);

/// What the server remembers for one account about a meeting (the event or task with one iCalendar UID), apart from the copy in
/// the calendar.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeetingRecord {
    /// The meeting's iCalendar UID, by which the background cleanup finds out whether a calendar still has the meeting.
    pub uid: String,
    /// The SEQUENCE and DTSTAMP of the newest scheduling messages (invitations and updates) that the account has sent as the
    /// organizer.
    pub sent: Option<MeetingRevision>,
    /// The ORGANIZER, and the SEQUENCE and DTSTAMP, of the newest scheduling messages (invitations and updates) that the account
    /// has received.
    pub received: Option<(String, MeetingRevision)>,
    /// Whether the received scheduling messages have cancelled the whole meeting.
    pub is_cancelled: bool,
    /// DTSTAMP of the last reply that the account has sent as an attendee, in Unix seconds.
    pub replied_at: Option<i64>,
    /// Whether the account has cancelled its own meeting by deleting it.
    pub is_withdrawn: bool,
    /// Whether the account, as the organizer, was renamed and the attendees still know it by a former address.
    pub is_organizer_renamed: bool,
    /// The addresses that have organized the meeting, or that the user has confirmed as speaking for its organizer.
    pub organizers: Vec<String>,
    /// The local accounts that the addresses in the meeting belong to.
    pub people: Vec<MeetingPerson>,
    /// Whether the meeting is known to have been deleted from all calendars of the account.
    pub is_deleted: bool,
    /// When the background cleanup next checks whether a calendar still has the meeting. That check removes this record only if
    /// the meeting was already known to be deleted.
    pub check_at: Timestamp,
}

/// The revision of a meeting that an organizer's scheduling messages have reached, as SEQUENCE and DTSTAMP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeetingRevision {
    /// The iCalendar SEQUENCE of the recurring event as a whole, or of the event if it does not recur.
    pub series: u32,
    /// The highest iCalendar SEQUENCE of any occurrence of the meeting.
    pub highest: u32,
    /// The latest DTSTAMP, in Unix seconds.
    pub stamp: i64,
}

/// An account that takes part in a meeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeetingPerson {
    /// A hash of the participant's email address. The address itself is not stored, because a thousand addresses of the maximum
    /// length would not fit into a record.
    pub address: [u8; 16],
    /// The account that had the address when it became part of the meeting.
    pub account: AccountId,
    /// Whether the stored copy of the meeting no longer lists this address, but lists another address of the same account, as
    /// after a rename.
    pub is_replaced: bool,
}

/// An address that an account had before it was renamed. The record is removed with the account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerAddress {
    /// The address, which may still be an alias of the account.
    pub address: EmailAddress,
    /// The renamed account.
    pub account: AccountId,
    /// When the account was renamed.
    pub until: Timestamp,
    /// Whether the former address was replaced by the current address in the account's own meetings.
    pub is_replaced: bool,
}
