//! The files with secrets that a URL can name.

use std::{fs, mem, os::unix::fs::PermissionsExt as _, path::Path};

use crate::DatabaseError;

/// Reads a file with a secret. Like libpq, refuses a file that everybody can read.
pub(crate) fn read_private(parameter: &str, path: &Path) -> Result<Vec<u8>, DatabaseError> {
    if fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o037 != 0) {
        return Err(DatabaseError::Unusable(format!(
            "{parameter}: {} must have the permissions 0600 or 0640",
            path.display()
        )));
    }
    fs::read(path).map_err(|error| DatabaseError::Unusable(format!("{parameter}: {error}")))
}

/// Looks up a host, port, database and user in a text of the format of `.pgpass`.
pub(super) fn find_password(text: &str, wanted: [&str; 4]) -> Option<String> {
    for line in text.lines() {
        let fields = split_fields(line);
        let is_match = fields
            .iter()
            .zip(wanted)
            .all(|(field, wanted)| field == "*" || field == wanted);
        if is_match && let Some(password) = fields.get(wanted.len()) {
            return Some(password.clone());
        }
    }
    None
}

fn split_fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            ':' => fields.push(mem::take(&mut field)),
            '\\' => field.push(characters.next().unwrap_or('\\')),
            other => field.push(other),
        }
    }
    fields.push(field);
    fields
}
