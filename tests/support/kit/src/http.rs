//! A client for HTTP/1.1. Each request has a connection of its own.

use std::net::{IpAddr, SocketAddr};

use angarium::client::{ClientStream, Connection, Trust};
use anyhow::{Context as _, Result, ensure};
use base64ct::{Base64, Encoding as _};
use http_body_util::{BodyExt as _, Full};
use hyper::{
    HeaderMap, Request, Response,
    body::{Bytes, Incoming},
    client::conn::http1,
    upgrade::Upgraded,
};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::time::timeout;

use crate::DEADLINE;

/// A server, and the header fields of all requests to it.
#[derive(Clone)]
pub struct Http {
    address: SocketAddr,
    source: Option<IpAddr>,
    trust: Option<Trust>,
    headers: Vec<(String, String)>,
}

impl Http {
    /// A client without TLS.
    #[must_use]
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            source: None,
            trust: None,
            headers: vec![("host".to_owned(), address.to_string())],
        }
    }

    /// The same with this header field, instead of any other of its name.
    #[must_use]
    pub fn header(&self, name: &str, value: &str) -> Self {
        let mut client = self.clone();
        client
            .headers
            .retain(|(known, _)| !known.eq_ignore_ascii_case(name));
        client.headers.push((name.to_owned(), value.to_owned()));
        client
    }

    /// The same with a token.
    #[must_use]
    pub fn bearer(&self, token: &str) -> Self {
        self.header("authorization", &format!("Bearer {token}"))
    }

    /// The same with a name and a password.
    #[must_use]
    pub fn basic(&self, login: &str, password: &str) -> Self {
        let encoded = Base64::encode_string(format!("{login}:{password}").as_bytes());
        self.header("authorization", &format!("Basic {encoded}"))
    }

    /// The same with a cookie, `name=value`.
    #[must_use]
    pub fn cookie(&self, cookie: &str) -> Self {
        self.header("cookie", cookie)
    }

    /// The same client, which sends this cookie besides those that it has.
    #[must_use]
    pub fn with_another_cookie(&self, cookie: &str) -> Self {
        match self.headers.iter().find(|(name, _)| name == "cookie") {
            Some((_, others)) => self.cookie(&format!("{others}; {cookie}")),
            None => self.cookie(cookie),
        }
    }

    /// The same with TLS.
    #[must_use]
    pub fn tls(&self, trust: &Trust) -> Self {
        Self {
            trust: Some(trust.clone()),
            ..self.clone()
        }
    }

    /// The same from another address of this machine.
    pub fn source(&self, address: &str) -> Result<Self> {
        Ok(Self {
            source: Some(address.parse()?),
            ..self.clone()
        })
    }

    /// The origin of the server: `http://127.0.0.1:2080`.
    #[must_use]
    pub fn origin(&self) -> String {
        let scheme = if self.trust.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// Sends GET.
    pub async fn get(&self, path: &str) -> Result<HttpResponse> {
        self.send("GET", path, "").await
    }

    /// Sends DELETE.
    pub async fn delete(&self, path: &str) -> Result<HttpResponse> {
        self.send("DELETE", path, "").await
    }

    /// Sends POST.
    pub async fn post(&self, path: &str, body: Value) -> Result<HttpResponse> {
        self.json("POST", path, body).await
    }

    /// Sends PUT.
    pub async fn put(&self, path: &str, body: Value) -> Result<HttpResponse> {
        self.json("PUT", path, body).await
    }

    /// Sends PATCH.
    pub async fn patch(&self, path: &str, body: Value) -> Result<HttpResponse> {
        self.json("PATCH", path, body).await
    }

    /// Sends a request with JSON.
    pub async fn json(&self, method: &str, path: &str, body: Value) -> Result<HttpResponse> {
        let client = self.header("content-type", "application/json");
        client.send(method, path, body.to_string()).await
    }

    /// Sends a request, and reads the whole response.
    pub async fn send(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Result<HttpResponse> {
        let mut stream = self.open(method, path, body).await?;
        while stream.read().await? {}
        Ok(HttpResponse {
            body: stream.unread,
            ..stream.head
        })
    }

    /// Sends a request, and reads the header of the response.
    pub async fn open(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Result<HttpStream> {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let request = request.body(Full::new(Bytes::copy_from_slice(body.as_ref())))?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(self.connect().await?)).await?;
        let response = timeout(DEADLINE, sender.send_request(request));
        tokio::spawn(connection.with_upgrades());
        let response = response
            .await
            .with_context(|| format!("no response to {method} {path}"))??;
        let head = HttpResponse {
            status: response.status().as_u16(),
            headers: response.headers().clone(),
            body: Vec::new(),
        };
        Ok(HttpStream {
            head,
            response,
            unread: Vec::new(),
        })
    }

    /// A connection on which nothing was sent yet.
    pub async fn connect(&self) -> Result<Box<dyn ClientStream>> {
        let mut connection = match self.source {
            Some(source) => Connection::open_from(source, self.address).await?,
            None => Connection::open(self.address).await?,
        };
        if let Some(trust) = &self.trust {
            connection = connection.secure(trust).await?;
        }
        Ok(connection.into_stream())
    }
}

/// A response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// Its status code.
    pub status: u16,
    /// Its header.
    pub headers: HeaderMap,
    /// Its body.
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// The first header field of this name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The first cookie that it sets, as `name=value`.
    #[must_use]
    pub fn cookie(&self) -> Option<&str> {
        self.header("set-cookie")?.split(';').next()
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON.
    pub fn json(&self) -> Result<Value> {
        serde_json::from_slice(&self.body)
            .with_context(|| format!("not JSON: {} {}", self.status, self.text()))
    }

    /// Checks the status. Returns the body if its type is JSON, and otherwise null.
    pub fn expect(&self, status: u16) -> Result<Value> {
        ensure!(
            self.status == status,
            "expected {status}, got {} {}",
            self.status,
            self.text()
        );
        match self.header("content-type") {
            Some(kind) if kind.contains("json") => self.json(),
            _ => Ok(Value::Null),
        }
    }
}

/// A response whose body is read as it arrives.
pub struct HttpStream {
    /// Status and header, without the body.
    pub head: HttpResponse,
    response: Response<Incoming>,
    unread: Vec<u8>,
}

impl HttpStream {
    /// The next line, without its end; `None` at the end of the body.
    pub async fn line(&mut self) -> Result<Option<String>> {
        loop {
            if let Some(end) = self.unread.iter().position(|octet| *octet == b'\n') {
                let line = String::from_utf8(self.unread.drain(..=end).collect())?;
                return Ok(Some(line.trim_end_matches(['\r', '\n']).to_owned()));
            }
            if !self.read().await? {
                return Ok(None);
            }
        }
    }

    /// The connection after the status 101.
    pub async fn upgrade(self) -> Result<TokioIo<Upgraded>> {
        Ok(TokioIo::new(hyper::upgrade::on(self.response).await?))
    }

    /// Reads more of the body; false at its end.
    async fn read(&mut self) -> Result<bool> {
        let frame = timeout(DEADLINE, self.response.frame()).await;
        let Some(frame) = frame.context("the body does not continue")? else {
            return Ok(false);
        };
        self.unread
            .extend_from_slice(&frame?.into_data().unwrap_or_default());
        Ok(true)
    }
}
