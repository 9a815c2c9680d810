//! The operation `otlp status`.

use std::sync::Arc;

use message::time::Timestamp;
use operation_schema::{Problem, Server, Spec, Time};
use parking_lot::{Mutex, MutexGuard};
use runtime::admin::{AdminContext, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use telemetry::OTLP_STEPS_DROPPED;

/// Show whether traces reach their collector, and the last error
#[derive(Deserialize, JsonSchema)]
pub struct OtlpStatus {}

/// The state of the export of traces. The counts are those of the leader since its start.
#[derive(Clone, Default, Serialize, JsonSchema)]
pub struct OtlpReport {
    /// `off`, `idle` before the first request, `ok` or `failing`.
    pub(crate) state: &'static str,
    /// Steps of messages that wait, besides those of the current batch.
    pub(crate) backlog: usize,
    /// Spans of the request that is being sent or repeated.
    pub(crate) pending: u64,
    /// Spans that the collector has accepted.
    pub(crate) sent: u64,
    /// Spans that the collector has refused.
    pub(crate) refused: u64,
    /// Steps that got no spans, because the backlog was full or their trail could not be read.
    dropped: u64,
    /// When the collector last accepted spans.
    pub(crate) last_sent: Option<Time>,
    /// The last error, also if it is over.
    last_error: Option<String>,
    last_error_at: Option<Time>,
}

/// The report, shared by the exporter and the operation.
#[derive(Clone, Default)]
pub struct OtlpReports(Arc<Mutex<OtlpReport>>);

impl OtlpReports {
    pub(crate) fn lock(&self) -> MutexGuard<'_, OtlpReport> {
        self.0.lock()
    }

    /// Records a failed request in the report. Only the first failure in a row is logged.
    pub(crate) fn failed(&self, why: String, now: Timestamp) {
        let mut report = self.lock();
        if report.state != "failing" {
            tracing::warn!(target: "angarium::otlp", why, "traces cannot be sent");
        }
        (report.state, report.last_error, report.last_error_at) = ("failing", Some(why), Some(now.into()));
    }

    pub(crate) fn dropped(&self, steps: usize) {
        OTLP_STEPS_DROPPED.count(steps as u64);
        self.lock().dropped += steps as u64;
    }
}

impl Operation for OtlpStatus {
    const SPEC: Spec = Spec::read("otlp status").on(Server::Running);
    type Answer = OtlpReport;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<OtlpReport, Problem> {
        Ok(context.service::<OtlpReports>()?.lock().clone())
    }
}
