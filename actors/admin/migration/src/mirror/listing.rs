//! The folders that a user sees on the other server, under the names that they have here.

use std::collections::{BTreeMap, BTreeSet};

use import_files::folder_at;
use message::mailbox::{MailboxName, Naming, OTHER_USERS, PUBLIC_FOLDERS, SEPARATOR, SpecialUse};

use super::{MirrorReport, SourceFacts, SourceNaming};
use crate::{
    import::{MAX_FOLDERS, too_many},
    remote::{
        client::{ImapClient, Result},
        folders::{SPECIAL_USES, decode_name},
        response::ResponseItem,
        session::RemoteSession,
    },
};

/// Who owns a folder on the other server.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Owner {
    User,
    /// Another user, by address.
    Other(String),
    Public,
}

/// A folder that can be selected.
pub(super) struct SourceFolder {
    /// The folder's name as IMAP commands spell it.
    pub(super) encoded: Vec<u8>,
    /// The folder's name, decoded for reports.
    pub(super) written: String,
    pub(super) owner: Owner,
    /// The folder's name in its owner's account on this server.
    pub(super) name: MailboxName,
    pub(super) special_use: Option<SpecialUse>,
}

pub(super) struct Listing {
    pub(super) folders: Vec<SourceFolder>,
    /// The subscribed folders, with their names in the form that the store uses.
    pub(super) subscriptions: BTreeSet<MailboxName>,
    pub(super) has_acl: bool,
}

/// The answers to NAMESPACE, LIST and LSUB.
struct Responses {
    namespaces: ResponseItem,
    listed: Vec<ResponseItem>,
    subscribed: Vec<ResponseItem>,
    has_acl: bool,
}

/// Lists the folders and subscriptions that the user sees on the other server. `domain` is the user's domain.
pub(super) async fn list(
    session: &mut RemoteSession,
    domain: &str,
    facts: &SourceFacts,
    report: &mut MirrorReport,
) -> Result<Listing> {
    let responses = session.run(ask).await?;
    report.naming = source_naming(&responses);
    let naming = naming(&report.naming);
    let stored = |response: &ResponseItem| {
        let written = decode_name(response.at(4).octets());
        let shown = MailboxName::new(&naming.swapped(&written));
        (
            written,
            shown.and_then(|shown| MailboxName::new(&naming.stored(shown.as_str(), domain))),
        )
    };
    let further_public = Vec::from_iter(
        responses
            .namespaces
            .at(4)
            .items()
            .iter()
            .skip(1)
            .map(|it| decode_name(it.at(0).octets())),
    );

    let mut folders = BTreeMap::new();
    for response in responses.listed.iter().filter(|response| is_selectable(response)) {
        let (written, name) = stored(response);
        if facts
            .virtual_prefixes
            .iter()
            .any(|prefix| written.starts_with(prefix))
        {
            continue;
        }
        let located = match name {
            Ok(name) if further_public.iter().any(|prefix| written.starts_with(prefix)) => {
                report.note(format!(
                    "{written} is in a second public namespace, and is now below the first"
                ));
                Some((Owner::Public, name))
            }
            Ok(name) => locate(name),
            Err(why) => {
                report.leave_out(written, why);
                continue;
            }
        };
        let Some((owner, name)) = located else {
            report.leave_out(written, "it has the name of a namespace; rename it");
            continue;
        };

        if let (Owner::Other(_), Some(prefix)) = (&owner, &report.naming.shared_prefix) {
            let rest = written.strip_prefix(prefix).unwrap_or_default();
            report.naming.short_owners |= !rest.contains('@');
            report.naming.owner_is_inbox |= name.is_inbox() && !rest.ends_with("INBOX");
        }
        let special_use = SPECIAL_USES
            .into_iter()
            .find(|special| response.at(2).has(special.attribute()));
        let encoded = response.at(4).octets().to_vec();
        folders.insert(
            encoded.clone(),
            SourceFolder {
                encoded,
                written,
                owner,
                name,
                special_use,
            },
        );
    }

    let mut folders = Vec::from_iter(folders.into_values());
    settle_special_uses(&mut folders);
    let count =
        |is_meant: fn(&Owner) -> bool| folders.iter().filter(|folder| is_meant(&folder.owner)).count() as u32;
    report.shared_folders = count(|owner| matches!(owner, Owner::Other(_)));
    report.public_folders = count(|owner| *owner == Owner::Public);

    let subscriptions = responses
        .subscribed
        .iter()
        .filter_map(|response| stored(response).1.ok());
    Ok(Listing {
        folders,
        subscriptions: subscriptions.collect(),
        has_acl: responses.has_acl,
    })
}

async fn ask(client: &mut ImapClient) -> Result<Responses> {
    let mut namespaces = ResponseItem::List(Vec::new());
    if client.capabilities.has("NAMESPACE") {
        namespaces = collect(client, b"NAMESPACE", "NAMESPACE")
            .await?
            .pop()
            .unwrap_or(namespaces);
    }

    let has_uses = client.capabilities.has("SPECIAL-USE") && client.capabilities.has("LIST-EXTENDED");
    let command: &[u8] = if has_uses {
        b"LIST \"\" \"*\" RETURN (SPECIAL-USE)"
    } else {
        b"LIST \"\" \"*\""
    };
    Ok(Responses {
        namespaces,
        listed: collect(client, command, "LIST").await?,
        subscribed: collect(client, b"LSUB \"\" \"*\"", "LSUB").await?,
        has_acl: client.capabilities.has("ACL"),
    })
}

/// The responses of one kind to a command.
pub(super) async fn collect(
    client: &mut ImapClient,
    command: &[u8],
    kind: &str,
) -> Result<Vec<ResponseItem>> {
    let mut found = Vec::new();
    let each = |response: ResponseItem| {
        if found.len() >= MAX_FOLDERS {
            return Err(too_many(MAX_FOLDERS, "folders").into());
        }
        if response.at(1).is(kind) {
            found.push(response);
        }
        Ok(())
    };
    client.run(command, each).await?;
    Ok(found)
}

fn is_selectable(response: &ResponseItem) -> bool {
    !response.at(2).has("\\Noselect") && !response.at(2).has("\\NonExistent")
}

fn source_naming(responses: &Responses) -> SourceNaming {
    let prefix = |kind| {
        Some(decode_name(
            responses.namespaces.at(kind).items().first()?.at(0).octets(),
        ))
    };
    let mut separators = responses.listed.iter().map(|response| response.at(3).text());
    SourceNaming {
        separator: separators
            .find(|text| text.chars().count() == 1)
            .map_or_else(|| SEPARATOR.into(), String::from),
        personal_prefix: prefix(2).unwrap_or_default(),
        shared_prefix: prefix(3),
        public_prefix: prefix(4),
        ..SourceNaming::default()
    }
}

/// Builds the rules for parsing the other server's folder names. They accept the names of owners, and of their INBOXes, in either form.
fn naming(source: &SourceNaming) -> Naming {
    let plain = Naming {
        separator: source.separator.chars().next().unwrap_or(SEPARATOR),
        has_short_owners: true,
        has_inbox_level: false,
        ..Naming::default()
    };
    Naming {
        personal: plain.prefix(&source.personal_prefix),
        shared: source
            .shared_prefix
            .as_ref()
            .map_or(plain.shared.clone(), |prefix| plain.prefix(prefix)),
        // With two empty prefixes, nothing tells public folders from the user's own.
        public: match &source.public_prefix {
            Some(prefix) if !prefix.is_empty() || !source.personal_prefix.is_empty() => plain.prefix(prefix),
            _ => plain.public.clone(),
        },
        ..plain
    }
}

/// Splits a folder name, which may be that of a shared or public folder, into its owner and its name in the owner's account.
fn locate(name: MailboxName) -> Option<(Owner, MailboxName)> {
    let (first, rest) = name.as_str().split_once(SEPARATOR).unwrap_or((name.as_str(), ""));
    match first {
        PUBLIC_FOLDERS => Some((
            Owner::Public,
            MailboxName::new(rest).ok().filter(|name| !name.is_inbox())?,
        )),
        OTHER_USERS => {
            let (owner, folder) = rest.split_once(SEPARATOR)?;
            Some((Owner::Other(owner.to_owned()), MailboxName::new(folder).ok()?))
        }
        _ => Some((Owner::User, name)),
    }
}

/// Gives each special use, such as Sent, to one folder of the user: the first that the server declares, or else one with a usual name
/// for it.
fn settle_special_uses(folders: &mut [SourceFolder]) {
    let mut taken = Vec::new();
    let mut take = |special_use: &SpecialUse| {
        let is_free = !taken.contains(special_use);
        taken.push(*special_use);
        is_free
    };

    for folder in folders.iter_mut() {
        folder.special_use = folder
            .special_use
            .filter(|_| folder.owner == Owner::User)
            .filter(&mut take);
    }
    for folder in folders
        .iter_mut()
        .filter(|folder| folder.owner == Owner::User && folder.special_use.is_none())
    {
        let levels = folder.name.as_str().split(SEPARATOR).map(str::to_owned);
        folder.special_use = folder_at(levels.collect()).special_use.filter(&mut take);
    }
}
