//! Fetches the remote images of mail for the webmail, so that their servers learn neither the address nor the browser of a reader.
//!
//! Senders choose the URLs. So each request is checked against private addresses like a webhook's, and only what begins like a
//! raster image is passed on.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_listener::{
    Site,
    http::{self, Request, Response},
    login,
    router::Route,
};
use hyper::{StatusCode, header};
use message::id::AccountId;
use net::{Download, WebClients};
use operation_schema::{Problem, ProblemKind};
use runtime::keyed_semaphore::KeyedSemaphore;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};
use url::Url;

const PATH: &str = "/mail/remote-image";

const IMAGE: Download = Download {
    accepted_types: "image/avif,image/webp,image/png,image/jpeg,image/gif,*/*;q=0.5",
    max_bytes: 10 << 20,
    max_redirects: 3,
    time: Duration::from_secs(15),
};

/// The most images that are being fetched or sent at once. They are held in memory, so this limit bounds memory use.
const MAX_IN_ALL: usize = 32;
const MAX_PER_ACCOUNT: usize = 6;
/// How long a request waits when the limit is reached. A newsletter asks for dozens of images at once.
const WAIT_TIME: Duration = Duration::from_secs(30);

/// The route of `/mail/remote-image`. Copies share the limits.
#[derive(Clone)]
pub struct ImageProxy {
    clients: WebClients,
    in_all: Arc<Semaphore>,
    per_account: Arc<KeyedSemaphore<AccountId, MAX_PER_ACCOUNT>>,
}

/// An image that counts towards the limits until the browser has read it.
struct CountedImage {
    bytes: Bytes,
    _turn: [OwnedSemaphorePermit; 2],
}

impl AsRef<[u8]> for CountedImage {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Route for ImageProxy {
    fn handles(&self, _: &Site, request: &Request) -> bool {
        request.head.uri.path() == PATH
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        Box::pin(self.answer(site, request))
    }
}

impl ImageProxy {
    /// A proxy that fetches images with these clients.
    #[must_use]
    pub fn new(clients: WebClients) -> Self {
        Self {
            clients,
            in_all: Arc::new(Semaphore::new(MAX_IN_ALL)),
            per_account: Arc::default(),
        }
    }

    async fn answer(&self, site: &Site, request: Request) -> Result<Response, Problem> {
        if !site.config.web.image_proxy {
            return Err(Problem::not_found("the image proxy is turned off"));
        }
        if !request.is_read() {
            return Err(Problem::new(
                ProblemKind::WrongMethod,
                "an image is read with GET",
            ));
        }
        let account = reader(site, &request)?;
        let url = request.query().find(|(name, _)| name == "url");
        let url = url.and_then(|(_, url)| Url::parse(&url).ok());
        let url = url.ok_or_else(|| http::invalid("url", "is required, as an absolute URL"))?;

        let turn = timeout(WAIT_TIME, self.turn(account)).await;
        let turn = turn.map_err(|_| Problem::too_many("too many images are being fetched", IMAGE.time))??;
        let client = self.clients.client(&site.config)?;
        let bytes = IMAGE
            .fetch(&client, &site.config, &url, false)
            .await
            .map_err(|error| not_fetched(&error))?;
        let media_type = image_type(&bytes)
            .ok_or_else(|| not_fetched("it is not a PNG, JPEG, GIF, WebP, AVIF, BMP or ICO file"))?;

        let body = Bytes::from_owner(CountedImage { bytes, _turn: turn });
        let mut response = http::whole(StatusCode::OK, media_type, body);
        http::set(
            &mut response,
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; sandbox",
        );
        http::set(&mut response, header::CACHE_CONTROL, "private, max-age=86400");
        Ok(response)
    }

    /// Waits for the permits to fetch an image. The account's permit comes first, so that one account cannot fill the shared queue.
    async fn turn(&self, account: AccountId) -> Result<[OwnedSemaphorePermit; 2], Problem> {
        let own = self.per_account.of(account).acquire_owned().await?;
        let shared = Arc::clone(&self.in_all).acquire_owned().await?;
        Ok([own, shared])
    }
}

/// The account whose page asks. A link on another site also brings the cookie, so the origin is checked even for GET.
fn reader(site: &Site, request: &Request) -> Result<AccountId, Problem> {
    let credential = login::authenticate(site, request)?;
    if !login::is_same_origin(request) {
        return Err(Problem::not_allowed(
            "images are fetched only for the pages of this server",
        ));
    }

    match credential.caller.account {
        Some((_, account)) if credential.is_session() => Ok(account),
        _ => Err(Problem::not_allowed("this needs the session of an account")),
    }
}

fn not_fetched(why: &str) -> Problem {
    Problem::failed(format!("the image was not loaded: {why}"))
}

/// The media type by the first bytes. What the other server says does not count. SVG is left out because it can have scripts.
fn image_type(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [0x89, b'P', b'N', b'G', b'\r', b'\n', 0x1a, b'\n', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'G', b'I', b'F', b'8', b'7' | b'9', b'a', ..] => Some("image/gif"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        [
            _,
            _,
            _,
            _,
            b'f',
            b't',
            b'y',
            b'p',
            b'a',
            b'v',
            b'i',
            b'f' | b's',
            ..,
        ] => Some("image/avif"),
        // The size of BMP's second header distinguishes an image from text that begins with "BM".
        [b'B', b'M', ..] if matches!(bytes.get(14..18), Some([12..=124, 0, 0, 0])) => Some("image/bmp"),
        [0, 0, 1, 0, 1..=255, 0, ..] => Some("image/x-icon"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_raster_images_have_a_type() {
        let files: [(&[u8], _); _] = [
            (b"\x89PNG\r\n\x1a\n", Some("image/png")),
            (b"\xff\xd8\xff\xe0", Some("image/jpeg")),
            (b"GIF89a", Some("image/gif")),
            (b"RIFF1234WEBPVP8 ", Some("image/webp")),
            (b"\0\0\0\x1cftypavif", Some("image/avif")),
            (b"BM1234\0\0\0\0\x36\0\0\0\x28\0\0\0", Some("image/bmp")),
            (b"\0\0\x01\0\x02\0", Some("image/x-icon")),
            (b"BMW makes cars and motorcycles", None),
            (b"RIFF1234WAVE", None),
            (b"<svg xmlns='http://www.w3.org/2000/svg'/>", None),
            (b"", None),
        ];
        for (bytes, expected) in files {
            assert_eq!(image_type(bytes), expected, "{bytes:?}");
        }
    }

    #[test]
    fn an_account_has_only_its_share_of_the_turns() {
        let proxy = ImageProxy::new(WebClients::default());
        let turn = |number: usize| {
            let account = AccountId::from_bytes([number as u8; 16]);
            proxy.turn(account).now_or_never().map(Result::unwrap)
        };

        let own: Vec<_> = (0..MAX_IN_ALL).filter_map(|_| turn(0)).collect();
        assert_eq!(own.len(), MAX_PER_ACCOUNT);
        let others: Vec<_> = (1..=MAX_IN_ALL).filter_map(turn).collect();
        assert_eq!(others.len(), MAX_IN_ALL - MAX_PER_ACCOUNT);

        drop(own);
        assert!(turn(0).is_some());
    }
}
