//! sync-collection (RFC 6578). The token is a position in the collection's index of changes, so nothing is stored for a client.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
};

use dav::{
    multistatus::{self, DavStatus},
    path,
};
use groupware::{Collection, RemovedItem, SyncPoint};
use message::{MailboxId, mailbox::Uid};

use crate::{
    error::Result,
    pages::{AnswerPage, PageEnd, PageWriter},
    properties::PropertyRequest,
    resource::{DavResource, sync_point, sync_token},
    session::DavReader,
};

/// The number of changes that are read at once.
const BATCH: usize = 200;
/// An answer is truncated after this many removals, because their names are kept in memory.
const MAX_REMOVALS: usize = 5000;

struct ChangeListing {
    requested: PropertyRequest,
    resource: DavResource,
    collection: MailboxId,
    /// The position in the index of changes at which the last batch ended.
    since: Option<SyncPoint>,
    has_more: bool,
    /// The items of the last batch that did not fit into the last page.
    pending: VecDeque<Uid>,
    /// How many more changes the client accepts.
    limit: usize,
    /// The names whose removal has been reported. A name may have been removed several times, but is reported once.
    removed: HashSet<String>,
}

pub(super) fn changes(
    requested: PropertyRequest,
    resource: DavResource,
    collection: &Collection,
    token: Option<&str>,
    limit: usize,
) -> Result<impl PageWriter + use<>> {
    let mut listing = ChangeListing {
        requested,
        resource,
        collection: collection.id(),
        since: token.map(|token| sync_point(collection, token)).transpose()?,
        has_more: true,
        pending: VecDeque::new(),
        limit,
        removed: HashSet::new(),
    };
    Ok(move |reader: DavReader<'_>, page: &mut AnswerPage| listing.fill(reader, page))
}

impl ChangeListing {
    fn fill(&mut self, reader: DavReader<'_>, page: &mut AnswerPage) -> Result<PageEnd> {
        let collection = Arc::new(reader.store.collection(self.collection)?);
        loop {
            let token = || self.since.map(|point| sync_token(&collection, point));
            if let Some(id) = self.pending.pop_front() {
                // If the item is gone, skip it: its removal comes as a later change.
                if let Some(item) = reader.store.item_by_id(&collection, id)? {
                    page.add(
                        &self
                            .requested
                            .answer(reader, &self.resource.member(&collection, item))?,
                    );
                }
            } else if !self.has_more {
                return Ok(page.end(token()));
            } else if self.limit == 0 || self.removed.len() >= MAX_REMOVALS || page.is_overdue() {
                return Ok(page.truncate(&self.resource.url, token()));
            } else {
                self.next_batch(reader, &collection, page)?;
            }
            if page.is_full() {
                return Ok(PageEnd::More);
            }
        }
    }

    fn next_batch(
        &mut self,
        reader: DavReader<'_>,
        collection: &Arc<Collection>,
        page: &mut AnswerPage,
    ) -> Result<()> {
        let batch = reader
            .store
            .changes(collection, self.since, self.limit.min(BATCH))?;
        (self.since, self.has_more) = (Some(batch.next), batch.more);
        self.limit = self.limit.saturating_sub(batch.changed.len());
        for RemovedItem { parent, name, .. } in batch.removed {
            if !reader.store.has_name(collection, parent, &name)? && !self.removed.contains(&name) {
                let url = self.resource.url.clone() + &path::encode(&name);
                page.add(&multistatus::status(url, DavStatus::NotFound));
                self.removed.insert(name);
                self.limit = self.limit.saturating_sub(1);
            }
        }
        for item in batch.changed {
            if page.is_full() {
                self.pending.push_back(item.id);
            } else {
                page.add(
                    &self
                        .requested
                        .answer(reader, &self.resource.member(collection, item))?,
                );
            }
        }
        Ok(())
    }
}
