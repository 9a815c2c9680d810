//! The folder, calendar or address book that a path names.

use super::{Layout, ancestors, is_home_maildir, levels};
use crate::{
    folder::{level_of_file, level_of_mbox},
    format::extension,
    tree::{join, split},
};

impl<'t> Layout<'t> {
    /// The components of a path that become folder names, without leading directories such as that of a Thunderbird account.
    fn named(&self, path: &'t str) -> Vec<&'t str> {
        let account = self.account(path).map(|account| levels(account).len());
        let product = self.takeout(path).map(|(count, _)| count);
        let download = self.is_download.then_some(1);
        let skipped = download.or(account).or(product).unwrap_or(0);
        levels(path).into_iter().skip(skipped.max(self.base)).collect()
    }

    /// The levels of an mbox's path that go into the identity of its messages, by which a repeated import recognises them. They must
    /// not depend on which program has made the tree.
    pub(crate) fn origin(&self, path: &str) -> Vec<String> {
        levels(path)
            .into_iter()
            .skip(self.base)
            .map(level_of_mbox)
            .collect()
    }

    /// The levels of the folder that an mbox file is imported into; empty for the top folder of the imported tree.
    pub(crate) fn mbox_folder(&self, path: &'t str) -> Vec<String> {
        let mut named = self.named(path);
        // Apple Mail exports NAME.mbox/mbox.
        let (directory, name) = split(path);
        let directory = if directory.is_empty() {
            self.root
        } else {
            directory
        };
        if name == "mbox" && directory.ends_with(".mbox") {
            named.pop();
        }

        let decode = |level: &str| {
            if self.is_download {
                let level = level.strip_suffix(".mbox").unwrap_or(level);
                return percent_encoding::percent_decode_str(level)
                    .decode_utf8_lossy()
                    .into_owned();
            }
            level_of_mbox(level)
        };
        named.into_iter().map(decode).collect()
    }

    /// The levels of the folder that a single-message file is imported into; empty for the top folder of the imported tree.
    pub(crate) fn message_folder(&self, path: &'t str) -> Vec<String> {
        let mut named = self.named(path);
        named.pop();

        // Apple Mail has ACCOUNT/A.mbox/B.mbox/STORE/Data/1/Messages/1.emlx.
        if extension(path) == "emlx" {
            let is_mailbox = |level: &str| level.ends_with(".mbox") || level.ends_with(".imapmbox");
            if is_mailbox(self.root) || named.iter().any(|level| is_mailbox(level)) {
                named.retain(|level| is_mailbox(level));
            }
        }
        let levels = named.into_iter().map(|level| level.trim_end_matches(".imapmbox"));
        levels.map(level_of_mbox).collect()
    }

    /// The name of the folder for messages that lie directly in the imported directory or archive.
    pub(crate) fn root_folder(&self) -> String {
        level_of_mbox(self.root)
    }

    /// The name and the levels of a Maildir; both are empty for the INBOX at the top.
    pub(crate) fn maildir_folder(&self, directory: &'t str) -> (String, Vec<String>) {
        let mut named = self.named(directory);
        if self.is_one_folder() {
            named.insert(0, self.root);
        }

        // The usual Maildir directory in a home directory does not become a folder, unless it is inside another Maildir.
        let outermost = ancestors(directory)
            .chain([directory])
            .find(|above| self.maildirs.contains(above));
        if !self.is_download
            && outermost.is_some_and(|top| !top.is_empty() && is_home_maildir(split(top).1))
            && let Some(place) = named.iter().position(|level| is_home_maildir(level))
        {
            named.remove(place);
        }

        let mut folder = Vec::new();
        for level in &named {
            match level.strip_prefix('.') {
                Some(dotted) => folder.extend(dotted.split('.').map(level_of_file)),
                None if self.has_dots_as_levels(directory, level) => {
                    folder.extend(level.split('.').map(level_of_file))
                }
                None => folder.push(level_of_file(level.strip_suffix(".sbd").unwrap_or(level))),
            }
        }

        let names = named.iter().map(|level| level.strip_prefix('.').unwrap_or(level));
        (Vec::from_iter(names).join("/"), folder)
    }

    /// Whether the imported directory is a single folder out of a larger mail store: of Maildir++, or of mbsync or OfflineIMAP, which put
    /// UIDs into file names.
    fn is_one_folder(&self) -> bool {
        if self.base > 0 || is_home_maildir(self.root) || !self.maildirs.contains("") {
            return false;
        }

        let is_synced = self
            .first_below("cur")
            .is_some_and(|file| file.name().contains(",U="));
        let is_inbox = self.maildirs.iter().any(|directory| directory.starts_with('.'));
        self.file("maildirfolder").is_some() || (is_synced && !is_inbox)
    }

    /// Whether the dots in a directory's name separate folder levels. OfflineIMAP names a child `A.B`, and puts it beside its parent.
    fn has_dots_as_levels(&self, directory: &str, level: &str) -> bool {
        let (parent, name) = split(directory);
        let Some((first, _)) = level.split_once('.').filter(|_| level == name) else {
            return false;
        };
        let is_parent = matches!(first, "INBOX" | "[Gmail]") || self.maildirs.contains(&*join(parent, first));
        is_parent && !self.has_index(directory)
    }

    /// The calendar or address book of a file, if the tree has several. `title` is the name that a calendar gives itself.
    pub(crate) fn collection(
        &self,
        path: &'t str,
        is_calendar: bool,
        title: Option<String>,
    ) -> Option<String> {
        let (directory, name) = split(path);
        if self.is_download {
            let name = percent_encoding::percent_decode_str(path.split('/').nth(2)?);
            return Some(name.decode_utf8_lossy().into_owned());
        }

        // Only calendars get separate collections. Google exports a file for each group of contacts, and a contact may be in several of
        // those files.
        let (directories, count) = &self.calendars;
        if !is_calendar || *count < 2 {
            None
        } else if title.is_some() {
            title
        } else if self.takeout(path).is_some() {
            name.rsplit_once('.').map(|(stem, _)| stem.to_owned())
        } else {
            (directories.len() > 1 && !directory.is_empty()).then(|| split(directory).1.to_owned())
        }
    }
}
