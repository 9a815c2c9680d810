//! Names, groups, rules for many accounts, and deletions that can be undone.

use super::*;
use crate::exactly_once::count;

#[tokio::test]
async fn groups_and_rules_are_kept_and_deletions_can_be_undone() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(4, "people")?.start(source).await?;
        stored
            .shows(&[
                (&format!("account show {ALICE}"), "Alice Miller"),
                ("group show desk@example.org", ALICE),
                ("whatif --to alice@old.example", ALICE),
                ("sender list", "pest.example"),
                ("sieve global list", "before"),
                ("account deleted", "gone@example.org"),
            ])
            .await?;

        let mut imap = stored.imap("alice").await?;
        let shared = imap
            .ok("STATUS \"Other Users/desk@example.org/INBOX\" (MESSAGES UNSEEN)")
            .await?;
        has(shared.text(), &["MESSAGES 1 UNSEEN 0"]);

        stored.run(&format!("mail undelete {ALICE}")).await?;
        assert_eq!(count(&mut imap, "Lost").await?, 1);
        stored.run("account undelete gone@example.org").await?;
        assert_eq!(count(&mut stored.imap("gone").await?, "INBOX").await?, 1);

        stored.run("check store").await?;
        stored.node.stop().await?;
    }
    Ok(())
}
