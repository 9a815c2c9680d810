//! Public links to single files. A link is a property with a secret, and is for one content at one path: whatever copies,
//! replaces or moves the file drops it.

use message::{id::AccountId, mailbox::Uid};
use store::{
    command::{Command, PutItem},
    engine::StoreError,
    key::mailbox::MailboxKey,
    read::collection as stored,
    record::collection::{CollectionKind, Item, TOP},
    view::View,
};

use crate::{
    AccessLevel,
    error::{GroupwareError, Result},
    reader::{Collection, Reader},
    user::{Groupware, User},
    write::STEP,
};

/// The property of a file with the secret of its public link.
pub const FILE_LINK: &str = "{urn:angarium}link";

/// A shorter secret publishes nothing, because it could be guessed.
const MIN_SECRET_CHARACTERS: usize = 32;

impl Groupware {
    /// The file of a public link, and a guest who may read it. `secret_of` decodes the stored property.
    pub async fn file_by_link(
        &self,
        owner: AccountId,
        path: String,
        secret: &str,
        secret_of: fn(&str) -> Option<String>,
    ) -> Result<(User, Collection, Item)> {
        if secret.chars().count() < MIN_SECRET_CHARACTERS {
            return Err(GroupwareError::NotFound);
        }
        let mut guest = self.guest_of(owner)?;
        let key = guest.read(move |reader| default_files(reader, owner)).await?;
        guest.link = Some(key);

        // Hashes are compared in constant time.
        let given = blake3::hash(secret.as_bytes());
        let directory = self.directory.snapshot();
        let found = guest.read(move |reader| {
            let files = reader.open(key)?;
            let file = reader.item(&files, &path)?.filter(|item| !item.is_folder);
            let file = file.ok_or(GroupwareError::NotFound)?;

            let secret = file.properties.get(FILE_LINK).and_then(|it| secret_of(it));
            if secret.is_none_or(|secret| blake3::hash(secret.as_bytes()) != given) {
                return Err(GroupwareError::NotFound);
            }
            let link = reader.file_link(&directory, key, &file)?;
            Ok((files, file, link))
        });
        let (files, file, link) = found.await?;
        Ok((guest.following(link)?, files, file))
    }
}

fn default_files(reader: &Reader<'_>, owner: AccountId) -> Result<MailboxKey> {
    let kind = CollectionKind::Files;
    for id in stored::list(reader.view, reader.tenant, owner)?.own {
        let key = MailboxKey::new(reader.tenant, owner, id);
        let found = stored::collection(reader.view, key)?;
        if found.is_some_and(|(row, _)| row.kind == kind && row.name == kind.default_name()) {
            return Ok(key);
        }
    }
    Err(GroupwareError::NotFound)
}

/// The ids of all files of a collection that have a public link. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn files_with_links(view: &View, collection: MailboxKey) -> Result<Vec<Uid>, StoreError> {
    let mut linked = Vec::new();
    for item in stored::items(view, collection, TOP) {
        let item = item?;
        if !item.is_folder && item.properties.contains_key(FILE_LINK) {
            linked.push(item.id);
        }
    }
    Ok(linked)
}

impl User {
    /// Ends the links of all files of a collection.
    ///
    /// # Errors
    /// Fails when the user is not its owner.
    pub async fn unpublish_files(&self, collection: &Collection) -> Result<()> {
        let key = collection.require(AccessLevel::Owner)?;
        let linked = self.read(move |reader| Ok(files_with_links(reader.view, key)?));
        self.end_links(key, &linked.await?).await
    }

    /// The ids of the files that have a public link: `item` itself if it is a file, or else the files below that folder.
    pub(crate) async fn linked_files(&self, collection: &Collection, item: &Item) -> Result<Vec<Uid>> {
        if !item.is_folder {
            return Ok(Vec::from_iter(
                item.properties.contains_key(FILE_LINK).then_some(item.id),
            ));
        }

        let collection = collection.clone();
        let mut folders = vec![item.id];
        self.read(move |reader| {
            let mut linked = Vec::new();
            while let Some(folder) = folders.pop() {
                for child in reader.children(&collection, folder, None)? {
                    let child = child?;
                    if child.is_folder {
                        folders.push(child.id);
                    } else if child.properties.contains_key(FILE_LINK) {
                        linked.push(child.id);
                    }
                }
            }
            Ok(linked)
        })
        .await
    }

    /// Ends the links of these files. The caller has checked that the user may write.
    pub(crate) async fn end_links(&self, collection: MailboxKey, files: &[Uid]) -> Result<()> {
        for ids in files.chunks(STEP) {
            let ids = ids.to_vec();
            let commands = self.read(move |reader| {
                let mut commands = Vec::new();
                for id in ids {
                    let file = stored::item(reader.view, collection, id)?;
                    commands.extend(file.map(|file| unlinking(collection, file)));
                }
                Ok(commands)
            });
            self.commit(commands.await?).await?;
        }
        Ok(())
    }
}

/// The command that ends the public link of a file.
#[must_use]
pub fn unlinking(collection: MailboxKey, mut file: Item) -> Command {
    file.properties.remove(FILE_LINK);
    Command::PutItem(Box::new(PutItem {
        collection,
        replaced: Some((&file).into()),
        item: file,
        upload: None,
    }))
}
