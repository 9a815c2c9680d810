//! Makes `ifInState` atomic. A method compares the state when it begins; the store then rejects its commands if anybody else has
//! changed the records that the state is made of.

use std::sync::Arc;

use jmap::{JmapError, MethodArguments};
use message::AccountId;
use runtime::condition::{Condition, Verdict};
use serde_json::Value;
use store::{read::condition::AccountPart, store::Store};

use crate::{
    call::{JmapCall, JmapMethod},
    error::Result,
};

/// The most attempts of a call whose records have changed although its state has not.
const ATTEMPTS: usize = 10;

/// Runs a method, under a condition if its arguments name a state.
pub(crate) async fn run(method: &JmapMethod, call: JmapCall, arguments: MethodArguments) -> Result<Value> {
    let accounts = accounts_with_state(&call, &arguments).await?;
    let Some(part) = method.state_of.filter(|_| !accounts.is_empty()) else {
        return (method.run)(call, arguments).await;
    };

    for _ in 0..ATTEMPTS {
        let accounts = accounts.clone();
        let read = call.read(move |call, store| read_condition(call, store, part, &accounts));
        let Some(condition) = read.await? else {
            return (method.run)(call, arguments).await;
        };

        let copy = MethodArguments::new(arguments.members.clone(), call.created_ids());
        let conditional = JmapCall {
            condition: Some(Arc::clone(&condition)),
            ..call.clone()
        };
        let result = (method.run)(conditional, copy).await;
        match condition.verdict().await {
            Verdict::Held => return result,
            // Report `serverPartialFail`, because any other method error would mean that nothing was changed. RFC 8620 §3.6.2
            Verdict::FailedLater => {
                return result.map_err(|why| JmapError::new("serverPartialFail").because(why.message).into());
            }
            // Run the method again. It now finds another state, unless its user cannot see the change.
            Verdict::FailedAtOnce => drop(call.take_implicit_calls()),
        }
    }
    Err(JmapError::new("serverUnavailable")
        .because("the account is being changed by others")
        .into())
}

/// The accounts whose states the arguments name.
async fn accounts_with_state(call: &JmapCall, arguments: &MethodArguments) -> Result<Vec<AccountId>> {
    let text = |name: &str| arguments.members.get(name).and_then(Value::as_str);
    let mut accounts = Vec::from_iter(text("ifInState").map(|_| call.account));
    if let Some(source) = text("ifFromInState").and(text("fromAccountId")) {
        accounts.extend(call.of_account(source).await?.map(|it| it.account));
    }
    Ok(accounts)
}

/// Reads the records that the state is made of, as a precondition. `None` in a cluster whose nodes are not all upgraded. Blocks.
fn read_condition(
    call: &JmapCall,
    store: &Store,
    part: AccountPart,
    accounts: &[AccountId],
) -> Result<Option<Arc<Condition>>> {
    if !call.admin().has_format_level(Condition::FORMAT_LEVEL)? {
        return Ok(None);
    }

    let view = store.snapshot();
    let mut keys = Vec::new();
    for account in accounts {
        keys.extend(part.keys(&view, call.tenant, *account, call.user)?);
    }
    Ok(Some(Arc::new(Condition::new(&view, keys, call.user)?)))
}
