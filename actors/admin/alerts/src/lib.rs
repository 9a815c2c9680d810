//! What needs attention: `today` shows it, and [`notify`] tells the receivers of alerts when it begins and ends.
//!
//! `server` and `tenant` have the checks. They read a bounded number of messages and accounts; where there are more, they show
//! what [`routine`] has found in the background.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod actor;
mod adoption;
mod authentication;
mod blocked;
mod certificates;
mod clock;
mod connected;
mod domains;
mod edges;
pub mod notify;
mod people;
mod placeholders;
mod root_mail;
pub mod routine;
mod server;
mod standby;
mod surveys;
mod tenant;

use std::collections::BTreeMap;

use message::Timestamp;
use operation_schema::{Problem, Scope, Server, Spec, Time};
use runtime::admin::{AdminContext, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::routine::RoutineChecks;

/// The most problems of one kind that are shown.
const MAX_SHOWN: usize = 5;
/// The most problems of one kind that are kept, so that an alert can tell whether its problem is gone.
const MAX_OF_KIND: usize = 100;

/// How to get a result that the routine checks do not have yet.
const NOT_YET: &str = "The routine check has not run yet; `check routine` runs it now.";

/// Show what needs attention, today's mail, and the results of routine checks
#[derive(Deserialize, JsonSchema)]
pub struct Today {}

/// Run the routine checks of DNS, mailboxes and the queue now, and show what needs attention
#[derive(Deserialize, JsonSchema)]
pub struct CheckRoutine {}

/// The state of the server, or of a tenant.
#[derive(Serialize, JsonSchema)]
pub struct DailyReport {
    at: Time,
    summary: String,
    /// Messages received since midnight UTC.
    received: u64,
    sent: u64,
    #[serde(flatten)]
    found: AttentionList,
    /// What may be wrong although no problem was found.
    not_checked: Vec<Gap>,
    checks: Vec<CheckRow>,
    #[schemars(extend("x-json-only" = true))]
    hours: Vec<HourRow>,
    /// The last 24 hours, the oldest first, for showing them in any time zone.
    #[schemars(extend("x-json-only" = true))]
    last_hours: Vec<RecentHour>,
    /// The kinds of problems for which there is no result yet.
    #[serde(skip)]
    unchecked: Vec<AttentionKind>,
}

#[derive(Clone, Default, Serialize, JsonSchema)]
struct AttentionList {
    /// The problems, errors first; at most five of each kind.
    problems: Vec<Attention>,
    /// How many problems were left out.
    more_problems: usize,
}

/// Something that needs attention.
#[derive(Clone, Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
struct Attention {
    what: String,
    why: String,
    /// A command of the shell that helps.
    command: String,
    /// A command that shows the problem, if `command` changes something.
    #[serde(skip)]
    evidence: Option<String>,
    /// Tells apart the problems that can share an alert, so that receivers hear when one replaces another. Unlike `what` and `why`, the
    /// cause has no figure or quotation that changes while the problem stays.
    #[serde(skip)]
    cause: Option<String>,
    /// Whether the server takes no mail because of this problem. The heartbeat is then withheld.
    #[serde(skip)]
    stops_mail: bool,
    level: Severity,
    #[schemars(extend("x-json-only" = true))]
    kind: AttentionKind,
    /// The message, domain, account, webhook, crash or other object that the problem is about.
    #[schemars(extend("x-json-only" = true))]
    object: Option<String>,
    tenant: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Severity {
    Error,
    Warning,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum AttentionKind {
    Quorum,
    Cluster,
    Disk,
    Store,
    Bucket,
    Encryption,
    Parked,
    Scanner,
    Certificate,
    Secret,
    Held,
    Paused,
    Waiting,
    Crash,
    Backup,
    Tenant,
    Mailbox,
    Dns,
    Webhook,
    PendingDomain,
    Notify,
    Directory,
    Script,
    DnsList,
    NewRecipients,
    Memory,
    Password,
    Blocked,
    TlsReport,
    DnsProvider,
    Edge,
    Authentication,
    Clock,
    Adoption,
    RootMail,
}

/// A routine check that could not be made.
#[derive(Clone, Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
struct Gap {
    what: &'static str,
    /// Why the check was not made, and how to make it.
    how: String,
}

/// The result of a routine check.
#[derive(Serialize, JsonSchema)]
struct CheckRow {
    name: &'static str,
    result: String,
    /// The time of the check's oldest result; null if there is none.
    at: Option<Time>,
    is_problem: bool,
}

/// The messages of an hour in UTC.
#[derive(Serialize, JsonSchema)]
struct HourRow {
    hour: u64,
    received: u64,
    sent: u64,
}

/// The messages of the hour that begins at a time.
#[derive(Serialize, JsonSchema)]
struct RecentHour {
    start: Time,
    received: u64,
    sent: u64,
}

impl Operation for Today {
    const SPEC: Spec = Spec::read("today").on(Server::Running);
    type Answer = DailyReport;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<DailyReport, Problem> {
        let (shared, scopes) = (context.clone(), call.caller.scopes);
        let mut report = context.read(move |_| tenant::report(&shared, scopes)).await?;
        if context.store.tenant().is_none() && scopes.has(Scope::ServerRead) {
            server::add_to(&mut report, context).await?;
            standby::add_to(&mut report, context).await?;
            notify::other_nodes::add_to_report(&mut report, context).await;
        }
        report.found.shorten();
        report.summary = report.summarise();
        Ok(report)
    }
}

impl Operation for CheckRoutine {
    const SPEC: Spec = Spec::read("check routine").on(Server::Running).administrators();
    type Answer = DailyReport;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<DailyReport, Problem> {
        context
            .service::<RoutineChecks>()?
            .run_all(&context.of_tenant(None))
            .await?;
        Today {}.run(context, call).await
    }
}

impl DailyReport {
    fn new(now: Timestamp) -> Self {
        let hours = (0..=now.as_secs() / 3600 % 24).map(|hour| HourRow {
            hour,
            received: 0,
            sent: 0,
        });
        let this_hour = now.as_secs() / 3600;
        let last_hours = (this_hour.saturating_sub(23)..=this_hour).map(|hour| RecentHour {
            start: Time(Timestamp::from_secs(hour * 3600)),
            received: 0,
            sent: 0,
        });

        Self {
            at: now.into(),
            summary: String::new(),
            received: 0,
            sent: 0,
            found: AttentionList::default(),
            not_checked: Vec::new(),
            checks: Vec::new(),
            hours: hours.collect(),
            last_hours: last_hours.collect(),
            unchecked: Vec::new(),
        }
    }

    /// The summary of the report. The summary says that all is well only if everything was checked.
    fn summarise(&self) -> String {
        let problems = match self.found.len() {
            0 if self.not_checked.is_empty() => return "Nothing needs attention.".to_owned(),
            0 => "No problem was found.".to_owned(),
            count => format!("{} attention.", counted(count, "problem needs", "problems need")),
        };
        if self.not_checked.is_empty() {
            return problems;
        }

        let names = Vec::from_iter(self.not_checked.iter().map(|gap| gap.what));
        format!("{problems} Not checked: {}.", names.join(", "))
    }

    /// Records that something was not checked. Of several gaps with the same `what`, only the first is kept.
    fn add_gap(&mut self, what: &'static str, how: &str) {
        if !self.not_checked.iter().any(|gap| gap.what == what) {
            let how = how.to_owned();
            self.not_checked.push(Gap { what, how });
        }
    }

    /// Adds a check that has no result yet. The alerts of these kinds stay as they are.
    fn pending_check(&mut self, name: &'static str, at: Option<Timestamp>, kinds: &[AttentionKind]) {
        self.unchecked.extend(kinds);
        self.add_gap(name, NOT_YET);
        self.check(name, "not checked yet".to_owned(), at, kinds);
    }

    /// Adds the row of a check. Call it after the problems of these kinds have been added.
    fn check(&mut self, name: &'static str, result: String, at: Option<Timestamp>, kinds: &[AttentionKind]) {
        let is_problem = self
            .found
            .problems
            .iter()
            .any(|problem| kinds.contains(&problem.kind));
        self.checks.push(CheckRow {
            name,
            result,
            at: at.map(Time),
            is_problem,
        });
    }
}

impl AttentionList {
    fn add(&mut self, problem: Attention) {
        let (level, kind) = (problem.level, problem.kind);
        let place = self
            .problems
            .partition_point(|it| (it.level, it.kind) <= (level, kind));
        self.problems.insert(place, problem);
        let mut of_kind = self.problems.iter().enumerate().filter(|(_, it)| it.kind == kind);
        if let Some((excess, _)) = of_kind.nth(MAX_OF_KIND) {
            self.problems.remove(excess);
            self.more_problems += 1;
        }
    }

    fn shorten(&mut self) {
        let mut counts = BTreeMap::new();
        let is_excess = |problem: &mut Attention| {
            let count = counts.entry(problem.kind).or_insert(0);
            *count += 1;
            *count > MAX_SHOWN
        };
        self.more_problems += self.problems.extract_if(.., is_excess).count();
    }

    fn merge(&mut self, other: Self, tenant: Option<&str>) {
        self.more_problems += other.more_problems;
        for problem in other.problems {
            self.add(Attention {
                tenant: tenant.map(str::to_owned),
                ..problem
            });
        }
    }

    fn len(&self) -> usize {
        self.problems.len() + self.more_problems
    }
}

impl AttentionKind {
    /// A warning of this kind.
    fn problem(self, what: String, why: &str, command: &str) -> Attention {
        Attention {
            what,
            why: why.to_owned(),
            command: command.to_owned(),
            evidence: None,
            cause: None,
            stops_mail: false,
            level: Severity::Warning,
            kind: self,
            object: None,
            tenant: None,
        }
    }
}

impl Attention {
    fn about(self, object: &str) -> Self {
        Self {
            object: Some(object.to_owned()),
            ..self
        }
    }

    fn shown_by(self, command: &str) -> Self {
        Self {
            evidence: Some(command.to_owned()),
            ..self
        }
    }

    fn caused_by(self, cause: &str) -> Self {
        Self {
            cause: Some(cause.to_owned()),
            ..self
        }
    }

    fn stops_mail_if(self, stops_mail: bool) -> Self {
        Self { stops_mail, ..self }
    }

    fn error_if(self, is_error: bool) -> Self {
        Self {
            level: if is_error { Severity::Error } else { self.level },
            ..self
        }
    }
}

fn counted(count: usize, one: &str, several: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { several })
}
