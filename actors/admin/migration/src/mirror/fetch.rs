//! Reads the flags and the texts of the messages in the selected folder. Texts stream into the store unchanged: clients have
//! their sizes, and may fetch a part of one.

use std::collections::{BTreeMap, BTreeSet};

use imap::date::parse_date_time;
use import_files::MAX_MESSAGE;
use mailbox::upload::Upload;
use message::{
    Id,
    mailbox::{Flags, Keyword, Keywords, MAX_KEYWORDS, MAX_MAILBOX_KEYWORDS, SystemFlags},
};
use store::command::NewMessage;

use super::account::AccountMirror;
use crate::{
    import::{MAX_MESSAGES, too_many},
    remote::{
        client::{ImapClient, Received, RemoteError, Result, fatal},
        fetch_command,
        paging::PagedFetch,
        response::ResponseItem,
    },
};

/// How many messages one FETCH command asks for.
pub(super) const FETCHED_AT_ONCE: usize = 1000;
/// The most messages that are committed together, and the most bytes that they may have.
const BATCH_MESSAGES: usize = 250;
const BATCH_BYTES: usize = 2 << 20;

/// A message on the other server.
pub(super) struct SourceMessage {
    pub(super) flags: Flags,
    /// The message's MODSEQ on the other server; 0 if that server has no MODSEQs.
    pub(super) modseq: u64,
}

/// The messages of a folder.
#[derive(Default)]
pub(super) struct SourceMessages {
    pub(super) by_uid: BTreeMap<u32, SourceMessage>,
    /// Keywords that are invalid here, or for which there is no room.
    pub(super) lost_keywords: BTreeSet<String>,
}

/// Lists the messages from a UID on. `keywords` are those that the mailbox has here.
pub(super) async fn list_messages(
    client: &mut ImapClient,
    first: u32,
    with_modseq: bool,
    keywords: &Keywords,
) -> Result<SourceMessages> {
    let items = if with_modseq { " FLAGS MODSEQ" } else { " FLAGS" };
    let mut fetch = PagedFetch::begin(client, first, items).await?;

    let mut keywords = keywords.clone();
    let mut found = SourceMessages::default();
    while let Some(response) = fetch.response(client).await? {
        // `first:*` includes the last message, even if its UID is lower.
        let Some(uid) = response.fetched("UID").number().filter(|uid| *uid >= first) else {
            continue;
        };
        if found.by_uid.len() >= MAX_MESSAGES {
            return Err(too_many(MAX_MESSAGES, "messages").into());
        }
        let flags = flags(response.fetched("FLAGS"), &mut keywords, &mut found.lost_keywords);
        let modseq = response.fetched("MODSEQ").at(0).large_number().unwrap_or(0);
        found.by_uid.insert(uid, SourceMessage { flags, modseq });
    }
    Ok(found)
}

fn flags(listed: &ResponseItem, known: &mut Keywords, lost: &mut BTreeSet<String>) -> Flags {
    let mut system = SystemFlags::NONE;
    let mut keywords = Vec::new();
    for flag in listed.items().iter().filter(|flag| !flag.is("\\Recent")) {
        let text = flag.text();
        if let Some(flag) = SystemFlags::parse(&text) {
            system = system.with(flag);
            continue;
        }

        let has_room =
            |keyword: &Keyword| known.all().len() < MAX_MAILBOX_KEYWORDS || known.all().contains(keyword);
        match Keyword::new(&text) {
            Ok(keyword) if keywords.len() < MAX_KEYWORDS && has_room(&keyword) => {
                known.add(&Flags::new(SystemFlags::NONE, [keyword.clone()]));
                keywords.push(keyword);
            }
            _ if lost.len() < MAX_MAILBOX_KEYWORDS => drop(lost.insert(text.into_owned())),
            _ => {}
        }
    }
    Flags::new(system, keywords)
}

/// Messages that wait for their commit, each with its UID on the other server.
#[derive(Default)]
pub(super) struct Fetched {
    pub(super) messages: Vec<(u32, NewMessage)>,
    bytes: usize,
}

impl Fetched {
    pub(super) const fn is_full(&self) -> bool {
        self.messages.len() >= BATCH_MESSAGES || self.bytes >= BATCH_BYTES
    }

    pub(super) fn take(&mut self) -> Vec<(u32, NewMessage)> {
        self.bytes = 0;
        std::mem::take(&mut self.messages)
    }
}

/// Asks for the texts of messages, which [`AccountMirror::receive`] then reads.
pub(super) async fn request(client: &mut ImapClient, uids: &BTreeSet<u32>) -> Result<()> {
    client
        .send(&fetch_command(uids, "INTERNALDATE BODY.PEEK[]"))
        .await
}

impl AccountMirror {
    /// Reads the next requested message into `fetched`, and removes its UID from `uids`. `tail` maps a UID to the last 64 bits of the
    /// message's id. Returns false when the command is done.
    pub(super) async fn receive(
        &self,
        client: &mut ImapClient,
        uids: &mut BTreeSet<u32>,
        source: &SourceMessages,
        tail: impl Fn(u32) -> u64,
        fetched: &mut Fetched,
    ) -> Result<bool> {
        let (beginning, mut left) = match client.receive().await? {
            Received::Response(_) => return Ok(true),
            Received::Body(beginning, size) => (beginning, size),
            Received::Done => return Ok(false),
        };
        // The server may send the UID after the message's text, so assume the next requested UID. If the UID then turns out to be
        // another one, the message is fetched again alone.
        let uid = beginning.fetched("UID").number().or(uids.first().copied());
        let wanted = uid
            .filter(|uid| uids.contains(uid))
            .and_then(|uid| source.by_uid.get_key_value(&uid));
        let (&uid, message) =
            wanted.ok_or_else(|| fatal("the server sends a message that was not requested"))?;
        if left as u64 > MAX_MESSAGE {
            return skip_too_large(client, left).await;
        }

        let new: Id = self.context.ids.id();
        let id = Id::compose(new.timestamp(), new.node(), tail(uid));
        let mut upload = Upload::with_id(&self.context.node, self.tenant, id.into());
        if left == 0 {
            // The message is empty, like an empty file in a Maildir. Store an empty line instead, because its UID must exist and no
            // message on this server may be empty.
            upload.push(b"\r\n").await.map_err(fatal)?;
        }
        while left > 0 {
            upload
                .push(&client.read_part(&mut left).await?)
                .await
                .map_err(fatal)?;
        }

        let whole = client
            .response()
            .await?
            .ok_or_else(|| fatal("the server ends a command within a message"))?;
        if whole.fetched("UID").number() == Some(uid) {
            uids.remove(&uid);
            client.renew_limits();
            let date = parse_date_time(&whole.fetched("INTERNALDATE").text());
            let new = upload.finish(
                message.flags.clone(),
                date.unwrap_or_else(|| self.context.clock.timestamp()),
            );
            fetched.bytes += new.octets();
            fetched.messages.push((uid, new));
        }
        Ok(true)
    }
}

/// Reads to the end of the command, so that the connection can be used for the other messages.
async fn skip_too_large(client: &mut ImapClient, mut left: usize) -> Result<bool> {
    loop {
        while left > 0 {
            client.read_part(&mut left).await?;
        }
        match client.receive().await? {
            Received::Response(_) => {}
            Received::Body(_, size) => left = size,
            Received::Done => return Err(RemoteError::Refused(too_many(MAX_MESSAGE, "bytes").message)),
        }
    }
}
