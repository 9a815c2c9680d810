//! Gives a folder of Dovecot all messages of a mailbox of the new server, with their UIDs and flags. Nothing is deleted here.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use base64ct::{Base64, Encoding as _};
use imap::date::parse_date_time;
use message::Timestamp;
use migration::mirror::{CurrentMailbox, CurrentMessage, MessageText};
use serde_json::json;

use super::folders::{Folders, OldFolder, quoted};
use crate::{
    dovecot::Refused,
    server::{Failure, Server},
};

/// The flags of Dovecot's messages, by UID.
type OldFlags = BTreeMap<u32, Vec<String>>;

/// The copying of one mailbox of the new server into one folder of Dovecot.
pub(super) struct FolderCopy<'c, 'd> {
    pub(super) server: &'c Server,
    pub(super) address: &'c str,
    pub(super) mailbox: &'c CurrentMailbox,
    pub(super) folders: &'c mut Folders<'d>,
    pub(super) folder: OldFolder,
    /// Whether the mailbox was originally copied from this Dovecot folder, so that the messages from that copy have the same UIDs on both
    /// sides.
    pub(super) is_origin: bool,
    /// Whether the original copy from Dovecot may have left keywords out, which must then stay on Dovecot.
    pub(super) keeps_keywords: bool,
}

/// What a [`FolderCopy`] has done.
#[derive(Default)]
pub(super) struct Copied {
    /// For each message of the mailbox, its UID on Dovecot and its UID here.
    pub(super) pairs: BTreeMap<u32, u32>,
    /// All UIDs that the folder has now.
    pub(super) old_uids: BTreeSet<u32>,
    pub(super) added: usize,
    pub(super) flagged: usize,
    /// The UIDs here of the messages that Dovecot has not got, with the cause.
    pub(super) failures: Vec<(u32, String)>,
}

/// A message on Dovecot that may equal one on the new server: an earlier run may have added it, or it was copied to the new server after
/// the switch.
struct Candidate {
    received: Option<u64>,
    digest: Option<blake3::Hash>,
}

impl FolderCopy<'_, '_> {
    pub(super) fn run(mut self) -> anyhow::Result<Copied> {
        let mailbox = self.mailbox;
        raise_modseq(self.folders, &self.folder, mailbox)?;
        let mut old = self.list_flags()?;

        let mut copied = Copied::default();
        let mut others = Vec::new();
        for message in &mailbox.messages {
            if self.is_origin && message.is_mirrored && old.contains_key(&message.uid) {
                copied.pairs.insert(message.uid, message.uid);
            } else {
                others.push(message);
            }
        }

        if !others.is_empty() {
            let unpaired = old.keys().filter(|uid| !copied.pairs.contains_key(uid));
            let unpaired = unpaired.copied().collect();
            self.add_missing(&others, &unpaired, &mut copied)?;

            // Dovecot is asked again, because the caller deletes the originals of moved messages.
            old = self.list_flags()?;
            ensure!(
                copied.pairs.keys().all(|uid| old.contains_key(uid)),
                "Dovecot does not list all messages that it has accepted"
            );
        }
        self.raise_uid_next(mailbox.uid_next)?;

        copied.flagged = self.copy_flags(&old, &copied.pairs)?;
        copied.old_uids = old.into_keys().collect();
        Ok(copied)
    }

    /// Selects the folder, and lists the flags of its messages.
    fn list_flags(&mut self) -> anyhow::Result<OldFlags> {
        let mut old = OldFlags::new();
        if self.folders.select(&self.folder)? == 0 {
            return Ok(old);
        }
        for response in self.folders.session.run("UID FETCH 1:* (FLAGS)")? {
            if let Some(uid) = response.fetched("UID").number() {
                let flags = response.fetched("FLAGS").items().iter();
                let stored = flags.filter(|flag| !flag.is("\\Recent"));
                old.insert(uid, stored.map(|flag| flag.text().into_owned()).collect());
            }
        }
        Ok(old)
    }

    /// Pairs each message with an equal one among the `unpaired` messages of Dovecot, or else adds it.
    fn add_missing(
        &mut self,
        messages: &[&CurrentMessage],
        unpaired: &BTreeSet<u32>,
        copied: &mut Copied,
    ) -> anyhow::Result<()> {
        let mut candidates = BTreeMap::new();
        for response in self
            .folders
            .session
            .run_for(unpaired, "UID FETCH {} (INTERNALDATE)")?
        {
            if let Some(uid) = response
                .fetched("UID")
                .number()
                .filter(|uid| unpaired.contains(uid))
            {
                let date = parse_date_time(&response.fetched("INTERNALDATE").text());
                let candidate = Candidate {
                    received: date.map(Timestamp::as_secs),
                    digest: None,
                };
                candidates.insert(uid, candidate);
            }
        }

        // UIDs only grow, so the messages whose UIDs are still free go first.
        let first_free = self.folder.uid_next;
        let (free, taken): (Vec<&CurrentMessage>, Vec<_>) =
            messages.iter().partition(|message| message.uid >= first_free);
        for message in free.into_iter().chain(taken) {
            match self.find_or_add(message, &mut candidates, copied) {
                Ok(uid) => drop(copied.pairs.insert(uid, message.uid)),
                Err(error)
                    if error.is::<Refused>() || matches!(error.downcast_ref(), Some(Failure::Refused(_))) =>
                {
                    copied.failures.push((message.uid, format!("{error:#}")));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Finds a message among Dovecot's candidates, or else adds it. Returns the UID that the message has on Dovecot.
    fn find_or_add(
        &mut self,
        message: &CurrentMessage,
        candidates: &mut BTreeMap<u32, Candidate>,
        copied: &mut Copied,
    ) -> anyhow::Result<u32> {
        let text = self.read_text(message)?;
        let digest = digest_of(&text);

        // Dovecot replaces a date in the future, so the message with the same UID is compared whatever its date is.
        let mut likely = vec![message.uid];
        let of_same_date = candidates
            .iter()
            .filter(|(_, candidate)| candidate.received == Some(message.received));
        likely.extend(of_same_date.map(|(uid, _)| *uid));
        for uid in likely {
            let Some(candidate) = candidates.get_mut(&uid) else {
                continue;
            };
            if candidate.digest.is_none() {
                let responses = self
                    .folders
                    .session
                    .run(format!("UID FETCH {uid} (BODY.PEEK[])"))?;
                let mut bodies = responses
                    .iter()
                    .map(|response| response.fetched("BODY[]").octets());
                candidate.digest = bodies.find(|body| !body.is_empty()).map(digest_of);
            }
            if candidate.digest == Some(digest) {
                candidates.remove(&uid);
                return Ok(uid);
            }
        }

        // If the message cannot keep its UID on Dovecot, give it a UID that clients have never seen for another message.
        let is_free = message.uid >= self.folder.uid_next;
        self.raise_uid_next(if is_free {
            message.uid
        } else {
            self.mailbox.uid_next
        })?;
        let uid = self.append(message, &text)?;
        copied.added += 1;
        Ok(uid)
    }

    fn read_text(&self, message: &CurrentMessage) -> anyhow::Result<Vec<u8>> {
        let fields = json!({
            "address": self.address,
            "public": self.folders.is_public,
            "mailbox": self.mailbox.name,
            "uid": message.uid,
        });
        let text: MessageText = serde_json::from_value(self.server.ask("mirror message", fields)?)?;
        Base64::decode_vec(&text.base64)
            .ok()
            .context("the server has sent no base64")
    }

    fn append(&mut self, message: &CurrentMessage, text: &[u8]) -> anyhow::Result<u32> {
        let start = format!(
            "APPEND {} ({}) {} {{{}+}}\r\n",
            quoted(&self.folder.written),
            message.flags.join(" "),
            Timestamp::from_secs(message.received).imap(),
            text.len()
        );
        let responses = self.folders.session.run([start.as_bytes(), text].concat())?;

        // The last response is like `a OK [APPENDUID 77 5]`. RFC 4315 §3
        let uid = responses.last().and_then(|done| done.at(4).number());
        let uid = uid.context("Dovecot has not named the UID of a new message")?;
        self.folder.uid_next = uid.saturating_add(1);
        Ok(uid)
    }

    /// Raises the folder's UIDNEXT, but only if it has the mailbox's UIDVALIDITY. Under another UIDVALIDITY, the UIDs of the new server
    /// mean nothing to clients.
    fn raise_uid_next(&mut self, uid: u32) -> anyhow::Result<()> {
        if uid > self.folder.uid_next && self.folder.uid_validity == self.mailbox.uid_validity {
            self.folders
                .session
                .update_folder(&self.folder.written, "--min-next-uid", uid.into())?;
            self.folder.uid_next = uid;
        }
        Ok(())
    }

    /// Gives Dovecot's messages the flags that they have on the new server. Returns how many messages had other flags.
    fn copy_flags(&mut self, old: &OldFlags, pairs: &BTreeMap<u32, u32>) -> anyhow::Result<usize> {
        let messages = self.mailbox.messages.iter();
        let current = BTreeMap::from_iter(messages.map(|message| (message.uid, &message.flags)));

        let mut changes = BTreeMap::<String, BTreeSet<u32>>::new();
        for (old_uid, uid) in pairs {
            let (Some(before), Some(&now)) = (old.get(old_uid), current.get(uid)) else {
                continue;
            };
            let mut wanted = now.clone();
            wanted.extend(before.iter().filter(|flag| self.keeps_flag(flag)).cloned());
            if folded(&wanted) != folded(before) {
                changes.entry(wanted.join(" ")).or_default().insert(*old_uid);
            }
        }

        for (flags, uids) in &changes {
            let command = format!("UID STORE {{}} FLAGS.SILENT ({flags})");
            self.folders.session.run_for(uids, &command)?;
        }
        Ok(changes.values().map(BTreeSet::len).sum())
    }

    /// Whether a flag stays on Dovecot although the mailbox lacks it. In public folders, each reader here has their own `\Seen`.
    fn keeps_flag(&self, flag: &str) -> bool {
        if flag.starts_with('\\') {
            return self.folders.is_public && flag == "\\Seen";
        }
        self.keeps_keywords
    }
}

/// Raises the folder's HIGHESTMODSEQ on Dovecot, so that each later change is newer than all that clients have seen on the new server.
/// RFC 7162 §3.1
pub(super) fn raise_modseq(
    folders: &Folders<'_>,
    folder: &OldFolder,
    mailbox: &CurrentMailbox,
) -> anyhow::Result<()> {
    if folder.modseq >= mailbox.modseq {
        return Ok(());
    }
    folders
        .session
        .update_folder(&folder.written, "--min-highest-modseq", mailbox.modseq)
}

fn folded(flags: &[String]) -> BTreeSet<String> {
    flags.iter().map(|flag| flag.to_lowercase()).collect()
}

/// Hashes a message without the bytes that Dovecot changes: it sends CRLF for each line end and 0x80 for NUL, whatever it was given.
fn digest_of(text: &[u8]) -> blake3::Hash {
    let mut plain = text.to_vec();
    plain.retain(|byte| !matches!(byte, b'\r' | 0 | 0x80));
    blake3::hash(&plain)
}
