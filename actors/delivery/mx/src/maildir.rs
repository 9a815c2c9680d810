//! Maildirs: directories in which other software finds mail. <https://cr.yp.to/proto/maildir.html>

use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufWriter, ErrorKind, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use message::EmailAddress;

/// The file mode of messages. The group has access, so that the software that reads the Maildir can run as another user.
const MODE: u32 = 0o660;

/// The Maildir of an address. All its functions block.
#[derive(Debug)]
pub struct Maildir(PathBuf);

impl Maildir {
    /// Finds the Maildir of an address; `None` if it does not exist. In the template, `{user}` and `{domain}` stand for the parts
    /// of the address in lower case, without a tag.
    ///
    /// # Errors
    /// Fails if the Maildir's parent directory is missing, too, because its file system may not be mounted.
    pub fn find(template: &Path, address: &EmailAddress) -> io::Result<Option<Self>> {
        let key = address.base().lookup_key();
        let (user, domain) = key.rsplit_once('@').unwrap_or_default();
        // Such a user name would lead out of the intended directory.
        if user.is_empty() || user.starts_with('.') || user.contains(['/', '\0']) {
            return Ok(None);
        }
        let path = template.to_string_lossy();
        let path = PathBuf::from(path.replace("{domain}", domain).replace("{user}", user));
        match fs::metadata(&path) {
            Ok(found) if found.is_dir() => Ok(Some(Self(path))),
            Ok(_) => Ok(None),
            Err(why) if why.kind() == ErrorKind::NotFound && path.parent().is_some_and(Path::is_dir) => {
                Ok(None)
            }
            Err(why) => Err(why),
        }
    }

    /// The directory of the Maildir.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Adds a message, with LF as line end. Repeating the call with the same name does no harm, unless the message has been renamed
    /// more than once.
    ///
    /// # Errors
    /// Fails if the file system or reading `text` fails. The message is then not visible in the Maildir.
    pub fn add(&self, name: &str, text: impl Iterator<Item = io::Result<Bytes>>) -> io::Result<()> {
        Self::create(self.0.clone())?;
        let [new, cur] = ["new", "cur"].map(|folder| self.0.join(folder));
        // Look for an earlier delivery under the names that mail clients give a message once they have found it, and once it was
        // read.
        if [":2,", ":2,S"]
            .iter()
            .any(|flags| cur.join(format!("{name}{flags}")).exists())
        {
            return Ok(());
        }
        write_file(&self.0.join("tmp").join(name), &new.join(name), |file| {
            for part in text {
                for line in part?.split(|octet| *octet == b'\r') {
                    file.write_all(line)?;
                }
            }
            Ok(())
        })?;
        File::open(&new)?.sync_all()
    }

    /// Creates the directories of a Maildir that are missing.
    ///
    /// # Errors
    /// Fails if a directory cannot be created.
    pub fn create(path: PathBuf) -> io::Result<Self> {
        for folder in ["tmp", "new", "cur"].map(|folder| path.join(folder)) {
            if !folder.is_dir() {
                fs::create_dir_all(folder)?;
                File::open(&path)?.sync_all()?;
            }
        }
        Ok(Self(path))
    }
}

/// Writes and syncs a file as `unfinished`, and then renames it to `finished`. The caller syncs the directory.
///
/// # Errors
/// Fails if the file system or `fill` fails.
pub fn write_file(
    unfinished: &Path,
    finished: &Path,
    fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(MODE);
    let mut file = BufWriter::new(file.open(unfinished)?);
    fill(&mut file)?;
    file.into_inner()?.sync_all()?;
    fs::rename(unfinished, finished)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mail_is_written_once_and_only_into_maildirs() {
        let root = tempfile::tempdir().unwrap();
        let template = root.path().join("{domain}/{user}");
        let find = |address: &str| Maildir::find(&template, &address.parse().unwrap());
        assert!(find("alice@a.example").is_err(), "no parent directory");
        fs::create_dir_all(root.path().join("a.example/alice")).unwrap();
        fs::create_dir_all(root.path().join("a.example/{domain}")).unwrap();
        for address in [
            "bob@a.example",
            "\"../alice\"@a.example",
            "\"..\"@a.example",
            "\"\"@a.example",
        ] {
            assert!(find(address).unwrap().is_none(), "{address}");
        }
        assert!(find("{domain}@a.example").unwrap().is_some());
        let maildir = find("Alice+tag@A.example").unwrap().unwrap();
        let text = || ["a\r", "\nb\r\n"].map(|part| Ok(part.into())).into_iter();
        maildir.add("1.x.host", text()).unwrap();
        maildir.add("1.x.host", text()).unwrap();
        let (new, cur) = (maildir.path().join("new"), maildir.path().join("cur"));
        assert_eq!(fs::read(new.join("1.x.host")).unwrap(), b"a\nb\n");
        fs::rename(new.join("1.x.host"), cur.join("1.x.host:2,")).unwrap();
        maildir.add("1.x.host", text()).unwrap();
        let broken = [Ok("a".into()), Err(io::Error::other("unreadable"))];
        maildir.add("2.x.host", broken.into_iter()).unwrap_err();
        assert_eq!(fs::read_dir(new).unwrap().count(), 0);
    }
}
