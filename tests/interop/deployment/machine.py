"""The new machine in the private internet, and what its operator does there.

It needs root. Its /etc and /var/lib are overlays, and its network leads only to the servers of internet.py.
"""

import contextlib
import imaplib
import json
import os
import pathlib
import shutil
import smtplib
import ssl
import subprocess
import sys
import tempfile

from internet import CAROL, DIRECTORY_URL, MACHINE, PEER, RESOLVER, Internet, certify, daemon, run, write
from server import PASSWORD, run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
ALICE, HOST = "alice@example.org", "mail.example.org"
CONFIG = pathlib.Path("/etc/angarium/angarium.toml")


def angarium(command: str, status: int | None = 0) -> str:
    done = subprocess.run([PROGRAM, *command.split()], input=PASSWORD, capture_output=True, text=True, timeout=180)
    assert status in (None, done.returncode), f"{command}: {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout if "--json" in command else done.stdout + done.stderr


def setup(options: str = "", status: int = 0) -> str:
    return angarium(f"setup --no-start --domain example.org --account alice {options}", status)


def serving():
    return daemon(f"{PROGRAM} serve --config {CONFIG}", MACHINE, 993)


def check_rows(status: int | None) -> list[tuple[str, str, str]]:
    rows = json.loads(angarium("domain check example.org --probe example.net --json", status))
    return [(row["check"], row["result"], row["reason"]) for row in rows]


def not_working(status: int | None) -> list[tuple[str, str, str]]:
    """Without the rows that lack only the view from outside, which the machine never has. `exchange_mail` has that view."""

    def lacks_only_outside_view(result: str, reason: str) -> bool:
        return result == "not checked" and all("firewall lets others in" in part for part in reason.split("; "))

    return [row for row in check_rows(status) if row[1] != "works" and not lacks_only_outside_view(*row[1:])]


@contextlib.contextmanager
def empty_machine(internet: Internet, *records: str):
    for directory in CONFIG.parent, "/var/lib/angarium":
        shutil.rmtree(directory, ignore_errors=True)
    with internet.changed(*records):
        yield


def exchange_mail(internet: Internet, leaves_from: str) -> None:
    internet.expire_caches()
    send_mail(internet, leaves_from)
    policy = run(f"{internet.outside} curl -fsS --cacert roots.pem https://mta-sts.example.org/.well-known/mta-sts.txt")
    assert f"mx: {HOST}" in policy, policy
    receive_mail(internet)


def send_mail(internet: Internet, leaves_from: str) -> bytes:
    with smtplib.SMTP_SSL(HOST, context=ssl.create_default_context(cafile="roots.pem")) as client:
        client.login(ALICE, PASSWORD)
        client.sendmail(ALICE, CAROL, f"From: {ALICE}\r\nTo: {CAROL}\r\nSubject: Out\r\n\r\nHello\r\n")
    [message] = until("Carol has mail", lambda: list(internet.peer.inbox.glob("*")))
    until("the queue is empty", lambda: not angarium("queue list").strip())

    verdict = internet.verdict(message, leaves_from, ALICE)
    text = message.read_bytes()
    message.unlink()
    assert verdict >= {"R_SPF_ALLOW", "R_DKIM_ALLOW", "DMARC_POLICY_ALLOW"}, verdict
    return text


def receive_mail(internet: Internet) -> None:
    """Postfix requires DANE, and would not try again within the time."""
    with imaplib.IMAP4_SSL(HOST, ssl_context=ssl.create_default_context(cafile="roots.pem")) as reader:
        reader.login(ALICE, PASSWORD)
        before = reader.select()[1]
        with smtplib.SMTP(PEER, 587) as client:
            client.sendmail(CAROL, ALICE, internet.signed(f"From: {CAROL}\r\nTo: {ALICE}\r\nSubject: In\r\n\r\nHello\r\n"))
        until("Alice has mail", lambda: reader.select()[1] != before, 60)
        header = reader.fetch("*", "BODY[HEADER]")[1][0][1]
    assert b"spf=pass" in header and b"dkim=pass" in header and b"dmarc=pass" in header, header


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


def main(checks, world=Internet) -> int:
    if "ANGARIUM_TEST_INSIDE" not in os.environ:
        os.environ["ANGARIUM_TEST_INSIDE"] = "1"
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])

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
        settings = {"ACME__DIRECTORY": DIRECTORY_URL, "ACME__CA": f"{directory}/ca.pem", "ACME__DNS_DELAY": "0s"}
        settings |= {"OUTBOUND__CA_FILE": f"{directory}/roots.pem", "OUTBOUND__DNSSEC": "trust"}
        # Alice is the postmaster, and an alert must not come between the messages that a check waits for.
        settings |= {"ALERTS__INTERVAL": "1h"}
        os.environ.update({f"ANGARIUM__{name}": value for name, value in settings.items()}, no_proxy="*", NO_PROXY="*")
        return run_checks([check for check in checks if check.__name__ in sys.argv[2:] or not sys.argv[2:]], world(stack))
