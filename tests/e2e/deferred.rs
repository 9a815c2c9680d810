//! What a credential has left behind stops when the credential ends. Transcripts have the public links and ActiveSync.

mod dav_push;
mod long_requests;
mod scheduled_mail;
mod sweeping;

use anyhow::{Context as _, Result};
use testkit::Node;

const ALICE: &str = "alice@example.org";

/// Gives Alice an app password with this name.
async fn app_password(node: &Node, name: &str) -> Result<String> {
    let added = node
        .run(&format!("account app-password add {ALICE} {name}"))
        .await?;
    Ok(added["app_password"]
        .as_str()
        .context("no app password")?
        .to_owned())
}

async fn remove_app_password(node: &Node, name: &str) -> Result<()> {
    node.run(&format!("account app-password remove {ALICE} {name}"))
        .await?;
    Ok(())
}
