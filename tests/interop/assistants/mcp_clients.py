#!/usr/bin/env python3
"""The official MCP clients from npm and PyPI call every tool in both versions of the protocol, and the conformance suite runs.

Usage: mcp_clients.py PROGRAM [CHECK...]. Needs the sets `mcp` of .ci/locks."""

import asyncio
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import httpx2
from mcp import Client
from mcp.client.streamable_http import streamable_http_client
from mcp_site import LEGACY, MODERN, TOOLS, Owner, mail
from server import Server, run_checks

HERE = pathlib.Path(__file__).parent


class Visit:
    """An account, a call of each tool with a text that its result must have, and a call that must fail."""

    def __init__(self, server):
        owner = Owner(server)
        message = mail("Harbour", "The crane costs 40 euros.")
        message.add_attachment("Paid in March.", filename="note.txt")
        id = owner.add(message)
        server.shell("contact", "add", owner.address, "--first-name=Kim")

        self.url = f"http://127.0.0.1:{server.ports['web']}/mcp"
        self.token = owner.assistant().token
        day = {"start": "2030-01-07", "end": "2030-01-08"}
        steps = [
            ("list_folders", {}, "Work"),
            ("search_mail", {"query": "crane"}, id),
            ("read_message", {"id": id}, "40 euros"),
            ("read_thread", {"id": id}, "40 euros"),
            ("read_attachment", {"id": id, "part": 2}, "Paid in March"),
            ("create_draft", {"text": "Thanks.", "reply_to_id": id}, "/mail/drafts?draft=M"),
            ("organize_mail", {"ids": [id], "move_to": "Done"}, "Done"),
            ("create_event", {"title": "Dentist", "start": "2030-01-07T09:00"}, "T10:00"),
            ("list_events", day, "Dentist"),
            ("find_free_time", day, "T10:00"),
            ("search_contacts", {"query": "kim"}, "Kim"),
            ("read_message", {"id": "none"}, "Use an id from search_mail"),
        ]
        self.calls = [{"name": name, "arguments": arguments} for name, arguments, _ in steps]
        self.expected = [text for _, _, text in steps]

    def check(self, seen, version):
        assert (seen["version"], seen["tools"]) == (version, TOOLS), seen
        for result, text in zip(seen["results"], self.expected, strict=True):
            assert text in result["content"][0]["text"], result

        *successes, failure = seen["results"]
        assert failure["isError"]
        for result, text in zip(successes, self.expected[:-1], strict=True):
            assert not result["isError"] and text in json.dumps(result["structuredContent"]), result


def the_clients_from_npm_call_every_tool(server):
    # The package sdk is the first major version of the package client, and knows only the older protocol.
    for package, mode, version in ("client", "auto", MODERN), ("client", "legacy", LEGACY), ("sdk", "legacy", LEGACY):
        visit = Visit(server)
        command = ["node", HERE / "mcp_client.mjs", package, mode, visit.url, visit.token, json.dumps(visit.calls)]
        visit.check(json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=120).stdout), version)


async def visit_with_python(visit, mode):
    async with (
        httpx2.AsyncClient(headers={"Authorization": f"Bearer {visit.token}"}, timeout=120, trust_env=False) as web,
        Client(streamable_http_client(visit.url, http_client=web), mode=mode) as client,
    ):
        tools = (await client.list_tools()).tools
        results = [await client.call_tool(call["name"], call["arguments"]) for call in visit.calls]
        return {
            "version": client.protocol_version,
            "tools": [tool.name for tool in tools],
            "results": [result.model_dump(by_alias=True) for result in results],
        }


def the_client_from_pypi_calls_every_tool(server):
    for mode, version in ("auto", MODERN), ("legacy", LEGACY):
        visit = Visit(server)
        visit.check(asyncio.run(visit_with_python(visit, mode)), version)


@contextlib.contextmanager
def proxy_with_token(port, token):
    """The suite cannot send a token. This proxy adds one, changes nothing else, and yields its URL.

    The proxy does not use `lib/web_client.py`, which would add header fields and could not repeat one.
    """

    class Forwarder(http.server.BaseHTTPRequestHandler):
        def forward(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as web:
                web.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
                for name, value in [*self.headers.items(), ("Authorization", f"Bearer {token}")]:
                    web.putheader(name, value)
                web.endheaders(body)
                response = web.getresponse()

                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in ("transfer-encoding", "connection"):
                        self.send_header(name, value)
                self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(response.read())

        do_GET = do_POST = do_DELETE = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Forwarder) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{proxy.server_port}/mcp"
        finally:
            proxy.shutdown()


def the_conformance_suite_fails_only_where_expected(server):
    """The suite also fails if a check of the baseline passes."""
    suite = pathlib.Path(os.environ["NODE_PATH"], ".bin/conformance")
    with proxy_with_token(server.ports["web"], Owner(server).assistant().token) as url:
        for version in LEGACY, MODERN:
            baseline = HERE / f"mcp_conformance_{version}.yml"
            command = ["node", suite, "server", "--url", url, "--requirements", version, "--expected-failures", baseline]
            done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=300)
            assert done.returncode == 0, done.stdout
            print(version, *[line for line in done.stdout.splitlines() if line.startswith("Total")])


CHECKS = [
    the_clients_from_npm_call_every_tool,
    the_client_from_pypi_calls_every_tool,
    the_conformance_suite_fails_only_where_expected,
]


def main(program, *names):
    with tempfile.TemporaryDirectory() as directory:
        server = Server(program, directory, ["first@example.org"], "web.mcp=true")
        try:
            return run_checks([check for check in CHECKS if not names or check.__name__ in names], server)
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
