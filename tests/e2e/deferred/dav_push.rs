//! Subscriptions of WebDAV Push.

use anyhow::Result;
use testkit::{DEADLINE, Http, Node, PASSWORD};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    time::timeout,
};

use super::{ALICE, app_password, remove_app_password};

const CALENDAR: &str = "/dav/calendars/alice@example.org/calendar/";
/// The example of RFC 8291 §5.
const PUBLIC_KEY: &str =
    "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4";
const SECRET: &str = "BTBZMqHH6r4Tts7J_aSIgg";

async fn subscribe(client: &Http, url: &str) -> Result<()> {
    let registration = format!(
        r#"<push-register xmlns="https://bitfire.at/webdav-push"><subscription><web-push-subscription>
        <push-resource>{url}</push-resource><content-encoding>aes128gcm</content-encoding>
        <subscription-public-key>{PUBLIC_KEY}</subscription-public-key><auth-secret>{SECRET}</auth-secret>
        </web-push-subscription></subscription></push-register>"#
    );
    let response = client
        .header("content-type", "application/xml")
        .send("POST", CALENDAR, registration)
        .await?;
    assert_eq!(response.status, 204, "{}", response.text());
    Ok(())
}

/// Changes the calendar, and returns the sorted paths of the next `count` messages at the push service.
async fn pushed_after_change(
    alice: &Http,
    service: &TcpListener,
    name: &str,
    count: usize,
) -> Result<Vec<String>> {
    let rename = format!(
        r#"<propertyupdate xmlns="DAV:"><set><prop><displayname>{name}</displayname></prop></set></propertyupdate>"#
    );
    assert_eq!(alice.send("PROPPATCH", CALENDAR, rename).await?.status, 207);

    let mut paths = Vec::new();
    for _ in 0..count {
        let mut connection = BufReader::new(timeout(DEADLINE, service.accept()).await??.0);
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        connection
            .write_all(b"HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
            .await?;
        paths.extend(line.split(' ').nth(1).map(str::to_owned));
    }
    paths.sort();
    Ok(paths)
}

#[tokio::test]
async fn a_subscription_is_silent_after_its_app_password() -> Result<()> {
    let node = Node::new(&["webhooks.allowed_networks=127.0.0.1/32"]).await?;
    let service = TcpListener::bind("127.0.0.1:0").await?;
    let origin = format!("http://{}", service.local_addr()?);
    let alice = node.web()?.basic(ALICE, PASSWORD);
    let phone = node.web()?.basic(ALICE, &app_password(&node, "phone").await?);

    subscribe(&phone, &format!("{origin}/phone")).await?;
    subscribe(&alice, &format!("{origin}/laptop")).await?;
    assert_eq!(
        pushed_after_change(&alice, &service, "a", 2).await?,
        ["/laptop", "/phone"]
    );

    // A round of messages ends before the next begins, so one for the phone would be among these.
    remove_app_password(&node, "phone").await?;
    let phone = node.web()?.basic(ALICE, &app_password(&node, "phone").await?);
    for name in ["b", "c"] {
        assert_eq!(pushed_after_change(&alice, &service, name, 1).await?, ["/laptop"]);
    }

    subscribe(&phone, &format!("{origin}/phone")).await?;
    assert_eq!(
        pushed_after_change(&alice, &service, "d", 2).await?,
        ["/laptop", "/phone"]
    );
    node.stop().await
}
