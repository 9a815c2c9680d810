//! The Unix sockets for administration commands and for sendmail. The sockets belong to the process, so they stay open when an actor
//! restarts.

use std::{
    fs, io,
    os::fd::AsRawFd as _,
    os::unix::{
        fs::{PermissionsExt as _, chown},
        net::{UnixListener as StdListener, UnixStream as StdStream},
    },
    path::{Path, PathBuf},
    sync::Arc,
};

use config::Config;
use runtime::reload::Switch;
use tokio::net::UnixListener;

use super::role;

/// The file name of the administration socket in the data directory.
pub const NAME: &str = "shell.sock";

/// A listening Unix socket. Clones share one socket.
#[derive(Clone, Debug)]
pub struct LocalSocket {
    bound: Arc<BoundSocket>,
}

#[derive(Debug)]
struct BoundSocket {
    listener: StdListener,
    path: PathBuf,
}

impl LocalSocket {
    /// Creates the administration socket in a data directory. Only the server's user and the Unix group `readers` may connect.
    /// Replaces a stale socket file that a crashed server has left.
    ///
    /// # Errors
    /// Fails if another process listens on the socket, or the file cannot be created.
    pub fn bind(data: &Path, readers: Option<u32>) -> io::Result<Self> {
        Self::bind_at(&data.join(NAME), |path| permit(path, readers))
    }

    /// Creates a socket at `path` to which all Unix users may connect.
    ///
    /// # Errors
    /// Fails if another process listens on the socket, or the file cannot be created.
    pub fn bind_for_all(path: &Path) -> io::Result<Self> {
        Self::bind_at(path, |path| {
            fs::set_permissions(path, fs::Permissions::from_mode(0o666))
        })
    }

    fn bind_at(path: &Path, permit: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<Self> {
        match connect_to(path) {
            Ok(_) => return Err(io::ErrorKind::AddrInUse.into()),
            Err(why) if why.kind() == io::ErrorKind::NotFound => {}
            Err(why) if why.kind() == io::ErrorKind::ConnectionRefused => {}
            Err(why) => return Err(why),
        }
        // Bind under a temporary name, and rename the socket once its permissions are set, so that no other user can connect in
        // between.
        let unready = path.with_extension("new");
        match fs::remove_file(&unready) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(why),
            _ => {}
        }
        let listener = StdListener::bind(&ShortPath::of(&unready)?.path)?;
        listener.set_nonblocking(true)?;
        permit(&unready)?;
        fs::rename(&unready, path)?;
        Ok(Self {
            bound: Arc::new(BoundSocket {
                listener,
                path: path.to_owned(),
            }),
        })
    }

    /// Returns a Tokio listener on a duplicate of the socket's file descriptor.
    ///
    /// # Errors
    /// Fails if the process has no file descriptor left.
    pub fn listen(&self) -> io::Result<UnixListener> {
        UnixListener::from_std(self.bound.listener.try_clone()?)
    }

    /// Changes the group that may connect.
    ///
    /// # Errors
    /// Fails if the group or the mode of the socket file cannot be changed.
    pub fn permit(&self, readers: Option<u32>) -> io::Result<()> {
        permit(&self.bound.path, readers)
    }

    /// Prepares a reload: looks up the group `shell.readers`, and returns the step that gives the socket to that group.
    ///
    /// # Errors
    /// Fails if the group does not exist or cannot be looked up.
    pub fn prepare(&self, config: &Config) -> Result<Switch, Vec<String>> {
        let readers = role::readers(&config.shell).map_err(|why| vec![why])?;
        let socket = self.clone();
        Ok(Box::new(move || {
            if let Err(why) = socket.permit(readers) {
                tracing::error!(target: "angarium::shell", %why, "cannot set the mode of the shell's socket");
            }
        }))
    }

    /// Removes the socket file, and ignores errors.
    pub fn remove(&self) {
        drop(fs::remove_file(&self.bound.path));
    }

    /// The path of the socket file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.bound.path
    }
}

/// Connects to the administration socket in a data directory.
///
/// # Errors
/// Fails with `NotFound` or `ConnectionRefused` if no server is running.
pub fn connect(data: &Path) -> io::Result<StdStream> {
    connect_to(&data.join(NAME))
}

/// Connects to a Unix socket, even if its path is too long for `sockaddr_un`.
///
/// # Errors
/// Fails with `NotFound` or `ConnectionRefused` if nothing listens on the socket.
pub fn connect_to(path: &Path) -> io::Result<StdStream> {
    StdStream::connect(&ShortPath::of(path)?.path)
}

/// The longest socket path that fits into `sockaddr_un`, in bytes.
const MAX_PATH: usize = 107;

/// A path to a socket that fits into `sockaddr_un`. A longer path is shortened by going through `/proc/self/fd`.
struct ShortPath {
    path: PathBuf,
    /// The socket's directory, which must stay open as long as `path` refers to its file descriptor.
    _open: Option<fs::File>,
}

impl ShortPath {
    fn of(path: &Path) -> io::Result<Self> {
        let (Some(directory), Some(name), true) =
            (path.parent(), path.file_name(), path.as_os_str().len() > MAX_PATH)
        else {
            return Ok(Self {
                path: path.to_owned(),
                _open: None,
            });
        };
        let open = fs::File::open(directory)?;
        Ok(Self {
            path: Path::new(&format!("/proc/self/fd/{}", open.as_raw_fd())).join(name),
            _open: Some(open),
        })
    }
}

/// Sets the permissions of the socket file. The group is changed before it gets access, so that the previous group cannot connect in
/// between.
fn permit(path: &Path, readers: Option<u32>) -> io::Result<()> {
    let mode = match readers {
        None => 0o600,
        Some(group) => {
            fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
            chown(path, None, Some(group))?;
            0o660
        }
    };
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[tokio::test]
    async fn replaces_only_the_socket_of_a_dead_server() {
        let directory = tempfile::tempdir().unwrap();
        let socket = LocalSocket::bind(directory.path(), None).unwrap();
        let mode = |socket: &LocalSocket| fs::metadata(socket.path()).unwrap().mode() & 0o777;
        assert_eq!(mode(&socket), 0o600);
        let group = fs::metadata(directory.path()).unwrap().gid();
        socket.permit(Some(group)).unwrap();
        assert_eq!(mode(&socket), 0o660);
        socket.permit(None).unwrap();
        assert_eq!(mode(&socket), 0o600);
        let refused = LocalSocket::bind(directory.path(), None).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
        let path = socket.path().to_owned();
        drop(socket);
        assert!(path.exists(), "as after a crash");
        let again = LocalSocket::bind(directory.path(), None).unwrap();
        assert!(StdStream::connect(&path).is_ok());
        again.remove();
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn works_in_a_directory_with_a_long_path() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("d".repeat(200));
        assert_eq!(connect(&data).unwrap_err().kind(), io::ErrorKind::NotFound);
        fs::create_dir(&data).unwrap();
        assert_eq!(connect(&data).unwrap_err().kind(), io::ErrorKind::NotFound);
        let socket = LocalSocket::bind(&data, None).unwrap();
        assert!(connect(&data).is_ok());
        assert!(socket.path().exists());
    }
}
