//! Goes through the members of a tree, and gives each to the reader of its format.

mod file;

use std::{
    collections::{HashMap, HashSet},
    io,
};

use crate::{
    Entry, Folder, folder,
    layout::{COURIER_SUBSCRIPTIONS, KEYWORDS, Layout, README, Role, SUBSCRIPTIONS, ancestors},
    limits::read_all,
    maildir::{Maildir, subscription_key},
    output::{Failure, Output},
    tree::{Member, Opener, Shape, Tree, join},
};

/// The largest list of keywords or subscriptions that is read, in bytes.
const MAX_LIST: u64 = 1 << 20;

/// Reads a path that the user has named.
pub(crate) fn read_path(tree: Tree, into: &[String], output: &mut Output<'_>) -> io::Result<()> {
    let place = tree.place.clone();
    let position = Position {
        into,
        parent: into.to_vec(),
        nesting: 0,
    };
    let result = read_tree(tree, position, output).and_then(|()| output.finish_path(&place));
    result.map_err(|(Failure::Sink(why) | Failure::Source(why))| why)
}

/// Where a directory or archive lies within the import: its target mailbox, and how deeply it is nested.
struct Position<'i> {
    /// The levels of the target mailbox that the user has chosen.
    into: &'i [String],
    /// The levels of the user's target mailbox, followed by those of the folder that contains this archive.
    parent: Vec<String>,
    /// The number of archives and compressions that enclose the tree's members.
    nesting: u8,
}

/// The state that the readers of all files in one directory or archive share.
struct Walk<'t> {
    place: &'t str,
    shape: Shape,
    position: Position<'t>,
    layout: Layout<'t>,
    /// The Maildirs of the tree, by their directory.
    maildirs: HashMap<&'t str, Maildir>,
}

fn read_tree(mut tree: Tree, position: Position<'_>, output: &mut Output<'_>) -> Result<(), Failure> {
    let opener = &mut tree.opener;
    let mut walk = Walk {
        place: &tree.place,
        shape: tree.shape,
        position,
        layout: Layout::new(&tree.members, &tree.name, tree.shape),
        maildirs: HashMap::new(),
    };

    if let Some(readme) = walk.layout.file(README).filter(|_| walk.shape == Shape::Archive) {
        let text = opener
            .open(readme, &output.meter)
            .and_then(|file| read_all(file, MAX_LIST));
        if text.is_ok_and(|text| text.starts_with(b"This archive has ")) {
            walk.layout.set_download();
        }
    }
    walk.note_accounts(output)?;
    walk.open_maildirs(opener, output)?;

    for member in tree.members.iter().filter(|member| !member.is_directory()) {
        if walk.shape != Shape::Archive {
            output.begin_file(member.size);
        } else if output.meter.is_exceeded() {
            return output.omit(
                walk.place,
                "its other files are not read, because a limit is reached",
            );
        }

        match walk.read_member(member, opener, output) {
            Err(Failure::Source(why)) => output.omit(walk.place_of(&member.path), why)?,
            result => result?,
        }
    }
    Ok(())
}

impl<'t> Walk<'t> {
    fn place_of(&self, path: &str) -> String {
        match self.shape {
            Shape::File => self.place.to_owned(),
            _ => format!("{}/{path}", self.place.trim_end_matches('/')),
        }
    }

    /// A folder of the tree. With no levels, it is the tree's top folder.
    fn folder(&self, levels: Vec<String>) -> Folder {
        let mut all = [&self.position.parent[..], &levels].concat();
        if all.is_empty() {
            all.push(self.layout.root_folder());
        }
        // A Maildir has its inbox at the top, whatever the language.
        if self.position.parent.is_empty()
            && self.layout.maildirs.is_empty()
            && let Some(first) = all.first_mut()
            && !first.eq_ignore_ascii_case("inbox")
            && folder::is_inbox(first)
        {
            "INBOX".clone_into(first);
        }
        folder::in_any_language(all)
    }

    fn read_member(
        &self,
        member: &'t Member,
        opener: &mut Opener,
        output: &mut Output<'_>,
    ) -> Result<(), Failure> {
        let role = match self.shape {
            Shape::File => Role::File,
            _ => self.layout.role(member),
        };
        match role {
            Role::Skipped(group) => output.skip(&group),
            Role::Takeout(product @ ("Drive" | "Google Drive")) => {
                output.skip(&format!("Google's {product}"))
            }
            Role::Attachment => {}
            Role::Database => output.note(format!("{}: {}", self.place_of(&member.path), file::DATABASE))?,
            role => file::read(self, member, &role, opener, output)?,
        }
        Ok(())
    }

    fn note_accounts(&self, output: &mut Output<'_>) -> Result<(), Failure> {
        let accounts = Vec::from_iter(self.layout.accounts.iter().copied());
        if accounts.len() > 1 {
            output.note(format!(
                "{}: the folders of these accounts were merged: {}; to keep one apart, import its directory with --into",
                self.place,
                accounts.join(", ")
            ))?;
        }
        if accounts.iter().any(|account| account.contains("ImapMail/")) {
            output.note(format!(
                "{}: ImapMail has only what Thunderbird has downloaded, and its flags may be old; \
                 an import by IMAP is complete",
                self.place
            ))?;
        }
        Ok(())
    }

    /// Reads the keywords and subscriptions of all Maildirs, and announces their folders.
    fn open_maildirs(&mut self, opener: &mut Opener, output: &mut Output<'_>) -> Result<(), Failure> {
        let mut subscriptions: HashMap<&str, HashSet<String>> = HashMap::new();
        for directory in &self.layout.maildirs {
            let (name, levels) = self.layout.maildir_folder(directory);
            let is_inbox = levels.is_empty();
            let mut folder = self.folder(if is_inbox {
                vec!["INBOX".to_owned()]
            } else {
                levels
            });
            if !is_inbox {
                folder.name = join(&self.position.parent.join("/"), &name);
            }

            for above in ancestors(directory).filter(|_| !is_inbox) {
                if !subscriptions.contains_key(above) {
                    subscriptions.insert(above, self.subscriptions(above, opener, output)?);
                }
                let Some(list) = subscriptions.get(above).filter(|list| !list.is_empty()) else {
                    continue;
                };
                let below = directory.split_at(above.len()).1.trim_start_matches('/');
                let key = subscription_key(below.strip_prefix('.').unwrap_or(below));
                folder.is_subscribed = list.contains(&key) || list.contains(&format!("INBOX.{key}"));
            }

            output.send(Entry::Folder(folder.clone()))?;
            let keywords = self.list(&join(directory, KEYWORDS), opener, output)?;
            let maildir = Maildir::new(folder, &keywords, self.layout.has_index(directory));
            self.maildirs.insert(directory, maildir);
        }
        Ok(())
    }

    fn subscriptions(
        &self,
        directory: &str,
        opener: &mut Opener,
        output: &mut Output<'_>,
    ) -> Result<HashSet<String>, Failure> {
        let mut list = self.list(&join(directory, SUBSCRIPTIONS), opener, output)?;
        if list.is_empty() {
            list = self.list(&join(directory, COURIER_SUBSCRIPTIONS), opener, output)?;
        }
        Ok(list.lines().map(subscription_key).collect())
    }

    /// Reads a small list file, such as `subscriptions`. A missing file gives an empty text.
    fn list(&self, path: &str, opener: &mut Opener, output: &mut Output<'_>) -> Result<String, Failure> {
        let Some(member) = self.layout.file(path) else {
            return Ok(String::new());
        };
        match opener
            .open(member, &output.meter)
            .and_then(|file| read_all(file, MAX_LIST))
        {
            Ok(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
            Err(why) => output.omit(self.place_of(path), why).map(|()| String::new()),
        }
    }
}
