//! Gmail shows each label as a folder over IMAP. If labels are to stay labels, these folders get no mailboxes.

use std::collections::BTreeSet;

use message::mailbox::SpecialUse;

use super::{
    folders::{RemoteFolder, decode_name},
    response::ResponseItem,
};

/// The folders of an account at Gmail that are labels of its user.
pub(super) struct LabelFolders {
    names: BTreeSet<String>,
    /// Folders that the user has left out. They become no labels.
    excluded: Vec<String>,
}

impl LabelFolders {
    /// Redirects the folders that are labels into the archive, and sorts them after all other folders. They are still read, because a
    /// user can hide "All Mail" from IMAP; like a virtual folder, they bring only the messages that no earlier folder has.
    pub(super) fn take_from(folders: &mut [RemoteFolder], excluded: &[String]) -> Self {
        folders.sort_by_key(is_label);

        let mut names = BTreeSet::new();
        for remote in folders.iter_mut().filter(|remote| is_label(remote)) {
            names.insert(remote.folder.name.clone());
            remote.is_virtual = true;
            remote.folder.special_use = Some(SpecialUse::Archive);
            remote.folder.levels = vec!["Archive".to_owned()];
        }
        Self {
            names,
            excluded: excluded.to_vec(),
        }
    }

    /// The names of the labels of a fetched message. `X-GM-LABELS` lacks the label of the folder that is open. It also lists Gmail's
    /// own, which begin with a backslash.
    pub(super) fn of_message(&self, open: &RemoteFolder, response: &ResponseItem) -> Vec<String> {
        let listed = response.fetched("X-GM-LABELS").items().iter();
        let listed = listed.map(|label| decode_name(label.octets()));
        let mut names: BTreeSet<String> = listed
            .filter(|name| !name.is_empty() && !name.starts_with('\\'))
            .collect();
        names.retain(|name| !self.excluded.contains(name));

        if self.names.contains(&open.folder.name) {
            names.insert(open.folder.name.clone());
        }
        names.into_iter().collect()
    }
}

/// Whether a folder at Gmail is a label of its user. Gmail has no folder for the archive, so a folder named Archive is a label too.
fn is_label(remote: &RemoteFolder) -> bool {
    let is_special = remote
        .folder
        .special_use
        .is_some_and(|special| special != SpecialUse::Archive);
    !remote.is_virtual && !is_special && !remote.encoded.eq_ignore_ascii_case(b"INBOX")
}
