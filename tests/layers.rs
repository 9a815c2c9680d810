//! Dependencies point down: `src` to `actors/*` to `crates/*`, `config` and `supervision`. Cargo itself refuses cycles.

use anyhow::{Context, Result, ensure};
use cargo_metadata::{DependencyKind, MetadataCommand, Package};

/// Crates that do I/O, start tasks or read a clock: protocols and formats do without them.
const IMPURE: [&str; 8] = [
    "fjall",
    "hickory-resolver",
    "ractor",
    "rand",
    "rustls",
    "socket2",
    "tokio",
    "tokio-rustls",
];

/// What a package may depend on: `None` for everything below it.
fn allowed(folder: &str, name: &str) -> Option<&'static [&'static str]> {
    match (folder, name) {
        ("supervision", _) | ("crates", "message") | ("chaos", "ledger") => Some(&[]),
        ("crates", "activesync" | "dav" | "jscalendar") => Some(&["calendar", "message"]),
        ("crates", "senders") => Some(&["dkim", "message", "search"]),
        ("crates", "classifier" | "jmap" | "sieve") => Some(&["message", "search"]),
        ("crates", "imap") => Some(&["auth", "message", "search"]),
        ("crates", "managesieve" | "pop3" | "smtp") => Some(&["auth", "message"]),
        ("crates" | "config", _) => Some(&["message"]),
        _ => None,
    }
}

#[test]
fn dependencies_point_down() -> Result<()> {
    let metadata = MetadataCommand::new()
        .manifest_path(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"))
        .no_deps()
        .other_options(["--offline".to_owned()])
        .exec()?;
    let folder = |package: &Package| -> Result<String> {
        let path = package.manifest_path.strip_prefix(&metadata.workspace_root)?;
        Ok(path.iter().next().context("no path")?.to_owned())
    };
    let mut wrong = Vec::new();
    for package in &metadata.packages {
        let (folder, name) = (folder(package)?, package.name.as_str());
        let is_pure = folder == "config" || (folder == "crates" && name != "store");
        for dependency in &package.dependencies {
            let other = dependency.name.as_str();
            let is_forbidden = match allowed(&folder, name) {
                _ if dependency.kind != DependencyKind::Normal => false,
                Some(allowed) if dependency.path.is_some() => !allowed.contains(&other),
                _ => is_pure && IMPURE.contains(&other),
            };
            if is_forbidden {
                wrong.push(format!("{name} must not depend on {other}"));
            }
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}
