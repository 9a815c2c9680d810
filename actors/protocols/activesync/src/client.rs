//! The sender of an ActiveSync request: the account and its device.

use std::{net::IpAddr, sync::Arc, time::Duration};

use activesync::{Version, query::CommandQuery};
use directory::credentials::{CredentialRef, CredentialSource, Purpose};
use groupware::{APP_PASSWORD_FACT, Device, GroupwareError, Reader, User};
use http_listener::{Site, http::Request};
use mail_api::MailAccount;
use message::{AccountId, CommandId, EmailAddress, Id, NodeId, TenantId, Timestamp};
use operation_schema::Problem;
use runtime::node::Node;
use store::{apply::Outcome, command::Command, propose::Answer, record::directory::Protocol};

use crate::{ActiveSyncContext, memory::ActiveSyncService};

/// The time of a device's last use is only updated when it is this old, because each update is a commit.
const LAST_USE_PRECISION: Duration = Duration::from_secs(3600);
/// The most characters that are kept of each text that a device sends about itself.
const MAX_FACT: usize = 200;
const DAY: u64 = 86_400;

/// The sender of a request.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) context: ActiveSyncContext,
    pub(crate) site: Site,
    pub(crate) node: Node,
    pub(crate) user: User,
    pub(crate) tenant: TenantId,
    pub(crate) account: AccountId,
    pub(crate) credential: CredentialRef,
    pub(crate) address: EmailAddress,
    pub(crate) version: Version,
    pub(crate) peer: IpAddr,
    pub(crate) device: Arc<Device>,
}

impl Client {
    /// Records the device if it is new, or has changed.
    pub(crate) async fn new(
        context: &ActiveSyncContext,
        site: &Site,
        request: &Request,
        (account, credential): (AccountId, CredentialRef),
        query: &CommandQuery,
        version: Version,
    ) -> Result<Self, Problem> {
        let user = context.groupware.user(account).map_err(GroupwareError::problem)?;
        let address = site.logins.directory.snapshot().address(account).cloned();
        let (now, peer) = (site.admin.clock.timestamp(), request.peer.ip());
        let app_password = http_listener::login::app_password(site, request, account);
        let describe = |device: &mut Device| {
            // A last use in the future was noted by a clock that was ahead.
            let distance = now.since(device.last_use).max(device.last_use.since(now));
            if distance > LAST_USE_PRECISION || device.address.is_empty() {
                (device.last_use, device.address) = (now, peer.to_string());
                device.user_agent = fact(request.header("user-agent").unwrap_or_default());
            }
            device.kind.clone_from(&query.device_type);
            device.version = version.to_string();
            device.app_password.clone_from(&app_password);
            match &credential.source {
                CredentialSource::AppPassword(fingerprint) => device
                    .facts
                    .insert(APP_PASSWORD_FACT.to_owned(), fingerprint.to_string()),
                _ => device.facts.remove(APP_PASSWORD_FACT),
            };
        };
        let device = user
            .change_device(&query.device, describe)
            .await
            .map_err(GroupwareError::problem)?;
        Ok(Self {
            context: context.clone(),
            site: site.clone(),
            node: site.admin.node.clone(),
            tenant: user.tenant,
            user,
            account,
            credential,
            address: address.ok_or_else(|| Problem::not_found("the account was deleted"))?,
            version,
            peer,
            device: Arc::new(device),
        })
    }

    /// Whether the credential of the request would still pass a login.
    pub(crate) fn has_valid_credential(&self) -> bool {
        let directory = self.site.logins.directory.snapshot();
        let purpose = Purpose::Live(Protocol::ActiveSync);
        directory
            .check_credential(&self.credential, purpose, self.node.clock.timestamp())
            .is_ok()
    }

    /// Runs work that may block, on the account's share of the thread pool.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self, &Reader) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let client = self.clone();
        let done = self.user.read(move |reader| Ok(read(&client, reader))).await;
        done.map_err(GroupwareError::problem)?
    }

    pub(crate) async fn change_device(&self, change: impl FnMut(&mut Device) + Send) -> Result<(), Problem> {
        let changed = self.user.change_device(&self.device.id, change).await;
        changed.map(drop).map_err(GroupwareError::problem)
    }

    pub(crate) fn service(&self) -> &ActiveSyncService {
        &self.context.service
    }

    /// The mail of this account, or of one that shares a mailbox with it.
    pub(crate) fn mail(&self, owner: AccountId) -> MailAccount {
        MailAccount::with_service(&self.site.admin, self.context.mail.clone(), self.tenant, owner)
    }

    /// A hash that is the same on every node, and that nobody can compute for another device or account.
    pub(crate) fn hash(&self, purpose: &str, parts: &[&[u8]]) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new_keyed(&self.device.secret);
        for part in [purpose.as_bytes()].iter().chain(parts) {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        hasher.finalize().into()
    }

    /// The idempotency id for a command that the client may retry, and the command's outcome if it has already been applied.
    ///
    /// The store keeps outcomes for `store.command_retention` from the time in the id. That time is the end of the day, so that all
    /// retries on one day have the same id.
    pub(crate) async fn once(&self, hash: [u8; 32]) -> Result<(CommandId, Option<Outcome>), Problem> {
        let [a, b, tail @ ..] = *hash.first_chunk::<10>().unwrap_or(&[0; 10]);
        let id = |day| {
            let node = NodeId::new(u16::from_le_bytes([a, b]));
            CommandId::new(Id::compose(
                Timestamp::from_secs(day * DAY),
                node,
                u64::from_le_bytes(tail),
            ))
        };
        let today = self.node.clock.timestamp().as_secs() / DAY;
        let (first, second) = tokio::try_join!(self.outcome(id(today)), self.outcome(id(today + 1)))?;
        Ok((id(today + 1), first.or(second)))
    }

    /// The stored outcome of a command of this user. The store asks all shards, but the outage of another tenant's shard must not
    /// stop the user.
    pub(crate) async fn outcome(&self, id: CommandId) -> Result<Option<Outcome>, Problem> {
        let store = &self.node.store;
        if !store.is_remote() || !store.snapshot().skip_unavailable().is_partial() {
            return Ok(store.outcome(id).await?);
        }

        let tenant = self.tenant;
        self.node
            .try_read(move |store| store.committed_outcome(tenant, id))
            .await
    }

    pub(crate) async fn propose_as(&self, id: CommandId, command: Command) -> Answer {
        self.node.store.propose(self.node.proposal(id, command)).await
    }
}

/// Cleans and shortens a text from a device, for storing and showing it.
pub(crate) fn fact(text: &str) -> String {
    text.chars()
        .filter(|it| !it.is_control())
        .take(MAX_FACT)
        .collect()
}

pub(crate) fn hex(octets: impl IntoIterator<Item = u8>) -> String {
    octets.into_iter().map(|octet| format!("{octet:02x}")).collect()
}
