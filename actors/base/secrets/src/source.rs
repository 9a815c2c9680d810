//! Reads a file, a variable, the output of a program, or one secret of a manager with all its fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    process::{Command, Stdio},
};

use config::{SecretManager, SecretReference};
use runtime::{
    program::program_output,
    secret::{MAX_SECRET, read_local, record_secrets, secret_text},
};
use serde_json::Value;
use tokio::time::timeout;

use crate::{
    aws, azure,
    client::{ManagerClient, Result, text_at},
    vault,
};

/// One place from which secrets are read. The fields of one secret are read together, so that a key and its id change at the same
/// moment.
pub(crate) struct SecretSource {
    /// The reference without a field.
    whole: SecretReference,
    secrets: BTreeSet<SecretReference>,
}

impl SecretSource {
    pub(crate) fn all(secrets: impl IntoIterator<Item = (String, SecretReference)>) -> Vec<Self> {
        let mut sources = BTreeMap::<_, BTreeSet<_>>::new();
        for (_, secret) in secrets {
            let mut whole = secret.clone();
            if let SecretReference::Managed { field, .. } = &mut whole {
                *field = None;
            }
            sources.entry(whole).or_default().insert(secret);
        }
        let sources = sources.into_iter();
        sources.map(|(whole, secrets)| Self { whole, secrets }).collect()
    }

    /// Reads the source and records its secrets. Returns whether it had them all.
    pub(crate) async fn refresh(&self, client: &ManagerClient) -> bool {
        let limit = client.config.timeout;
        let read = timeout(limit, Box::pin(self.read(client))).await;
        let read = read.unwrap_or_else(|_| Err(format!("no answer within {limit:?}").into()));
        let read = read.map_err(|why| why.to_string());
        let value = |secret| select(secret, read.clone()?).map_err(|why| why.to_string());
        let results: Vec<_> = self.secrets.iter().map(|it| (it, value(it))).collect();
        let has_all = results.iter().all(|(_, result)| result.is_ok());
        record_secrets(results);
        has_all
    }

    async fn read(&self, client: &ManagerClient) -> Result<String> {
        match &self.whole {
            SecretReference::Command(line) => Ok(output(line).await?),
            SecretReference::Managed { manager, name, .. } => match manager {
                SecretManager::Vault => vault::read(client, name).await,
                SecretManager::Aws => aws::read(client, name).await,
                SecretManager::Azure => azure::read(client, name).await,
            },
            local => Ok(read_local(local)?),
        }
    }
}

/// Extracts from a source's answer the part that a reference names, such as one field.
fn select(secret: &SecretReference, mut text: String) -> Result<String> {
    if let SecretReference::Managed {
        field: Some(field), ..
    } = secret
    {
        let object: Value = serde_json::from_str(&text).map_err(|_| "it is not a JSON object")?;
        text = text_at(&object, &[field])?;
    }
    Ok(secret_text(text.into_bytes())?)
}

/// Runs a command line, and returns its standard output. Standard error is discarded, because a script may write the secret there.
async fn output(line: &str) -> io::Result<String> {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).stderr(Stdio::null());
    secret_text(program_output(command, MAX_SECRET).await?)
}
