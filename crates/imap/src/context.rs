//! The context in which an IMAP command runs, and the steps that all commands on the selected mailbox share.

use std::{borrow::Cow, sync::Arc};

use message::mailbox::{MAX_MAILBOX_KEYWORDS, Rights};

use crate::{
    backend::Backend,
    failure::{ImapError, Result, bad},
    fetch::{FetchReplies, item::FetchItem},
    flags,
    namespace::Namespace,
    numbers::{NumberSet, SequenceSet},
    read_ahead::ReadAhead,
    session::{AfterTurn, ImapServer, QueuedReply},
    string::{put, untagged},
    view::MailboxView,
};

/// The result of a command: the text of its tagged OK, or its error. The text is not sent if the command expects more input.
pub(crate) type Completion = Result<Cow<'static, str>>;

/// Success without a response code.
pub(crate) const COMPLETED: Completion = Ok(Cow::Borrowed("completed"));

/// What a command works with while the session handles one input: the session, its backend and its output. One input runs at most one
/// command.
pub(crate) struct CommandContext<'t> {
    pub(crate) session: &'t mut ImapServer,
    pub(crate) backend: &'t mut dyn Backend,
    /// The bytes to send to the client for the current input. Bytes that a command writes here are sent before any replies that
    /// the command queues.
    pub(crate) out: Vec<u8>,
    /// Whether the command has the prefix UID.
    pub(crate) by_uid: bool,
    /// Whether expunges may be reported, and so sequence numbers may change, before the command ends. RFC 9051 §7.5.1
    pub(crate) may_expunge: bool,
}

impl CommandContext<'_> {
    /// The mailboxes of the user, who must have logged in.
    pub(crate) fn namespace(&self) -> Result<Namespace<'_>> {
        Ok(Namespace {
            backend: self.backend,
            user: self.session.require_authenticated()?,
            is_utf8: self.session.enabled.utf8 || self.session.enabled.rev2,
        })
    }

    /// The user's current rights in the selected mailbox.
    pub(crate) fn selected_rights(&mut self) -> Result<Rights> {
        let selected = self.session.require_selected()?;
        let mailbox = selected.mailbox;
        let is_read_only = selected.is_read_only;
        match self.namespace()?.rights(mailbox)? {
            rights if !rights.has(Rights::READ) => Err(ImapError::NoSuchMailbox),
            _ if is_read_only => Ok(Rights::READ),
            rights => Ok(rights),
        }
    }

    /// The current list of messages in the selected mailbox. Also sends FLAGS and PERMANENTFLAGS if the mailbox has keywords that are
    /// new to the client.
    pub(crate) fn selected_view(&mut self) -> Result<Arc<MailboxView>> {
        let rights = self.selected_rights()?;
        let selected = self.session.require_selected()?;
        let view = self.backend.view(selected.mailbox)?;

        let keywords = view.keywords.all();
        if selected.keywords.replace(keywords.len()) != Some(keywords.len()) {
            let all = flags::system_flags_and_keywords(keywords);
            let permanent = flags::allowed(&all, rights);
            let may_add = rights.has(Rights::WRITE) && keywords.len() < MAX_MAILBOX_KEYWORDS;
            put!(self.out, "* FLAGS ");
            flags::write(all.system, all.keywords(), None, &mut self.out);
            put!(self.out, "\r\n* OK [PERMANENTFLAGS ");
            flags::write(
                permanent.system,
                permanent.keywords(),
                may_add.then_some("\\*"),
                &mut self.out,
            );
            put!(self.out, "] flags that can be changed\r\n");
        }
        Ok(view)
    }

    /// Reports the messages that the client does not know yet, which gives them sequence numbers.
    pub(crate) fn report_new_messages(&mut self, view: &Arc<MailboxView>) -> Result<()> {
        let has_recent = !self.session.enabled.rev2;
        let selected = self.session.require_selected()?;
        let new = NumberSet::of_ranges(view.uids().within(selected.uid_next..=u32::MAX));
        let is_first = selected.uid_next == 0;
        if new.is_empty() && !is_first {
            return Ok(());
        }

        // IMAP4rev1 shows a message as `\Recent` in only one session. A read-only session shows the flag without taking it away
        // from later sessions.
        if has_recent && let Some(last) = new.last() {
            let reported = self
                .backend
                .recent(selected.mailbox, if selected.is_read_only { 0 } else { last })?;
            Arc::make_mut(&mut selected.recent)
                .push(selected.uid_next.max(reported.saturating_add(1))..=last);
        }

        selected.uid_next = view.counters.uid_next;
        if selected.uids.len() + new.len() == view.uids().len() {
            selected.uids = Arc::clone(view.uids());
        } else {
            for range in new.ranges() {
                Arc::make_mut(&mut selected.uids).push(range);
            }
        }

        untagged!(self.out, "{} EXISTS", selected.uids.len());
        if has_recent {
            untagged!(
                self.out,
                "{} RECENT",
                selected.uids.intersection(&selected.recent).len()
            );
        }

        let wanted = self.session.selected_events();
        if let Some(wanted) = wanted.filter(|wanted| !wanted.items.is_empty() && !is_first) {
            let replies = self.fetch_replies(view, new, wanted.items.clone())?;
            self.session.replies.push_back(QueuedReply::Unsolicited(replies));
        }
        Ok(())
    }

    /// Converts a command's set of sequence numbers or UIDs into the UIDs of messages. `*` is the last message that the client
    /// knows, so that a command never changes mail that the client has not seen. An explicit UID may be higher, because the
    /// client may have learnt it on another connection; the new messages are then reported first.
    pub(crate) fn resolve_to_uids(&mut self, set: &SequenceSet) -> Result<NumberSet> {
        let selected = self.session.require_selected()?;
        let SequenceSet::Ranges(ranges) = set else {
            return Ok(selected.resolve(set, self.by_uid));
        };
        let has_star = ranges.as_flattened().contains(&None);
        let highest = ranges.as_flattened().iter().flatten().max().copied().unwrap_or(0);

        // A sequence number above the message count is an error. But allow `1:*` even in an empty mailbox, because clients send
        // it there too.
        if !self.by_uid && highest > selected.uids.len().max(has_star.into()) {
            return Err(bad("no message has this sequence number"));
        }
        if self.by_uid && !has_star && highest >= selected.uid_next {
            let view = self.selected_view()?;
            self.report_new_messages(&view)?;
        }
        Ok(self.session.require_selected()?.resolve(set, self.by_uid))
    }

    /// Turns CONDSTORE on, as every command does that uses it. RFC 7162 §3.1
    pub(crate) fn enable_condstore(&mut self) {
        let was_enabled = std::mem::replace(&mut self.session.enabled.condstore, true);
        if let Some(selected) = self.session.selected.as_ref().filter(|_| !was_enabled) {
            untagged!(
                self.out,
                "OK [HIGHESTMODSEQ {}] highest MODSEQ",
                selected.expunge_modseq
            );
        }
    }

    /// The FETCH items with which a change of flags is reported, given the extensions that the client has enabled.
    pub(crate) fn flag_report_items(&self, with_uid: bool) -> Vec<FetchItem> {
        let enabled = self.session.enabled;

        let mut items = Vec::with_capacity(3);
        if with_uid || enabled.condstore || enabled.rev2 {
            items.push(FetchItem::Uid);
        }
        items.push(FetchItem::Flags);
        if enabled.condstore {
            items.push(FetchItem::ModSeq);
        }
        items
    }

    /// Prepares FETCH replies with these items, for messages that the client already knows.
    pub(crate) fn fetch_replies(
        &mut self,
        view: &Arc<MailboxView>,
        uids: NumberSet,
        items: Vec<FetchItem>,
    ) -> Result<Box<FetchReplies>> {
        let selected = self.session.require_selected()?;
        Ok(Box::new(FetchReplies {
            mailbox: selected.mailbox,
            view: Arc::clone(view),
            numbered: Arc::clone(&selected.uids),
            recent: Arc::clone(&selected.recent),
            uids: Arc::new(uids),
            items: items.into(),
            done: 0,
            current: None,
            read_ahead: ReadAhead::default(),
            failure: None,
        }))
    }

    /// Queues `VANISHED (EARLIER)` for the members of `uids` that were expunged after `modseq`. If the backend no longer knows
    /// that, every UID that is missing from the mailbox is reported. RFC 7162 §3.2.6
    pub(crate) fn report_vanished(&mut self, uids: &NumberSet, modseq: u64) -> Result<()> {
        let selected = self.session.require_selected()?;
        let all_assigned = NumberSet::of_ranges(std::iter::once(1..=selected.uid_next.saturating_sub(1)));
        let vanished = self
            .backend
            .vanished_since(selected.mailbox, modseq)?
            .unwrap_or(all_assigned);
        let uids = vanished
            .intersection(uids)
            .without(&selected.uids)
            .ranges()
            .collect();
        self.session.replies.push_back(QueuedReply::Vanished {
            uids,
            is_earlier: true,
        });
        Ok(())
    }

    /// Sends BYE with this reason, drops the queued replies, and closes the connection once the output is sent.
    pub(crate) fn bye(&mut self, reason: &str) {
        untagged!(self.out, "BYE {reason}");
        self.session.selected = None;
        self.session.replies.clear();
        self.session.then = AfterTurn::Close;
    }
}
