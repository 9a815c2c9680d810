//! What the operating system tells about time, besides the time itself.

use std::{env, fs, path::Path, time::Duration};

use nix::time::ClockId;

const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";

/// An environment variable with the boot id. The systemd unit sets it, because its sandbox hides `/proc/sys`.
const BOOT_ID_VARIABLE: &str = "BOOT_ID";

const SYNCHRONISED_FILE: &str = "/run/systemd/timesync/synchronized";

/// The uptime clock. It includes time in suspend, so that waking up is not taken for a clock jump.
#[cfg(target_os = "linux")]
const UPTIME: ClockId = ClockId::CLOCK_BOOTTIME;
#[cfg(not(target_os = "linux"))]
const UPTIME: ClockId = ClockId::CLOCK_MONOTONIC;

/// Milliseconds since the boot. They are read through libc, where the tests that let time pass can change them.
pub(super) fn uptime_millis() -> u64 {
    // Every supported kernel has this clock. Without it, the time that is derived from the uptime would stand still, which raises the
    // alert about a clock jump.
    let uptime = UPTIME.now().map_or(Duration::ZERO, Duration::from);
    u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX)
}

/// The id of the machine's current boot; none if the system does not tell. Blocks.
pub(super) fn boot_id() -> Option<String> {
    let id = fs::read_to_string(BOOT_ID_FILE)
        .or_else(|_| env::var(BOOT_ID_VARIABLE))
        .ok()?;
    // The kernel writes the boot id with hyphens, systemd without.
    let id = id.trim().replace('-', "");
    (!id.is_empty()).then_some(id)
}

/// Whether a time server has set the system's clock since the boot. Only systemd-timesyncd reports this. Blocks.
pub(super) fn is_synchronised() -> bool {
    Path::new(SYNCHRONISED_FILE).exists()
}
