#!/usr/bin/env python3
"""Alerts reach stand-ins for Slack, PagerDuty, Jira, a webhook and a mail server, and a real Prometheus.

Usage: alerts.py PROGRAM. Needs openssl, prometheus and promtool (Debian: prometheus).
"""

import collections
import contextlib
import email
import email.policy
import email.utils
import http.server
import imaplib
import json
import os
import pathlib
import re
import shlex
import smtplib
import socketserver
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

from server import Server, free_port, run_checks, until

RULES = pathlib.Path(__file__).resolve().parents[2] / "docs/prometheus/alerts.yml"
SECRET = "s3cr3t-of-receivers"
Request = collections.namedtuple("Request", "at path authorization body")


class Web(http.server.BaseHTTPRequestHandler):
    """Records requests by the first part of their path, and gives the answers that are planned for it, then 202."""

    def do_POST(self):
        name, body = self.path.split("/")[1], self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.got[name].append(Request(time.time(), self.path, self.headers["Authorization"], json.loads(body or "null")))
        planned = self.server.planned[name]
        answer = planned.pop(0) if planned else "HTTP/1.1 202 Accepted"
        if answer is None:
            return self.rfile.read()
        self.wfile.write(f"{answer}\r\nContent-Length: {len(self.path)}\r\n\r\n{self.path}".encode())

    do_GET = do_POST


class Mail(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 sink\r\n")
        for line in self.rfile:
            planned = self.server.planned["mail"]
            if line == b"DATA\r\n":
                self.wfile.write(b"354 go on\r\n")
                text = b"".join(iter(self.rfile.readline, b".\r\n"))
                self.server.got["mail"].append(email.message_from_bytes(text, policy=email.policy.default))
            self.wfile.write(planned.pop(0) if planned and line.startswith(b"RCPT") else b"250 ok\r\n")


class World(contextlib.ExitStack):
    """The stand-ins, and the servers of one check."""

    def __init__(self, program):
        super().__init__()
        self.program, self.got, self.planned = program, collections.defaultdict(list), collections.defaultdict(list)
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.web, self.mail = self.listen(Web), self.listen(Mail)

    def certificate(self):
        """The files of a certificate for localhost, and of its key."""
        command = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out certificate.pem -days 2
            -subj /CN=localhost -addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE"""
        subprocess.run(command.split(), cwd=self.directory, check=True, capture_output=True)
        return self.directory / "certificate.pem", self.directory / "key.pem"

    def listen(self, handler, tls=None):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        server.socket = tls.wrap_socket(server.socket, server_side=True) if tls else server.socket
        server.got, server.planned = self.got, self.planned
        # Killed servers reset their connections.
        server.handle_error = lambda *_: None
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(server.shutdown)
        return server.server_port

    def dns(self):
        """The port of a DNS server that knows no name."""
        server = socketserver.UDPServer(("127.0.0.1", 0), lambda got, peer, _: got[1].sendto(got[0][:2] + b"\x81\x83" + got[0][4:], peer))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server.server_address[1]

    def url(self, name):
        os.environ[f"URL_{name}"] = f"http://127.0.0.1:{self.web}/{name}/{SECRET}"
        return f"env:URL_{name}"

    def receiver(self, kind, *settings):
        os.environ["KEY"] = SECRET
        key = [] if kind == "slack" else ["key=env:KEY"]
        return [f"notify.{kind}.{it}" for it in (f"kind={kind}", f"url={self.url(kind)}", *key, *settings)]

    def start(self, *settings, name="one", accounts=()):
        (self.directory / name).mkdir(exist_ok=True)
        usual = ["alerts.interval=100ms", "alerts.resolve_after=500ms", f"alerts.heartbeat={self.url('heartbeat')}"]
        server = Server(self.program, self.directory / name, accounts, *usual, *settings)
        self.callback(kill, server.process)
        return server

    def wait(self, name, count):
        until(f"{count} for {name}", lambda: len(self.got[name]) >= count, 60)
        return self.got[name]

    def rounds(self, clock="heartbeat"):
        """Waits until the server has checked several times."""
        self.wait(clock, len(self.got[clock]) + 5)

    def clock(self):
        """A full disk stops the heartbeat. The receiver "clock" refuses the alert of the disk, and so gets a request in each round."""
        self.planned["clock"] += ["HTTP/1.1 500 Oops"] * 100_000
        return ["notify.clock.kind=webhook", f"notify.clock.url={self.url('clock')}", "notify.clock.events=disk"]


def kill(process):
    process.kill()
    process.wait()


def alerts(server):
    return {row["alert"]: row for row in server.shell("alert", "list")["alerts"]}


def unanswered(server):
    """The names of the nodes whose alerts `alert list` could not get."""
    return [re.match(r"The node (\S+) has not answered", gap["how"])[1] for gap in server.shell("alert", "list")["not_checked"]]


def refusal(server, *words):
    try:
        server.shell(*words)
    except AssertionError as refused:
        return str(refused)
    raise AssertionError(f"{words} has succeeded")


def submit(server, to):
    with smtplib.SMTP("127.0.0.1", server.ports["submission"]) as client:
        client.starttls()
        client.login("alice@example.org", "secret")
        client.sendmail("alice@example.org", to, "From: alice@example.org\r\n\r\nHello")
    until("the first attempt is over", lambda: all(it["state"] != "due" for it in server.shell("queue", "list")["items"]))


def rest(server, token, path, body=None):
    headers = {"Authorization": f"Bearer {token['token']}", "Content-Type": "application/json"}
    url = f"http://127.0.0.1:{server.ports['web']}/api/v1{path}"
    with urllib.request.urlopen(urllib.request.Request(url, body and json.dumps(body).encode(), headers)) as answer:
        return json.load(answer)


NO_ROUTE = ['routes."*".host=127.0.0.1', 'routes."*".port=1']
FULL_DISK = "store.reserve=1024GiB"
POSTMASTER = "alerts.postmaster=true"


def every_kind_hears_once_of_a_full_disk_and_of_its_end(world):
    settings = [it for kind in ("webhook", "slack", "pagerduty", "jira") for it in world.receiver(kind, "events=disk")]
    settings += ["notify.mail.kind=email", "notify.mail.to=ops@remote.example", "notify.mail.events=disk", "server.hostname=mx.example.org"]
    settings += sink(world)
    server = world.start(*settings, *world.clock(), FULL_DISK, accounts=["alice@example.org"])
    until("all have it", lambda: len(alerts(server).get("disk", {}).get("sent_to", [])) == 5, 60)
    world.rounds("clock")
    kill(server.process)
    server = world.start(*settings, *world.clock(), FULL_DISK)
    world.rounds("clock")
    kill(server.process)
    server = world.start(*settings)
    until("it is over", lambda: not alerts(server), 60)
    begun, ended = world.got["webhook"]
    assert (begun.body["type"], ended.body["type"], begun.authorization) == ("alert.firing", "alert.resolved", f"Bearer {SECRET}")
    assert (begun.body["level"], begun.body["evidence"], begun.body["key"]) == ("error", "space", ended.body["key"])
    begun, ended = (it.body["text"] for it in world.got["slack"])
    assert begun.startswith("*Error on mx.example.org: The disk") and "angarium space" in begun and ended.startswith("*Resolved")
    begun, ended = (it.body for it in world.got["pagerduty"])
    assert (begun["event_action"], ended["event_action"], begun["dedup_key"]) == ("trigger", "resolve", ended["dedup_key"])
    assert (begun["routing_key"], begun["payload"]["severity"]) == (SECRET, "error")
    begun, ended = world.got["jira"]
    assert ended.path == f"{begun.path}/{begun.body['alias']}/close?identifierType=alias"
    assert begun.authorization == ended.authorization == f"GenieKey {SECRET}"
    begun, ended = world.got["mail"]
    assert begun["Subject"].startswith("Error on") and ended["Subject"].startswith("Resolved") and "angarium space" in begun.get_content()
    assert "d=example.org" in begun["DKIM-Signature"]

    world.planned["mail"].append(b"450 4.7.1 greylisted\r\n")
    assert "greylisted" in refusal(server, "alert", "test", "mail")


def the_command_of_each_alert_shows_its_problem(world):
    certificate, key = world.certificate()
    subprocess.run(["openssl", "x509", "-in", certificate, "-key", key, "-days", "0", "-out", certificate], check=True, capture_output=True)
    settings = [f"tls.certificate={certificate}", f"tls.key={key}", "notify.chat.kind=slack", "notify.chat.url=env:NO_SUCH_URL"]
    settings += ["scanners.away.protocol=spamd", "scanners.away.address=/no/spamd", "scanners.away.on_failure=accept", "listeners.mx.scanners=away"]
    # `Server` reads this file, which is not made if a certificate is configured.
    (world.directory / "one/data").mkdir(parents=True, mode=0o700)
    (world.directory / "one/data/development-certificate.pem").write_text(certificate.read_text())
    server = world.start(*settings, *NO_ROUTE, f'outbound.dns=["127.0.0.1:{world.dns()}"]', accounts=["alice@example.org"])
    submit(server, ["bob@down.example", "carol@held.example"])
    server.shell("queue", "hold", "--domain", "held.example", "--reason", "suspicious")
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client:
        client.sendmail("bob@remote.example", "alice@example.org", "From: bob@remote.example\r\n\r\nHello")
    until("it is delivered", lambda: server.shell("account", "show", "alice@example.org")["messages"])
    server.shell("account", "limit", "alice@example.org", "--messages", "1")
    server.shell("tenant", "limit", "default", "--accounts", "1")
    server.shell("tenant", "add", "bakery")
    rest(server, server.shell("token", "add", "baker", "--tenant", "bakery"), "/domains", {"domain": "bakery.example"})
    hook = server.shell("webhook", "add", "https://hook.example/")["id"]
    server.shell("webhook", "change", hook, "--disabled")
    server.shell("actor", "kill", "/store/indexer")
    refusal(server, "backup", f"{certificate}/backups")
    server.shell("check", "routine")
    expected = {
        "held:default": "carol@held.example",
        "paused:default:down.example": "down.example",
        "mailbox:default:alice@example.org": "alice@example.org",
        "tenant:default": "accounts",
        "pending_domain:bakery:bakery.example": "bakery.example",
        f"webhook:{hook}": "disabled",
        "crash": "/store/indexer",
        "backup": "Not a directory",
        "dns:default:example.org": "missing",
        "scanner:away": "No such file",
        "certificate:localhost": "expired",
        "secret:notify.chat.url": "the variable is not set",
        "notify:chat": "NO_SUCH_URL",
    }
    for alert in expected:
        until(alert, lambda: alert in alerts(server), 60)
    found, changes = alerts(server), server.shell("audit", "list")
    rules = {it["rule"]: it["evidence"] for it in server.shell("alert", "rules")["rules"]}
    for alert, text in expected.items():
        evidence = found[alert]["evidence"]
        assert re.match(re.sub("[A-Z]+", ".+", rules[alert.split(":")[0]]), evidence), evidence
        shown = subprocess.run([world.program, *shlex.split(evidence), "--data", server.data], capture_output=True, text=True)
        assert text in shown.stdout, (alert, shown)
    assert server.shell("audit", "list") == changes

    server.shell("alert", "silence", "mailbox:default:alice@example.org", "--reason", "she knows")
    shown = json.dumps(rest(server, server.shell("token", "add", "monitor", "--scope", "server:read"), "/alerts"))
    assert "scanner:away" in shown and "alice" not in shown and "down.example" not in shown


def many_warnings_hide_neither_an_error_nor_an_end(world):
    server = world.start(*world.receiver("webhook"), accounts=[f"{name}@example.org" for name in "abcdefgh"])
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client:
        for _ in range(9):
            client.sendmail("bob@remote.example", [f"{name}@example.org" for name in "abcdefgh"], "From: bob@remote.example\r\n\r\nHello")
    until("all is delivered", lambda: not server.shell("queue", "list")["items"])
    for name in "abcdefg":
        server.shell("account", "limit", f"{name}@example.org", "--messages", "10")
    first = world.wait("webhook", 5)[0].body["alert"]
    server.shell("account", "limit", "h@example.org", "--messages", "9")
    server.shell("account", "limit", first.split(":")[-1], "--messages", "none")
    wanted = {("alert.firing", "mailbox:default:h@example.org"), ("alert.resolved", first)}
    until("the error and the end", lambda: wanted <= {(it.body["type"], it.body["alert"]) for it in world.got["webhook"]}, 60)
    today = server.shell("today")
    assert (len(today["problems"]), today["more_problems"]) == (5, 2)


def https_needs_a_valid_certificate(world):
    certificate, key = world.certificate()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    port = world.listen(Web, tls)
    settings = []
    for name, host in {"good": "localhost", "bad": "127.0.0.1"}.items():
        os.environ[f"URL_{name}"] = f"https://{host}:{port}/{name}/{SECRET}"
        settings += [f"notify.{name}.kind=slack", f"notify.{name}.url=env:URL_{name}"]
    server = world.start(*settings, f"alerts.ca_file={certificate}")
    server.shell("alert", "test", "good")
    why = refusal(server, "alert", "test", "bad")
    assert "certificate" in why and SECRET not in why and world.got["good"] and not world.got["bad"]


def wrong_receivers_are_refused(world):
    settings = "a.url=env:A b.kind=jira c.kind=email c.to=a@example.org c.key=env:A c.events=disc d.kind=slack".split()
    for wrong, expected in [
        (settings, ["notify.a.kind", "notify.b.key", "notify.c.key", '"disc" is not one of', "notify.d.url"]),
        (["a.kind=slack", f"a.url=https://chat.example/{SECRET}"], ["notify.a.url"]),
    ]:
        command = [world.program, "serve", "--data", world.directory / "data", *(f"--set=notify.{it}" for it in wrong)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=180)
        assert done.returncode and all(it in done.stderr for it in expected) and SECRET not in done.stderr, done.stderr


def bad_receivers_lose_nothing_and_delay_no_mail(world):
    date = email.utils.formatdate(time.time() + 6, usegmt=True)
    limited = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: "
    world.planned["slack"] += [limited + "2", limited + date, "nonsense", "HTTP/1.1 500 Oops", "HTTP/1.1 302 Found\r\nLocation: /"]
    world.planned["jira"] += [None]
    settings = world.receiver("slack", "events=crash") + world.receiver("jira", "events=held") + world.receiver("pagerduty", "warnings=false")
    server = world.start(*settings, *NO_ROUTE, "notify.box.kind=email", "notify.box.to=alice@example.org", accounts=["alice@example.org"])
    server.shell("actor", "kill", "/store/indexer")
    got = world.wait("slack", 6)
    assert got[1].at - got[0].at > 1.9 and got[2].at > email.utils.parsedate_to_datetime(date).timestamp() - 0.1
    until("it is noted", lambda: alerts(server)["crash"]["sent_to"] == ["box", "slack"], 60)
    assert not world.got["jira"] and not world.got["pagerduty"]
    until("the local mailbox has it", lambda: "crash" in json.dumps(server.shell("find", "alice@example.org")), 60)

    server.shell("alert", "silence", "held", "--reason", "planned")
    submit(server, "bob@remote.example")
    server.shell("queue", "hold", "--domain", "remote.example")
    until("it is silenced", lambda: [it for it in alerts(server).values() if it["state"] == "silenced"], 60)
    world.rounds()
    assert not world.got["jira"]
    server.shell("alert", "unsilence", "held")
    world.wait("jira", 1)
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client:
        client.sendmail("bob@remote.example", "alice@example.org", "From: bob@remote.example\r\n\r\nHello")
    world.wait("jira", 2)
    assert SECRET not in server.log_path.read_text() + json.dumps(server.shell("alert", "list"))


def a_failing_receiver_is_reported_to_the_others(world):
    world.planned["slack"] += ["HTTP/1.1 429 Too Many Requests"] * 10000
    server = world.start(*world.receiver("slack"), *world.receiver("webhook", "events=notify"), FULL_DISK)
    [begun] = world.wait("webhook", 1)
    assert begun.body["alert"] == "notify:slack" and "429" in begun.body["why"] and SECRET not in json.dumps(begun.body)
    world.planned["slack"].clear()
    assert world.wait("webhook", 2)[1].body["type"] == "alert.resolved"
    server.shell("alert", "test", "webhook")
    assert [it.body["type"] for it in world.got["webhook"] if it.body["rule"] == "test"] == ["alert.firing", "alert.resolved"]


def a_removed_receiver_is_no_problem_any_more(world):
    config = world.directory / "angarium.toml"
    config.write_text('notify.chat = {kind = "slack", url = "env:NO_SUCH_URL"}')
    program = world.directory / "with-config"
    program.write_text(f'#!/bin/sh\nexec {world.program} "$@" --config {config}')
    program.chmod(0o700)
    server = Server(program, world.directory, [], "alerts.interval=100ms", "server.profile=development", FULL_DISK)
    world.callback(kill, server.process)
    until("it fails", lambda: "notify:chat" in alerts(server), 60)
    config.write_text("")
    server.shell("reload")
    until("only the disk is left", lambda: [it["kind"] for it in server.shell("today")["problems"]] == ["disk"], 60)
    assert alerts(server)["disk"]["state"] == "firing"


def subjects(server, part, folder="INBOX"):
    """How many messages of Alice have `part` in their subject, once the queue is empty."""
    until("all is delivered", lambda: not server.shell("queue", "list")["items"], 60)
    with imaplib.IMAP4("127.0.0.1", server.ports["imap"]) as reader:
        reader.login("alice@example.org", "secret")
        reader.select(folder)
        return len(reader.search(None, "SUBJECT", f'"{part}"')[1][0].split())


def audience(server):
    return next(it["result"] for it in server.shell("today")["checks"] if it["name"] == "Alerts")


def sink(world):
    """The settings that send all outgoing mail to the stand-in for a mail server."""
    return ['routes."*".host=127.0.0.1', f'routes."*".port={world.mail}', 'routes."*".tls=none']


def without_a_receiver_the_postmaster_hears_once(world):
    server = world.start(POSTMASTER, accounts=["alice@example.org"])
    assert "go to the postmaster (alice@example.org)" in audience(server)
    server.shell("tenant", "limit", "default", "--accounts", "1")
    until("it is sent", lambda: alerts(server).get("tenant:default", {}).get("sent_to") == ["postmaster"], 60)
    world.rounds()
    kill(server.process)
    server = world.start(POSTMASTER)
    world.rounds()
    assert subjects(server, "Warning on") == 1
    server.shell("alert", "test", "postmaster")
    assert subjects(server, "This is a test") == 2

    # A full mailbox is a receiver that fails. Its alerts do not count as sent, and come when there is room.
    server.shell("account", "limit", "alice@example.org", "--messages", "1")
    assert "is full" in refusal(server, "alert", "test", "postmaster")
    until("the failure is an alert", lambda: "is full" in alerts(server).get("notify:postmaster", {}).get("why", ""), 60)
    assert alerts(server)["mailbox:default:alice@example.org"]["sent_to"] == []
    assert not server.shell("queue", "list")["items"]
    server.shell("account", "limit", "alice@example.org", "--messages", "none")
    until("it is delivered", lambda: subjects(server, "% full"), 60)


def no_script_and_no_forwarding_takes_an_alert_away(world):
    alice = "alice@example.org"
    server = world.start(POSTMASTER, *sink(world), accounts=[alice])
    server.shell("forwarding", "set", alice, "gone@remote.example", "--no-copy")
    server.shell("alert", "test", "postmaster")
    assert subjects(server, "This is a test") == 2
    assert len(world.wait("mail", 2)) == 2
    server.shell("forwarding", "off", alice)

    # A script can still choose the folder of an alert. Mail without a return path cannot be rejected, and is kept as junk.
    filing, rejection = 'require "fileinto"; fileinto "Archive";', 'require "reject"; reject "No";'
    for script, folder, count in (filing, "Archive", 2), (rejection, "Junk", 2), ("discard;", "INBOX", 4):
        server.shell("sieve", "put", alice, "main", "--activate", input=script)
        server.shell("alert", "test", "postmaster")
        assert subjects(server, "This is a test", folder) == count, script

    # Mail that only looks like an alert is discarded.
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client:
        client.sendmail("", alice, "From: bob@remote.example\r\nAuto-Submitted: auto-generated\r\nSubject: This is a test\r\n\r\nHello")
    assert subjects(server, "This is a test") == 4

    server.shell("account", "suspend", alice)
    assert "whose account is suspended" in audience(server)


def a_suspended_postmaster_is_a_receiver_that_fails(world):
    alice = "alice@example.org"
    server = world.start(POSTMASTER, *sink(world), accounts=[alice])
    server.shell("account", "suspend", alice)
    assert "is suspended" in refusal(server, "alert", "test", "postmaster")

    # Forwarding that an administrator sets for the suspended account reaches somebody, as long as it lasts.
    server.shell("forwarding", "set", alice, "successor@remote.example")
    server.shell("alert", "test", "postmaster")
    world.wait("mail", 2)
    server.shell("forwarding", "off", alice)
    assert "is suspended" in refusal(server, "alert", "test", "postmaster")

    server.shell("tenant", "limit", "default", "--accounts", "1")
    until("the failure is an alert", lambda: "is suspended" in alerts(server).get("notify:postmaster", {}).get("why", ""), 60)
    assert until("the limit is an alert", lambda: alerts(server).get("tenant:default"), 60)["sent_to"] == []
    server.shell("account", "resume", alice)
    until("it is sent", lambda: alerts(server)["tenant:default"]["sent_to"] == ["postmaster"], 60)
    assert subjects(server, "Warning on") >= 1


def a_mailing_list_is_a_receiver_that_fails(world):
    server = world.start(POSTMASTER, *sink(world), accounts=["alice@example.org"])
    server.shell("mailing-list", "add", "admins@example.org")
    server.shell("alias", "add", "postmaster@example.org", "admins@example.org")
    assert "is a mailing list" in refusal(server, "alert", "test", "postmaster")

    server.shell("alias", "delete", "postmaster@example.org")
    server.shell("alias", "add", "postmaster@example.org", "admins@example.org", "alice@example.org")
    server.shell("alert", "test", "postmaster")
    until("the account has the test", lambda: subjects(server, "This is a test") > 0, 60)


def an_outside_postmaster_must_take_the_alert(world):
    server = world.start(POSTMASTER, *sink(world), accounts=["alice@example.org"])
    server.shell("alias", "add", "postmaster@example.org", "gone@remote.example")
    world.planned["mail"] += [b"550 5.1.1 no such user\r\n"] * 100_000
    assert "no such user" in refusal(server, "alert", "test", "postmaster")
    server.shell("tenant", "limit", "default", "--accounts", "1")
    until("the failure is an alert", lambda: "no such user" in alerts(server).get("notify:postmaster", {}).get("why", ""), 60)
    assert alerts(server)["tenant:default"]["sent_to"] == []

    world.planned["mail"].clear()
    until("the alert is sent", lambda: alerts(server)["tenant:default"]["sent_to"] == ["postmaster"], 60)

    # Each of several targets gets the test and its resolution once.
    server.shell("alias", "delete", "postmaster@example.org")
    server.shell("alias", "add", "postmaster@example.org", "ann@remote.example", "bob@remote.example")
    server.shell("alert", "test", "postmaster")
    assert subjects(server, "This is a test") == 0
    tests = [it["To"] for it in world.got["mail"] if "This is a test" in it["Subject"]]
    assert sorted(tests) == ["ann@remote.example"] * 2 + ["bob@remote.example"] * 2, tests


def the_postmaster_hears_what_no_receiver_takes(world):
    world.planned["webhook"] += ["HTTP/1.1 404 Not Found"] * 100_000
    server = world.start(POSTMASTER, *world.receiver("webhook", "events=tenant"), accounts=["alice@example.org"])
    server.shell("tenant", "limit", "default", "--accounts", "1")
    for alert in "tenant:default", "notify:webhook":
        until(f"{alert} is sent", lambda alert=alert: alerts(server).get(alert, {}).get("sent_to") == ["postmaster"], 60)
    world.rounds()
    assert subjects(server, "Warning on") == 2

    world.planned["webhook"].clear()
    until("the receiver has it too", lambda: "webhook" in alerts(server)["tenant:default"]["sent_to"], 60)
    until("the postmaster hears of the end", lambda: subjects(server, "Resolved on") == 1, 60)


def with_a_receiver_the_postmaster_hears_nothing(world):
    server = world.start(POSTMASTER, *world.receiver("webhook", "events=crash"), accounts=["alice@example.org"])
    server.shell("actor", "kill", "/store/indexer")
    world.wait("webhook", 1)
    world.rounds()
    assert subjects(server, " on ") == 0
    assert re.match(r"go to webhook, but those of \d+ rules to nobody", audience(server))


def today_says_if_nobody_would_hear(world):
    def is_told(server):
        return "Nobody would hear of an alert" in [it["what"] for it in server.shell("today")["problems"]]

    staging = ["server.profile=staging", "server.hostname=mail.example.org", f'outbound.dns=["127.0.0.1:{world.dns()}"]']
    protocols = {"mx": "smtp", "imaps": "imap", "sieve": "managesieve", "submissions": "submission"}
    for name in "mx", "pop3", "imap", "imaps", "sieve", "submission", "submissions", "web":
        staging.append(f"listeners.{name}.protocol={protocols.get(name, name)}")
    server = world.start(*staging)
    assert is_told(server)
    server.shell("account", "add", "alice@example.org", input="a long secret of Alice\n")
    assert not is_told(server)
    kill(server.process)
    assert is_told(world.start(*staging, "alerts.postmaster=false"))


def the_heartbeat_ends_while_no_mail_is_taken(world):
    def withheld(server):
        return next(it["error"] or "" for it in server.shell("alert", "list")["receivers"] if it["kind"] == "heartbeat")

    server = world.start(*world.clock(), FULL_DISK)
    until("it is withheld", lambda: "the disk is full" in withheld(server), 60)
    world.rounds("clock")
    assert not world.got["heartbeat"] and "is withheld" in str(server.shell("today")["checks"])
    kill(server.process)

    scanner = ["scanners.away.protocol=spamd", "scanners.away.address=/no/spamd", "scanners.away.on_failure=defer", "listeners.mx.scanners=away"]
    server = world.start(*scanner, accounts=["alice@example.org"])
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as client, contextlib.suppress(smtplib.SMTPDataError):
        client.sendmail("bob@remote.example", "alice@example.org", "From: bob@remote.example\r\n\r\nHello")
    until("it is withheld", lambda: "The scanner away has failed" in withheld(server), 60)


def a_receiver_that_hangs_does_not_stop_the_heartbeat(world):
    world.planned["webhook"] += [None] * 100
    server = world.start(*world.receiver("webhook", "events=crash"))
    server.shell("actor", "kill", "/store/indexer")
    world.wait("webhook", 1)
    # One heartbeat for each round would make as many attempts as heartbeats.
    before = len(world.got["webhook"])
    world.rounds()
    assert len(world.got["webhook"]) - before < 4


def a_cluster_tells_the_postmaster_once(world):
    nodes = cluster(world, lambda name: world.start(POSTMASTER, name=name))
    nodes["one"].shell("account", "add", "alice@example.org", input="secret\n")
    term = nodes["one"].shell("cluster", "status")["term"]
    nodes["three"].shell("actor", "kill", "/store/indexer")
    until("it is sent", lambda: alerts(nodes["two"]).get("crash:three", {}).get("sent_to"), 60)
    world.rounds()
    count = subjects(nodes["one"], "a crash")
    # A leader that is replaced between sending and saving causes a repetition.
    assert count == 1 or (count > 1 and nodes["one"].shell("cluster", "status")["term"] != term)


def cluster(world, start):
    """Three voters by their names. `start` starts the node with a name."""

    def stopped(name, *words):
        subprocess.run([world.program, "cluster", *words, "--name", name, "--data", world.directory / name / "data"], check=True, capture_output=True)

    address = f"127.0.0.1:{free_port()}"
    stopped("one", "init", "--address", address)
    nodes = {"one": start("one")}
    token = nodes["one"].shell("cluster", "token")["token"]
    for name in ("two", "three"):
        stopped(name, "join", address, token, "--address", f"127.0.0.1:{free_port()}")
        nodes[name] = start(name)
    until("three voters", lambda: nodes["one"].shell("cluster", "status")["tolerates"] == 1 and not alerts(nodes["one"]), 60)
    return nodes


def a_cluster_reports_once_and_also_without_a_quorum(world):
    def start(name):
        return world.start(*world.receiver("webhook"), f"server.hostname={name}.example", name=name)

    def told(beginning):
        return [it.body["type"] for it in world.got["webhook"] if it.body["alert"].startswith(beginning)]

    nodes = cluster(world, start)
    world.got["webhook"].clear()
    term = nodes["one"].shell("cluster", "status")["term"]
    nodes["three"].shell("actor", "kill", "/store/indexer")
    until("the crash of a follower is sent", lambda: alerts(nodes["two"]).get("crash:three", {}).get("sent_to"), 60)
    assert "/store/indexer" in json.dumps(nodes["two"].shell(*shlex.split(alerts(nodes["two"])["crash:three"]["evidence"])))
    world.rounds()
    # A leader that is replaced between sending and saving causes a repetition.
    once = ["alert.firing"] if nodes["one"].shell("cluster", "status")["term"] == term else told("crash:three")
    until("all nodes answer", lambda: unanswered(nodes["two"]) == [], 60)
    kill(nodes["one"].process)
    until("the new leader reports", lambda: told("cluster:one"), 60)
    until("the node that is down is named", lambda: unanswered(nodes["two"]) == ["one"], 60)
    kill(nodes["three"].process)
    until("the last node reports", lambda: "quorum:two" in alerts(nodes["two"]) and alerts(nodes["two"])["quorum:two"]["sent_to"], 60)
    assert "no leader" in json.dumps(nodes["two"].shell(*shlex.split(alerts(nodes["two"])["quorum:two"]["evidence"])))
    kill(nodes["two"].process)
    threading.Thread(target=start, args=("one",)).start()
    nodes["two"] = start("two")
    until("it is resolved after a restart", lambda: told("quorum:two")[-1] == "alert.resolved" and "quorum:two" not in alerts(nodes["two"]), 60)
    world.rounds()
    assert told("crash:three") == once, "a new leader repeats nothing, and a node that is down resolves nothing"


def a_changed_cause_is_sent_again(world):
    def told(words):
        return [it for it in world.got["webhook"] if it.body["alert"] == "cluster:three" and words in it.body["what"]]

    nodes = cluster(world, lambda name: world.start(*world.receiver("webhook"), f"server.hostname={name}.example", name=name))
    world.got["webhook"].clear()
    nodes["one"].shell("cluster", "drain", "three")
    [drained, *_] = until("the drained node is reported", lambda: told("takes no new sessions"), 60)

    kill(nodes["three"].process)
    [down, *_] = until("its end is reported", lambda: told("does not answer"), 60)
    assert (down.body["type"], down.body["since"]) == ("alert.firing", drained.body["since"]), down


def the_check_of_one_domain_resolves_no_alert_of_another(world):
    def told(domain):
        return [it.body["type"] for it in world.got["webhook"] if it.body["alert"] == f"dns:default:{domain}"]

    settings = [*world.receiver("webhook"), f'outbound.dns=["127.0.0.1:{world.dns()}"]']
    server = world.start(*settings, accounts=["alice@example.org", "bob@example.net"])
    server.shell("domain", "check", "example.net", status=1)
    until("the result of the command is an alert", lambda: alerts(server).get("dns:default:example.net", {}).get("sent_to"), 60)

    assert server.end() == 0
    server = world.start(*settings)
    server.shell("domain", "check", "example.org", status=1)
    until("the other domain has an alert", lambda: told("example.org"), 60)
    world.rounds()
    assert told("example.net") == ["alert.firing"], told("example.net")


def prometheus_has_the_same_alert(world):
    subprocess.run(["promtool", "check", "rules", RULES], check=True, capture_output=True)
    labels = {"rule": "disk", "severity": "warning"}
    firing = [{"exp_labels": labels, "exp_annotations": {"summary": "The disk is nearly full", "evidence": "angarium space"}}]
    moments = [{"eval_time": f"{minute}m", "alertname": "AngariumDisk", "exp_alerts": it} for minute, it in {1: [], 2: firing, 7: firing, 9: []}.items()]
    series = [{"series": 'angarium_alerts_level{rule="disk"}', "values": "0 1 1 0+0x9"}]
    test = {"rule_files": [str(RULES)], "tests": [{"interval": "1m", "input_series": series, "alert_rule_test": moments}]}
    (world.directory / "test.yml").write_text(json.dumps(test))
    subprocess.run(["promtool", "test", "rules", world.directory / "test.yml"], check=True, stdout=subprocess.DEVNULL)
    metrics, port = free_port(), free_port()
    server = world.start(f"http.bind=127.0.0.1:{metrics}", FULL_DISK)
    assert server.shell("alert", "rules")["prometheus"] == RULES.read_text()
    targets = [f"127.0.0.1:{metrics}", "127.0.0.1:1"]
    config = {
        "global": {"scrape_interval": "200ms", "evaluation_interval": "200ms"},
        "rule_files": [str(RULES)],
        "scrape_configs": [{"job_name": "angarium", "static_configs": [{"targets": targets}]}],
    }
    (world.directory / "prometheus.yml").write_text(json.dumps(config))
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address=127.0.0.1:{port}"]
    world.callback(kill, subprocess.Popen(command, cwd=world.directory, stderr=subprocess.DEVNULL))

    def found():
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/alerts") as answer:
            return {(it["labels"]["alertname"], it["labels"]["severity"], it["labels"]["instance"]) for it in json.load(answer)["data"]["alerts"]}

    until("both alerts", lambda: found() == {("AngariumDisk", "critical", targets[0]), ("AngariumDown", "critical", targets[1])}, 60)
    text = urllib.request.urlopen(f"http://{targets[0]}/metrics").read().decode()
    assert all(series in text for series in re.findall(r"angarium_alerts_level\S+", RULES.read_text()))


def run(check):
    with World(sys.argv[1]) as world:
        return run_checks([check], world)


CHECKS = [
    every_kind_hears_once_of_a_full_disk_and_of_its_end,
    the_command_of_each_alert_shows_its_problem,
    many_warnings_hide_neither_an_error_nor_an_end,
    https_needs_a_valid_certificate,
    wrong_receivers_are_refused,
    bad_receivers_lose_nothing_and_delay_no_mail,
    a_removed_receiver_is_no_problem_any_more,
    a_failing_receiver_is_reported_to_the_others,
    without_a_receiver_the_postmaster_hears_once,
    no_script_and_no_forwarding_takes_an_alert_away,
    a_suspended_postmaster_is_a_receiver_that_fails,
    a_mailing_list_is_a_receiver_that_fails,
    an_outside_postmaster_must_take_the_alert,
    with_a_receiver_the_postmaster_hears_nothing,
    the_postmaster_hears_what_no_receiver_takes,
    today_says_if_nobody_would_hear,
    the_heartbeat_ends_while_no_mail_is_taken,
    a_receiver_that_hangs_does_not_stop_the_heartbeat,
    a_cluster_tells_the_postmaster_once,
    a_cluster_reports_once_and_also_without_a_quorum,
    a_changed_cause_is_sent_again,
    the_check_of_one_domain_resolves_no_alert_of_another,
    prometheus_has_the_same_alert,
]

if __name__ == "__main__":
    sys.exit(max(run(check) for check in CHECKS if sys.argv[2:] in ([], [check.__name__])))
