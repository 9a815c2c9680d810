#!/usr/bin/env python3
"""Nodes on PostgreSQL with SeaweedFS: direct uploads, the offloader of each node, and objects that no record names.

Usage: bucket_postgres.py PROGRAM [WORD...] runs the checks that have one of the words in their names.
$WEED is the program of SeaweedFS.
"""

import base64
import contextlib
import hashlib
import pathlib
import random
import re
import signal
import socket
import socketserver
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import bucket
from encryption import is_readable, noise
from jmap import Jmap
from lib.database import Postgres
from lib.database_node import ALICE, Node
from lib.scripted_server import ScriptedServer
from lib.web_client import send_request
from server import run_checks, until
from shards import BOB, PROGRAM, PURGED, Site, is_sound, owned_by, wait_until_healthy

BODY = base64.encodebytes(random.randbytes(750_000)).replace(b"\n", b"\r\n")


class Services:
    def __init__(self, postgres, weed):
        self.postgres = postgres
        self.weed = weed

    def settings(self, prefix, tier_after="1h", timeout="5m"):
        """By default the offloader moves nothing, so all objects are direct uploads."""
        of_bucket = self.weed.settings(url=f"{bucket.BUCKET}/{prefix}", timeout=timeout)
        return [*of_bucket, f"store.tier_after={tier_after}", 'http.bind=["127.0.0.1:0"]']

    def objects(self, prefix):
        listing = self.weed.s3("GET", f"?prefix={prefix}")
        listing.check_returncode()
        return re.findall(rf"<Key>({prefix}/\d+/[^<]+)</Key>", listing.stdout)


class Clamd(socketserver.StreamRequestHandler):
    """Finds no virus, and keeps what it has scanned."""

    def handle(self):
        self.rfile.read(len(b"zINSTREAM\0"))
        while length := int.from_bytes(self.rfile.read(4)):
            self.server.scanned += self.rfile.read(length)
        self.wfile.write(b"stream: OK\0")


def counter(node, name):
    answer = send_request(("127.0.0.1", node.addresses["http"][1]), "GET", "/metrics", None, {})
    assert answer.status == 200, (answer.status, answer.body)

    found = re.search(rf"^angarium_bucket_{name}_total\S* (\d+)", answer.body.decode(), re.MULTILINE)
    return int(found[1])


def receive(node, body, to=ALICE):
    with node.smtp() as client:
        client.sendmail("a@client.example", to, b"From: <a@client.example>\r\nSubject: large\r\n\r\n" + body)


def route_to(port):
    return [f'routes."far.example".{setting}' for setting in ("host=127.0.0.1", f"port={port}", "tls=none")]


def goes_directly(node):
    before = counter(node, "direct_uploads")
    receive(node, BODY)
    return counter(node, "direct_uploads") > before


def bodies(node, count, user=ALICE):
    return [text.partition(b"\r\n\r\n")[2] for _, text in node.inbox(count, user)[1]]


def large_mail_bypasses_both_shards_and_is_not_fetched_back(services):
    with Site(services.postgres, *services.settings("direct")) as site:
        nodes = site.start(2)
        for node, user in zip(nodes, [BOB, ALICE], strict=True):
            receive(node, 5 * BODY, user)
            assert bodies(node, 1, user) == [5 * BODY]
            # Each of the two objects is read back once, before the reply.
            assert counter(node, "objects_downloaded") == 2

        with nodes[0].imap(BOB) as client:
            assert b"APPENDUID" in client.append("INBOX", None, None, b"Subject: appended\r\n\r\n" + BODY)[1][0]
        uploaded = Jmap(nodes[0].addresses["web"][1], BOB).upload(BODY)
        assert [counter(node, "direct_uploads") for node in nodes] == [3, 1]
        for shard in "main", "east":
            assert int(services.postgres.sql("SELECT pg_total_relation_size('angarium.blob')", f"{site.name}_{shard}")) < 100_000

        nodes[0].kill()
        until("the other node has taken over", lambda: len(owned_by(nodes[1])) == 2)
        assert bodies(nodes[1], 2, BOB) == [5 * BODY, BODY]
        download = f"/jmap/download/{uploaded['accountId']}/{uploaded['blobId']}/file"
        assert Jmap(nodes[1].addresses["web"][1], BOB).http("GET", download)[2] == BODY
        assert nodes[1].shell("check", "store")["result"].endswith(" 0 findings")


def direct_mail_is_scanned_signed_and_encrypted(services):
    clamd = socketserver.TCPServer(("127.0.0.1", 0), Clamd)
    clamd.scanned = b""
    threading.Thread(target=clamd.serve_forever, daemon=True).start()
    sink = ScriptedServer(extensions=())
    settings = route_to(sink.port)
    settings += ["scanners.av.protocol=clamd", f"scanners.av.address=127.0.0.1:{clamd.server_address[1]}"]
    settings += ['listeners.submission.scanners=["av"]', *services.settings("sealed")]

    with Node(PROGRAM, services.postgres.create("sealed"), *settings) as node:
        node.start().shell("account", "add", ALICE)
        node.shell("domain", "key", "add", "example.org")
        node.shell("encryption", "enable")
        with node.submission(ALICE) as client:
            client.sendmail(ALICE, "fay@far.example", f"From: <{ALICE}>\r\nSubject: signed\r\n\r\n".encode() + BODY)
        [sent] = until("the message is sent", lambda: sink.taken)
        assert clamd.scanned.endswith(BODY) and sent.text.endswith(BODY)
        assert b"bh=" + base64.b64encode(hashlib.sha256(BODY).digest()) in re.sub(rb"\s", b"", sent.text[:5000])

        secret = noise(400)
        receive(node, secret)
        assert bodies(node, 1) == [secret] and counter(node, "direct_uploads") == 2
        content = "".join(services.weed.s3("GET", f"/{name}").stdout for name in services.objects("sealed")).encode("latin-1")
        assert len(content) > 300_000 and not is_readable(secret, content)


def a_frozen_bucket_refuses_no_mail(services):
    with Node(PROGRAM, services.postgres.create("frozen"), *services.settings("frozen", "1s", timeout="12s")) as node:
        node.start().shell("account", "add", ALICE)
        until("a direct upload", lambda: goes_directly(node))
        fallbacks = counter(node, "direct_fallbacks") + 2
        count = fallbacks + 1

        services.weed.weed.send_signal(signal.SIGSTOP)
        try:
            receive(node, BODY)
            receive(node, BODY)
            assert counter(node, "direct_fallbacks") == fallbacks
            until("both are delivered", lambda: not node.shell("queue", "list")["items"])
            node.logs("large mail goes through the database")
        finally:
            services.weed.weed.send_signal(signal.SIGCONT)

        until("the offloader has moved both", lambda: node.shell("bucket", "status")["objects"] == count)
        assert bodies(node, count) == count * [BODY]
        until("direct uploads go on", lambda: goes_directly(node))
        assert is_sound(node)


def queued_mail_waits_until_its_body_can_be_read(services):
    url = services.postgres.create("queued")
    sink = ScriptedServer(extensions=())
    with socket.create_server(("127.0.0.1", 0)) as silent:
        with Node(PROGRAM, url, *services.settings("queued"), *route_to(silent.getsockname()[1])) as node:
            node.start().shell("account", "add", ALICE)
            with node.submission(ALICE) as client:
                client.sendmail(ALICE, "fay@far.example", f"From: <{ALICE}>\r\n\r\n".encode() + BODY)

    settings = [*route_to(sink.port), "queue.retry=1s"]
    with Node(PROGRAM, url, *services.settings("mistyped"), *settings) as node:
        node.start().logs("cannot read a message")
        node.stop()
    assert sink.taken == []

    with Node(PROGRAM, url, *services.settings("queued"), *settings).start():
        [sent] = until("the message is sent", lambda: sink.taken)
        assert sent.text.endswith(BODY)


def each_node_offloads_its_mail_and_the_leader_the_rest(services):
    with Site(services.postgres, *services.settings("shares", "3s")) as site:
        nodes = site.start(2)
        for node, count in zip(nodes, [2, 3], strict=True):
            for _ in range(count):
                node.send("small", to=BOB)
        until("all mail is moved", lambda: nodes[0].shell("bucket", "status")["objects"] == 5)
        assert [counter(node, "objects_uploaded") for node in nodes] == [2, 3]

        nodes[1].send("left behind")
        nodes[1].stop()
        until("the leader has moved the rest", lambda: nodes[0].shell("bucket", "status")["objects"] == 6)


def orphans_of_a_restore_are_counted_and_deleted(services):
    settings = services.settings("orphans", "1s")
    with Node(PROGRAM, services.postgres.create("later"), *settings) as node:
        node.start().shell("account", "add", ALICE)
        receive(node, BODY)
        node.stop()
        services.postgres.sql("CREATE DATABASE earlier TEMPLATE later")
        receive(node.start(), 5 * BODY)

    with Node(PROGRAM, f"{services.postgres.url}/earlier", *settings) as node:
        assert "2 objects that no record names" in node.shell("check", "store", "--accept-truncation")["result"]
        assert node.start().shell("bucket", "clean", "--dry-run")["receipt"]["touches"] == 2
        assert node.shell("bucket", "clean")["objects"] == 2
        until("the orphans are deleted", lambda: len(services.objects("orphans")) == 1)
        assert node.shell("check", "store")["result"].endswith(" 0 findings")

        with Node(PROGRAM, services.postgres.create("stranger"), *settings) as stranger:
            stranger.start().shell("account", "add", ALICE)
            receive(stranger, BODY)
            stranger.refuses("bucket clean", "another store")
            node.refuses("bucket clean", "another store")
        assert node.shell("bucket", "clean", "--including-other-stores")["objects"] == 1
        assert bodies(node, 1) == [BODY]
        assert "bucket clean" in str(node.shell("account", "erase", ALICE)["stays"])


def the_mail_of_its_original_is_safe_from_a_restored_store(services):
    for kind, options in ("whole", []), ("records", ["--records-only"]):
        settings = services.settings(f"original_{kind}", "1s")
        with Node(PROGRAM, services.postgres.create(f"original_{kind}"), *settings) as node:
            node.start().shell("account", "add", ALICE)
            if options:
                receive(node, BODY)
            node.shell("backup", node.directory / "backup", *options)
            receive(node, BODY)

            with Node(PROGRAM, services.postgres.create(f"restored_{kind}"), *settings) as copy:
                copy.shell("restore", node.directory / "backup")
                copy.start().refuses("bucket clean", "another store")


def a_restored_store_that_gets_the_prefix_later_is_no_danger_either(services):
    settings = services.settings("late", "1s")
    with Node(PROGRAM, services.postgres.create("late_original"), *settings) as node:
        node.start().shell("account", "add", ALICE)
        node.shell("backup", node.directory / "backup")
        receive(node, BODY)

        url = services.postgres.create("late_restored")
        with Node(PROGRAM, url) as without_bucket:
            without_bucket.shell("restore", node.directory / "backup")
        with Node(PROGRAM, url, *settings) as copy:
            copy.start().refuses("bucket clean", "another store")
            receive(copy, BODY)
            copy.refuses("bucket clean", "another store")
        node.refuses("bucket clean", "another store")


def a_running_copy_of_the_database_is_noticed(services):
    settings = services.settings("twins", "1s")
    with Node(PROGRAM, services.postgres.create("twin"), *settings) as node:
        node.start().shell("account", "add", ALICE)
        receive(node, BODY)
        node.stop()
        services.postgres.sql("CREATE DATABASE twin_copy TEMPLATE twin")

        with Node(PROGRAM, f"{services.postgres.url}/twin_copy", *settings) as copy:
            copy.start()
            receive(node.start(), BODY)
            copy.refuses("bucket clean --dry-run", "newer than the start of this server")
            assert "angarium-store-earlier" not in services.weed.s3("GET", "?prefix=twins").stdout

            copy.refuses("bucket clean", "newer than the start of this server")
            assert "angarium-store-earlier" in services.weed.s3("GET", "?prefix=twins").stdout
            copy.stop()
            copy.start().refuses("bucket clean", "another store")


def the_objects_of_a_tenant_that_a_restored_shard_has_lost_stay(services):
    with Site(services.postgres, *services.settings("outdated")) as site:
        [node] = site.start(1)
        node.shell("tenant", "move", "acme", "main")
        receive(node, BODY, BOB)
        node.inbox(1, BOB)
        until("the first two moves have ended", lambda: node.log().count(PURGED) == 2)
        node.stop()

        database = f"{site.name}_east"
        services.postgres.sql(f"CREATE DATABASE {database}_copy TEMPLATE {database}")
        wait_until_healthy(node.start(), 1)
        node.shell("tenant", "move", "acme", "east")
        node.logs(PURGED)
        node.stop()
        services.postgres.sql(f"DROP DATABASE {database} (FORCE); ALTER DATABASE {database}_copy RENAME TO {database}")

        node.refuses("check store --accept-truncation", "from before a move")
        node.start().refuses("bucket clean --including-other-stores", "whose objects are still needed")
        assert len(services.objects("outdated")) == 1


def delete_all(node):
    with node.imap() as client:
        client.select()
        client.store("1:*", "+FLAGS", r"(\Deleted)")
        client.expunge()


def a_lost_object_keeps_no_other_deleted_mail_from_coming_back(services):
    url = services.postgres.create("lost_deleted")
    with Node(PROGRAM, url, *services.settings("gone")) as node:
        node.start().shell("account", "add", ALICE)
        receive(node, BODY)
        node.inbox(1)
        node.send("small")
        node.inbox(2)
        delete_all(node)
        [name] = services.objects("gone")
        services.weed.s3("DELETE", f"/{name}").check_returncode()
        node.kill()

        rows = node.start().shell("mail", "deleted", ALICE)
        [lost] = [row for row in rows if "problem" in row]
        [small] = [row for row in rows if row["subject"] == "small"]
        assert name.removeprefix("gone/") in lost["problem"]

        node.refuses(f"mail undelete {ALICE} {lost['id']}", "the bucket has lost its text")
        [note] = node.shell("mail", "undelete", ALICE)["notes"]
        assert lost["id"] in note and small["id"] not in note
        assert bodies(node, 1) == [b"text\r\n"]


def a_lost_object_is_named_remembered_and_restored(services):
    with Node(PROGRAM, services.postgres.create("lost"), *services.settings("lost")) as node:
        node.start().shell("account", "add", ALICE)
        receive(node, BODY)
        node.inbox(1)
        node.shell("backup", node.directory / "backup")
        [name] = services.objects("lost")
        services.weed.s3("DELETE", f"/{name}").check_returncode()

        node.refuses("check store", f'UID 1 in "INBOX" of {ALICE}')
        node.kill()
        assert name.removeprefix("lost/") in node.start().shell("bucket", "status")["problem"]

        node.shell("restore", node.directory / "backup", "--account", ALICE)
        with node.imap() as client:
            client.select()
            client.uid("STORE", "1", "+FLAGS", r"(\Deleted)")
            client.expunge()
        assert bodies(node, 1) == [BODY]
        assert node.shell("mail", "deleted", ALICE) == []
        assert "INBOX" not in str(node.shell("audit", "list"))

        node.shell("mail", "purge", ALICE)
        until("the alert ends", lambda: node.shell("bucket", "status")["problem"] is None)
        assert node.shell("check", "store")["findings"] == []
        node.shell("backup", node.directory / "another backup")


def a_dropped_connection_is_not_taken_for_damage(services):
    url = services.postgres.create("dropped")
    with Node(PROGRAM, url, "store.maintenance_pace=64KiB").start() as node, ThreadPoolExecutor() as pool:
        # At this pace the check spends many seconds in one transaction.
        node.shell("account", "add", ALICE)
        with node.imap() as client:
            for _ in range(200):
                client.append("INBOX", None, None, b"Subject: small\r\n\r\n")

        check = pool.submit(node.refuses, "check store", "no sign of damage")
        is_pausing = "state = 'idle in transaction' AND xact_start < now() - interval '1 s'"
        while not check.done():
            services.postgres.sql(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {is_pausing}")
        check.result()


CHECKS = [
    large_mail_bypasses_both_shards_and_is_not_fetched_back,
    direct_mail_is_scanned_signed_and_encrypted,
    a_frozen_bucket_refuses_no_mail,
    queued_mail_waits_until_its_body_can_be_read,
    each_node_offloads_its_mail_and_the_leader_the_rest,
    orphans_of_a_restore_are_counted_and_deleted,
    the_mail_of_its_original_is_safe_from_a_restored_store,
    a_restored_store_that_gets_the_prefix_later_is_no_danger_either,
    a_running_copy_of_the_database_is_noticed,
    the_objects_of_a_tenant_that_a_restored_shard_has_lost_stay,
    a_lost_object_keeps_no_other_deleted_mail_from_coming_back,
    a_lost_object_is_named_remembered_and_restored,
    a_dropped_connection_is_not_taken_for_damage,
]


def main():
    chosen = [check for check in CHECKS if not sys.argv[2:] or any(word in check.__name__ for word in sys.argv[2:])]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False, max_connections=400) as postgres:
        with bucket.running(PROGRAM) as weed:
            return run_checks(chosen, Services(postgres, weed))


if __name__ == "__main__":
    sys.exit(main())
