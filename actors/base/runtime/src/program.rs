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
/// Fails if the program cannot be started, or its exit status is not 0.
pub async fn run_program(mut command: Command) -> io::Result<()> {
    let mut child = KillOnDrop(command.stdin(Stdio::null()).process_group(0).spawn()?);
    // `command` holds the write ends of the pipes, and their readers wait until these are closed.
    drop(command);
    loop {
        match child.0.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None => sleep(CHECK_INTERVAL).await,
        }
    }
}

/// Like [`run_program`], but returns the program's standard output.
///
/// # Errors
/// Fails like [`run_program`], and also if the output has more than `limit` bytes.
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
