//! Large files that are made piece by piece, for a client of HTTP or for the disk.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use message::AccountId;
use operation_schema::Problem;
use runtime::admin::{AdminContext, ByteStream, Download, Notes, Output};
use store::store::Store;
use supervision::blocking;
use tokio::runtime::Handle;

/// Makes the next bytes of a file, and returns its state unless they are the last. Blocks.
type NextPiece<S> = fn(S, &Store) -> Result<(Bytes, Option<S>), Problem>;

/// Makes each piece when it is wanted, on the account's share of the thread pool if there is one.
pub(crate) fn pieces<S: Send + 'static>(
    context: &AdminContext,
    account: Option<AccountId>,
    first: S,
    next: NextPiece<S>,
) -> ByteStream {
    let node = context.node.clone();
    let pieces = stream::try_unfold(Some(first), move |state| {
        let node = node.clone();
        async move {
            let Some(state) = state else { return Ok(None) };
            let read = move |store: &Store| next(state, store).map(Some);
            match account {
                Some(account) => node.read_for(account, read).await?,
                None => node.read(read).await?,
            }
        }
    });
    pieces
        .map_err(|why: Problem| io::Error::other(why.message))
        .boxed()
}

/// A ZIP file for a browser to save.
#[must_use]
pub fn zip_download(name: &str, content: ByteStream) -> Download {
    Download {
        content_type: "application/zip".to_owned(),
        file_name: Some(format!("{name}.zip")),
        content,
    }
}

/// Writes a new file that only its owner can read.
///
/// # Errors
/// Fails when the file exists or cannot be written, or the client goes away. An incomplete file is deleted.
pub async fn save_new(path: String, mut content: ByteStream, output: Output) -> Result<Notes, Problem> {
    let (runtime, shown) = (Handle::current(), path.clone());
    let written = blocking(move || {
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)?;
        let mut write = || {
            let mut octets = 0;
            while let Some(piece) = runtime.block_on(content.try_next())? {
                file.write_all(&piece)?;
                octets += piece.len() as u64;
                if !output.progress("bytes", octets, None) {
                    return Err(io::Error::other("interrupted"));
                }
            }
            file.sync_all().map(|()| octets)
        };
        write().inspect_err(|_| drop(fs::remove_file(&path)))
    });
    match written.await {
        Ok(octets) => Ok(vec![format!("{shown} has {octets} bytes")].into()),
        Err(why) => Err(Problem::failed(format!("{shown}: {why}"))),
    }
}
