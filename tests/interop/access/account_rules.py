#!/usr/bin/env python3
"""Further login names, bans on sending, networks for passwords, the mail for root, and strangers who write as a local user.

Usage: account_rules.py PROGRAM
Needs libfaketime, and root in order to send as www-data.
Each check has a server of its own. Clients at different addresses use different addresses of the loopback network."""

import base64
import contextlib
import getpass
import imaplib
import json
import os
import pathlib
import poplib
import smtplib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.scripted_server import ScriptedServer, answers
from lib.web_client import send_request
from login_client import Wire, encode, scram_answers
from nameserver import serve_dns
from server import PASSWORD, Server, believe_next_clock, moved_clock, run_checks, until
from webdav import Dav, event

ALICE, BOB, CAROL = "alice@example.org", "bob@example.org", "carol@example.net"
ELSEWHERE = "127.0.0.2"
SETTINGS = ("server.hostname=mail.example.org", "auth.default_domain=example.org", "auth.failure_delay=10ms")
NO_THROTTLE = "auth.free_failures=100"


class Site(Server):
    """A server with Alice, Bob and Carol, and its sendmail."""

    def __init__(self, program, directory, *settings):
        self.directory = pathlib.Path(directory)
        self.socket = self.directory / "sendmail.sock"
        super().__init__(program, directory, [ALICE, BOB, CAROL], *SETTINGS, f"server.sendmail={self.socket}", *settings)

    def run(self, line, input=""):
        return self.shell(*line.split(), input=input)

    def refusal(self, *words):
        done = subprocess.run([self.program, *words, "--data", self.data], capture_output=True, text=True, timeout=180, check=False)
        assert done.returncode != 0, words
        return done.stderr

    def restart(self, *more_settings):
        self.end()
        self.serve_command += [f"--set={setting}" for setting in more_settings]
        self.serve()

    def logs_in(self, name, password=PASSWORD, source="127.0.0.1"):
        wire = Wire(("127.0.0.1", self.ports["imap"]), source)
        with wire.socket:
            wire.ask(None, r"\* ")
            return wire.ask(f'a LOGIN "{name}" "{password}"', "a ").startswith("a OK")

    def owner_of(self, name, password=PASSWORD):
        """The address of the account to which a name logs in."""
        return Jmap(self.ports["web"], name, password).session["username"]

    def smtp(self, listener, source="127.0.0.1"):
        client = smtplib.SMTP("127.0.0.1", self.ports[listener], "client.example", 60, (source, 0))
        client.ehlo()
        return client

    def scram(self, name, source="127.0.0.1"):
        """Whether the password logs in with SCRAM-SHA-256. RFC 5802 §3"""
        with self.smtp("submission", source) as smtp:
            # The certificate is for the host name, which does not lead here.
            self.tls.check_hostname = False
            smtp.starttls(context=self.tls)
            smtp.ehlo()
            first, final, last = scram_answers(name)
            code, challenge = smtp.docmd("AUTH", "SCRAM-SHA-256 " + encode(first))
            assert code == 334, challenge
            proof = final(base64.b64decode(challenge).decode())
            return smtp.docmd(encode(proof))[0] == 334 and smtp.docmd(last)[0] == 235

    def api(self, method, path, body=None, token=None, source="127.0.0.1"):
        headers = {"Content-Type": "application/json", "Origin": f"http://127.0.0.1:{self.ports['web']}"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        address = ("127.0.0.1", self.ports["web"])
        answer = send_request(address, method, "/api/v1" + path, body and json.dumps(body), headers, timeout=60, source=source)
        return answer.status, answer.json()

    def logs_in_to_app(self, name, source="127.0.0.1"):
        status, answer = self.api("POST", "/session", {"address": name, "password": PASSWORD}, source=source)
        assert status in (200, 201, 401), answer
        return status != 401

    def sendmail(self, *words, subject, user=None):
        environment = {**os.environ, "ANGARIUM__SERVER__SENDMAIL": str(self.socket)}
        text = f"Subject: {subject}\n\nText\n"
        self.directory.chmod(0o755)

        # By a relative path, because the user may have no access to the directories above the program.
        program = pathlib.Path(self.program).resolve()
        command = [f"./{program.name}", "sendmail", *words]
        options = {"cwd": program.parent, "user": user, "env": environment}
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=180, check=False, **options)

    def has_mail(self, address, text, part="SUBJECT"):
        with imaplib.IMAP4("127.0.0.1", self.ports["imap"]) as imap:
            imap.login(address, PASSWORD)
            imap.select()
            return bool(imap.search(None, part, f'"{text}"')[1][0])

    def readers(self, text, part="SUBJECT"):
        """Waits until somebody has a message, and returns all who have it."""
        return until(text, lambda: [address for address in (ALICE, BOB, CAROL) if self.has_mail(address, text, part)], 60)

    def names(self):
        return {row["name"]: (row["address"], row["logs_in"]) for row in self.run("account login-name list")}

    def waiting_for_root(self, kind="root_mail"):
        done = subprocess.run([self.program, "today", "--json", "--data", self.data], capture_output=True, timeout=180, check=False)
        return [problem for problem in json.loads(done.stdout)["problems"] if problem["kind"] == kind]


@contextlib.contextmanager
def running(program, *settings):
    with tempfile.TemporaryDirectory() as directory:
        site = Site(program, directory, *settings)
        try:
            yield site
        finally:
            site.end()


@contextlib.contextmanager
def running_with_refusing_hop(program, *settings):
    """A server whose next hop refuses gone@far.example and defers slow@far.example."""
    refuse = answers("RCPT", "550 5.7.1 Not wanted", lambda session: session.address() == "gone@far.example")
    defer = answers("RCPT", "451 4.3.0 Later", lambda session: session.address() == "slow@far.example")
    hop = ScriptedServer(refuse, defer, extensions=())
    route = ['routes."*".host=127.0.0.1', f'routes."*".port={hop.port}', 'routes."*".tls=none']
    with running(program, *route, f"outbound.dns={serve_dns(lambda *_: [])}", "alerts.postmaster=false", *settings) as site:
        yield site


def a_login_name_works_in_every_protocol_and_gets_no_mail(program):
    with running(program, NO_THROTTLE, f"listeners.submission.xclient_from={ELSEWHERE}") as site:
        names = ["carol", "carol%example.net", "carol@former.example", "web7_carol"]
        for name in names:
            assert not site.logs_in(name)
            site.run(f"account login-name add {CAROL} {name.upper()}")
        assert site.run(f"account show {CAROL}")["login_names"] == names
        site.restart()

        for name in names:
            assert site.logs_in(name) and site.logs_in(name.title()) and not site.logs_in(name, "wrong"), name
            assert site.scram(name) and site.logs_in_to_app(name) and site.owner_of(name) == CAROL, name
        with contextlib.closing(poplib.POP3("127.0.0.1", site.ports["pop3"])) as pop3:
            pop3.user("web7_carol")
            pop3.pass_(PASSWORD)
        sieve = Wire(("127.0.0.1", site.ports["sieve"]))
        with sieve.socket:
            sieve.ask(None, "OK|NO")
            login = encode(f"\0web7_carol\0{PASSWORD}")
            assert sieve.ask(f'AUTHENTICATE "PLAIN" "{login}"', "OK|NO").startswith("OK")
        Dav(site, "web7_carol").find(f"/dav/calendars/{CAROL}/", "d:displayname")
        assert site.logs_in("web7_carol", site.run(f"account app-password add {CAROL} phone")["app_password"])

        with site.smtp("submission") as smtp:
            smtp.login("web7_carol", PASSWORD)
            smtp.sendmail(CAROL, BOB, "Subject: By name\r\n\r\n")
            assert smtp.mail("carol@former.example")[0] == 553
        with site.smtp("submission", ELSEWHERE) as smtp:
            assert smtp.docmd("XCLIENT LOGIN=web7_carol")[0] == 220
            smtp.ehlo()
            assert smtp.mail(CAROL)[0] == 250
        with site.smtp("mx") as smtp:
            smtp.mail("")
            assert [smtp.rcpt(it)[0] for it in ("web7_carol@example.org", "carol@example.org", "carol@former.example")] == [550] * 3

        site.run(f"account login-name remove {CAROL} web7_carol")
        assert not site.logs_in("web7_carol")


def a_login_name_takes_nobodys_login(program):
    with running(program, NO_THROTTLE) as site:
        site.run(f"account login-name add {CAROL} dave")
        for name in ("alice", "Alice+x", ALICE, "DAVE"):
            assert "taken" in site.refusal("account", "login-name", "add", BOB, name), name
        assert "already logs in" in site.refusal("account", "login-name", "add", BOB, "bob")
        assert "has no login name" in site.refusal("account", "login-name", "remove", BOB, "dave")
        for name in ("", "a b", "a:b", "a\\b", "x" * 256):
            assert "1 to 255 bytes" in site.refusal("account", "login-name", "add", BOB, name), name

        site.run(f"account login-name add {CAROL} zoe\u0308")
        assert "taken" in site.refusal("account", "login-name", "add", BOB, "zo\u00eb")
        assert site.logs_in_to_app("zo\u00eb") and site.logs_in_to_app("zoe\u0308")
        site.run(f"account login-name remove {CAROL} ZO\u00cb")

        added = site.run("account add dave@example.org", "other password\n")
        assert "dave was a login name of another account" in json.dumps(added), added
        assert site.owner_of("dave", "other password") == "dave@example.org" and not site.logs_in("dave")
        assert site.names() == {"dave": (CAROL, False)}

        site.run("account suspend dave@example.org")
        assert not site.logs_in("dave")


def a_login_name_stays_within_its_tenant_and_domain(program):
    with running(program, NO_THROTTLE) as site:
        baker = "baker@bakery.example"
        site.run("tenant add bakery")
        site.run("domain add bakery.example --tenant bakery")
        site.run(f"account add {baker}", PASSWORD + "\n")
        site.run(f"account login-name add {ALICE} web1_alice")
        of_tenant = site.run("token add baker --tenant bakery")["token"]
        of_domain = site.run("token add net --role domain-admin --domain example.net")["token"]

        def add(token, address, name):
            return site.api("POST", f"/accounts/{address}/login-names", {"name": name}, token)[0]

        assert add(of_tenant, baker, "web2_baker") == 201 and site.owner_of("web2_baker") == baker
        assert add(of_domain, CAROL, "web3_carol") == 201
        for token, address in ((of_tenant, baker), (of_domain, CAROL)):
            assert [add(token, address, name) for name in (ALICE, "nobody@example.org")] == [403, 403]
            assert [add(token, address, name) for name in ("alice", "web1_alice")] == [409, 409]
            assert add(token, ALICE, "mine") == 404
            assert site.api("DELETE", f"/accounts/{address}/login-names/web1_alice", token=token)[0] == 404
            assert site.api("GET", f"/login-names?address={ALICE}", token=token)[0] == 404
            assert [row["address"] for row in site.api("GET", "/login-names", token=token)[1]["items"]] == [address]

        assert add(of_tenant, baker, "boss@later.example") == 201 and site.logs_in("boss@later.example")
        site.run("domain add later.example")
        assert not site.logs_in("boss@later.example")

        site.run("tenant delete bakery")
        site.run("tenant erase bakery")
        assert not site.logs_in("web2_baker") and sorted(site.names()) == ["web1_alice", "web3_carol"]


def a_login_name_follows_its_account(program):
    with running(program, NO_THROTTLE) as site:
        site.run(f"account login-name add {CAROL} first")
        site.run(f"account login-name add {CAROL} second")
        site.run(f"account rename {CAROL} caro@example.net")
        site.run(f"account add {CAROL}", PASSWORD + "\n")
        assert site.owner_of("first") == "caro@example.net"

        site.run("account delete caro@example.net")
        assert not site.logs_in("first") and site.names() == {}
        site.run(f"account login-name add {BOB} second")
        site.run("account undelete caro@example.net")
        assert (site.owner_of("first"), site.owner_of("second")) == ("caro@example.net", BOB)
        assert "login-name remove caro@example.net first" in json.dumps(site.run("account exposure caro@example.net"))

        site.run("account erase caro@example.net")
        assert not site.logs_in("first") and site.names() == {"second": (BOB, True)}
        site.run("check store")


def failures_with_a_login_name_count_for_the_account(program):
    # An address from which an account has logged in may fail a few times before it is throttled. Other addresses may not.
    with running(program, "auth.free_failures=1", "auth.address_pause=1h") as site:
        site.run(f"account login-name add {CAROL} web7_carol")
        assert site.logs_in(CAROL, source=ELSEWHERE)

        def failing_sources():
            return site.run("actor /authenticator")["state"]["failing_sources"]

        assert not site.logs_in("web7_carol", "wrong", ELSEWHERE)
        assert int(failing_sources()) == 0
        assert not site.logs_in("nobody", "wrong", ELSEWHERE)
        assert int(failing_sources()) > 0


def a_banned_account_receives_and_cannot_send(program):
    with running(program) as site:
        site.run(f"account set {BOB} --sending banned")
        site.restart()
        assert site.run(f"account show {BOB}")["sending"] == "banned"

        with site.smtp("submission") as smtp:
            smtp.login(BOB, PASSWORD)
            for sender in (BOB, ""):
                assert smtp.mail(sender) == (550, b"5.7.1 Not sent, an administrator has banned this account from sending")
        with site.smtp("submission") as smtp:
            smtp.login(ALICE, PASSWORD)
            smtp.sendmail(ALICE, BOB, "Subject: For Bob\r\n\r\n")
        assert site.readers("For Bob") == [BOB]

        refused = submit(site, "By JMAP")["notCreated"]["s"]
        assert refused["type"] == "forbiddenToSend" and "banned" in refused["description"], refused

        dav = Dav(site, BOB)
        meeting = event("m", f"ORGANIZER:mailto:{BOB}", f"ATTENDEE:mailto:{ALICE}")
        assert "banned" in dav("PUT", dav.calendar + "m.ics", meeting, 403, Content_Type="text/calendar").text
        dav("PUT", dav.calendar + "own.ics", event("own"), 201, Content_Type="text/calendar")

        site.run(f"alias add www-data@example.org {BOB}")
        assert site.sendmail(CAROL, subject="Of a web application", user="www-data").returncode == 0
        assert site.readers("Of a web application") == [CAROL]
        assert site.sendmail("-f", BOB, CAROL, subject="As Bob", user="www-data").returncode == 77

        user = f"{getpass.getuser()}@example.org"
        site.run(f"account add {user} --no-password")
        site.run(f"account set {user} --sending banned")
        done = site.sendmail(ALICE, subject="By sendmail")
        assert done.returncode == 77 and "banned" in done.stderr, done

        site.run(f"account set {BOB} --sending allowed")
        assert submit(site, "Allowed again")["created"]
        assert ALICE in site.readers("Allowed again") and not site.has_mail(ALICE, "By")


def submit(site, subject, parameters=None):
    """Bob writes to Alice with JMAP."""
    jmap = Jmap(site.ports["web"], BOB)
    drafts = next(mailbox["id"] for mailbox in jmap.call("Mailbox/get")["list"] if mailbox["role"] == "drafts")
    email = {"mailboxIds": {drafts: True}, "from": [{"email": BOB}], "to": [{"email": ALICE}], "subject": subject}
    draft = jmap.call("Email/set", create={"e": email})["created"]["e"]["id"]

    envelope = {"mailFrom": {"email": BOB, "parameters": parameters}, "rcptTo": [{"email": ALICE}]}
    identity = jmap.call("Identity/get")["list"][0]["id"]
    return jmap.call("EmailSubmission/set", create={"s": {"identityId": identity, "emailId": draft, "envelope": envelope}})


def a_ban_stops_mail_that_was_begun_or_scheduled(program):
    with running(program) as site, site.smtp("submission") as smtp:
        smtp.login(BOB, PASSWORD)
        smtp.mail(BOB)
        smtp.rcpt(ALICE)
        assert submit(site, "Scheduled", {"HOLDFOR": "10"})["created"]
        site.run(f"account set {BOB} --sending banned")

        assert smtp.data("Subject: Begun\r\n\r\n")[0] == 550
        assert site.readers("Not sent: Scheduled") == [BOB]
        assert not site.has_mail(ALICE, "Scheduled")


def a_password_works_only_from_its_networks(program):
    with running(program, NO_THROTTLE, "listeners.submission.xclient_from=127.0.0.1") as site:
        site.run(f"account login-name add {BOB} web7_bob")
        anywhere = site.run(f"account app-password add {BOB} phone")["app_password"]
        limited = site.run(f"account app-password add {BOB} scanner --password-networks {ELSEWHERE}")["app_password"]
        # The server remembers this login, which must not get past the networks.
        assert site.logs_in(BOB, source=ELSEWHERE)
        site.run(f"account set {BOB} --password-networks 127.0.0.1,::1")

        for _ in ("before a restart", "after it"):
            for login in (site.logs_in, site.scram, site.logs_in_to_app):
                assert login(BOB) and not login(BOB, source=ELSEWHERE) and not login("web7_bob", source=ELSEWHERE), login
            Dav(site, BOB, ELSEWHERE)("PROPFIND", "/dav/", status=401, Depth=0)
            assert site.logs_in(BOB, anywhere) and site.logs_in(BOB, anywhere, ELSEWHERE)
            assert site.logs_in(BOB, limited, ELSEWHERE) and not site.logs_in(BOB, limited)
            site.restart()

        with site.smtp("submission") as smtp:
            assert smtp.docmd(f"XCLIENT ADDR={ELSEWHERE}")[0] == 220
            smtp.ehlo()
            assert smtp.docmd("AUTH", "PLAIN " + encode(f"\0{BOB}\0{PASSWORD}"))[0] == 535

        assert site.run(f"account show {BOB}")["password_networks"] == ["127.0.0.1", "::1"]
        assert [row["networks"] for row in site.run(f"account app-password list {BOB}")] == [[], [ELSEWHERE]]
        for networks in ("192.0.2.7/24", "loopback", ",", "127.0.0.1,"):
            assert "not an address or a network" in site.refusal("account", "set", BOB, "--password-networks", networks)
        assert "nothing to change" in site.refusal("account", "set", BOB)

        site.shell("account", "set", BOB, "--password-networks", "")
        assert site.logs_in(BOB, source=ELSEWHERE) and not site.logs_in(BOB, limited)


def a_restore_lifts_no_restriction(program):
    with running(program, NO_THROTTLE) as site:
        backup = site.directory / "backup"
        site.run(f"account set {CAROL} --password-networks 127.0.0.1")
        site.run(f"account login-name add {BOB} web7_bob")
        site.run(f"backup {backup}")

        site.run(f"account delete {CAROL} --now")
        site.run(f"restore {backup} --account {CAROL}")
        assert site.logs_in(CAROL) and not site.logs_in(CAROL, source=ELSEWHERE)

        site.run(f"account set {BOB} --sending banned --password-networks 127.0.0.1")
        site.end()
        newer = site.data.rename(site.directory / "newer")
        site.run(f"restore {backup} --newer {newer}")
        site.serve()
        assert site.run(f"account show {BOB}")["sending"] == "banned"
        assert site.logs_in("web7_bob") and not site.logs_in(BOB, source=ELSEWHERE)


def mail_for_root_waits_until_somebody_is_named(program):
    with running(program) as site:
        site.run(f"domain catch-all example.org {BOB}")
        site.run(f"alias add postmaster@example.org {BOB}")
        recipients = ["root", "root@localhost", "root@mail.example.org", "root@example.org", "Root+cron", getpass.getuser()]
        for recipient in recipients:
            assert site.sendmail(recipient, subject=f"Cron for {recipient}.").returncode == 0, recipient

        def all_wait():
            return [problem for problem in site.waiting_for_root() if problem["what"].startswith(f"{len(recipients)} messages")]

        [problem] = until("today names the mail", all_wait, 60)
        assert problem["command"] == "alias add root@example.org ADDRESS", problem

        # Other mail would have expired by now.
        site.end()
        believe_next_clock(site.data)
        with moved_clock(FAKETIME="+6d"):
            site.serve()

        def were_all_tried_again():
            return site.log_path.read_text().count("never given up") >= 2 * len(recipients)

        until("a further attempt", were_all_tried_again, 60)
        assert all_wait()
        site.run(problem["command"].replace("ADDRESS", CAROL))
        site.run("queue retry --why no-such-address")
        for recipient in recipients:
            assert site.readers(f"Cron for {recipient}.") == [CAROL], recipient
        until("today is silent", lambda: not site.waiting_for_root(), 60)


def mail_for_root_goes_to_those_named_and_then_to_operators(program):
    with running(program, "inbound.trusted=127.0.0.1", "inbound.authentication=false") as site:
        site.run("domain add mail.example.org")
        for domain in ("example.org", "mail.example.org"):
            site.run(f"domain catch-all {domain} {BOB}")

        def readers(subject):
            assert site.sendmail("root", subject=subject).returncode == 0
            return site.readers(subject)

        site.run(f"role set {ALICE} operator")
        assert readers("To the operator") == [ALICE]
        with site.smtp("mx") as smtp:
            smtp.sendmail("root@nas.example", "root@mail.example.org", "Subject: From a trusted machine\r\n\r\n")
        assert site.readers("From a trusted machine") == [ALICE]
        with site.smtp("mx", ELSEWHERE) as smtp:
            smtp.mail("")
            assert smtp.rcpt("root@mail.example.org")[0] == 550

        site.restart(f"server.root_mail={BOB}")
        assert readers("To the setting") == [BOB]
        site.serve_command.pop()
        site.restart()

        site.run(f"alias add root@example.org {CAROL}")
        assert readers("To the alias") == [CAROL]

        # Only the catch-all has this target, and the other one leads in a circle.
        site.run("alias set root@example.org former@example.org root@mail.example.org")
        assert readers("To a dead alias") == [ALICE]


def no_catch_all_or_pattern_gets_the_mail_or_the_bounces_of_root(program):
    with running_with_refusing_hop(program, "inbound.trusted=127.0.0.1", "inbound.authentication=false") as site:
        site.run(f"role set {ALICE} operator")
        site.run("domain add mail.example.org")
        for domain in ("example.org", "mail.example.org"):
            site.run(f"domain catch-all {domain} {BOB}")

        assert site.sendmail("-f", "root@example.org", "gone@far.example", subject="OfRoot").returncode == 0
        assert site.readers("OfRoot", "TEXT") == [ALICE]
        assert site.sendmail("gone@far.example", subject="OfWebServer", user="www-data").returncode == 0
        assert site.readers("OfWebServer", "TEXT") == [ALICE]

        with site.smtp("mx") as smtp:
            smtp.sendmail("root@nas.example", "root@example.org", "Subject: From a trusted machine\r\n\r\n")
        with site.smtp("submission") as smtp:
            smtp.login(CAROL, PASSWORD)
            smtp.sendmail(CAROL, "root@example.org", "Subject: With a login\r\n\r\n")
        with site.smtp("mx", ELSEWHERE) as smtp:
            smtp.sendmail("", "root@example.org", "Subject: A late bounce\r\n\r\n")
            smtp.sendmail("friend@far.example", "root@example.org", "Subject: From a stranger\r\n\r\n")
        for subject in ("From a trusted machine", "With a login", "A late bounce"):
            assert site.readers(subject) == [ALICE], subject
        assert site.readers("From a stranger") == [BOB]

        site.run("alias add logcheck@example.org root@example.org")
        assert site.sendmail("logcheck@example.org", subject="Through an alias").returncode == 0
        assert site.readers("Through an alias") == [ALICE]

        for domain in ("example.org", "mail.example.org"):
            site.run(f"alias add r*@{domain} {BOB}")
            assert site.sendmail(f"root@{domain}", subject=f"Past the pattern of {domain}").returncode == 0
            assert site.readers(f"Past the pattern of {domain}") == [ALICE]


def mail_for_root_that_fails_is_held_and_reported_to_operators(program):
    with running_with_refusing_hop(program) as site:

        def wait_until_held(heading):
            until(heading, lambda: heading in [problem["what"] for problem in site.waiting_for_root("held")], 60)

        site.run(f"domain catch-all example.org {BOB}")
        site.run("alias add root@example.org gone@far.example")
        assert site.sendmail("root", subject="WithoutOperator").returncode == 0
        wait_until_held("1 message to root is on hold")

        site.run(f"role set {ALICE} operator")
        assert site.sendmail("root", subject="Refused").returncode == 0
        assert site.readers("Subject: Refused", "BODY") == [ALICE] and site.has_mail(ALICE, "gone@far.example", "BODY")
        with imaplib.IMAP4("127.0.0.1", site.ports["imap"]) as imap:
            imap.login(ALICE, PASSWORD)
            imap.select()
            assert b"\r\n\r\nText\r\n" in imap.fetch("1", "BODY[]")[1][0][1]
        wait_until_held("2 messages to root are on hold")

        assert site.sendmail("www-data", subject="OfUserWithoutMailbox", user="www-data").returncode == 0
        assert site.readers("OfUserWithoutMailbox", "TEXT") == [ALICE]

        site.run("alias set root@example.org slow@far.example")
        assert site.sendmail("root", subject="NeverTaken").returncode == 0
        until("the first attempt", lambda: "451 4.3.0" in json.dumps(site.run("queue list")), 60)
        site.end()
        believe_next_clock(site.data)
        with moved_clock(FAKETIME="+6d"):
            site.serve()
        assert site.readers("NeverTaken", "TEXT") == [ALICE]
        wait_until_held("3 messages to root are on hold")


def strangers_cannot_write_as_a_local_user(program):
    with running(program, "inbound.trusted=127.0.0.1", "inbound.authentication=false") as site:

        def code(sender, source=ELSEWHERE):
            with site.smtp("mx", source) as smtp:
                return smtp.mail(sender)[0]

        assert code(ALICE) == 250
        site.restart("inbound.refuse_local_senders=true")
        assert [code(sender) for sender in (ALICE, "Nobody@EXAMPLE.net", "root@mail.example.org")] == [550] * 3
        assert [code(sender) for sender in ("", "friend@far.example")] == [250, 250]
        assert code(ALICE, "127.0.0.1") == 250

        with site.smtp("submission", ELSEWHERE) as smtp:
            smtp.login(ALICE, PASSWORD)
            assert smtp.mail(ALICE)[0] == 250


CHECKS = [
    a_login_name_works_in_every_protocol_and_gets_no_mail,
    a_login_name_takes_nobodys_login,
    a_login_name_stays_within_its_tenant_and_domain,
    a_login_name_follows_its_account,
    failures_with_a_login_name_count_for_the_account,
    a_banned_account_receives_and_cannot_send,
    a_ban_stops_mail_that_was_begun_or_scheduled,
    a_password_works_only_from_its_networks,
    a_restore_lifts_no_restriction,
    mail_for_root_waits_until_somebody_is_named,
    mail_for_root_goes_to_those_named_and_then_to_operators,
    no_catch_all_or_pattern_gets_the_mail_or_the_bounces_of_root,
    mail_for_root_that_fails_is_held_and_reported_to_operators,
    strangers_cannot_write_as_a_local_user,
]

if __name__ == "__main__":
    sys.exit(run_checks(CHECKS, sys.argv[1]))
