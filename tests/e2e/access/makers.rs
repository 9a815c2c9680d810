//! An invitation works only while its maker could set the password.

use super::*;

const DESK: &str = "desk@example.org";

/// The code in the link of an answer.
fn code_in(answer: &Value) -> String {
    answer["link"]
        .as_str()
        .unwrap()
        .rsplit('=')
        .next()
        .unwrap()
        .to_owned()
}

async fn invite(maker: &Http, address: &str) -> Result<String> {
    let response = maker
        .post(&format!("/api/v1/accounts/{address}/invitation"), json!({}))
        .await?;
    assert!(response.status < 300, "{}", response.text());
    Ok(code_in(&response.json()?))
}

pub(crate) async fn accept(node: &Node, code: &str) -> Result<u16> {
    let form = json!({"invitation": code, "password": "seven purple lanterns drift"});
    Ok(node.web()?.post("/api/v1/session/invitation", form).await?.status)
}

async fn node_with_desk() -> Result<Node> {
    let node = Node::new(&[]).await?;
    node.run(&format!("account add {DESK}")).await?;
    node.run(&format!("role set {DESK} help-desk")).await?;
    Ok(node)
}

#[tokio::test]
async fn the_invitation_of_a_help_desk_ends_with_its_power_over_the_account() -> Result<()> {
    for (command, expected) in [
        (format!("account password {DESK} --no-password"), 200),
        (format!("role set {DESK} tenant-admin"), 200),
        (format!("role set {BOB} operator"), 401),
        (format!("role set {BOB} auditor"), 401),
        (format!("role set {DESK} owner"), 401),
        (format!("account suspend {DESK}"), 401),
        (format!("account secure {DESK}"), 401),
        (format!("account delete {DESK}"), 401),
    ] {
        let node = node_with_desk().await?;
        let desk = browser(&node, DESK).await?;
        let code = invite(&desk, BOB).await?;
        desk.delete(SESSION).await?.expect(204)?;

        node.run(&command).await?;
        let shown = node.run(&format!("account show {BOB}")).await?;
        assert_eq!(shown["invitation_void"].is_string(), expected == 401, "{command}");
        assert_eq!(accept(&node, &code).await?, expected, "{command}");
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_invitation_of_a_token_ends_with_it_and_that_of_the_command_line_stays() -> Result<()> {
    let node = Node::new(&[]).await?;
    let created = node.run("token add script --tenant default").await?;
    let of_token = invite(&bearer(&node, &created)?, BOB).await?;
    let of_command = code_in(&node.run(&format!("account invite {ALICE}")).await?);

    node.run(&format!("token delete {}", created["id"].as_str().unwrap()))
        .await?;
    node.run(&format!("role set {ALICE} operator")).await?;
    assert_eq!(accept(&node, &of_token).await?, 401);
    assert_eq!(accept(&node, &of_command).await?, 200);
    node.stop().await
}

#[tokio::test]
async fn the_exposure_of_an_administrator_has_the_invitations_until_it_is_secured() -> Result<()> {
    let node = node_with_desk().await?;
    let desk = browser(&node, DESK).await?;
    invite(&desk, BOB).await?;
    invite(&mint(&node, &desk, json!({"name": "script"})).await?, ALICE).await?;

    for (command, expected) in [("exposure", 2), ("secure", 2), ("exposure", 0)] {
        let answer = node.run(&format!("account {command} {DESK}")).await?.to_string();
        assert_eq!(
            answer.matches("invitation of another account").count(),
            expected,
            "{answer}"
        );
        let names_the_rest = answer.contains("check these with the owner: changes as an administrator");
        assert_eq!(names_the_rest, command == "secure", "{answer}");
    }
    node.stop().await
}

#[tokio::test]
async fn administrators_who_secure_their_own_account_get_a_link_that_works() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(&format!("role set {ALICE} operator")).await?;
    let token = mint(&node, &browser(&node, ALICE).await?, json!({"name": "script"})).await?;

    let secured = token
        .post(&format!("/api/v1/accounts/{ALICE}/secure"), json!({}))
        .await?;
    assert_eq!(status(&token).await?, 401);
    assert_eq!(accept(&node, &code_in(&secured.expect(200)?)).await?, 200);
    node.stop().await
}
