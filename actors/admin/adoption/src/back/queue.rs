//! Hands the queue of the new server to the old MTA.
//!
//! Messages are first put on hold, so that none is delivered into a mailbox that has already gone back. Each is deleted here after the
//! old MTA has taken it. A crash between the two steps sends that one message twice.

use std::{collections::BTreeSet, env, fs, path::Path};

use anyhow::{Context as _, ensure};
use base64ct::{Base64, Encoding as _};
use sendmail::spool::Spool;
use serde::Deserialize;
use serde_json::json;

use super::Progress;
use crate::{
    mta::Mta,
    plan::{Plan, some_of},
    program,
    routing::is_for_root,
    server::{Failure, Server},
};

/// The most messages that `queue list` shows at once.
const PAGE: u64 = 100_000;
/// The most messages that one request names.
const NAMED_AT_ONCE: usize = 200;

/// The ids of messages in the queue of the new server.
pub(super) type MessageIds = BTreeSet<String>;

/// The answer of `queue list`.
#[derive(Deserialize)]
struct Page {
    items: Vec<Row>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Row {
    message: String,
    address: String,
    state: String,
    /// The kind of the last failure.
    why: Option<String>,
    attempts: u32,
}

impl Row {
    /// Whether this is mail for root that has found no receiver, or whose first attempt is still to show that.
    fn waits_for_receiver(&self) -> bool {
        let is_untried = self.attempts == 0 && self.state == "due";
        is_for_root(&self.address) && (is_untried || self.why.as_deref() == Some("no-such-address"))
    }
}

/// The answer of `queue export`.
#[derive(Deserialize)]
struct Exported {
    from: String,
    to: Vec<String>,
    is_held: bool,
    is_scheduled: bool,
    needs_this_server: bool,
    base64: String,
}

fn rows(server: &Server) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    let mut after: Option<String> = None;
    loop {
        let answer = server.ask("queue list", json!({"limit": PAGE, "after": after}))?;
        let page: Page = serde_json::from_value(answer)?;
        rows.extend(page.items);
        after = page.next;
        if after.is_none() {
            return Ok(rows);
        }
    }
}

fn waiting(server: &Server) -> anyhow::Result<MessageIds> {
    Ok(rows(server)?.into_iter().map(|row| row.message).collect())
}

/// Whether no message is being delivered, or is about to be.
pub(super) fn is_idle(server: &Server) -> bool {
    rows(server).is_ok_and(|rows| rows.iter().all(|row| row.state != "due"))
}

/// Exports a queued message. `None` if the message has left the queue meanwhile.
fn export(server: &Server, id: &str, no_text: bool) -> anyhow::Result<Option<Exported>> {
    match server.ask("queue export", json!({"message": id, "no_text": no_text})) {
        Err(Failure::Refused(_)) if !waiting(server)?.contains(id) => Ok(None),
        answer => Ok(Some(serde_json::from_value(answer?)?)),
    }
}

/// Names the mail that `sendmail` has accepted and that is not in the queue yet, such as that for a full mailbox.
pub(super) fn check_spool(socket: &Path, plan: &mut Plan) -> anyhow::Result<()> {
    let spool = Spool::of(socket);
    let path = spool.path();
    if !path.exists() {
        return Ok(());
    }

    let files = fs::read_dir(path).with_context(|| format!("cannot read {}", path.display()))?;
    let count = files.count();
    if count > 0 {
        let detail = format!(
            "{count} messages of local programs wait in {}, and would stay there; mailq shows them, and the server's log why they wait",
            path.display()
        );
        plan.impossible("queue:sendmail", detail);
    }
    Ok(())
}

/// The messages that can go to the old MTA. The others are reported in the plan.
pub(super) fn movable(server: &Server, progress: &Progress, plan: &mut Plan) -> anyhow::Result<MessageIds> {
    let rows = rows(server)?;
    let of_root = rows.iter().filter(|row| row.waits_for_receiver());
    let of_root = MessageIds::from_iter(of_root.map(|row| row.message.clone()));
    let has_changed = |address: &String| progress.changed_addresses.contains(&address.to_lowercase());

    let mut movable = MessageIds::new();
    let (mut on_hold, mut scheduled, mut special) = (Vec::new(), Vec::new(), Vec::new());
    let mut without_receiver = Vec::new();
    let mut without_user = Vec::new();
    for id in MessageIds::from_iter(rows.into_iter().map(|row| row.message)) {
        let Some(message) = export(server, &id, true)? else {
            continue;
        };
        if message.is_held && !progress.held.contains(&id) {
            on_hold.extend(message.to);
        } else if message.is_scheduled {
            scheduled.extend(message.to);
        } else if message.needs_this_server {
            special.extend(message.to);
        } else if of_root.contains(&id) && message.to.iter().any(|address| is_for_root(address)) {
            without_receiver.extend(message.to);
        } else if message.to.iter().any(has_changed) {
            without_user.extend(message.to);
        } else {
            movable.insert(id);
        }
    }

    for (name, recipients, cause) in [
        (
            "queue:hold",
            on_hold,
            "on hold or in quarantine; use queue release or queue delete",
        ),
        (
            "queue:scheduled",
            scheduled,
            "to be sent later; queue release sends it now",
        ),
        (
            "queue:special",
            special,
            "for a webhook, a list, an archive or a connected account; see queue why",
        ),
        (
            "queue:root",
            without_receiver,
            "waiting for a receiver, and the old site could give it to a catch-all; name somebody in server.root_mail, and use queue retry",
        ),
        (
            "queue:account",
            without_user,
            "for an account that the old site does not have under this address; see queue why",
        ),
    ] {
        if !recipients.is_empty() {
            let people = some_of(recipients);
            plan.impossible(
                name,
                format!("mail for {people} would stay in Angarium's queue, because it is {cause}"),
            );
        }
    }
    Ok(movable)
}

/// Runs `queue hold` or `queue release` for those of these messages that still wait.
pub(super) fn change(server: &Server, operation: &str, ids: &MessageIds) -> anyhow::Result<()> {
    let mut due = waiting(server)?;
    due.retain(|id| ids.contains(id));
    for part in Vec::from_iter(due).chunks(NAMED_AT_ONCE) {
        if server.look_up(operation, json!({"message": part}))?.is_some() {
            continue;
        }
        // Retry the messages one by one, because a single message that has just been delivered fails the whole request.
        for id in part {
            server.look_up(operation, json!({"message": [id]}))?;
        }
    }
    Ok(())
}

/// Hands the messages to the old MTA, and returns how many it has taken. A message that it refuses stays on hold, and is reported in
/// the plan.
pub(super) fn hand_over(
    server: &Server,
    mta: &dyn Mta,
    ids: &MessageIds,
    plan: &mut Plan,
) -> anyhow::Result<usize> {
    let mut count = 0;
    for id in waiting(server)?.intersection(ids) {
        match hand_over_one(server, mta, id) {
            Ok(is_taken) => count += usize::from(is_taken),
            Err(error) if !server.is_running() => return Err(error),
            Err(error) => {
                plan.impossible(
                    format!("queue:{id}"),
                    format!("it stays in Angarium's queue: {error:#}"),
                );
            }
        }
    }
    Ok(count)
}

fn hand_over_one(server: &Server, mta: &dyn Mta, id: &str) -> anyhow::Result<bool> {
    let Some(message) = export(server, id, false)? else {
        return Ok(false);
    };
    let mut sendmail = mta.sendmail();
    ensure!(
        fs::canonicalize(sendmail.get_program()).ok() != Some(env::current_exe()?),
        "{} is a link to angarium; give it back to {}",
        sendmail.get_program().display(),
        mta.name()
    );

    if !message.to.is_empty() {
        let text = Base64::decode_vec(&message.base64).ok();
        let text = text.context("the server has sent no base64")?;
        let from = if message.from.is_empty() {
            "<>"
        } else {
            &message.from
        };
        sendmail.args(["-oi", "-f", from, "--"]).args(&message.to);
        program::bytes(sendmail, &with_local_line_ends(&text))?;
    }
    server.ask("queue delete", json!({"message": [id]}))?;
    Ok(!message.to.is_empty())
}

fn with_local_line_ends(text: &[u8]) -> Vec<u8> {
    let mut local = Vec::with_capacity(text.len());
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        match line.strip_suffix(b"\r\n") {
            Some(content) => local.extend(content.iter().chain(b"\n")),
            None => local.extend(line),
        }
    }
    local
}
