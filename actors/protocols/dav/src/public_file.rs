//! `/dav/public/files/ADDRESS/SECRET/PATH`: one file without a login. Whatever is wrong with a link, the answer is the same.

use dav::{path, xml::Xml};
use groupware::Groupware;
use http_listener::http::{Request, Response};
use message::EmailAddress;

use crate::{
    error::{DavError, Result},
    get::get_file,
};

/// Sends a publicly linked file. `link` is the part of the URL that begins with the address.
pub(crate) async fn get(groupware: &Groupware, request: &Request, link: &str) -> Result<Response> {
    let segments = path::segments(&format!("/{link}")).unwrap_or_default();
    let [address, secret, names @ ..] = segments.as_slice() else {
        return Err(DavError::not_found());
    };
    if names.iter().any(|name| name.contains('/')) {
        return Err(DavError::not_found());
    }

    let address = EmailAddress::parse_utf8(address).map_err(|_| DavError::not_found())?;
    let directory = groupware.directory.snapshot();
    directory.require_tenant_of(&address.lookup_key())?;
    let owner = directory.account(&address.lookup_key());
    let owner = owner.ok_or_else(DavError::not_found)?;

    let (guest, files, file) = groupware
        .file_by_link(owner, names.join("/"), secret, secret_of)
        .await?;
    get_file(&guest, request, &files, &file)
}

fn secret_of(property: &str) -> Option<String> {
    Some(Xml::from_fragment(property)?.text().trim().to_owned())
}
