//! A TLS report, strict policies and a publication that an earlier program has stored.

use super::*;

#[tokio::test]
async fn the_report_is_shown_and_the_policy_stays_strict() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(4, "enforced")?.start(source).await?;

        let reports = stored.run("tls reports example.org").await?;
        assert_eq!(reports["failures"][0]["sessions"], 2);
        assert!(
            stored
                .run("domain dns example.org")
                .await?
                .to_string()
                .contains("p=reject")
        );
        stored.run("domain release example.org").await?;
        stored.stop().await?;
    }
    Ok(())
}
