//! Gives free memory back to the system.

use std::time::Duration;

use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(10);

/// The idle timeout of Tokio's blocking threads. Tokio gives work to idle threads in turn, so with its default of 10 s none ever
/// ends on a busy server. Each holds partly used pages of the allocator, which costs a tenth more memory in all.
pub(crate) const IDLE_THREAD_LIFETIME: Duration = Duration::from_millis(100);

/// Lets mimalloc return unused pages after one second instead of four. A busy server frees several MiB in each second, so the longer
/// wait raises its peak.
pub(crate) fn shorten_purge_delay() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
}

/// Runs for ever. mimalloc itself releases memory only when more is freed later, so a quiet server would keep that of its last
/// password hashes: 19 MiB for each.
pub(crate) async fn release_free_memory() {
    loop {
        sleep(INTERVAL).await;
        auth::password::release_spare_memory();
        mimalloc::collect(true);
    }
}

#[cfg(test)]
mod tests {
    /// With them, each thread has pages of 4 MiB for each size from 84 to 512 KiB. Chunks of messages come in all these sizes, and
    /// leave most of such pages unused: a busy server takes half as much memory again.
    #[test]
    fn mimalloc_has_no_large_pages() {
        assert_eq!(mimalloc::good_size(300 << 10), 300 << 10);
    }
}
