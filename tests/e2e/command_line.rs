//! What an operator meets on the command line.

use std::{
    fs, io,
    os::unix::fs::{PermissionsExt as _, chown},
    process::Command,
};

use anyhow::Result;
use rustix::process::geteuid;
use testkit::run;

#[tokio::test]
async fn the_configuration_for_a_new_installation_is_valid() -> Result<()> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/config/production.toml");
    let program = crate::program(&[])?;
    let output = run(
        program.bare(&["check", "config", "--config", file, "--data", "data"]),
        "",
    )
    .await?;
    assert!(output.status.success(), "{output:?}");
    Ok(())
}
