//! `account set`: bans an account from sending, and limits its password to certain networks.

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::logins::ACCOUNT_RESTRICTIONS,
    read::{self, ReadError, directory},
    record::{
        ban::Network,
        credential::Fingerprint,
        directory::AppPassword,
        logins::{AccountRestrictions, LOGINS_FORMAT_LEVEL},
    },
    view::View,
};

use crate::{account_lookup::find, argument, commit, require_level};

/// The reason that is given when mail is refused because its account is banned from sending.
pub const SENDING_BANNED: &str = "an administrator has banned this account from sending";

/// The most networks to which one password can be limited. Each login compares the client's IP address with all of them.
const MAX_NETWORKS: usize = 64;

/// Whether an account may send.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Sending {
    Allowed,
    Banned,
}

impl Sending {
    pub(crate) const fn of(is_banned: bool) -> Self {
        if is_banned { Self::Banned } else { Self::Allowed }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Banned => "banned",
        }
    }
}

/// A list of IP networks, written as one argument with commas between them. An empty argument is the empty list.
pub(crate) struct Networks(pub(crate) Vec<Network>);

impl Word for Networks {
    const FORMAT: &'static str = "networks";

    fn parse(word: &str) -> Result<Self, String> {
        if word.trim().is_empty() {
            return Ok(Self(Vec::new()));
        }

        let mut networks = Vec::new();
        for part in word.split(',').map(str::trim) {
            let network = part.parse().map_err(|error| format!("{part:?}: {error}"))?;
            if !networks.contains(&network) {
                networks.push(network);
            }
            if networks.len() > MAX_NETWORKS {
                return Err(format!("a password can have at most {MAX_NETWORKS} networks"));
            }
        }
        Ok(Self(networks))
    }
}

fn join_with_commas(networks: &[Network]) -> String {
    Vec::from_iter(networks.iter().map(ToString::to_string)).join(",")
}

/// The state of an account's restrictions record at the time when it was read.
enum StoredRestrictions {
    Nothing,
    Record(AccountRestrictions),
    Damaged,
}

/// A pending change of an account's restrictions. The store rejects its command if somebody else changes the restrictions first.
pub(crate) struct RestrictionEdit {
    tenant: TenantId,
    account: AccountId,
    before: StoredRestrictions,
    after: AccountRestrictions,
}

impl RestrictionEdit {
    /// Reads an account's restrictions in order to change them. Fails if their record is damaged, because a new record would lift
    /// the restrictions that the damaged record held.
    pub(crate) async fn begin(
        context: &AdminContext,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Self, Problem> {
        let edit = Self::begin_ignoring_damage(context, tenant, account).await?;
        if matches!(edit.before, StoredRestrictions::Damaged) {
            return Err(Problem::failed(DAMAGED_RECORD_MESSAGE));
        }
        Ok(edit)
    }

    /// Reads an account's restrictions in order to change them. A damaged record counts as having no restrictions.
    async fn begin_ignoring_damage(
        context: &AdminContext,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Self, Problem> {
        require_level(context, LOGINS_FORMAT_LEVEL).await?;
        context
            .read(move |store| Self::read(&store.snapshot(), tenant, account))
            .await
    }

    /// Reads an account's restrictions from a view of the store. Does blocking I/O.
    fn read(view: &View, tenant: TenantId, account: AccountId) -> Result<Self, Problem> {
        let key = ACCOUNT_RESTRICTIONS.named(tenant, &account.to_string());
        let before = match read::record(view, &key) {
            Ok(Some(record)) => StoredRestrictions::Record(record),
            Ok(None) => StoredRestrictions::Nothing,
            Err(ReadError::Damaged(_)) => StoredRestrictions::Damaged,
            Err(error) => return Err(error.into()),
        };
        let mut after = match &before {
            StoredRestrictions::Record(record) => record.clone(),
            StoredRestrictions::Nothing | StoredRestrictions::Damaged => AccountRestrictions::default(),
        };

        // Drop the allowed networks of app passwords that were removed. That is safe because a password and its networks are committed
        // together, so this snapshot of the store has either both or neither.
        let record = directory::account(view, tenant, account)?;
        let record = record.ok_or_else(|| Problem::not_found("the account has just been deleted"))?;
        let existing = Vec::from_iter(
            record
                .app_passwords
                .iter()
                .map(|password| Fingerprint::of(&password.hash)),
        );
        after
            .app_password_networks
            .retain(|(fingerprint, _)| existing.contains(fingerprint));

        Ok(Self {
            tenant,
            account,
            before,
            after,
        })
    }

    pub(crate) fn limit_app_password(&mut self, password: &AppPassword, networks: Vec<Network>) {
        self.after
            .app_password_networks
            .push((Fingerprint::of(&password.hash), networks));
    }

    pub(crate) fn command(&self) -> Result<Command, Problem> {
        let name = self.account.to_string();
        let save = if self.after == AccountRestrictions::default() {
            Save::delete(&ACCOUNT_RESTRICTIONS, self.tenant, &name)
        } else {
            Save::new(&ACCOUNT_RESTRICTIONS, self.tenant, &name, &self.after)?
        };

        Ok(Command::Save(match &self.before {
            StoredRestrictions::Nothing => save.replacing::<AccountRestrictions>(None)?,
            StoredRestrictions::Record(record) => save.replacing(Some(record))?,
            StoredRestrictions::Damaged => save,
        }))
    }
}

const DAMAGED_RECORD_MESSAGE: &str =
    "the restrictions of this account are damaged; replace them by giving both options of `account set`";

/// Ban an account from sending, or limit its password to certain networks; what is not given stays as it is
#[derive(Deserialize, JsonSchema)]
pub struct AccountSet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// With banned, the account still logs in and receives mail, but what it sends is refused
    sending: Option<Sending>,
    /// The only networks from which its password works, such as 127.0.0.0/8,::1; "" allows all again
    password_networks: Option<Arg<Networks>>,
}

impl Operation for AccountSet {
    const SPEC: Spec = Spec::change("account set", "account set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        if self.sending.is_none() && self.password_networks.is_none() {
            return Err(Problem::usage(
                "nothing to change: give `--sending` or `--password-networks`",
            ));
        }

        let account = find(context, &self.address).await?;
        let address = &account.record.address;
        if crate::profiles::read(context, account.tenant, account.id)
            .await?
            .group
            .is_some()
        {
            return Err(Problem::failed(format!(
                "{address} is a group; its members log in and send as themselves"
            )));
        }

        let mut edit = if self.sending.is_some() && self.password_networks.is_some() {
            RestrictionEdit::begin_ignoring_damage(context, account.tenant, account.id).await?
        } else {
            RestrictionEdit::begin(context, account.tenant, account.id).await?
        };
        let mut notes = Vec::new();
        if matches!(edit.before, StoredRestrictions::Damaged) {
            notes.push(
                "the earlier restrictions were damaged, so app passwords that had networks now work from all"
                    .to_owned(),
            );
        }

        let mut effects = Vec::new();
        let mut undo = format!("account set {}", argument(address));
        if let Some(sending) = self.sending {
            undo += &format!(" --sending {}", Sending::of(edit.after.is_sending_banned).word());
            edit.after.is_sending_banned = sending == Sending::Banned;

            if edit.after.is_sending_banned {
                effects.push(format!("ban {address} from sending"));
                notes.push(format!(
                    "its queued mail still leaves, and its forwarding and automatic replies go on; after a break-in, also run `account secure {}`",
                    argument(address)
                ));
            } else {
                effects.push(format!("allow {address} to send"));
            }
        }

        if let Some(Arg(Networks(networks))) = self.password_networks {
            undo += &format!(
                " --password-networks {}",
                argument(&join_with_commas(&edit.after.password_networks))
            );

            if networks.is_empty() {
                effects.push(format!("let the password of {address} work from all networks"));
            } else {
                effects.push(format!(
                    "let the password of {address} work only from {}",
                    join_with_commas(&networks)
                ));
                notes.push("this applies to new logins with that password; open sessions, app passwords and passkeys go on".to_owned());
            }
            edit.after.password_networks = networks;
        }

        let command = edit.command()?;
        let work_context = context.clone();
        let work = async move {
            commit(&work_context, command).await?;
            Ok(Notes::from(notes))
        };
        call.change(effects.join(", and "))
            .undone_by(undo)
            .make(context, work)
            .await
    }
}
