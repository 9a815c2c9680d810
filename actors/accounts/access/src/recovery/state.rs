//! What is known about the recovery of one account, the rules that follow from it, and the commit of a change.

use std::{sync::Arc, time::Duration};

use directory::{
    Directory, DirectorySnapshot, Resolution,
    accounts::{self, FoundAccount},
    commit,
    credentials::{CredentialRef, Ended, Purpose, provenance},
    current_snapshot, profiles,
};
use message::{AccountId, EmailAddress};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    apply::Rejected,
    command::{Batch, Command, IfUnchanged, Save},
    key::{
        self, Key,
        recovery::{RECOVERIES, RECOVERY_COUNTS},
    },
    propose::ProposeError,
    read::{self, outbound::saved},
    record::{
        access::Grant,
        recovery::{MailedLink, Recovery, RecoveryAddress},
    },
};

use super::{
    address::CONFIRMATION_LIFETIME,
    setter::{name_of_setter, setter_of},
};
use crate::postdated::is_postdated;
use crate::{CredentialSecret, invitation};

/// The most links of each kind per day, for a tenant whose tier sets no limit.
const DEFAULT_TENANT_LINKS: u32 = 1000;
/// How often the commit that counts a link is tried. An attempt fails only if another link of the tenant was counted meanwhile.
const COUNT_ATTEMPTS: usize = 64;
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// What a link does. The kinds are counted apart, so that new addresses cannot use up the resets.
#[derive(Clone, Copy)]
pub(super) enum LinkKind {
    Confirmation,
    Reset,
}

impl LinkKind {
    const fn counter_name(self) -> &'static str {
        match self {
            Self::Confirmation => "confirmations",
            Self::Reset => "resets",
        }
    }

    const fn fragment_name(self) -> &'static str {
        match self {
            Self::Confirmation => "recovery",
            Self::Reset => "reset",
        }
    }

    const fn daily_limit_of_account(self) -> u32 {
        match self {
            Self::Confirmation => 5,
            Self::Reset => 10,
        }
    }
}

/// A link that is not committed yet.
pub(super) struct NewLink {
    pub(super) url: String,
    pub(super) stored: MailedLink,
}

/// An account and its recovery record, read at one moment.
pub(super) struct RecoveryState {
    /// Limited to the account's tenant, whose audit log then has the changes.
    pub(super) context: AdminContext,
    pub(super) account: FoundAccount,
    /// The recovery record that the next commit writes.
    pub(super) recovery: Recovery,
    snapshot: Arc<DirectorySnapshot>,
    /// The addresses as they were read, each with the credential that has set it, if that is known.
    setters: Vec<(RecoveryAddress, Option<CredentialRef>)>,

    /// The digest of the [`guarded_keys`] as they were read.
    digest: [u8; 32],
}

fn guarded_keys(account: &FoundAccount) -> Vec<Key> {
    vec![
        key::directory::account(account.tenant, account.id),
        RECOVERIES.named(account.tenant, &account.id.to_string()),
    ]
}

fn addresses(recovery: &Recovery) -> impl Iterator<Item = &RecoveryAddress> {
    let pending = recovery.pending.as_ref().map(|pending| &pending.to);
    recovery.confirmed.iter().chain(pending)
}

pub(super) fn conflict() -> Problem {
    Problem::failed("the account was changed at the same time; try again")
}

impl RecoveryState {
    pub(super) async fn read(context: &AdminContext, address: &EmailAddress) -> Result<Self, Problem> {
        let mut account = accounts::find(context, address).await?;
        let snapshot = current_snapshot(context).await?;
        let of_tenant = context.of_tenant(Some(account.tenant));

        let reading = context.read(move |store| {
            // Read the account again from this snapshot, because the digest that detects concurrent changes must cover the same records
            // as the checks.
            let view = store.snapshot();
            account.record =
                read::directory::account(&view, account.tenant, account.id)?.ok_or_else(conflict)?;
            let recovery =
                saved(&view, &RECOVERIES, account.tenant, &account.id.to_string())?.unwrap_or_default();
            let mut setters = Vec::new();
            for to in addresses(&recovery) {
                setters.push((to.clone(), setter_of(&view, account.tenant, account.id, to)?));
            }

            let digest = IfUnchanged::digest_of(&guarded_keys(&account), &|key| Ok(view.get(key)?))
                .map_err(ProposeError::Rejected)?;

            Ok::<_, Problem>(Self {
                context: of_tenant,
                account,
                recovery,
                snapshot,
                setters,

                digest,
            })
        });
        reading.await
    }

    /// The state of the account that a code names, if that account may use links. The code itself is not checked.
    pub(super) async fn named_by(
        context: &AdminContext,
        code: &CredentialSecret,
    ) -> Result<Option<Self>, Problem> {
        let Some(id) = code
            .0
            .split('-')
            .next()
            .and_then(|id| id.parse::<AccountId>().ok())
        else {
            return Ok(None);
        };

        // Another node may just have made the link, or added a second factor.
        let directory = context.service::<Directory>()?;
        directory.catch_up().await?;
        let Some(address) = directory.snapshot().address(id).cloned() else {
            return Ok(None);
        };

        let state = Self::read(context, &address).await?;
        if state.check_account().await.is_err() {
            return Ok(None);
        }
        Ok(Some(state))
    }

    /// Fails with the reason if the account cannot reset its password by mail, whatever its recovery address is.
    pub(super) async fn check_account(&self) -> Result<(), Problem> {
        profiles::check_own_password(&self.context, &self.account).await?;
        if !self.context.config().auth.password_reset {
            return Err(Problem::failed(
                "this server does not let users reset their passwords (auth.password_reset)",
            ));
        }

        let address = self.account.record.address.shown();
        // Some providers send a random password with each user, who must nevertheless log in there.
        let origin = self
            .snapshot
            .profile(self.account.id)
            .and_then(|profile| profile.origin.as_ref());
        if origin.is_some_and(|origin| origin.source == "scim") {
            return Err(Problem::failed(format!(
                "{address} is managed by an identity provider; reset the password there"
            )));
        }
        if self.account.record.password.is_none() {
            return Err(Problem::failed(format!(
                "{address} has no password that could be reset"
            )));
        }
        if self.account.record.suspended.is_some() || self.snapshot.is_suspended(self.account.id) {
            return Err(Problem::failed(format!("{address} is suspended")));
        }
        Ok(())
    }

    /// Fails with the reason if no links may be mailed to this recovery address of the account.
    pub(super) fn check_address(&self, to: &RecoveryAddress) -> Result<(), Problem> {
        self.check_new_address(to)?;

        let known = self.setters.iter().find(|(address, _)| address == to);
        let Some((_, Some(setter))) = known else {
            return Ok(());
        };
        let purpose = Purpose::Takeover(self.account.id);
        match self
            .snapshot
            .check_credential(setter, purpose, self.context.clock.timestamp())
        {
            Ok(()) => Ok(()),
            Err(Ended::NotLoaded) => Err(directory::still_loading()),
            Err(_) => Err(Problem::failed(
                "the administrator who has set the recovery address has lost the right to, so it must be set again",
            )),
        }
    }

    /// Fails with the reason if the account cannot have this recovery address, whoever sets it.
    pub(super) fn check_new_address(&self, to: &RecoveryAddress) -> Result<(), Problem> {
        if !self.is_on_another_server(&to.address) {
            return Err(Problem::usage(
                "a recovery address must be at another provider, not on this server",
            ));
        }

        let role = self.role();
        if role.is_some() && role != to.role {
            return Err(Problem::failed(
                "the account has got a new role, so its recovery address must be set again",
            ));
        }
        Ok(())
    }

    /// The confirmed address, if it gets links.
    pub(super) fn usable_address(&self) -> Result<EmailAddress, Problem> {
        let Some(confirmed) = &self.recovery.confirmed else {
            return Err(Problem::failed("there is no confirmed recovery address"));
        };
        self.check_address(confirmed)?;
        Ok(confirmed.address.clone())
    }

    pub(super) fn is_on_another_server(&self, address: &EmailAddress) -> bool {
        address.domain().name().is_some()
            && matches!(
                self.snapshot.resolve(address),
                Resolution::Foreign | Resolution::Relay
            )
    }

    pub(super) fn role(&self) -> Option<Grant> {
        self.snapshot.access.roles.get(&self.account.id).cloned()
    }

    pub(super) fn has_totp(&self) -> bool {
        self.snapshot.access.second_factors.contains(&self.account.id)
    }

    fn password_digest(&self) -> [u8; 32] {
        let password = self.account.record.password.as_ref();
        blake3::hash(password.map_or("", |password| password.hash.as_str()).as_bytes()).into()
    }

    pub(super) fn is_live(&self, link: &MailedLink) -> bool {
        let clock = &self.context.clock;
        // No mailed link lasts longer than `CONFIRMATION_LIFETIME`, so a link that expires even later was made while the clock was ahead.
        let is_in_time =
            clock.timestamp() < link.expires && !is_postdated(link.expires - CONFIRMATION_LIFETIME, clock);
        is_in_time && link.password == self.password_digest()
    }

    pub(super) fn accepts(&self, link: &MailedLink, code: &CredentialSecret) -> bool {
        // Comparing `blake3::Hash` values takes constant time, so timing reveals nothing about the stored hash.
        blake3::Hash::from(code.hash()) == link.hash && self.is_live(link)
    }

    /// Makes a link, and counts it for the account.
    pub(super) fn new_link(&mut self, kind: LinkKind, lifetime: Duration) -> Result<NewLink, Problem> {
        let origin = invitation::origin(&self.context)
            .ok_or_else(|| Problem::failed("there is no listener with protocol = \"web\""))?;

        let now = self.context.clock.timestamp();
        let limit = kind.daily_limit_of_account();
        let count = match kind {
            LinkKind::Confirmation => &mut self.recovery.confirmations,
            LinkKind::Reset => &mut self.recovery.resets,
        };
        let Some(incremented) = count.incremented(now, limit) else {
            return Err(self.too_many_today("an account", limit));
        };
        *count = incremented;

        let code = CredentialSecret::generate(&format!("{}-", self.account.id));
        Ok(NewLink {
            url: format!("{origin}/account#{}={}", kind.fragment_name(), code.0),
            stored: MailedLink {
                hash: code.hash(),
                password: self.password_digest(),
                expires: now + lifetime,
            },
        })
    }

    fn too_many_today(&self, who: &str, limit: u32) -> Problem {
        let until_midnight = DAY_SECONDS - self.context.clock.timestamp().as_secs() % DAY_SECONDS;
        Problem::too_many(
            format!("{who} gets at most {limit} such links a day; try again tomorrow"),
            Duration::from_secs(until_midnight),
        )
    }

    /// Writes the record together with other commands. Returns false if the account or the record has changed since it was read.
    pub(super) async fn commit(&self, commands: Vec<Command>) -> Result<bool, Problem> {
        match commit(&self.context, self.guarded(commands)?).await {
            Ok(_) => Ok(true),
            Err(ProposeError::Rejected(Rejected::StateChanged)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Writes the record with the mails of a new link, and counts the link for the tenant.
    pub(super) async fn commit_link(&self, kind: LinkKind, mails: Vec<Command>) -> Result<(), Problem> {
        for _ in 0..COUNT_ATTEMPTS {
            let mut commands = vec![self.count_for_tenant(kind).await?];
            commands.extend_from_slice(&mails);

            match commit(&self.context, self.guarded(commands)?).await {
                Ok(_) => return Ok(()),
                Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
                Err(ProposeError::Rejected(Rejected::StateChanged)) => break,
                Err(error) => return Err(error.into()),
            }
        }
        Err(conflict())
    }

    async fn count_for_tenant(&self, kind: LinkKind) -> Result<Command, Problem> {
        let tenant = self.account.tenant;
        let config = self.context.config();
        let tier = self
            .snapshot
            .plan(tenant)
            .and_then(|plan| config.tier_of(plan.tier.as_deref()));
        let limit = match tier {
            Some(tier) if tier.password_resets > 0 => tier.password_resets,
            _ => DEFAULT_TENANT_LINKS,
        };

        let name = kind.counter_name();
        let old = self
            .context
            .node
            .read_saved(RECOVERY_COUNTS, tenant, name)
            .await?;
        let Some(new) = old
            .unwrap_or_default()
            .incremented(self.context.clock.timestamp(), limit)
        else {
            return Err(self.too_many_today("this organisation", limit));
        };
        let save = Save::new(&RECOVERY_COUNTS, tenant, name, &new)?.replacing(old.as_ref())?;
        Ok(Command::Save(save))
    }

    fn guarded(&self, mut commands: Vec<Command>) -> Result<Command, Problem> {
        let kept = Vec::from_iter(addresses(&self.recovery).map(|to| name_of_setter(self.account.id, to)));
        for (former, setter) in &self.setters {
            let name = name_of_setter(self.account.id, former);
            if setter.is_some() && !kept.contains(&name) {
                commands.push(provenance::removal(self.account.tenant, &name));
            }
        }

        let name = self.account.id.to_string();
        commands.push(Command::Save(Save::new(
            &RECOVERIES,
            self.account.tenant,
            &name,
            &self.recovery,
        )?));
        Ok(Command::IfUnchanged(Box::new(IfUnchanged {
            keys: guarded_keys(&self.account),
            digest: self.digest,
            command: Command::Batch(Batch(commands)),
        })))
    }
}
