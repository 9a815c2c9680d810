//! Reads and changes the profile of an account, and implements the operation `account name`.

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Word};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Batch, Command, MAX_BATCH, SetProfile},
    read::people,
    record::people::{MAX_FULL_NAME_BYTES, Profile},
};

use crate::{
    account_lookup::{FoundAccount, find},
    argument, commit, make, require_format_level,
};

/// A person's or group's full name, trimmed of surrounding spaces. It may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FullName(pub String);

impl Word for FullName {
    const FORMAT: &'static str = "name";

    fn parse(word: &str) -> Result<Self, String> {
        let name = word.trim();
        if name.len() > MAX_FULL_NAME_BYTES || name.contains(char::is_control) {
            return Err(format!(
                "{word:.300?}: a name has at most {MAX_FULL_NAME_BYTES} bytes, on one line"
            ));
        }
        Ok(Self(name.to_owned()))
    }
}

/// Reads the profile of an account from the store.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn read(context: &AdminContext, tenant: TenantId, account: AccountId) -> Result<Profile, Problem> {
    context
        .read(move |store| people::profile(&store.snapshot(), tenant, account))
        .await
}

/// Reads an account's profile, and returns a `SetProfile` command whose old and new profile are still equal. The caller then edits
/// the command's field `after`.
///
/// # Errors
/// Fails if the store cannot be read, or a node of the cluster is too old for profiles.
pub async fn edit(context: &AdminContext, account: &FoundAccount) -> Result<SetProfile, Problem> {
    require_format_level(context).await?;
    let before = read(context, account.tenant, account.id).await?;
    Ok(SetProfile {
        tenant: account.tenant,
        account: account.id,
        after: before.clone(),
        before,
    })
}

/// Wraps a change of a profile in a store command.
#[must_use]
pub fn command(set: SetProfile) -> Command {
    Command::SetProfile(Box::new(set))
}

/// Checks that the password of an account can be set on this server.
///
/// # Errors
/// Fails if the account is a group, or its password is in an LDAP directory.
pub async fn check_own_password(context: &AdminContext, account: &FoundAccount) -> Result<(), Problem> {
    let address = account.record.address.shown();
    let profile = read(context, account.tenant, account.id).await?;
    if profile.group.is_some() {
        return Err(Problem::failed(format!(
            "{address} is a group; its members log in as themselves"
        )));
    }

    let origin = profile
        .origin
        .filter(|origin| origin.distinguished_name.is_some());
    match origin.filter(|origin| context.config().directory.contains_key(&origin.source)) {
        Some(origin) => Err(Problem::failed(format!(
            "the password of {address} is in the directory {}; change it there",
            origin.source
        ))),
        None => Ok(()),
    }
}

/// Set the full name of an account or a group, which From, the address book and invitations use
#[derive(Deserialize, JsonSchema)]
pub struct AccountName {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The full name, such as "Alice Miller"; without it the name is removed
    name: Option<Arg<FullName>>,
}

impl Operation for AccountName {
    const SPEC: Spec = Spec::change("account name", "account name").argument("name");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let mut set = edit(context, &account).await?;
        set.after.name = self.name.map(|name| name.0.0).unwrap_or_default();

        let address = &account.record.address;
        let what = match set.after.name.as_str() {
            "" => format!("remove the name of {address}"),
            name => format!("give {address} the name {name}"),
        };
        let undo = format!(
            "account name {} {}",
            argument(address),
            argument(&set.before.name)
        );
        let change = call.change(what).with("name", set.after.name.as_str());
        make(change.undone_by(undo), context, command(set)).await
    }
}

/// Adds accounts to a group or removes them. Each entry of `members` says whether the account is to be a member. Profiles that need
/// no change are not written.
///
/// # Errors
/// Fails if the store cannot be read or written. Some accounts may have been changed by then, and a retry changes the rest.
pub async fn set_memberships(
    context: &AdminContext,
    (tenant, group): (TenantId, AccountId),
    members: &[(AccountId, bool)],
) -> Result<(), Problem> {
    for part in members.chunks(MAX_BATCH).map(<[_]>::to_vec) {
        let read = context.read(move |store| {
            let view = store.snapshot();
            let mut commands = Vec::new();
            for (account, is_member) in part {
                let before = people::profile(&view, tenant, account)?;
                let mut after = before.clone();
                let is_changed = if is_member {
                    after.groups.insert(group)
                } else {
                    after.groups.remove(&group)
                };
                if is_changed {
                    commands.push(command(SetProfile {
                        tenant,
                        account,
                        before,
                        after,
                    }));
                }
            }
            Ok::<_, Problem>(commands)
        });

        let commands = read.await?;
        if !commands.is_empty() {
            commit(context, Command::Batch(Batch(commands))).await?;
        }
    }
    Ok(())
}
