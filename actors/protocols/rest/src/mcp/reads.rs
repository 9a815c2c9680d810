//! Records what an assistant is given, for `assistant reads`. An answer leaves only after its record is durable.

use std::{collections::HashSet, time::Duration};

use operation_schema::Problem;
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::assistant::{ASSISTANT_READS, reads_name},
    propose::ProposeError,
    record::assistant::{AssistantRead, AssistantReads, MAX_READS_OF_DAY, ReadItem},
};

use super::assistant::Assistant;

/// How long a record of reads is kept after its last entry.
const RETENTION: Duration = Duration::from_hours(90 * 24);
/// The most attempts to write a record, which other nodes may write at the same time.
const ATTEMPTS: usize = 8;

/// Adds the items that today's record does not have yet.
pub(super) async fn record(assistant: &Assistant, items: &[ReadItem]) -> Result<(), Problem> {
    if items.is_empty() {
        return Ok(());
    }

    let client = &assistant.client;
    let token = &client.credential.id;
    let _turn = client
        .api
        .assistant_reads
        .of(token.clone())
        .acquire_owned()
        .await?;

    let node = &client.context.node;
    let now = assistant.now();
    // A clock that is behind must not shorten the time for which an entry stays.
    let expires = client.context.clock.latest() + RETENTION;
    let name = reads_name(assistant.account, now, token);
    for _ in 0..ATTEMPTS {
        let old = node.read_saved(ASSISTANT_READS, assistant.tenant, &name).await?;
        let mut record = old.clone().unwrap_or_else(|| AssistantReads {
            assistant: assistant.name.clone(),
            reads: Vec::new(),
            expires,
        });

        let mut known: HashSet<_> = record.reads.iter().map(|read| read.item.clone()).collect();
        let new = Vec::from_iter(items.iter().filter(|&item| known.insert(item.clone())));
        if new.is_empty() {
            return Ok(());
        }
        if record.reads.len() + new.len() > MAX_READS_OF_DAY {
            return Err(Problem::failed(format!(
                "an assistant can read {MAX_READS_OF_DAY} different things a day, including the results of searches, and this one \
                 has reached that limit; tell the user that it ends at midnight UTC"
            )));
        }

        let entries = new
            .into_iter()
            .cloned()
            .map(|item| AssistantRead { at: now, item });
        record.reads.extend(entries);
        record.expires = record.expires.max(expires);
        let save = Save::new(&ASSISTANT_READS, assistant.tenant, &name, &record)?.replacing(old.as_ref())?;
        match node.propose(Command::Save(save)).await {
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            result => return Ok(result.map(drop)?),
        }
    }
    Err(Problem::unavailable(
        "the record of what this assistant has read cannot be written",
    ))
}
