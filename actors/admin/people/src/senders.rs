//! Allowed and denied senders of the server, of a tenant and of an account.

use directory::{SenderScope, accounts, argument, tenants};
use message::{DomainName, EmailAddress};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::people::SENDER_RULES,
    record::policy::{SenderRules, SenderVerdict},
};

/// The most sender rules of the server, of a tenant or of an account. They are stored as one record, and kept in memory.
const MAX_RULES: usize = 5000;

/// An address or a domain, as rules are stored.
struct SenderPattern(String);

impl Word for SenderPattern {
    const FORMAT: &'static str = "sender";

    fn parse(word: &str) -> Result<Self, String> {
        let domain = word.trim_start_matches('*').trim_start_matches(['@', '.']);
        let pattern = if domain.contains('@') {
            EmailAddress::parse_utf8(word)
                .ok()
                .filter(|_| !word.contains('*'))
                .map(|address| address.lookup_key())
        } else {
            DomainName::parse_utf8(domain)
                .ok()
                .map(|domain| domain.as_str().to_owned())
        };
        pattern
            .map(Self)
            .ok_or_else(|| format!("{word:?} is neither an address nor a domain"))
    }
}

/// Whose rules a request is about.
struct Whose {
    scope: SenderScope,
    /// The name of the rules' owner, for the description of the change in the audit log.
    name: String,
    /// The fixed parts of a command line for these rules. The verb, such as `allow`, goes after the first part, and the sender after the
    /// second.
    words: (&'static str, String),
}

#[derive(Deserialize, JsonSchema)]
struct ServerOrTenant {
    /// For this tenant (default: yours, or for an operator the whole server)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl ServerOrTenant {
    async fn find(self, context: &AdminContext) -> Result<Whose, Problem> {
        let (scope, name, option) = match (self.tenant, context.store.tenant()) {
            (Some(name), _) => {
                let scope = SenderScope::Tenant(tenants::find(context, &name).await?.id);
                (
                    scope,
                    format!("the tenant {name}"),
                    format!(" --tenant {}", argument(&name)),
                )
            }
            (None, Some(own)) => {
                let record = context
                    .read(move |store| store::read::directory::tenant(&store.snapshot(), own))
                    .await?;
                let name = record.map(|tenant| tenant.name).unwrap_or_default();
                (
                    SenderScope::Tenant(own),
                    format!("the tenant {name}"),
                    format!(" --tenant {}", argument(&name)),
                )
            }
            (None, None) => (SenderScope::Server, "the server".to_owned(), String::new()),
        };
        Ok(Whose {
            scope,
            name,
            words: ("sender", option),
        })
    }
}

#[derive(Deserialize, JsonSchema)]
struct OneAccount {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl OneAccount {
    async fn find(self, context: &AdminContext) -> Result<Whose, Problem> {
        let account = accounts::find(context, &self.address).await?;
        Ok(Whose {
            scope: SenderScope::Account(account.tenant, account.id),
            name: account.record.address.to_string(),
            words: (
                "account sender",
                format!(" {}", argument(&account.record.address)),
            ),
        })
    }
}

const fn verb(verdict: Option<SenderVerdict>) -> &'static str {
    match verdict {
        Some(SenderVerdict::Allow) => "allow",
        Some(SenderVerdict::Deny) => "deny",
        None => "remove",
    }
}

impl Whose {
    async fn read(&self, context: &AdminContext) -> Result<Option<SenderRules>, Problem> {
        let (tenant, name) = self.scope.record();
        context.read_saved(SENDER_RULES, tenant, &name).await
    }

    async fn set(
        self,
        context: &AdminContext,
        call: &Call,
        sender: String,
        verdict: Option<SenderVerdict>,
    ) -> Result<Changed, Problem> {
        directory::require_format_level(context).await?;
        let before = self.read(context).await?;
        let SenderRules(mut rules) = before.clone().unwrap_or_default();
        let earlier =
            match verdict {
                Some(verdict) => rules.insert(sender.clone(), verdict),
                None => Some(rules.remove(&sender).ok_or_else(|| {
                    Problem::not_found(format!("{} has no rule about {sender}", self.name))
                })?),
            };
        if rules.len() > MAX_RULES {
            return Err(Problem::failed(format!(
                "{} has {MAX_RULES} rules about senders, which is the limit",
                self.name
            )));
        }

        let (tenant, name) = self.scope.record();
        let save = if rules.is_empty() {
            Save::delete(&SENDER_RULES, tenant, &name)
        } else {
            Save::new(&SENDER_RULES, tenant, &name, &SenderRules(rules))?
        };
        let ((first, second), noun) = (self.words, if verdict.is_some() { "" } else { "the rule about " });
        let change = call
            .change(format!(
                "{} {noun}the sender {sender} for {}",
                verb(verdict),
                self.name
            ))
            .undone_by(format!("{first} {}{second} {}", verb(earlier), argument(&sender)));
        directory::make(change, context, Command::Save(save.replacing(before.as_ref())?)).await
    }

    async fn list(self, context: &AdminContext) -> Result<Vec<SenderRow>, Problem> {
        let SenderRules(rules) = self.read(context).await?.unwrap_or_default();
        Ok(rules
            .into_iter()
            .map(|(sender, verdict)| SenderRow {
                sender,
                rule: verb(Some(verdict)),
            })
            .collect())
    }
}

macro_rules! changes {
    ($($(#[$doc:meta])+ $name:ident: $whose:ty, $command:literal, $undo:literal, $verdict:expr;)+) => {$(
        $(#[$doc])+
        #[derive(Deserialize, JsonSchema)]
        pub struct $name {
            #[serde(flatten)]
            whose: $whose,
            /// An address, or a domain, which includes its subdomains
            sender: Arg<SenderPattern>,
        }

        impl Operation for $name {
            const SPEC: Spec = Spec::change($command, $undo);
            type Answer = Changed;

            async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
                self.whose.find(context).await?.set(context, call, self.sender.0.0, $verdict).await
            }
        }
    )+};
}

changes! {
    /// Never treat the mail of a sender as junk if it is proven to be theirs, for the server or a tenant
    SenderAllow: ServerOrTenant, "sender allow", "sender remove", Some(SenderVerdict::Allow);
    /// Refuse the mail of a sender, for the server or a tenant
    SenderDeny: ServerOrTenant, "sender deny", "sender remove", Some(SenderVerdict::Deny);
    /// Remove the rule about a sender, for the server or a tenant
    SenderRemove: ServerOrTenant, "sender remove", "sender deny", None;
    /// Never treat the mail of a sender as junk if it is proven to be theirs, for an account
    AccountSenderAllow: OneAccount, "account sender allow", "account sender remove", Some(SenderVerdict::Allow);
    /// Refuse the mail of a sender, for an account
    AccountSenderDeny: OneAccount, "account sender deny", "account sender remove", Some(SenderVerdict::Deny);
    /// Remove the rule about a sender, for an account
    AccountSenderRemove: OneAccount, "account sender remove", "account sender deny", None;
}

/// A rule about a sender.
#[derive(Serialize, JsonSchema)]
pub struct SenderRow {
    sender: String,
    /// allow or deny.
    rule: &'static str,
}

/// List the allowed and denied senders of the server or a tenant
#[derive(Deserialize, JsonSchema)]
pub struct SenderList {
    #[serde(flatten)]
    whose: ServerOrTenant,
}

impl Operation for SenderList {
    const SPEC: Spec = Spec::read("sender list");
    type Answer = Vec<SenderRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        self.whose.find(context).await?.list(context).await
    }
}

/// List the allowed and denied senders of an account
#[derive(Deserialize, JsonSchema)]
pub struct AccountSenderList {
    #[serde(flatten)]
    whose: OneAccount,
}

impl Operation for AccountSenderList {
    const SPEC: Spec = Spec::read("account sender list").administrators();
    type Answer = Vec<SenderRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        self.whose.find(context).await?.list(context).await
    }
}
