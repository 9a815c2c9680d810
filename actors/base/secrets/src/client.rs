//! Requests to secret managers, and the log-ins to them. No error repeats a response, which may contain a secret.

use std::{env, error::Error, path::Path, time::Duration};

use auth::Secret;
use bytes::Bytes;
use config::{SecretReference, SecretsConfig, WebhookUrl};
use hyper::{Request, StatusCode, header::CONTENT_TYPE, http::request::Builder};
use net::{TlsClient, file_roots, public_roots, request_url};
use runtime::secret::{read_local, without_mark};
use serde_json::Value;
use tokio::{sync::Mutex, time::Instant};

/// How long the credentials of a cloud are used. Its metadata service replaces them at least five minutes before they expire.
pub(crate) const CLOUD_LOGIN: Duration = Duration::from_secs(60);
/// The longest error code that is reported.
const MAX_CODE: usize = 64;

pub(crate) type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

#[derive(Default)]
pub(crate) struct ManagerClient {
    pub(crate) config: SecretsConfig,
    pub(crate) vault: ManagerLogin,
    pub(crate) aws: ManagerLogin,
    pub(crate) azure: ManagerLogin,
}

/// The credentials that all secrets of a manager share, and until when they are used.
#[derive(Default)]
pub(crate) struct ManagerLogin(Mutex<Option<(Secret, Instant)>>);

/// A response other than 2xx.
#[derive(Debug, thiserror::Error)]
#[error("{server} has answered {status}{code}")]
struct ManagerRefusal {
    server: String,
    status: StatusCode,
    code: String,
}

impl ManagerClient {
    pub(crate) fn new(config: &SecretsConfig) -> Self {
        Self {
            config: config.clone(),
            ..Self::default()
        }
    }

    /// Sends a request whose target is a whole URL, and returns the body of a successful response.
    pub(crate) async fn send(&self, request: Request<Bytes>) -> Result<String> {
        let url = WebhookUrl::new(&request.uri().to_string()).ok_or("the address is not valid")?;
        let mut roots = public_roots();
        if let Some(path) = &self.config.ca_file {
            roots.extend(file_roots("secrets.ca_file", path)?.roots);
        }
        let response = request_url(&url, &TlsClient::new(roots), request).await;
        let response = response.map_err(|why| format!("{}: {why}", url.authority))?;
        let (status, body) = (response.status(), String::from_utf8_lossy(response.body()));
        if status.is_success() {
            return Ok(body.into_owned());
        }
        let code = error_code(&body).map_or_else(String::new, |code| format!(" ({code})"));
        let server = url.authority;
        Err(ManagerRefusal { server, status, code }.into())
    }

    /// Like [`Self::send`], for a request without a body.
    pub(crate) async fn call(&self, request: Builder) -> Result<String> {
        self.send(request.body(Bytes::new())?).await
    }

    pub(crate) async fn post_form(&self, url: String, fields: &[(&str, &str)]) -> Result<String> {
        let request = Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.send(request.body(form(fields).into())?).await
    }
}

impl ManagerLogin {
    /// Makes a request with the credentials. `log_in` returns new ones and their lifetime; it is awaited if there are none.
    pub(crate) async fn with<F: Future<Output = Result<String>>>(
        &self,
        log_in: impl Future<Output = Result<(String, Duration)>>,
        request: impl FnOnce(String) -> F,
    ) -> Result<String> {
        let mut login = self.0.lock().await;
        let credentials = match &*login {
            Some((known, until)) if Instant::now() < *until => {
                String::from_utf8_lossy(known.expose()).into_owned()
            }
            _ => {
                let (new, lifetime) = log_in.await.map_err(|why| format!("cannot log in: {why}"))?;
                *login = Some((Secret::new(new.as_str()), Instant::now() + lifetime));
                new
            }
        };
        drop(login);
        let result = request(credentials).await;
        let refusal = result
            .as_ref()
            .err()
            .and_then(|why| why.downcast_ref::<ManagerRefusal>());
        if refusal.is_some_and(|it| matches!(it.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)) {
            *self.0.lock().await = None;
        }
        result
    }
}

/// The name of an error of AWS, Key Vault or OAuth, such as `AccessDeniedException`.
fn error_code(body: &str) -> Option<String> {
    let body = json(body).ok()?;
    let code = ["/__type", "/error/code", "/error"]
        .iter()
        .find_map(|path| body.pointer(path)?.as_str())?;
    let is_name = code
        .bytes()
        .all(|octet| octet.is_ascii_alphabetic() || octet == b'_');
    (is_name && code.len() <= MAX_CODE).then(|| code.to_owned())
}

pub(crate) fn json(text: &str) -> Result<Value> {
    Ok(serde_json::from_str(text).map_err(|_| "the answer is not JSON")?)
}

pub(crate) fn text_at(value: &Value, path: &[&str]) -> Result<String> {
    let found = path.iter().try_fold(value, |value, name| value.get(name));
    let text = found.and_then(Value::as_str).map(str::to_owned);
    Ok(text.ok_or_else(|| format!("the answer has no text in the field {}", path.join(".")))?)
}

pub(crate) fn form(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(fields)
        .finish()
}

/// A URL to which a path can be appended.
pub(crate) fn base(url: impl ToString) -> String {
    url.to_string().trim_end_matches('/').to_owned()
}

pub(crate) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

pub(crate) fn required(name: &str) -> Result<String> {
    Ok(variable(name).ok_or_else(|| format!("the variable {name} is not set"))?)
}

/// Reads a file with credentials. It is read at each login, because platforms replace such files.
pub(crate) fn credential_file(path: impl AsRef<Path>) -> Result<String> {
    let file = SecretReference::File(path.as_ref().to_owned());
    Ok(read_local(&file)
        .map(without_mark)
        .map_err(|why| format!("{file}: {why}"))?)
}
