//! What a client has asked for with NOTIFY. Events in other mailboxes than the selected one are found by comparing their state
//! with what was reported last, so none is lost and none piles up. RFC 5465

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

/// Octets of the metadata that a session watches. It keeps the names, and reads the values at every change.
const MAX_METADATA_OCTETS: usize = 512 << 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct Notifications {
    pub(crate) selected: Option<WantedEvents>,
    /// The first filter that matches a mailbox decides.
    pub(crate) others: Vec<(MailboxFilter, WantedEvents)>,
    /// The accounts that have such mailboxes.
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
    /// MessageNew and MessageExpunge.
    pub(crate) messages: bool,
    /// What is sent of a new message in the selected mailbox.
    pub(crate) items: Vec<FetchItem>,
    /// Whether expunges in the selected mailbox wait for a command.
    pub(crate) is_delayed: bool,
    pub(crate) flags: bool,
    pub(crate) names: bool,
    pub(crate) subscriptions: bool,
    pub(crate) mailbox_metadata: bool,
    pub(crate) server_metadata: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct AccountSnapshot {
    names: BTreeMap<MailboxId, String>,
    pub(crate) counters: BTreeMap<MailboxId, MailboxCounters>,
    subscriptions: BTreeSet<String>,
    /// The mailbox, the name and the hash of the value of each entry.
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

    /// The replies for what has changed since the last call.
    pub(crate) fn update(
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
        // For this comparison, both old and new subscriptions match the filter `subscribed`.
        self.reported.subscriptions.extend(toggled.iter().cloned());
        self.read(namespace, &mut new)?;

        let mut out = Vec::new();
        for name in toggled
            .iter()
            .filter(|name| self.wants(name, |wanted| wanted.subscriptions))
        {
            let attribute = if new.subscriptions.contains(name) {
                "\\Subscribed"
            } else {
                ""
            };
            untagged!(
                out,
                "LIST ({attribute}) {} {}",
                namespace.separator(),
                namespace.encode(name)
            );
        }
        self.compare_names(namespace, &new, &mut out);
        for (id, name) in new
            .names
            .iter()
            .filter(|(id, _)| selected.is_none_or(|selected| selected.id != **id))
        {
            if let Some(items) = new
                .counters
                .get(id)
                .and_then(|counters| self.status(*id, name, counters, condstore))
            {
                untagged!(out, "STATUS {} ({items})", namespace.encode(name));
            }
        }
        let entries = new.metadata.symmetric_difference(&self.reported.metadata);
        for (mailbox, entry) in entries
            .map(|(mailbox, entry, _)| (mailbox, entry))
            .collect::<BTreeSet<_>>()
        {
            if let Some(name) = mailbox.map_or(Some(""), |id| new.names.get(&id).map(String::as_str)) {
                untagged!(out, "METADATA {} {}", namespace.encode(name), astring(entry));
            }
        }
        self.reported = new;
        Ok(out)
    }

    fn read(&mut self, namespace: Namespace<'_>, new: &mut AccountSnapshot) -> Result<()> {
        let mut annotated = Vec::from_iter(
            self.others
                .iter()
                .any(|(_, wanted)| wanted.server_metadata)
                .then_some(None),
        );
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
            annotated.extend(wants(|wanted| wanted.mailbox_metadata).then_some(Some(mailbox)));
            self.owners.insert(mailbox.owner);
            new.names.insert(mailbox.id, found.name);
        }
        let mut octets = 0;
        for mailbox in annotated {
            for (entry, value) in namespace.metadata(mailbox)? {
                octets += entry.len() + value.len();
                if octets > MAX_METADATA_OCTETS {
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

    fn compare_names(&self, namespace: Namespace<'_>, new: &AccountSnapshot, out: &mut Vec<u8>) {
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
    fn status(&self, id: MailboxId, name: &str, new: &MailboxCounters, condstore: bool) -> Option<String> {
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
        has_changed.then(|| {
            // The first one has it also without ENABLE. RFC 5465 §3.1
            let is_first = !self.reported.counters.contains_key(&id);
            let modseq = if condstore || (is_first && self.wants(name, |wanted| wanted.flags)) {
                format!(" HIGHESTMODSEQ {modseq}")
            } else {
                String::new()
            };
            format!(
                "MESSAGES {messages} UIDNEXT {uid_next} UIDVALIDITY {uid_validity} UNSEEN {unseen}{modseq}"
            )
        })
    }
}
