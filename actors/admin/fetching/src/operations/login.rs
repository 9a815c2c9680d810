//! Tests a login before its password is stored.

use std::{collections::HashMap, sync::Arc, time::Duration};

use auth::Secret;
use message::id::AccountId;
use operation_schema::Problem;
use parking_lot::Mutex;
use queue::remote::provider::check_login;
use runtime::{
    admin::{AdminContext, Notes},
    provider_password,
};
use store::record::fetching::{ConnectedAccount, FetchProtocol, SourceState};
use tokio::time::{Instant, timeout};

use super::arguments::check_credential;
use crate::{
    FetchService,
    connection::{Connection, Listing},
    error::FetchError,
    sources::Owner,
};

/// How many login tests an account may fail within [`WINDOW`]. Otherwise users could make this server guess passwords and scan ports.
const MAX_FAILURES: u32 = 10;
const WINDOW: Duration = Duration::from_mins(15);
/// How long the test of an IMAP or POP3 server may take.
const TEST_TIME: Duration = Duration::from_secs(50);

/// The login tests of each account that have failed or still run on this node.
#[derive(Clone, Default)]
pub(crate) struct LoginAttempts(Arc<Mutex<HashMap<AccountId, Attempts>>>);

struct Attempts {
    since: Instant,
    count: u32,
}

impl LoginAttempts {
    fn begin(&self, account: AccountId) -> Result<(), Problem> {
        let mut all = self.0.lock();
        all.retain(|_, attempts| attempts.since.elapsed() < WINDOW);

        let attempts = all.entry(account).or_insert(Attempts {
            since: Instant::now(),
            count: 0,
        });
        if attempts.count >= MAX_FAILURES {
            let wait = WINDOW.saturating_sub(attempts.since.elapsed());
            return Err(Problem::too_many(
                "too many logins at other providers have failed; try again in 15 minutes",
                wait,
            ));
        }
        attempts.count += 1;
        Ok(())
    }

    fn succeeded(&self, account: AccountId) {
        if let Some(attempts) = self.0.lock().get_mut(&account) {
            attempts.count = attempts.count.saturating_sub(1);
        }
    }
}

/// Logs in at the servers of a source, and puts the password into its record.
pub(super) async fn test_and_seal(
    context: &AdminContext,
    owner: Owner,
    source: &mut ConnectedAccount,
    password: &Secret,
) -> Result<Notes, Problem> {
    check_credential("password", password.expose())?;
    let config = context.config();
    let attempts = &context.service::<FetchService>()?.attempts;
    attempts.begin(owner.account)?;

    match timeout(TEST_TIME, test_mailbox(context, source, password)).await {
        Ok(Ok(())) => {}
        Ok(Err(FetchError::WrongPassword(reply))) => {
            let text = format!("the provider has refused the login name or the password: {reply}");
            return Err(Problem::usage(text).in_field("password"));
        }
        Ok(Err(error)) => return Err(Problem::usage(error.text()).in_field("host")),
        Err(_) => return Err(Problem::usage("the server is too slow").in_field("host")),
    }

    let mut notes = vec![format!("the login at {} works", source.server)];

    if let Some(server) = &source.send_through {
        check_address(context, source).await?;
        let checked = check_login(context, &config, server, &source.user, password).await;
        checked.map_err(|problem| Problem::usage(problem.message).in_field("send_through"))?;
        notes.push(format!("the login at {server} works"));
    }
    attempts.succeeded(owner.account);

    source.password = provider_password::seal(context, &config, owner.tenant, source.id, password).await?;
    if source.state == SourceState::Paused {
        notes.push("fetching is still paused (`fetch resume`)".to_owned());
    } else {
        source.state = SourceState::Active;
    }
    Ok(notes.into())
}

/// Checks the address of a connected account. Nothing proves that the address is the user's, so no mail may be sent from an address for
/// which this server vouches. Fetching is allowed: many people have a provider receive the mail for their own domain.
///
/// A refusal can reveal the domain of another tenant. So this is part of the test, which is audited and limited in rate.
async fn check_address(context: &AdminContext, source: &ConnectedAccount) -> Result<(), Problem> {
    let directory = directory::current_snapshot(context).await?;
    let domain = source.address.domain().name();
    if domain.is_none_or(|domain| directory.tenant_of_domain(domain).is_some() || directory.sends_for(domain))
    {
        let text = format!(
            "{} is not an address at another provider, so its mail needs no outgoing server",
            source.address
        );
        return Err(Problem::usage(text).in_field("source"));
    }
    Ok(())
}

async fn test_mailbox(
    context: &AdminContext,
    source: &ConnectedAccount,
    password: &Secret,
) -> Result<(), FetchError> {
    let mut connection = Connection::open(context, source, password).await?;
    // Test that the POP3 server supports UIDL. The command is optional, and without it no message could be recognised.
    if source.protocol == FetchProtocol::Pop3 {
        connection.list(Listing::All).await?;
    }
    Ok(connection.close().await?)
}
