//! The mailbox of a running actor, with the counters that administrators see. The counters are atomics, so they can be read
//! without asking the actor.

use std::any::Any;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use ractor::{ActorCell, MessagingErr};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::crash::Subject;
use crate::inspection::Inspection;

/// One item in a mailbox: a message for the actor's own code, or a request of the supervision framework.
pub(crate) enum Envelope {
    Message(SentMessage),
    Control(Control),
}

impl ractor::Message for Envelope {}

/// A type-erased message for any class of actor. [`crate::Address`] ensures that it has the type that the receiver expects.
pub(crate) type AnyMessage = Box<dyn Any + Send>;

/// A message in a mailbox, with the time at which it was sent and what it is about (its subject).
pub(crate) struct SentMessage {
    pub(crate) msg: AnyMessage,
    pub(crate) at: NanoInstant,
    /// The message's sequence number, which [`Mailbox::send`] assigns.
    pub(crate) sequence: u64,
    pub(crate) subject: Option<Subject>,
}

/// Requests of the supervision framework, which actors of every class accept.
pub(crate) enum Control {
    /// The settings have changed. Nothing is sent on the channel: it closes when the actor and all its descendants have applied the new
    /// settings.
    Configure(mpsc::Sender<Infallible>),
    /// Begin a graceful shutdown, which must end by the given deadline.
    Drain(Instant),
    Inspect(oneshot::Sender<Inspection>),
    /// Wakes an idle actor, so that it notices that it has been suspended.
    Suspend,
    /// Fault injection: the actor panics.
    Panic,
}

pub(crate) struct Mailbox {
    cell: ActorCell,
    /// The sequence number of the last message that was sent to the actor before its latest restart. This mailbox continues the
    /// numbering.
    first: u64,
    /// The sequence number of the last message sent.
    sent: AtomicU64,
    /// The number of messages that the actor has handled, plus `first`, so that it can be compared with the sequence number in `sent`.
    handled: AtomicU64,
    /// The largest sequence number whose handling has begun.
    begun: AtomicU64,
    /// When the oldest message in the mailbox was sent, as a [`NanoInstant`].
    oldest: AtomicU64,
    /// Nanoseconds spent in handlers.
    busy: AtomicU64,
    /// Nanoseconds that the slowest message took to handle.
    longest: AtomicU64,
    /// Whether a request to suspend the actor may be waiting in `details.controls`. The flag saves taking the lock for each
    /// message.
    suspended: AtomicBool,
    details: Mutex<LockedMailboxState>,
}

/// The parts of a mailbox that change rarely, and can therefore be behind a lock.
#[derive(Default)]
struct LockedMailboxState {
    /// What the message that is being handled is about, such as an email or an account.
    subject: Option<Subject>,
    /// The pending requests to suspend the actor. Each is the channel on which the actor receives control requests while it is
    /// suspended.
    controls: VecDeque<mpsc::UnboundedReceiver<Control>>,
}

/// A snapshot of a mailbox's counters.
#[derive(Default)]
pub(crate) struct MailboxCounters {
    pub(crate) depth: u64,
    pub(crate) oldest: Option<Duration>,
    pub(crate) handled: u64,
    pub(crate) busy: Duration,
    pub(crate) longest: Duration,
    pub(crate) subject: Option<Subject>,
}

impl SentMessage {
    pub(crate) fn new(msg: impl Any + Send, at: NanoInstant, subject: Option<Subject>) -> Self {
        Self {
            msg: Box::new(msg),
            at,
            sequence: 0,
            subject,
        }
    }
}

impl Mailbox {
    /// Makes a mailbox whose sequence numbers continue after `first`, the number of the last message that was sent to the actor before
    /// its restart.
    pub(crate) fn new(cell: ActorCell, first: u64) -> Self {
        Self {
            cell,
            first,
            sent: AtomicU64::new(first),
            handled: AtomicU64::new(first),
            begun: AtomicU64::new(first),
            oldest: AtomicU64::new(0),
            busy: AtomicU64::new(0),
            longest: AtomicU64::new(0),
            suspended: AtomicBool::new(false),
            details: Mutex::default(),
        }
    }

    /// Adds a message and returns its sequence number. If the actor is ending, the error gives the message back.
    pub(crate) fn send(&self, mut message: SentMessage) -> Result<u64, Option<SentMessage>> {
        let before = self.sent.fetch_add(1, Relaxed);
        if before == self.handled.load(Relaxed) {
            self.oldest.store(message.at.0, Relaxed);
        }

        let sequence = before.wrapping_add(1);
        message.sequence = sequence;
        match self.cell.send_message(Envelope::Message(message)) {
            Ok(()) => Ok(sequence),
            Err(failure) => {
                self.sent.fetch_sub(1, Relaxed);
                match failure {
                    MessagingErr::SendErr(Envelope::Message(message)) => Err(Some(message)),
                    _ => Err(None),
                }
            }
        }
    }

    pub(crate) fn send_control(&self, control: Control) -> bool {
        self.cell.send_message(Envelope::Control(control)).is_ok()
    }

    /// Ends the actor when it has handled the messages in the mailbox.
    pub(crate) fn stop(&self) {
        let _ = self.cell.drain();
    }

    /// Ends the actor after its current message. Other messages are lost.
    pub(crate) fn stop_now(&self) {
        self.cell.stop(None);
    }

    pub(crate) fn kill(&self) {
        self.cell.kill();
    }

    /// Suspends the actor: it handles only requests from `controls` until their sender is dropped. Returns false if it is
    /// ending.
    pub(crate) fn suspend(&self, controls: mpsc::UnboundedReceiver<Control>) -> bool {
        let mut details = self.lock_state();
        details.controls.push_back(controls);
        self.suspended.store(true, Relaxed);
        drop(details);
        self.send_control(Control::Suspend)
    }

    /// Takes the oldest pending request to suspend the actor. The result is the channel on which the suspended actor receives
    /// control requests.
    pub(crate) fn take_suspend_request(&self) -> Option<mpsc::UnboundedReceiver<Control>> {
        if !self.suspended.load(Relaxed) {
            return None;
        }
        let mut details = self.lock_state();
        let controls = details.controls.pop_front();
        self.suspended.store(controls.is_some(), Relaxed);
        controls
    }

    /// Records that the actor begins to handle `message`.
    pub(crate) fn begin_message(&self, message: &SentMessage) {
        self.oldest.store(message.at.0, Relaxed);
        if message.sequence > self.begun.load(Relaxed) {
            self.begun.store(message.sequence, Relaxed);
        }
        if message.subject.is_some() {
            self.lock_state().subject = message.subject;
        }
    }

    /// Records that the actor has handled a message. Only the actor writes these counters, so a load and a store are enough.
    pub(crate) fn finish_message(&self, nanos: u64, had_subject: bool) {
        let add =
            |counter: &AtomicU64, more| counter.store(counter.load(Relaxed).wrapping_add(more), Relaxed);
        add(&self.busy, nanos);
        if nanos > self.longest.load(Relaxed) {
            self.longest.store(nanos, Relaxed);
        }
        if had_subject {
            self.lock_state().subject = None;
        }
        add(&self.handled, 1);
    }

    /// The number of messages in the mailbox, including the message being handled.
    pub(crate) fn depth(&self) -> u64 {
        let handled = self.handled.load(Relaxed);
        self.sent.load(Relaxed).saturating_sub(handled)
    }

    /// The sequence numbers of the last message sent, and of the last message whose handling has begun.
    pub(crate) fn last_sent_and_begun_numbers(&self) -> (u64, u64) {
        (self.sent.load(Relaxed), self.begun.load(Relaxed))
    }

    pub(crate) fn read_counters(&self, now: NanoInstant) -> MailboxCounters {
        let depth = self.depth();
        MailboxCounters {
            depth,
            oldest: (depth > 0).then(|| now.since(NanoInstant(self.oldest.load(Relaxed)))),
            handled: self.handled.load(Relaxed).saturating_sub(self.first),
            busy: Duration::from_nanos(self.busy.load(Relaxed)),
            longest: Duration::from_nanos(self.longest.load(Relaxed)),
            subject: self.lock_state().subject,
        }
    }

    fn lock_state(&self) -> MutexGuard<'_, LockedMailboxState> {
        self.details.lock()
    }
}

/// An [`Instant`] that fits into an atomic: nanoseconds since a time before the start of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NanoInstant(u64);

/// How far the epoch of [`NanoInstant`] lies before its first use. A test's paused clock may show an earlier time than the real
/// one.
const EPOCH_MARGIN: Duration = Duration::from_secs(3600);

impl NanoInstant {
    /// A placeholder that sorts before every real instant.
    pub(crate) const NEVER: Self = Self(0);

    pub(crate) fn now() -> Self {
        Self::at(Instant::now())
    }

    pub(crate) fn at(instant: Instant) -> Self {
        static EPOCH: OnceLock<std::time::Instant> = OnceLock::new();
        let epoch = EPOCH.get_or_init(|| {
            let now = std::time::Instant::now();
            now.checked_sub(EPOCH_MARGIN).unwrap_or(now)
        });
        let since = instant.into_std().saturating_duration_since(*epoch);
        let seconds = since.as_secs().saturating_mul(1_000_000_000);
        Self(seconds.saturating_add(u64::from(since.subsec_nanos())))
    }

    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.nanos_since(earlier))
    }

    pub(crate) fn nanos_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}
