//! The CAA record that lets only this server's account get certificates for a name. RFC 8657

use operation_schema::Problem;
use runtime::admin::AdminContext;
use serde::Deserialize;
use store::key::{SYSTEM_TENANT, acme::ACME_ACCOUNTS};

/// The part of the stored credentials that is needed here.
#[derive(Deserialize)]
pub(crate) struct Credentials {
    /// The URL of the account.
    pub(crate) id: String,
}

/// The value of the CAA record, as in a zone file. `None` without ACME, and before the first order has made an account.
///
/// # Errors
/// Fails when the account cannot be read.
pub async fn caa_record(context: &AdminContext) -> Result<Option<String>, Problem> {
    let settings = &context.config().acme;
    let directory = settings.directory.to_string();
    let stored = context
        .read_saved(ACME_ACCOUNTS, SYSTEM_TENANT, &directory)
        .await?;
    let Some(stored) = stored.filter(|_| settings.enabled) else {
        return Ok(None);
    };

    // The URL comes from the authority, and must stay inside of the quotes.
    let account = serde_json::from_str::<Credentials>(&stored.0)?.id;
    if !account
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b"\"\\;".contains(&byte))
    {
        return Ok(None);
    }

    let is_lets_encrypt = settings.directory.host.ends_with(".letsencrypt.org");
    let authority = if is_lets_encrypt {
        "letsencrypt.org"
    } else {
        "DOMAIN-OF-YOUR-AUTHORITY"
    };
    Ok(Some(format!("0 issue \"{authority}; accounturi={account}\"")))
}
