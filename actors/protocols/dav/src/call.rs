//! A request with its user and its resource.

use dav::{
    Malformed,
    headers::{self, Depth},
    xml::{self, Xml},
};
use groupware::{GroupwareError, WriteOptions};
use http_listener::http::Request;

use crate::{
    conditions,
    error::{DavError, Result},
    resource::{DavResource, HomeKind},
    session::DavSession,
};

/// A request body with more bytes than this is parsed on the thread pool.
const SMALL_BODY: usize = 8 << 10;

pub(crate) struct DavCall {
    pub(crate) session: DavSession,
    pub(crate) request: Request,
    pub(crate) resource: DavResource,
}

impl DavCall {
    pub(crate) async fn new(session: DavSession, request: Request) -> Result<Self> {
        let locate = || {
            let path = request.head.uri.path().to_owned();
            session.read(move |reader| reader.locate(&path))
        };
        let mut resource = locate().await?;
        if resource.collection().is_none() {
            // The default collections are created when they are first listed.
            session.user.collections().await?;
            resource = locate().await?;
        }
        Ok(Self {
            session,
            request,
            resource,
        })
    }

    pub(crate) fn depth(&self, default: Depth) -> Result<Depth> {
        Ok(headers::depth(self.request.header("depth"), default)?)
    }

    /// The root element of the request's XML body; `None` if the body is empty.
    pub(crate) async fn body(&mut self) -> Result<Option<Xml>> {
        let body = self.request.read(xml::MAX_SIZE).await?;
        match body.len() {
            0 => Ok(None),
            1..SMALL_BODY => Ok(Some(Xml::parse(&body)?)),
            _ => self.session.read(move |_| Ok(Some(Xml::parse(&body)?))).await,
        }
    }

    pub(crate) async fn required_body(&mut self) -> Result<Xml> {
        Ok(self.body().await?.ok_or(Malformed("the request needs a body"))?)
    }

    /// Checks the conditions of a request that changes something.
    pub(crate) async fn write_options(&self) -> Result<WriteOptions> {
        conditions::of_write(&self.session, &self.request, &self.resource).await
    }
}

impl DavResource {
    /// The error of a write to this resource.
    pub(crate) fn refused(&self, error: GroupwareError) -> DavError {
        let is_card = self
            .collection()
            .is_some_and(|it| HomeKind::of(it) == HomeKind::Contacts);
        DavError::in_collection(error, &self.collection_url(), is_card)
    }
}
