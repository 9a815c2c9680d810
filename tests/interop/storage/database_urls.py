#!/usr/bin/env python3
"""Gives the same URLs and certificates to psql and to the server. The server never connects where psql finds that unsafe.

Usage: database_urls.py PROGRAM [CHECK...]
"""

import contextlib
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import PORT, Postgres
from server import run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
ACCESS = """local all all trust
host all admin 127.0.0.0/8 trust
hostssl all holder 127.0.0.0/8 cert
hostnossl all plain 127.0.0.0/8 trust
host all clear 127.0.0.0/8 password
host all app,"app@corp",odd 127.0.0.0/8 scram-sha-256
"""
ROLES = """CREATE USER app PASSWORD 'secret'; CREATE USER "app@corp" PASSWORD 'secret'; CREATE USER clear PASSWORD 'secret';
CREATE USER odd PASSWORD 'a:b?c@ ä'; CREATE USER holder; CREATE USER plain"""

HOST = "db.example.test"
NAMED = f"subjectAltName=DNS:{HOST}"
AUTHORITY = "basicConstraints=critical,CA:TRUE"
SERVER = "basicConstraints=CA:FALSE"
ELLIPTIC = "ec -pkeyopt ec_paramgen_curve:P-256"


def openssl(line):
    done = subprocess.run(["/usr/bin/openssl", *shlex.split(line)], capture_output=True, text=True)
    assert done.returncode == 0, f"{line}: {done.stderr}"


def make(name, *extensions, issuer=None, subject=HOST, days=2, key=ELLIPTIC, options=""):
    """Writes NAME.crt, with the chain above it, and NAME.key. Without extensions, OpenSSL 3.0 makes X.509 version 1."""
    openssl(f"req -new -nodes -newkey {key} -subj /CN={subject} -keyout {name}.key -out request")
    if extensions:
        pathlib.Path("extensions").write_text("\n".join(extensions))
        options += " -extfile extensions"
    signer = f"-CA {issuer}.crt -CAkey {issuer}.key" if issuer else f"-key {name}.key"
    openssl(f"x509 -req -in request {signer} -days {days} {options} -out {name}.crt")
    if issuer:
        with open(f"{name}.crt", "a") as chain:
            chain.write(pathlib.Path(f"{issuer}.crt").read_text())
    return name


class Site(Postgres):
    def __init__(self):
        self.sockets = os.getcwd() + "/sockets"
        os.mkdir(self.sockets)
        os.chmod(self.sockets, 0o1777)
        os.chmod(".", 0o711)
        super().__init__(syncs=False, unix_socket_directories=self.sockets, ssl_ca_file="clients.crt")
        self.version = int(self.sql("SHOW server_version_num")) // 10000
        self.place = f"{self.host}:{PORT}"
        self.sql(ROLES)
        self.create("mail")
        self.sql("GRANT CREATE ON DATABASE mail TO PUBLIC")

        make("root", AUTHORITY, subject="root")
        make("regular", SERVER, NAMED, issuer="root")
        self.write("clients.crt", pathlib.Path("root.crt").read_text())
        self.write("pg_hba.conf", ACCESS)
        self.present("regular")
        self.set("ssl", "on")

    def present(self, name):
        for kind in "crt", "key":
            self.write(f"server.{kind}", pathlib.Path(f"{name}.{kind}").read_text())
        before = self.sql("SELECT pg_conf_load_time() WHERE pg_reload_conf()")
        until("the reload", lambda: self.sql("SELECT pg_conf_load_time()") != before)
        assert "not reloaded" not in (self.data / "log").read_text()

    def named(self, query, user="app:secret", host=HOST):
        return f"postgresql://{user}@{host}:{PORT}/mail?hostaddr={self.host}&{query}"

    def expect(self, url, refusal=None, since=0, is_stricter=False, **variables):
        """Both connect, or both refuse and the server says so in these words. psql knows the URL since that version."""
        environment = os.environ | {"URL": url} | variables
        command = [PROGRAM, "check", "upgrade", "--data=data", "--set=store.postgres=env:URL"]
        ours = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=180)
        assert (ours.returncode == 0) == (not refusal) and (refusal or "") in ours.stderr, f"{url}: {ours.stdout}{ours.stderr}"

        if self.version >= since:
            psql = subprocess.run(["psql", "-Xw", url, "-c", "SELECT"], env=environment, capture_output=True, text=True, timeout=180)
            assert (psql.returncode == 0) == (not refusal or is_stricter), f"psql {url}: {psql.stderr}"

    def verify(self, certificate, root, refusal=None, host=HOST):
        self.present(certificate)
        query = f"sslmode=verify-full&sslrootcert={root}.crt&channel_binding=require&application_name={certificate}"
        self.expect(self.named(query, host=host), refusal)


def each_form_of_url_connects(site):
    passwords = pathlib.Path("passwords")
    passwords.write_text(f"other:*:*:odd:wrong\n{site.place}:mail:odd:a\\:b?c@ ä\n")
    passwords.chmod(0o600)
    for url in [
        f"postgres://app:secret@{site.place}/mail?",
        f"postgresql://{site.place}/mail?user=app@corp&password=secret",
        f"postgresql://app%40corp:secret@{site.place}?dbname=mail",
        f"postgresql://odd:a:b?c%40%20%C3%A4@{site.place}/m%61il",
        f"postgresql://odd@{site.place}/mail?passfile=passwords",
        f"postgresql://admin@{site.host}/other?port={PORT}&dbname=mail",
        f"postgresql://admin@/mail?host={site.sockets}/absent,{site.host}&port={PORT}",
        f"postgresql://admin@/mail?hostaddr={site.host}&port={PORT}&sslmode=require",
        f"postgresql://admin@{urllib.parse.quote(site.sockets, safe='')}:{PORT}/mail?sslmode=require",
        f"host={site.host} port = {PORT} dbname=mail user=odd password='a:b?c@ ä'",
        f"postgresql://plain@{site.place}/mail",
    ]:
        site.expect(url)

    passwords.chmod(0o644)
    site.expect(f"postgresql://odd@{site.place}/mail?passfile=passwords", "permissions")
    site.expect(f"postgresql://app@{site.place}/mail", "password missing")


def harmless_parameters_are_taken(site):
    url = f"postgresql://app:secret@{site.place}/mail?"
    site.expect(url + "target_session_attrs=primary&ssl=true&gssencmode=disable&client_encoding=LATIN1&sslsni=0&sslcompression=0")
    site.expect(url + "keepalives=1&keepalives_idle=30&keepalives_interval=5&keepalives_count=3&tcp_user_timeout=9000&connect_timeout=0")
    site.expect(url + "options=-c%20work_mem%3D8MB&fallback_application_name=x&krbsrvname=x&replication=false&sslmode=allow")
    site.expect(url + "load_balance_hosts=random&sslcertmode=disable&gssdelegation=0", since=16)
    site.expect(url + "sslnegotiation=postgres&min_protocol_version=3.0&max_protocol_version=latest", since=18)
    site.expect(url + "ssl_mode=require", "ssl_mode")
    site.expect(url + "options=-c%20absent%3D1", "absent")


def security_parameters_are_enforced_or_refused(site):
    site.present("regular")
    for user, methods, refusal in [
        ("app:secret", "md5,scram-sha-256", None),
        ("app:secret", "!password,!none", None),
        ("admin", "none", None),
        ("app:secret", "md5", "require_auth"),
        ("app:secret", "scram-sha-256,!md5", "require_auth"),
        ("clear:secret", "!password", "require_auth"),
        ("admin", "scram-sha-256", "require_auth"),
    ]:
        site.expect(site.named(f"sslmode=require&require_auth={methods}", user), refusal, since=16)

    site.expect(site.named("sslmode=require&channel_binding=require", "clear:secret"), "channel binding")
    site.expect(site.named("sslmode=disable&channel_binding=require"), "channel binding")
    site.expect(site.named("ssl=true", "plain"), "pg_hba.conf")
    site.expect(site.named("gssencmode=require"), "gssencmode")
    site.expect(site.named("sslcertmode=require"), "sslcertmode", since=16)
    site.expect(f"host={site.sockets} port={PORT} user=admin dbname=mail requirepeer=somebody", "requirepeer")
    site.expect(site.named("sslmode=prefer&sslnegotiation=direct"), "sslnegotiation", since=17)
    if site.version >= 17:
        site.expect(site.named("sslmode=require&sslnegotiation=direct&channel_binding=require"))

    make("stranger", AUTHORITY, subject="stranger")
    site.expect(site.named("sslrootcert=system"), since=16, SSL_CERT_FILE="root.crt")
    site.expect(site.named("sslrootcert=system&sslmode=require"), "UnknownIssuer", since=16, SSL_CERT_FILE="stranger.crt")
    site.expect(site.named("sslrootcert=stranger.crt&sslmode=require"), "UnknownIssuer")
    site.expect(site.named("sslrootcert=stranger.crt&sslmode=prefer"), "UnknownIssuer", is_stricter=True)
    site.expect(site.named("sslrootcert=root.key&sslmode=verify-ca"), "no certificate")
    site.expect(site.named(""), "UnknownIssuer", is_stricter=True)

    site.set("ssl_max_protocol_version", "TLSv1.2")
    site.expect(site.named("sslmode=require&ssl_min_protocol_version=TLSv1.2"))
    site.expect(site.named("sslmode=require&ssl_min_protocol_version=TLSv1.3"), "TLS")
    site.set("ssl_max_protocol_version", "")


def a_client_certificate_logs_in(site):
    make("holder", issuer="root", subject="holder")
    query = "sslmode=require&sslcert=holder.crt&sslkey=holder.key"
    site.expect(site.named(query, "holder"))
    site.expect(site.named(query + "&sslcertmode=disable", "holder"), "client certificate", since=16)
    os.chmod("holder.key", 0o644)
    site.expect(site.named(query, "holder"), "permissions")


def a_revoked_certificate_is_refused(site):
    site.present("regular")
    os.mkdir("lists")
    pathlib.Path("index").touch()
    pathlib.Path("number").write_text("01\n")
    pathlib.Path("ca.conf").write_text("[own]\ndatabase = index\ncrlnumber = number\ndefault_md = sha256\ndefault_crl_days = 2\n")
    authority = "ca -config ca.conf -name own -cert root.crt -keyfile root.key"
    query = "sslmode=verify-ca&sslrootcert=root.crt"

    for refusal in None, "Revoked":
        if refusal:
            openssl(f"{authority} -revoke regular.crt")
        openssl(f"{authority} -gencrl -out lists/root.crl")
        openssl("rehash lists")
        site.expect(site.named(query + "&sslcrl=lists/root.crl"), refusal)
        site.expect(site.named(query + "&sslcrldir=lists", host="other.test"), refusal)
    site.expect(site.named(query + "&sslcrl=absent"), "sslcrl", is_stricter=True)


def the_certificates_of_private_authorities_are_taken(site):
    site.verify(make("manual", AUTHORITY, key="rsa:2048"), "manual")
    site.verify(make("pss", AUTHORITY, key="rsa:2048", options="-sha384 -sigopt rsa_padding_mode:pss"), "pss")
    site.verify(make("own", SERVER, NAMED, options="-sha512"), "own")
    site.verify(make("subject", SERVER, issuer="root"), "root")
    site.verify(make("marked", AUTHORITY, NAMED, issuer="root"), "root")
    site.verify(make("wildcard", issuer="root", subject="*.example.test"), "root")
    site.verify(make("address", SERVER, NAMED, issuer="root", subject=site.host), "root", host=site.host)
    site.verify(make("version1", issuer=make("middle", AUTHORITY, issuer="root", subject="middle", key="rsa:2048")), "root")


def other_certificates_are_refused(site):
    site.verify(make("other_name", AUTHORITY, subject="other.test"), "other_name", "not valid for name")
    site.verify(make("overruled", AUTHORITY, "subjectAltName=DNS:other.test"), "overruled", "not valid for name")
    site.verify(make("twin", AUTHORITY), make("original", AUTHORITY), "UnknownIssuer")
    site.verify(make("expired", AUTHORITY, days=-1), "expired", "Expired")
    site.verify(make("for_clients", AUTHORITY, "extendedKeyUsage=clientAuth", issuer="root"), "root", "InvalidPurpose")
    site.verify(make("netscape", SERVER, "nsCertType=client", issuer="root"), "root", "InvalidPurpose")
    site.verify(make("critical", AUTHORITY, "1.2.3.4=critical,ASN1:NULL", issuer="root"), "root", "Critical")

    constraint = "nameConstraints=critical,permitted;DNS:other.test"
    last = make("last", AUTHORITY + ",pathlen:0", issuer="root", subject="last")
    for issuer, root in [
        (make("same_name", AUTHORITY, subject="root"), "root"),
        (make("a_server", SERVER, issuer="root", subject="a_server"), "root"),
        (make("an_old_server", issuer="root", subject="an_old_server"), "root"),
        (make("no_signer", AUTHORITY, "keyUsage=digitalSignature", issuer="root", subject="no_signer"), "root"),
        (make("too_deep", AUTHORITY, issuer=last, subject="too_deep"), "root"),
        (make("constrained", AUTHORITY, constraint, issuer="root", subject="constrained"), "root"),
        (make("a_trusted_server", SERVER, subject="a_trusted_server"), "a_trusted_server"),
        (make("expired_root", AUTHORITY, subject="expired_root", days=-1), "expired_root"),
    ]:
        site.verify(make(f"version1_by_{issuer}", issuer=issuer), root, "invalid peer certificate")
        site.verify(make(f"version3_by_{issuer}", SERVER, issuer=issuer), root, "invalid peer certificate")


CHECKS = [
    each_form_of_url_connects,
    harmless_parameters_are_taken,
    security_parameters_are_enforced_or_refused,
    a_client_certificate_logs_in,
    a_revoked_certificate_is_refused,
    the_certificates_of_private_authorities_are_taken,
    other_certificates_are_refused,
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Site() as server:
        sys.exit(run_checks([globals()[name] for name in sys.argv[2:]] or CHECKS, server))
