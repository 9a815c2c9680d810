//! Requests and answers that are not JSON, such as a whole message over HTTP, or the files that follow a request on the socket.

use std::{fmt, io, sync::Arc};

use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// Bytes that arrive in pieces.
pub type ByteStream = BoxStream<'static, io::Result<Bytes>>;

/// What a client of the socket sends after its request, in pieces. The client is blocked until the pieces are read. The input ends
/// when the client disconnects, so only its content shows whether it is complete.
pub type Input = mpsc::Receiver<Vec<u8>>;

/// An answer that is not JSON.
pub struct Download {
    /// The media type of the answer.
    pub content_type: String,
    /// The file name under which a browser saves the answer.
    pub file_name: Option<String>,
    /// The content of the answer. An error in the stream ends the response as incomplete.
    pub content: ByteStream,
}

impl Download {
    /// A download whose content is already in memory.
    pub fn whole(content_type: &str, file_name: Option<String>, content: Bytes) -> Self {
        Self {
            content_type: content_type.to_owned(),
            file_name,
            content: stream::iter([Ok(content)]).boxed(),
        }
    }
}

/// The bodies of an HTTP request and its response, or the [`Input`] of a request on the socket. Copies share them.
#[derive(Clone)]
pub struct Bodies {
    /// The body of the request.
    pub upload: Bytes,
    download: Arc<Mutex<Option<Download>>>,
    /// The input of a request on the administration socket; `None` over HTTP.
    input: Option<Arc<Mutex<Option<Input>>>>,
}

impl Bodies {
    /// The bodies for an HTTP request with this body.
    pub fn new(upload: Bytes) -> Self {
        Self {
            upload,
            download: Arc::default(),
            input: None,
        }
    }

    /// The bodies for a request on the administration socket.
    pub fn of_input(input: Input) -> Self {
        Self {
            input: Some(Arc::new(Mutex::new(Some(input)))),
            ..Self::new(Bytes::new())
        }
    }

    pub(super) const fn is_http(&self) -> bool {
        self.input.is_none()
    }

    pub(super) fn take_input(&self) -> Option<Input> {
        self.input.as_ref()?.lock().take()
    }

    pub(super) fn set_download(&self, download: Download) {
        *self.download.lock() = Some(download);
    }

    /// Takes the download that the operation has set as its answer, if there is one.
    pub fn take_download(&self) -> Option<Download> {
        self.download.lock().take()
    }
}

impl fmt::Debug for Bodies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bodies")
    }
}
