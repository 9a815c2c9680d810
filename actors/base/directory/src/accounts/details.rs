//! The operations `account list` and `account show`.

use message::{address::EmailAddress, id::TenantId};
use operation_schema::{Octets, Problem, Scope, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Caller, Operation, Reach};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    read::{
        ReadError, directory,
        mailbox::{self, MailboxEntry},
        people, script,
    },
    record::{
        directory as records,
        directory::AddressOwner,
        organisation::SelfService,
        people::Profile,
        script::{MailRules, RuleAction, ScriptList},
    },
    store::Store,
    view::View,
};

use crate::{
    DirectorySnapshot,
    account_lookup::{FoundAccount, find_in},
    current_snapshot,
    listing::{AddressSource, Listing},
    login_state::{LoginState, LoginStateViewer, is_shell_reader},
    restrictions::Sending,
    snapshot::index::AddressKind,
};

/// List the accounts with their usage and limits
#[derive(Deserialize, JsonSchema)]
pub struct AccountList {
    #[serde(flatten)]
    listing: Listing,
}

/// An account in a list.
#[derive(Serialize, JsonSchema)]
pub struct AccountRow {
    address: String,
    messages: u64,
    size: Octets,
    limit_size: Option<Octets>,
    limit_messages: Option<u64>,
    /// Since when the account is suspended.
    suspended: Option<Time>,
    /// The name of the tenant; null if the server has only one tenant.
    tenant: Option<String>,
    name: Option<String>,
    #[serde(flatten)]
    login: LoginState,
}

impl Operation for AccountList {
    const SPEC: Spec = Spec::read("account list");
    type Answer = Vec<AccountRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let caller = call.caller.clone();
        let viewer = LoginStateViewer::new(context, &caller);
        let source = AddressSource::new(context, &[AddressKind::Account]).await;
        let read = move |store: &Store| {
            let view = store.snapshot();
            self.listing
                .addresses(&source, &view, &caller.reach, |tenant, name, known| {
                    read_account_row(&view, &viewer, tenant, name, &known.owner)
                })
        };
        context.read(read).await
    }
}

/// Reads the row of `account list` for the owner of an address. `None` if the owner is not a person's account, or the account's
/// records are missing or damaged. Does blocking I/O.
fn read_account_row(
    view: &View,
    viewer: &LoginStateViewer,
    tenant: TenantId,
    tenant_name: Option<String>,
    owner: &AddressOwner,
) -> Result<Option<AccountRow>, ReadError> {
    let &AddressOwner::Account(id) = owner else {
        return Ok(None);
    };
    let profile = people::profile(view, tenant, id)?;
    if profile.group.is_some() {
        return Ok(None);
    }

    // Skip an account whose records are missing or damaged. The command `check store` reports those.
    let account = directory::account(view, tenant, id);
    let state = directory::account_state(view, tenant, id);
    let (account, state) = match (account, state) {
        (Ok(Some(account)), Ok(Some(state))) => (account, state),
        (Err(error @ ReadError::Store(_)), _) | (_, Err(error @ ReadError::Store(_))) => return Err(error),
        _ => return Ok(None),
    };

    Ok(Some(AccountRow {
        login: LoginState::read(view, viewer, (tenant, id), &account, &profile)?,
        address: account.address.shown().to_string(),
        messages: state.usage.messages,
        size: Octets(state.usage.octets),
        limit_size: state.limits.octets.map(Octets),
        limit_messages: state.limits.messages,
        suspended: account.suspended.map(|suspension| suspension.since.into()),
        tenant: tenant_name,
        name: Some(profile.name).filter(|name| !name.is_empty()),
    }))
}

/// Show an account with its mailboxes
#[derive(Deserialize, JsonSchema)]
pub struct AccountShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// Everything about an account except its passwords.
#[derive(Serialize, JsonSchema)]
pub struct AccountDetails {
    address: String,
    name: Option<String>,
    id: String,
    tenant: Option<String>,
    /// The LDAP directory from which the account is synchronised, or scim.
    directory: Option<String>,
    created: Time,
    suspended: Option<Time>,
    incoming_mail: &'static str,
    /// Whether the account may send: allowed or banned.
    sending: Sending,
    password: &'static str,
    /// The networks from which the password works; empty for all.
    password_networks: Vec<String>,
    /// Further names that log in to the account.
    login_names: Vec<String>,
    #[serde(flatten)]
    login: LoginState,
    app_passwords: usize,
    identities: usize,
    groups: Vec<String>,
    /// Whether the account's mail is forwarded; the command forwarding show lists the targets.
    forwarded: bool,
    /// The targets of the forwarding. Shown only to callers who may read the account's mail or set its password.
    forwarded_to: Vec<String>,
    /// Whether a forwarded message also stays in the account.
    keeps_copy: bool,
    /// Whether the account has a vacation reply, even one that is not active today.
    vacation_reply: bool,
    /// Whether the account's suspension keeps its forwarding from working.
    forwarding_paused: bool,
    /// Whether the account's suspension keeps its vacation reply from being sent.
    vacation_paused: bool,
    /// How many Sieve scripts the account has; the command sieve list names them.
    scripts: usize,
    /// Whether one of the account's Sieve scripts is active.
    active_script: bool,
    /// The features that the account's organisation has turned off: any of masks, connected_accounts and provider_sending.
    turned_off: Vec<&'static str>,
    messages: u64,
    size: Octets,
    limit_size: Option<Octets>,
    limit_messages: Option<u64>,
    mailboxes: Vec<MailboxRow>,
}

/// A mailbox of an account.
#[derive(Serialize, JsonSchema)]
pub struct MailboxRow {
    mailbox: String,
    id: String,
    messages: u64,
    unseen: u32,
    size: Octets,
}

impl Operation for AccountShow {
    const SPEC: Spec = Spec::read("account show");
    type Answer = AccountDetails;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<AccountDetails, Problem> {
        let viewer = LoginStateViewer::new(context, &call.caller);
        let records = context
            .read(move |store| AccountRecords::read(store, &viewer, &self.address))
            .await?;
        let snapshot = current_snapshot(context).await?;
        Ok(records.into_details(&snapshot, &call.caller))
    }
}

/// The records from the store that `account show` needs about one account.
struct AccountRecords {
    found: FoundAccount,
    tenant_name: Option<String>,
    mailboxes: Vec<MailboxEntry>,
    scripts: ScriptList,
    rules: MailRules,
    profile: Profile,
    login: LoginState,
}

impl AccountRecords {
    /// Reads the records of the account with this address. Does blocking I/O.
    fn read(store: &Store, viewer: &LoginStateViewer, address: &EmailAddress) -> Result<Self, Problem> {
        let found = find_in(store, address)?;
        let FoundAccount { tenant, id, .. } = found;
        let view = store.snapshot();

        let tenant_name = directory::tenant(&view, tenant)?.map(|tenant| tenant.name);
        let mailboxes = mailbox::mailboxes(&view, tenant, id)?;
        let scripts = script::script_list(&view, tenant, id)?;
        let rules = script::mail_rules(&view, tenant, id)?;
        let profile = people::profile(&view, tenant, id)?;
        let login = LoginState::read(&view, viewer, (tenant, id), &found.record, &profile)?;

        Ok(Self {
            found,
            tenant_name,
            mailboxes,
            scripts,
            rules,
            profile,
            login,
        })
    }

    /// Builds the answer of `account show`, without the forwarding targets if the caller may not see where the account forwards its
    /// mail.
    fn into_details(self, snapshot: &DirectorySnapshot, caller: &Caller) -> AccountDetails {
        let Self {
            found,
            tenant_name,
            mailboxes,
            scripts,
            rules,
            profile,
            login,
        } = self;
        let FoundAccount {
            tenant,
            id,
            record,
            state,
        } = found;

        let mut forwarded_to = Vec::new();
        let mut keeps_copy = true;
        for rule in &rules.rules {
            if let RuleAction::Forward { to, keep } = &rule.action {
                forwarded_to.push(to.clone());
                keeps_copy &= *keep;
            }
        }
        let forwarded = !forwarded_to.is_empty();
        if !may_see_forwarding(caller, snapshot.access.roles.contains_key(&id)) {
            forwarded_to.clear();
        }

        let groups = profile.groups.iter().filter_map(|group| snapshot.address(*group));
        let mut groups: Vec<String> = groups.map(|address| address.shown().to_string()).collect();
        groups.sort_unstable();

        let is_suspended = record.suspended.is_some();
        let absence = profile.absence.clone().unwrap_or_default();
        let password = describe_password(&record, &profile);

        AccountDetails {
            address: record.address.shown().to_string(),
            id: id.to_string(),
            name: Some(profile.name).filter(|name| !name.is_empty()),
            tenant: tenant_name,
            directory: profile.origin.map(|origin| origin.source),
            groups,
            login,
            forwarded,
            forwarded_to,
            keeps_copy,
            vacation_reply: rules.vacation.is_some(),
            forwarding_paused: forwarded && is_suspended && absence.forwards_to.is_none(),
            vacation_paused: rules.vacation.is_some() && is_suspended && !absence.replies,
            scripts: scripts.names.len(),
            active_script: scripts.active.is_some(),
            turned_off: disabled_feature_names(snapshot, tenant),
            created: record.created.into(),
            suspended: record.suspended.map(|suspension| suspension.since.into()),
            incoming_mail: match record.suspended {
                Some(suspension) if suspension.refuses_mail => "refused",
                Some(_) | None => "accepted",
            },
            password,
            sending: Sending::of(snapshot.is_sending_banned(id)),
            password_networks: snapshot
                .password_networks(id)
                .iter()
                .map(ToString::to_string)
                .collect(),
            login_names: snapshot.login_names_of(id).to_vec(),
            app_passwords: record.app_passwords.len(),
            identities: record.identities.len(),
            messages: state.usage.messages,
            size: Octets(state.usage.octets),
            limit_size: state.limits.octets.map(Octets),
            limit_messages: state.limits.messages,
            mailboxes: mailboxes.into_iter().map(mailbox_row).collect(),
        }
    }
}

fn mailbox_row(entry: MailboxEntry) -> MailboxRow {
    MailboxRow {
        mailbox: entry.mailbox.name.to_string(),
        id: entry.id.to_string(),
        messages: entry.state.usage.messages,
        unseen: entry.state.unseen,
        size: Octets(entry.state.usage.octets),
    }
}

/// Describes for `account show` whether an account has a main password, and which login mechanisms work with it.
fn describe_password(record: &records::Account, profile: &Profile) -> &'static str {
    let origin = profile.origin.as_ref();
    if origin.is_some_and(|origin| origin.distinguished_name.is_some()) {
        return "in its directory";
    }

    match &record.password {
        None if profile.invitation.is_some() => "none yet, invited",
        None => "none, only app passwords",
        Some(password) if password.hash.starts_with('{') => "imported, replaced at the next login",
        Some(password) if password.scram.is_some() => "set, works with PLAIN and SCRAM",
        Some(_) => "set, works with PLAIN only",
    }
}

fn disabled_feature_names(snapshot: &DirectorySnapshot, tenant: TenantId) -> Vec<&'static str> {
    let features = SelfService::ALL.iter();
    let turned_off = features.filter(|feature| !snapshot.allows(tenant, **feature));
    turned_off.map(|feature| feature.word()).collect()
}

/// Whether the caller may see where an account forwards its mail. The target may be a private address, so it is shown only to
/// callers who could learn it from `forwarding show` or `account exposure`.
fn may_see_forwarding(caller: &Caller, has_role: bool) -> bool {
    let has_scope = caller.scopes.has(Scope::MailRead) || caller.scopes.has(Scope::PasswordsWrite);
    match caller.reach {
        Reach::Server => has_scope && !is_shell_reader(caller),
        Reach::Tenant(_) | Reach::Domains(..) => has_scope && !has_role,
        Reach::Account(..) => caller.scopes.has(Scope::MailRead),
    }
}
