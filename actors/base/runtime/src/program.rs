//! Runs a program that the configuration names.

use std::{
    io,
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{io::AsyncReadExt as _, net::unix::pipe, time::sleep};

/// How often it is checked whether the program has ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a program without input until it ends. If the future is dropped, the program and its children are killed.
///
/// # Errors
/// When it cannot be started, or its exit status is not 0.
pub async fn run_program(mut command: Command) -> io::Result<()> {
    let mut child = KillOnDrop(command.stdin(Stdio::null()).process_group(0).spawn()?);
    // It has the writing ends of pipes, whose readers wait until those are closed.
    drop(command);
    loop {
        match child.0.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None => sleep(CHECK_INTERVAL).await,
        }
    }
}

/// The same, and returns its standard output.
///
/// # Errors
/// Also when that has more than `limit` bytes.
pub async fn program_output(mut command: Command, limit: u64) -> io::Result<Vec<u8>> {
    let (reader, writer) = io::pipe()?;
    command.stdout(writer);
    let mut reader = pipe::Receiver::from_owned_fd(reader.into())?.take(limit + 1);

    let read = async move {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).await?;
        if bytes.len() as u64 > limit {
            return Err(io::Error::other("the output is too long"));
        }
        Ok(bytes)
    };
    Ok(tokio::try_join!(read, run_program(command))?.0)
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            drop(self.0.kill().and_then(|()| self.0.wait()));
        }
    }
}
