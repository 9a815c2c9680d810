//! Long answers. Each page is made from a new snapshot when the client has taken the one before, so that neither memory nor a
//! thread waits for a slow client.
//!
//! Listings are not truncated for their size: PROPFIND has no rule for that, and a client that overlooks the status 507
//! deletes its copies of the missing items.

use std::{
    io,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dav::{multistatus, xml::Xml};
use futures_util::{StreamExt as _, stream};
use http_listener::http::{self, Response};
use hyper::StatusCode;

use crate::{
    error::{Result, XML},
    session::{DavReader, DavSession},
};

/// A page ends with the first resource after this many bytes, or after this time.
const PAGE_SIZE: usize = 256 << 10;
const PAGE_TIME: Duration = Duration::from_millis(100);
/// A report is truncated when its pages have taken this long in total.
const TOTAL_TIME: Duration = Duration::from_secs(20);

pub(crate) struct AnswerPage {
    pub(crate) text: String,
    began: Instant,
    /// The time spent on the earlier pages.
    spent: Duration,
}

/// Whether an answer is complete.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PageEnd {
    More,
    Done,
}

impl AnswerPage {
    pub(crate) fn is_full(&self) -> bool {
        self.text.len() >= PAGE_SIZE || self.began.elapsed() >= PAGE_TIME
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.spent >= TOTAL_TIME
    }

    pub(crate) fn add(&mut self, response: &Xml) {
        response.write(&mut self.text);
    }

    /// Ends a multistatus.
    pub(crate) fn end(&mut self, sync_token: Option<String>) -> PageEnd {
        multistatus::end(sync_token, &mut self.text);
        PageEnd::Done
    }

    /// Ends a multistatus, and marks it as truncated.
    pub(crate) fn truncate(&mut self, url: &str, sync_token: Option<String>) -> PageEnd {
        self.add(&multistatus::truncated(url.to_owned()));
        self.end(sync_token)
    }
}

/// Writes the pages of an answer. It must make progress on each page, even on a page that is already full.
pub(crate) trait PageWriter:
    FnMut(DavReader<'_>, &mut AnswerPage) -> Result<PageEnd> + Send + 'static
{
}

impl<F: FnMut(DavReader<'_>, &mut AnswerPage) -> Result<PageEnd> + Send + 'static> PageWriter for F {}

pub(crate) async fn multistatus(session: &DavSession, fill: impl PageWriter) -> Result<Response> {
    let mut response = respond(session, XML, multistatus::begin(), Box::new(fill)).await?;
    *response.status_mut() = StatusCode::MULTI_STATUS;
    Ok(response)
}

/// Sends an answer page by page. An error on the first page becomes the request's error. A later error aborts the response.
pub(crate) async fn respond(
    session: &DavSession,
    media_type: &str,
    start: String,
    fill: Box<dyn PageWriter>,
) -> Result<Response> {
    let (first, rest) = next(session, start, (fill, Duration::ZERO)).await?;
    if rest.is_none() {
        return Ok(http::whole(StatusCode::OK, media_type, first));
    }
    let user = session.user.clone();
    let rest = stream::try_unfold((session.clone(), rest), async |(session, rest)| {
        let Some(rest) = rest else { return Ok(None) };
        match next(&session, String::new(), rest).await {
            Ok((page, rest)) => Ok(Some((page, (session, rest)))),
            Err(error) => {
                let why = error.response(false).map(|response| response.status());
                tracing::warn!(target: "angarium::dav", ?why, "a long answer was aborted");
                Err(io::Error::other("the answer cannot be completed"))
            }
        }
    });
    Ok(http::streamed(
        media_type,
        user.guard(stream::iter([Ok(first)]).chain(rest).boxed()),
    ))
}

/// What is left of a long answer: the function that writes its remaining pages, and the time spent so far.
type Rest = (Box<dyn PageWriter>, Duration);

async fn next(session: &DavSession, text: String, (mut fill, spent): Rest) -> Result<(Bytes, Option<Rest>)> {
    let read = move |reader: DavReader<'_>| {
        let began = Instant::now();
        let mut page = AnswerPage { text, began, spent };
        let has_more = fill(reader, &mut page)? == PageEnd::More;
        Ok((
            page.text.into(),
            has_more.then(|| (fill, spent + began.elapsed())),
        ))
    };
    session.read(read).await
}
