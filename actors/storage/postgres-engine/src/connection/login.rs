//! Opens a socket to one address, negotiates TLS, and logs in.

use std::{error::Error as _, future::poll_fn, io, path::Path, sync::Arc};

use net::{ServerName, Socket};
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_postgres::{
    AsyncMessage, Config,
    config::{SslMode, SslNegotiation},
    error::SqlState,
};
use tokio_rustls::TlsConnector;

use super::{
    Connection, ConnectionTask,
    stream::{AlreadyNegotiated, Stream},
};
use crate::{
    DatabaseError,
    error::with_causes,
    tls::{self, Encryption},
    url::{DatabaseUrl, Host},
};

/// The message SSLRequest: its length, and the code 1234 5679.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// Connects to one host, and logs in. The host must have an address, or be a Unix socket.
pub(super) async fn log_in(url: &DatabaseUrl, host: &Host) -> Result<Connection, DatabaseError> {
    let mut config = url.login(host)?;
    // With these two options, tokio-postgres sends no request for TLS of its own.
    config
        .ssl_mode(SslMode::Require)
        .ssl_negotiation(SslNegotiation::Direct);

    let encryption = if host.is_unix_socket() {
        Encryption::Disabled
    } else {
        url.tls.encryption
    };
    let stream = open_stream(url, host, encryption).await?;
    let error = match authenticate(&config, host, stream).await {
        Ok(connection) => return Ok(connection),
        Err(error) => error,
    };

    // A server that offers TLS may admit this client only without it (`hostnossl`).
    if encryption == Encryption::Preferred
        && error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
    {
        let stream = open_stream(url, host, Encryption::Disabled).await?;
        if let Ok(connection) = authenticate(&config, host, stream).await {
            return Ok(connection);
        }
    }

    // An error that neither the server nor the network has caused is this client's own refusal, such as for lack of a password or
    // of channel binding.
    if error.as_db_error().is_none() && error.source().is_some_and(|cause| !cause.is::<io::Error>()) {
        return Err(DatabaseError::Unusable(with_causes(&error)));
    }
    Err(error.into())
}

async fn open_stream(
    url: &DatabaseUrl,
    host: &Host,
    encryption: Encryption,
) -> Result<Stream, DatabaseError> {
    let mut socket = open_socket(url, host).await?;
    if encryption != Encryption::Disabled && (url.tls.is_direct || offers_tls(&mut socket).await?) {
        return start_tls(url, host, socket).await;
    }

    if encryption == Encryption::Required {
        return Err(DatabaseError::unusable("the server does not support TLS"));
    }
    Ok(Stream::new(socket, None, &url.auth_methods))
}

async fn open_socket(url: &DatabaseUrl, host: &Host) -> io::Result<Socket> {
    let Some(address) = host.address else {
        let path = Path::new(&host.name).join(format!(".s.PGSQL.{}", host.port));
        return net::dial_socket(&path).await;
    };

    let socket = TcpStream::connect((address, host.port)).await?;
    socket.set_nodelay(true)?;
    if let Some(keepalive) = &url.keepalive {
        SockRef::from(&socket).set_tcp_keepalive(keepalive)?;
    }
    #[cfg(target_os = "linux")]
    if url.tcp_user_timeout.is_some() {
        SockRef::from(&socket).set_tcp_user_timeout(url.tcp_user_timeout)?;
    }
    Ok(Box::new(socket))
}

/// Asks the server whether it offers TLS. Reads exactly one byte, so that nothing that was sent in the clear can pass for a part of
/// the encrypted stream.
async fn offers_tls(socket: &mut Socket) -> io::Result<bool> {
    socket.write_all(&TLS_REQUEST).await?;
    match socket.read_u8().await? {
        b'S' => Ok(true),
        b'N' => Ok(false),
        _ => Err(io::Error::other("the server is overloaded, or is not PostgreSQL")),
    }
}

async fn start_tls(url: &DatabaseUrl, host: &Host, socket: Socket) -> Result<Stream, DatabaseError> {
    let name = ServerName::try_from(host.name.clone()).map_err(DatabaseError::unusable)?;
    let connector = TlsConnector::from(Arc::new(url.tls.load()?));
    let socket = connector.connect(name, socket).await?;

    let session = socket.get_ref().1;
    if url.tls.is_direct && session.alpn_protocol() != Some(tls::PROTOCOL) {
        return Err(DatabaseError::unusable(
            "sslnegotiation=direct: the server has not confirmed the protocol by ALPN",
        ));
    }
    let binding = match session.peer_certificates() {
        Some([certificate, ..]) => tls::channel_binding(certificate),
        _ => None,
    };
    Ok(Stream::new(Box::new(socket), binding, &url.auth_methods))
}

async fn authenticate(
    config: &Config,
    host: &Host,
    stream: Stream,
) -> Result<Connection, tokio_postgres::Error> {
    let process_id = stream.process_id();
    let (client, socket) = config.connect_raw(stream, AlreadyNegotiated).await?;
    Ok(Connection {
        client,
        host: host.clone(),
        announced_process_id: process_id.get().copied(),
        prepared: Mutex::default(),
        _task: ConnectionTask::from_iter([serve(socket)]),
    })
}

async fn serve(mut socket: tokio_postgres::Connection<Stream, Stream>) {
    while let Some(Ok(message)) = poll_fn(|context| socket.poll_message(context)).await {
        let AsyncMessage::Notice(notice) = message else {
            continue;
        };
        tracing::info!(target: "angarium::store", why = notice.message(), "the database has sent a warning");

        // If a commit is cancelled while it waits for the standby, PostgreSQL warns and then reports success, although a failover
        // would lose the commit. Closing the connection here makes its outcome unknown instead.
        if notice.routine() == Some("SyncRepWaitForLSN") {
            return;
        }
    }
}
