//! A login name, and the restrictions of an account and of credentials, that an earlier program has stored.

use super::*;

#[tokio::test]
async fn login_names_and_restrictions_are_kept() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(5, "restricted")?.start(source).await?;
        stored.is_whole().await?;

        for (command, expected) in [
            ("account show alice@example.org", r#""sending":"banned""#),
            (
                "account show alice@example.org",
                r#"["127.0.0.0/8","::1","192.0.2.0/24"]"#,
            ),
            ("account login-name list", r#""name":"web7_alice""#),
            (
                "account app-password list alice@example.org",
                r#""networks":["198.51.100.0/24"]"#,
            ),
        ] {
            let shown = stored.run(command).await?.to_string();
            assert!(shown.contains(expected), "{command}: {shown}");
        }
        stored.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn restricted_credentials_are_kept() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(5, "programs")?.start(source).await?;
        stored.is_whole().await?;

        for (command, expected) in [
            (
                "account app-password list alice@example.org",
                "change INBOX; send from alice@example.org; add drafts; change calendars; read contacts",
            ),
            (
                "account app-password list alice@example.org",
                r#""last_used":"20"#,
            ),
            (
                "token list",
                "MCP with read, draft, organize, calendar, contacts; read Trash; change Archive",
            ),
            ("token list", r#""valid":true"#),
            ("assistant reads alice@example.org", r#""kind":"folders""#),
        ] {
            let shown = stored.run(command).await?.to_string();
            assert!(shown.contains(expected), "{command}: {shown}");
        }
        stored.stop().await?;
    }
    Ok(())
}
