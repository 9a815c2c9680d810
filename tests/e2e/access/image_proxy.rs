//! The proxy for the remote images of mail.

use std::sync::{Arc, Mutex};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use super::*;

const GIF: &str = "GIF89a and so on";
const ALLOW_LOOPBACK: &str = "webhooks.allowed_networks=127.0.0.1/32";

/// A web server with images, which keeps the heads of its requests.
struct ImageServer {
    origin: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl ImageServer {
    async fn start(address: &str) -> Result<Self> {
        let listener = TcpListener::bind((address, 0)).await?;
        let origin = format!("http://{}", listener.local_addr()?);
        let requests = Arc::new(Mutex::new(Vec::new()));

        let log = Arc::clone(&requests);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let mut socket = BufReader::new(socket);
                let mut head = String::new();
                while socket.read_line(&mut head).await.is_ok_and(|length| length > 2) {}
                let response = response(head.split(' ').nth(1).unwrap_or_default());
                log.lock().unwrap().push(head);
                // The proxy hangs up on a file that is too large.
                socket.write_all(response.as_bytes()).await.ok();
            }
        });
        Ok(Self { origin, requests })
    }

    /// The path at which the proxy fetches a path of this server.
    fn proxied(&self, path: &str) -> String {
        format!("/mail/remote-image?url={}{path}", self.origin)
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

fn response(path: &str) -> String {
    if let Some(location) = path.strip_prefix("/to/") {
        let slash = if location.starts_with("http:") { "" } else { "/" };
        return format!("HTTP/1.1 302 Found\r\nLocation: {slash}{location}\r\nContent-Length: 0\r\n\r\n");
    }

    let body = match path {
        "/a.gif" => GIF.to_owned(),
        "/large.gif" => GIF.to_owned() + &"x".repeat(10 << 20),
        "/a.svg" => "<svg xmlns='http://www.w3.org/2000/svg'/>".to_owned(),
        _ => return "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n".to_owned(),
    };
    let length = body.len();
    format!(
        "HTTP/1.1 200 OK\r\nContent-Type: image/png\r\nSet-Cookie: a=b\r\nContent-Length: {length}\r\n\r\n{body}"
    )
}

async fn is_announced(page: &Http) -> Result<Value> {
    let mut session = page.get("/jmap/session").await?.expect(200)?;
    Ok(session["capabilities"]["urn:angarium:jmap:webmail"]["imageProxy"].take())
}

#[tokio::test]
async fn an_image_is_fetched_without_anything_about_its_reader() -> Result<()> {
    let node = Node::new(&[ALLOW_LOOPBACK]).await?;
    let server = ImageServer::start("127.0.0.1").await?;
    let page = browser(&node, ALICE)
        .await?
        .header("referer", "http://mail.test/");
    assert_eq!(is_announced(&page).await?, true);

    let image = page.get(&server.proxied("/to/to/to/a.gif")).await?;
    assert_eq!(image.text(), GIF);
    assert_eq!(image.header("content-type"), Some("image/gif"));
    assert_eq!(image.header("x-content-type-options"), Some("nosniff"));
    assert_eq!(
        image.header("content-security-policy"),
        Some("default-src 'none'; sandbox")
    );
    assert_eq!(image.header("cache-control"), Some("private, max-age=86400"));
    assert_eq!(image.header("set-cookie"), None);

    assert_eq!(server.requests().len(), 4);
    for head in server.requests() {
        let fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
        let mut names: Vec<_> = fields.map(|(name, _)| name).collect();
        names.sort_unstable();
        assert_eq!(names, ["accept", "host", "user-agent"]);
    }
    node.stop().await
}

#[tokio::test]
async fn what_is_no_image_or_out_of_bounds_is_refused_with_a_reason() -> Result<()> {
    let node = Node::new(&[ALLOW_LOOPBACK]).await?;
    let server = ImageServer::start("127.0.0.1").await?;
    let private = ImageServer::start("127.0.0.2").await?;
    let page = browser(&node, ALICE).await?;

    for (path, reason) in [
        (server.proxied("/a.svg"), "not a PNG"),
        (server.proxied("/large.gif"), "larger than 10 MiB"),
        (server.proxied("/missing"), "404"),
        (server.proxied("/to/to/to/to/a.gif"), "redirects too often"),
        (server.proxied("/a.gif").replace("http:", "ftp:"), "http or https"),
        (private.proxied("/a.gif"), "private"),
        (
            server.proxied(&format!("/to/{}/a.gif", private.origin)),
            "private",
        ),
    ] {
        let problem = page.get(&path).await?.expect(409)?;
        assert!(
            problem["detail"].as_str().unwrap().contains(reason),
            "{path}: {problem}"
        );
    }
    assert!(private.requests().is_empty());
    page.get("/mail/remote-image?url=a.gif").await?.expect(422)?;
    node.stop().await
}

#[tokio::test]
async fn only_our_page_with_a_session_gets_images_and_none_from_loopback() -> Result<()> {
    let node = Node::new(&[]).await?;
    let server = ImageServer::start("127.0.0.1").await?;
    let path = server.proxied("/a.gif");

    let anonymous = node.web()?.header("sec-fetch-site", "same-origin");
    anonymous.get(&path).await?.expect(401)?;
    let link = node.web()?.cookie(&cookie(&node.web()?, ALICE).await?);
    link.get(&path).await?.expect(403)?;
    link.header("sec-fetch-site", "cross-site")
        .get(&path)
        .await?
        .expect(403)?;

    let page = browser(&node, ALICE).await?;
    let script = mint(&node, &page, json!({"name": "x"})).await?;
    script
        .header("sec-fetch-site", "same-origin")
        .get(&path)
        .await?
        .expect(403)?;
    page.get(&path).await?.expect(409)?;
    assert!(server.requests().is_empty());
    node.stop().await
}

#[tokio::test]
async fn the_proxy_can_be_turned_off() -> Result<()> {
    let node = Node::new(&[ALLOW_LOOPBACK, "web.image_proxy=false"]).await?;
    let server = ImageServer::start("127.0.0.1").await?;
    let page = browser(&node, ALICE).await?;

    assert_eq!(is_announced(&page).await?, false);
    page.get(&server.proxied("/a.gif")).await?.expect(404)?;
    assert!(server.requests().is_empty());
    node.stop().await
}
