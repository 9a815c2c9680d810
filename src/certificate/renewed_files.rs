//! Gives the listeners a renewed certificate file without a reload.
//!
//! The files are polled, because programs replace them in many ways: certbot moves symbolic links, Kubernetes swaps a directory, and a
//! script writes key and certificate one after the other. Changes of the configuration file are not applied.
//!
//! A valid certificate is never replaced by one that has expired, is not valid yet, is for another host or has a worse chain; only a
//! reload forces such a replacement. Refused files raise an alert, because the server would have to use them after a restart.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use acme::Renewals;
use connection::listener::table::ListenerTable;
use membership::settings::MemberSettings;
use runtime::{
    admin::AdminContext,
    reload::{Loaded, Loader, reloader},
};
use supervision::Address;
use tokio::time::{Instant, sleep};

use super::{contents, find_invalid_replacement};

/// How often the certificate files are polled for changes.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long a changed file must stay unchanged before it is used: a half-written chain can be valid PEM, and yet lack its issuer.
const SETTLING_TIME: Duration = Duration::from_secs(1);
/// The pause before refused certificate files are tried again. A retry can succeed, because a cluster also refuses files while it has
/// no leader.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// The hash of each TLS file, by the name of the setting that refers to the file.
type Contents = BTreeMap<String, [u8; 32]>;

/// The task that watches the certificate files. It runs beside the supervision tree, like the table of listeners.
#[derive(Clone)]
pub(crate) struct FileFollower {
    pub(crate) admin: AdminContext,
    /// Loads the configuration in use.
    pub(crate) in_use: Arc<dyn Loader>,
    /// Set only on a member of a cluster. A member shares its certificate files with the other nodes.
    pub(crate) member: Option<Arc<MemberSettings>>,
    pub(crate) reloader: Address<reloader::Msg>,
}

impl FileFollower {
    pub(crate) async fn run(self) {
        let mut refused: Option<(Contents, Instant)> = None;
        loop {
            sleep(INTERVAL).await;
            let Some(changed) = self.changed_contents().await else {
                self.report_refusal(None);
                continue;
            };
            if refused
                .as_ref()
                .is_some_and(|(contents, at)| *contents == changed && at.elapsed() < RETRY_PAUSE)
            {
                continue;
            }

            sleep(SETTLING_TIME).await;
            let invalidity = self.invalid_replacement().await;
            if self.changed_contents().await.as_ref() != Some(&changed) {
                continue;
            }
            if invalidity.is_some() {
                // Invalid files are checked again at each poll, so that a certificate is used as soon as its validity period begins.
                self.report_refusal(invalidity);
                continue;
            }

            match self.switch_to(changed.clone()).await {
                Ok(()) => {
                    self.report_refusal(None);
                    tracing::info!(target: "angarium::tls", "the changed certificate files are in use");
                }
                Err(why) => {
                    self.report_refusal(Some(why));
                    refused = Some((changed, Instant::now()));
                }
            }
        }
    }

    /// Sets or clears the alert about refused certificate files, and logs the reason if it has changed.
    fn report_refusal(&self, reason: Option<String>) {
        let Ok(renewals) = self.admin.service::<Renewals>() else {
            return;
        };

        if reason != renewals.file_refusal()
            && let Some(why) = reason.as_deref()
        {
            tracing::warn!(target: "angarium::tls", why, "certificate files have changed, but the old ones stay in use");
        }
        renewals.set_file_refusal(reason);
    }

    /// Loads this node's own configuration, which names its certificate files. In a cluster, that is not the shared configuration.
    fn load_own(&self) -> Option<Loaded> {
        match &self.member {
            Some(member) => Some(member.own()),
            None => self.in_use.load().ok(),
        }
    }

    /// Says why the files on disk are worse than the valid certificate in use; `None` if they are acceptable.
    async fn invalid_replacement(&self) -> Option<String> {
        let in_use = self.admin.service::<ListenerTable>().ok()?.certificates()?;
        let now = self.admin.clock.timestamp();

        let follower = self.clone();
        let compared = self.admin.reads.run(move || {
            let loaded = follower.load_own()?;
            find_invalid_replacement(&loaded.sourced.config, &in_use, now)
        });
        compared
            .await
            .unwrap_or_else(|_| Some("the files could not be examined".to_owned()))
    }

    /// The hashes of the TLS files on the disk, if the files differ from the ones in use.
    async fn changed_contents(&self) -> Option<Contents> {
        let config = self.admin.config();
        let has_authorities = config
            .listeners
            .values()
            .any(|listener| listener.client_ca.is_some());
        if config.certificate_files().next().is_none() && !has_authorities {
            return None;
        }

        let follower = self.clone();
        let compared = self.admin.reads.run(move || {
            let loaded = follower.load_own()?;
            let present = contents(&loaded.sourced.config);
            (present != loaded.contents).then_some(present)
        });
        compared.await.ok().flatten()
    }

    /// Asks the reloader to switch to the changed files. As in a reload, nothing changes if one of the files cannot be used.
    async fn switch_to(&self, contents: Contents) -> Result<(), String> {
        let loader: Arc<dyn Loader> = match &self.member {
            Some(member) => Arc::clone(member).with_renewed_files(contents),
            None => Arc::new(WithContents {
                in_use: Arc::clone(&self.in_use),
                contents,
            }),
        };

        let follow = |reply| reloader::Msg::Follow { loader, reply };
        match self.reloader.call(reloader::CALL_LIMIT, follow).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(outcome)) => Err(outcome.errors().join("; ")),
            Err(_) => Err("the reloader does not answer".to_owned()),
        }
    }
}

/// A loader that returns the configuration in use, with the new hashes of the certificate files.
struct WithContents {
    in_use: Arc<dyn Loader>,
    contents: Contents,
}

impl Loader for WithContents {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        let mut loaded = self.in_use.load()?;
        loaded.contents.clone_from(&self.contents);
        Ok(loaded)
    }
}
