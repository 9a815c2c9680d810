//! The process gets SIGKILL during an EXPUNGE that takes the store several commands. Only messages with `\Deleted` are gone
//! afterwards, and all that the client was told of; QRESYNC names exactly these, and the store is consistent.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use store::{command::MAX_EXPUNGED, verify::verify};
use testkit::{imap_numbers, pause};

use crate::{message::TestMessage, run::Run};

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let mut process = run.start_process(1).await?;
    run.send_many(&process, 10, TestMessage::random).await?;
    run.check(&process).await?;
    let (end, mut kills, mut partial) = (run.end(), 0, 0);
    while kills < 3 || Instant::now() < end {
        // Copies share their data with the messages in the INBOX, which must stay.
        let mut imap = process.imap("a0").await?;
        for command in ["CREATE box", "SELECT INBOX", "COPY 1:* box", "SELECT box"] {
            imap.ok(command).await?;
        }
        while imap.messages.len() < 2 * MAX_EXPUNGED {
            imap.ok("COPY 1:* box").await?;
        }
        let start = Instant::now();
        imap.ok("STORE 3:700,750:* +FLAGS.SILENT (\\Deleted)").await?;
        let usual = start.elapsed();
        let selected = imap.ok("SELECT box").await?;
        imap.fetch_new().await?;
        let before = imap.known();

        imap.send("t EXPUNGE\r\n").await?;
        pause(run.between(Duration::ZERO, 2 * usual)).await;
        let start = Instant::now();
        process.kill().await?;
        let is_answered = imap.reply().await.is_ok_and(|reply| reply.is_ok());
        let told = imap.known();
        process = run.start_process(0).await?;
        run.fault(Some(start.elapsed()));

        let mut imap = process.imap("a0").await?;
        imap.ok("ENABLE QRESYNC").await?;
        let (validity, modseq) = selected
            .code("UIDVALIDITY")
            .zip(selected.code("HIGHESTMODSEQ"))
            .context("SELECT has no MODSEQ")?;
        let reply = imap
            .ok(&format!("SELECT box (QRESYNC ({validity} {modseq}))"))
            .await?;
        for code in ["UIDVALIDITY", "UIDNEXT"] {
            ensure!(reply.code(code) == selected.code(code), "{code} has changed");
        }
        let text = reply.text();
        let vanished = text
            .lines()
            .filter_map(|line| imap_numbers(line.strip_prefix("* VANISHED (EARLIER) ")?));
        let vanished: BTreeSet<u32> = vanished.flatten().collect();
        imap.fetch_new().await?;
        let after = imap.known();
        for (uid, flags) in &before {
            let is_deleted = flags.contains("\\Deleted");
            let is_right = match after.get(uid) {
                Some(now) => now == flags && told.contains_key(uid) && !(is_deleted && is_answered),
                None => is_deleted && vanished.contains(uid),
            };
            ensure!(
                is_right,
                "message {uid} had {flags:?} and has {:?}",
                after.get(uid)
            );
        }
        ensure!(
            after.len() + vanished.len() == before.len(),
            "VANISHED is wrong: {text}"
        );
        partial += u32::from(!vanished.is_empty() && after.values().any(|flags| !flags.is_empty()));
        imap.ok("DELETE box").await?;
        kills += 1;
    }
    run.notes.push(format!("{partial} partly done"));
    run.stop_without_crashes(process).await?;
    let mut findings = Vec::new();
    verify(&run.home.open_store().await?.snapshot(), |finding| {
        findings.push(finding)
    })?;
    ensure!(findings.is_empty(), "{findings:?}");
    run.finish_process().await
}
