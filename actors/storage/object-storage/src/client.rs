//! The four requests to S3 that are needed: GET, PUT and DELETE of an object, and the list of objects.
//!
//! They are little code over the HTTP client that the program has, while `object_store` would add a dozen packages. The keys
//! of a role come from `secrets`, which needs them itself.

mod list;
mod retry;

use std::{
    error::Error,
    io,
    sync::{Arc, Once, atomic::AtomicBool},
    time::{Duration, Instant},
};

use bytes::Bytes;
use config::{BucketConfig, BucketUrl, Config, SecretReference, WebhookUrl};
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Method, Request, Response, StatusCode,
    client::conn::http1::{self, SendRequest},
    header::{CONTENT_LENGTH, HOST, HeaderValue, USER_AGENT},
};
use hyper_util::rt::TokioIo;
use message::time::Timestamp;
use net::{AwsCredentials, TlsClient, connect_http, file_roots, public_roots};
use parking_lot::{Mutex, MutexGuard};
use runtime::{clock::Clock, secret::read_secret};
use secrets::{AwsKeys, AwsRole};
use store::blob::BucketError;
use tokio::{net::lookup_host, time::timeout};

use crate::{lost::LostObjects, throttle::Throttle};

/// How long an idle connection may be reused. A firewall may have dropped an older one without notice.
const MAX_IDLE: Duration = Duration::from_secs(15);
/// The bytes of a response that are read beyond what is expected, which is enough for an error.
const MAX_ERROR_OCTETS: usize = 4096;
/// The longest error code that is reported.
const MAX_CODE: usize = 64;

type AnyError = Box<dyn Error + Send + Sync>;

/// A client for an S3-compatible bucket. Clones share their keys, connections and throttle.
#[derive(Clone)]
pub(crate) struct S3Client {
    url: WebhookUrl,
    region: String,
    /// `bucket.access_key` and `bucket.secret_key`.
    keys: Arc<Mutex<Option<(String, SecretReference)>>>,
    /// The AWS role whose keys are used instead of `keys`, if `bucket.aws_role` is set.
    role: Option<Arc<AwsRole>>,
    tls: Option<Arc<TlsClient>>,
    pub(crate) timeout: Duration,
    idle: Arc<Mutex<Vec<Connection>>>,
    pub(crate) throttle: Arc<Throttle>,
    pub(crate) lost: Arc<LostObjects>,
    /// Whether all temporary failures are retried until the timeout.
    is_patient: bool,
    /// Whether any request of this process has got a response.
    has_answered: Arc<AtomicBool>,
    /// Makes sure that the warning is logged only once when the bucket hides an object (versioning) instead of deleting it.
    versioning_warning: Arc<Once>,
}

struct Connection {
    sender: SendRequest<Full<Bytes>>,
    used: Instant,
    /// Owns the socket, which is closed when this is dropped.
    _task: SocketTask,
}

#[expect(
    clippy::disallowed_types,
    reason = "a pooled connection outlives the actor that has opened it; a panic closes the connection, and its request is repeated"
)]
type SocketTask = tokio::task::JoinSet<hyper::Result<()>>;

impl S3Client {
    /// Makes a client. Reads the certificate authorities, but does not connect.
    pub(crate) fn new(BucketUrl(url): &BucketUrl, config: &Config) -> io::Result<Self> {
        let role = config
            .bucket
            .aws_role
            .then(|| Arc::new(AwsRole::new(&config.secrets)));
        let lost = Arc::new(LostObjects::open(&config.server.data));
        let config = &config.bucket;
        let roots = match &config.ca_file {
            Some(path) => file_roots("bucket.ca_file", path).map_err(io::Error::other)?,
            None => public_roots(),
        };
        Ok(Self {
            url: url.clone(),
            region: config.region.clone(),
            keys: Arc::new(Mutex::new(
                config.access_key.clone().zip(config.secret_key.clone()),
            )),
            role,
            tls: url.has_tls.then(|| Arc::new(TlsClient::new(roots))),
            timeout: config.timeout,
            idle: Arc::default(),
            throttle: Arc::default(),
            lost,
            is_patient: false,
            has_answered: Arc::default(),
            versioning_warning: Arc::new(Once::new()),
        })
    }

    /// A copy for jobs such as a backup, which would rather wait than fail.
    pub(crate) fn patient(&self) -> Self {
        Self {
            is_patient: true,
            ..self.clone()
        }
    }

    /// Takes the keys from a reloaded configuration. A reload that removes the bucket leaves the old keys, because the bucket is
    /// used until the next start.
    pub(crate) fn set_keys(&self, config: &BucketConfig) {
        if let Some(keys) = config.access_key.clone().zip(config.secret_key.clone()) {
            *self.keys.lock() = Some(keys);
        }
    }

    /// Downloads an object, or only its first `octets` bytes if it is larger. `None` if the object or the bucket does not exist.
    pub(crate) async fn get(&self, name: &str, octets: usize) -> Result<Option<Bytes>, BucketError> {
        match self
            .send(
                self.request(Method::GET, name, Bytes::new(), now()).await?,
                octets,
            )
            .await?
        {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            response => successful(response).map(Some),
        }
    }

    /// Stores an object. S3 refuses that if more than 15 minutes have passed since `begun`.
    pub(crate) async fn put(&self, name: &str, content: Bytes, begun: Timestamp) -> Result<(), BucketError> {
        let request = self.request(Method::PUT, name, content, begun.min(now())).await?;
        successful(self.send(request, 0).await?).map(drop)
    }

    /// Deletes an object, if it exists.
    pub(crate) async fn delete(&self, name: &str) -> Result<(), BucketError> {
        match self
            .send(self.request(Method::DELETE, name, Bytes::new(), now()).await?, 0)
            .await?
        {
            (StatusCode::NOT_FOUND, body) if error_code(&body).as_deref() == Some("NoSuchKey") => Ok(()),
            response => successful(response).map(drop),
        }
    }

    async fn keys(&self) -> Result<AwsKeys, BucketError> {
        if let Some(role) = &self.role {
            let keys = timeout(self.timeout, role.keys(&self.region)).await;
            let keys = keys.unwrap_or_else(|_| Err("no answer within bucket.timeout".to_owned()));
            return keys.map_err(|why| unavailable(format!("bucket.aws_role: {why}")));
        }

        let keys = self.keys.lock().clone();
        let (id, key) = keys.ok_or_else(|| unavailable("the bucket needs keys"))?;
        Ok(AwsKeys {
            access_key: SecretReference::new(&id).map_or(Ok(id), |id| secret("access_key", &id))?,
            secret_key: secret("secret_key", &key)?,
            token: None,
        })
    }

    async fn request(
        &self,
        method: Method,
        name: &str,
        body: Bytes,
        at: Timestamp,
    ) -> Result<Request<Bytes>, BucketError> {
        let target = format!("{}{name}", self.url.path);
        self.request_to(method, target, body, at).await
    }

    async fn request_to(
        &self,
        method: Method,
        target: String,
        body: Bytes,
        at: Timestamp,
    ) -> Result<Request<Bytes>, BucketError> {
        let mut request = Request::builder().uri(target);
        if method == Method::PUT {
            request = request.header(CONTENT_LENGTH, body.len());
        }
        let keys = self.keys().await?;
        if let Some(token) = &keys.token {
            request = request.header("x-amz-security-token", token);
        }

        let request = request.method(method).header(HOST, &self.url.authority);
        let mut request = request.body(body).map_err(unavailable)?;
        let credentials = AwsCredentials {
            access_key: &keys.access_key,
            secret_key: &keys.secret_key,
            region: &self.region,
            service: "s3",
        };
        credentials.sign(&mut request, at).map_err(unavailable)?;

        // This header is added after signing, because proxies may change it.
        request
            .headers_mut()
            .insert(USER_AGENT, HeaderValue::from_static(net::USER_AGENT));
        Ok(request)
    }

    async fn exchange(&self, request: Request<Bytes>, octets: usize) -> Result<Response<Bytes>, AnyError> {
        let mut connection = self.connection().await?;
        let (head, mut body) = connection
            .sender
            .send_request(request.map(Full::new))
            .await?
            .into_parts();
        if head.status.is_success()
            && head
                .headers
                .get("x-amz-delete-marker")
                .is_some_and(|it| it == "true")
        {
            self.versioning_warning.call_once(|| {
                tracing::warn!(
                    target: "angarium::store",
                    "the bucket keeps versions, so deleted mail stays in it unless a lifecycle rule removes noncurrent versions"
                );
            });
        }

        let mut content = Vec::new();
        while let Some(frame) = body.frame().await {
            content.extend_from_slice(&frame?.into_data().unwrap_or_default());
            if content.len() > octets + MAX_ERROR_OCTETS {
                return Ok(Response::from_parts(head, content.into()));
            }
        }
        // Reuse the connection only after a success: after an error the server may not have read the whole request.
        if head.status.is_success() {
            connection.used = Instant::now();
            self.idle().push(connection);
        }
        Ok(Response::from_parts(head, content.into()))
    }

    async fn connection(&self) -> Result<Connection, AnyError> {
        let idle = self.idle().pop();
        if let Some(mut connection) = idle
            && connection.sender.ready().await.is_ok()
        {
            return Ok(connection);
        }
        // Use the system's resolver, because the name is often a private one.
        let WebhookUrl { host, port, .. } = &self.url;
        let addresses: Vec<_> = lookup_host((&**host, *port))
            .await?
            .map(|address| address.ip())
            .collect();
        let stream = connect_http(host, &addresses, *port, self.tls.as_deref()).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        Ok(Connection {
            sender,
            used: Instant::now(),
            _task: SocketTask::from_iter([connection]),
        })
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        let mut idle = self.idle.lock();
        idle.retain(|idle| idle.used.elapsed() < MAX_IDLE && !idle.sender.is_closed());
        idle
    }
}

pub(crate) fn now() -> Timestamp {
    Clock::system().timestamp()
}

pub(crate) fn unavailable(why: impl ToString) -> BucketError {
    BucketError::Unavailable(why.to_string())
}

fn secret(setting: &str, reference: &SecretReference) -> Result<String, BucketError> {
    read_secret(reference).map_err(|why| unavailable(format!("bucket.{setting}: {why}")))
}

fn successful((status, body): (StatusCode, Bytes)) -> Result<Bytes, BucketError> {
    if status.is_success() {
        return Ok(body);
    }
    Err(unavailable(describe(status, &body)))
}

fn describe(status: StatusCode, body: &[u8]) -> String {
    match error_code(body) {
        Some(code) => format!("{status} ({code})"),
        None => status.to_string(),
    }
}

/// The code in an error of S3, such as `SignatureDoesNotMatch`.
fn error_code(body: &[u8]) -> Option<String> {
    let code = xml_text::first(str::from_utf8(body).ok()?, "Code")?;
    (code.len() <= MAX_CODE && code.bytes().all(|octet| octet.is_ascii_alphanumeric())).then_some(code)
}

#[cfg(test)]
mod tests {
    use config::{Profile, Source};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn a_timeout_is_repeated_and_a_delete_marker_is_noticed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let secret = dir.path().join("secret");
        std::fs::write(&secret, "secret").unwrap();
        let settings = format!(
            "[bucket]\nurl = 'http://{}/mail'\naccess_key = 'a'\nsecret_key = 'file:{}'\ntimeout = '5m'",
            listener.local_addr().unwrap(),
            secret.display()
        );
        let config = config::parse(&[Source::file("test.toml", settings)], Profile::Development).unwrap();
        let client = S3Client::new(config.bucket.url.as_ref().unwrap(), &config).unwrap();

        let server = async {
            for answer in [
                "HTTP/1.1 400 -\r\n\r\n<Error><Code>RequestTimeout</Code></Error>",
                "HTTP/1.1 204 -\r\nx-amz-delete-marker: true\r\n\r\n",
            ] {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                assert!(String::from_utf8_lossy(&head).contains("user-agent: Angarium"));
                assert!(!client.versioning_warning.is_completed());
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        };
        let deletion = async { client.delete("object").await.unwrap() };
        tokio::join!(server, deletion);
        assert!(client.versioning_warning.is_completed());
    }
}
