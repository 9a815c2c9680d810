//! Metrics of this process from /proc. On systems without it nothing is recorded.

use std::fs;

use telemetry::{
    PROCESS_CPU_MILLISECONDS, PROCESS_DESCRIPTORS_LIMIT, PROCESS_DESCRIPTORS_OPEN, PROCESS_MEMORY_RESIDENT,
    PROCESS_THREADS_RUNNING,
};

/// The unit of processor times in /proc (`USER_HZ`), which is the same on all architectures.
const TICKS_PER_SECOND: u64 = 100;

/// Reads and records the metrics. Blocks: listing the descriptors of many connections takes some milliseconds.
pub(super) fn sample() {
    let read = |name| fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    let status = read("status");
    if let Some(kibibytes) = number_after("VmRSS:", &status) {
        PROCESS_MEMORY_RESIDENT.set(kibibytes.saturating_mul(1_024));
    }
    if let Some(threads) = number_after("Threads:", &status) {
        PROCESS_THREADS_RUNNING.set(threads);
    }
    if let Some(ticks) = ticks(&read("stat")) {
        PROCESS_CPU_MILLISECONDS.reached(ticks.saturating_mul(1_000 / TICKS_PER_SECOND));
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        // One of the listed descriptors is the one for reading this directory.
        PROCESS_DESCRIPTORS_OPEN.set(open.count().saturating_sub(1) as u64);
    }
    if let Some(soft_limit) = number_after("Max open files", &read("limits")) {
        PROCESS_DESCRIPTORS_LIMIT.set(soft_limit);
    }
}

/// The first number of the line that begins with `name`.
pub(crate) fn number_after(name: &str, text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Processor time in user and kernel mode, from /proc/self/stat.
fn ticks(text: &str) -> Option<u64> {
    // The second field is the program name in brackets, which may contain anything; user time is the 14th field.
    let (_, fields) = text.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(11).map(str::parse::<u64>);
    Some(times.next()?.ok()?.saturating_add(times.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_parsed() {
        let status = "Name:\ta b\nVmRSS:\t   12345 kB\nThreads:\t7\n";
        assert_eq!(number_after("VmRSS:", status), Some(12_345));
        assert_eq!(number_after("Threads:", status), Some(7));
        let stat = "42 (a) b (c)) S 1 42 42 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 7 0 1000 1 1";
        assert_eq!(ticks(stat), Some(300));
        let limits = "Limit                     Soft Limit           Hard Limit           Units     \n\
                      Max open files            1024                 524288               files     \n";
        assert_eq!(number_after("Max open files", limits), Some(1_024));
    }

    #[test]
    fn malformed_text_has_no_values() {
        for text in ["", ")", "1 (a) S 1", "Max open files unlimited", "\u{fffd}"] {
            assert_eq!(ticks(text), None);
            assert_eq!(number_after("Max open files", text), None);
        }
    }
}
