//! The second factor.

use std::time::{Duration, UNIX_EPOCH};

use aws_lc_rs::hmac;

use super::*;

pub(super) const TOTP: &str = "/api/v1/session/totp";

/// The code of the next time step, which a server whose clock is so many seconds ahead accepts for at least a minute.
pub(super) fn code(secret: &str, ahead: u64) -> String {
    let secret = data_encoding::BASE32_NOPAD.decode(secret.as_bytes()).unwrap();
    let step = (UNIX_EPOCH.elapsed().unwrap().as_secs() + ahead) / 30 + 1;
    let tag = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &secret),
        &step.to_be_bytes(),
    );
    let rest = &tag.as_ref()[usize::from(tag.as_ref()[19] & 15)..];
    format!(
        "{:06}",
        (u32::from_be_bytes(*rest.first_chunk().unwrap()) & 0x7fff_ffff) % 1_000_000
    )
}

/// Turns it on. Returns the secret, the code that was used, and the recovery codes.
pub(super) async fn enable(alice: &Http) -> Result<(String, String, Vec<String>)> {
    let proposed = alice.post(TOTP, json!({})).await?.expect(200)?;
    let secret = proposed["secret"].as_str().unwrap();
    let put = async |password: &str, code: &str| {
        alice
            .put(
                TOTP,
                json!({"secret": secret, "code": code, "password": password}),
            )
            .await
    };
    put("wrong", &code(secret, 0)).await?.expect(403)?;
    put(PASSWORD, "wrong").await?.expect(403)?;
    let used = code(secret, 0);
    let codes = put(PASSWORD, &used).await?.expect(200)?["recovery_codes"].take();
    put(PASSWORD, &code(secret, 0)).await?.expect(409)?;
    Ok((secret.to_owned(), used, serde_json::from_value(codes)?))
}

pub(super) async fn log_in(node: &Node, code: &str) -> Result<u16> {
    let response = node
        .web()?
        .post(
            SESSION,
            json!({"address": ALICE, "password": PASSWORD, "code": code}),
        )
        .await?;
    assert_eq!(response.cookie().is_some(), response.status == 200);
    Ok(response.status)
}

#[tokio::test]
async fn a_code_works_once_and_cannot_be_guessed() -> Result<()> {
    let node = Node::new(&[]).await?;
    let (alice, other) = (browser(&node, ALICE).await?, browser(&node, ALICE).await?);
    let (secret, used, recovery) = enable(&alice).await?;
    assert_eq!((status(&alice).await?, status(&other).await?), (200, 401));
    assert_eq!(
        (log_in(&node, "").await?, log_in(&node, &used).await?),
        (202, 401)
    );
    node.advance_clock(Duration::from_secs(300));
    for code in [&code(&secret, 300), &recovery[0]] {
        let statuses: [u16; 3] =
            tokio::try_join!(log_in(&node, code), log_in(&node, code), log_in(&node, code))?.into();
        assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 1);
        assert_eq!(log_in(&node, code).await?, 401);
    }
    assert_eq!(log_in(&node, &recovery[1]).await?, 200);
    for _ in 0..5 {
        assert_eq!(log_in(&node, "wrong").await?, 401);
    }
    assert_eq!(log_in(&node, &recovery[2]).await?, 429);
    node.advance_clock(Duration::from_secs(61));
    assert_eq!(log_in(&node, &recovery[2]).await?, 200);
    for (code, status) in [(&recovery[2], 403), (&recovery[3], 204)] {
        alice
            .json("DELETE", TOTP, json!({"password": PASSWORD, "code": code}))
            .await?
            .expect(status)?;
    }
    assert_eq!(log_in(&node, "").await?, 200);
    node.stop().await
}

#[tokio::test]
async fn mail_programs_need_app_passwords_until_a_reset() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = browser(&node, ALICE).await?;
    let account = format!("/api/v1/accounts/{ALICE}");
    let created = alice
        .post(&format!("{account}/app-passwords"), json!({"name": "phone"}))
        .await?
        .expect(201)?;
    let app_password = created["app_password"].as_str().unwrap();
    alice
        .post(SESSION, json!({"address": ALICE, "password": app_password}))
        .await?
        .expect(401)?;
    enable(&alice).await?;
    alice.delete(&format!("{account}/totp")).await?.expect(403)?;
    assert_eq!(mail_logins(&node).await?, ["535", "535"]);
    node.submission(ALICE, app_password).await?;
    for (password, status) in [(PASSWORD, 401), (app_password, 207)] {
        let dav = node.web()?.basic(ALICE, password).header("depth", "0");
        assert_eq!(dav.send("PROPFIND", "/dav/", "").await?.status, status);
    }

    let home = node.home.clone();
    node.stop().await?;
    let node = Node::start(&home).await?;
    assert_eq!(mail_logins(&node).await?, ["535", "535"]);
    let desk = node.api("desk --role help-desk").await?;
    desk.delete(&format!("{account}/totp")).await?.expect(200)?;
    assert_eq!(mail_logins(&node).await?, ["235", "235"]);
    node.stop().await
}

/// The reply codes for the password of the account with PLAIN and with SCRAM.
pub(super) async fn mail_logins(node: &Node) -> Result<[String; 2]> {
    let command = testkit::plain(ALICE, PASSWORD);
    let plain = node.starttls("submission").await?.command(&command).await?;
    let scram = crate::login::scram_submission(node, ALICE, PASSWORD).await?;
    Ok([plain, scram].map(|reply| reply[..3].to_owned()))
}
