//! `angarium web`: a link that logs in to the console as an operator, once.

use std::{
    net::{Ipv4Addr, Ipv6Addr},
    time::Duration,
};

use config::{Protocol, TlsMode};
use connection::listener::table::ListenerTable;
use operation_schema::{Problem, Server, Spec, Time};
use runtime::admin::{AdminContext, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::access::{CredentialKind, Grant, Maker, StoredCredential};

use crate::credential::{CredentialSecret, save};

const LIFETIME: Duration = Duration::from_mins(15);

/// Print a link that logs in to the web console as an operator, once
#[derive(Deserialize, JsonSchema)]
pub struct WebLink {}

/// A link that logs in.
#[derive(Serialize, JsonSchema)]
pub struct LoginLink {
    /// The link.
    pub link: String,
    expires: Time,
}

impl Operation for WebLink {
    const SPEC: Spec = Spec::harmless("web").on(Server::Running);
    type Answer = Changed<LoginLink>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        if call.caller.credential.is_some() {
            return Err(Problem::not_allowed(
                "only administrators of this machine can create a link",
            ));
        }
        let origin =
            origin(context).ok_or_else(|| Problem::failed("there is no listener with protocol = \"web\""))?;
        let work = create(context.clone(), origin, call.caller.name.clone());
        call.change("create a link to the web console")
            .make(context, work)
            .await
    }
}

/// Where a browser finds the console, if there is a web listener.
#[must_use]
pub fn origin(context: &AdminContext) -> Option<String> {
    let (config, bound) = (
        context.config(),
        context.service::<ListenerTable>().ok()?.addresses(),
    );
    let listeners = config
        .listeners
        .iter()
        .filter(|(_, it)| it.protocol == Protocol::Web);
    let open = listeners.filter_map(|(name, it)| Some((it.tls != TlsMode::None, *bound.get(name)?.first()?)));
    let (has_tls, mut address) =
        open.max_by_key(|(has_tls, address)| (address.ip().is_loopback(), *has_tls))?;
    if let Some(url) = &config.web.url {
        return Some(format!("https://{}", url.authority()));
    }
    let is_local = config.web.console == config::WebConfig::default().console;
    if has_tls && !is_local && !address.ip().is_loopback() {
        return Some(format!("https://{}:{}", config.server.hostname, address.port()));
    }
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    Some(format!("{}://{address}", if has_tls { "https" } else { "http" }))
}

/// Creates a link for the user of this name.
///
/// # Errors
/// Fails when the store cannot be written.
pub async fn create(context: AdminContext, origin: String, name: String) -> Result<LoginLink, Problem> {
    let (code, created) = (CredentialSecret::generate(""), context.clock.timestamp());
    let record = StoredCredential {
        hash: code.hash(),
        name,
        kind: CredentialKind::Link,
        grant: Grant::Operator,
        maker: Maker::Local,
        created,
        expires: Some(created + LIFETIME),
        last_used: None,
    };
    save(&context, &record).await?;
    Ok(LoginLink {
        link: format!("{origin}/api/v1/session/link?code={}", code.0),
        expires: (created + LIFETIME).into(),
    })
}
