//! The operation `secret list`.

use config::Config;
use operation_schema::{Problem, Server, Spec, Time};
use runtime::{
    admin::{AdminContext, Call, Operation},
    secret::secret_state,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// List the secrets of this node's configuration and whether they can be read; never their values
#[derive(Deserialize, JsonSchema)]
pub struct SecretList {}

/// A setting that refers to a secret.
#[derive(Serialize, JsonSchema)]
pub struct SecretRow {
    /// The setting.
    pub setting: String,
    /// `ok`; `stale` if the source fails and the last value is in use; `missing` if there is none; `pending` before the first
    /// attempt has ended.
    pub state: &'static str,
    /// Where the secret is.
    pub reference: String,
    /// When the secret was last read successfully.
    pub read: Option<Time>,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// When this process first saw its value.
    pub changed: Option<Time>,
}

/// The state of all secrets of a configuration in this process.
pub fn secret_rows(config: &Config) -> Vec<SecretRow> {
    let rows = config.secret_references().into_iter().map(|(setting, secret)| {
        let known = secret_state(&secret);
        SecretRow {
            setting,
            state: match (known.read, &known.error) {
                (Some(_), None) => "ok",
                (Some(_), Some(_)) => "stale",
                (None, Some(_)) => "missing",
                (None, None) => "pending",
            },
            reference: secret.to_string(),
            read: known.read.map(Time),
            error: known.error,
            changed: known.changed.map(Time),
        }
    });
    rows.collect()
}

impl Operation for SecretList {
    const SPEC: Spec = Spec::read("secret list").on(Server::Running);
    type Answer = Vec<SecretRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        Ok(secret_rows(&context.config()))
    }
}
