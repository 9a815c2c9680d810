//! The XML and header fields of WebDAV, CalDAV and CardDAV.
