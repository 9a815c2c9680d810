use message::{address::ReversePath, id::Id, srs::RewriteError, time::Timestamp};
use store::{
    apply::Change,
    record::directory::{Account, Identity},
};

use super::{resolve::MAX_ROUTES_PER_ADDRESS, *};

const TENANT: TenantId = TenantId::new(1);
const OTHER: TenantId = TenantId::new(2);

fn address(text: &str) -> EmailAddress {
    EmailAddress::parse(text.as_bytes()).unwrap()
}

fn account(number: u8) -> AccountId {
    AccountId::new(Id::from_bytes([number; 16]))
}

fn row(number: u8) -> Account {
    let (name, identities) = match number {
        1 => ("alice", Vec::new()),
        _ => (
            "bob",
            ["sales@example.org", "@gone.example"].map(identity).to_vec(),
        ),
    };
    Account {
        address: address(&format!("{name}@example.org")),
        password: None,
        app_passwords: Vec::new(),
        identities,
        created: Timestamp::from_millis(0),
        suspended: None,
    }
}

fn identity(text: &str) -> Identity {
    match text.strip_prefix('@') {
        Some(domain) => Identity::Domain(DomainName::parse_utf8(domain).unwrap()),
        None => Identity::Address(address(text)),
    }
}

/// alice is account 1, bob is account 2; the record of account 3 is damaged.
fn snapshot() -> DirectorySnapshot {
    let domain = |name: &str| DomainName::parse_utf8(name).unwrap();
    let alias = |targets: &[&str]| AddressOwner::Alias(targets.iter().map(|text| address(text)).collect());
    let addresses = [
        ("alice@example.org", AddressOwner::Account(account(1))),
        ("bob@example.org", AddressOwner::Account(account(2))),
        ("damaged@example.org", AddressOwner::Account(account(3))),
        ("bob+work@example.org", AddressOwner::Account(account(1))),
        (
            "team@example.org",
            alias(&["alice@example.org", "bob@example.org", "alice@other.example"]),
        ),
        (
            "friends@example.org",
            alias(&[
                "team@example.org",
                "x@far.test",
                "x@bench.test",
                "x@[192.0.2.1]",
                "x@far.test",
            ]),
        ),
        ("all@example.org", alias(&["team@example.org", "bob@example.org"])),
        ("dead@example.org", alias(&["nobody@example.org"])),
        ("info@tenant.example", AddressOwner::Account(account(4))),
        (
            "both@tenant.example",
            alias(&["info@tenant.example", "alice@example.org"]),
        ),
        ("loop@example.org", alias(&["pool@example.org"])),
        (
            "pool@example.org",
            alias(&["loop@example.org", "alice@example.org"]),
        ),
    ];
    let known = |number| {
        let inbox = MailboxId::new(Id::from_bytes([number; 16]));
        let known = DirectoryAccount::new(TENANT, account(number), row(number), Some(inbox), false);
        (account(number), known)
    };
    let domains = [
        ("example.org", TENANT, None),
        ("other.example", TENANT, Some("bob@example.org")),
        ("tenant.example", OTHER, None),
        ("all.tenant.example", OTHER, Some("bob@example.org")),
        ("moved.example", TENANT, Some("me@far.test")),
        ("stale.example", TENANT, Some("deleted@stale.example")),
    ];
    let mut snapshot = DirectorySnapshot {
        routed: Arc::new([(domain("bench.test"), true), (domain("relayed.test"), false)].into()),
        hostname: Some(domain("mail.test")),
        ..DirectorySnapshot::default()
    };
    for (name, tenant, catch_all) in domains {
        snapshot.insert_domain(tenant, domain(name), catch_all.map(address));
    }
    for (text, owner) in addresses {
        let tenant = if text.ends_with("@tenant.example") {
            OTHER
        } else {
            TENANT
        };
        snapshot.put_address(tenant, &address(text), owner);
    }
    for (id, account) in [known(1), known(2)] {
        snapshot.insert_account(id, account);
    }
    snapshot
}

#[test]
fn addresses_are_resolved() {
    let snapshot = snapshot();
    let to = |numbers: &'static [u8]| (TENANT, numbers, vec![]);
    let remote = |text: &str| {
        let there = address(text);
        let domain = there.domain().name().unwrap().clone();
        (there, Route::Remote(domain))
    };
    for (text, (tenant, accounts, others)) in [
        ("alice@example.org", to(&[1])),
        ("ALICE@EXAMPLE.ORG", to(&[1])),
        ("alice+tag@example.org", to(&[1])),
        // An exact match goes before the address without its tag.
        ("bob+work@example.org", to(&[1])),
        ("bob+play@example.org", to(&[2])),
        ("team@example.org", to(&[1, 2])),
        ("team+tag@example.org", to(&[1, 2])),
        ("all@example.org", to(&[1, 2])),
        ("anyone@other.example", to(&[2])),
        ("damaged@example.org", to(&[3])),
        ("info@tenant.example", (OTHER, &[4], vec![])),
        // Other tenants and other servers.
        (
            "both@tenant.example",
            (
                OTHER,
                &[4],
                vec![(address("alice@example.org"), Route::Tenant(TENANT))],
            ),
        ),
        (
            "anyone@all.tenant.example",
            (
                OTHER,
                &[],
                vec![(address("bob@example.org"), Route::Tenant(TENANT))],
            ),
        ),
        (
            "friends@example.org",
            (
                TENANT,
                &[1, 2],
                vec![(address("x@bench.test"), Route::Discard), remote("x@far.test")],
            ),
        ),
        ("anyone@moved.example", (TENANT, &[], vec![remote("me@far.test")])),
    ] {
        let address = address(text);
        let accounts = accounts
            .iter()
            .map(|number| (address.clone(), Route::Local(account(*number))));
        let expected = Resolution::Local(tenant, accounts.chain(others).collect());
        assert_eq!(snapshot.resolve(&address), expected, "{text}");
    }
    for (text, expected) in [
        ("nobody@example.org", Resolution::Unknown),
        ("dead@example.org", Resolution::Unknown),
        ("anyone@stale.example", Resolution::Unknown),
        ("loop@example.org", Resolution::AliasLoop),
        ("alice@elsewhere.example", Resolution::Foreign),
        ("alice@[192.0.2.1]", Resolution::Foreign),
        ("whoever@bench.test", Resolution::Discard),
        ("whoever@relayed.test", Resolution::Relay),
    ] {
        assert_eq!(snapshot.resolve(&address(text)), expected, "{text}");
    }
}

#[tokio::test]
async fn every_postmaster_has_mail() {
    let mut snapshot = snapshot();
    let check = |snapshot: &DirectorySnapshot, text: &str, to: &str, route| {
        let expected = Resolution::Local(TENANT, vec![(address(to), route)]);
        assert_eq!(snapshot.resolve(&address(text)), expected, "{text}");
    };
    let bob = Route::Local(account(2));
    check(
        &snapshot,
        "postmaster@other.example",
        "postmaster@other.example",
        bob,
    );
    for text in ["Postmaster@example.org", "postmaster@mail.test"] {
        let far = Route::Remote(DomainName::parse_utf8("far.test").unwrap());
        check(&snapshot, text, "me@far.test", far);
    }
    assert_eq!(
        snapshot.resolve(&address("postmaster@elsewhere.test")),
        Resolution::Foreign
    );
    let cached = snapshot.postmaster(TENANT);
    for name in ["moved.example", "other.example"] {
        snapshot
            .domains
            .remove_mut(&DomainName::parse_utf8(name).unwrap());
    }
    assert_eq!(
        snapshot.postmaster(TENANT),
        cached,
        "the directory is searched once"
    );
    snapshot.update(&fixture::Fixture::new().await.store.snapshot(), &[]);
    let alice = Route::Local(account(1));
    check(&snapshot, "postmaster@example.org", "alice@example.org", alice);
}

#[tokio::test]
async fn bounces_of_forwarded_messages_find_the_sender() {
    let fixture = fixture::Fixture::new().await;
    let snapshot = DirectorySnapshot::read(&fixture.store.snapshot(), &fixture.config);
    let (long, now) = (format!("{}@news.test", "x".repeat(60)), fixture.clock.timestamp());
    let accepted = fixture.accept_text(b"\r\n", |spooled| {
        spooled.reverse_path = ReversePath::Address(address(&long));
    });
    let message = accepted.await.message;
    let alias = address("sales@example.org");
    let far = || Route::Remote(DomainName::parse_utf8("far.test").unwrap());
    let forward = |route, sender: &ReversePath| snapshot.forward(route, sender, alias.domain(), message, now);
    for sender in ["news@news.test", &long] {
        let Route::Forward { domain, return_path } = forward(far(), &ReversePath::Address(address(sender)))
        else {
            panic!("{sender}");
        };
        assert_eq!(
            (domain.as_str(), return_path.domain()),
            ("far.test", alias.domain())
        );
        let found = snapshot.forwarded_sender(&fixture.node, &return_path).await;
        assert_eq!(found, Ok((TENANT, address(sender))));
    }
    assert_eq!(forward(far(), &ReversePath::Null), far());
    assert_eq!(
        forward(Route::Tenant(OTHER), &ReversePath::Address(alias.clone())),
        Route::Tenant(OTHER)
    );
    for (text, expected) in [
        ("sales@example.org", RewriteError::Ordinary),
        ("SRS0=AAAAAA=AA=a.test=b@example.org", RewriteError::Forged),
        ("SRS0=AAAAAA=AA=a.test=b@elsewhere.test", RewriteError::Ordinary),
    ] {
        let found = snapshot.forwarded_sender(&fixture.node, &address(text)).await;
        assert_eq!(found, Err(expected), "{text}");
    }
}

fn suspend(snapshot: &mut DirectorySnapshot, number: u8, refuses_mail: bool) {
    let since = Timestamp::from_millis(0);
    let mut known = snapshot.accounts.get(&account(number)).unwrap().clone();
    known.suspended = Some(Suspension { since, refuses_mail });
    snapshot.insert_account(account(number), known);
}

#[test]
fn a_suspended_account_receives_mail_unless_it_refuses_it() {
    let mut snapshot = snapshot();
    let alone = |snapshot: &DirectorySnapshot, text, number| {
        let route = (address(text), Route::Local(account(number)));
        assert_eq!(
            snapshot.resolve(&address(text)),
            Resolution::Local(TENANT, vec![route])
        );
    };
    suspend(&mut snapshot, 1, false);
    alone(&snapshot, "alice+x@example.org", 1);
    assert!(snapshot.may_send_as(account(1), &address("alice@example.org")));
    suspend(&mut snapshot, 1, true);
    for text in ["alice@example.org", "alice+x@example.org", "bob+work@example.org"] {
        assert_eq!(snapshot.resolve(&address(text)), Resolution::Refused, "{text}");
    }
    // The other accounts behind the same alias still receive the mail.
    alone(&snapshot, "team@example.org", 2);
    suspend(&mut snapshot, 2, true);
    for text in ["team@example.org", "anyone@other.example"] {
        assert_eq!(snapshot.resolve(&address(text)), Resolution::Refused, "{text}");
    }
    assert_eq!(
        snapshot.resolve(&address("nobody@example.org")),
        Resolution::Unknown
    );
}

#[test]
fn a_suspended_account_cannot_log_in() {
    let mut snapshot = snapshot();
    assert!(snapshot.suspended_login("alice@example.org").is_none());
    suspend(&mut snapshot, 1, false);
    assert!(snapshot.login("alice@example.org").is_none());
    assert!(snapshot.suspended_login("alice@example.org").is_some());
    assert!(snapshot.login("bob@example.org").is_some());
    let suspended = [1, 2, 9].map(|number| snapshot.is_suspended(account(number)));
    assert_eq!(suspended, [true, false, false]);
}

#[test]
fn an_alias_for_too_many_addresses_is_refused() {
    let mut snapshot = snapshot();
    let targets = (0..=MAX_ROUTES_PER_ADDRESS).map(|_| address("alice@example.org"));
    let owner = AddressOwner::Alias(targets.collect());
    snapshot.addresses.insert("many@example.org".to_owned(), owner);
    assert_eq!(
        snapshot.resolve(&address("many@example.org")),
        Resolution::AliasLoop
    );
}

#[test]
fn an_account_may_send_as_itself_and_its_identities() {
    let snapshot = snapshot();
    let check = |number, text: &str, expected| {
        assert_eq!(
            snapshot.may_send_as(account(number), &address(text)),
            expected,
            "{number} {text}"
        );
    };
    check(1, "alice@example.org", true);
    check(1, "Alice+x@Example.org", true);
    check(1, "bob@example.org", false);
    check(1, "team@example.org", false);
    // The account's identities: an address, and a domain that is no longer local.
    check(2, "sales@example.org", true);
    check(2, "Sales+x@example.org", true);
    check(2, "alice@example.org", false);
    // The account's own address with a tag, unless the tagged address is the address of another account.
    check(2, "bob+play@example.org", true);
    check(2, "bob+work@example.org", false);
    check(2, "anyone@gone.example", false);
    check(2, "bob@[127.0.0.1]", false);
    check(9, "alice@example.org", false);
}

#[test]
fn a_domain_identity_covers_all_its_addresses() {
    let mut snapshot = snapshot();
    let domain = DirectoryDomain {
        tenant: TENANT,
        catch_all: None,
        keys: DkimKeyCache::default(),
    };
    let name = DomainName::parse_utf8("gone.example").unwrap();
    snapshot.domains.insert_mut(name, domain);
    assert!(snapshot.may_send_as(account(2), &address("anyone+x@gone.example")));
    assert!(!snapshot.may_send_as(account(1), &address("anyone@gone.example")));
}

#[test]
fn aliases_and_unknown_addresses_cannot_log_in() {
    let snapshot = snapshot();
    for name in ["team@example.org", "nobody@example.org"] {
        assert!(snapshot.login(name).is_none(), "{name}");
    }
    let (id, credentials) = snapshot.login("alice@example.org").unwrap();
    assert_eq!(id, account(1));
    assert!(credentials.password.is_none() && credentials.app_passwords.is_empty());
}

#[test]
fn the_reverse_index_finds_the_aliases_that_resolving_all_of_them_finds() {
    let mut snapshot = snapshot();
    let alias_domain = DomainName::parse_utf8("example.net").unwrap();
    snapshot.insert_domain(TENANT, alias_domain.clone(), None);
    snapshot
        .policy
        .set_main_domain(alias_domain, DomainName::parse_utf8("example.org").ok());
    snapshot.other_separators = "-".to_owned();

    let names = [
        "a@example.org",
        "b@example.org",
        "c*@example.org",
        "a+x@example.org",
        "b@example.net",
        "d@other.example",
    ];
    let others = [
        "alice@example.org",
        "Bob+x@example.org",
        "alice-x@example.net",
        "cat@example.net",
        "team@example.org",
        "x@far.test",
    ];
    let targets = [names, others].concat();
    let mut found = 0;

    for step in 0..500_u32 {
        let random = blake3::hash(&step.to_be_bytes()).as_bytes().map(usize::from);
        let alias = address(names[random[0] % names.len()]);
        let chosen = random[2..].iter().take(random[1] % 3);
        let chosen = Vec::from_iter(chosen.map(|number| address(targets[number % targets.len()])));
        snapshot.index_pattern(&alias, !chosen.is_empty());
        if chosen.is_empty() {
            snapshot.remove_address(TENANT, &alias);
        } else {
            snapshot.put_address(TENANT, &alias, AddressOwner::Alias(chosen));
        }
        suspend(&mut snapshot, 2, random[9] < 32);

        for id in [account(1), account(2)] {
            let mut expected = Vec::new();
            for key in snapshot.addresses.keys() {
                let owner = snapshot.addresses.get(key).unwrap();
                if matches!(owner, AddressOwner::Alias(_)) && snapshot.local_user(&address(key)) == Some(id) {
                    expected.push(address(key));
                }
            }
            expected.sort_by_key(EmailAddress::lookup_key);
            assert_eq!(snapshot.own_aliases(id), expected, "step {step}");
            found += expected.len();
        }
    }
    assert!(found > 500, "{found}");
}

#[test]
fn the_digest_of_accounts_depends_only_on_what_colleagues_see() {
    let mut snapshot = snapshot();
    let before = snapshot.accounts_digest(TENANT);
    suspend(&mut snapshot, 1, true);
    assert_eq!(snapshot.accounts_digest(TENANT), before);

    let original = snapshot.accounts.get(&account(1)).unwrap().clone();
    let mut renamed = original.clone();
    Arc::make_mut(&mut renamed.profile).name = "Alice Adams".to_owned();
    snapshot.insert_account(account(1), renamed);
    assert_ne!(snapshot.accounts_digest(TENANT), before);
    snapshot.insert_account(account(1), original);
    assert_eq!(snapshot.accounts_digest(TENANT), before);
}

#[tokio::test]
async fn an_account_shares_its_address_and_its_empty_profile() {
    let fixture = fixture::Fixture::new().await;
    let view = fixture.store.snapshot();
    let mut snapshot = DirectorySnapshot::read(&view, &fixture.config);
    let id = snapshot.account(fixture::LOGIN).unwrap();
    let tenant = snapshot.tenant(id).unwrap();
    let profile = Arc::clone(&snapshot.accounts.get(&id).unwrap().profile);

    let changes = [
        Change::Account(tenant, id),
        Change::Address(tenant, address(fixture::LOGIN)),
    ];
    snapshot.update(&view, &changes);

    let known = snapshot.accounts.get(&id).unwrap();
    assert!(Arc::ptr_eq(
        &known.entry,
        snapshot.addresses.entry(fixture::LOGIN).unwrap()
    ));
    assert!(Arc::ptr_eq(&known.profile, &profile));
}

/// With the two counters of its `Arc`, an account of this size fills the allocator's size class of 160 bytes. The next has 192.
#[test]
fn an_account_fits_its_size_class() {
    assert!(size_of::<DirectoryAccount>() <= 144);
}
