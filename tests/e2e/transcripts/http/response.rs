//! The answer to a request of any kind, in the form that `S` lines look at.

use anyhow::{Context, Result, anyhow};
use dav::xml::Xml;
use miniz_oxide::inflate::decompress_to_vec_zlib;
use serde_json::Value;
use testkit::HttpResponse;

use super::{text::from_bytes, tree::Tree, wbxml};

const MAX_XML: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Response {
    /// A code of HTTP, the type of an error of JMAP, `NO` of IMAP, or an exit code.
    pub(super) status: String,
    /// The request has failed, and no `S` line has named the status yet.
    pub(super) is_unexpected: bool,
    /// The names are in lower case.
    pub(super) fields: Vec<(String, String)>,
    pub(super) body: String,
    pub(super) tree: Tree,
}

impl Response {
    pub(super) fn of_text(status: &str, is_success: bool, body: String) -> Self {
        Self {
            status: status.to_owned(),
            is_unexpected: !is_success,
            fields: Vec::new(),
            tree: Tree::of_lines(&body),
            body,
        }
    }

    pub(super) fn of_json(status: &str, is_success: bool, value: &Value) -> Self {
        Self {
            tree: Tree::of_json("", value),
            body: value.to_string(),
            ..Self::of_text(status, is_success, String::new())
        }
    }

    pub(super) fn of_http(mut http: HttpResponse) -> Result<Self> {
        if http.header("content-encoding") == Some("deflate") {
            http.body = decompress_to_vec_zlib(&http.body).map_err(|why| anyhow!("deflate: {why}"))?;
        }
        let body = from_bytes(&http.body);

        let kind = http.header("content-type").unwrap_or_default();
        let tree = match kind.split(';').next().unwrap_or_default() {
            _ if body.is_empty() => Tree::default(),
            "application/json" | "application/problem+json" => Tree::of_json("", &http.json()?),
            "application/xml" | "text/xml" => Tree::of_xml(&Xml::parse_up_to(&http.body, MAX_XML)?),
            "application/vnd.ms-sync.wbxml" => wbxml::decode(&http.body)?,
            "application/vnd.ms-sync.multipart" => wbxml::decode_multipart(&http.body)?,
            "application/octet-stream" => Tree::default(),
            _ => Tree::of_lines(&body),
        };

        let mut fields = Vec::new();
        for (name, value) in &http.headers {
            fields.push((name.to_string(), from_bytes(value.as_bytes())));
        }
        Ok(Self {
            status: http.status.to_string(),
            is_unexpected: http.status >= 300,
            fields,
            body,
            tree,
        })
    }

    /// The result of the only call of a request. That of an implicit call after it is the member `then`, with its name.
    pub(super) fn of_jmap(http: &HttpResponse) -> Result<Self> {
        let answer = http.expect(200)?;
        let responses = answer["methodResponses"].as_array().context("no responses")?;
        let first = responses.first().context("no response")?;

        let mut result = first[1].clone();
        if let Some(implicit) = responses.get(1) {
            result["then"][implicit[0].as_str().context("no name")?] = implicit[1].clone();
        }
        if first[0] == "error" {
            let kind = result["type"].as_str().context("an error without a type")?;
            return Ok(Self::of_json(kind, false, &result));
        }
        Ok(Self::of_json("ok", true, &result))
    }

    /// For the message of a failure.
    pub(super) fn summary(&self) -> String {
        if self.tree.name.is_empty() {
            return format!("{} {}", self.status, self.body);
        }
        format!("{} {}", self.status, self.tree.outline())
    }
}
