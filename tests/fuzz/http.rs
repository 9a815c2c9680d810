//! HTTP requests without credentials, against a server: paths, queries, cookies, tokens, forwarded addresses, log-in and
//! autodiscover. None causes an internal error or begins a session.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use testkit::Node;
use tokio::runtime::Runtime;

use crate::corpus::fuzz;

/// Failed log-ins must not stop the next inputs.
const SETTINGS: [&str; 3] = [
    "web.proxies=127.0.0.1",
    "limits.ban=false",
    "auth.account_delay=0s",
];

#[test]
fn http() {
    let runtime = Runtime::new().unwrap();
    let node = runtime.block_on(Node::new(&SETTINGS)).unwrap();
    fuzz("http", |octets, _| {
        let mut socket = TcpStream::connect(node.of("web").unwrap()).unwrap();
        let mut response = Vec::new();
        // The server may close before it has read all.
        drop(socket.write_all(&framed(octets)));
        drop(socket.read_to_end(&mut response));
        let response = String::from_utf8_lossy(&response);
        let header = response.split("\r\n\r\n").next().unwrap();
        assert_ne!(header.split(' ').nth(1), Some("500"), "{response}");
        let mut cookies = header.lines().filter(|line| line.starts_with("set-cookie:"));
        assert!(cookies.all(|cookie| cookie.contains("=;")), "{response}");
        assert!(node.server.tree.crash_reports().is_empty());
    });
}

/// Makes one complete request of an input, so that the server never waits for more. The framing is parsed by hyper.
fn framed(octets: &[u8]) -> Vec<u8> {
    let mut lines = octets.split(|octet| *octet == b'\n');
    let mut request = Vec::new();
    for line in lines
        .by_ref()
        .map(<[u8]>::trim_ascii_end)
        .take_while(|line| !line.is_empty())
    {
        if !line.to_ascii_lowercase().starts_with(b"transfer-encoding") {
            request.extend([line, b"\r\n"].concat());
        }
    }
    let body = Vec::from_iter(lines).join(&b'\n');
    write!(
        request,
        "Connection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    )
    .unwrap();
    [request, body].concat()
}
