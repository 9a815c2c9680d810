use std::{sync::Arc, time::Duration};

use config::Config;
use dkim::MessageSigner;
use fixture::{Fixture, LOGIN, bad_disk::BadDisk};
use message::{
    AccountId, EmailAddress,
    address::DomainName,
    id::{Id, TenantId},
    time::Timestamp,
};
use runtime::admin::{AdminContext, DEFAULT_TENANT, RunningServices};
use store::{
    command::{
        AddIdentity, Command, CreateAccount, CreateAlias, CreateDomain, CreateTenant, DeleteAccount,
        DeleteAlias, DeleteDomain, DeleteTenant, FollowingAlias, LimitAccount, LimitTenant, NewMailbox,
        RenameAccount, ResumeAccount, RetireDkimKey, SetCatchAll, SetPassword, SuspendAccount,
    },
    key,
    options::Options,
    read::{directory, mailbox},
    record::{
        directory::{Identity, Password},
        spool::Route,
        state::Limits,
    },
    store::Store,
};
use supervision::{Settings, alone};
use tokio::time::timeout;

use super::*;

pub(crate) const OTHER: TenantId = TenantId::new(2);
const LIMIT: Duration = Duration::from_secs(60);

pub(crate) fn address(text: &str) -> EmailAddress {
    EmailAddress::parse(text.as_bytes()).unwrap()
}

pub(crate) fn name(text: &str) -> DomainName {
    DomainName::parse_utf8(text).unwrap()
}

pub(crate) fn account(number: u8) -> AccountId {
    AccountId::new(Id::from_bytes([number; 16]))
}

/// Starts a directory actor. Returns its directory, and a context whose operations publish through that actor.
fn start(fixture: &Fixture) -> (Directory, AdminContext) {
    let directory = Directory::default();
    let args = Args {
        node: fixture.node.clone(),
        directory: directory.clone(),
    };
    let config = Config::clone(&fixture.config);
    let keeper = alone::<DirectoryKeeper>(Settings::new(config), args);
    let context = AdminContext::new(fixture.node.clone(), Arc::clone(&fixture.config));
    (directory, context.with(RunningServices::default().with(keeper)))
}

pub(crate) fn create_tenant(tenant: TenantId, name: &str) -> Command {
    Command::CreateTenant(CreateTenant {
        tenant,
        name: name.to_owned(),
        limits: Limits::default(),
        max_accounts: None,
    })
}

pub(crate) fn create_domain(tenant: TenantId, domain: &str) -> Command {
    let (name, catch_all) = (name(domain), None);
    Command::CreateDomain(CreateDomain {
        tenant,
        name,
        catch_all,
    })
}

pub(crate) fn create_account(tenant: TenantId, number: u8, login: &str) -> Command {
    let mailbox = |at: usize| message::id::MailboxId::new(Id::from_bytes([number * 16 + at as u8; 16]));
    Command::CreateAccount(CreateAccount {
        tenant,
        account: account(number),
        address: address(login),
        password: Some(password(4096)),
        limits: Limits::default(),
        mailboxes: NewMailbox::first(std::array::from_fn(mailbox)),
    })
}

fn password(iterations: u32) -> Password {
    let scram = auth::ScramVerifier::create(&auth::Secret::new("x"), [1; 16], iterations).unwrap();
    Password {
        hash: String::new(),
        scram: Some(scram.to_text()),
    }
}

pub(crate) fn create_alias(tenant: TenantId, alias: &str, target: &str) -> Command {
    Command::CreateAlias(CreateAlias {
        tenant,
        address: address(alias),
        targets: vec![address(target)],
    })
}

/// Describes everything that sessions can learn from a snapshot, so that two snapshots can be compared.
pub(crate) fn described(snapshot: &DirectorySnapshot, accounts: &[AccountId]) -> String {
    let mut text = format!(
        "{:?} {} {}\n",
        snapshot.tenants(),
        snapshot.domains(),
        snapshot.accounts()
    );
    let mut senders = Vec::new();
    for local in ["alice", "bob", "carol", "info", "anyone"] {
        for domain in ["example.org", "tenant.example", "second.example"] {
            let address = address(&format!("{local}@{domain}"));
            let login = snapshot.login(&address.lookup_key()).map(|(account, _)| account);
            text += &format!("{address} {:?} {login:?}\n", snapshot.resolve(&address));
            senders.push(address);
        }
    }
    for account in accounts {
        let may_send = senders
            .iter()
            .filter(|address| snapshot.may_send_as(*account, address));
        text += &format!(
            "{account} {:?} {:?} {:?} {} {} {:?}\n",
            snapshot.tenant(*account),
            snapshot.address(*account),
            snapshot.inbox(*account),
            snapshot.is_suspended(*account),
            snapshot.is_limited(*account),
            may_send.collect::<Vec<_>>(),
        );
    }
    let decoys = snapshot.decoys().unwrap();
    let iterations = (0..20).map(|number| decoys.verifier(&format!("unknown{number}")).iterations());
    text + &format!("{:?}", iterations.collect::<Vec<_>>())
}

/// After each command, the updated snapshot gives the same answers as a snapshot that is read from scratch.
#[tokio::test]
async fn the_index_follows_every_change() {
    let fixture = Fixture::new().await;
    let (directory, context) = start(&fixture);
    let (tenant, accounts) = (OTHER, [fixture.account, account(3), account(4)]);
    let (three, four) = (account(3), account(4));
    let limits = Limits {
        octets: None,
        messages: Some(1),
    };
    let mut before = String::new();
    for command in [
        create_tenant(OTHER, "other"),
        create_domain(OTHER, "tenant.example"),
        create_account(OTHER, 3, "bob@tenant.example"),
        create_account(DEFAULT_TENANT, 4, "carol@example.org"),
        create_alias(OTHER, "info@tenant.example", "bob@tenant.example"),
        Command::SetCatchAll(SetCatchAll {
            tenant,
            name: name("tenant.example"),
            catch_all: Some(address("bob@tenant.example")),
        }),
        Command::AddIdentity(AddIdentity {
            tenant,
            account: three,
            identity: Identity::Domain(name("tenant.example")),
        }),
        Command::SetPassword(SetPassword {
            tenant,
            account: three,
            password: Some(password(5000)),
        }),
        Command::SuspendAccount(SuspendAccount {
            tenant,
            account: three,
            refuses_mail: true,
        }),
        Command::ResumeAccount(ResumeAccount {
            tenant,
            account: three,
        }),
        Command::LimitAccount(LimitAccount {
            tenant: DEFAULT_TENANT,
            account: four,
            limits,
        }),
        Command::LimitTenant(LimitTenant {
            tenant,
            limits,
            max_accounts: None,
        }),
        Command::RenameAccount(RenameAccount {
            tenant,
            account: three,
            from: address("bob@tenant.example"),
            to: address("carol@tenant.example"),
            keeps_alias: false,
            aliases: vec![FollowingAlias {
                address: address("info@tenant.example"),
                before: vec![address("bob@tenant.example")],
                after: vec![address("carol@tenant.example")],
            }],
            domains: vec![name("tenant.example")],
        }),
        Command::SetCatchAll(SetCatchAll {
            tenant,
            name: name("tenant.example"),
            catch_all: None,
        }),
        Command::DeleteAlias(DeleteAlias {
            tenant,
            address: address("info@tenant.example"),
        }),
    ] {
        follow_one(&fixture, &directory, &context, command, &accounts, &mut before).await;
    }
    let snapshot = fixture.store.snapshot();
    let state = directory::account_state(&snapshot, OTHER, three)
        .unwrap()
        .unwrap();
    let mailboxes = mailbox::names(&snapshot, OTHER, three).unwrap().into_iter();
    for command in [
        Command::DeleteAccount(DeleteAccount {
            tenant,
            account: three,
            address: address("carol@tenant.example"),
            mailboxes: mailboxes.map(|(name, id)| (id, name)).collect(),
            list_modseq: state.list_modseq,
        }),
        Command::DeleteDomain(DeleteDomain {
            tenant,
            name: name("tenant.example"),
        }),
        // The domain name moves to another tenant.
        create_domain(DEFAULT_TENANT, "tenant.example"),
        create_alias(DEFAULT_TENANT, "info@tenant.example", LOGIN),
        Command::DeleteTenant(DeleteTenant {
            tenant,
            name: "other".to_owned(),
        }),
    ] {
        follow_one(&fixture, &directory, &context, command, &accounts, &mut before).await;
    }
}

async fn follow_one(
    fixture: &Fixture,
    directory: &Directory,
    context: &AdminContext,
    command: Command,
    accounts: &[AccountId],
    before: &mut String,
) {
    let name = format!("{command:?}");
    commit(context, command).await.unwrap();
    let followed = described(&directory.snapshot(), accounts);
    let read = DirectorySnapshot::read(&fixture.store.snapshot(), &fixture.config);
    assert_eq!(followed, described(&read, accounts), "{name}");
    assert_ne!(followed, *before, "{name} changes nothing that this test sees");
    *before = followed;
}

#[tokio::test]
async fn no_change_is_missed_while_the_directory_is_read() {
    const TENANTS: u32 = 200;
    let fixture = Fixture::new().await;
    let (directory, _context) = start(&fixture);
    let mut tenants = directory.tenants();
    for number in 2..=TENANTS {
        let create = create_tenant(TenantId::new(number), &number.to_string());
        fixture.store.propose(fixture.proposal(create)).await.unwrap();
    }
    let all = tenants.wait_for(|tenants| tenants.len() == TENANTS as usize);
    timeout(LIMIT, all).await.unwrap().unwrap();
}

#[tokio::test]
async fn what_can_be_read_is_served() {
    let disk = BadDisk::default();
    let store = Store::over(disk.clone(), Options::default()).unwrap();
    let fixture = Fixture::over(store).await;
    for command in [
        create_account(DEFAULT_TENANT, 3, "bob@example.org"),
        create_account(DEFAULT_TENANT, 4, "carol@example.org"),
        create_alias(DEFAULT_TENANT, "info@example.org", LOGIN),
        create_alias(DEFAULT_TENANT, "zoe@example.org", LOGIN),
    ] {
        fixture.store.propose(fixture.proposal(command)).await.unwrap();
    }
    let read = || DirectorySnapshot::read(&fixture.store.snapshot(), &fixture.config);
    let to =
        |text: &str, account| Resolution::Local(DEFAULT_TENANT, vec![(address(text), Route::Local(account))]);
    assert_eq!(
        read().resolve(&address("nobody@example.org")),
        Resolution::Unknown
    );
    disk.fail_on(key::directory::account(DEFAULT_TENANT, account(3)));
    disk.fail_on(key::directory::address(DEFAULT_TENANT, "carol@example.org"));
    disk.fail_on(key::directory::address(DEFAULT_TENANT, "info@example.org"));
    disk.fail_on(key::directory::domain(DEFAULT_TENANT, &name("example.org")));
    let snapshot = read();
    for (text, expected) in [
        (LOGIN, to(LOGIN, fixture.account)),
        // Mail for the damaged account waits until the account can be read.
        ("bob@example.org", to("bob@example.org", account(3))),
        ("carol@example.org", to("carol@example.org", account(4))),
        ("info@example.org", Resolution::Unreadable),
        ("zoe@example.org", to("zoe@example.org", fixture.account)),
        ("nobody@example.org", Resolution::Unreadable),
        ("nobody@example.com", Resolution::Foreign),
    ] {
        assert_eq!(snapshot.resolve(&address(text)), expected, "{text}");
    }
    assert!(snapshot.login("carol@example.org").is_some() && snapshot.login("bob@example.org").is_none());
    disk.recover();
    let info = "info@example.org";
    assert_eq!(read().resolve(&address(info)), to(info, fixture.account));
}

#[tokio::test]
async fn mail_is_signed_with_the_oldest_keys() {
    let fixture = Fixture::new().await;
    let (directory, context) = start(&fixture);
    let mut tenants = directory.tenants();
    tenants.wait_for(|tenants| !tenants.is_empty()).await.unwrap();
    let domain = name("example.org");
    let signatures = async || {
        let keys = directory
            .dkim_keys(&fixture.node, &domain)
            .await
            .unwrap()
            .unwrap();
        let mut message = MessageSigner::new();
        message.feed(b"From: alice@example.org\r\n\r\n");
        keys.sign(message, Timestamp::EPOCH).unwrap()
    };
    assert_eq!(signatures().await, "");
    for day in [1, 2] {
        let at = Timestamp::from_secs(day * 24 * 60 * 60);
        dkim_keys::add(&context, DEFAULT_TENANT, &domain, at)
            .await
            .unwrap();
    }
    let both = signatures().await;
    assert_eq!(both.matches("DKIM-Signature:").count(), 2);
    assert!(
        both.contains("s=rsa-19700102000000;") && both.contains("s=ed25519-19700102000000;"),
        "{both}"
    );
    let retire = RetireDkimKey {
        tenant: DEFAULT_TENANT,
        name: domain.clone(),
        selector: name("rsa-19700102000000"),
    };
    commit(&context, Command::RetireDkimKey(retire)).await.unwrap();
    let both = signatures().await;
    assert!(
        both.contains("s=rsa-19700103000000;") && both.contains("s=ed25519-19700102000000;"),
        "{both}"
    );
    let foreign = directory
        .dkim_keys(&fixture.node, &name("example.com"))
        .await
        .unwrap();
    assert!(foreign.is_none());
}
