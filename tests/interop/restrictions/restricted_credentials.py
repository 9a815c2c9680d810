#!/usr/bin/env python3
"""Making, listing and ending restricted app passwords and tokens, and what they do in POP3, submission and REST.

Usage: restricted_credentials.py PROGRAM [CHECK...]
Each check has a server of its own. markers.py searches all protocols for what a restriction hides."""

import base64
import imaplib
import json
import pathlib
import poplib
import shlex
import shutil
import smtplib
import socket
import subprocess
import sys
import tempfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.web_client import send_json
from server import PASSWORD, Server, run_checks, until

ALICE, BOB, SHOP = "alice@example.org", "bob@example.org", "shop@example.org"
MAIL = f"/accounts/{ALICE}"
NOTHING = {"all_folders": False, "read": [], "write": [], "drafts": False, "send_from": [], "calendars": None, "contacts": None}
NOTHING |= {"mcp": [], "damaged": False, "deleted_folders": 0, "lost_senders": []}


def letter(subject, author=BOB):
    return f"From: {author}\r\nTo: {BOB}\r\nSubject: {subject}\r\n\r\nHello\r\n"


class Site(Server):
    """Alice has one message each in INBOX, Bills and Private, and the further address shop@."""

    def __init__(self, program, directory):
        self.directory = pathlib.Path(directory)
        super().__init__(program, directory, [ALICE, BOB], "auth.failure_delay=10ms", "auth.free_failures=100")
        self.run(f"account identity add {ALICE} {SHOP}")
        with self.imap(PASSWORD) as imap:
            for folder in "INBOX", "Bills", "Private":
                imap.create(folder)
                imap.append(folder, None, None, letter(folder).encode())

    def run(self, line):
        return self.shell(*shlex.split(line))

    def refusal(self, line):
        command = [self.program, *shlex.split(line), "--data", self.data]
        done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=False)
        assert done.returncode != 0, line
        return done.stderr

    def password(self, name, options):
        return self.run(f"account app-password add {ALICE} {name} {options}")["app_password"]

    def token(self, name, options):
        return self.run(f"token add {name} --account {ALICE} --expires 9d {options}")["token"]

    def listed(self):
        return {row["name"]: row for row in self.run(f"account app-password list {ALICE}") + self.run("token list")}

    def imap(self, password):
        client = imaplib.IMAP4("127.0.0.1", self.ports["imap"], timeout=60)
        client.login(ALICE, password)
        return client

    def readable(self, password):
        """The folders that a password lists in IMAP, or None if it does not log in."""
        try:
            with self.imap(password) as imap:
                return {line.decode().split()[-1].strip('"') for line in imap.list()[1] if line}
        except imaplib.IMAP4.error:
            return None

    def pop3(self, password):
        client = poplib.POP3("127.0.0.1", self.ports["pop3"], 60)
        client.user(ALICE)
        client.pass_(password)
        return client

    def submit(self, password, sender, text):
        """The text of the refusal, or None."""
        with smtplib.SMTP("127.0.0.1", self.ports["submission"], "client.example", 60) as smtp:
            smtp.ehlo()
            smtp.docmd("AUTH", "PLAIN " + base64.b64encode(f"\0{ALICE}\0{password}".encode()).decode())
            try:
                smtp.sendmail(sender, [BOB], text)
            except smtplib.SMTPResponseException as error:
                return f"{error.smtp_code} {error.smtp_error.decode()}"
        return None

    def request(self, headers, method, path, body=None):
        answer = send_json(("127.0.0.1", self.ports["web"]), method, "/api/v1" + path, body, headers, timeout=60)
        return answer, answer.json()

    def api(self, token, method, path, body=None):
        response, answer = self.request({"authorization": f"Bearer {token}"}, method, path, body)
        return response.status, answer

    def session(self):
        response, _ = self.request({}, "POST", "/session", {"address": ALICE, "password": PASSWORD})
        return {"cookie": "; ".join(field.split(";")[0] for field in response.headers.get_all("set-cookie"))}

    def first_message(self, folder):
        return self.run(f"mail list {ALICE} --mailbox {folder}")["items"][0]["id"]


def pop3_error(action):
    try:
        action()
    except poplib.error_proto as error:
        return error.args[0].decode()
    raise AssertionError("POP3 has not refused")


def lists_show_each_restriction(site):
    site.password("full", "")
    site.password("backup", "--read-only --protocol imap")
    site.password("paperless", f"--folder Bills --folder inbox --drafts --send-from {SHOP} --calendars write --contacts read")
    site.token("assistant", "--mcp organize --mcp read --folder Bills --folder Trash")

    listed = site.listed()
    assert (listed["full"]["restriction"], listed["full"]["restricted_to"]) == (None, None)
    assert listed["backup"]["restriction"] == NOTHING | {"all_folders": True} and listed["backup"]["protocols"] == ["imap"]
    assert listed["paperless"]["restricted_to"] == f"change Bills, INBOX; send from {SHOP}; add drafts; change calendars; read contacts"
    assert listed["assistant"]["restriction"] == NOTHING | {"read": ["Trash"], "write": ["Bills"], "mcp": ["read", "organize"]}
    [row] = site.run(f"account mail-access {ALICE}")
    assert (row["restriction"], row["restricted_to"]) == (listed["assistant"]["restriction"], listed["assistant"]["restricted_to"])

    # The help desk learns that there are folders, but not their names.
    help_desk = site.run("token add desk --role help-desk --tenant default")["token"]
    status, answer = site.api(help_desk, "GET", f"{MAIL}/app-passwords")
    assert status == 200 and "Bills" not in json.dumps(answer) and len(answer["items"][2]["restriction"]["write"]) == 2, answer


def mistakes_are_refused(site):
    password, token = f"account app-password add {ALICE} x", f"token add x --account {ALICE} --expires 1d"
    for line, expected in [
        (f"{password} --folder Missing", "no folder Missing"),
        (f"{password} --send-from {BOB}", "may not send from"),
        (f"{password} --read-only --protocol activesync", "does not take restricted passwords"),
        (f"{password} --send-from {SHOP} --protocol imap", "could do nothing in"),
        (f"{password} --read-only --protocol imap --protocol smtp", "an address to send from"),
        (f"{password} --folder Bills --protocol pop3", "the folder INBOX"),
        (f"{password} --read-only --protocol dav", "calendars or contacts"),
        ("token add x --read-only", "for one account"),
        (f"token add x --account {ALICE} --read-only", "must expire"),
        (f"{token} --read-only --scope mail:write", "no scopes"),
        (f"{token} --all-folders", "only for an assistant"),
        (f"{token} --mcp read", "either name the folders"),
        (f"{token} --mcp read --all-folders --folder Bills", "either name the folders"),
        (f"{token} --mcp read --mcp organize --all-folders", "folders that are named"),
        (f"{token} --mcp draft --send-from {ALICE}", "only its scopes and its folders"),
    ]:
        assert expected in (refusal := site.refusal(line)), (line, refusal)
    assert not site.listed()


def a_folder_is_its_id(site):
    password = site.password("paperless", "--folder Bills")
    with site.imap(PASSWORD) as imap:
        imap.rename("Bills", "Invoices")
        imap.rename("Private", "Bills")
        assert site.readable(password) == {"Invoices"} and site.listed()["paperless"]["restriction"]["write"] == ["Invoices"]

        imap.delete("Invoices")
        imap.create("Invoices")
        assert site.readable(password) == set() and "folders were deleted" in site.listed()["paperless"]["restricted_to"]


def lists_show_what_is_gone(site):
    site.password("paperless", "--folder Bills --folder Private")
    site.password("scanner", f"--send-from {SHOP}")
    site.token("both", f"--send-from {SHOP} --send-from {ALICE}")
    with site.imap(PASSWORD) as imap:
        imap.delete("Bills")
    site.run(f"mail undelete {ALICE} --within 1h")
    site.run(f"account identity remove {ALICE} {SHOP}")

    listed = site.listed()
    assert listed["paperless"]["restricted_to"] == "change Private; 1 of its folders was deleted"
    assert listed["scanner"]["restricted_to"] == f"nothing: the account may no longer send from {SHOP}"
    assert listed["both"]["restriction"] == NOTHING | {"send_from": [ALICE], "lost_senders": [SHOP]}

    site.run(f"account rename {ALICE} carol@example.org")
    assert site.run("token list")[0]["restriction"] == NOTHING | {"lost_senders": [SHOP, ALICE]}


def a_token_for_a_closed_endpoint_comes_with_a_note(site):
    def notes(name, options):
        return " ".join(site.run(f"token add {name} --account {ALICE} --expires 1d {options}")["notes"])

    assert "web.mcp" in notes("first", "--mcp draft") and "turned off" not in notes("second", "--mcp draft")
    site.run("self-service set --assistants=off")
    assert "turned off AI assistants" in notes("third", "--mcp draft")
    assert not notes("script", "--read-only")


def the_last_use_is_shown(site):
    used = site.password("used", "")
    site.password("unused", "--read-only")
    token = site.token("script", "--read-only")
    assert not any(row["last_used"] for row in site.listed().values())

    assert site.readable(used) and site.api(token, "GET", f"{MAIL}/mailboxes")[0] == 200
    first = until("the last use", lambda: site.listed()["used"]["last_used"], 30)
    listed = site.listed()
    assert listed["script"]["last_used"] and not listed["unused"]["last_used"]

    site.end()
    site.serve()
    assert site.listed()["used"]["last_used"] == first
    site.run(f"account app-password remove {ALICE} used")
    site.password("used", "")
    assert not site.listed()["used"]["last_used"]


def pop3_reads_and_deletes_as_allowed(site):
    assert "may not read the INBOX" in pop3_error(lambda: site.pop3(site.password("bills", "--folder Bills")))

    reader = site.pop3(site.password("backup", "--read-only"))
    for _ in range(30):
        assert "may not delete" in pop3_error(lambda: reader.dele(1))
    assert b"Subject: INBOX" in reader.retr(1)[1]
    reader.quit()

    taker = site.pop3(site.password("inbox", "--folder INBOX"))
    taker.dele(1)
    taker.quit()
    assert not site.run(f"mail list {ALICE}")["items"]


def only_the_given_addresses_send(site):
    shop = site.password("shop", f"--send-from {SHOP}")
    assert site.submit(shop, SHOP, letter("By SMTP", SHOP)) is None
    for sender, text in [(ALICE, letter("x", SHOP)), ("", letter("x", SHOP)), (SHOP, letter("x", ALICE))]:
        assert site.submit(shop, sender, text).startswith("550 5.7."), (sender, text)
    assert site.submit(shop, SHOP, f"Sender: {ALICE}\r\n" + letter("x", SHOP)).startswith("550 5.7.")
    assert "This password or token may not write as" in site.submit(shop, SHOP, letter("x", ALICE))
    assert "may not send mail" in site.submit(site.password("backup", "--read-only"), ALICE, letter("x", ALICE))

    token = site.token("shop", f"--send-from {SHOP}")
    message = {"to": [BOB], "subject": "By REST", "text": "Hello"}
    for query in "", "?dry_run=true":
        assert site.api(token, "POST", f"{MAIL}/messages{query}", message)[0] == 403
    assert site.api(token, "POST", f"{MAIL}/messages", message | {"from": SHOP, "keep": True})[0] == 403
    assert site.api(token, "POST", f"{MAIL}/messages", message | {"from": SHOP})[0] < 300

    until("both messages", lambda: {row["subject"] for row in site.run(f"mail list {BOB}")["items"]} == {"By SMTP", "By REST"}, 30)
    site.run(f"account identity remove {ALICE} {SHOP}")
    assert site.submit(shop, SHOP, letter("x", SHOP)).startswith("553 5.7.")


def an_answer_does_not_leave_from_a_mask(site):
    mask = site.run(f"mask add {ALICE}")["mask"]
    order = f"From: shop@example.net\r\nTo: {mask}\r\nMessage-ID: <order@example.net>\r\n\r\nHello\r\n"
    with smtplib.SMTP("127.0.0.1", site.ports["mx"], "client.example", 60) as smtp:
        smtp.sendmail("shop@example.net", [mask], order)
    until("the order", lambda: len(site.run(f"mail list {ALICE}")["items"]) == 2, 30)

    answer = "In-Reply-To: <order@example.net>\r\n" + letter("Re: Order", ALICE)
    refusal = site.submit(site.password("sender", f"--send-from {ALICE}"), ALICE, answer)
    assert "masked address" in refusal and mask not in refusal, refusal


def rest_keeps_to_the_folders(site):
    writer, reader = site.token("writer", "--folder Bills --folder Archive"), site.token("reader", "--read-only --folder Bills --drafts")
    bill, private = (f"{MAIL}/messages/{site.first_message(folder)}" for folder in ("Bills", "Private"))

    assert [row["name"] for row in site.api(reader, "GET", f"{MAIL}/mailboxes")[1]["items"]] == ["Bills"]
    assert site.api(reader, "GET", bill)[1]["subject"] == "Bills"
    changes = [("PATCH", "/flags", {"add": ["$seen"]}), ("POST", "/move", {"mailbox": "Drafts"}), ("DELETE", "", None)]
    for method, path, body in changes:
        assert site.api(reader, method, bill + path, body)[0] == 403, method
        assert site.api(writer, method, private + path, body)[0] == 404, method

    status, refusal = site.api(reader, "GET", f"{MAIL}/messages?mailbox=Drafts")
    assert status == 403 and "restriction" in refusal["detail"], refusal
    assert site.api(writer, "GET", f"{MAIL}/messages?mailbox=Private")[0] == 404
    assert site.api(writer, "POST", f"{bill}/move", {"mailbox": "Private"})[0] == 404
    assert site.api(writer, "PATCH", f"{bill}/flags", {"add": ["$seen"]})[0] == 200
    for change in ["add", "remove"]:
        assert site.api(writer, "PATCH", f"{bill}/flags", {change: ["$assistant"]})[0] == 403
    status, moved = site.api(writer, "POST", f"{bill}/move", {"mailbox": "Archive"})
    assert status < 300 and moved["flags"] == ["$seen"]
    assert site.api(writer, "DELETE", f"{MAIL}/messages/{moved['id']}")[0] == 200


def rest_keeps_to_calendars_and_contacts(site):
    site.run(f"contact add {ALICE} --first-name Carol")
    planner, reader = site.token("planner", "--calendars write"), site.token("reader", "--contacts read --calendars read --drafts")
    meeting = {"title": "Dentist", "start": "2030-01-02T10:00:00"}

    assert site.api(planner, "POST", f"{MAIL}/events", meeting)[0] < 300
    assert site.api(planner, "POST", f"{MAIL}/events", meeting | {"attendees": [BOB]})[0] == 403
    assert site.api(reader, "POST", f"{MAIL}/events", meeting)[0] == 403
    assert len(site.api(reader, "GET", f"{MAIL}/contacts")[1]["items"]) == 1
    assert site.api(planner, "GET", f"{MAIL}/contacts")[1]["items"] == []
    assert {row["kind"] for row in site.api(planner, "GET", f"{MAIL}/collections")[1]["items"]} <= {"calendar", "tasks", "notes"}


def a_user_makes_them_and_they_make_nothing(site):
    session = site.session()
    request = {"name": "mine", "account": ALICE, "folder": ["Bills"], "send_from": [ALICE], "contacts": "write"}
    response, made = site.request(session, "POST", "/tokens", request)
    assert response.status == 201 and made["restriction"]["write"] == ["Bills"], made
    response, password = site.request(session, "POST", f"{MAIL}/app-passwords", {"name": "mine", "read_only": True})
    assert response.status == 201 and password["restriction"]["all_folders"], password

    for method, path, body in [
        ("POST", "/tokens", {"name": "wider"}),
        ("POST", "/tokens", request),
        ("POST", f"{MAIL}/app-passwords", {"name": "wider"}),
        ("POST", "/commands", {"line": f"account app-password add {ALICE} wider"}),
        ("PUT", f"{MAIL}/forwarding", {"to": [BOB]}),
        ("POST", "/session/passkeys", {}),
        ("GET", "/session", None),
        ("GET", "/events", None),
    ]:
        status, answer = site.api(made["token"], method, path, body)
        assert status == 403 and "restricted" in json.dumps(answer), (path, status, answer)
    assert site.request({}, "POST", "/session", {"address": ALICE, "password": password["app_password"]})[0].status == 401

    assistant = site.token("assistant", "--mcp read --all-folders")
    assert site.api(assistant, "GET", f"{MAIL}/mailboxes")[0] == 403


def a_token_gives_no_more_than_it_has(site):
    maker = site.token("maker", "--scope tokens:write --scope mail:read")
    request = {"name": "child", "expires": "1d", "folder": ["Bills"]}
    assert site.api(maker, "POST", "/tokens", request)[0] == 403
    status, child = site.api(maker, "POST", "/tokens", request | {"read_only": True})
    assert status == 201 and site.api(child["token"], "GET", f"{MAIL}/mailboxes")[0] == 200

    # Without the right to read mail, a caller must not learn which folders exist.
    blind = site.token("blind", "--scope tokens:write")
    assert [site.api(blind, "POST", "/tokens", request | {"folder": [name]})[0] for name in ("Bills", "Missing")] == [403, 403]

    site.run("token delete maker")
    assert site.api(child["token"], "GET", f"{MAIL}/mailboxes")[0] == 401


def several_are_made_at_once(site):
    made = {}

    def make(folder):
        made[folder] = site.password(folder, f"--folder {folder}")

    threads = [threading.Thread(target=make, args=[folder]) for folder in ("INBOX", "Bills", "Private", "Archive")]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(made) == 4 and all(site.readable(password) == {folder} for folder, password in made.items())


def securing_the_account_ends_them(site):
    password, token = site.password("backup", "--read-only"), site.token("script", "--read-only")
    exposure = json.dumps(site.run(f"account exposure {ALICE}"))
    assert "backup (restricted)" in exposure and "script (restricted)" in exposure, exposure

    site.run(f"account secure {ALICE}")
    assert site.readable(password) is None and site.api(token, "GET", f"{MAIL}/mailboxes")[0] == 401 and not site.listed()


def a_restore_keeps_them_restricted(site):
    bills, backup = site.password("bills", "--folder Bills"), site.password("backup", "--read-only")
    backups = site.directory / "backups"
    site.run(f"backup {backups}")

    site.end()
    shutil.rmtree(site.data)
    site.run(f"restore {backups}")
    site.serve()
    assert site.readable(bills) == {"Bills"}

    # The account is created again, and its folders have new ids.
    site.run(f"account delete {ALICE} --now")
    site.run(f"account restore {ALICE} {backups}")
    assert site.readable(bills) == set() and "Private" in site.readable(backup)
    with site.imap(backup) as imap:
        assert imap.create("Other")[0] == "NO"


def an_older_server_is_not_asked_to_make_one(site):
    """Such a server ignores the options. The mock answers as it does: with a receipt that does not confirm a restriction."""
    data = site.directory / "older"
    data.mkdir()
    requests = []

    def serve(listener):
        with listener.accept()[0] as connection:
            for line in connection.makefile():
                requests.append(json.loads(line))
                end = {"version": 2, "exit": 0, "answer": {"receipt": {"what": "create the app password", "parameters": {}}}}
                connection.sendall(json.dumps({"end": end}).encode() + b"\n")

    with socket.create_server(str(data / "shell.sock"), family=socket.AF_UNIX) as listener:
        threading.Thread(target=serve, args=[listener], daemon=True).start()
        command = [site.program, "account", "app-password", "add", ALICE, "backup", "--read-only", "--data", data]
        done = subprocess.run(command, capture_output=True, text=True, timeout=180, check=False)
    assert done.returncode != 0 and "older version" in done.stderr and [it["dry_run"] for it in requests] == [True], done


CHECKS = [
    lists_show_each_restriction,
    mistakes_are_refused,
    a_folder_is_its_id,
    lists_show_what_is_gone,
    a_token_for_a_closed_endpoint_comes_with_a_note,
    the_last_use_is_shown,
    pop3_reads_and_deletes_as_allowed,
    only_the_given_addresses_send,
    an_answer_does_not_leave_from_a_mask,
    rest_keeps_to_the_folders,
    rest_keeps_to_calendars_and_contacts,
    a_user_makes_them_and_they_make_nothing,
    a_token_gives_no_more_than_it_has,
    several_are_made_at_once,
    securing_the_account_ends_them,
    a_restore_keeps_them_restricted,
    an_older_server_is_not_asked_to_make_one,
]


def with_own_server(check):
    def run(program):
        with tempfile.TemporaryDirectory() as directory:
            site = Site(program, directory)
            try:
                check(site)
            finally:
                site.end()

    run.__name__ = check.__name__
    return run


if __name__ == "__main__":
    wanted = [check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]]
    sys.exit(run_checks([with_own_server(check) for check in wanted], sys.argv[1]))
