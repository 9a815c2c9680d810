//! Proxies that tell for whom they connect: the PROXY protocol and XCLIENT. Attacks 32 and 33.

use anyhow::Result;
use testkit::Node;

const TEXT: &str = "Subject: one\r\n\r\nbody\r\n";

const VERSION_1: &[u8] = b"PROXY TCP4 192.0.2.1 192.0.2.9 56324 25\r\n";
const VERSION_2: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x02\xc0\0\x02\x09\xdc\x04\0\x19";

async fn node(trusted: &str) -> Result<Node> {
    let trusted = ["mx", "smtps"].map(|listener| format!("listeners.{listener}.proxy_from={trusted}"));
    Node::new(&[
        "listeners.smtps.protocol=smtp",
        "listeners.smtps.bind=127.0.0.1:0",
        "listeners.smtps.tls=implicit",
        "inbound.authentication=false",
        &trusted[0],
        &trusted[1],
    ])
    .await
}

#[tokio::test]
async fn the_peer_is_the_one_that_a_trusted_proxy_names() -> Result<()> {
    let node = node("127.0.0.0/8").await?;
    for (header, peer) in [
        (VERSION_1, "192.0.2.1"),
        (b"PROXY TCP6 2001:db8::1 2001:db8::9 56324 25\r\n", "2001:db8::1"),
        (b"PROXY UNKNOWN\r\n", "127.0.0.1"),
        (VERSION_2, "192.0.2.2"),
        (b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", "127.0.0.1"),
    ] {
        for listener in ["mx", "smtps"] {
            let mut client = node.connect(listener).await?;
            let (first, rest) = header.split_at(7);
            client.send(first).await?;
            client.send(rest).await?;
            if listener == "smtps" {
                client = client.secure(&node.trust()?).await?;
            }
            client.expect("220").await?;
            client.ask("EHLO client.example", "250").await?;
            let arrival = node.arrival(client.deliver("alice@example.org", TEXT).await?)?;
            assert_eq!(arrival.peer.unwrap().ip().to_string(), peer);
        }
    }
    node.stop().await
}

#[tokio::test]
async fn malformed_headers_are_closed() -> Result<()> {
    let node = node("127.0.0.0/8").await?;
    for listener in ["mx", "smtps"] {
        for header in [
            &b"EHLO client.example\r\n"[..],
            b"PROXY TCP4 192.0.2.1\r\n",
            b"PROXY TCP4 192.0.2.1 192.0.2.9 56324\n",
            &[b"PROXY UNKNOWN ", &[b'f'; 200][..]].concat(),
            b"\r\n\r\n\0\r\nQUIT\n\x21\x11\xff\xff",
            b"\r\n\r\n\0\r\nQUIT\n\x31\x11\0\0",
            b"\x16\x03\x01\x02\0",
        ] {
            let mut client = node.connect(listener).await?;
            client.send(header).await?;
            client.ends().await?;
        }
    }
    node.stop().await
}

#[tokio::test]
async fn strangers_are_closed() -> Result<()> {
    let node = node("192.0.2.0/24").await?;
    let mut client = node.connect("mx").await?;
    client.send(VERSION_1).await?;
    client.expect("220").await?;
    client.expect("421 4.7.0").await?;
    client.closed().await?;
    for (listener, header) in [
        ("mx", VERSION_2),
        ("pop3", VERSION_2),
        ("smtps", VERSION_1),
        ("smtps", VERSION_2),
    ] {
        let mut client = node.connect(listener).await?;
        client.send([header, b"EHLO client.example\r\n"].concat()).await?;
        client.ends().await?;
    }
    let mut client = node.smtp().await?;
    client.ask("XCLIENT ADDR=192.0.2.1", "550 5.7.0").await?;
    client.expect("421 4.7.0").await?;
    client.closed().await?;
    node.stop().await
}

#[tokio::test]
async fn xclient_of_a_trusted_proxy_is_a_log_in() -> Result<()> {
    let node = Node::new(&["listeners.mx.xclient_from=127.0.0.0/8"]).await?;
    let mut client = node.smtp().await?;
    client
        .dialogue(
            "XCLIENT ADDR=192.0.2.99 LOGIN=nobody@example.org => 535
             XCLIENT ADDR=192.0.2.99 PORT=4711 LOGIN=Alice+2Bweb@example.org => 220
             EHLO client.example => 250
             MAIL FROM:<bob@example.org> => 553 5.7.1
             MAIL FROM:<a@client.example> => 553 5.7.1
             MAIL FROM:<> => 250
             RCPT TO:<someone@elsewhere.example> => 250
             RSET => 250",
        )
        .await?;
    client
        .send_message("alice+tag@example.org", &["bob@example.org"], TEXT)
        .await?;
    // The client behind the proxy is no proxy.
    client.ask("XCLIENT ADDR=127.0.0.1", "550 5.7.0").await?;
    client.expect("421 4.7.0").await?;
    let mail = String::from_utf8(node.mail("bob", 1).await?.remove(0))?;
    for part in [
        "Received: from client.example ([192.0.2.99])\r\n",
        "with ESMTPA\r\n",
    ] {
        assert!(mail.contains(part), "no {part:?} in {mail}");
    }
    node.stop().await
}

#[tokio::test]
async fn allow_from_judges_the_client_behind_the_proxy() -> Result<()> {
    let node = Node::new(&[
        "listeners.mx.proxy_from=127.0.0.0/8",
        "listeners.mx.allow_from=192.0.2.1",
    ])
    .await?;

    for (header, reply) in [(VERSION_1, "220"), (VERSION_2, "421")] {
        let mut client = node.connect("mx").await?;
        client.send(header).await?;
        client.expect(reply).await?;
    }
    node.stop().await
}
