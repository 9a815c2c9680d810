#!/usr/bin/env python3
"""A server is lost, and comes back by the commands of docs/operate/lost-server.md; and `setup` is run again with other options.

tests/interop/deployment/lost_server.py target/debug/angarium [CHECK...]
"""

import contextlib
import http.server
import imaplib
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import sys
import threading
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from internet import GATEWAY, MACHINE, NAME_SERVER, PEER, Internet, certify, run, write
from machine import ALICE, CONFIG, HOST, PROGRAM, angarium, empty_machine, exchange_mail, main, not_working, receive_mail, serving, setup
from publishing import AT_BIND, SYSTEMCTL, certificate_of, kill_server, published, with_systemd
from server import PASSWORD, until
from terminal import Terminal

CHECKOUT = pathlib.Path(__file__).resolve().parents[3]
MANUAL = (CHECKOUT / "docs/operate/lost-server.md").read_text()
DATA, BACKUPS = pathlib.Path("/var/lib/angarium"), pathlib.Path("/var/backups/angarium/store")
TOKEN = pathlib.Path("/etc/angarium/dns-token")
OLD_ADDRESS = "192.0.2.11"

# This script stands in for the package, which packages.py tests. The script makes the user and the directories of the postinst.
APT = """#!/bin/sh -e
grep -q ^angarium: /etc/passwd || echo angarium:x:64025:64025::/var/lib/angarium:/bin/false >>/etc/passwd
grep -q ^angarium: /etc/group || echo angarium:x:64025: >>/etc/group
install -d -m 700 -o angarium -g angarium /var/lib/angarium /var/backups/angarium
install -d -m 3733 -o angarium -g angarium /var/spool/angarium
"""


def follow(heading: str, status: int = 0) -> str:
    """Runs the first commands below a heading of the manual, as they stand there."""
    commands = re.search(rf"## {heading}\n.*?```sh\n(.*?)```", MANUAL, re.S)[1]
    path = f"{os.getcwd()}/bin:{os.environ['PATH']}"
    done = subprocess.run(["sh", "-ec", commands], env=os.environ | {"PATH": path}, input="", capture_output=True, text=True, timeout=900)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout


def lose_machine() -> None:
    for directory in CONFIG.parent, DATA, BACKUPS.parent:
        shutil.rmtree(directory, ignore_errors=True)


@contextlib.contextmanager
def with_package(internet: Internet, *records: str):
    shutil.rmtree("bin", ignore_errors=True)
    os.mkdir("bin")
    os.symlink(PROGRAM, "bin/angarium")
    write("bin/apt", APT).chmod(0o755)
    users = {path: path.read_text() for path in map(pathlib.Path, ["/etc/passwd", "/etc/group"])}

    with empty_machine(internet, *records), contextlib.ExitStack() as stack:
        for place in "/mnt", "/srv", "/var/backups", "/var/spool":
            run(f"mount -t tmpfs -o mode=755 none {place}")
            stack.callback(run, f"umount --lazy {place}")
        for path, text in users.items():
            stack.callback(path.write_text, text)
        run("mkdir /mnt/copy /mnt/keys")
        run("bin/apt")
        yield


def set_address(address: str) -> None:
    run("ip -batch -", f"address flush dev uplink scope global\naddress add {address}/24 dev uplink\nroute replace default via {GATEWAY}\n")


@contextlib.contextmanager
def inbox():
    with imaplib.IMAP4_SSL(HOST, ssl_context=ssl.create_default_context(cafile="roots.pem")) as client:
        client.login(ALICE, PASSWORD)
        client.select()
        yield client


def setting(key: str) -> str:
    rows = map(json.loads, angarium(f"check config --config {CONFIG} --explain=json").splitlines())
    return str(next(row for row in rows if row.get("key") == key)["value"])


@contextlib.contextmanager
def server_at_old_address(internet: Internet):
    """A running server from the package, which has published its records."""
    run("nsupdate -v", f"server {NAME_SERVER}\nadd 11.2.0.192.in-addr.arpa. 300 PTR {HOST}.\nsend\n")
    with with_package(internet), with_systemd(), contextlib.ExitStack() as stack:
        write("/run/bin/systemctl", SYSTEMCTL.replace(" serve ", " serve --user angarium "))
        shutil.chown("/run/angarium", "angarium")
        set_address(OLD_ADDRESS)
        stack.callback(set_address, MACHINE)

        run("cp tsig.key /mnt/keys/dns-token")
        run(f"install -D -m 400 -o angarium tsig.key {TOKEN}")
        angarium(f"setup --domain example.org --account alice {AT_BIND.replace('tsig.key', str(TOKEN))}")
        yield


def the_manual_leads_to_mail_at_a_new_address(internet: Internet) -> None:
    with server_at_old_address(internet):
        angarium("setting set smtp.max_recipients 177")
        internet.expire_caches()
        with inbox() as client:
            client.append("INBOX", None, None, b"Subject: From before\r\n\r\nKept\r\n")
        assert published(HOST, "A") == [OLD_ADDRESS]

        assert str(TOKEN) in follow("Before it happens")
        secret = re.search(r'secret "(.*)"', TOKEN.read_text())[1].encode()
        assert not any(secret in path.read_bytes() for path in BACKUPS.rglob("*") if path.is_file())

        kill_server()
        lose_machine()
        set_address(MACHINE)
        assert "no check has failed" in follow("On the new machine")

        assert published(HOST, "A") == [MACHINE]
        assert "# Mail from your users." in CONFIG.read_text()
        assert run(f"find {DATA} {BACKUPS} ! -user angarium") == ""
        internet.expire_caches()
        assert not_working(None) == [], not_working(None)
        with inbox() as client:
            assert b"From before" in client.fetch("1", "BODY[]")[1][0][1]
        exchange_mail(internet, MACHINE)

        # A second run at the same address changes nothing, and the nightly backup goes on.
        records = internet.records()
        assert "was restored before" in angarium(f"setup --restore {BACKUPS}") and internet.records() == records
        assert setting("smtp.max_recipients") == "177"
        angarium(f"backup {BACKUPS} --keep 1")
        assert len(list(BACKUPS.glob("configuration/*"))) == 1


def what_is_missing_is_named(internet: Internet) -> None:
    restore = "setup --no-start --restore /mnt/copy/store"
    with with_package(internet):
        recovery_key = re.search(r"\b[0-9A-Z]{4,}(-[0-9A-Z]{4,}){3,}\b", setup("--encrypt --heartbeat https://example.net/token"), re.I)[0]
        master_key = pathlib.Path("/etc/angarium/master-key").read_text().strip()
        CONFIG.write_text(CONFIG.read_text().replace("0.0.0.0:993", f"{OLD_ADDRESS}:993"))
        follow("Before it happens")
        assert not any(master_key.encode() in path.read_bytes() for path in BACKUPS.rglob("*") if path.is_file())
        lose_machine()
        run("bin/apt")
        run("chown -R root: /mnt/copy")

        said = angarium(restore, 1)
        assert all(part in said for part in ["master-key", "heartbeat.url", f"does not have {OLD_ADDRESS}"]), said
        assert not list(DATA.iterdir())
        CONFIG.write_text(CONFIG.read_text().replace(OLD_ADDRESS, "0.0.0.0"))
        write("/etc/angarium/master-key", "0123456789abcdef" * 4).chmod(0o400)

        # Only files that lie with the configuration are given to the server.
        url = write("/mnt/keys/heartbeat.url", "https://example.net/token")
        url.chmod(0o400)
        os.symlink(url, "/etc/angarium/heartbeat.url")
        assert "cannot read /etc/angarium/heartbeat.url" in angarium(restore, 1) and url.owner() == "root"
        run(f"cp --remove-destination {url} /etc/angarium/")
        run(f"chmod go= {CONFIG.parent} {CONFIG}")

        with subprocess.Popen([PROGRAM, *restore.split()], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as killed:
            while not list(DATA.iterdir()):
                assert killed.poll() is None
            killed.kill()
        assert "encryption recover" in angarium(restore, 1)
        run(f"{PROGRAM} encryption recover", recovery_key)
        assert "DNS was not changed" in angarium(restore)
        run(f"setpriv --reuid=angarium --regid=angarium --clear-groups cat {CONFIG} /etc/angarium/heartbeat.url")
        assert ALICE in angarium("account list") and run("find /mnt/copy ! -user root") == ""


def a_live_server_keeps_its_mail(internet: Internet) -> None:
    """Postfix stands in for the old server."""
    restore = "setup --no-start --restore /mnt/copy/store"
    with with_package(internet, f"add {HOST}. A {PEER}"):
        certify("own", f"DNS:{HOST}")
        os.chmod("own.key", 0o644)
        setup("--certificate own.pem --key own.key")
        follow("Before it happens")
        assert "has a store that is not from backup" in angarium(f"{restore} --mx", 1)
        lose_machine()

        assert f"still answers as {HOST} at {PEER}" in angarium(restore, 1) and not DATA.exists()
        angarium(f"{restore} --mx")
        with serving():
            assert f"{HOST} still leads to {PEER}" in angarium(f"{restore} --mx", 1)


def ended_access_is_counted_or_stays_ended(internet: Internet) -> None:
    restore = "setup --no-start --restore /mnt/copy/store"
    with with_package(internet):
        setup()
        follow("Before it happens")
        angarium(f"account suspend {ALICE}")
        run(f"cp -a {DATA} /mnt/rescued")
        lose_machine()

        said = angarium(restore)
        assert f"there is no {DATA}.old" in said and "passwords\t1\taccount password ADDRESS" in said, said
        lose_machine()

        assert "nothing was restored" in angarium(f"{restore} --newer /mnt/copy", 1)
        assert f"account resume {ALICE}" in angarium(f"{restore} --newer /mnt/rescued")
        angarium(f"account resume {ALICE}")


def backups_without_a_usable_configuration(internet: Internet) -> None:
    with with_package(internet):
        setup()
        follow("Before it happens")
        lose_machine()
        run("bin/apt")

        assert "setup --restore" in angarium("restore /mnt/copy/store", 1) and not os.path.exists("angarium-data")
        [file] = pathlib.Path("/mnt/copy/store").glob("configuration/*/angarium.toml")
        file.write_text(file.read_text()[:200])
        assert "damaged" in angarium("setup --no-start --restore /mnt/copy/store", 1) and not CONFIG.exists()
        assert "the configuration is damaged" in angarium(f"restore /mnt/copy/store --data {DATA}", 1)
        assert ALICE in angarium(f"account list --data {DATA}")
        assert "the configuration is damaged" in angarium(f"backup verify /mnt/copy/store --data {DATA}", 1)

        lose_machine()
        run("bin/apt")
        shutil.copytree(CHECKOUT / "tests/stored/version-1/backup", "/mnt/old")
        assert "--domain" in angarium("setup --no-start --restore /mnt/old", 1)
        angarium("setup --no-start --restore /mnt/old --domain example.org")
        assert ALICE in angarium("account list")


def the_newest_backup_is_chosen(internet: Internet) -> None:
    [faketime] = pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    store = "/mnt/copy/store"
    restore = f"setup --no-start --restore {store}"

    def back_up() -> str:
        return re.search(r"backup (\d+-\d+)", angarium(f"backup {store}"))[1]

    with with_package(internet):
        setup()
        shutil.chown("/mnt/copy", "angarium")
        with mock.patch.dict(os.environ, LD_PRELOAD=str(faketime), FAKETIME="+365d", FAKETIME_DONT_FAKE_MONOTONIC="1"):
            misdated = back_up()
        angarium("account add bob@example.org")
        with_bob = back_up()

        # Pruning keeps only the backup that it has just taken, although the misdated backup seems newer.
        run(f"cp -a {store} /mnt/pruned")
        taken = re.search(r"backup (\d+-\d+)", angarium("backup /mnt/pruned --keep 1"))[1]
        assert os.listdir("/mnt/pruned/manifests") == [taken]

        lose_machine()
        assert f"has them: {store}" in angarium("setup --restore /mnt/copy", 1)
        assert f"has them: {store}" in angarium("restore /mnt/copy --data /mnt/data", 1)
        for command in f"restore {store} --data /mnt/data", restore:
            said = angarium(command)
            assert f"restore backup {with_bob} " in said and f"{misdated} was passed over" in said, said
        assert "bob@example.org" in angarium("account list")

        # The store goes back to an older backup, so its next backup has a lower sequence, and yet is the newest.
        run(f"chown -R angarium: {store}")
        for name in "carol", "dave", "erin":
            angarium(f"account add {name}@example.org")
        abandoned = back_up()
        lose_machine()
        angarium(f"{restore} --backup {with_bob}")
        newest = back_up()

        lose_machine()
        assert f"restore backup {newest} " in angarium(restore)

        # Earlier versions have not recorded the order, so their backups leave a doubt.
        lose_machine()
        os.remove(f"{store}/order")
        said = angarium(restore, 1)
        assert abandoned in said and newest in said and "--backup" in said and not CONFIG.exists(), said
        said = angarium(f"restore {store} --data /mnt/other")
        assert f"restore backup {newest} " in said and f"{abandoned} has the highest sequence" in said, said

        write(f"/mnt/pruned/manifests/{int(taken.split('-')[0]) + 1:016}-99999", "damaged")
        assert f"--backup {taken}" in angarium("setup --no-start --restore /mnt/pruned", 1) and not CONFIG.exists()


def an_incomplete_copy_is_noticed(internet: Internet) -> None:
    store = pathlib.Path("/mnt/copy/store")
    restore = f"setup --no-start --restore {store}"
    with with_package(internet):
        setup()
        follow("Before it happens")
        angarium("account add bob@example.org")
        follow("Before it happens")
        older, newer = sorted(os.listdir(store / "manifests"))
        lose_machine()

        # The copy was interrupted before the newest manifest.
        (store / "manifests" / newer).unlink()
        warning = f"the newer backup {newer} is damaged, or was not copied completely"
        said = angarium(restore, 1)
        assert warning in said and f"--backup {older}" in said and not CONFIG.exists(), said
        said = angarium(f"restore {store} --data /mnt/first")
        assert warning in said and f"restore backup {older} " in said and " ago, at " in said, said
        assert warning in angarium(f"backup verify {store} --data /mnt/first")
        assert warning not in angarium(f"restore {store} --name {older} --data /mnt/second")

        # Only segments are left of the newest backup, as of a backup that was stopped.
        shutil.rmtree(store / "configuration" / newer)
        said = angarium(restore)
        assert "a newer backup may be missing" in said and f"Backup {older} of {HOST} was taken " in said, said


def a_backup_does_not_choose_the_data_directory(internet: Internet) -> None:
    restore = "setup --no-start --restore /mnt/copy/store"
    with with_package(internet):
        setup()
        run(f"cp -a {DATA} /srv/mail")
        CONFIG.write_text(CONFIG.read_text().replace(str(DATA), "/srv/mail"))
        follow("Before it happens")
        lose_machine()
        shutil.rmtree("/srv/mail")

        [saved] = pathlib.Path("/mnt/copy/store").glob("configuration/*/angarium.toml")
        assert f"Read {saved}" in angarium(restore, 1)
        assert not CONFIG.exists() and not os.path.exists("/srv/mail")

        run(f"install -D -m 640 {saved} {CONFIG}")
        angarium(restore)
        assert os.path.exists("/srv/mail/format") and ALICE in angarium("account list")


def a_stored_configuration_is_restored(internet: Internet) -> None:
    with with_package(internet):
        run(f"tar -xzf {CHECKOUT}/tests/stored/format-5/configured.tar.gz -C /mnt/copy")
        restore = "setup --no-start --restore /mnt/copy/backup"

        [saved] = pathlib.Path("/mnt/copy/backup").glob("configuration/*/angarium.toml")
        assert f"Read {saved}" in angarium(restore, 1)
        run(f"install -D -m 640 {saved} {CONFIG}")

        assert "/srv/heartbeat.url" in angarium(restore, 1)
        write("/srv/heartbeat.url", "https://example.net/token")
        said = angarium(restore)
        [warnings] = re.findall(r".*warning.*\n(?:\t.*\n)*", said)
        assert warnings.count("\n") == 1 and "roles are as in the backup" in warnings, said

        assert "# A remark of the operator." in CONFIG.read_text()
        assert setting("smtp.max_recipients") == "177"
        assert ALICE in angarium("account list")


def a_bucket_that_refuses_is_named(internet: Internet) -> None:
    class Refusal(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_error(403)

        do_PUT = do_GET

    restore = "setup --no-start --restore /mnt/copy/store"
    with with_package(internet), http.server.HTTPServer(("127.0.0.1", 0), Refusal) as bucket:
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        setup()
        secret = write("/mnt/keys/bucket", "secret")
        section = f'[bucket]\nurl = "http://127.0.0.1:{bucket.server_port}/mail"\naccess_key = "test"\nsecret_key = "file:{secret}"\n'
        CONFIG.write_text(CONFIG.read_text() + section)
        shutil.chown("/mnt/copy", "angarium")
        angarium("backup /mnt/copy/store --records-only")
        lose_machine()

        angarium(restore)
        with serving():
            until("the server has tried the bucket", lambda: "403" in angarium("bucket status", None))
            assert "the server cannot use its bucket" in angarium(restore, 1)
        bucket.shutdown()


def the_address_of_a_lost_node_is_named(internet: Internet) -> None:
    with with_package(internet):
        setup()
        follow("Before it happens")
        shutil.rmtree(DATA)
        sections = f'[store]\npostgres = "postgresql://angarium@127.0.0.1/mail"\n[cluster]\naddress = "{OLD_ADDRESS}:2480"\n'
        CONFIG.write_text(CONFIG.read_text() + sections)

        said = angarium("setup --no-start --restore /mnt/copy/store", 1)
        assert f"cluster.bind: this machine does not have {OLD_ADDRESS}" in said, said


def a_backup_from_before_a_rename(internet: Internet) -> None:
    later_name = "mx1.example.org"
    with server_at_old_address(internet):
        follow("Before it happens")

        CONFIG.write_text(CONFIG.read_text().replace(f'hostname = "{HOST}"', f'hostname = "{later_name}"'))
        angarium("reload")
        angarium("domain publish example.org")
        until("the later name has an MX record", lambda: f"10 {later_name}." in published("example.org", "MX"))

        kill_server()
        lose_machine()
        set_address(MACHINE)
        internet.expire_caches()
        follow("On the new machine", 1)
        assert published(later_name, "A") == [OLD_ADDRESS]

        follow("A backup from before a rename")
        assert published(later_name, "A") == published(HOST, "A") == [MACHINE]
        until("the later name has a certificate", lambda: certificate_of(later_name)["state"] == "valid")
        internet.expire_caches()
        receive_mail(internet)


def a_second_run_applies_its_options(internet: Internet) -> None:
    with empty_machine(internet):
        assert "not a full host name" in setup("--hostname mail-server", 1) and not CONFIG.exists()
        setup("--hostname mial.example.org --name Alcie --alert-address wrong@example.net")
        CONFIG.write_text(CONFIG.read_text() + "# A remark of the operator.\n")

        certify("own", f"DNS:{HOST}")
        options = f"--hostname {HOST} --name Alice --alert-address carol@example.net --heartbeat https://example.net/token"
        options += " --certificate own.pem --key own.key --dns-list sem --proxy nginx --smart-host mx.example.net"
        setup(f"{options} --encrypt")
        assert "done: " not in setup(f"{options} --encrypt")
        for key, value in {
            "server.hostname": HOST,
            "notify.outside.to": "carol@example.net",
            "alerts.heartbeat": "file:/etc/angarium/heartbeat.url",
            "tls.key": os.path.abspath("own.key"),
            "acme.enabled": "False",
            "dns_lists.sem.points": "3",
            "web.url": f"https://{HOST}/",
        }.items():
            assert setting(key) == value, (key, setting(key))
        assert json.loads(angarium(f"account show {ALICE} --json"))["name"] == "Alice"
        assert json.loads(angarium("encryption status --json"))["state"] == "on"
        assert "A remark of the operator" in CONFIG.read_text() and "example.net/token" not in CONFIG.read_text()

        setup(f"--smart-host mx.example.net:25 --smart-host-spf ip4:{PEER}")
        assert "was not added" in setup("--smart-host mx.example.net:588", 1) and setting('routes."*".port') == "25"
        with internet.changed(f"add {HOST}. A {MACHINE}"):
            assert "--hostname was not applied" in setup("--hostname other.example.org", 1)


def a_second_run_corrects_the_dns_provider(internet: Internet) -> None:
    command = f"setup --no-start --domain team.example.org --account alice {AT_BIND}"
    with empty_machine(internet):
        setup()
        wrong = f'\n[dns_providers.rfc2136]\nkind = "rfc2136"\nzones = ["team.example.org"]\nserver = "{PEER}:53"\nttl = "7m"\n'
        CONFIG.write_text(CONFIG.read_text() + wrong + f'secret = "file:{os.getcwd()}/tsig.key"\n')

        assert "is not in the zone" in angarium(f"{command} --dns-zone example.net", 1)
        assert "the default domain stays example.org" in angarium(f"{command} --dns-zone example.org")
        assert published("team.example.org", "MX") == [f"10 {HOST}."]
        assert setting("dns_providers.rfc2136.ttl") == "7m"
        assert "the DNS provider of team.example.org exists" in angarium(command)


def the_dialogue_repeats_a_question_after_a_wrong_answer(internet: Internet) -> None:
    with empty_machine(internet), Terminal(f"{PROGRAM} setup --no-start") as terminal, socket.create_server(("", 443)):
        for question, *answers in [
            ("Mail domain: ", "", "no domain", "example.org"),
            ("First account: ", "a b", "alice"),
            ("(yes, no) [no]: ", "perhaps", ""),
            ("traefik): ", "iis", "nginx"),
            (f"[{HOST}]: ", "mail-server", ""),
            ("lists to use [none]: ", "other", ""),
            ("another mail server [none]: ", "bob@example.org", "carol@example.net"),
            ("is down [none]: ", "example.net/token", "https://example.net/token"),
            ("Full name [none]: ", "Alice"),
        ]:
            for answer in answers:
                terminal.answer(question, answer)
        for first, second in ("mistyped", PASSWORD), (PASSWORD, PASSWORD):
            terminal.answer_hidden("password: ", first)
            terminal.answer_hidden("the same again: ", second)
        terminal.answer("greeted [none]: ", "")
        terminal.finish()

        assert "the passwords differ" in terminal.shown and "mistyped" not in terminal.shown
        assert setting("notify.outside.to") == "carol@example.net"
        assert pathlib.Path("/etc/angarium/heartbeat.url").read_text() == "https://example.net/token\n"
        with serving(), until("IMAP answers", lambda: imaplib.IMAP4_SSL(MACHINE, ssl_context=ssl._create_unverified_context())) as client:
            client.login(ALICE, PASSWORD)


CHECKS = [
    the_manual_leads_to_mail_at_a_new_address,
    what_is_missing_is_named,
    a_live_server_keeps_its_mail,
    ended_access_is_counted_or_stays_ended,
    backups_without_a_usable_configuration,
    the_newest_backup_is_chosen,
    an_incomplete_copy_is_noticed,
    a_backup_does_not_choose_the_data_directory,
    a_stored_configuration_is_restored,
    a_bucket_that_refuses_is_named,
    the_address_of_a_lost_node_is_named,
    a_backup_from_before_a_rename,
    a_second_run_applies_its_options,
    a_second_run_corrects_the_dns_provider,
    the_dialogue_repeats_a_question_after_a_wrong_answer,
]

if __name__ == "__main__":
    sys.exit(main(CHECKS))
