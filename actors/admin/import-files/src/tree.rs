//! A file, a directory or an archive as a list of members, each of which can be opened.

mod directory;
mod salvage;
mod tar;
mod zip;

use std::{
    fs::File,
    io::{self, Read},
    path::PathBuf,
    rc::Rc,
};

use message::Timestamp;

use crate::limits::{MAX_DEPTH, Meter, Packed};

/// Why links are skipped: the owner of the files could have made a link to the secrets of this server.
const LINK: &str = "links and special files are not read";

pub(crate) struct Tree {
    /// The path of the file or directory, for reports.
    pub(crate) place: String,
    /// The name of the file or directory, without its path.
    pub(crate) name: String,
    pub(crate) shape: Shape,
    /// The members, in the order in which they must be read. Only those that [`is_read_out_of_order`] can be opened at any time.
    pub(crate) members: Vec<Member>,
    pub(crate) opener: Opener,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A single file. The tree's only member has the name of that file.
    File,
    Directory,
    Archive,
}

pub(crate) struct Member {
    /// The member's path in the tree, with `/` between the levels.
    pub(crate) path: String,
    pub(crate) size: u64,
    /// The member's modification time. `None` in zip archives, whose times have no zone and are often the time of packing.
    pub(crate) modified: Option<Timestamp>,
    pub(crate) content: Content,
}

/// Where the bytes of a member are.
pub(crate) enum Content {
    Directory,
    /// The member is not read. The text is the reason.
    Unreadable(String),
    /// A file on disk, with the device and inode that it had when it was listed.
    Disk(PathBuf, (u64, u64)),
    /// The index in a zip archive.
    Zip(usize),
    /// The offset in a damaged zip archive, and whether the member's bytes are compressed.
    Salvaged(u64, bool),
    /// The offset in a tar archive.
    Tar(u64),
    /// The offset in the temporary file of a tar archive.
    Copied(u64),
}

pub(crate) enum Opener {
    Disk,
    Zip(Box<zip::Archive>),
    Salvaged(Packed<File>),
    Tar(tar::Archive),
}

impl Tree {
    /// The total size of all members, in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.members.iter().map(|member| member.size).sum()
    }

    fn archive(place: &str, name: &str, members: Vec<Member>, opener: Opener) -> Self {
        Self {
            place: place.to_owned(),
            name: name.to_owned(),
            shape: Shape::Archive,
            members,
            opener,
        }
    }
}

impl Member {
    /// A member of an archive; `None` for its root, and for the resource forks that macOS adds.
    fn of_archive(path: &str, size: u64, content: Content) -> Option<Self> {
        let mut levels = path.split('/').filter(|level| !matches!(*level, "" | "." | ".."));
        let kept = Vec::from_iter(levels.by_ref().take(MAX_DEPTH));
        let is_fork = kept.last()?.starts_with("._") && !matches!(content, Content::Directory);
        if is_fork || kept.first() == Some(&"__MACOSX") {
            return None;
        }

        Some(Self {
            path: kept.join("/"),
            size,
            modified: None,
            content: levels.next().map_or(content, |_| too_deep()),
        })
    }

    pub(crate) fn name(&self) -> &str {
        split(&self.path).1
    }

    pub(crate) const fn is_directory(&self) -> bool {
        matches!(self.content, Content::Directory)
    }

    /// Opens the member's own file, if the member is on disk and not in an archive.
    pub(crate) fn file(&self) -> Option<io::Result<File>> {
        match &self.content {
            Content::Disk(path, inode) => Some(directory::open(path, *inode)),
            _ => None,
        }
    }
}

impl Opener {
    pub(crate) fn open(&mut self, member: &Member, meter: &Rc<Meter>) -> io::Result<Box<dyn Read + '_>> {
        match (&member.content, self) {
            (Content::Disk(path, inode), _) => {
                Ok(Box::new(Packed(directory::open(path, *inode)?, Rc::clone(meter))))
            }
            (Content::Zip(index), Self::Zip(archive)) => zip::open(archive, *index, meter),
            (Content::Salvaged(offset, is_deflated), Self::Salvaged(file)) => {
                salvage::open(file, *offset, member.size, *is_deflated, meter)
            }
            (Content::Tar(offset), Self::Tar(archive)) => archive.open(*offset, member.size),
            (Content::Copied(offset), Self::Tar(archive)) => archive.open_copy(*offset, member.size),
            (Content::Unreadable(why), _) => Err(io::Error::other(why.clone())),
            _ => Err(io::Error::other("it is not a file")),
        }
    }
}

/// The directory and the name in a path.
pub(crate) fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Joins a directory and a name into a path: the reverse of [`split`].
pub(crate) fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() {
        name.to_owned()
    } else {
        format!("{directory}/{name}")
    }
}

/// Whether a member is read out of the archive's order: it belongs to other members, as an attachment or a list of keywords does, or it
/// is a message of a Maildir, whose messages are read by age.
fn is_read_out_of_order(path: &str) -> bool {
    let (directory, name) = split(path);
    matches!(split(directory).1, "cur" | "new")
        || crate::layout::LISTS.contains(&name)
        || directory.split('/').any(|level| level == "Attachments")
}

/// Sorts by directory and name. The messages of a Maildir come by age, whether they are in cur or in new.
fn sort(members: &mut [Member]) {
    fn key(member: &Member) -> (&str, usize, &str) {
        let (directory, name) = split(&member.path);
        // Sort leading numbers by their value, so that 9.emlx precedes 10.emlx.
        let digits = name.bytes().take_while(u8::is_ascii_digit).count();
        match split(directory) {
            (maildir, "cur" | "new") => (maildir, digits, name),
            _ => (directory, digits, name),
        }
    }
    members.sort_by(|one, other| key(one).cmp(&key(other)));
}

fn too_deep() -> Content {
    Content::Unreadable(format!(
        "its path has more than {MAX_DEPTH} levels, which is the limit"
    ))
}

/// A reader for a member of a known size, which fails if the data ends early.
struct Exactly<R>(io::Take<R>);

impl<R: Read> Read for Exactly<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer).map_err(crate::limits::damaged)?;
        if count == 0 && !buffer.is_empty() && self.0.limit() > 0 {
            return Err(crate::limits::damaged(io::ErrorKind::UnexpectedEof.into()));
        }
        Ok(count)
    }
}

/// Decodes a file name that is not UTF-8. Several bytes beyond ASCII in a row mean another script, whose character set can be guessed.
fn legacy_name(name: &[u8], western: &[u8]) -> String {
    let is_other_script = name.windows(4).any(|run| run.iter().all(|byte| !byte.is_ascii()));
    let label = if is_other_script { b"utf-8" } else { western };
    search::decode::charset(label, name).unwrap_or_else(|| String::from_utf8_lossy(name).into_owned())
}
