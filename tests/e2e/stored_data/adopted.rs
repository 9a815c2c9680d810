//! An account that is being adopted from another server.

use super::*;

#[tokio::test]
async fn a_mirror_keeps_its_numbers_and_a_short_key_signs() -> Result<()> {
    for source in SOURCES {
        let mut stored = Unpacked::new(4, "adopted")?.start(source).await?;
        stored.is_whole().await?;
        assert!(stored.inbox(ALICE).await?.contains_key("old-3"));
        stored.shows(&[("mirror list", "old.example.org")]).await?;

        let status = stored
            .imap("alice")
            .await?
            .ok("STATUS INBOX (MESSAGES UIDNEXT UIDVALIDITY)")
            .await?;
        // A restore skips UIDs, which clients may have seen after the backup.
        if source == Source::Store {
            has(status.text(), &[stored.fact("/status")]);
        }

        let text = format!("From: {ALICE}\r\nSubject: With the old key\r\n\r\nText\r\n");
        let mut client = stored.submission(ALICE, PASSWORD).await?;
        client
            .send_message(ALICE, &["friend@friends.example"], &text)
            .await?;
        has(stored.sent("With the old key").await?.text, &["s=short"]);
        stored.stop().await?;
    }
    Ok(())
}
