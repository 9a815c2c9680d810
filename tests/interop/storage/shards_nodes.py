#!/usr/bin/env python3
"""Nodes that share databases: a start without a shard, alerts, settings that differ, and the search index of an account.

Usage: shards_nodes.py PROGRAM [WORD...] runs the checks that have one of the words in their names.
"""

import contextlib
import imaplib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import Postgres
from lib.database_node import ALICE, Alerts, Node, smtp_code
from lib.relay import Relay
from postgres_recovery import FULL
from server import run_checks, until
from shards import BOB, LARGE, NUMBERS, PROGRAM, PURGED, SHARED, Site, is_sound, owned_by, send_to_both, tenants, wait_until_healthy


class RelayedSite(Site):
    """The nodes reach the shard east through a relay."""

    def __init__(self, postgres, *settings):
        self.postgres = postgres
        self.database = f"east{next(NUMBERS)}"
        self.relay = Relay(postgres.address)
        postgres.create(self.database)
        super().__init__(postgres, *settings, east=f"postgresql://admin@{self.relay.name}/{self.database}")

    def refuse_connections(self):
        self.relay.target = None

    def accept_connections(self):
        self.relay.target = self.postgres.address


class NodeWithFile(Node):
    def configure(self, text):
        (self.directory / "angarium.toml").write_text(f'server.profile = "development"\n{text}')
        return self

    def command(self, *words):
        return [*super().command(*words), "--config", self.directory / "angarium.toml"]


def problems(node):
    return " ".join(node.shell("shard", "list")["problems"])


def rcpt_code(node, address):
    with node.smtp() as client:
        client.ehlo()
        client.mail("a@client.example")
        return client.rcpt(address)[0]


def login_error(node, user):
    try:
        node.imap(user).logout()
    except imaplib.IMAP4.error as error:
        return str(error)
    return ""


def submit(node, sender, recipient):
    with node.submission(sender) as client:
        client.sendmail(sender, recipient, f"From: <{sender}>\r\nTo: <{recipient}>\r\nSubject: hello\r\n\r\ntext\r\n")


def assert_only_east_waits(node):
    """Alice has had one message."""
    node.send("during", LARGE)
    submit(node, ALICE, ALICE)
    node.inbox(3)
    assert rcpt_code(node, "nobody@example.org") == 550

    for address in BOB, "nobody@acme.example", "postmaster@acme.example":
        assert rcpt_code(node, address) // 100 == 4, address
    assert "[UNAVAILABLE]" in login_error(node, BOB)
    assert smtp_code(node.submission, BOB) == 454


def assert_east_returns(node):
    """Bob has had one message."""
    until("both shards", lambda: states(node) == ["ready", "ready"])
    until("the tenant is known", lambda: rcpt_code(node, "nobody@acme.example") == 550)
    node.send("after", LARGE, to=BOB)
    submit(node, ALICE, BOB)
    assert b"Subject: before" in node.inbox(3, BOB)[1][0][1]
    assert is_sound(node)


def stopped_node_with_mail(site):
    [node] = site.start(1)
    send_to_both(node, "before", LARGE)
    for user in ALICE, BOB:
        node.inbox(1, user)
    node.stop()
    return node


def a_node_starts_while_a_shard_is_down(postgres):
    with Alerts() as alerts, RelayedSite(postgres, *alerts.settings) as site:
        node = stopped_node_with_mail(site)
        site.refuse_connections()
        node.refuses("check store --accept-truncation", "shards.east.postgres")
        assert_only_east_waits(node.start())

        until("the alert", lambda: b"shard east is unavailable" in alerts.received)
        today = node.shell("today")
        assert "shard east is unavailable" in str(today["problems"])
        assert re.search("unknown for east: .*unavailable", str(today["checks"]))
        assert [(it["state"], it["tenants"]) for it in node.shell("shard", "list")["shards"]] == [("ready", 1), ("unavailable", 1)]
        assert tenants(node, "main") == ["default"]
        assert "not counted" in node.shell("space")["note"]
        until("the queue is empty", lambda: not node.shell("queue", "list", "--tenant", "default")["items"])
        assert ALICE in str(node.shell("account", "list", "--tenant", "default"))
        for command in f"backup {node.directory}/backup", "check store", "shard show east":
            node.refuses(command, "shard east")

        site.accept_connections()
        assert_east_returns(node)
        assert "note" not in node.shell("space")


def a_node_starts_while_a_shard_is_frozen(postgres):
    """No time limit of a query ends the waiting during this check."""
    with RelayedSite(postgres, "store.postgres_timeout=5m") as site:
        stopped_node_with_mail(site)
        site.relay.is_passable.clear()
        node = site.node().start()
        assert_only_east_waits(node)
        site.relay.is_passable.set()
        assert_east_returns(node)

        site.relay.is_passable.clear()
        until("the outage", lambda: node.log().rfind("clients get temporary errors") > node.log().rfind("available again"))
        node.refuses("check store", "shard east")
        node.send("frozen again")
        node.inbox(4)
        site.relay.is_passable.set()


def queued_mail_leaves_when_its_shard_is_there(postgres):
    carol = "carol@other.example"
    internet = Relay()
    host, port = internet.name.split(":")
    route = [f'routes."other.example".{setting}' for setting in (f"host={host}", f"port={port}", "tls=none")]
    with RelayedSite(postgres, "queue.retry=1s", *route) as site, Node(PROGRAM, None, "server.hostname=other.example") as receiver:
        receiver.shell("account", "add", carol)
        [node] = site.start(1)
        for sender in ALICE, BOB:
            submit(node, sender, carol)
        node.stop()

        internet.target = receiver.start().addresses["mx"]
        site.refuse_connections()
        submit(node.start(), ALICE, carol)
        assert all(ALICE.encode() in message for _, message in receiver.inbox(2, carol)[1])

        site.accept_connections()
        assert BOB.encode() in receiver.inbox(3, carol)[1][2][1]
        assert is_sound(node)


def other_tenants_do_not_need_the_shard_of_the_default_one(postgres):
    with RelayedSite(postgres) as site:
        [node] = site.start(1)
        node.shell("tenant", "move", "default", "east")
        node.shell("tenant", "move", "acme", "main")
        node.stop()

        site.refuse_connections()
        node.start().shell("account", "add", "carol@acme.example")
        submit(node, "carol@acme.example", BOB)
        node.inbox(1, BOB)
        assert rcpt_code(node, "postmaster") == 451


def the_keys_of_a_late_shard_are_loaded(postgres):
    pathlib.Path("key").write_text("a master key that only tests ever use")
    key = f"encryption.master_key=file:{os.getcwd()}/key"
    with RelayedSite(postgres, key) as site:
        with Node(PROGRAM, site.main, key).start() as alone:
            alone.shell("encryption", "enable")
            alone.stop()
        stopped_node_with_mail(site)

        site.refuse_connections()
        node = site.node().start()
        assert_only_east_waits(node)
        site.accept_connections()
        assert_east_returns(node)


def a_late_shard_that_is_another_database_stays_unused(postgres):
    with RelayedSite(postgres) as site, Postgres(syncs=False) as other:
        node = stopped_node_with_mail(site)
        site.refuse_connections()
        node.start()

        other.create(site.database)
        site.relay.target = other.address
        until("the reason", lambda: "is not the shard east" in problems(node))
        assert_only_east_waits(node)
        site.accept_connections()
        assert_east_returns(node)


def lose_a_message(postgres, node, database, user):
    """Restores a database to the time before the user's second message."""
    postgres.sql(f"CREATE DATABASE {database}_copy TEMPLATE {database}")
    wait_until_healthy(node.start(), 1)
    node.send("lost", to=user)
    node.inbox(2, user)
    node.stop()
    postgres.sql(f"DROP DATABASE {database}; ALTER DATABASE {database}_copy RENAME TO {database}")


def a_late_shard_that_has_lost_mail_stops_the_node(postgres):
    with RelayedSite(postgres) as site:
        node = stopped_node_with_mail(site)
        lose_a_message(postgres, node, site.database, BOB)
        site.refuse_connections()

        # These commands make up for the loss in the sum of all shards.
        node.start()
        for _ in range(20):
            node.send("during")
        node.stop()
        node.start()

        site.accept_connections()
        assert node.process.wait(180) != 0 and "has lost data" in node.log()
        site.node().refuses("serve", "has lost data")
        site.node().shell("check", "store", "--accept-truncation")

        site.refuse_connections()
        node.start()
        site.accept_connections()
        assert_east_returns(node)


def a_loss_in_main_is_noticed_without_the_other_shard(postgres):
    with RelayedSite(postgres) as site:
        node = stopped_node_with_mail(site)
        lose_a_message(postgres, node, f"{site.name}_main", ALICE)
        site.refuse_connections()
        node.refuses("serve", "shard main: the database has lost data")


def a_restored_shard_is_named_and_its_acceptance_explained(postgres):
    with RelayedSite(postgres) as site:
        node = stopped_node_with_mail(site)
        lose_a_message(postgres, node, site.database, BOB)
        node.refuses("serve", "shard east: the database has lost data (shards.east.postgres)")

        for expected in "Accepted the loss: shard east", "knows of no lost commands":
            done = subprocess.run(node.command("check", "store", "--accept-truncation"), capture_output=True, text=True, check=True)
            assert expected in done.stderr and "Advanced the UIDs" in done.stderr, done.stderr
        assert_east_returns(node.start())


def a_shard_from_before_a_move_raises_an_alert_and_fails_backups(postgres):
    with RelayedSite(postgres) as site:
        node = stopped_node_with_mail(site)
        backup = f"backup {node.directory}/backups --keep 1"
        node.shell(*backup.split())
        copy_database(postgres, site.database)
        wait_until_healthy(node.start(), 1)
        node.shell("tenant", "add", "late")
        node.shell("domain", "add", "late.example", "--tenant", "late", "--no-keys")
        if "late" not in tenants(node, "east"):
            node.shell("tenant", "move", "late", "east")
        node.logs(PURGED)
        node.stop()
        put_copy_back(postgres, site.database)

        for command in "check store --accept-truncation", backup, f"backup {node.directory}/present":
            node.refuses(command, "the shard east is from before a move")
        for directory in "backups", "present":
            assert len(node.shell("backup", "list", node.directory / directory)["items"]) == 1

        [manifest] = (node.directory / "backups/manifests").iterdir()
        manifest.write_bytes(b"damaged")
        node.refuses(backup, "save the present state in a new directory")

        assert "The shard east is from before a move" in problems(node.start())
        node.refuses("tenant move acme main", "the shard east is from before a move")
        assert rcpt_code(node, "postmaster@late.example") // 100 == 4
        send_to_both(node, "after")


def the_names_of_domains_follow_a_shard_that_is_taken_back(postgres):
    for shard in "east", "main":
        with Site(postgres) as site:
            node = stopped_node_with_mail(site)
            database = f"{site.name}_{shard}"
            copy_database(postgres, database)
            node.shell("domain", "add", "late.example", "--tenant", "acme", "--no-keys")
            put_copy_back(postgres, database)
            assert node.shell("check", "store", "--accept-truncation")["findings"] == []

            # The domain itself is a record of east.
            for_another_tenant = "domain add late.example --tenant default --no-keys"
            if shard == "east":
                node.shell(*for_another_tenant.split())
            else:
                node.refuses(for_another_tenant, "already")


def copy_database(postgres, database):
    postgres.sql(f"CREATE DATABASE {database}_copy TEMPLATE {database}")


def put_copy_back(postgres, database):
    postgres.sql(f"DROP DATABASE {database} (FORCE); ALTER DATABASE {database}_copy RENAME TO {database}")


def a_domain_that_a_restore_gives_to_two_tenants_stays_with_the_later_one(postgres):
    with Site(postgres) as site:
        node = stopped_node_with_mail(site)
        node.shell("domain", "add", "sold.example", "--tenant", "acme", "--no-keys")
        copy_database(postgres, f"{site.name}_east")
        node.shell("domain", "delete", "sold.example")
        node.shell("domain", "add", "sold.example", "--tenant", "default", "--no-keys")
        node.shell("account", "add", "new@sold.example")
        put_copy_back(postgres, f"{site.name}_east")

        node.refuses("check store --accept-truncation", "acme has the domain sold.example, which belongs to the tenant default")
        wait_until_healthy(node.start(), 1)
        node.shell("tenant", "delete", "acme")
        node.shell("tenant", "erase", "acme")
        until("the tenant is gone", lambda: not tenants(node, "east"))
        assert rcpt_code(node, "new@sold.example") == 250
        assert is_sound(node)


def a_tenant_that_main_has_forgotten_keeps_its_names_and_stays(postgres):
    with RelayedSite(postgres) as site:
        node = stopped_node_with_mail(site)
        copy_database(postgres, f"{site.name}_main")
        wait_until_healthy(node.start(), 1)
        node.shell("tenant", "add", "late")
        node.shell("domain", "add", "late.example", "--tenant", "late", "--no-keys")
        node.logs(PURGED)
        node.stop()
        put_copy_back(postgres, f"{site.name}_main")

        node.refuses("check store --accept-truncation", "the shard main is from before a move")
        node.start().refuses("domain add late.example --tenant default --no-keys", "already")
        node.stop()

        site.refuse_connections()
        node.start().refuses("tenant move default east", "east has been unavailable since this node started")


def a_silent_database_crashes_no_actor(postgres):
    relay = Relay(postgres.address)
    postgres.create("silent")
    with Node(PROGRAM, f"postgresql://admin@{relay.name}/silent", SHARED).start() as node:
        wait_until_healthy(node, 1)
        relay.is_passable.clear()
        try:
            # This takes store.postgres_timeout, which is longer than an actor may usually take to start.
            node.logs("the database is unavailable; clients get temporary errors")
        finally:
            relay.is_passable.set()

        wait_until_healthy(node, 1)
        assert node.shell("crash", "list") == []


def states(node):
    return [it["state"] for it in node.shell("shard", "list")["shards"]]


def open_alerts(node):
    return {it["alert"]: it for it in node.shell("alert", "list")["alerts"]}


def start_second(site, *settings):
    return site.enter_context(Node(PROGRAM, site.main, *site.settings, "server.hostname=mx2.example.org", *settings)).start()


def assert_bucket_of_follower_is_reported(site):
    [leader] = site.start(1)
    os.environ["BUCKET_KEY"] = "secret"
    follower = start_second(site, f"bucket.url=http://{Relay().name}/mail", "bucket.access_key=id", "bucket.secret_key=env:BUCKET_KEY")
    assert "main" in owned_by(leader)

    alert = until("the alert", lambda: open_alerts(leader).get("bucket:mx2.example.org"))
    assert alert["command"] == "bucket status --node mx2.example.org"
    for node in leader, follower:
        assert str(node.shell("today")["problems"]).count("object storage for old mail does not work") == 1
    until("the setting", lambda: "bucket.url" in problems(leader))


def the_bucket_of_a_follower_is_reported_with_and_without_receivers(postgres):
    with Site(postgres, "alerts.interval=500ms", "bucket.timeout=1s") as site:
        assert_bucket_of_follower_is_reported(site)
    with Alerts() as alerts, Site(postgres, *alerts.settings, "bucket.timeout=1s") as site:
        assert_bucket_of_follower_is_reported(site)
        until("the notification", lambda: b"does not work (node mx2.example.org)" in alerts.received)


def a_shard_that_only_a_follower_lacks_raises_an_alert(postgres):
    with Alerts() as alerts, Site(postgres, *alerts.settings, "alerts.resolve_after=1s") as site:
        [leader] = site.start(1)
        relay = Relay()
        start_second(site, f"shards.east.postgres=postgresql://admin@{relay.name}/{site.name}_east")

        expected = "shard east is unavailable (node mx2.example.org)"
        until("the alert", lambda: expected.encode() in alerts.received)
        assert expected in str(leader.shell("today")["problems"]) and states(leader) == ["ready", "ready"]
        assert "shard east is unavailable" in str(leader.shell(*open_alerts(leader)["cluster:east"]["evidence"].split()))

        relay.target = postgres.address
        until("its end", lambda: "cluster:east" not in open_alerts(leader))


def every_node_lists_a_full_shard(postgres):
    with Site(postgres) as site:
        nodes = site.start(3)
        postgres.sql(FULL.format("log"), f"{site.name}_east")
        assert smtp_code(lambda: nodes[0].send("refused", to=BOB)) == 451
        for node in nodes:
            until("the state", lambda node=node: states(node) == ["ready", "refuses changes"])
            until("the reason", lambda node=node: "shard east refuses changes. Reason: No space left" in problems(node))
        assert {it["command"] for it in nodes[0].shell("today")["problems"] if it["kind"] == "store"} == {"shard list"}

        postgres.sql("DROP FUNCTION public.no_space CASCADE", f"{site.name}_east")
        until("mail is accepted", lambda: smtp_code(lambda: nodes[0].send("after", to=BOB)) == 250)
        for node in nodes:
            wait_until_healthy(node, 3)


def assert_absent_standby_is_named(site, server, alerts, shard):
    """The server returns as a new primary does whose standby is gone, so the next claim hangs."""
    nodes = site.start(2)
    server.sql("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
    server.crash()
    server.start()

    for node in nodes:
        node.logs("commits wait for the synchronous standby")
        until("the problem", lambda node=node: f"shard {shard} waits for its synchronous standby" in problems(node))
        assert "no standby" in states(node)
    until("the alert", lambda: f"shard {shard}".encode() in alerts.received)
    until("its cause", lambda: any("waits for its synchronous standby" in str(open_alerts(node)) for node in nodes))

    server.set("synchronous_standby_names", "")
    for node in nodes:
        wait_until_healthy(node, 2)
        node.logs("commits no longer wait")
        send_to_both(node, "after")
    for user in ALICE, BOB:
        nodes[0].inbox(2, user)


def an_absent_standby_of_another_shard_is_named(postgres):
    with Postgres(syncs=False) as east, Alerts() as alerts:
        # Only a superuser sees the sessions of other roles.
        east.sql("CREATE ROLE mail LOGIN PASSWORD 'secret'; CREATE DATABASE east OWNER mail")
        os.environ["EAST_URL"] = east.url.replace("admin@", "mail:secret@") + "/east"
        with Site(postgres, *alerts.settings, "alerts.resolve_after=1s", east="env:EAST_URL") as site:
            assert_absent_standby_is_named(site, east, alerts, "east")


def an_absent_standby_of_main_is_named(postgres):
    with Postgres(syncs=False) as main, Alerts() as alerts:
        with Site(main, *alerts.settings, "alerts.resolve_after=1s", east=postgres.create("beside_main")) as site:
            assert_absent_standby_is_named(site, main, alerts, "main")


def assert_lost_quorum_is_listed_by_the_other_node(postgres, *settings):
    """Only the first node loses the main database. It reports that itself, and the other one leads."""
    relay = Relay(postgres.address)
    with Site(postgres, *settings) as site:
        relayed = f"postgresql://admin@{relay.name}/{site.name}_main"
        site.enter_context(Node(PROGRAM, relayed, *site.settings)).start()
        second = start_second(site)
        wait_until_healthy(second, 2)

        relay.target = None
        postgres.sql(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{site.name}_main'")
        second.logs("this node owns the shard shard=main")
        found = until("the alert", lambda: [it for name, it in open_alerts(second).items() if name.startswith("quorum:")])
        assert [it["what"].partition(" (node")[0] for it in found] == ["The database of the shard main is unavailable"], found

        relay.target = postgres.address
        until("its end", lambda: found[0]["alert"] not in open_alerts(second))


def the_lost_quorum_of_another_node_is_listed_with_and_without_receivers(postgres):
    assert_lost_quorum_is_listed_by_the_other_node(postgres, "alerts.interval=500ms")
    with Alerts() as alerts:
        assert_lost_quorum_is_listed_by_the_other_node(postgres, *alerts.settings, "alerts.resolve_after=1s")


def nodes_with_other_settings_raise_an_alert(postgres):
    with Alerts() as alerts, Site(postgres, *alerts.settings) as site:
        first = site.node().start()
        second = site.enter_context(NodeWithFile(PROGRAM, site.main, *site.settings, "server.hostname=mx2.example.org"))
        # One setting belongs to the node, and the other has its default value.
        harmless = 'store.readers = 3\nstore.trail_retention = "14d"\n'
        second.configure(harmless).start()
        wait_until_healthy(first, 2)

        second.configure(harmless + 'smtp.max_recipients = 123\nalerts.heartbeat = "env:CHAT_URL"\n').shell("reload")
        expected = "The settings of mx2.example.org differ from those of example.org: alerts.heartbeat, smtp.max_recipients"
        until("the problem", lambda: f"{expected}." in problems(first))
        until("the problem on the other node", lambda: "smtp.max_recipients" in problems(second))
        until("the alert", lambda: b"alerts.heartbeat, smtp.max_recipients" in alerts.received)
        assert "CHAT_URL" not in postgres.sql("SELECT report FROM angarium.node", f"{site.name}_main") + alerts.received.decode()

        second.configure(harmless).shell("reload")
        for node in first, second:
            wait_until_healthy(node, 2)


def blocks(node):
    return list(node.directory.glob("data/search/*/0"))


def assert_finds_needles(client):
    result, [found] = client.search(None, "BODY", "needle")
    bodies = [item for item in client.fetch("1:*", "BODY.PEEK[TEXT]")[1] if isinstance(item, tuple)]
    expected = [head.split()[0] for head, body in bodies if b"needle" in body]
    assert result == "OK" and found.split() == expected and len(expected) == 3, (found, expected)


def search(node):
    with node.imap(BOB) as client:
        client.select()
        assert_finds_needles(client)


def index_mail(nodes):
    """Returns the node that has the index."""
    for number in range(30):
        nodes[0].send("hay", "hay" if number % 10 else "a needle", to=BOB)
    nodes[0].inbox(30, BOB)
    for node in nodes:
        search(node)
    [holder] = until("the index", lambda: [node for node in nodes if blocks(node)])
    return holder


def an_account_has_one_index(postgres):
    with Site(postgres) as site:
        nodes = site.start(2)
        holder = index_mail(nodes)
        [other] = [node for node in nodes if node is not holder]

        # Only the holder can notice the damage, and only the other node asks for the repair.
        blocks(holder)[0].write_bytes(b"damaged")
        search(other)
        holder.logs("deleting a damaged or outdated block")
        until("the repair", lambda: blocks(holder))
        search(other)
        assert not blocks(other) and "cannot use the search index" not in other.log()

        # Stands for the index of a former holder.
        shutil.copytree(holder.directory / "data/search", other.directory / "data/search", dirs_exist_ok=True)
        other.shell("account", "erase", BOB)
        assert not blocks(holder) and not blocks(other)


def a_search_does_not_need_the_node_with_the_index(postgres):
    with Site(postgres) as site:
        nodes = site.start(3)
        holder = index_mail(nodes)
        others = [node for node in nodes if node is not holder]

        with others[0].imap(BOB) as client:
            client.select()
            holder.process.send_signal(signal.SIGSTOP)
            assert_finds_needles(client)
        until("new owners", lambda: sorted(owned_by(others[0]) + owned_by(others[1])) == ["east", "main"])
        until("another index", lambda: search(others[0]) or any(blocks(node) for node in others))

        holder.process.send_signal(signal.SIGCONT)
        for node in nodes:
            wait_until_healthy(node, 3)
            search(node)
        others[0].shell("tenant", "delete", "acme")
        others[0].shell("tenant", "erase", "acme")
        assert not any(blocks(node) for node in nodes)


CHECKS = [
    a_node_starts_while_a_shard_is_down,
    a_node_starts_while_a_shard_is_frozen,
    a_silent_database_crashes_no_actor,
    queued_mail_leaves_when_its_shard_is_there,
    other_tenants_do_not_need_the_shard_of_the_default_one,
    the_keys_of_a_late_shard_are_loaded,
    a_late_shard_that_is_another_database_stays_unused,
    a_late_shard_that_has_lost_mail_stops_the_node,
    a_loss_in_main_is_noticed_without_the_other_shard,
    a_restored_shard_is_named_and_its_acceptance_explained,
    a_shard_from_before_a_move_raises_an_alert_and_fails_backups,
    the_names_of_domains_follow_a_shard_that_is_taken_back,
    a_domain_that_a_restore_gives_to_two_tenants_stays_with_the_later_one,
    a_tenant_that_main_has_forgotten_keeps_its_names_and_stays,
    the_bucket_of_a_follower_is_reported_with_and_without_receivers,
    a_shard_that_only_a_follower_lacks_raises_an_alert,
    every_node_lists_a_full_shard,
    an_absent_standby_of_another_shard_is_named,
    an_absent_standby_of_main_is_named,
    the_lost_quorum_of_another_node_is_listed_with_and_without_receivers,
    nodes_with_other_settings_raise_an_alert,
    an_account_has_one_index,
    a_search_does_not_need_the_node_with_the_index,
]

if __name__ == "__main__":
    chosen = [check for check in CHECKS if not sys.argv[2:] or any(word in check.__name__ for word in sys.argv[2:])]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False, max_connections=400) as server:
        sys.exit(run_checks(chosen, server))
