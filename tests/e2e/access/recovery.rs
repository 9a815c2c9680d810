//! Forgotten passwords. A smart host stands in for the provider of the recovery address.

mod address;
mod form;
mod link;
mod quoted;
mod setter;

use std::time::Duration;

use testkit::{Addresses, MailServer, ReceivedMail, eventually};

use super::*;
use crate::has;

const PROGRAM: &str = env!("CARGO_BIN_EXE_angarium");
const ALLOWED: &str = "auth.password_reset=true";
const PRIVATE: &str = "private@elsewhere.test";
const NEW_PASSWORD: &str = "seven purple lanterns drift";

const OWN_ADDRESS: &str = "/api/v1/session/recovery";
const CONFIRMATION: &str = "/api/v1/session/recovery-confirmation";
const REQUEST: &str = "/api/v1/session/reset-request";
const RESET: &str = "/api/v1/session/reset";

/// A server on which Alice has a confirmed recovery address.
async fn servers(settings: &[&str]) -> Result<(Node, MailServer)> {
    let mut provider = MailServer::start(0, |_| None).await?;
    let node = Node::relaying_to(provider.port, &[&[ALLOWED], settings].concat()).await?;
    set_and_confirm(&node, &mut provider, ALICE).await?;
    Ok((node, provider))
}

/// Skips mail with other subjects.
async fn next_mail(provider: &mut MailServer, subject: &str) -> Result<ReceivedMail> {
    loop {
        let mail = provider.next().await?;
        if mail.text.contains(&format!("Subject: {subject}")) {
            return Ok(mail);
        }
    }
}

fn code_in(mail: &ReceivedMail) -> Result<String> {
    let link = mail
        .text
        .lines()
        .find(|line| line.contains("/account#"))
        .context("no link")?;
    Ok(link.rsplit('=').next().context("no code")?.to_owned())
}

async fn set_address(server: &Addresses, account: &str, to: &str) -> Result<u16> {
    let web = server.web()?.header("sec-fetch-site", "same-origin");
    let owner = web.cookie(&cookie(&web, account).await?);
    let body = json!({"recovery_address": to, "password": PASSWORD});
    Ok(owner.put(OWN_ADDRESS, body).await?.status)
}

async fn confirm(server: &Addresses, code: &str) -> Result<u16> {
    Ok(server
        .web()?
        .put(CONFIRMATION, json!({"link": code}))
        .await?
        .status)
}

async fn set_and_confirm(server: &Addresses, provider: &mut MailServer, account: &str) -> Result<()> {
    assert_eq!(set_address(server, account, PRIVATE).await?, 204);
    let code = code_in(&next_mail(provider, "Confirm").await?)?;
    assert_eq!(confirm(server, &code).await?, 200);
    Ok(())
}

/// The code of a new link for Alice, which works.
async fn new_link(server: &Addresses, provider: &mut MailServer) -> Result<String> {
    server
        .web()?
        .post(REQUEST, json!({"address": ALICE}))
        .await?
        .expect(202)?;
    let code = code_in(&next_mail(provider, "Reset").await?)?;
    server
        .web()?
        .post(RESET, json!({"link": code}))
        .await?
        .expect(200)?;
    Ok(code)
}

async fn reset(server: &Addresses, code: &str) -> Result<u16> {
    reset_with(server, code, json!({})).await
}

async fn reset_with(server: &Addresses, code: &str, mut proof: Value) -> Result<u16> {
    proof["link"] = code.into();
    proof["password"] = NEW_PASSWORD.into();
    let response = server
        .web()?
        .header("host", "localhost")
        .put(RESET, proof)
        .await?;
    assert_eq!(response.cookie(), None);
    Ok(response.status)
}

async fn shown(node: &Node, account: &str) -> Result<Value> {
    node.run(&format!("account recovery show {account}")).await
}
