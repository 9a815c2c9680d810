//! Sessions, invitations and scheduled mail, from before and since their credentials are recorded.

use std::time::Duration;

use super::*;
use crate::access::makers::accept;

async fn session_status(stored: &Stored) -> Result<u16> {
    let browser = stored.web()?.cookie(stored.fact("/cookie"));
    Ok(browser.get("/api/v1/session").await?.status)
}

#[tokio::test]
async fn an_earlier_invitation_opens_only_an_account_without_a_role() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(5, "invited")?.start(source).await?;
        assert_eq!(accept(&stored, stored.fact("/invitations/bob")).await?, 401);
        assert_eq!(accept(&stored, stored.fact("/invitations/carol")).await?, 200);

        // The session of an administrator cannot lose its role alone, so it still ends after an idle hour.
        assert_eq!(session_status(&stored).await?, 200);
        stored.advance_clock(Duration::from_mins(70));
        assert_eq!(session_status(&stored).await?, 401);
        stored.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_new_role_ends_an_earlier_invitation_also_of_an_account_without_a_password() -> Result<()> {
    let stored = Unpacked::new(5, "invited")?.start(Source::Store).await?;
    stored
        .shows(&[("role set carol@example.org operator", "its invitation has ended")])
        .await?;

    assert_eq!(accept(&stored, stored.fact("/invitations/carol")).await?, 401);
    stored.stop().await
}

#[tokio::test]
async fn what_a_credential_has_made_works_until_it_ends() -> Result<()> {
    for source in SOURCES {
        let mut stored = Unpacked::new(5, "credentials")?.start(source).await?;
        assert_eq!(accept(&stored, stored.fact("/invitations/carol")).await?, 200);

        stored.run(&format!("role set {ALICE} owner")).await?;
        assert_eq!(accept(&stored, stored.fact("/invitations/dave")).await?, 401);

        stored
            .run(&format!("account app-password remove {ALICE} scheduler"))
            .await?;
        stored.run("queue release --domain friends.example").await?;
        stored.sent("With the password").await?;
        stored
            .will_show("queue list --held", "the app password was removed")
            .await?;

        for (days, status) in [(29, 200), (31, 401)] {
            stored.advance_clock(Duration::from_hours(24 * days));
            assert_eq!(session_status(&stored).await?, status, "{days}");
        }
        stored.stop().await?;
    }
    Ok(())
}
