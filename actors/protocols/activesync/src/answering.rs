//! Chooses the From address of a reply or a forward by the server's rule. A phone writes the account's main address into every
//! message.

use groupware::Reader;
use message::{
    EmailAddress,
    compose::display_name,
    field::{split_field, split_header},
    list::PostHeader,
};
use operation_schema::Problem;

use crate::{client::Client, email::OpenMail, folders::Folder};

/// Rewrites From to the address that the original was sent to, unless the user has chosen an address other than the main one.
/// Blocks.
pub(crate) fn with_answer_sender(
    client: &Client,
    reader: &Reader,
    folder: &Folder,
    original: &mut OpenMail,
    text: Vec<u8>,
) -> Result<Vec<u8>, Problem> {
    let is_main = |address: &EmailAddress| address.lookup_key() == client.address.lookup_key();
    let fields = split_header(&text).take_while(|field| !field.starts_with(b"\r\n"));
    let (header, body) = text.split_at(fields.map(<[u8]>::len).sum());
    if PostHeader(header)
        .author()
        .is_some_and(|author| !is_main(&author))
    {
        return Ok(text);
    }

    let directory = client.user.groupware.directory.snapshot();
    let header_bytes = original.structure.parts.first().map_or(0, |top| top.body_start);
    let original_header = original.raw(header_bytes)?;
    let sender =
        directory.answer_sender_of(reader.view, client.account, folder.key.account, &original_header)?;
    if is_main(&sender) {
        return Ok(text);
    }

    // A reply from a group's address carries the group's display name. A reply from a masked address (an alias that hides its owner)
    // carries no name.
    let named = directory
        .account(&sender.base().lookup_key())
        .unwrap_or(client.account);
    let name = directory
        .name(named)
        .filter(|_| !message::mask::has_form(&sender));
    let mut answer = format!(
        "From: {}<{sender}>\r\n",
        name.map(display_name).unwrap_or_default()
    )
    .into_bytes();
    for field in split_header(header) {
        if split_field(field).is_none_or(|(name, _)| name != b"from") {
            answer.extend_from_slice(field);
        }
    }
    answer.extend_from_slice(body);
    Ok(answer)
}
