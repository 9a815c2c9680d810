//! The limits that the session announces, and those of responses.

/// The largest request, in bytes.
pub const MAX_SIZE_REQUEST: usize = 10_000_000;
/// The most method calls in a request.
pub const MAX_CALLS_IN_REQUEST: usize = 64;
/// The most objects in a `/get`.
pub const MAX_OBJECTS_IN_GET: usize = 1000;
/// The most objects that a `/set` creates, updates and destroys together: as many messages as one command of the store takes.
pub const MAX_OBJECTS_IN_SET: usize = 400;
/// The most ids in the response to a `/query` or `/changes`.
pub const MAX_QUERY_LIMIT: usize = 5000;
/// The size limit for a result, as measured by [`json_size`](crate::json_size). No further call is begun once the earlier results
/// together exceed it.
pub const MAX_RESPONSE_SIZE: usize = 32 << 20;
/// The collations by which a `/query` can sort. RFC 4790
pub const COLLATIONS: [&str; 2] = ["i;ascii-casemap", "i;unicode-casemap"];
