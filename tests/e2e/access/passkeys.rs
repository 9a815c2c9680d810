//! Passkeys, with a device that answers as a browser does.

use std::time::Duration;

use aws_lc_rs::{
    digest::{SHA256, digest},
    encoding::AsDer as _,
    signature::{Ed25519KeyPair, KeyPair as _},
};
use data_encoding::BASE64URL_NOPAD;
use testkit::eventually;

use super::*;
use crate::has;

const PASSKEYS: &str = "/api/v1/session/passkeys";
const LOGIN: &str = "/api/v1/session/passkey-login";
const HOST: &str = "localhost";

/// The user is present and verified.
const VERIFIED: u8 = 0b101;
const HAS_CREDENTIAL: u8 = 1 << 6;

/// An authenticator with one passkey. Like those that synchronise passkeys, it does not count.
pub(crate) struct Device {
    pub(crate) id: Vec<u8>,
    pub(crate) key: Ed25519KeyPair,
    pub(crate) user_handle: Value,
}

fn client_data(kind: &str, options: &Value) -> String {
    json!({"type": kind, "challenge": options["challenge"], "origin": format!("http://{HOST}")}).to_string()
}

fn authenticator_data(flags: u8) -> Vec<u8> {
    [digest(&SHA256, HOST.as_bytes()).as_ref(), &[flags, 0, 0, 0, 0]].concat()
}

impl Device {
    fn new(options: &Value) -> Self {
        let key = Ed25519KeyPair::generate().unwrap();
        Self {
            id: key.public_key().as_ref()[..16].to_vec(),
            key,
            user_handle: options["user"]["id"].clone(),
        }
    }

    /// The body of the request that stores the passkey.
    fn create(&self, options: &Value) -> Value {
        let mut data = authenticator_data(VERIFIED | HAS_CREDENTIAL);
        data.extend([0; 16]);
        data.extend(16_u16.to_be_bytes());
        data.extend(&self.id);

        let response = json!({
            "clientDataJSON": BASE64URL_NOPAD.encode(client_data("webauthn.create", options).as_bytes()),
            "authenticatorData": BASE64URL_NOPAD.encode(&data),
            "publicKey": BASE64URL_NOPAD.encode(self.key.public_key().as_der().unwrap().as_ref()),
            "publicKeyAlgorithm": -8,
        });
        let credential = json!({"id": BASE64URL_NOPAD.encode(&self.id), "response": response});
        json!({"name": "phone", "password": PASSWORD, "credential": credential})
    }

    /// The body of the request that logs in, for a new challenge.
    pub(super) async fn answer(&self, node: &Node) -> Result<Value> {
        let options = visitor(node)?.send("POST", LOGIN, "").await?.expect(200)?;
        let client = client_data("webauthn.get", &options);
        let data = authenticator_data(VERIFIED);
        let signed = [data.as_slice(), digest(&SHA256, client.as_bytes()).as_ref()].concat();

        let response = json!({
            "clientDataJSON": BASE64URL_NOPAD.encode(client.as_bytes()),
            "authenticatorData": BASE64URL_NOPAD.encode(&data),
            "signature": BASE64URL_NOPAD.encode(self.key.sign(&signed).as_ref()),
            "userHandle": self.user_handle,
        });
        Ok(json!({"credential": {"id": BASE64URL_NOPAD.encode(&self.id), "response": response}}))
    }

    /// The status of a login.
    pub(crate) async fn log_in(&self, node: &Node) -> Result<u16> {
        send(node, &self.answer(node).await?).await
    }
}

fn visitor(node: &Node) -> Result<Http> {
    Ok(node
        .web()?
        .header("host", HOST)
        .header("sec-fetch-site", "same-origin"))
}

pub(super) async fn owner(node: &Node, address: &str) -> Result<Http> {
    Ok(browser(node, address).await?.header("host", HOST))
}

async fn send(node: &Node, answer: &Value) -> Result<u16> {
    let response = visitor(node)?.put(LOGIN, answer.clone()).await?;
    assert_eq!(response.cookie().is_some(), response.status == 200);
    Ok(response.status)
}

async fn propose(owner: &Http) -> Result<Value> {
    owner
        .post(PASSKEYS, json!({"password": PASSWORD}))
        .await?
        .expect(200)
}

pub(super) async fn add(owner: &Http) -> Result<Device> {
    let options = propose(owner).await?;
    let device = Device::new(&options);
    owner.put(PASSKEYS, device.create(&options)).await?.expect(200)?;
    Ok(device)
}

#[tokio::test]
async fn a_passkey_logs_in_until_it_is_removed() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = owner(&node, ALICE).await?;
    let device = add(&alice).await?;
    let listed = alice.get(PASSKEYS).await?.expect(200)?["items"][0].take();
    assert_eq!(listed["name"], "phone");
    assert!(listed["last_used"].is_null());
    assert_eq!(
        propose(&alice).await?["excludeCredentials"][0]["id"],
        listed["id"]
    );

    let response = visitor(&node)?.put(LOGIN, device.answer(&node).await?).await?;
    assert_eq!(response.expect(200)?["address"], ALICE);
    let session = visitor(&node)?.cookie(response.cookie().context("no cookie")?);
    assert!(session.get(PASSKEYS).await?.expect(200)?["items"][0]["last_used"].is_string());
    eventually("the login is in the history", async || {
        let history = node.run(&format!("account history {ALICE}")).await?;
        Ok(history.to_string().contains("with a passkey"))
    })
    .await?;

    let removal = json!({"id": listed["id"]});
    let bob = owner(&node, BOB).await?;
    bob.json("DELETE", PASSKEYS, removal.clone()).await?.expect(404)?;
    session.json("DELETE", PASSKEYS, removal).await?.expect(204)?;
    assert_eq!(device.log_in(&node).await?, 401);

    let operator = node.api("operator --role operator").await?;
    assert_eq!(operator.get(PASSKEYS).await?.expect(200)?, json!({"items": []}));
    has(
        operator.get("/api/v1/audit").await?.expect(200)?,
        &["add the passkey", "remove the passkey"],
    );
    node.stop().await
}

#[tokio::test]
async fn an_answer_works_once_in_time_and_for_its_own_account() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut device = add(&owner(&node, ALICE).await?).await?;
    let of_bob = add(&owner(&node, BOB).await?).await?;

    let answer = device.answer(&node).await?;
    let statuses: [u16; 3] =
        tokio::try_join!(send(&node, &answer), send(&node, &answer), send(&node, &answer))?.into();
    assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 1);

    let unused = device.answer(&node).await?;
    let late = device.answer(&node).await?;
    let home = node.home.clone();
    node.stop().await?;
    let node = Node::start(&home).await?;
    assert_eq!(send(&node, &answer).await?, 401);
    assert_eq!(send(&node, &unused).await?, 200);
    node.advance_clock(Duration::from_secs(301));
    assert_eq!(send(&node, &late).await?, 401);

    device.user_handle = of_bob.user_handle;
    assert_eq!(device.log_in(&node).await?, 401);
    device.id = of_bob.id;
    assert_eq!(device.log_in(&node).await?, 401);
    node.stop().await
}

#[tokio::test]
async fn adding_needs_the_password_a_new_challenge_and_room() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = owner(&node, ALICE).await?;
    alice
        .post(PASSKEYS, json!({"password": "wrong"}))
        .await?
        .expect(403)?;

    let options = propose(&alice).await?;
    let request = Device::new(&options).create(&options);
    let mut guessed = request.clone();
    guessed["password"] = "wrong".into();
    alice.put(PASSKEYS, guessed).await?.expect(403)?;
    owner(&node, BOB)
        .await?
        .put(PASSKEYS, request.clone())
        .await?
        .expect(422)?;
    alice.put(PASSKEYS, request).await?.expect(200)?;
    alice
        .put(PASSKEYS, Device::new(&options).create(&options))
        .await?
        .expect(422)?;

    let early = propose(&alice).await?;
    for _ in 1..20 {
        add(&alice).await?;
    }
    alice
        .post(PASSKEYS, json!({"password": PASSWORD}))
        .await?
        .expect(409)?;
    alice
        .put(PASSKEYS, Device::new(&early).create(&early))
        .await?
        .expect(409)?;
    node.stop().await
}

#[tokio::test]
async fn administrators_end_passkeys() -> Result<()> {
    let node = Node::new(&[]).await?;
    let of_bob = add(&owner(&node, BOB).await?).await?;
    node.run(&format!("account suspend {BOB}")).await?;
    assert_eq!(of_bob.log_in(&node).await?, 401);
    node.run(&format!("account resume {BOB}")).await?;
    assert_eq!(of_bob.log_in(&node).await?, 200);
    node.run(&format!("account delete {BOB}")).await?;
    assert_eq!(of_bob.log_in(&node).await?, 401);

    for commands in [&["totp reset"][..], &["leave", "resume"], &["secure"]] {
        let device = add(&owner(&node, ALICE).await?).await?;
        has(
            node.run(&format!("account exposure {ALICE}")).await?,
            &["passkey", "phone"],
        );

        for command in commands {
            node.run(&format!("account {command} {ALICE}")).await?;
        }
        let exposure = node.run(&format!("account exposure {ALICE}")).await?;
        assert!(!exposure.to_string().contains("passkey"), "{commands:?}");
        assert_eq!(device.log_in(&node).await?, 401, "{commands:?}");
    }
    node.stop().await
}

#[tokio::test]
async fn refused_passkeys_end_in_a_ban() -> Result<()> {
    let node = Node::new(&["limits.allow=[]", "limits.auth_failures=4"]).await?;
    let guesser = visitor(&node)?.source("127.0.0.2")?;

    eventually("it is banned", async || {
        // A banned client may get no answer at all.
        if let Ok(response) = guesser.put(LOGIN, json!({"credential": {}})).await {
            assert_ne!(response.status, 200);
        }
        Ok(node.run("ban list").await?.to_string().contains("127.0.0.2"))
    })
    .await?;
    node.stop().await
}
