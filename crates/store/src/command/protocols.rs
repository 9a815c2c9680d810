//! The protocol names recorded in the history of messages that the server sends on behalf of a tenant.

/// The protocol name recorded in the history of a message that a Sieve script has sent. Such a message counts as sent by the
/// tenant.
pub const SCRIPT_PROTOCOL: &str = "sieve";

/// The protocol name recorded in the history of a copy of a mailing list post that leaves this server. Such a message counts as
/// sent by the tenant.
pub const LIST_PROTOCOL: &str = "list";
