//! Which certificate a client gets, which clients are refused, and which certificates of clients count.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use angarium::client::Trust;
use anyhow::Result;
use rcgen::{CertificateParams, KeyPair, SanType, date_time_ymd};
use rustix::process::Signal;
use rustls::{
    ClientConfig, RootCertStore, SupportedProtocolVersion,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    version::{TLS12, TLS13},
};
use testkit::{Addresses, Client, DOMAIN, Node, eventually};

const TEXT: &str = "From: <a@client.example>\r\nSubject: one\r\n\r\nA body.\r\n";
const FILES_REFUSED: &str = "The changed certificate files are not in use";

/// A self-signed certificate for a host or a mailbox, with its key.
pub(crate) struct Issued {
    certificate: PathBuf,
    key: PathBuf,
}

fn issue(directory: &Path, name: &str, subject: &str) -> Result<Issued> {
    issue_with(CertificateParams::default(), directory, name, subject)
}

fn issue_with(
    mut parameters: CertificateParams,
    directory: &Path,
    name: &str,
    subject: &str,
) -> Result<Issued> {
    let key = KeyPair::generate()?;
    let san = subject.to_owned().try_into()?;
    let is_mailbox = subject.contains('@');
    parameters.subject_alt_names = vec![if is_mailbox {
        SanType::Rfc822Name(san)
    } else {
        SanType::DnsName(san)
    }];
    let issued = Issued {
        certificate: directory.join(format!("{name}.pem")),
        key: directory.join(format!("{name}.key")),
    };
    fs::write(&issued.certificate, parameters.self_signed(&key)?.pem())?;
    fs::write(&issued.key, key.serialize_pem())?;
    Ok(issued)
}

/// A client that trusts this certificate, speaks these versions and protocols (ALPN), and may show a certificate itself.
pub(crate) fn client(
    trusted: &Path,
    versions: &[&'static SupportedProtocolVersion],
    protocols: &[&str],
    own: Option<&Issued>,
) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(trusted)?)?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions)?;
    let builder = builder.with_root_certificates(roots);
    let mut config = match own {
        None => builder.with_no_client_auth(),
        Some(own) => builder.with_client_auth_cert(
            vec![CertificateDer::from_pem_file(&own.certificate)?],
            PrivateKeyDer::from_pem_file(&own.key)?,
        )?,
    };
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    Ok(config)
}

/// A connection after STARTTLS, or under TLS from the first octet, up to the reply to EHLO.
async fn connect(server: &Addresses, listener: &str, config: ClientConfig, name: &str) -> Result<Client> {
    let trust = Trust::new(config, name)?;
    let mut client = server.connect(listener).await?;
    if listener == "mx" {
        client.expect("220").await?;
        client
            .dialogue("EHLO client.example => 250\nSTARTTLS => 220")
            .await?;
        client = client.secure(&trust).await?;
    } else {
        client = client.secure(&trust).await?;
        client.expect("220").await?;
    }
    client.ask("EHLO client.example", "250").await?;
    Ok(client)
}

#[tokio::test]
async fn each_name_gets_its_certificate() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let exact = issue(directory.path(), "exact", "mail.example.net")?;
    let wildcard = issue(directory.path(), "wildcard", "*.example.com")?;
    let settings = [
        format!("certificates.net.certificate={}", exact.certificate.display()),
        format!("certificates.net.key={}", exact.key.display()),
        format!("certificates.com.certificate={}", wildcard.certificate.display()),
        format!("certificates.com.key={}", wildcard.key.display()),
    ];
    let node = Node::new(&settings.each_ref().map(String::as_str)).await?;
    for (name, certificate) in [
        ("mail.example.net", &exact.certificate),
        ("anything.example.com", &wildcard.certificate),
        (DOMAIN, &node.certificate),
    ] {
        let mut client = connect(&node, "mx", client(certificate, &[&TLS13], &[], None)?, name).await?;
        let arrival = node.arrival(client.deliver("alice@example.org", TEXT).await?)?;
        assert_eq!(
            arrival.tls.unwrap(),
            format!("TLSv1.3 TLS_AES_256_GCM_SHA384 sni={name}")
        );
    }
    // An unknown name gets the first certificate, which a client that verifies it refuses.
    let unknown = client(&exact.certificate, &[&TLS13], &[], None)?;
    assert!(
        connect(&node, "mx", unknown, "unknown.example.net")
            .await
            .is_err()
    );
    node.stop().await
}

/// Attack 26: a request for a web server is never answered by a mail server that has its certificate.
#[tokio::test]
async fn clients_of_other_protocols_are_refused() -> Result<()> {
    let node = Node::new(&[
        "listeners.pop3s.protocol=pop3",
        "listeners.pop3s.bind=127.0.0.1:0",
        "listeners.pop3s.tls=implicit",
        "listeners.pop3.min_tls=1.3",
    ])
    .await?;
    let both = [&TLS13, &TLS12];
    for protocols in [&["http/1.1"][..], &["h2", "http/1.1"], &["imap"]] {
        for listener in ["mx", "submissions", "pop3s"] {
            let config = client(&node.certificate, &both, protocols, None)?;
            assert!(
                connect(&node, listener, config, DOMAIN).await.is_err(),
                "{listener}: {protocols:?}"
            );
        }
    }
    connect(
        &node,
        "submissions",
        client(&node.certificate, &both, &["smtp"], None)?,
        DOMAIN,
    )
    .await?;
    for (listener, greeting) in [("pop3s", "+OK"), ("submissions", "220")] {
        let secure = node.connect(listener).await?.secure(&node.trust()?).await;
        secure?.expect(greeting).await?;
        // Nothing is answered in clear text.
        for text in [
            "GET / HTTP/1.1\r\n\r\n",
            "EHLO client.example\r\n",
            "\r\n\r\n\0\r\nQUIT\n",
        ] {
            let mut clear = node.connect(listener).await?;
            clear.send(text).await?;
            clear.ends().await?;
        }
    }
    // A listener may demand a newer version than the others.
    let mut old = node.pop3().await?;
    old.ask("STLS", "+OK").await?;
    let config = client(&node.certificate, &[&TLS12], &[], None)?;
    assert!(old.secure(&Trust::new(config, DOMAIN)?).await.is_err());
    node.stop().await
}

#[tokio::test]
async fn certificates_of_clients_are_verified() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let relay = issue(directory.path(), "relay", "relay.example.org")?;
    let alice = issue(directory.path(), "alice", "alice@example.org")?;
    let other = issue(directory.path(), "other", "other.example.org")?;
    let trusted = directory.path().join("trusted.pem");
    let both = [
        fs::read_to_string(&relay.certificate)?,
        fs::read_to_string(&alice.certificate)?,
    ];
    fs::write(&trusted, both.concat())?;
    let settings = [
        format!("listeners.mx.client_ca={}", trusted.display()),
        format!("listeners.submissions.client_ca={}", trusted.display()),
    ];
    let node = Node::new(&settings.each_ref().map(String::as_str)).await?;
    let shown = |own: Option<&Issued>| client(&node.certificate, &[&TLS12], &[], own);
    let mut client = connect(&node, "mx", shown(Some(&relay))?, DOMAIN).await?;
    let arrival = node.arrival(client.deliver("alice@example.org", TEXT).await?)?;
    assert!(
        format!("{arrival:?}").contains("client=relay.example.org"),
        "{arrival:?}"
    );
    assert!(connect(&node, "mx", shown(Some(&other))?, DOMAIN).await.is_err());
    connect(&node, "mx", shown(None)?, DOMAIN).await?;
    // One for a mailbox is a log-in; one for a host is not.
    for (own, expected) in [
        (Some(&alice), "235 2.7.0"),
        (Some(&relay), "535 5.7.8"),
        (None, "504 5.5.4"),
    ] {
        let mut client = connect(&node, "submissions", shown(own)?, DOMAIN).await?;
        client.ask("AUTH EXTERNAL =", expected).await?;
        if expected.starts_with("235") {
            client.ask("MAIL FROM:<bob@example.org>", "553 5.7.1").await?;
            client.ask("MAIL FROM:<alice@example.org>", "250").await?;
        }
    }
    node.stop().await
}

/// Attack 24.
#[tokio::test]
async fn a_handshake_that_never_ends_is_closed() -> Result<()> {
    let node = Node::new(&["tls.handshake_timeout=1s", "server.drain_deadline=30s"]).await?;
    let mut clients = Vec::new();
    // The first octets of a record, or none.
    for sent in [&b"\x16\x03\x01\x02\0\x01\0"[..], b""] {
        for listener in ["submissions", "mx"] {
            let mut client = node.connect(listener).await?;
            if listener == "mx" {
                client.expect("220").await?;
                client
                    .dialogue("EHLO client.example => 250\nSTARTTLS => 220")
                    .await?;
            }
            client.send(sent).await?;
            clients.push(client);
        }
    }
    for client in &mut clients {
        client.ends().await?;
    }
    node.stop().await
}

/// Which of these certificates the server presents on all its listeners.
async fn presents(server: &Addresses, certificate: &Path) -> Result<bool> {
    let mut accepted = 0;
    for listener in ["mx", "submissions"] {
        let config = client(certificate, &[&TLS13], &[], None)?;
        accepted += usize::from(connect(server, listener, config, DOMAIN).await.is_ok());
    }
    Ok(accepted == 2)
}

#[tokio::test]
async fn a_renewed_certificate_is_used_after_a_reload() -> Result<()> {
    let program = crate::program(&[])?;
    let here = program.home.path();
    let (old, new) = (issue(here, "old", DOMAIN)?, issue(here, "new", DOMAIN)?);
    let (certificate, key) = (here.join("tls.pem"), here.join("tls.key"));
    let put = |one: &Path, other: &Path| -> Result<()> {
        fs::copy(one, &certificate)?;
        fs::copy(other, &key)?;
        Ok(())
    };
    put(&old.certificate, &old.key)?;
    program.home.set(&[
        &format!("tls.certificate={}", certificate.display()),
        &format!("tls.key={}", key.display()),
    ]);
    let server = program.serve().await?;
    assert!(presents(&server, &old.certificate).await?);
    let mut open = connect(
        &server,
        "mx",
        client(&old.certificate, &[&TLS13], &[], None)?,
        DOMAIN,
    )
    .await?;

    // A certificate and a key that do not belong together are refused.
    put(&new.certificate, &old.key)?;
    program.fails("reload", 2, "tls").await?;
    fs::write(&certificate, "")?;
    program.fails("reload --plan", 2, "tls").await?;
    fs::remove_file(&certificate)?;
    program.fails("reload", 2, "tls.pem").await?;
    assert!(presents(&server, &old.certificate).await?);

    // On a slow machine, the server has noticed the files by itself before the plan is made.
    put(&new.certificate, &new.key)?;
    let plan = program.run("reload --plan").await?;
    let is_planned = plan.contains("\ttls.certificate") && plan.contains("\ttls.key");
    assert!(is_planned || presents(&server, &new.certificate).await?, "{plan}");
    server.signal(Signal::HUP)?;
    eventually("the new certificate is presented", async || {
        presents(&server, &new.certificate).await
    })
    .await?;
    assert!(!presents(&server, &old.certificate).await?);
    open.ask("NOOP", "250").await?;
    server.stop().await.map(drop)
}

#[tokio::test]
async fn a_renewed_certificate_is_used_without_a_reload() -> Result<()> {
    let program = crate::program(&[])?;
    let here = program.home.path();
    let mut versions = Vec::new();
    for version in ["one", "two"] {
        fs::create_dir(here.join(version))?;
        versions.push(issue(&here.join(version), "tls", DOMAIN)?);
    }

    // The layout of a secret in Kubernetes: each file is a link through the link to a directory.
    symlink("one", here.join("..data"))?;
    for (setting, file) in [("tls.certificate", "tls.pem"), ("tls.key", "tls.key")] {
        symlink(format!("..data/{file}"), here.join(file))?;
        program
            .home
            .set(&[&format!("{setting}={}", here.join(file).display())]);
    }
    let server = program.serve().await?;
    assert!(presents(&server, &versions[0].certificate).await?);

    symlink("two", here.join("..data_tmp"))?;
    fs::rename(here.join("..data_tmp"), here.join("..data"))?;
    eventually("the swapped secret is presented", async || {
        presents(&server, &versions[1].certificate).await
    })
    .await?;

    // A script writes the key, and the certificate only later.
    let third = issue(here, "three", DOMAIN)?;
    fs::copy(&third.key, here.join("tls.key"))?;
    eventually("the mismatch is logged", async || {
        Ok(server.log()?.contains("the old ones stay in use"))
    })
    .await?;
    assert!(presents(&server, &versions[1].certificate).await?);
    eventually("the mismatch needs attention", async || {
        let today = program.run("today").await?;
        Ok(today.contains(FILES_REFUSED) && today.contains("the key is not that of"))
    })
    .await?;

    fs::copy(&third.certificate, here.join("tls.pem"))?;
    eventually("the completed pair is presented", async || {
        presents(&server, &third.certificate).await
    })
    .await?;
    eventually("the mismatch needs no more attention", async || {
        Ok(!program.run("today").await?.contains(FILES_REFUSED))
    })
    .await?;
    server.stop().await.map(drop)
}

#[tokio::test]
async fn a_valid_certificate_stays_until_the_file_is_valid() -> Result<()> {
    let program = crate::program(&[])?;
    let here = program.home.path();
    let (valid, files) = (issue(here, "valid", DOMAIN)?, issue(here, "tls", DOMAIN)?);
    fs::copy(&valid.certificate, &files.certificate)?;
    fs::copy(&valid.key, &files.key)?;
    program.home.set(&[
        &format!("tls.certificate={}", files.certificate.display()),
        &format!("tls.key={}", files.key.display()),
    ]);
    let server = program.serve().await?;
    let listed = program.json("certificate list").await?;
    assert_eq!(
        [&listed[0]["source"], &listed[0]["state"]],
        ["file", "self-signed"]
    );
    assert!(program.run("today").await?.contains("only self-signed"));

    let mut expired = CertificateParams::default();
    expired.not_after = date_time_ymd(2001, 1, 1);
    let mut early = CertificateParams::default();
    early.not_before = date_time_ymd(3001, 1, 1);
    for (parameters, name, reason) in [
        (expired, DOMAIN, "has expired at 2001"),
        (early.clone(), DOMAIN, "is not valid before 3001"),
        (CertificateParams::default(), "other.example", "is not valid for"),
    ] {
        issue_with(parameters, here, "tls", name)?;
        eventually(reason, async || {
            let today = program.run("today").await?;
            Ok(today.contains(FILES_REFUSED) && today.contains(reason))
        })
        .await?;
        assert!(presents(&server, &valid.certificate).await?);
    }

    // The file does not change again when its time comes.
    let mut soon = CertificateParams::default();
    soon.not_before = (SystemTime::now() + Duration::from_secs(9)).into();
    issue_with(soon, here, "tls", DOMAIN)?;
    eventually("the certificate is presented once it is valid", async || {
        presents(&server, &files.certificate).await
    })
    .await?;

    // A reload takes what the operator has put there, and nothing calls it valid.
    issue_with(early, here, "tls", DOMAIN)?;
    program.run("reload").await?;
    assert!(program.run("certificate list").await?.contains("not yet valid"));
    let today = program.run("today").await?;
    assert!(
        today.contains("is not valid yet") && today.contains("none is valid"),
        "{today}"
    );
    server.stop().await.map(drop)
}

#[tokio::test]
async fn mistakes_in_certificates_are_all_reported() -> Result<()> {
    let program = crate::program(&[])?;
    let here = program.home.path();
    let (one, other) = (
        issue(here, "one", "mail.example.net")?,
        issue(here, "other", "other.example.net")?,
    );
    let set = |key: &str, path: &Path| program.home.set(&[&format!("{key}={}", path.display())]);
    set("tls.certificate", &one.certificate);
    set("tls.key", &one.key);
    let output = program.run("check config").await?;
    assert!(
        output.contains("warning: tls: the certificate is not valid for example.org"),
        "{output}"
    );
    set("tls.key", &other.key);
    set("certificates.a.certificate", Path::new("missing.pem"));
    set("certificates.a.key", &one.key);
    set("certificates.b.certificate", &one.key);
    set("certificates.b.key", &one.certificate);
    set("listeners.mx.client_ca", &one.key);
    let output = program
        .fails("check config", 1, "the key is not that of the first certificate")
        .await?;
    for expected in [
        "certificates.a.certificate: cannot read missing.pem",
        "certificates.b: ",
        "there is no certificate in the file",
        "listeners.mx.client_ca: ",
    ] {
        assert!(output.contains(expected), "no {expected:?} in {output}");
    }
    Ok(())
}
