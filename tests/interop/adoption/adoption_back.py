#!/usr/bin/env python3
"""Switches a site, lets its users work, and takes the way back. Dovecot may be 2.3 or 2.4.

Usage, as root: adoption_back.py PROGRAM [CHECK...]
"""

import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from adoption_rehearsal import is_old_site
from adoption_routing import mail_root
from adoption_sites import ALICE, BOB, FILE_USERS, VIRTUAL
from lib import ldap_servers, old_site
from lib.old_site import NextHop, count, deliver, imap, impossible, letter, password_of, run
from server import run_checks, until
from small_site import SmallSite, is_2_4

USERS_OF_2_4 = "".join(f"{role} passwd-file {{\npasswd_file_path = HERE/users\n}}\n" for role in ("passdb", "userdb"))
QUOTA_OF_2_3 = "mail_plugins = quota\nprotocol imap {\nmail_plugins = quota imap_quota\n}\n"
QUOTA_OF_2_3 += "plugin {\nquota = count:q\nquota_vsizes = yes\nquota_rule = *:messages=15\n}\n"
QUOTA_OF_2_4 = "mail_plugins {\nquota = yes\n}\nprotocol imap {\nmail_plugins {\nimap_quota = yes\n}\n}\n"
QUOTA_OF_2_4 += "quota q {\n}\nquota_message_count = 15\n"
# Angarium lists this address in Unicode.
HANS = "hans@xn--mller-kva.example"
# Its server is down until a check starts it.
BRANCH = "office@branch.example"
TRANSPORT = "transport_maps = inline:{ branch.example=smtp:[127.0.0.1]:2527 }\n"
FOLDERS = ["Work", "Work.2025", "Old", "Left", "Right", "Again"]


def start(site, dovecot=""):
    """Alice has four messages in her INBOX, and one in each other folder."""
    site.write("users", "".join(f"{who}:{{PLAIN}}{password_of(who)}::::::\n" for who in (ALICE, BOB, HANS)))
    databases = USERS_OF_2_4 + QUOTA_OF_2_4 if is_2_4() else FILE_USERS + QUOTA_OF_2_3
    namespace = "namespace inbox {\ninbox = yes\nseparator = .\n}\n"
    services = "pickup unix n - n 60 1 pickup\nflush unix n - n 1000? 0 flush\nretry unix - - n - - error\n"
    site.start(VIRTUAL.replace("example.org", "example.org xn--mller-kva.example") + TRANSPORT, databases + namespace + dovecot, services)

    with imap(ALICE) as client:
        for subject in "stays", "is flagged", "is moved", "is deleted":
            append(client, "INBOX", subject)
        for folder in FOLDERS:
            client.create(folder)
            client.subscribe(folder)
            append(client, folder, f"in {folder}")
    site.new.start_for(site)


def append(client, folder, subject, flags=""):
    assert client.append(folder, flags, "", letter(subject).encode())[0] == "OK"


def expunge(client, uid):
    client.uid("STORE", str(uid), "+FLAGS", r"(\Deleted)")
    client.expunge()


def subjects(address, folder):
    """By UID."""
    with imap(address) as client:
        messages = old_site.content(client, folder)["messages"]
    return {uid: message["text"].partition(b"Subject: ")[2].partition(b"\r")[0].decode() for uid, message in messages.items()}


def caches(address):
    with imap(address) as client:
        folders = {folder: old_site.content(client, folder) for folder in old_site.folders(client)}
        subscribed = {name for name, attributes in old_site.names(client.lsub()[1]).items() if "\\Noselect" not in attributes}
    return {"folders": folders, "subscribed": subscribed & folders.keys()}


def all_subjects():
    return {(who, folder): sorted(subjects(who, folder).values()) for who in (ALICE, BOB) for folder in caches(who)["folders"]}


def highest_modseq(address):
    with imap(address) as client:
        return int(client.status("INBOX", "(HIGHESTMODSEQ)")[1][0].split()[-1].strip(b")"))


def work(site):
    """What users do after the switch. Alice ends with more messages than Dovecot's quota allows."""
    site.new.run(f"account limit {ALICE} --messages none")
    with imap(ALICE) as client:
        client.select()
        for subject in "is new", "is new and deleted", "is new, too":
            append(client, "INBOX", subject, r"(\Seen label)")
        client.uid("STORE", "2", "+FLAGS", r"(\Flagged urgent)")
        expunge(client, 4)
        expunge(client, 6)
        client.uid("STORE", "1", "+FLAGS", r"(\Deleted)")

        client.rename("Work", "Jobs")
        client.delete("Old")
        client.create("Gr&APw-n")
        client.subscribe("Gr&APw-n")
        client.uid("MOVE", "3", "Gr&APw-n")
        for number in range(7):
            append(client, "Jobs", f"job {number}")
    site.expect_mail({BOB: [BOB]})


def back(site, *options, fails=False):
    return site.new.ask("adopt", *site.options, "--back", *options, fails=fails)


def details(outcome):
    return {item["name"]: item["detail"] for item in outcome["items"]}


def users_find_all_as_they_left_it(program):
    with SmallSite(program) as site:
        start(site)
        assert "no way back" in run(*site.new.command("adopt", *site.options, "--back"), fails=True) and is_old_site()
        site.plan("--switch")
        work(site)
        deliver(BRANCH, "waits", ALICE, source="127.0.0.1")
        until("a failed attempt", lambda: [row for row in site.new.run("queue list")["items"] if row["state"] != "due"], 30)
        before = {address: (caches(address), old_site.unique_ids(address)) for address in (ALICE, BOB)}
        modseq = highest_modseq(ALICE)
        idle = imap(ALICE)
        site.new.run(f"account suspend {BOB}")
        site.new.run("queue hold --older-than 0s")

        assert impossible(back(site, fails=True)) == ["queue:hold"] and idle.noop()[0] == "OK"
        site.new.run("queue release --older-than 0s")
        outcome = back(site)

        assert is_old_site() and idle.sock.recv(100)[:5] in (b"* BYE", b"")
        for address, (seen, unique_ids) in before.items():
            old_site.assert_same(seen, caches(address), address)
            assert old_site.unique_ids(address) == unique_ids, address
        assert highest_modseq(ALICE) > modseq
        assert "suspended" in details(outcome)[f"user:{BOB}"]
        assert "passwords" in details(outcome) and not site.new.run(f"account app-password list {ALICE}")

        assert not site.new.run("queue list")["items"]
        with contextlib.closing(NextHop(2527)) as hop:
            until("the queued message", lambda: site.run_postfix("postqueue", "-f") is not None and hop.taken, 60)
            assert hop.gets("waits")[0] == [BRANCH]

        # Users work on the old site now, so no further run may change their mail.
        with imap(ALICE) as client:
            client.select()
            expunge(client, 5)
        back(site)
        assert (inbox := subjects(ALICE, "INBOX")) == {2: "is flagged", 7: "is new, too"}, inbox
        assert "has gone back" in run(*site.new.command("adopt", *site.options, "--switch"), fails=True) and is_old_site()

        site.new.stop()
        shutil.rmtree(site.new.directory / "data")
        site.new.start()
        # Alice is above Dovecot's quota. That is named, but it is no loss, and costs her no message.
        site.plan("--copy")
        switched = details(site.plan("--switch"))
        assert "is full" in switched[f"routing:{ALICE}"]
        assert not is_old_site() and count(ALICE, "is new, too") == 1


def it_can_be_killed_again_and_again(program):
    with SmallSite(program) as site:
        start(site, "mail_driver = mdbox\n" if is_2_4() else "mail_location = mdbox:~/mdbox\n")
        site.plan("--switch")
        work(site)
        before = caches(ALICE)

        # A run is killed when doveadm has changed a folder's numbers or the quota. Later runs get further, until one gets through.
        calls = site.directory / "calls"
        killer = f'case "$*" in *" update "* | *recalc*) echo >>{calls}; [ "$(wc -l <{calls})" -lt "$LAST" ] || kill -9 $PPID;; esac'
        site.write("bin/doveadm", f'#!/bin/sh\n{shutil.which("doveadm")} "$@"\nstatus=$?\n{killer}\nexit $status\n').chmod(0o755)
        for last in itertools.count(1):
            calls.write_text("")
            environment = os.environ | {"PATH": f"{site.directory}/bin:{os.environ['PATH']}", "LAST": str(1 + last // 6)}
            command = site.new.command("adopt", *site.options, "--back")
            done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
            if done.returncode != -9:
                break

        assert done.returncode == 0 and last > 5, (last, done)
        assert f"pop3:{ALICE}" in done.stdout
        old_site.assert_same(before, caches(ALICE))


def mail_that_angarium_never_had_stays(program):
    with SmallSite(program) as site:
        start(site)
        maildir = site.directory / "mail/alice/Maildir"
        [unreadable] = (maildir / ".Work").glob("[cn]*/*")
        unreadable.chmod(0)
        site.plan("--switch", f"--waive=mail:{ALICE}/*")
        site.expect_mail({HANS: [HANS]})
        unreadable.chmod(0o600)

        for folder in "", ".Old":
            path = site.write(f"mail/alice/Maildir/{folder}/new/1700000000.late", letter("came there later").replace("\r", ""))
            os.chown(path, 65534, 65534)

        with imap(ALICE) as client:
            append(client, "INBOX", "is new")
            for folder in "Old", "Again":
                client.delete(folder)
            client.create("Again")
            append(client, "Again", "begins again")
            for old, new in ("Left", "Middle"), ("Right", "Left"), ("Middle", "Right"):
                client.rename(old, new)
        back(site)

        assert list(subjects(ALICE, "Work").values()) == ["in Work"] and len(subjects(HANS, "INBOX")) == 1
        assert list(subjects(ALICE, "Old").values()) == ["came there later"]
        for folder, subject in {"Left": "in Right", "Right": "in Left", "Again": "begins again"}.items():
            assert list(subjects(ALICE, folder).values()) == [subject], folder
        # Both servers have used the UID 5, so no client may keep what it has under that number.
        inbox = subjects(ALICE, "INBOX")
        assert 5 not in inbox and sorted(inbox[uid] for uid in inbox if uid > 5) == ["came there later", "is new"], inbox


def angarium_serves_on_if_mail_cannot_go_back(program):
    with SmallSite(program) as site:
        start(site)
        site.plan("--switch")
        work(site)
        site.new.run("account add new@example.org", "new-secret-of-some-length\n")
        deliver("new@example.org", "has no user")
        until("its delivery", lambda: site.new.run("account show new@example.org")["messages"])

        text = run(*site.new.command("adopt", *site.options, "--back", "--waive=*"), fails=True)
        assert "copy:new@example.org" in text and "--waive copy:" not in text and "closing" not in text

        unwritable = site.directory / "mail/alice/Maildir/tmp"
        unwritable.chmod(0o500)
        outcome = back(site, "--waive=copy:new@example.org", fails=True)
        assert any(name.startswith(f"mail:{ALICE}/INBOX") for name in impossible(outcome)), outcome
        assert not is_old_site() and len(list(unwritable.parent.glob("[cn]*/*"))) == 4
        site.expect_mail({BOB: [BOB]})
        assert "--back completes it" in run(*site.new.command("adopt", *site.options, "--switch"), fails=True)

        unwritable.chmod(0o700)
        before = all_subjects()
        back(site, "--waive=copy:new@example.org")
        assert is_old_site() and all_subjects() == before


def nobody_gets_the_mail_of_another(program):
    carol, erin, robert, root = "carol@example.org", "erin@example.org", "robert@example.org", "root@mail.example.org"
    with SmallSite(program) as site:
        site.write("users", "".join(f"{who}:{{PLAIN}}{password_of(who)}::::::\n" for who in (ALICE, BOB, carol, erin)))
        main = "mydestination =\nvirtual_mailbox_domains = example.org, mail.example.org\n"
        main += f"virtual_alias_maps = inline:{{ @mail.example.org={ALICE} }}\n"
        site.start(main, USERS_OF_2_4 if is_2_4() else FILE_USERS, "pickup unix n - n 60 1 pickup\n")
        plan = site.switch()
        assert "named for root" in plan[f"routing:{root}"] and "alias add" not in plan[f"routing:{root}"]

        site.new.run(f"account delete {carol}")
        site.new.run(f"account delete {erin} --now")
        site.new.run(f"account add {erin}", password_of(erin) + "\n")
        site.expect_mail({BOB: [BOB], erin: [erin]})
        before = list(subjects(BOB, "INBOX").values())
        site.new.run(f"account rename {BOB} {robert}")
        mail_root(site)

        (site.directory / "sendmail.sock.spool/unfinished").write_text("")

        losses = [f"copy:{erin}", f"deleted:{carol}", "queue:root", "queue:sendmail"]
        assert impossible(outcome := back(site, fails=True)) == losses, outcome
        outcome = back(site, *(f"--waive={name}" for name in losses))

        assert is_old_site() and robert in details(outcome)[f"user:{BOB}"] and "for good" in details(outcome)[f"user:{erin}"]
        assert list(subjects(BOB, "INBOX").values()) == before and not subjects(erin, "INBOX")
        assert [row["address"] for row in site.new.run("queue list")["items"]] == [root]


CHECKS = [
    users_find_all_as_they_left_it,
    it_can_be_killed_again_and_again,
    mail_that_angarium_never_had_stays,
    angarium_serves_on_if_mail_cannot_go_back,
    nobody_gets_the_mail_of_another,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], os.path.abspath(sys.argv[1])))
