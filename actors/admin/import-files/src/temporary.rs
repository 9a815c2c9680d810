//! Files without a name, which vanish when they are closed.

use std::{
    env,
    fs::File,
    io::{self, Read, Seek as _, Write as _},
};

/// Creates a temporary file in TMPDIR, or else in /var/tmp, because /tmp is often memory.
pub(crate) fn file() -> io::Result<File> {
    if env::var_os("TMPDIR").is_some() {
        return tempfile::tempfile().map_err(no_room);
    }
    tempfile::tempfile_in("/var/tmp")
        .or_else(|_| tempfile::tempfile())
        .map_err(no_room)
}

/// Appends all bytes of `reader`.
pub(crate) fn append(file: &mut File, mut reader: impl Read) -> io::Result<()> {
    let mut buffer = [0; 16 << 10];
    loop {
        let count = reader.read(&mut buffer)?;
        let Some(bytes) = buffer.get(..count).filter(|bytes| !bytes.is_empty()) else {
            return Ok(());
        };
        file.write_all(bytes).map_err(no_room)?;
    }
}

/// Copies a stream into a temporary file, for a reader that must seek. Also returns the read error that has ended the copy early, if
/// any.
pub(crate) fn copy(reader: impl Read) -> io::Result<(File, Option<io::Error>)> {
    let mut file = file()?;
    let failure = match append(&mut file, reader) {
        Err(why) if why.kind() == io::ErrorKind::QuotaExceeded => return Err(why),
        copied => copied.err(),
    };

    file.rewind()?;
    Ok((file, failure))
}

pub(crate) fn no_room(why: io::Error) -> io::Error {
    let text = format!("a temporary file cannot be written ({why}); set TMPDIR to a directory with room");
    io::Error::new(io::ErrorKind::QuotaExceeded, text)
}
