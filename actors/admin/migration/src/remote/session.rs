//! A session with another IMAP server, which continues on a new connection when one is lost.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use auth::Secret;
use config::SecretReference;
use net::TlsClient;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::sleep;

use super::{
    backoff::with_backoff,
    client::{ImapClient, RemoteError, Result, fatal, quoted},
};

/// The most connections that may fail in a row before the import gives up.
const MAX_LOSSES: u32 = 20;
/// The pause before reconnecting grows by this step after each failure. All pauses together take about three minutes.
const PAUSE_STEP: Duration = Duration::from_secs(1);
/// How often a command is sent, if the connection is lost each time.
const ATTEMPTS: u32 = 2;

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ImportTls {
    #[default]
    Implicit,
    Starttls,
    None,
}

/// A server that a user has named. Its name is not resolved again, so its owner cannot change the answer after the check.
pub(crate) struct CheckedServer {
    pub(crate) addresses: Vec<IpAddr>,
    /// The TLS client, with the certificate authorities that are trusted for this server.
    pub(crate) tls: TlsClient,
}

/// A server, and how to log in there.
pub(crate) struct Source {
    pub(crate) host: String,
    pub(crate) port: Option<u16>,
    pub(crate) tls: ImportTls,
    /// The file with the only certificate that is accepted, or with its authority.
    pub(crate) certificate: Option<String>,
    /// The checked addresses of a server that a user has named. `None` if an operator has named the server, which may be anywhere.
    pub(crate) checked: Option<CheckedServer>,
    pub(crate) user: String,
    /// The administrator to whom the password belongs, if it is not that of the user.
    pub(crate) master: Option<String>,
    pub(crate) password: Option<Secret>,
    pub(crate) password_from: Option<SecretReference>,
    /// Whether the password is an access token of OAuth 2.0.
    pub(crate) is_token: bool,
}

/// What EXAMINE says about a folder.
#[derive(Clone, Copy)]
pub(crate) struct Examined {
    pub(crate) uid_validity: u32,
    pub(crate) messages: u32,
    /// The folder's UIDNEXT. Courier does not send it.
    pub(crate) uid_next: Option<u32>,
    /// The folder's HIGHESTMODSEQ; 0 if the folder has none.
    pub(crate) modseq: u64,
    /// Whether the folder may have more than `messages`.
    pub(crate) may_hide_older: bool,
}

/// What a report says about a folder with [`Examined::may_hide_older`].
pub(crate) const MAY_HIDE_OLDER: &str =
    "the server shows just as many messages as its limit allows, so older mail may be missing";

pub(crate) struct RemoteSession {
    /// The server to reconnect to. `None` if the session cannot reconnect.
    source: Option<Source>,
    client: Option<ImapClient>,
    /// The selected folder and its UIDVALIDITY.
    selected: Option<(Vec<u8>, u32)>,
    /// Whether folders are opened with CONDSTORE.
    pub(crate) wants_modseq: bool,
    /// How many connections have failed since the last command that has succeeded.
    losses: u32,
}

impl RemoteSession {
    pub(crate) const fn new(client: ImapClient, source: Option<Source>) -> Self {
        Self {
            source,
            client: Some(client),
            selected: None,
            wants_modseq: false,
            losses: 0,
        }
    }

    /// Runs a command that can be repeated.
    pub(crate) async fn run<T>(
        &mut self,
        mut command: impl AsyncFnMut(&mut ImapClient) -> Result<T>,
    ) -> Result<T> {
        let mut attempts = 0;
        loop {
            let result = match &mut self.client {
                Some(client) => {
                    attempts += 1;
                    with_backoff(async || command(client).await).await
                }
                None => match with_backoff(async || self.reconnect().await).await {
                    Ok(()) => continue,
                    Err(RemoteError::Refused(why)) => Err(RemoteError::Lost(why)),
                    Err(why) => Err(why),
                },
            };
            let Err(RemoteError::Lost(why)) = &result else {
                self.losses = 0;
                return result;
            };
            let Some(source) = &self.source else {
                return Err(fatal(why));
            };

            tracing::info!(target: "angarium::admin", host = source.host, why, "an import has lost its connection");
            self.client = None;
            self.losses += 1;
            if self.losses >= MAX_LOSSES {
                return Err(fatal(why));
            }
            if attempts >= ATTEMPTS {
                return result;
            }
        }
    }

    async fn reconnect(&mut self) -> Result<()> {
        let source = self
            .source
            .as_ref()
            .ok_or_else(|| fatal("the connection was lost"))?;
        sleep(PAUSE_STEP * self.losses).await;
        let mut client = ImapClient::connect(source).await?;
        if let Some((folder, validity)) = &self.selected
            && examine(&mut client, folder, self.wants_modseq)
                .await?
                .uid_validity
                != *validity
        {
            return Err(fatal("the server has given new UIDs to the messages of a folder"));
        }
        self.client = Some(client);
        Ok(())
    }

    /// Opens a folder for reading.
    pub(crate) async fn examine(&mut self, folder: &[u8]) -> Result<Examined> {
        self.selected = None;
        let wants_modseq = self.wants_modseq;
        let examined = self
            .run(async |client| examine(client, folder, wants_modseq).await)
            .await?;
        self.selected = Some((folder.to_vec(), examined.uid_validity));
        Ok(examined)
    }

    /// Logs out, and ignores a failure. A session through a tunnel is ended by the tunnel's client instead.
    pub(crate) async fn log_out(self) {
        if let (Some(mut client), Some(_)) = (self.client, self.source) {
            drop(client.run(b"LOGOUT", |_| Ok(())).await);
        }
    }
}

async fn examine(client: &mut ImapClient, folder: &[u8], wants_modseq: bool) -> Result<Examined> {
    let mut command = [b"EXAMINE ", &quoted(folder)?[..]].concat();
    if wants_modseq && client.capabilities.has("CONDSTORE") {
        command.extend(b" (CONDSTORE)");
    }

    let mut uid_validity = None;
    let mut messages = None;
    let mut uid_next = None;
    let mut modseq = 0;
    client.send(&command).await?;
    while let Some(response) = client.response().await? {
        let word = response.at(2);
        if word.is("[UIDVALIDITY") {
            uid_validity = response.at(3).number();
        } else if word.is("[UIDNEXT") {
            uid_next = response.at(3).number();
        } else if word.is("[HIGHESTMODSEQ") {
            modseq = response.at(3).large_number().unwrap_or(0);
        } else if word.is("EXISTS") {
            messages = response.at(1).number();
        }
    }

    let Some((uid_validity, messages)) = uid_validity.zip(messages) else {
        return Err(RemoteError::Refused(
            "the server sends no UIDVALIDITY or EXISTS".to_owned(),
        ));
    };
    Ok(Examined {
        uid_validity,
        messages,
        uid_next,
        modseq,
        may_hide_older: client.may_hide_older(messages as usize),
    })
}

/// Runs a command for several messages together, and then alone for each message that is left: one message that the server cannot read
/// must not keep the others out. Returns why some are left even then.
pub(crate) async fn together_or_alone(
    session: &mut RemoteSession,
    uids: BTreeSet<u32>,
    mut command: impl AsyncFnMut(&mut ImapClient, &mut BTreeSet<u32>) -> Result<()>,
) -> Result<Vec<(u32, String)>> {
    let (mut parts, mut failures) = (vec![uids], Vec::new());
    while let Some(mut uids) = parts.pop() {
        let is_alone = uids.len() == 1;
        let rest = async |client: &mut ImapClient| match uids.is_empty() {
            true => Ok(()),
            false => command(client, &mut uids).await,
        };
        let why = match session.run(rest).await {
            Ok(()) => "the server does not send it; it may have been deleted".to_owned(),
            Err(RemoteError::Refused(why) | RemoteError::Lost(why)) => why,
            Err(why) => return Err(why),
        };
        match is_alone {
            true => failures.extend(uids.first().map(|uid| (*uid, why))),
            false => parts.extend(uids.into_iter().rev().map(|uid| BTreeSet::from([uid]))),
        }
    }
    Ok(failures)
}
