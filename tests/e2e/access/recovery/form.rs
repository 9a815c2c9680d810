//! The form "Forgot your password?": what it tells, and its limits.

use testkit::{Process, Program};

use super::*;

const QUEUED: &str = "a reset link was queued";
const NOT_SENT: &str = "no reset link was sent";

/// Asks for a link. The answer is always the same, so this returns the line of the log that has the result.
async fn ask(server: &Process, address: &str) -> Result<String> {
    let before = results(server)?.len();
    let answer = server.web()?.post(REQUEST, json!({"address": address})).await?;
    assert_eq!(answer.expect(202)?, json!({"valid_seconds": 1800}));

    eventually("the result is logged", async || {
        Ok(results(server)?.len() > before)
    })
    .await?;
    results(server)?.pop().context("no result")
}

fn results(server: &Process) -> Result<Vec<String>> {
    let log = server.log()?;
    let lines = log
        .lines()
        .filter(|line| line.contains(QUEUED) || line.contains(NOT_SENT));
    Ok(lines.map(str::to_owned).collect())
}

#[tokio::test]
async fn the_answer_is_the_same_for_any_account_and_at_the_limits_of_account_and_tier() -> Result<()> {
    let mut provider = MailServer::start(0, |_| None).await?;
    let route = MailServer::settings(provider.port);
    let tier = "tiers.professional.password_resets=4";
    let program = Program::new(
        PROGRAM,
        &[ALLOWED, tier, "log.level=info", &route[0], &route[1], &route[2]],
    )?;
    program
        .home
        .add_accounts(["alice", "bob"].map(str::to_owned))
        .await?;
    let server = program.serve().await?;
    program.run("tenant limit default --tier professional").await?;

    has(
        ask(&server, "nobody@example.org").await?,
        &[NOT_SENT, "no such account"],
    );
    has(ask(&server, "not an address").await?, &[NOT_SENT]);
    assert_eq!(set_address(&server, ALICE, PRIVATE).await?, 204);
    let confirmation = code_in(&provider.next().await?)?;
    has(
        ask(&server, ALICE).await?,
        &[NOT_SENT, "no confirmed recovery address"],
    );
    assert_eq!(confirm(&server, &confirmation).await?, 200);
    set_and_confirm(&server, &mut provider, BOB).await?;

    for _ in 0..3 {
        has(ask(&server, "Alice@Example.org").await?, &[QUEUED]);
    }
    has(ask(&server, ALICE).await?, &[NOT_SENT, "3 earlier links"]);
    has(ask(&server, BOB).await?, &[QUEUED]);
    has(
        ask(&server, BOB).await?,
        &[NOT_SENT, "organisation gets at most 4"],
    );
    program.run(&format!("account suspend {BOB}")).await?;
    has(ask(&server, BOB).await?, &[NOT_SENT, "suspended"]);

    let code = code_in(&provider.next().await?)?;
    assert_eq!(reset(&server, &format!("{code}0")).await?, 401);
    let log = server.stop().await?;
    assert!(!log.contains(&code) && !log.contains(&confirmation));
    Ok(())
}

#[tokio::test]
async fn a_client_may_ask_only_so_often() -> Result<()> {
    let node = Node::new(&[ALLOWED, "limits.allow=[]", "limits.reset_requests_per_address=2"]).await?;
    let web = node.web()?;
    for (address, expected) in [(ALICE, 202), ("nobody@example.org", 202), (BOB, 429)] {
        web.post(REQUEST, json!({"address": address}))
            .await?
            .expect(expected)?;
    }

    let other = web.source("127.0.0.2")?;
    other.post(REQUEST, json!({"address": BOB})).await?.expect(202)?;
    node.stop().await
}

#[tokio::test]
async fn nothing_works_unless_the_operator_allows_it() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let code = new_link(&node, &mut provider).await?;
    node.home.unset("auth.password_reset");
    node.reload(&[]).await?;

    let web = node.web()?;
    assert_eq!(
        web.get("/api/v1/session/methods").await?.expect(200)?["password_reset"],
        false
    );
    web.post(REQUEST, json!({"address": ALICE})).await?.expect(403)?;
    assert_eq!(reset(&node, &code).await?, 401);
    assert_eq!(set_address(&node, BOB, PRIVATE).await?, 409);
    node.run(&format!("account recovery remove {ALICE}")).await?;
    node.stop().await
}
