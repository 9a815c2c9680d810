//! The folders of an account on another IMAP server, and what they are called here.

use std::collections::BTreeMap;

use import_files::{Folder, folder_at};
use message::mailbox::SpecialUse;

use super::{
    backoff::with_backoff,
    client::{ImapClient, RemoteError, Result},
    response::ResponseItem,
};
use crate::{
    import::{MAX_FOLDERS, too_many},
    report::TransferReport,
};

/// The longest folder name, in bytes.
const MAX_NAME: usize = 2048;

/// The special uses that a server can declare. RFC 6154
pub(crate) const SPECIAL_USES: [SpecialUse; 5] = [
    SpecialUse::Archive,
    SpecialUse::Drafts,
    SpecialUse::Junk,
    SpecialUse::Sent,
    SpecialUse::Trash,
];

/// A folder that can be selected.
pub(super) struct RemoteFolder {
    /// The folder's name as IMAP commands spell it.
    pub(super) encoded: Vec<u8>,
    pub(super) folder: Folder,
    /// Whether the folder only shows messages of other folders. RFC 6154, RFC 8457
    pub(super) is_virtual: bool,
}

/// Lists the personal folders: the INBOX first, and virtual ones last.
pub(super) async fn list(client: &mut ImapClient, report: &mut TransferReport) -> Result<Vec<RemoteFolder>> {
    let mut namespaces = ResponseItem::List(Vec::new());
    if client.capabilities.has("NAMESPACE") {
        client.send(b"NAMESPACE").await?;
        while let Some(response) = client.response().await? {
            if response.at(1).is("NAMESPACE") {
                namespaces = response;
            }
        }
    }
    let (mut folders, mut declared) = (BTreeMap::new(), BTreeMap::new());
    let command: &[u8] = match ["SPECIAL-USE", "LIST-EXTENDED"].map(|name| client.capabilities.has(name)) {
        [true, true] => b"LIST \"\" \"*\" RETURN (SPECIAL-USE)",
        _ => b"LIST \"\" \"*\"",
    };
    client.send(command).await?;
    while let Some(response) = client.response().await? {
        let (attributes, encoded) = (response.at(2), response.at(4).octets());
        if !response.at(1).is("LIST") || attributes.has("\\Noselect") || attributes.has("\\NonExistent") {
            continue;
        }
        if folders.len() >= MAX_FOLDERS {
            return Err(too_many(MAX_FOLDERS, "folders").into());
        }
        if encoded.len() > MAX_NAME {
            return Err(too_many(MAX_NAME, "octets in the name of a folder").into());
        }
        let name = decode_name(encoded);
        let Some(own) = personal(&namespaces, encoded).map(decode_name) else {
            report.note(format!("{name} is a shared folder, and was left out"));
            continue;
        };
        let levels =
            own.split(|c| matches!(response.at(3).octets(), [separator] if c == char::from(*separator)));
        let folder = Folder {
            name,
            is_subscribed: false,
            ..folder_at(levels.map(str::to_owned).collect())
        };
        let special = SPECIAL_USES
            .iter()
            .find(|special| attributes.has(special.attribute()));
        declared.extend(special.map(|special| (encoded.to_vec(), *special)));
        let is_virtual = ["\\All", "\\Flagged", "\\Important"]
            .iter()
            .any(|name| attributes.has(name));
        folders.insert(
            encoded.to_vec(),
            RemoteFolder {
                encoded: encoded.to_vec(),
                folder,
                is_virtual,
            },
        );
    }
    let mut subscribe = |response: ResponseItem| {
        if let Some(found) = folders.get_mut(response.at(4).octets()) {
            found.folder.is_subscribed |= response.at(1).is("LSUB") && !response.at(2).has("\\Noselect");
        }
        Ok(())
    };
    match with_backoff(async || client.run(b"LSUB \"\" \"*\"", &mut subscribe).await).await {
        Err(RemoteError::Refused(why)) => report.omit("subscriptions", why),
        listed => listed?,
    }
    let mut folders: Vec<_> = folders.into_values().collect();
    for RemoteFolder {
        encoded,
        folder,
        is_virtual,
    } in &mut folders
    {
        // A special use is guessed from the folder's name only if the server declares no folder for that use.
        let guessed = folder
            .special_use
            .filter(|guessed| declared.values().all(|special| special != guessed));
        let archive = is_virtual.then_some(SpecialUse::Archive);
        folder.special_use = archive.or(declared.get(encoded).copied()).or(guessed);
    }
    folders.sort_by_key(|remote| (remote.is_virtual, !remote.encoded.eq_ignore_ascii_case(b"INBOX")));
    Ok(folders)
}

/// Decodes a name of modified UTF-7. Some programs use UTF-8 instead.
pub(crate) fn decode_name(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name);
    imap::utf7::decode(&name).unwrap_or_else(|| name.into_owned())
}

/// A name without the prefix of the first personal namespace, such as `INBOX.`; `None` if it is not personal. RFC 2342
fn personal<'n>(namespaces: &ResponseItem, name: &'n [u8]) -> Option<&'n [u8]> {
    let [own, other, shared] = [2, 3, 4].map(|kind| {
        let prefixes = namespaces
            .at(kind)
            .items()
            .iter()
            .map(|namespace| namespace.at(0).octets());
        prefixes
            .filter(|prefix| name.starts_with(prefix))
            .map(<[u8]>::len)
            .max()
    });
    let is_personal = name.eq_ignore_ascii_case(b"INBOX") || own >= other.max(shared);
    let rest = name.strip_prefix(namespaces.at(2).at(0).at(0).octets());
    is_personal.then(|| rest.filter(|rest| !rest.is_empty()).unwrap_or(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_prefix_decides_whose_a_folder_is() {
        let cyrus = r#"* NAMESPACE (("INBOX." ".")) (("user." ".")) (("" "."))"#;
        let dovecot = r#"* NAMESPACE (("" "/")("Old/" "/")) (("Shared/" "/")) NIL"#;
        for (namespaces, name, expected) in [
            (cyrus, "INBOX", Some("INBOX")),
            (cyrus, "INBOX.a.b", Some("a.b")),
            (cyrus, "user.bob", None),
            (cyrus, "news", None),
            (dovecot, "Old/a", Some("Old/a")),
            (dovecot, "Shared/bob", None),
            ("", "a", Some("a")),
        ] {
            let found = personal(&ResponseItem::parse(namespaces.as_bytes()), name.as_bytes());
            assert_eq!(found, expected.map(str::as_bytes), "{name}");
        }
    }
}
