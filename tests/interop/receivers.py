#!/usr/bin/env python3
"""Other mail servers get mail from a server of their own: Postfix and Exim as Debian has them, as receivers and as smart hosts with
a log-in. Their logs must say what `trace` says, and dkimpy must find every signature valid.

dkimpy is found by PYTHONPATH, Exim by EXIM: its package cannot be installed beside Postfix.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import smtplib
import subprocess
import sys
import tempfile

import dkim
from server import PASSWORD, Server, free_port, run_checks, until

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path.append(str(TESTS / "differential"))
from postfix import Postfix  # noqa: E402

ALICE = "alice@sender.example"

# The user of the smart hosts.
RELAY_USER = "relay"

# Mail for example.org is stored, as a receiver does; mail for others needs a log-in and is discarded.
POSTFIX = """
virtual_transport = virtual
virtual_mailbox_base = {directory}/mail
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
smtpd_tls_loglevel = 1
smtpd_sasl_auth_enable = yes
smtpd_tls_auth_only = yes
smtpd_relay_restrictions = permit_sasl_authenticated, reject_unauth_destination
default_transport = discard:
# Postfix completes header fields from clients on its own machine, which breaks signatures.
local_header_rewrite_clients =
"""

SASL = """
pwcheck_method: auxprop
auxprop_plugin: sasldb
sasldb_path: {directory}/sasldb
mech_list: SCRAM-SHA-256 PLAIN LOGIN
"""

EXIM = """
exim_path = {program}
exim_user = mail
exim_group = mail
spool_directory = {directory}/spool
log_file_path = {directory}/log/%slog
keep_environment =
primary_hostname = mx.example.net
tls_advertise_hosts = *
tls_certificate = {directory}/chain.pem
auth_advertise_hosts = ${{if eq{{$tls_in_cipher}}{{}}{{}}{{*}}}}
acl_smtp_rcpt = check_recipient
begin acl
check_recipient:
  accept authenticated = *
  accept domains = example.net
  deny message = relay not permitted
begin routers
all:
  driver = accept
  transport = store
begin transports
store:
  driver = appendfile
  maildir_format
  directory = {directory}/mail
  user = mail
begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  server_set_id = $auth2
  server_condition = ${{if and{{{{eq{{$auth2}}{{{user}}}}}{{eq{{$auth3}}{{{password}}}}}}}}}
"""


class Exim:
    """A running Exim that takes mail for example.net, and for all domains after a log-in."""

    def __init__(self, directory, program, template=EXIM):
        self.directory, self.port = directory, free_port()
        for name in ("spool", "log", "mail"):
            (directory / name).mkdir()
            shutil.chown(directory / name, "mail", "mail")
        # Debian's Exim needs its own user, which comes with the package. Only this process sees it.
        # A mount on /etc/passwd alone would end when the machine replaces that file, as the installation of a package does.
        subprocess.run(["cp", "--archive", "/etc", directory / "etc"], check=True)
        for name, line in (("passwd", "Debian-exim:x:8:8::/:/bin/false\n"), ("group", "Debian-exim:x:8:\n")):
            (directory / "etc" / name).write_text(pathlib.Path("/etc", name).read_text() + line)
        configuration = directory / "exim.conf"
        values = {"program": program, "directory": directory, "user": RELAY_USER, "password": PASSWORD}
        configuration.write_text(template.format(**values))
        script = 'mount --bind "$1/etc" /etc && shift && exec "$@"'
        arguments = [program, "-C", configuration, "-bdf", "-oX", f"127.0.0.1.{self.port}", "-oP", directory / "pid"]
        arguments = ["unshare", "--mount", "sh", "-c", script, "sh", directory, *arguments]
        self.process = subprocess.Popen(arguments, stderr=subprocess.DEVNULL)
        until("Exim listens", lambda: "listening" in self.log())

    def log(self):
        path = self.directory / "log/mainlog"
        return path.read_text() if path.exists() else ""

    def end(self):
        self.process.terminate()
        self.process.wait(60)


class Peers:
    """The server under test between its two neighbours. `stack` ends them."""

    def __init__(self, program, directory, stack):
        directory = pathlib.Path(directory)
        directory.chmod(0o755)
        self.directory = directory
        self.postfix = self.start_postfix(directory / "postfix")
        stack.callback(self.postfix.end)
        exim = directory / "exim"
        exim.mkdir()
        shutil.copy(directory / "postfix/chain.pem", exim)
        (exim / "chain.pem").chmod(0o644)
        self.exim = Exim(exim, os.environ["EXIM"])
        stack.callback(self.exim.end)
        secret = directory / "password"
        secret.write_text(PASSWORD)
        secret.chmod(0o600)
        settings = []
        for domain, port, has_login in (
            ("example.org", self.postfix.port, False),
            ("other.example.org", self.postfix.port, True),
            ("example.net", self.exim.port, False),
            ("other.example.net", self.exim.port, True),
        ):
            route = f'routes."{domain}".'
            settings += [f"{route}host=127.0.0.1", f"{route}port={port}", f"{route}tls=encrypted", f"{route}both_signatures=true"]
            if has_login:
                settings += [f"{route}user={RELAY_USER}", f"{route}password=file:{secret}"]
        self.server = Server(program, directory, [ALICE], *settings)
        stack.callback(self.server.end)

    def start_postfix(self, directory):
        directory.mkdir()
        add = ["saslpasswd2", "-p", "-c", "-f", directory / "sasldb", "-u", "mx.example.org", RELAY_USER]
        subprocess.run(add, input=PASSWORD, text=True, check=True)
        shutil.chown(directory / "sasldb", "postfix")
        (directory / "mail").mkdir()
        shutil.chown(directory / "mail", 65534, 65534)
        postfix = Postfix(directory, ["friend@example.org"], settings=POSTFIX)
        (directory / "etc/sasl").mkdir()
        (directory / "etc/sasl/smtpd.conf").write_text(SASL.format(directory=directory))
        return postfix

    def submit(self, recipient, text):
        """Gives the id of the message, or the reply that refuses it."""
        with smtplib.SMTP("localhost", self.server.ports["submission"], timeout=60) as client:
            client.starttls(context=self.server.tls)
            client.login(ALICE, PASSWORD)
            client.mail(ALICE)
            assert client.rcpt(recipient)[0] == 250
            code, reply = client.data(text)
            found = re.search(rb"\b[0-9a-zA-Z]{20,}\b", reply)
            return found[0].decode() if code == 250 else None

    def trace(self, message, expected):
        """Waits until the trace of a message matches."""
        last = []

        def check():
            last[:] = [json.dumps(self.server.shell("trace", message))]
            return re.search(expected, last[0])

        try:
            return until(expected, check)
        except AssertionError:
            raise AssertionError(f"no {expected} in {last[0]}") from None


TEXT = b"From: alice@sender.example\r\nSubject: lunch\r\n\r\nToday?\r\n"


def postfix_receives(peers):
    message = peers.submit("friend@example.org", TEXT)
    queued = peers.trace(message, r"250 2\.0\.0 Ok: queued as (\w+)")[1]
    log = until("Postfix delivers", lambda: re.search(rf"{queued}: .*status=sent", log_of(peers.postfix)))
    assert "to=<friend@example.org>" in log[0], log[0]
    assert "TLS connection established from" in log_of(peers.postfix)


def postfix_refuses(peers):
    message = peers.submit("nobody@example.org", TEXT)
    reply = peers.trace(message, r"550 5\.1\.1 <nobody@example\.org>: [^\"]*unknown[^\"]*")[0]
    assert reply.split(":")[0] in log_of(peers.postfix)


def exim_receives(peers):
    message = peers.submit("friend@example.net", TEXT)
    queued = peers.trace(message, r"250 OK id=([\w-]+)")[1]
    log = until("Exim delivers", lambda: re.search(rf"{queued} <= .*", peers.exim.log()))
    assert f"<= {ALICE} " in log[0] and "P=esmtps" in log[0], log[0]


def postfix_is_a_smart_host(peers):
    message = peers.submit("friend@other.example.org", TEXT)
    queued = peers.trace(message, r"250 2\.0\.0 Ok: queued as (\w+)")[1]
    log = re.search(rf"{queued}: client=.*", log_of(peers.postfix))[0]
    assert "sasl_method=SCRAM-SHA-256" in log and f"sasl_username={RELAY_USER}" in log, log


def exim_is_a_smart_host(peers):
    message = peers.submit("friend@other.example.net", TEXT)
    queued = peers.trace(message, r"250 OK id=([\w-]+)")[1]
    log = re.search(rf"{queued} <= .*", peers.exim.log())[0]
    assert f"A=plain:{RELAY_USER}" in log, log


def signatures_are_valid(peers):
    """The messages of the corpora, as far as they are accepted."""
    records = {}
    for line in peers.server.shell("domain", "dns", "sender.example"):
        if "_domainkey" in line and not line.startswith(";"):
            records[line.split()[0].encode()] = "".join(re.findall(r'"([^"]*)"', line)).encode()
    assert len(records) == 2, records
    inbox = peers.postfix.directory / "mail/inbox/new"
    before, accepted, refused = set(inbox.iterdir()), 0, 0
    for path in sorted(path for folder in ("headers", "texts", "data") for path in (TESTS / "corpora" / folder).iterdir()):
        header, separator, body = path.read_bytes().partition(b"\r\n\r\n")
        # Alice may write only as herself.
        header = re.sub(rb"(?im)^(from|sender|resent-from|resent-sender)[ \t]*:.*\r\n([ \t].*\r\n)*", b"", header + b"\r\n")
        message = peers.submit("friend@example.org", b"From: " + ALICE.encode() + b"\r\n" + header + b"\r\n" + body)
        accepted, refused = accepted + bool(message), refused + (not message)
    assert accepted > 50, f"{accepted} accepted, {refused} refused"
    until(f"{accepted} messages", lambda: len(list(inbox.iterdir())) >= len(before) + accepted)
    invalid = []
    for path in set(inbox.iterdir()) - before:
        # Postfix stores lines with LF, and adds two fields.
        text = path.read_bytes().replace(b"\r\n", b"\n").replace(b"\n", b"\r\n")
        verifier = dkim.DKIM(text)
        for index in range(2):
            if not verifier.verify(index, dnsfunc=lambda name, **_: records.get(name)):
                invalid.append(text)
    assert not invalid, f"{len(invalid)} of {2 * accepted} signatures are invalid, such as those of {invalid[0]}"
    print(f"       {accepted} messages of the corpora are signed, {refused} were refused")


def log_of(postfix):
    return (postfix.directory / "log").read_text()


def main():
    if len(sys.argv) != 2:
        raise SystemExit(f"usage: {sys.argv[0]} PATH-OF-ANGARIUM")
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        peers = Peers(sys.argv[1], directory, stack)
        checks = [
            postfix_receives,
            postfix_refuses,
            exim_receives,
            postfix_is_a_smart_host,
            exim_is_a_smart_host,
            signatures_are_valid,
        ]
        return run_checks(checks, peers)


if __name__ == "__main__":
    sys.exit(main())
