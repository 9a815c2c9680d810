//! Tells the new server what has worked on the old site. For two weeks, `today` then names any of those logins and recipients that the
//! new server refuses.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::Serialize;
use serde_json::json;

use crate::{
    rehearsal::OldAnswers,
    server::{Server, request},
    site::Survey,
};

/// The most logins that are watched, and the most recipients. The server accepts a request of up to 64 MiB.
const MAX_WATCHED: usize = 100_000;
/// The most client addresses that are watched for each account.
const MAX_CLIENTS: usize = 16;

#[derive(Serialize)]
struct WatchedLogin<'s> {
    name: &'s str,
    account: &'s str,
    clients: Vec<IpAddr>,
    clients_on_port_25: Vec<IpAddr>,
}

/// Tells the server what to watch, and returns a line for the summary. If that fails, the switch goes on without the watch.
pub(crate) fn begin_watch(server: &Server, survey: &Survey, answers: &OldAnswers) -> String {
    let logins = logins(survey, answers);
    let recipients = answers.working_recipients().into_iter().take(MAX_WATCHED);
    let recipients =
        Vec::from_iter(recipients.map(|(address, targets)| json!({"address": address, "targets": targets})));
    let line = format!("{}\n", json!({"logins": logins, "recipients": recipients}));

    let request = request("mirror watch", json!({}));
    match server.ask_with_input(&request, line.as_bytes(), |_| Ok(()), &mut |_| Ok(())) {
        Ok(_) => format!(
            "for two weeks, angarium today names each of {} logins and {} recipients of the old site that is refused here",
            logins.len(),
            recipients.len()
        ),
        Err(error) => {
            format!("angarium today will not name the logins and recipients that are refused here: {error}")
        }
    }
}

fn logins<'s>(survey: &'s Survey, answers: &'s OldAnswers) -> Vec<WatchedLogin<'s>> {
    let accounts = answers.working_logins();

    // Group client addresses by account, not by login name: Dovecot logs the name after rewriting it, so the name that the client sent is
    // unknown.
    let mut clients = BTreeMap::<&str, BTreeSet<IpAddr>>::new();
    let mut on_port_25 = BTreeMap::<&str, BTreeSet<IpAddr>>::new();
    for (login, addresses) in &survey.history.logins {
        let Some(account) = accounts.get(&login.name) else {
            continue;
        };
        clients.entry(account).or_default().extend(addresses);
        if login
            .listeners(&survey.plan)
            .iter()
            .any(|(_, listener)| listener.protocol == "smtp")
        {
            on_port_25.entry(&login.name).or_default().extend(addresses);
        }
    }

    let some = |addresses: Option<&BTreeSet<IpAddr>>| {
        Vec::from_iter(addresses.into_iter().flatten().copied().take(MAX_CLIENTS))
    };
    let watched = accounts
        .iter()
        .take(MAX_WATCHED)
        .map(|(name, account)| WatchedLogin {
            name,
            account,
            clients: some(clients.get(account.as_str())),
            clients_on_port_25: some(on_port_25.get(name.as_str())),
        });
    watched.collect()
}
