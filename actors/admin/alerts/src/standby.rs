//! The row of `today` that says whether a failover of PostgreSQL would keep accepted mail.
//!
//! A database without a synchronous standby raises no alert: its storage may be replicated, or it may have no failover.

use operation_schema::Problem;
use postgres_cluster::SharedNode;
use postgres_engine::PostgresEngine;
use runtime::admin::AdminContext;
use store::engine::StoreError;

use super::DailyReport;

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let shared = context.clone();
    let databases = context
        .read(move |_| Ok::<_, Problem>(read_settings(&shared)))
        .await?;
    if databases.is_empty() {
        return Ok(());
    }

    report.check("Synchronous standby", describe(databases), Some(report.at.0), &[]);
    Ok(())
}

/// The name of a database, and whether its commits are set to wait for a standby.
type StandbySetting = (String, Result<bool, StoreError>);

/// Reads for each database whether its commits wait for a standby. Blocks.
fn read_settings(context: &AdminContext) -> Vec<StandbySetting> {
    let mut databases = Vec::new();
    if let Some(engine) = context.store.remote_engine::<PostgresEngine>() {
        databases.push(("the database".to_owned(), engine.has_standby()));
    }
    if let Ok(node) = context.service::<SharedNode>() {
        let shards = node.shards();
        for shard in shards.indexes() {
            databases.push((shards.name(shard).to_owned(), shards.has_standby(shard)));
        }
    }
    databases
}

fn describe(databases: Vec<StandbySetting>) -> String {
    let mut without = Vec::new();
    let mut findings = Vec::new();
    for (name, has_standby) in databases {
        match has_standby {
            Ok(true) => {}
            Ok(false) => without.push(name),
            Err(error) => findings.push(format!("unknown for {name}: {error}")),
        }
    }

    if !without.is_empty() {
        let names = without.join(", ");
        findings.insert(
            0,
            format!("none for {names}, so a failover can lose accepted mail"),
        );
    }
    if findings.is_empty() {
        return "required for each commit".to_owned();
    }
    findings.join("; ")
}
