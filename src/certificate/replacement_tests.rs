//! Tests which changed certificate files may replace the certificate in use.

use std::fs;

use config::{Config, Profile};
use connection::tls::{Certificate, Certificates, RootCertStore, describe_worse_chain};
use message::time::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    date_time_ymd,
};

use super::find_invalid_replacement;

const HOST: &str = "mail.example.org";

type Authority = CertifiedIssuer<'static, KeyPair>;

/// The fixed time of these tests, in the year 2027.
fn now() -> Timestamp {
    Timestamp::from_secs(1_800_000_000)
}

/// A certificate file and its key file.
struct Files {
    chain: String,
    key: String,
}

impl Files {
    fn read(&self) -> Certificate {
        Certificate::read(self.chain.as_bytes(), self.key.as_bytes()).unwrap()
    }
}

fn authority_parameters(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.use_authority_key_identifier_extension = true;
    parameters
}

fn root(name: &str) -> Authority {
    Authority::self_signed(authority_parameters(name), KeyPair::generate().unwrap()).unwrap()
}

fn intermediate(parameters: CertificateParams, root: &Authority) -> Authority {
    Authority::signed_by(parameters, KeyPair::generate().unwrap(), root).unwrap()
}

/// Issues a certificate that `issuer` signs, and appends the certificates of `appended` to its chain file.
fn issue_with(parameters: &CertificateParams, issuer: &Authority, appended: &[&Authority]) -> Files {
    let key = KeyPair::generate().unwrap();
    let mut chain = parameters.signed_by(&key, issuer).unwrap().pem();
    chain.extend(appended.iter().map(|authority| authority.pem()));
    Files {
        chain,
        key: key.serialize_pem(),
    }
}

fn issue(issuer: &Authority, appended: &[&Authority]) -> Files {
    issue_with(
        &CertificateParams::new([HOST.to_owned()]).unwrap(),
        issuer,
        appended,
    )
}

fn self_signed(names: &[&str]) -> Files {
    let names = Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    Files {
        chain: made.cert.pem(),
        key: made.signing_key.serialize_pem(),
    }
}

fn chain_fault(old: &Files, new: &Files, trusted: &[&Authority]) -> Option<String> {
    let mut roots = RootCertStore::empty();
    for authority in trusted {
        roots.add(authority.der().clone()).unwrap();
    }
    describe_worse_chain(&new.read(), &old.read(), &roots, now())
}

/// The reason why the file watcher would refuse the files `new` while the certificate `old` is in use.
fn refusal(old: &Files, new: &Files) -> Option<String> {
    let directory = tempfile::tempdir().unwrap();
    let certificate = directory.path().join("tls.pem");
    let key = directory.path().join("tls.key");
    fs::write(&certificate, &new.chain).unwrap();
    fs::write(&key, &new.key).unwrap();

    let mut config = Config::of(Profile::Development);
    config.server.hostname = HOST.parse().unwrap();
    config.tls.certificate = Some(certificate);
    config.tls.key = Some(key);
    find_invalid_replacement(&config, &Certificates::new(old.read(), []), now())
}

#[test]
fn a_worse_chain_is_refused_whether_or_not_the_authority_is_trusted() {
    let own_root = root("Root");
    let issuer = intermediate(authority_parameters("Issuer"), &own_root);
    let sibling = intermediate(authority_parameters("Sibling"), &own_root);
    let namesake = intermediate(authority_parameters("Issuer"), &own_root);
    let staging = intermediate(authority_parameters("Staging issuer"), &root("Staging root"));

    let recreated = intermediate(authority_parameters("Issuer"), &root("Root"));

    let mut outdated = authority_parameters("Outdated");
    outdated.not_after = date_time_ymd(2020, 1, 1);
    let outdated = intermediate(outdated, &own_root);
    let mut for_clients = CertificateParams::new([HOST.to_owned()]).unwrap();
    for_clients.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];

    let old = issue(&issuer, &[&issuer]);
    let lacks_issuer = "lacks the certificate of the issuer \"CN=Issuer\"";
    for (new, expected) in [
        (issue(&issuer, &[]), lacks_issuer),
        (issue(&issuer, &[&sibling]), lacks_issuer),
        (issue(&issuer, &[&namesake]), lacks_issuer),
        (issue(&issuer, &[&own_root]), lacks_issuer),
        (issue(&staging, &[&staging]), "ends at \"CN=Staging root\""),
        (issue(&recreated, &[&recreated]), "\"CN=Root\" has another key"),
        (issue(&outdated, &[&outdated]), "\"CN=Outdated\" has expired"),
        (issue_with(&for_clients, &issuer, &[&issuer]), "not for servers"),
        (self_signed(&[HOST]), "is self-signed"),
    ] {
        for trusted in [vec![&own_root], vec![]] {
            let fault = chain_fault(&old, &new, &trusted).unwrap_or_default();
            assert!(fault.contains(expected), "no {expected:?} in {fault:?}");
        }
    }
}

#[test]
fn renewals_of_any_authority_are_accepted() {
    let own_root = root("Root");
    let issuer = intermediate(authority_parameters("Issuer"), &own_root);
    let next = intermediate(authority_parameters("Next issuer"), &own_root);

    let usual = || issue(&issuer, &[&issuer]);
    for (case, old, new) in [
        ("the same issuer", usual(), usual()),
        ("the next issuer", usual(), issue(&next, &[&next])),
        ("root added", usual(), issue(&issuer, &[&own_root, &issuer])),
        ("root dropped", issue(&issuer, &[&issuer, &own_root]), usual()),
        ("no intermediate", issue(&own_root, &[]), issue(&own_root, &[])),
        ("never a chain", issue(&issuer, &[]), issue(&issuer, &[])),
        ("chain completed", issue(&issuer, &[]), usual()),
        ("self-signed", self_signed(&[HOST]), self_signed(&[HOST])),
        ("the first authority", self_signed(&[HOST]), usual()),
    ] {
        for trusted in [vec![&own_root], vec![]] {
            assert_eq!(chain_fault(&old, &new, &trusted), None, "{case}");
        }
    }
}

#[test]
fn another_authority_must_be_trusted() {
    let first = root("First");
    let second = root("Second");
    let old = issue(&first, &[]);
    let new = issue(&second, &[]);

    assert_eq!(chain_fault(&old, &new, &[&first, &second]), None);
    assert_eq!(chain_fault(&old, &new, &[&second]), None);
    assert!(chain_fault(&old, &new, &[&first]).is_some());
    assert!(chain_fault(&old, &new, &[]).is_some());

    // An untrusted CA is refused even if it has the name of a trusted CA.
    assert!(chain_fault(&old, &issue(&root("First"), &[]), &[&first]).is_some());
}

#[test]
fn a_refused_chain_names_the_way_to_force_it() {
    let issuer = intermediate(authority_parameters("Issuer"), &root("Root"));
    let old = issue(&issuer, &[&issuer]);
    assert_eq!(refusal(&old, &issue(&issuer, &[&issuer])), None);

    let reason = refusal(&old, &issue(&issuer, &[])).unwrap();
    assert!(reason.starts_with("tls: the chain lacks"), "{reason}");
    assert!(reason.contains("angarium reload"), "{reason}");

    // An expired certificate may be replaced even by a worse chain.
    let mut expired = CertificateParams::new([HOST.to_owned()]).unwrap();
    expired.not_after = date_time_ymd(2020, 1, 1);
    let expired = issue_with(&expired, &issuer, &[&issuer]);
    assert_eq!(refusal(&expired, &issue(&issuer, &[])), None);
}

#[test]
fn a_wildcard_and_a_list_of_its_names_replace_each_other() {
    let wildcard = self_signed(&["*.example.org"]);
    let listed = self_signed(&[HOST, "mta-sts.example.org"]);
    assert_eq!(refusal(&wildcard, &listed), None);
    assert_eq!(refusal(&listed, &wildcard), None);

    let reason = refusal(&wildcard, &self_signed(&["www.example.org"])).unwrap();
    assert!(reason.contains("not valid for mail.example.org"), "{reason}");

    // A certificate that never covered the server's host name must also keep at least one of its names.
    let foreign = self_signed(&["*.example.net"]);
    assert_eq!(refusal(&foreign, &self_signed(&["imap.example.net"])), None);
    let reason = refusal(&foreign, &self_signed(&["imap.example.com"])).unwrap();
    assert!(reason.contains("not valid for *.example.net"), "{reason}");
}
