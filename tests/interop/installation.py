#!/usr/bin/env python3
"""From an empty machine to mail both ways in a private internet, also behind each proxy; then each thing is broken in turn.

    tests/interop/installation.py target/debug/angarium [CHECK...]

It needs root. Its /etc and /var/lib are overlays, and its network leads only to the servers of internet.py.
"""

import base64
import contextlib
import imaplib
import json
import os
import pathlib
import shutil
import smtplib
import socket
import ssl
import subprocess
import sys
import tempfile

from internet import CAROL, DIRECTORY_URL, GATEWAY, MACHINE, PEER, RESOLVER, SECONDARY, Internet, certify, daemon, run, write
from reports import tls_report
from server import PASSWORD, run_checks, until

ALICE, HOST = "alice@example.org", "mail.example.org"
CONFIG = pathlib.Path("/etc/angarium/angarium.toml")
NO_SPF = "delete example.org. TXT"

# The check that must fail, a part of its reason, and the changes of the zone.
FAULTS = [
    ("incoming mail", "also goes to MX 0 mx.example.net", ["add example.org. MX 0 mx.example.net."]),
    ("incoming mail", "missing", ["delete example.org. MX"]),
    ("incoming mail", "has no address", [f"delete {HOST}. A"]),
    ("SPF", "only one", ['add example.org. TXT "v=spf1 include:example.net ~all"']),
    ("SPF", f"leaves from {MACHINE}", [NO_SPF, f'add example.org. TXT "v=spf1 -all a:{HOST}"']),
    ("SPF", f"leaves from {MACHINE}", [f"delete {HOST}. A", f"add {HOST}. A {PEER}"]),
    ("SPF", "invalid", [NO_SPF, f'add example.org. TXT "v=spf1 a:{HOST} include:gone.example.net -all"']),
    ("SPF", "everybody", [NO_SPF, f'add example.org. TXT "v=spf1 a:{HOST} +all"']),
    ("DMARC", "only one", ['add _dmarc.example.org. TXT "v=DMARC1; p=quarantine"']),
    ("DMARC", "ignore", ["delete _dmarc.example.org. TXT", 'add _dmarc.example.org. TXT "v=DMARC1; p=rejekt"']),
    ("DANE", "TLSA", [f"delete _25._tcp.{HOST}. TLSA", f"add _25._tcp.{HOST}. TLSA 3 1 1 {'ab' * 32}"]),
    ("MTA-STS", "does not lead", ["delete mta-sts.example.org. CNAME"]),
]


def angarium(command: str, status: int | None = 0) -> str:
    done = subprocess.run([PROGRAM, *command.split()], input=PASSWORD, capture_output=True, text=True, timeout=180)
    assert status in (None, done.returncode), f"{command}: {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout if "--json" in command else done.stdout + done.stderr


def setup(options: str = "", status: int = 0) -> str:
    return angarium(f"setup --no-start --domain example.org --account alice {options}", status)


def serving():
    return daemon(f"{PROGRAM} serve --config {CONFIG}", MACHINE, 993)


def not_working(status: int | None) -> list[tuple[str, str, str]]:
    rows = json.loads(angarium("domain check example.org --probe example.net --json", status))
    return [(row["check"], row["result"], row["reason"]) for row in rows if row["result"] != "works"]


def expect_failure(check: str, reason: str) -> None:
    found = not_working(1)
    assert any(row[:2] == (check, "fails") and reason in row[2] for row in found), (check, reason, found)


def publish(internet: Internet) -> None:
    internet.update(*(f"add {line}" for line in angarium("domain dns example.org").splitlines() if not line.startswith(";")))


def await_certificates(internet: Internet) -> None:
    def are_valid() -> bool:
        rows = json.loads(angarium("certificate list --json", None) or "null")
        assert "failed" not in str(rows), rows
        return isinstance(rows, list) and all((row["source"], row["state"]) == ("acme", "valid") for row in rows)

    until("the certificates are issued", are_valid, 60)
    publish(internet)


@contextlib.contextmanager
def empty_machine(internet: Internet):
    for directory in CONFIG.parent, "/var/lib/angarium":
        shutil.rmtree(directory, ignore_errors=True)
    with internet.changed(f"add {HOST}. A {MACHINE}"):
        yield


def exchange_mail(internet: Internet, leaves_from: str) -> None:
    internet.expire_caches()
    tls = ssl.create_default_context(cafile="roots.pem")
    with smtplib.SMTP_SSL(HOST, context=tls) as client:
        client.login(ALICE, PASSWORD)
        client.sendmail(ALICE, CAROL, f"From: {ALICE}\r\nTo: {CAROL}\r\nSubject: Out\r\n\r\nHello\r\n")
    [message] = until("Carol has mail", lambda: list(internet.peer.inbox.glob("*")))
    verdict = internet.verdict(message, leaves_from, ALICE)
    message.unlink()
    assert verdict >= {"R_SPF_ALLOW", "R_DKIM_ALLOW", "DMARC_POLICY_ALLOW"}, verdict

    policy = run(f"{internet.outside} curl -fsS --cacert roots.pem https://mta-sts.example.org/.well-known/mta-sts.txt")
    assert f"mx: {HOST}" in policy, policy
    with smtplib.SMTP(PEER, 587) as client:
        client.sendmail(CAROL, ALICE, f"From: {CAROL}\r\nTo: {ALICE}\r\nSubject: In\r\n\r\nHello\r\n")
    with imaplib.IMAP4_SSL(HOST, ssl_context=tls) as reader:
        reader.login(ALICE, PASSWORD)
        until("Alice has mail", lambda: reader.select()[1] == [b"1"], 60)
        header = reader.fetch("1", "BODY[HEADER]")[1][0][1]
    assert b"spf=pass" in header and b"dmarc=pass" in header, header


def each_fault_is_named(internet: Internet) -> None:
    with empty_machine(internet):
        assert "answers on port 25" in setup("--probe example.net")
        # The resolver now remembers that this record is missing.
        assert not run("dig +short _dmarc.example.org TXT")
        publish(internet)
        expect_failure("incoming mail", "start the server")

        with serving():
            await_certificates(internet)
            assert not_working(None) == [], not_working(None)
            exchange_mail(internet, MACHINE)
            assert "correct for 1 of 1 domain; not checked: outgoing mail" in angarium("check routine")

            for check, reason, changes in FAULTS:
                with internet.changed(*changes):
                    expect_failure(check, reason)
                    assert "correct for 0 of 1" in angarium("check routine")
            key = next(line for line in internet.records() if line.startswith("rsa-"))
            with internet.changed(f"delete {key}", "add " + key.replace("k=rsa;", "k=rsa; h=sha1;").replace("p=", 'p=" "')):
                expect_failure("DKIM", "invalid")
            with internet.blocked_port_25():
                expect_failure("outgoing mail", "use a smart host")
            with internet.changed(NO_SPF, f'add example.org. TXT "v=spf1 ip4:{MACHINE} -all"'):
                assert not_working(0) == []

            keys_wait_for_all_name_servers(internet)
            policies_are_enforced(internet)


def keys_wait_for_all_name_servers(internet: Internet) -> None:
    old = " ".join(key["selector"] for key in json.loads(angarium("domain key list example.org --json")))
    angarium("domain key add example.org")
    assert "is missing" in angarium(f"domain key retire example.org {old}", 1)

    write("lagging.zone", "@ 300 SOA ns. admin. 1 300 300 300 300\n" + "".join(f"{line}\n" for line in internet.records()))
    publish(internet)
    secondary = daemon(f"{internet.outside} {internet.named(SECONDARY, {'example.org': 'lagging.zone'})}", SECONDARY, 53)
    with secondary, internet.changed("add example.org. NS ns2.example.net."):
        internet.expire_caches()
        assert "wait for ns2.example.net" in angarium(f"domain key retire example.org {old}", 1)

    angarium(f"domain key retire example.org {old}")


def policies_are_enforced(internet: Internet) -> None:
    assert "reports about 0 of" in angarium("domain enforce example.org", 1)
    with smtplib.SMTP(PEER, 587) as client:
        for days_ago in range(1, 8):
            client.send_message(tls_report("clean", days_ago), to_addrs="postmaster@example.org")
    until("the reports are clean", lambda: "can turn on MTA-STS for example.org" in angarium("check routine"))

    assert "enforcing DMARC could cost mail" in angarium("domain enforce example.org", 1)
    angarium("domain enforce example.org --only mta-sts")
    angarium("domain enforce example.org --only dmarc --force")
    assert "mode: enforce" in run("curl -fsS --cacert roots.pem https://mta-sts.example.org/.well-known/mta-sts.txt")
    assert [check for check, *_ in not_working(1)] == ["DMARC", "MTA-STS"]

    internet.update("delete _dmarc.example.org. TXT", "delete _mta-sts.example.org. TXT")
    publish(internet)
    assert not_working(0) == []
    assert "p=reject" in str(internet.records())


def proxy_command(proxy: str) -> str:
    """Caddy and Traefik get their certificates from Pebble. The others find one where certbot would leave it."""
    here = os.getcwd()
    text = angarium(f"proxy config {proxy}")
    if proxy == "caddy":
        write("Caddyfile", f"{{\nadmin off\nemail {ALICE}\nacme_ca {DIRECTORY_URL}\nacme_ca_root ca.pem\n}}\n{text}")
        return f"env XDG_DATA_HOME={here} XDG_CONFIG_HOME={here} caddy run"
    if proxy == "traefik":
        options = " ".join(word for word in text.split() if word.startswith("--"))
        options += f" --providers.file.filename={write('routes.yaml', text)} --global.checknewversion=false"
        return f"env LEGO_CA_CERTIFICATES=ca.pem traefik {options} --certificatesresolvers.letsencrypt.acme.caserver={DIRECTORY_URL}"

    certify("proxy", *(f"DNS:{name}" for name in text.split(" -d ")[1].split()[0].split(",")))
    run(f"install -D proxy.pem /etc/letsencrypt/live/{HOST}/fullchain.pem")
    run(f"install -D proxy.key /etc/letsencrypt/live/{HOST}/privkey.pem")
    if proxy == "nginx":
        settings = write("nginx.conf", f"daemon off; pid {here}/nginx.pid; events {{ }} http {{ access_log off;\n{text}}}")
        return f"nginx -e stderr -c {settings}"

    modules = ["mpm_event", "authz_core", "alias", "ssl", "headers", "proxy", "proxy_http"]
    main = "".join(f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n" for name in modules)
    main += f"ServerName {HOST}\nUser nobody\nGroup nogroup\nListen 80\nListen 443\nErrorLog apache.log\nPidFile apache.pid\n"
    return f"setsid apache2 -DFOREGROUND -d {here} -f {write('apache.conf', main + text)}"


def use_the_web(internet: Internet) -> None:
    curl = f"{internet.outside} curl -fsS --cacert roots.pem -u {ALICE}:{PASSWORD} -H X-Forwarded-For:127.0.0.1 -H X-Real-IP:127.0.0.1"
    session = json.loads(run(f"{curl} -L https://{HOST}/.well-known/jmap"))
    assert GATEWAY in angarium(f"account history {ALICE}")
    upload = session["uploadUrl"].format(accountId=next(iter(session["accounts"])))
    assert json.loads(run(f"{curl} --data-binary @- {upload}", "x" * 5_000_000))["size"] == 5_000_000

    upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: jmap\r\n"
    upgrade += f"Sec-WebSocket-Key: {'A' * 22}==\r\n"
    await_line(session["capabilities"]["urn:ietf:params:jmap:websocket"]["url"], upgrade, b"HTTP/1.1 101")
    await_line(session["eventSourceUrl"].format(types="*", closeafter="no", ping=1), "", b"event:")


def await_line(url: str, fields: str, beginning: bytes) -> None:
    login = base64.b64encode(f"{ALICE}:{PASSWORD}".encode()).decode()
    tls = ssl.create_default_context(cafile="roots.pem")
    with tls.wrap_socket(socket.create_connection((HOST, 443), timeout=60), server_hostname=HOST) as stream:
        stream.sendall(f"GET {url.split(HOST)[1]} HTTP/1.1\r\nHost: {HOST}\r\nAuthorization: Basic {login}\r\n{fields}\r\n".encode())
        assert any(line.startswith(beginning) for line in stream.makefile("rb")), url


def behind(proxy: str):
    def check(internet: Internet) -> None:
        with empty_machine(internet), internet.blocked_port_25():
            with socket.create_server(("", 443)):
                assert "--proxy" in setup(status=1) and not CONFIG.exists()
                assert "--smart-host" in setup(f"--proxy {proxy} --probe example.net", 1)
            assert "was not added" in setup("--smart-host mx.example.net:588", 1) and "routes" not in CONFIG.read_text()
            assert "the smart host mx.example.net" in setup("--smart-host mx.example.net")
            publish(internet)
            expect_failure("SPF", "does not allow the smart host")
            internet.update(NO_SPF, f'add example.org. TXT "v=spf1 a:{HOST} include:example.net -all"')

            with daemon(proxy_command(proxy), MACHINE, 443):
                until("the proxy has certificates", lambda: not any("https://" in reason for *_, reason in not_working(1)))
                with serving():
                    await_certificates(internet)
                    assert not_working(None) == [], not_working(None)
                    exchange_mail(internet, PEER)
                    use_the_web(internet)

    check.__name__ = f"behind_{proxy}"
    return check


CHECKS = [each_fault_is_named, *map(behind, ["nginx", "caddy", "apache", "traefik"])]


def main() -> int:
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        os.chdir(directory)
        os.chmod(directory, 0o755)
        for place in "/etc", "/var/lib":
            run(f"mkdir -p upper{place} work{place}")
            run(f"mount -t overlay -o lowerdir={place},upperdir=upper{place},workdir=work{place} overlay {place}")
            stack.callback(run, f"umount --lazy {place}")
        os.unlink("/etc/resolv.conf")
        write("/etc/resolv.conf", f"nameserver {RESOLVER}\noptions trust-ad\n")

        # All that differs from the real internet.
        settings = {"ACME__DIRECTORY": DIRECTORY_URL, "ACME__CA": f"{directory}/ca.pem"}
        settings |= {"OUTBOUND__CA_FILE": f"{directory}/roots.pem", "OUTBOUND__DNSSEC": "trust"}
        os.environ.update({f"ANGARIUM__{name}": value for name, value in settings.items()}, no_proxy="*", NO_PROXY="*")
        return run_checks([check for check in CHECKS if check.__name__ in sys.argv[3:] or not sys.argv[3:]], Internet(stack))


if __name__ == "__main__":
    if sys.argv[1] != "--inside":
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, __file__, "--inside", *sys.argv[1:]])
    PROGRAM = os.path.abspath(sys.argv[2])
    sys.exit(main())
