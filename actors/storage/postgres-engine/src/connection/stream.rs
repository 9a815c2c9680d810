//! The stream under a connection. It reads along during the login, for two things that tokio-postgres keeps to itself: the method
//! of authentication, and the process id that the server announces.

use std::{
    future::{self, Ready},
    io,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll, ready},
};

use net::Socket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

use crate::DatabaseError;

pub(super) struct Stream {
    socket: Socket,
    channel_binding: Option<Vec<u8>>,
    login: LoginWatcher,
}

/// Tells tokio-postgres not to start TLS on a stream, because TLS has already been set up if it is wanted.
pub(super) struct AlreadyNegotiated;

#[derive(Default)]
struct LoginWatcher {
    /// The beginning of a message that has not arrived in full.
    partial: Vec<u8>,
    /// The allowed authentication methods. They are checked only at the server's first request for authentication, because
    /// tokio-postgres lets no other method follow it.
    allowed_methods: Option<Vec<&'static str>>,
    process_id: Arc<OnceLock<i32>>,
    is_done: bool,
}

impl Stream {
    pub(super) fn new(
        socket: Socket,
        channel_binding: Option<Vec<u8>>,
        auth_methods: &[&'static str],
    ) -> Self {
        let login = LoginWatcher {
            allowed_methods: Some(auth_methods.to_vec()),
            ..LoginWatcher::default()
        };
        Self {
            socket,
            channel_binding,
            login,
        }
    }

    /// The process id that the server announces. The cell gets its value during the login.
    pub(super) fn process_id(&self) -> Arc<OnceLock<i32>> {
        Arc::clone(&self.login.process_id)
    }
}

impl LoginWatcher {
    fn read(&mut self, bytes: &[u8]) -> Result<(), DatabaseError> {
        self.partial.extend_from_slice(bytes);

        // A message has a byte for its type, and then a length that leaves that byte out.
        while let Some(length) = number_at(&self.partial, 1) {
            let last = length.cast_unsigned() as usize;
            let Some(message) = self.partial.get(..=last) else {
                break;
            };

            match (message.first().copied(), number_at(message, 5)) {
                (Some(b'R'), Some(code)) => self.check_method(code)?,
                (Some(b'K'), Some(process_id)) => {
                    self.process_id.get_or_init(|| process_id);
                }
                (Some(b'Z'), _) => self.is_done = self.allowed_methods.is_none(),
                _ => {}
            }
            self.partial.drain(..=last);
        }
        Ok(())
    }

    fn check_method(&mut self, code: i32) -> Result<(), DatabaseError> {
        let Some(allowed) = self.allowed_methods.take() else {
            return Ok(());
        };
        let method = match code {
            0 => "none",
            3 => "password",
            5 => "md5",
            10 => "scram-sha-256",
            _ => {
                return Err(DatabaseError::unusable(
                    "the server's method of authentication is not supported",
                ));
            }
        };

        if !allowed.contains(&method) {
            return Err(DatabaseError::Unusable(format!(
                "require_auth does not allow the server's method of authentication: {method}"
            )));
        }
        Ok(())
    }
}

fn number_at(bytes: &[u8], offset: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*bytes.get(offset..)?.first_chunk()?))
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;

        if !self.login.is_done
            && let Err(error) = self.login.read(buffer.filled().get(start..).unwrap_or_default())
        {
            // tokio-postgres must not see the request, or it would answer with the password.
            buffer.set_filled(start);
            return Poll::Ready(Err(io::Error::other(error)));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

impl TlsStream for Stream {
    fn channel_binding(&self) -> ChannelBinding {
        match &self.channel_binding {
            Some(hash) => ChannelBinding::tls_server_end_point(hash.clone()),
            None => ChannelBinding::none(),
        }
    }
}

impl TlsConnect<Stream> for AlreadyNegotiated {
    type Stream = Stream;
    type Error = io::Error;
    type Future = Ready<io::Result<Stream>>;

    fn connect(self, stream: Stream) -> Self::Future {
        future::ready(Ok(stream))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request for a clear password, its success, the process id 7, and the end of the login.
    const LOGIN: &[u8] = b"R\0\0\0\x08\0\0\0\x03R\0\0\0\x08\0\0\0\0K\0\0\0\x0c\0\0\0\x07keysZ\0\0\0\x05I";

    fn allowing(method: &'static str) -> LoginWatcher {
        LoginWatcher {
            allowed_methods: Some(vec![method]),
            ..LoginWatcher::default()
        }
    }

    #[test]
    fn a_login_is_read_however_it_is_split() {
        for size in 1..=LOGIN.len() {
            let mut watcher = allowing("password");
            assert!(LOGIN.chunks(size).all(|bytes| watcher.read(bytes).is_ok()));
            assert_eq!(watcher.process_id.get(), Some(&7));
            assert!(watcher.is_done);

            let mut watcher = allowing("scram-sha-256");
            assert!(LOGIN[..9].chunks(size).any(|bytes| watcher.read(bytes).is_err()));
        }
    }
}
