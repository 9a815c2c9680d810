//! Uploads and downloads over HTTP. RFC 8620 §6.1, §6.2

use std::io;

use directory::credentials::{Purpose, long_requests::RequestCredential};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_listener::{
    http::{self, Request, Response},
    login::is_same_origin,
    request_limits::Admission,
};
use hyper::{StatusCode, header::CONTENT_LENGTH};
use jmap::RequestError;
use operation_schema::{Problem, Scope};
use percent_encoding::percent_decode_str;
use runtime::admin::Download;
use serde_json::json;
use store::{blob::BlobError, record::directory::Protocol};

use crate::{
    api::{refuse, too_many},
    call::JmapCall,
    error::Result,
    login::is_browser,
};

pub(crate) const OCTET_STREAM: &str = "application/octet-stream";

/// Whether a page of another origin may have sent an upload with a Basic password that the browser has cached (CSRF). The browser
/// adds that only to requests without a CORS preflight, because our answer to one does not allow credentials.
pub(crate) fn may_be_forged(request: &Request) -> bool {
    let word = |name, end| {
        Some(
            request
                .header(name)?
                .split(end)
                .next()?
                .trim()
                .to_ascii_lowercase(),
        )
    };
    let safelisted = [
        "",
        "text/plain",
        "multipart/form-data",
        "application/x-www-form-urlencoded",
    ];
    let had_preflight = request.header("sec-fetch-mode").is_none_or(|mode| mode == "cors")
        && !safelisted.contains(&&*word("content-type", ';').unwrap_or_default());
    word("authorization", ' ').is_some_and(|scheme| scheme == "basic")
        && is_browser(request)
        && !is_same_origin(request)
        && !had_preflight
}

/// Stores an uploaded blob. `path` is the id of the account.
pub(crate) async fn upload(
    call: &JmapCall,
    mut request: Request,
    path: &str,
    media: &str,
    admission: &Admission,
) -> Result<Response> {
    let scope = call
        .require(Scope::MailWrite)
        .map_or(Scope::MailSend, |()| Scope::MailWrite);
    call.require(scope)?;
    let account = path.trim_end_matches('/');
    call.of_account(account).await?.ok_or_else(not_found)?;
    let Ok(permit) = call.service().uploads.of(call.user).try_acquire_owned() else {
        return Ok(too_many("maxConcurrentUpload"));
    };
    admission.keep(permit);
    let too_large = || {
        refuse(
            StatusCode::PAYLOAD_TOO_LARGE,
            &RequestError::Limit("maxSizeUpload"),
        )
    };
    if request
        .length()
        .is_some_and(|length| length as u64 > call.max_upload())
    {
        return Ok(too_large());
    }
    call.audit("upload", scope).await?;
    let (mut writer, mut size) = (call.begin_upload(), 0);
    while let Some(piece) = request.body.get_mut().next().await {
        let piece = piece.map_err(|why| Problem::malformed(format!("the body is incomplete: {why}")))?;
        size += piece.len() as u64;
        if size > call.max_upload() {
            return Ok(too_large());
        }
        writer.push(&piece).await.map_err(|why| match why {
            BlobError::Full | BlobError::Overloaded | BlobError::Encryption(_) => {
                Problem::unavailable(why.to_string())
            }
            other => other.into(),
        })?;
    }
    call.check_login()?;
    let id = call.finish_upload(writer).await?;
    Ok(http::json(
        &json!({"accountId": account, "blobId": id, "type": media, "size": size}),
    ))
}

/// Sends a blob. `path` has the account id, the blob id and the file name.
pub(crate) async fn download(
    call: &JmapCall,
    request: &Request,
    path: &str,
    admission: &Admission,
) -> Result<Response> {
    call.require(Scope::MailRead)?;
    let mut segments = path
        .splitn(3, '/')
        .map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned());
    let (account, id) = segments.next().zip(segments.next()).ok_or_else(not_found)?;
    let call = call.of_account(&account).await?.ok_or_else(not_found)?;
    let Ok(permit) = call.service().downloads.of(call.user).try_acquire_owned() else {
        return Ok(too_many("the number of downloads at the same time"));
    };
    admission.keep(permit);
    call.audit("download", Scope::MailRead).await?;
    // Open the blob now, because an error can only be reported before the response has begun.
    let opened = call.read(move |call, store| {
        let mut blob = call.open_blob(store, &id)?.ok_or_else(not_found)?;
        Ok((blob.exact_size(), blob.next_chunk()?, blob))
    });
    let (size, first, blob) = opened.await?;
    let credential = call
        .credential()
        .ok_or_else(|| Problem::unauthorized("the login has ended"))?;
    let credential = RequestCredential::new(
        call.admin().service()?,
        call.admin().clock,
        credential,
        Purpose::Live(Protocol::Jmap),
    );
    let rest = stream::try_unfold(blob, move |blob| {
        let call = call.clone();
        async move { call.next_chunk(blob).await }
    });
    let content = stream::iter(first.map(Ok)).chain(rest.map_err(|why| io::Error::other(why.message)));
    let media = request
        .query()
        .find(|(name, _)| name == "type")
        .map(|(_, media)| media.into_owned());
    let mut response = http::file(Download {
        content_type: media
            .filter(|it| is_harmless(it))
            .unwrap_or_else(|| OCTET_STREAM.to_owned()),
        file_name: segments.next().filter(|name| !name.is_empty()),
        content: credential.guard(content.boxed()),
    });
    if let Some(size) = size {
        http::set(&mut response, CONTENT_LENGTH, &size.to_string());
    }
    Ok(response)
}

/// Whether a download may keep this media type. Our pages may load scripts and styles from our origin. Neither the disposition nor
/// the policy of a download prevents that. The parts of `multipart/x-mixed-replace` would have types of their own.
fn is_harmless(media: &str) -> bool {
    let media = media.to_ascii_lowercase();
    let is_text = media.contains('/')
        && media
            .bytes()
            .all(|octet| octet == b' ' || octet.is_ascii_graphic());
    is_text
        && !["script", "css", "wasm", "event-stream", "multipart"]
            .iter()
            .any(|word| media.contains(word))
}

fn not_found() -> Problem {
    Problem::not_found("there is no such account or blob")
}
