//! What follows from a failed check, and the operations on the policy of a tenant.

use config::InboundAction;
use directory::{make, tenants::find};
use message::id::TenantId;
use operation_schema::{Problem, Spec, words::quoted};
use runtime::{
    admin::{AdminContext, Call, Changed, Operation},
    node::Node,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smtp::{SmtpReply, reply::table};
use store::{
    command::{Command, Save},
    key::{inbound::INBOUND_POLICIES, tenant::ONLY},
    record::inbound::InboundPolicy,
};

use crate::Screener;

/// The policy of a tenant that follows the configuration.
const DEFAULT: &str = "default";

/// A check that has not passed.
#[derive(Debug)]
pub(crate) struct FailedCheck {
    /// The action that the configuration section `inbound` sets for this check.
    pub(crate) action: InboundAction,
    /// The enhanced status code without its class.
    status: &'static str,
    pub(crate) why: String,
    /// False if the check might have passed with a working DNS.
    pub(crate) is_certain: bool,
}

impl FailedCheck {
    pub(crate) const fn new(action: InboundAction, status: &'static str, why: String) -> Self {
        Self {
            action,
            status,
            why,
            is_certain: true,
        }
    }

    pub(crate) fn refusal(&self) -> SmtpReply {
        match self.is_certain {
            true => SmtpReply::new(
                &format!("550 5.{}", self.status),
                &format!("Refused: {}", self.why),
            ),
            false => SmtpReply::new("451 4.4.3", &format!("DNS fails, try again later: {}", self.why)),
        }
    }
}

impl Screener {
    /// The action for a failed check: that of the tenant, or of the listener, or the configured one. The store is read only for
    /// mail that has failed a check.
    pub(crate) async fn action(
        &self,
        tenant: TenantId,
        configured: InboundAction,
    ) -> Result<InboundAction, SmtpReply> {
        if configured == InboundAction::Note {
            return Ok(configured);
        }
        let of_tenant = policy_of(&self.node, tenant).await.map_err(|why| {
            tracing::error!(target: "angarium::smtp", %tenant, %why, "cannot read the inbound policy");
            table::LOCAL_ERROR
        })?;
        Ok(of_tenant.or(self.policy).unwrap_or(configured))
    }
}

async fn policy_of(node: &Node, tenant: TenantId) -> Result<Option<InboundAction>, Problem> {
    let stored = node.read_saved(INBOUND_POLICIES, tenant, ONLY).await?;
    stored.map(|policy| parse(&policy.action)).transpose()
}

fn parse(word: &str) -> Result<InboundAction, Problem> {
    use InboundAction::{Junk, Note, Quarantine, Reject};
    let found = [Note, Junk, Quarantine, Reject]
        .into_iter()
        .find(|action| action.word() == word);
    found.ok_or_else(|| Problem::usage("the policy must be default, note, junk, quarantine or reject"))
}

/// Show what happens to mail for a tenant that fails DMARC or another check of its sender
#[derive(Deserialize, JsonSchema)]
pub struct InboundPolicyShow {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
}

/// The inbound policy of a tenant.
#[derive(Serialize, JsonSchema)]
pub struct InboundPolicyRow {
    /// note, junk, quarantine or reject; default if the configuration decides.
    policy: &'static str,
}

impl Operation for InboundPolicyShow {
    const SPEC: Spec = Spec::read("tenant policy show");
    type Answer = InboundPolicyRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<InboundPolicyRow, Problem> {
        let tenant = find(context, &self.tenant).await?.id;
        let policy = policy_of(context, tenant)
            .await?
            .map_or(DEFAULT, InboundAction::word);
        Ok(InboundPolicyRow { policy })
    }
}

/// Set what happens to mail for a tenant that fails DMARC or another check of its sender
#[derive(Deserialize, JsonSchema)]
pub struct InboundPolicySet {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
    /// note, junk, quarantine or reject; with default the configuration decides
    #[schemars(extend("enum" = ["default", "note", "junk", "quarantine", "reject"]))]
    policy: String,
}

impl Operation for InboundPolicySet {
    const SPEC: Spec = Spec::change("tenant policy set", "tenant policy set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (tenant, name) = (find(context, &self.tenant).await?.id, quoted(&self.tenant));
        let before = policy_of(context, tenant)
            .await?
            .map_or(DEFAULT, InboundAction::word);
        let save = match self.policy.as_str() {
            DEFAULT => Save::delete(&INBOUND_POLICIES, tenant, ONLY),
            word => {
                let action = parse(word)?.to_string();
                Save::new(&INBOUND_POLICIES, tenant, ONLY, &InboundPolicy { action })?
            }
        };
        let change = call.change(format!("set the inbound policy of {name} to {}", self.policy));
        make(
            change.undone_by(format!("tenant policy set {name} {before}")),
            context,
            Command::Save(save),
        )
        .await
    }
}
