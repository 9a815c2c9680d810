//! Moving and copying items. Neither sends invitations.
//!
//! A move or copy is one store command, except where a folder with items is copied, replaced, or moved to another collection. A failure
//! may then leave a part done, as RFC 4918 §9.8.3 allows.

use std::collections::BTreeMap;

use message::mailbox::Uid;
use store::{
    apply::Outcome,
    command::{Command, MoveItem, PutItem},
    key::mailbox::MailboxKey,
    record::collection::{CollectionKind, Item, is_within},
};

use crate::{
    error::{GroupwareError, Result},
    file_links::FILE_LINK,
    reader::{Collection, Reader},
    target::{WriteOptions, WriteTarget, Written, removal},
    user::{User, retry},
    write::{STEP, check_component, check_uid},
};

/// How many items a folder that is copied may have below it.
const MAX_COPIED: usize = 20_000;

/// A collection and a path in it.
type ItemPath<'p> = (&'p Collection, &'p str);

/// A folder copy in progress: the top folder has been copied, but the items below it have not.
struct PartialCopy {
    /// The items that are still to be copied, each after its folder.
    below: Vec<Uid>,
    /// The ids of the copies of folders, by those of the originals.
    folders: BTreeMap<Uid, Uid>,
}

impl User {
    /// Moves an item with everything below it. In another collection the item gets another id. Its public links are removed first.
    pub async fn move_item(
        &self,
        from: ItemPath<'_>,
        to: ItemPath<'_>,
        overwrite: bool,
        options: WriteOptions,
    ) -> Result<Written> {
        let begun = retry(|| async {
            let (source, item) = self.existing(from.0, from.1, &options).await?;
            source.locks.check_member(from.1, &options.lock_tokens)?;

            let linked = self.linked_files(from.0, &item).await?;
            if !linked.is_empty() {
                // A move that is refused must leave the links alone.
                let target = self.destination(from, &item, to, true, &options).await?;
                if target.item.is_some() && !overwrite {
                    return Err(GroupwareError::Exists);
                }
                self.end_links(from.0.key, &linked).await?;
                // The data that was read above is out of date now, so retry from the start.
                return Err(GroupwareError::Raced);
            }

            if item.children > 0 && from.0.key != to.0.key {
                let (written, tree) = self.begin_copy(from, to, overwrite, true, &options).await?;
                return Ok((written, Some((source, item, tree))));
            }
            let target = self.destination(from, &item, to, true, &options).await?;
            let mut commands = self.clear_destination(&target, &item, overwrite).await?;
            commands.push(moving(from.0.key, &item, to.0.key, target.parent, &target.name));
            commands.extend(source.locks.ending(from.1)?);
            Ok((self.commit_at(&target, commands, &item).await?, None))
        });
        let (written, rest) = begun.await?;
        if let Some((source, folder, tree)) = rest {
            // Only empty folders are removed, so that a file which is added meanwhile is not lost.
            let mut removals = self.fill(from.0, to.0.key, tree, true).await?;
            removals.reverse();
            removals.push(removal(from.0.key, &folder));
            removals.extend(source.locks.ending(from.1)?);
            for step in removals.chunks(STEP) {
                self.commit_step(step.to_vec()).await?;
            }
        }
        Ok(written)
    }

    /// Copies an item, and if `is_deep` everything below it. Copies of large files share their data, but count for the quota.
    pub async fn copy_item(
        &self,
        from: ItemPath<'_>,
        to: ItemPath<'_>,
        overwrite: bool,
        is_deep: bool,
        options: WriteOptions,
    ) -> Result<Written> {
        let (written, tree) = retry(|| self.begin_copy(from, to, overwrite, is_deep, &options)).await?;
        self.fill(from.0, to.0.key, tree, false).await?;
        Ok(written)
    }

    /// Copies an item, but not the items below it if it is a folder. Those are returned as still to be copied.
    async fn begin_copy(
        &self,
        from: ItemPath<'_>,
        to: ItemPath<'_>,
        overwrite: bool,
        is_deep: bool,
        options: &WriteOptions,
    ) -> Result<(Written, PartialCopy)> {
        let (key, path) = (from.0.key, from.1.to_owned());
        let (item, below) = self
            .read(move |reader| original(reader, key, &path, is_deep))
            .await?;
        options.condition.check(Some(&item))?;
        let target = self.destination(from, &item, to, false, options).await?;
        let mut commands = self.clear_destination(&target, &item, overwrite).await?;
        commands.push(adding(to.0.key, target.put(item.clone()).item));
        let written = self.commit_at(&target, commands, &item).await?;
        let folders = BTreeMap::from([(item.id, written.id)]);
        Ok((written, PartialCopy { below, folders }))
    }

    /// Reads the path to which an item is to be moved or copied, and checks that it can be there.
    async fn destination(
        &self,
        from: ItemPath<'_>,
        item: &Item,
        to: ItemPath<'_>,
        is_move: bool,
        options: &WriteOptions,
    ) -> Result<WriteTarget> {
        let is_same = from.0.key == to.0.key;
        let is_nested =
            to.0.kind == CollectionKind::Files && (is_within(to.1, from.1) || is_within(from.1, to.1));
        if is_same && (from.1 == to.1 || is_nested) {
            return Err(GroupwareError::Forbidden("source and destination overlap"));
        }
        if !from.0.kind.shares_names_with(to.0.kind) {
            return Err(GroupwareError::Forbidden("the destination is for other items"));
        }
        check_component(to.0, item)?;
        let (key, path, item) = (to.0.key, to.1.to_owned(), item.clone());
        let target = self.read(move |reader| {
            let target = WriteTarget::read(reader, key, &path)?;
            let leaving = if is_same && is_move {
                &item.name
            } else {
                &target.name
            };
            check_uid(reader, &target.collection, &item, &[&target.name, leaving])?;
            Ok(target)
        });
        let target = target.await?;
        target.locks.check_member(to.1, &options.lock_tokens)?;
        Ok(target)
    }

    /// Empties the folder that a move or copy is about to overwrite, if there is one, and returns the first commands of the move or copy.
    async fn clear_destination(
        &self,
        target: &WriteTarget,
        item: &Item,
        overwrite: bool,
    ) -> Result<Vec<Command>> {
        if target.item.is_some() && !overwrite {
            return Err(GroupwareError::Exists);
        }
        // An event or a card does not replace one with another UID. RFC 4791 §5.3.2.1, RFC 6352 §6.3.2.1
        if let Some(replaced) = &target.item
            && replaced.uid.is_some()
            && item.uid.is_some()
            && replaced.uid != item.uid
        {
            return Err(GroupwareError::UidConflict(replaced.name.clone()));
        }

        self.empty(target).await?;
        let removal = target
            .item
            .as_ref()
            .map(|item| removal(target.collection.key, item));
        Ok(target.locks.unchanged()?.into_iter().chain(removal).collect())
    }

    async fn commit_at(&self, target: &WriteTarget, commands: Vec<Command>, item: &Item) -> Result<Written> {
        Ok(Written {
            is_new: target.item.is_none(),
            ..Written::of(&self.commit(commands).await?, item.etag)?
        })
    }

    /// Copies the remaining folders, and copies or moves the files into them. Items that were removed or moved away meanwhile
    /// are left out. Returns the commands that remove the original folders, each before those below it.
    async fn fill(
        &self,
        from: &Collection,
        to: MailboxKey,
        PartialCopy { below, mut folders }: PartialCopy,
        moves_files: bool,
    ) -> Result<Vec<Command>> {
        let mut removals = Vec::new();
        for ids in below.chunks(STEP) {
            let (collection, ids) = (from.clone(), ids.to_vec());
            let items = self.read(move |reader| {
                let items = ids
                    .into_iter()
                    .map(|id| reader.item_by_id(&collection, id).transpose());
                items.flatten().collect::<Result<Vec<_>>>()
            });
            let mut files = Vec::new();
            for item in items.await? {
                let Some(&parent) = folders.get(&item.parent) else {
                    continue;
                };
                if item.is_folder {
                    removals.push(removal(from.key, &item));
                    let (id, etag) = (item.id, item.etag);
                    let outcome = self
                        .commit_step(vec![adding(to, Item { parent, ..item })])
                        .await?;
                    folders.insert(id, Written::of(&outcome, etag)?.id);
                } else if moves_files {
                    files.push(moving(from.key, &item, to, parent, &item.name));
                } else {
                    files.push(adding(to, Item { parent, ..item }));
                }
            }
            self.commit_step(files).await?;
        }
        Ok(removals)
    }

    /// Commits a later part of a move or copy, which cannot be retried from the start, so a conflict becomes an ordinary error.
    async fn commit_step(&self, commands: Vec<Command>) -> Result<Outcome> {
        match self.commit(commands).await {
            Err(why @ GroupwareError::Raced) => Err(why.problem().into()),
            done => done,
        }
    }
}

/// Adds a copy, which has no public link.
fn adding(collection: MailboxKey, mut item: Item) -> Command {
    item.properties.remove(FILE_LINK);
    Command::PutItem(Box::new(PutItem {
        collection,
        replaced: None,
        item,
        upload: None,
    }))
}

fn moving(from: MailboxKey, item: &Item, to: MailboxKey, parent: Uid, name: &str) -> Command {
    Command::MoveItem(MoveItem {
        from,
        item: item.into(),
        to,
        parent,
        name: name.to_owned(),
    })
}

/// The item at a path, and if `is_deep` the ids of all below it, each after its folder.
fn original(reader: &Reader<'_>, key: MailboxKey, path: &str, is_deep: bool) -> Result<(Item, Vec<Uid>)> {
    let collection = reader.open(key)?;
    let item = reader.item(&collection, path)?.ok_or(GroupwareError::NotFound)?;
    if collection.hides(&item) {
        return Err(GroupwareError::Forbidden(
            "only its owner may copy a private item",
        ));
    }
    let (mut below, mut folders) = (Vec::new(), Vec::from_iter(is_deep.then_some(item.id)));
    while let Some(folder) = folders.pop() {
        for child in reader.children(&collection, folder, None)? {
            let child = child?;
            below.push(child.id);
            folders.extend((child.children > 0).then_some(child.id));
            if below.len() > MAX_COPIED {
                return Err(GroupwareError::TooLarge(format!(
                    "at most {MAX_COPIED} items are copied at once"
                )));
            }
        }
    }
    Ok((item, below))
}
