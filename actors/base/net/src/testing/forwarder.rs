//! A DNS server in front of another, which can change its responses.

use std::{net::SocketAddr, sync::Arc};

use hickory_resolver::proto::op::{Message, Query};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::JoinSet,
};

/// Larger responses are truncated over UDP.
const MAX_DATAGRAM: usize = 1232;

/// Changes a response. If the function returns `None`, the response is dropped.
type Change = Arc<dyn Fn(&Query, Message) -> Option<Message> + Send + Sync>;

pub(crate) struct Forwarder {
    pub(crate) address: SocketAddr,
    _tasks: JoinSet<()>,
}

impl Forwarder {
    pub(crate) async fn start(
        upstream: SocketAddr,
        change: impl Fn(&Query, Message) -> Option<Message> + Send + Sync + 'static,
    ) -> Self {
        let (udp, tcp) = testdns::sockets().await;
        let address = tcp.local_addr().unwrap();
        let change: Change = Arc::new(change);
        let mut tasks = JoinSet::new();

        let of_udp = Arc::clone(&change);
        tasks.spawn(async move {
            let mut request = [0; 512];
            while let Ok((length, client)) = udp.recv_from(&mut request).await {
                let Some(response) = forward(upstream, &request[..length], &of_udp).await else {
                    continue;
                };
                let mut bytes = response.to_vec().unwrap();
                if bytes.len() > MAX_DATAGRAM {
                    bytes = response.truncate().to_vec().unwrap();
                }
                udp.send_to(&bytes, client).await.unwrap();
            }
        });

        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut client, _)) = tcp.accept().await {
                let change = Arc::clone(&change);
                connections.spawn(async move {
                    while let Some(request) = receive(&mut client).await {
                        if let Some(response) = forward(upstream, &request, &change).await {
                            send(&mut client, &response.to_vec().unwrap()).await;
                        }
                    }
                });
            }
        });

        Self {
            address,
            _tasks: tasks,
        }
    }
}

async fn forward(upstream: SocketAddr, request: &[u8], change: &Change) -> Option<Message> {
    let mut stream = TcpStream::connect(upstream).await.unwrap();
    send(&mut stream, request).await;

    let response = Message::from_vec(&receive(&mut stream).await?).unwrap();
    let query = response.queries[0].clone();
    change(&query, response)
}

async fn send(stream: &mut TcpStream, message: &[u8]) {
    let length = u16::try_from(message.len()).unwrap().to_be_bytes();
    stream.write_all(&[&length[..], message].concat()).await.unwrap();
}

async fn receive(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await.ok()?.into()];
    stream.read_exact(&mut message).await.ok()?;
    Some(message)
}
