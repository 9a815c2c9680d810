#!/usr/bin/env python3
"""The store in PostgreSQL: moving in and out, TLS, databases that are refused, and outages.

Usage: postgres.py PROGRAM
"""

import base64
import contextlib
import gzip
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import PORT, Postgres
from lib.database_node import ALICE, Alerts, Node, smtp_code
from lib.relay import Relay
from server import run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
STORED = pathlib.Path(__file__).resolve().parents[2] / "stored"
LARGE = base64.encodebytes(random.randbytes(1_500_000)).decode()


def started(url, *settings):
    node = Node(PROGRAM, url, *settings)
    node.shell("account", "add", ALICE)
    return node.start()


def encrypted_mail_moves_in_and_out_with_its_uids(postgres):
    pathlib.Path("key").write_text("a master key that only tests ever use")
    key = f"encryption.master_key=file:{os.getcwd()}/key"
    with started(None, key) as old:
        old.shell("encryption", "enable")
        old.send("confidential")
        old.send("large", LARGE)
        mail = old.inbox(2)
    old.shell("backup", os.path.abspath("in"))

    old.url = url = postgres.create("moved")
    old.refuses("serve", "has a store of its own")
    Node(PROGRAM, url, key).shell("restore", "in")
    Node(PROGRAM, url, key).refuses("restore in", "has a store already")
    with Node(PROGRAM, url, key).start() as node:
        assert node.inbox(2) == mail
        node.send("confidential")
        mail = node.inbox(3)
        assert node.shell("check", "store")["findings"] == []
        assert node.shell("space")["free_on_disk"] is None
        node.shell("backup", os.path.abspath("out"))
        subprocess.run(node.command("check", "upgrade"), check=True, capture_output=True)
        Node(PROGRAM, url).refuses("account list", "run the command there")
    assert b"confidential".hex() not in subprocess.check_output(["pg_dump", url], text=True)

    node.refuses("cluster init --address 127.0.0.1:7000", "cannot be in a cluster")
    node.url = None
    node.refuses("serve", "store.postgres is not set")
    with Node(PROGRAM, None, key) as back:
        back.shell("restore", "out")
        assert back.start().inbox(3) == mail


def an_interrupted_restore_is_not_served_and_can_be_repeated(postgres):
    with started(None) as old:
        old.send("large", LARGE)
        mail = old.inbox(1)
        old.shell("backup", os.path.abspath("whole"))

    url = postgres.create("interrupted")
    relay = Relay(postgres.address)
    relay.lose_request = b"large"
    Node(PROGRAM, f"postgresql://admin@{relay.name}/interrupted").refuses("restore whole", "database")
    Node(PROGRAM, url).refuses("serve", "was interrupted")
    with Node(PROGRAM, url) as node:
        node.shell("restore", "whole")
        assert node.start().inbox(1) == mail


def a_database_of_the_first_schema_opens(postgres):
    url = postgres.create("stored")
    postgres.sql(gzip.decompress((STORED / "postgres-1.sql.gz").read_bytes()).decode(), "stored")
    check_upgrade = Node(PROGRAM, url).command("check", "upgrade")
    assert "make a backup first" in subprocess.check_output(check_upgrade, text=True)

    with Node(PROGRAM, url).start() as node:
        _, [(_, small), (_, large)] = node.inbox(2)
        assert small.endswith(b"Subject: small\r\n\r\ntext\r\n") and large.count(b"a line\r\n") == 50_000
        node.send("new")
        node.inbox(3)
        assert node.shell("check", "store")["findings"] == []
    assert postgres.sql("SELECT record_format FROM angarium.shard", "stored") == "5"
    assert "backup" not in subprocess.check_output(check_upgrade, text=True)


def a_database_with_decoded_attachments_opens(postgres):
    url = postgres.create("decoded")
    postgres.sql(gzip.decompress((STORED / "postgres-format-5.sql.gz").read_bytes()).decode(), "decoded")
    with Node(PROGRAM, url).start() as node:
        _, [(_, message)] = node.inbox(1)
        assert message.endswith(base64.encodebytes(bytes(range(256)) * 600).replace(b"\n", b"\r\n") + b"\r\n")
        assert node.shell("check", "store")["findings"] == []


def a_download_reads_many_messages_in_each_query(postgres):
    url = postgres.create("download")
    postgres.sql("ALTER DATABASE download SET log_statement = 'all'")

    def reads_of_chunks():
        return len(re.findall(r"value FROM blob WHERE key =", (postgres.data / "log").read_text()))

    with started(url) as node:
        smtp = node.smtp()
        for number in range(150):
            # Twenty of these are more than is read together, and each has two chunks.
            node.send(number, LARGE[: 200_000 if 70 <= number < 90 else number], smtp)
        node.inbox(150)
        node.stop()

        with node.start().imap() as client:
            client.select()
            alone = [client.fetch(str(number), "BODY.PEEK[]")[1][0] for number in range(1, 151)]
            before = reads_of_chunks()
            assert client.fetch("1:*", "BODY.PEEK[]")[1][::2] == alone
            assert 20 < reads_of_chunks() - before < 50


def certificates_and_passwords_are_checked(_):
    with Postgres(syncs=False) as postgres:
        certificate = f"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout server.key -out server.crt
            -subj /CN=db -addext subjectAltName=IP:{postgres.host} -addext basicConstraints=CA:FALSE"""
        subprocess.run(certificate.split(), check=True, capture_output=True)
        for name in "server.key", "server.crt":
            postgres.write(name, pathlib.Path(name).read_text())
        postgres.sql("CREATE ROLE mail LOGIN PASSWORD 'p@ss'; CREATE DATABASE mail OWNER mail")

        def node(query, host=f"{postgres.host}:{PORT}", password="p%40ss"):
            pathlib.Path("url").write_text(f"postgresql://mail:{password}@{host}/mail?{query}\r\n", encoding="utf-8-sig")
            return Node(PROGRAM, f"file:{os.getcwd()}/url")

        node("sslmode=require").refuses("account list", "does not support TLS")
        postgres.set("ssl", "on")
        node("sslrootcert=server.crt&channel_binding=require").shell("account", "add", ALICE)
        node("sslmode=require").shell("account", "show", ALICE)
        node("sslmode=verify-full").refuses("serve", "UnknownIssuer")
        node("", password="wrong").refuses("serve", "password authentication failed")

        other_name = Relay(postgres.address).name
        node("sslrootcert=server.crt", other_name).refuses("serve", "not valid for name")
        node("sslrootcert=server.crt&sslmode=verify-ca", other_name).shell("account", "show", ALICE)


def an_unsafe_or_newer_database_is_named_at_the_start(postgres):
    with started(postgres.create("unsafe")) as node:
        node.logs("synchronous_standby_names is empty")

    postgres.sql("UPDATE angarium.shard SET schema_version = 99", "unsafe")
    node.refuses("serve", "has schema 99")
    postgres.set("fsync", "off")
    try:
        node.refuses("serve", "fsync = off")
    finally:
        postgres.set("fsync", "on")


def the_sender_learns_what_became_of_a_commit_without_a_reply(postgres):
    postgres.create("lost")
    relay = Relay(postgres.address)
    with started(f"postgresql://admin@{relay.name}/lost") as node:
        relay.lose_request = b"never-committed"
        assert smtp_code(node.send, "never-committed") == 451
        node.logs("is_committed=false")

        relay.lose_reply = b"was-committed"
        assert smtp_code(node.send, "was-committed") == 250
        node.logs("is_committed=true")
        assert b"was-committed" in node.inbox(1)[1][0][1]

        with Node(PROGRAM, f"{postgres.url}/lost").spawn() as spare, ThreadPoolExecutor() as pool:
            spare.logs("waiting for the database")
            relay.target = None
            relay.lose_reply = b"taken-over"
            reply = pool.submit(smtp_code, node.send, "taken-over")
            spare.wait_until_ready().inbox(2)
            relay.target = postgres.address
            assert reply.result() in (421, None)


def refused_writes_are_temporary_errors(postgres):
    with started(postgres.create("refusing")) as node:
        postgres.sql("ALTER TABLE angarium.shard ADD CONSTRAINT no_room CHECK (false) NOT VALID", "refusing")
        assert smtp_code(node.send, "refused") == 451
        assert "no_room" in str(node.shell("today"))

        postgres.sql("ALTER TABLE angarium.shard DROP CONSTRAINT no_room", "refusing")
        node.send("accepted")
        node.inbox(1)
        assert "no_room" not in str(node.shell("today"))


def an_outage_gives_temporary_errors_and_an_alert(postgres):
    with Alerts() as alerts, started(postgres.create("outage"), *alerts.settings) as node:
        node.send("before")
        node.inbox(1)
        sender, reader = node.smtp(), node.imap()
        reader.select()

        postgres.crash()
        try:
            node.logs("clients get temporary errors")
            assert smtp_code(node.smtp) == 421
            assert smtp_code(node.send, "during", "text", sender) == 451
            assert b"[UNAVAILABLE]" in reader.fetch("1", "BODY.PEEK[]")[1][0]
            until("the alert", lambda: b"the database is unavailable" in alerts.received)
        finally:
            postgres.start()

        until("mail is accepted", lambda: smtp_code(node.send, "after") == 250)
        node.inbox(2)
        assert reader.fetch("1", "BODY.PEEK[]")[0] == "OK"
        assert node.shell("crash", "list") == []


def a_failover_that_loses_mail_stops_the_server(_):
    with Postgres(syncs=False) as primary:
        primary.create("mail")
        relay = Relay(primary.address)
        with started(f"postgresql://admin@{relay.name}/mail") as node, Postgres(primary, syncs=False) as standby:
            standby.crash()
            node.send("lost")
            _, [(lost_uid, _)] = node.inbox(1)
            primary.crash()
            standby.start()
            standby.promote()
            relay.target = standby.address

            assert node.process.wait(180) != 0 and "has lost data" in node.log()
            node.refuses("serve", "has lost data")
            node.shell("check", "store", "--accept-truncation")
            node.start().send("next")
            assert b"UID 1 " in lost_uid and b"UID 1 " not in node.inbox(1)[1][0][0]


CHECKS = [
    encrypted_mail_moves_in_and_out_with_its_uids,
    an_interrupted_restore_is_not_served_and_can_be_repeated,
    a_database_of_the_first_schema_opens,
    a_database_with_decoded_attachments_opens,
    a_download_reads_many_messages_in_each_query,
    certificates_and_passwords_are_checked,
    an_unsafe_or_newer_database_is_named_at_the_start,
    the_sender_learns_what_became_of_a_commit_without_a_reply,
    refused_writes_are_temporary_errors,
    an_outage_gives_temporary_errors_and_an_alert,
    a_failover_that_loses_mail_stops_the_server,
]

if __name__ == "__main__":
    chosen = [check for check in CHECKS if not sys.argv[2:] or any(word in check.__name__ for word in sys.argv[2:])]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False) as server:
        sys.exit(run_checks(chosen, server))
