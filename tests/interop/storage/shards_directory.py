#!/usr/bin/env python3
"""A running node that is cut off from a shard decides nothing by what it remembers of that shard's tenants.

Usage: shards_directory.py PROGRAM
"""

import contextlib
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.database import Postgres
from lib.scripted_server import ScriptedServer
from lib.web_client import send_json
from server import PASSWORD, run_checks, until
from shards import ALICE
from shards_nodes import RelayedSite, login_error, rcpt_code


def request(node, path, headers, body=None):
    return send_json(node.addresses["web"], "POST" if body else "GET", f"/api/v1/{path}", body, headers, timeout=70)


def token_made_by_alice(node):
    node.shell("role", "set", ALICE, "operator")
    login = request(node, "session", {}, {"address": ALICE, "password": PASSWORD})
    added = request(node, "tokens", {"Cookie": login.headers["set-cookie"].split(";")[0]}, {"name": "own"})
    return added.json()["token"]


def answers(node, token, return_path):
    """To the token, to an unknown recipient, and to a bounce."""
    with node.smtp() as client:
        client.ehlo()
        client.mail("")
        bounce = client.rcpt(return_path)[0]
    return request(node, "status", {"Authorization": f"Bearer {token}"}).status, rcpt_code(node, "nobody@example.org"), bounce


def answers_are_temporary_without_the_shard(postgres):
    sink = ScriptedServer(extensions=())
    route = [f'routes."far.example".{setting}' for setting in ("host=127.0.0.1", f"port={sink.port}", "tls=none")]
    with RelayedSite(postgres, *route) as site:
        [node] = site.start(1)
        node.shell("tenant", "move", "default", "east")
        token = token_made_by_alice(node)

        # So long a sender does not fit into a return path, and is read from the store.
        node.shell("alias", "add", "away@example.org", "x@far.example")
        with node.smtp() as client:
            client.sendmail("l" * 62 + "@client.example", "away@example.org", "From: <a@client.example>\n\ntext\n")
        [forwarded] = until("the forwarded message", lambda: sink.taken)
        return_path = forwarded.sender
        assert answers(node, token, return_path) == (200, 550, 250)

        site.refuse_connections()
        postgres.sql(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{site.database}'")
        node.logs("clients get temporary errors")
        assert (found := answers(node, token, return_path)) == (503, 451, 451), found
        assert "[UNAVAILABLE]" in login_error(node, ALICE)

        site.accept_connections()
        until("the shard is back", lambda: answers(node, token, return_path) == (200, 550, 250))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), Postgres(syncs=False) as server:
        sys.exit(run_checks([answers_are_temporary_without_the_shard], server))
