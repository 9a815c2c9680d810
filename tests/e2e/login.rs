//! Log-ins by every mechanism, and what a session may send after one.

use anyhow::{Context, Result};
use auth::{Secret, sasl::ScramClient};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64ct::{Base64, Base64UrlUnpadded, Encoding};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::json;
use testkit::{Client, DOMAIN, Node, PASSWORD, message_id, plain, without_trace};

const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";

/// How a protocol carries the messages of SASL.
#[derive(Clone, Copy, PartialEq)]
struct Profile {
    challenge: &'static str,
    success: &'static str,
    refusal: &'static str,
}

const POP3: Profile = Profile {
    challenge: "+ ",
    success: "+OK ",
    refusal: "-ERR [AUTH] wrong name or password",
};
const SMTP: Profile = Profile {
    challenge: "334 ",
    success: "235 2.7.0 ",
    refusal: "535 5.7.8 ",
};

fn encode(text: &str) -> String {
    Base64::encode_string(text.as_bytes())
}

/// A log-in by SCRAM; gives the reply that ends it.
async fn scram(client: &mut Client, profile: Profile, scram: &ScramClient, password: &str) -> Result<String> {
    let mechanism = if scram.first().starts_with("p=") {
        "SCRAM-SHA-256-PLUS"
    } else {
        "SCRAM-SHA-256"
    };
    let decode = |reply: &str| -> Option<String> {
        let challenge = Base64::decode_vec(reply.strip_prefix(profile.challenge)?).ok()?;
        String::from_utf8(challenge).ok()
    };
    let reply = client
        .command(&format!("AUTH {mechanism} {}", encode(&scram.first())))
        .await?;
    let Some(challenge) = decode(&reply) else {
        return Ok(reply);
    };
    let proof = scram
        .prove(&challenge, &Secret::new(password))
        .context("an invalid challenge")?;
    let reply = client.command(&encode(&proof.message)).await?;
    let Some(last) = decode(&reply) else {
        return Ok(reply);
    };
    assert!(
        proof.is_answered_by(&last),
        "the server does not know the password"
    );
    client.command("").await
}

/// The same on a new connection for submission.
pub(crate) async fn scram_submission(node: &Node, login: &str, password: &str) -> Result<String> {
    let client = ScramClient::new(login, "nonce", None);
    scram(&mut secure(node, SMTP).await?, SMTP, &client, password).await
}

/// A connection under TLS on which the client may log in.
async fn secure(node: &Node, profile: Profile) -> Result<Client> {
    if profile == SMTP {
        return node.starttls("submission").await;
    }
    let mut client = node.pop3().await?;
    client.ask("STLS", "+OK").await?;
    client.secure(&node.trust()?).await
}

/// The hash of the certificate, to which SCRAM is bound. RFC 5929 §4.1
fn end_point(node: &Node) -> Result<Vec<u8>> {
    let certificate = CertificateDer::from_pem_file(&node.certificate)?;
    Ok(
        aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &certificate)
            .as_ref()
            .to_vec(),
    )
}

#[tokio::test]
async fn every_mechanism_works_with_pop3_and_submission() -> Result<()> {
    let node = Node::new(&["auth.default_domain=example.org", "auth.channel_binding=true"]).await?;
    let hash = end_point(&node)?;
    for profile in [POP3, SMTP] {
        let Profile {
            challenge, success, ..
        } = profile;
        let login = plain(ALICE, PASSWORD);
        for dialogue in [
            format!("{login} => {success}"),
            format!(
                "AUTH PLAIN => {challenge}\n{} => {success}",
                login.replace("AUTH PLAIN ", "")
            ),
            format!(
                "AUTH LOGIN => {challenge}\n{} => {challenge}\n{} => {success}",
                encode("ALICE+tag@Example.org"),
                encode(PASSWORD)
            ),
            // Without its domain.
            format!("{} => {success}", plain("Alice+tag", PASSWORD)),
        ] {
            let mut client = secure(&node, profile).await?;
            client.dialogue(&dialogue).await?;
            client.command("QUIT").await?;
        }
        for binding in [None, Some(("tls-server-end-point", &hash[..]))] {
            let mut client = secure(&node, profile).await?;
            let reply = scram(
                &mut client,
                profile,
                &ScramClient::new(ALICE, "nonce", binding),
                PASSWORD,
            )
            .await?;
            assert!(reply.starts_with(success), "{reply}");
            client.command("QUIT").await?;
        }
    }
    node.stop().await
}

#[test]
fn access_tokens_of_the_provider_are_accepted() -> Result<()> {
    // Trusting another authority takes a process of its own.
    testkit::in_own_network(async || {
        let base64 = Base64UrlUnpadded::encode_string;
        let [key, forger] = [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        let answers = [
            json!({"issuer": "https://127.0.0.1:{port}/realm", "jwks_uri": "https://127.0.0.1:{port}/keys"}),
            json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": base64(key.public_key().as_ref())}]}),
        ];
        let answers = answers
            .iter()
            .cycle()
            .take(20)
            .map(|body| format!("HTTP/1.1 200 OK\r\n\r\n{body}"));
        let authority = testdns::Authority::new();
        let (port, requests) = testdns::web_server(&authority, "127.0.0.1", answers.collect()).await;
        let mut trust = net::TrustRoots {
            dns_keys: Default::default(),
            authorities: rustls::RootCertStore::empty(),
        };
        trust.authorities.add(authority.certificate().clone())?;
        assert!(trust.begin().is_ok());
        let issuer = format!("https://127.0.0.1:{port}/realm");
        let node = Node::new(&[
            &format!("oauth.issuer={issuer}"),
            "oauth.audience=mail",
            "outbound.dns=127.0.0.1:1",
            "auth.free_failures=100",
        ])
        .await?;
        let token = |key: &Ed25519KeyPair, email: &str, exp: u32| {
            let claims =
                json!({"iss": issuer, "aud": "mail", "exp": exp, "email": email, "groups": "x".repeat(5000)});
            let signed = [json!({"alg": "EdDSA"}), claims]
                .map(|part| base64(part.to_string().as_bytes()))
                .join(".");
            format!("Bearer {signed}.{}", base64(key.sign(signed.as_bytes()).as_ref()))
        };
        let valid = token(&key, ALICE, u32::MAX);
        let discovery = format!("{issuer}/.well-known/openid-configuration");
        let error =
            encode(&json!({"status": "invalid_token", "openid-configuration": discovery}).to_string());
        for profile in [POP3, SMTP] {
            for (mechanism, header, token, is_valid) in [
                ("OAUTHBEARER", "n,a=Alice@example.org,\x01port=1", &valid, true),
                ("OAUTHBEARER", "n,,", &valid, true),
                ("XOAUTH2", "user=alice@example.org", &valid, true),
                ("XOAUTH2", "user=bob@example.org", &valid, false),
                ("OAUTHBEARER", "n,a=bob@example.org,", &valid, false),
                ("OAUTHBEARER", "n,,", &token(&forger, ALICE, u32::MAX), false),
                ("OAUTHBEARER", "n,,", &token(&key, ALICE, 1_700_000_000), false),
                (
                    "OAUTHBEARER",
                    "n,,",
                    &token(&key, "nobody@example.org", u32::MAX),
                    false,
                ),
                ("OAUTHBEARER", "n,,", &String::new(), false),
            ] {
                let mut client = secure(&node, profile).await?;
                client
                    .ask(&format!("AUTH {mechanism}"), profile.challenge)
                    .await?;
                let response = encode(&format!("{header}\x01auth={token}\x01\x01"));
                if is_valid {
                    client.ask(&response, profile.success).await?;
                } else {
                    client
                        .ask(&response, &format!("{}{error}", profile.challenge))
                        .await?;
                    client
                        .ask(if mechanism == "XOAUTH2" { "" } else { "AQ==" }, profile.refusal)
                        .await?;
                }
                client.command("QUIT").await?;
            }
        }
        for (mechanism, header) in [("OAUTHBEARER", "n,,"), ("XOAUTH2", "user=alice@example.org")] {
            let response = encode(&format!("{header}\x01auth={valid}\x01\x01"));
            let mut imap = node.connect("imap").await?;
            imap.expect("* OK").await?;
            imap.ask(&format!("a AUTHENTICATE {mechanism} {response}"), "a OK")
                .await?;

            let mut sieve = node.connect("sieve").await?;
            while !sieve.expect("").await?.starts_with("OK") {}
            let literal = format!("{{{}+}}\r\n{response}", response.len());
            sieve
                .ask(&format!("AUTHENTICATE \"{mechanism}\" {literal}"), "OK")
                .await?;
        }
        let mut client = node.connect("imap").await?;
        assert!(
            client
                .expect("* OK")
                .await?
                .contains("AUTH=OAUTHBEARER AUTH=XOAUTH2")
        );
        let [wrong, right] = [BOB, ALICE].map(|user| encode(&format!("user={user}\x01auth={valid}\x01\x01")));
        client
            .ask(&format!("a AUTHENTICATE XOAUTH2 {wrong}"), &format!("+ {error}"))
            .await?;
        client.ask("", "a NO [AUTHENTICATIONFAILED]").await?;
        client
            .ask(&format!("b AUTHENTICATE XOAUTH2 {right}"), "b OK")
            .await?;
        assert!(requests.lock().unwrap()[0].starts_with("GET /realm/.well-known/openid-configuration "));
        node.stop().await
    })
}

/// Attacks 8, 13, 27 and 29: nothing less than the password is accepted, and a refusal does not tell what was wrong.
#[tokio::test]
async fn wrong_credentials_are_refused_alike() -> Result<()> {
    let settings = [
        "auth.free_failures=1000",
        "auth.channel_binding=true",
        "listeners.submission.plaintext_auth=never",
    ];
    let node = Node::new(&settings).await?;
    for profile in [POP3, SMTP] {
        let refusal = profile.refusal;
        for (login, password) in [
            (ALICE, "wrong"),
            ("nobody@example.org", PASSWORD),
            ("no name", PASSWORD),
        ] {
            let mut client = secure(&node, profile).await?;
            let reply = scram(
                &mut client,
                profile,
                &ScramClient::new(login, "nonce", None),
                password,
            )
            .await?;
            assert!(reply.starts_with(refusal), "{login}: {reply}");
            client.ask(&plain(login, password), refusal).await?;
        }
        // Bound to another connection; and by a client that could be bound and was not offered it by somebody between.
        let mut client = secure(&node, profile).await?;
        let bound = ScramClient::new(ALICE, "nonce", Some(("tls-server-end-point", &[7; 32])));
        let reply = scram(&mut client, profile, &bound, PASSWORD).await?;
        assert!(reply.starts_with(refusal), "{reply}");
        let first = encode(&format!("y,,n={ALICE},r=nonce"));
        client
            .ask(&format!("AUTH SCRAM-SHA-256 {first}"), refusal)
            .await?;
    }
    let mut client = node.smtp_to("submission").await?;
    client.ask(&plain(ALICE, PASSWORD), "538 5.7.11").await?;
    let mut client = node.starttls("submission").await?;
    for (message, expected) in [
        ("bob@example.org\0alice@example.org\0secret", "535 5.7.8"),
        ("alice@example.org\0secret", "501 5.5.2"),
        ("\0alice@example.org\0secret\0", "501 5.5.2"),
    ] {
        client
            .ask(&format!("AUTH PLAIN {}", encode(message)), expected)
            .await?;
    }
    // No certificate was asked for.
    client.ask("AUTH EXTERNAL =", "504 5.5.4").await?;
    node.stop().await
}

/// Attacks 31 and 37.
#[tokio::test]
async fn nobody_submits_in_the_name_of_another() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut client = node.submission(ALICE, PASSWORD).await?;
    client
        .dialogue(
            "MAIL FROM:<bob@example.org> => 553 5.7.1
         MAIL FROM:<alice+tag@example.org> => 250
         RSET => 250",
        )
        .await?;
    for (header, expected) in [
        ("From: bob@example.org", "550 5.7.1"),
        ("From: alice@example.org, bob@example.org", "550 5.7.1"),
        ("From: alice@example.org\r\nSender: bob@example.org", "550 5.7.1"),
        ("From: \"alice@example.org\" <bob@example.org>", "550 5.7.1"),
        ("From: alice@example.org\r\nFrom: bob@example.org", "554 5.6.0"),
        ("From: =?utf-8?q?bob=40example=2Eorg?=", "554 5.6.0"),
        (
            "From: =?utf-8?q?bob=40example=2Eorg?= (bob@example.org) <alice@example.org>",
            "250 2.0.0",
        ),
    ] {
        let text = format!("{header}\r\nSubject: one\r\n\r\nbody\r\n");
        let reply = client.send_message(ALICE, &[BOB], &text).await?;
        assert!(reply.starts_with(expected), "{header}: {reply}");
    }
    node.has("bob", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn submitted_messages_are_completed() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut client = node.submission(ALICE, PASSWORD).await?;
    let text = "Subject: one\r\nTo: bob@example.org\r\nBCC: carol@example.org,\r\n\talice@example.org\r\n\
                Return-Path: <x@client.example>\r\n\r\nBcc: body\r\n";
    let id = message_id(&client.send_message("alice+tag@example.org", &[BOB], text).await?)?;
    // Messages that wait together may be delivered in another order.
    node.has("bob", 1).await?;
    let complete = "From: Alice <alice@example.org>\r\nDate: Mon, 23 Nov 2026 20:15:52 +0000\r\n\
                    Message-ID: <1@client.example>\r\n\r\nbody\r\n";
    client.send_message(ALICE, &[BOB], complete).await?;
    node.has("bob", 2).await?;
    // A delivery report has no sender; its author is who logged in.
    client.send_message("", &[BOB], "\r\nbody\r\n").await?;
    let mail = node.mail("bob", 3).await?;
    assert!(String::from_utf8_lossy(&mail[0]).contains("with ESMTPSA"));
    assert!(node.arrival(id)?.login.is_some());
    let texts = mail
        .iter()
        .map(|mail| Ok(std::str::from_utf8(without_trace(mail)?)?));
    let texts = texts.collect::<Result<Vec<_>>>()?;
    let date = texts[0].lines().find(|line| line.starts_with("Date: ")).unwrap();
    let completed = format!(
        "Subject: one\r\nTo: bob@example.org\r\nFrom: alice+tag@example.org\r\n{date}\r\n\
         Message-ID: <{id}@{DOMAIN}>\r\n\r\nBcc: body\r\n"
    );
    assert_eq!(texts[..2], [&completed, complete]);
    assert!(
        texts[2].starts_with("From: alice@example.org\r\n"),
        "{}",
        texts[2]
    );
    node.stop().await
}

/// Changes of an account apply to open sessions, however far their messages are.
#[tokio::test]
async fn open_sessions_follow_changes_of_their_account() -> Result<()> {
    const TEXT: &str = "Subject: x\r\n\r\nbody\r\n";
    let node = Node::new(&[]).await?;
    let mut shell = node.shell().await?;
    let mut sessions = Vec::new();
    for _ in 0..4 {
        sessions.push(node.submission(ALICE, PASSWORD).await?);
    }
    let [idle, envelope, text, chunks] = &mut sessions[..] else {
        panic!("four sessions");
    };
    envelope
        .dialogue("MAIL FROM:<alice@example.org> => 250\nRCPT TO:<bob@example.org> => 250")
        .await?;
    text.begin(ALICE, &[BOB]).await?;
    // The names in a header are checked at its end.
    text.send("From: alice@example.org\r\nSubject: x\r\n\r\nhalf\r\n")
        .await?;
    chunks
        .dialogue("MAIL FROM:<> => 250\nRCPT TO:<bob@example.org> => 250")
        .await?;
    chunks.send("BDAT 14\r\nSubject: x\r\n\r\n").await?;
    chunks.expect("250").await?;

    shell
        .run("account identity add alice@example.org sales@example.org")
        .await?;
    idle.ask("MAIL FROM:<sales@example.org>", "250").await?;
    idle.ask("RSET", "250").await?;
    shell
        .run("account identity remove alice@example.org sales@example.org")
        .await?;
    idle.ask("MAIL FROM:<sales@example.org>", "553 5.7.1").await?;
    message_id(&idle.send_message(ALICE, &[BOB], TEXT).await?)?;

    shell.run("account delete alice@example.org --now").await?;
    idle.expect("421 4.7.0").await?;
    envelope.expect("421 4.7.0").await?;
    for (client, rest) in [(text, "other half\r\n.\r\n"), (chunks, "BDAT 6 LAST\r\nbody\r\n")] {
        client.send(rest).await?;
        client.expect("530").await?;
        client.send("NOOP\r\n").await?;
        client.expect("421 4.7.0").await?;
    }
    node.starttls("submission")
        .await?
        .ask(&plain(ALICE, PASSWORD), "535")
        .await?;
    node.has("bob", 1).await?;
    node.stop().await
}
