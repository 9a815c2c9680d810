#!/usr/bin/env python3
"""PostgreSQL as operators have it: half-available hosts, errors that pass, limits of roles, and PgBouncer.

Usage: database_hosts.py PROGRAM [CHECK...]
"""

import concurrent.futures
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import PORT, Postgres, freeze, send_signal
from lib.database_node import ALICE, Node, smtp_code
from lib.relay import Relay
from server import free_port, own_loopback, run_checks, until

PROGRAM = os.path.abspath(sys.argv[1])
BACKGROUND = concurrent.futures.ThreadPoolExecutor(8)
OUR_SESSIONS = "FROM pg_stat_activity WHERE application_name = 'angarium'"


def started(url, *settings):
    node = Node(PROGRAM, url, *settings)
    node.shell("account", "add", ALICE)
    return node.start()


def check(node, what):
    done = subprocess.run(node.command("check", what), capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def silent_host():
    """Only its kernel answers."""
    return socket.create_server((own_loopback(), PORT))


def count_connections(listener):
    listener.setblocking(False)
    count = 0
    with contextlib.suppress(BlockingIOError):
        while True:
            listener.accept()[0].close()
            count += 1
    return count


@contextlib.contextmanager
def locked(postgres, database, table):
    with subprocess.Popen(["psql", "-XqAt", f"{postgres.url}/{database}"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as psql:
        psql.stdin.write(f"BEGIN; LOCK angarium.{table}; SELECT 1;\n".encode())
        psql.stdin.flush()
        assert psql.stdout.readline() == b"1\n"
        yield


def wait_for_sessions(postgres, event, expression="pid"):
    return until(f"a wait for {event}", lambda: postgres.sql(f"SELECT {expression} {OUR_SESSIONS} AND wait_event = '{event}'"))


@contextlib.contextmanager
def pgbouncer(postgres, mode, **settings):
    """Gives its URL."""
    port = free_port()
    settings |= {"listen_addr": "127.0.0.1", "listen_port": port, "unix_socket_dir": "", "auth_type": "any", "pool_mode": mode}
    lines = ["[databases]", f"* = host={postgres.host} port={PORT} user=admin", "[pgbouncer]"]
    pathlib.Path("pgbouncer.ini").write_text("\n".join(lines + [f"{key} = {value}" for key, value in settings.items()]) + "\n")

    user = ["--user=nobody"] if os.geteuid() == 0 else []
    with subprocess.Popen(["pgbouncer", "--quiet", *user, "pgbouncer.ini"]) as process:
        try:
            url = f"postgresql://admin@127.0.0.1:{port}"
            until("PgBouncer", lambda: subprocess.run(["pg_isready", "--quiet", "-d", url + "/postgres"]).returncode == 0)
            yield url
        finally:
            process.kill()


def hosts_that_do_not_answer_are_passed_once(postgres):
    postgres.create("hosts")
    with silent_host() as silent:
        hosts = f"{silent.getsockname()[0]}:{PORT},{Relay().name},{postgres.host}:{PORT}"
        with Node(PROGRAM, f"postgresql://admin@{hosts}/hosts?connect_timeout=0", "store.postgres_timeout=10s").start() as node:
            assert count_connections(silent) > 0
            node.shell("account", "add", ALICE)
            postgres.sql(f"SELECT pg_terminate_backend(pid, 60000) {OUR_SESSIONS}")
            until("mail is accepted", lambda: smtp_code(node.send, "after") == 250)
            node.inbox(1)
            assert count_connections(silent) == 0


def each_address_of_a_name_is_tried(postgres):
    with silent_host() as silent:
        pathlib.Path("hosts").write_text(f"{silent.getsockname()[0]} db.test\n{postgres.host} db.test\n")
        node = Node(PROGRAM, f"postgresql://admin@db.test:{PORT}/postgres?sslmode=disable&connect_timeout=3")
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD="libnss_wrapper.so", NSS_WRAPPER_HOSTS="hosts"):
            check(node, "upgrade")
        assert count_connections(silent) == 1


def a_wrong_password_is_named_before_hosts_that_are_down(postgres):
    down = Relay().name
    pathlib.Path("url").write_text(f"postgresql://nobody:wrong@{down},{postgres.host}:{PORT},{down}/postgres")
    Node(PROGRAM, "file:url").refuses("serve", f"(store.postgres): {postgres.host} port {PORT}: password authentication failed")
    assert "the database is not checked" in check(Node(PROGRAM, f"postgresql://admin@{down}/postgres"), "config")


def a_writable_host_is_preferred_and_a_standby_is_not_used(postgres):
    postgres.create("moved")
    with Postgres(postgres, syncs=False, default_transaction_read_only="on") as other:
        Node(PROGRAM, f"{other.url}/moved").refuses("check upgrade", "is a standby")
        other.promote()
        check(Node(PROGRAM, f"{other.url}/moved"), "upgrade")

        with started(f"{other.url},{postgres.host}:{PORT}/moved", "store.postgres_timeout=5s") as node:
            # The other host has no store, which must not be taken for a loss.
            processes = freeze(postgres.data)
            try:
                node.logs("clients get temporary errors")
                before = other.sql("SELECT sum(sessions) FROM pg_stat_database WHERE datname = 'moved'")
                until("a visit", lambda: other.sql("SELECT sum(sessions) FROM pg_stat_database WHERE datname = 'moved'") != before)
            finally:
                send_signal(processes, signal.SIGCONT)
            until("mail is accepted", lambda: smtp_code(node.send, "after") == 250)
            node.inbox(1)


def cancelled_statements_and_lost_reads_are_repeated(postgres):
    postgres.create("passing")
    relay = Relay(postgres.address)
    with started(f"postgresql://admin@{relay.name}/passing") as node:
        with locked(postgres, "passing", "spool"):
            sent = BACKGROUND.submit(node.send, "cancelled")
            until("the commit", lambda: postgres.sql("SELECT 1 FROM pg_locks WHERE NOT granted AND mode = 'RowExclusiveLock'"))
            wait_for_sessions(postgres, "relation", "pg_cancel_backend(pid)")
        sent.result()
        node.inbox(1)

        with locked(postgres, "passing", "directory"):
            listed = BACKGROUND.submit(node.shell, "check", "store")
            wait_for_sessions(postgres, "relation", "pg_cancel_backend(pid)")
        assert listed.result()["findings"] == []

        relay.lose_request = b"BEGIN"
        node.inbox(1)
        assert relay.lose_request is None


def a_cancelled_wait_for_the_standby_confirms_nothing(postgres):
    with started(postgres.create("waiting")) as node:
        client = node.smtp()
        postgres.set("synchronous_standby_names", "absent")
        try:
            sent = BACKGROUND.submit(smtp_code, node.send, "waiting", "text", client)
            cancelled = wait_for_sessions(postgres, "SyncRep")
            postgres.sql(f"SELECT pg_cancel_backend({cancelled})")
            until("a new connection waits", lambda: wait_for_sessions(postgres, "SyncRep") != cancelled)
            assert not sent.done() or sent.result() != 250
        finally:
            postgres.set("synchronous_standby_names", "")

        # The cancelled commit may have been one of the server's own.
        if sent.result() != 250:
            until("mail is accepted", lambda: smtp_code(node.send, "again") == 250)
        node.inbox(1)


def today_says_whether_commits_wait_for_a_standby(postgres):
    def row(node):
        return next(it["result"] for it in node.shell("today")["checks"] if it["name"] == "Synchronous standby")

    for number, (name, settings) in enumerate([("the database", []), ("main", ["cluster.address=127.0.0.1:0"])]):
        with Node(PROGRAM, postgres.create(f"standby{number}"), *settings).start() as node:
            assert row(node) == f"none for {name}, so a failover can lose accepted mail"

            with Postgres(postgres, syncs=False):
                postgres.set("synchronous_standby_names", "*")
                try:
                    until("the setting is seen", lambda: row(node) == "required for each commit")
                finally:
                    postgres.set("synchronous_standby_names", "")


def the_limits_of_a_role_fail_no_command(postgres):
    postgres.sql("CREATE USER limited PASSWORD 'secret'; CREATE DATABASE limited OWNER limited")
    pathlib.Path("url").write_text(f"postgresql://limited:secret@{postgres.host}:{PORT}/limited")
    for name in postgres.sql("SELECT name FROM pg_settings WHERE name ~ '^(statement|lock|transaction|idle.*session)_timeout'").split():
        postgres.sql(f"ALTER ROLE limited SET {name} = '2s'")

    with started("file:url") as node:
        node.send("limited")
        node.inbox(1)
        readers = f"{OUR_SESSIONS} AND pid NOT IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory')"
        postgres.sql(f"SELECT pg_terminate_backend(pid, 60000) {readers}")
        # One for the writer, and three for readers.
        postgres.sql("ALTER ROLE limited CONNECTION LIMIT 4")

        log = postgres.data / "log"
        start = len(log.read_text())
        with concurrent.futures.ThreadPoolExecutor(32) as callers, locked(postgres, "limited", "spool"):
            shown = []
            while "too many connections" not in log.read_text()[start:]:
                assert len(shown) < 100, "no connection is turned away"
                shown.append(callers.submit(node.shell, "queue", "list"))
                time.sleep(0.1)
            time.sleep(2.5)
        assert all(queue.result()["items"] == [] for queue in shown)
        assert "timeout" not in log.read_text()[start:]


def a_pooler_that_shares_sessions_is_refused(postgres):
    postgres.create("shared")
    for mode, in_turn, size in ("transaction", 0, 1), ("transaction", 0, 5), ("transaction", 1, 2), ("statement", 1, 3):
        with pgbouncer(postgres, mode, server_round_robin=in_turn, default_pool_size=size) as url:
            psql = ["psql", "-XAt", url + "/shared", "-c"]
            list(BACKGROUND.map(subprocess.check_output, [[*psql, "SELECT pg_sleep(0.3)"]] * size))

            Node(PROGRAM, url + "/shared").refuses("check config", "pool_mode = session")
            Node(PROGRAM, url + "/shared").refuses("serve", "pool_mode = session")
            Node(PROGRAM, url + "/shared", f"cluster.address=127.0.0.1:{free_port()}").refuses("serve", "pool_mode = session")

            assert postgres.sql("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'") == "0"
            assert all(subprocess.check_output([*psql, "SHOW enable_seqscan"]) == b"on\n" for _ in range(size))


def a_pooler_in_session_mode_works(postgres):
    postgres.create("pooled")
    with pgbouncer(postgres, "session") as url, started(url + "/pooled") as node, Node(PROGRAM, url + "/pooled") as spare:
        assert "not checked" not in check(node, "config")
        node.send("first")
        spare.spawn().logs("has it open")
        node.kill()
        spare.wait_until_ready().send("second")
        spare.stop()

        with Node(PROGRAM, url + "/pooled", f"cluster.address=127.0.0.1:{free_port()}").start() as shared:
            until("mail is accepted", lambda: smtp_code(shared.send, "third") == 250)
            shared.inbox(3)


def the_settings_of_neon_get_a_clear_word(postgres):
    node = Node(PROGRAM, postgres.create("neon"))
    postgres.sql("ALTER DATABASE neon SET neon.timeline_id = 'imitated'")
    postgres.set("fsync", "off")
    try:
        node.refuses("check config", "Neon is not supported")
    finally:
        postgres.set("fsync", "on")


def check_config_finds_what_a_start_would(postgres):
    main = postgres.create("main")
    east = postgres.create("east")
    Node(PROGRAM, main + "?pgbouncer=true").refuses("check config", "pgbouncer is not supported")

    postgres.sql("CREATE USER guest PASSWORD 'secret'")
    pathlib.Path("url").write_text(main.replace("admin", "guest:secret"))
    for command in "check config", "check upgrade", "serve":
        Node(PROGRAM, "file:url").refuses(command, "make it the owner")

    address = f"cluster.address=127.0.0.1:{free_port()}"
    with Node(PROGRAM, main, address, f"shards.east.postgres={east}") as node:
        assert "shards.east.postgres: the database could lose accepted mail" in check(node, "config")
        node.start().logs("could lose accepted mail shard=east")
    postgres.sql("ALTER DATABASE east SET default_transaction_read_only = on")
    assert "shards.east.postgres: the database takes no mail" in check(node, "config")

    Node(PROGRAM, east).refuses("check config", "it is the shard east")
    Node(PROGRAM, main).refuses("check config", "shards.east.postgres is not set")
    Node(PROGRAM, main, address, f"shards.east.postgres={postgres.create('empty')}").refuses("check config", "not the shard east")
    postgres.sql("UPDATE angarium.shard SET cluster = 'other'", "main")
    node.refuses("check config", "of another store")


CHECKS = [
    check_config_finds_what_a_start_would,
    hosts_that_do_not_answer_are_passed_once,
    each_address_of_a_name_is_tried,
    a_wrong_password_is_named_before_hosts_that_are_down,
    a_writable_host_is_preferred_and_a_standby_is_not_used,
    cancelled_statements_and_lost_reads_are_repeated,
    a_cancelled_wait_for_the_standby_confirms_nothing,
    today_says_whether_commits_wait_for_a_standby,
    the_limits_of_a_role_fail_no_command,
    a_pooler_that_shares_sessions_is_refused,
    a_pooler_in_session_mode_works,
    the_settings_of_neon_get_a_clear_word,
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False) as server:
        sys.exit(run_checks([globals()[name] for name in sys.argv[2:]] or CHECKS, server))
