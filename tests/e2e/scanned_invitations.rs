//! The mail of calendars passes the scanners of submission.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use testkit::{MailServer, Node, PASSWORD, eventually};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

use crate::has;

const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";
const INVITE: &str = "event add alice@example.org Regatta 2087-03-08 --attendees bob@example.org";

/// A server with an rspamd that gives the same answer until it is told another.
struct Site {
    node: Node,
    other: MailServer,
    action: Arc<Mutex<&'static str>>,
    request: Arc<Mutex<String>>,
}

impl Site {
    async fn start(action: &'static str) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let other = MailServer::start(0, |_| None).await?;
        let settings = [
            "scanners.spam.protocol=rspamd",
            &format!("scanners.spam.address={}", listener.local_addr()?),
            r#"listeners.submission.scanners=["spam"]"#,
        ];
        let site = Self {
            node: Node::relaying_to(other.port, &settings).await?,
            other,
            action: Arc::new(Mutex::new(action)),
            request: Arc::default(),
        };

        let action = Arc::clone(&site.action);
        let last = Arc::clone(&site.request);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // The message ends with its last boundary.
                let mut request = Vec::new();
                while !request.ends_with(b"--\r\n") && stream.read_buf(&mut request).await.unwrap() > 0 {}
                *last.lock().unwrap() = String::from_utf8(request).unwrap();

                let body = format!(r#"{{"action": "{}", "score": 1.0}}"#, action.lock().unwrap());
                let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        Ok(site)
    }

    fn answer(&self, action: &'static str) {
        *self.action.lock().unwrap() = action;
    }

    /// The ids of the events of an account.
    async fn events(&self, address: &str) -> Result<Vec<String>> {
        let list = self
            .node
            .run(&format!("event list {address} --start 2087-03-07"))
            .await?;
        let events = list.as_array().unwrap().iter();
        Ok(events.map(|it| it["id"].as_str().unwrap().to_owned()).collect())
    }

    async fn delivered(&self) -> Result<()> {
        eventually("the queue is empty", async || {
            let queue = self.node.run("queue list").await?;
            Ok(queue["items"].as_array().unwrap().is_empty())
        })
        .await
    }
}

#[tokio::test]
async fn a_clean_invitation_is_marked_signed_and_entered() -> Result<()> {
    let mut site = Site::start("no action").await?;
    site.node.run("domain key add example.org").await?;
    site.node
        .run(&format!("{INVITE} --attendees friend@remote.example"))
        .await?;

    has(
        site.request.lock().unwrap().to_lowercase(),
        &[
            "user: alice@example.org",
            "rcpt: <friend@remote.example>",
            "summary:regatta",
        ],
    );
    has(
        site.other.next().await?.text,
        &["DKIM-Signature: ", "X-Angarium-Scan: spam=", "SUMMARY:Regatta"],
    );
    site.delivered().await?;
    assert_eq!(site.events(BOB).await?.len(), 1);
    site.node.run("check store").await?;
    site.node.stop().await
}

#[tokio::test]
async fn a_refused_invitation_changes_nothing() -> Result<()> {
    let site = Site::start("reject").await?;
    site.node.shell().await?.refused(INVITE, "554 5.7.1").await?;
    has(site.node.run("refusals").await?, &[BOB, "554 5.7.1"]);

    // Of several chunks.
    let event = format!(
        "BEGIN:VCALENDAR VERSION:2.0 PRODID:test BEGIN:VEVENT UID:a DTSTAMP:20270101T000000Z DTSTART:20870308T090000Z \
         DESCRIPTION:{} ORGANIZER:mailto:{ALICE} ATTENDEE:mailto:{BOB} END:VEVENT END:VCALENDAR ",
        "a".repeat(200_000)
    );
    let alice = site.node.web()?.basic(ALICE, PASSWORD);
    let alice = alice.header("content-type", "text/calendar");
    let path = format!("/dav/calendars/{ALICE}/calendar/a.ics");
    for (action, status, events) in [
        ("reject", 403, 0),
        ("soft reject", 503, 0),
        ("\"", 503, 0),
        ("no action", 201, 1),
    ] {
        site.answer(action);
        let answer = alice.send("PUT", &path, event.replace(' ', "\r\n")).await?;
        assert_eq!(answer.status, status, "{action}: {}", answer.text());

        site.delivered().await?;
        assert_eq!(site.events(ALICE).await?.len(), events);
        assert_eq!(site.events(BOB).await?.len(), events);
    }
    site.node.run("check store").await?;
    site.node.stop().await
}

#[tokio::test]
async fn junk_discarded_and_quarantined_invitations_reach_no_calendar() -> Result<()> {
    let site = Site::start("add header").await?;
    site.node.run(INVITE).await?;
    site.answer("discard");
    site.node.run(INVITE).await?;
    site.delivered().await?;
    site.answer("quarantine");
    site.node.run(INVITE).await?;
    assert_eq!(site.events(ALICE).await?.len(), 3);
    assert_eq!(site.events(BOB).await?.len(), 0);

    site.node.run("queue release --why quarantined").await?;
    site.delivered().await?;
    assert_eq!(site.events(BOB).await?.len(), 1);
    site.node.stop().await
}

#[tokio::test]
async fn replies_and_cancellations_are_scanned_but_an_attendee_can_delete() -> Result<()> {
    let site = Site::start("no action").await?;
    site.node.run(INVITE).await?;
    site.delivered().await?;
    let own = site.events(ALICE).await?.remove(0);
    let copy = site.events(BOB).await?.remove(0);

    site.answer("reject");
    let mut shell = site.node.shell().await?;
    shell
        .refused(&format!("event delete {ALICE} {own}"), "554 5.7.1")
        .await?;
    shell
        .refused(&format!("event answer {BOB} {copy} accepted"), "554 5.7.1")
        .await?;

    shell.run(&format!("event delete {BOB} {copy}")).await?;
    has(site.request.lock().unwrap(), &["DECLINED"]);
    site.delivered().await?;
    assert_eq!(site.events(BOB).await?.len(), 0);
    site.node.has("alice", 0).await?;
    site.node.stop().await
}
