//! The actor of an open mailbox: brings its view up to date and publishes it, wakes its watchers, and grants the lock of POP3.
//! It changes no mail: writes go to the store, and come back through the change feed.
//!
//! Supervised by `/tenants/<tenant>/mailboxes`. The first reader or watcher starts it, and a delivery does not. It ends after a
//! minute without use, and leaves its view in the budget for the next one.
//!
//! If it dies, its view is lost. Its watchers are woken, and their read starts the next actor. They stay registered, and the lock of
//! POP3 holds, because both belong to the [open mailbox](crate::open).

use std::{
    sync::{
        Arc, Weak,
        atomic::Ordering::{Relaxed, SeqCst},
    },
    time::Duration,
};

use message::id::TenantId;
use pop3::{ListedMessage, Maildrop};
use runtime::node::Node;
use store::{
    key::mailbox::MailboxKey,
    read::{ReadError, mailbox},
    record::mailbox::ModSeq,
    store::Store,
};
use supervision::{Actor, ActorError, Address, Context, Inspection, Reply, Timer};

use crate::{
    Lease,
    open::{OpenMailbox, OpenMailboxes},
    views::StampedView,
};

/// The actor ends after this time without use, if the mailbox is neither watched nor locked.
const IDLE_LIMIT: Duration = Duration::from_secs(60);

/// Messages to a mailbox actor.
pub enum Msg {
    /// Bring the view up to date. The answer is `None` if the mailbox is gone or cannot be read.
    View(Reply<Option<Arc<StampedView>>>),
    /// A reader was ahead of the published view, and has built this newer view. The actor publishes it, unless the published view is
    /// newer by now.
    Offer(Arc<StampedView>),
    /// The mailbox has changed, and has watchers.
    Changed,
    /// Lock the mailbox for a session and list its messages. RFC 1939 §4
    Open {
        /// The mailbox is locked until this is released or dropped.
        lease: Weak<Lease>,
        /// The reply that gets the list of messages, or the reason for a refusal.
        reply: Reply<Result<Arc<Maildrop>, NotOpened>>,
    },
    /// Release the lock of a session, like [`Lease::release`].
    Release {
        /// The lease that the session gave to `Open`.
        lease: Weak<Lease>,
    },
    /// The mailbox was deleted, like [`OpenMailboxes::deleted`]. The session that has locked it is ended.
    Deleted,
    /// Changes may have been missed, among them the deletion of the mailbox.
    Missed,
    /// Sent by the actor's timer: stop, if the mailbox is not in use.
    CheckIdle,
}

/// Why a mailbox could not be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotOpened {
    /// Another session has locked the mailbox.
    InUse,
    /// The mailbox was deleted, or cannot be read.
    Unavailable,
}

/// Finds the actor of a mailbox, in the branch of its tenant.
pub type FindMailbox = Arc<dyn Fn(MailboxKey) -> Address<Msg> + Send + Sync>;

/// Arguments of a mailbox actor.
pub struct Args {
    /// The tenant that the mailbox belongs to.
    pub tenant: TenantId,
    /// The node, whose thread pool must differ from that of the sessions, because their threads wait for this actor.
    pub node: Node,
    /// The name of the actor, from [`name`].
    pub name: String,
    /// The table of open mailboxes, where the actor publishes its view and finds its watchers.
    pub open: OpenMailboxes,
}

/// A mailbox actor.
pub struct MailboxActor;

/// The state of a mailbox actor.
pub struct State {
    mailbox: Arc<OpenMailbox>,
    open: OpenMailboxes,
    node: Node,
    /// The cached POP3 list of messages, with the MODSEQ of the view that it was made from.
    listing: Option<(ModSeq, Arc<Maildrop>)>,
    /// The last use of the mailbox that the previous idle check saw.
    checked_use: Option<u64>,
    /// Whether the actor stops because it is idle.
    is_idle: bool,
    timer: Timer,
}

impl Actor for MailboxActor {
    const CLASS: &'static str = "mailbox";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let Some(key) = parse_name(args.tenant, &args.name) else {
            return Err(ActorError::because(
                "the name of the actor is not that of a mailbox",
            ));
        };

        let mailbox = args.open.get_or_open(key);
        mailbox.is_notified.store(false, SeqCst);
        mailbox.actor.store(Some(Arc::new(ctx.address())));

        Ok(State {
            mailbox,
            open: args.open,
            node: args.node,
            listing: None,
            checked_use: None,
            is_idle: false,
            timer: ctx.after(IDLE_LIMIT, Msg::CheckIdle),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::View(reply) => {
                state.note_use();
                reply.send(state.update().await?);
            }
            Msg::Offer(view) => state.offered(view),
            Msg::Changed | Msg::Missed => state.changed().await?,
            Msg::Open { lease, reply } => reply.send(state.lock(lease).await?),
            Msg::Release { lease } => lease.upgrade().iter().for_each(|lease| lease.release()),
            Msg::Deleted => state.open.deleted(state.mailbox.key),
            Msg::CheckIdle => state.check_idle(ctx),
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let published = state.mailbox.view.load_full();
        let view = published.as_ref().map(|published| &published.view);
        let listed = state
            .listing
            .as_ref()
            .map(|(_, maildrop)| maildrop.messages.len());

        Inspection::default()
            .with("locked", state.mailbox.lock_holder().is_some())
            .with("listed", listed.unwrap_or(0))
            .with("watchers", state.mailbox.watchers.count())
            .with("messages", view.map(|view| view.uids().len()))
            .with("modseq", view.map(|view| view.counters.modseq))
            .with("view_bytes", view.map_or(0, |view| view.octets()))
    }
}

impl State {
    async fn changed(&mut self) -> Result<(), ActorError> {
        // Clear the flag before the view is updated, so that a later change sends another message.
        self.mailbox.is_notified.store(false, SeqCst);

        // Update the view before waking the watchers, so that all of them find it current.
        self.update().await?;
        self.mailbox.watchers.wake_all();
        Ok(())
    }

    /// Brings the view up to date and publishes it; `None` if the mailbox is gone or cannot be read.
    async fn update(&mut self) -> Result<Option<Arc<StampedView>>, ActorError> {
        let key = self.mailbox.key;
        let old = self.mailbox.view.load_full();

        match self.node.read(move |store| read(store, key, old)).await? {
            Ok(Some(view)) => {
                self.publish(Arc::clone(&view));
                return Ok(Some(view));
            }
            Ok(None) => {
                self.listing = None;
                self.mailbox.revoke_lease();
            }
            Err(why) => tracing::error!(target: "angarium::mailbox", %why, "cannot read the mailbox"),
        }
        self.open.budget.remove(key.mailbox.id());
        Ok(None)
    }

    fn offered(&self, view: Arc<StampedView>) {
        let published = self.mailbox.view.load_full();
        if published.is_none_or(|published| published.state.highest_modseq <= view.state.highest_modseq) {
            self.publish(view);
        }
    }

    fn publish(&self, view: Arc<StampedView>) {
        let octets = view.view.octets();
        let old = self.mailbox.view.swap(Some(view));

        if old.is_none_or(|old| old.view.octets() != octets) {
            let id = self.mailbox.key.mailbox.id();
            self.open.budget.entry(id, || Arc::clone(&self.mailbox));
            self.open.budget.resize(id, octets, id);
        }
    }

    async fn lock(&mut self, lease: Weak<Lease>) -> Result<Result<Arc<Maildrop>, NotOpened>, ActorError> {
        self.note_use();
        let holder = self.mailbox.lock_holder();
        if holder.is_some_and(|holder| !Arc::downgrade(&holder).ptr_eq(&lease)) {
            return Ok(Err(NotOpened::InUse));
        }

        let Some(view) = self.update().await? else {
            return Ok(Err(NotOpened::Unavailable));
        };
        let modseq = view.state.highest_modseq;
        let maildrop = match self.listing.take() {
            Some((listed, maildrop)) if listed == modseq => maildrop,
            _ => self.node.reads.run(move || list(&view)).await?,
        };
        self.listing = Some((modseq, Arc::clone(&maildrop)));

        if let Some(lease) = lease.upgrade() {
            lease.hold(&self.mailbox);
        }
        *self.mailbox.lease.lock() = lease;
        Ok(Ok(maildrop))
    }

    fn note_use(&self) {
        self.mailbox.last_use.store(self.open.budget.now(), Relaxed);
    }

    fn check_idle(&mut self, ctx: &Context<Msg>) {
        let last_use = self.mailbox.last_use.load(Relaxed);
        let was_used = self.checked_use.replace(last_use) != Some(last_use);
        let is_held = self.mailbox.watchers.count() > 0 || self.mailbox.lock_holder().is_some();

        if was_used || is_held {
            self.timer = ctx.after(IDLE_LIMIT, Msg::CheckIdle);
        } else {
            self.is_idle = true;
            ctx.passivate();
        }
    }
}

impl Drop for State {
    fn drop(&mut self) {
        // Drop the cached view unless the actor was merely idle: the view may be the cause of a crash, or the reason for a restart.
        if !self.is_idle {
            self.open.budget.remove(self.mailbox.key.mailbox.id());
        }

        // A `Msg::Changed` may be among the queued messages that are lost now, so reset the flag and wake the watchers.
        self.mailbox.actor.store(None);
        self.mailbox.is_notified.store(false, SeqCst);
        self.mailbox.watchers.wake_all();
    }
}

/// The current view, made from an older one if there is one; `None` if the mailbox does not exist. Blocks.
fn read(
    store: &Store,
    key: MailboxKey,
    old: Option<Arc<StampedView>>,
) -> Result<Option<Arc<StampedView>>, ReadError> {
    let snapshot = store.snapshot();
    let Some(state) = mailbox::state(&snapshot, key)? else {
        return Ok(None);
    };

    match old {
        Some(old) if old.state == state => Ok(Some(old)),
        old => StampedView::read(&snapshot, key, old.as_deref(), state).map(Some),
    }
}

fn list(view: &StampedView) -> Arc<Maildrop> {
    let messages = view.view.range(1..=u32::MAX).map(|row| ListedMessage {
        uid: row.uid,
        octets: row.size.into(),
    });
    Arc::new(Maildrop {
        uid_validity: view.state.uid_validity.get(),
        messages: messages.collect(),
    })
}

/// The name of the actor of a mailbox: its account and its id.
#[must_use]
pub fn name(key: MailboxKey) -> String {
    format!("{}.{}", key.account, key.mailbox)
}

/// The mailbox of an actor with this name.
fn parse_name(tenant: TenantId, name: &str) -> Option<MailboxKey> {
    let (account, mailbox) = name.split_once('.')?;
    Some(MailboxKey {
        tenant,
        account: account.parse().ok()?,
        mailbox: mailbox.parse().ok()?,
    })
}
