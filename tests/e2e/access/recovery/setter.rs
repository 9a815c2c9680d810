//! A recovery address that an administrator has set works only while that administrator could set the password.

use super::*;

const RECOVERY: &str = "/api/v1/accounts/alice@example.org/recovery";

#[tokio::test]
async fn a_planted_address_and_its_links_end_with_the_administrator() -> Result<()> {
    for (command, goes_on) in [
        (format!("account password {BOB} --no-password"), true),
        (format!("account delete {BOB}"), false),
        (format!("account secure {BOB}"), false),
        (format!("role set {BOB} owner"), false),
    ] {
        let mut provider = MailServer::start(0, |_| None).await?;
        let node = Node::relaying_to(provider.port, &[ALLOWED]).await?;
        node.run(&format!("role set {BOB} help-desk")).await?;
        let desk = browser(&node, BOB).await?;
        desk.put(RECOVERY, json!({"recovery_address": PRIVATE}))
            .await?
            .expect(200)?;
        let confirmation = code_in(&next_mail(&mut provider, "Confirm").await?)?;
        assert_eq!(confirm(&node, &confirmation).await?, 200);
        let link = new_link(&node, &mut provider).await?;

        node.run(&command).await?;
        assert_eq!(shown(&node, ALICE).await?["can_reset"], goes_on, "{command}");
        assert_eq!(reset(&node, &link).await? == 200, goes_on, "{command}");

        if !goes_on {
            set_and_confirm(&node, &mut provider, ALICE).await?;
            assert_eq!(shown(&node, ALICE).await?["can_reset"], true, "{command}");
        }
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn only_those_who_outrank_an_account_see_its_address() -> Result<()> {
    let (node, _provider) = servers(&[]).await?;
    node.run(&format!("role set {BOB} tenant-admin")).await?;
    let administrator = browser(&node, BOB).await?;
    assert_eq!(
        administrator.get(RECOVERY).await?.expect(200)?["recovery_address"],
        PRIVATE
    );

    node.run(&format!("role set {ALICE} operator")).await?;
    administrator.get(RECOVERY).await?.expect(403)?;
    browser(&node, ALICE).await?.get(RECOVERY).await?.expect(200)?;
    node.stop().await
}
