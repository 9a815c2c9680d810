//! The directory in which requests wait while the server is down. All functions but `on_thread` block.
//!
//! It belongs to the server and has the mode 3733: everybody can add files, only the server can list them, and only the server and
//! the owner of a file can remove it. Files get the server's group, which can read them. So no program needs special rights.
//!
//! The owner of a file is the sender of its mail. A user could move or link somebody else's file into the directory, so a file
//! counts only if it has one name, the directory's group, and a mode that only its owner can have given it and that files have
//! for no other purpose. The writer sets that mode last, so it also says that the file is complete.
//!
//! A setgid program, as in Postfix, would not work under `NoNewPrivileges`, and would be the whole server. The price is
//! that users can fill the file system of the directory.

use std::{
    fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions},
    io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use message::Timestamp;
use rustix::{
    fs::{Mode, OFlags},
    process::geteuid,
};
use supervision::{blocking, catching, report_panic};

use crate::{
    SOCKET,
    request::{MAX_HEAD, Request, Submission},
    with_suffix,
};

/// The spool directory for the default socket.
const USUAL: &str = "/var/spool/angarium";

const DIRECTORY_MODE: u32 = 0o3733;
const WRITING_MODE: u32 = 0o600;
const COMPLETE_MODE: u32 = 0o740;

/// The suffix of a spool file that is set aside for the administrator.
const FAILED: &str = ".failed";

/// The most directory entries that are examined in one listing.
const MAX_ENTRIES: usize = 100_000;

/// After this time nobody is writing an incomplete file any more.
const ABANDONED: Duration = Duration::from_hours(24);

/// The spool directory, in which requests wait while the server is down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spool {
    path: PathBuf,
}

/// What an entry of the directory is.
#[derive(Debug)]
pub(crate) enum Entry {
    /// A message of a user. A text that is too long is cut off.
    Mail {
        uid: u32,
        submission: Box<Submission>,
        text: Vec<u8>,
        /// When the file was last changed. No user can set that time.
        written: Timestamp,
    },
    /// A complete file without a message.
    Malformed,
    /// A file that is being written, or that does not prove its owner.
    Unfit,
    /// Something that will never be mail.
    Abandoned,
}

impl Spool {
    /// Runs blocking work on the spool on another thread. A panic is listed as a crash and becomes an error: any user can put a file
    /// here, and a file must not crash its reader again at each restart.
    pub(crate) async fn on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let spool = self.clone();
        let result = pin!(blocking(move || work(&spool)));

        catching(result).await.unwrap_or_else(|panic| {
            let error = io::Error::other(format!("internal error: {panic}"));
            report_panic("spool of sendmail", panic);
            Err(error)
        })
    }

    /// The spool for a value of `server.sendmail`: beside the socket, unless that is in `/run`, which a reboot empties.
    #[must_use]
    pub fn of(socket: &Path) -> Self {
        let in_run = socket
            .strip_prefix("/run")
            .or_else(|_| socket.strip_prefix("/var/run"));
        let path = match in_run {
            Ok(rest) if Path::new("/run").join(rest) == Path::new(SOCKET) => USUAL.into(),
            Ok(rest) => format!("{USUAL}-{}", rest.to_string_lossy().replace('/', "-")).into(),
            Err(_) => with_suffix(socket, ".spool"),
        };
        Self { path }
    }

    /// The path of the spool directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the directory for this process's user, if there is none.
    ///
    /// # Errors
    /// Fails when it cannot be created, or exists with another owner or mode.
    pub fn create(&self) -> io::Result<()> {
        if !self.path.exists() {
            DirBuilder::new().mode(0o700).create(&self.path)?;
            fs::set_permissions(&self.path, Permissions::from_mode(DIRECTORY_MODE))?;
            File::open(self.parent())?.sync_all()?;
        }

        let owner = self.directory()?.uid();
        if owner != geteuid().as_raw() && !geteuid().is_root() {
            return Err(io::Error::other("it belongs to another user"));
        }
        Ok(())
    }

    /// Whether the directory exists with the required mode.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.directory().is_ok()
    }

    fn parent(&self) -> &Path {
        let parent = self.path.parent().filter(|parent| *parent != Path::new(""));
        parent.unwrap_or(Path::new("."))
    }

    /// Checks the directory's mode, and returns its metadata. With another mode, users could read or replace each other's mail, or the
    /// server could not read it.
    fn directory(&self) -> io::Result<Metadata> {
        let directory = fs::metadata(&self.path)?;
        if !directory.is_dir() || directory.mode() & 0o7777 != DIRECTORY_MODE {
            return Err(io::Error::other("it is not a directory with the mode 3733"));
        }
        Ok(directory)
    }

    /// Adds a message. When this returns, it survives a power cut.
    ///
    /// # Errors
    /// Fails when the directory cannot be used, or the file cannot be written.
    pub fn add(&self, submission: &Submission, text: &[u8]) -> io::Result<()> {
        // Create a missing spool if this process owns the socket's directory. It then runs as the server's user, and can do what the
        // server's first start would.
        let is_beside_socket = !self.path.to_string_lossy().starts_with(USUAL);
        if is_beside_socket && !self.path.exists() && fs::metadata(self.parent())?.uid() == geteuid().as_raw()
        {
            self.create()?;
        }
        self.directory()?;

        let name = format!("{:014}-{:016x}", submission.created, submission.random);
        let path = self.path.join(name);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(WRITING_MODE)
            .open(&path)?;

        let written = self.write(file, submission, text);
        if written.is_err() {
            drop(fs::remove_file(&path));
        }
        written
    }

    fn write(&self, mut file: File, submission: &Submission, text: &[u8]) -> io::Result<()> {
        file.write_all(Request::Send(submission.clone()).head().as_bytes())?;
        file.write_all(text)?;
        file.sync_all()?;

        file.set_permissions(Permissions::from_mode(COMPLETE_MODE))?;
        file.sync_all()?;

        // Users cannot open the directory to sync it.
        match File::open(&self.path) {
            Ok(directory) => directory.sync_all(),
            #[cfg(target_os = "linux")]
            Err(_) => Ok(rustix::fs::syncfs(&file)?),
            // Only Linux has syncfs(2). Without it the directory entry cannot be made durable, so the message is refused.
            #[cfg(not(target_os = "linux"))]
            Err(error) => Err(error),
        }
    }

    /// The names of the entries that may be mail, the oldest first.
    ///
    /// # Errors
    /// Fails when the directory cannot be used, or this user may not list it.
    pub fn names(&self) -> io::Result<Vec<String>> {
        self.directory()?;

        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)?.take(MAX_ENTRIES) {
            let name = entry?.file_name().into_string().ok();
            names.extend(name.filter(|name| !name.ends_with(FAILED)));
        }
        names.sort_unstable();
        Ok(names)
    }

    /// Reads an entry, and at most `limit` bytes of its text.
    pub(crate) fn read(&self, name: &str, limit: u64, now: Timestamp) -> io::Result<Entry> {
        let path = self.path.join(name);
        let found = fs::symlink_metadata(&path)?;
        if !is_complete(&found) {
            let changed = Timestamp::from_secs(found.ctime().try_into().unwrap_or_default());
            if now.since(changed) > ABANDONED {
                return Ok(Entry::Abandoned);
            }
            return Ok(Entry::Unfit);
        }

        // The file's owner can have replaced it meanwhile: follow no link, wait for no FIFO, and judge what was opened.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&path, flags, Mode::empty())?);
        let opened = file.metadata()?;
        if !is_complete(&opened) || opened.nlink() != 1 || opened.gid() != self.directory()?.gid() {
            return Ok(Entry::Unfit);
        }

        let mut file = BufReader::new(file);
        let mut head = Vec::new();
        file.by_ref().take(MAX_HEAD).read_until(b'\n', &mut head)?;
        let Ok(Request::Send(submission)) = serde_json::from_slice(&head) else {
            return Ok(Entry::Malformed);
        };
        if opened.len().checked_sub(head.len() as u64) != Some(submission.size) {
            return Ok(Entry::Malformed);
        }

        let mut text = Vec::new();
        let wanted = submission.size.min(limit);
        if file.take(wanted).read_to_end(&mut text)? as u64 != wanted {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(Entry::Mail {
            uid: opened.uid(),
            submission: Box::new(submission),
            written: Timestamp::from_secs(opened.ctime().try_into().unwrap_or_default()),
            text,
        })
    }

    /// Removes an entry for good. Links are not followed, and a directory is removed only if it is empty.
    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        match fs::remove_file(&path) {
            Err(why) if why.kind() == ErrorKind::IsADirectory => fs::remove_dir(&path)?,
            removed => removed?,
        }
        File::open(&self.path)?.sync_all()
    }

    /// Keeps a file under a name that is not picked up. Returns its path.
    pub(crate) fn set_aside(&self, name: &str) -> io::Result<PathBuf> {
        let kept = self.path.join(format!("{name}{FAILED}"));
        fs::rename(self.path.join(name), &kept)?;
        Ok(kept)
    }
}

fn is_complete(file: &Metadata) -> bool {
    file.is_file() && file.mode() & 0o7777 == COMPLETE_MODE
}

#[cfg(test)]
mod tests;
