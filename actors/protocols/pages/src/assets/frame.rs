//! The documents in which the app shows and edits HTML mail. They are the same for all mail, which they get from the page.

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::BASE64;
use http_body_util::BodyExt as _;
use http_listener::http::{self, Response};
use hyper::{
    StatusCode,
    header::{CONTENT_SECURITY_POLICY, REFERRER_POLICY, X_DNS_PREFETCH_CONTROL},
};

/// The doctype of the frames. Most mail is written for its rendering mode, in which an image in a table cell has no gap below it.
const DOCTYPE: &str =
    r#"<!DOCTYPE html PUBLIC "-//W3C//DTD XHTML 1.0 Transitional//EN" "about:legacy-compat">"#;

/// The frame that shows a mail. `allow-modals` is for printing; the iframe element of a shown mail does not have it.
const READER: Frame = Frame {
    script: "reader-frame.js",
    sandbox: "allow-scripts allow-popups allow-popups-to-escape-sandbox allow-modals",
    image_sources: "blob: data:",
};

/// The frame of the HTML editor. It has the origin of the page, which calls the editor directly.
const EDITOR: Frame = Frame {
    script: "editor-frame.js",
    sandbox: "allow-scripts allow-same-origin",
    image_sources: "blob: data:",
};

/// A document that allows the styles of mail, and no script but its own.
#[derive(Clone, Copy)]
pub(super) struct Frame {
    /// The file with the frame's own script. The script is put inline, so that the policy need not allow any address.
    pub(super) script: &'static str,
    sandbox: &'static str,
    image_sources: &'static str,
}

impl Frame {
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "reader" => Some(READER),
            "reader-with-images" => Some(Self {
                image_sources: "blob: data: https: http:",
                ..READER
            }),
            "editor" => Some(EDITOR),
            _ => None,
        }
    }

    /// The document around the content of [`Self::script`].
    pub(super) async fn document(self, script: Response) -> Option<Response> {
        let script = script.into_body().collect().await.ok()?.to_bytes();
        let hash = BASE64.encode(digest(&SHA256, &script).as_ref());
        let policy = format!(
            "sandbox {}; default-src 'none'; script-src 'sha256-{hash}'; style-src 'unsafe-inline'; img-src {}; \
             form-action 'none'; base-uri 'none'; frame-ancestors 'self'",
            self.sandbox, self.image_sources
        );

        let script = str::from_utf8(&script).ok()?;
        let page = format!(r#"{DOCTYPE}<title>Message</title><script type="module">{script}</script>"#);
        let mut response = http::whole(StatusCode::OK, "text/html; charset=utf-8", page.into());
        http::set(&mut response, CONTENT_SECURITY_POLICY, &policy);
        http::set(&mut response, REFERRER_POLICY, "no-referrer");
        http::set(&mut response, X_DNS_PREFETCH_CONTROL, "off");
        Some(response)
    }
}
