"""Clients for markers.py, which send what they are given and note every byte.

The shared clients cannot do this job. A marker may leak anywhere in an answer, so these clients keep the raw bytes, also the lines that
`imaplib`, `poplib` and `smtplib` parse or drop. `Web` also reads event streams, for whose end `lib/web_client.py` would wait.
"""

import json
import re
import socket

from jmap import Jmap
from markers_table import Client


class Web(Client, Jmap):
    """Any protocol of the web listener. Unlike `Jmap`, it begins without a session, which a credential may not get."""

    def __init__(self, site, headers):
        Client.__init__(self)
        self.host, self.headers = f"127.0.0.1:{site.ports['web']}", headers

    def http(self, method, path, body=None, headers=None):
        """Of a stream, it reads the first event."""
        body = body.encode() if isinstance(body, str) else body
        self.sent += [path.encode(), str(headers).encode(), body or b""]

        with self.open(method, path, body, headers) as response:
            if response.headers.get_content_type() == "text/event-stream":
                answer = b""
                while b"data:" not in answer and (line := response.readline()):
                    answer += line
            else:
                answer = response.read()

        self.received += [response.headers.as_bytes(), b"%d " % response.status + answer]
        assert response.status < 500, (method, path, response.status, answer)
        return response.status, response.headers, answer

    def send_json(self, method, path, body=None, headers=None):
        text = None if body is None else json.dumps(body)
        return self.http(method, path, text, {"Content-Type": "application/json", **(headers or {})})

    def rest(self, method, path, body=None):
        """The answer to a request that must succeed."""
        status, _, answer = self.send_json(method, "/api/v1" + path, body)
        assert status < 300, (method, path, status, answer)
        return json.loads(answer)


class Lines(Client):
    """A connection for a protocol with lines."""

    def __init__(self, site, listener):
        super().__init__()
        self.socket = socket.create_connection(("127.0.0.1", site.ports[listener]), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def send(self, line):
        self.sent.append(line.encode())
        self.socket.sendall(line.encode() + b"\r\n")

    def read_until(self, last_line):
        """The lines up to one that begins with this pattern, or up to the end of the connection."""
        answer = b""
        while line := self.file.readline():
            answer += line
            if re.match(last_line, line):
                break
        self.received.append(answer)
        return answer.decode(errors="replace")

    def ask(self, line, last_line=b""):
        self.send(line)
        return self.read_until(last_line)


class Imap(Lines):
    def __init__(self, site, user, password):
        super().__init__(site, "imap")
        self.user, self.password = user, password
        self.read_until(rb"\* OK")

    def command(self, line):
        return self.ask(f"tag {line}", rb"tag |\+ ")

    def must(self, line):
        answer = self.command(line)
        assert is_ok(answer), (line, answer)
        return answer

    def log_in(self):
        self.must(f"LOGIN {self.user} {self.password}")
        return self


def is_ok(answer):
    return "\ntag OK" in "\n" + answer


def literal(text):
    return f"{{{len(text.encode())}+}}\r\n{text}"
