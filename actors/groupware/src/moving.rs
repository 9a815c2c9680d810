//! Moving and copying items. Neither sends invitations.
//!
//! One command does it, except where a folder with items is copied, replaced, or moved to another collection. A failure
//! may then leave a part done, as RFC 4918 §9.8.3 allows.

use std::collections::BTreeMap;

use message::mailbox::Uid;
use store::{
    command::{Command, MoveItem, PutItem},
    key::mailbox::MailboxKey,
    record::collection::{CollectionKind, Item, is_within},
};

use crate::{
    error::{GroupwareError, Result},
    reader::{Collection, Reader},
    target::{Target, WriteOptions, Written, removal},
    user::{User, retry},
    write::{STEP, check_component, check_uid},
};

/// How many items a folder that is copied may have below it.
const MAX_COPIED: usize = 20_000;

/// A collection and a path in it.
type ItemPath<'p> = (&'p Collection, &'p str);

impl User {
    /// Moves an item with all below it. In another collection it has another id.
    pub async fn move_item(
        &self,
        from: ItemPath<'_>,
        to: ItemPath<'_>,
        overwrite: bool,
        options: WriteOptions,
    ) -> Result<Written> {
        let moved = retry(|| async {
            let (source, item) = self.existing(from.0, from.1, &options).await?;
            source.locks.check_member(from.1, &options.lock_tokens)?;
            if item.children > 0 && from.0.key != to.0.key {
                return Ok(None);
            }
            let target = self.destination(from, &item, to, true, &options).await?;
            let mut commands = self.make_room(&target, overwrite).await?;
            commands.push(Command::MoveItem(MoveItem {
                from: from.0.key,
                item: (&item).into(),
                to: to.0.key,
                parent: target.parent,
                name: target.name.clone(),
            }));
            commands.extend(source.locks.ending(from.1)?);
            self.commit_at(&target, commands, &item).await.map(Some)
        });
        if let Some(written) = moved.await? {
            return Ok(written);
        }
        let written = self.copy_item(from, to, overwrite, true, options.clone()).await?;
        self.remove(from.0, from.1, options).await?;
        Ok(written)
    }

    /// Copies an item, and if `is_deep` all below it. Copies of large files share their data, but count for the quota.
    pub async fn copy_item(
        &self,
        from: ItemPath<'_>,
        to: ItemPath<'_>,
        overwrite: bool,
        is_deep: bool,
        options: WriteOptions,
    ) -> Result<Written> {
        let copied = retry(|| async {
            let (key, path) = (from.0.key, from.1.to_owned());
            let (item, below) = self
                .read(move |reader| original(reader, key, &path, is_deep))
                .await?;
            options.condition.check(Some(&item))?;
            let target = self.destination(from, &item, to, false, &options).await?;
            let mut commands = self.make_room(&target, overwrite).await?;
            commands.push(Command::PutItem(Box::new(PutItem {
                replaced: None,
                ..target.put(item.clone())
            })));
            Ok((self.commit_at(&target, commands, &item).await?, item.id, below))
        });
        let (written, folder, below) = copied.await?;
        let mut copies = BTreeMap::from([(folder, written.id)]);
        for ids in below.chunks(STEP) {
            let copy = self.copy_step(from.0, ids, to.0.key, &mut copies).await;
            copy.map_err(|why| match why {
                GroupwareError::Raced => why.problem().into(),
                why => why,
            })?;
        }
        Ok(written)
    }

    /// Reads the path to which an item is to be moved or copied, and checks that it can be there.
    async fn destination(
        &self,
        from: ItemPath<'_>,
        item: &Item,
        to: ItemPath<'_>,
        is_move: bool,
        options: &WriteOptions,
    ) -> Result<Target> {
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
            let target = Target::read(reader, key, &path)?;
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

    /// Empties what is at a destination, and returns the first commands of the move or copy.
    async fn make_room(&self, target: &Target, overwrite: bool) -> Result<Vec<Command>> {
        if target.item.is_some() && !overwrite {
            return Err(GroupwareError::Exists);
        }
        self.empty(target).await?;
        let removal = target
            .item
            .as_ref()
            .map(|item| removal(target.collection.key, item));
        Ok(target.locks.unchanged()?.into_iter().chain(removal).collect())
    }

    async fn commit_at(&self, target: &Target, commands: Vec<Command>, item: &Item) -> Result<Written> {
        Ok(Written {
            is_new: target.item.is_none(),
            ..Written::of(&self.commit(commands, None).await?, item.etag)?
        })
    }

    /// Copies items into the copies of their folders. Those that were removed or moved away meanwhile are left out.
    async fn copy_step(
        &self,
        from: &Collection,
        ids: &[Uid],
        to: MailboxKey,
        copies: &mut BTreeMap<Uid, Uid>,
    ) -> Result<()> {
        let (from, ids) = (from.clone(), ids.to_vec());
        let items = self.read(move |reader| {
            let items = ids.into_iter().map(|id| reader.item_by_id(&from, id).transpose());
            items.flatten().collect::<Result<Vec<_>>>()
        });
        let mut files = Vec::new();
        for item in items.await? {
            let Some(&parent) = copies.get(&item.parent) else {
                continue;
            };
            let (id, etag, is_folder) = (item.id, item.etag, item.is_folder);
            let put = Command::PutItem(Box::new(PutItem {
                collection: to,
                replaced: None,
                item: Item { parent, ..item },
                upload: None,
            }));
            if is_folder {
                copies.insert(id, Written::of(&self.commit(vec![put], None).await?, etag)?.id);
            } else {
                files.push(put);
            }
        }
        self.commit(files, None).await.map(drop)
    }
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
