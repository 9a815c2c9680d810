//! Usage by day. Messages are counted by the command that accepts them; the rest is written by the [keeper](crate::keeper).

use directory::Directory;
use message::TenantId;
use operation_schema::{Octets, Problem, Spec};
use runtime::admin::{AdminContext, Call, Download, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, MAX_SWEEP, RecordUsage},
    engine::StoreError,
    read::{self, ReadError},
    record::tenant::{Day, DayUsage},
};

use crate::{NamedTenant, find};

/// How many days of usage are kept: enough for any 13 months.
pub(crate) const KEPT_DAYS: u32 = 397;

/// How many days are shown unless the request gives a number.
const SHOWN_DAYS: u32 = 31;

/// Records the number of accounts, domains and bytes of each tenant for which they have changed, and of all tenants on a new day.
pub(crate) async fn record_sizes(context: &AdminContext, directory: &Directory) -> Result<(), Problem> {
    let (directory, now) = (directory.snapshot(), context.clock.timestamp());
    let changed = context.read(move |store| {
        let (view, mut changed) = (store.snapshot(), Vec::new());
        for &tenant in directory.tenants().keys() {
            // A damaged state is reported when it is read.
            if store.is_available(tenant)
                && let Ok(Some(state)) = read::directory::tenant_state(&view, tenant)
                && read::tenant::day(&view, tenant, now)?.is_none_or(|today| today.with(&state) != today)
            {
                changed.push((tenant, 0));
            }
        }
        Ok::<_, ReadError>(changed)
    });
    record(context, &changed.await?).await
}

/// Adds the API calls that this node has counted in memory to the stored usage. After a failure the stored counts are too low, never too
/// high.
pub(crate) async fn record_api_calls(context: &AdminContext, directory: &Directory) -> Result<(), Problem> {
    let calls = Vec::from_iter(std::mem::take(&mut *directory.api_calls()));
    record(context, &calls).await
}

/// Writes the sizes of these tenants, and adds their API calls.
async fn record(context: &AdminContext, calls: &[(TenantId, u64)]) -> Result<(), Problem> {
    for part in calls.chunks(MAX_SWEEP) {
        let tenants = part.to_vec();
        context
            .propose(Command::RecordUsage(RecordUsage { tenants }))
            .await?;
    }
    Ok(())
}

/// Show what a tenant has used on each day (UTC), the newest first
#[derive(Deserialize, JsonSchema)]
pub struct TenantUsage {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
    /// How many days (31); 397 are kept
    days: Option<u32>,
}

/// The usage of a day.
#[derive(Serialize, JsonSchema)]
pub struct UsageRow {
    /// The day, such as 2026-12-31.
    day: String,
    accounts: u32,
    domains: u32,
    size: Octets,
    messages_in: u64,
    messages_out: u64,
    api_calls: u64,
}

fn row(day: Day, usage: &DayUsage) -> UsageRow {
    UsageRow {
        day: day.begin().rfc3339().chars().take_while(|c| *c != 'T').collect(),
        accounts: usage.accounts,
        domains: usage.domains,
        size: Octets(usage.octets),
        messages_in: usage.all_received(),
        messages_out: usage.all_sent(),
        api_calls: usage.api_calls,
    }
}

impl Operation for TenantUsage {
    const SPEC: Spec = Spec::read("tenant usage");
    type Answer = Vec<UsageRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let NamedTenant { id, state, .. } = find(context, &self.tenant).await?;
        let today = Day::of(context.clock.timestamp());
        let days = self.days.unwrap_or(SHOWN_DAYS).min(KEPT_DAYS);
        let directory = context.service::<Directory>().ok().cloned();
        context
            .read(move |store| {
                let (view, mut rows) = (store.snapshot(), Vec::new());
                let unsaved = directory.and_then(|directory| directory.api_calls().get(&id).copied());
                for day in (0..=today.0).rev().take(days as usize).map(Day) {
                    let mut usage = read::tenant::day(&view, id, day.begin())?;
                    if day == today {
                        let current = usage.take().unwrap_or_default().with(&state);
                        usage.insert(current).api_calls += unsaved.unwrap_or(0);
                    }
                    rows.extend(usage.map(|usage| row(day, &usage)));
                }
                Ok::<_, StoreError>(rows)
            })
            .await
    }
}

/// Show what a tenant has used on each day, as CSV
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct TenantUsageCsv(TenantUsage);

impl Operation for TenantUsageCsv {
    const SPEC: Spec = Spec::read("tenant usage-csv");
    /// The lines of the CSV file.
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let file_name = format!("usage-{}.csv", self.0.tenant);
        let mut lines = vec!["day,accounts,domains,size,messages_in,messages_out,api_calls".to_owned()];
        for row in self.0.run(context, call).await? {
            lines.push(format!(
                "{},{},{},{},{},{},{}",
                row.day,
                row.accounts,
                row.domains,
                row.size.0,
                row.messages_in,
                row.messages_out,
                row.api_calls
            ));
        }
        if call.bodies.is_some() {
            let text = lines.join("\r\n") + "\r\n";
            call.download(Download::whole("text/csv", Some(file_name), text.into()))?;
        }
        Ok(lines)
    }
}
