//! Operations on the roles of accounts.

use std::collections::BTreeMap;

use directory::commit;
use message::address::{DomainName, EmailAddress};
use operation_schema::{Problem, Spec, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::access::ROLES,
    record::access::Grant,
};

use crate::{
    grants::{GrantDetails, RoleName, grant},
    invitation,
    rights::Principal,
};

/// Set the role of an account in the web console and the REST API
#[derive(Deserialize, JsonSchema)]
pub struct RoleSet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The role; owner administers nothing but the account itself
    role: RoleName,
    /// A domain of a domain-admin; that of the address unless given, may be repeated
    #[serde(default)]
    domain: Vec<Arg<DomainName>>,
}

impl Operation for RoleSet {
    const SPEC: Spec = Spec::change("role set", "role set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (address, role) = (self.address.0, self.role);
        let principal = Principal::of(context, &call.caller).await?;
        let (tenant, account) = principal.owner(context, &address)?;
        principal.check_rank((tenant, account))?;
        let mut domains = principal.domains(&self.domain)?;
        if role == RoleName::DomainAdmin && domains.is_empty() {
            domains.extend(address.domain().name().cloned());
        }
        let owner = (role == RoleName::Owner).then_some((tenant, account));
        let save = match grant(&context.of_tenant(Some(tenant)), role, domains, owner).await? {
            Grant::Owner(..) => Save::delete(&ROLES, tenant, &account.to_string()),
            new if principal.has_all_of(&new) => Save::new(&ROLES, tenant, &account.to_string(), &new)?,
            _ => {
                return Err(Problem::not_allowed(
                    "you cannot give a role with rights that you lack",
                ));
            }
        };
        let old = principal.snapshot.access.roles.get(&account);
        let old_role = old.map_or(RoleName::Owner, RoleName::of).word();
        let mut undo = format!("role set {} {old_role}", quoted(&address.to_string()));
        undo.extend(
            old.into_iter()
                .flat_map(Grant::domains)
                .map(|domain| format!(" --domain {domain}")),
        );
        let at = context.clone();
        let target = address.clone();
        let work = async move {
            let mut notes = Vec::new();
            if role != RoleName::Owner && invitation::end_if_maker_is_unknown(&at, &target).await? {
                notes.push(format!(
                    "its invitation has ended, because it is not known who made it; make another with `account invite {}`",
                    quoted(&target.to_string())
                ));
            }

            commit(&at, Command::Save(save)).await?;
            Ok(Notes::from(notes))
        };
        let change = call.change(format!("give {} the role {}", address.shown(), role.word()));
        change.undone_by(undo).make(context, work).await
    }
}

/// List the accounts that have the role of an administrator
#[derive(Deserialize, JsonSchema)]
pub struct RoleList {}

/// An administrator in a list.
#[derive(Serialize, JsonSchema)]
pub struct RoleRow {
    address: String,
    #[serde(flatten)]
    grant: GrantDetails,
    /// Whether the account has a second factor.
    totp: bool,
}

impl Operation for RoleList {
    const SPEC: Spec = Spec::read("role list");
    type Answer = Vec<RoleRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let principal = Principal::of(context, &call.caller).await?;
        let snapshot = &principal.snapshot;
        let mut rows = BTreeMap::new();
        for (account, grant) in &snapshot.access.roles {
            if let Some(address) = snapshot.address(*account)
                && principal.owner(context, address).is_ok()
            {
                let row = RoleRow {
                    address: address.to_string(),
                    grant: GrantDetails::of(snapshot, grant),
                    totp: snapshot.access.second_factors.contains(account),
                };
                rows.insert(address, row);
            }
        }
        Ok(rows.into_values().collect())
    }
}
