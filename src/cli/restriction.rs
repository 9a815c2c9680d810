//! Keeps a request for a restricted password or token away from a server that does not know restrictions.
//!
//! Between an upgrade of the package and the restart, this program talks to the older server. That server ignores unknown options, so
//! it would create a credential with full access to the account.

use std::io;

use directory::credentials::restricting::TokenRestrictionOptions;
use operation_schema::{
    Exit, Problem,
    command::schema,
    protocol::{End, Request},
};
use serde_json::Value;

use super::client::Client;

/// Whether a request asks for a restricted credential.
pub(super) fn is_wanted(request: &Request) -> bool {
    if !matches!(
        request.operation.as_str(),
        "account app-password add" | "token add"
    ) {
        return false;
    }

    let options = schema::<TokenRestrictionOptions>();
    request.request.iter().any(|(name, value)| {
        let is_given = !matches!(value, Value::Null | Value::Bool(false))
            && value.as_array().is_none_or(|list| !list.is_empty());
        is_given && options.pointer(&format!("/properties/{name}")).is_some()
    })
}

/// Tries the request as a dry run. Returns the error to show, unless the server confirms that it would restrict the credential.
pub(super) fn refusal(client: &mut Client, request: &Request) -> io::Result<Option<End>> {
    let mut trial = request.clone();
    trial.dry_run = true;
    let end = client.ask(&trial, &mut |_| Ok(()))?;
    if end.exit != Exit::DONE {
        return Ok(Some(end));
    }

    let answer = end.answer.unwrap_or_default();
    if answer.pointer("/receipt/parameters/restricted") == Some(&Value::Bool(true)) {
        return Ok(None);
    }
    let problem = Problem::failed(
        "the running server is of an older version, which cannot restrict passwords and tokens; restart it first",
    );
    Ok(Some(problem.into()))
}
