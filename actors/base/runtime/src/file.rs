//! Reads a file that an administrator has named.

use std::{
    fs,
    io::{self, ErrorKind, Read as _},
    path::Path,
};

/// Reads a file of at most `limit` bytes. Blocks.
///
/// # Errors
/// Fails if the file cannot be read or is too large. Also fails for a pipe or a device, which could block the thread forever.
pub fn read_file(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "not a file"));
    }
    let mut content = Vec::new();
    fs::File::open(path)?.take(limit + 1).read_to_end(&mut content)?;
    if content.len() as u64 > limit {
        let why = format!("larger than {}", operation_schema::text::size(limit));
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    Ok(content)
}
