//! The section `secrets`.

use std::{path::PathBuf, time::Duration};

use crate::{
    section::section,
    setting::choices,
    values::{
        duration::{DAY, MINUTE, SECOND},
        url::WebhookUrl,
    },
};

choices! {
    /// How the server logs in to Vault.
    pub enum VaultAuth {
        /// The server is given a Vault token.
        Token = "token",
        /// The server logs in with a role id and a secret id (AppRole).
        AppRole = "approle",
        /// The server logs in with the token of its Kubernetes service account.
        Kubernetes = "kubernetes",
    }
}

section! {
    /// A setting that needs a secret has a reference to it: "file:/path", "env:NAME", "command:/path arguments",
    /// "vault:mount/path#field", "aws:name" or "azure:name"; the last two also with "#field". The credentials for AWS and
    /// Azure come from the platform (docs/operate/secrets.md).
    pub struct SecretsConfig: Node {
        /// How often secrets are read again. After a failure the last value stays, and the next attempt is within a minute.
        refresh: Duration = 5 * MINUTE, SECOND..=DAY;

        /// How long reading a secret may take, with the log-in.
        timeout: Duration = 10 * SECOND, SECOND..=MINUTE;

        /// A PEM file with authorities of the secret managers' certificates, besides those that browsers trust.
        ca_file: Option<PathBuf> = None;

        /// The address of Vault or OpenBao, such as `https://vault.example.org:8200`.
        vault_url: Option<WebhookUrl> = None;

        /// The namespace in Vault.
        vault_namespace: Option<String> = None;

        /// The log-in to Vault: "token", "approle" or "kubernetes".
        vault_auth: VaultAuth = VaultAuth::Token;

        /// Where the method of vault_auth is mounted, if not under its own name.
        vault_auth_mount: Option<String> = None;

        /// The role id for "approle", or the name of the role for "kubernetes".
        vault_role: Option<String> = None;

        /// The file with the token, or with the secret id for "approle". For "kubernetes" the default is the pod's token.
        vault_credential_file: Option<PathBuf> = None;

        /// The region of AWS Secrets Manager, if it is neither in the secret's ARN nor in the variable AWS_REGION.
        aws_region: Option<String> = None;

        /// The address of the Azure Key Vault, such as `https://mail.vault.azure.net`.
        azure_url: Option<WebhookUrl> = None;
    }
}
