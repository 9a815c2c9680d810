//! The built-in signals, known senders, DNS lists with points, the limit of new recipients and the quarantine.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result};
use runtime::clock::Clock;
use serde_json::json;
use testdns::DnsServer;
use testkit::{MailServer, Node, PASSWORD, eventually, message_id};

use crate::{forwarding::activate, has, program};

const ALICE: &str = "alice@example.org";
/// The server of `friend.test`.
const HONEST: &str = "192.0.2.1";
const STRANGER: &str = "198.51.100.9";
const ZONE: &str = r#"
friend.test. IN TXT "v=spf1 ip4:192.0.2.1 ~all"
exarnple.org. IN TXT "v=spf1 ip4:192.0.2.1 ~all"
_dmarc.strict.test. IN TXT "v=DMARC1; p=quarantine"
mail.friend.test. IN A 192.0.2.1
1.2.0.192.in-addr.arpa. IN PTR mail.friend.test.
*.everything.test. IN A 127.0.0.2
1.2.0.192.untested.test. IN A 127.0.0.2
test.links.test. IN A 127.0.1.2
thief.test.links.test. IN A 127.0.1.2
2.0.0.127.servers.test. IN A 127.0.0.2
1.2.0.192.servers.test. IN A 127.0.0.2
"#;

/// More than 10 points.
const SCAM: &str =
    "Subject: URGENT ATTENTION\r\n\r\nDear friend, my late husband left US$ 4.5 million. Get back to me.\r\n";
const PLAIN: &str = "Subject: Minutes\r\n\r\nHere they are.\r\n";

struct Site {
    node: Node,
    _dns: DnsServer,
}

impl Site {
    async fn start(settings: &[&str]) -> Result<Self> {
        let dns = DnsServer::without_signatures(ZONE).await;
        let server = format!("outbound.dns={}", dns.address);
        let node =
            Node::new(&[&[&*server, "listeners.mx.xclient_from=127.0.0.0/8"], settings].concat()).await?;
        Ok(Self { node, _dns: dns })
    }

    /// `rest` begins with further header fields. Returns the id.
    async fn send(&self, client: &str, from: &str, to: &[&str], rest: &str) -> Result<String> {
        let mut smtp = self.node.smtp().await?;
        smtp.ask(&format!("XCLIENT ADDR={client}"), "220").await?;
        smtp.ask("EHLO mail.friend.test", "250").await?;

        let address = from.rsplit('<').next().unwrap().trim_end_matches('>');
        let date = Clock::system().timestamp().rfc5322();
        let text = format!("From: {from}\r\nTo: {ALICE}\r\nDate: {date}\r\n{rest}");
        Ok(message_id(&smtp.send_message(address, to, &text).await?)?.to_string())
    }

    /// The mailbox into which a message for Alice is delivered, and all that is said about it.
    async fn deliver(&self, client: &str, from: &str, rest: &str) -> Result<(String, String)> {
        let id = self.send(client, from, &[ALICE], rest).await?;
        let line = format!("filter explain {id}");
        eventually("the delivery", async || Ok(self.node.run(&line).await.is_ok())).await?;
        let explained = self.node.run(&line).await?;
        Ok((
            explained["mailbox"].as_str().context("no mailbox")?.to_owned(),
            explained.to_string(),
        ))
    }

    async fn mailbox(&self, client: &str, from: &str, rest: &str) -> Result<String> {
        Ok(self.deliver(client, from, rest).await?.0)
    }
}

#[tokio::test]
async fn a_new_server_files_a_scam_in_junk_and_says_why() -> Result<()> {
    let site = Site::start(&[]).await?;
    assert_eq!(site.mailbox(HONEST, "sam@friend.test", PLAIN).await?, "INBOX");

    // The sender cannot claim to be known, or proven.
    let forged = format!("X-Angarium-Signals: points=0.0; proven\r\nX-Angarium-Known: yes\r\n{SCAM}");
    let (mailbox, explained) = site.deliver(STRANGER, "sam@friend.test", &forged).await?;
    assert_eq!(mailbox, "Junk");
    has(
        explained,
        &[
            "no-reverse-name: The server that sent it has no name.",
            "spf-failure",
            "millions",
        ],
    );

    let script = r#"require ["spamtest", "relational", "comparator-i;ascii-numeric", "fileinto"];
        if spamtest :value "ge" :comparator "i;ascii-numeric" "9" { fileinto "Trash"; }"#;
    activate(&site.node, "alice", script).await?;
    assert_eq!(site.mailbox(HONEST, "sam@friend.test", SCAM).await?, "Trash");

    site.node.reload(&["inbound.signals=false"]).await?;
    assert_eq!(site.mailbox(STRANGER, "sam@friend.test", SCAM).await?, "INBOX");

    let mut program = program(&[])?;
    program.home = site.node.home.clone();
    has(
        program.run_with("filter signals", SCAM).await?,
        &["fortune: It tells of an inheritance"],
    );
    site.node.stop().await
}

#[tokio::test]
async fn proven_people_whom_the_user_knows_reach_the_inbox() -> Result<()> {
    let site = Site::start(&[]).await?;
    site.node
        .run(&format!(
            "contact add {ALICE} --first-name Sam --emails sam@friend.test"
        ))
        .await?;
    let (mailbox, explained) = site.deliver(HONEST, "sam@friend.test", SCAM).await?;
    assert_eq!(mailbox, "INBOX");
    has(
        explained,
        &["X-Angarium-Known: the sender is a colleague or in your contacts"],
    );
    assert_eq!(site.mailbox(STRANGER, "sam@friend.test", SCAM).await?, "Junk");
    assert_eq!(site.mailbox(HONEST, "kim@friend.test", SCAM).await?, "Junk");

    // Junking the forgery again does not end the trust, and a rescue begins it.
    let mut imap = site.node.imap("alice").await?;
    imap.select("Junk").await?;
    imap.ok("UID MOVE 1:2 Archive").await?;
    imap.select("Archive").await?;
    imap.ok("UID MOVE 1 Junk").await?;
    assert_eq!(site.mailbox(HONEST, "sam@friend.test", SCAM).await?, "INBOX");
    assert_eq!(site.mailbox(HONEST, "kim@friend.test", SCAM).await?, "INBOX");

    imap.select("INBOX").await?;
    imap.ok("UID MOVE 1 Junk").await?;
    assert_eq!(site.mailbox(HONEST, "sam@friend.test", SCAM).await?, "Junk");

    imap.append("Sent", format!("Message-ID: <mine@example.org>\r\n{PLAIN}"))
        .await?;
    for (answered, wanted) in [("mine", "INBOX"), ("other", "Junk")] {
        let reply = format!("In-Reply-To: <{answered}@example.org>\r\n{SCAM}");
        assert_eq!(site.mailbox(STRANGER, "lee@nowhere.test", &reply).await?, wanted);
    }
    drop(imap);
    site.node.stop().await
}

#[tokio::test]
async fn impersonation_is_marked() -> Result<()> {
    let site = Site::start(&[]).await?;
    site.node
        .run("account name bob@example.org 'Bob Builder'")
        .await?;

    for (from, warning) in [
        (
            "\"Builder, Bob\" <boss@friend.test>",
            "The sender has the name of a colleague",
        ),
        ("bob@exarnple.org", "The sender's domain looks like yours"),
        ("bob@example.org", "It claims to come from your own domain"),
    ] {
        has(
            site.deliver(HONEST, from, PLAIN).await?.1,
            &[&format!("X-Angarium-Warning: {warning}")],
        );
    }

    site.node
        .run(&format!(
            "contact add {ALICE} --first-name Bob --emails bob@friend.test"
        ))
        .await?;
    for from in ["Bob Builder <bob@friend.test>", "Bob Baker <boss@friend.test>"] {
        let (mailbox, explained) = site.deliver(HONEST, from, PLAIN).await?;
        assert!(
            mailbox == "INBOX" && !explained.contains("X-Angarium-Warning"),
            "{explained}"
        );
    }
    site.node.stop().await
}

#[tokio::test]
async fn lists_give_points_unless_they_fail_their_test_entries() -> Result<()> {
    let site = Site::start(&[
        "dns_lists.everything.zone=everything.test",
        "dns_lists.untested.zone=untested.test",
        "dns_lists.untested.points=5",
        "dns_lists.servers.zone=servers.test",
        "dns_lists.servers.points=3",
        "dns_lists.links.zone=links.test",
        "dns_lists.links.links=true",
        "dns_lists.links.points=4",
    ])
    .await?;

    let (mailbox, explained) = site
        .deliver(
            HONEST,
            "sam@friend.test",
            &format!("{PLAIN}https://friend.test/\r\n"),
        )
        .await?;
    assert_eq!(mailbox, "INBOX");
    has(explained, &["\"points\":3.0", "listed-by-servers"]);
    let (mailbox, explained) = site
        .deliver(
            HONEST,
            "sam@friend.test",
            &format!("{PLAIN}https://www.thief.test/\r\n"),
        )
        .await?;
    assert_eq!(mailbox, "Junk");
    has(explained, &["\"points\":7.0", "listed-by-links"]);

    let report = site.node.run("check routine").await?;
    let problems = report["problems"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|it| it["kind"] == "dns_list");
    assert_eq!(
        Vec::from_iter(problems.map(|it| &it["what"])),
        [
            "The DNS list everything lists everything",
            "The DNS list untested lacks its test entry"
        ]
    );
    site.node.stop().await
}

#[tokio::test]
async fn a_young_model_alone_junks_nothing_until_it_knows_newsletters() -> Result<()> {
    const OFFER: &str = "Subject: Sale\r\n\r\ncheap pills\r\n";
    let site = Site::start(&[]).await?;
    let mut imap = site.node.imap("alice").await?;
    for number in 0..30 {
        imap.append("Junk", format!("From: s{number}@spam.test\r\n{OFFER}"))
            .await?;
        imap.append("INBOX (\\Seen)", format!("From: g{number}@good.test\r\n{PLAIN}"))
            .await?;
    }
    site.node.run(&format!("filter train {ALICE}")).await?;

    let (mailbox, explained) = site.deliver(HONEST, "shop@friend.test", OFFER).await?;
    assert_eq!(mailbox, "INBOX");
    has(explained, &["X-Angarium-Filter: overruled"]);
    assert_eq!(site.mailbox(STRANGER, "shop@nowhere.test", OFFER).await?, "Junk");

    for number in 0..20 {
        let newsletter =
            format!("From: n{number}@good.test\r\nList-Unsubscribe: <https://good.test/>\r\n{PLAIN}");
        imap.append("INBOX (\\Seen)", newsletter).await?;
    }
    site.node.run(&format!("filter train {ALICE}")).await?;
    assert_eq!(site.mailbox(HONEST, "shop@friend.test", OFFER).await?, "Junk");
    drop(imap);
    site.node.stop().await
}

#[tokio::test]
async fn an_import_trains_from_junk_read_mail_and_sent() -> Result<()> {
    let site = Site::start(&[]).await?;
    let maildir = site.node.home.path().join("Maildir");
    let write = |folder: &str, name: String, text: String| {
        for part in ["cur", "new", "tmp"] {
            fs::create_dir_all(maildir.join(folder).join(part))?;
        }
        fs::write(maildir.join(folder).join("cur").join(name), text)
    };
    let import = async || {
        site.node
            .run(&format!("mailbox import maildir {ALICE} {}", maildir.display()))
            .await?;
        let state = site.node.run(&format!("filter show {ALICE}")).await?;
        anyhow::Ok(json!([state["ham"], state["spam"]]))
    };

    write(
        "",
        "unread:2,".to_owned(),
        format!("From: u@good.test\r\n{PLAIN}"),
    )?;
    for number in 0..12 {
        write(
            ".Junk",
            format!("{number}:2,S"),
            format!("From: s{number}@spam.test\r\n{SCAM}"),
        )?;
    }
    assert_eq!(import().await?, json!([0, 0]));

    write(
        ".Sent",
        "sent:2,S".to_owned(),
        format!("From: {ALICE}\r\nTo: Sam <sam@friend.test>\r\n{PLAIN}"),
    )?;
    for number in 0..40 {
        // The first ten are of one sender.
        write(
            "",
            format!("{number}:2,S"),
            format!("From: g{}@good.test\r\n{PLAIN}{number}\r\n", number.max(9)),
        )?;
    }
    assert_eq!(import().await?, json!([35, 12]));
    assert_eq!(site.mailbox(HONEST, "sam@friend.test", SCAM).await?, "INBOX");
    site.node.stop().await
}

#[tokio::test]
async fn the_201st_new_recipient_is_held_and_the_operator_is_told() -> Result<()> {
    let other = MailServer::start(0, |_| None).await?;
    let node = Node::relaying_to(other.port, &["limits.new_recipients_per_account=200"]).await?;
    let mut client = node.addresses()?.submission(ALICE, PASSWORD).await?;
    let mut send = async |numbers: std::ops::Range<u32>| {
        let to = Vec::from_iter(numbers.map(|number| format!("r{number}@elsewhere.test")));
        let to = Vec::from_iter(to.iter().map(String::as_str));
        message_id(
            &client
                .send_message(ALICE, &to, &format!("From: {ALICE}\r\n{PLAIN}"))
                .await?,
        )
    };
    let held = async || {
        let rows = node.run("queue list --why rate-limit").await?;
        anyhow::Ok(
            Vec::from_iter(
                rows["items"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|row| row["address"].to_string()),
            )
            .join(" "),
        )
    };

    for part in [0..100, 100..199] {
        send(part).await?;
    }
    assert_eq!(held().await?, "");
    send(199..201).await?;
    assert_eq!(held().await?, "\"r200@elsewhere.test\"");

    // Those who are known still get mail, and trying again does not make a recipient known.
    send(0..1).await?;
    send(200..201).await?;
    assert_eq!(held().await?.matches("r200@").count(), 2);
    assert_eq!(held().await?.matches('@').count(), 2);
    has(
        node.run("today").await?,
        &["The account alice@example.org may be stolen: 2 messages are on hold"],
    );

    node.reload(&["limits.bulk_senders=['Alice@example.org']"])
        .await?;
    send(300..301).await?;
    assert_eq!(held().await?.matches('@').count(), 2);
    node.run("queue release --why rate-limit").await?;
    eventually("an empty queue", async || {
        Ok(node.run("queue list").await?["items"] == json!([]))
    })
    .await?;
    drop(client);
    node.stop().await
}

#[tokio::test]
async fn users_get_a_digest_and_release_their_own_mail_where_that_is_allowed() -> Result<()> {
    let site = Site::start(&["inbound.dmarc_quarantine=quarantine"]).await?;
    let node = &site.node;
    let text = "Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\nContent-Type: text/html\r\n\r\n<b>Open</b> https://thief.test/\r\n";
    let id = site
        .send(
            STRANGER,
            "Boss <boss@strict.test>",
            &[ALICE, "bob@example.org"],
            text,
        )
        .await?;

    has(
        node.run("quarantine list").await?,
        &["Boss <boss@strict.test>", "Grüße", "DMARC"],
    );
    assert_eq!(
        node.run(&format!("quarantine show {id}")).await?["text"],
        "Open https[:]//thief[.]test/"
    );
    node.api("operator")
        .await?
        .get(&format!("/api/v1/quarantine/{id}"))
        .await?
        .expect(403)?;

    node.add_acme("").await?;
    let other = node
        .api("other --tenant acme --scope mail:read --scope trails:read --expires 1d")
        .await?;
    other
        .get(&format!("/api/v1/quarantine/{id}"))
        .await?
        .expect(404)?;
    assert_eq!(
        other.get("/api/v1/quarantine").await?.expect(200)?["items"],
        json!([])
    );

    let own = format!("/api/v1/accounts/{ALICE}/quarantine");
    let release = format!("{own}/{id}/release");
    let alice = node
        .api(&format!(
            "own --account {ALICE} --scope mail:read --scope mail:write --expires 9d"
        ))
        .await?;
    assert_eq!(alice.get(&own).await?.expect(200)?["items"], json!([]));
    alice.post(&release, json!({})).await?.expect(403)?;

    node.reload(&["inbound.self_release=true"]).await?;
    node.advance_clock(Duration::from_secs(1));
    for _ in 0..2 {
        node.run("quarantine digest").await?;
    }
    let digest = String::from_utf8(node.mail("alice", 1).await?.concat())?;
    has(
        &digest,
        &["Subject: 1 message in quarantine", "Boss <boss@strict.test>"],
    );
    assert_eq!(
        node.run("quarantine digest").await?["notes"],
        json!(["digests: 0"])
    );

    assert_eq!(
        alice.get(&own).await?.expect(200)?["items"][0]["to"],
        json!([ALICE])
    );
    assert!(
        alice
            .post(&release.replace("alice", "bob"), json!({}))
            .await?
            .expect(200)
            .is_err()
    );
    alice.post(&release, json!({})).await?.expect(200)?;
    node.mail("alice", 2).await?;
    alice.post(&release, json!({})).await?.expect(404)?;
    assert_eq!(
        node.run("quarantine list").await?[0]["to"],
        json!(["bob@example.org"])
    );
    site.node.stop().await
}
