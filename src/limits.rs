//! The limit of open files (file descriptors).

use config::ServerConfig;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors that connections cannot use: the store must always be able to open its files.
const RESERVED: u64 = 384;

/// Raises the soft limit to the hard limit, and returns the limit in force.
pub fn raise_descriptors() -> u64 {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    // If it fails, fewer connections are allowed.
    let _ = setrlimit(Resource::Nofile, raised);
    descriptors()
}

/// How many connections may be open: `server.max_connections`, or fewer if there are not enough descriptors.
#[must_use]
pub fn connections(server: &ServerConfig) -> usize {
    let (configured, possible) = (
        server.max_connections,
        descriptors().saturating_sub(RESERVED).max(1),
    );
    if possible < configured.into() && configured != ServerConfig::default().max_connections {
        tracing::warn!(
            target: "angarium",
            configured,
            possible,
            "server.max_connections is higher than the limit of open files allows",
        );
    }
    usize::try_from(possible.min(configured.into())).unwrap_or(usize::MAX)
}

fn descriptors() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}
