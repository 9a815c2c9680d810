"""The table of attacks, and the client that attackers and honest users share. Text is Latin-1: one character for each octet."""

import base64
import concurrent.futures
import contextlib
import functools
import http.client
import itertools
import json
import pathlib
import re
import socket
import ssl
import threading

from server import PASSWORD, until

# Seconds after which a missing answer is a failure.
TIMEOUT = 180
# What is read from a connection that the server has closed.
CLOSED = "<closed>"
# What the trail of a message has when all recipients have it.
DELIVERED = '"state": "delivered"'
TRANSCRIPTS = pathlib.Path(__file__).resolve().parent.parent / "transcripts"

# Functions of a Client, by name.
ATTACKS = {}
# What the server has answered to the attack of this thread, other than success.
observed = threading.local()
SUCCESS = r"[23]\d\d|(tag |\+)?OK|HTTP/1.1 [123]|\.?$"


def note(answer):
    getattr(observed, "answers", []).append(str(answer))


class NotedResponse(http.client.HTTPResponse):
    def begin(self):
        super().begin()
        if self.status >= 400:
            note(f"HTTP {self.status}")


http.client.HTTPConnection.response_class = NotedResponse


def attack(name, *arguments):
    """Adds the decorated function to the attacks."""
    assert name not in ATTACKS, name
    return lambda function: ATTACKS.setdefault(name, lambda client: function(client, *arguments))


def attacks(table):
    """The same for each row of a table: a name, and the arguments after the client."""

    def add(function):
        for row in table:
            attack(*row)(function)
        return function

    return add


def b64(text):
    return base64.b64encode(text.encode("latin-1")).decode()


def literal(text):
    return f"{{{len(text)}+}}\r\n{text}"


class Connection:
    def __init__(self, stream):
        self.socket, self.input = stream, stream.makefile("rb")

    def start_tls(self, context):
        self.input.close()
        self.__init__(context.wrap_socket(self.socket, server_hostname="localhost"))

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, text):
        # If the server has closed the connection, its last reply can still be read.
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(text.encode("latin-1"))

    def line(self):
        with contextlib.suppress(ConnectionError):
            if line := self.input.readline():
                return line.decode("latin-1").removesuffix("\r\n")
        return CLOSED

    def expect(self, pattern, skip=r"\d{3}-"):
        """The first line that does not begin with `skip` must begin with `pattern`. Returns all lines."""
        lines = [self.line()]
        while lines[-1] != CLOSED and re.match(skip, lines[-1]):
            lines.append(self.line())
        assert re.match(pattern, lines[-1]), f"{lines[-1]!r:.300} instead of {pattern!r}"
        if not re.match(SUCCESS, lines[-1]):
            note(re.sub(r"^tag |(?<=^HTTP)/1.1( \d+).*", r"\1", lines[-1]))
        return "\n".join(lines)

    def ask(self, line, pattern, **options):
        self.send(line + "\r\n")
        return self.expect(pattern, **options)

    def imap(self, command, pattern="OK"):
        return self.ask(f"tag {command}", f"tag ({pattern})", skip="(?!tag )")

    def envelope(self, sender="a@client.example", to="alice@example.org"):
        self.ask(f"MAIL FROM:<{sender}>", "250")
        self.ask(f"RCPT TO:<{to}>", "250")
        return self

    def data(self, text, pattern="250"):
        """Returns the id of an accepted message."""
        self.ask("DATA", "354")
        return self.ask(text + "\r\n.", pattern).split()[-1]


class Client(contextlib.ExitStack):
    """By default it has a network and an account of its own, so that its bans and limits affect no other attack."""

    numbers = itertools.count(256)

    def __init__(self, server, address=None, crowd=1):
        super().__init__()
        self.server, self.crowd, self.number = server, crowd, next(self.numbers)
        self.address = address or f"127.{self.number >> 8}.{self.number & 255}.1"

    @functools.cached_property
    def user(self):
        address = f"user{self.number}@example.org"
        self.operator("POST", "/accounts", {"address": address, "password": PASSWORD}, 201)
        return address

    @functools.cached_property
    def token(self):
        fields = {"name": f"mail{self.number}", "account": self.user, "scope": ["mail:read", "mail:write"], "expires": "1d"}
        return self.operator("POST", "/tokens", fields, 201)["token"]

    def together(self, work):
        """Runs `work` in as many threads as --crowd says."""
        with concurrent.futures.ThreadPoolExecutor(self.crowd, initializer=setattr, initargs=(observed, "answers", observed.answers)) as pool:
            return list(pool.map(lambda _: work(), range(self.crowd)))

    def connect(self, listener):
        stream = socket.create_connection(("127.0.0.1", self.server.ports[listener]), TIMEOUT, (self.address, 0))
        return self.enter_context(contextlib.closing(Connection(stream)))

    def tls(self, protocol):
        context = ssl.create_default_context(cafile=self.server.data / "development-certificate.pem")
        context.set_alpn_protocols([protocol])
        return context

    def smtp(self, listener="mx"):
        smtp = self.connect(listener)
        smtp.expect("220")
        smtp.ask("EHLO client.example", "250")
        return smtp

    def plain(self):
        return b64(f"\0{self.user}\0{PASSWORD}")

    def submission(self):
        response, smtp = self.plain(), self.smtp("submission")
        smtp.ask(f"AUTH PLAIN {response}", "235")
        return smtp

    def imap(self):
        imap = self.connect("imap")
        imap.imap(f"LOGIN {self.user} {PASSWORD}")
        imap.imap("SELECT INBOX")
        return imap

    def deliver(self, text, sender="a@client.example"):
        """Sends mail from outside to the own account, and returns its trail after the delivery."""
        to = self.user
        return self.trail(self.smtp().envelope(sender, to).data(text), DELIVERED)

    def trail(self, message, pattern):
        """Waits until the trail of a message has the pattern."""
        trail = lambda: json.dumps(self.operator("GET", f"/messages/{message}/trail"))
        try:
            found = until(pattern, lambda: re.search(pattern, trail()), TIMEOUT)
        except AssertionError:
            raise AssertionError(f"no {pattern!r} in {trail()}") from None
        note("delivered" if pattern == DELIVERED else "trail: " + re.search(rf'{pattern}[^"]*', found.string)[0])
        return found.string

    def rest(self, method, path, body=None, status=200, token=None, headers={}):
        headers = {"Authorization": f"Bearer {token or self.token}", "Content-Type": "application/json", **headers}
        web = http.client.HTTPConnection("127.0.0.1", self.server.ports["web"], TIMEOUT, (self.address, 0))
        with contextlib.closing(web):
            web.request(method, "/api/v1" + path, json.dumps(body) if isinstance(body, dict) else body, headers)
            response = web.getresponse()
            answer = response.read()
        assert response.status == status, f"{method} {path}: {response.status} {answer[:300]}"
        return json.loads(answer)

    def operator(self, *request):
        return self.server.operator.rest(*request)

    def play(self, listener, transcript):
        """Plays a file of tests/transcripts that needs no special settings."""
        peer, unsent, skip = self.connect(listener), "", "(?!)"
        for line in (TRANSCRIPTS / f"{transcript}.txt").read_text().split("\n"):
            kind, _, text = line.partition(" ")
            text = text.replace("\\0", "\\x00").encode().decode("unicode_escape")
            pattern = re.escape(text).replace(r"\*", ".*") + "$"
            if kind in ("C:", "C|"):
                unsent += text + "\r\n" * (kind == "C:")
            elif kind == "C*":
                count, text = text.split(" ", 1)
                unsent += text * int(count)
            elif kind == "S*":
                skip = pattern
            elif kind in ("S:", "@close"):
                peer.send(unsent)
                peer.expect(pattern if kind == "S:" else CLOSED, skip)
                unsent, skip = "", "(?!)"
