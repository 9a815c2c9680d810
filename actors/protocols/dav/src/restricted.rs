//! Which requests a restricted password (an app password that may use only a part of the account) may send. A method or report that is
//! not listed here is refused.
//!
//! The crate `groupware` hides collections, lowers their level and checks each change. This file covers what DAV answers by itself.

use dav::report::DavReport;
use groupware::{CollectionKind, GroupwareError, User};
use message::AccountId;

use crate::{
    call::DavCall,
    error::Result,
    resource::ResourceKind,
    session::{DavReader, DavSession},
};

const REFUSED: GroupwareError = GroupwareError::Forbidden("this is not possible with a restricted password");

/// Refuses a restricted app password that gives access to neither calendars nor contacts.
pub(crate) fn check_login(user: &User) -> Result<()> {
    let is_open = |kind| user.access().collections(kind).is_some();
    if !CollectionKind::ALL.into_iter().any(is_open) {
        return Err(GroupwareError::Forbidden("this password opens neither calendars nor contacts").into());
    }
    Ok(())
}

pub(crate) fn require_unrestricted(user: &User) -> Result<()> {
    if !user.access().is_unrestricted() {
        return Err(REFUSED.into());
    }
    Ok(())
}

/// Refuses the methods for new collections, locks, sharing and push, if the password is restricted.
pub(crate) fn check_method(call: &DavCall) -> Result<()> {
    match call.request.head.method.as_str() {
        // PROPPATCH refuses each property by itself, which is the answer that clients expect.
        "OPTIONS" | "GET" | "HEAD" | "PROPFIND" | "PROPPATCH" | "REPORT" | "PUT" | "DELETE" | "COPY"
        | "MOVE" => Ok(()),
        // The outbox only tells when colleagues are busy.
        "POST" if matches!(call.resource.kind, ResourceKind::Outbox(_)) => Ok(()),
        _ => require_unrestricted(&call.session.user),
    }
}

/// Refuses the reports that search for people if the app password is restricted, because they would list the accounts of the tenant.
pub(crate) fn check_report(session: &DavSession, report: &DavReport) -> Result<()> {
    match report {
        DavReport::Query(..)
        | DavReport::Multiget(_)
        | DavReport::Sync(_)
        | DavReport::FreeBusy(_)
        | DavReport::Expand(_)
        | DavReport::OwnPrincipal => Ok(()),
        _ => require_unrestricted(&session.user),
    }
}

impl DavSession {
    pub(crate) fn is_restricted(&self) -> bool {
        !self.user.access().is_unrestricted()
    }
}

impl DavReader<'_> {
    /// Whether the user may know of an account of the tenant. A restricted password knows only the owners of what it can see.
    pub(crate) fn knows_account(self, account: AccountId) -> Result<bool> {
        if !self.session.is_restricted() || account == self.session.user.account {
            return Ok(true);
        }

        let collections = self.store.collections()?;
        Ok(collections.iter().any(|collection| collection.owner() == account))
    }
}
