//! The events that a client has asked for with NOTIFY. Events in mailboxes other than the selected one are found by comparing
//! their state with the state that was last reported, so events are never lost and never pile up. RFC 5465

use std::collections::{BTreeMap, BTreeSet};

use message::{AccountId, MailboxId, mailbox::Rights};

use crate::{
    backend::MailboxRef,
    failure::{ImapError, Result, no},
    fetch::item::FetchItem,
    namespace::{Namespace, OTHER_USERS, PUBLIC_FOLDERS, parents},
    string::{astring, put, untagged},
    view::MailboxCounters,
};

/// The most bytes of METADATA that a session watches with NOTIFY. The session keeps the names, and reads all values again at
/// every change.
const MAX_METADATA_BYTES: usize = 512 << 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct Notifications {
    pub(crate) selected: Option<WantedEvents>,
    /// The events wanted for mailboxes other than the selected one. The first filter that matches a mailbox applies.
    pub(crate) others: Vec<(MailboxFilter, WantedEvents)>,
    /// The accounts that own the mailboxes which the user can see. The session watches these accounts for changes.
    pub(crate) owners: BTreeSet<AccountId>,
    pub(crate) reported: AccountSnapshot,
}

#[derive(Clone, Debug)]
pub(crate) enum MailboxFilter {
    Personal,
    Subscribed,
    Subtrees(BTreeSet<String>),
    Names(BTreeSet<String>),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct WantedEvents {
    /// Whether the client wants the events MessageNew and MessageExpunge.
    pub(crate) messages: bool,
    /// The FETCH items to send for each new message in the selected mailbox.
    pub(crate) items: Vec<FetchItem>,
    /// Whether expunges in the selected mailbox are reported only during a command (SELECTED-DELAYED).
    pub(crate) is_delayed: bool,
    pub(crate) flags: bool,
    pub(crate) names: bool,
    pub(crate) subscriptions: bool,
    pub(crate) mailbox_metadata: bool,
    pub(crate) server_metadata: bool,
}

/// The state of the user's mailboxes as it was last reported to the client.
#[derive(Clone, Debug, Default)]
pub(crate) struct AccountSnapshot {
    names: BTreeMap<MailboxId, String>,
    pub(crate) counters: BTreeMap<MailboxId, MailboxCounters>,
    subscriptions: BTreeSet<String>,
    /// For each watched METADATA entry: its mailbox (`None` for the server), its name, and the hash of its value.
    metadata: BTreeSet<(Option<MailboxId>, String, [u8; 32])>,
}

impl Notifications {
    fn wants(&self, name: &str, event: fn(&WantedEvents) -> bool) -> bool {
        let matching = self.others.iter().find(|(filter, _)| match filter {
            MailboxFilter::Personal => !matches!(parents(name).next(), Some(OTHER_USERS | PUBLIC_FOLDERS)),
            MailboxFilter::Subscribed => self.reported.subscriptions.contains(name),
            MailboxFilter::Subtrees(roots) => parents(name).chain([name]).any(|name| roots.contains(name)),
            MailboxFilter::Names(names) => names.contains(name),
        });
        matching.is_some_and(|(_, wanted)| event(wanted))
    }

    /// Compares the mailboxes with the state that was last reported, and returns the untagged replies for the differences.
    pub(crate) fn report_changes(
        &mut self,
        namespace: Namespace<'_>,
        selected: Option<MailboxRef>,
        condstore: bool,
    ) -> Result<Vec<u8>> {
        let subscriptions = namespace
            .subscriptions()?
            .iter()
            .map(ToString::to_string)
            .collect();
        let mut new = AccountSnapshot {
            subscriptions,
            ..AccountSnapshot::default()
        };
        let toggled = &new.subscriptions ^ &self.reported.subscriptions;

        // During this comparison, both old and new subscriptions must match the filter `subscribed`, so that an unsubscribe is
        // reported too.
        self.reported.subscriptions.extend(toggled.iter().cloned());
        self.read_mailboxes(namespace, &mut new)?;

        let mut out = Vec::new();
        self.report_subscription_changes(namespace, &toggled, &new, &mut out);
        self.report_name_changes(namespace, &new, &mut out);

        for (id, name) in &new.names {
            let is_selected = selected.is_some_and(|selected| selected.id == *id);
            if !is_selected
                && let Some(counters) = new.counters.get(id)
                && let Some(items) = self.changed_status_items(*id, name, counters, condstore)
            {
                untagged!(out, "STATUS {} ({items})", namespace.encode(name));
            }
        }
        self.report_metadata_changes(namespace, &new, &mut out);

        self.reported = new;
        Ok(out)
    }

    fn read_mailboxes(&mut self, namespace: Namespace<'_>, new: &mut AccountSnapshot) -> Result<()> {
        // The mailboxes whose METADATA is watched. `None` stands for the server.
        let mut annotated = Vec::new();
        if self.others.iter().any(|(_, wanted)| wanted.server_metadata) {
            annotated.push(None);
        }

        self.owners.clear();
        for found in namespace.list()? {
            let mailbox = found.info.mailbox;
            let wants = |event| found.rights.has(Rights::READ) && self.wants(&found.name, event);
            if wants(|wanted| wanted.messages) {
                match namespace.backend.counters(mailbox) {
                    Err(ImapError::NoSuchMailbox) => continue,
                    counters => new.counters.insert(mailbox.id, counters?),
                };
            }
            if wants(|wanted| wanted.mailbox_metadata) {
                annotated.push(Some(mailbox));
            }
            self.owners.insert(mailbox.owner);
            new.names.insert(mailbox.id, found.name);
        }

        let mut metadata_bytes = 0;
        for mailbox in annotated {
            for (entry, value) in namespace.metadata(mailbox)? {
                metadata_bytes += entry.len() + value.len();
                if metadata_bytes > MAX_METADATA_BYTES {
                    return Err(no("[NOTIFICATIONOVERFLOW] too much metadata"));
                }
                new.metadata.insert((
                    mailbox.map(|mailbox| mailbox.id),
                    entry,
                    blake3::hash(&value).into(),
                ));
            }
        }
        Ok(())
    }

    /// Writes a LIST reply for each name in `toggled`, which was subscribed or unsubscribed.
    fn report_subscription_changes(
        &self,
        namespace: Namespace<'_>,
        toggled: &BTreeSet<String>,
        new: &AccountSnapshot,
        out: &mut Vec<u8>,
    ) {
        for name in toggled {
            if !self.wants(name, |wanted| wanted.subscriptions) {
                continue;
            }

            let attribute = if new.subscriptions.contains(name) {
                "\\Subscribed"
            } else {
                ""
            };
            untagged!(
                *out,
                "LIST ({attribute}) {} {}",
                namespace.separator(),
                namespace.encode(name)
            );
        }
    }

    /// Writes a METADATA reply for each entry that was added, changed or removed.
    fn report_metadata_changes(&self, namespace: Namespace<'_>, new: &AccountSnapshot, out: &mut Vec<u8>) {
        // A changed entry differs twice, with its old and its new hash, so the names are collected into a set.
        let differences = new.metadata.symmetric_difference(&self.reported.metadata);
        let entries: BTreeSet<_> = differences.map(|(mailbox, entry, _)| (mailbox, entry)).collect();

        for (mailbox, entry) in entries {
            if let Some(name) = mailbox.map_or(Some(""), |id| new.names.get(&id).map(String::as_str)) {
                untagged!(*out, "METADATA {} {}", namespace.encode(name), astring(entry));
            }
        }
    }

    fn report_name_changes(&self, namespace: Namespace<'_>, new: &AccountSnapshot, out: &mut Vec<u8>) {
        let wants = |name: &String| self.wants(name, |wanted| wanted.names);
        for (id, name) in &self.reported.names {
            if !new.names.contains_key(id) && wants(name) {
                untagged!(
                    *out,
                    r"LIST (\NonExistent) {} {}",
                    namespace.separator(),
                    namespace.encode(name)
                );
            }
        }
        for (id, name) in &new.names {
            let old = self.reported.names.get(id);
            if old != Some(name) && (wants(name) || old.is_some_and(wants)) {
                put!(
                    *out,
                    "* LIST () ",
                    namespace.separator(),
                    " ",
                    namespace.encode(name)
                );
                if let Some(old) = old {
                    put!(*out, " (\"OLDNAME\" (", namespace.encode(old), "))");
                }
                put!(*out, "\r\n");
            }
        }
    }

    /// The items of a STATUS reply, if the mailbox has changed in a way that the client wants to know.
    fn changed_status_items(
        &self,
        id: MailboxId,
        name: &str,
        new: &MailboxCounters,
        condstore: bool,
    ) -> Option<String> {
        let old = self.reported.counters.get(&id).copied().unwrap_or_default();
        let MailboxCounters {
            uid_validity,
            uid_next,
            modseq,
            messages,
            unseen,
            ..
        } = *new;
        let has_other_flags = unseen != old.unseen || (condstore && modseq != old.modseq);
        let has_changed = (uid_next, messages) != (old.uid_next, old.messages)
            || (has_other_flags && self.wants(name, |wanted| wanted.flags));
        if !has_changed {
            return None;
        }

        // The first STATUS for a mailbox includes HIGHESTMODSEQ if FlagChange is wanted, even without CONDSTORE. RFC 5465 §3.1
        let is_first = !self.reported.counters.contains_key(&id);
        let modseq = if condstore || (is_first && self.wants(name, |wanted| wanted.flags)) {
            format!(" HIGHESTMODSEQ {modseq}")
        } else {
            String::new()
        };
        Some(format!(
            "MESSAGES {messages} UIDNEXT {uid_next} UIDVALIDITY {uid_validity} UNSEEN {unseen}{modseq}"
        ))
    }
}
