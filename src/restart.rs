//! Restarts the server by executing the program again in the same process, which works with and without a service manager.

use std::{
    env, io,
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::{Command, ExitCode},
};

use anyhow::Context as _;

use crate::privileges;

/// `EX_TEMPFAIL` of sysexits.h.
const TEMPORARY_FAILURE: u8 = 75;

/// How this process was started. Must be recorded at startup, because an upgrade may replace the executable later.
pub(crate) struct Launch {
    program: io::Result<PathBuf>,
    is_socket_activated: bool,
}

impl Launch {
    pub(crate) fn current(is_socket_activated: bool) -> Self {
        Self {
            program: env::current_exe(),
            is_socket_activated,
        }
    }

    /// Replaces this process by a new run of the program. With socket activation it returns the exit code 75 instead, so that systemd
    /// restarts the service: only systemd can pass the sockets again.
    pub(crate) fn repeat(self, has_changed_user: bool) -> anyhow::Result<ExitCode> {
        if self.is_socket_activated {
            return Ok(ExitCode::from(TEMPORARY_FAILURE));
        }
        if has_changed_user {
            privileges::keep_over_exec().context("cannot keep the right to bind ports")?;
        }
        let failure = match self.program {
            Ok(program) => Command::new(program).args(env::args_os().skip(1)).exec(),
            Err(why) => why,
        };
        Err(failure).context("cannot restart; start the server again")
    }
}
