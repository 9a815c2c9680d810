//! Restores one account or folder of a backup into a running server. It is an import, so nothing is doubled or overwritten.

mod connected;
mod extract;
mod masks;
mod meetings;

use std::sync::Arc;

use access::recovery::setter::{name_of_setter, setter_of};
use calendar_api::{FileToImport, ImportReport, import_file};
use directory::{
    accounts::{self, FoundAccount},
    commit, deleted, profiles,
};
use groupware::{
    DISPLAY_NAME, Groupware, GroupwareError,
    scheduling::{is_restoration_of, restoration_mark},
};
use import_files::{Folder, Mail};
use message::{
    AccountId, EmailAddress, TenantId,
    id::Id,
    mailbox::{MailboxName, SEPARATOR},
};
use operation_schema::{Exit, Problem, ProblemKind, Server, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{
        AddAppPassword, AddIdentity, ChangeScripts, Command, Save, ScriptChange, SetMailRules, SetProfile,
        SuspendAccount,
    },
    key::{
        access::SECOND_FACTORS, credential::PROVENANCES, logins::ACCOUNT_RESTRICTIONS, mailbox::MailboxKey,
        organisation::PROFILE_DETAILS, recovery::RECOVERIES, restriction::RESTRICTED_CREDENTIALS,
        retention::ACCOUNT_ERASURES,
    },
    read::{
        collection,
        mailbox::{self, ALL_UIDS},
        people, script,
    },
    record::{
        collection::{CollectionKind, ItemContent, TOP},
        credential::Provenance,
        people::Profile,
        script::MailRules,
    },
    view::View,
};
use supervision::blocking;

use self::extract::{Extract, Wanted};
use crate::{
    exporter::{Unreadable, read_text},
    import::{self, Importer},
    report::TransferReport,
};

/// Add what an account or one of its folders had in a backup and lacks now; an account that is gone is created again
#[derive(Deserialize, JsonSchema)]
pub struct AccountRestore {
    /// Its address in the backup
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Directory of the backups
    #[schemars(extend("format" = FILE))]
    directory: String,
    /// Name of the backup; the newest unless given
    name: Option<String>,
    /// Only this folder and those below it
    folder: Option<String>,
    /// Also if the address now belongs to another account than in the backup, whose owner then reads this mail
    #[serde(default)]
    into_other_account: bool,
}

impl Operation for AccountRestore {
    const SPEC: Spec = import::spec("account restore").on(Server::Running);
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let lock = context
            .try_lock("restore")
            .await?
            .ok_or_else(|| Problem::failed("another account is being restored"))?;
        let (address, folder) = (
            self.address.0,
            self.folder.as_deref().map(MailboxName::new).transpose()?,
        );
        let wanted = Wanted {
            directory: self.directory.into(),
            name: self.name,
            now: context.clock.timestamp(),
            address: address.clone(),
            folder: folder.clone(),
        };
        let (config, output) = (context.config(), call.output.clone());
        let (extract, mut old) = blocking(move || Extract::read(&config, &wanted, &output)).await?;
        let extract = Arc::new(extract);

        if context
            .read_saved(ACCOUNT_ERASURES, old.tenant, &old.id.to_string())
            .await?
            .is_some()
        {
            return Err(Problem::failed(format!("{address} was erased, which is final")));
        }
        // The person may have another address by now.
        let renamed = directory::current_snapshot(context)
            .await?
            .address(old.id)
            .cloned();
        let address = renamed.filter(|_| !self.into_other_account).unwrap_or(address);
        old.record.address = address.clone();

        let mut revived_access = None;
        match accounts::find(context, &address).await {
            Err(why) if matches!(why.kind, ProblemKind::NotFound) => {
                revived_access = Some(describe_revived_access(&address));
                let Changed { receipt, .. } = create_again(context, call, &extract, &old).await?;
                if call.is_dry_run {
                    return Ok(Changed {
                        receipt,
                        answer: None,
                    });
                }
            }
            Err(error) => return Err(error),
            Ok(found) if self.into_other_account || is_same_person(old.id, found.id) => {}
            Ok(_) => {
                return Err(Problem::failed(format!(
                    "{address} is another account than in the backup, and may be another person's; if its owner is to get that mail, allow restoring into another account (`--into-other-account`)"
                )));
            }
        }

        let account = accounts::find(context, &address).await?;
        if !call.is_dry_run && account.id != old.id && is_same_person(old.id, account.id) {
            masks::add(context, &extract, old.clone(), &account).await?;
        }
        if !call.is_dry_run && folder.is_none() {
            meetings::add(context, &extract, old.clone(), account).await?;
        }

        let source = format!("the backup {}", extract.name);
        let (at, by) = (context.clone(), call.clone());
        let work = async move |importer: &mut Importer| {
            let _lock = lock;
            if let Some(note) = revived_access {
                importer.report.note(note);
            }
            importer.is_placed = folder.is_some();
            add_mail(importer, &extract, &old, folder.as_ref()).await?;
            if folder.is_none() {
                add_items(&at, &by, &mut importer.report, &extract, &old).await?;
            }
            Ok(())
        };
        let Changed { receipt, answer } = import::run_or_plan(context, call, &address, source, work).await?;
        Ok(Changed {
            receipt,
            answer: answer.map(|(report, ())| report),
        })
    }

    fn exit(answer: &Self::Answer) -> Exit {
        TransferReport::exit(answer)
    }
}

/// The warning about the credentials that an account gets back from a backup. No store knows any more which of them were revoked before
/// the account was deleted, so the administrator has to decide.
fn describe_revived_access(address: &EmailAddress) -> String {
    format!(
        "the account was created again with the password, app passwords, second factor, forwarding and rules of the backup, \
         although some may have been ended since. After a break-in, run `account secure {}` now",
        directory::argument(address)
    )
}

fn is_same_person(in_backup: AccountId, now: AccountId) -> bool {
    now == in_backup || is_restoration_of(now, in_backup)
}

/// The passwords come back, so their networks and restrictions must come back too. The folders get new ids, so a restriction to
/// named folders no longer opens them.
fn limits_of_passwords(
    view: &View,
    (old_tenant, old_account): (TenantId, AccountId),
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<Command>, Problem> {
    let old_name = old_account.to_string();
    let name = account.to_string();

    let mut saves = Vec::new();
    if let Some(record) = store::read::record(view, &ACCOUNT_RESTRICTIONS.named(old_tenant, &old_name))? {
        saves.push(Save::new(&ACCOUNT_RESTRICTIONS, tenant, &name, &record)?);
    }
    if let Some(record) = store::read::record(view, &RESTRICTED_CREDENTIALS.named(old_tenant, &old_name))? {
        saves.push(Save::new(&RESTRICTED_CREDENTIALS, tenant, &name, &record)?);
    }
    Ok(saves.into_iter().map(Command::Save).collect())
}

/// Creates the account with its passwords, second factor, name, groups, limits, scripts and rules, in one command.
async fn create_again(
    context: &AdminContext,
    call: &Call,
    extract: &Arc<Extract>,
    old: &FoundAccount,
) -> Result<Changed, Problem> {
    directory::require_format_level(context).await?;
    let address = &old.record.address;
    if deleted::with_address(context, address)
        .await?
        .iter()
        .any(|it| it.id == old.id)
    {
        return Err(Problem::failed(format!(
            "{address} is only deleted; you can bring it back whole (`account undelete`)"
        )));
    }
    let (tenant, _) = directory::find_domain(context, accounts::domain_of_account(address)?).await?;
    let what = accounts::check_new(context, address, "account").await?;

    let mut create = accounts::new_account(context, tenant, address.clone(), old.record.password.clone());
    create.limits = old.state.limits;
    let fresh = create.account.id();
    create.account = AccountId::new(Id::compose(
        fresh.timestamp(),
        fresh.node(),
        restoration_mark(old.id),
    ));
    let (account, extract, old) = (create.account, Arc::clone(extract), old.clone());
    let read = context.read(move |_| {
        let view = extract.store.snapshot();
        let mut commands = vec![Command::CreateAccount(create)];
        commands.extend(recovery_address(&view, &old, tenant, account)?);
        commands.extend(connected::commands(&view, &old, tenant, account)?);
        let record = old.record;
        commands.extend(record.app_passwords.into_iter().map(|app_password| {
            Command::AddAppPassword(AddAppPassword {
                tenant,
                account,
                app_password,
            })
        }));
        commands.extend(record.identities.into_iter().map(|identity| {
            Command::AddIdentity(AddIdentity {
                tenant,
                account,
                identity,
            })
        }));

        if let Some(factor) =
            store::read::record(&view, &SECOND_FACTORS.named(old.tenant, &old.id.to_string()))?
        {
            commands.push(Command::Save(Save::new(
                &SECOND_FACTORS,
                tenant,
                &account.to_string(),
                &factor,
            )?));
        }
        if let Some(details) =
            store::read::record(&view, &PROFILE_DETAILS.named(old.tenant, &old.id.to_string()))?
        {
            let save = Save::new(&PROFILE_DETAILS, tenant, &account.to_string(), &details)?;
            commands.push(Command::Save(save));
        }
        commands.extend(limits_of_passwords(&view, (old.tenant, old.id), tenant, account)?);
        let after = Profile {
            invitation: None,
            ..people::profile(&view, old.tenant, old.id)?
        };
        commands.push(profiles::command(SetProfile {
            tenant,
            account,
            before: Profile::default(),
            after,
        }));
        let new = script::mail_rules(&view, old.tenant, old.id)?;
        commands.push(Command::SetMailRules(Box::new(SetMailRules {
            tenant,
            account,
            old: MailRules::default(),
            new,
        })));
        let list = script::script_list(&view, old.tenant, old.id)?;
        for name in list.names {
            let source = script::read_script(&view, old.tenant, old.id, &name)?.unwrap_or_default();
            let change = ScriptChange::Put {
                activate: list.active.as_ref() == Some(&name),
                name,
                source,
            };
            commands.push(Command::ChangeScripts(ChangeScripts {
                tenant,
                account,
                change,
            }));
        }

        let suspend = record.suspended.map(|it| SuspendAccount {
            tenant,
            account,
            refuses_mail: it.refuses_mail,
        });
        commands.extend(suspend.map(Command::SuspendAccount));
        Ok::<_, Problem>(commands)
    });

    let commands = read.await?;
    let at = context.clone();
    let address = address.clone();
    let work = async move {
        let handover = directory::succession::Handover::plan(&at, &address, None).await?;
        commit(&at, handover.batch_with(&at, commands).await?).await?;
        Ok(runtime::admin::Notes::from(handover.notes))
    };
    // A dry run shows only this text, so the text names the access that comes back.
    let revived = "with the passwords, second factor, forwarding and rules that it had then";
    call.change(format!("{what} as it is in the backup, {revived}"))
        .make(context, work)
        .await
}

async fn add_mail(
    importer: &mut Importer,
    extract: &Extract,
    old: &FoundAccount,
    top: Option<&MailboxName>,
) -> Result<(), Problem> {
    let view = extract.store.snapshot();
    for entry in extract.mailboxes(old, top)? {
        let (key, name) = (
            MailboxKey::new(old.tenant, old.id, entry.id),
            entry.mailbox.name.to_string(),
        );
        let levels = name.split(SEPARATOR).map(str::to_owned).collect();
        let folder = Folder {
            name,
            levels,
            special_use: entry.mailbox.special_use,
            is_subscribed: true,
        };
        importer.open(&folder).await?;

        let (keywords, mut messages) = (mailbox::keywords(&view, key)?, Vec::new());
        mailbox::each_message(&view, key, ALL_UIDS, |uid, message| messages.push((uid, message)))?;
        for (done, (uid, message)) in (0..).zip(messages) {
            importer.progress(&folder.name, done, entry.state.usage.messages)?;
            let place = format!("{}, UID {uid}", folder.name);
            let text = match read_text(&extract.store, &view, key, uid) {
                Ok(text) => text,
                Err(Unreadable::Outage(why)) => return Err(why.into()),
                Err(Unreadable::Damaged(why)) => {
                    importer.report.omit(place, why);
                    continue;
                }
            };

            let flags = keywords.flags(&message.flags);
            let mail = Mail {
                folders: vec![folder.clone()],
                place,
                identity: vec![
                    b"backup".to_vec(),
                    entry.id.as_bytes().to_vec(),
                    uid.get().to_be_bytes().to_vec(),
                ],
                flags: flags.system,
                keywords: flags
                    .keywords()
                    .iter()
                    .map(|keyword| keyword.as_str().to_owned())
                    .collect(),
                arrived: Some(message.internal_date),
                text,
            };
            importer.add_mail(mail).await?;
        }
    }
    Ok(())
}

/// Restores the events, tasks and contacts, each collection as one file.
async fn add_items(
    context: &AdminContext,
    call: &Call,
    report: &mut TransferReport,
    extract: &Extract,
    old: &FoundAccount,
) -> Result<(), Problem> {
    let account = accounts::find(context, &old.record.address).await?.id;
    let user = context
        .service::<Groupware>()?
        .user(account)
        .map_err(GroupwareError::problem)?;
    let mut defaults = user.collections().await.map_err(GroupwareError::problem)?;
    defaults.retain(|it| it.owner() == account && it.is_default());

    let (view, mut items) = (extract.store.snapshot(), ImportReport::default());
    for id in collection::list(&view, old.tenant, old.id)?.own {
        let key = MailboxKey::new(old.tenant, old.id, id);
        let Some((row, state)) = collection::collection(&view, key)?.filter(|(_, state)| state.items > 0)
        else {
            continue;
        };
        let place = row.properties.get(DISPLAY_NAME).unwrap_or(&row.name).clone();
        if matches!(row.kind, CollectionKind::Notes | CollectionKind::Files) {
            report.note(format!(
                "{place}: {} notes or files come back only with the whole store",
                state.items
            ));
            continue;
        }

        let mut data = Vec::new();
        for item in collection::items(&view, key, TOP) {
            match item?.content {
                ItemContent::Inline(text) => data.extend_from_slice(&text),
                ItemContent::Blob(blob) => {
                    data.extend_from_slice(&extract.store.blob_reader(old.tenant, &blob).whole(blob.octets)?)
                }
            }
            data.extend_from_slice(b"\r\n");
        }
        // The user may have chosen another default since the backup.
        let is_default_now = defaults
            .iter()
            .any(|it| it.kind == row.kind && it.name == row.name);
        let collection = (!is_default_now).then(|| place.clone());
        let file = FileToImport {
            place: place.clone(),
            collection,
            data: data.into(),
            dates: None,
        };
        import_file(context, call, &old.record.address, file, &mut items).await?;
        report.note(format!(
            "{place}: {} items were compared, and the missing ones added",
            state.items
        ));
    }

    if items.has_failures() {
        report.omit("calendars and contacts", serde_json::to_string(&items)?);
    }
    Ok(())
}

/// The commands that give a new account the confirmed recovery address from the backup, without any link. An address that an
/// administrator has set still depends on that administrator. Blocks.
fn recovery_address(
    backup: &store::view::View,
    old: &FoundAccount,
    tenant: message::TenantId,
    account: AccountId,
) -> Result<Vec<Command>, Problem> {
    let Some(mut recovery) =
        store::read::outbound::saved(backup, &RECOVERIES, old.tenant, &old.id.to_string())?
    else {
        return Ok(Vec::new());
    };
    recovery.pending = None;
    recovery.reset_links.clear();

    let mut saves = Vec::new();
    if let Some(to) = &mut recovery.confirmed {
        if to.set_by == Some(old.id) {
            to.set_by = Some(account);
        } else if let Some(credential) = setter_of(backup, old.tenant, old.id, to)? {
            let setter = Provenance {
                credential,
                expires: None,
            };
            saves.push(Save::new(
                &PROVENANCES,
                tenant,
                &name_of_setter(account, to),
                &setter,
            )?);
        }
    }
    saves.push(Save::new(&RECOVERIES, tenant, &account.to_string(), &recovery)?);
    Ok(saves.into_iter().map(Command::Save).collect())
}
