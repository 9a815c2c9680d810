"""A server whose mail leaves for scripted servers: for the tests of routes, blocks and bounces."""

import contextlib
import os
import pathlib
import smtplib
import socket
import ssl
import subprocess
import tempfile

from jmap import Jmap
from nameserver import MX, A, domain, serve_dns
from server import PASSWORD, own_loopback, run_checks, until

from lib.organisation import Organisation, at
from lib.scripted_server import ScriptedServer

USUAL = """
server.profile = "development"
server.hostname = "mail.example.org"
outbound.dnssec = "off"
"""


class Sending(Organisation):
    """Mail for every domain goes to `mx`, unless `records` or a route say otherwise. It has the accounts alice and bob."""

    def __init__(self, program, directory):
        self.directory = directory
        self.mx = ScriptedServer(address=(own_loopback(), 0))
        self.records = {}
        self.usual = USUAL + f'outbound.port = {self.mx.port}\noutbound.dns = ["{serve_dns(self.lookup)}"]\n'
        self.write_settings("")
        os.environ["SMTP_CONFIG_FILE"] = str(directory / "angarium.toml")
        super().__init__(program, directory)
        self.add("alice", "bob")

    def lookup(self, name, kind):
        usual = {MX: [b"\0\0" + domain("mx." + name)], A: [socket.inet_aton(self.mx.host)] if name.startswith("mx.") else []}
        return self.records.get((name, kind), usual.get(kind, []))

    def write_settings(self, text):
        (self.directory / "angarium.toml").write_text(self.usual + text)

    def configure(self, *lines):
        self.write_settings("\n".join(lines))
        self.run("reload")

    def send(self, to, subject, sender="alice", name="alice", options=()):
        """Submits a message, and returns its id. `to` has addresses with spaces between them."""
        with smtplib.SMTP("127.0.0.1", self.ports["submission"], "laptop.example", source_address=("127.0.0.77", 0)) as client:
            client.starttls()
            client.login(at(name), PASSWORD)
            assert client.mail(sender and at(sender), list(options))[0] == 250
            for address in to.split():
                assert client.rcpt(at(address))[0] == 250
            code, reply = client.data(f"From: {at(sender or name)}\nSubject: {subject}\nMessage-ID: <{subject}@example.org>\n\nHello\n")
            assert code == 250, reply
            return reply.split()[-1].decode()

    def compose(self, name, **fields):
        """Sends a message as the app does, and returns the id of the submission."""
        client = Jmap(self.ports["web"], at(name))
        identity = client.call("Identity/get")["list"][0]
        drafts = client.call("Mailbox/query", filter={"role": "drafts"})["ids"][0]
        draft = {"mailboxIds": {drafts: True}, "from": [{"email": identity["email"]}], **fields}
        email = client.call("Email/set", create={"e": draft})["created"]["e"]["id"]
        return client.call("EmailSubmission/set", create={"s": {"identityId": identity["id"], "emailId": email}})["created"]["s"]["id"]

    def trail_says(self, message, words):
        until(f"{words} in the trail", lambda: words in str(self.run(f"trail {message}")), 60)


def route(name, server, more="tls = 'none'"):
    return f"routes.'{name}' = {{ host = '{getattr(server, 'host', '127.0.0.1')}', port = {server.port}, {more} }}"


def certificate(site, name, names, issuer=None):
    """Writes NAME.pem, and returns a context for a server."""
    command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem"
    command += f" -addext subjectAltName={names}"
    if issuer:
        command += f" -CA {issuer}.pem -CAkey {issuer}.key -addext basicConstraints=CA:FALSE"
    subprocess.run(command.split(), cwd=site.directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(site.directory / f"{name}.pem", site.directory / f"{name}.key")
    return context


def arrives(server, word):
    """Waits for the one message with this word."""
    [message] = until(f"the message {word}", lambda: server.with_text(word), 60)
    return message


def run_each_on_a_new_server(checks, program):
    failed = 0
    for check in checks:
        with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
            site = Sending(program, pathlib.Path(directory))
            site.stack = stack
            stack.callback(site.end)
            failed |= run_checks([check], site)
            site.run("check store")
    return failed
