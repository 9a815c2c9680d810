//! Stored keys make signatures that verify with what others were given then.

use std::{collections::HashMap, sync::Arc, time::Duration};

use angarium::client::Trust;
use aws_lc_rs::{
    hmac,
    signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey},
};
use data_encoding::{BASE64, BASE64URL_NOPAD};
use dkim::MessageVerifier;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, UnixTime, pem::PemObject as _},
    time_provider::TimeProvider,
};
use testkit::{DEADLINE, retry};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    time::timeout,
};

use super::*;

#[tokio::test]
async fn dkim_signatures_verify_with_the_published_records() -> Result<()> {
    for source in SOURCES {
        let unpacked = Unpacked::new(4, "plain")?;
        unpacked.program.home.set(&["routes.\"*\".both_signatures=true"]);
        let mut stored = unpacked.start(source).await?;
        let send = format!("mail send {ALICE} --to friend@friends.example --subject Signed --text Hello");
        stored.run(&send).await?;

        let text = stored.sent("Subject: Signed").await?.text;
        has(&text, &["a=rsa-sha256", "a=ed25519-sha256"]);
        let mut verifier = MessageVerifier::new();
        verifier.feed(text.as_bytes());
        let message = verifier.finish();
        let header = message.header();

        let signatures = header.signatures();
        assert_eq!(signatures.len(), 2);
        for signature in signatures {
            let record = stored.fact(&format!("/dkim/{}", signature.selector()));
            let verified = header.check(&signature, stored.time + DEADLINE);
            assert_eq!(verified.and_then(|with_key| with_key(record.as_bytes())), Ok(()));
        }
        stored.stop().await?;
    }
    Ok(())
}

/// Answers one HTTP request, and returns its header fields and its body.
async fn next_request(listener: &TcpListener) -> Result<(HashMap<String, String>, String)> {
    let mut socket = BufReader::new(timeout(DEADLINE, listener.accept()).await??.0);
    let mut head = String::new();
    while socket.read_line(&mut head).await? > 2 {}
    let fields = head.lines().filter_map(|line| line.split_once(": "));
    let fields: HashMap<_, _> = fields
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();

    let mut body = vec![0; fields["content-length"].parse()?];
    socket.read_exact(&mut body).await?;
    socket
        .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
        .await?;
    Ok((fields, String::from_utf8_lossy(&body).into_owned()))
}

#[tokio::test]
async fn webhooks_are_signed_with_their_old_and_new_secret() -> Result<()> {
    for source in SOURCES {
        let stored = Stored::plain(4, source).await?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let redirect = format!("--url http://{}/ --private", listener.local_addr()?);

        let id = stored.fact("/webhook/id");
        stored
            .shows(&[(&format!("webhook attempts {id}"), "message.received")])
            .await?;
        stored.run(&format!("webhook change {id} {redirect}")).await?;
        stored.receive(BOB, "For the webhook").await?;
        // The stored queue has an event for this webhook too, which can come first.
        let (fields, body) = loop {
            let (fields, body) = next_request(&listener).await?;
            if body.contains("For the webhook") {
                break (fields, body);
            }
        };

        let signed = format!("{}.{}.{body}", fields["webhook-id"], fields["webhook-timestamp"]);
        for pointer in ["/webhook/secrets/0", "/webhook/secrets/1"] {
            let secret = BASE64.decode(stored.fact(pointer).trim_start_matches("whsec_").as_bytes())?;
            let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &secret), signed.as_bytes());
            has(
                &fields["webhook-signature"],
                &[&BASE64.encode(signature.as_ref())],
            );
        }

        // An event that has waited in the queue is sent.
        let id = stored.fact("/broken_webhook");
        stored
            .run(&format!("webhook change {id} {redirect} --enabled"))
            .await?;
        stored
            .run(&format!("queue release --domain {id}.webhook.invalid"))
            .await?;
        while !next_request(&listener).await?.1.contains("Announced") {}

        drop(listener);
        stored.stop().await?;
    }
    Ok(())
}

/// The key and the secret are those of the example in RFC 8291 §5.
async fn subscribe_to_calendar(stored: &Stored, url: &str) -> Result<()> {
    let key = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4";
    let subscription = format!(
        r#"<push-register xmlns="https://bitfire.at/webdav-push"><subscription><web-push-subscription>
        <push-resource>{url}</push-resource><content-encoding>aes128gcm</content-encoding>
        <subscription-public-key>{key}</subscription-public-key><auth-secret>BTBZMqHH6r4Tts7J_aSIgg</auth-secret>
        </web-push-subscription></subscription></push-register>"#
    );

    let alice = stored
        .web()?
        .basic(ALICE, PASSWORD)
        .header("content-type", "application/xml");
    let calendar = format!("/dav/calendars/{ALICE}/calendar/");
    alice
        .send("POST", &calendar, subscription)
        .await?
        .expect(204)
        .map(drop)
}

#[tokio::test]
async fn push_messages_are_signed_with_the_key_that_clients_know() -> Result<()> {
    for source in SOURCES {
        let unpacked = Unpacked::new(4, "plain")?;
        unpacked
            .program
            .home
            .set(&["webhooks.allowed_networks=127.0.0.1/32"]);
        let stored = unpacked.start(source).await?;
        has(
            users::jmap(&stored, "PushSubscription/get", json!({})).await?,
            &["tablet"],
        );

        let listener = TcpListener::bind("127.0.0.1:0").await?;
        subscribe_to_calendar(&stored, &format!("http://{}/", listener.local_addr()?)).await?;
        stored
            .run(&format!("event add {ALICE} Fresh 2030-04-01T10:00"))
            .await?;
        let (fields, _) = next_request(&listener).await?;

        // RFC 8292 §3: `vapid t=CLAIMS.SIGNATURE, k=KEY`
        let token = fields["authorization"]
            .split(['=', ','])
            .nth(1)
            .context("no token")?;
        let (signed, signature) = token.rsplit_once('.').context("no signature")?;
        let key = BASE64URL_NOPAD.decode(stored.fact("/vapid_key").as_bytes())?;
        let signature = BASE64URL_NOPAD.decode(signature.as_bytes())?;
        let verified =
            UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, key).verify(signed.as_bytes(), &signature);
        assert!(verified.is_ok());
        stored.stop().await?;
    }
    Ok(())
}

/// The time at which a client checks certificates.
#[derive(Debug)]
struct FixedTime(Timestamp);

impl TimeProvider for FixedTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(self.0.as_secs())))
    }
}

#[tokio::test]
async fn the_certificate_from_acme_is_served() -> Result<()> {
    for source in SOURCES {
        let unpacked = Unpacked::new(4, "plain")?;
        // The test's DNS does not know this authority, so no new certificate can come from it.
        unpacked.program.home.set(&[
            "acme.enabled=true",
            "acme.directory=https://acme.example.net:14000/dir",
            "acme.names=mail.example.org",
            "acme.challenge=http-01",
        ]);
        let stored = unpacked.start(source).await?;

        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(
            stored.fact("/root_certificate").as_bytes(),
        )?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_details(provider, Arc::new(FixedTime(stored.time)))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let trust = Trust::new(config, "mail.example.org")?;

        let handshake = async || stored.connect("submissions").await?.secure(&trust).await;
        retry("the certificate is loaded", handshake)
            .await?
            .expect("220 ")
            .await?;
        stored.stop().await?;
    }
    Ok(())
}
