#!/usr/bin/env python3
"""Webhooks against the library of Standard Webhooks, and the event stream against the library websockets: events.py PROGRAM."""

import base64
import contextlib
import http.server
import json
import os
import queue
import smtplib
import sys
import tempfile
import threading

from server import Server
from standardwebhooks import Webhook, WebhookVerificationError
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

ALICE, DEADLINE = "alice@example.org", 60
requests = queue.Queue()


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        requests.put((self.rfile.read(int(self.headers["content-length"])), dict(self.headers)))
        self.send_response_only(204)
        self.end_headers()


def failure(kind, action):
    try:
        action()
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def send_mail():
    with smtplib.SMTP("127.0.0.1", server.ports["mx"], "client.example") as client:
        client.sendmail("a@client.example", ALICE, "Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\n\r\nHello\r\n")


def signatures():
    send_mail()
    event = Webhook(os.environ["HOOK_SECRET"]).verify(*requests.get(timeout=DEADLINE))
    assert (event["type"], event["data"]["subject"]) == ("message.received", "Grüße"), event
    added = server.shell("webhook", "add", os.environ["SMTP_WEBHOOK_URL"], "--private")
    old, new = (server.shell("webhook", "rotate", added["id"])["secret"] for _ in range(2))
    server.shell("webhook", "test", added["id"])
    request = requests.get(timeout=DEADLINE)
    assert all(Webhook(secret).verify(*request)["type"] == "webhook.test" for secret in (old, new))
    failure(WebhookVerificationError, lambda: Webhook(added["secret"]).verify(*request))


def websocket():
    url = f"ws://127.0.0.1:{server.ports['web']}/api/v1/events?type=message.received"
    headers = {"Authorization": "Bearer " + server.shell("token", "add", "events")["token"]}

    @contextlib.contextmanager
    def opened(**options):
        with connect(url, additional_headers=headers, proxy=None, open_timeout=DEADLINE, close_timeout=DEADLINE, **options) as socket:
            assert json.loads(socket.recv(DEADLINE))["type"] == "ready"
            yield socket

    assert failure(InvalidStatus, opened(origin="https://evil.example").__enter__).response.status_code == 403
    with opened() as socket:
        assert socket.ping().wait(DEADLINE)
        send_mail()
        assert json.loads(socket.recv(DEADLINE))["data"]["to"] == [ALICE]
    assert socket.close_code == 1000, socket.close_code
    with opened() as socket:
        socket.send("x" * 1000)
        failure(ConnectionClosed, lambda: socket.recv(DEADLINE))
    with opened() as socket:
        assert server.end() == 0
        failure(ConnectionClosed, lambda: socket.recv(DEADLINE))


receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
threading.Thread(target=receiver.serve_forever, daemon=True).start()
os.environ["SMTP_WEBHOOK_URL"] = f"http://localhost:{receiver.server_port}/mail"
os.environ["HOOK_SECRET"] = "whsec_" + base64.b64encode(os.urandom(32)).decode()
with tempfile.TemporaryDirectory() as directory:
    server = Server(sys.argv[1], directory, [ALICE], "webhooks.secret=env:HOOK_SECRET")
    try:
        for test in (signatures, websocket):
            test()
            print("ok", test.__name__)
    finally:
        server.end()
