//! What `today` says about the certificates that clients get.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use anyhow::Result;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    date_time_ymd,
};
use testkit::{DOMAIN, Process};

const WEB_HOST: &str = "webmail.other.example";

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority_parameters(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters
}

fn root(name: &str) -> Result<Authority> {
    Ok(Authority::self_signed(
        authority_parameters(name),
        KeyPair::generate()?,
    )?)
}

fn for_name(name: &str) -> Result<CertificateParams> {
    Ok(CertificateParams::new([name.to_owned()])?)
}

/// A file with a certificate and its key. The file lacks the certificate of the issuer.
fn issue(parameters: &CertificateParams, issuer: &Authority) -> Result<String> {
    let key = KeyPair::generate()?;
    Ok(key.serialize_pem() + &parameters.signed_by(&key, issuer)?.pem())
}

fn self_signed(name: &str) -> Result<String> {
    let key = KeyPair::generate()?;
    Ok(key.serialize_pem() + &for_name(name)?.self_signed(&key)?.pem())
}

/// Starts a server whose system trusts `trusted`. `files` has the content of the files of `[tls]` and of a further section; an empty
/// text leaves its section out. Returns the result of the check in `today`, and the level of its problem, if there is one.
async fn judge(trusted: &Authority, files: &[String], settings: &[&str]) -> Result<(String, Option<String>)> {
    let program = crate::program(settings)?;
    for (section, content) in ["tls", "certificates.second"].into_iter().zip(files) {
        if content.is_empty() {
            continue;
        }
        let file = program.home.path().join(section);
        fs::write(&file, content)?;
        program.home.set(&[
            &format!("{section}.certificate={}", file.display()),
            &format!("{section}.key={}", file.display()),
        ]);
    }

    let roots = program.home.path().join("roots.pem");
    fs::write(&roots, trusted.pem())?;
    let mut command = program.command("serve")?;
    command.env("SSL_CERT_FILE", roots);
    let server = Process::start(command, &program.home).await?;
    let today = program.json("today").await?;
    server.stop().await?;

    let find = |list: &str, key: &str, value: &str, field: &str| {
        let found = today[list].as_array()?.iter().find(|it| it[key] == value)?;
        Some(found[field].as_str()?.to_owned())
    };
    let result = find("checks", "name", "Certificates", "result").unwrap_or_else(|| today.to_string());
    Ok((result, find("problems", "kind", "certificate", "level")))
}

#[tokio::test]
async fn today_judges_the_chain_of_the_host_name() -> Result<()> {
    let trusted = root("Trusted")?;
    let intermediate = |end| {
        let mut parameters = authority_parameters("Intermediate");
        parameters.not_after = end;
        Authority::signed_by(parameters, KeyPair::generate()?, &trusted)
    };
    let lasting = intermediate(date_time_ymd(3001, 1, 1))?;
    let expired = intermediate(date_time_ymd(2001, 1, 1))?;
    let expiring = intermediate((SystemTime::now() + Duration::from_hours(48)).into())?;

    let host = for_name(DOMAIN)?;
    let mut for_clients = host.clone();
    for_clients.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let mut named_like_its_issuer = host.clone();
    named_like_its_issuer
        .distinguished_name
        .push(DnType::CommonName, "Trusted");

    for (file, expected, level) in [
        (issue(&host, &lasting)? + &lasting.pem(), "1 is valid", None),
        (
            issue(&host, &lasting)? + &expired.pem() + &lasting.pem(),
            "1 is valid",
            None,
        ),
        (issue(&named_like_its_issuer, &trusted)?, "1 is valid", None),
        (issue(&host, &lasting)?, "has an incomplete chain", None),
        (
            issue(&host, &root("Private")?)?,
            "browsers do not know (CN=Private)",
            None,
        ),
        (
            issue(&host, &expiring)? + &expiring.pem(),
            "an issuer that expires soon",
            Some("warning"),
        ),
        (
            issue(&host, &expired)? + &expired.pem(),
            "an issuer that has expired",
            Some("error"),
        ),
        (
            issue(&for_clients, &trusted)?,
            "is not for servers",
            Some("error"),
        ),
    ] {
        let (result, found) = judge(&trusted, &[file], &[]).await?;
        crate::has(&result, &[expected]);
        assert_eq!(found.as_deref(), level, "{result}");
    }
    Ok(())
}

#[tokio::test]
async fn today_judges_the_certificate_that_each_client_gets() -> Result<()> {
    let trusted = root("Trusted")?;
    let (good, other) = (
        issue(&for_name(DOMAIN)?, &trusted)?,
        issue(&for_name(WEB_HOST)?, &trusted)?,
    );
    let mut expired = for_name(DOMAIN)?;
    expired.not_after = date_time_ymd(2001, 1, 1);
    let expired = issue(&expired, &trusted)?;

    let web = [
        &format!("web.url=https://{WEB_HOST}"),
        "listeners.https.protocol=web",
        "listeners.https.tls=implicit",
        "listeners.https.bind=127.0.0.1:0",
    ];
    let proxied = [&web[..], &["web.proxies=[\"127.0.0.1/32\"]"]].concat();

    for (files, settings, expected, level) in [
        (vec![other.clone()], &[][..], "lacks that name", Some("warning")),
        (
            vec![self_signed(DOMAIN)?, good.clone()],
            &[],
            "is self-signed",
            None,
        ),
        (
            vec![other.clone(), good.clone()],
            &[],
            "ask for no name lacks the name",
            None,
        ),
        (vec![expired, good.clone()], &[], "has expired", Some("error")),
        (vec![good.clone()], &web, WEB_HOST, Some("warning")),
        (vec![good.clone()], &proxied, "1 is valid", None),
        (vec![good, other], &web, "2 are valid", None),
    ] {
        let (result, found) = judge(&trusted, &files, settings).await?;
        crate::has(&result, &[expected]);
        assert_eq!(found.as_deref(), level, "{result}");
    }
    Ok(())
}

#[tokio::test]
async fn a_file_for_the_host_name_is_preferred_to_the_own_self_signed_certificate() -> Result<()> {
    let trusted = root("Trusted")?;
    for name in ["mail.example.org", "*.example.org"] {
        let files = [String::new(), issue(&for_name(name)?, &trusted)?];
        let judged = judge(&trusted, &files, &["server.hostname=mail.example.org"]).await?;
        assert_eq!(judged, ("1 is valid".to_owned(), None));
    }
    Ok(())
}
