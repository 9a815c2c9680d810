#!/usr/bin/env python3
"""Files that other programs have made, and data directories that cannot be used: tests/interop/deployment/mistaken_files.py PROGRAM

OpenSSL makes the certificates and keys, and runs the remedies that the messages name."""

import contextlib
import fcntl
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import run_in_organisation

NOBODY = 65534


def run(site, line, data="unused", status=0, user=None):
    """Runs the program without the site's server. Returns all that it prints."""
    # Another user may be unable to reach the program by its path.
    with open(site.program, "rb") as program:
        command = [site.program, *line.split(), "--data", data]
        options = {"executable": f"/proc/self/fd/{program.fileno()}", "pass_fds": [program.fileno()], "user": user}
        done = subprocess.run(command, input="secret\n", capture_output=True, text=True, timeout=180, **options)
    assert done.returncode == status, f"{line}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def openssl(line):
    subprocess.run(["openssl", *line.split()], check=True, capture_output=True, stdin=subprocess.DEVNULL)


def each_form_of_a_certificate_or_key_is_named_with_a_remedy_that_works(site):
    openssl("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out certificate.pem -subj /CN=a")
    for settings, cause, making in [
        ("tls.key", "passphrase", "pkey -in key.pem -aes256 -passout pass:word"),
        ("tls.key", "passphrase", "pkey -in key.pem -aes256 -passout pass:word -traditional"),
        ("tls.key", "key is in DER", "pkey -in key.pem -outform DER"),
        ("tls.key", "key is in DER", "pkcs8 -topk8 -in key.pem -outform DER -nocrypt"),
        ("tls.key", "key is in DER", "pkcs8 -topk8 -in key.pem -outform DER -passout pass:word"),
        ("tls.certificate", "certificate is in DER", "x509 -in certificate.pem -outform DER"),
        ("outbound.ca_file", "certificate is in DER", "x509 -in certificate.pem -outform DER"),
        ("listeners.mx.client_ca", "certificate is in DER", "x509 -in certificate.pem -outform DER"),
        ("tls.certificate", "PKCS #7", "crl2pkcs7 -nocrl -certfile certificate.pem"),
        ("tls.certificate", "PKCS #7", "crl2pkcs7 -nocrl -certfile certificate.pem -outform DER"),
        ("tls.certificate tls.key", "PFX", "pkcs12 -export -in certificate.pem -inkey key.pem -passout pass:word"),
    ]:
        openssl(f"{making} -out FILE")
        line = "check config --set tls.certificate=certificate.pem --set tls.key=key.pem"
        line += "".join(f" --set {setting}=FILE" for setting in settings.split())
        said = run(site, line, status=1)
        assert cause in said, f"{making}: {said}"

        openssl(re.search("openssl (.*)", said)[1] + (" -passin pass:word" if "passout" in making else ""))
        assert "the configuration is valid;" in run(site, line.replace("FILE", "NEW.pem"))


def each_missing_file_of_authorities_is_named(site):
    for setting in "acme.ca", "alerts.ca_file", "secrets.ca_file", "webhooks.ca_file":
        assert f"warning: {setting}" in run(site, f"check config --set {setting}=missing.pem")
    for setting in "outbound.ca_file", "web.smime_ca_file":
        assert setting in run(site, f"check config --set {setting}=missing.pem", status=1)


def a_data_directory_that_serve_refuses_is_not_valid(site):
    def refuses(data, cause, settings=""):
        said = run(site, f"check config {settings}", data, status=1)
        assert cause in said and "is valid" not in said, said
        run(site, f"serve {settings}", data, status=1)

    pathlib.Path("file").write_text("")
    refuses("file", "directory")
    refuses("file/data", "directory")

    run(site, "account add a@example.org", "store")
    assert "the configuration is valid;" in run(site, "check config", "store")
    refuses("store", "has a store of its own", "--set store.postgres=postgresql://nobody@%2Fmissing/mail")

    path = pathlib.Path("store/format")
    regular = path.read_text()
    path.write_text(re.sub(r"\d+", "999", regular))
    refuses("store", "999")
    path.unlink()
    refuses("store", "damaged")
    path.write_text(regular)

    # The server becomes the owner of the file "format", and root still has all others.
    for owned in "store", path:
        os.chown(owned, NOBODY, NOBODY)
    refuses("store", "cannot write to store/lock")


def a_data_directory_of_another_user_is_not_checked(site):
    os.mkdir("private", 0o700)
    for data in "private", "private/data", "missing":
        said = run(site, "check config", data, user=NOBODY)
        assert f"{data} is not checked" in said and "valid as far as it was checked" in said, said
    assert "the configuration is valid;" in run(site, "check config", site.data)


def a_command_says_what_to_do_while_another_has_the_store(site):
    run(site, "account add a@example.org", "busy")
    with open("busy/lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        said = run(site, "account list", "busy", status=1)
    assert "no server answers on busy" in said and "Repeat the command" in said, said


def lines_may_end_with_cr_alone(site):
    site.run("domain add outside.example")
    for number, end in enumerate(["\r", "\r\n", "\n"]):
        names = [f"{name}{number}@outside.example" for name in "ab"]
        pathlib.Path("list").write_text(end.join(["# staff", *names, ""]), newline="")
        site.run("domain recipients outside.example list")
        assert set(names) <= set(re.findall(r"\w+@outside.example", str(site.run("alias list"))))

    # The comment must not hide the mistake after it.
    pathlib.Path("script").write_text("# mine\rmistake;\r", newline="")
    assert "mistake" in site.fails("sieve put admin@example.org mine script")


def a_password_that_a_spreadsheet_has_ruined_is_refused(site):
    ruined = ["1.23457E+11", "1,23457E+11", "1E+15", "#NAME?", "Err:509"]
    kept = ["123456789012", "1.5E+3x", "#NAME", "{PLAIN}1.23457E+11"]
    rows = [f"p{number}@example.org;{password}" for number, password in enumerate(ruined + kept)]
    said = site.fails("account import -", "\n".join(["address;password", *rows]))

    assert said.count("format the column as text") == len(ruined) and "E+" not in said, said
    assert "p0@" not in str(site.run("account list"))
    for number, password in enumerate(kept, len(ruined)):
        assert site.logs_in(f"p{number}", password.removeprefix("{PLAIN}")), password


def proxy_addresses_become_aliases(site):
    x500 = "X500:/o=ExchangeLabs/ou=Exchange Administrative Group (FYDIBOHF23SPDLT)/cn=Recipients/cn=1-ann"
    rows = [
        "Display name,Proxy addresses,User principal name",
        f"Ann,SMTP:a.one@example.org+SIP:phone@example.org+{x500}+smtp:a.two@example.org+smtp:a@corp.onmicrosoft.com,ann@example.org",
        "Cyd,smtp:c.one@example.org;SMTP:cyd@example.org;SPO:SPO_1@SPO_2,cyd@corp.onmicrosoft.com",
        "Dee,,dee@example.org",
    ]
    assert "ignored" not in str(site.run("account import -", "\n".join(rows)))
    accounts = site.run("account csv")["csv"].split()
    for name, aliases in ("ann", "a.one@example.org a.two@example.org"), ("cyd", "c.one@example.org"), ("dee", ""):
        assert f"{name}@example.org,{name.title()},,,{aliases}," in " ".join(accounts), accounts

    unjoined = "user principal name,proxyAddresses\neve@example.org,System.String[]"
    assert "are no addresses" in site.fails("account import -", unjoined)
    tagged = "user principal name,proxyAddresses\neve@example.org,smtp:e+tag@example.org+smtp:e.one@example.org"
    assert "the alias e+tag@example.org has a +tag" in site.fails("account import -", tagged)


CHECKS = [
    each_form_of_a_certificate_or_key_is_named_with_a_remedy_that_works,
    each_missing_file_of_authorities_is_named,
    a_data_directory_that_serve_refuses_is_not_valid,
    a_data_directory_of_another_user_is_not_checked,
    a_command_says_what_to_do_while_another_has_the_store,
    lines_may_end_with_cr_alone,
    a_password_that_a_spreadsheet_has_ruined_is_refused,
    proxy_addresses_become_aliases,
]

if __name__ == "__main__":
    program = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        os.chmod(directory, 0o755)
        sys.exit(run_in_organisation(CHECKS, program))
