//! Makes a calendar equal to its feed, with as few changes as possible: every client has to fetch each changed event again.

use std::collections::BTreeMap;

use bytes::Bytes;
use calendar::Component;
use store::command::Command;

use crate::{Collection, Etag, Item, Reader, Result, TOP, User, target::removal, write::STEP};

/// Properties that do not count as a change, because many feeds set them to the time of the request.
const STAMPS: [&str; 3] = ["DTSTAMP", "CREATED", "LAST-MODIFIED"];
/// A command is committed once its events add up to this many bytes.
const STEP_BYTES: usize = 1 << 20;

#[derive(Default)]
struct Differences {
    removals: Vec<Command>,
    /// The events to write, each with its item name, its new data, and the item that it replaces.
    writes: Vec<(String, Bytes, Option<Item>)>,
}

impl User {
    pub(super) async fn mirror(&self, calendar: &Collection, events: BTreeMap<String, Bytes>) -> Result<()> {
        let own = calendar.clone();
        let Differences { removals, writes } =
            self.read(move |reader| differences(reader, &own, events)).await?;

        // Removals come first, because the quota may have no room for both the old and the new events.
        for step in removals.chunks(STEP) {
            self.commit(step.to_vec()).await?;
        }

        let mut writes = writes.into_iter().peekable();
        while writes.peek().is_some() {
            let mut step = Vec::new();
            let mut bytes = 0;
            while step.len() < STEP
                && bytes < STEP_BYTES
                && let Some((name, data, old)) = writes.next()
            {
                bytes += data.len();
                let put = self.prepare(calendar, &name, data, old.as_ref(), false).await?;
                step.push(Command::PutItem(Box::new(put)));
            }
            self.commit(step).await?;
        }
        Ok(())
    }
}

fn differences(
    reader: &Reader<'_>,
    calendar: &Collection,
    mut events: BTreeMap<String, Bytes>,
) -> Result<Differences> {
    let mut found = Differences::default();
    for item in reader.items(calendar, TOP)? {
        let item = item?;
        let Some(data) = item.uid.as_ref().and_then(|uid| events.remove(uid)) else {
            found.removals.push(removal(calendar.key, &item));
            continue;
        };
        if Etag::of(&data) != item.etag
            && without_stamps(&data)? != without_stamps(&reader.data(calendar, &item)?)?
        {
            found.writes.push((item.name.clone(), data, Some(item)));
        }
    }

    for (uid, data) in events {
        found
            .writes
            .push((format!("{}.ics", Etag::of(uid.as_bytes())), data, None));
    }
    Ok(found)
}

fn without_stamps(data: &[u8]) -> Result<Vec<Component>> {
    let mut components = Component::parse(data)?.components;
    for component in &mut components {
        component
            .properties
            .retain(|property| !STAMPS.contains(&property.name()));
    }
    Ok(components)
}
