//! The versions of a draft that a mail client has replaced are not deleted mail.

use anyhow::Result;
use testkit::{Imap, Node, PASSWORD, eventually};

fn draft(id: &str, to: &str, subject: &str) -> String {
    format!(
        "From: alice@example.org\r\nTo: {to}\r\nMessage-ID: <{id}@example.org>\r\nSubject: {subject}\r\n\r\nHello\r\n"
    )
}

async fn delete_first_draft(imap: &mut Imap) -> Result<()> {
    for command in ["SELECT Drafts", "STORE 1 +FLAGS \\Deleted", "CLOSE"] {
        imap.ok(command).await?;
    }
    Ok(())
}

async fn deleted_subjects(node: &Node) -> Result<Vec<String>> {
    let rows = node.run("mail deleted alice@example.org").await?;
    let rows = rows.as_array().unwrap().iter();
    Ok(rows
        .map(|row| row["subject"].as_str().unwrap().to_owned())
        .collect())
}

async fn keeps(node: &Node, messages: u64) -> Result<()> {
    eventually("the replaced drafts are forgotten", async || {
        let rows = node.run("space deleted").await?;
        Ok(rows[0]["messages"].as_u64().unwrap_or(0) == messages)
    })
    .await
}

#[tokio::test]
async fn only_the_last_version_of_a_deleted_draft_is_kept() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    imap.append("Drafts", draft("one", "bob@example.org", "Plan"))
        .await?;
    for subject in ["Holiday", "Journey"] {
        imap.append("Drafts", draft("one", "carol@example.org", subject))
            .await?;
        delete_first_draft(&mut imap).await?;
    }
    assert!(deleted_subjects(&node).await?.is_empty());

    delete_first_draft(&mut imap).await?;
    assert_eq!(deleted_subjects(&node).await?, ["Journey"]);
    keeps(&node, 1).await?;
    node.run("check store").await?;
    node.stop().await
}

#[tokio::test]
async fn a_version_with_a_new_message_id_replaces_only_the_draft_that_it_continues() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    imap.append("Drafts", draft("other", "bob@example.org", "Invoice"))
        .await?;
    imap.append("Drafts", draft("one", "bob@example.org", "Holi"))
        .await?;
    delete_first_draft(&mut imap).await?;

    // This client deletes the previous version first, and at last stores what it has sent.
    delete_first_draft(&mut imap).await?;
    let both = "bob@example.org, carol@example.org";
    imap.append("Drafts", draft("two", both, "Holiday")).await?;
    imap.append("Sent", draft("three", both, "Holiday")).await?;
    delete_first_draft(&mut imap).await?;

    assert_eq!(deleted_subjects(&node).await?, ["Invoice"]);
    keeps(&node, 1).await?;
    node.stop().await
}

#[tokio::test]
async fn another_text_does_not_replace_a_draft() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    let signature = "Alice Smith, Head of Sales, Example Limited";
    let refusal = draft("one", "bob@example.org", "Wedding").replace("Hello", &format!("No. {signature}"));
    imap.append("Drafts", refusal).await?;
    delete_first_draft(&mut imap).await?;
    let other = draft("two", "bob@example.org", "Wedding").replace("Hello", &format!("Yes. {signature}"));
    imap.append("Sent", other).await?;

    assert_eq!(deleted_subjects(&node).await?, ["Wedding"]);
    node.stop().await
}

#[tokio::test]
async fn a_version_without_the_files_does_not_replace_the_one_that_has_them() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    let complete = draft("one", "bob@example.org", "Photos");
    let with_file = format!("Content-Disposition: attachment\r\n{complete}");
    imap.append("Drafts", &with_file).await?;
    imap.append("Drafts", format!("X-Draft-Files: list\r\n{complete}"))
        .await?;
    delete_first_draft(&mut imap).await?;
    assert_eq!(deleted_subjects(&node).await?, ["Photos"]);

    // Mail clients save the text alone without that field too, or with another file.
    imap.append("Drafts", complete).await?;
    imap.append("Drafts", with_file.replace("Hello", "Other")).await?;
    assert_eq!(deleted_subjects(&node).await?, ["Photos"]);

    imap.append("Drafts", with_file).await?;
    assert!(deleted_subjects(&node).await?.is_empty());
    node.stop().await
}

#[tokio::test]
async fn under_a_legal_hold_every_version_is_deleted_mail() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    node.run("hold add audit --account alice@example.org").await?;
    for subject in ["Plan", "Holiday"] {
        imap.append("Drafts", draft("one", "bob@example.org", subject))
            .await?;
    }
    delete_first_draft(&mut imap).await?;

    assert_eq!(deleted_subjects(&node).await?, ["Plan"]);
    node.stop().await
}

#[tokio::test]
async fn a_version_without_the_files_cannot_be_sent() -> Result<()> {
    const ALICE: &str = "alice@example.org";
    let node = Node::new(&[]).await?;
    let mut client = node.submission(ALICE, PASSWORD).await?;
    let complete = draft("one", ALICE, "Photos");

    let outline = format!("X-Draft-Files: list\r\n{complete}");
    let reply = client.send_message(ALICE, &[ALICE], &outline).await?;
    assert!(reply.contains("lacks its attachments"), "{reply}");

    let without_body = format!("From: {ALICE}\r\nX-Draft-Files: list\r\n");
    let reply = client.send_message(ALICE, &[ALICE], &without_body).await?;
    assert!(reply.contains("lacks its attachments"), "{reply}");

    // A mail client has composed the draft anew: the field is gone, and the note is an ordinary attachment.
    let with_note = format!(
        "From: {ALICE}\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nHello\r\n--b\r\n\
         Content-Disposition: attachment; filename=\"Not yet.angarium-draft.txt\"\r\n\r\na.pdf\r\n--b--\r\n"
    );
    let reply = client.send_message(ALICE, &[ALICE], &with_note).await?;
    assert!(reply.contains("lacks its attachments"), "{reply}");

    let mentioning = format!("{complete}X-Draft-Files: list\r\n");
    let reply = client.send_message(ALICE, &[ALICE], &mentioning).await?;
    assert!(reply.starts_with("250"), "{reply}");
    node.stop().await
}
