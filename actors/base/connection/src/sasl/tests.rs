use std::time::Duration;

use auth::sasl::{Bindings, Mechanism, ScramClient};
use directory::{
    DirectorySnapshot,
    authenticator::{Args, Authenticator},
};
use fixture::{Fixture, LOGIN, PASSWORD};
use runtime::admin::DEFAULT_TENANT;
use supervision::{Settings, alone};

use super::*;
use crate::{Handshake, tls::ClientIdentity};

const PEER: &str = "192.0.2.1:40000";

fn connect(fixture: &Fixture) -> Sasl {
    let mut config = config::Config::clone(&fixture.config);
    config.auth.failure_delay = Duration::ZERO;
    config.auth.free_failures = 100;
    let snapshot = DirectorySnapshot::read(&fixture.store.snapshot(), &config);
    let directory = Directory::from(snapshot);
    let args = Args {
        clock: fixture.clock,
        directory: directory.clone(),
        cache: directory::authenticator::VerifiedPasswords::default(),
    };
    let authenticator = alone::<Authenticator>(Settings::new(config), args);
    let connection = Arc::new(ConnectionState::new(fixture.ids.id(), PEER.parse().unwrap()));
    let logins = Logins {
        authenticator,
        directory,
        default_domain: Some(Domain::parse(b"example.org").unwrap()),
        limits: Limits::new(&fixture.config, fixture.clock),
        provider: None,
        recorder: LoginRecorder::new(fixture.node.clone()),
        clock: fixture.clock,
    };
    Sasl::new(&logins, &connection, Protocol::Smtp)
}

fn begin(mechanism: Mechanism, initial: Option<&str>) -> LoginRequest {
    LoginRequest::Begin {
        mechanism,
        initial: initial.map(Secret::new),
        plus_offered: false,
    }
}

fn response(octets: &[u8]) -> LoginRequest {
    LoginRequest::Response(Secret::new(octets))
}

fn alice(password: &str) -> LoginRequest {
    LoginRequest::Password {
        command: "USER",
        name: "alice".to_owned(),
        password: Secret::new(password),
    }
}

/// Logs in as `name` with a client certificate for these addresses.
async fn external(fixture: &Fixture, name: &str, addresses: &[&str]) -> LoginStep {
    let mut sasl = connect(fixture);
    sasl.connection.set_tls(Handshake {
        version: "TLSv1.3",
        cipher: "".into(),
        server_name: None,
        alpn: None,
        channel_bindings: Bindings::default(),
        client: Some(ClientIdentity {
            mailboxes: addresses.iter().copied().map(Into::into).collect(),
            name: name.into(),
        }),
    });
    sasl.step(begin(Mechanism::External, Some(name))).await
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
async fn accepts_the_right_password() {
    let fixture = Fixture::new().await;
    let mut sasl = connect(&fixture);
    let plain = format!("\0alice\0{PASSWORD}");
    let answer = sasl.step(begin(Mechanism::Plain, Some(&plain))).await;
    let expected = |mechanism: &'static str| (fixture.account, LOGIN.to_owned(), mechanism);
    assert_eq!(accepted(answer), expected("PLAIN"));
    let answer = sasl.step(begin(Mechanism::Login, None)).await;
    assert_eq!(challenge(answer), "Username:");
    assert_eq!(challenge(sasl.step(response(b"Alice+tag")).await), "Password:");
    assert_eq!(
        accepted(sasl.step(response(PASSWORD.as_bytes())).await),
        expected("LOGIN")
    );
    let answer = sasl.step(alice(PASSWORD)).await;
    assert_eq!(accepted(answer), expected("USER"));
}

/// Attack 27.
#[tokio::test]
async fn refuses_wrong_and_malformed_credentials() {
    let fixture = Fixture::new().await;
    let mut sasl = connect(&fixture);
    for (message, expected) in [
        ("\0alice\0wrong", LoginDenial::Credentials),
        ("\0nobody\0secret", LoginDenial::Credentials),
        ("bob@example.org\0alice\0secret", LoginDenial::Credentials),
        ("alice\0secret", LoginDenial::Malformed),
        ("\0alice\0secret\0", LoginDenial::Malformed),
        ("", LoginDenial::Malformed),
    ] {
        let answer = sasl.step(begin(Mechanism::Plain, Some(message))).await;
        assert_eq!(denial(answer), expected, "{message:?}");
    }
    assert_eq!(
        denial(sasl.step(response(b"out of turn")).await),
        LoginDenial::Temporary
    );
}

/// The client cannot tell: it gets the answer to a wrong password, and the same salt as before.
#[tokio::test]
async fn refuses_all_credentials_of_a_suspended_account() {
    use store::command::{AddAppPassword, Command, SuspendAccount};
    let fixture = Fixture::new().await;
    let (tenant, account) = (DEFAULT_TENANT, fixture.account);
    let app_password = auth::AppPassword::generate([9; 15]);
    let add = AddAppPassword {
        tenant,
        account,
        app_password: store::record::directory::AppPassword {
            name: "phone".to_owned(),
            hash: app_password.hash(),
            protocols: None,
            created: fixture.clock.timestamp(),
            expires: None,
        },
    };
    let commands = |command| fixture.store.propose(fixture.proposal(command));
    commands(Command::AddAppPassword(add)).await.unwrap();
    let salt = |server_first: &str| {
        server_first
            .split(',')
            .find(|part| part.starts_with("s="))
            .unwrap()
            .to_owned()
    };
    let ask = async |sasl: &mut Sasl| {
        let client = ScramClient::new("alice", "nonce", None);
        let first = client.first();
        let answer = sasl.step(begin(Mechanism::ScramSha256, Some(&first))).await;
        (client, challenge(answer))
    };
    let mut before = connect(&fixture);
    let opened = before.step(alice(app_password.reveal().as_str())).await;
    assert_eq!(accepted(opened).0, account);
    let (_, server_first_before) = ask(&mut before).await;

    let refuses_mail = false;
    let suspend = SuspendAccount {
        tenant,
        account,
        refuses_mail,
    };
    commands(Command::SuspendAccount(suspend)).await.unwrap();
    let mut sasl = connect(&fixture);
    for password in [PASSWORD, app_password.reveal().as_str(), "wrong"] {
        let answer = sasl.step(alice(password)).await;
        assert_eq!(denial(answer), LoginDenial::Credentials, "{password}");
    }
    let (client, server_first) = ask(&mut sasl).await;
    assert_eq!(salt(&server_first), salt(&server_first_before));
    // Not even the signature that follows a right proof.
    let proof = client.prove(&server_first, &Secret::new(PASSWORD)).unwrap();
    let answer = sasl.step(response(proof.message.as_bytes())).await;
    assert_eq!(denial(answer), LoginDenial::Credentials);
    let answer = external(&fixture, "", &[LOGIN]).await;
    assert_eq!(denial(answer), LoginDenial::Credentials);
}

#[tokio::test]
async fn scram_challenges_any_name_and_accepts_only_the_right_proof() {
    let fixture = Fixture::new().await;
    let mut sasl = connect(&fixture);
    for (name, password, is_accepted) in [
        ("alice", PASSWORD, true),
        ("alice", "wrong", false),
        ("nobody", PASSWORD, false),
    ] {
        let client = ScramClient::new(name, "nonce", None);
        let answer = sasl
            .step(begin(Mechanism::ScramSha256, Some(&client.first())))
            .await;
        let server_first = challenge(answer);
        assert!(server_first.ends_with(",i=4096"), "{server_first}");
        let proof = client.prove(&server_first, &Secret::new(password)).unwrap();
        let answer = sasl.step(response(proof.message.as_bytes())).await;
        if is_accepted {
            assert!(proof.is_answered_by(&challenge(answer)));
            let (account, ..) = accepted(sasl.step(response(b"")).await);
            assert_eq!(account, fixture.account);
        } else {
            assert_eq!(denial(answer), LoginDenial::Credentials, "{name} {password}");
        }
    }
}

#[tokio::test]
async fn external_accepts_only_addresses_in_the_certificate() {
    let fixture = Fixture::new().await;
    let answer = external(&fixture, "", &["Alice@example.org", "x@example.org"]).await;
    assert_eq!(accepted(answer).0, fixture.account);
    let answer = external(&fixture, "alice", &["alice@example.org"]).await;
    assert_eq!(accepted(answer).1, LOGIN);
    for (name, names) in [
        ("bob", &["alice@example.org"][..]),
        ("", &["bob@example.org"]),
        ("", &[]),
        ("alice", &[]),
        // A name without a domain is not completed in a certificate.
        ("", &["alice"]),
    ] {
        let answer = external(&fixture, name, names).await;
        assert_eq!(denial(answer), LoginDenial::Credentials, "{name} {names:?}");
    }
}
