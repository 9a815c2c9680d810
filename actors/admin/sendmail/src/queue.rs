//! `mailq` and `sendmail -q`, by the operations `queue list` and `queue retry`.

use std::collections::{BTreeMap, BTreeSet};

use operation_schema::{
    Role,
    protocol::{Frame, Request, join},
};
use runtime::admin::{Caller, Output};
use serde::Deserialize;
use serde_json::{Map, Value};
use shell::role::{self, PeerUser};

use crate::{
    LocalMail,
    request::Answer,
    spool::{Entry, Spool},
};

/// The most messages that are listed from the queue, and the most from the spool.
const MAX_LISTED: usize = 10_000;

/// The part of the answer to `queue list` that is needed here.
#[derive(Deserialize)]
struct Page {
    items: Vec<Row>,
    next: Option<String>,
}

/// A recipient that waits.
#[derive(Deserialize)]
struct Row {
    message: String,
    address: String,
    state: String,
    attempts: u32,
    why: Option<String>,
    last_error: Option<String>,
    arrived: String,
    size: u64,
}

/// Lists the queue and the spool. The last line is a summary in Postfix's format, which monitoring programs read. Users without a role
/// in the shell get only that line.
pub(crate) async fn list(mail: &LocalMail, peer: PeerUser) -> Result<Answer, String> {
    let caller = role::caller(peer, &mail.admin.config().shell).await;
    let sees_rows = caller.is_some();
    let caller = caller.unwrap_or_else(|| Caller::local(peer.uid, "mailq".to_owned(), Role::Reader));

    let mut page = queued(mail, caller).await?;
    let now = mail.admin.clock.timestamp();
    let spooled = mail.spool.on_thread(move |spool| Ok(spooled(spool, now))).await;
    page.items.extend(spooled.map_err(|why| why.to_string())?);

    let mut answer = Answer {
        output: lines(&page.items, sees_rows),
        ..Answer::default()
    };
    if page.next.is_some() {
        answer
            .errors
            .push(format!("only the first {MAX_LISTED} messages are counted"));
    }
    Ok(answer)
}

async fn queued(mail: &LocalMail, caller: Caller) -> Result<Page, String> {
    let arguments = Map::from_iter([("limit".to_owned(), MAX_LISTED.into())]);
    let page = execute(mail, caller, Request::new("queue list", arguments)).await?;
    serde_json::from_value(page).map_err(|why| why.to_string())
}

/// What `mailq` prints while the server is down. Blocks.
///
/// # Errors
/// Fails when this user may not list the spool.
pub fn list_spool(spool: &Spool) -> std::io::Result<Vec<String>> {
    spool.names()?;
    let rows = spooled(spool, std::time::SystemTime::now().into());
    // Print nothing for an empty spool: the server's queue cannot be read now, so it must not be reported as empty.
    Ok(if rows.is_empty() {
        Vec::new()
    } else {
        lines(&rows, true)
    })
}

/// The rows for the mail in the spool. Errors are ignored here, because the pickup actor reports a spool that cannot be read.
fn spooled(spool: &Spool, now: message::Timestamp) -> Vec<Row> {
    let row = |name: String| {
        let Ok(Entry::Mail { uid, submission, .. }) = spool.read(&name, 0, now) else {
            return None;
        };
        let mut recipients = submission.options.recipients.clone();
        if submission.options.reads_recipients {
            recipients.push("those in its header".to_owned());
        }
        Some(Row {
            message: name.escape_debug().to_string(),
            address: recipients.join(", ").replace(char::is_control, "?"),
            state: "waiting".to_owned(),
            attempts: 0,
            why: None,
            last_error: Some(format!(
                "from the user {uid}, waits in {}",
                spool.path().display()
            )),
            arrived: submission.created().rfc3339(),
            size: submission.size,
        })
    };
    let names = spool.names().unwrap_or_default();
    names.into_iter().take(MAX_LISTED).filter_map(row).collect()
}

fn lines(rows: &[Row], sees_rows: bool) -> Vec<String> {
    if rows.is_empty() {
        return vec!["Mail queue is empty".to_owned()];
    }

    let mut lines = vec!["-Queue ID- --Size-- ----Arrival Time---- -Recipient-".to_owned()];
    let mut sizes = BTreeMap::new();
    for row in rows {
        if sizes.insert(&row.message, row.size).is_none() {
            lines.push(format!("{} {:>8} {}", row.message, row.size, row.arrived));
        }
        let why = row.last_error.iter();
        lines.extend(why.map(|why| format!("    ({})", why.replace(char::is_control, " "))));
        lines.push(format!("        {}", row.address));
    }
    if !sees_rows {
        lines.clear();
    }

    let kilobytes = sizes.values().sum::<u64>() / 1024;
    let plural = if sizes.len() == 1 { "" } else { "s" };
    lines.push(format!(
        "-- {kilobytes} Kbytes in {} Request{plural}.",
        sizes.len()
    ));
    lines
}

/// Tries deferred mail at once if an administrator asks. Other users may not, because frequent retries could annoy other mail servers.
pub(crate) async fn flush(mail: &LocalMail, peer: PeerUser) -> Result<Answer, String> {
    let caller = role::caller(peer, &mail.admin.config().shell).await;
    let Some(caller) = caller.filter(|caller| caller.role == Role::Administrator) else {
        return Ok(Answer::default());
    };

    let messages = deferred(&queued(mail, caller.clone()).await?.items);
    if !messages.is_empty() {
        let arguments = Map::from_iter([("message".to_owned(), messages.into())]);
        execute(mail, caller, Request::new("queue retry", arguments)).await?;
    }
    Ok(Answer::default())
}

/// The messages that have been tried and wait. `queue retry` would also send those that are scheduled or held.
fn deferred(rows: &[Row]) -> Vec<String> {
    let mut messages = BTreeSet::new();
    for row in rows {
        // What an administrator has done to a message counts as an attempt, too.
        let was_tried = row.attempts > 0 && row.why.as_deref() != Some("operator");
        if was_tried && matches!(&*row.state, "waiting" | "paused") {
            messages.insert(&row.message);
        }
    }
    for row in rows.iter().filter(|row| row.state == "held") {
        messages.remove(&row.message);
    }
    messages.into_iter().cloned().collect()
}

/// Runs an operation, and joins the parts of its answer.
async fn execute(mail: &LocalMail, caller: Caller, request: Request) -> Result<Value, String> {
    let (output, mut frames) = Output::channel();
    let run = async move { shell::table::execute(&mail.admin, caller, request, &output).await };
    let collect = async {
        let mut answer = Value::Null;
        while let Some(frame) = frames.recv().await {
            if let Ok(Frame::Part(part)) = serde_json::from_str::<Frame>(&frame) {
                join(&mut answer, part);
            }
        }
        answer
    };

    let (end, mut answer) = tokio::join!(run, collect);
    if let Some(why) = end.error {
        return Err(why);
    }
    if let Some(last) = end.answer {
        join(
            &mut answer,
            serde_json::from_str(last.get()).map_err(|why| why.to_string())?,
        );
    }
    Ok(answer)
}
