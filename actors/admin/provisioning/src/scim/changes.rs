//! Writes what a SCIM client asks for. Each change is in the audit log, and a request that changes nothing writes nothing.

use std::{collections::BTreeSet, sync::Arc};

use directory::{
    DirectorySnapshot,
    accounts::{self, AccountDelete},
    commit, profiles, suspended,
};
use message::AccountId;
use operation_schema::Problem;
use runtime::admin::Operation as _;
use serde_json::Value;
use store::command::{Batch, Command, SuspendAccount};

use super::{
    Client, ScimError,
    resources::{self, Kind, Sent},
};
use crate::{
    apply::{self, Feed},
    entry::{DELETED_BY_SCIM, Entry, Source},
    plan::{Plan, Step},
    report::SyncReport,
};

impl Client {
    /// Adds a resource or replaces one, and returns its id.
    pub(super) async fn put(
        &self,
        snapshot: &DirectorySnapshot,
        kind: Kind,
        account: Option<AccountId>,
        new: &Value,
    ) -> Result<AccountId, ScimError> {
        let old = account.map_or(Value::Null, |id| resources::json(snapshot, &self.base, id, false));
        let sent = Sent {
            snapshot,
            tenant: self.tenant,
            account,
            old: &old,
            new,
            is_okta: self.is_okta,
        };
        let (mut entry, members) = match kind {
            Kind::User => (sent.user()?, BTreeSet::new()),
            Kind::Group => (sent.group()?, BTreeSet::from_iter(sent.members()?)),
        };
        self.check_unique(snapshot, kind, &entry)?;
        if account.is_none()
            && kind == Kind::User
            && let Some(id) = self.returning(snapshot, &entry)
        {
            entry.account = Some(id);
            entry.is_active.get_or_insert(true);
        }
        let account = entry.account;

        let address = entry.address.clone();
        let feed = Arc::new(Feed {
            source: Source::Scim(self.tenant),
            entries: vec![entry],
        });
        let mut plan = apply::plan(&self.context, &feed).await?;
        if let Some(why) = plan.report.problems.pop() {
            return Err(ScimError::invalid("uniqueness", why));
        }
        let id = account.or(plan.steps.first().map(|step| step.account));
        let id = id.ok_or_else(|| ScimError::invalid("uniqueness", format!("{address} is taken")))?;

        let before = BTreeSet::from_iter(resources::members(snapshot, id));
        let moved = Vec::from_iter(
            members
                .symmetric_difference(&before)
                .map(|member| (*member, members.contains(member))),
        );
        let what = match plan.steps.first() {
            Some(step) => step.what.clone(),
            None if moved.is_empty() => return Ok(id),
            None => format!("change the members of {address}"),
        };

        if let Some(address) = account.and_then(|id| snapshot.address(id)) {
            access::check_rank(&self.context, &self.call.caller, address)?;
        }

        let (at, tenant, touches) = (self.context.clone(), self.tenant, plan.steps.len() + moved.len());
        let work = async move {
            if let Some(why) = apply::apply(&at, plan).await?.problems.pop() {
                return Err(Problem::failed(why));
            }
            profiles::set_memberships(&at, (tenant, id), &moved).await
        };
        self.call
            .change(what)
            .touching(touches)
            .make(&self.context, work)
            .await?;
        Ok(id)
    }

    /// The account of a user whom the client has deleted, and adds again.
    fn returning(&self, snapshot: &DirectorySnapshot, entry: &Entry) -> Option<AccountId> {
        // Only a key that is really unique identifies a returning user. Entra ID sends a nickname as externalId by default, and the
        // next J. Smith gets that nickname too.
        if !resources::is_uuid(&entry.key) && !resources::is_id_of_okta(&entry.key) {
            return None;
        }

        snapshot
            .scim_accounts_named(self.tenant, &entry.key)
            .into_iter()
            .find(|id| {
                let origin = snapshot.profile(*id).and_then(|profile| profile.origin.as_ref());
                origin.is_some_and(|origin| {
                    origin.source == DELETED_BY_SCIM && origin.key == entry.key && origin.has_suspended
                })
            })
    }

    /// Suspends a user of any rank: that gives the client nothing, and an administrator who leaves must lose access first of all.
    pub(super) async fn suspend(&self, id: AccountId) -> Result<(), Problem> {
        let tenant = self.tenant;
        let Some(step) = self
            .context
            .read(move |store| Step::suspension(&store.snapshot(), tenant, id))
            .await?
        else {
            return Ok(());
        };

        let change = self.call.change(step.what.clone());
        let plan = Plan {
            steps: vec![step],
            report: SyncReport::default(),
        };
        let at = self.context.clone();
        let work = async move {
            match apply::apply(&at, plan).await?.problems.pop() {
                Some(error) => Err(Problem::unavailable(error)),
                None => Ok(()),
            }
        };
        change.make(&self.context, work).await.map(drop)
    }

    /// Checks that a user's `userName` or a group's name is unique, because clients find their resources again by these names.
    fn check_unique(&self, snapshot: &DirectorySnapshot, kind: Kind, entry: &Entry) -> Result<(), ScimError> {
        let (attribute, name) = match kind {
            Kind::User => ("username", &entry.user_name),
            Kind::Group => ("displayname", &entry.name),
        };
        let name = name.as_deref().unwrap_or_default();
        let has_name = |id: AccountId| {
            resources::values(snapshot, id, attribute)
                .iter()
                .any(|other| other.eq_ignore_ascii_case(name))
        };

        let mut others = snapshot
            .scim_accounts_named(self.tenant, name)
            .into_iter()
            .filter(|id| Some(*id) != entry.account);
        if !entry.account.is_some_and(has_name)
            && others.any(|id| Kind::of(snapshot, id) == Some(kind) && has_name(id))
        {
            return Err(ScimError::invalid("uniqueness", format!("{name:?} exists")));
        }
        Ok(())
    }

    /// Handles a DELETE. A group is deleted, but can be undeleted. A user is only suspended, and its mail stays.
    pub(super) async fn delete(&self, snapshot: &DirectorySnapshot, id: AccountId) -> Result<(), Problem> {
        let address = snapshot
            .address(id)
            .ok_or_else(|| Problem::not_found("there is no such resource"))?;
        if Kind::of(snapshot, id) == Some(Kind::Group) {
            access::check_rank(&self.context, &self.call.caller, address)?;
            return AccountDelete::of(address.clone())
                .run(&self.context, &self.call)
                .await
                .map(drop);
        }

        let account = accounts::find(&self.context, address).await?;
        let mut set = profiles::edit(&self.context, &account).await?;
        if let Some(origin) = &mut set.after.origin {
            DELETED_BY_SCIM.clone_into(&mut origin.source);
            origin.has_suspended |= account.record.suspended.is_none();
        }
        set.after
            .groups
            .retain(|group| Kind::of(snapshot, *group).is_none());
        let mut commands = vec![profiles::command(set)];
        if account.record.suspended.is_none() {
            commands.push(Command::SuspendAccount(SuspendAccount {
                tenant: self.tenant,
                account: id,
                refuses_mail: false,
            }));
        }

        let at = self.context.clone();
        let work = async move {
            commit(&at, Command::Batch(Batch(commands))).await?;
            Ok(suspended::end_sessions(&at, &|account| account == id).await)
        };
        let change = self
            .call
            .change(format!("suspend {address}: its identity provider has deleted it"));
        change.make(&self.context, work).await.map(drop)
    }
}
