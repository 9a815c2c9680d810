//! Makes commands wait while the directory of accounts is loading, so that a script can run right after the server starts.

use std::time::Duration;

use directory::Directory;
use operation_schema::Problem;
use runtime::admin::AdminContext;

const WAIT_LIMIT: Duration = Duration::from_secs(600);

/// The first words of the commands that do not wait for the directory. They concern the server itself, and administrators need them to
/// watch a slow start.
const WITHOUT_ACCOUNTS: [&str; 25] = [
    "actor",
    "audit",
    "backup",
    "ban",
    "bucket",
    "clock",
    "cluster",
    "complete",
    "crash",
    "encryption",
    "kick",
    "log",
    "maintenance",
    "reload",
    "secret",
    "setting",
    "shard",
    "space",
    "status",
    "stuck",
    "top",
    "trace",
    "tree",
    "web",
    "who",
];

pub(crate) async fn wait_for_directory(context: &AdminContext, operation: &str) -> Result<(), Problem> {
    let subject = operation.split(' ').next().unwrap_or_default();
    if !WITHOUT_ACCOUNTS.contains(&subject)
        && let Ok(directory) = context.service::<Directory>()
        // The directory cannot load while the database is down, and commands such as `today` must report the outage without waiting.
        && context.store.outage().is_none()
    {
        directory.wait_for(context.store.tenant(), WAIT_LIMIT).await?;
    }
    Ok(())
}
