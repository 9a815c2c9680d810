//! Whether the server is idle, judged by the CPU time that it uses for anything but indexing.
//!
//! The indexer waits for idle time instead of running at the lowest priority. At that priority a step could take minutes on a busy
//! machine, and the erasure of an account waits for the step.

use std::{
    num::NonZero,
    thread,
    time::{Duration, Instant},
};

use rustix::time::{ClockId, clock_gettime};

/// The load is averaged over at least this long.
pub(crate) const WINDOW: Duration = Duration::from_millis(250);
/// The server is idle while it uses at most this part of all processors.
const IDLE_SHARE: f64 = 0.25;

pub(crate) struct Load {
    /// Seconds of CPU time that an idle server uses in a second at most.
    idle_rate: f64,
    /// When the window began, and the CPU time of the process until then.
    window: (Instant, Duration),
    /// The CPU time that indexing has used in the window.
    indexing: Duration,
    /// The verdict on the last complete window.
    was_idle: bool,
}

impl Load {
    pub(crate) fn of_this_process() -> Self {
        let processors = thread::available_parallelism().map_or(1, NonZero::get);
        Self::new(processors, Instant::now(), process_time())
    }

    fn new(processors: usize, now: Instant, used: Duration) -> Self {
        Self {
            idle_rate: IDLE_SHARE * processors as f64,
            window: (now, used),
            indexing: Duration::ZERO,
            was_idle: false,
        }
    }

    /// Leaves CPU time that indexing has used out of the load.
    pub(crate) fn discount(&mut self, indexing: Duration) {
        self.indexing += indexing;
    }

    pub(crate) fn is_idle(&mut self) -> bool {
        self.is_idle_at(Instant::now(), process_time())
    }

    fn is_idle_at(&mut self, now: Instant, used: Duration) -> bool {
        let (began, used_before) = self.window;
        if now - began >= WINDOW {
            let other_work = used.saturating_sub(used_before + self.indexing);
            self.was_idle = other_work <= (now - began).mul_f64(self.idle_rate);
            self.window = (now, used);
            self.indexing = Duration::ZERO;
        }
        self.was_idle
    }
}

/// The CPU time that this thread has used.
pub(crate) fn thread_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

fn process_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_work_makes_the_server_busy() {
        let millis = Duration::from_millis;
        let start = Instant::now();
        let mut load = Load::new(2, start, millis(0));
        assert!(!load.is_idle_at(start + millis(100), millis(0)));
        assert!(load.is_idle_at(start + millis(1000), millis(400)));

        load.discount(millis(500));
        assert!(load.is_idle_at(start + millis(2000), millis(1300)));
        assert!(!load.is_idle_at(start + millis(3000), millis(2200)));
        assert!(!load.is_idle_at(start + millis(3100), millis(2200)));
        assert!(load.is_idle_at(start + millis(3300), millis(2200)));
    }
}
