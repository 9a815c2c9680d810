//! The Web Key Directory, in which programs find the public OpenPGP key of an address. draft-koch-openpgp-webkey-service §3.1

use bytes::Bytes;
use http_listener::{
    Site,
    http::{self, Request, Response},
};
use hyper::{
    StatusCode,
    header::{ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue},
};
use operation_schema::Problem;
use store::key::openpgp::OPENPGP_KEYS;

use crate::discovery::local_domain;

pub(crate) const PREFIX: &str = "/.well-known/openpgpkey/";
const HASH_CHARACTERS: usize = 32;

/// Answers a request to the Web Key Directory. The domain is in the path, or else it is the host. `path` is in lower case.
pub(crate) async fn respond(site: &Site, request: &Request, path: &str) -> Result<Response, Problem> {
    let segments = Vec::from_iter(path.trim_start_matches(PREFIX).split('/'));
    let mut response = match segments[..] {
        ["policy"] => policy(site, &request.host()).await?,
        ["hu", hash] => key(site, &request.host(), hash).await?,
        [domain, "policy"] => policy(site, domain).await?,
        [domain, "hu", hash] => key(site, domain, hash).await?,
        _ => return Err(no_key()),
    };

    // Allow any origin (CORS), for programs that run in a browser.
    response
        .headers_mut()
        .insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    Ok(response)
}

/// The directory's policy file. It is empty, and tells programs that the domain has a Web Key Directory.
async fn policy(site: &Site, domain: &str) -> Result<Response, Problem> {
    local_domain(site, domain).await?;
    Ok(http::whole(StatusCode::OK, "text/plain", Bytes::new()))
}

async fn key(site: &Site, domain: &str, hash: &str) -> Result<Response, Problem> {
    if hash.len() != HASH_CHARACTERS {
        return Err(no_key());
    }
    let domain = local_domain(site, domain).await?;
    let (tenant, _) = directory::find_domain(&site.admin, &domain).await?;
    let key = site
        .admin
        .read_saved(OPENPGP_KEYS, tenant, &format!("{domain}/{hash}"))
        .await?
        .ok_or_else(no_key)?;

    // The next holder of an address must not get mail that only the previous holder can decrypt.
    if !directory::current_snapshot(&site.admin)
        .await?
        .is_own_address(key.account, &key.address)
    {
        return Err(no_key());
    }
    Ok(http::whole(
        StatusCode::OK,
        "application/octet-stream",
        key.packets,
    ))
}

fn no_key() -> Problem {
    Problem::not_found("no key is published for this address")
}
