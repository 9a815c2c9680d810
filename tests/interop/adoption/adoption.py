#!/usr/bin/env python3
"""Adopts a Postfix and Dovecot site under load, and looks at it as its users do before and after.

Usage, as root: adoption.py PROGRAM [maildir|mdbox]
ledger must be beside the program.
"""

import imaplib
import pathlib
import re
import smtplib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import dkim
from caching_clients import Mbsync, Mpop, OfflineImap, Qresync
from lib import ldap_servers, old_site
from lib.old_site import FRIEND, IMPOSSIBLE, PEOPLE, WAIVERS, Load, NewServer, NextHop, OldSite, count, deliver, imap, letter, run, submit
from server import run_checks, until

ALICE, BOB, CAROL, DAVE, ERIN, FRANK = PEOPLE


class Story:
    def __init__(self, program, directory, storage):
        self.directory = directory
        self.storage = storage
        self.old = OldSite(directory, storage, Load.ACCOUNTS)
        self.new = NewServer(program, directory)
        self.hops = {"smart host": NextHop(2526), "of Carol": NextHop(2528)}

        certificate = self.old.directory / "etc/tls/cert.pem"
        self.clients = [kind(directory, address, certificate) for kind in (Mbsync, OfflineImap, Qresync) for address in (ALICE, BOB, ERIN)]
        self.clients.append(Mpop(directory, DAVE, certificate))

    def adopt(self, *options, fails=False):
        return self.new.ask("adopt", *self.old.options, *options, fails=fails)

    def name(self, dotted):
        return dotted.replace(".", self.old.separator)

    def end(self):
        self.new.stop()
        self.old.stop()
        for hop in self.hops.values():
            hop.close()


def the_plan_changes_nothing_and_names_what_is_not_possible(story):
    before = story.old.files(), story.new.config.read_text()
    plan = story.adopt()

    assert old_site.impossible(plan) == IMPOSSIBLE, old_site.impossible(plan)
    verdicts = {item["name"]: item["verdict"] for item in plan["items"]}
    assert verdicts[f"user:{ALICE}"] == verdicts["virtual:sales@example.org"] == "kept"
    assert verdicts["aliases:board"] == "changed"
    assert (story.old.files(), story.new.config.read_text()) == before
    assert list(story.new.directory.iterdir()) == [story.new.config]


def clients_fill_their_caches(story):
    with imap(ALICE) as client:
        for folder in ("Work", "Done"):
            client.create(folder)
        for subject in ("stays", "is flagged", "is moved", "is expunged", "is expunged before the copy"):
            client.append("Work", "", "", letter(subject).encode())
        # Her own read marks, which Bob does not have.
        for folder in ("shared.info", "Public.Notices"):
            client.select(story.name(folder))
            client.store("1", "+FLAGS", r"(\Seen)")

    for client in story.clients:
        assert client.synchronise(), client
        assert client.synchronise() == [], client


def a_copy_leaves_the_old_files_alone(story):
    with imap(ALICE) as client:
        client.select("Work")
        client.store("5", "+FLAGS", r"(\Deleted)")
        client.expunge()

    def files():
        """Dovecot keeps its indexes and counts up to date whenever it reads. `shared-mailboxes` is its index of the ACL files."""
        own = re.compile(r"/dovecot[.-](list\.)?(index|uidlist|uidvalidity|acl-list|mailbox\.log|map)|maildirsize|svbin|shared-mailboxes")
        return {path: text for path, text in story.old.files().items() if not own.search(path)}

    before = files()
    story.load = Load(story.new.program, story.directory)
    story.new.start_for(story.old)
    story.adopt("--copy")

    old_site.assert_same(before, files())
    for address in PEOPLE:
        old_site.assert_same(old_site.view(address), old_site.view(address, story.new.ports["preview"]), address)


def a_second_copy_follows_flags_moves_and_expunges(story):
    with imap(ALICE) as client:
        client.select("Work")
        client.uid("STORE", "2", "+FLAGS", r"(\Flagged urgent)")
        client.uid("MOVE", "3", "Done")
        client.subscribe("Done")
        client.setacl("Done", BOB, "l")
        client.deleteacl("Done", BOB)
    story.adopt("--copy")

    old_site.assert_same(old_site.view(ALICE), old_site.view(ALICE, story.new.ports["preview"]))


def the_switch_refuses_while_something_is_not_waived(story):
    outcome = story.adopt("--switch", *WAIVERS[1:], fails=True)

    assert old_site.impossible(outcome) == IMPOSSIBLE[:1]
    assert b"Dovecot" in imaplib.IMAP4("127.0.0.1").welcome
    story.load.wait_for_more()


def after_the_switch_users_see_what_they_saw(story):
    with imap(ALICE) as client:
        client.select("Work")
        client.uid("STORE", "4", "+FLAGS", r"(\Deleted)")
        client.expunge()
        client.append("Work", "", "", letter("comes last").encode())
    # The branch office is down, so its mail waits in the queue of Postfix.
    deliver(["office@branch.example", "noreply@mail.example.org"], "waits")
    until("a deferred message", lambda: '"deferred"' in story.old.run_postfix("postqueue", "-j"))
    before = {address: (old_site.view(address), old_site.unique_ids(address)) for address in PEOPLE}
    idle = imap(ALICE)
    story.hops["branch"] = NextHop(2527)

    print("      ", "; ".join(story.adopt("--switch", *WAIVERS)["summary"]))

    assert b"Dovecot" not in imaplib.IMAP4("127.0.0.1").welcome
    assert idle.sock.recv(100)[:5] in (b"* BYE", b"")
    for address, (seen, unique_ids) in before.items():
        old_site.assert_same(seen, old_site.view(address), address)
        assert old_site.unique_ids(address) == unique_ids, address


def all_of_expected_tsv_holds(story):
    story.new.run("account password info@example.org", "info-secret\n")
    story.new.run("mailbox share gone@example.org info@example.org")
    views = {address: old_site.view(address)["folders"] for address in [*PEOPLE, "info@example.org"]}
    views["gone@example.org"] = {"INBOX": views["info@example.org"][story.name("shared.gone")]}
    views["public"] = {name.removeprefix(story.name("Public.")): it for name, it in views[BOB].items()}

    rows = story.old.expected()
    assert len(rows) > 30
    for row in rows:
        folder = views[row["account"]][row["folder"]]
        message = folder["messages"][int(row["uid"])]
        assert [folder["UIDVALIDITY"], folder["UIDNEXT"]] == [int(row["uidvalidity"]), int(row["uidnext"])], row
        assert [message["flags"], message["received"]] == [sorted(row["flags"].split()), int(row["received"])], (row, message)
        assert f"Message-ID: {row['message-id']}".encode() in message["text"], row
        if row["pop3-uidl"] and row["account"] != "gone@example.org":
            assert old_site.unique_ids(row["account"])[sorted(folder["messages"]).index(int(row["uid"]))] == row["pop3-uidl"], row


def clients_download_no_old_message(story):
    for address in (ALICE, DAVE):
        deliver(address, "is new")
        until("the new message", lambda address=address: count(address, "is new"))

    # A moved message has a new UID on any server.
    of_alice = ["comes last", "is moved", "is new"]
    for client, expected in zip(story.clients, [of_alice, [], []] * 3 + [["is new"]], strict=True):
        assert (found := client.synchronise()) == expected, (client, found)
        assert client.synchronise() == [], client


def ledger_finds_every_message_once(story):
    story.load.wait_for_more()
    story.load.check()


def the_queue_was_taken_over(story):
    assert story.hops["branch"].gets("waits")[0] == ["office@branch.example"]
    assert story.old.run_postfix("postqueue", "-j").count("queue_id") == 0
    story.adopt("--switch", *WAIVERS)
    assert len(story.hops["branch"].messages("waits")) == 1


def aliases_and_scripts_sort_mail_as_before(story):
    cases = [
        ("all@example.org", "for all", "", [(it, "INBOX") for it in (ALICE, BOB, CAROL, DAVE, ERIN)]),
        ("Abuse@example.org", "the project", "", [(ALICE, story.name("Projects.2025"))]),
        ("dave+tag@example.com", "cheap pills", "", [(DAVE, "Spam")]),
        (BOB, "of a list", "List-Id: <news.outside.example>\r\n", [(BOB, "Lists"), (ALICE, "INBOX")]),
        (FRANK, "is marked", "X-Spam-Flag: YES\r\n", [(FRANK, "Junk")]),
        ("anybody@example.net", "is caught", "", [(CAROL, "INBOX")]),
        ("gone@example.org", "for a leaver", "", [(ALICE, "INBOX")]),
        ("invoice-7@example.org", "to pay", "", [(ALICE, story.name("shared.info"))]),
        ("board@mail.example.org", "for the board", "", [(ALICE, "INBOX"), (CAROL, "INBOX")]),
    ]
    for to, subject, header, _ in cases:
        deliver(to, subject, header=header)
    until("an empty queue", lambda: not story.new.run("queue list")["items"])

    for _, subject, _, places in cases:
        for address, folder in places:
            assert count(address, subject, folder) == 1, (subject, address, folder)
    assert story.hops["smart host"].gets("for all")[0] == ["erin@outside.example"]


def refusal(send, *arguments, **options):
    try:
        send(*arguments, **options)
    except smtplib.SMTPRecipientsRefused as why:
        return next(iter(why.recipients.values()))[0]
    except smtplib.SMTPResponseException as why:
        return why.smtp_code
    return None


def who_was_refused_still_is(story):
    for to, sender in [("nobody@example.org", FRIEND), ("nobody@branch.example", FRIEND), (FRIEND, FRIEND), (ALICE, "a@news.spam.example")]:
        assert refusal(deliver, to, "refused", sender) in range(500, 600), (to, sender)
    assert refusal(submit, BOB, "sales@example.org", FRIEND, "refused") == 553
    assert refusal(submit, "gone@example.org", "gone@example.org", FRIEND, "refused") == 535


def users_and_printers_send_with_the_old_keys_and_routes(story):
    submit(ALICE, "sales@example.org", FRIEND, "an offer")
    submit(CAROL, CAROL, FRIEND, "by her own route")
    submit(CAROL, "anything@example.net", FRIEND, "for her domain")
    deliver(FRIEND, "a scan", "scanner@example.org", source="127.0.5.7")

    def published(name, timeout):
        selector, _, domain = name.decode().rstrip(".").partition("._domainkey.")
        record = (story.old.directory / f"etc/opendkim/keys/{domain}/{selector}.txt").read_text()
        return "".join(re.findall('"(.*?)"', record)).encode()

    for subject in ("an offer", "by her own route", "for her domain", "a scan"):
        hop = "of Carol" if "own route" in subject else "smart host"
        assert dkim.verify(story.hops[hop].gets(subject)[1], dnsfunc=published), subject


def quotas_and_scripts_are_where_clients_ask_for_them(story):
    for address, kibibytes in [(ALICE, 5 << 20), (BOB, 1 << 20)]:
        with imap(address) as client:
            assert re.search(rf"STORAGE \d+ {kibibytes}\b", str(client.getquotaroot("INBOX"))), address

    (story.directory / "password").write_text("alice-secret\n")
    login = f"--server localhost --user {ALICE} --notlsverify --passwordfd 3 3<{story.directory}/password"
    listed = run("sh", "-c", f"sieve-connect {login} --list")
    assert sorted(listed.splitlines()) == ['"holiday"', '"roundcube" ACTIVE'], listed


def no_secret_is_in_a_log(story):
    texts = [(story.new.directory / name).read_text() for name in ("log", "angarium.toml", "data/adoption.json")]
    texts.append(str(story.new.run("audit list --limit 1000")))
    for text in texts:
        assert not re.search(r"-secret|\$6\$|\$2y\$|SSHA\}|PRIVATE KEY", text), text[:2000]


def the_way_back_keeps_uids_and_flags(story):
    with imap(BOB) as client:
        client.select(story.name("Public.Notices"))
        client.store("1", "+FLAGS", r"(\Flagged)")
    before = {address: (old_site.view(address)["folders"], old_site.unique_ids(address)) for address in PEOPLE}

    story.adopt("--back")

    assert b"Dovecot" in imaplib.IMAP4("127.0.0.1").welcome
    for address, (folders, unique_ids) in before.items():
        after = old_site.view(address)["folders"]
        old_site.assert_same(folders, after, address)
        assert old_site.unique_ids(address) == unique_ids or story.storage != "maildir", address


CHECKS = [
    the_plan_changes_nothing_and_names_what_is_not_possible,
    clients_fill_their_caches,
    a_copy_leaves_the_old_files_alone,
    a_second_copy_follows_flags_moves_and_expunges,
    the_switch_refuses_while_something_is_not_waived,
    after_the_switch_users_see_what_they_saw,
    all_of_expected_tsv_holds,
    clients_download_no_old_message,
    ledger_finds_every_message_once,
    the_queue_was_taken_over,
    aliases_and_scripts_sort_mail_as_before,
    who_was_refused_still_is,
    users_and_printers_send_with_the_old_keys_and_routes,
    quotas_and_scripts_are_where_clients_ask_for_them,
    no_secret_is_in_a_log,
    the_way_back_keeps_uids_and_flags,
]


def main(program, *formats):
    failed = 0
    for storage in formats or ["maildir", "mdbox"]:
        print(storage)
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
            story = Story(program, pathlib.Path(name), storage)
            failed |= run_checks(CHECKS, story)
            story.end()
    return failed


if __name__ == "__main__":
    ldap_servers.enter_namespace()
    sys.exit(main(*sys.argv[1:]))
