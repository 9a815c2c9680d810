//! Mailbox/set. Each object is changed by one batch of the commands that IMAP uses. RFC 8621 §2.5

use std::cmp::Reverse;

use icu_normalizer::ComposingNormalizerBorrowed;
use imap::OTHER_USERS;
use jmap::{
    JmapError, JsonObject, MethodArguments, PatchObject, SetCall, no_other_properties, take_property,
};
use jmap_server::{JmapCall, Result, explain};
use mail_api::{EmailCounts, ObjectId, UserMailbox};
use managesieve_server::renamed_folder::rename_with_rules;
use message::{
    MailboxId,
    mailbox::{MailboxName, Rights, SEPARATOR, SpecialUse},
};
use serde_json::{Value, json};
use store::{
    command::{
        Command, CreateMailbox, DeleteMailbox, NewMailbox, RenameMailbox, RenamedMailbox, RequireEmpty,
        SetMetadata, Subscribe,
    },
    key::mailbox::MailboxKey,
    store::Store,
};

use super::{
    list::{MailboxObject, SORT_ORDER, role_name, subscribed_name},
    rights,
    tree::MailboxTree,
};
use crate::account;

/// The most changes of subscriptions in one batch. Each writes the whole list, while all other commands wait.
const MAX_SUBSCRIBED: usize = 16;

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut tree = MailboxTree::read(&call).await?;
    let mut set = SetCall::parse(&mut args, &tree.state().await?)?;
    let removes_emails = args.flag("onDestroyRemoveEmails")?;
    for (creation_id, object) in set.creates() {
        set.created(&creation_id, tree.create(object).await.map_err(explain));
    }
    for (id, patch) in set.updates() {
        set.updated(&id, tree.update(&id, patch).await.map_err(explain));
    }
    let mut destroyed = set.destroys();
    // Destroy children before their parents, by sorting the longest names first.
    destroyed.sort_by_key(|id| Reverse(tree.find(id).ok().map(|(it, _)| it.mailbox.name.as_str().len())));
    for id in destroyed {
        set.destroyed(&id, tree.destroy(&id, removes_emails).await.map_err(explain));
    }
    Ok(set.respond(&tree.state().await?))
}

impl MailboxTree {
    fn find(&self, id: &str) -> Result<(&UserMailbox, &MailboxObject)> {
        let id = MailboxId::from_object_id(id).ok_or(JmapError::not_found())?;
        Ok(self
            .mailboxes
            .get(id)
            .zip(self.list.get(id))
            .ok_or(JmapError::not_found())?)
    }

    async fn create(&mut self, mut object: JsonObject) -> Result<Value> {
        let (given, call) = (object.clone(), &self.call);
        let name: Option<String> = take_property(&mut object, "name")?;
        let parent = self.take_parent(&mut object)?;
        let path = self.path(parent, &checked_name(&name.unwrap_or_default())?)?;
        let id = call.admin().ids.id();
        let mut commands = vec![Command::CreateMailbox(CreateMailbox {
            tenant: call.tenant,
            account: call.account,
            mailbox: NewMailbox {
                id,
                name: path.clone(),
                special_use: None,
                subscribed: false,
            },
            parent: parent.map(|it| it.key.mailbox),
        })];
        // A new mailbox inherits the rights of its parent.
        let inherited = parent.and_then(|it| self.list.get(it.key.mailbox));
        let new = MailboxObject {
            id,
            name: String::new(),
            parent: None,
            role: None,
            sort_order: 0,
            is_subscribed: false,
            rights: parent.map_or(Rights::ALL, |it| it.rights),
            grantees: inherited.map(|it| it.grantees.clone()).unwrap_or_default(),
        };
        object.entry("isSubscribed").or_insert(true.into());
        if let Some(inherited) = new.to_json(EmailCounts::default()).get("shareWith") {
            object.entry("shareWith").or_insert(inherited.clone());
        }
        commands.extend(self.other_changes(&new, &path, object)?);
        self.commit(id, commands).await?;
        self.differences(id, &given)
    }

    async fn update(&mut self, id: &str, patch: PatchObject) -> Result<Value> {
        let (found, old) = self.find(id)?;
        let mut object = self.patched(old, patch).await?;
        // The properties that the client expects the new mailbox to have.
        let mut expected = JsonObject::from_iter(super::COUNTS.map(|name| (name.to_owned(), 0.into())));
        expected.extend(["parentId", "role", "shareWith"].map(|name| (name.to_owned(), Value::Null)));
        expected.extend([
            ("id".to_owned(), id.into()),
            ("myRights".to_owned(), rights::to_json(old.rights)),
        ]);
        expected.extend(object.clone());

        let (id, from, path) = (
            old.id,
            &found.mailbox.name,
            self.take_path(found, old, &mut object)?,
        );
        let (mut commands, mut later) = (Vec::new(), Vec::new());
        if path != *from {
            commands.extend(self.rename(from, &path).await?);
            commands.extend(self.subscribe(from, false));
            later = self.move_subscriptions(from, &path);
        }
        commands.extend(self.other_changes(old, &path, object)?);
        commands.extend(later.drain(..later.len().min(MAX_SUBSCRIBED)));
        self.commit(id, commands).await?;
        self.commit_all(later.chunks(MAX_SUBSCRIBED).map(<[Command]>::to_vec).collect())
            .await?;
        // The mailbox may no longer be readable, if the user has given up all rights to it.
        let changed = self.differences(id, &expected).ok();
        Ok(changed.filter(|it| *it != json!({})).unwrap_or_default())
    }

    /// The properties after a patch. Those that the server sets are left out, unless the patch changes them.
    async fn patched(&self, old: &MailboxObject, patch: PatchObject) -> Result<JsonObject> {
        let (id, is_count) = (old.id, |name: &str| super::COUNTS.contains(&name));
        let counts = match patch.0.keys().any(|name| is_count(name)) {
            true => {
                account(&self.call)?
                    .read(move |_, it| Ok(it.index.counts(id)))
                    .await?
            }
            false => EmailCounts::default(),
        };
        let (before, mut object) = (old.to_json(counts), old.to_json(counts));
        if let Some(none @ Value::Null) = object.get_mut("shareWith") {
            *none = json!({});
        }
        let with_id = |(pointer, value)| (rights::with_id(&self.call, pointer), value);
        PatchObject(patch.0.into_iter().map(with_id).collect()).apply(&mut object)?;
        let mut object: JsonObject = serde_json::from_value(object)?;
        let is_fixed = |name: &str| matches!(name, "id" | "myRights") || is_count(name);
        object.retain(|name, value| !is_fixed(name) || before.get(name) != Some(value));
        Ok(object)
    }

    /// The name in the store that the name and the parent of a patched mailbox give.
    fn take_path(
        &self,
        found: &UserMailbox,
        old: &MailboxObject,
        object: &mut JsonObject,
    ) -> Result<MailboxName> {
        let name: String = take_property(object, "name")?.unwrap_or_default();
        let (parent, path) = (self.take_parent(object)?, &found.mailbox.name);
        if name == old.name && parent.map(|it| it.key.mailbox) == old.parent {
            return Ok(path.clone());
        }
        require(old.rights, Rights::DELETE_MAILBOX)?;
        if parent.is_some_and(|it| it.key == found.key || it.mailbox.name.is_below(path)) {
            return Err(
                JmapError::invalid_property("parentId", "a mailbox cannot be moved into itself").into(),
            );
        }
        match name == old.name {
            true => self.path(parent, &name),
            false => self.path(parent, &checked_name(&name)?),
        }
    }

    async fn destroy(&mut self, id: &str, removes_emails: bool) -> Result<()> {
        let (
            UserMailbox {
                key, mailbox, state, ..
            },
            object,
        ) = self.find(id)?;
        require(object.rights, Rights::DELETE_MAILBOX)?;
        if self.list.objects.iter().any(|it| it.parent == Some(object.id)) {
            return Err(JmapError::new("mailboxHasChild").into());
        }
        if !removes_emails && state.usage.messages > state.deleted.into() {
            return Err(JmapError::new("mailboxHasEmail").into());
        }
        let mut commands =
            Vec::from_iter((!removes_emails).then_some(Command::RequireEmpty(RequireEmpty(*key))));
        commands.extend(self.subscribe(&mailbox.name, false));
        commands.push(Command::DeleteMailbox(DeleteMailbox {
            mailbox: *key,
            name: mailbox.name.clone(),
        }));
        let id = object.id;
        self.commit(id, commands).await
    }

    /// The properties of a new, empty mailbox whose values differ from those that the client has given.
    fn differences(&self, id: MailboxId, given: &JsonObject) -> Result<Value> {
        let mut object = self.find(&id.object_id())?.1.to_json(EmailCounts::default());
        if let Value::Object(members) = &mut object {
            members.retain(|name, value| match given.get(name) {
                Some(Value::Object(given)) if given.is_empty() => !value.is_null(),
                Some(Value::String(id)) if name == "parentId" => *value != self.call.id(id),
                given => given != Some(value),
            });
        }
        Ok(object)
    }

    fn take_parent(&self, object: &mut JsonObject) -> Result<Option<&UserMailbox>> {
        let find = |id: String| self.find(&self.call.id(&id)).map(|(found, _)| found);
        let found = take_property(object, "parentId")?.map(find).transpose();
        found.map_err(|_| JmapError::invalid_property("parentId", "there is no such mailbox").into())
    }

    /// The unused name in the store for a mailbox that the user may create.
    fn path(&self, parent: Option<&UserMailbox>, name: &str) -> Result<MailboxName> {
        let of_top = if self.call.is_own() {
            Rights::ALL
        } else {
            Rights::NONE
        };
        require(parent.map_or(of_top, |it| it.rights), Rights::CREATE)?;
        let path = parent.map_or(name.to_owned(), |it| {
            format!("{}{SEPARATOR}{name}", it.mailbox.name)
        });
        if path == OTHER_USERS {
            return Err(
                JmapError::invalid_property("name", "IMAP lists shared mailboxes under this name").into(),
            );
        }
        let path =
            MailboxName::new(&path).map_err(|why| JmapError::invalid_property("name", why.to_string()))?;
        match self.mailboxes.all.iter().find(|it| it.mailbox.name == path) {
            Some(other) => {
                let error = JmapError::new("alreadyExists").because("there is a mailbox with this name");
                Err(error.with("existingId", other.key.mailbox.object_id()).into())
            }
            None => Ok(path),
        }
    }

    async fn rename(&self, from: &MailboxName, to: &MailboxName) -> Result<Vec<Command>> {
        let names = self
            .names
            .iter()
            .filter(|(name, _)| name == from || name.is_below(from));
        let rename = RenameMailbox {
            tenant: self.call.tenant,
            account: self.call.account,
            from: from.clone(),
            to: to.clone(),
            mailboxes: names
                .cloned()
                .map(|(name, id)| RenamedMailbox { id, name })
                .collect(),
            list_modseq: self.list_modseq,
        };

        let with_rules = move |_: &JmapCall, store: &Store| rename_with_rules(&store.snapshot(), rename);
        self.call.read(with_rules).await
    }

    /// Unlike in IMAP, the user's subscriptions follow the children of a renamed mailbox.
    fn move_subscriptions(&self, from: &MailboxName, to: &MailboxName) -> Vec<Command> {
        let is_subscribed =
            |name| subscribed_name(&self.call, name).is_some_and(|it| self.subscriptions.contains(&it));
        let children = self
            .names
            .iter()
            .map(|(name, _)| name)
            .filter(|name| name.is_below(from) && is_subscribed(name));
        let renamed = children.filter_map(|old| {
            Some([
                self.subscribe(old, false)?,
                self.subscribe(&old.renamed(from, to)?.ok()?, true)?,
            ])
        });
        renamed.flatten().collect()
    }

    fn subscribe(&self, path: &MailboxName, subscribed: bool) -> Option<Command> {
        Some(Command::Subscribe(Subscribe {
            tenant: self.call.tenant,
            account: self.call.user,
            name: subscribed_name(&self.call, path)?,
            subscribed,
        }))
    }

    /// The commands for all properties but the name and the parent.
    fn other_changes(
        &self,
        old: &MailboxObject,
        path: &MailboxName,
        mut object: JsonObject,
    ) -> Result<Vec<Command>> {
        let call = &self.call;
        let role: Option<String> = take_property(&mut object, "role")?;
        let sort_order: u32 = take_property(&mut object, "sortOrder")?.unwrap_or(0);
        let is_subscribed = take_property(&mut object, "isSubscribed")?.unwrap_or(false);
        let share_with = take_property(&mut object, "shareWith")?.unwrap_or_default();
        no_other_properties(&object)?;
        if sort_order >= 1 << 31 {
            return Err(JmapError::invalid_property("sortOrder", "it must be less than 2^31").into());
        }
        let mut commands = Vec::new();
        if role != old.role || sort_order != old.sort_order {
            let entry = (sort_order != 0).then(|| sort_order.to_string().into());
            commands.push(Command::SetMetadata(SetMetadata {
                tenant: call.tenant,
                account: call.account,
                mailbox: Some(old.id),
                user: call.user,
                entries: vec![(SORT_ORDER.to_owned(), entry)],
                special_use: (role != old.role)
                    .then(|| self.special_use(path, role))
                    .transpose()?,
            }));
        }
        // A subscription to the mailbox's new name may be left over from before, so it is set explicitly.
        if is_subscribed != old.is_subscribed || self.names.iter().all(|(name, _)| name != path) {
            commands.extend(self.subscribe(path, is_subscribed));
        }
        let key = MailboxKey::new(call.tenant, call.account, old.id);
        let shares = rights::share(call, key, &old.grantees, share_with)?;
        if !shares.is_empty() {
            // A token must not let others read what it may not read itself.
            call.require(operation_schema::Scope::MailRead)?;
            require(old.rights, Rights::ADMINISTER)?;
        }
        commands.extend(shares);
        Ok(commands)
    }

    fn special_use(&self, path: &MailboxName, role: Option<String>) -> Result<Option<SpecialUse>> {
        let invalid = |why| Err(JmapError::invalid_property("role", why).into());
        let special_use = role
            .as_ref()
            .and_then(|role| SpecialUse::parse(&format!("\\{role}")));
        match role {
            _ if !self.call.is_own() => {
                Err(JmapError::forbidden("only the owner gives a mailbox a role").into())
            }
            _ if path.is_inbox() => invalid("the Inbox keeps its role"),
            Some(role) if self.list.with_role(&role).is_some() => invalid("another mailbox has this role"),
            role if role != special_use.map(role_name) => invalid("this role is not supported"),
            _ => Ok(special_use),
        }
    }
}

fn require(rights: Rights, needed: Rights) -> Result<()> {
    let forbidden = || JmapError::forbidden("the rights to the mailbox do not allow this").into();
    rights.has(needed).then_some(()).ok_or_else(forbidden)
}

/// A name that IMAP accepts as one level, in normalization form C.
fn checked_name(name: &str) -> Result<String> {
    if matches!(name, "" | "." | "..") || name.contains(SEPARATOR) || name.len() > super::MAX_NAME_OCTETS {
        let why = format!(
            "a name has 1 to {} octets, no /, and is not . or ..",
            super::MAX_NAME_OCTETS
        );
        return Err(JmapError::invalid_property("name", why).into());
    }
    Ok(ComposingNormalizerBorrowed::new_nfc()
        .normalize(name)
        .into_owned())
}
