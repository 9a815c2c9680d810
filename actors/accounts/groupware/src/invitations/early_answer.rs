//! An attendee answers before the client has synchronised.
//!
//! The server has entered the invitation already. Thunderbird and Evolution do not know that: they store the event from the mail
//! under a name of their own, or with the ETag of an earlier version. By RFC 4791 that fails, and the answer would be lost.

use bytes::Bytes;
use calendar::{Component, itip};
use store::{apply::Outcome, command::Command, key::mailbox::MailboxKey};

use crate::{
    Collection, Etag, Item, Precondition, Reader, Result, User, WriteOptions,
    scheduling::{Mailing, Meeting, Scheduling},
    target::{WriteTarget, removal},
    write::check_component,
};

/// Property on an attendee's copy of a meeting. It lists the ETags that the copy has had since a client last wrote it, the newest
/// first.
pub(crate) const SUPERSEDED: &str = "superseded";
const MAX_SUPERSEDED: usize = 60;

/// Whether an item had this ETag, and only messages of other people have changed it since.
pub fn is_superseded(item: &Item, etag: Etag) -> bool {
    item.properties
        .get(SUPERSEDED)
        .is_some_and(|etags| etags.contains(&etag.to_string()))
}

/// Builds the [`SUPERSEDED`] property for the item's next version, by adding the item's current ETag.
pub(super) fn superseding(item: &Item) -> (String, String) {
    let newest = item.etag.to_string();
    let older = item
        .properties
        .get(SUPERSEDED)
        .into_iter()
        .flat_map(|etags| etags.split(' '));
    let etags = Vec::from_iter([newest.as_str()].into_iter().chain(older).take(MAX_SUPERSEDED));
    (SUPERSEDED.to_owned(), etags.join(" "))
}

impl User {
    /// Merges an early answer into the attendee's copy, and moves the copy to where the client expects it. `None` if the write is not
    /// an early answer.
    pub(crate) async fn put_early_answer(
        &self,
        collection: &Collection,
        name: &str,
        data: &Bytes,
        options: &WriteOptions,
    ) -> Result<Option<Outcome>> {
        let user = self.clone();
        let key = collection.key;
        let path = name.to_owned();
        let given = data.clone();
        let condition = options.condition;
        let merged = self.read(move |reader| user.merge_early_answer(reader, key, &path, &given, condition));
        let Some((copy, data)) = merged.await? else {
            return Ok(None);
        };

        let mut drafts = Vec::new();
        let (mut put, record) = self.prepare_scheduled(&copy, &data, options, &mut drafts).await?;
        let mut commands = Vec::new();
        if copy.collection.key != key || copy.name != name {
            check_component(collection, &put.item)?;
            commands.extend(copy.item.iter().map(|item| removal(copy.collection.key, item)));
            put.collection = key;
            put.replaced = None;
            name.clone_into(&mut put.item.name);
        }
        commands.push(Command::PutItem(Box::new(put)));
        commands.extend(record);

        let mailing = Mailing::of(self, drafts).await?;
        let outcome = self.commit(mailing.after(commands)).await?;
        telemetry::GROUPWARE_ITEMS_WRITTEN.count(1);
        Ok(Some(outcome))
    }

    /// The copy that the client has not seen, and its data with the answer.
    fn merge_early_answer(
        &self,
        reader: &Reader<'_>,
        key: MailboxKey,
        name: &str,
        given: &[u8],
        condition: Precondition,
    ) -> Result<Option<(WriteTarget, Bytes)>> {
        let target = WriteTarget::read(reader, key, name)?;
        let mut given = Component::parse(given)?;
        let unseen = match (target.item, condition) {
            (Some(item), Precondition::Etag(seen)) if item.etag != seen && is_superseded(&item, seen) => {
                Some((target.collection, item))
            }
            (None, Precondition::Any | Precondition::Absent) => {
                let mut copies = reader.copies(&given.uid().unwrap_or_default())?;
                copies
                    .retain(|(collection, _)| collection.owner() == key.account && collection.is_writable());
                copies
                    .into_iter()
                    .min_by_key(|(collection, _)| collection.key != key)
            }
            _ => None,
        };
        let Some((collection, item)) = unseen.filter(|(collection, item)| {
            item.uid == given.uid() && collection.holder_of(item) == key.account
        }) else {
            return Ok(None);
        };

        let mut stored = Component::parse(&reader.data(&collection, &item)?)?;
        Meeting::of_copy(self, reader, key.account, &item, &mut stored)?.follow(&mut given);
        let answer =
            Scheduling::new(self, key.account).rule(|user| itip::early_answer(&stored, &given, user))?;
        // Merge only if the answer is new, or the client stores the copy under another name in the same calendar. Otherwise the write
        // is an ordinary conflict or an ordinary copy.
        let is_renamed = collection.key == key && item.name != name;
        match answer {
            Some(answer) if answer.is_new || is_renamed => Ok(Some((
                WriteTarget::read(reader, collection.key, &item.name)?,
                answer.calendar.to_bytes().into(),
            ))),
            _ => Ok(None),
        }
    }
}
