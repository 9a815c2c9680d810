//! What the check of a domain must know about certificates: the keys by which this server is recognised, the names for which it
//! orders, and how CAA records name its authority and its account.

use std::collections::BTreeSet;

use config::Config;
use http_body_util::Full;
use hyper::{Request, header};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use serde::Deserialize;
use store::key::{SYSTEM_TENANT, acme::ACME_ACCOUNTS};

use crate::{caa::Credentials, certificates, https::send, inventory, renewal::tlsa};

/// The part of an authority's directory that is needed here. RFC 8555 §7.1.1
#[derive(Deserialize)]
struct AuthorityDirectory {
    #[serde(default)]
    meta: Metadata,
}

#[derive(Default, Deserialize)]
struct Metadata {
    #[serde(default, rename = "caaIdentities")]
    caa_identities: Vec<String>,
}

/// All keys that the listeners may show, as TLSA records. The records must not be published, because they include the key of the
/// self-signed certificate.
///
/// # Errors
/// Fails when the server is not running, or the store cannot be read.
pub async fn served_keys(context: &AdminContext) -> Result<Vec<String>, Problem> {
    let rows = certificates(context).await?;
    let mut keys = Vec::from_iter(rows.into_iter().filter_map(|row| row.tlsa));

    for (certificate, _) in inventory::files(context)? {
        if let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate.der()) {
            keys.push(tlsa(parsed.public_key().raw));
        }
    }
    Ok(keys)
}

/// The names that get their certificates by ACME, because no file covers them.
///
/// # Errors
/// Fails when ACME is enabled, and the server is not running.
pub async fn ordered_names(context: &AdminContext) -> Result<BTreeSet<String>, Problem> {
    Ok(inventory::wanted(context).await?.into_keys().collect())
}

/// The domains by which CAA records name the configured authority; at least one. Only an unknown authority is asked for its domains.
///
/// # Errors
/// Fails when the authority does not answer, or its directory names none.
pub async fn caa_identities(config: &Config) -> Result<Vec<String>, Problem> {
    let url = &config.acme.directory;
    if url.host.ends_with(".letsencrypt.org") {
        return Ok(vec!["letsencrypt.org".to_owned()]);
    }

    let request = Request::get(url.to_string()).header(header::USER_AGENT, "Angarium");
    let response = send(config, request.body(Full::default())?).await?;
    let directory: AuthorityDirectory = serde_json::from_slice(response.body())?;
    if directory.meta.caa_identities.is_empty() {
        return Err(Problem::failed(format!("{url} has no caaIdentities")));
    }
    Ok(directory.meta.caa_identities)
}

/// The URL of this server's account at the configured authority. `None` before the first order has made one.
///
/// # Errors
/// Fails when the account cannot be read.
pub async fn account_url(context: &AdminContext) -> Result<Option<String>, Problem> {
    let directory = context.config().acme.directory.to_string();
    let stored = context
        .read_saved(ACME_ACCOUNTS, SYSTEM_TENANT, &directory)
        .await?;
    let Some(stored) = stored else {
        return Ok(None);
    };
    Ok(Some(serde_json::from_str::<Credentials>(&stored.0)?.id))
}
