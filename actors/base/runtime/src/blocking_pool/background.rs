//! Runs a job on a thread that gets only the CPU time that other threads leave.
//!
//! A thread without privileges cannot raise its priority again, and the threads of a pool are borrowed. So each pool thread has a
//! helper thread with the lowest priority, and waits for the helper.

use std::{
    cell::{Cell, OnceCell},
    io,
    sync::{Once, mpsc},
    thread,
};

use tokio::runtime::Handle;

type Work = Box<dyn FnOnce() + Send>;

thread_local! {
    /// The channel to this thread's low-priority helper thread. The helper ends when the channel is dropped at this thread's exit.
    static HELPER: OnceCell<io::Result<mpsc::Sender<Work>>> = const { OnceCell::new() };
    static IS_HELPER: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread has the lowest priority. A thread that it starts would inherit that.
pub(super) fn is_current_thread() -> bool {
    IS_HELPER.get()
}

/// Runs `work` on the low-priority helper thread, and returns when it is done. `work` must not panic.
pub(super) fn run(work: impl FnOnce() + Send + 'static) {
    let (done, is_done) = mpsc::sync_channel::<()>(0);
    let runtime = Handle::current();
    let work: Work = Box::new(move || {
        let _in_runtime = runtime.enter();
        work();
        drop(done);
    });

    let unsent = HELPER.with(|helper| match helper.get_or_init(start_helper) {
        Ok(helper) => helper.send(work).err().map(|refused| refused.0),
        Err(why) => {
            warn_once(why);
            Some(work)
        }
    });
    if let Some(work) = unsent {
        work();
    }

    // Nothing is ever sent: `recv` returns when the finished job closes the channel.
    let _ = is_done.recv();
}

fn start_helper() -> io::Result<mpsc::Sender<Work>> {
    let (helper, jobs) = mpsc::channel::<Work>();
    let serve = move || {
        IS_HELPER.set(true);

        if let Err(why) = take_lowest_priority() {
            warn_once(&why);
        }

        for work in jobs {
            work();
        }
    };
    #[expect(
        clippy::disallowed_methods,
        reason = "the priority of a borrowed thread cannot be restored; without this helper, jobs run on the caller's thread"
    )]
    thread::Builder::new()
        .name("busy-tenant".to_owned())
        .spawn(serve)?;
    Ok(helper)
}

/// Gives this thread the idle scheduling policy. With only the highest nice value, a waking thread would still wait for the end of this
/// thread's time slice.
#[cfg(target_os = "linux")]
fn take_lowest_priority() -> Result<(), thread_priority::Error> {
    use thread_priority::{
        NormalThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy, set_thread_priority_and_policy,
        thread_native_id,
    };

    let idle = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Idle);
    set_thread_priority_and_policy(thread_native_id(), ThreadPriority::Min, idle)
}

#[cfg(not(target_os = "linux"))]
fn take_lowest_priority() -> Result<(), thread_priority::Error> {
    thread_priority::set_current_thread_priority(thread_priority::ThreadPriority::Min)
}

fn warn_once(why: &dyn std::error::Error) {
    static WARNED: Once = Once::new();
    WARNED.call_once(
        || tracing::warn!(%why, "cannot lower the priority of a busy tenant; it may slow the others"),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The field `policy` of proc_pid_stat(5): 0 is SCHED_OTHER, and 5 SCHED_IDLE.
    fn policy() -> String {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        stat.rsplit_once(") ")
            .unwrap()
            .1
            .split(' ')
            .nth(38)
            .unwrap()
            .to_owned()
    }

    #[tokio::test]
    async fn only_the_helper_has_the_lowest_priority() {
        let before = policy();
        let (report, reported) = mpsc::channel();
        run(move || report.send((policy(), is_current_thread())).unwrap());

        assert_eq!(reported.try_recv().unwrap(), ("5".to_owned(), true));
        assert_eq!(policy(), before);
        assert!(!is_current_thread());
    }
}
