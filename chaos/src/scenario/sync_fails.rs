//! A sync fails because the storage below the file system is full for a moment, as thin storage can be. Linux drops the pages
//! that it could not write, but shows them to readers until the file system is mounted again.
//!
//! The loop driver makes it harder: it confirms a write of which only the beginning had room. So the last messages that were
//! answered 250 before the server ends may be in the page cache alone.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::ensure;
use testkit::pause;

use crate::{disk::SmallDisk, load::Tolerance, run::Run};

/// How long sessions send before the sync fails, and again after the restart.
const LOAD: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(600));

/// Size of the file system: more than there is below it, which is 64 MiB.
const SIZE: u64 = 512 << 20;

/// All metadata, the journal of the file system included, is at its beginning. That much always has storage: only data is lost.
const METADATA: u64 = 8 << 20;

/// Options of mkfs.ext4 for that.
const FORMAT: &str = "-q -b 4096 -N 4096 -J size=4 -E packed_meta_blocks=1,lazy_itable_init=0,nodiscard";

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    for round in 0..(run.effort.process_kills / 6).max(1) {
        run.use_data(&format!("thin-disk-{round}"))?;
        let Some(disk) = ThinDisk::mount(run.home.data())? else {
            run.notes
                .push("skipped: no file system can be mounted on a loop device".to_owned());
            return Ok(());
        };
        let done = fail(run, &disk).await;
        if done.is_err() {
            disk.storage.save()?;
        }
        done?;
    }
    Ok(())
}

async fn fail(run: &mut Run, disk: &ThinDisk) -> anyhow::Result<()> {
    let mut process = run.start_process(2).await?;
    let mut load = run.load();
    load.senders(8, 0..2, Tolerance::Anything, &mut run.rng);
    pause(run.between(LOAD.0, LOAD.1)).await;
    disk.storage.leave(0)?;
    let status = process.ended().await?;
    ensure!(
        !status.success(),
        "a sync failed and the server ended with {status}"
    );
    run.mark_server_down();
    disk.storage.clear()?;
    let start = Instant::now();
    let process = run.start_process(0).await?;
    run.fault(Some(start.elapsed()));
    pause(run.between(LOAD.0, LOAD.1)).await;
    load.stop().await?;
    run.mark_server_down();
    process.stop().await?;
    disk.remount()?;
    run.finish_process().await
}

/// An ext4 file system on storage that is smaller than itself.
struct ThinDisk {
    path: PathBuf,
    image: PathBuf,
    storage: SmallDisk,
}

impl ThinDisk {
    /// Mounts one at a path; `None` when that is not allowed here.
    fn mount(path: &Path) -> anyhow::Result<Option<Self>> {
        let below = path.with_extension("storage");
        let Some(storage) = SmallDisk::mount(&below, 64)? else {
            return Ok(None);
        };
        let image = below.join("image");
        let file = fs::File::create(&image)?;
        file.set_len(SIZE)?;
        let formatted = Command::new("mkfs.ext4")
            .args(FORMAT.split(' '))
            .arg(&image)
            .status();
        if !formatted.is_ok_and(|status| status.success()) {
            return Ok(None);
        }
        rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, METADATA)?;
        fs::create_dir_all(path)?;
        let disk = Self {
            path: path.to_owned(),
            image,
            storage,
        };
        Ok(disk.mount_image()?.then_some(disk))
    }

    fn mount_image(&self) -> anyhow::Result<bool> {
        let mut mount = Command::new("mount");
        Ok(mount
            .args(["-o", "loop"])
            .args([&self.image, &self.path])
            .status()?
            .success())
    }

    /// Empties the page cache, as a reboot does.
    fn remount(&self) -> anyhow::Result<()> {
        let unmounted = Command::new("umount").arg(&self.path).status()?;
        ensure!(unmounted.success(), "the file system cannot be unmounted");
        ensure!(self.mount_image()?, "the file system cannot be mounted again");
        Ok(())
    }
}

impl Drop for ThinDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.path).status();
    }
}
