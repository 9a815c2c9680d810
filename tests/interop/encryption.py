#!/usr/bin/env python3
"""Encryption of mail: what is readable on disk and in backups, lost and rotated keys, restores, tenants, kills, and a cluster.

Usage: encryption.py PROGRAM. Object storage is in bucket.py.
"""

import concurrent.futures
import contextlib
import imaplib
import json
import os
import pathlib
import random
import secrets
import shutil
import smtplib
import string
import subprocess
import sys
import tempfile
import time

from server import PASSWORD, Server, own_loopback, run_checks, until

ALICE = "alice@example.org"


def noise(lines):
    """A body that no compression changes, so that it can be searched for in files."""
    return b"".join(b"x" + bytes(random.choices(range(14, 256), k=900)) + b"\r\n" for _ in range(lines))


def is_readable(body, content):
    return any(line[400:432] in content for line in body.split(b"\r\n")[-2::-40])


def files(*directories):
    return b"".join(path.read_bytes() for it in directories for path in pathlib.Path(it).rglob("*") if path.is_file())


class Site:
    """One server in a directory, whose master key is in the file `master`."""

    def __init__(self, program, name):
        self.program, self.name, self.server = program, os.path.abspath(name), None
        self.setting = f"encryption.master_key=file:{os.path.abspath('master')}"
        os.makedirs(name, exist_ok=True)

    def stop(self):
        if self.server:
            self.server.process.kill()
            self.server.process.wait()

    def restart(self, *accounts, settings=()):
        self.stop()
        self.server = Server(self.program, self.name, accounts, self.setting, *settings)
        return self

    @contextlib.contextmanager
    def locked(self, why):
        """Restarts the server, which waits for its key until the block provides it."""
        self.stop()
        log = pathlib.Path(self.name, "log")
        log.write_text("")
        with concurrent.futures.ThreadPoolExecutor() as threads:
            started = threads.submit(self.restart)
            until("it waits for the key", lambda: why in log.read_text())
            assert not started.done()
            yield
            started.result()

    def wait_until_encrypted(self):
        until("old data is encrypted", lambda: self.run("encryption", "status")["old_data"] == "encrypted")

    def command(self, *words):
        settings = [] if self.server and self.server.process.poll() is None else ["--set", self.setting]
        return [self.program, *words, "--json", "--data", f"{self.name}/data", *settings]

    def run(self, *words, input="", fails=None):
        done = subprocess.run(self.command(*words), input=input, capture_output=True, text=True, timeout=180)
        said = done.stdout + done.stderr
        assert (done.returncode != 0 and fails in said) if fails else done.returncode == 0, f"{words}: {said}"
        return json.loads(done.stdout or "null")

    def imap(self, account=ALICE):
        client = imaplib.IMAP4("127.0.0.1", self.server.ports["imap"], timeout=180)
        client.login(account, PASSWORD)
        client.select()
        return client

    def send(self, body, to=(ALICE,), head=b"Subject: test\r\n\r\n"):
        with smtplib.SMTP("127.0.0.1", self.server.ports["mx"], "client.example.net", timeout=180) as client:
            client.sendmail("bob@example.net", to, head + body, ["BODY=8BITMIME"])

    def is_ready(self):
        with smtplib.SMTP(timeout=180) as client:
            return client.connect("127.0.0.1", self.server.ports["mx"])[0] == 220

    def expect(self, *bodies, account=ALICE):
        client = self.imap(account)
        until("the mail is delivered", lambda: int(client.select()[1][0]) == len(bodies))
        result, data = client.fetch("1:*", "BODY.PEEK[TEXT]")
        assert result == "OK" and sorted(it[1] for it in data if isinstance(it, tuple)) == sorted(bodies), result


def new_master_key():
    pathlib.Path("master").write_text(key := secrets.token_hex())
    return key


OLD, SMALL, LARGE = noise(400), noise(3), noise(400)


def no_mail_is_readable_on_disk_and_in_backups(site):
    pathlib.Path("master").write_text("short")
    site.restart(ALICE).send(OLD)
    assert is_readable(OLD, files(site.name))
    site.run("encryption", "enable", fails="fewer than 32 characters")
    site.master = new_master_key()
    site.recovery = site.run("encryption", "enable")["recovery_key"]
    site.run("encryption", "enable", fails="on already")
    # Earlier versions refuse this format.
    assert pathlib.Path(site.name, "data/format").read_text().split()[-1] == "1105"
    site.send(SMALL)
    site.send(LARGE)
    site.expect(OLD, SMALL, LARGE)
    site.wait_until_encrypted()
    assert "decrypt it" in site.run("backup", os.path.abspath("backups"))["result"]
    site.run("backup", "verify", os.path.abspath("backups"))
    site.stop()
    for content in [files(site.name), files("backups")]:
        assert [is_readable(body, content) for body in (OLD, SMALL, LARGE)] == [False, False, False]
        assert site.master.encode() not in content and site.recovery.encode() not in content


def no_part_of_a_message_is_readable(site):
    marks = {name: "".join(random.choices(string.ascii_uppercase, k=30)) for name in "subject list field text filename attachment".split()}
    message = (
        "Subject: {subject}\nList-Id: <{list}>\nX-Other: {field}\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\n{text}\n--b\n"
        "Content-Type: application/octet-stream; name={filename}\n\n{attachment}\n--b--\n"
    )

    def readable(*directories):
        # In pieces, because the engine's compression may cut a mark.
        content = files(*directories)
        return {name for name, mark in marks.items() if any(mark[at : at + 10].encode() in content for at in (0, 10, 20))}

    site = site.other("marked").restart(ALICE, settings=["store.compression_level=0"])
    site.send(message.format(**marks).replace("\n", "\r\n").encode(), head=b"")
    client = site.imap()
    until("it is delivered", lambda: client.select()[1] == [b"1"])
    assert marks["text"] in str(client.fetch("1", "(PREVIEW BODYSTRUCTURE)"))
    site.run("mailbox", "reindex", ALICE)
    until("it is indexed", lambda: client.search(None, "BODY", marks["text"])[1] == [b"1"] and "text" in readable("marked/data/search"))
    assert readable("marked/data") == set(marks), readable("marked/data")
    site.run("encryption", "enable")
    site.wait_until_encrypted()
    site.run("mailbox", "reindex", ALICE)
    until("it is indexed again", lambda: list(pathlib.Path("marked/data/search").glob("*/0")))
    assert client.search(None, "BODY", marks["text"])[1] == [b"1"]
    site.run("backup", os.path.abspath("marked-backups"))
    site.stop()
    # Backups are compressed, so their content is searched in a restored store.
    site.other("marked-copy").run("restore", "marked-backups")
    assert not readable("marked/data", "marked-copy"), readable("marked/data", "marked-copy")


def the_server_waits_for_a_wrong_or_missing_key(site):
    for spoil, why in [(new_master_key, "not the key of this store"), (lambda: os.remove("master"), "not available")]:
        spoil()
        with site.locked(why):
            assert site.run("encryption", "status", fails=why)["state"] == "locked"
            site.run("check", "store", fails=why)
            site.run("backup", os.path.abspath("backups"), fails=why)
            pathlib.Path("master").write_text(site.master)
        site.expect(OLD, SMALL, LARGE)
    site.run("check", "store")


def salvage_needs_no_key(site):
    site.stop()
    os.rename("master", "away")
    assert site.run("salvage", "--to", os.path.abspath("salvaged/data"))["lost"] == []
    os.rename("away", "master")
    assert pathlib.Path("salvaged/data/format").read_text().split()[-1] == "1105"
    site.other("salvaged").restart().expect(OLD, SMALL, LARGE)


def the_master_key_is_rotated(site):
    site.restart().run("encryption", "rotate", fails="has not changed")
    new_master_key()
    assert site.run("encryption", "status", fails="run `encryption rotate`")["state"] == "on"
    site.run("encryption", "rotate")
    site.restart().expect(OLD, SMALL, LARGE)
    # After a restart that came too early.
    previous, _ = pathlib.Path("master").read_text(), new_master_key()
    with site.locked("not the key of this store"):
        site.run("encryption", "recover", input=site.master, fails="neither the recovery key nor")
        site.run("encryption", "recover", input=previous)
    site.expect(OLD, SMALL, LARGE)
    site.run("backup", os.path.abspath("backups"))


def the_oldest_backup_is_restored_with_the_newest_master_key_or_the_recovery_key(site):
    oldest = site.run("backup", "list", os.path.abspath("backups"))["items"][0]["name"]
    copy = site.other("with-master")
    assert "encrypted" not in copy.run("restore", "backups", "--name", oldest)["result"]
    copy.restart().expect(OLD, SMALL, LARGE)
    new_master_key()
    copy = site.other("with-recovery")
    assert "encryption recover" in copy.run("restore", "backups", "--name", oldest)["result"]
    copy.run("encryption", "recover", input=site.recovery)
    copy.restart().expect(OLD, SMALL, LARGE)


def the_erasure_of_one_recipients_tenant_leaves_the_mail_of_the_other(site):
    site, bob, carol = site.other("tenants").restart(ALICE), "bob@one.example", "carol@two.example"
    site.run("encryption", "enable")
    for tenant, account in [("one", bob), ("two", carol)]:
        site.run("tenant", "add", tenant)
        site.run("domain", "add", account.split("@")[1], "--tenant", tenant)
        site.run("account", "add", account, input=PASSWORD)
    site.run("alias", "add", "both@one.example", bob, carol)
    site.send(LARGE, ["both@one.example"])
    for account in (bob, carol):
        site.expect(LARGE, account=account)
    site.run("tenant", "delete", "one")
    site.run("tenant", "erase", "one")
    site.restart().expect(LARGE, account=carol)
    site.run("check", "store")


def a_kill_during_activation_loses_nothing(site):
    site, bodies = site.other("killed").restart(ALICE), []
    for wait in [0, 0.02, 0.05, 0.1, 0.3]:
        enabling = subprocess.Popen(site.command("encryption", "enable"), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(wait)
        site.send(body := noise(3))
        site.stop()
        enabling.wait()
        bodies.append(body)
        site.restart().expect(*bodies)
    if site.run("encryption", "status")["state"] == "off":
        site.run("encryption", "enable")
    # The first one may never have been printed.
    recovery = site.run("encryption", "recovery-key")["recovery_key"]
    new_master_key()
    with site.locked("not the key of this store"):
        site.run("encryption", "recover", input=recovery)
    site.expect(*bodies)


def nothing_is_readable_in_a_cluster(site):
    one, two = site.other("one").restart(ALICE), site.other("two")
    host = own_loopback()
    one.server.end()
    one.run("cluster", "init", "--name", "one", "--address", f"{host}:2480")
    token = one.restart().run("cluster", "token")["token"]
    two.run("cluster", "join", f"{host}:2480", token, "--name", "two", "--address", f"{host}:2481")
    two.restart()
    # A new node restarts itself to install its copy of the store, and has other ports then.
    until("it has the store", lambda: ALICE in subprocess.run(two.command("account", "list"), capture_output=True, text=True).stdout)
    two.restart()
    until("it takes mail", two.is_ready)
    two.send(OLD)
    assert is_readable(OLD, files(f"{one.name}/data/cluster"))
    one.run("encryption", "enable")
    until("the follower knows", lambda: two.run("encryption", "status")["state"] == "on")
    # The follower creates the key of the tenant.
    two.send(LARGE)
    one.send(SMALL)
    for node in (one, two):
        node.expect(OLD, SMALL, LARGE)
        node.wait_until_encrypted()
    for node in (one, two):
        node.stop()
        assert not any(is_readable(body, files(node.name)) for body in (OLD, SMALL, LARGE))
    two.setting = f"encryption.master_key=file:{os.path.abspath('later')}"
    one.restart()
    with two.locked("not available"):
        shutil.copy("master", "later")
    until("it has the key", two.is_ready)
    two.expect(OLD, SMALL, LARGE)


CHECKS = [
    no_mail_is_readable_on_disk_and_in_backups,
    no_part_of_a_message_is_readable,
    the_server_waits_for_a_wrong_or_missing_key,
    salvage_needs_no_key,
    the_master_key_is_rotated,
    the_oldest_backup_is_restored_with_the_newest_master_key_or_the_recovery_key,
    the_erasure_of_one_recipients_tenant_leaves_the_mail_of_the_other,
    a_kill_during_activation_loses_nothing,
    nothing_is_readable_in_a_cluster,
]


def main(program):
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        sites = [Site(program, "original")]
        Site.other = lambda _, name: sites.append(Site(program, name)) or sites[-1]
        try:
            return run_checks(CHECKS, sites[0])
        finally:
            for site in sites:
                site.stop()


if __name__ == "__main__":
    sys.exit(main(os.path.abspath(sys.argv[1])))
