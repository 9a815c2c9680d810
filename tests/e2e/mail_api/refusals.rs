//! Refused senders, recipients and messages: in the log, in `find`, and who sees them.

use std::{fs, time::Duration};

use serde_json::json;
use testkit::{Client, TestCluster, eventually, retry};

use super::*;
use crate::has;

const REFUSALS: &str = "/api/v1/refusals";
const NO_MAILBOX: &str = "550 5.1.1 No such mailbox here";

/// The only refusal that `find` has for these arguments.
async fn only(node: &Node, arguments: &str) -> Result<Value> {
    let found = node.run(&format!("find {arguments}")).await?;
    let refused = found["refused"].as_array().unwrap();
    assert_eq!(refused.len(), 1, "{arguments}: {found}");
    Ok(refused[0].clone())
}

async fn refuse_recipient(smtp: &mut Client, from: &str, to: &str) -> Result<()> {
    smtp.ask(&format!("MAIL FROM:<{from}>"), "250").await?;
    smtp.ask(&format!("RCPT TO:<{to}>"), "550").await?;
    smtp.ask("RSET", "250").await?;
    Ok(())
}

/// The recipients on all pages, sorted.
async fn recipients(api: &Http) -> Result<Vec<String>> {
    let mut all = Vec::new();
    let mut after = String::new();
    loop {
        let page = get(api, &format!("{REFUSALS}?limit=2{after}")).await?;
        all.extend(column(&page["items"], "to"));
        let Some(next) = page["next"].as_str() else {
            all.sort();
            return Ok(all);
        };
        after = format!("&after={next}");
    }
}

#[tokio::test]
async fn refusals_of_lmtp_are_found() -> Result<()> {
    let node = Node::new(&[
        "listeners.lmtp.protocol=lmtp",
        "listeners.lmtp.bind=127.0.0.1:0",
        "smtp.max_message_size=64KiB",
    ])
    .await?;
    let mut lmtp = node.connect("lmtp").await?;
    lmtp.expect("220").await?;
    lmtp.ask("LHLO client.example", "250").await?;

    refuse_recipient(&mut lmtp, "ann@client.example", "nobody@example.org").await?;
    let row = only(&node, "ann@client").await?;
    assert_eq!(
        [&row["refused"], &row["to"], &row["reason"]],
        ["recipient", "nobody@example.org", NO_MAILBOX]
    );

    // Each recipient gets a reply of its own, and is counted once.
    lmtp.begin("large@client.example", &[ALICE, BOB]).await?;
    lmtp.send(format!("{}.\r\n", "line\r\n".repeat(20_000))).await?;
    lmtp.expect("552").await?;
    lmtp.expect("552").await?;
    for recipient in [ALICE, BOB] {
        let row = only(&node, recipient).await?;
        assert_eq!(
            [&row["refused"], &row["from"]],
            ["message", "large@client.example"]
        );
        assert_eq!(row["count"], 1);
        has(&row["reason"], &["552 5.3.4"]);
    }
    node.stop().await
}

#[tokio::test]
async fn each_stage_is_found_with_its_reason() -> Result<()> {
    let node = Node::new(&["smtp.max_message_size=64KiB"]).await?;
    let mut smtp = node.smtp().await?;

    for _ in 0..3 {
        refuse_recipient(&mut smtp, "ann@client.example", "nobody@example.org").await?;
    }
    for arguments in [
        "NOBODY@",
        "ann@client",
        "'no such mailbox'",
        "127.0.0.1",
        "--client 127.0.0.0/8",
    ] {
        let row = only(&node, arguments).await?;
        assert_eq!(
            [&row["refused"], &row["reason"], &row["tenant"]],
            ["recipient", NO_MAILBOX, "default"]
        );
        assert_eq!(row["count"], 3);
    }

    // The errors that follow from a refused sender have its reason, or are left out.
    let reply = smtp
        .ask("MAIL FROM:<large@client.example> SIZE=99999999", "552")
        .await?;
    smtp.ask("RCPT TO:<bob@example.org>", "503").await?;
    smtp.ask("DATA", "503").await?;
    let row = only(&node, BOB).await?;
    assert_eq!(
        [&row["refused"], &row["from"], &row["reason"]],
        ["sender", "large@client.example", reply.trim_end()]
    );
    assert_eq!(node.run("refusals 503").await?["items"], json!([]));

    // A message is counted once for each recipient, whenever its refusal is decided.
    smtp.begin("data@client.example", &[ALICE]).await?;
    smtp.send(format!("{}.\r\n", "line\r\n".repeat(20_000))).await?;
    smtp.expect("552").await?;
    smtp.ask("MAIL FROM:<chunk@client.example>", "250").await?;
    smtp.ask("RCPT TO:<alice@example.org>", "250").await?;
    smtp.send(format!("BDAT 100000\r\n{}", "x".repeat(100_000)))
        .await?;
    smtp.expect("552").await?;
    smtp.ask("BDAT 0 LAST", "503").await?;
    smtp.ask("RSET", "250").await?;
    for sender in ["data@client", "chunk@client"] {
        let row = only(&node, sender).await?;
        assert_eq!([&row["refused"], &row["to"]], ["message", ALICE]);
        assert_eq!(row["count"], 1);
        has(&row["reason"], &["552 5.3.4"]);
    }

    let mut stranger = node.smtp_to("submission").await?;
    stranger.ask("MAIL FROM:<printer@example.org>", "530").await?;
    has(only(&node, "printer@").await?, &["Authentication required"]);

    // Accepted mail is found as before, and with the same conditions.
    smtp.deliver(ALICE, &letter("Hello")).await?;
    let found = node
        .run("find --client 127.0.0.1 --since 2020-01-01T00:00:00Z")
        .await?;
    assert_eq!(column(&found["items"], "subject"), ["Hello"]);
    for condition in [
        "--client 192.0.2.0/24",
        "--until 2020-01-01T00:00:00Z",
        "--since 2120-01-01T00:00:00Z",
    ] {
        let found = node.run(&format!("find {condition}")).await?;
        assert_eq!(
            [&found["items"], &found["refused"]],
            [&json!([]); 2],
            "{condition}"
        );
    }
    node.stop().await
}

#[tokio::test]
async fn mail_sent_over_http_is_found_but_no_dry_run() -> Result<()> {
    let node = Node::new(&[]).await?;
    let api = owner(&node, ALICE).await?;
    let mail = json!({"to": ["nobody@example.org"], "text": "Hello"});

    api.post(&format!("{MESSAGES}?dry_run=true"), mail.clone())
        .await?
        .expect(422)?;
    node.shell()
        .await?
        .ask("whatif --from a@client.example --to nobody@example.org")
        .await?;
    assert_eq!(node.run("refusals").await?["items"], json!([]));

    api.post(MESSAGES, mail).await?.expect(422)?;
    let row = only(&node, "nobody@").await?;
    assert_eq!(
        [&row["login"], &row["helo"], &row["reason"]],
        [ALICE, "api", NO_MAILBOX]
    );

    let raw = MESSAGES.replace("/messages", "/raw-messages");
    let upload = api.header("content-type", "message/rfc822");
    upload
        .send("POST", &raw, "Subject: For nobody\r\n\r\n")
        .await?
        .expect(422)?;
    assert_eq!(only(&node, "'has no recipients'").await?["login"], ALICE);
    node.stop().await
}

#[tokio::test]
async fn mail_sent_over_jmap_is_found() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.smtp()
        .await?
        .deliver(ALICE, "From: alice@example.org\r\n\r\nA draft\r\n")
        .await?;
    node.has("alice", 1).await?;
    let jmap = node.web()?.basic(ALICE, PASSWORD);
    let using = ["core", "mail", "submission"].map(|name| format!("urn:ietf:params:jmap:{name}"));
    let account = get(&jmap, "/.well-known/jmap").await?["primaryAccounts"][&using[1]].take();
    let call = async |method: &str, mut arguments: Value| {
        arguments["accountId"] = account.clone();
        let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
        anyhow::Ok(jmap.post("/jmap/api", request).await?.expect(200)?["methodResponses"][0][1].take())
    };
    let email = call("Email/query", json!({})).await?["ids"][0].take();
    let identity = call("Identity/get", json!({})).await?["list"][0]["id"].take();

    for (to, reason) in [
        ("nobody@example.org", NO_MAILBOX),
        ("no-domain@", "not an address: no-domain@"),
    ] {
        let envelope = json!({"mailFrom": {"email": ALICE}, "rcptTo": [{"email": to}]});
        let submission = json!({"emailId": email, "identityId": identity, "envelope": envelope});
        call("EmailSubmission/set", json!({"create": {"a": submission}})).await?;
        let row = only(&node, to).await?;
        assert_eq!([&row["login"], &row["to"], &row["reason"]], [ALICE, to, reason]);
    }
    node.stop().await
}

#[tokio::test]
async fn syntax_errors_are_logged_escaped_and_survive_the_process() -> Result<()> {
    let program = crate::program(&[])?;
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    let server = program.serve().await?;
    let mut smtp = server.smtp().await?;

    smtp.send(b"MAIL FROM:<bad\x1b[2J\xff@client.example>\r\n")
        .await?;
    smtp.expect("5").await?;
    smtp.ask("MAIL FROM:<ann@client.example>", "250").await?;
    smtp.ask("RCPT TO:<two@at@signs@>", "5").await?;
    smtp.ask(&format!("RCPT TO:<{}@example.org>", "long".repeat(1_500)), "5")
        .await?;
    smtp.ask("XPASS hunter2", "500").await?;
    let file = program.home.data().join("refusals");
    eventually("it is saved", async || {
        Ok(fs::read_to_string(&file).is_ok_and(|text| text.lines().count() == 3))
    })
    .await?;
    retry("it is logged", async || {
        let log = server.log()?;
        anyhow::ensure!(log.contains("longlong"));
        has(
            &log,
            &[
                "a sender was refused",
                "[2J",
                "xff@client.example",
                "RCPT TO:<two@at@signs@>",
            ],
        );
        assert!(!log.contains('\u{1b}') && !log.contains("hunter2"), "{log}");
        Ok(())
    })
    .await?;
    server.kill().await?;

    // Without a server, and then with the next one.
    has(
        program.run("find bad").await?,
        &[r"MAIL FROM:<bad\u{1b}[2J\xff@client.example>"],
    );
    let server = program.serve().await?;
    let mut smtp = server.smtp().await?;
    smtp.ask("MAIL FROM:<ann@client.example>", "250").await?;
    smtp.ask("RCPT TO:<two@at@signs@>", "5").await?;
    drop(smtp);
    server.stop().await?;
    assert_eq!(program.json("find signs").await?["refused"][0]["count"], 2);
    Ok(())
}

#[tokio::test]
async fn a_flood_fills_neither_the_log_nor_the_list() -> Result<()> {
    const FLOOD: usize = 3_000;
    let program = crate::program(&["limits.ban=false"])?;
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    let server = program.serve().await?;
    let other = async |to: &str| {
        let mut smtp = Client::connect_from("127.0.0.2", server.of("mx")?).await?;
        smtp.expect("220").await?;
        smtp.ask("EHLO other.example", "250").await?;
        refuse_recipient(&mut smtp, "ann@other.example", to).await
    };

    other("before@example.org").await?;
    for first in (0..FLOOD).step_by(10) {
        let mut smtp = server.smtp().await?;
        for number in first..first + 10 {
            smtp.ask(
                &format!("MAIL FROM:<flood{number}@client.example> SIZE=99999999999"),
                "552",
            )
            .await?;
        }
    }
    other("after@example.org").await?;

    let found = program.json("find --client 127.0.0.2").await?;
    assert_eq!(
        column(&found["refused"], "to"),
        ["after@example.org", "before@example.org"]
    );
    assert_eq!(program.json("find flood2999@").await?["refused"][0]["count"], 1);
    assert_eq!(program.json("find flood0@").await?["refused"], json!([]));
    has(
        &program.json("find").await?["notes"],
        &["there are more refusals"],
    );

    let log = server.stop().await?;
    has(&log, &["after@example.org", "more was refused than is logged"]);
    assert!(log.matches("a sender was refused").count() < FLOOD / 2);
    Ok(())
}

#[tokio::test]
async fn administrators_see_only_their_own_until_it_is_erased_or_expires() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.add_acme("").await?;
    let mut smtp = node.smtp().await?;
    for to in ["typo@example.org", "typo@acme.example", "relay@far.example"] {
        refuse_recipient(&mut smtp, "ann@client.example", to).await?;
    }
    // This belongs to the sender's tenant.
    let mut alice = node.submission(ALICE, PASSWORD).await?;
    refuse_recipient(&mut alice, ALICE, "secret@acme.example").await?;

    let operator = client(&node, "").await?;
    let acme = client(&node, "--tenant acme").await?;
    let default = client(&node, "--tenant default").await?;
    assert_eq!(recipients(&operator).await?.len(), 4);
    assert_eq!(recipients(&acme).await?, ["typo@acme.example"]);
    assert_eq!(
        recipients(&default).await?,
        ["secret@acme.example", "typo@example.org"]
    );
    assert_eq!(
        column(&get(&acme, "/api/v1/messages").await?["refused"], "to"),
        ["typo@acme.example"]
    );

    run(
        &node,
        &[
            "account erase alice@example.org",
            "tenant delete acme",
            "tenant erase acme",
        ],
    )
    .await?;
    assert_eq!(
        recipients(&operator).await?,
        ["relay@far.example", "typo@example.org"]
    );
    let file = fs::read_to_string(node.home.data().join("refusals"))?;
    assert!(
        file.contains("typo@example.org") && !file.contains("alice") && !file.contains("acme"),
        "{file}"
    );

    node.advance_clock(node.settings(|config| config.store.trail_retention) + Duration::from_secs(1));
    assert_eq!(node.run("refusals").await?["items"], json!([]));
    node.stop().await
}

#[tokio::test]
async fn every_node_finds_the_refusals_of_all_that_answer() -> Result<()> {
    let mut cluster = TestCluster::start(env!("CARGO_BIN_EXE_angarium"), &[]).await?;
    for node in cluster.running() {
        let to = format!("{}-typo@example.org", node.name);
        retry("a refusal", async || {
            refuse_recipient(&mut node.smtp().await?, "ann@client.example", &to).await
        })
        .await?;
    }

    let found = async |cluster: &TestCluster, refusals: usize, notes: usize| {
        eventually("all are found", async || {
            let found = cluster.nodes[0]
                .program
                .json("find 5.1.1 --client 127.0.0.0/8")
                .await?;
            let length = |list: &str| found[list].as_array().map(Vec::len);
            Ok(length("refused") == Some(refusals) && length("notes") == Some(notes))
        })
        .await
    };
    found(&cluster, 3, 0).await?;
    cluster.nodes[2].kill().await?;
    found(&cluster, 2, 1).await
}
