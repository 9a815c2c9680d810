//! Ping, and the waiting that it shares with Sync. A request that waits has no actor: the change feed wakes its task.

use std::{ops::RangeInclusive, sync::Arc, task::Wake, time::Duration};

use activesync::{Element, SyncState, tags::ping};
use groupware::{Device, GroupwareError, Reader};
use message::MailboxId;
use operation_schema::Problem;
use store::record::directory::Protocol;
use telemetry::ACTIVESYNC_PINGS_WAITING;
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, sleep_until},
};

use crate::{client::Client, folders::Folder, hierarchy};

/// The range of heartbeat intervals, in seconds, for which a request may wait.
pub(crate) const HEARTBEATS: RangeInclusive<u64> = 60..=3540;
/// The most folders in a Ping or a Sync.
pub(crate) const MAX_FOLDERS: usize = 200;

/// Why a request waits no longer.
pub(crate) enum WaitEnd {
    /// These folders have changes to send.
    Changed(Vec<MailboxId>),
    FoldersChanged,
    /// The time is over, or the client is to send a new request.
    Nothing,
}

/// The folders and the heartbeat of a Ping, with values that it leaves out taken from the previous Ping. MS-ASCMD §2.2.3.177.11
pub(crate) fn parse_ping(
    client: &Client,
    body: Option<&Element>,
) -> Result<Result<(Vec<MailboxId>, Duration), Element>, Problem> {
    let refusal = |status: u8, limit| Ok(Err(ping::Ping.with([Some(ping::Status.text(status)), limit])));
    let seconds = body.and_then(|body| body.number::<u64>(ping::HeartbeatInterval));
    if let Some(seconds) = seconds.filter(|seconds| !HEARTBEATS.contains(seconds)) {
        let nearest = seconds.clamp(*HEARTBEATS.start(), *HEARTBEATS.end());
        return refusal(5, Some(ping::HeartbeatInterval.text(nearest)));
    }
    let named = body.map_or(&[][..], |body| body.inside(ping::Folders));
    if named.len() > MAX_FOLDERS {
        return refusal(6, Some(ping::MaxFolders.text(MAX_FOLDERS)));
    }
    let Some(ids) = named
        .iter()
        .map(|it| it.text_of(ping::Id)?.parse().ok())
        .collect::<Option<Vec<_>>>()
    else {
        return refusal(7, None);
    };
    let (heartbeat, ids) = client
        .service()
        .remember(client.account, &client.device.id, |memory| {
            // In a cluster, the remembered Ping is not used, because the previous request may have gone to another node.
            let remembered = std::mem::take(&mut memory.ping);
            let (heartbeat, last) = match client.node.cluster {
                None => remembered,
                Some(_) => Default::default(),
            };
            memory.ping = (
                seconds.map(Duration::from_secs).or(heartbeat),
                if ids.is_empty() { last } else { ids },
            );
            memory.ping.clone()
        });
    heartbeat
        .filter(|_| !ids.is_empty())
        .map_or_else(|| refusal(3, None), |heartbeat| Ok(Ok((ids, heartbeat))))
}

pub(crate) fn ping_answer(end: WaitEnd) -> Element {
    let (status, folders) = match end {
        WaitEnd::Nothing => (1, None),
        WaitEnd::Changed(ids) => (
            2,
            Some(ping::Folders.with(ids.iter().map(|id| ping::Folder.text(id)))),
        ),
        WaitEnd::FoldersChanged => (7, None),
    };
    ping::Ping.with([Some(ping::Status.text(status)), folders])
}

#[derive(Default)]
struct WakeSignal(Notify);

impl Wake for WakeSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// Waits until the device has a reason to synchronise, or its credential has ended. The device's previous waiting request is ended.
pub(crate) async fn until_changed(
    client: &Client,
    ids: &[MailboxId],
    heartbeat: Duration,
) -> Result<WaitEnd, Problem> {
    let (deadline, _counted) = (Instant::now() + heartbeat, ACTIVESYNC_PINGS_WAITING.share(1));
    let (waiting, mut replaced) = oneshot::channel();
    client
        .service()
        .remember(client.account, &client.device.id, |it| it.waiting = Some(waiting));
    let signal = Arc::<WakeSignal>::default();
    // Start watching before the first read, so that no change is missed.
    let mut watch = client.context.mail.watchers.watch(Arc::clone(&signal).into());
    watch.set(
        ids.iter()
            .map(|id| id.id())
            .chain([client.account.id()])
            .collect(),
    );
    let directory = &client.site.logins.directory;
    let ended = directory.end_of(client.credential.clone(), Protocol::ActiveSync);

    loop {
        if let Some(end) = Box::pin(check(client, ids.to_vec())).await? {
            return Ok(end);
        }
        tokio::select! {
            biased;
            _ = &mut replaced => return Ok(WaitEnd::Nothing),
            () = ended.wait() => return Ok(WaitEnd::Nothing),
            () = sleep_until(deadline) => return Ok(WaitEnd::Nothing),
            () = signal.0.notified() => {}
        }
    }
}

async fn check(client: &Client, ids: Vec<MailboxId>) -> Result<Option<WaitEnd>, Problem> {
    let device = client
        .user
        .device(&client.device.id)
        .await
        .map_err(GroupwareError::problem)?;
    let is_allowed = |it: &Device| !it.blocked && it.wipe.is_none() && it.secret == client.device.secret;
    let Some(device) = device.filter(is_allowed) else {
        return Ok(Some(WaitEnd::Nothing));
    };
    let check = move |client: &Client, reader: &Reader| {
        let listed = client.folders(reader)?;
        if hierarchy::has_changed(&device, &listed) {
            return Ok(Some(WaitEnd::FoldersChanged));
        }
        let mut changed = Vec::new();
        for id in ids {
            match listed.iter().find(|it| it.folder.id() == id) {
                None => return Ok(Some(WaitEnd::FoldersChanged)),
                Some(it) => changed.extend(has_news(client, reader, &it.folder)?.then_some(id)),
            }
        }
        Ok((!changed.is_empty()).then_some(WaitEnd::Changed(changed)))
    };
    client.read(check).await
}

/// Whether a Sync with the last key would have commands. If no key is remembered, changes are assumed. Blocks.
fn has_news(client: &Client, reader: &Reader, folder: &Folder) -> Result<bool, Problem> {
    let (service, id) = (client.service(), folder.id());
    let known = service.remember(client.account, &client.device.id, |it| {
        it.states.get(&id).copied()
    });
    let usable = known.filter(|(state, _)| folder.can_continue(state));
    let (mut state, was_reported) = usable.unwrap_or((folder.first_state(), false));
    let is_unknown = state.since == SyncState::NOTHING;
    if !is_unknown && state.is_at(folder.modseq()) {
        return Ok(false);
    }
    let has_news = is_unknown || !state.advance(&folder.open(client, reader)?, &[], |_, _| Ok(false))?;
    // The Sync that follows may go to another node, or not come at all, and Pings must go back to waiting nevertheless. Before
    // that, a change is reported twice, because the first answer may have gone to a dead connection.
    let remembered = match has_news && was_reported && (is_unknown || client.node.cluster.is_some()) {
        true => (
            SyncState {
                since: 0,
                ..folder.first_state()
            },
            false,
        ),
        false => (state, has_news),
    };
    service.remember(client.account, &client.device.id, |memory| {
        if memory.states.get(&id) == known.as_ref() {
            memory.states.insert(id, remembered);
        }
    });
    Ok(has_news)
}
