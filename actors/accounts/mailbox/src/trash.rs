//! Recognises a folder for deleted mail that has no special use.

use message::mailbox::SEPARATOR;

/// The names that clients give to their trash folder, in lower case. Clients without support for SPECIAL-USE make their own mailbox for
/// deleted mail.
const TRASH_NAMES: [&str; 16] = [
    "trash",
    "deleted",
    "deleted items",
    "deleted messages",
    "bin",
    "papierkorb",
    "gelöschte elemente",
    "gelöschte objekte",
    "corbeille",
    "éléments supprimés",
    "papelera",
    "elementos eliminados",
    "cestino",
    "posta eliminata",
    "prullenbak",
    "lixeira",
];

/// Whether a mailbox, or one above it, has a name that mail clients give to their folder for deleted mail.
#[must_use]
pub fn has_trash_name(path: &str) -> bool {
    let path = path.to_lowercase();
    path.split([SEPARATOR, '.'])
        .any(|level| TRASH_NAMES.contains(&level))
}
