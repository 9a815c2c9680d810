//! What the path of a member (a file in an imported directory or archive) means: which program has made the tree, which folder the
//! member is in, and whether it is only an index or a setting.

mod names;

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    ops::Bound,
};

use crate::{
    compression::unpacked_name,
    folder::mbox_stem,
    format::extension,
    tree::{Content, Member, Shape, join, split},
};

pub(crate) const KEYWORDS: &str = "dovecot-keywords";
pub(crate) const SUBSCRIPTIONS: &str = "subscriptions";
pub(crate) const COURIER_SUBSCRIPTIONS: &str = "courierimapsubscribed";
/// The name of the README file in a zip archive that Angarium has made.
pub(crate) const README: &str = "README.txt";
/// The names of small metadata files that describe other files, such as lists of keywords and subscriptions.
pub(crate) const LISTS: [&str; 4] = [KEYWORDS, SUBSCRIPTIONS, COURIER_SUBSCRIPTIONS, README];
/// The name of the file that marks a directory to which Angarium has exported.
const MARKER: &str = "angarium-export";

/// The indexes and settings that mail programs keep beside the mail.
const AUXILIARY: [&str; 16] = [
    MARKER,
    SUBSCRIPTIONS,
    "msgFilterRules.dat",
    "popstate.dat",
    "filterlog.html",
    "junklog.html",
    "feeds.json",
    "feeditems.json",
    "table_of_contents",
    "Info.plist",
    "maildirfolder",
    "maildirsize",
    "archive_browser.html",
    "Thumbs.db",
    "desktop.ini",
    "profiles.ini",
];
/// File extensions that suggest data to import.
pub(crate) const PROMISING: [&str; 12] = [
    "mbox", "mbx", "eml", "emlx", "ics", "vcs", "vcf", "zip", "tar", "tgz", "pst", "ost",
];
pub(crate) const INDEXES: &str = "indexes, filters and settings";

/// The kind of a file in an imported directory or archive, as far as its path tells.
pub(crate) enum Role<'t> {
    /// The file is not read. The text says what it is, for the summary.
    Skipped(String),
    /// An address book or a calendar in Thunderbird's database.
    Database,
    /// An attachment, which is read with its message.
    Attachment,
    /// A message of the Maildir in this directory.
    Maildir(&'t str),
    /// A file of the named Google product in a Takeout. Files of that product that cannot be imported are not reported one by one.
    Takeout(&'t str),
    /// The path says nothing about the file, so its content decides what it is.
    File,
}

pub(crate) struct Layout<'t> {
    files: BTreeMap<&'t str, &'t Member>,
    /// The directories that have a subdirectory `cur` or `new`.
    pub(crate) maildirs: BTreeSet<&'t str>,
    /// The directories that have a subdirectory `cur`.
    whole_maildirs: HashSet<&'t str>,
    /// The directories of Thunderbird's accounts in a profile.
    pub(crate) accounts: BTreeSet<&'t str>,
    /// The directories that have a calendar, and the number of calendars.
    calendars: (HashSet<&'t str>, usize),
    /// How many leading levels of all paths are skipped because they name no folder: an archive of a directory is read as that
    /// directory.
    base: usize,
    /// The name of the directory that has everything.
    root: &'t str,
    /// Whether the tree is a zip archive that Angarium has made.
    is_download: bool,
}

impl<'t> Layout<'t> {
    pub(crate) fn new(members: &'t [Member], name: &'t str, shape: Shape) -> Self {
        let files = members.iter().filter(|member| !member.is_directory());
        let mut layout = Self {
            files: files.map(|member| (member.path.as_str(), member)).collect(),
            maildirs: BTreeSet::new(),
            whole_maildirs: HashSet::new(),
            accounts: BTreeSet::new(),
            calendars: (HashSet::new(), 0),
            base: 0,
            root: name,
            is_download: false,
        };
        layout.find_maildirs(members);

        if shape == Shape::Archive {
            layout.root = archive_stem(name);
            layout.find_base();
        }

        let accounts = layout.files.keys().filter_map(|path| layout.account(path));
        layout.accounts = accounts.collect();
        for path in layout.files.keys().filter(|path| extension(path) == "ics") {
            layout.calendars.0.insert(split(path).0);
            layout.calendars.1 += 1;
        }
        layout
    }

    fn find_maildirs(&mut self, members: &'t [Member]) {
        // A directory named "new" alone does not prove a Maildir, because folders of other programs may have that name too.
        let mut others = Vec::new();
        let mut with_messages = Vec::new();
        for member in members {
            let is_directory = member.is_directory();
            let directory = if is_directory {
                &member.path
            } else {
                split(&member.path).0
            };
            let (parent, name) = split(directory);
            if name == "cur" {
                self.whole_maildirs.insert(parent);
            }
            if matches!(name, "cur" | "new") {
                self.maildirs.insert(parent);
                match &*extension(member.name()) {
                    "mbox" | "msf" => others.push(parent),
                    ending if ending == "csv" || PROMISING.contains(&ending) => with_messages.push(parent),
                    _ => {}
                }
            }
        }

        with_messages.retain(|parent| !self.whole_maildirs.contains(parent));
        for parent in others.into_iter().chain(with_messages) {
            self.maildirs.remove(parent);
        }
    }

    fn find_base(&mut self) {
        let paths = self.files.keys().map(|path| split(path).0);
        let mut directories = paths.chain(self.maildirs.iter().copied());
        let mut common = levels(directories.next().unwrap_or_default());
        for directory in directories {
            let equal = common.iter().zip(directory.split('/'));
            common.truncate(equal.take_while(|(one, other)| *one == other).count());
        }

        // Skip more than one common leading directory, as in home/jo/mail, only if an INBOX or a Maildir shows that the mail begins below
        // them.
        let is_inbox = |path: &&str| {
            let level = path.split('/').nth(common.len());
            level.is_some_and(|level| mbox_stem(level).eq_ignore_ascii_case("INBOX"))
        };
        if self.maildirs.is_empty() && !self.files.keys().any(is_inbox) {
            common.truncate(1);
        }

        // Directories that end in .sbd or .mbox are mail folders, even if all paths share them, so they are not skipped.
        let is_folder = |level: &&str| level.ends_with(".sbd") || level.ends_with(".mbox");
        self.base = common.iter().position(is_folder).unwrap_or(common.len());
        if self.maildirs.contains(&*common.join("/"))
            && common.last().is_some_and(|last| is_dotted_folder(last))
        {
            self.base = self.base.min(common.len() - 1);
        }
        common.truncate(self.base);
        self.root = common.last().unwrap_or(&self.root);
    }

    /// Marks this archive as one that Angarium has exported.
    pub(crate) fn set_download(&mut self) {
        self.is_download = true;
        self.accounts.clear();
    }

    pub(crate) fn file(&self, path: &str) -> Option<&'t Member> {
        self.files.get(path).copied()
    }

    /// The first file below a directory.
    pub(crate) fn first_below(&self, directory: &str) -> Option<&'t Member> {
        let start = format!("{directory}/");
        let following = self
            .files
            .range::<str, _>((Bound::Included(&*start), Bound::Unbounded));
        let mut below = following.take_while(|(path, _)| path.starts_with(&start));
        below
            .find(|(_, member)| member.name() != ".DS_Store")
            .map(|(_, member)| *member)
    }

    /// Whether Thunderbird has an index for this file or directory.
    pub(crate) fn has_index(&self, path: &str) -> bool {
        self.file(&format!("{path}.msf")).is_some()
    }

    /// Whether more than a directory "new" shows that this is a Maildir.
    pub(crate) fn is_whole_maildir(&self, directory: &str) -> bool {
        self.whole_maildirs.contains(directory)
    }

    pub(crate) fn role(&self, member: &'t Member) -> Role<'t> {
        let path = member.path.as_str();
        let (directory, name) = split(path);
        let (parent, part) = split(directory);
        let is_in_maildir = self.maildirs.contains(parent) && !directory.is_empty();

        if is_in_maildir && matches!(part, "cur" | "new") && !name.starts_with('.') {
            Role::Maildir(parent)
        } else if is_in_maildir && part == "tmp" {
            Role::Skipped("unfinished deliveries in tmp".to_owned())
        } else if self.is_attachment(path) {
            Role::Attachment
        } else if self.is_hidden(member) || directory.split('/').any(|level| level == ".imap") {
            Role::Skipped("hidden files".to_owned())
        } else if self.is_download && path.starts_with("Collections/files/") {
            Role::Skipped("files of WebDAV".to_owned())
        } else if is_database(name) {
            Role::Database
        } else if extension(name) == "msf" || (self.is_download && path == README) {
            Role::Skipped(INDEXES.to_owned())
        } else if self.is_in_profile(path) && self.account(path).is_none() {
            Role::Skipped("other files of Thunderbird's profile".to_owned())
        } else if let Some((_, product)) = self.takeout(path)
            && !name.starts_with("takeout-")
        {
            Role::Takeout(product)
        } else {
            Role::File
        }
    }

    fn is_hidden(&self, member: &Member) -> bool {
        // A link or a directory that cannot be listed may be a folder of Maildir++.
        let name = member.name();
        if !name.starts_with('.') || matches!(member.content, Content::Unreadable(_)) {
            return false;
        }

        // A folder or a subject may begin with a dot, as ".NET" does. "._" begins a resource fork of macOS.
        let has_data = self.has_index(&member.path) || PROMISING.contains(&&*extension(name));
        name.starts_with("._") || !has_data
    }

    fn is_attachment(&self, path: &str) -> bool {
        ancestors(path).any(|directory| {
            let (parent, number) = split(directory);
            let (store, name) = split(parent);
            let has = |ending| {
                self.file(&join(store, &format!("Messages/{number}.{ending}")))
                    .is_some()
            };
            name == "Attachments" && (has("partial.emlx") || has("emlx"))
        })
    }

    fn is_in_profile(&self, path: &str) -> bool {
        let is_profile = |directory| {
            let has_mail = |name| self.first_below(&join(directory, name)).is_some();
            self.file(&join(directory, "prefs.js")).is_some() && (has_mail("Mail") || has_mail("ImapMail"))
        };
        ancestors(path).any(is_profile)
    }

    /// The directory of the account that contains a file, in a profile of Thunderbird or in its Mail or ImapMail.
    fn account(&self, path: &'t str) -> Option<&'t str> {
        ancestors(path)
            .filter(|directory| !directory.is_empty())
            .find(|directory| {
                let (store, name) = split(directory);
                let (profile, store_name) = if store.is_empty() {
                    ("", self.root)
                } else {
                    split(store)
                };
                let has = |name| self.file(&join(profile, name)).is_some();
                let has_local_folders = || self.first_below(&join(store, "Local Folders")).is_some();

                let has_settings = || {
                    let names = ["Inbox.msf", "Trash.msf", "msgFilterRules.dat", "popstate.dat"];
                    names
                        .iter()
                        .any(|name| self.file(&join(directory, name)).is_some())
                };

                match store_name {
                    _ if name.ends_with(".sbd") || self.file(MARKER).is_some() => false,
                    "ImapMail" => true,
                    "Mail" => (!store.is_empty() && has("prefs.js")) || has_local_folders() || has_settings(),
                    _ => false,
                }
            })
    }

    /// For a path in a Google Takeout: the number of levels up to the Google product's directory, and the product's name.
    fn takeout(&self, path: &'t str) -> Option<(usize, &'t str)> {
        if self.file(MARKER).is_some() || self.is_download {
            return None;
        }

        let directories = levels(split(path).0);
        let product = match directories.iter().position(|level| *level == "Takeout") {
            Some(place) => place + 1,
            None if self.root == "Takeout" => 0,
            None => return None,
        };
        Some((product + 1, directories.get(product)?))
    }
}

/// Whether a file that is in no known format is an index or a setting.
pub(crate) fn is_auxiliary(name: &str) -> bool {
    AUXILIARY.contains(&name) || name.starts_with("dovecot") || name.starts_with("courier")
}

/// Whether a file is named like an mbox, so that an empty file of this name is an empty folder.
pub(crate) fn is_named_as_mbox(name: &str) -> bool {
    !is_auxiliary(name) && (!name.contains('.') || mbox_stem(name) != name)
}

fn is_database(name: &str) -> bool {
    let is_contacts = name.starts_with("abook") || name.starts_with("history.") || name.starts_with("impab");
    (is_contacts && matches!(&*extension(name), "sqlite" | "mab")) || name == "local.sqlite"
}

fn is_home_maildir(name: &str) -> bool {
    matches!(name, "Maildir" | ".maildir" | ".Maildir")
}

fn is_dotted_folder(name: &str) -> bool {
    name.starts_with('.') && !is_home_maildir(name)
}

fn archive_stem(name: &str) -> &str {
    let name = unpacked_name(name);
    let endings = [".zip", ".tar", ".tgz", ".tbz2", ".txz"];
    endings
        .iter()
        .find_map(|ending| name.strip_suffix(ending))
        .unwrap_or(name)
}

fn levels(path: &str) -> Vec<&str> {
    path.split('/').filter(|level| !level.is_empty()).collect()
}

/// The directories above a path, from the tree itself downwards.
pub(crate) fn ancestors(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    let ends = path.match_indices('/').map(|(at, _)| at);
    [0].into_iter().chain(ends).map(|end| path.split_at(end).0)
}
