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
    let answers = context.read(move |_| Ok::<_, Problem>(ask(&shared))).await?;
    if answers.is_empty() {
        return Ok(());
    }

    let mut without = Vec::new();
    let mut unknown = Vec::new();
    for (name, has_standby) in answers {
        match has_standby {
            Ok(true) => {}
            Ok(false) => without.push(name),
            Err(_) => unknown.push(name),
        }
    }

    let mut findings = Vec::new();
    if !without.is_empty() {
        findings.push(format!(
            "none for {}, so a failover can lose accepted mail",
            without.join(", ")
        ));
    }
    if !unknown.is_empty() {
        findings.push(format!("unknown for {}", unknown.join(", ")));
    }
    if findings.is_empty() {
        findings.push("required for each commit".to_owned());
    }
    report.check("Synchronous standby", findings.join("; "), Some(report.at.0), &[]);
    Ok(())
}

/// The name and the answer of each database. Blocks.
fn ask(context: &AdminContext) -> Vec<(String, Result<bool, StoreError>)> {
    let mut answers = Vec::new();
    if let Some(engine) = context.store.remote_engine::<PostgresEngine>() {
        answers.push(("the database".to_owned(), engine.has_standby()));
    }
    if let Ok(node) = context.service::<SharedNode>() {
        let shards = node.shards();
        for shard in shards.indexes() {
            answers.push((shards.name(shard).to_owned(), shards.has_standby(shard)));
        }
    }
    answers
}
