use std::net::SocketAddr;

use auth::sasl::ScramClient;
use directory::{
    DirectorySnapshot,
    authenticator::{Args, Authenticator},
};
use fixture::{Fixture, LOGIN, PASSWORD};
use runtime::admin::DEFAULT_TENANT;
use supervision::{Settings, alone};

use super::*;

const PEER: &str = "192.0.2.1:40000";

fn door(fixture: &Fixture) -> Sasl {
    let mut config = config::Config::clone(&fixture.config);
    config.auth.failure_delay = Duration::ZERO;
    config.auth.free_failures = 100;
    let snapshot = DirectorySnapshot::read(&fixture.store.snapshot(), &config);
    let directory = Directory::from(snapshot);
    let args = Args {
        clock: fixture.clock,
        directory: directory.clone(),
    };
    let authenticator = alone::<Authenticator>(Settings::new(config), args);
    let origin = Origin {
        peer: PEER.parse::<SocketAddr>().unwrap(),
        connection: fixture.ids.id(),
        protocol: Protocol::Smtp,
    };
    let logins = Logins {
        authenticator,
        directory,
        default_domain: Some(Domain::parse(b"example.org").unwrap()),
        limits: Limits::new(&fixture.config, fixture.clock),
        provider: None,
        clock: fixture.clock,
    };
    Sasl::new(origin, logins)
}

fn challenge(answer: LoginStep) -> String {
    match answer {
        LoginStep::Challenge(octets) => String::from_utf8(octets).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn accepted(answer: LoginStep) -> (AccountId, String, &'static str) {
    match answer {
        LoginStep::Accepted(login) => (login.account, login.name.to_string(), login.mechanism),
        other => panic!("{other:?}"),
    }
}

fn denial(answer: LoginStep) -> LoginDenial {
    match answer {
        LoginStep::Denied(denial) => denial,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn names_and_passwords_come_in() {
    let fixture = Fixture::new().await;
    let mut door = door(&fixture);
    let plain = format!("\0alice\0{PASSWORD}");
    let answer = door
        .begin(
            Mechanism::Plain,
            Some(&Secret::new(plain.as_bytes())),
            Channel::default(),
        )
        .await;
    let expected = |mechanism: &'static str| (fixture.account, LOGIN.to_owned(), mechanism);
    assert_eq!(accepted(answer), expected("PLAIN"));
    let answer = door.begin(Mechanism::Login, None, Channel::default()).await;
    assert_eq!(challenge(answer), "Username:");
    assert_eq!(
        challenge(door.respond(&Secret::new(b"Alice+tag")).await),
        "Password:"
    );
    assert_eq!(
        accepted(door.respond(&Secret::new(PASSWORD.as_bytes())).await),
        expected("LOGIN")
    );
    let answer = door.password("alice", Secret::new(PASSWORD), "USER").await;
    assert_eq!(accepted(answer), expected("USER"));
}

/// Attack 27.
#[tokio::test]
async fn whatever_else_is_said_does_not() {
    let fixture = Fixture::new().await;
    let mut door = door(&fixture);
    for (message, expected) in [
        ("\0alice\0wrong", LoginDenial::Credentials),
        ("\0nobody\0secret", LoginDenial::Credentials),
        ("bob@example.org\0alice\0secret", LoginDenial::Credentials),
        ("alice\0secret", LoginDenial::Malformed),
        ("\0alice\0secret\0", LoginDenial::Malformed),
        ("", LoginDenial::Malformed),
    ] {
        let answer = door
            .begin(
                Mechanism::Plain,
                Some(&Secret::new(message.as_bytes())),
                Channel::default(),
            )
            .await;
        assert_eq!(denial(answer), expected, "{message:?}");
    }
    assert_eq!(
        denial(door.respond(&Secret::new(b"out of turn")).await),
        LoginDenial::Temporary
    );
}

/// Who knows the password of a suspended account is told what everybody is told, and sees no other salt than before.
#[tokio::test]
async fn nobody_comes_in_to_a_suspended_account() {
    use store::command::{AddAppPassword, Command, SuspendAccount};
    let fixture = Fixture::new().await;
    let (tenant, account) = (DEFAULT_TENANT, fixture.account);
    let program = auth::AppPassword::generate([9; 15]);
    let add = AddAppPassword {
        tenant,
        account,
        app_password: store::record::directory::AppPassword {
            name: "telephone".to_owned(),
            hash: program.hash(),
            protocols: None,
            created: fixture.clock.timestamp(),
            expires: None,
        },
    };
    let commands = |command| fixture.store.propose(fixture.proposal(command));
    commands(Command::AddAppPassword(add)).await.unwrap();
    let salt = |told: &str| {
        told.split(',')
            .find(|part| part.starts_with("s="))
            .unwrap()
            .to_owned()
    };
    let ask = async |door: &mut Sasl| {
        let client = ScramClient::new("alice", "nonce", None);
        let first = client.first();
        let answer = door
            .begin(
                Mechanism::ScramSha256,
                Some(&Secret::new(first.as_bytes())),
                Channel::default(),
            )
            .await;
        (client, challenge(answer))
    };
    let mut before = door(&fixture);
    let opened = before
        .password("alice", Secret::new(program.reveal().as_str()), "USER")
        .await;
    assert_eq!(accepted(opened).0, account);
    let (_, told_before) = ask(&mut before).await;

    let refuses_mail = false;
    let suspend = SuspendAccount {
        tenant,
        account,
        refuses_mail,
    };
    commands(Command::SuspendAccount(suspend)).await.unwrap();
    let mut door = door(&fixture);
    for password in [PASSWORD, program.reveal().as_str(), "wrong"] {
        let answer = door.password("alice", Secret::new(password), "USER").await;
        assert_eq!(denial(answer), LoginDenial::Credentials, "{password}");
    }
    let (client, told) = ask(&mut door).await;
    assert_eq!(salt(&told), salt(&told_before));
    // Not even the signature that follows a right proof.
    let proof = client.prove(&told, &Secret::new(PASSWORD)).unwrap();
    let answer = door.respond(&Secret::new(proof.message.as_bytes())).await;
    assert_eq!(denial(answer), LoginDenial::Credentials);
    let channel = Channel {
        client: vec![LOGIN.to_owned()],
        ..Channel::default()
    };
    let answer = door
        .begin(Mechanism::External, Some(&Secret::new("")), channel)
        .await;
    assert_eq!(denial(answer), LoginDenial::Credentials);
}

#[tokio::test]
async fn a_proof_comes_in_and_a_decoy_never_does() {
    let fixture = Fixture::new().await;
    let mut door = door(&fixture);
    for (name, password, comes_in) in [
        ("alice", PASSWORD, true),
        ("alice", "wrong", false),
        ("nobody", PASSWORD, false),
    ] {
        let client = ScramClient::new(name, "nonce", None);
        let answer = door
            .begin(
                Mechanism::ScramSha256,
                Some(&Secret::new(client.first().as_bytes())),
                Channel::default(),
            )
            .await;
        let told = challenge(answer);
        assert!(told.ends_with(",i=4096"), "{told}");
        let proof = client.prove(&told, &Secret::new(password)).unwrap();
        let answer = door.respond(&Secret::new(proof.message.as_bytes())).await;
        if comes_in {
            assert!(proof.is_answered_by(&challenge(answer)));
            let (account, ..) = accepted(door.respond(&Secret::new(b"")).await);
            assert_eq!(account, fixture.account);
        } else {
            assert_eq!(denial(answer), LoginDenial::Credentials, "{name} {password}");
        }
    }
}

#[tokio::test]
async fn a_certificate_speaks_for_its_mailbox() {
    let fixture = Fixture::new().await;
    let mut door = door(&fixture);
    let channel = |names: &[&str]| Channel {
        client: names.iter().map(|name| (*name).to_owned()).collect(),
        ..Channel::default()
    };
    let answer = door
        .begin(
            Mechanism::External,
            Some(&Secret::new("")),
            channel(&["Alice@example.org", "x@example.org"]),
        )
        .await;
    assert_eq!(accepted(answer).0, fixture.account);
    let answer = door
        .begin(
            Mechanism::External,
            Some(&Secret::new("alice")),
            channel(&["alice@example.org"]),
        )
        .await;
    assert_eq!(accepted(answer).1, LOGIN);
    for (name, names) in [
        ("bob", &["alice@example.org"][..]),
        ("", &["bob@example.org"]),
        ("", &[]),
        ("alice", &[]),
        // A name without a domain is not completed in a certificate.
        ("", &["alice"]),
    ] {
        let answer = door
            .begin(
                Mechanism::External,
                Some(&Secret::new(name.as_bytes())),
                channel(names),
            )
            .await;
        assert_eq!(denial(answer), LoginDenial::Credentials, "{name} {names:?}");
    }
}

#[test]
fn mechanisms_depend_on_the_listener() {
    let mut config = config::Config::of(config::Profile::Development);
    let mut listener = config.listeners.get("pop3").unwrap().clone();
    let offers_binding = |config: &config::Config, listener| {
        mechanisms(config, listener, true)
            .tls
            .contains(&Mechanism::ScramSha256Plus)
    };
    assert!(!offers_binding(&config, &listener));
    config.auth.channel_binding = true;
    config.oauth.issuer = config::HttpsUrl::new("https://id.example");
    for (plaintext, loopback, expected) in [
        (PlaintextAuth::Never, true, &[][..]),
        (PlaintextAuth::Loopback, false, &[]),
        (PlaintextAuth::Loopback, true, &IN_CLEAR),
        (PlaintextAuth::Always, false, &IN_CLEAR),
    ] {
        listener.plaintext_auth = plaintext;
        let offered = mechanisms(&config, &listener, loopback);
        assert_eq!(offered.tls, Mechanism::ALL);
        assert_eq!(offered.clear, expected, "{plaintext} {loopback}");
    }
    config.auth.scram = false;
    config.oauth.issuer = None;
    let offered = mechanisms(&config, &listener, true);
    assert_eq!(offered.clear, [Mechanism::Plain, Mechanism::Login]);
    let mx = config.listeners.get("mx").unwrap();
    assert_eq!(mechanisms(&config, mx, true), Mechanisms::default());
}
