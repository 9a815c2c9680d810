//! Searches with the index, and long ones. The keys and replies are tested by transcripts.

use std::{fs, path::PathBuf};

use anyhow::Result;
use testkit::{Imap, Node, eventually};

/// The first block of the only index, if it has this word.
pub(crate) fn block_with(node: &Node, word: &str) -> Option<PathBuf> {
    let mut accounts = fs::read_dir(node.home.data().join("search")).ok()?;
    let path = accounts.next()?.ok()?.path().join("0");
    String::from_utf8_lossy(&fs::read(&path).ok()?)
        .contains(word)
        .then_some(path)
}

/// Waits until it has.
async fn indexed(node: &Node, word: &str) -> Result<PathBuf> {
    let block = || block_with(node, word);
    eventually("the word is indexed", async || Ok(block().is_some())).await?;
    Ok(block().unwrap())
}

async fn check(imap: &mut Imap) -> Result<()> {
    for (keys, expected) in [
        ("BODY ord2", "2,20"),
        ("BODY \"d7 and\" NOT BODY \"d7 end\"", "7"),
        ("SUBJECT 1 NOT TEXT \"subject: no. 10\"", "1,11:19"),
        ("OR HEADER X-A 3 HEADER X-B 4", "3,13"),
    ] {
        let reply = imap.ok(&format!("SEARCH RETURN (ALL) {keys}")).await?.text();
        assert!(reply.contains(&format!(" ALL {expected}\r\n")), "{keys}: {reply}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn results_are_the_same_whatever_happens_to_the_index() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    for number in 1..=20 {
        let message = format!("Subject: no. {number}\r\nX-A: {number}\r\n\r\nword{number} and end\r\n");
        imap.append("INBOX", message).await?;
    }
    imap.ok("SELECT INBOX").await?;
    check(&mut imap).await?;
    let block = indexed(&node, "WORD20").await?;
    imap.ok("MOVE 1:* Archive").await?;
    imap.ok("SELECT Archive").await?;
    check(&mut imap).await?;

    for item in ["EMAILID", "THREADID"] {
        let reply = imap.ok(&format!("FETCH 5 {item}")).await?.text();
        let id = reply.split(['(', ')']).nth(2).unwrap();
        assert_eq!(
            imap.ok(&format!("SEARCH {item} {id}")).await?.data,
            [b"* SEARCH 5\r\n"]
        );
    }

    fs::write(block, "damaged")?;
    check(&mut imap).await?;
    indexed(&node, "WORD20").await?;

    imap.append("Archive", "\r\nlatecomer\r\n").await?;
    assert_eq!(imap.ok("SEARCH BODY come").await?.data, [b"* SEARCH 21\r\n"]);
    node.run("mailbox reindex alice@example.org").await?;
    indexed(&node, "LATECOMER").await?;
    check(&mut imap).await?;
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_search_takes_many_turns_and_ends_with_its_session() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    imap.append("INBOX", "\r\na b".repeat(1000)).await?;
    imap.ok("SELECT INBOX").await?;
    for _ in 0..33 {
        imap.ok("UID COPY 1:1024 INBOX").await?;
    }
    // The reply is larger than the output of one turn.
    let all: String = (1..=24 * 1024).map(|number| format!(" {number}")).collect();
    assert!(imap.ok("SORT (SIZE) UTF-8 ALL").await?.data == [format!("* SORT{all}\r\n").as_bytes()]);

    // The index cannot answer these keys, and each message takes a turn.
    let keys = " BODY \"a b\"".repeat(256);
    imap.ok("SEARCH RETURN (SAVE) 1").await?;
    let session = node.session_of("imap", imap.socket().local_addr()?).await?;
    imap.send(format!("t SEARCH RETURN (SAVE) 1:400{keys}\r\n"))
        .await?;
    assert_eq!(imap.read().await?, b"* OK still searching\r\n");
    node.kill(&session.path).await?;
    // It goes on if the session was killed between two turns.
    let count = if imap.reply().await?.is_ok() { 400 } else { 0 };
    let saved = imap.ok("SEARCH RETURN (COUNT) $").await?.text();
    assert!(saved.contains(&format!("COUNT {count}\r\n")), "{saved}");

    let mut shell = node.shell().await?;
    imap.send(format!("t SEARCH{keys}\r\n")).await?;
    let mut line = imap.read().await?;
    shell.run("account suspend alice@example.org").await?;
    while line == b"* OK still searching\r\n" {
        line = imap.read().await?;
    }
    assert!(line.starts_with(b"* BYE"));
    assert_eq!(imap.read().await?, b"");
    node.stop().await
}
