//! Mail that is to be sent later.

use std::time::Duration;

use anyhow::{Context as _, Result};
use message::CommandId;
use serde_json::{Value, json};
use store::{
    command::{Command, DEFAULT_TENANT, Proposal, Save},
    key::credential::PROVENANCES,
    read::outbound::all_saved,
};
use testkit::{Http, Node, PASSWORD, eventually, message_id};

use super::{ALICE, app_password, remove_app_password};
use crate::has;

const TEAM: &str = "team@example.org";
const ADD_TEAM: &str = "group add team@example.org alice@example.org --mailbox --send-as";
const LEAVE_TEAM: &str = "group member remove team@example.org alice@example.org";

/// Schedules a message for Bob over SMTP. Returns the command that makes it due.
pub(super) async fn schedule(node: &Node, password: &str, sender: &str, author: &str) -> Result<String> {
    let mut smtp = node.submission(ALICE, password).await?;
    smtp.ask(&format!("MAIL FROM:<{sender}> HOLDFOR=3600"), "250")
        .await?;
    smtp.dialogue("RCPT TO:<bob@example.org> => 250\nDATA => 354")
        .await?;

    let reply = smtp
        .command(&format!("From: {author}\r\nSubject: Later\r\n\r\nHi\r\n."))
        .await?;
    Ok(format!("queue release {}", message_id(&reply)?))
}

async fn wait_for_hold(node: &Node, reason: &str) -> Result<()> {
    eventually(reason, async || {
        Ok(node.run("queue why").await?.to_string().contains(reason))
    })
    .await
}

#[tokio::test]
async fn smtp_mail_of_a_removed_app_password_is_held_until_an_administrator_decides() -> Result<()> {
    let node = Node::new(&[]).await?;
    let password = app_password(&node, "phone").await?;
    let release = schedule(&node, &password, ALICE, ALICE).await?;

    remove_app_password(&node, "phone").await?;
    app_password(&node, "phone").await?;
    node.run(&release).await?;
    wait_for_hold(&node, "the app password was removed").await?;
    let notice = String::from_utf8(node.mail("alice", 1).await?.remove(0))?;
    has(
        notice,
        &[
            "Subject: Not sent: Later",
            "the app password was removed",
            "held in the queue",
        ],
    );
    node.has("bob", 0).await?;

    // The first ends only the hold, because the time has not come.
    node.run(&release).await?;
    node.run(&release).await?;
    node.has("bob", 1).await?;
    node.has("alice", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn smtp_mail_leaves_after_the_end_of_another_credential() -> Result<()> {
    let node = Node::new(&[]).await?;
    let password = app_password(&node, "laptop").await?;
    app_password(&node, "phone").await?;
    let release = schedule(&node, &password, ALICE, ALICE).await?;

    remove_app_password(&node, "phone").await?;
    node.run(&release).await?;
    node.has("bob", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn smtp_mail_as_a_team_needs_the_membership() -> Result<()> {
    for (sender, author) in [(TEAM, ALICE), (ALICE, TEAM)] {
        let node = Node::new(&[]).await?;
        node.run(ADD_TEAM).await?;
        let as_member = schedule(&node, PASSWORD, sender, author).await?;
        let as_leaver = schedule(&node, PASSWORD, sender, author).await?;

        node.run(&as_member).await?;
        node.has("bob", 1).await?;

        node.run(LEAVE_TEAM).await?;
        node.run(&as_leaver).await?;
        wait_for_hold(&node, "may no longer send as team@example.org").await?;
        node.has("bob", 1).await?;
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn mail_without_a_record_of_its_credential_needs_only_the_membership() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(ADD_TEAM).await?;
    let password = app_password(&node, "phone").await?;
    let own = schedule(&node, &password, ALICE, ALICE).await?;
    let as_team = schedule(&node, &password, TEAM, TEAM).await?;

    // As if an older version had accepted both.
    let store = &node.server.store;
    let records = all_saved(&store.snapshot(), &PROVENANCES, DEFAULT_TENANT, None, 10)?.rows;
    assert_eq!(records.len(), 2);
    for (number, (name, _)) in (1..).zip(records) {
        let delete = Command::Save(Save::delete(&PROVENANCES, DEFAULT_TENANT, &name));
        let id = CommandId::from_bytes([number; 16]);
        store
            .propose(Proposal::new(id, id.id().timestamp(), delete))
            .await?;
    }

    remove_app_password(&node, "phone").await?;
    node.run(LEAVE_TEAM).await?;
    node.run(&as_team).await?;
    wait_for_hold(&node, "may no longer send as team@example.org").await?;
    node.run(&own).await?;
    node.has("bob", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn mail_from_a_mask_leaves() -> Result<()> {
    let node = Node::new(&[]).await?;
    let added = node.run(&format!("mask add {ALICE} --for shop.example")).await?;
    let mask = added["mask"].as_str().context("no mask")?;

    node.run(&schedule(&node, PASSWORD, mask, mask).await?).await?;
    node.has("bob", 1).await?;
    node.stop().await
}

/// A JMAP client of Alice.
struct Jmap {
    http: Http,
    account: Value,
}

impl Jmap {
    async fn new(http: Http) -> Result<Self> {
        let mut session = http.get("/.well-known/jmap").await?.expect(200)?;
        let account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].take();
        Ok(Self { http, account })
    }

    async fn call(&self, method: &str, mut arguments: Value) -> Result<Value> {
        arguments["accountId"] = self.account.clone();
        let using = [
            "urn:ietf:params:jmap:core",
            "urn:ietf:params:jmap:mail",
            "urn:ietf:params:jmap:submission",
            "urn:angarium:jmap:webmail",
        ];
        let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
        let mut response = self.http.post("/jmap/api", request).await?.expect(200)?;
        Ok(response["methodResponses"][0][1].take())
    }

    async fn create(&self, kind: &str, object: Value) -> Result<Value> {
        let answer = self
            .call(&format!("{kind}/set"), json!({"create": {"k": object}}))
            .await?;
        let id = answer.pointer("/created/k/id");
        id.cloned().with_context(|| answer.to_string())
    }

    async fn get(&self, kind: &str, id: &Value) -> Result<Value> {
        Ok(self.call(&format!("{kind}/get"), json!({"ids": [id]})).await?["list"][0].take())
    }

    async fn drafts(&self) -> Result<String> {
        let found = self
            .call("Mailbox/query", json!({"filter": {"role": "drafts"}}))
            .await?;
        Ok(found["ids"][0].as_str().context("no Drafts")?.to_owned())
    }

    /// Schedules a new draft for Bob, an hour from now. Returns the id of the submission.
    async fn schedule(&self, from: &str, moves_draft: bool) -> Result<Value> {
        let draft = json!({
            "from": [{"email": from}],
            "to": [{"email": "bob@example.org"}],
            "subject": "Later",
            "keywords": {"$draft": true},
            "mailboxIds": {self.drafts().await?: true},
        });
        let submission = json!({
            "identityId": "I0",
            "emailId": self.create("Email", draft).await?,
            "moveDraft": moves_draft,
            "envelope": {"mailFrom": {"email": from, "parameters": {"HOLDFOR": "3600"}}},
        });
        self.create("EmailSubmission", submission).await
    }

    /// Waits until a submission is canceled, and checks that its email is a draft and that one notice says why.
    async fn expect_returned(&self, node: &Node, id: &Value, reason: &str) -> Result<()> {
        eventually("the submission is canceled", async || {
            Ok(self.get("EmailSubmission", id).await?["undoStatus"] == "canceled")
        })
        .await?;

        let email = self
            .get("Email", &self.get("EmailSubmission", id).await?["emailId"])
            .await?;
        assert_eq!(email["mailboxIds"], json!({self.drafts().await?: true}));
        assert_eq!(email["keywords"]["$draft"], true);

        // The draft and the notice.
        node.has("alice", 2).await?;
        let all = self
            .call("Email/get", json!({"properties": ["subject", "preview"]}))
            .await?;
        has(all, &["Not sent: Later", reason]);
        node.has("bob", 0).await
    }
}

async fn with_password(node: &Node) -> Result<Jmap> {
    Jmap::new(node.web()?.basic(ALICE, PASSWORD)).await
}

async fn with_token(node: &Node, name: &str) -> Result<Jmap> {
    let scopes = "--scope mail:read --scope mail:write --scope mail:send";
    Jmap::new(
        node.api(&format!("{name} --account {ALICE} {scopes} --expires 1d"))
            .await?,
    )
    .await
}

async fn pass_an_hour(node: &Node) -> Result<()> {
    node.advance_clock(Duration::from_secs(3601));
    // The timer looks at the clock after each change in the store.
    node.run("account add later@example.org").await?;
    Ok(())
}

#[tokio::test]
async fn jmap_mail_of_a_deleted_token_returns_to_drafts() -> Result<()> {
    for moves_draft in [true, false] {
        let node = Node::new(&[]).await?;
        let id = with_token(&node, "script")
            .await?
            .schedule(ALICE, moves_draft)
            .await?;

        node.run("token delete script").await?;
        pass_an_hour(&node).await?;
        let alice = with_password(&node).await?;
        alice.expect_returned(&node, &id, "the token has ended").await?;
        node.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn jmap_mail_of_a_removed_app_password_returns_to_drafts() -> Result<()> {
    let node = Node::new(&[]).await?;
    let password = app_password(&node, "phone").await?;
    let phone = Jmap::new(node.web()?.basic(ALICE, &password)).await?;
    let id = phone.schedule(ALICE, true).await?;

    remove_app_password(&node, "phone").await?;
    pass_an_hour(&node).await?;
    let alice = with_password(&node).await?;
    alice
        .expect_returned(&node, &id, "the app password was removed")
        .await?;
    node.stop().await
}

#[tokio::test]
async fn jmap_mail_returns_to_drafts_after_a_break_in() -> Result<()> {
    let node = Node::new(&[]).await?;
    let id = with_password(&node).await?.schedule(ALICE, true).await?;

    let secured = node.run(&format!("account secure {ALICE}")).await?;
    has(secured, &["1 messages, which return to Drafts"]);
    pass_an_hour(&node).await?;
    let alice = with_token(&node, "afterwards").await?;
    alice
        .expect_returned(&node, &id, "secured after a break-in")
        .await?;
    node.stop().await
}

#[tokio::test]
async fn jmap_mail_as_a_team_returns_to_drafts_after_the_membership() -> Result<()> {
    let node = Node::new(&[]).await?;
    node.run(ADD_TEAM).await?;
    let alice = with_password(&node).await?;
    let id = alice.schedule(TEAM, true).await?;

    node.run(LEAVE_TEAM).await?;
    pass_an_hour(&node).await?;
    alice
        .expect_returned(&node, &id, "may no longer send as team@example.org")
        .await?;
    node.has("team", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn jmap_mail_outlasts_a_logout() -> Result<()> {
    let node = Node::new(&[]).await?;
    let web = node.web()?.header("sec-fetch-site", "same-origin");
    let login = web
        .post("/api/v1/session", json!({"address": ALICE, "password": PASSWORD}))
        .await?;
    let browser = web.cookie(login.cookie().with_context(|| login.text())?);
    Jmap::new(browser.clone()).await?.schedule(ALICE, true).await?;

    assert!(browser.delete("/api/v1/session").await?.status < 300);
    pass_an_hour(&node).await?;
    node.has("bob", 1).await?;
    node.stop().await
}
