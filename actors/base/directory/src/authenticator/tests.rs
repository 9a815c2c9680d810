use std::net::{IpAddr, Ipv4Addr};

use auth::{AppPassword, LoginName};
use fixture::{Fixture, LOGIN, PASSWORD};
use message::time::Timestamp;
use runtime::admin::DEFAULT_TENANT;
use store::{
    command::{AddAppPassword, Command, Save, SetPassword},
    key::restriction::RESTRICTED_CREDENTIALS,
    record::{
        credential::{CredentialSource, Fingerprint},
        directory as records,
        restriction::{RestrictedCredential, RestrictedCredentials, Restriction},
    },
};
use supervision::{Address, Value, alone};
use tokio::task::JoinSet;

use super::*;
use crate::DirectorySnapshot;

const LIMIT: Duration = Duration::from_secs(60);
const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1));

fn start(fixture: &Fixture, change: impl FnOnce(&mut AuthConfig)) -> Address<Msg> {
    let mut config = Config::clone(&fixture.config);
    config.auth.failure_delay = Duration::ZERO;
    change(&mut config.auth);
    let snapshot = DirectorySnapshot::read(&fixture.store.snapshot(), &config);
    let args = Args {
        clock: fixture.clock,
        directory: Directory::from(snapshot),
        cache: VerifiedPasswords::default(),
    };
    alone::<Authenticator>(Settings::new(config), args)
}

fn attempt(login: &str, peer: IpAddr) -> LoginAttempt {
    LoginAttempt {
        holder: None,
        name: LoginName::new(login, None),
        peer,
        protocol: Protocol::Pop3,
    }
}

async fn verify(authenticator: &Address<Msg>, attempt: LoginAttempt, password: &str) -> PasswordResult {
    let password = Secret::new(password);
    let asked = authenticator.call(LIMIT, |reply| Msg::Verify {
        attempt,
        password,
        reply,
    });
    asked.await.unwrap()
}

async fn find_verifier(authenticator: &Address<Msg>, login: &str) -> VerifierResult {
    let attempt = attempt(login, PEER);
    let asked = authenticator.call(LIMIT, |reply| Msg::FindVerifier { attempt, reply });
    asked.await.unwrap()
}

async fn fail(authenticator: &Address<Msg>, attempt: LoginAttempt) {
    let asked = authenticator.call(LIMIT, |reply| Msg::Failed { attempt, reply });
    asked.await.unwrap();
}

async fn hashes(authenticator: &Address<Msg>) -> u64 {
    let inspection = authenticator.inspect().await.unwrap();
    inspection.value("hashes").and_then(Value::as_u64).unwrap()
}

#[tokio::test]
async fn only_the_password_of_the_account_is_correct() {
    let fixture = Fixture::new().await;
    let authenticator = start(&fixture, |auth| auth.free_failures = 100);
    for (login, password, correct) in [
        (LOGIN, PASSWORD, true),
        ("ALICE@Example.ORG", PASSWORD, true),
        ("alice+tag@example.org", PASSWORD, true),
        (LOGIN, "Secret", false),
        (LOGIN, "", false),
        ("bob@example.org", PASSWORD, false),
        ("alice", PASSWORD, false),
        ("", "", false),
        // This login is answered from the cache of verified passwords.
        (LOGIN, PASSWORD, true),
        (LOGIN, "secret ", false),
    ] {
        let expected = if correct {
            PasswordResult::Correct(fixture.account)
        } else {
            PasswordResult::Wrong
        };
        assert_eq!(
            verify(&authenticator, attempt(login, PEER), password).await,
            expected,
            "{login} {password}"
        );
    }
}

/// Neither the answer nor its cost tells whether an account exists.
#[tokio::test]
async fn every_refusal_costs_one_hash() {
    let fixture = Fixture::new().await;
    for number in 0..20 {
        add_app_password(&fixture, &format!("program {number}"), None, None).await;
    }
    let authenticator = start(&fixture, |auth| auth.free_failures = 100);
    for (count, (login, password)) in (0..).zip([
        (LOGIN, "wrong"),
        ("nobody@example.org", "wrong"),
        ("nobody@elsewhere.example", "wrong"),
        ("no name", "wrong"),
        // These wrong passwords have the form of app passwords.
        (LOGIN, "0123-4567-89ab-cdef-ghjk-mnpq"),
        ("nobody@example.org", "0123-4567-89ab-cdef-ghjk-mnpq"),
    ]) {
        let result = verify(&authenticator, attempt(login, PEER), password).await;
        assert_eq!(result, PasswordResult::Wrong, "{login}");
        assert_eq!(hashes(&authenticator).await, count + 1, "{login}");
    }
}

#[tokio::test]
async fn an_app_password_works_for_its_protocols_until_it_expires() {
    let fixture = Fixture::new().await;
    let past = Timestamp::from_millis(1);
    let everything = add_app_password(&fixture, "everything", None, None).await;
    let pop3 = add_app_password(&fixture, "fetches", Some(Protocol::Pop3), None).await;
    let smtp = add_app_password(&fixture, "sends", Some(Protocol::Smtp), None).await;
    let over = add_app_password(&fixture, "over", None, Some(past)).await;
    let authenticator = start(&fixture, |auth| auth.free_failures = 100);
    let me = || attempt(LOGIN, PEER);
    let correct = PasswordResult::Correct(fixture.account);
    assert_eq!(verify(&authenticator, me(), &everything).await, correct);
    assert_eq!(
        verify(&authenticator, me(), &everything.to_uppercase().replace('-', " ")).await,
        correct
    );
    assert_eq!(verify(&authenticator, me(), &pop3).await, correct);
    assert_eq!(
        hashes(&authenticator).await,
        0,
        "app passwords need no Argon2id hash"
    );
    assert_eq!(verify(&authenticator, me(), &smtp).await, PasswordResult::Wrong);
    assert_eq!(verify(&authenticator, me(), &over).await, PasswordResult::Wrong);
    let other = attempt("bob@example.org", PEER);
    assert_eq!(
        verify(&authenticator, other, &everything).await,
        PasswordResult::Wrong
    );
    assert_eq!(verify(&authenticator, me(), PASSWORD).await, correct);
}

#[tokio::test]
async fn a_restricted_app_password_works_only_with_its_restriction() {
    let fixture = Fixture::new().await;
    let password = AppPassword::generate(rand::random());
    let record = records::AppPassword {
        name: "backup".to_owned(),
        hash: password.hash(),
        protocols: Some(Vec::new()),
        created: fixture.clock.timestamp(),
        expires: None,
    };
    // An earlier version of the server checks only this.
    let now = fixture.clock.timestamp();
    assert!(!Protocol::ALL.iter().any(|protocol| record.opens(*protocol, now)));

    let commit = async |command| {
        fixture.store.propose(fixture.proposal(command)).await.unwrap();
    };
    let logs_in = async |protocol| {
        let authenticator = start(&fixture, |auth| auth.free_failures = 100);
        let attempt = LoginAttempt {
            protocol,
            ..attempt(LOGIN, PEER)
        };
        let given = password.reveal().to_string();
        verify(&authenticator, attempt, &given).await == PasswordResult::Correct(fixture.account)
    };

    commit(Command::AddAppPassword(AddAppPassword {
        tenant: DEFAULT_TENANT,
        account: fixture.account,
        app_password: record,
    }))
    .await;
    assert!(!logs_in(Protocol::Imap).await, "its restriction is missing");

    let restricted = RestrictedCredentials(vec![RestrictedCredential {
        source: CredentialSource::AppPassword(Fingerprint::of(&password.hash())),
        protocols: vec![Protocol::Imap],
        restriction: Restriction::default(),
    }]);
    let name = fixture.account.to_string();
    let save = Save::new(&RESTRICTED_CREDENTIALS, DEFAULT_TENANT, &name, &restricted).unwrap();
    commit(Command::Save(save)).await;
    assert!(logs_in(Protocol::Imap).await);
    for protocol in [
        Protocol::Pop3,
        Protocol::ManageSieve,
        Protocol::ActiveSync,
        Protocol::Web,
    ] {
        assert!(!logs_in(protocol).await, "{protocol}");
    }
}

#[tokio::test]
async fn unknown_accounts_have_a_stable_decoy_verifier() {
    let fixture = Fixture::new().await;
    let authenticator = start(&fixture, |_| {});
    let mut salts = Vec::new();
    for login in [
        LOGIN,
        "nobody@example.org",
        "no name",
        LOGIN,
        "nobody@example.org",
    ] {
        let VerifierResult::Found {
            account, verifier, ..
        } = find_verifier(&authenticator, login).await
        else {
            panic!("{login}");
        };
        assert_eq!(account.is_some(), login == LOGIN, "{login}");
        assert_eq!(
            (verifier.iterations(), verifier.salt().len()),
            (4096, 16),
            "{login}"
        );
        salts.push(verifier.salt().to_vec());
    }
    assert_eq!(salts[0], salts[3]);
    assert_eq!(salts[1], salts[4], "a decoy is stable");
    assert_ne!(salts[1], salts[2]);
}

#[tokio::test]
async fn an_account_without_a_password_looks_like_an_unknown_one() {
    let fixture = Fixture::new().await;
    let nothing = Command::SetPassword(SetPassword {
        tenant: DEFAULT_TENANT,
        account: fixture.account,
        password: None,
    });
    fixture.store.propose(fixture.proposal(nothing)).await.unwrap();
    let program = add_app_password(&fixture, "program", None, None).await;
    let authenticator = start(&fixture, |_| {});
    let refused = verify(&authenticator, attempt(LOGIN, PEER), PASSWORD).await;
    assert_eq!(refused, PasswordResult::Wrong);
    assert_eq!(hashes(&authenticator).await, 1);
    assert!(matches!(
        find_verifier(&authenticator, LOGIN).await,
        VerifierResult::Found { account: None, .. }
    ));
    let correct = verify(&authenticator, attempt(LOGIN, PEER), &program).await;
    assert_eq!(correct, PasswordResult::Correct(fixture.account));
}

#[tokio::test]
async fn an_address_with_many_failures_is_throttled_and_others_are_not() {
    let fixture = Fixture::new().await;
    let authenticator = start(&fixture, |auth| auth.account_delay = Duration::ZERO);
    for _ in 0..15 {
        fail(&authenticator, attempt(LOGIN, PEER)).await;
    }
    // Another account has logged in from the same address before.
    let bob = attempt("bob@example.org", PEER);
    authenticator.cast(Msg::Succeeded(bob.clone())).unwrap();
    // The pause comes before the second attempt after a failure.
    find_verifier(&authenticator, "x@example.org").await;
    let throttled = verify(&authenticator, attempt(LOGIN, PEER), PASSWORD).await;
    assert_eq!(
        throttled,
        PasswordResult::Throttled,
        "even with the right password"
    );
    assert!(matches!(
        find_verifier(&authenticator, LOGIN).await,
        VerifierResult::Throttled
    ));
    let elsewhere = verify(&authenticator, attempt(LOGIN, ELSEWHERE), PASSWORD).await;
    assert_eq!(elsewhere, PasswordResult::Correct(fixture.account));
    assert_eq!(
        verify(&authenticator, bob, "wrong").await,
        PasswordResult::Wrong,
        "not throttled"
    );
}

#[tokio::test(start_paused = true)]
async fn unknown_addresses_wait_a_limited_time_for_an_account_under_attack() {
    let fixture = Fixture::new().await;
    let authenticator = start(&fixture, |_| {});
    for host in 1..=40 {
        let from = IpAddr::V4(Ipv4Addr::new(10, host, 0, 1));
        fail(&authenticator, attempt(LOGIN, from)).await;
    }
    let start = tokio::time::Instant::now();
    let result = verify(&authenticator, attempt(LOGIN, ELSEWHERE), PASSWORD).await;
    assert_eq!(result, PasswordResult::Correct(fixture.account));
    let waited = start.elapsed();
    assert!(waited >= Duration::from_secs(5), "{waited:?}");
    assert!(waited < Duration::from_secs(7), "{waited:?}");
    // The account has now logged in from this IP address, so the address is known.
    let start = tokio::time::Instant::now();
    verify(&authenticator, attempt(LOGIN, ELSEWHERE), PASSWORD).await;
    assert!(start.elapsed() < Duration::from_secs(1));
}

#[tokio::test]
async fn one_address_cannot_block_other_log_ins() {
    let fixture = Fixture::new().await;
    let authenticator = start(&fixture, |auth| {
        auth.max_waiting = 8;
        auth.max_waiting_per_address = 2;
        auth.free_failures = 1000;
        auth.workers = 1;
    });
    let mut flood = JoinSet::new();
    for _ in 0..50 {
        let authenticator = authenticator.clone();
        flood.spawn(async move { verify(&authenticator, attempt(LOGIN, PEER), "wrong").await });
    }
    let other = verify(&authenticator, attempt(LOGIN, ELSEWHERE), PASSWORD).await;
    assert_eq!(other, PasswordResult::Correct(fixture.account));
    let results = flood.join_all().await;
    let busy = results
        .iter()
        .filter(|result| **result == PasswordResult::Busy)
        .count();
    let refused = results
        .iter()
        .filter(|result| **result == PasswordResult::Wrong)
        .count();
    assert_eq!(busy + refused, 50);
    assert!(busy > 0 && refused > 0, "{busy} {refused}");
}

#[tokio::test]
async fn too_many_log_ins_are_refused() {
    let fixture = Fixture::new().await;
    let authenticator = start(&fixture, |auth| auth.max_waiting = 0);
    let result = verify(&authenticator, attempt(LOGIN, PEER), PASSWORD).await;
    assert_eq!(result, PasswordResult::Busy);
}

async fn add_app_password(
    fixture: &Fixture,
    name: &str,
    protocol: Option<Protocol>,
    expires: Option<Timestamp>,
) -> String {
    let password = AppPassword::generate(rand::random());
    let add = Command::AddAppPassword(AddAppPassword {
        tenant: DEFAULT_TENANT,
        account: fixture.account,
        app_password: records::AppPassword {
            name: name.to_owned(),
            hash: password.hash(),
            protocols: protocol.map(|protocol| vec![protocol]),
            created: fixture.clock.timestamp(),
            expires,
        },
    });
    fixture.store.propose(fixture.proposal(add)).await.unwrap();
    password.reveal().to_string()
}
