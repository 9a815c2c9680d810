//! tests/interop/storage/database_urls.py compares many more URLs with psql.

use net::Verification;

use super::*;
use crate::tls::Encryption;

#[test]
fn another_machine_is_verified_unless_the_url_says_otherwise() {
    use Encryption::{Disabled, Preferred, Required};

    for (rest, encryption, verification) in [
        ("db.example/mail", Required, Verification::Name),
        ("localhost,db.example/mail", Required, Verification::Name),
        ("localhost/mail?hostaddr=192.0.2.1", Required, Verification::Name),
        ("localhost/mail?host=db.example", Required, Verification::Name),
        ("[::1]:5433/mail", Preferred, Verification::None),
        ("/mail", Preferred, Verification::None),
        (
            "db/mail?sslmode=require&channel_binding=require",
            Required,
            Verification::None,
        ),
        (
            "db/mail?sslmode=require&sslrootcert=%2Fca.pem",
            Required,
            Verification::Authority,
        ),
        (
            "db/mail?sslmode=prefer&sslrootcert=ca.pem",
            Preferred,
            Verification::Authority,
        ),
        (
            "db/mail?sslmode=require&sslrootcert=system",
            Required,
            Verification::Name,
        ),
        (
            "mail:a?b@db/mail?sslmode=disable\r\n",
            Disabled,
            Verification::None,
        ),
    ] {
        let url = DatabaseUrl::parse(&format!("postgresql://{rest}")).unwrap();
        assert_eq!(url.tls.encryption, encryption, "{rest}");
        assert_eq!(url.tls.verification, verification, "{rest}");
        assert_eq!(url.login.get_dbname(), Some("mail"));
    }
}

#[test]
fn credentials_are_told_from_hosts() {
    for (text, user, password) in [
        ("postgres://db:7/mail?user=app@corp&password=x", "app@corp", "x"),
        ("postgres://app%40corp:a%2Fb@db:7/mail", "app@corp", "a/b"),
        ("postgres://app:1/b+c==@db:7/mail", "app", "1/b+c=="),
        ("postgres://app:x@other/mail?host=db&port=7", "app", "x"),
        (r"host = db port=7 user=app password='a \'b'", "app", "a 'b"),
    ] {
        let url = DatabaseUrl::parse(text).unwrap();
        assert_eq!(url.login.get_user(), Some(user));
        assert_eq!(url.login.get_password(), Some(password.as_bytes()));
        assert_eq!(
            Vec::from_iter(url.hosts.iter().map(Host::to_string)),
            ["db port 7"]
        );
    }
}

#[test]
fn an_error_names_the_cause_and_not_the_password() {
    for (url, cause) in [
        ("", "expected a URL"),
        ("postgres://db/mail?password=a&hidden=b", "must be escaped"),
        ("postgres://a:12/c?hidden=x@db", "must be escaped"),
        ("postgres://db/mail&password=hidden", "expected a ?"),
        ("mysql://a:hidden@db/mail?a=b", "expected a URL"),
        ("password=a hidden host=db", "expected a URL"),
        ("postgres://a:b@hidden@db/mail", "%40"),
        ("postgres://a:hidden@db/mail?sslmode=yes", "sslmode"),
        ("postgres://a:hidden@db/mail?sslcert=a.pem", "sslcert"),
        ("postgres://a@db/mail?sslpassword=hidden", "sslpassword"),
        ("postgres://a:hidden@db:x/mail", "port"),
    ] {
        let error = DatabaseUrl::parse(url).err().unwrap().to_string();
        assert!(error.contains(cause) && !error.contains("hidden"), "{error}");
    }
}
