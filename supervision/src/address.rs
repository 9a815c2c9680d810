//! Addresses, through which actors get messages. An address points to a place in the tree, so it survives restarts of the
//! actor.

use std::fmt;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::crash::Subject;
use crate::inspection::Inspection;
use crate::mailbox::{Control, NanoInstant, SentMessage};
use crate::slot::Slot;

/// The address of an actor that accepts messages of type `M`. Cheap to clone.
pub struct Address<M> {
    slot: Arc<Slot>,
    accepts: PhantomData<fn(M)>,
}

/// Why a call got no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The actor has not begun to handle the message, so the caller may safely send the message again.
    #[error("unavailable")]
    Unavailable,
    /// The actor may have handled the message, or may still do so. Only an idempotent message can be sent again.
    #[error("delivered, but without a reply")]
    Unknown,
}

/// The error of [`Address::cast`]: the actor is not running, so the message was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unavailable")]
pub struct Unavailable;

/// A timeout so long that adding it to the clock would overflow is replaced by one year.
pub(crate) const TIMEOUT_IN_PLACE_OF_OVERFLOW: Duration = Duration::from_secs(86_400 * 365);

impl<M: Send + 'static> Address<M> {
    pub(crate) fn new(slot: Arc<Slot>) -> Self {
        Self {
            slot,
            accepts: PhantomData,
        }
    }

    /// The path of the actor in the supervision tree, such as `/store/sweeper`.
    pub fn path(&self) -> String {
        self.slot.path()
    }

    /// The number of messages in the mailbox, including the one being handled.
    pub fn depth(&self) -> u64 {
        self.slot
            .mailbox()
            .as_deref()
            .map_or(0, |mailbox| mailbox.depth())
    }

    /// Asks the actor to describe its state. Returns `None` if the actor is not running.
    pub async fn inspect(&self) -> Option<Inspection> {
        let (reply, answer) = oneshot::channel();
        self.slot.send_control(Control::Inspect(reply));
        answer.await.ok()
    }

    /// Attaches a subject, such as an email or an account, to the next message sent. The subject is shown in the tree and in
    /// crash reports.
    pub fn subject(&self, subject: Subject) -> AddressWithSubject<'_, M> {
        let subject = Some(subject);
        AddressWithSubject {
            address: self,
            subject,
        }
    }

    /// Sends a message without waiting for a reply, so the message may be lost. Unlike `call`, this neither starts an on-demand
    /// child nor waits for a restart.
    ///
    /// # Errors
    /// Returns [`Unavailable`] if the actor is not running.
    pub fn cast(&self, msg: M) -> Result<(), Unavailable> {
        let sending = AddressWithSubject {
            address: self,
            subject: None,
        };
        sending.cast(msg)
    }

    /// If the actor is an on-demand child that is not running, starts it. If it belongs to an on-demand subtree (see
    /// [`crate::Branches`]), starts that subtree. An actor that is just ending is started again afterwards. Returns without waiting for
    /// the start.
    pub fn start(&self) {
        self.slot.start_on_demand();
    }

    /// Sends a message and waits for the reply, with `deadline` as the timeout. If necessary, the call first starts an
    /// on-demand child, or waits for a crashed actor to be restarted.
    ///
    /// # Errors
    /// Fails if no reply arrives. The [`CallError`] says whether the message may have been handled.
    pub async fn call<R: Send>(
        &self,
        deadline: Duration,
        msg: impl FnOnce(Reply<R>) -> M,
    ) -> Result<R, CallError> {
        let sending = AddressWithSubject {
            address: self,
            subject: None,
        };
        sending.call(deadline, msg).await
    }
}

impl<M> Clone for Address<M> {
    fn clone(&self) -> Self {
        Self {
            slot: Arc::clone(&self.slot),
            accepts: PhantomData,
        }
    }
}

impl<M> PartialEq for Address<M> {
    /// Two addresses are equal if they point to the same place in the tree.
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.slot, &other.slot)
    }
}

impl<M> Eq for Address<M> {}

impl<M> fmt::Debug for Address<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Address").field(&self.slot.path()).finish()
    }
}

/// An actor's address, together with the [`Subject`] (such as an email or an account) that the next message is about.
#[derive(Debug)]
#[must_use = "nothing is sent until `cast` or `call`"]
pub struct AddressWithSubject<'a, M> {
    address: &'a Address<M>,
    subject: Option<Subject>,
}

impl<M: Send + 'static> AddressWithSubject<'_, M> {
    /// Sends a message with its subject (what the message is about), without waiting for a reply. See [`Address::cast`].
    pub fn cast(self, msg: M) -> Result<(), Unavailable> {
        let message = SentMessage::new(msg, NanoInstant::now(), self.subject);
        let sent = self.address.slot.send(message);
        sent.map(|_| ()).map_err(|_| Unavailable)
    }

    /// Sends a message with its subject (what the message is about), and waits for the reply. See [`Address::call`].
    pub async fn call<R: Send>(
        self,
        deadline: Duration,
        msg: impl FnOnce(Reply<R>) -> M,
    ) -> Result<R, CallError> {
        let now = Instant::now();
        let deadline = now
            .checked_add(deadline)
            .unwrap_or(now + TIMEOUT_IN_PLACE_OF_OVERFLOW);
        let (reply, answer) = Reply::pair();
        let message = SentMessage::new(msg(reply), NanoInstant::at(now), self.subject);

        let slot = &self.address.slot;
        let sequence = match slot.send(message) {
            Ok(sequence) => sequence,
            Err(None) => return Err(CallError::Unavailable),
            // The actor is not running. Waiting for it is rare, so that future is boxed: it must not enlarge the future of
            // every caller.
            Err(Some(message)) => Box::pin(send_when_running(slot, message, deadline)).await?,
        };

        match timeout_at(deadline, answer).await {
            Ok(Ok(answer)) => Ok(answer),
            // The actor ended before it began to handle the message, so a retry is safe.
            Ok(Err(_dropped)) if !slot.may_have_begun_handling(sequence) => Err(CallError::Unavailable),
            Ok(Err(_)) | Err(_) => Err(CallError::Unknown),
        }
    }
}

/// Waits until the actor is running, starting it on demand, and then sends the message. Returns the message's sequence number.
async fn send_when_running(
    slot: &Arc<Slot>,
    mut message: SentMessage,
    deadline: Instant,
) -> Result<u64, CallError> {
    loop {
        let mut changed = pin!(slot.changed.notified());
        // Register for the notification before checking whether the actor runs, so that a start or stop in between is not missed.
        changed.as_mut().enable();

        if !slot.start_on_demand() {
            return Err(CallError::Unavailable);
        }

        message = match slot.send(message) {
            Ok(sequence) => return Ok(sequence),
            Err(None) => return Err(CallError::Unavailable),
            Err(Some(message)) => message,
        };

        if timeout_at(deadline, changed).await.is_err() {
            return Err(CallError::Unavailable);
        }
    }
}

/// Answers a call, from any task or thread. If the `Reply` is dropped unanswered, the caller gets [`CallError::Unknown`].
#[must_use = "without an answer the caller gets an error"]
pub struct Reply<R>(oneshot::Sender<R>);

impl<R> Reply<R> {
    /// Makes a `Reply` and the receiver of its answer, for tests.
    pub fn pair() -> (Self, oneshot::Receiver<R>) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), receiver)
    }

    /// Sends the answer, if the caller still waits.
    pub fn send(self, answer: R) {
        let _ = self.0.send(answer);
    }
}

impl<R> fmt::Debug for Reply<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply")
    }
}
