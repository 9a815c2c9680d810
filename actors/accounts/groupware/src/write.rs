//! Storing events, tasks, contacts and notes; changing and removing any item.

use std::sync::Arc;

use bytes::Bytes;
use calendar::{CalendarError, Component, MAX_OBJECT_SIZE, itip};
use directory::credentials::made;
use message::mailbox::Uid;
use store::{
    apply::Outcome,
    command::{Command, PutItem, collection::change_properties},
    record::collection::{CollectionKind, Etag, Item, ItemContent, ItemOutline, MAX_INLINE_OCTETS, TOP},
};

use crate::{
    error::{GroupwareError, Result},
    file_links::FILE_LINK,
    invitations::SUPERSEDED,
    reader::{BUSY_TYPES, Collection, PRIVATE_TO, PropertyChanges, Reader, WRITER},
    scheduling::{MailDraft, Mailing, PLANNER, Scheduling},
    target::{WriteOptions, WriteTarget, Written, removal},
    user::{User, retry},
};

/// How many items of a folder one command removes or copies.
pub(crate) const STEP: usize = 100;

impl User {
    /// Stores an object as a client has written it, after [mending](calendar::mend()) what is irregular in it.
    pub async fn put_from_client(
        &self,
        collection: &Collection,
        name: &str,
        data: Bytes,
        options: WriteOptions,
    ) -> Result<Written> {
        if data.len() > MAX_OBJECT_SIZE {
            return Err(CalendarError::TooLarge.into());
        }
        let given_etag = Etag::of(&data);

        let user = self.clone();
        let into = collection.clone();
        let own_name = name.to_owned();
        let mended = self.read(move |reader| {
            // Read the stored version, so that an event without a UID keeps the UID that the server gave it earlier.
            let old = match reader.item(&into, &own_name) {
                Err(GroupwareError::Forbidden(_)) => None,
                old => old?,
            };
            let derived = || blake3::hash(format!("{}/{own_name}", into.id()).as_bytes()).to_string();
            let uid = old
                .as_ref()
                .and_then(|old| old.uid.clone())
                .unwrap_or_else(derived);
            let mut object = calendar::mend(&data, &uid)?.0;
            // Thunderbird marks an invitation that it takes from a mail as if it sent the replies itself, but then expects the server
            // to send them.
            if object
                .value("PRODID")
                .is_some_and(|producer| producer.starts_with("-//Mozilla"))
            {
                itip::reply_through_server(&mut object);
            }
            if let Some(old) = old.filter(|old| old.schedule_tag.is_some())
                && itip::organizer(&object).is_none()
                && let Ok(stored) = Component::parse(&reader.data(&into, &old)?)
            {
                let scheduling = Scheduling::new(&user, into.holder_of(&old));
                scheduling.rule(|user| itip::restore_assignment(&stored, &mut object, user));
            }
            Ok((Bytes::from(object.to_bytes()), itip::organizer(&object).is_some()))
        });

        let (data, has_organizer) = mended.await?;
        if has_organizer
            && let Some(outcome) = retry(|| self.put_early_answer(collection, name, &data, &options)).await?
        {
            return Written::of(&outcome, given_etag);
        }

        let mut written = self.put(collection, name, data, options).await?;
        written.is_verbatim = written.etag == given_etag;
        Ok(written)
    }

    /// Stores an iCalendar object or a vCard under a name.
    pub async fn put(
        &self,
        collection: &Collection,
        name: &str,
        data: Bytes,
        options: WriteOptions,
    ) -> Result<Written> {
        self.put_together(collection, &[(name.to_owned(), data, options)])
            .await
    }

    /// Stores objects under their names, all or none. The result is that of the first object.
    pub async fn put_together(
        &self,
        collection: &Collection,
        objects: &[(String, Bytes, WriteOptions)],
    ) -> Result<Written> {
        self.put_parts(collection, objects, None).await
    }

    /// Like [`Self::put_together`], for the parts of a stored series with the UID `split_from`. In the new part, each address stands
    /// for the same account as in that series.
    pub async fn put_parts(
        &self,
        collection: &Collection,
        objects: &[(String, Bytes, WriteOptions)],
        split_from: Option<&str>,
    ) -> Result<Written> {
        let outcome = retry(|| async {
            let mut commands = Vec::new();
            let mut drafts = Vec::new();
            for (name, data, options) in objects {
                let mut target = self.target(collection, name, options).await?;
                target.split_from = split_from.map(str::to_owned);
                let (put, record) = self
                    .prepare_scheduled(&target, data, options, &mut drafts)
                    .await?;
                commands.push(Command::PutItem(Box::new(put)));
                commands.extend(record);
            }

            // The invitations are accepted with the change, or not at all.
            let mailing = Mailing::of(self, drafts).await?;
            self.commit(mailing.after(commands)).await
        });

        let given_etag = objects.first().map(|(_, data, _)| Etag::of(data));
        let written = Written::of(&outcome.await?, given_etag.unwrap_or_default())?;
        telemetry::GROUPWARE_ITEMS_WRITTEN.count(objects.len() as u64);
        Ok(written)
    }

    /// Prepares two commands: one that stores a client's change of an item, and one that saves the record of its meeting. The scheduling
    /// mail that the change causes is added to `drafts`.
    pub(crate) async fn prepare_scheduled(
        &self,
        target: &WriteTarget,
        data: &Bytes,
        options: &WriteOptions,
        drafts: &mut Vec<MailDraft>,
    ) -> Result<(PutItem, Option<Command>)> {
        if data.len() > MAX_OBJECT_SIZE {
            return Err(CalendarError::TooLarge.into());
        }
        let WriteTarget {
            collection,
            name,
            item: old,
            ..
        } = target;
        let mut put = self
            .prepare(collection, name, data.clone(), old.as_ref(), false)
            .await?;

        self.check_new_people(target, data).await?;

        // Scheduling may change the object: it records for each attendee whether mail was sent.
        let scheduled = self.schedule(target, Some((&put.item, data)), options).await?;
        if let Some(data) = scheduled.data {
            put = self.prepare(collection, name, data, old.as_ref(), false).await?;
        }
        drafts.extend(scheduled.drafts);

        let properties = &mut put.item.properties;
        properties.extend(options.writer.clone().map(|writer| (WRITER.to_owned(), writer)));
        properties.extend(scheduled.planner.map(|mark| (PLANNER.to_owned(), mark)));
        Ok((put, scheduled.record))
    }

    /// Validates an object, and makes the command that stores it in place of exactly `old`.
    pub(crate) async fn prepare(
        &self,
        collection: &Collection,
        name: &str,
        data: Bytes,
        old: Option<&Item>,
        keeps_schedule_tag: bool,
    ) -> Result<PutItem> {
        let into = collection.clone();
        let content = data.clone();
        let name = name.to_owned();
        let described = self.read(move |reader| {
            let item = describe(&into, &name, content)?;
            check_uid(reader, &into, &item, &[&name])?;
            Ok(item)
        });
        let mut item = described.await?;

        if let Some(old) = old {
            // An item keeps its UID. RFC 4791 §5.3.2.1, RFC 6352 §6.3.2.1
            if old.uid.is_some() && item.uid.is_some() && old.uid != item.uid {
                return Err(GroupwareError::UidConflict(old.name.clone()));
            }
            item.properties = old.properties.clone();
            item.properties.remove(WRITER);
            item.properties.remove(SUPERSEDED);
            if keeps_schedule_tag {
                item.schedule_tag = old.schedule_tag.or(item.schedule_tag);
            }
        }

        if item.schedule_tag.is_none() {
            item.properties.remove(PLANNER);
        }
        if item.outline.as_ref().is_none_or(|outline| !outline.private) {
            item.properties.remove(PRIVATE_TO);
        } else if self.account != collection.owner() {
            item.properties
                .insert(PRIVATE_TO.to_owned(), self.account.to_string());
        }

        let mut upload = None;
        if data.len() > MAX_INLINE_OCTETS {
            let node = &self.groupware.node;
            let mut writer = node.store.blob_writer(self.tenant, node.ids.id());
            writer.push(&data).await?;
            let blob = Arc::new(writer.seal_pending());
            item.content = ItemContent::Blob(blob.sealed.blob.clone());
            upload = Some(blob);
        }

        Ok(PutItem {
            collection: collection.key,
            replaced: old.map(Into::into),
            item,
            upload,
        })
    }

    /// Sets and removes properties of an item.
    pub async fn change_item(
        &self,
        collection: &Collection,
        path: &str,
        changes: PropertyChanges,
        options: WriteOptions,
    ) -> Result<()> {
        retry(|| async {
            let (target, mut item) = self.existing(collection, path, &options).await?;
            change_properties(&mut item.properties, &changes);

            // Setting the link property creates or confirms a public link, so its maker is recorded.
            let mut maker = None;
            if changes.iter().any(|(name, _)| name == FILE_LINK)
                && let Some(link) = item.properties.get(FILE_LINK)
            {
                maker = self
                    .record_maker(&made::file_link(collection.key, item.id, link))
                    .await?;
            }
            self.commit_put_with(&target, target.put(item), maker)
                .await
                .map(drop)
        })
        .await
    }

    /// Commits the command that stores an item. Fails if the collection's WebDAV locks have changed since they were read.
    pub(crate) async fn commit_put(&self, target: &WriteTarget, put: PutItem) -> Result<Outcome> {
        self.commit_put_with(target, put, None).await
    }

    async fn commit_put_with(
        &self,
        target: &WriteTarget,
        put: PutItem,
        also: Option<Command>,
    ) -> Result<Outcome> {
        let mut commands = vec![Command::PutItem(Box::new(put))];
        commands.extend(also);
        commands.extend(target.locks.unchanged()?);
        self.commit(commands).await
    }

    /// Removes an item. A folder is emptied first, by several commands.
    pub async fn remove(&self, collection: &Collection, path: &str, options: WriteOptions) -> Result<()> {
        retry(|| async {
            let (target, item) = self.existing(collection, path, &options).await?;
            target.locks.check_member(path, &options.lock_tokens)?;
            self.empty(&target).await?;

            let scheduled = self.schedule(&target, None, &options).await?;
            let mailing = Mailing::of_removal(self, scheduled.drafts).await?;
            let mut commands = mailing.after(vec![removal(collection.key, &item)]);
            commands.extend(scheduled.record);
            commands.extend(target.locks.ending(path)?);
            self.commit(commands).await.map(drop)
        })
        .await
    }

    /// Removes everything below the target, if the target is a folder.
    pub(crate) async fn empty(&self, target: &WriteTarget) -> Result<()> {
        let Some(folder) = target.item.as_ref().filter(|item| item.children > 0) else {
            return Ok(());
        };

        loop {
            let collection = target.collection.clone();
            let folder = folder.id;
            let mut commands = self
                .read(move |reader| next_removals(reader, &collection, folder))
                .await?;
            if commands.is_empty() {
                return Ok(());
            }

            commands.extend(target.locks.unchanged()?);
            self.commit(commands).await?;
        }
    }
}

/// Commands that remove some files and empty folders below a folder; none if it is empty.
fn next_removals(reader: &Reader<'_>, collection: &Collection, mut folder: Uid) -> Result<Vec<Command>> {
    loop {
        let children = reader.children(collection, folder, None)?.take(STEP);
        let children: Vec<Item> = children.collect::<Result<_>>()?;
        let leaves = children.iter().filter(|item| item.children == 0);
        let commands: Vec<_> = leaves.map(|item| removal(collection.key, item)).collect();

        // If all of the children are folders with content, descend into the first.
        match children.first() {
            Some(first) if commands.is_empty() => folder = first.id,
            _ => return Ok(commands),
        }
    }
}

/// The item for an object, if that is valid in a collection.
fn describe(collection: &Collection, name: &str, data: Bytes) -> Result<Item> {
    if collection.kind == CollectionKind::Files {
        return Err(GroupwareError::Forbidden("the collection is for files"));
    }

    let root = Component::parse(&data)?;
    let mut item = Item::new(TOP, name, ItemContent::Inline(data));

    if collection.kind == CollectionKind::Contacts {
        item.uid = calendar::check_card(&root)?;
        "text/vcard; charset=utf-8".clone_into(&mut item.media_type);
        return Ok(item);
    }

    let outline = calendar::check_calendar(&root)?;
    let busy = BUSY_TYPES.iter().position(|busy| *busy == outline.busy);
    "text/calendar; charset=utf-8".clone_into(&mut item.media_type);
    item.schedule_tag = outline.organizer.is_some().then_some(item.etag);
    item.uid = Some(outline.uid);
    item.outline = Some(ItemOutline {
        component: outline.kind.name().to_owned(),
        start: outline.start,
        end: outline.end,
        recurring: outline.recurring,
        exact: outline.exact,
        busy: busy.unwrap_or_default() as u8,
        private: outline.private,
    });

    check_component(collection, &item)?;
    Ok(item)
}

/// Checks that a collection accepts the component of an item, if it has one.
pub(crate) fn check_component(collection: &Collection, item: &Item) -> Result<()> {
    match &item.outline {
        Some(ItemOutline { component, .. }) if !collection.components.contains(component) => {
            Err(CalendarError::Unsupported(component.clone()).into())
        }
        _ => Ok(()),
    }
}

/// Checks that no other item in the collection has the iCalendar or vCard UID of `item`. Items whose names are in `except` do not count.
pub(crate) fn check_uid(
    reader: &Reader<'_>,
    collection: &Collection,
    item: &Item,
    except: &[&str],
) -> Result<()> {
    let Some(uid) = &item.uid else {
        return Ok(());
    };

    match reader.item_by_uid(collection, uid)? {
        Some(other) if !except.contains(&&*other.name) => Err(GroupwareError::UidConflict(other.name)),
        _ => Ok(()),
    }
}
