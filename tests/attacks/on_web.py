"""Attacks on the web listener and the REST API."""

import contextlib
import json
import re
import struct
import time

import honest
from client import CLOSED, attack, attacks, literal
from server import PASSWORD


def request(target, *fields, body=""):
    return "\r\n".join([f"{target} HTTP/1.1", "Host: localhost", *fields, "", body])


def fetch(client, target, status, body=""):
    """Returns the response to a request without credentials, without its status line and its date."""
    web = client.connect("web")
    web.send(request(target, "Connection: close", f"Content-Length: {len(body)}", body=body))
    web.expect(f"HTTP/1.1 {status}")
    return re.sub(r"(?m)^date: .*\n", "", web.input.read().decode(), count=1)


JSON, LOG_IN = "Content-Type: application/json", "POST /api/v1/session"
SAME_SITE = "Sec-Fetch-Site: same-origin"

REQUESTS = [
    ("web: .. in a path", request("GET /assets/a/../../../../etc/passwd"), "404"),
    ("web: encoded .. in a path", request("GET /assets/a/%2e%2e%2f%2e%2e%2fetc/passwd"), "404"),
    ("web: a huge header", request("GET /", *["A: " + "a" * 1000] * 200), "431"),
    ("web: a huge body", request(LOG_IN, JSON, SAME_SITE, "Content-Length: 9999999999"), "413"),
    ("web: a slow body", request(LOG_IN, JSON, SAME_SITE, "Content-Length: 99", body="{"), "400"),
    ("web: a guessed link to the console", request("GET /api/v1/session/link?code=guess"), "40[13]"),
    ("web: a guessed link to a calendar", request(f"GET /dav/public/{'A' * 64}.ics"), "404"),
    ("web: .. in an ACME challenge", request("GET /.well-known/acme-challenge/../../development-key.pem"), "404"),
    ("web: two lengths", request("POST /", "Content-Length: 0", "Content-Length: 5"), "400"),
]


@attacks(REQUESTS)
def refused(client, text, status):
    web = client.connect("web")
    web.send(text)
    web.expect(f"HTTP/1.1 {status}")


@attack("web: request smuggling")
def smuggling(client):
    text = request("POST /", "Content-Length: 50", "Transfer-Encoding: chunked", body="0\r\n\r\n" + request("GET /"))
    assert client.connect("web").ask(text, CLOSED, skip="").count("HTTP/1.1 ") == 1


# Requests of a tenant's administrator.
CALLS = [
    ("rest: deep JSON", "POST", "/accounts", '{"a":' + "[" * 9000, 400),
    ("rest: many JSON values", "POST", "/accounts", {"a": [0] * 100_000}, 413),
    ("rest: an account of another tenant", "DELETE", f"/accounts/{honest.USER}", None, 404),
    ("rest: the queue of another tenant", "GET", "/tenants/honest/queue", None, 404),
    ("rest: a command for another tenant", "POST", "/commands", {"line": f"account suspend {honest.USER}"}, 404),
    ("rest: a wider role", "POST", "/tokens", {"name": "wider", "role": "operator"}, 403),
    ("rest: a webhook to a private address", "POST", "/webhooks", {"url": "https://127.0.0.1/"}, 422),
]


@attacks(CALLS)
def call(client, *call):
    client.rest(*call, token=client.server.administrator)


@attack("rest: token guessing with a forged X-Forwarded-For")
def guessing(client):
    """The address that the client claims is never banned. A proxy has added the true one."""
    guess = request("GET /api/v1/accounts", "Authorization: Bearer guess", f"X-Forwarded-For: 127.0.0.1, {client.address}")
    client.address = "127.0.0.3"
    for _ in range(200):
        if "401" not in client.connect("web").ask(guess, "HTTP/1.1 (401|403|503)"):
            return
        # An actor imposes the ban, and a busy machine can answer all guesses before it does.
        time.sleep(0.05)
    raise AssertionError("no ban")


@attack("web: finding accounts with autoconfig")
def autoconfig(client):
    ask = lambda name: fetch(client, f"GET /mail/config-v1.1.xml?emailaddress={name}@example.org", 200)
    assert ask("alice") == ask("nobody")
    return "the same answer for all addresses"


@attack("web: a planted cookie and CSRF")
def cookies(client):
    body = json.dumps({"address": client.user, "password": PASSWORD})
    log_in = request(LOG_IN, JSON, SAME_SITE, "Cookie: angarium=planted", f"Content-Length: {len(body)}", body=body)
    cookie = re.search("set-cookie: (angarium=[^;]+)", client.connect("web").ask(log_in, "$", skip="."))[1]
    assert "planted" not in cookie
    client.connect("web").ask(request("DELETE /api/v1/session", f"Cookie: {cookie}", "Origin: https://evil.test"), "HTTP/1.1 403")


def stored_message(client, text):
    """Returns its path."""
    client.imap().imap("APPEND INBOX " + literal(text))
    path = f"/accounts/{client.user}/messages"
    return f"/api/v1{path}/{client.rest('GET', path)['items'][0]['id']}"


@attack("web: a script in a message")
def stored_script(client):
    path = stored_message(client, "Content-Type: text/html\r\n\r\n<script>alert(1)</script>")
    header = client.connect("web").ask(request(f"GET {path}/parts/1", f"Authorization: Bearer {client.token}"), "$", skip=".")
    assert "application/octet-stream" in header and "sandbox" in header, header
    return "only downloaded, in a sandbox"


@attack("rest: large answers that are not read")
def unread(client):
    # JSON needs six bytes for each of these characters.
    path = stored_message(client, "\r\n" + "\1" * 1_000_000)
    for _ in range(client.crowd):
        client.connect("web").ask(request(f"GET {path}", f"Authorization: Bearer {client.token}"), "HTTP/1.1 (200|429)")


@attack("web: a huge WebSocket frame")
def websocket(client):
    upgrade = ["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", f"Sec-WebSocket-Key: {'A' * 22}=="]
    text, web = request("GET /api/v1/events", f"Authorization: Bearer {client.token}", *upgrade), client.connect("web")
    web.send(text)
    web.expect("HTTP/1.1 101")
    web.ask("\x81\xff\0\0\0\xff\0\0\0\0mask", CLOSED, skip="")


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


HEADERS, RST_STREAM, SETTINGS, CONTINUATION = 1, 3, 4, 9
# GET https://a/ in HPACK.
GET = b"\x82\x87\x84\x01\x01a"
FLOODS = [
    ("http/2: rapid reset", b"".join(frame(HEADERS, 5, id, GET) + frame(RST_STREAM, 0, id, b"\0\0\0\x08") for id in range(1, 999, 2))),
    ("http/2: endless CONTINUATION", frame(HEADERS, 1, 1, GET) + frame(CONTINUATION, 0, 1) * 1000),
]


@attacks(FLOODS)
def http2(client, frames):
    web, answer = client.connect("https"), b""
    web.start_tls(client.tls("h2"))
    web.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) + frames)
    with contextlib.suppress(ConnectionError):
        while more := web.socket.recv(4096):
            answer += more
    # The reason in GOAWAY.
    assert (reason := re.search(b"too_many_[a-z_]+", answer)), answer[-100:]
    return f"GOAWAY {reason[0].decode()}"
