//! The part of `angarium setup` that turns encryption on.

use std::path::{self, Path};

use anyhow::{Context as _, bail, ensure};
use config::Config;

use operation_schema::Exit;

use super::{Installation, Sources, operation, overrides, parsed_answer, perform, print, succeeds};

const USUAL_KEY_FILE: &str = "/etc/angarium/master-key";

/// Asks on a terminal whether to encrypt the store. Does not ask if the configuration file already exists without a master key.
pub(super) fn ask(file: &Path) -> anyhow::Result<bool> {
    if file.exists()
        && Sources::from(overrides(file))
            .read()?
            .config
            .encryption
            .master_key
            .is_none()
    {
        return Ok(false);
    }

    let question = "Encrypt mail and keys on disk and in backups? It cannot be undone (yes, no)";
    parsed_answer(None, "encrypt", question, Some("no"), |text| {
        match text.to_lowercase().as_str() {
            "y" | "yes" => Ok(true),
            "n" | "no" => Ok(false),
            other => bail!("{other:?} is neither yes nor no"),
        }
    })
}

/// Creates the master key file unless it exists, and returns the `file:PATH` reference for the configuration.
pub(super) fn master_key(given: Option<&Path>) -> anyhow::Result<String> {
    if let Some(file) = given {
        return key_in(file);
    }
    let question = "File for the master key, best on another device than the mail";
    parsed_answer(None, "master-key", question, Some(USUAL_KEY_FILE), |file| {
        key_in(Path::new(file))
    })
}

fn key_in(file: &Path) -> anyhow::Result<String> {
    let file = path::absolute(file)?;
    if !file.try_exists()? {
        create_key(&file).with_context(|| format!("cannot write {}", file.display()))?;
        print(&format!("done: write {}\n", file.display()))?;
    }
    Ok(format!("file:{}", file.display()))
}

fn create_key(file: &Path) -> anyhow::Result<()> {
    let [high, low] = rand::random::<[u128; 2]>();
    super::write_secret(file, &format!("{high:032x}{low:032x}"))
}

/// Turns encryption on, and says where to keep the keys.
pub(super) fn enable(target: &Installation, config: &Config) -> anyhow::Result<()> {
    let master_key = config.encryption.master_key.as_ref();
    let master_key = master_key
        .context("the configuration has no encryption.master_key: add it, and restart the server")?;
    if succeeds(target, &operation(&["encryption", "recovery-key", "--dry-run"])?)? {
        return Ok(print(
            "encryption is on; `angarium encryption recovery-key` makes a new recovery key\n",
        )?);
    }

    let exit = perform(target, &operation(&["encryption", "enable"])?)?;
    ensure!(
        exit == Exit::DONE,
        "encryption is not on: remove the cause, and run this command again"
    );
    Ok(print(&format!(
        "\nKeep the recovery key away from this machine, on paper or in a password manager.\n\
         The master key is in {master_key}. The server needs it at each start. Leave it out of backups.\n\
         It protects a stolen disk only if it is not on that disk: use another device or a secret manager.\n\
         If both keys are lost, so is all mail.\n\n"
    ))?)
}
