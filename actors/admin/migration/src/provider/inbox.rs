//! The INBOX at a provider, over IMAP. RFC 9051, RFC 2177

#![expect(
    clippy::missing_errors_doc,
    reason = "every request fails as `ProviderError` describes"
)]

use std::time::Duration;

use imap::date::parse_date_time;
use message::{Timestamp, mailbox::SystemFlags};
use tokio::time::{Instant, sleep};

use super::{CheckedProvider, MAX_LISTED, ProviderError};
use crate::remote::{
    client::{ImapClient, Received, RemoteError},
    paging::PagedFetch,
    response::ResponseItem,
};

/// The size of the read buffer. It is small, because thousands of connections may be idle.
const BUFFER_BYTES: usize = 4 << 10;
/// How long an IDLE lasts before it is renewed, because servers may end one after 30 minutes.
const MAX_IDLE: Duration = Duration::from_mins(25);
/// The most UIDs in one command, which keeps the command below 8 KiB. RFC 7162 §4
const UIDS_PER_COMMAND: usize = 500;

type Result<T> = std::result::Result<T, ProviderError>;

/// A message as the server lists it.
pub struct InboxEntry {
    /// The message's UID, which is valid together with [`RemoteInbox::uid_validity`].
    pub uid: u32,
    /// The message's size in bytes. Exchange only estimates it.
    pub bytes: u32,
    /// When the server received the message.
    pub date: Option<Timestamp>,
    /// The message's system flags. They never include `\Deleted`.
    pub flags: SystemFlags,
}

/// A connection with the INBOX selected.
pub struct RemoteInbox {
    client: ImapClient,
    /// The command that opens the INBOX: SELECT or EXAMINE.
    select_command: &'static str,
    uid_validity: Option<u32>,
    /// How many messages the INBOX has.
    exists: u32,
    /// How many messages of the INBOX were missing in the last listing of all messages.
    unlisted: usize,
    /// Whether the last listing of all messages had just as many messages as the server may show at most.
    may_hide_older: bool,
    /// The highest UID that was listed.
    last_uid: u32,
    /// Whether mail was announced since the last listing began. That can happen during any command.
    has_news: bool,
    /// The UID of the message that is being read, and how many of its bytes are left.
    reading: u32,
    bytes_left: usize,
}

impl RemoteInbox {
    /// Logs in and opens the INBOX; read-only unless messages are to be deleted.
    pub async fn open(provider: &CheckedProvider, will_delete: bool) -> Result<Self> {
        let mut client = ImapClient::greeted(&provider.0, BUFFER_BYTES).await?;
        match client.log_in(&provider.0).await {
            Err(RemoteError::Refused(reply)) => return Err(ProviderError::Login(reply)),
            other => other?,
        }
        client.ask_capabilities().await?;
        client.show_all_messages().await?;

        let select_command = if will_delete {
            "SELECT INBOX"
        } else {
            "EXAMINE INBOX"
        };
        let mut inbox = Self {
            client,
            select_command,
            uid_validity: None,
            exists: 0,
            unlisted: 0,
            may_hide_older: false,
            last_uid: 0,
            has_news: false,
            reading: 0,
            bytes_left: 0,
        };
        inbox.run(select_command).await?;
        if inbox.uid_validity.is_none() {
            return Err(broken("the server sends no UIDVALIDITY"));
        }
        Ok(inbox)
    }

    /// The UIDVALIDITY of the INBOX, which stays the same during the whole connection.
    #[must_use]
    pub fn uid_validity(&self) -> u32 {
        self.uid_validity.unwrap_or_default()
    }

    /// How many messages of the INBOX were missing in the last listing of all messages.
    #[must_use]
    pub const fn unlisted(&self) -> usize {
        self.unlisted
    }

    /// Whether the INBOX may have older messages than those in the last full listing, which the server does not even count.
    #[must_use]
    pub const fn may_hide_older(&self) -> bool {
        self.may_hide_older
    }

    /// All messages, or those that have come since the last listing; oldest first.
    pub async fn list(&mut self, only_new: bool) -> Result<Vec<InboxEntry>> {
        let mut entries = if only_new {
            self.list_after(self.last_uid).await?
        } else {
            self.list_all().await?
        };
        entries.retain(|entry| !entry.flags.deleted());
        Ok(entries)
    }

    async fn list_all(&mut self) -> Result<Vec<InboxEntry>> {
        let entries = self.list_and_count().await?;
        if self.unlisted == 0 {
            return Ok(entries);
        }

        // Select the INBOX again, because the number of messages may be outdated: Yahoo does not announce deletions during IDLE.
        self.run(self.select_command).await?;
        self.list_and_count().await
    }

    async fn list_and_count(&mut self) -> Result<Vec<InboxEntry>> {
        let exists_before = self.exists;
        let entries = self.list_after(0).await?;

        // Messages can arrive and be deleted during the listing, so expect only the smaller of the counts before and after it.
        let expected = exists_before.min(self.exists) as usize;
        self.unlisted = expected.saturating_sub(entries.len());
        self.may_hide_older = self.client.may_hide_older(entries.len());
        Ok(entries)
    }

    /// The messages above a UID, including those that are marked as deleted.
    async fn list_after(&mut self, after: u32) -> Result<Vec<InboxEntry>> {
        self.has_news = false;
        let mut entries = Vec::new();
        // Some servers refuse `*` in an empty mailbox.
        if self.exists == 0 {
            return Ok(entries);
        }

        let items = " FLAGS INTERNALDATE RFC822.SIZE";
        let mut fetch = PagedFetch::begin(&mut self.client, after.saturating_add(1), items).await?;
        while let Some(response) = fetch.response(&mut self.client).await? {
            self.observe(&response)?;
            let Some(entry) = entry_of(&response) else {
                continue;
            };
            self.last_uid = self.last_uid.max(entry.uid);
            if entry.uid > after {
                entries.push(entry);
            }
            if entries.len() > MAX_LISTED {
                return Err(ProviderError::too_many());
            }
        }

        entries.sort_unstable_by_key(|entry| entry.uid);
        entries.dedup_by_key(|entry| entry.uid);
        Ok(entries)
    }

    /// Asks for a message, which [`Self::next_piece`] then reads. Its flags do not change.
    pub async fn begin_message(&mut self, uid: u32) -> Result<()> {
        self.client
            .send(format!("UID FETCH {uid} (UID BODY.PEEK[])").as_bytes())
            .await?;
        loop {
            match self.client.receive().await? {
                Received::Response(response) => self.observe(&response)?,
                Received::Body(_, bytes) => {
                    self.reading = uid;
                    self.bytes_left = bytes;
                    return Ok(());
                }
                Received::Done => {
                    return Err(ProviderError::Refused(
                        "the server does not send the message".to_owned(),
                    ));
                }
            }
        }
    }

    /// Reads the next piece of the requested message. `None` once the server has confirmed that the message is whole and the right one.
    pub async fn next_piece(&mut self) -> Result<Option<Vec<u8>>> {
        if self.bytes_left > 0 {
            return Ok(Some(self.client.read_part(&mut self.bytes_left).await?));
        }

        let whole = self.response().await?;
        if whole.and_then(|whole| whole.fetched("UID").number()) != Some(self.reading) {
            return Err(broken("the server sends a message that was not requested"));
        }
        self.finish_command().await?;
        Ok(None)
    }

    /// Deletes messages. Without UIDPLUS they are only marked, because EXPUNGE would also remove what the user has marked.
    pub async fn delete(&mut self, uids: &[u32]) -> Result<()> {
        let limit = self.client.message_limit().unwrap_or(UIDS_PER_COMMAND);
        for part in uids.chunks(limit.min(UIDS_PER_COMMAND)) {
            let set = Vec::from_iter(part.iter().map(u32::to_string)).join(",");
            self.run(&format!("UID STORE {set} +FLAGS.SILENT (\\Deleted)"))
                .await?;
            if self.has("UIDPLUS") {
                self.run(&format!("UID EXPUNGE {set}")).await?;
            }
        }
        Ok(())
    }

    /// Returns when there is new mail, or after this time.
    pub async fn wait(&mut self, time: Duration) -> Result<()> {
        if self.has_news {
            return Ok(());
        }
        let time = time.min(MAX_IDLE);
        if !self.has("IDLE") {
            sleep(time).await;
            return self.run("NOOP").await;
        }

        let deadline = Instant::now() + time;
        let mut is_idling = false;
        self.client.send(b"IDLE").await?;
        while !is_idling || (!self.has_news && self.client.has_input_before(deadline).await) {
            match self.response().await? {
                Some(response) => is_idling |= response.at(0).is("+"),
                None => return Ok(()),
            }
        }
        self.client.write(b"DONE").await?;
        self.finish_command().await
    }

    /// Sends LOGOUT without waiting for the answer.
    pub async fn log_out(&mut self) -> Result<()> {
        Ok(self.client.send(b"LOGOUT").await?)
    }

    /// Whether the server has an extension that is part of `IMAP4rev2`, either by its own capability or through `IMAP4rev2`.
    fn has(&self, extension: &str) -> bool {
        self.client.capabilities.has(extension) || self.client.capabilities.has("IMAP4rev2")
    }

    async fn run(&mut self, command: &str) -> Result<()> {
        self.client.send(command.as_bytes()).await?;
        self.finish_command().await
    }

    async fn finish_command(&mut self) -> Result<()> {
        while self.response().await?.is_some() {}
        Ok(())
    }

    async fn response(&mut self) -> Result<Option<ResponseItem>> {
        let response = self.client.response().await?;
        if let Some(response) = &response {
            self.observe(response)?;
        }
        Ok(response)
    }

    fn observe(&mut self, response: &ResponseItem) -> Result<()> {
        let word = response.at(2);
        if let Some(number) = response.at(1).number() {
            if word.is("EXISTS") {
                // Only a changed EXISTS count means new mail, because Exchange repeats the count when nothing has changed.
                self.has_news |= number != self.exists;
                self.exists = number;
            } else if word.is("EXPUNGE") {
                self.exists = self.exists.saturating_sub(1);
            }
        } else if response.at(1).is("VANISHED") {
            // The response VANISHED replaces EXPUNGE under UIDONLY. RFC 9586 §3.4
            self.exists = self.exists.saturating_sub(count_uids(&word.text()));
        } else if word.is("[UIDVALIDITY") {
            let new = response.at(3).number();
            if self.uid_validity.is_some() && self.uid_validity != new {
                return Err(broken("the server has given new UIDs to the messages"));
            }
            self.uid_validity = new;
        }
        Ok(())
    }
}

/// Parses the FETCH response for one listed message. `None` for other responses, such as unrequested changes of flags.
fn entry_of(response: &ResponseItem) -> Option<InboxEntry> {
    let names = response.fetched("FLAGS").items().iter();
    let flags = names.filter_map(|name| SystemFlags::parse(&name.text()));
    Some(InboxEntry {
        uid: response.fetched("UID").number()?,
        bytes: response.fetched("RFC822.SIZE").number()?,
        date: parse_date_time(&response.fetched("INTERNALDATE").text()),
        flags: flags.fold(SystemFlags::NONE, SystemFlags::with),
    })
}

/// The size of a set such as `4,7:9`.
fn count_uids(set: &str) -> u32 {
    let sizes = set.split(',').filter_map(|range| {
        let (first, last) = range.split_once(':').unwrap_or((range, range));
        let distance = first.parse::<u32>().ok()?.abs_diff(last.parse().ok()?);
        Some(distance.saturating_add(1))
    });
    sizes.fold(0, u32::saturating_add)
}

fn broken(text: &str) -> ProviderError {
    ProviderError::Broken(text.to_owned())
}
