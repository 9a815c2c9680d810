//! WebDAV, CalDAV and CardDAV on the web listener.
