//! Reading and writing one event, contact, task or note. The formats are those of [`activesync::items`].

use activesync::{
    Element, SyncOptions, Version,
    items::{self, ItemClass, ItemContext, ItemError},
    tags::calendar as cal,
};
use calendar::{CalendarError, Component, Zones, jiff::tz::TimeZone};
use groupware::{
    Collection, GroupwareError, Item, Precondition, Reader, Sending, TIME_ZONE, WRITER, WriteOptions,
};
use message::mailbox::{ModSeq, Uid};
use operation_schema::Problem;

use crate::{
    client::{Client, hex},
    folders::{Class, Folder, ItemRefusal, ItemWritten},
};

/// The context for converting items to and from ActiveSync. It has the addresses of the collection's owner, or of the user if no calendar
/// or address book is given.
pub(crate) fn context(client: &Client, collection: Option<&Collection>) -> ItemContext {
    let owner = collection.map_or(client.account, Collection::owner);
    let addresses = client.user.groupware.directory.snapshot().own_addresses(owner);
    let zone = collection.and_then(|it| Component::parse(it.property(TIME_ZONE)?.as_bytes()).ok());
    ItemContext {
        version: client.version,
        options: SyncOptions::default(),
        supported: 0,
        addresses: addresses.iter().map(|it| it.to_string().to_lowercase()).collect(),
        zone: zone.as_ref().and_then(Zones::first).unwrap_or(TimeZone::UTC),
        now: client.node.clock.timestamp().as_secs().cast_signed(),
    }
}

fn parts(folder: &Folder) -> Result<(ItemClass, &Collection), GroupwareError> {
    let class = match folder.class {
        Class::Mail => None,
        Class::Calendar => Some(ItemClass::Event),
        Class::Contacts => Some(ItemClass::Contact),
        Class::Tasks => Some(ItemClass::Task),
        Class::Notes => Some(ItemClass::Note),
    };
    class
        .zip(folder.collection.as_ref())
        .ok_or(GroupwareError::NotFound)
}

pub(crate) fn load(
    reader: &Reader<'_>,
    collection: &Collection,
    uid: u32,
) -> Result<(Item, Component), GroupwareError> {
    let item = reader
        .item_by_id(collection, Uid::new(uid))?
        .ok_or(GroupwareError::NotFound)?;
    let object = Component::parse(&reader.data(collection, &item)?)?;
    Ok((item, object))
}

fn refusal(error: ItemError) -> GroupwareError {
    match error {
        ItemError::Invalid(_) => CalendarError::Syntax(error.to_string()).into(),
        ItemError::NotFound => GroupwareError::NotFound,
        ItemError::Calendar(why) => why.into(),
    }
}

fn writer(client: &Client) -> String {
    hex(client.hash("writer", &[]).into_iter().take(8))
}

/// Whether this device was the last to write the content of an event, contact, task or note.
pub(crate) fn is_writer(client: &Client, item: &Item) -> bool {
    item.properties.get(WRITER) == Some(&writer(client))
}

/// The options for storing an item. Before ActiveSync 16.0, the client itself mails invitations, answers and cancellations.
fn write_options(client: &Client, condition: Precondition) -> WriteOptions {
    let sending = if client.version >= Version::V16_0 {
        Sending::Send
    } else {
        Sending::Nothing
    };
    WriteOptions {
        condition,
        sending,
        writer: Some(writer(client)),
        ..WriteOptions::default()
    }
}

/// The children of `ApplicationData`; `None` if the item is gone or not for this kind of folder. Blocks.
pub(crate) fn render(
    client: &Client,
    reader: &Reader<'_>,
    folder: &Folder,
    uid: u32,
    options: &SyncOptions,
) -> Result<Option<Vec<Element>>, Problem> {
    let (class, collection) = parts(folder).map_err(GroupwareError::problem)?;
    let context = ItemContext {
        options: *options,
        ..context(client, Some(collection))
    };
    match load(reader, collection, uid) {
        Ok((_, object)) => Ok(class.show(&object, &context)),
        Err(GroupwareError::NotFound) => Ok(None),
        Err(why) => Err(why.problem()),
    }
}

/// Adds an item. `id` is the same when the request is repeated, and then the first item is returned.
pub(crate) async fn add(
    client: &Client,
    folder: &Folder,
    id: &str,
    data: &Element,
) -> Result<ItemWritten, ItemRefusal> {
    let (class, collection) = parts(folder)?;
    let name = format!("{id}.{}", if class == ItemClass::Contact { "vcf" } else { "ics" });
    let (context, id, sent) = (context(client, Some(collection)), id.to_owned(), data.clone());
    let created = client.user.read(move |_| {
        let object = class.create(&id, &sent, &context).map_err(refusal)?;
        Ok((object.to_bytes(), object.uid()))
    });
    let (octets, uid) = created.await?;
    let put = client.user.put(
        collection,
        &name,
        octets.into(),
        write_options(client, Precondition::Absent),
    );
    let mut written = match put.await {
        Ok(written) => item_written(written.id, written.modseq, false),
        Err(GroupwareError::ConditionFailed) => {
            let collection = collection.clone();
            let first = client.user.read(move |reader| reader.item(&collection, &name));
            let first = first.await?.ok_or(ItemRefusal::Conflict)?;
            // The request is a retry, and the user may have edited the item since the first attempt. Apply that edit only if no other
            // client has changed the item.
            match is_writer(client, &first) {
                true => {
                    change(
                        client,
                        folder,
                        first.id.get(),
                        None,
                        data,
                        &SyncOptions::default(),
                    )
                    .await?
                }
                false => item_written(first.id, first.modseq, true),
            }
        }
        Err(GroupwareError::UidConflict(_)) => return Err(ItemRefusal::Conflict),
        Err(why) => return Err(why.into()),
    };
    let uid = uid.filter(|_| class == ItemClass::Event && client.version >= Version::V16_0);
    written.response.extend(uid.map(|uid| cal::UID.text(uid)));
    Ok(written)
}

fn item_written(id: Uid, modseq: ModSeq, must_resend: bool) -> ItemWritten {
    ItemWritten {
        uid: id.get(),
        modseq: modseq.get(),
        must_resend,
        response: Vec::new(),
    }
}

/// Changes an item, or one instance of an event.
pub(crate) async fn change(
    client: &Client,
    folder: &Folder,
    uid: u32,
    instance: Option<&str>,
    data: &Element,
    options: &SyncOptions,
) -> Result<ItemWritten, ItemRefusal> {
    let (instance, data) = (instance.map(str::to_owned), data.clone());
    let written = edit(
        client,
        folder,
        uid,
        *options,
        move |class, object, context| match instance {
            None => class.change(object, &data, context),
            Some(id) if class == ItemClass::Event => {
                items::change_instance(object, &id, &data, context).map(|()| false)
            }
            Some(_) => Err(ItemError::NotFound),
        },
    );
    written.await?.ok_or(ItemRefusal::NotFound)
}

/// Removes an item, or one instance of an event. Returns the item if it remains.
pub(crate) async fn delete(
    client: &Client,
    folder: &Folder,
    uid: u32,
    instance: Option<&str>,
) -> Result<Option<ItemWritten>, ItemRefusal> {
    let instance = instance.map(str::to_owned);
    let removal = move |class, object: &mut Component, context: &ItemContext| {
        match instance {
            None => *object = Component::calendar(),
            Some(id) if class == ItemClass::Event => items::remove_instance(object, &id, context)?,
            Some(_) => return Err(ItemError::NotFound),
        }
        Ok(false)
    };
    edit(client, folder, uid, SyncOptions::default(), removal).await
}

/// Stores what `change` makes of an item, unless somebody else has changed the item meanwhile. A calendar without entries is
/// removed. `change` returns whether the client must be sent the result.
async fn edit(
    client: &Client,
    folder: &Folder,
    uid: u32,
    options: SyncOptions,
    change: impl FnOnce(ItemClass, &mut Component, &ItemContext) -> Result<bool, ItemError> + Send + 'static,
) -> Result<Option<ItemWritten>, ItemRefusal> {
    let (class, collection) = parts(folder)?;
    let context = ItemContext {
        options,
        supported: client.supported(folder.class),
        ..context(client, Some(collection))
    };
    let stored = collection.clone();
    let changed = client.user.read(move |reader| {
        let (item, before) = load(reader, &stored, uid)?;
        if !class.holds(&before) {
            return Err(GroupwareError::NotFound);
        }
        let mut object = before.clone();
        let must_resend = change(class, &mut object, &context).map_err(refusal)?;
        let remains = object.name() == "VCARD" || object.main().is_some();
        Ok((
            item,
            remains,
            (object != before).then(|| object.to_bytes()),
            must_resend,
        ))
    });
    let (item, remains, octets, must_resend) = changed.await?;
    let options = write_options(client, Precondition::Etag(item.etag));
    let modseq = match octets {
        _ if !remains => {
            return Ok(client
                .user
                .remove(collection, &item.name, options)
                .await
                .map(|()| None)?);
        }
        Some(octets) => match client
            .user
            .put(collection, &item.name, octets.into(), options)
            .await
        {
            // The client gets the organizer's version back.
            Err(GroupwareError::Scheduling { .. }) => return Err(ItemRefusal::Conflict),
            written => written?.modseq,
        },
        None => item.modseq,
    };
    Ok(Some(item_written(item.id, modseq, must_resend)))
}

/// Moves an item to another calendar, address book or other collection of its kind, and returns its id there.
pub(crate) async fn move_item(
    client: &Client,
    from: &Folder,
    to: &Folder,
    uid: u32,
) -> Result<u32, ItemRefusal> {
    let ((_, source), (_, target)) = (parts(from)?, parts(to)?);
    let (stored, into) = (source.clone(), target.clone());
    let names = client.user.read(move |reader| {
        let item = reader
            .item_by_id(&stored, Uid::new(uid))?
            .ok_or(GroupwareError::NotFound)?;
        // If the target has an item of the same name, pick another name. Item names are chosen by DAV clients, and mean nothing to
        // a phone.
        let other = reader
            .item(&into, &item.name)?
            .map(|_| format!("{}-{uid}-{}", stored.id(), item.etag));
        Ok((other.unwrap_or_else(|| item.name.clone()), item.name))
    });
    let (new, old) = names.await?;
    let moved = client
        .user
        .move_item((source, &old), (target, &new), false, WriteOptions::default());
    Ok(moved.await?.id.get())
}
