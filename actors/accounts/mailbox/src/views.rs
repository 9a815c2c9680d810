//! Where sessions and requests get the view of a mailbox, and begin to watch it.
//!
//! A reader compares the view that the actor has published with the counters in the store. So it sees its own writes, also on a
//! follower, however late the actor is:
//!
//! | the published view is | the reader |
//! |---|---|
//! | current | takes it, without a message |
//! | a few changes behind, as after the reader's own write | applies them to a copy, and offers that to the actor |
//! | missing, or far behind | asks the actor and waits, so that many readers cause one read |
//!
//! If there is no actor to ask, or it does not answer, the reader reads the store for itself alone.

use std::{
    any::Any,
    sync::{Arc, atomic::Ordering::Relaxed, mpsc},
    task::Waker,
    time::Duration,
};

use imap::{
    NumberSet,
    view::{MailboxCounters, MailboxView, MessageRow},
};
use message::Id;
use store::{
    key::mailbox::MailboxKey,
    read::{ReadError, mailbox},
    record::mailbox::{MailboxMessage, MailboxState, ModSeq, Uid},
    store::Store,
    view::View,
};
use supervision::boxed;
use tokio::runtime::Handle;

use crate::{
    FindMailbox, Msg,
    open::{OpenMailbox, OpenMailboxes},
    watchers::{SessionWatch, Watchers},
};

/// A view that lacks at most this many MODSEQs and UIDs is cheaper to complete than to wait for.
const FEW_CHANGES: u64 = 256;

/// How long a reader waits for the actor, which may be suspended.
const ASK_LIMIT: Duration = Duration::from_secs(3);

/// An actor with this many queued messages is offered no view, because queued views do not count towards the memory budget.
const MAX_OFFERS: u64 = 4;

/// The handle through which sessions get the views of mailboxes. JMAP keeps its indexes within the same budget.
///
/// The default has no actors, for use without a supervision tree: it reads each view from the store.
#[derive(Default)]
pub struct ViewCache {
    open: OpenMailboxes,
    actors: Option<FindMailbox>,
}

/// A view with the counters that the store had when it was read.
pub struct StampedView {
    pub(crate) state: MailboxState,
    pub(crate) view: Arc<MailboxView>,
}

/// The last view of a mailbox that a reader has obtained for itself, instead of using the actor's published one. It saves repeating that
/// work within one command, and must be dropped afterwards, because it does not count towards the memory budget.
#[derive(Default)]
pub struct OwnView(Option<(MailboxKey, Arc<StampedView>)>);

/// Watches a mailbox and keeps it open, until it is dropped.
pub struct Subscription {
    key: MailboxKey,
    _watch: SessionWatch,
    _mailbox: Option<Arc<OpenMailbox>>,
}

impl Subscription {
    /// The mailbox that the subscription watches.
    #[must_use]
    pub const fn key(&self) -> MailboxKey {
        self.key
    }
}

impl ViewCache {
    /// Gets views from the actors that share these mailboxes.
    #[must_use]
    pub fn new(open: OpenMailboxes, actors: FindMailbox) -> Self {
        Self {
            open,
            actors: Some(actors),
        }
    }

    /// The current view of a mailbox; `None` if it does not exist. Blocks.
    pub fn view(&self, store: &Store, key: MailboxKey) -> Result<Option<Arc<MailboxView>>, ReadError> {
        self.view_with(store, key, &mut OwnView::default())
    }

    /// Like [`Self::view`], for a reader that needs the view several times in one command.
    pub fn view_with(
        &self,
        store: &Store,
        key: MailboxKey,
        own: &mut OwnView,
    ) -> Result<Option<Arc<MailboxView>>, ReadError> {
        // Load the published view before taking the snapshot, so that no known view is newer than the snapshot.
        let open = self.open.get(key);
        let published = open.as_ref().and_then(|open| open.view.load_full());
        let earlier = own.0.as_ref().filter(|(of, _)| *of == key);
        let known = published
            .into_iter()
            .chain(earlier.map(|(_, view)| Arc::clone(view)));
        let known = known.max_by_key(|known| known.state.highest_modseq);

        let snapshot = store.snapshot();
        let Some(state) = mailbox::state(&snapshot, key)? else {
            return Ok(None);
        };
        if let Some(open) = &open {
            self.keep_open(open);
        }

        let current = match known {
            Some(known) if known.state == state => return Ok(Some(Arc::clone(&known.view))),
            Some(known) if known.is_near(&state) => {
                read_and_offer(&snapshot, key, Some(&known), state, open)?
            }
            // Accounts share partitions of the store, so a key with the wrong account also finds the mailbox. Read such a view directly,
            // because the mailbox must not get a second actor.
            _ if state.owner != key.account => StampedView::read(&snapshot, key, None, state)?,
            known => match self.ask_actor(key) {
                Some(answer) => answer,
                None => read_and_offer(&snapshot, key, known.as_deref(), state, open)?,
            },
        };
        let view = Arc::clone(&current.view);
        own.0 = Some((key, current));
        Ok(Some(view))
    }

    /// Registers `waker` to be woken after each change of a mailbox. If this cache has no mailbox actors, it is registered with
    /// `watchers`, which the change feed wakes.
    pub fn subscribe(&self, key: MailboxKey, waker: Waker, watchers: &Watchers) -> Subscription {
        let mailbox = self.actors.is_some().then(|| self.open.get_or_open(key));
        let watchers = mailbox.as_ref().map_or(watchers, |mailbox| &mailbox.watchers);
        let mut watch = watchers.watch(waker);
        watch.set(vec![key.mailbox.id()]);

        if let Some(mailbox) = &mailbox {
            self.keep_open(mailbox);
        }
        Subscription {
            key,
            _watch: watch,
            _mailbox: mailbox,
        }
    }

    /// Raises, in memory, the highest UID that a session has claimed as `\Recent`, and returns the previous value.
    pub fn claim_recent(&self, key: MailboxKey, uid: u32) -> u32 {
        let mailbox = self.open.get(key);
        mailbox.map_or(0, |mailbox| mailbox.recent.fetch_max(uid, Relaxed))
    }

    /// Sets the memory budget. The view that was read from the store last is kept even if it is larger.
    pub fn set_budget(&self, octets: usize) {
        self.open.budget.set_limit(octets);
    }

    /// What is cached under an id, or a new value. The caller must then [say how large it is](Self::resize).
    pub fn entry<T: Any + Default + Send + Sync>(&self, id: Id) -> Arc<T> {
        self.open.budget.entry(id, Arc::default)
    }

    /// Sets the size of an entry, and drops others if the budget is exceeded.
    pub fn resize(&self, id: Id, octets: usize) {
        self.resize_beside(id, octets, id);
    }

    /// Like [`Self::resize`], but `kept` is not dropped either: the same request uses it, and it may be larger than the budget.
    pub fn resize_beside(&self, id: Id, octets: usize, kept: Id) {
        self.open.budget.resize(id, octets, kept);
    }

    /// Marks the mailbox as used, and starts its actor if that has ended. Does not wait for the actor.
    fn keep_open(&self, mailbox: &OpenMailbox) {
        mailbox.last_use.store(self.open.budget.now(), Relaxed);
        if mailbox.actor.load().is_none()
            && let Some(find) = &self.actors
        {
            find(mailbox.key).start();
        }
    }

    /// Has the actor bring the view up to date, and starts it if need be. Blocks.
    fn ask_actor(&self, key: MailboxKey) -> Option<Arc<StampedView>> {
        let actor = self.actors.as_ref()?(key);
        let (sender, answer) = mpsc::sync_channel(1);
        #[expect(
            clippy::disallowed_methods,
            reason = "the caller is a blocking thread, which no actor owns; the call has a time limit"
        )]
        Handle::try_current().ok()?.spawn(boxed(async move {
            let _ = sender.send(actor.call(ASK_LIMIT, Msg::View).await);
        }));
        answer.recv_timeout(ASK_LIMIT).ok()?.ok()?
    }
}

/// Builds a view of the mailbox for this reader, and offers it to the mailbox's actor, which then need not build the view itself.
fn read_and_offer(
    snapshot: &View,
    key: MailboxKey,
    old: Option<&StampedView>,
    state: MailboxState,
    open: Option<Arc<OpenMailbox>>,
) -> Result<Arc<StampedView>, ReadError> {
    let view = StampedView::read(snapshot, key, old, state)?;
    if let Some(actor) = open.and_then(|open| open.actor.load_full())
        && actor.depth() < MAX_OFFERS
    {
        let _ = actor.cast(Msg::Offer(Arc::clone(&view)));
    }
    Ok(view)
}

impl StampedView {
    /// Builds the current view of a mailbox by applying the changes since an `old` view, or by reading everything if those changes are
    /// not known. The new view shares unchanged data with the old one.
    pub(crate) fn read(
        snapshot: &View,
        key: MailboxKey,
        old: Option<&Self>,
        state: MailboxState,
    ) -> Result<Arc<Self>, ReadError> {
        let old = old.filter(|old| old.state.highest_modseq >= state.vanished_floor);
        let mut view = old.map(|old| MailboxView::clone(&old.view)).unwrap_or_default();

        if let Some(Self { state: old, .. }) = old {
            if (old.vanished, old.vanished_floor) != (state.vanished, state.vanished_floor) {
                view.remove(&vanished_since(snapshot, key, old.highest_modseq)?.unwrap_or_default());
            }
            for &uid in mailbox::changed_since(snapshot, key, old.highest_modseq)?.range(..old.uid_next) {
                if let Some(message) = mailbox::message(snapshot, key, uid)? {
                    view.replace(message_row(uid, &message));
                }
            }
        }

        let new = Uid::new(view.counters.uid_next)..=Uid::new(state.uid_next.get().saturating_sub(1));
        mailbox::each_message(snapshot, key, new, |uid, message| {
            view.push(message_row(uid, &message))
        })?;
        view.keywords = mailbox::keywords(snapshot, key)?;
        view.counters = counters(&state);

        let view = Arc::new(view);
        Ok(Arc::new(Self { state, view }))
    }

    /// Whether this view is only a few changes behind the mailbox's current state.
    fn is_near(&self, now: &MailboxState) -> bool {
        let old = &self.state;
        let modseqs = now.highest_modseq.get().saturating_sub(old.highest_modseq.get());
        let uids = now.uid_next.get().saturating_sub(old.uid_next.get());
        modseqs.max(uids.into()) <= FEW_CHANGES && old.highest_modseq >= now.vanished_floor
    }
}

/// The UIDs that were expunged after a MODSEQ; `None` if that is not known any more.
pub fn vanished_since(
    snapshot: &View,
    key: MailboxKey,
    modseq: ModSeq,
) -> Result<Option<NumberSet>, ReadError> {
    let runs = mailbox::vanished_since(snapshot, key, modseq)?;
    Ok(runs.map(|runs| NumberSet::of_ranges(runs.into_iter().map(|(first, last)| first.get()..=last.get()))))
}

/// The counters of a mailbox as IMAP reports them.
#[must_use]
pub const fn counters(state: &MailboxState) -> MailboxCounters {
    MailboxCounters {
        uid_validity: state.uid_validity.get(),
        uid_next: state.uid_next.get(),
        modseq: state.highest_modseq.get(),
        messages: state.usage.messages,
        unseen: state.unseen,
        deleted: state.deleted,
        octets: state.usage.octets,
    }
}

/// Converts a stored message to its row in the view of a mailbox: UID, size, flags and date.
#[must_use]
pub fn message_row(uid: Uid, message: &MailboxMessage) -> MessageRow {
    let keywords = message.flags.keywords();
    MessageRow {
        uid: uid.get(),
        document: message.document.get(),
        id_check: search::id_check(message.message),
        size: u32::try_from(message.size).unwrap_or(u32::MAX),
        flags: message.flags.system,
        keywords: (!keywords.is_empty()).then(|| Arc::new(keywords.to_vec())),
        modseq: message.modseq.get(),
        internal_date: message.internal_date,
    }
}
