//! Keywords that cannot be labels, because mail clients act on them: Thunderbird takes a message with `junk` for spam.

/// The reserved keywords, in lower case. The web app has the same list (ui/mail/label-store.ts). Keywords that begin with `$` are no
/// labels either.
pub const RESERVED_KEYWORDS: &[&str] = &["junk", "nonjunk", "notjunk", "forwarded", "redirected", "old"];
