//! Databases on the PostgreSQL server that `tests/interop/lib/database.py COMMAND` starts for a command.

use std::{env, process::Command};

use anyhow::{Context as _, ensure};

/// The URL of the server, without a database.
const SERVER_VARIABLE: &str = "TEST_POSTGRES";

/// A database that is deleted when this is dropped.
pub struct TestDatabase {
    server: String,
    name: String,
}

impl TestDatabase {
    /// An empty database; `None` if the environment names no server.
    pub fn create() -> anyhow::Result<Option<Self>> {
        let Ok(server) = env::var(SERVER_VARIABLE) else {
            return Ok(None);
        };

        let name = format!("test_{:x}", rand::random::<u64>());
        psql(&format!("{server}/postgres"), &format!("CREATE DATABASE {name}"))?;
        Ok(Some(Self { server, name }))
    }

    /// The value for `store.postgres`.
    #[must_use]
    pub fn url(&self) -> String {
        format!("{}/{}", self.server, self.name)
    }

    /// Runs statements in it.
    pub fn execute(&self, sql: &str) -> anyhow::Result<()> {
        psql(&self.url(), sql)
    }
}

impl Drop for TestDatabase {
    fn drop(&mut self) {
        // After a failure it is deleted with its server.
        drop(psql(
            &format!("{}/postgres", self.server),
            &format!("DROP DATABASE {} (FORCE)", self.name),
        ));
    }
}

fn psql(url: &str, sql: &str) -> anyhow::Result<()> {
    let output = Command::new("psql")
        .args(["--no-psqlrc", "--command", sql, url])
        .output()
        .context("cannot run psql")?;
    ensure!(
        output.status.success(),
        "{sql}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
