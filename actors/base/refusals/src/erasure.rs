//! Removes refusals that have expired, and those of erased accounts and tenants. What is erased follows from the store, so a node
//! that was down at the time catches up by itself.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use message::{EmailAddress, TenantId, Timestamp};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    key::retention::ACCOUNT_ERASURES,
    read::{directory::tenants, outbound::saved_after},
    view::View,
};

use crate::{Refusal, Refusals, expiry, table::Seen};

const SERVICE: &str = "forget erased refusals";
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Removes the refusals of accounts and tenants whose erasure has finished, on all nodes that answer.
///
/// # Errors
/// Fails if the store or the file of this node cannot be used. The server tries again within an hour.
pub async fn forget_erased(context: &AdminContext) -> Result<(), Problem> {
    let here = sweep(context, &Refusals::of(context).await?).await;
    context.ask_others::<bool>(SERVICE, &(), ANSWER_LIMIT).await;
    here
}

pub(crate) fn serve(context: &AdminContext, refusals: &Refusals) {
    let shared = (context.clone(), refusals.clone());
    context.serve(SERVICE, move |()| {
        let (context, refusals) = shared.clone();
        async move { context.catch_up().await.is_ok() && sweep(&context, &refusals).await.is_ok() }
    });
}

/// Removes what has expired or was erased, on this node.
pub(crate) async fn sweep(context: &AdminContext, refusals: &Refusals) -> Result<(), Problem> {
    let expiry = expiry(context);
    let clock = context.clock;
    let now = clock.timestamp();
    let refusals = refusals.clone();

    let of_all_tenants = context.of_tenant(None);
    let work = of_all_tenants.read(move |store| {
        let erased = Erased::read(&store.snapshot(), now)?;
        refusals.forget(|refusal, seen| seen.last < expiry || erased.has(refusal, seen))?;
        refusals.0.watch.sweep(clock, &erased)?;
        Ok::<_, Problem>(())
    });
    work.await
}

/// The accounts and tenants that have been erased so far.
#[derive(Default)]
pub(crate) struct Erased {
    pub(crate) until: Timestamp,
    pub(crate) remaining_tenants: HashSet<TenantId>,
    /// The tenant and the end time of each account erasure, by the lookup key (normalised form) of the account's address.
    pub(crate) accounts: HashMap<String, Vec<(TenantId, Timestamp)>>,
}

impl Erased {
    fn read(view: &View, until: Timestamp) -> Result<Self, Problem> {
        let mut erased = Self {
            until,
            ..Self::default()
        };

        for (tenant, _) in tenants(view)? {
            erased.remaining_tenants.insert(tenant);
            for row in saved_after(view, &ACCOUNT_ERASURES, tenant, None) {
                let (_, erasure) = row?;
                let ends = erased.accounts.entry(erasure.address.lookup_key()).or_default();
                ends.extend(erasure.finished.map(|finished| (tenant, finished)));
            }
        }
        Ok(erased)
    }

    /// Whether an address that was recorded at a time, in a tenant if that is known, has been erased since.
    pub(crate) fn covers(&self, tenant: Option<TenantId>, address: &str, recorded: Timestamp) -> bool {
        if tenant.is_some_and(|tenant| !self.remaining_tenants.contains(&tenant)) {
            return true;
        }

        let erasures = lookup_keys(address).filter_map(|key| self.accounts.get(&key));
        erasures.flatten().any(|(_, finished)| recorded <= *finished)
    }

    /// Whether a refusal must be removed because of an erasure. An erasure covers the refusals from before its end, and none of
    /// other tenants.
    pub(crate) fn has(&self, refusal: &Refusal, seen: &Seen) -> bool {
        let owner = refusal.tenant();
        if owner.is_some_and(|tenant| !self.remaining_tenants.contains(&tenant)) {
            return seen.first <= self.until;
        }
        if self.accounts.is_empty() {
            return false;
        }

        let words = refusal
            .texts()
            .flat_map(|text| text.split([' ', '<', '>', ':', ';', ',']));
        let keys = words.flat_map(lookup_keys);
        keys.filter_map(|key| self.accounts.get(&key))
            .flatten()
            .any(|(tenant, finished)| owner.is_none_or(|owner| owner == *tenant) && seen.first <= *finished)
    }
}

/// The lookup keys (normalised addresses) of the accounts that a word in a refusal may name: with and without its `+detail`.
fn lookup_keys(word: &str) -> impl Iterator<Item = String> {
    let key = EmailAddress::parse_utf8(word)
        .ok()
        .map(|address| address.lookup_key());
    let without_detail = key.as_ref().and_then(|key| {
        let (local, domain) = key.rsplit_once('@')?;
        Some(format!("{}@{domain}", local.split_once('+')?.0))
    });
    key.into_iter().chain(without_detail)
}
