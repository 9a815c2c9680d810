//! `account rename`, with the forwardings of other accounts.

use directory::{accounts, current_snapshot, rename::AccountRename};
use managesieve_server::forwarding;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::Deserialize;

/// Rename an account or a group; its mail stays, and aliases, catch-alls, mailing lists and forwardings follow
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Rename(AccountRename);

impl Operation for Rename {
    const SPEC: Spec = AccountRename::SPEC;
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let [from, to] = self.0.addresses().map(Clone::clone);
        let (account, snapshot) = (
            accounts::find(context, &from).await?,
            current_snapshot(context).await?,
        );
        let origin = snapshot
            .profile(account.id)
            .and_then(|profile| profile.origin.as_ref());
        let note =
            origin.map(|origin| format!("{} will give it the address that it has there", origin.source));

        let following = context.read(move |store| {
            forwarding::following(&store.snapshot(), &snapshot, account.tenant, [&from, &to])
        });
        let (commands, mut notes) = following.await?;
        notes.extend(note);
        self.0.run_with(context, call, commands, notes).await
    }
}
