//! Finds the commit that `angarium version` names.

use std::{env, path::Path, process::Command};

/// For a build from an archive, which has no history.
const COMMIT_VARIABLE: &str = "ANGARIUM_COMMIT";

fn main() {
    println!("cargo::rerun-if-env-changed={COMMIT_VARIABLE}");
    let given = env::var(COMMIT_VARIABLE).ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(commit_of_checkout);

    println!(
        "cargo::rustc-env=BUILT_COMMIT={}",
        commit.as_deref().unwrap_or("unknown")
    );
}

fn commit_of_checkout() -> Option<String> {
    // Otherwise git would find the repository of a distribution in which the archive was unpacked.
    if !Path::new(".git").exists() {
        return None;
    }

    // Build again after a checkout or a commit. Missing files are left out, because Cargo counts them as changed in each build.
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
