//! `mirror watch`: `adopt` begins the watch, with the logins and recipients that have worked on the old site.

use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Call, Changed, Input, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    MAX_BYTES,
    record::{OldSite, Record},
};
use crate::Refusals;

/// For two weeks, let today name the refused logins and recipients that worked on the old server; this is a step of adopt
#[derive(Deserialize, JsonSchema)]
pub struct MirrorWatch {}

impl Operation for MirrorWatch {
    const SPEC: Spec = Spec::permanent("mirror watch", "it replaces an earlier watch")
        .on(Server::Running)
        .hidden();
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let line = read_line(call.input()?).await?;
        let old_site: OldSite = serde_json::from_slice(&line)
            .map_err(|error| Problem::malformed(format!("cannot read what has worked: {error}")))?;

        let directory = directory::current_snapshot(context).await?;
        let record = Record::new(old_site, &directory, context.clock.latest());
        let refusals = context.service::<Refusals>()?.clone();

        let change = call.change("watch the logins and recipients of the old server for two weeks");
        let at = context.clone();
        let work = async move {
            at.read(move |_| refusals.0.watch.begin(record)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// The input is one line of JSON.
async fn read_line(mut input: Input) -> Result<Vec<u8>, Problem> {
    let mut line = Vec::new();
    while !line.ends_with(b"\n") {
        line.extend(input.recv().await.ok_or_else(|| Problem::failed("interrupted"))?);
        if line.len() as u64 > MAX_BYTES {
            return Err(Problem::malformed(format!(
                "the list of what has worked has more than {MAX_BYTES} bytes"
            )));
        }
    }
    Ok(line)
}
