//! The task of a connection: TLS, HTTP/1.1 or HTTP/2, and closing.

use std::{
    convert::Infallible,
    io,
    sync::{Arc, Weak},
    time::Duration,
};

use connection::tls::{ListenerTls, log_failed_handshake};
use futures_util::FutureExt as _;
use hyper::{
    rt::Executor,
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use supervision::{Address, Tasks};
use telemetry::{
    TLS_HANDSHAKES_FAILED, TLS_HANDSHAKES_MADE, TLS_HANDSHAKES_TIME, WEB_CONNECTIONS_FAILED,
    WEB_CONNECTIONS_OPEN, WEB_CONNECTIONS_OPENED,
};
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpStream,
    sync::oneshot,
    time::{Instant, timeout},
};
use tokio_rustls::{LazyConfigAcceptor, rustls::server::Acceptor, server::TlsStream};

use super::{
    GRACE, Msg, State, exchange,
    socket::{Duplex, LentSocket, MAX_BUFFER, drive},
};

/// The most concurrent requests on an HTTP/2 connection. RFC 9113 §6.5.2 recommends no fewer.
const MAX_STREAMS: u32 = 100;
/// The most streams that a client may reset before they are handled (CVE-2023-44487), and the most streams with protocol errors.
const MAX_RESETS: usize = 100;
/// The HTTP/2 flow control window: the bytes of request bodies that a client may send ahead.
const WINDOW: u32 = 256 << 10;
/// How long input is discarded after the last response.
const LINGER: Duration = Duration::from_secs(10);

/// Runs a connection until either side closes it.
pub(super) async fn run(socket: TcpStream, state: Arc<State>, actor: Address<Msg>) {
    WEB_CONNECTIONS_OPENED.count(1);
    let _open = WEB_CONNECTIONS_OPEN.share(1);
    if let Err(why) = serve(socket, &state, actor).await {
        WEB_CONNECTIONS_FAILED.count(1);
        tracing::debug!(target: "angarium::web", peer = %state.peer, %why, "connection ended");
    }
}

async fn serve(socket: TcpStream, state: &Arc<State>, actor: Address<Msg>) -> io::Result<()> {
    connection::keep_alive(&socket)?;
    let (socket, is_http2): (Box<dyn Duplex>, _) = match state.security.tls() {
        None => (Box::new(socket), false),
        Some(tls) => {
            let handshake = Box::pin(timeout(tls.handshake_limit(), handshake(socket, tls, state)));
            let secured = tokio::select! {
                secured = handshake => secured.unwrap_or_else(|late| Err(late.into())),
                () = state.activity.draining() => return Ok(()),
            };
            let mut secured = secured.inspect_err(|error| {
                TLS_HANDSHAKES_FAILED.count(1);
                log_failed_handshake(&state.peer, error);
            })?;
            match secured.get_ref().1.alpn_protocol() {
                Some(acme::challenge::ALPN) => return timeout(GRACE, secured.shutdown()).await?,
                Some(b"h2") => (secured, true),
                _ => (secured, false),
            }
        }
    };
    let (back, returned) = oneshot::channel();
    let socket = LentSocket::new(socket, back);
    let served = http(socket, is_http2, state, actor).await;
    tokio::select! {
        () = close(returned) => {}
        () = state.activity.draining() => {}
    }
    served
}

async fn handshake(
    socket: TcpStream,
    tls: &ListenerTls,
    state: &State,
) -> io::Result<Box<TlsStream<TcpStream>>> {
    let began = Instant::now();
    let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
    let hello = start.client_hello();
    let secured = if hello
        .alpn()
        .is_some_and(|names| names.eq([acme::challenge::ALPN]))
    {
        let site = state.listener.site.load_full();
        let config = acme::challenge::tls_config(&site.admin, hello.server_name().unwrap_or_default()).await;
        let config = config.map_err(|why| io::Error::other(why.message))?;
        start.into_stream(config).await?
    } else {
        tls.accept(start).await?.0
    };
    TLS_HANDSHAKES_MADE.count(1);
    TLS_HANDSHAKES_TIME.took(began.elapsed());
    Ok(Box::new(secured))
}

async fn http(socket: LentSocket, is_http2: bool, state: &Arc<State>, actor: Address<Msg>) -> io::Result<()> {
    let shared = Arc::clone(state);
    // The future of each request is boxed, so that a connection does not keep its memory after the request.
    let service = service_fn(move |request| {
        exchange::answer(request, Arc::clone(&shared), actor.clone())
            .map(Ok::<_, Infallible>)
            .boxed()
    });
    let socket = TokioIo::new(socket);

    // HTTP/1 and HTTP/2 are boxed separately, so that each takes only its own size.
    if is_http2 {
        let streams = Arc::new(Mutex::new(Tasks::nested()));
        let mut connection = Box::pin(
            http2::Builder::new(StreamExecutor(Arc::downgrade(&streams)))
                .max_header_list_size(MAX_BUFFER)
                .max_send_buf_size(MAX_BUFFER as usize)
                .max_concurrent_streams(MAX_STREAMS)
                .max_pending_accept_reset_streams(MAX_RESETS)
                .max_local_error_reset_streams(MAX_RESETS)
                .initial_connection_window_size(WINDOW)
                .initial_stream_window_size(WINDOW)
                .serve_connection(socket, service),
        );
        drive(connection.as_mut(), http2::Connection::graceful_shutdown, state).await
    } else {
        let mut connection = Box::pin(
            http1::Builder::new()
                .max_buf_size(MAX_BUFFER as usize)
                .header_read_timeout(None)
                .serve_connection(socket, service)
                .with_upgrades(),
        );
        drive(
            connection.as_mut(),
            http1::UpgradeableConnection::graceful_shutdown,
            state,
        )
        .await
    }
}

/// Runs each stream of HTTP/2 in a task that ends with its connection. The reference is weak, because hyper gives the tasks a
/// copy of their executor.
#[derive(Clone)]
struct StreamExecutor(Weak<Mutex<Tasks>>);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        if let Some(tasks) = self.0.upgrade() {
            tasks.lock().spawn("http2 stream", stream);
        }
    }
}

/// Discards remaining input for a while, and then closes. Closing with unread input would reset the connection, and the client may
/// lose the response that says why. RFC 9112 §9.6
async fn close(returned: oneshot::Receiver<Box<dyn Duplex>>) {
    let Ok(mut socket) = returned.await else {
        return;
    };
    let linger = async {
        socket.shutdown().await?;
        tokio::io::copy(&mut socket, &mut tokio::io::sink()).await
    };
    drop(timeout(LINGER, linger).await);
}
