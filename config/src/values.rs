//! Types of values that several sections have.

pub(crate) mod byte_size;
pub(crate) mod duration;
pub(crate) mod endpoint;
pub(crate) mod network;
pub(crate) mod prefix;
pub(crate) mod secret;
pub(crate) mod url;
pub(crate) mod window;
