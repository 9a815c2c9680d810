//! Lists all messages of a folder, also on a server that handles only a limited number of messages in one command. RFC 9738
//!
//! Such a server answers for the newest messages, and names the lowest UID that it has reached. The next command ends below that.

use std::collections::BTreeSet;

use super::{
    client::{ImapClient, Result},
    response::ResponseItem,
};
use crate::import::{MAX_MESSAGES, too_many};

/// `UID FETCH first:*`, in as many commands as the server needs.
pub(crate) struct PagedFetch<'i> {
    /// The items to fetch besides the UID, each after a space.
    items: &'i str,
    first_uid: u32,
    /// The upper end of the current command. `u32::MAX` stands for `*`.
    last_uid: u32,
    /// The UIDs for which the current command has been answered.
    page: BTreeSet<u32>,
    /// How many messages the earlier commands have listed.
    listed: usize,
}

impl<'i> PagedFetch<'i> {
    pub(crate) async fn begin(client: &mut ImapClient, first_uid: u32, items: &'i str) -> Result<Self> {
        let fetch = Self {
            items,
            first_uid,
            last_uid: u32::MAX,
            page: BTreeSet::new(),
            listed: 0,
        };
        client.send(fetch.command().as_bytes()).await?;
        Ok(fetch)
    }

    /// The next response of any kind; `None` after the last command. Messages come in no order, and may be repeated.
    pub(crate) async fn response(&mut self, client: &mut ImapClient) -> Result<Option<ResponseItem>> {
        loop {
            if let Some(response) = client.response().await? {
                let uid = response.fetched("UID").number();
                self.page
                    .extend(uid.filter(|uid| (self.first_uid..=self.last_uid).contains(uid)));
                if self.listed + self.page.len() > MAX_MESSAGES {
                    return Err(too_many(MAX_MESSAGES, "messages").into());
                }
                return Ok(Some(response));
            }

            let Some(reached) = self.reached_uid(client) else {
                return Ok(None);
            };
            // A server that makes no progress is not asked again. Callers notice that from the number of messages.
            if self.page.is_empty() || reached <= self.first_uid || reached > self.last_uid {
                return Ok(None);
            }
            self.listed += self.page.len();
            self.page.clear();
            self.last_uid = reached - 1;
            client.send(self.command().as_bytes()).await?;
        }
    }

    /// The lowest UID that the finished command has handled, if it may have left out lower ones.
    fn reached_uid(&self, client: &ImapClient) -> Option<u32> {
        if client.stopped_at_uid.is_some() {
            return client.stopped_at_uid;
        }

        // The UID in the response code is optional, so a full page may also mean that messages were left out. Far more messages show
        // that the limit is not enforced. The count is from the top, because an unrequested change of flags can have any UID.
        let limit = client.message_limit()?;
        if self.page.len() >= limit.saturating_mul(2) {
            return None;
        }
        self.page.iter().nth_back(limit - 1).copied()
    }

    fn command(&self) -> String {
        let last = if self.last_uid == u32::MAX {
            "*".to_owned()
        } else {
            self.last_uid.to_string()
        };
        format!("UID FETCH {}:{last} (UID{})", self.first_uid, self.items)
    }
}
