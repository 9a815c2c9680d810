//! The web listener: its pages, who may see them, and hostile clients.

mod handlers;

use std::{fs, time::Duration};

use angarium::client::Trust;
use anyhow::Result;
use rustls::version::TLS13;
use testdns::DnsServer;
use testkit::{DEADLINE, DOMAIN, Http, Node, eventually, pause};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

const HTTPS: [&str; 2] = ["listeners.https.protocol=web", "listeners.https.bind=127.0.0.1:0"];
const POST: &str = "POST /autodiscover/autodiscover.xml HTTP/1.1\r\nHost: a\r\n";

/// Sends text, and returns the status of each response until the server closes the connection.
async fn statuses(web: &Http, text: &str) -> Result<String> {
    let (mut socket, mut received) = (web.connect().await?, String::new());
    socket.write_all(text.as_bytes()).await?;
    timeout(DEADLINE, socket.read_to_string(&mut received)).await??;
    let all: Vec<_> = received
        .split("HTTP/1.")
        .skip(1)
        .map(|rest| &rest[2..5])
        .collect();
    Ok(all.join(" "))
}

#[tokio::test]
async fn pages_and_their_files_are_embedded() -> Result<()> {
    let node = Node::new(&HTTPS).await?;
    let web = node.http("https")?.tls(&node.trust()?);

    for address in ["/messages/1", "/mail/inbox", "/account", "/api/v1/docs"] {
        let page = web.get(address).await?;
        let policy = page.header("content-security-policy").unwrap();
        assert!(policy.contains("require-trusted-types-for"), "{address}");
        assert_eq!(page.header("cache-control"), Some("no-store"));

        let text = page.text();
        let head = web.send("HEAD", address, "").await?;
        assert_eq!(head.header("content-length"), Some(&*text.len().to_string()));

        let paths: Vec<_> = text.split('"').filter(|it| it.starts_with("/assets/")).collect();
        assert!(paths.len() >= 2, "{text}");
        for path in paths {
            let file = web.get(path).await?;
            assert_eq!(file.status, 200, "{path}");
            assert!(
                !file.header("content-type").unwrap().starts_with("text/plain"),
                "{path}"
            );
            assert!(file.header("cache-control").unwrap().contains("immutable"));
            assert_eq!(file.header("x-content-type-options"), Some("nosniff"));
        }
    }

    // Bundles have no source to compare them with, but this file is only copied.
    let prefix = prefix_of_assets(&web).await?;
    let icon = web.get(&format!("{prefix}/icon.svg")).await?;
    assert_eq!(icon.text(), include_str!("../../ui/icon.svg"));
    node.stop().await
}

async fn prefix_of_assets(web: &Http) -> Result<String> {
    let page = web.get("/mail").await?.text();
    let script = page.split('"').find_map(|it| it.strip_suffix("/app.js"));
    Ok(script.unwrap().to_owned())
}

#[tokio::test]
async fn frames_and_the_worker_have_policies_of_their_own() -> Result<()> {
    let node = Node::new(&[]).await?;
    let web = node.web()?;
    let prefix = prefix_of_assets(&web).await?;

    for (name, has_origin, loads_images) in [
        ("reader", false, false),
        ("reader-with-images", false, true),
        ("editor", true, false),
    ] {
        let frame = web.get(&format!("{prefix}/{name}")).await?;
        let policy = frame.header("content-security-policy").unwrap();
        assert!(
            policy.starts_with("sandbox ") && policy.contains("script-src 'sha256-"),
            "{name}"
        );
        assert_eq!(policy.contains("allow-same-origin"), has_origin, "{name}");
        assert_eq!(policy.contains("https:"), loads_images, "{name}");
    }

    let worker = web.get(&format!("{prefix}/worker.js")).await?;
    assert_eq!(worker.header("service-worker-allowed"), Some("/"));
    assert!(
        worker
            .header("content-security-policy")
            .unwrap()
            .contains("connect-src 'self'")
    );
    node.stop().await
}

#[tokio::test]
async fn no_path_leaves_the_directory_of_assets() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (web, home) = (node.web()?, node.home.path());
    fs::create_dir_all(home.join("static/ui"))?;
    for name in [
        "secret",
        "static/.hidden",
        "static/console.html",
        "static/ui/a.js",
    ] {
        fs::write(home.join(name), "{assets}")?;
    }
    node.reload(&[&format!("web.assets={}/static", home.display())])
        .await?;
    let prefix = "/assets/directory";
    eventually("the page is read", async || {
        Ok(web.get("/").await?.text() == prefix)
    })
    .await?;
    web.get(&format!("{prefix}/ui/a.js")).await?.expect(200)?;
    let tricks =
        "../secret ui/../../secret %2e%2e/secret ..%2fsecret ..\\secret .hidden console.html ui ui/a.js%00";
    for name in tricks.split(' ').chain(home.join("secret").to_str()) {
        assert_eq!(web.get(&format!("{prefix}/{name}")).await?.status, 404, "{name}");
    }
    node.stop().await
}

#[tokio::test]
async fn a_proxy_does_not_make_its_clients_local() -> Result<()> {
    let node = Node::new(&[
        "web.proxies=127.0.0.2",
        "web.console=127.0.0.0/8,10.0.0.0/8",
        "listeners.web.proxy_from=127.0.0.3",
    ])
    .await?;
    let web = node.web()?;
    web.get("/").await?.expect(200)?;
    for (source, forwarded, status) in [
        ("127.0.0.1", "192.0.2.1", 303),
        ("127.0.0.1", "10.0.0.1", 303),
        ("127.0.0.2", "10.0.0.1", 200),
        ("127.0.0.2", "192.0.2.1, 10.0.0.1, 127.0.0.2", 200),
        ("127.0.0.2", "10.0.0.1, 192.0.2.1", 303),
        ("127.0.0.2", "10.0.0.1, nonsense", 303),
    ] {
        let client = web.source(source)?.header("x-forwarded-for", forwarded);
        assert_eq!(client.get("/").await?.status, status, "{source} for {forwarded}");
        let page = client.get("/queue").await?;
        page.expect(if status == 200 { 200 } else { 403 })?;
        for public in ["/api/v1/docs", "/mail/inbox", "/account"] {
            client.get(public).await?.expect(200)?;
        }
    }
    assert_eq!(statuses(&web, "GET / HTTP/1.0\r\n\r\n").await?, "303");
    for (client, status) in [("10.0.0.1", "200"), ("192.0.2.1", "303")] {
        let text = format!("PROXY TCP4 {client} 192.0.2.9 1 443\r\nGET / HTTP/1.0\r\n\r\n");
        assert_eq!(statuses(&web.source("127.0.0.3")?, &text).await?, status);
    }
    node.run("ban add 10.0.0.1").await?;
    let banned = web.source("127.0.0.2")?.header("x-forwarded-for", "10.0.0.1");
    eventually("the ban applies", async || {
        Ok(banned.get("/").await?.status == 403)
    })
    .await?;
    node.stop().await
}

#[tokio::test]
async fn no_request_is_smuggled_and_none_is_too_large() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (chunked, huge) = ("Transfer-Encoding: chunked\r\n", "a".repeat(200_000));
    let next = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    for (rest, expected) in [
        ("Content-Length: 1\r\n\r\na", "200 200"),
        (&format!("Content-Length: 50\r\n{chunked}\r\n0\r\n\r\n"), "200"),
        (&format!("{chunked}Content-Length: 50\r\n\r\n0\r\n\r\n"), "200"),
        (&format!("{chunked}{chunked}\r\n0\r\n\r\n"), "400"),
        (&format!("{chunked}\r\n0\n\n"), "400"),
        (&format!("{chunked}\r\n10000000000000000\r\n\r\n"), "400"),
        ("Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "400"),
        ("Transfer-Encoding: xchunked\r\n\r\n", "400"),
        ("Transfer-Encoding : chunked\r\n\r\n", "400"),
        ("Transfer-Encoding:\r\n chunked\r\n\r\n", "400"),
        ("Content-Length: 0\r\nContent-Length: 50\r\n\r\n", "400"),
        ("Content-Length: +0\r\n\r\n", "400"),
        ("Host: b\r\n\r\n", "400 200"),
        (&format!("Content-Length: 10000000000\r\n\r\n{huge}"), "413"),
        (&format!("{chunked}\r\nffffff\r\n{huge}"), "413"),
        (&format!("Cookie: {huge}\r\n\r\n"), "431"),
        (&("A: b\r\n".repeat(200) + "\r\n"), "431"),
    ] {
        assert_eq!(
            statuses(&node.web()?, &format!("{POST}{rest}{next}")).await?,
            expected,
            "{rest:.90}"
        );
    }
    node.stop().await
}

/// Many clients send header and body apart, and at first without credentials.
#[tokio::test]
async fn a_response_before_the_body_says_that_the_connection_ends() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (mut socket, mut received) = (node.web()?.connect().await?, String::new());
    let header = b"PROPFIND /dav/ HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n";
    socket.write_all(header).await?;
    timeout(DEADLINE, socket.read_to_string(&mut received)).await??;
    assert!(received.starts_with("HTTP/1.1 401"), "{received}");
    assert!(received.contains("\r\nconnection: close\r\n"), "{received}");
    drop(socket);
    node.stop().await
}

/// A frame of HTTP/2. RFC 9113 §4.1
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [
        &(payload.len() as u32).to_be_bytes()[1..],
        &[kind, flags],
        &stream.to_be_bytes(),
        payload,
    ]
    .concat()
}

/// The beginning of a connection on which the server can send no body: the initial window is 0.
fn preface() -> Vec<u8> {
    [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        &*frame(4, 0, 0, &[0, 4, 0, 0, 0, 0]),
    ]
    .concat()
}

/// `GET https://a/`
fn get(stream: u32) -> Vec<u8> {
    frame(1, 5, stream, b"\x82\x87\x84\x01\x01a")
}

fn http2(node: &Node) -> Result<Http> {
    let config = crate::tls::client(&node.certificate, &[&TLS13], &["h2"], None)?;
    Ok(node.http("https")?.tls(&Trust::new(config, DOMAIN)?))
}

/// Sends something, and then something else again and again, until the server closes the connection.
async fn is_closed_despite(web: &Http, beginning: &[u8], again: &[u8]) -> Result<()> {
    let (mut reader, mut writer) = tokio::io::split(web.connect().await?);
    let write = async {
        let mut next = beginning;
        while writer.write_all(next).await.is_ok() {
            next = again;
            pause(Duration::from_millis(200)).await;
        }
    };
    let mut received = Vec::new();
    tokio::select! {
        () = write => {}
        ended = timeout(DEADLINE, reader.read_to_end(&mut received)) => drop(ended?),
    }
    Ok(())
}

#[tokio::test]
async fn slow_clients_are_disconnected() -> Result<()> {
    let node = Node::new(&[HTTPS[0], HTTPS[1], "web.timeout=1s"]).await?;
    let (web, http2, ping) = (node.web()?, http2(&node)?, frame(6, 0, 0, &[0; 8]));
    let body = format!("{POST}Content-Length: 8000\r\n\r\n");
    let (idle, unread) = (preface(), [preface(), get(1)].concat());
    tokio::try_join!(
        is_closed_despite(&web, b"", b""),
        is_closed_despite(&web, b"GET / HTTP/1.1\r\nHost: a\r\n\r\n", b""),
        is_closed_despite(&web, POST.as_bytes(), b"a"),
        is_closed_despite(&web, body.as_bytes(), b"a"),
        is_closed_despite(&http2, &idle, &ping),
        is_closed_despite(&http2, &unread, &ping),
    )?;
    node.stop().await
}

#[tokio::test]
async fn streams_and_resets_of_http2_are_limited() -> Result<()> {
    let node = Node::new(&[HTTPS[0], HTTPS[1], "web.timeout=1h"]).await?;
    let streams = || (1..).step_by(2).take(300);
    let resets = streams().flat_map(|stream| [get(stream), frame(3, 0, stream, &[0, 0, 0, 8])].concat());
    // RST_STREAM with REFUSED_STREAM, and GOAWAY with ENHANCE_YOUR_CALM.
    for (flood, kind, code) in [
        (streams().flat_map(get).collect(), 3, (3, 7)),
        (resets.collect(), 7, (7, 11)),
    ] {
        let mut socket = http2(&node)?.connect().await?;
        socket.write_all(&[preface(), flood].concat()).await?;
        loop {
            let mut head = [0; 9];
            timeout(DEADLINE, socket.read_exact(&mut head)).await??;
            let mut payload = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
            socket.read_exact(&mut payload).await?;
            if head[3] == kind {
                assert_eq!(payload[code.0], code.1);
                break;
            }
        }
    }
    node.stop().await
}

#[tokio::test]
async fn only_local_domains_have_policies_and_an_acme_listener_has_nothing_else() -> Result<()> {
    let node = Node::new(&["listeners.a.protocol=acme", "listeners.a.bind=127.0.0.1:0"]).await?;
    for (listener, host, path, status) in [
        ("web", "MTA-STS.example.org:443", "/.well-known/mta-sts.txt", 200),
        ("web", "mta-sts.example.com", "/.well-known/mta-sts.txt", 404),
        ("web", "example.org", "/.well-known/mta-sts.txt", 404),
        (
            "web",
            "example.org",
            "/.well-known/autoconfig/mail/config-v1.1.xml",
            200,
        ),
        (
            "web",
            "a",
            "/mail/config-v1.1.xml?emailaddress=nobody@example.org",
            200,
        ),
        (
            "web",
            "a",
            "/mail/config-v1.1.xml?emailaddress=alice@example.com",
            404,
        ),
        ("a", "example.org", "/.well-known/acme-challenge/a", 404),
        ("a", "example.org", "/api/v1/docs", 404),
        ("a", "example.org", "/", 404),
    ] {
        let response = node.http(listener)?.header("host", host).get(path).await?;
        assert_eq!(response.status, status, "{listener}: {host}{path}");
    }
    node.stop().await
}

#[tokio::test]
async fn the_records_of_the_web_listener_are_checked() -> Result<()> {
    let zone = "web.example.org. A 192.0.2.1\nmta-sts.example.org. CNAME web.example.org.\n\
        autoconfig.example.org. A 192.0.2.2\n_mta-sts.example.org. TXT \"v=STSv1; id=79e3859b\"\n";
    let dns = DnsServer::start(zone, "").await;
    let node = Node::new(&[
        "web.url=https://web.example.org",
        &format!("outbound.dns={}", dns.address),
    ])
    .await?;
    let states = async || -> Result<_> {
        let rows = node.shell().await?.ask("domain check example.org").await?.value;
        Ok(
            ["mta-sts", "autoconfig", "autodiscover", "_mta-sts"].map(|label| {
                let mut rows = rows.as_array().unwrap().iter();
                rows.find(|row| row["name"] == format!("{label}.example.org"))
                    .unwrap()["state"]
                    .clone()
            }),
        )
    };
    assert_eq!(
        states().await?,
        ["published", "different", "missing", "published"]
    );
    node.reload(&["web.mta_sts=enforce"]).await?;
    assert_eq!(states().await?[3], "different");
    node.stop().await
}

#[tokio::test]
async fn a_certificate_that_expires_is_reported() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (key, mut params) = (
        rcgen::KeyPair::generate()?,
        rcgen::CertificateParams::new(["old.example.org".to_owned()])?,
    );
    params.not_after = (std::time::SystemTime::now() + Duration::from_secs(3 * 86_400)).into();
    let file = node.home.path().join("old.pem");
    fs::write(&file, params.self_signed(&key)?.pem() + &key.serialize_pem())?;
    let token = node.run("token add events --role operator").await?;
    let api = node.web()?.bearer(token["token"].as_str().unwrap());
    let mut events = api
        .open("GET", "/api/v1/events?type=certificate.expiring", "")
        .await?;
    while !events.line().await?.unwrap().contains("ready") {}
    let [certificate, key] =
        ["certificate", "key"].map(|it| format!("certificates.old.{it}={}", file.display()));
    node.reload(&[&certificate, &key]).await?;
    let is_reported = async || Ok(events.line().await?.unwrap().contains("old.example.org"));
    eventually("the event arrives", is_reported).await?;
    let list = api.get("/api/v1/certificates").await?.expect(200)?;
    assert_eq!(
        [&list["items"][0]["state"], &list["items"][1]["state"]],
        ["self-signed", "expiring"]
    );
    api.send("POST", "/api/v1/certificates/old.example.org/renew", "")
        .await?
        .expect(404)?;
    node.stop().await
}
