//! PROPFIND. RFC 4918 §9.1

use std::sync::Arc;

use dav::{headers::Depth, push::PUSH, report::DataForm, request::WantedProperties, xml::element};
use groupware::TOP;
use http_listener::http::Response;
use message::mailbox::Uid;

use crate::{
    call::DavCall,
    error::{DavError, Result},
    pages::{self, AnswerPage, PageEnd},
    properties::PropertyRequest,
    resource::DavResource,
    session::DavReader,
};

/// Where a listing continues.
struct MemberListing {
    requested: PropertyRequest,
    parent: DavResource,
    /// How many of the members that are not items have been listed.
    listed: usize,
    /// The last item that was listed, after which the listing continues.
    after: Option<(Uid, String)>,
}

pub(crate) async fn propfind(mut call: DavCall) -> Result<Response> {
    let wanted = WantedProperties::of_propfind(call.body().await?.as_ref())?;
    // Clients of calendars and contacts that send no Depth do not mean infinity.
    let depth = call.depth(call.resource.files().map_or(Depth::One, |_| Depth::Infinity))?;
    let is_document = call.resource.document().is_some();
    if depth == Depth::Infinity && !is_document {
        return Err(DavError::forbidden(element("propfind-finite-depth")));
    }
    let is_for_push =
        matches!(&wanted, WantedProperties::Only(names) if names.iter().any(|it| it.is(PUSH, "transports")));
    let mut requested = PropertyRequest::new(wanted, DataForm::default());
    // Restricted tokens get no push key. Without the key, a client does not try to subscribe.
    if is_for_push && !call.session.is_restricted() {
        let user = &call.session.user;
        requested.vapid_key = Some(
            http_listener::push::vapid_key(&user.groupware.node, user.tenant)
                .await?
                .public(),
        );
    }
    let mut listing = MemberListing {
        requested,
        parent: call.resource,
        listed: 0,
        after: None,
    };
    let mut is_first = true;
    let fill = move |reader: DavReader<'_>, page: &mut AnswerPage| {
        if std::mem::take(&mut is_first) {
            page.add(&listing.requested.answer(reader, &listing.parent)?);
        }
        if depth == Depth::Zero || is_document || listing.fill(reader, page)? == PageEnd::Done {
            return Ok(page.end(None));
        }
        Ok(PageEnd::More)
    };
    pages::multistatus(&call.session, fill).await
}

impl MemberListing {
    fn fill(&mut self, reader: DavReader<'_>, page: &mut AnswerPage) -> Result<PageEnd> {
        let Some(collection) = self.parent.collection() else {
            for member in reader.members(&self.parent)?.iter().skip(self.listed) {
                page.add(&self.requested.answer(reader, member)?);
                self.listed += 1;
                if page.is_full() {
                    return Ok(PageEnd::More);
                }
            }
            return Ok(PageEnd::Done);
        };
        // The user may have lost its access since the last page.
        let collection = Arc::new(reader.store.collection(collection.id())?);
        let after = self.after.take();
        // One scan reads a collection without folders faster than its index of names does.
        let items: Box<dyn Iterator<Item = _>> = if self.parent.files().is_some() {
            let folder = self.parent.item().map_or(TOP, |folder| folder.id);
            Box::new(
                reader
                    .store
                    .children(&collection, folder, after.as_ref().map(|it| &*it.1))?,
            )
        } else {
            Box::new(
                reader
                    .store
                    .items(&collection, after.as_ref().map_or(TOP, |it| it.0))?,
            )
        };
        for item in items {
            let member = self.parent.member(&collection, item?);
            page.add(&self.requested.answer(reader, &member)?);
            if page.is_full() {
                self.after = member.item().map(|item| (item.id, item.name.clone()));
                return Ok(PageEnd::More);
            }
        }
        Ok(PageEnd::Done)
    }
}
