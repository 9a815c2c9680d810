//! Accounts in CSV files: `account import`, and `account csv`, which writes the format that the import reads.

mod passwords;
mod proxy_addresses;
mod rows;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use directory::{current_snapshot, new_password};
use message::{AccountId, EmailAddress};
use operation_schema::{Exit, Problem, Scope, Spec, command::TEXT};
use runtime::admin::{AdminContext, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::Command,
    read::{directory as read, people},
    record::directory::AddressOwner,
};

use crate::{
    apply::{self, Feed},
    entry::Source,
    plan::Step,
    report::SyncReport,
};

/// Add and update accounts from a CSV file; a dry run shows the plan, and another run changes only what differs
#[derive(Deserialize, JsonSchema)]
pub struct AccountImport {
    /// Columns: address, and any of name, password, hash, quota, aliases, groups and status
    #[schemars(extend("format" = TEXT))]
    file: String,
    /// Leave out rows with a password that its owner could not choose, because it is short or easy to guess
    #[serde(default)]
    check_strength: bool,
}

impl Operation for AccountImport {
    const SPEC: Spec = Spec::permanent("account import", "account delete removes an account").input("file");
    type Answer = Changed<SyncReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        if !call.caller.scopes.has(Scope::PasswordsWrite) {
            return Err(Problem::not_allowed(
                "account import needs the scope passwords:write, too",
            ));
        }
        let policy = new_password::policy(context);
        let read = context.read(move |_| {
            let (mut entries, mut reading) =
                rows::entries(&self.file, self.check_strength.then_some(policy))?;
            reading.notes.extend(passwords::review(&mut entries, policy));
            Ok::<_, Problem>((entries, reading))
        });
        let (entries, reading) = read.await?;
        let feed = Arc::new(Feed {
            source: Source::File,
            entries,
        });
        let mut plan = apply::plan(context, &feed).await?;
        if call.caller.credential.is_some() {
            let mut checked_groups = HashSet::new();
            for step in std::mem::take(&mut plan.steps) {
                match check_rights(context, call, &step, &mut checked_groups).await {
                    Ok(()) => plan.steps.push(step),
                    Err(error) => plan.report.fail(&step.address.to_string(), &error.message),
                }
            }
        }

        let preview = plan.preview().after(reading.clone());
        let change = call.change(format!(
            "import a file that adds {} accounts and changes {}",
            preview.added,
            preview.changed + preview.suspended
        ));
        let change = change.touching(plan.steps.len());
        let at = context.clone();
        let work = async move { Ok(apply::apply(&at, plan).await?.after(reading)) };
        let Changed { receipt, answer } = change.make(context, work).await?;
        Ok(Changed {
            receipt,
            answer: answer.or(Some(preview)),
        })
    }

    fn exit(answer: &Self::Answer) -> Exit {
        SyncReport::exit(answer)
    }
}

/// Checks that the caller of an import could also make this change through the REST route for a single account. `checked_groups` has
/// the groups that were checked already.
async fn check_rights(
    context: &AdminContext,
    call: &Call,
    step: &Step,
    checked_groups: &mut HashSet<AccountId>,
) -> Result<(), Problem> {
    access::check_rank(context, &call.caller, &step.address)?;

    for command in &step.commands {
        let Command::SetProfile(set) = command else {
            continue;
        };
        for group in set.after.groups.difference(&set.before.groups) {
            if !checked_groups.contains(group) {
                access::joining::check_joining(context, call, step.tenant, *group).await?;
                checked_groups.insert(*group);
            }
        }
    }
    Ok(())
}

/// Print the accounts as CSV, which account import reads
#[derive(Deserialize, JsonSchema)]
pub struct AccountCsv {
    /// With the hashes of their passwords; only on the command line
    #[serde(default)]
    hashes: bool,
}

/// A CSV file.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-document" = "csv"))]
pub struct CsvText {
    csv: String,
}

impl Operation for AccountCsv {
    const SPEC: Spec = Spec::read("account csv").administrators();
    type Answer = CsvText;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<CsvText, Problem> {
        if self.hashes && call.caller.credential.is_some() {
            return Err(Problem::not_allowed(
                "only administrators of this machine can export hashes",
            ));
        }
        let snapshot = current_snapshot(context).await?;

        let read = context.read(move |store| {
            let (view, mut lines) = (store.snapshot(), Vec::new());
            for (tenant, _) in read::tenants(&view)? {
                let (mut aliases, mut accounts) = (HashMap::<String, Vec<EmailAddress>>::new(), Vec::new());
                read::addresses(&view, tenant, |known| {
                    if let AddressOwner::Alias(targets) = &known.owner
                        && let [only] = &targets[..]
                    {
                        aliases.entry(only.lookup_key()).or_default().push(known.address);
                    }
                })?;
                read::accounts(&view, tenant, |entry| accounts.push((entry.id, entry.account)))?;

                for (id, account) in accounts {
                    let profile = people::profile(&view, tenant, id)?;
                    if profile.group.is_some() {
                        continue;
                    }
                    let quota = read::account_state(&view, tenant, id)?.and_then(|state| state.limits.octets);
                    let cells = line([
                        account.address.shown().to_string(),
                        profile.name,
                        account
                            .password
                            .filter(|_| self.hashes)
                            .map(|password| password.hash)
                            .unwrap_or_default(),
                        quota
                            .map(|bytes| config::ByteSize::bytes(bytes).to_string())
                            .unwrap_or_default(),
                        joined(aliases.get(&account.address.lookup_key()).into_iter().flatten()),
                        joined(profile.groups.iter().filter_map(|group| snapshot.address(*group))),
                    ]);
                    lines.push((cells, account.suspended.is_some()));
                }
            }
            lines.sort_unstable();
            Ok::<_, Problem>(lines)
        });
        let lines = read.await?;

        // The status column is written only if an account is suspended, so that programs that expect six columns keep working.
        let has_status = lines.iter().any(|(_, is_suspended)| *is_suspended);
        let mut csv = "address,name,hash,quota,aliases,groups".to_owned();
        csv += if has_status { ",status\n" } else { "\n" };
        for (cells, is_suspended) in lines {
            csv += &cells;
            if has_status {
                csv += if is_suspended { ",suspended" } else { ",active" };
            }
            csv.push('\n');
        }
        Ok(CsvText { csv })
    }
}

fn joined<'a>(addresses: impl Iterator<Item = &'a EmailAddress>) -> String {
    let mut texts = Vec::from_iter(addresses.map(|address| address.shown().to_string()));
    texts.sort_unstable();
    texts.join(" ")
}

fn line(cells: [String; 6]) -> String {
    let cell = |text: String| {
        // Prefix an apostrophe to a text that a spreadsheet would otherwise run as a formula.
        let text = if text.starts_with(['=', '+', '-', '@']) {
            format!("'{text}")
        } else {
            text
        };
        if text.contains([',', ';', '"', '\t']) {
            format!("\"{}\"", text.replace('"', "\"\""))
        } else {
            text
        }
    };
    cells.map(cell).join(",")
}
