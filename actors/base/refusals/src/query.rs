//! `refusals`: searches the refusals of all nodes, as far as the caller may see them.

use std::{cmp::Reverse, time::Duration};

use message::{TenantId, Timestamp, id::Id};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Operation, Reach};
use schemars::JsonSchema;
use search::fold;
use serde::{Deserialize, Serialize};
use store::{read::directory, record::ban::Network, view::View};

use crate::{Refusal, Refusals, Stage, expiry, table::Seen};

/// The default and the maximum number of refusals on a page.
const DEFAULT_LIMIT: u64 = 100;
const MAX_LIMIT: u64 = 1000;

const SERVICE: &str = "find refusals";
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// List refused senders, recipients and messages, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct RefusalList {
    /// A part of an address, of the reason, or of the name or IP address of the client
    pub search: Option<String>,
    /// Only from this IP address or network
    pub client: Option<Arg<Network>>,
    /// Only from this time on
    pub since: Option<Arg<Timestamp>>,
    /// Only up to this time
    pub until: Option<Arg<Timestamp>>,
    /// Number of refusals (default: 100)
    pub limit: Option<u64>,
    /// Continue after this position
    pub after: Option<String>,
}

/// A page of refusals.
#[derive(Default, Serialize, JsonSchema)]
pub struct RefusalPage {
    /// Why refusals may be missing.
    pub notes: Vec<String>,
    /// The refusals of this page.
    pub items: Vec<RefusalRow>,
    /// The value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A refused sender, recipient or message.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub struct RefusalRow {
    #[schemars(extend("x-json-only" = true))]
    id: String,
    /// The last time that it happened.
    at: Time,
    refused: Stage,
    /// The reply to the client.
    reason: String,
    /// The envelope sender; empty for reports, null if the client has named none.
    from: Option<String>,
    /// A refused message is listed for each of its first 100 recipients.
    to: Option<String>,
    /// The refused EHLO, MAIL or RCPT, with control characters escaped.
    command: Option<String>,
    /// The IP address.
    client: String,
    /// The name that the client has given itself.
    helo: String,
    /// The account that has tried to send.
    login: Option<String>,
    /// How often it has happened since `first`.
    count: u64,
    first: Time,
    /// Null if it concerns no tenant.
    #[schemars(extend("x-json-only" = true))]
    tenant: Option<String>,
}

/// The search for refusals that is sent to each node of the cluster.
#[derive(Clone, Serialize, Deserialize)]
struct Query {
    reach: Reach,
    /// The tenant to which an operator has limited the request.
    tenant: Option<TenantId>,
    /// The search text, case-folded.
    search: String,
    /// The client's network as text, because JSON has no numbers of 128 bits.
    client: Option<String>,
    since: Timestamp,
    until: Option<Timestamp>,
    after: Option<Id>,
    limit: usize,
}

type Found = Vec<(Refusal, Seen)>;

impl Operation for RefusalList {
    const SPEC: Spec = Spec::read("refusals").argument("search");
    type Answer = RefusalPage;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<RefusalPage, Problem> {
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT) as usize;
        let after = self.after.map(|after| after.parse()).transpose();
        let query = Query {
            reach: call.caller.reach.clone(),
            tenant: context.store.tenant(),
            search: fold(self.search.as_deref().unwrap_or_default().trim()),
            client: self.client.map(|client| client.to_string()),
            since: self
                .since
                .map(|since| since.0)
                .unwrap_or_default()
                .max(expiry(context)),
            until: self.until.map(|until| until.0),
            after: after
                .map_err(|_| Problem::usage("expected the value of next in a page").in_field("after"))?,
            // One extra row is requested to find out whether there is a next page.
            limit: limit + 1,
        };

        let mut found = query.clone().run(context, Refusals::of(context).await?).await?;
        let answers = context
            .ask_others::<Option<Found>>(SERVICE, &query, ANSWER_LIMIT)
            .await;
        let silent = context
            .others()
            .len()
            .saturating_sub(answers.iter().flatten().count());
        found.extend(answers.into_iter().flatten().flatten());
        found.sort_unstable_by_key(|(_, seen)| Reverse(seen.position()));

        let mut page = RefusalPage::default();
        if silent > 0 {
            page.notes.push(format!(
                "the refusals of {silent} of the cluster's nodes are missing: no answer"
            ));
        }
        if found.len() > limit {
            found.truncate(limit);
            page.next = found.last().map(|(_, seen)| seen.position().to_string());
        }

        let rows = context.read(move |store| {
            let view = store.snapshot();
            let rows = found.into_iter().map(|(refusal, seen)| row(&view, refusal, seen));
            rows.collect::<Result<_, Problem>>()
        });
        page.items = rows.await?;
        Ok(page)
    }
}

pub(crate) fn serve(context: &AdminContext, refusals: &Refusals) {
    let shared = (context.clone(), refusals.clone());
    context.serve(SERVICE, move |query: Query| {
        let (context, refusals) = shared.clone();
        async move { query.run(&context, refusals).await.ok() }
    });
}

impl Query {
    /// The newest matches on this node.
    async fn run(self, context: &AdminContext, refusals: Refusals) -> Result<Found, Problem> {
        let client = self.client.as_deref().map(str::parse::<Network>).transpose()?;

        let search = move || {
            let mut entries = refusals.entries();
            entries.sort_unstable_by_key(|(_, seen)| Reverse(seen.position()));

            let matches = entries.into_iter().filter(|(refusal, seen)| {
                self.is_in_period(seen)
                    && self.may_see(refusal)
                    && client.is_none_or(|network| network.contains(refusal.client))
                    && self.is_in_text(refusal)
            });
            let page = matches.take(self.limit);
            page.map(|(refusal, seen)| (Refusal::clone(&refusal), seen))
                .collect()
        };
        Ok(context.reads.run(search).await?)
    }

    fn is_in_period(&self, seen: &Seen) -> bool {
        seen.last >= self.since
            && self.until.is_none_or(|until| seen.first <= until)
            && self.after.is_none_or(|after| seen.position() < after)
    }

    fn may_see(&self, refusal: &Refusal) -> bool {
        let mut tenants = self.tenant.into_iter().chain(self.reach.tenant());
        if tenants.any(|tenant| refusal.tenant() != Some(tenant)) {
            return false;
        }

        match (&self.reach, &refusal.owner) {
            (Reach::Account(_, own), Some(owner)) => owner.mailbox == Some(own.lookup_key()),
            (reach, Some(owner)) => reach.has_domain(&owner.domain),
            (reach, None) => *reach == Reach::Server,
        }
    }

    fn is_in_text(&self, refusal: &Refusal) -> bool {
        let client = refusal.client.to_string();
        let mut texts = refusal.texts().chain([client.as_str()]);
        texts.any(|text| fold(text).contains(&self.search))
    }
}

fn row(view: &View, refusal: Refusal, seen: Seen) -> Result<RefusalRow, Problem> {
    let tenant = match refusal.tenant() {
        Some(tenant) => directory::tenant(view, tenant)?,
        None => None,
    };

    Ok(RefusalRow {
        id: seen.id.to_string(),
        at: seen.last.into(),
        refused: refusal.stage,
        reason: refusal.reason,
        from: refusal.from,
        to: refusal.to,
        command: refusal.command,
        client: refusal.client.to_string(),
        helo: refusal.helo,
        login: refusal.login,
        count: seen.count,
        first: seen.first.into(),
        tenant: tenant.map(|tenant| tenant.name),
    })
}
