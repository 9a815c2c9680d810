//! The table of published OpenPGP keys.

use super::{Table, tables};
use crate::record::openpgp::OpenPgpKey;

tables! {
    /// Public OpenPGP keys, by the domain, a slash, and the Web Key Directory hash of the local part.
    OPENPGP_KEYS: Table<String, OpenPgpKey> = (Summary, b'k');
}
