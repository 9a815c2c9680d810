//! Power cuts: records what a server writes and answers, and starts it on what its disk may hold after a cut.
//!
//! A server is recorded once (`recording`): it starts on an empty directory, receives mail, delivers it, deletes some of it, is
//! killed, and recovers. Each cut takes one moment of the recording and one state that the disk may then be in (`disk`). The
//! server must start on it, and every message that had been answered 250 must be in its mailbox, once and unchanged.

mod disk;
mod recording;
mod trace;

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Instant,
};

use clap::Args;
use rand::{SeedableRng as _, rngs::StdRng};
use testkit::{Home, Process, arguments};
use tokio::task::{JoinSet, LocalSet};

use self::recording::{Recording, record, send_new};
use crate::{
    SERVER,
    checks::{SeenUids, check_mailboxes},
};

/// Cuts that are checked at the same time: a server that starts waits for its disk.
const PARALLEL: usize = 3;

/// Starts a server on what its disk may hold after a power cut
#[derive(Args)]
pub struct PowerCuts {
    /// How many cuts
    #[arg(long, default_value_t = 50)]
    cuts: u64,
    /// The seed of the messages and the cuts; random when it is not given
    #[arg(long)]
    seed: Option<u64>,
    /// Uses a recording that was kept, instead of a new one
    #[arg(long, value_name = "DIRECTORY")]
    recording: Option<PathBuf>,
}

/// Records a server, or reads a recording, and checks cuts. Prints what failed, and returns whether nothing did.
///
/// # Errors
/// When there is no recording.
pub fn run(options: &PowerCuts, program: &Path) -> anyhow::Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    // All on one thread: the servers have processes of their own.
    runtime.block_on(LocalSet::new().run_until(run_cuts(options, program)))
}

async fn run_cuts(options: &PowerCuts, program: &Path) -> anyhow::Result<bool> {
    let seed = options.seed.unwrap_or_else(|| u64::from(rand::random::<u16>()));
    println!("seed {seed}");
    let start = Instant::now();
    let home = Home::empty(&[])?;
    let directory = match &options.recording {
        Some(directory) => directory.clone(),
        None => {
            if let Err(why) = record(program, &home, seed).await {
                return Err(why.context(format!("no recording, see {}", home.keep().display())));
            }
            home.path().to_owned()
        }
    };
    let recording = Arc::new(Recording::read(&directory)?);
    println!("{recording} in {:.1} s", start.elapsed().as_secs_f64());
    let (mut cuts, mut failed) = (JoinSet::new(), 0);
    let mut seeds = (seed..).take(usize::try_from(options.cuts)?);
    loop {
        while cuts.len() < PARALLEL
            && let Some(seed) = seeds.next()
        {
            cuts.spawn_local(cut(program.to_owned(), Arc::clone(&recording), seed));
        }
        let Some(ended) = cuts.join_next().await else {
            break;
        };
        if let Some((seed, failure)) = ended?? {
            failed += 1;
            println!("FAILED {failure}");
            let directory = directory.display();
            println!(
                "REPRODUCE: cargo run -p chaos -- power-cuts --recording {directory} --seed {seed} --cuts 1"
            );
        }
    }
    if failed > 0 {
        println!("the recording is kept in {}", home.keep().display());
    }
    println!(
        "{} power cuts, {failed} failed, {:.1} s",
        options.cuts,
        start.elapsed().as_secs_f64()
    );
    Ok(failed == 0)
}

/// Makes one cut, and describes what failed.
async fn cut(
    program: PathBuf,
    recording: Arc<Recording>,
    seed: u64,
) -> anyhow::Result<Option<(u64, String)>> {
    let mut rng = StdRng::seed_from_u64(seed);
    let moment = recording.draw(&mut rng);
    let home = Home::empty(&[])?;
    recording.disk(moment)?.write_rest_to(home.data(), &mut rng)?;
    let checked = check(&program, &home, &recording, moment).await;
    Ok(checked.err().map(|why| {
        let kept = home.keep();
        (
            seed,
            format!(
                "{}: {why:#}\nthe data is kept in {}",
                recording.describe(moment),
                kept.display()
            ),
        )
    }))
}

/// The server starts, has all acknowledged messages, takes another message, and has all that after it was killed.
async fn check(program: &Path, home: &Home, recording: &Recording, moment: usize) -> anyhow::Result<()> {
    let (history, accounts) = recording.answered(moment);
    let mut seen_uids: Vec<SeenUids> = (0..accounts).map(|_| SeenUids::default()).collect();
    for _ in 0..2 {
        let mut command = Command::new(program);
        command.args([SERVER, "serve"]).args(arguments(home));
        let server = Process::start(command, home).await?;
        check_mailboxes(&server, &history, &mut seen_uids).await?;
        if accounts > 0 {
            send_new(&server, &history, 0, 0).await?;
        }
        server.kill().await?;
    }
    Ok(())
}
