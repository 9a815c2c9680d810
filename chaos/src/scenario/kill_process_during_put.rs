//! The process gets SIGKILL while DAV clients race to replace and delete the same events and files with If-Match. Of those that
//! have read one version, at most one succeeds; each item is afterwards as its last acknowledged write has left it, or as one of
//! those that got no answer; and the store is consistent.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use futures_util::future::join_all;
use store::verify::verify;
use testkit::{Http, PASSWORD, Process, pause};

use crate::run::Run;

const LOGIN: &str = "a0@example.org";
/// Clients that write one item at once.
const RACERS: u32 = 3;

/// An item, and what it may contain; `None` if it does not exist.
struct Contested {
    path: String,
    /// One version after an acknowledged write; more while writes have no answer.
    possible: Vec<Option<String>>,
    rounds: u32,
}

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let paths = [
        format!("/dav/calendars/{LOGIN}/calendar/"),
        format!("/dav/files/{LOGIN}/"),
    ];
    let new = |(number, folder)| Contested {
        path: format!("{folder}{number}.ics"),
        possible: vec![None],
        rounds: 0,
    };
    let mut items: Vec<_> = (0..8).zip(paths.iter().cycle()).map(new).collect();
    let mut process = run.start_process(1).await?;
    let (end, mut kills) = (run.end(), 0);
    while kills < 3 || Instant::now() < end {
        let dav = client(&process)?;
        // So that every kill has acknowledged writes before it, however slow the machine is.
        for item in &mut items {
            ensure!(item.round(&dav).await?, "the server did not answer");
        }
        let racing = join_all(items.iter_mut().map(async |item| {
            while item.round(&dav).await? {}
            anyhow::Ok(())
        }));
        let delay = run.between(Duration::ZERO, Duration::from_millis(200));
        let killing = async {
            pause(delay).await;
            process.kill().await.map(|()| Instant::now())
        };
        let (raced, killed) = tokio::join!(racing, killing);
        raced.into_iter().try_for_each(|result| result)?;
        process = run.start_process(0).await?;
        run.fault(Some(killed?.elapsed()));
        kills += 1;
    }
    let dav = client(&process)?;
    for item in &mut items {
        ensure!(item.round(&dav).await?, "the server did not answer");
        let folder = item.path.rsplit_once('/').context("no folder")?.0;
        let listing = dav.header("depth", "1").send("PROPFIND", folder, "").await?;
        let listed = listing.text().matches(&format!("{}<", item.path)).count();
        let expected = item.possible.iter().flatten().count();
        ensure!(listed == expected, "{} is listed {listed} times", item.path);
    }
    let rounds: u32 = items.iter().map(|item| item.rounds).sum();
    run.notes.push(format!("{rounds} races"));
    run.stop_without_crashes(process).await?;
    let mut findings = Vec::new();
    verify(&run.home.open_store().await?.snapshot(), |finding| {
        findings.push(finding)
    })?;
    ensure!(findings.is_empty(), "{findings:?}");
    Ok(())
}

fn client(process: &Process) -> anyhow::Result<Http> {
    let dav = process.web()?.basic(LOGIN, PASSWORD);
    Ok(dav.header("content-type", "text/calendar"))
}

impl Contested {
    /// Reads the item, and lets clients write it on the condition that it is unchanged. Says whether all were answered.
    async fn round(&mut self, dav: &Http) -> anyhow::Result<bool> {
        let Ok(read) = dav.get(&self.path).await else {
            return Ok(false);
        };
        let (found, dav) = match (read.status, read.header("etag")) {
            (200, Some(etag)) => (Some(read.text()), dav.header("if-match", etag)),
            (404, _) => (None, dav.header("if-none-match", "*")),
            (status, _) => bail!("GET {} got {status}", self.path),
        };
        ensure!(
            self.possible.contains(&found),
            "{} has a lost or unknown version",
            self.path
        );
        self.rounds += 1;
        let writes = (0..RACERS).map(|racer| {
            let deletes = found.is_some() && racer == self.rounds % (2 * RACERS);
            (!deletes).then(|| self.version(racer))
        });
        let answers = join_all(writes.map(async |version| {
            let method = if version.is_some() { "PUT" } else { "DELETE" };
            let answer = dav.send(method, &self.path, version.as_deref().unwrap_or_default());
            (answer.await.ok().map(|answer| answer.status), version)
        }));
        let (mut acknowledged, mut unanswered) = (Vec::new(), Vec::new());
        for (status, version) in answers.await {
            match status {
                Some(200..300) => acknowledged.push(version),
                Some(412) => {}
                Some(status) => bail!("a write of {} got {status}", self.path),
                None => unanswered.push(version),
            }
        }
        let (succeeded, is_answered) = (acknowledged.len(), unanswered.is_empty());
        ensure!(
            succeeded == 1 || (succeeded == 0 && !is_answered),
            "{succeeded} writes of {} succeeded",
            self.path
        );
        unanswered.push(found);
        self.possible = if succeeded == 1 { acknowledged } else { unanswered };
        Ok(is_answered)
    }

    /// An event that no other write has. Some fit into the record of their item, and some have several chunks.
    fn version(&self, racer: u32) -> String {
        let padding = "x".repeat(if (self.rounds + racer).is_multiple_of(4) {
            200_000
        } else {
            100
        });
        let (uid, round) = (&self.path, self.rounds);
        format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:chaos\r\nBEGIN:VEVENT\r\nUID:{uid}\r\nDTSTAMP:20260101T000000Z\r\n\
             DTSTART:20260101T000000Z\r\nSUMMARY:{round} {racer}\r\nDESCRIPTION:{padding}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
        )
    }
}
