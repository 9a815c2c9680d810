#!/usr/bin/env python3
"""A week of an administrator, with the mail programs of Python: tests/interop/people/chores.py PROGRAM"""

import pathlib
import smtplib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.organisation import FRIEND, Organisation, at, letter
from server import run_checks, until

FILTER = pathlib.Path(__file__).resolve().parents[3] / "packaging/fail2ban/angarium.conf"
STRONG = "walnut kettle orbit 71"


def libc_hash():
    return subprocess.run(["openssl", "passwd", "-6", "secret"], capture_output=True, text=True, check=True).stdout.strip()


def status(client, folder):
    kind, [line] = client.status(f'"{folder}"', "(MESSAGES UNSEEN)")
    return line.decode().rpartition("(")[2].rstrip(")") if kind == "OK" else None


def an_imported_hash_is_replaced_at_the_first_login(site):
    site.run(f"account add {at('hilde')} --name 'Hilde Hash' --hash '{{SHA512-CRYPT}}{libc_hash()}'")
    assert "1 account still has an imported hash" in str(site.run("today"))
    assert "SCRAM" not in str(site.imap("admin").welcome)
    assert "looks like a hash" in site.fails(f"account add {at('wrong')}", "{SHA512-CRYPT}" + libc_hash())

    assert not site.logs_in("hilde", "wrong")
    code, session, _ = site.http("POST", "/api/v1/session", {"address": at("hilde"), "password": "secret"})
    assert (code, session["address"]) == (200, at("hilde")), session
    assert "SCRAM" in site.run(f"account show {at('hilde')}")["password"]
    assert site.logs_in("hilde")


def an_invitation_takes_one_strong_password(site):
    invitation = site.run(f"account invite {at('ines')} --name 'Ines Invited'")["link"].partition("#invitation=")[2]

    def accept(password):
        return site.http("POST", "/api/v1/session/invitation", {"invitation": invitation, "password": password})[:2]

    for weak in ["short", "password123", "Ines Invited"]:
        code, problem = accept(weak)
        assert code >= 400 and problem["field"] == "password", (weak, problem)
    assert accept(STRONG) == (200, {"address": at("ines")})
    assert accept(STRONG + "!")[0] == 401
    assert site.logs_in("ines", STRONG)


def a_spreadsheet_is_imported_once(site):
    file = site.data.parent / "people.csv"
    rows = ["E-Mail;Name;Password;Quota;Aliases;Groups", "jo@example.org;Jörg Müller;secret;1 GiB;joerg, jm;shop"]
    rows += [f"kim@example.org;=1+1;{libc_hash()};;;shop", ";;;;;"]
    file.write_bytes("\r\n".join(rows).encode("cp1252"))

    assert site.run(f"account import {file} --dry-run")["added"] == 3
    assert "no account" in site.fails(f"account show {at('jo')}")
    assert site.run(f"account import {file}")["added"] == 3
    shown = site.run(f"account show {at('jo')}")
    assert (shown["name"], shown["limit_size"], shown["groups"]) == ("Jörg Müller", 1 << 30, [at("shop")]), shown
    assert site.logs_in("kim")
    site.submit("jo", "joerg", "shop", "As my alias")
    site.gets("kim", "As my alias")

    site.run(f"account password {at('jo')}", STRONG)
    again = site.run(f"account import {file}")
    assert (again["added"], again["changed"]) == (0, 0) and site.logs_in("jo", STRONG), again
    exported = site.run("account csv --hashes")["csv"]
    assert "kim@example.org,'=1+1," in exported, exported
    again = site.run("account import -", exported)
    assert (again["added"], again["changed"], again["failed"]) == (0, 0, 0), again
    assert "row 2: exmaple.org is not a local domain" in site.fails("account import -", "address\ntypo@exmaple.org")


def a_group_shares_a_mailbox_and_sends(site):
    site.add("gina", "gus", "outsider")
    site.run(f"group add {at('desk')} {at('gina')} --name Desk --mailbox --own-seen --send-as --calendar")
    site.run(f"group member add {at('desk')} {at('gus')}")
    assert not site.logs_in("desk")
    site.deliver("desk", "Question")
    site.gets("desk", "Question")

    shared, gina, gus = "Other Users/desk@example.org/INBOX", site.imap("gina"), site.imap("gus")
    gina.select(f'"{shared}"')
    gina.fetch("1", "(BODY[])")
    assert (status(site.imap("gina"), shared), status(gus, shared)) == ("MESSAGES 1 UNSEEN 0", "MESSAGES 1 UNSEEN 1")
    assert status(site.imap("outsider"), shared) is None
    assert at("desk") in str(site.run(f"collection list {at('gus')}"))

    site.submit("gus", "desk", "outsider", "Answer")
    site.gets("outsider", "Answer")
    site.run(f"group member remove {at('desk')} {at('gus')}")
    assert status(gus, shared) is None
    try:
        site.submit("gus", "desk", "outsider", "No longer")
    except smtplib.SMTPException:
        return
    raise AssertionError("a former member sends as the group")


def folders_are_shared_with_groups_and_with_anyone(site):
    site.add("boss", "aide", "pat")
    site.run(f"group add {at('aides')} {at('aide')}")
    site.run(f"mailbox share {at('boss')} {at('aides')} --folder INBOX")
    site.run("public-folder add News")

    aide, pat = site.imap("aide"), site.imap("pat")
    assert status(aide, "Other Users/boss@example.org/INBOX") and not status(pat, "Other Users/boss@example.org/INBOX")
    assert aide.append('"Public Folders/News"', "", "", letter(FRIEND, FRIEND, "Party").as_bytes())[0] == "OK"
    aide.select('"Public Folders/News"')
    aide.fetch("1", "(BODY[])")
    assert status(pat, "Public Folders/News") == "MESSAGES 1 UNSEEN 1"
    assert b"Public Folders/News" in b" ".join(pat.list()[1])
    site.run("public-folder delete News")
    assert site.run("public-folder list") == []


def addresses_of_all_kinds_reach_their_people(site):
    site.add("anna", "arne")
    site.run(f"alias add 'invoice-*@example.org' {at('anna')}")
    site.run(f"alias member add 'invoice-*@example.org' {at('arne')}")
    site.run(f"alias add {at('noreply')} --discard")
    site.run("domain add old.example")
    site.run("domain alias old.example example.org")

    site.deliver("invoice-7", "Pattern")
    site.deliver("anna@old.example", "Alias domain")
    site.deliver("anna_shop", "Separator")
    for name, subject in [("arne", "Pattern"), ("anna", "Pattern"), ("anna", "Alias domain"), ("anna", "Separator")]:
        site.gets(name, subject)
    assert (site.refusal("noreply"), site.refusal("nobody@old.example")) == (250, 550)


def an_alias_has_thousands_of_members(site):
    names = [f"many{number}" for number in range(1500)]
    site.run("account import -", "\n".join(["address,groups", *(f"{at(name)},everybody" for name in names)]))
    site.run(f"alias add {at('all')} {' '.join(map(at, names))}")

    site.deliver("all", "To the alias")
    site.deliver("everybody", "To the group")

    def counts():
        return {row["messages"] for row in site.run("account list --search many")}

    until("two messages for each", lambda: counts() == {2})


def a_split_domain_and_a_backup_mx_know_their_recipients(site):
    site.run("account add here@split.example")
    site.run("domain add backup.example")
    site.run("domain recipients backup.example -", "known@backup.example OK")
    assert [site.refusal(it) for it in ["there@split.example", "known@backup.example", "other@backup.example"]] == [250, 250, 550]
    site.deliver("here@split.example", "Stays here")
    site.gets("here@split.example", "Stays here")


def senders_are_denied_at_each_level(site):
    site.add("dora", "dirk")
    site.run("sender deny pest.example")
    site.run("sender deny noisy@outside.example --tenant default")
    site.run(f"account sender deny {at('dora')} ex@outside.example")

    for sender, codes in [("x@mail.pest.example", (550, 550)), ("noisy@outside.example", (550, 550)), ("ex@outside.example", (550, 250))]:
        assert (site.refusal("dora", sender), site.refusal("dirk", sender)) == codes, sender
    site.run("sender remove pest.example")
    assert site.refusal("dora", "x@pest.example") == 250
    assert "sender deny" in site.fails("ban add pest@outside.example")


def scripts_of_the_server_run_and_failures_are_shown(site):
    site.add("sven")
    script = """require ["include", "fileinto"]; if header :contains "subject" "pills" { fileinto "Spam"; } include :global "lists";"""
    notes = " ".join(site.run(f"sieve put {at('sven')} own --activate", script)["notes"])
    assert 'no mailbox "Spam"' in notes and 'no global script "lists"' in notes, notes
    site.deliver("sven", "pills")
    until("the failure in today", lambda: f"A Sieve script has failed for {at('sven')}" in str(site.run("today")), 60)

    filing = """require "fileinto"; if header :contains "subject" "{}" {{ fileinto "{}"; }}"""
    site.run("sieve global put lists", filing.format("list", "Archive"))
    site.run("sieve global put first --stage before", filing.format("early", "Trash"))
    site.deliver("sven", "list")
    site.deliver("sven", "early")
    site.gets("sven", "list", "Archive")
    site.gets("sven", "early", "Trash")
    site.run("sieve global delete first")


def a_nearly_full_mailbox_is_warned(site):
    site.add("quinn")
    site.run(f"account limit {at('quinn')} --messages 10")
    for number in range(8):
        site.deliver("quinn", f"Message {number}")
    until("all messages", lambda: len(site.subjects("quinn")) == 8)
    until("the warning", lambda: "Your mailbox is 80 % full" in site.subjects("quinn"))


def a_deleted_account_comes_back_whole(site):
    site.add("uwe")
    site.run(f"group add {at('choir')} {at('uwe')}")
    site.run(f"sieve put {at('uwe')} own --activate", "keep;")
    site.deliver("uwe", "Before")
    site.gets("uwe", "Before")
    before = site.imap("uwe").status("INBOX", "(UIDVALIDITY UIDNEXT MESSAGES)")

    site.run(f"account delete {at('uwe')}")
    assert site.refusal("uwe") == 550
    site.add("uwe")
    assert site.subjects("uwe") == [] and "in use" in site.fails(f"account undelete {at('uwe')}")
    site.run(f"account delete {at('uwe')} --now")

    site.run(f"account undelete {at('uwe')}")
    assert site.imap("uwe").status("INBOX", "(UIDVALIDITY UIDNEXT MESSAGES)") == before
    shown = site.run(f"account show {at('uwe')}")
    assert shown["active_script"] and shown["groups"] == [at("choir")], shown

    site.run(f"account delete {at('uwe')}")
    assert site.run(f"account erase {at('uwe')}")["state"] == "erased"
    assert "no deleted account" in site.fails(f"account undelete {at('uwe')}")


def expunged_mail_comes_back_once(site):
    site.add("erik")
    client = site.imap("erik")
    client.create("Project")
    for folder, subject in [("INBOX", "Moved"), ("INBOX", "Lost"), ("Project", "Lost with its folder")]:
        client.append(folder, r"(\Flagged)", "", letter(FRIEND, at("erik"), subject).as_bytes())
    client.select("INBOX")
    client.copy("1", "Archive")
    client.store("1:2", "+FLAGS", r"(\Deleted)")
    client.expunge()
    client.delete("Project")

    def deleted():
        return sorted(row["subject"] for row in site.run(f"mail deleted {at('erik')}"))

    until("both lost messages", lambda: deleted() == ["Lost", "Lost with its folder"], 60)
    assert site.run(f"account show {at('erik')}")["messages"] == 1
    site.run(f"mail undelete {at('erik')}")
    assert (site.subjects("erik"), site.subjects("erik", "Project"), deleted()) == (["Lost"], ["Lost with its folder"], [])

    client.select("INBOX")
    assert client.fetch("1", "(FLAGS)")[1][0].replace(rb" \Recent", b"") == rb"1 (FLAGS (\Flagged))"
    client.store("1", "+FLAGS", r"(\Deleted)")
    client.expunge()
    assert [row["messages"] for row in site.run("space deleted") if row["address"] == at("erik")] == [2]
    site.run(f"mail purge {at('erik')}")
    assert deleted() == []


def one_account_is_restored_without_doubles(site):
    site.add("rita")
    site.run(f"contact add {at('rita')} --last-name Keller")
    for subject in ["Kept", "Lost"]:
        site.deliver("rita", subject)
        site.gets("rita", subject)
    backups = site.data.parent / "backups"
    site.run(f"backup {backups}")

    client = site.imap("rita")
    client.select("INBOX")
    client.store("2", "+FLAGS", r"(\Deleted)")
    client.expunge()
    for copied in [1, 0]:
        assert site.run(f"restore {backups} --account {at('rita')} --folder INBOX")["copied"] == copied
    assert site.subjects("rita") == ["Kept", "Lost"] and site.run(f"mail deleted {at('rita')}") == []

    site.run(f"account delete {at('rita')} --now")
    site.run(f"account restore {at('rita')} {backups}")
    assert site.subjects("rita") == ["Kept", "Lost"] and site.logs_in("rita")
    assert "Keller" in str(site.run(f"contact list {at('rita')}"))
    assert not (site.data / "restoring").exists()


def a_leaver_is_locked_answered_and_handed_over(site):
    site.add("leo", "lena", "client")
    site.run(f"group add {at('team')} {at('leo')} {at('lena')}")
    site.run(f"account leave {at('leo')} --forward {at('lena')} --reply 'Leo has left.' --hand-to {at('lena')}")

    site.submit("client", "client", "leo", "Order")
    site.gets("lena", "Order")
    site.gets("client", "Order")
    assert not site.logs_in("leo") and site.run(f"group show {at('team')}")["members"] == [at("lena")]
    assert status(site.imap("lena"), "Other Users/leo@example.org/INBOX") == "MESSAGES 1 UNSEEN 1"


def a_suspended_account_forwards_when_it_is_told_to(site):
    site.add("gone", "heir")
    site.run(f"account suspend {at('gone')}")
    site.run(f"forwarding set {at('gone')} {at('heir')} --no-copy")
    site.deliver("gone", "Passed on")
    site.gets("heir", "Passed on")


def the_old_name_logs_in_and_forwardings_follow(site):
    site.add("maiden", "fred", "frank")
    site.run(f"forwarding set {at('fred')} {at('maiden')}")
    site.run(f"account rename {at('maiden')} {at('married')} --keep-alias")
    site.submit("maiden", "maiden", "frank", "Old name")
    site.gets("frank", "Old name")

    site.run(f"account rename {at('married')} {at('again')}")
    site.deliver("fred", "Follows")
    site.gets("again", "Follows")


def a_break_in_is_shown_and_ended(site):
    site.add("vera", "thief")
    site.run(f"sieve put {at('vera')} own --activate", f'redirect "{at("thief")}";')
    site.run(f"forwarding set {at('vera')} {at('thief')}")
    app_password = site.run(f"account app-password add {at('vera')} stolen")["app_password"]
    cookie = site.http("POST", "/api/v1/session", {"address": at("vera"), "password": "secret"})[2]["set-cookie"].partition(";")[0]
    site.submit("vera", "vera", FRIEND, "Spam", ["HOLDFOR=3600"])
    assert "activate the script" in str(site.run(f"account history {at('vera')}"))

    kinds = {row["kind"] for row in site.run(f"account exposure {at('vera')}")}
    assert kinds == {"session", "app password", "queued mail", "forwarding", "script"}, kinds
    link = site.run(f"account secure {at('vera')}")["link"]

    assert not site.logs_in("vera") and not site.logs_in("vera", app_password)
    assert site.http("GET", "/api/v1/session", headers={"cookie": cookie})[0] == 401
    assert len(site.run(f"queue list --held --sender {at('vera')}")["items"]) == 1
    site.deliver("vera", "Private")
    site.gets("vera", "Private")
    assert site.subjects("thief") == []
    site.http("POST", "/api/v1/session/invitation", {"invitation": link.partition("=")[2], "password": STRONG})
    assert site.logs_in("vera", STRONG)


def fail2ban_finds_failed_logins_and_no_forged_address(site):
    forged = '"WARN a log-in was refused peer=203.0.113.9:1 x"'
    assert not site.logs_in("admin", "wrong")
    site.http("POST", "/api/v1/session", {"address": forged, "password": "wrong"})

    found = subprocess.run(["fail2ban-regex", "--out", "ip", site.log_path, FILTER], capture_output=True, text=True, check=True)
    assert len(found.stdout.split()) >= 2 and set(found.stdout.split()) == {"127.0.0.1"}, found.stdout


def the_store_is_whole(site):
    site.run("check store")


CHECKS = [
    an_imported_hash_is_replaced_at_the_first_login,
    an_invitation_takes_one_strong_password,
    a_spreadsheet_is_imported_once,
    a_group_shares_a_mailbox_and_sends,
    folders_are_shared_with_groups_and_with_anyone,
    addresses_of_all_kinds_reach_their_people,
    a_split_domain_and_a_backup_mx_know_their_recipients,
    senders_are_denied_at_each_level,
    scripts_of_the_server_run_and_failures_are_shown,
    a_deleted_account_comes_back_whole,
    expunged_mail_comes_back_once,
    one_account_is_restored_without_doubles,
    a_leaver_is_locked_answered_and_handed_over,
    a_suspended_account_forwards_when_it_is_told_to,
    the_old_name_logs_in_and_forwardings_follow,
    a_break_in_is_shown_and_ended,
    fail2ban_finds_failed_logins_and_no_forged_address,
    an_alias_has_thousands_of_members,
    a_nearly_full_mailbox_is_warned,
    the_store_is_whole,
]

SETTINGS = [
    "smtp.tag_separators=+_",
    'routes."split.example".host=localhost',
    'routes."split.example".relay=true',
    'routes."backup.example".host=localhost',
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        organisation = Organisation(sys.argv[1], directory, *SETTINGS)
        try:
            sys.exit(run_checks([it for it in CHECKS if it.__name__ in sys.argv[2:]] or CHECKS, organisation))
        finally:
            organisation.end()
