//! The port of a cluster, from a client without a certificate: it can only ask to join.

use std::sync::Arc;

use message::id::NodeId;
use peers::{ClusterAuthority, PeerNetwork};
use runtime::clock::Clock;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use supervision::{Settings, Strategy, Supervisor};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use crate::corpus::fuzz;

const PURPOSES: [&str; 5] = ["join", "raft", "heartbeat", "actors", "snapshot"];

/// The first octet chooses the purpose of the stream, and frames follow. Only a request to join gets an answer.
#[test]
fn cluster_port() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let (authority, clock) = (ClusterAuthority::generate().unwrap(), Clock::system());
    let identity = authority.issue(NodeId::new(1), clock.timestamp()).unwrap();
    let socket = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = socket.local_addr().unwrap();
    let network = PeerNetwork::new(&identity, address, clock).unwrap();
    network.on_join(|_, _| Box::pin(async { Ok("refused".into()) }));
    let tree = runtime.block_on(async {
        network.listen(socket);
        let root = network.supervise(Supervisor::root(Strategy::OneForOne));
        supervision::start(root, Settings::default()).await.unwrap()
    });
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_slice(authority.certificate.as_bytes()).unwrap())
        .unwrap();
    let client = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let client = client.with_safe_default_protocol_versions().unwrap();
    let client = client.with_root_certificates(roots).with_no_client_auth();
    let exchange = async |purpose, frames: &[u8], answer: &mut Vec<u8>| {
        let mut client = client.clone();
        client.alpn_protocols = vec![format!("angarium-{purpose}/1").into()];
        let (name, socket) = (
            "cluster.invalid".try_into().unwrap(),
            TcpStream::connect(address).await?,
        );
        socket.set_nodelay(true)?;
        let mut stream = TlsConnector::from(Arc::new(client)).connect(name, socket).await?;
        stream.write_all(frames).await?;
        stream.shutdown().await?;
        stream.read_to_end(answer).await
    };
    let answer = |purpose, frames: &[u8]| {
        let mut answer = Vec::new();
        // The server may close at any time.
        drop(runtime.block_on(exchange(purpose, frames, &mut answer)));
        answer
    };
    // On a busy machine a handshake can miss its deadline.
    assert!((0..100).any(|_| answer("join", &[0; 5]).ends_with(b"refused")));
    fuzz("cluster", |octets, _| {
        if let Some((first, frames)) = octets.split_first() {
            let purpose = PURPOSES[usize::from(first % 16) % PURPOSES.len()];
            assert!(answer(purpose, frames).is_empty() || purpose == "join");
            assert!(network.addresses().is_empty() && tree.crash_reports().is_empty());
        }
    });
}
