"""A raw client for logins with SASL in SMTP, POP3, IMAP and ManageSieve."""

import base64
import contextlib
import hashlib
import hmac
import re
import socket
import ssl

from server import PASSWORD

# The listener, what comes before TLS and after it, the command that logs in, and the last line of any reply.
SASL = {
    "Smtp": ("submission", ["EHLO client.example", "STARTTLS"], ["EHLO client.example"], "AUTH {}", r"\d{3}\s"),
    "Pop3": ("pop3", ["STLS"], [], "AUTH {}", r"[+-]"),
    "Imap": ("imap", ["t STARTTLS"], [], "t AUTHENTICATE {}", r"t |\+|\* OK"),
    "ManageSieve": ("sieve", ["STARTTLS"], [None], 'AUTHENTICATE "{}"', r'OK|NO|"(?![A-Z]+")[^ ]*"\r'),
}


class Refused(Exception):
    """The server does not accept the credential. A temporary error is no refusal, and fails the test."""


class Wire:
    """A socket whose end can be seen without sending."""

    def __init__(self, address, source=None):
        """`source` is the IP address from which the client connects."""
        self.socket = socket.create_connection(address, 180, (source, 0) if source else None)
        self.unread = b""

    def receive(self):
        try:
            data = self.socket.recv(1 << 16)
        except (ConnectionError, ssl.SSLEOFError):
            data = b""
        self.unread += data
        return data

    def is_closed(self):
        """Also reads all that has arrived."""
        self.socket.setblocking(False)
        try:
            while self.receive():
                pass
        except (BlockingIOError, ssl.SSLWantReadError):
            return False
        finally:
            self.socket.settimeout(180)
        return True

    def ask(self, text, last_line):
        """Sends a text unless it is None, and returns the next line that matches."""
        if text is not None:
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
                self.socket.sendall(text.encode() + b"\r\n")

        while True:
            while b"\n" not in self.unread:
                if not self.receive():
                    raise Refused("the connection is closed")
            line, _, self.unread = self.unread.partition(b"\n")
            if re.match(last_line, line.decode() + "\n"):
                return line.decode()


def encode(text):
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


def authenticate(wire, protocol, mechanism, answers):
    """Runs the SASL exchange, and returns the server's last reply. An answer is a text, or a function of the challenge."""
    *_, command, last_line = SASL[protocol]
    reply = wire.ask(command.format(mechanism), last_line)
    for answer in answers:
        if challenge := re.match(r'(?:334|\+(?!OK)|") ?([\w+/=]*)', reply):
            text = encode(answer(base64.b64decode(challenge[1]).decode()) if callable(answer) else answer)
            reply = wire.ask(f'"{text}"' if protocol == "ManageSieve" else text, last_line)
    return reply


def is_logged_in(reply):
    """Whether the last reply of a SASL exchange is a success."""
    return reply.startswith(("235", "+OK", "t OK", "OK"))


def scram_answers(user):
    """The three messages of a client that logs in with SCRAM-SHA-256 and the usual password. RFC 5802 §3"""
    first = f"n={user},r=nonce"

    def final(challenge):
        fields = dict(it.split("=", 1) for it in challenge.split(","))
        salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
        key = hmac.digest(salted, b"Client Key", "sha256")
        bare = f"c=biws,r={fields['r']}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{bare}".encode(), "sha256")
        return f"{bare},p=" + encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))

    return ["n,," + first, final, ""]
