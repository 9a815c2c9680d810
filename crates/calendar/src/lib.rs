//! iCalendar and vCard: editing, time zones, recurrence and invitations.
