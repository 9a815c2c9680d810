"""The fake SMTP server of the test scripts. It records the messages that it accepts, and a test can replace each reply."""

import base64
import contextlib
import dataclasses
import hmac
import socket
import threading
import time

from server import PASSWORD

USER = "relay"

# At the end of a reply, or in its place: the server closes the connection.
HANG_UP = "<hang up>"

USUAL_EXTENSIONS = ("PIPELINING", "SIZE 10000000", "8BITMIME")


@dataclasses.dataclass
class Taken:
    sender: str
    recipients: list[str]
    text: bytes


class ScriptedServer:
    """Each rule is called with the session and the reply so far, and returns another reply or None.

    What the server does follows from the reply that it sends. It refuses recipients that begin with "typo".
    With `extensions=()` the server states no size limit, and offers neither PIPELINING nor 8BITMIME.
    """

    def __init__(self, *rules, address=("127.0.0.1", 0), tls=None, mechanisms="", extensions=USUAL_EXTENSIONS):
        self.rules, self.tls, self.mechanisms = list(rules), tls, mechanisms
        self.extensions = extensions
        self.taken = []
        self.commands = []
        self.last_active = time.monotonic()
        self.listener = socket.create_server(address, family=socket.AF_INET6 if ":" in address[0] else socket.AF_INET)
        self.host, self.port = self.listener.getsockname()[:2]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=Session(self, self.listener.accept()[0]).run, daemon=True).start()

    def end(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def with_text(self, word):
        return [it for it in self.taken if word.encode() in it.text]


def answers(phase, reply, when=lambda session: True):
    """A rule. The phase is a command, "greeting", "text", or "login" for the end of AUTH."""
    return lambda session, _: reply if session.phase == phase and when(session) else None


class Session:
    def __init__(self, server, peer):
        self.server, self.peer = server, peer
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = peer.makefile("rb")
        self.phase, self.line = "greeting", ""
        self.sender, self.recipients = None, []
        self.transactions = 0
        self.is_encrypted = self.is_logged_in = False
        # Rules may set these.
        self.keeps_refused_transaction = self.ignores_initial_response = False

    def run(self):
        with contextlib.suppress(OSError):
            self.say("220 mx ESMTP")
            while True:
                self.line = self.read().decode().strip()
                self.server.commands.append(self.line)
                self.phase = self.line.partition(" ")[0].upper()
                getattr(self, "on_" + self.phase.lower(), self.on_unknown)()
        self.input.close()
        self.peer.close()

    def read(self):
        if not (line := self.input.readline()):
            raise ConnectionError
        self.server.last_active = time.monotonic()
        return line

    def say(self, reply, if_positive=lambda: None):
        """Returns whether the reply that was sent is positive."""
        for rule in self.server.rules:
            reply = rule(self, reply) or reply
        text = reply.replace(HANG_UP, "")
        is_positive = text.strip().rpartition("\n")[2].startswith(("2", "3"))
        if is_positive:
            if_positive()

        self.peer.sendall((text if text.endswith("\n") or not text else text + "\r\n").encode("latin-1"))
        if HANG_UP in reply:
            # Unread input would reset the connection, and the client might never see the reply.
            self.peer.shutdown(socket.SHUT_WR)
            self.input.read()
            raise ConnectionError
        return is_positive

    def address(self):
        return self.line.partition("<")[2].partition(">")[0]

    def on_unknown(self):
        self.say("500 5.5.2 unknown command")

    def on_quit(self):
        self.say("221 2.0.0 bye" + HANG_UP)

    def on_rset(self):
        if self.say("250 2.0.0 ok"):
            self.sender, self.recipients = None, []

    on_helo = on_rset

    def on_ehlo(self):
        offers = ["mx", *self.server.extensions]
        if self.server.tls and not self.is_encrypted:
            offers.append("STARTTLS")
        if self.server.mechanisms:
            offers.append("AUTH " + self.server.mechanisms)
        self.say("".join(f"250-{it}\r\n" for it in offers) + "250 ENHANCEDSTATUSCODES")

    def on_starttls(self):
        if self.say("220 2.0.0 go ahead"):
            if not self.server.tls:
                raise ConnectionError
            self.peer = self.server.tls.wrap_socket(self.peer, server_side=True)
            self.input = self.peer.makefile("rb")
            self.is_encrypted = True

    def ask(self, challenge):
        if not self.say("334 " + base64.b64encode(challenge.encode()).decode()):
            return ""
        return base64.b64decode(self.read()).decode()

    def on_auth(self):
        match self.line.split()[1:]:
            case ["PLAIN", initial] if not self.ignores_initial_response:
                is_right = base64.b64decode(initial).decode().endswith(f"\0{USER}\0{PASSWORD}")
            case ["PLAIN", *_]:
                is_right = self.ask("").endswith(f"\0{USER}\0{PASSWORD}")
            case ["LOGIN"]:
                is_right = [self.ask("Username:"), self.ask("Password:")] == [USER, PASSWORD]
            case ["CRAM-MD5"]:
                is_right = self.ask("<1.2@mx>") == f"{USER} {hmac.digest(PASSWORD.encode(), b'<1.2@mx>', 'md5').hex()}"
            case _:
                is_right = False
        self.phase = "login"
        self.is_logged_in = self.say("235 2.7.0 welcome" if is_right else "535 5.7.8 wrong password")

    def on_mail(self):
        if self.server.mechanisms and not self.is_logged_in:
            self.say("530 5.7.0 log in first")
        elif self.sender is not None:
            self.say("503 5.5.1 a transaction is open")
        elif self.say("250 2.1.0 ok"):
            self.sender = self.address()
            self.transactions += 1

    def on_rcpt(self):
        if self.sender is None:
            self.say("503 5.5.1 MAIL first")
        elif self.say(f"550 5.1.1 <{self.address()}> is unknown" if self.address().startswith("typo") else "250 2.1.5 ok"):
            self.recipients.append(self.address())

    def on_data(self):
        if not self.say("354 go ahead" if self.recipients else "554 5.5.1 no recipients"):
            return

        message = Taken(self.sender, self.recipients, b"".join(iter(self.read, b".\r\n")))
        self.phase = "text"
        is_taken = self.say("250 2.0.0 ok", lambda: self.server.taken.append(message))
        if is_taken or not self.keeps_refused_transaction:
            self.sender, self.recipients = None, []
