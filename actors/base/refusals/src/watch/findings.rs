//! Finds the noted refusals whose cause is still there, and the command that mends each.

use std::{collections::BTreeMap, net::IpAddr};

use auth::LoginName;
use directory::{DirectorySnapshot, Resolution, argument, rename::former_holders};
use message::{AccountId, Domain, EmailAddress, Timestamp};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::view::View;

use super::record::{FailedLogin, OldLogin, OldRecipient, Record, Tally, is_lost};
use crate::Refusals;

/// What has been refused since a migration with `adopt`, although it worked on the old server.
#[non_exhaustive]
pub struct WatchReport {
    /// When the watch ends.
    pub end: Timestamp,
    /// The number of login names that are watched.
    pub logins: usize,
    /// The number of recipients that are watched.
    pub recipients: usize,
    /// The findings: logins first, then recipients, each in alphabetical order.
    pub findings: Vec<Finding>,
}

/// A login or a recipient that worked on the old site, was refused here, and would be refused again.
#[non_exhaustive]
pub struct Finding {
    /// A unique key of the finding, such as `login/carol`.
    pub object: String,
    /// The heading under which `today` shows the finding.
    pub what: String,
    /// The cause and the remedy, then the last refusal.
    pub why: String,
    /// The shell command that fixes the cause.
    pub command: String,
}

/// A cause in words, and the command that mends it.
type Remedy = (String, String);

/// The present address of each renamed account, by its address on the old site.
type Renames = BTreeMap<String, String>;

impl WatchReport {
    /// This node's report on refusals since a migration; `None` if no migration is being watched.
    ///
    /// # Errors
    /// When the file of the watch cannot be read.
    pub async fn of(context: &AdminContext) -> Result<Option<Self>, Problem> {
        let refusals = context.service::<Refusals>()?.clone();
        let directory = directory::snapshot_so_far(context).await?;
        let default_domain = context.config().auth.default_domain.clone().map(Domain::Name);
        let now = context.clock.earliest();

        let report = context.read(move |store| {
            let watch = &refusals.0.watch;
            watch.load()?;

            let record = watch.record.lock();
            let Some(record) = record.as_ref().filter(|record| now < record.end()) else {
                return Ok(None);
            };
            let renames = find_renames(record, &directory, &store.snapshot())?;
            Ok::<_, Problem>(Some(Self::new(
                record,
                &directory,
                &renames,
                default_domain.as_ref(),
                now,
            )))
        });
        report.await
    }

    fn new(
        record: &Record,
        directory: &DirectorySnapshot,
        renames: &Renames,
        default_domain: Option<&Domain>,
        now: Timestamp,
    ) -> Self {
        let mut findings = Vec::new();
        for (key, failures) in &record.failed_logins {
            if let Some(login) = record.logins.get(key) {
                let name = LoginName::new(login.name.as_str(), default_domain);
                findings.extend(login_finding(login, &name, failures, directory, renames, now));
            }
        }
        for (key, tally) in &record.refused_on_port_25 {
            if let Some(login) = record.logins.get(key) {
                findings.push(port_25_finding(login, tally));
            }
        }
        for (key, tally) in &record.refused_recipients {
            if let Some(recipient) = record.recipients.get(key) {
                findings.extend(recipient_finding(recipient, tally, directory, renames));
            }
        }

        Self {
            end: record.end(),
            logins: record.logins.len(),
            recipients: record.recipients.len(),
            findings,
        }
    }
}

/// Finds the current addresses of refused accounts that were renamed. Advising to add such an account again would give its user an
/// empty mailbox. Blocks.
fn find_renames(record: &Record, directory: &DirectorySnapshot, view: &View) -> Result<Renames, Problem> {
    let mut accounts: Vec<&String> = Vec::new();
    for key in record.failed_logins.keys() {
        accounts.extend(record.logins.get(key).map(|login| &login.account));
    }
    for key in record.refused_recipients.keys() {
        if let Some(recipient) = record.recipients.get(key) {
            accounts.extend(&recipient.targets);
        }
    }

    let mut renames = Renames::new();
    for account in accounts {
        let Ok(address) = EmailAddress::parse_utf8(account) else {
            continue;
        };
        let tenant = address
            .domain()
            .name()
            .and_then(|name| directory.tenant_of_domain(name));
        let has_new_holder = directory.account(&address.lookup_key()).is_some();
        let Some(tenant) = tenant.filter(|_| !has_new_holder) else {
            continue;
        };

        // If several accounts have had this address, the earliest is the account that was migrated from the old server.
        let mut holders = former_holders(view, tenant, &address)?;
        holders.sort_by_key(|holder| holder.until);
        if let Some(present) = holders
            .iter()
            .find_map(|holder| directory.address(holder.account))
        {
            renames.insert(account.clone(), present.to_string());
        }
    }
    Ok(renames)
}

fn login_finding(
    login: &OldLogin,
    name: &LoginName,
    failures: &[FailedLogin],
    directory: &DirectorySnapshot,
    renames: &Renames,
    now: Timestamp,
) -> Option<Finding> {
    // While the directory loads, every name looks unknown.
    if !directory.knows_login(name.key()) {
        return None;
    }
    let account = directory.account_of_login(name);
    if account.is_some_and(|account| directory.is_suspended(account)) {
        return None;
    }

    // The failures from before a change of the password say nothing about the new one.
    let password = account.and_then(|account| directory.password_fingerprint(account));
    let mut current = failures.iter().filter(|failure| failure.password == password);
    let mut tally = current.next()?.tally;
    tally.count = current.fold(tally.count, |count, failure| {
        count.saturating_add(failure.tally.count)
    });

    let (cause, command) = match account {
        None => remedy_for_name(login, directory, renames),
        Some(account) => remedy_for_password(account, tally.client, directory, now)?,
    };
    Some(Finding {
        object: format!("login/{}", login.name),
        what: format!(
            "The login {} worked on the old server, and is refused here",
            login.name
        ),
        why: format!("{cause} {}", describe(&tally)),
        command,
    })
}

fn remedy_for_name(login: &OldLogin, directory: &DirectorySnapshot, renames: &Renames) -> Remedy {
    let account = renames.get(&login.account).unwrap_or(&login.account);
    if directory
        .account_of_login(&LoginName::new(account.as_str(), None))
        .is_none()
    {
        return (
            format!("There is no account {account}. If it was deleted, use account undelete instead."),
            format!("account add {}", argument(account)),
        );
    }

    (
        format!("It belonged to {account}, which does not have this login name."),
        format!(
            "account login-name add {} {}",
            argument(account),
            argument(&login.name)
        ),
    )
}

fn remedy_for_password(
    account: AccountId,
    client: IpAddr,
    directory: &DirectorySnapshot,
    now: Timestamp,
) -> Option<Remedy> {
    let address = argument(&directory.address(account)?.shown());

    let (cause, command) = if directory.password_fingerprint(account).is_none() {
        (
            "The account has no password.",
            format!("account password {address}"),
        )
    } else if directory.needs_app_password(account, now) {
        (
            "The account has a second factor, so its mail clients need an app password.",
            format!("account app-password add {address} mail-client"),
        )
    } else if !directory.password_works_from(account, None, client) {
        (
            "The password of the account is limited to other networks.",
            format!("account set {address} --password-networks NETWORKS"),
        )
    } else {
        (
            "A client that logged in there gives a password that the account does not accept.",
            format!("account password {address}"),
        )
    };
    Some((cause.to_owned(), command))
}

fn port_25_finding(login: &OldLogin, tally: &Tally) -> Finding {
    Finding {
        object: format!("port-25/{}", login.name),
        what: format!(
            "A client of {} logged in on port 25 of the old server, and cannot send here",
            login.name
        ),
        why: format!(
            "Port 25 takes no logins. Set the client to port 587 with STARTTLS, or to port 465 with TLS. {}",
            describe(tally)
        ),
        command: format!("account history {}", argument(&login.account)),
    }
}

fn recipient_finding(
    recipient: &OldRecipient,
    tally: &Tally,
    directory: &DirectorySnapshot,
    renames: &Renames,
) -> Option<Finding> {
    let address = EmailAddress::parse_utf8(&recipient.address).ok()?;
    let resolution = directory.resolve(&address);
    if !is_lost(&resolution) {
        return None;
    }

    let domain = address.domain().name()?;
    let written = argument(&recipient.address);
    let present = |target: &String| renames.get(target).unwrap_or(target).clone();
    let targets: Vec<String> = recipient.targets.iter().map(present).collect();
    let (cause, command) = if directory.tenant_of_domain(domain).is_none() {
        (
            format!("{domain} is not a domain of this server."),
            format!("domain add {domain}"),
        )
    } else if resolution == Resolution::AliasLoop {
        (
            "Its aliases form a loop.".to_owned(),
            format!("alias set {written} {}", arguments(&targets)),
        )
    } else if matches!(&targets[..], [only] if only.eq_ignore_ascii_case(&recipient.address)) {
        (
            "It was a mailbox, and has no account here. If it was deleted, use account undelete instead."
                .to_owned(),
            format!("account add {written}"),
        )
    } else {
        remedy_for_alias(&address, &targets, directory)
    };

    Some(Finding {
        object: format!("recipient/{}", recipient.address),
        what: format!(
            "The old server took mail for {}, which is refused here",
            recipient.address
        ),
        why: format!("{cause} {}", describe(tally)),
        command,
    })
}

fn remedy_for_alias(address: &EmailAddress, targets: &[String], directory: &DirectorySnapshot) -> Remedy {
    // An existing alias is still refused if none of its targets exists.
    let is_missing = |target: &String| {
        EmailAddress::parse_utf8(target).is_ok_and(|target| directory.resolve(&target) == Resolution::Unknown)
    };
    if let Some(target) = targets.first()
        && targets.iter().all(is_missing)
    {
        return (
            format!("Its mail went to {target}, which has no account here."),
            format!("account add {}", argument(target)),
        );
    }

    (
        "There is no such account or alias.".to_owned(),
        format!("alias add {} {}", argument(&address.shown()), arguments(targets)),
    )
}

/// The targets of an alias in a command, or a word for the administrator to replace.
fn arguments(targets: &[String]) -> String {
    if targets.is_empty() {
        return "TARGET".to_owned();
    }
    Vec::from_iter(targets.iter().map(argument)).join(" ")
}

fn describe(tally: &Tally) -> String {
    let (client, last) = (tally.client, tally.last.rfc3339());
    match tally.count {
        1 => format!("Refused once, from {client} at {last}."),
        count => format!("Refused {count} times, last from {client} at {last}."),
    }
}
