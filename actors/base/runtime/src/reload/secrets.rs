//! A reload is done only if the secrets of the new configuration can be read.

use std::{sync::Arc, time::Duration};

use config::Config;
use message::Timestamp;
use tokio::time::{Instant, sleep};

use super::ConfigSubscriber;
use crate::secret::{read_local, secret_state};

/// How long to wait for a secret to be read again. An error that remains after this time is not a leftover from before the reload.
const ERROR_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Refuses a configuration with a new file or variable that cannot be read, so that a typing error breaks nothing that works.
pub(super) fn refuse_unreadable(in_use: &Config) -> ConfigSubscriber {
    let known = in_use.secret_references();
    Arc::new(move |config| {
        let mut errors = Vec::new();
        for (setting, secret) in config.secret_references() {
            let is_new = !known.iter().any(|(_, other)| *other == secret);
            if is_new
                && secret.is_local()
                && let Err(error) = read_local(&secret)
            {
                errors.push(format!("{setting}: cannot read {secret}: {error}"));
            }
        }
        if errors.is_empty() {
            Ok(Box::new(|| {}))
        } else {
            Err(errors)
        }
    })
}

/// Waits until each secret has been read after a reload, and describes those that could not be.
pub(super) async fn unreadable(config: &Config, reloaded: Timestamp) -> Vec<String> {
    let started = Instant::now();
    let mut errors = Vec::new();

    for (setting, secret) in config.secret_references() {
        let error = loop {
            let state = secret_state(&secret);
            match state.error {
                None if state.read >= Some(reloaded) => break None,
                None if started.elapsed() > config.secrets.timeout + ERROR_WAIT => {
                    break Some("there is no answer yet".to_owned());
                }
                Some(error) if started.elapsed() > ERROR_WAIT => break Some(error),
                _ => sleep(POLL_INTERVAL).await,
            }
        };
        if let Some(error) = error {
            errors.push(format!("{setting}: cannot read {secret}: {error}"));
        }
    }
    errors
}
