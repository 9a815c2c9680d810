//! Files and directories on disk. Only the path that the user names may be a link.

use std::{
    ffi::OsStr,
    fs::{self, File, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use message::Timestamp;

use super::{Content, LINK, Member, Opener, Shape, Tree, join, legacy_name, sort, too_deep};
use crate::limits::{MAX_DEPTH, MAX_MESSAGES};

impl Tree {
    pub(crate) fn on_disk(path: &Path) -> io::Result<Self> {
        let root = path.canonicalize()?;
        let name = path.file_name().or(root.file_name()).unwrap_or_default();
        let name = decoded(name);

        // The user has named the `cur` or `new` of a Maildir. Read as a plain folder of messages, that directory would lose the
        // messages' flags.
        let has_sibling = |name| root.with_file_name(name).is_dir();
        if matches!(&*name, "cur" | "new") && ["cur", "new", "tmp"].into_iter().all(has_sibling) {
            return Err(io::Error::other(
                "it is a part of a Maildir; import the directory above it",
            ));
        }

        // Apple Mail exports NAME.mbox/mbox.
        let above = root
            .parent()
            .and_then(Path::file_name)
            .unwrap_or_default()
            .to_string_lossy();
        let name = if name == "mbox" && above.ends_with(".mbox") {
            above.into_owned()
        } else {
            name
        };

        let found = root.symlink_metadata()?;
        let (shape, members) = if found.is_dir() {
            (Shape::Directory, list(root)?)
        } else {
            (Shape::File, vec![member(name.clone(), root, &found)])
        };
        Ok(Self {
            place: path.display().to_string(),
            name,
            shape,
            members,
            opener: Opener::Disk,
        })
    }
}

/// Decodes a file name, guessing the character set if it is not UTF-8. With replacement characters, all names of one length in an old
/// character set would be one folder.
fn decoded(name: &OsStr) -> String {
    name.to_str().map_or_else(
        || legacy_name(name.as_encoded_bytes(), b"windows-1252"),
        str::to_owned,
    )
}

fn list(root: PathBuf) -> io::Result<Vec<Member>> {
    let mut members = Vec::new();
    let mut waiting = vec![(String::new(), root)];
    while let Some((path, directory)) = waiting.pop() {
        let content = if path.split('/').count() > MAX_DEPTH {
            too_deep()
        } else {
            match list_one(&path, &directory, &mut members, &mut waiting) {
                Ok(()) => Content::Directory,
                Err(why) if path.is_empty() || why.kind() == io::ErrorKind::QuotaExceeded => return Err(why),
                Err(why) => Content::Unreadable(why.to_string()),
            }
        };

        if !path.is_empty() {
            members.push(without_bytes(path, content));
        }
    }

    sort(&mut members);
    Ok(members)
}

fn list_one(
    path: &str,
    directory: &Path,
    members: &mut Vec<Member>,
    waiting: &mut Vec<(String, PathBuf)>,
) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        if members.len() + waiting.len() >= MAX_MESSAGES {
            let why = format!("it has more than {MAX_MESSAGES} files, which is the limit");
            return Err(io::Error::new(io::ErrorKind::QuotaExceeded, why));
        }

        let entry = entry?;
        let path = join(path, &decoded(&entry.file_name()));
        match entry.metadata() {
            Ok(found) if found.is_dir() => waiting.push((path, entry.path())),
            Ok(found) => members.push(member(path, entry.path(), &found)),
            Err(why) => members.push(without_bytes(path, Content::Unreadable(why.to_string()))),
        }
    }
    Ok(())
}

fn member(path: String, on_disk: PathBuf, found: &Metadata) -> Member {
    if !found.is_file() {
        return without_bytes(path, Content::Unreadable(LINK.to_owned()));
    }
    Member {
        path,
        size: found.len(),
        modified: found.mtime().try_into().ok().map(Timestamp::from_secs),
        content: Content::Disk(on_disk, (found.dev(), found.ino())),
    }
}

const fn without_bytes(path: String, content: Content) -> Member {
    Member {
        path,
        size: 0,
        modified: None,
        content,
    }
}

/// Opens the file that was listed, and not a link that has taken its place or that of a directory above it.
pub(super) fn open(path: &Path, inode: (u64, u64)) -> io::Result<File> {
    let check = |found: Metadata| {
        if found.is_file() && (found.dev(), found.ino()) == inode {
            return Ok(());
        }
        Err(io::Error::other(
            "it was replaced during the import; repeat the import",
        ))
    };

    // Check the file's type before opening it, because opening a named pipe would block.
    check(path.symlink_metadata()?)?;
    let file = File::open(path)?;
    check(file.metadata()?)?;
    Ok(file)
}
