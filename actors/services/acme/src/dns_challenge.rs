//! Publishes the TXT record of a challenge: by a program of the operator, at an acme-dns server, or else at the DNS provider.

use std::{
    io,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use config::Config;
use dns_provider::DnsProviders;
use hyper::Request;
use operation_schema::Problem;
use runtime::{program::run_program, secret::read_secret};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::{https::send, presence, waiting::SHORTEST_PAUSE};

/// The time limit of the operator's program in `acme.dns_command`.
const COMMAND_LIMIT: Duration = Duration::from_secs(120);
/// How long an order waits for a name server that lags behind the others. All other orders wait meanwhile.
const LAG_LIMIT: Duration = Duration::from_secs(180);

pub(crate) async fn present(config: &Config, name: &str, text: &str) -> Result<(), Problem> {
    let acme = &config.acme;
    if let Some(program) = &acme.dns_command {
        return run(program, "present", name, text).await;
    }
    let (Some(url), Some(user), Some(password)) = (&acme.dns_url, &acme.dns_user, &acme.dns_password) else {
        return DnsProviders::new(config)
            .change(&format!("_acme-challenge.{name}"), "TXT", &[text.to_owned()], &[])
            .await;
    };
    let password =
        read_secret(password).map_err(|why| Problem::failed(format!("acme.dns_password: {why}")))?;
    let request = Request::post(url.to_string())
        .header("x-api-user", user)
        .header("x-api-key", password)
        .header("content-type", "application/json")
        .body(
            json!({"subdomain": acme.dns_subdomain, "txt": text})
                .to_string()
                .into(),
        )?;
    match send(config, request).await?.status() {
        status if status.is_success() => Ok(()),
        status => Err(Problem::failed(format!("acme-dns has answered {status}"))),
    }
}

/// Waits while some name servers have the record of a challenge, and others lack it.
pub(crate) async fn await_name_servers(config: &Config, name: &str, text: &str) -> Result<(), Problem> {
    let record_name = format!("_acme-challenge.{name}");
    let lookups = presence::name_servers(config, name).await;
    let lookups = lookups.map_err(|absence| Problem::failed(absence.reason))?;

    let deadline = Instant::now() + LAG_LIMIT;
    while let Err(absence) = presence::require_same_challenge(&lookups, &record_name, text).await {
        if Instant::now() >= deadline {
            return Err(Problem::failed(absence.reason));
        }
        sleep(SHORTEST_PAUSE).await;
    }
    Ok(())
}

/// Removes the TXT record of a challenge. A record that is left behind does no harm, and acme-dns replaces old records itself.
pub(crate) async fn clean_up(config: &Config, name: &str, text: &str) {
    let removed = match &config.acme.dns_command {
        Some(program) => run(program, "cleanup", name, text).await,
        None if config.acme.dns_url.is_some() => return,
        None => {
            DnsProviders::new(config)
                .change(&format!("_acme-challenge.{name}"), "TXT", &[], &[text.to_owned()])
                .await
        }
    };
    if let Err(why) = removed {
        tracing::warn!(target: "angarium::tls", name, %why, "cannot remove the TXT record of a challenge");
    }
}

/// Runs the operator's DNS program. The arguments are those of the provider `exec` of lego, so that its scripts work.
async fn run(program: &Path, action: &str, name: &str, text: &str) -> Result<(), Problem> {
    let mut command = Command::new(program);
    command
        .args([action, &format!("_acme-challenge.{name}."), text])
        .stdout(Stdio::null());
    let ended = timeout(COMMAND_LIMIT, run_program(command)).await;
    let ended = ended.unwrap_or_else(|_| Err(io::Error::other("it takes too long")));
    ended.map_err(|why| Problem::failed(format!("acme.dns_command: {why}")))
}
