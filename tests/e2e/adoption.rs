//! What an adoption needs of the server, with another Angarium as the source. `tests/interop/adoption/adoption.py` has Postfix and Dovecot.

use std::fs;

use anyhow::Result;
use aws_lc_rs::{rand::SystemRandom, signature::Ed25519KeyPair};
use data_encoding::BASE64;
use testkit::{Client, Imap, MailServer, Node, PASSWORD, Program, eventually};

use crate::{exactly_once::count, has};

const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";
const FRIEND: &str = "friend@example.net";

fn letter(subject: &str) -> String {
    format!("Subject: {subject}\r\n\r\nText\r\n")
}

/// Two servers, of which the new one adopts Alice's account.
struct Move {
    old: Node,
    new: Node,
    program: Program,
}

impl Move {
    async fn new() -> Result<Self> {
        let program = crate::program(&[])?;
        fs::write(
            program.home.path().join("logins.csv"),
            format!("address,password\n{ALICE},{PASSWORD}\n"),
        )?;
        Ok(Self {
            old: Node::new(&[]).await?,
            new: Node::start(&program.home).await?,
            program,
        })
    }

    async fn adopt(&self, stage: &str) -> Result<String> {
        let port = self.old.of("imap")?.port();
        let line = format!("adopt --imap 127.0.0.1 --port {port} --tls none --logins logins.csv {stage}");
        self.program.run(&line).await
    }

    async fn assert_equal(&self, mailbox: &str) -> Result<()> {
        let old = cached(&mut self.old.imap("alice").await?, mailbox).await?;
        assert_eq!(cached(&mut self.new.imap("alice").await?, mailbox).await?, old);
        Ok(())
    }

    async fn stop(self) -> Result<()> {
        self.new.run("check store").await?;
        self.new.run(&format!("mailbox check {ALICE}")).await?;
        self.new.stop().await?;
        self.old.stop().await
    }
}

/// What a client keeps of a mailbox.
async fn cached(imap: &mut Imap, mailbox: &str) -> Result<Vec<Option<String>>> {
    let examined = imap.ok(&format!("EXAMINE {mailbox}")).await?;
    let messages = imap
        .ok("UID FETCH 1:* (FLAGS INTERNALDATE BODY.PEEK[])")
        .await?
        .text();
    let messages = messages
        .replace(" \\Recent", "")
        .replace("\\Recent ", "")
        .replace("\\Recent", "");
    Ok(vec![
        examined.code("UIDVALIDITY"),
        examined.code("UIDNEXT"),
        Some(messages),
    ])
}

async fn run_all(imap: &mut Imap, commands: &[&str]) -> Result<()> {
    for command in commands {
        imap.ok(command).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_repeated_copy_follows_flags_moves_expunges_and_folders() -> Result<()> {
    let servers = Move::new().await?;
    let mut old = servers.old.imap("alice").await?;
    for number in 1..=6 {
        old.append("INBOX", letter(&format!("number {number}"))).await?;
    }
    run_all(&mut old, &["CREATE Short", "SELECT INBOX", "UID MOVE 2,6 Short"]).await?;
    servers.adopt("--copy").await?;
    servers.assert_equal("INBOX").await?;

    let changes = [
        "UID STORE 1 +FLAGS (\\Flagged work)",
        "UID MOVE 3 Archive",
        "UID STORE 4 +FLAGS \\Deleted",
        "EXPUNGE",
        "RENAME Short Long",
    ];
    run_all(&mut old, &changes).await?;
    has(
        servers.adopt("--copy").await?,
        &["copied 3 messages", "flags of 1", "expunged 4"],
    );

    for mailbox in ["INBOX", "Archive", "Long"] {
        servers.assert_equal(mailbox).await?;
    }
    assert!(
        !servers
            .new
            .imap("alice")
            .await?
            .command("SELECT Short")
            .await?
            .is_ok()
    );
    has(
        servers.adopt("--copy").await?,
        &["copied 0 messages", "flags of 0", "expunged 0"],
    );
    servers.stop().await
}

#[tokio::test]
async fn mail_that_only_the_new_server_has_makes_way_and_stays() -> Result<()> {
    let servers = Move::new().await?;
    let mut old = servers.old.imap("alice").await?;
    old.append("INBOX", letter("first")).await?;
    servers.adopt("--copy").await?;
    servers
        .new
        .smtp()
        .await?
        .deliver(ALICE, &letter("only here"))
        .await?;
    servers.new.has("alice", 2).await?;
    old.append("INBOX", letter("second")).await?;

    servers.adopt("--copy").await?;

    let mut new = servers.new.imap("alice").await?;
    new.ok("EXAMINE INBOX").await?;
    for (uid, subject) in [(1, "first"), (2, "second"), (3, "only here")] {
        has(
            new.ok(&format!("UID FETCH {uid} BODY.PEEK[]")).await?.text(),
            &[subject],
        );
    }
    servers.stop().await
}

#[tokio::test]
async fn after_the_switch_only_late_mail_is_added() -> Result<()> {
    let servers = Move::new().await?;
    let mut old = servers.old.imap("alice").await?;
    old.append("INBOX", letter("first")).await?;
    servers.adopt("--switch").await?;

    let mut new = servers.new.imap("alice").await?;
    run_all(&mut new, &["SELECT INBOX", "MOVE 1 Archive"]).await?;
    old.append("INBOX", letter("late")).await?;
    for expected in ["copied 1 messages", "copied 0 messages"] {
        has(servers.adopt("--switch").await?, &[expected]);
    }

    assert_eq!(count(&mut new, "INBOX").await?, 1);
    assert_eq!(count(&mut new, "Archive").await?, 1);
    servers.stop().await
}

#[tokio::test]
async fn folders_are_written_as_the_old_server_wrote_them() -> Result<()> {
    let naming = [
        "imap.separator=.",
        "imap.personal_prefix=INBOX.",
        "imap.shared_prefix=user.",
        "imap.short_owners=true",
        "imap.shared_inbox_level=false",
    ];
    let node = Node::new(&naming).await?;
    node.run(&format!("mailbox share {BOB} {ALICE} --folder INBOX"))
        .await?;
    let mut imap = node.imap("alice").await?;
    run_all(&mut imap, &["CREATE INBOX.Projects.v1/2", "SELECT user.bob"]).await?;

    has(
        imap.ok("NAMESPACE").await?.text(),
        &[r#"(("INBOX." ".")) (("user." "."))"#],
    );
    has(
        imap.ok("LIST \"\" INBOX.%").await?.text(),
        &["\".\" INBOX.Projects", "\".\" INBOX.Sent"],
    );
    has(
        imap.ok("LIST INBOX.Projects. *").await?.text(),
        &["INBOX.Projects.v1/2"],
    );
    has(
        node.run(&format!("mailbox list {ALICE}")).await?,
        &["Projects/v1.2"],
    );
    node.stop().await
}

#[tokio::test]
async fn forwarding_makes_no_second_copy_for_a_recipient() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("forwarding set {BOB} {ALICE}")).await?;
    node.run(&format!("alias add all@example.org {ALICE} {BOB}"))
        .await?;

    for to in ["all@example.org", BOB] {
        node.smtp().await?.deliver(to, &letter(to)).await?;
    }
    eventually("an empty queue", async || {
        Ok(node.run("queue list").await?["items"] == serde_json::json!([]))
    })
    .await?;

    for name in ["alice", "bob"] {
        assert_eq!(count(&mut node.imap(name).await?, "INBOX").await?, 2);
    }
    node.stop().await
}

#[tokio::test]
async fn senders_are_checked_unless_the_old_server_did_not() -> Result<()> {
    let relay = [
        "relays.office.networks=127.0.5.0/24",
        "relays.office.account=bob@example.org",
    ];
    let node = Node::new(&relay).await?;
    let replies = async || -> Result<[String; 2]> {
        let mut printer = Client::connect_from("127.0.5.1", node.of("mx")?).await?;
        printer.expect("220").await?;
        printer.ask("EHLO printer", "250").await?;
        let mut user = node.submission(ALICE, PASSWORD).await?;
        let command = "MAIL FROM:<anybody@example.org>";
        Ok([
            printer.command(command).await?[..3].to_owned(),
            user.command(command).await?[..3].to_owned(),
        ])
    };
    assert_eq!(replies().await?, ["553", "553"]);

    node.reload(&["relays.office.any_sender=true"]).await?;
    eventually("the relay's new right", async || {
        Ok(replies().await? == ["250", "553"])
    })
    .await?;
    node.reload(&["smtp.check_senders=false"]).await?;
    eventually("the user's new right", async || {
        Ok(replies().await? == ["250", "250"])
    })
    .await?;
    node.stop().await
}

#[tokio::test]
async fn an_imported_key_signs_however_its_file_was_saved() -> Result<()> {
    let mut other = MailServer::start(0, |_| None).await?;
    let program = crate::program(&[])?;
    program.home.add_accounts(["alice".to_owned()]).await?;
    for setting in MailServer::settings(other.port) {
        program.home.set(&[&setting]);
    }
    let node = Node::start(&program.home).await?;
    let key = BASE64.encode(Ed25519KeyPair::generate_pkcs8v1(&SystemRandom::new())?.as_ref());
    let label = "PRIVATE KEY";
    let pem = format!("-----BEGIN {label}-----\n{key}\n-----END {label}-----\n");

    for text in [pem.clone(), format!("\u{feff}{}", pem.replace('\n', "\r\n"))] {
        program
            .run_with("domain key import example.org old", &text)
            .await?;
    }
    assert!(
        program
            .run_with("domain key import example.org other", "v=DKIM1; p=AAAA")
            .await
            .is_err()
    );

    let mut client = node.submission(ALICE, PASSWORD).await?;
    client
        .send_message(ALICE, &[FRIEND], &format!("From: {ALICE}\r\n\r\nText\r\n"))
        .await?;
    has(other.next().await?.text, &["s=old"]);
    assert!(!node.run("audit list").await?.to_string().contains(&key));
    node.stop().await
}
