#!/usr/bin/env python3
"""JMAP over WebSocket (RFC 8887), push subscriptions (RFC 8620, 9749) and slow readers. Needs openssl, websockets and http_ece.

Usage: jmap_core.py PROGRAM [CHECK...]"""

import base64
import contextlib
import http.server
import json
import os
import queue
import random
import smtplib
import ssl
import subprocess
import sys
import tempfile
import threading

import http_ece
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from jmap import Jmap, MethodError
from server import PASSWORD, Server, run_checks, until
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

CORE, DEADLINE = "urn:ietf:params:jmap:core", 120
SETTINGS = ["webhooks.allowed_networks=127.0.0.1", "smtp.max_message_size=1MiB", "auth.argon2_memory=64KiB"]
JSON = {"Content-Type": "application/json"}


def user(server, name):
    server.shell("account", "add", f"{name}@example.org", input=PASSWORD + "\n")
    return Jmap(server.ports["web"], f"{name}@example.org")


def address(client):
    return client.session["username"]


def deliver(server, client, message=b"Subject: New\r\n\r\nText\r\n"):
    with smtplib.SMTP("127.0.0.1", server.ports["mx"]) as smtp:
        smtp.sendmail("a@client.example", [address(client)], message)


def error(client, method, **arguments):
    try:
        result = client.call(method, **arguments)
    except MethodError as refusal:
        return refusal.type
    raise AssertionError(result)


def app_password(server, client, protocol):
    added = server.shell("account", "app-password", "add", address(client), protocol, "--protocol", protocol)
    return Jmap(server.ports["web"], address(client), added["app_password"])


def unread_responses(server):
    """They do not keep the tenant's two permits for large bodies."""
    client, text = user(server, "unread"), "b" * 9_000_000
    body = json.dumps({"using": [CORE], "methodCalls": [["Core/echo", {"a": text}, "0"]]})
    for response in [client.open("POST", "/jmap/api", body, JSON) for _ in range(3)]:
        with response:
            assert text.encode() in response.read()


def websocket(server):
    client = user(server, "websocket")
    url = client.session["capabilities"]["urn:ietf:params:jmap:websocket"]["url"]
    with connect(url, subprotocols=["jmap"], additional_headers=client.headers, proxy=None, open_timeout=DEADLINE) as socket:
        send, receive = lambda type, **members: socket.send(json.dumps({"@type": type, **members})), lambda: json.loads(socket.recv(DEADLINE))

        def echo():
            send("Request", id="r", using=[CORE], methodCalls=[["Core/echo", {"a": "b" * 100_000}, "0"]])
            answer = receive()
            assert (answer["@type"], answer["requestId"], answer["methodResponses"][0][1]) == ("Response", "r", {"a": "b" * 100_000})

        socket.send("{")
        assert receive()["type"].endswith(":notJSON")
        send("Request", id="bad", using=["urn:other"], methodCalls=[])
        assert {"@type": "RequestError", "requestId": "bad"}.items() <= receive().items()
        send("WebSocketPushEnable", dataTypes=["Email"])
        echo()
        deliver(server, client)
        change = receive()
        assert change["changed"] == {client.account: {"Email": client.call("Email/get", ids=[])["state"]}}, change

        send("WebSocketPushDisable")
        echo()
        deliver(server, client)
        until("the delivery", lambda: len(client.call("Email/query")["ids"]) == 2)
        echo()
        send("WebSocketPushEnable", dataTypes=["Email"], pushState=change["pushState"])
        assert receive()["changed"] == {client.account: {"Email": client.call("Email/get", ids=[])["state"]}}

        server.shell("account", "suspend", address(client))
        with contextlib.suppress(ConnectionClosed):
            echo()
        assert socket.close_code == 1008, socket.close_code


class PushService(http.server.BaseHTTPRequestHandler):
    """Has a queue of messages for each path."""

    messages = {path: queue.Queue() for path in ("/encrypted", "/unverified", "/gone", "/restart", "/owner", "/restricted")}

    def do_POST(self):
        self.messages[self.path].put((self.headers, self.rfile.read(int(self.headers["content-length"]))))
        self.send_response_only(410 if self.path == "/gone" else 201)
        self.end_headers()


def subscribe(client, path, verify=True, decrypt=lambda body: body, **members):
    new = {"deviceClientId": path, "url": f"https://127.0.0.1:{service.server_port}{path}", **members}
    id = client.call("PushSubscription/set", create={"a": new})["created"]["a"]["id"]
    message = json.loads(decrypt(PushService.messages[path].get(timeout=DEADLINE)[1]))
    assert (message["@type"], message["pushSubscriptionId"]) == ("PushVerification", id)
    result = client.call("PushSubscription/set", update={id: {"verificationCode": message["verificationCode"] if verify else "wrong"}})
    assert id in result["updated" if verify else "notUpdated"], result
    return id


def pushed(server, client, path):
    """Delivers mail until a message is pushed: the sender may not have read the first states yet."""
    for _ in range(DEADLINE // 2):
        deliver(server, client)
        with contextlib.suppress(queue.Empty):
            return PushService.messages[path].get(timeout=2)
    raise AssertionError("nothing is pushed")


def subscriptions(server):
    client, key, secret = user(server, "subscriptions"), ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
    public = key.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    keys = {name: base64.urlsafe_b64encode(value).decode() for name, value in (("p256dh", public), ("auth", secret))}
    decrypt = lambda body: http_ece.decrypt(body, private_key=key, auth_secret=secret)
    for name, value in [*(("url", url) for url in (f"http://127.0.0.1:{service.server_port}/gone", "http://push.example/", "https://10.0.0.1/", "https://169.254.169.254/")), ("keys", {**keys, "p256dh": "AAAA"})]:
        refused = client.call("PushSubscription/set", create={"a": {"deviceClientId": "a", "url": "https://push.example/", name: value}})
        assert refused["notCreated"]["a"]["properties"] == [name], refused

    unverified, _ = subscribe(client, "/unverified", verify=False), subscribe(client, "/gone")
    id = subscribe(client, "/encrypted", decrypt=decrypt, keys=keys, types=["EmailDelivery"])
    fields, body = pushed(server, client, "/encrypted")
    assert list(json.loads(decrypt(body))["changed"][client.account]) == ["EmailDelivery"]
    assert fields["authorization"].endswith("k=" + client.session["capabilities"]["urn:ietf:params:jmap:webpush-vapid"]["applicationServerKey"])

    listed = lambda client: {it["id"] for it in client.call("PushSubscription/get")["list"]}
    until("the end of the refused one", lambda: deliver(server, client) or listed(client) == {id, unverified})
    assert PushService.messages["/unverified"].empty() and listed(app_password(server, client, "jmap")) == set()
    assert error(client, "PushSubscription/get", properties=["keys"]) == "forbidden"
    assert client.call("PushSubscription/set", destroy=[id])["destroyed"] == [id] and listed(client) == {unverified}


def restricted_subscriptions(server):
    """A credential for one folder is told nothing about the inbox, and displaces no other subscription."""
    owner = user(server, "restricted")
    folder = owner.call("Mailbox/set", create={"a": {"name": "Bills"}})["created"]["a"]["id"]

    def restricted(name):
        added = server.shell("account", "app-password", "add", address(owner), name, "--folder=Bills")
        return Jmap(server.ports["web"], address(owner), added["app_password"])

    client = restricted("first")
    subscribe(owner, "/owner", types=["Email"])
    pushed(server, owner, "/owner")
    subscribe(client, "/restricted", types=["Email", "EmailDelivery", "NewMail", "Quota"])
    pushed(server, owner, "/owner")
    pushed(server, owner, "/owner")

    # The first push is about the visible folder, and has the credential's own state.
    owner.call("Email/set", create={"a": {"mailboxIds": {folder: True}, "subject": "Bill"}})
    changed = json.loads(PushService.messages["/restricted"].get(timeout=DEADLINE)[1])["changed"][owner.account]
    assert set(changed) == {"Email", "EmailDelivery"}, changed
    assert changed["Email"] == client.call("Email/get", ids=[])["state"] != owner.call("Email/get", ids=[])["state"]

    # The restart resets the limit of 16 verifications a minute.
    new = {"deviceClientId": "a", "url": f"https://127.0.0.1:{service.server_port}/owner"}
    assert len(owner.call("PushSubscription/set", create={f"c{number}": new for number in range(14)})["created"]) == 14
    server.end()
    server.serve()
    owner, client = Jmap(server.ports["web"], address(owner)), Jmap(server.ports["web"], headers=client.headers)
    assert restricted("second").call("PushSubscription/set", create={"a": new})["notCreated"]["a"]["type"] == "overQuota"
    assert client.call("PushSubscription/set", create={"a": new})["created"]
    assert [len(it.call("PushSubscription/get")["list"]) for it in (owner, client)] == [15, 1]


def kill(server):
    """Must be the last check."""
    client, content = user(server, "kill"), random.randbytes(700_000)
    subscribe(client, "/restart")
    blob = client.upload(content)["blobId"]
    server.process.kill()
    server.process.wait()
    server.__init__(server.program, server.data.parent, [], *SETTINGS)
    client = Jmap(server.ports["web"], address(client))
    assert client.download(blob) == content
    pushed(server, client, "/restart")
    with client.events() as events:
        assert events.next()
        # By now the stream has no actor of its own. It must still end in an orderly way.
        deliver(server, client)
        assert events.next()
        assert server.end() == 0
        events.response.read()
    assert "not drained" not in server.log_path.read_text()
    server.shell("check", "store")


CHECKS = [unread_responses, websocket, subscriptions, restricted_subscriptions, kill]
service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), PushService)
with tempfile.TemporaryDirectory() as directory:
    command = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout push.key -out push.pem -days 2
        -subj /CN=push -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE"""
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{directory}/push.pem", f"{directory}/push.key")
    service.socket = tls.wrap_socket(service.socket, server_side=True)
    threading.Thread(target=service.serve_forever, daemon=True).start()

    SETTINGS.append(f"webhooks.ca_file={directory}/push.pem")
    server = Server(sys.argv[1], directory, ["first@example.org"], *SETTINGS)
    try:
        sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], server))
    finally:
        server.end()
