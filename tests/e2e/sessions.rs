//! Sessions that crash, that take too long, and that are there when the server stops.

use std::{pin::pin, time::Duration};

use anyhow::Result;
use supervision::Phase;
use testkit::{Client, Home, Node, PASSWORD, eventually};
use tokio::time::{Instant, sleep, timeout};

const SENDER: &str = "a@client.example";
const ALICE: &str = "alice@example.org";

/// The path of the session of a client.
async fn session(node: &Node, listener: &str, client: &Client) -> Result<String> {
    Ok(node.session_of(listener, client.local()).await?.path)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_during_a_log_in_costs_one_error() -> Result<()> {
    // The answer to a wrong password takes long enough to be interrupted.
    let node = Node::new(&["auth.failure_delay=15s"]).await?;
    let mut client = node.pop3().await?;
    let path = session(&node, "pop3", &client).await?;
    client.ask("USER alice@example.org", "+OK").await?;
    client.send("PASS guess\r\n").await?;
    node.first_login_begun().await?;
    node.kill(&path).await?;
    client.expect("-ERR [SYS/TEMP]").await?;
    client.ask("USER alice@example.org", "+OK").await?;
    client.ask(&format!("PASS {PASSWORD}"), "+OK").await?;
    // The next actor has the lock of the mailbox.
    node.kill(&path).await?;
    client.ask("STAT", "+OK 0 0").await?;
    client.ask("QUIT", "+OK").await?;
    node.stop().await
}

#[tokio::test]
async fn a_session_that_crashes_too_often_ends_alone() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (mut client, mut other) = (node.smtp().await?, node.smtp().await?);
    let path = session(&node, "mx", &client).await?;
    let mut crashes = 0;
    // Restarts wait longer and longer.
    tokio::time::pause();
    eventually("the session is not started again", async || {
        match node.row(&path).map(|row| row.phase) {
            Some(Phase::Up) => {
                crashes += 1;
                node.server.tree.kill(&path)?;
                Ok(false)
            }
            Some(Phase::Parked | Phase::Closed) | None => Ok(true),
            Some(_) => Ok(false),
        }
    })
    .await?;
    tokio::time::resume();
    assert!(crashes > 10, "{crashes} crashes");
    client.ask("NOOP", "421 4.3.0").await?;
    client.closed().await?;
    other.ask("NOOP", "250").await?;
    node.stop().await
}

#[tokio::test]
async fn a_stop_ends_idle_sessions_and_lets_a_message_be_completed() -> Result<()> {
    let home = Home::new(&["server.drain_deadline=60s"]).await?;
    let node = Node::start(&home).await?;
    let (mut idle, mut secure, mut reader) = (
        node.smtp().await?,
        node.starttls("mx").await?,
        node.mailbox_of("bob").await?,
    );
    let mut sending = node.smtp().await?;
    sending.begin(SENDER, &[ALICE]).await?;
    sending.send("Subject: last\r\n\r\n").await?;
    let mx = node.of("mx")?;
    let stopping = tokio::spawn(node.stop());
    for (client, expected) in [
        (&mut idle, "421 4.3.2"),
        (&mut secure, "421 4.3.2"),
        (&mut reader, "-ERR"),
    ] {
        client.expect(expected).await?;
        client.closed().await?;
    }
    eventually("no connection is accepted", async || {
        Ok(Client::connect(mx).await.is_err())
    })
    .await?;
    sending.send("body\r\n.\r\n").await?;
    sending.expect("250 2.0.0").await?;
    sending.expect("421 4.3.2").await?;
    sending.closed().await?;
    stopping.await??;
    let node = Node::start(&home).await?;
    node.has("alice", 1).await?;
    node.stop().await
}

/// A server with time paused, so that hours pass at once.
async fn paused(settings: &[&str]) -> Result<Node> {
    let node = Node::new(settings).await?;
    tokio::time::pause();
    Ok(node)
}

/// Sends a piece of this text every minute until the server closes. Gives the minutes that took, and the last reply.
async fn trickle(client: &mut Client, text: &[u8], piece: usize) -> Result<(u64, String)> {
    let started = Instant::now();
    let mut last = String::new();
    for octets in text.chunks(piece).cycle() {
        client.send(octets).await?;
        sleep(Duration::from_secs(60)).await;
        while let Some(line) = client.pending().await? {
            match line {
                Some(line) => last = line,
                None => return Ok((started.elapsed().as_secs() / 60, last)),
            }
        }
        assert!(
            started.elapsed() < Duration::from_secs(24 * 3600),
            "still open after a day: {last:?}"
        );
    }
    panic!("nothing to send");
}

/// Attack 24: a client that sends an octet a minute is closed when the time of the phase is over.
#[tokio::test]
async fn slow_clients_are_closed() -> Result<()> {
    let node = paused(&[
        "listeners.submission.plaintext_auth=always",
        "listeners.lmtp.protocol=lmtp",
        "listeners.lmtp.bind=127.0.0.1:0",
        "listeners.lmtp.proxy_from=127.0.0.0/8",
        "smtp.max_commands_without_mail=1000000",
        "smtp.session_timeout=90m",
    ])
    .await?;
    let hello = [&[22, 3, 1, 2, 0][..], &[1; 512]].concat();
    for (phase, listener, before, text, piece, minutes, last) in [
        (
            "a command",
            "mx",
            "EHLO x => 250",
            &b"MAIL FROM:<alice@example.org>"[..],
            1,
            5..=5,
            "421 4.4.2 ",
        ),
        (
            "AUTH",
            "submission",
            "EHLO x => 250\nAUTH PLAIN => 334",
            b"AGFsaWNl",
            1,
            5..=5,
            "421 4.4.2 ",
        ),
        (
            "a text",
            "mx",
            "EHLO x => 250\nMAIL FROM:<a@client.example> => 250\nRCPT TO:<alice@example.org> => 250\nDATA => 354",
            b"word word\r\n",
            1,
            59..=61,
            "421 4.4.2 ",
        ),
        (
            "a session",
            "mx",
            "EHLO x => 250",
            b"NOOP\r\n",
            3,
            89..=91,
            "421 4.4.2 ",
        ),
        (
            "a handshake",
            "mx",
            "EHLO x => 250\nSTARTTLS => 220",
            &hello,
            1,
            0..=2,
            "",
        ),
        ("a command of POP3", "pop3", "", b"CAPA", 1, 0..=11, ""),
        (
            "a proxy header",
            "lmtp",
            "",
            b"PROXY TCP4 192.0.2.1 192.0.2.9 56324 25",
            1,
            0..=2,
            "",
        ),
    ] {
        let mut client = node.connect(listener).await?;
        if listener != "lmtp" {
            client.reply().await?;
        }
        client.dialogue(before).await?;
        let (took, reply) = trickle(&mut client, text, piece).await?;
        assert!(minutes.contains(&took), "{phase}: {took} minutes");
        assert!(reply.starts_with(last), "{phase}: {reply}");
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_does_not_wait_for_the_greeting_is_refused() -> Result<()> {
    let node = paused(&["smtp.greeting_delay=5s"]).await?;
    let started = Instant::now();
    let mut patient = node.smtp().await?;
    assert_eq!(started.elapsed().as_secs(), 5);
    patient.ask("NOOP", "250 ").await?;
    let mut hasty = node.connect("mx").await?;
    hasty
        .send("EHLO client.example\r\nMAIL FROM:<a@client.example>\r\n")
        .await?;
    hasty.expect("554 5.5.1 ").await?;
    hasty.closed().await
}

#[tokio::test]
async fn a_client_that_never_finishes_delays_a_stop_until_the_deadline() -> Result<()> {
    let home = Home::new(&["server.drain_deadline=1s"]).await?;
    let node = Node::start(&home).await?;
    let mut client = node.smtp().await?;
    client.begin(SENDER, &[ALICE]).await?;
    let mut stopping = pin!(node.stop());
    assert!(
        timeout(Duration::from_millis(500), &mut stopping).await.is_err(),
        "the client had no time"
    );
    stopping.await?;
    let node = Node::start(&home).await?;
    node.has("alice", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn a_pop3_session_closes_a_large_message_after_top() -> Result<()> {
    let node = Node::new(&[]).await?;
    let text = format!("Subject: x\r\n\r\n{}", "0123456789abcd\r\n".repeat(1 << 17));
    node.smtp().await?.deliver(ALICE, &text).await?;
    node.has("alice", 1).await?;
    let mut client = node.mailbox_of("alice").await?;
    client.ask("TOP 1 0", "+OK").await?;
    let path = session(&node, "pop3", &client).await?;
    let state = node.server.tree.inspect(&path).await.unwrap();
    assert_eq!(state.value("state").unwrap(), "waits for a command");
    node.stop().await
}
