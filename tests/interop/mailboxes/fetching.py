#!/usr/bin/env python3
"""Connected accounts against Dovecot, and against a server that misbehaves: tests/interop/mailboxes/fetching.py PROGRAM [CHECK...]"""

import contextlib
import email
import imaplib
import os
import pathlib
import random
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.providers import NOBODY, PROVIDER_PASSWORD, Provider, make_certificate
from lib.scripted_server import ScriptedServer
from limited_provider import LIMIT, CutNotice, LimitedProvider
from server import PASSWORD, Server, run_checks, until

ALICE = "alice@example.org"
BOB = "bob@example.org"
BY_IMAP = "imap@provider.test"
BY_POP3 = "pop3@provider.test"
BOTH = [BY_IMAP, BY_POP3]


def letter(subject: str, body: str = "Hello.\r\n", fields: str = "") -> bytes:
    header = f"Return-Path: <{BOB}>\r\nFrom: {BOB}\r\nTo: {ALICE}\r\nMessage-ID: <{subject.encode().hex()}@provider.test>\r\n"
    return f"{fields}{header}Subject: {subject}\r\n\r\n{body}".encode()


class Site(Server):
    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.directory = directory
        self.provider = Provider(directory / "provider")
        stack.callback(self.provider.end)
        for user in BOTH:
            self.provider.add_user(user)

        # No name is looked up, so the DNS server need not answer.
        dns = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        dns.bind(("127.0.0.1", 0))
        settings = [*self.provider.settings, "fetch.interval=1s", f"outbound.dns=127.0.0.1:{dns.getsockname()[1]}"]
        super().__init__(sys.argv[1], directory, [ALICE, BOB], *settings)
        stack.callback(self.end)

    def run(self, line: str, text: str = PROVIDER_PASSWORD):
        return self.shell(*line.split(), input=text + "\n")

    def refusal(self, line: str, password: str = PROVIDER_PASSWORD) -> str:
        command = [self.program, *line.split(), "--data", self.data]
        done = subprocess.run(command, input=password + "\n", capture_output=True, text=True, check=False)
        assert done.returncode, done.stdout
        return done.stderr

    def connect(self, options: str = "", imap: str = "imaps", pop3: str = "pop3s") -> None:
        self.run(f"fetch add {ALICE} {self.provider.host(imap)} --user {BY_IMAP} {options}")
        self.run(f"fetch add {ALICE} {self.provider.host(pop3)} --user {BY_POP3} --pop3 {options}")

    def arrive(self, subject: str, body: str = "Hello.\r\n") -> list[str]:
        """Delivers a message to both accounts at the provider, and returns their subjects."""
        for user in BOTH:
            self.provider.deliver(user, letter(f"{subject} {user}", body))
        return [f"{subject} {user}" for user in BOTH]

    def restart(self, *settings: str) -> None:
        self.process.kill()
        self.process.wait()
        for setting in settings:
            start = f"--set={setting.split('=')[0]}="
            self.serve_command = [word for word in self.serve_command if not str(word).startswith(start)]
            self.serve_command.append(f"--set={setting}")
        self.serve()

    def restart_later(self, hours: int) -> None:
        """Restarts the server with a clock that is so far ahead of the real one."""
        [faketime] = pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        with mock.patch.dict(os.environ, LD_PRELOAD=str(faketime), FAKETIME=f"+{hours}h", FAKETIME_DONT_FAKE_MONOTONIC="1"):
            self.restart()

    def pass_time(self, hours: int) -> None:
        """Likewise, with a server that believes the new time from its start."""
        self.restart_later(hours)
        self.run("clock accept")
        self.restart_later(hours)

    def limited_provider(self, subjects: list[str]) -> LimitedProvider:
        provider = LimitedProvider(self.provider.directory)
        provider.add(*map(letter, subjects))
        return provider

    def connect_limited(self, subjects: list[str]) -> LimitedProvider:
        provider = self.limited_provider(subjects)
        self.run(f"fetch add {ALICE} 127.0.0.1:{provider.port} --user {BY_IMAP}")
        return provider

    def messages(self, folder: str = "INBOX", user: str = ALICE) -> list[tuple[bytes, bytes]]:
        """The flags and date of each message, and its text."""
        with imaplib.IMAP4("127.0.0.1", self.ports["imap"]) as client:
            client.login(user, PASSWORD)
            client.select(folder)
            parts = client.uid("FETCH", "1:*", "(FLAGS INTERNALDATE BODY.PEEK[])")[1]
        return [part for part in parts if isinstance(part, tuple)]

    def subjects(self) -> list[str]:
        subjects = [email.message_from_bytes(text)["Subject"] for _, text in self.messages()]
        return sorted(subject for subject in subjects if not subject.startswith("Your mailbox"))

    def expect(self, subjects: list[str]) -> None:
        until(f"{len(subjects)} messages", lambda: Counter(subjects) <= Counter(self.subjects()), 60)
        assert self.subjects() == sorted(subjects), self.subjects()

    def rows(self) -> list[dict]:
        return self.run(f"fetch list {ALICE}")

    def reach(self, state: str) -> None:
        until(state, lambda: {row["state"] for row in self.rows()} == {state}, 60)

    def left_there(self) -> int:
        return sum(len(self.provider.files(user)) for user in BOTH)


def mail_arrives_unchanged_with_its_date_and_flags(site: Site) -> None:
    body = ".\r\n..two\r\nGrüße\r\n" + "." * 3000 + "\r\n" + "line\r\n" * 60_000
    with site.provider.imap(BY_IMAP) as client:
        client.append("INBOX", r"(\Seen \Flagged)", '"02-Mar-2020 10:00:00 +0000"', letter("imap", body))
    received = "Received: by provider.test;\r\n Mon,  2 Mar 2020 11:00:00 +0100 (CET)\r\n"
    site.provider.deliver(BY_POP3, letter("pop3", body, received))

    # With this interval only IDLE can bring new mail in time.
    site.restart("fetch.interval=1h")
    site.connect(imap="imap", pop3="pop3")
    site.expect(["imap", "pop3"])
    for facts, text in site.messages():
        subject = email.message_from_bytes(text)["Subject"]
        assert text.endswith(letter(subject, body))
        assert b"2-Mar-2020 10:00:00" in facts, facts
        assert (b"\\Seen" in facts) == (b"\\Flagged" in facts) == (subject == "imap"), facts

    site.reach("working")
    site.provider.deliver(BY_IMAP, letter("new"))
    site.expect(["imap", "pop3", "new"])
    with site.provider.imap(BY_IMAP) as client:
        assert client.search(None, "UNSEEN")[1] == [b"2"]


def fetched_mail_gets_its_category(site: Site) -> None:
    Jmap(site.ports["web"], ALICE).call("Preferences/set", update={"singleton": {"categories": True}})
    for user in BOTH:
        newsletter = letter(user, fields="List-Unsubscribe: <https://timber.test/leave>\r\n")
        site.provider.deliver(user, newsletter.replace(BOB.encode(), b"news@timber.test"))

    site.connect()
    site.expect(BOTH)
    assert all(b"$newsletter" in facts for facts, _ in site.messages()), site.messages()


def kills_lose_nothing_and_double_nothing(site: Site) -> None:
    site.connect("--delete-after 0s")
    sent = []
    for kill in range(5):
        before = sum(row["fetched"] for row in site.rows())
        for number in range(30):
            sent += site.arrive(f"{kill}-{number}", ("x" * 900 + "\r\n") * random.choice([1, 1, 1, 200]))
        until("more mail", lambda before=before: sum(row["fetched"] for row in site.rows()) > before)
        time.sleep(random.random() / 5)
        if kill == 2:
            site.provider.end()
            site.provider.start()
        else:
            site.restart()

    until("an empty provider", lambda: site.left_there() == 0)
    site.expect(sent)


def a_rebuilt_mailbox_is_not_fetched_again(site: Site) -> None:
    sent = site.arrive("one") + site.arrive("twin") + site.arrive("twin") + ["from an mbox", "without an id"]
    site.provider.deliver(BY_POP3, letter("from an mbox", fields="From bob Mon Mar  2 11:00:00 2020\r\n"))
    site.provider.deliver(BY_IMAP, b"Subject: without an id\r\n\r\nHello.\r\n")
    site.connect()
    site.reach("working")
    sent += site.arrive("twin") + site.arrive("two")
    site.expect(sent)
    lists = [site.provider.maildir(user) / "dovecot-uidlist" for user in BOTH]
    validities = [path.read_text().split()[1] for path in lists]

    site.provider.end()
    site.reach("failing")
    for user in BOTH:
        site.provider.rebuild(user)
    sent += site.arrive("three")
    site.provider.start()
    site.reach("working")
    site.expect(sent)
    assert all(path.read_text().split()[1] != old for path, old in zip(lists, validities, strict=True))

    for user in BOTH:
        site.run(f"fetch delete {ALICE} {user}")
    site.connect()
    site.reach("working")
    site.expect(sent)


def mail_with_an_irregular_header_is_known_when_the_account_is_connected_again(site: Site) -> None:
    for user in BOTH:
        site.provider.deliver(user, letter(f"indented {user}", fields="   \r\n"))
        site.provider.deliver(user, letter(f"obsolete {user}", fields="From  : a@provider.test\r\n"))
        site.provider.deliver(user, f"X-Virus-Status: clean\r\nSubject: scanned {user}\r\n\r\nHello.\r\n".encode())

    for _ in range(2):
        site.connect()
        site.reach("working")
        until("the queue is empty", lambda: not site.run("queue list")["items"])
        assert len(site.messages()) == 6
        for user in BOTH:
            site.run(f"fetch delete {ALICE} {user}")


def mail_waits_at_the_provider_while_the_account_is_full(site: Site) -> None:
    site.run(f"account limit {ALICE} --size 50kB")
    large = site.arrive("large", "line\r\n" * 10_000)
    small = site.arrive("small")
    site.connect("--delete-after 0s")
    site.reach("over-quota")
    site.expect(small)
    assert site.left_there() == 2

    site.run(f"account limit {ALICE} --size none")
    site.expect(small + large)
    site.reach("working")
    until("an empty provider", lambda: site.left_there() == 0)
    assert not site.messages(user=BOB)


def only_what_is_due_and_here_is_deleted(site: Site) -> None:
    site.restart("imap.max_message_size=64KiB", "smtp.max_message_size=64KiB")
    site.arrive("too large", "line\r\n" * 20_000)
    with site.provider.imap(BY_IMAP) as client:
        client.append("INBOX", r"(\Deleted)", None, letter("marked by the user"))
    sent = site.arrive("small")
    site.connect("--delete-after 14d")
    site.reach("working")
    assert site.left_there() == 5
    assert [row["left_behind"] for row in site.rows()] == [1, 1]

    for user in BOTH:
        site.run(f"fetch set {ALICE} {user} --delete-after 1s", "")
    sent += site.arrive("later")
    site.expect(sent)
    until("the deletions", lambda: site.left_there() == 3)


def a_clock_that_is_ahead_deletes_nothing_at_the_provider(site: Site) -> None:
    sent = site.arrive("early")
    site.connect("--delete-after 14d")
    site.expect(sent)

    # The first round of the restarted server would delete. It is over when a later round has fetched.
    site.restart_later(hours=30 * 24)
    for subject in "first round", "later round":
        sent += site.arrive(subject)
        site.expect(sent)
    assert site.left_there() == 6

    site.pass_time(hours=30 * 24)
    until("the deletions", lambda: site.left_there() == 4)


def a_wrong_password_is_tried_for_a_day_and_then_stops_the_source(site: Site) -> None:
    def refusals() -> int:
        return (site.provider.directory / "log").read_text().count("Password mismatch")

    def reach_refusal(number: int) -> None:
        until(f"refusal {number}", lambda: all(f"refusal {number} of 5" in str(row["error"]) for row in site.rows()), 60)
        site.reach("failing")

    # A password that has never worked is not stored, and so not tried again.
    assert "refused the login" in site.refusal(f"fetch add {ALICE} {site.provider.host()} --user {BY_IMAP}", "mistyped")
    assert not site.rows()
    site.connect()
    site.reach("working")

    site.provider.end()
    for user in BOTH:
        site.provider.add_user(user, "another one")
    site.provider.start()
    reach_refusal(2)
    sent = site.arrive("waiting")

    site.restart_later(hours=1)
    time.sleep(1.5)
    assert refusals() == 1 + 2 * 2
    site.expect([])

    site.restart_later(hours=3)
    reach_refusal(3)
    notices = 2 * ["The password of a connected account is refused"]
    site.expect(notices)
    site.restart_later(hours=10)
    reach_refusal(4)
    site.restart_later(hours=27)
    site.reach("wrong-password")

    site.restart_later(hours=100)
    time.sleep(3)
    assert refusals() == 1 + 2 * 5

    for user in BOTH:
        site.run(f"fetch set {ALICE} {user}", "another one")
    site.expect(sent + notices + 2 * ["A connected account needs its password"])
    site.reach("working")


def a_login_that_works_ends_a_row_of_refusals(site: Site) -> None:
    provider = site.connect_limited(["0"])
    site.expect(["0"])

    # If refusals added up, the second of these would be followed by a pause of hours.
    for number, refusal in enumerate(["NO Internal error", "NO [AUTHENTICATIONFAILED] Invalid credentials"], 1):
        provider.refusals.append(refusal)
        provider.hang_up()
        until("the refusal", lambda: not provider.refusals)
        provider.add(letter(str(number)))
        site.expect([str(it) for it in range(number + 1)])
        site.reach("working")

    # A password that is entered does not wait for the next attempt.
    provider.refusals += 2 * ["NO Internal error"]
    provider.hang_up()
    until("the second refusal", lambda: "refusal 2 of 5" in str(site.rows()[0]["error"]))
    site.run(f"fetch set {ALICE} {BY_IMAP}")
    site.reach("working")


def all_mail_comes_from_a_provider_with_a_message_limit(site: Site) -> None:
    subjects = [str(number) for number in range(2 * LIMIT + 1)]
    provider = site.connect_limited(subjects)
    site.reach("working")
    site.expect(subjects)

    more = [f"new {number}" for number in range(LIMIT + 2)]
    provider.add(*map(letter, more))
    site.expect(subjects + more)

    site.run(f"fetch set {ALICE} {BY_IMAP} --delete-after 0s", "")
    until("an empty provider", lambda: not provider.messages)
    provider.add(letter("last"))
    site.expect([*subjects, *more, "last"])
    assert set(provider.downloads.values()) == {1}, provider.downloads
    site.reach("working")


def an_import_gets_all_mail_or_says_what_is_missing(site: Site) -> None:
    provider = site.limited_provider([])
    command = f"mailbox import imap {ALICE} 127.0.0.1 --port {provider.port} --certificate {site.provider.directory}/ca.pem"

    subjects = []
    for notice in CutNotice:
        provider.cut_notice = notice
        more = [f"{notice.name} {number}" for number in range(2 * LIMIT)]
        provider.add(*map(letter, more))
        subjects += more
        site.run(command)
        assert site.subjects() == sorted(subjects)

    provider.withheld = set(list(provider.messages)[:2])
    report = site.shell(*command.split(), input="password\n", status=1)
    assert f"lists only {len(subjects) - 2} of {len(subjects)}" in str(report)
    provider.enables_uid_only = False
    assert "may hide older messages" in site.refusal(command)
    provider.offers_uid_only = False
    assert "older mail may be missing" in str(site.shell(*command.split(), input="password\n", status=1))


def an_inbox_at_the_limit_is_reported_until_its_number_changes(site: Site) -> None:
    subjects = [str(number) for number in range(LIMIT + 1)]
    provider = site.limited_provider(subjects)
    provider.offers_uid_only = False
    site.run(f"fetch add {ALICE} 127.0.0.1:{provider.port} --user {BY_IMAP}")
    site.reach("failing")
    assert "older mail may be missing" in site.rows()[0]["error"]
    provider.add(letter("new"))
    site.expect([*subjects[1:], "new"])
    assert site.rows()[0]["state"] == "failing"

    with provider.lock:
        provider.messages = dict(list(provider.messages.items())[: LIMIT - 1])
    site.reach("working")
    site.expect([*subjects, "new"])


def withheld_mail_is_reported_and_later_arrives_once(site: Site) -> None:
    provider = site.connect_limited(["a", "b", "c"])
    site.expect(["a", "b", "c"])
    provider.withheld = set(provider.messages)
    provider.hang_up()
    until("the report", lambda: "does not list 3 of the messages" in str(site.rows()[0]["error"]))
    provider.add(letter("new"))
    site.expect(["a", "b", "c", "new"])
    site.reach("failing")

    # Only its record keeps out a message that was deleted here. That of a message that has left the provider expires in 30 days.
    with imaplib.IMAP4("127.0.0.1", site.ports["imap"]) as client:
        client.login(ALICE, PASSWORD)
        client.select()
        client.store("1:3", "+FLAGS", r"\Deleted")
        client.expunge()
    site.pass_time(hours=40 * 24)
    until("the notice", lambda: "A connected account does not work" in site.subjects())

    provider.withheld = set()
    provider.hang_up()
    site.reach("working")
    assert site.rows()[0]["fetched"] == 4


def earlier_mail_that_appears_later_is_not_doubled(site: Site) -> None:
    subjects = [str(number) for number in range(LIMIT + 2)]
    provider = site.limited_provider(subjects)
    provider.announces_limit = provider.offers_uid_only = False
    with imaplib.IMAP4("127.0.0.1", site.ports["imap"]) as client:
        client.login(ALICE, PASSWORD)
        client.append("INBOX", None, None, letter("0"))
    site.run(f"fetch add {ALICE} 127.0.0.1:{provider.port} --user {BY_IMAP}")
    site.reach("working")
    assert site.rows()[0]["fetched"] == LIMIT

    provider.announces_limit = provider.offers_uid_only = True
    provider.hang_up()
    site.expect(subjects)
    assert site.rows()[0]["fetched"] == LIMIT + 1


def rules_sort_but_nothing_is_sent_or_believed(site: Site) -> None:
    site.run(f"vacation set {ALICE} Away")
    site.run(f"forwarding set {ALICE} {BOB} --no-copy")
    site.provider.deliver(BY_IMAP, letter("forged", fields="X-Angarium-Author: login\r\n"))
    site.connect("--delete-after 0s")
    site.expect(["forged"])
    text = site.messages()[0][1]
    assert b"X-Angarium-Author" not in text

    # Something carries the message back to the provider.
    site.provider.deliver(BY_POP3, text)
    site.expect(["forged", *site.arrive("next")])
    until("the deletions", lambda: site.left_there() == 1)

    site.run(f"forwarding off {ALICE}")
    script = f'require "fileinto"; if header :contains "X-Angarium-Fetched" "{BY_POP3}" {{ fileinto "Trash"; }}'
    site.run(f"sieve put {ALICE} sort --activate", script)
    site.arrive("sorted")
    until("the sorted message", lambda: len(site.messages("Trash")) == 1)
    assert not site.messages(user=BOB)


def passwords_are_sealed_and_outlive_a_restore(site: Site) -> None:
    sent = site.arrive("one")
    site.connect()
    site.expect(sent)
    assert "set fetch.key" in str(site.run("today"))
    for path in [site.log_path, *site.data.rglob("*")]:
        assert not path.is_file() or PROVIDER_PASSWORD.encode() not in path.read_bytes(), path

    key = site.directory / "key"
    key.write_text("1" * 64)
    site.restart(f"fetch.key=file:{key}")
    until("the new key", lambda: "set fetch.key" not in str(site.run("today")))
    site.run(f"backup {site.directory}/backups")
    sent += site.arrive("after the backup")
    site.expect(sent)

    site.end()
    shutil.rmtree(site.data)
    site.run(f"restore {site.directory}/backups")
    key.write_text("2" * 64)
    site.serve()
    site.reach("failing")
    assert "fetch.key" in site.rows()[0]["error"]
    key.write_text("1" * 64)
    site.expect(sent)

    (site.directory / "master").write_text("3" * 64)
    site.restart(f"encryption.master_key=file:{site.directory}/master")
    site.run("encryption enable")
    sent += site.arrive("encrypted")
    site.expect(sent)
    site.restart()
    site.expect(sent + site.arrive("last"))


def a_certificate_of_another_authority_gets_no_password(site: Site) -> None:
    make_certificate(site.directory)
    site.restart(f"webhooks.ca_file={site.directory}/ca.pem")
    for listener in site.provider.ports:
        options = "--pop3" if "pop3" in listener else ""
        assert "certificate" in site.refusal(f"fetch add {ALICE} {site.provider.host(listener)} --user {BY_IMAP} {options}")
    assert BY_IMAP not in (site.provider.directory / "log").read_text()


def serve(talk: Callable[[socket.socket], None]) -> int:
    """Starts a server that talks to one client after the other, and returns its port."""
    listener = socket.create_server(("127.0.0.1", 0))

    def accept() -> None:
        while True:
            with contextlib.suppress(OSError), listener.accept()[0] as connection:
                talk(connection)

    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1]


def broken_messages_do_not_keep_the_others_out(site: Site) -> None:
    """Has its own POP3 server, because Dovecot neither sends an endless message nor hangs up in the middle of one."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(site.provider.directory / "certificate.pem", site.provider.directory / "key.pem")
    answers = {
        b"LIST": b"+OK\r\n1 10\r\n2 10\r\n3 10\r\n4 10\r\n.\r\n",
        b"UIDL": b"+OK\r\n1 a\r\n2 b\r\n3 c\r\n4 d\r\n.\r\n",
        b"RETR 1": b"+OK\r\n" + letter("endless"),
        b"RETR 2": b"+OK\r\n" + letter("cut"),
        b"RETR 3": b"-ERR unreadable\r\n",
        b"RETR 4": b"+OK\r\n" + letter("good") + b".\r\n",
    }
    commands = []

    def talk(plain: socket.socket) -> None:
        with tls.wrap_socket(plain, server_side=True) as connection, connection.makefile("rb") as lines:
            connection.sendall(b"+OK\r\n")
            for command in map(bytes.strip, lines):
                commands.append(command)
                connection.sendall(answers.get(command, b"+OK\r\n"))
                while command == b"RETR 1":
                    connection.sendall(b"x" * 10_000)
                if command == b"RETR 2" and b"RETR 4" not in commands:
                    return
                if command == b"RETR 2":
                    connection.sendall(b"The end.\r\n.\r\n")

    site.restart("imap.max_message_size=1MiB", "smtp.max_message_size=1MiB")
    site.run(f"fetch add {ALICE} 127.0.0.1:{serve(talk)} --user {BY_POP3} --pop3 --delete-after 0s")
    site.reach("working")
    site.expect(["good", "cut"])
    assert site.messages()[1][1].endswith(b"The end.\r\n")
    assert site.rows()[0]["left_behind"] == 2
    assert commands.count(b"RETR 1") == 1
    assert {command for command in commands if b"DELE" in command} == {b"DELE 2", b"DELE 4"}


def a_virus_stays_at_the_provider(site: Site) -> None:
    def clamd(connection: socket.socket) -> None:
        request = b""
        while not request.endswith(b"\r\n\0\0\0\0") and (more := connection.recv(65536)):
            request += more
        connection.sendall(b"stream: Test FOUND\0" if b"infected" in request else b"stream: OK\0")

    site.restart("scanners.av.protocol=clamd", f"scanners.av.address=127.0.0.1:{serve(clamd)}", "listeners.mx.scanners=av")
    site.arrive("infected")
    sent = site.arrive("clean")
    site.connect("--delete-after 0s")
    site.reach("working")
    site.expect(sent)
    assert site.left_there() == 2

    # Mail in quarantine is not delivered, and never will be if an administrator deletes it.
    site.restart("scanners.av.action=quarantine")
    site.arrive("also infected")
    site.expect(sent + site.arrive("also clean"))
    for held in site.run("queue list")["items"]:
        site.run(f"queue delete {held['message']}")
    site.restart()
    until("the count", lambda: [row["left_behind"] for row in site.rows()] == [2, 2])
    until("the deletions", lambda: site.left_there() == 4)


def a_link_to_a_recovery_address_stays_at_the_provider(site: Site) -> None:
    relay = ScriptedServer()
    site.restart("auth.password_reset=true", *(f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={relay.port}", "tls=none")))
    site.connect("--delete-after 0s")
    site.run(f"account recovery set {BOB} {BY_IMAP}")
    site.provider.deliver(BY_IMAP, until("the link", lambda: relay.taken)[0].text)

    site.expect(site.arrive("later"))
    until("the deletion", lambda: len(site.provider.files(BY_IMAP)) == 1)
    assert b"#recovery=" in site.provider.files(BY_IMAP)[0].read_bytes()


def a_server_without_idle_and_uidplus_is_polled_and_its_mail_only_marked(site: Site) -> None:
    site.provider.end()
    with (site.provider.directory / "dovecot.conf").open("a") as configuration:
        configuration.write("imap_capability = IMAP4rev1\n")
    site.provider.start()
    site.connect("--delete-after 0s")
    site.reach("working")

    sent = site.arrive("one")
    site.expect(sent)
    until("the mark", lambda: [file.name[-1] for file in site.provider.files(BY_IMAP)] == ["T"])
    site.expect(sent + site.arrive("two"))


def another_login_with_the_same_uids_is_fetched(site: Site) -> None:
    for user in BOTH:
        uids = site.provider.maildir(user) / "dovecot-uidlist"
        uids.write_text("3 V1 N1\n")
        shutil.chown(uids, NOBODY, NOBODY)
    subjects = site.arrive("equally long")

    # The address may be in a domain of this server.
    site.run(f"fetch add {ALICE} {site.provider.host()} --user {BY_IMAP} --source {ALICE}")
    site.expect(subjects[:1])
    site.run(f"fetch set {ALICE} {ALICE} --user {BY_POP3}")
    site.expect(subjects)


CHECKS = [
    mail_arrives_unchanged_with_its_date_and_flags,
    fetched_mail_gets_its_category,
    kills_lose_nothing_and_double_nothing,
    a_rebuilt_mailbox_is_not_fetched_again,
    mail_with_an_irregular_header_is_known_when_the_account_is_connected_again,
    mail_waits_at_the_provider_while_the_account_is_full,
    only_what_is_due_and_here_is_deleted,
    a_clock_that_is_ahead_deletes_nothing_at_the_provider,
    a_wrong_password_is_tried_for_a_day_and_then_stops_the_source,
    a_login_that_works_ends_a_row_of_refusals,
    all_mail_comes_from_a_provider_with_a_message_limit,
    an_import_gets_all_mail_or_says_what_is_missing,
    an_inbox_at_the_limit_is_reported_until_its_number_changes,
    withheld_mail_is_reported_and_later_arrives_once,
    earlier_mail_that_appears_later_is_not_doubled,
    rules_sort_but_nothing_is_sent_or_believed,
    passwords_are_sealed_and_outlive_a_restore,
    a_certificate_of_another_authority_gets_no_password,
    broken_messages_do_not_keep_the_others_out,
    a_virus_stays_at_the_provider,
    a_link_to_a_recovery_address_stays_at_the_provider,
    a_server_without_idle_and_uidplus_is_polled_and_its_mail_only_marked,
    another_login_with_the_same_uids_is_fetched,
]


def main() -> int:
    failed = 0
    for check in CHECKS:
        if sys.argv[2:] and check.__name__ not in sys.argv[2:]:
            continue
        with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
            site = Site(pathlib.Path(directory), stack)
            if run_checks([check], site):
                failed = 1
                print(site.rows(), site.log_path.read_text()[-1500:])
            site.run("check store")
    return failed


if __name__ == "__main__":
    sys.exit(main())
