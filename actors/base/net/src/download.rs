//! Fetches a file whose URL a user or a sender has chosen.

use std::time::Duration;

use bytes::Bytes;
use config::{Config, WebhookUrl};
use hyper::{StatusCode, header};
use tokio::time::timeout;
use url::Url;

use crate::{WebAccess, WebhookTarget};

/// What kind of file is wanted, and its limits.
pub struct Download {
    /// The value of `Accept`.
    pub accepted_types: &'static str,
    /// The largest file in bytes. It must be a multiple of 1 MiB.
    pub max_bytes: usize,
    /// The most redirects that are followed. Each target is checked against private addresses.
    pub max_redirects: usize,
    /// The timeout for the whole download, including redirects.
    pub time: Duration,
}

impl Download {
    /// The whole file. With `is_private`, the host of the URL may have a private address; other hosts never may.
    ///
    /// # Errors
    /// Fails with the reason why the file could not be downloaded.
    pub async fn fetch(
        &self,
        client: &dyn WebAccess,
        config: &Config,
        url: &Url,
        is_private: bool,
    ) -> Result<Bytes, String> {
        let fetched = timeout(self.time, self.follow(client, config, url, is_private)).await;
        fetched.map_err(|_| format!("it has not arrived within {:?}", self.time))?
    }

    async fn follow(
        &self,
        client: &dyn WebAccess,
        config: &Config,
        first: &Url,
        is_private: bool,
    ) -> Result<Bytes, String> {
        let mut url = first.clone();
        for _ in 0..=self.max_redirects {
            url.set_fragment(None);
            let checked =
                WebhookUrl::new(url.as_str()).ok_or("its URL is not a plain one with http or https")?;
            let target = WebhookTarget {
                url: &checked,
                is_private: is_private && url.host() == first.host() && url.port() == first.port(),
                config,
            };
            let response = target
                .download(client, self.accepted_types, (self.max_bytes + 1, self.time))
                .await?;

            let status = response.status();
            if status.is_redirection() {
                let location = response.headers().get(header::LOCATION);
                let next = location.and_then(|it| url.join(&String::from_utf8_lossy(it.as_bytes())).ok());
                url = next.ok_or("its server redirects to no valid URL")?;
                continue;
            }
            if status != StatusCode::OK {
                return Err(format!("its server answers {status}"));
            }
            if response.body().len() > self.max_bytes {
                return Err(format!("it is larger than {} MiB", self.max_bytes >> 20));
            }
            return Ok(response.into_body());
        }
        Err("its server redirects too often".to_owned())
    }
}
