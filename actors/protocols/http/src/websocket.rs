//! The handshake of a WebSocket (RFC 6455), and the timeouts of all streams that stay open.

use std::time::Duration;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use data_encoding::BASE64;
use hyper::{StatusCode, header, upgrade::OnUpgrade};
use operation_schema::Problem;

use crate::http::{self, Request, Response};

/// The interval of pings, because proxies close connections that are silent for longer. The credential of a stream without events
/// is checked this often, too.
pub const PING_INTERVAL: Duration = Duration::from_secs(25);

/// A WebSocket is closed if its client takes no frame, or answers no ping, for this long.
pub const CLIENT_LIMIT: Duration = Duration::from_secs(90);

/// The constant that is appended to the client's key in the handshake. RFC 6455 §1.3
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// The response that accepts a WebSocket, and its connection once that is sent.
///
/// # Errors
/// Fails if the request is not a WebSocket handshake.
pub fn accept_websocket(request: &mut Request) -> Result<(Response, OnUpgrade), Problem> {
    let upgrade = request.head.extensions.remove::<OnUpgrade>();
    let is_key = |key: &&str| BASE64.decode(key.as_bytes()).is_ok_and(|key| key.len() == 16);
    let key = request.header("sec-websocket-key").filter(is_key);
    let (Some(upgrade), Some(key), Some("13")) = (upgrade, key, request.header("sec-websocket-version"))
    else {
        let why = "a WebSocket needs HTTP/1.1, Sec-WebSocket-Key and Sec-WebSocket-Version: 13";
        return Err(Problem::malformed(why));
    };
    let proof = digest(&SHA1_FOR_LEGACY_USE_ONLY, format!("{key}{KEY_SUFFIX}").as_bytes());
    let mut response = Response::default();
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    http::set(&mut response, header::CONNECTION, "upgrade");
    http::set(&mut response, header::UPGRADE, "websocket");
    http::set(
        &mut response,
        header::SEC_WEBSOCKET_ACCEPT,
        &BASE64.encode(proof.as_ref()),
    );
    Ok((response, upgrade))
}
