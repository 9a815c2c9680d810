//! Outlook's data files. [MS-PST]
//!
//! `nodes` reads the blocks of a file, `heap` the properties and tables in them, and `item` a whole message or contact.
//! `mail`, `contacts` and the crate `mapi` convert those, and know no file. This module walks the folders.

mod contacts;
mod heap;
mod item;
mod mail;
mod names;
mod nodes;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeSet, HashSet},
    fs::File,
    io,
};

use mapi::{Item, Properties, appointment, tag};
use message::mailbox::SpecialUse;

use self::{heap::Heap, names::Names, nodes::Nodes};
use crate::{Entry, Folder, ItemFile, ItemFormat, MAX_MESSAGE, Mail, Sink};

const STORE_NODE: u32 = 0x21;
/// The lowest five bits of a node's id are its type. The tables of a folder have its id with another type.
const TYPE_BITS: u32 = 0x1f;
const FOLDER_TYPE: u32 = 0x02;
const SUBFOLDERS_TYPE: u32 = 0x0d;
const CONTENTS_TYPE: u32 = 0x0e;
/// The deepest nesting of folders. Exchange allows 300 levels.
const MAX_DEPTH: usize = 300;

/// Appointments are collected and passed on as one iCalendar file once they have this many bytes.
const CALENDAR_STEP: usize = 16 << 20;

const REPAIR: &str = "repair a copy of the file with Outlook's scanpst.exe";
/// Classes of items that are not imported, and why.
const OMITTED_CLASSES: [(&str, &str); 3] = [
    (
        "ipm.task",
        "tasks are not read from this format; add the task again",
    ),
    (
        "ipm.distlist",
        "contact groups are not read from this format; create the group again",
    ),
    (
        "ipm.activity",
        "journal entries are not read from this format; `readpst` converts them to iCalendar",
    ),
];

/// Reads the file `name`, and puts its folders below the levels of `parent`. Only errors of the sink are returned.
pub(crate) fn read(file: File, name: &str, parent: &[String], sink: &mut dyn Sink) -> io::Result<()> {
    match nodes::open(file) {
        Ok(mut nodes) => read_nodes(nodes.as_mut(), name, parent, sink),
        Err(why) => sink.put(Entry::Omitted {
            what: name.to_owned(),
            why: why.to_string(),
        }),
    }
}

fn read_nodes(nodes: &mut dyn Nodes, file: &str, parent: &[String], sink: &mut dyn Sink) -> io::Result<()> {
    let store = match properties_of(nodes, STORE_NODE) {
        Ok(store) => store,
        Err(why) => return sink.put(damaged(file.to_owned(), &why)),
    };
    let Some(top) = store.node(tag::TOP_FOLDER) else {
        return sink.put(damaged(file.to_owned(), &nodes::invalid("no top folder")));
    };
    let names = match Names::read(nodes) {
        Ok(names) => names,
        Err(why) => {
            sink.put(damaged(
                format!("{file}: appointments, categories, and the mail addresses of contacts"),
                &why,
            ))?;
            Names::default()
        }
    };

    let mut walk = Walk {
        nodes,
        sink,
        file,
        parent,
        store,
        names,
        without_address: BTreeSet::new(),
    };
    walk.folders(top)?;

    for name in walk.without_address {
        let domain = mail::UNKNOWN_DOMAIN;
        sink.put(Entry::Note(format!(
            "{file} has no mail address for {name:?}; one at {domain} stands for it"
        )))?;
    }
    Ok(())
}

fn properties_of(nodes: &mut dyn Nodes, id: u32) -> io::Result<Properties> {
    let node = nodes.node(id)?;
    Heap::read(nodes, node)?.properties(nodes)
}

fn damaged(what: String, why: &io::Error) -> Entry {
    let why = match why.kind() {
        io::ErrorKind::FileTooLarge | io::ErrorKind::Unsupported => why.to_string(),
        _ => format!("it is damaged ({why}); {REPAIR}"),
    };
    Entry::Omitted { what, why }
}

struct Walk<'a> {
    nodes: &'a mut dyn Nodes,
    sink: &'a mut dyn Sink,
    file: &'a str,
    parent: &'a [String],
    store: Properties,
    names: Names,
    /// People of whom the file has only a name, or Exchange's own kind of address.
    without_address: BTreeSet<String>,
}

impl Walk<'_> {
    fn folders(&mut self, top: u32) -> io::Result<()> {
        let mut seen = HashSet::from([top]);
        let mut waiting = vec![(top, Vec::new())];
        while let Some((id, mut path)) = waiting.pop() {
            let properties = self.folder_properties(id, &path)?;
            let name = properties.text(tag::DISPLAY_NAME);
            path.push(name.unwrap_or_else(|| format!("Folder {id}")));
            let folder = self.folder(id, &path);

            // The top folder is not shown in Outlook, and the folders of contacts and calendars are no mailboxes.
            let class = properties.text(tag::CONTAINER_CLASS).unwrap_or_default();
            if id == top {
                path.clear();
            } else if matches!(class.as_str(), "" | "IPF.Note" | "IPF.Imap") {
                self.sink.put(Entry::Folder(folder.clone()))?;
            }
            self.items(id, &folder)?;

            let children = self.rows(id, SUBFOLDERS_TYPE, "folders", &folder)?;
            for child in children.into_iter().rev() {
                // Follow only ordinary folders, each once. The other children are saved searches.
                if child & TYPE_BITS != FOLDER_TYPE || !seen.insert(child) {
                    continue;
                }
                if path.len() < MAX_DEPTH {
                    waiting.push((child, path.clone()));
                } else {
                    self.omit(
                        format!("{}: {}", self.file, folder.name),
                        "its folders are nested too deeply",
                    )?;
                }
            }
        }
        Ok(())
    }

    fn folder_properties(&mut self, id: u32, path: &[String]) -> io::Result<Properties> {
        properties_of(self.nodes, id).or_else(|why| {
            let what = format!("{}: the name of folder {id} in /{}", self.file, path.join("/"));
            self.sink.put(damaged(what, &why))?;
            Ok(Properties::default())
        })
    }

    fn folder(&self, id: u32, path: &[String]) -> Folder {
        let uses = [
            (tag::TRASH_FOLDER, SpecialUse::Trash),
            (tag::SENT_FOLDER, SpecialUse::Sent),
        ];
        let declared = uses
            .into_iter()
            .find(|(tag, _)| self.store.node(*tag) == Some(id));
        let mut levels = [self.parent, path].concat();
        if !self.parent.is_empty() {
            return Folder {
                name: path.join("/"),
                ..crate::folder::at(levels)
            };
        }

        if let Some(first) = levels.first_mut().filter(|it| crate::folder::is_inbox(it)) {
            "INBOX".clone_into(first);
        }
        // An exported file marks only its trash, so the other special folders are recognised by their names.
        let usual = crate::folder::in_any_language(levels);
        Folder {
            name: path.join("/"),
            special_use: declared.map(|it| it.1).or(usual.special_use),
            ..usual
        }
    }

    /// The ids in a table of a folder.
    fn rows(&mut self, id: u32, table: u32, kind: &str, folder: &Folder) -> io::Result<Vec<u32>> {
        let node = self.nodes.node((id & !TYPE_BITS) | table);
        let rows = node.and_then(|node| Heap::read(self.nodes, node)?.row_ids());
        rows.or_else(|why| {
            let what = format!("{}: the list of the {kind} in {}", self.file, folder.name);
            self.sink.put(damaged(what, &why))?;
            Ok(Vec::new())
        })
    }

    fn items(&mut self, folder_id: u32, folder: &Folder) -> io::Result<()> {
        let folder_place = format!("{}: {}", self.file, folder.name);
        let mut contacts = Vec::new();
        let mut events = Vec::new();
        for id in self.rows(folder_id, CONTENTS_TYPE, "items", folder)? {
            let (done, total) = self.nodes.progress();
            self.sink.progress(done, total);
            let mut item = match item::read(self.nodes, id) {
                Ok(item) => item,
                Err(why) => {
                    self.sink
                        .put(damaged(format!("{folder_place}, item {id}"), &why))?;
                    continue;
                }
            };

            let place = format!("{folder_place}, {:?}", item.title());
            if let Some((_, why)) = OMITTED_CLASSES.iter().find(|(class, _)| item.is_a(class)) {
                self.omit(place, why)?;
            } else if item.is_a("ipm.appointment") {
                item.named = self.names.of_appointment(&item.properties);
                events.extend(self.appointment(id, &item, folder, place)?);
                if events.len() > CALENDAR_STEP {
                    self.item_file(folder, ItemFormat::Calendar, std::mem::take(&mut events))?;
                }
            } else if item.is_a("ipm.contact") {
                contacts.push(contacts::row(&item.properties, &self.names));
                for attachment in &item.attachments {
                    let what = format!("{place}, attachment {:?}", attachment.name());
                    self.omit(
                        what,
                        "photos and files of contacts are not read from this format; add it again",
                    )?;
                }
            } else {
                self.mail(id, &item, folder, place)?;
            }
        }

        if !events.is_empty() {
            self.item_file(folder, ItemFormat::Calendar, events)?;
        }
        if !contacts.is_empty() {
            self.item_file(folder, ItemFormat::Csv, contacts::table(&contacts)?)?;
        }
        Ok(())
    }

    fn item_file(&mut self, folder: &Folder, format: ItemFormat, data: Vec<u8>) -> io::Result<()> {
        self.sink.put(Entry::Items(ItemFile {
            place: format!("{}: {}", self.file, folder.name),
            collection: folder.levels.last().cloned(),
            format,
            data,
        }))
    }

    /// Converts an appointment to iCalendar, or reports why it is not imported.
    fn appointment(&mut self, id: u32, item: &Item, folder: &Folder, place: String) -> io::Result<Vec<u8>> {
        if folder.special_use == Some(SpecialUse::Trash) {
            self.sink.put(Entry::Note(format!(
                "{place} is a deleted appointment, and stays deleted"
            )))?;
            return Ok(Vec::new());
        }
        let categories = self.names.categories_of(&item.properties);
        let converted = match appointment::convert(item, &categories, &self.identity(id, item).concat()) {
            Ok(converted) => converted,
            Err(error) => return self.sink.put(damaged(place, &error)).map(|()| Vec::new()),
        };

        for name in converted.omitted {
            self.omit(
                format!("{place}, attachment {name:?}"),
                "an event holds only files, and at most 2 MiB of them; save it in Outlook",
            )?;
        }
        Ok(converted.calendar.to_bytes())
    }

    fn mail(&mut self, id: u32, item: &Item, folder: &Folder, place: String) -> io::Result<()> {
        let written = mail::write(item);
        if written.text.len() as u64 > MAX_MESSAGE {
            return self.sink.put(damaged(place, &nodes::too_large()));
        }
        for (part, why) in written.omitted {
            self.omit(format!("{place}, {part}"), &why)?;
        }
        self.without_address.extend(written.without_address);
        if item.is_a("ipm.schedule.meeting") {
            self.sink.put(Entry::Note(format!(
                "{place} is about a meeting, and is imported as plain mail"
            )))?;
        }

        self.sink.put(Entry::Mail(Mail {
            folders: vec![folder.clone()],
            place,
            identity: self.identity(id, item),
            flags: mail::flags(&item.properties),
            keywords: mail::keywords(&item.properties, &self.names),
            arrived: mail::arrival(&item.properties),
            text: written.text,
        }))
    }

    /// The identity of an item, by which a repeated import recognises it. The item's id is not enough: copies of a PST file share their
    /// key, and give the same ids to the different items that each gets later.
    fn identity(&self, id: u32, item: &Item) -> Vec<Vec<u8>> {
        vec![
            b"pst".to_vec(),
            self.store.bytes(tag::RECORD_KEY).unwrap_or_default().to_vec(),
            id.to_be_bytes().to_vec(),
            item.properties
                .bytes(tag::SEARCH_KEY)
                .unwrap_or_default()
                .to_vec(),
            item.properties
                .number(tag::CREATED)
                .unwrap_or_default()
                .to_be_bytes()
                .to_vec(),
        ]
    }

    fn omit(&mut self, what: String, why: &str) -> io::Result<()> {
        let why = why.to_owned();
        self.sink.put(Entry::Omitted { what, why })
    }
}
