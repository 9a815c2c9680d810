//! Operations on the bearer tokens of programs.

use std::time::Duration;

use directory::access::IndexedCredential;
use directory::credentials::{
    CredentialSource,
    access::{Access, Restriction},
    restricting::{RestrictionDetails, TokenRestrictionOptions, commit_restricted},
    rights::{Rights, chain, grantable, overlap, require_api},
    roles::includes,
};
use message::{
    address::{DomainName, EmailAddress, is_unfit},
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::{Problem, Scope, Scopes, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::access::CREDENTIALS,
    record::{
        access::{CredentialKind, Grant, Maker, StoredCredential},
        ban::Network,
        organisation::SelfService,
        restriction::{RESTRICTED_SCOPE, RestrictedCredential},
        tenant::Status,
    },
};

use crate::{
    credential::{CredentialSecret, RESTRICTED_PREFIX, id_of, save},
    grants::{GrantDetails, RoleName, grant, in_tenant},
    rights::{MAX_CHAIN, Principal, newest_first},
};

const MAX_NAME_OCTETS: usize = 64;
const MAX_NETWORKS: usize = 32;
const MAX_LIFETIME: Duration = Duration::from_hours(3650 * 24);
/// The most tokens that the administrators of one tenant can have. The operators have the same limit.
const MAX_TOKENS: usize = 1000;
const MAX_TOKENS_OF_ACCOUNT: usize = 50;

/// Create a token for the REST API and show it, only this once
#[derive(Deserialize, JsonSchema)]
pub struct TokenAdd {
    /// Name of the token, such as billing
    name: String,
    /// Its role; unless given, that which the next three options imply, or your own
    role: Option<RoleName>,
    /// The tenant that it administers
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
    /// A domain that it administers; may be repeated
    #[serde(default)]
    domain: Vec<Arg<DomainName>>,
    /// The account that it is limited to
    #[schemars(extend("format" = "account"))]
    account: Option<Arg<EmailAddress>>,
    /// What it may do; may be repeated. Unless given, all that its role may, except using the mail of other people
    #[serde(default)]
    #[schemars(extend("items" = {"type": "string", "enum": names(Scopes::ALL.with_masks())}))]
    scope: Vec<String>,
    /// A network from which it may be used; everywhere unless given, may be repeated
    #[serde(default)]
    network: Vec<Arg<Network>>,
    /// How long it is valid, such as 90d; required for the mail of other people
    expires: Option<Arg<Duration>>,
    #[serde(flatten)]
    restriction: TokenRestrictionOptions,
}

/// A new token.
#[derive(Serialize, JsonSchema)]
pub struct CreatedToken {
    token: String,
    id: String,
    /// Remarks.
    notes: Vec<String>,
    /// Only for a restricted token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-json-only" = true))]
    restriction: Option<RestrictionDetails>,
}

fn names(scopes: Scopes) -> Vec<String> {
    scopes.names().into_iter().map(str::to_owned).collect()
}

impl Operation for TokenAdd {
    const SPEC: Spec = Spec::change("token add", "token delete");
    type Answer = Changed<CreatedToken>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        self.check()?;
        let (principal, now) = (
            Principal::of(context, &call.caller).await?,
            context.clock.timestamp(),
        );
        let grant = self.grant(context, &principal).await?;
        let parent = principal.credential.as_ref().filter(|it| it.record.is_token());
        let maker = match (parent, &principal.credential) {
            (Some(token), _) => Maker::Credential(token.id.clone()),
            (None, Some(session)) => session.record.maker.clone(),
            (None, None) => Maker::Local,
        };

        let restriction = self.restriction(context, &principal, &maker, &grant).await?;
        let access = restriction.clone().map_or(Access::FULL, Access::from);
        let (scopes, prefix, noun) = if access.is_unrestricted() {
            let scopes = self.scopes(&self.scope, &principal, &maker, &grant, now)?;
            (names(scopes), "ang_", "token")
        } else {
            // The token's creator must have the scopes that the restriction implies, although the stored token lists only the scope
            // "restricted".
            self.scopes(&names(access.scopes()), &principal, &maker, &grant, now)?;
            (
                vec![RESTRICTED_SCOPE.to_owned()],
                RESTRICTED_PREFIX,
                "restricted token",
            )
        };
        let notes = obstacles(context, &principal, &grant, &access);
        let details = details(context, call, &grant, Some(access)).await?;

        let kind = CredentialKind::Token {
            scopes,
            networks: self.networks(parent)?,
            made_by: call.caller.name.clone(),
        };
        check_token_limits(&principal, &grant)?;
        let ends = [
            self.expires.map(|lifetime| now + lifetime.0),
            parent.and_then(|it| it.record.expires),
        ];
        let secret = CredentialSecret::generate(prefix);
        let id = id_of(&secret.hash());
        let what = format!(
            "create the {noun} {} with the role {}",
            quoted(&self.name),
            RoleName::of(&grant).word()
        );
        let change = call
            .change(what)
            .with("name", self.name.as_str())
            .with("role", RoleName::of(&grant).word())
            .with("restricted", restriction.is_some())
            .undone_by(format!("token delete {id}"));
        let record = StoredCredential {
            hash: secret.hash(),
            name: self.name,
            kind,
            grant,
            maker,
            created: now,
            expires: ends.into_iter().flatten().min(),
            last_used: None,
        };
        let at = context.clone();
        let work = async move {
            match restriction {
                Some(restriction) => save_restricted(&at, &record, restriction).await?,
                None => save(&at, &record).await?,
            }
            Ok(CreatedToken {
                token: secret.0,
                id,
                notes,
                restriction: details,
            })
        };
        change.make(context, work).await
    }
}

impl TokenAdd {
    fn check(&self) -> Result<(), Problem> {
        if !(1..=MAX_NAME_OCTETS).contains(&self.name.len()) || self.name.contains(is_unfit) {
            let why = format!("the name must have 1 to {MAX_NAME_OCTETS} bytes and no control characters");
            return Err(Problem::usage(why).in_field("name"));
        }
        if self.network.len() > MAX_NETWORKS {
            return Err(Problem::usage(format!("at most {MAX_NETWORKS} networks")).in_field("network"));
        }
        if self
            .expires
            .as_ref()
            .is_some_and(|it| it.is_zero() || it.0 > MAX_LIFETIME)
        {
            return Err(Problem::usage("the expiry must be within the next 3650 days").in_field("expires"));
        }
        Ok(())
    }

    async fn grant(&self, context: &AdminContext, principal: &Principal<'_>) -> Result<Grant, Problem> {
        let context = &in_tenant(context, self.tenant.clone()).await?;
        let is_narrowed = principal.grant == Grant::Operator && context.store.tenant().is_some();
        let role = match self.role {
            Some(RoleName::Operator) if is_narrowed => {
                return Err(Problem::usage("an operator is not limited to a tenant").in_field("role"));
            }
            Some(role) => role,
            None if self.account.is_some() => RoleName::Owner,
            None if !self.domain.is_empty() => RoleName::DomainAdmin,
            None if is_narrowed => RoleName::TenantAdmin,
            None => return Ok(principal.grant.clone()),
        };
        let account = match &self.account {
            Some(address) => Some(principal.owner(context, address)?),
            None => principal.caller.account.filter(|_| role == RoleName::Owner),
        };
        account.map_or(Ok(()), |owner| principal.check_rank(owner))?;
        grant(context, role, principal.domains(&self.domain)?, account).await
    }

    /// The restriction that the request asks for, if any.
    async fn restriction(
        &self,
        context: &AdminContext,
        principal: &Principal<'_>,
        maker: &Maker,
        grant: &Grant,
    ) -> Result<Option<Restriction>, Problem> {
        if !self.restriction.is_given() {
            return Ok(None);
        }
        let owner = owner_of(grant)?;
        if !self.scope.is_empty() {
            return Err(Problem::usage("a restricted token has no scopes to choose").in_field("scope"));
        }

        // The scope is checked before the folders are looked up, because the answer would tell which of them exist.
        if self.restriction.names_folders() {
            let reading = [Scope::MailRead.name().to_owned()];
            self.scopes(&reading, principal, maker, grant, context.clock.timestamp())?;
        }
        self.restriction.restriction(context, owner).await
    }

    /// The scopes with the `wanted` names, if the maker may give them. Without names, the usual scopes of the role.
    fn scopes(
        &self,
        wanted: &[String],
        principal: &Principal<'_>,
        maker: &Maker,
        grant: &Grant,
        now: Timestamp,
    ) -> Result<Scopes, Problem> {
        let role = RoleName::of(grant);
        let own = grantable(&principal.snapshot, maker, grant, now).filter(|_| principal.includes(grant));
        let own = own.ok_or_else(|| Problem::not_allowed("a token cannot have a wider role than yours"))?;
        let is_own_mail = matches!(maker, Maker::Account(_, own) if grant.account() == Some(*own));
        let explicit = if is_own_mail {
            Scopes::default()
        } else {
            Scopes::MAIL
        };
        if wanted.is_empty() {
            return Ok(role
                .scopes()
                .without(explicit)
                .iter()
                .filter(|it| own.has(*it))
                .collect());
        }
        let check = |name: &String| match Scope::named(name) {
            Some(scope) if !own.has(scope) => {
                Err(Problem::not_allowed(format!("you lack the scope {scope}")))
            }
            Some(scope) if explicit.has(scope) && self.expires.is_none() => {
                Err(Problem::usage("a token for the mail of other people must expire").in_field("expires"))
            }
            Some(scope) if role.possible_scopes().has(scope) => Ok(scope),
            _ => Err(
                Problem::usage(format!("the role {} has no scope {name:?}", role.word())).in_field("scope"),
            ),
        };
        let others = wanted.iter().filter(|name| *name != Scopes::MASKS_WRITE);
        let scopes: Scopes = others.map(check).collect::<Result<_, _>>()?;
        if !wanted.iter().any(|name| name == Scopes::MASKS_WRITE) {
            return Ok(scopes);
        }

        if role != RoleName::Owner {
            return Err(Problem::usage("masks:write is for a token of one account").in_field("scope"));
        }
        if !own.allows_masks() && !own.has(Scope::AccountsWrite) {
            return Err(Problem::not_allowed("you lack the scope masks:write"));
        }
        Ok(scopes.with_masks())
    }

    /// The networks from which the new token may be used. A token that is limited to networks passes that limit on to the tokens that
    /// it creates.
    fn networks(&self, parent: Option<&IndexedCredential>) -> Result<Vec<Network>, Problem> {
        let wanted: Vec<Network> = self.network.iter().map(|network| network.0).collect();
        let own = match parent.map(|parent| &parent.record.kind) {
            Some(CredentialKind::Token { networks, .. }) if !networks.is_empty() => networks,
            _ => return Ok(wanted),
        };
        let is_within = |it: &Network| {
            own.iter()
                .any(|own| own.contains(it.first()) && own.shared_bits() <= it.shared_bits())
        };
        match wanted.iter().find(|it| !is_within(it)) {
            Some(network) => Err(Problem::not_allowed(format!(
                "your token may not be used from {network}"
            ))),
            None if wanted.is_empty() => Ok(own.clone()),
            None => Ok(wanted),
        }
    }
}

/// A note for each setting that keeps a new token from working.
fn obstacles(
    context: &AdminContext,
    principal: &Principal<'_>,
    grant: &Grant,
    access: &Access,
) -> Vec<String> {
    let Some(tenant) = grant.tenant() else {
        return Vec::new();
    };

    let mut reasons = Vec::new();
    if let Err(refusal) = require_api(&principal.snapshot, tenant) {
        reasons.push(refusal.to_string());
    }
    if !access.mcp_scopes().is_empty() {
        if !context.config().web.mcp {
            reasons
                .push("this server takes no AI assistants until its operator sets web.mcp = true".to_owned());
        }
        if let Err(refusal) = principal
            .snapshot
            .require_allowed(tenant, SelfService::Assistants)
        {
            reasons.push(refusal.to_string());
        }
    }

    let note = |reason| format!("the token does not work yet: {reason}");
    reasons.into_iter().map(note).collect()
}

/// The account of a token that is to be restricted.
fn owner_of(grant: &Grant) -> Result<(TenantId, AccountId), Problem> {
    let owner = grant.tenant().zip(grant.account());
    owner.ok_or_else(|| Problem::usage("a restricted token is for one account; name it").in_field("account"))
}

/// Stores a token together with its restriction.
async fn save_restricted(
    context: &AdminContext,
    record: &StoredCredential,
    restriction: Restriction,
) -> Result<(), Problem> {
    let (tenant, account) = owner_of(&record.grant)?;
    let id = id_of(&record.hash);
    let save = Command::Save(Save::new(&CREDENTIALS, tenant, &id, record)?);

    let restricted = RestrictedCredential {
        source: CredentialSource::Token(id),
        protocols: Vec::new(),
        restriction,
    };
    commit_restricted(context, (tenant, account), restricted, vec![save]).await
}

/// Describes the restriction of a token with this role. Only the token of an account can have one.
async fn details(
    context: &AdminContext,
    call: &Call,
    grant: &Grant,
    access: Option<Access>,
) -> Result<Option<RestrictionDetails>, Problem> {
    match grant.tenant().zip(grant.account()) {
        Some(owner) => RestrictionDetails::of(context, &call.caller, owner, access).await,
        None => Ok(None),
    }
}

/// Checks that the caller may create another token, and that no limit on tokens is reached.
fn check_token_limits(principal: &Principal<'_>, grant: &Grant) -> Result<(), Problem> {
    let snapshot = &principal.snapshot;
    if let Some(tenant) = principal.grant.tenant() {
        require_api(snapshot, tenant)?;
        if snapshot.status(tenant) != Status::Active {
            return Err(Problem::not_allowed(
                "the tenant is restricted, so nothing can be added",
            ));
        }
    }
    if principal
        .credential
        .as_ref()
        .is_some_and(|it| chain(snapshot, it).count() >= MAX_CHAIN)
    {
        return Err(Problem::failed(format!(
            "a chain of tokens that create tokens ends after {MAX_CHAIN}"
        )));
    }
    let holder = |grant: &Grant| (grant.tenant(), grant.account());
    let all = snapshot.credentials_acting_as(grant.account()).into_iter();
    let tokens = all.filter(|it| it.record.is_token() && holder(&it.record.grant) == holder(grant));
    let limit = grant.account().map_or(MAX_TOKENS, |_| MAX_TOKENS_OF_ACCOUNT);
    if tokens.count() >= limit {
        return Err(Problem::failed(format!(
            "there are {limit} tokens already; delete one"
        )));
    }
    Ok(())
}

/// List the tokens of the REST API, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct TokenList {
    /// Only those of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

/// A token in a list.
#[derive(Serialize, JsonSchema)]
pub struct TokenRow {
    id: String,
    name: String,
    #[serde(flatten)]
    grant: GrantDetails,
    account: Option<String>,
    /// False if it has expired, or its maker has lost the rights, or during a suspension.
    valid: bool,
    last_used: Option<Time>,
    expires: Option<Time>,
    created: Time,
    made_by: String,
    networks: Vec<String>,
    /// A restricted token has only "restricted" here.
    scopes: Vec<String>,
    /// What it may do, in words; null if it is not restricted.
    restricted_to: Option<String>,
    /// The restriction in a form for programs.
    #[schemars(extend("x-code" = true))]
    restriction: Option<RestrictionDetails>,
}

impl Operation for TokenList {
    const SPEC: Spec = Spec::read("token list");
    type Answer = Vec<TokenRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let context = &in_tenant(context, self.tenant).await?;
        let principal = Principal::of(context, &call.caller).await?;
        let (snapshot, now) = (&principal.snapshot, context.clock.timestamp());
        let row = |token: &IndexedCredential, restriction: Option<RestrictionDetails>| {
            let record = token.record.clone();
            let CredentialKind::Token {
                scopes,
                networks,
                made_by,
            } = record.kind
            else {
                return None;
            };
            let address = record
                .grant
                .account()
                .and_then(|account| snapshot.address(account));
            Some(TokenRow {
                id: token.id.clone(),
                name: record.name,
                grant: GrantDetails::of(snapshot, &record.grant),
                account: address.map(ToString::to_string),
                valid: Rights::of(snapshot, token, now).is_ok(),
                last_used: token.last_used().map(Into::into),
                expires: record.expires.map(Into::into),
                created: record.created.into(),
                made_by,
                networks: networks.iter().map(ToString::to_string).collect(),
                scopes,
                restricted_to: restriction.as_ref().map(ToString::to_string),
                restriction,
            })
        };

        let mut rows = Vec::new();
        for token in principal.tokens(context) {
            let access = snapshot.access_of_token(token);
            let restriction = details(context, call, &token.record.grant, access).await?;
            rows.extend(row(token, restriction));
        }
        Ok(rows)
    }
}

/// Delete a token, and the tokens that it has created
#[derive(Deserialize, JsonSchema)]
pub struct TokenDelete {
    /// Its id, or its name if no other token has that
    id: String,
}

impl Operation for TokenDelete {
    const SPEC: Spec = Spec::permanent("token delete", "the token is not stored; create another one");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let principal = Principal::of(context, &call.caller).await?;
        let mut found = principal.tokens(context);
        let is_id = found.iter().any(|it| it.id == self.id);
        found.retain(|it| self.id == *if is_id { &it.id } else { &it.record.name });
        let token = match found.as_slice() {
            [token] => token,
            [] => return Err(Problem::not_found("there is no such token")),
            _ => return Err(Problem::failed("several tokens have this name; give the id")),
        };
        let snapshot = &principal.snapshot;
        // The token itself is deleted first, because that makes all the tokens that it has created invalid.
        let mut tokens = vec![IndexedCredential::clone(token)];
        let mut makers = vec![token.id.clone()];
        while let Some(maker) = makers.pop() {
            for made in snapshot.credentials_made_by(&Maker::Credential(maker)) {
                makers.push(made.id.clone());
                tokens.push(made.clone());
            }
        }

        let change = call
            .change(format!("delete the token {}", quoted(&token.record.name)))
            .with("name", token.record.name.as_str())
            .touching(tokens.len());
        let at = context.clone();
        let work = async move {
            for token in tokens {
                token.delete(&at).await?;
            }
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// List the tokens that can read, change or send the mail of an account
#[derive(Deserialize, JsonSchema)]
pub struct MailAccessList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// A token with access to mail.
#[derive(Serialize, JsonSchema)]
pub struct MailAccessRow {
    name: String,
    made_by: String,
    scopes: Vec<String>,
    created: Time,
    expires: Option<Time>,
    /// For anything, not only for this account.
    last_used: Option<Time>,
    /// What it may do, in words; null if it is not restricted.
    restricted_to: Option<String>,
    /// The restriction in a form for programs.
    #[schemars(extend("x-code" = true))]
    restriction: Option<RestrictionDetails>,
}

impl Operation for MailAccessList {
    const SPEC: Spec = Spec::read("account mail-access");
    type Answer = Vec<MailAccessRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let principal = Principal::of(context, &call.caller).await?;
        let (tenant, account) = principal.owner(context, &self.address)?;
        let (snapshot, owner) = (&principal.snapshot, Grant::Owner(tenant, account));
        let row = |token: &IndexedCredential, restriction: Option<RestrictionDetails>| {
            let record = &token.record;
            let CredentialKind::Token { made_by, .. } = &record.kind else {
                return None;
            };
            let scopes = Rights::of(snapshot, token, context.clock.timestamp())
                .ok()?
                .scopes;
            overlap(scopes, Scopes::MAIL).then(|| MailAccessRow {
                name: record.name.clone(),
                made_by: made_by.clone(),
                scopes: names(Scopes::MAIL.iter().filter(|it| scopes.has(*it)).collect()),
                created: record.created.into(),
                expires: record.expires.map(Into::into),
                last_used: token.last_used().map(Into::into),
                restricted_to: restriction.as_ref().map(ToString::to_string),
                restriction,
            })
        };
        let mut tokens = snapshot.credentials_acting_as(Some(account));
        tokens.extend(snapshot.credentials_acting_as(None));
        tokens.retain(|token| includes(snapshot, &token.record.grant, &owner));

        let mut rows = Vec::new();
        for token in newest_first(tokens) {
            let access = snapshot.access_of_token(token);
            let restriction = details(context, call, &token.record.grant, access).await?;
            rows.extend(row(token, restriction));
        }
        Ok(rows)
    }
}
