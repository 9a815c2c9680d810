//! Panics that no actor owns: panics in plain threads, in the tasks of libraries, and in tasks spawned outside
//! [`crate::Tasks`]. This module also has the functions that catch a panic.
//!
//! [`watch_panics`] installs a hook that collects unowned panics, and [`crate::Running::list_unowned_panics`] turns them into
//! crash reports. The hook does not log, because the thread that panics may hold a lock of the log.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::pin::Pin;
use std::sync::{LazyLock, Once};
use std::task::Poll;
use std::thread;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::crash::{CRASH_REPORTS, truncate_text};

/// The actor class that a crash report shows for a panic outside any actor, such as in a plain thread.
pub const UNOWNED_CLASS: &str = "unowned";

/// The text of a panic from [`crate::Running::inject_panic`].
pub const INJECTED_PANIC: &str = "an injected fault";

/// Panics that have no crash report yet, the oldest first.
static UNREPORTED_PANICS: Mutex<VecDeque<UnownedPanic>> = Mutex::new(VecDeque::new());
/// Notified when a panic was added to `UNREPORTED_PANICS`.
static PANIC_ADDED: Notify = Notify::const_new();

/// The description of the first panic in a thread or task that is marked [`Essential`].
static FIRST_ESSENTIAL_PANIC: LazyLock<watch::Sender<Option<String>>> =
    LazyLock::new(|| watch::Sender::new(None));

thread_local! {
    /// Whether code on this thread is running inside [`catch_panic`]. If so, its caller reports a panic, and the panic hook must not.
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };

    /// The text of this thread's latest panic, which an [`Essential`] guard reports when the panic unwinds through it.
    static LATEST_PANIC_TEXT: RefCell<Option<String>> = const { RefCell::new(None) };
}

pub(crate) struct UnownedPanic {
    /// The name of the thread, or of the work that has panicked.
    pub(crate) place: String,
    pub(crate) text: String,
}

/// Installs the process's panic hook; further calls do nothing. Each panic is still printed on standard error.
pub fn watch_panics() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            print(panic);
            record_panic_in_hook(panic);
        }));
    });
}

fn record_panic_in_hook(panic: &PanicHookInfo<'_>) {
    let message = panic.payload_as_str().unwrap_or(NO_MESSAGE);
    let text = truncate_text(match panic.location() {
        Some(location) => format!("{message} (at {location})"),
        None => message.to_owned(),
    });

    // The thread may be ending, and may have dropped its thread-local variables already.
    let _ = LATEST_PANIC_TEXT.try_with(|latest| latest.replace(Some(text.clone())));

    if !IS_CAUGHT.get() {
        report_panic(thread::current().name().unwrap_or("unnamed thread"), text);
    }
}

/// Reports a panic that the caller has caught with [`crate::catching`] and that crashes no actor. The panic is logged, appears
/// in the list of crashes, and raises an alert.
pub fn report_panic(place: &str, text: String) {
    let mut unlisted = UNREPORTED_PANICS.lock();
    if unlisted.len() >= CRASH_REPORTS {
        unlisted.pop_front();
    }
    unlisted.push_back(UnownedPanic {
        place: place.to_owned(),
        text,
    });
    drop(unlisted);

    PANIC_ADDED.notify_waiters();
}

/// Waits for the oldest panic that has no crash report yet.
pub(crate) async fn next_unowned_panic() -> UnownedPanic {
    loop {
        let added = PANIC_ADDED.notified();
        if let Some(panic) = UNREPORTED_PANICS.lock().pop_front() {
            return panic;
        }
        added.await;
    }
}

/// Marks a thread or task that no actor owns, and without which the process cannot serve. Hold it in a local variable: if a
/// panic unwinds through that variable, [`essential_panic`] returns.
#[derive(Debug)]
#[must_use = "only a panic that drops this value is noticed"]
pub struct Essential(&'static str);

impl Essential {
    /// Creates the guard. `name` describes the thread or task in the error text "… has panicked", for example
    /// `"the writer of the Raft log"`.
    pub const fn new(name: &'static str) -> Self {
        Self(name)
    }
}

impl Drop for Essential {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }

        let description = match LATEST_PANIC_TEXT.try_with(RefCell::take) {
            Ok(Some(text)) => format!("{} has panicked: {text}", self.0),
            _ => format!("{} has panicked", self.0),
        };
        FIRST_ESSENTIAL_PANIC.send_modify(|first| {
            first.get_or_insert(description);
        });
    }
}

/// Waits until an [`Essential`] thread or task has panicked, and returns a description of the panic. The process should then
/// exit with an error.
pub async fn essential_panic() -> String {
    let mut fatal = FIRST_ESSENTIAL_PANIC.subscribe();
    loop {
        if let Some(description) = fatal.borrow_and_update().clone() {
            return description;
        }
        // The sender is static, so it is never dropped.
        let _ = fatal.changed().await;
    }
}

const NO_MESSAGE: &str = "a panic without a message";

/// A caught panic that is passed to the code that awaits the panicking work. If this value is dropped before that code takes it,
/// the panic is reported as a panic outside any actor.
pub(crate) struct CaughtPanic(Option<String>);

impl CaughtPanic {
    pub(crate) const fn new(text: String) -> Self {
        Self(Some(text))
    }

    /// Returns the panic message. The caller takes over the duty to report the panic.
    pub(crate) fn into_text(mut self) -> String {
        self.0.take().unwrap_or_else(|| NO_MESSAGE.to_owned())
    }

    /// Continues the panic on this thread.
    pub(crate) fn resume(self) -> ! {
        let text = self.into_text();

        // `resume_unwind` does not call the panic hook, so the hook's work is done here.
        LATEST_PANIC_TEXT.set(Some(text.clone()));
        if !IS_CAUGHT.get() {
            report_panic(thread::current().name().unwrap_or("unnamed thread"), text.clone());
        }
        panic::resume_unwind(Box::new(text))
    }
}

impl Drop for CaughtPanic {
    fn drop(&mut self) {
        if let Some(text) = self.0.take() {
            report_panic("abandoned work", text);
        }
    }
}

/// Calls `function` and catches its panic. The panic hook makes no crash report for such a panic, because the caller is responsible
/// for it.
pub(crate) fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    let was_caught = IS_CAUGHT.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(function));
    IS_CAUGHT.set(was_caught);

    result.map_err(|payload| {
        let text = match payload.downcast::<String>() {
            Ok(text) => *text,
            Err(payload) => (*payload.downcast_ref::<&str>().unwrap_or(&NO_MESSAGE)).to_owned(),
        };
        CaughtPanic::new(text)
    })
}

/// Awaits `future` and catches its panic, as [`catch_panic`] does for a function.
pub(crate) fn catching_panic<F: Future + ?Sized>(
    mut future: Pin<&mut F>,
) -> impl Future<Output = Result<F::Output, CaughtPanic>> {
    poll_fn(move |cx| match catch_panic(|| future.as_mut().poll(cx)) {
        Ok(poll) => poll.map(Ok),
        Err(panic) => Poll::Ready(Err(panic)),
    })
}

#[expect(clippy::panic, reason = "fault injection needs a real panic")]
pub(crate) fn injected_panic() -> ! {
    panic!("{INJECTED_PANIC}")
}

/// Calls a function and returns the message of a panic as an error.
pub(crate) fn catch_panic_as_text<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    catch_panic(function).map_err(CaughtPanic::into_text)
}

/// Awaits a future and returns the message of a panic as an error. The caller must report that panic: with
/// [`crate::Context::task_crashed`], with [`report_panic`], or by crashing.
pub fn catching<F: Future + ?Sized>(
    mut future: Pin<&mut F>,
) -> impl Future<Output = Result<F::Output, String>> {
    poll_fn(move |cx| match catch_panic_as_text(|| future.as_mut().poll(cx)) {
        Ok(poll) => poll.map(Ok),
        Err(panic) => Poll::Ready(Err(panic)),
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::{catch_panic_as_text, catching};

    #[tokio::test]
    async fn returns_the_message_of_a_panic() {
        assert_eq!(catching(pin!(async { 7 })).await, Ok(7));
        let panics = async { panic!("boom {}", 7) };
        assert_eq!(catching(pin!(panics)).await, Err::<(), _>("boom 7".to_owned()));
        assert_eq!(
            catch_panic_as_text(|| panic!("boom")),
            Err::<(), _>("boom".to_owned())
        );
        let odd = catch_panic_as_text(|| std::panic::panic_any(7));
        assert_eq!(odd, Err::<(), _>("a panic without a message".to_owned()));
    }
}
