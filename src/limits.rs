//! Raises the process's limit of open files (file descriptors), and derives the connection limit from it.

use config::ServerConfig;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The number of file descriptors that connections may not use, so that the store can always open its files.
const RESERVED: u64 = 384;

/// Raises the soft limit of open files to the hard limit, and returns the limit in force.
pub fn raise_descriptors() -> u64 {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    // A failure is ignored: the server then allows fewer connections.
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
