#!/usr/bin/env python3
"""Every kind of credential on every protocol: tests/interop/access/credentials.py PROGRAM

The protocols and mechanisms are compared with those in the source, so a new one fails until it has its place here.
"""

import hashlib
import pathlib
import re
import ssl
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import ldap_servers
from lib.ldap_servers import OpenLdap, person
from lib.organisation import at, run_in_organisation
from login_client import SASL, Wire, authenticate, encode, is_logged_in, scram_answers
from server import PASSWORD, until

ROOT = pathlib.Path(__file__).resolve().parents[3]

HTTP = {
    "Dav": ("PROPFIND", "/dav/"),
    "ActiveSync": ("OPTIONS", "/Microsoft-Server-ActiveSync"),
    "Jmap": ("GET", "/jmap/session"),
    "Web": ("GET", "/api/v1/session"),
}
ALL = {*SASL, *HTTP}

MECHANISMS = {"Plain", "Login", "ScramSha256", "External"}
# These need what Python lacks, or a public authority: see tests/e2e/login.rs.
MECHANISMS_ELSEWHERE = {"ScramSha256Plus", "OAuthBearer", "XOAuth2"}


def sasl(site, protocol, mechanism, answers, certificate=None):
    """Whether a login succeeds. An answer is a text, or a function of the challenge."""
    listener, before_tls, after_tls, _, last_line = SASL[protocol]

    tls = ssl.create_default_context(cafile=site.data / "development-certificate.pem")
    if certificate:
        tls.load_cert_chain(certificate, certificate.with_suffix(".key"))
    wire = Wire(("127.0.0.1", site.ports[listener]))
    for line in [None, *before_tls]:
        wire.ask(line, last_line)

    wire.socket = tls.wrap_socket(wire.socket, server_hostname="localhost")
    with wire.socket:
        for line in after_tls:
            wire.ask(line, last_line)
        return is_logged_in(authenticate(wire, protocol, mechanism, answers))


def http(site, protocol, headers):
    status = site.http(*HTTP[protocol], None, headers | {"depth": "0"})[0]
    assert status in (200, 207, 401, 403), (protocol, status)
    return status < 300


def log_in(site, user, secret):
    return site.http("POST", "/api/v1/session", {"address": user, "password": secret})


def password(site, user, secret):
    def works(protocol):
        if protocol in SASL:
            is_accepted = sasl(site, protocol, "PLAIN", [f"\0{user}\0{secret}"])
            assert sasl(site, protocol, "LOGIN", [user, secret]) == is_accepted, protocol
            return is_accepted
        if protocol == "Web":
            return log_in(site, user, secret)[0] == 200
        return http(site, protocol, {"authorization": "Basic " + encode(f"{user}:{secret}")})

    return works


def scram(site, user):
    return lambda protocol: protocol in SASL and sasl(site, protocol, "SCRAM-SHA-256", scram_answers(user))


def certificate(site, user):
    file = site.files / "client.pem"
    options = f"-x509 -newkey rsa:2048 -nodes -subj /CN=client -addext subjectAltName=email:{user} -addext basicConstraints=CA:FALSE"
    signed = ["-CA", site.files / "ca.pem", "-CAkey", site.files / "ca.key"]
    ldap_servers.run("openssl", "req", *options.split(), *signed, "-keyout", file.with_suffix(".key"), "-out", file)
    return lambda protocol: protocol in SASL and sasl(site, protocol, "EXTERNAL", [""], file)


def in_header(site, headers):
    return lambda protocol: protocol in HTTP and http(site, protocol, headers)


def app_password(site, user, options=""):
    return password(site, user, site.run(f"account app-password add {user} 'for {options}' {options}")["app_password"])


def credentials_of(site, user):
    """For each kind that any account can have: how to try it, and where it works."""
    token = site.bearer(f"--account {user} --scope mail:read")
    cookie = log_in(site, user, PASSWORD)[2]["set-cookie"].split(";")[0]
    return {
        "password": (password(site, user, PASSWORD), ALL),
        "app password": (app_password(site, user), ALL - {"Web"}),
        "token": (in_header(site, token), {"Jmap", "Web"}),
        "session": (in_header(site, {"cookie": cookie}), {"Jmap", "Web"}),
        "certificate": (certificate(site, user), set(SASL)),
    }


def check(table, only=None):
    """Only the kinds in `only` work, if that is given."""
    for kind, (works, expected) in table.items():
        found = set(filter(works, ALL))
        assert found == (expected if only is None or kind in only else set()), (kind, found)


def variants(file, name):
    body = (ROOT / file).read_text().split(f"pub enum {name} {{")[1].split("\n}")[0]
    return set(re.findall(r"^    (\w+)", body, re.MULTILINE))


def the_table_has_all_protocols_and_mechanisms(site):
    assert variants("crates/store/src/record/directory.rs", "Protocol") == ALL
    assert variants("crates/auth/src/sasl.rs", "Mechanism") == MECHANISMS | MECHANISMS_ELSEWHERE
    # The last two, like passkeys, only begin a session.
    assert variants("crates/store/src/record/access.rs", "CredentialKind") == {"Token", "Session", "Link", "ProviderUser"}


def those_of_a_local_account_work_until_it_is_suspended_or_secured(site):
    user = at("local")
    site.add(user)
    table = credentials_of(site, user) | {"SCRAM": (scram(site, user), set(SASL))}
    check(table)

    site.run(f"account suspend {user}")
    check(table, only=[])
    site.run(f"account resume {user}")
    assert "client certificate" in str(site.run(f"account secure {user}")["found"])
    check(table, only=["certificate"])


def an_app_password_opens_only_its_protocol(site):
    for protocol in ALL - {"Web", "ManageSieve"}:
        expected = {protocol, "ManageSieve"} if protocol == "Imap" else {protocol}
        check({protocol: (app_password(site, at("admin"), f"--protocol {protocol.lower()}"), expected)})


def a_token_is_no_password(site):
    token = site.bearer(f"--account {at('admin')} --scope mail:read")["authorization"].split()[1]
    check({"token": (password(site, at("admin"), token), set())})


def an_imported_hash_works_at_the_first_login_anywhere(site):
    hashed = "{SSHA}" + encode(hashlib.sha1(PASSWORD.encode() + b"salt").digest() + b"salt")
    for protocol in ALL:
        user = at(f"imported-{protocol.lower()}")
        site.run(f"account add {user} --hash {hashed}")
        assert password(site, user, PASSWORD)(protocol), protocol


def those_of_a_directory_work_until_the_account_is_secured(site):
    user = at("lena")
    site.openldap.change(person("lena", f"mail: {user}", f"userPassword: {PASSWORD}"))
    site.run("directory sync")
    until("the account", lambda: site.logs_in(user))
    table = credentials_of(site, user)
    check(table)

    site.run(f"account secure {user}")
    site.openldap.change(f"dn: uid=lena,{ldap_servers.BASE}\nchangetype: modify\nreplace: userPassword\nuserPassword: another\n")
    site.run(f"account resume {user}")
    check(table, only=["certificate"])
    check({"new password": (password(site, user, "another"), ALL)})


CHECKS = [
    the_table_has_all_protocols_and_mechanisms,
    those_of_a_local_account_work_until_it_is_suspended_or_secured,
    an_app_password_opens_only_its_protocol,
    a_token_is_no_password,
    an_imported_hash_works_at_the_first_login_anywhere,
    those_of_a_directory_work_until_the_account_is_secured,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    with tempfile.TemporaryDirectory() as name:
        files = pathlib.Path(name)
        ldap_servers.make_certificates(files)
        openldap = OpenLdap(files, "")
        openldap.start()
        settings = [f"listeners.{listener}.client_ca={files}/ca.pem" for listener, *_ in SASL.values()]
        settings += ["auth.free_failures=1000", "auth.failure_delay=0s", *openldap.settings()]
        sys.exit(run_in_organisation(CHECKS, sys.argv[1], *settings, openldap=openldap, files=files))
