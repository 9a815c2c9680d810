//! Waits when Exchange Online refuses a command with "Request is throttled. Suggested Backoff Time: 299961 milliseconds".

use std::time::Duration;

use tokio::time::sleep;

use super::client::{RemoteError, Result, fatal};

/// How often one command is retried after the server has throttled it.
const MAX_PAUSES: u32 = 20;
/// The longest pause. Exchange usually asks for five minutes or less.
const MAX_PAUSE: Duration = Duration::from_secs(15 * 60);

/// Runs a command, and again after each pause that the server asks for. If the throttling does not stop, the import fails, because it
/// would otherwise leave out one message after the other.
pub(crate) async fn with_backoff<T>(mut command: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let mut pauses = 0;
    loop {
        let result = command().await;
        let why = match &result {
            Ok(_) => return result,
            Err(RemoteError::Refused(why) | RemoteError::Lost(why)) => why,
            // A failed login is a fatal error, but may be caused by throttling too.
            Err(RemoteError::Fatal(why)) => &why.message,
        };
        let Some(pause) = suggested_pause(why) else {
            return result;
        };
        if pauses == MAX_PAUSES {
            // Leave the server's reply out of the error, or an enclosing `with_backoff` would recognise it and wait again.
            return Err(fatal(format!(
                "the server still throttles after {MAX_PAUSES} pauses"
            )));
        }

        tracing::info!(target: "angarium::admin", ?pause, "an import waits, as the other server asks");
        sleep(pause).await;
        pauses += 1;
    }
}

fn suggested_pause(reply: &str) -> Option<Duration> {
    let (_, time) = reply.split_once("Suggested Backoff Time:")?;
    let milliseconds = time.split_whitespace().next()?.parse().ok()?;
    Some(Duration::from_millis(milliseconds).min(MAX_PAUSE))
}
