//! Keeps the items of a collection as they are on another server.
//!
//! The name of a mirrored item is made of the hashes of the paths of its collection and of itself on the other server. So no record is
//! needed to tell it from an item that was added here, which is never changed.

use std::collections::HashSet;

use bytes::Bytes;
use futures_util::future::join_all;
use groupware::{Collection, GroupwareError, Sending, TOP, WriteOptions};
use operation_schema::Problem;
use supervision::blocking;

use super::{
    ItemImporter,
    reading::{self, Found, ImportedItem},
};
use crate::account::extension;

impl ItemImporter {
    /// Removes the mirrored items that the other server no longer lists in their collection.
    pub(crate) async fn remove_unlisted<'h>(
        &mut self,
        collection: &Collection,
        source: &str,
        listed: impl Iterator<Item = &'h str>,
    ) -> Result<(), Problem> {
        let wanted: HashSet<String> = listed.map(|href| item_name(collection, source, href)).collect();
        let prefix = prefix(source);
        let own = collection.clone();
        let gone = self.account.read(move |reader| {
            let mut gone = Vec::new();
            for item in reader.items(&own, TOP)? {
                let name = item?.name;
                if name.starts_with(&prefix) && !wanted.contains(&name) {
                    gone.push(name);
                }
            }
            Ok(gone)
        });

        let gone = gone.await?;
        for name in &gone {
            self.account
                .user
                .remove(collection, name, silently())
                .await
                .map_err(GroupwareError::problem)?;
        }
        if !gone.is_empty() {
            let note = format!("{} items were deleted, as on the other server", gone.len());
            self.report.note(collection.display_name(), note);
        }
        Ok(())
    }

    /// Adds or replaces items, each given with its path on the other server.
    pub(crate) async fn mirror(
        &mut self,
        collection: &Collection,
        source: &str,
        files: Vec<(String, Bytes)>,
    ) -> Result<(), Problem> {
        let read = blocking(move || {
            let mut all = Vec::new();
            for (href, file) in files {
                reading::read(&file, None, &mut |found| {
                    all.push((href.clone(), found));
                    true
                });
            }
            all
        });

        let mut items: Vec<(String, Box<ImportedItem>)> = Vec::new();
        for (href, found) in read.await {
            let name = item_name(collection, source, &href);
            match found {
                Found::Item(item) if items.last().is_some_and(|(last, _)| *last == name) => {
                    self.report
                        .refuse(&item.title, format!("{href} has several objects"));
                }
                Found::Item(item) => items.push((name, item)),
                Found::Refused(_, why) => self.report.refuse(href, why),
                Found::Note(note) => self.report.note(href, note),
                Found::Count(_) => {}
            }
        }

        let outcomes = join_all(
            items
                .iter()
                .map(|(name, item)| self.replace(collection, name, item)),
        )
        .await;
        for ((_, item), outcome) in items.iter().zip(outcomes) {
            match outcome {
                Ok(is_written) => self.report.count(collection.display_name(), is_written),
                Err(GroupwareError::UidConflict(_)) => self.report.count(collection.display_name(), false),
                Err(why @ (GroupwareError::Invalid(_) | GroupwareError::TooLarge(_))) => {
                    self.report.refuse(&item.title, why.problem())
                }
                Err(why) => return Err(why.problem()),
            }
        }
        Ok(())
    }

    /// Stores a mirrored item. Returns whether the item was new or different.
    async fn replace(
        &self,
        collection: &Collection,
        name: &str,
        item: &ImportedItem,
    ) -> groupware::Result<bool> {
        let own = collection.clone();
        let path = name.to_owned();
        let stored = self.account.user.read(move |reader| {
            let item = reader.item(&own, &path)?;
            item.map(|item| reader.data(&own, &item)).transpose()
        });
        if stored.await?.is_some_and(|stored| stored == item.data) {
            return Ok(false);
        }

        self.account
            .user
            .put(collection, name, item.data.clone(), silently())
            .await?;
        Ok(true)
    }
}

/// Write options that send no invitations, because the other server has sent them already.
fn silently() -> WriteOptions {
    WriteOptions {
        sending: Sending::Nothing,
        ..WriteOptions::default()
    }
}

fn prefix(source: &str) -> String {
    format!("mirror-{:.8}-", hash(source))
}

fn item_name(collection: &Collection, source: &str, href: &str) -> String {
    format!(
        "{}{:.24}.{}",
        prefix(source),
        hash(href),
        extension(collection.kind)
    )
}

/// Hashes a path after decoding it, because servers escape the same path differently from one answer to the next.
fn hash(href: &str) -> String {
    let path = dav::path::segments(href).map_or_else(|_| href.to_owned(), |segments| segments.join("/"));
    blake3::hash(path.as_bytes()).to_hex().to_string()
}
