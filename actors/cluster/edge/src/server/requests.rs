//! Serves the requests that the mail server (home) sends to the edge, each on a stream of the link.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use net::Socket;

use super::{LinkState, Shared};
use crate::{
    SMTP_PORT,
    link::{Opener, Stream},
    relay::relay,
    wire::{self, ANSWER_TIME, Answer, Heartbeat, Request, plain, within},
};

pub(super) async fn serve(shared: Arc<Shared>, opener: Opener, mut stream: Stream) -> io::Result<()> {
    let to = match within(ANSWER_TIME, wire::receive(&mut stream)).await? {
        Request::Heartbeats => return answer_heartbeats(&shared, &opener, stream).await,
        Request::Connect(to) => to,
    };

    match connect(to, &shared.file.addresses).await {
        Ok(server) => {
            wire::send(&mut stream, &Answer::Ok(())).await?;
            relay(stream, server).await;
            Ok(())
        }
        Err(error) => wire::send(&mut stream, &Answer::Err(error.to_string())).await,
    }
}

/// Connects to port 25 of a public address for the mail server (home). Even that server must not reach other services, the edge's own
/// network, or its provider's metadata service.
async fn connect(to: SocketAddr, sources: &[IpAddr]) -> io::Result<Socket> {
    if to.port() != SMTP_PORT || !net::is_public(to.ip()) {
        return Err(io::Error::other(
            "an edge connects only to port 25 of public addresses",
        ));
    }
    net::dial(to, sources).await
}

async fn answer_heartbeats(shared: &Shared, opener: &Opener, mut stream: Stream) -> io::Result<()> {
    loop {
        let heartbeat: Heartbeat = wire::receive(&mut stream).await?;
        let home = plain(&heartbeat.hostname);
        let report = shared.ports.serve(opener, &heartbeat);

        let mut ports = Vec::new();
        let mut errors = Vec::new();
        for port in &report.ports {
            match &port.error {
                None => ports.push(port.number),
                Some(error) => errors.push(format!("port {} is not open: {error}", port.number)),
            }
        }
        ports.sort_unstable();

        wire::send(&mut stream, &report).await?;
        shared
            .state
            .send_replace(LinkState::Connected { home, ports, errors });
    }
}
