//! What the app keeps for a user.

use super::{users::jmap, *};

#[tokio::test]
async fn preferences_and_search_rules_stay() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(4, "preferences")?.start(source).await?;
        stored.is_whole().await?;

        let preferences = jmap(&stored, "Preferences/get", json!({})).await?;
        assert_eq!(preferences["list"], json!([{"id": "singleton", "theme": "dark"}]));
        let rules = jmap(&stored, "SearchRule/get", json!({})).await?;
        assert_eq!(rules["list"][0]["filter"], json!({"subject": "bill"}));
        stored.stop().await?;
    }
    Ok(())
}
