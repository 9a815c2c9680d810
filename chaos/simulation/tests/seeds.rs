//! A few seeds of the simulation.

use std::{process::Command, thread};

use anyhow::{Context as _, Result, bail, ensure};

fn simulate(arguments: &[&str]) -> Result<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_simulate"))
        .args(arguments)
        .output()?;
    let printed = String::from_utf8(output.stdout)?;
    ensure!(
        output.status.success(),
        "{printed}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(printed)
}

#[test]
fn a_seed_has_one_event_log_whether_or_not_it_is_printed() -> Result<()> {
    let quiet = thread::spawn(|| simulate(&["seed", "1"]));
    let logged = simulate(&["seed", "1", "--log"])?;
    let quiet = quiet.join().unwrap()?;

    assert_eq!(logged.lines().last().context("no result")?, quiet.trim_end());
    Ok(())
}

#[test]
fn promises_are_kept_and_an_interrupted_run_continues() -> Result<()> {
    let state = tempfile::NamedTempFile::new()?;
    let earlier = r#"{"seed":2,"hash":"","failure":null,"counts":{"from the file":1}}"#;
    std::fs::write(&state, format!("{earlier}\n{{\"seed\":3,"))?;
    let table = simulate(&[
        "seeds",
        "2..5",
        "--state",
        state.path().to_str().context("no path")?,
    ])?;
    assert!(
        table.contains("| seeds | 2..5 |") && table.contains("| from the file | 1 |"),
        "{table}"
    );
    Ok(())
}

/// Searches, because what a seed does changes with the code.
#[test]
fn promises_are_kept_when_a_supervisor_is_restarted_after_too_many_kills() -> Result<()> {
    for seed in 5..50 {
        let log = simulate(&["seed", &seed.to_string(), "--log=supervision=error"])?;
        if log.contains("restart intensity exceeded") {
            return Ok(());
        }
    }
    bail!("no supervisor has exceeded its restart intensity")
}
