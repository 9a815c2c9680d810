//! Tunes the allocator mimalloc, so that the server returns free memory to the operating system.

use std::time::Duration;

use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(10);

/// The idle timeout of Tokio's blocking threads. Tokio gives work to idle threads in turn, so with the default of 10 s no thread ever
/// ends on a busy server. Each thread holds partly used pages of the allocator, which costs 10 % more memory in total.
pub(crate) const IDLE_THREAD_LIFETIME: Duration = Duration::from_millis(100);

/// Lets mimalloc return unused pages after one second instead of four. A busy server frees several MiB per second, so the longer delay
/// raises its peak memory use.
pub(crate) fn shorten_purge_delay() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
}

/// Returns free memory to the system periodically, and never ends. mimalloc itself releases memory only during a later `free`, so an
/// idle server would keep the memory of its last password hashes: 19 MiB per hash.
pub(crate) async fn release_free_memory() {
    loop {
        sleep(INTERVAL).await;
        auth::password::release_spare_memory();
        mimalloc::collect(true);
    }
}

#[cfg(test)]
mod tests {
    /// With mimalloc's large pages, each thread has pages of 4 MiB for each size class from 84 to 512 KiB. Message chunks come in all
    /// these sizes, and leave most of such pages unused: a busy server needs 50 % more memory.
    #[test]
    fn mimalloc_has_no_large_pages() {
        assert_eq!(mimalloc::good_size(300 << 10), 300 << 10);
    }
}
