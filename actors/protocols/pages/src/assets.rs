//! The app, the console, the account page, and the files that they load. `build.rs` has compressed them into the program.

mod frame;

use std::{fs, path::Path};

use bytes::Bytes;
use config::Network;
use http_listener::{
    Site,
    http::{self, Request, Response},
};
use hyper::{
    StatusCode,
    header::{CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, HeaderName, LOCATION, VARY},
};
use operation_schema::Problem;

use self::frame::Frame;

include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// The prefix of files that are read from `web.assets`.
const DIRECTORY_PREFIX: &str = "/assets/directory";

/// The Content Security Policy of the pages: only our own files run, and no text can become markup.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; \
    img-src 'self' blob: data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";

/// The service worker of the app.
const WORKER: &str = "worker.js";

/// The first segments of the app's paths. `ui/shared/app-pages.ts` has the same list.
const APP_PAGES: [&str; 8] = [
    "mail", "calendar", "tasks", "contacts", "files", "settings", "rules", "devices",
];

/// Answers with a page or a file, or that there is none.
pub(crate) async fn respond(site: &Site, request: &Request) -> Result<Response, Problem> {
    let (settings, path) = (&site.config.web, request.head.uri.path());
    let prefix = settings.assets.as_ref().map_or(PREFIX, |_| DIRECTORY_PREFIX);
    let name = match path.strip_prefix(prefix).and_then(|rest| rest.strip_prefix('/')) {
        Some(name) if is_file_name(name) => name,
        _ if path == "/api/v1/docs" => "api.html",
        _ if path
            .split('/')
            .nth(1)
            .is_some_and(|first| APP_PAGES.contains(&first)) =>
        {
            "app.html"
        }
        _ if path == "/account" || path.starts_with("/account/") => "account.html",
        _ if !is_console_page(path) => return Err(not_found()),
        _ if Network::any_contains(&settings.console, request.peer.ip()) => "console.html",
        _ if path == "/" => {
            let mut response = http::empty(StatusCode::SEE_OTHER);
            http::set(&mut response, LOCATION, "/mail");
            return Ok(response);
        }
        _ => {
            return Err(Problem::not_allowed(
                "the console is not open to your address: see web.console and web.proxies",
            ));
        }
    };
    let directory = settings.assets.as_deref();
    if directory.is_none() && FILES.is_empty() {
        return Err(Problem::not_found("this program was built without pages"));
    }

    let mut response = match Frame::named(name) {
        Some(frame) => frame
            .document(file(directory, frame.script, false).await?)
            .await
            .ok_or_else(not_found)?,
        None => file(directory, name, accepts_gzip(request)).await?,
    };
    if name == WORKER {
        let scope = HeaderName::from_static("service-worker-allowed");
        http::set(&mut response, scope, "/");
    }
    if name.ends_with(".html") || name == WORKER {
        http::set(&mut response, CONTENT_SECURITY_POLICY, &policy(name));
    } else if settings.assets.is_none() {
        http::set(
            &mut response,
            CACHE_CONTROL,
            "public, max-age=31536000, immutable",
        );
    }
    Ok(response)
}

/// The Content Security Policy for a page. Only the app has policies of Trusted Types: for the address of its service worker, and
/// for the constant templates of the calendar's library.
fn policy(name: &str) -> String {
    let rest = match name {
        "app.html" => {
            "worker-src 'self'; manifest-src 'self'; frame-src 'self' blob:; media-src blob:; \
             trusted-types worker svelte-trusted-html"
        }
        // The preview of a signature is in the frame for HTML mail.
        "console.html" => "frame-src 'self'; trusted-types 'none'",
        _ => "trusted-types 'none'",
    };
    format!("{PAGE_POLICY}; {rest}")
}

pub(crate) fn not_found() -> Problem {
    Problem::not_found("there is nothing at this path")
}

/// Whether a name is that of an asset file: it stays within the directory, and is not a page. Nothing is decoded.
fn is_file_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "./_-".contains(c);
    let is_visible = |segment: &str| !segment.is_empty() && !segment.starts_with('.');
    name.chars().all(is_plain) && name.split('/').all(is_visible) && !name.ends_with(".html")
}

/// Whether a path is answered with the console's page. The console itself decides what it shows for a path.
fn is_console_page(path: &str) -> bool {
    match path.split('/').nth(1) {
        None | Some("" | "api" | "assets") => path == "/",
        Some(first) => first.chars().all(|c| c.is_ascii_lowercase() || c == '-'),
    }
}

fn accepts_gzip(request: &Request) -> bool {
    let mut codings = request.header("accept-encoding").unwrap_or_default().split(',');
    codings.any(|coding| coding.trim() == "gzip")
}

async fn file(directory: Option<&Path>, name: &str, accepts_gzip: bool) -> Result<Response, Problem> {
    match directory {
        Some(directory) => read(directory, name).await.ok_or_else(not_found),
        None => embedded(name, accepts_gzip).ok_or_else(not_found),
    }
}

fn embedded(name: &str, accepts_gzip: bool) -> Option<Response> {
    let (_, gzip) = FILES.iter().find(|(known, _)| *known == name)?;
    let content = match accepts_gzip {
        true => Bytes::from_static(gzip),
        // Inflate the data between the header and the trailer of gzip.
        false => miniz_oxide::inflate::decompress_to_vec(gzip.get(10..gzip.len() - 8)?)
            .ok()?
            .into(),
    };
    let mut response = http::whole(StatusCode::OK, media_type(name), content);
    http::set(&mut response, VARY, "accept-encoding");
    if accepts_gzip {
        http::set(&mut response, CONTENT_ENCODING, "gzip");
    }
    Some(response)
}

async fn read(directory: &Path, name: &str) -> Option<Response> {
    let path = directory.join(name);
    let mut content = supervision::blocking(|| fs::read(path)).await.ok()?;
    if name.ends_with(".html") {
        content = String::from_utf8_lossy(&content)
            .replace("{assets}", DIRECTORY_PREFIX)
            .into();
    }
    Some(http::whole(StatusCode::OK, media_type(name), content.into()))
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("webmanifest") => "application/manifest+json",
        Some("json") => "application/json",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}
