//! How much of `server.memory` is left.

use std::{fs, io};

use config::Config;

use crate::sampler::process::number_after;

/// The memory of this process against its limit, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUse {
    /// Anonymous resident memory (`RssAnon`). The page cache and the program's code are not counted.
    pub used: u64,
    /// The limit from the setting `server.memory`.
    pub limit: u64,
}

impl MemoryUse {
    /// The present use, if there is a limit.
    ///
    /// # Errors
    /// If `/proc` is not mounted.
    pub fn now(config: &Config) -> io::Result<Option<Self>> {
        let limit = config.server.memory.as_bytes();
        if limit == 0 {
            return Ok(None);
        }

        let status = fs::read_to_string("/proc/self/status")?;
        let kibibytes = number_after("RssAnon:", &status).ok_or(io::ErrorKind::InvalidData)?;
        Ok(Some(Self {
            used: kibibytes << 10,
            limit,
        }))
    }

    /// Bytes left for new connections. A tenth of the limit is reserved for open ones.
    #[must_use]
    pub const fn room(self) -> u64 {
        (self.limit / 10 * 9).saturating_sub(self.used)
    }
}
