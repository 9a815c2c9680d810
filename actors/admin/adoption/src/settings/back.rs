//! Closes the listeners of the server for the rollback (`adopt --back`), and opens them again if that fails.

use std::collections::BTreeSet;

use toml_edit::Item;

use super::{ConfigFile, PREVIEW, remove, set};
use crate::plan::Plan;

impl ConfigFile<'_> {
    /// Returns the names of the listeners that were open. A server needs a listener, so it gets `preview` again.
    pub(crate) fn close_listeners(&mut self) -> BTreeSet<String> {
        self.remove_twins();
        let listeners = self.document.get("listeners").and_then(Item::as_table_like);
        let mut open = BTreeSet::new();
        for (name, listener) in listeners.into_iter().flat_map(|table| table.iter()) {
            if name != PREVIEW && listener.get("enabled").and_then(Item::as_bool) != Some(false) {
                open.insert(name.to_owned());
            }
        }

        self.set_enabled(&open, false);
        self.add_preview(&mut Plan::default());
        open
    }

    pub(crate) fn reopen_listeners(&mut self, names: &BTreeSet<String>) {
        if names.is_empty() {
            return;
        }
        self.set_enabled(names, true);
        remove(
            self.document.as_table_mut(),
            &["listeners", PREVIEW].map(str::to_owned),
        );
    }

    fn set_enabled(&mut self, names: &BTreeSet<String>, is_enabled: bool) {
        for name in names {
            if self.has(&["listeners", name, "protocol"]) {
                let path = ["listeners", name, "enabled"].map(str::to_owned);
                set(&mut self.document, &path, is_enabled.into());
            }
        }
    }
}
