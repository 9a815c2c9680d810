//! The spam filter that learns: files, deliveries, IMAP, the REST API and the sweeper.

use std::{fs, time::Duration};

use anyhow::Result;
use serde_json::{Value, json};
use store::read::filter::{each_training, next_forget};
use testkit::{Home, Node, Program, eventually};

use crate::{api::text, program};

const ALICE: &str = "alice@example.org";
const SPAM: &str = "From: x@remote.example\r\nSubject: refinance\r\n\r\ncheap pills\r\n";
const HAM: &str = "From: y@remote.example\r\nSubject: agenda\r\n\r\nmeeting notes\r\n";

fn program_of(home: &Home) -> Result<Program> {
    let mut program = program(&[])?;
    program.home = home.clone();
    Ok(program)
}

/// Learns so many files as an mbox has them, each with a text at its end.
async fn learn(program: &Program, class: &str, count: usize, end: &str, options: &str) -> Result<String> {
    let message = if class == "spam" { SPAM } else { HAM }.replace('\r', "");
    let mut line = format!("filter learn {class}");
    for number in 0..count {
        let path = program.home.path().join(format!("{class}{number}"));
        fs::write(
            &path,
            format!("From {number} Thu Aug 22 12:36:23 2002\n{message}{end}"),
        )?;
        line += &format!(" {}", path.display());
    }
    program.run(&format!("{line} {options}")).await
}

async fn score(program: &Program, account: &str, message: &str) -> Result<f64> {
    Ok(program
        .run_with(&format!("filter score --account {account}"), message)
        .await?
        .trim()
        .parse()?)
}

async fn counts(node: &Node) -> Result<Value> {
    let shown = node.run(&format!("filter show {ALICE}")).await?;
    Ok(json!([shown["ham"], shown["spam"]]))
}

#[tokio::test]
async fn files_train_it_and_junk_is_filed_with_its_reasons() -> Result<()> {
    let home = Home::new(&[]).await?;
    let (program, account) = (program_of(&home)?, format!("--account {ALICE}"));
    learn(&program, "ham", 30, "", &account).await?;
    assert_eq!(score(&program, ALICE, SPAM).await?, 0.5);
    let node = Node::start(&home).await?;
    let mut smtp = node.smtp().await?;
    smtp.deliver(ALICE, SPAM).await?;
    node.has("alice", 1).await?;
    learn(&program, "spam", 10, "", &account).await?;
    assert!(score(&program, ALICE, SPAM).await? > 0.95 && score(&program, ALICE, HAM).await? < 0.05);
    assert_eq!(score(&program, "bob@example.org", SPAM).await?, 0.5);

    let id = smtp.deliver(ALICE, SPAM).await?;
    smtp.deliver(ALICE, HAM).await?;
    node.has("alice", 3).await?;
    let mut imap = node.imap("alice").await?;
    assert_eq!(imap.select("Junk").await?.len(), 1);
    let header = imap.ok("FETCH 1 BODY.PEEK[HEADER]").await?.text();
    assert!(header.contains("X-Angarium-Filter: junk; score="), "{header}");
    let explained = program.run(&format!("filter explain {id}")).await?;
    assert!(
        explained.contains("'refinance' in the subject: in 10 of your junk messages, in no other"),
        "{explained}"
    );

    // An operator sees the verdict, but needs another scope for the words.
    let path = format!("/api/v1/accounts/{ALICE}/messages/{id}/verdict");
    let api = node.api("operator").await?;
    api.get(&path).await?.expect(403)?;
    let trail = api.get(&format!("/api/v1/messages/{id}/trail")).await?.text();
    assert!(
        trail.contains("takes it for junk") && !trail.contains("pills"),
        "{trail}"
    );
    let api = node.api("reader --scope mail:read --expires 1d").await?;
    assert_eq!(api.get(&path).await?.expect(200)?["mailbox"], "Junk");
    api.get(&path.replace("alice", "bob")).await?.expect(404)?;

    let before = score(&program, ALICE, HAM).await?;
    imap.select("INBOX").await?;
    imap.ok("UID MOVE 2 Junk").await?;
    assert!(score(&program, ALICE, HAM).await? > before);
    imap.select("Junk").await?;
    imap.ok("UID MOVE 2 INBOX").await?;
    assert_eq!(score(&program, ALICE, HAM).await?, before);

    node.run("tenant limit default --features api").await?;
    smtp.deliver(ALICE, SPAM).await?;
    node.has("alice", 4).await?;
    assert_eq!(imap.select("Junk").await?.len(), 1);
    program.run(&format!("filter forget {ALICE}")).await?;
    assert_eq!(counts(&node).await?, json!([0, 0]));
    drop((smtp, imap));
    node.stop().await
}

#[tokio::test]
async fn the_model_of_the_server_serves_accounts_without_one() -> Result<()> {
    let node = Node::new(&[]).await?;
    let program = program_of(&node.home)?;
    let words: String = (0..900).map(|number| format!("w{number}\n")).collect();
    let printed = learn(&program, "ham", 60, &words, "--server").await?;
    assert!(
        printed.matches("done:").count() == 1 && printed.contains("(60 items)"),
        "{printed}"
    );
    assert_eq!(
        program
            .run("audit list")
            .await?
            .matches("train the spam filter")
            .count(),
        2
    );
    learn(&program, "spam", 10, "", "--server").await?;
    assert_eq!(program.json("filter server show").await?["ham"], 60);
    let id = node.smtp().await?.deliver(ALICE, SPAM).await?;
    node.has("alice", 1).await?;
    let explained = program.json(&format!("filter explain {id}")).await?;
    assert!(
        explained["mailbox"] == "Junk" && text(&explained, "/verdict")?.contains("server's"),
        "{explained}"
    );
    assert_eq!(counts(&node).await?, json!([0, 0]));

    node.reload(&["imap.junk_retention=1d"]).await?;
    node.advance_clock(Duration::from_hours(36));
    node.kill("/store/sweeper").await?;
    eventually("expired junk is learned", async || {
        Ok(counts(&node).await? == json!([0, 1]))
    })
    .await?;
    program.run("filter server forget").await?;
    assert_eq!(score(&program, ALICE, SPAM).await?, 0.5);
    node.stop().await
}

#[tokio::test]
async fn it_learns_from_the_owner_until_the_account_is_deleted() -> Result<()> {
    let node = Node::new(&[]).await?;
    for _ in 0..4 {
        node.smtp().await?.deliver(ALICE, HAM).await?;
    }
    node.has("alice", 4).await?;
    let mut imap = node.imap("alice").await?;
    imap.select("INBOX").await?;
    imap.ok("FETCH 1 BODY[]").await?;
    imap.ok("COPY 2 Junk").await?;
    imap.ok("SETACL INBOX bob@example.org lrs").await?;
    let mut bob = node.imap("bob").await?;
    bob.select("\"Other Users/alice@example.org/INBOX\"").await?;
    bob.ok("STORE 3 +FLAGS (\\Seen)").await?;
    assert_eq!(counts(&node).await?, json!([1, 1]));
    drop((imap, bob));

    let api = node
        .api("mail --scope mail:read --scope mail:write --expires 1d")
        .await?;
    let path = format!("/api/v1/accounts/{ALICE}");
    let newest = text(
        &api.get(&format!("{path}/messages")).await?.expect(200)?,
        "/items/0/id",
    )?;
    api.json(
        "PATCH",
        &format!("{path}/messages/{newest}/flags"),
        json!({"add": ["$answered"]}),
    )
    .await?
    .expect(200)?;
    assert_eq!(counts(&node).await?, json!([2, 1]));
    api.post(
        &format!("{path}/messages/{newest}/move"),
        json!({"mailbox": "Junk"}),
    )
    .await?
    .expect(200)?;
    assert_eq!(counts(&node).await?, json!([1, 2]));
    for (method, is_shared) in [("PUT", true), ("DELETE", false)] {
        assert_eq!(
            api.send(method, &format!("{path}/filter/sharing"), "")
                .await?
                .expect(200)?["shared"],
            is_shared
        );
    }

    let models = || {
        let mut models = Vec::new();
        each_training(&node.server.store.snapshot(), |model, _| models.push(model)).map(|()| models)
    };
    let model = models()?[0];
    node.run(&format!("account delete {ALICE} --now")).await?;
    // It begins a round when it starts.
    node.kill("/store/sweeper").await?;
    eventually("the training is removed", async || Ok(models()?.is_empty())).await?;
    assert!(next_forget(&node.server.store.snapshot(), model)?.is_none());
    node.stop().await
}
