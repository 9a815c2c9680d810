"""The rest of the network: DNS, other mail servers, a web server, a bucket and a certificate authority."""

import contextlib
import http.server
import json
import os
import pathlib
import socket
import socketserver
import ssl
import subprocess
import threading
import urllib.request
from collections.abc import Iterator

from nameserver import MX, TXT, A, domain, serve_dns, strings
from server import until

HOST = "192.0.2.1"
MAIL = "192.0.2.25"
DNS = "192.0.2.53"
WEB = "192.0.2.80"
BUCKET = "192.0.2.90"
# Nothing listens here.
DOWN = "192.0.2.99"

ADDRESSES = {
    "mail.example.org": HOST,
    "acme.example.net": HOST,
    "mx.friends.example": MAIL,
    "mx.busy.example": MAIL,
    "mx.down.example": DOWN,
    "slow.example.org": WEB,
}
TEXTS = {
    "friends.example": f"v=spf1 ip4:{MAIL} -all",
    "_dmarc.friends.example": "v=DMARC1; p=quarantine; rua=mailto:reports@friends.example",
    "_smtp._tls.friends.example": "v=TLSRPTv1; rua=mailto:reports@friends.example",
}
REFUSALS = {b"<gone@": b"550 5.1.1 No such user", b"<later@": b"450 4.2.0 Try later", b"@busy.": b"421 4.7.0 Send less"}

# The bodies of POST requests to the web server, by their paths.
POSTED: dict[str, bytes] = {}
OBJECTS: dict[str, bytes] = {}
BUCKET_IS_FULL = threading.Event()
UPLOAD_WAS_REFUSED = threading.Event()
CHALLENGE_IS_OPEN = threading.Event()


def look_up(name: str, kind: int) -> list[bytes]:
    if kind == A and name in ADDRESSES:
        return [socket.inet_aton(ADDRESSES[name])]
    if kind == MX and f"mx.{name}" in ADDRESSES:
        return [b"\0\x0a" + domain(f"mx.{name}")]
    if kind == TXT and name in TEXTS:
        return [strings(TEXTS[name])]
    return []


class MailServer(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 mx.friends.example\r\n")
        for line in self.rfile:
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 Go on\r\n")
                while self.rfile.readline() not in (b".\r\n", b""):
                    pass
            refusals = (reply for part, reply in REFUSALS.items() if part in line)
            self.wfile.write(next(refusals, b"250 Ok") + b"\r\n")


class Handler(http.server.BaseHTTPRequestHandler):
    def body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("content-length", 0)))

    def answer(self, status: int, body: bytes = b"") -> None:
        self.send_response_only(status)
        self.send_header("content-length", str(len(body)))
        self.send_header("connection", "close")
        self.end_headers()
        self.wfile.write(body)


class WebServer(Handler):
    """Takes events and push messages."""

    def do_POST(self) -> None:
        POSTED[self.path] = self.body()
        self.answer(500 if self.path == "/broken" else 200)

    def do_GET(self) -> None:
        """Lets the certificate authority wait for the answer to its challenge."""
        CHALLENGE_IS_OPEN.set()
        threading.Event().wait()


class Bucket(Handler):
    def do_GET(self) -> None:
        if self.path in OBJECTS:
            self.answer(200, OBJECTS[self.path])
        else:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")

    def do_PUT(self) -> None:
        body = self.body()
        if BUCKET_IS_FULL.is_set():
            self.answer(403, b"<Error><Code>QuotaExceeded</Code></Error>")
            UPLOAD_WAS_REFUSED.set()
        else:
            OBJECTS[self.path] = body
            self.answer(200)

    def do_DELETE(self) -> None:
        OBJECTS.pop(self.path, None)
        self.answer(200)


def start() -> None:
    """They run until the process ends."""
    serve_dns(look_up, (DNS, 53))
    for address, handler in [((MAIL, 25), MailServer), ((WEB, 80), WebServer), ((BUCKET, 80), Bucket)]:
        listener = socketserver.ThreadingTCPServer(address, handler)
        listener.daemon_threads = True
        threading.Thread(target=listener.serve_forever, daemon=True).start()


@contextlib.contextmanager
def certificate_authority() -> Iterator[list[str]]:
    """Runs pebble, and gives the settings for it."""
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout acme.key -out acme.pem -subj /CN=acme"
    extensions = ["-addext", "subjectAltName=DNS:acme.example.net", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run(make.split() + extensions, check=True, capture_output=True)

    settings = {
        "listenAddress": f"{HOST}:14000",
        "managementListenAddress": f"{HOST}:15000",
        "httpPort": 80,
        "certificate": "acme.pem",
        "privateKey": "acme.key",
    }
    pathlib.Path("pebble.json").write_text(json.dumps({"pebble": settings}))
    environment = {"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
    command = ["pebble", "-config", "pebble.json", "-dnsserver", f"{DNS}:53"]

    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL) as pebble:
        try:
            until("pebble listens", lambda: is_listening((HOST, 14000)))
            yield [
                "acme.enabled=true",
                "acme.directory=https://acme.example.net:14000/dir",
                f"acme.ca={os.path.abspath('acme.pem')}",
                "acme.challenge=http-01",
                "acme.subdomains=[]",
                "listeners.acme.protocol=acme",
                f"listeners.acme.bind={HOST}:80",
            ]
        finally:
            pebble.terminate()


def root_certificate() -> str:
    """That of pebble, in PEM."""
    trust = ssl.create_default_context(cafile="acme.pem")
    trust.check_hostname = False
    with urllib.request.urlopen(f"https://{HOST}:15000/roots/0", context=trust) as response:
        return response.read().decode()


def is_listening(address: tuple[str, int]) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(address) == 0
