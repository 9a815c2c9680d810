//! The formats of Exchange ActiveSync: WBXML, sync keys, and items as iCalendar and vCard.
