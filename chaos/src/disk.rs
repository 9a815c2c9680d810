//! Small file systems in memory that can be filled. Only root may mount them.

use std::{
    fs::{self, File},
    io::{ErrorKind, Write as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, ensure};
use rustix::fs::statvfs;
use testkit::retry;

use crate::run::Run;

/// The file that fills the disk.
const FILLER: &str = "filler";

/// A small file system. Its content is lost when it is dropped.
pub(crate) struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    /// Mounts one of this size at a path; `None` when that is not allowed here.
    pub(crate) fn mount(path: &Path, mebibytes: u32) -> anyhow::Result<Option<Self>> {
        fs::create_dir_all(path)?;
        let size = format!("size={mebibytes}m");
        let mut mount = Command::new("mount");
        mount
            .args(["-t", "tmpfs", "-o", &size, "tmpfs"])
            .arg(path)
            .stderr(Stdio::null());
        let mounted = mount.status().is_ok_and(|status| status.success());
        Ok(mounted.then(|| Self {
            path: path.to_owned(),
        }))
    }

    /// Takes space until only this much is free.
    pub(crate) fn leave(&self, octets: u64) -> anyhow::Result<()> {
        let mut filler = File::options()
            .create(true)
            .append(true)
            .open(self.path.join(FILLER))?;
        loop {
            let stat = statvfs(&self.path)?;
            if stat.f_bavail.saturating_mul(stat.f_frsize) <= octets {
                return Ok(());
            }
            match filler.write(&[0x55; 4096]) {
                Err(full) if full.kind() == ErrorKind::StorageFull => return Ok(()),
                written => drop(written?),
            }
        }
    }

    /// Frees that space.
    pub(crate) fn clear(&self) -> anyhow::Result<()> {
        fs::remove_file(self.path.join(FILLER)).context("the space cannot be freed")
    }

    /// Makes it so small that only this much is free, which is faster than filling it.
    pub(crate) async fn shrink(&self, free: u64) -> anyhow::Result<()> {
        // It fails if more was written meanwhile.
        retry("the disk shrinks", async || {
            let stat = statvfs(&self.path)?;
            self.resize((stat.f_blocks - stat.f_bfree) * stat.f_frsize + free)
        })
        .await
    }

    /// Changes its size.
    pub(crate) fn resize(&self, octets: u64) -> anyhow::Result<()> {
        let options = format!("remount,size={octets}");
        let mount = Command::new("mount")
            .args(["--options-mode=ignore", "-o", &options])
            .arg(&self.path)
            .output()?;
        ensure!(
            mount.status.success(),
            "{}",
            String::from_utf8_lossy(&mount.stderr)
        );
        Ok(())
    }

    /// Copies the content beside it, so that a failure can be examined.
    pub(crate) fn save(&self) -> anyhow::Result<()> {
        let copy = self.path.with_extension("saved");
        let copied = Command::new("cp").arg("-a").args([&self.path, &copy]).status()?;
        ensure!(
            copied.success(),
            "the data cannot be copied to {}",
            copy.display()
        );
        Ok(())
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A server that is being killed may have files open for a moment.
        let _ = Command::new("umount").arg("-l").arg(&self.path).status();
    }
}

/// Runs a task with an empty data directory on a small disk of its own, whose content is saved when that fails.
pub(crate) async fn on_small_disk(
    run: &mut Run,
    name: &str,
    mebibytes: u32,
    task: impl AsyncFnOnce(&mut Run, &SmallDisk) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    run.use_data(name)?;
    let Some(disk) = SmallDisk::mount(run.home.data(), mebibytes)? else {
        run.notes
            .push(format!("{name}: skipped, no file system can be mounted"));
        return Ok(());
    };
    let done = task(run, &disk).await;
    if done.is_err() {
        disk.save()?;
    }
    done
}
