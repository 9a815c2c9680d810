//! What administrators have set up still applies.

use aws_lc_rs::hmac;
use data_encoding::BASE32_NOPAD;

use super::*;

const SESSION: &str = "/api/v1/session";

#[tokio::test]
async fn tokens_sessions_and_second_factors_log_in() -> Result<()> {
    for source in SOURCES {
        let stored = Stored::plain(4, source).await?;
        let web = stored.web()?;
        for (client, expected) in [
            (web.bearer(stored.fact("/token")), "billing"),
            (web.bearer(stored.fact("/tenant_token")), "acme"),
            (web.cookie(stored.fact("/cookie")), ALICE),
        ] {
            has(client.get(SESSION).await?.expect(200)?, &[expected]);
        }

        let log_in = async |code: Option<&str>| {
            let login = json!({"address": "operator@example.org", "password": PASSWORD, "code": code});
            web.post(SESSION, login).await
        };
        log_in(None).await?.expect(202)?;
        let recovery_code = stored.fact("/second_factor/recovery_code");
        has(log_in(Some(recovery_code)).await?.expect(200)?, &["operator"]);
        stored.set_time(stored.time);
        let code = totp(stored.fact("/second_factor/secret"), stored.time)?;
        has(log_in(Some(&code)).await?.expect(200)?, &["operator"]);

        stored
            .shows(&[
                ("role list", "domain-admin@example.org"),
                (&format!("account history {ALICE}"), "127.0.0.1"),
            ])
            .await?;
        stored.stop().await?;
    }
    Ok(())
}

/// The code of the next time step, which is accepted for at least a minute. RFC 6238
fn totp(secret: &str, now: Timestamp) -> Result<String> {
    let secret = BASE32_NOPAD.decode(secret.as_bytes())?;
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &secret);
    let tag = hmac::sign(&key, &(now.as_secs() / 30 + 1).to_be_bytes());

    let offset = usize::from(tag.as_ref()[19] & 15);
    let number = u32::from_be_bytes(tag.as_ref()[offset..offset + 4].try_into()?);
    Ok(format!("{:06}", (number & 0x7fff_ffff) % 1_000_000))
}

#[tokio::test]
async fn tenants_keep_their_limits_and_domains() -> Result<()> {
    for source in SOURCES {
        let stored = Stored::plain(4, source).await?;
        stored
            .shows(&[
                ("tenant show acme", "professional"),
                ("tenant policy show acme", "junk"),
                ("tenant erasures", "erased"),
                ("domain branding show acme.example", "Acme"),
                ("domain pending --tenant acme", "shop.example"),
            ])
            .await?;
        stored.run("tenant restore deleted").await?;

        let mut smtp = stored.smtp().await?;
        smtp.ask("MAIL FROM:<friend@friends.example>", "250 ").await?;
        smtp.ask("RCPT TO:<carol@acme.example>", "452 4.2.2").await?;
        drop(smtp);

        // The stored answer is encrypted with a key that is derived from the request.
        let client = stored.web()?.bearer(stored.fact("/tenant_token"));
        let client = client
            .header("idempotency-key", "first")
            .header("content-type", "application/json");
        let repeated = client
            .send("POST", "/api/v1/domains", r#"{"domain": "shop.example"}"#)
            .await?;
        assert_eq!(repeated.json()?, stored.facts["idempotent_answer"]);
        stored.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_held_post_reaches_the_members_of_its_list() -> Result<()> {
    for source in SOURCES {
        let mut stored = Stored::plain(4, source).await?;
        let held = stored.run("mailing-list held team@example.org").await?;
        let id = held[0]["message"].as_str().with_context(|| held.to_string())?;

        stored
            .run(&format!("mailing-list approve team@example.org {id}"))
            .await?;
        has(
            stored.sent("Subject: Awaits approval").await?.text,
            &["List-Id", "Team"],
        );
        stored
            .will_show(&format!("mail list {BOB}"), "Awaits approval")
            .await?;
        stored.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn archives_holds_and_reports_are_kept() -> Result<()> {
    for source in SOURCES {
        let stored = Stored::plain(4, source).await?;
        stored
            .shows(&[
                ("archive search Archived", "Archived"),
                ("retention show", "Trash"),
                ("hold list", "tax-audit"),
                ("account erasures", "finished"),
                ("dmarc reports example.org", "friends.example"),
            ])
            .await?;

        let mut shell = stored.shell().await?;
        shell.refused(&format!("account delete {BOB}"), "hold").await?;
        stored.stop().await?;
    }
    Ok(())
}
