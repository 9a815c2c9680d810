//! Operations that turn masked addresses, connected accounts, sending through other providers and AI assistants off and on for a
//! tenant.

use directory::{DirectorySnapshot, current_snapshot};
use message::TenantId;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::{fetching::CONNECTED_ACCOUNTS, masks::MASKS, organisation::SELF_SERVICE_RULES},
    read::outbound::saved_after,
    record::{assistant::ASSISTANT_FORMAT_LEVEL, organisation::SelfService},
    view::View,
};

use super::refresh_open_apps;
use crate::retention::{Edited, TenantChoice};

/// Whether a feature is allowed.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Switch {
    On,
    Off,
}

impl Switch {
    const fn on_if(is_on: bool) -> Self {
        if is_on { Self::On } else { Self::Off }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Off => "off",
        }
    }
}

/// Show whether users can have masked addresses, connected accounts and AI assistants, and send through other providers
#[derive(Deserialize, JsonSchema)]
pub struct SelfServiceShow {
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// A feature that an organisation can turn off.
#[derive(Serialize, JsonSchema)]
pub struct SelfServiceRow {
    /// One of masks, connected_accounts, provider_sending and assistants.
    feature: &'static str,
    /// What applies to users. Sending through providers is also off while connected accounts are. Assistants also need
    /// the setting web.mcp.
    state: Switch,
    /// What the tenant's tier allows.
    tier: Switch,
    /// What the tenant itself has set.
    tenant: Switch,
}

impl Operation for SelfServiceShow {
    const SPEC: Spec = Spec::read("self-service show");
    type Answer = Vec<SelfServiceRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let tenant = self.tenant.find(context).await?;
        let rule = Edited::read(context, tenant, &SELF_SERVICE_RULES).await?.after;
        let directory = current_snapshot(context).await?;

        let rows = SelfService::ALL.iter().map(|&feature| SelfServiceRow {
            feature: feature.word(),
            state: Switch::on_if(directory.allows(tenant, feature)),
            tier: Switch::on_if(directory.tier_allows(tenant, feature)),
            tenant: Switch::on_if(!rule.turned_off.contains(&feature)),
        });
        Ok(rows.collect())
    }
}

/// Turn masked addresses, connected accounts, sending through other providers or AI assistants off or on for a tenant; nothing is deleted
#[derive(Deserialize, JsonSchema)]
pub struct SelfServiceSet {
    /// Making masked addresses and sending from them; existing ones receive mail in either case
    masks: Option<Switch>,
    /// Connecting accounts at other providers, and fetching their mail
    connected_accounts: Option<Switch>,
    /// Sending through the outgoing server of a connected account
    provider_sending: Option<Switch>,
    /// Using AI assistants through /mcp, if the setting web.mcp is on
    assistants: Option<Switch>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl SelfServiceSet {
    /// The features that the request names.
    fn wanted(&self) -> Result<Vec<(SelfService, Switch)>, Problem> {
        let options = [
            (SelfService::Masks, self.masks),
            (SelfService::ConnectedAccounts, self.connected_accounts),
            (SelfService::ProviderSending, self.provider_sending),
            (SelfService::Assistants, self.assistants),
        ];
        let wanted = Vec::from_iter(
            options
                .into_iter()
                .filter_map(|(feature, switch)| Some((feature, switch?))),
        );
        if wanted.is_empty() {
            return Err(Problem::usage(
                "name what to turn off or on (`--masks`, `--connected-accounts`, `--provider-sending` or `--assistants`)",
            ));
        }
        Ok(wanted)
    }
}

impl Operation for SelfServiceSet {
    const SPEC: Spec = Spec::change("self-service set", "self-service set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let wanted = self.wanted()?;
        let tenant = self.tenant.find(context).await?;
        directory::require_level(context, directory::SELF_SERVICE_RULE_FORMAT_LEVEL).await?;
        if self.assistants.is_some() {
            directory::require_level(context, ASSISTANT_FORMAT_LEVEL).await?;
        }
        let before = current_snapshot(context).await?;
        let mut rule = Edited::read(context, tenant, &SELF_SERVICE_RULES).await?;

        let mut steps = Vec::new();
        let mut undo_options = Vec::new();
        for &(feature, switch) in &wanted {
            let previous = Switch::on_if(!rule.after.turned_off.contains(&feature));
            if switch == Switch::On {
                require_tier_allows(&before, tenant, feature)?;
                rule.after.turned_off.remove(&feature);
            } else {
                rule.after.turned_off.insert(feature);
            }
            if switch != previous {
                steps.push(format!("turn {} {}", switch.word(), feature.description()));
                undo_options.push(format!(
                    "--{} {}",
                    feature.word().replace('_', "-"),
                    previous.word()
                ));
            }
        }

        let mut notes = Vec::new();
        let has_connected_accounts = !rule.after.turned_off.contains(&SelfService::ConnectedAccounts);
        if self.provider_sending == Some(Switch::On) && !has_connected_accounts {
            notes.push("nothing is sent through other providers while connected accounts are off".to_owned());
        }
        if self.assistants == Some(Switch::On) && !context.config().web.mcp {
            notes.push("no assistant can connect while the setting web.mcp is off".to_owned());
        }
        if steps.is_empty() {
            return Ok(Changed {
                receipt: None,
                answer: Some(Notes::from(notes)),
            });
        }

        let usage = context
            .read(move |store| Usage::count(&store.snapshot(), tenant))
            .await?;
        let undo = format!("self-service set {}{}", undo_options.join(" "), rule.option);
        let mut changed = rule
            .save(call.change(steps.join(", and ")).undone_by(undo))
            .await?;
        refresh_open_apps(context, call, tenant).await?;

        // Base the remarks in the answer on what is now enforced, which also depends on the tier and on the other features.
        let after = current_snapshot(context).await?;
        for &feature in SelfService::ALL {
            let is_allowed = after.allows(tenant, feature);
            if is_allowed != before.allows(tenant, feature) {
                notes.extend(usage.effect(feature, Switch::on_if(is_allowed)));
            }
        }
        if let Some(answer) = &mut changed.answer {
            answer.notes = notes;
        }
        Ok(changed)
    }
}

fn require_tier_allows(
    directory: &DirectorySnapshot,
    tenant: TenantId,
    feature: SelfService,
) -> Result<(), Problem> {
    if !directory.tier_allows(tenant, feature) {
        let reason = format!(
            "the tier of the tenant does not allow {}; an operator can change the tier",
            feature.description()
        );
        return Err(Problem::not_allowed(reason).in_field(feature.word()));
    }
    Ok(())
}

/// How many masked addresses, connected accounts and other self-service features the users of a tenant have set up.
#[derive(Default)]
struct Usage {
    masks: usize,
    connected_accounts: usize,
    outgoing_servers: usize,
}

impl Usage {
    /// Counts what the users of a tenant have set up. Blocks.
    fn count(view: &View, tenant: TenantId) -> Result<Self, Problem> {
        let mut usage = Self::default();
        for row in saved_after(view, &MASKS, tenant, None) {
            row?;
            usage.masks += 1;
        }
        for row in saved_after(view, &CONNECTED_ACCOUNTS, tenant, None) {
            let (_, sources) = row?;
            usage.connected_accounts += sources.0.len();
            usage.outgoing_servers += sources
                .0
                .iter()
                .filter(|source| source.send_through.is_some())
                .count();
        }
        Ok(usage)
    }

    /// A note on how turning a feature on or off affects what users have already set up. `None` if they have set up nothing.
    fn effect(&self, feature: SelfService, switch: Switch) -> Option<String> {
        let (count, if_off, if_on) = match feature {
            SelfService::Masks => (
                self.masks,
                "masked addresses that are kept for receiving, but can no longer send",
                "masked addresses that can send again",
            ),
            SelfService::ConnectedAccounts => (
                self.connected_accounts,
                "connected accounts that are kept, but no longer fetched",
                "connected accounts that are fetched again, unless they are paused",
            ),
            SelfService::ProviderSending => (
                self.outgoing_servers,
                "connected accounts that can no longer send",
                "connected accounts that can send again",
            ),
            _ => return None,
        };
        if count == 0 {
            return None;
        }

        let things = if switch == Switch::On { if_on } else { if_off };
        Some(format!("{things}: {count}"))
    }
}
