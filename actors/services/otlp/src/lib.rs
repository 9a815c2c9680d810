//! Sends the trails of messages as traces, by OTLP over HTTP or in Zipkin's format. Sessions and queues know nothing of the export.
//!
//! The actor is supervised by `/` (permanent; in a cluster only on the leader), and does its work in a task. Nothing is lost when it
//! dies: it continues from a position in the store, and sends the spans of the last seconds again.
//!
//! Start at `export`. `backlog` knows which steps wait, `spans` turns them into spans, `otlp_json` or `zipkin_json` writes
//! the spans, and `collector` sends the request.
//!
//! A message can outlive processes and leaders, so a context in memory could not follow it, while its trail is durable
//! already. The OpenTelemetry SDK would add packages and a second queue.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod backlog;
mod collector;
mod export;
mod otlp_json;
mod spans;
mod status;
mod zipkin_json;

use config::{Config, OtlpConfig};
use runtime::admin::AdminContext;
use supervision::{Actor, ActorError, Context, Settings, Tasks};

pub use self::status::{OtlpReport, OtlpReports, OtlpStatus};

/// Kept for compatibility: the actor needs no messages, because a panic of its task crashes it directly.
pub enum Msg {
    /// The task has panicked.
    Panicked,
}

/// The actor that exports traces.
pub struct OtlpExporter;

/// The state of the trace exporter.
pub struct State {
    context: AdminContext,
    config: OtlpConfig,
    _task: Tasks,
}

impl Actor for OtlpExporter {
    const CLASS: &'static str = "otlp_exporter";
    type Msg = Msg;
    type Args = AdminContext;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, context: AdminContext) -> Result<State, ActorError> {
        let config = ctx.settings().of::<Config>().otlp.clone();
        start(ctx, context, config)
    }

    async fn handle(_: &Context<Msg>, Msg::Panicked: Msg, _: &mut State) -> Result<(), ActorError> {
        Err(ActorError::because("the export of traces panicked"))
    }

    async fn configure(ctx: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let config = &settings.of::<Config>().otlp;
        if *config != state.config {
            *state = start(ctx, state.context.clone(), config.clone())?;
        }
        Ok(())
    }
}

fn start(ctx: &Context<Msg>, context: AdminContext, config: OtlpConfig) -> Result<State, ActorError> {
    let reports = context.service::<OtlpReports>().map_err(ActorError::because)?;
    let mut report = reports.lock();
    let state = if config.url.is_some() { "idle" } else { "off" };
    (report.state, report.backlog, report.pending) = (state, 0, 0);
    drop(report);

    let work = export::run(context.node.clone(), config.clone(), reports.clone());
    let mut task = ctx.tasks();
    task.spawn("export", work);
    Ok(State {
        context,
        config,
        _task: task,
    })
}
