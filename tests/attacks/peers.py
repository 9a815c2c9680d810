"""DNS and the mail servers of other domains, most of them hostile."""

import contextlib
import http.server
import itertools
import socket
import socketserver
import threading
import time

from client import CLOSED, Connection
from nameserver import MX, TXT, A, domain, serve_dns, strings

RECORDS = {
    ("client.example", TXT): [strings("v=spf1 ip4:127.0.0.0/8 -all")],
    ("proven.test", TXT): [strings("v=spf1 +all")],
    ("_dmarc.proven.test", TXT): [strings("v=DMARC1; p=reject")],
    ("bank.test", TXT): [strings("v=spf1 ip4:192.0.2.1 -all")],
    ("_dmarc.bank.test", TXT): [strings("v=DMARC1; p=reject")],
    ("loop.test", TXT): [strings("v=spf1 include:loop.test -all")],
    ("void.test", TXT): [strings("v=spf1" + " exists:%{l}%{s}%{s}.void.test" * 7)],
    ("null.test", MX): [b"\0\0\0"],
    ("many.test", MX): [b"\0\1" + domain(f"{number}.test") for number in range(40)],
    # A compression pointer beyond the end of the packet.
    ("pointer.test", MX): [b"\0\1\xff\xff"],
    ("_dmarc.silent.test", TXT): None,
}


def drip():
    while True:
        time.sleep(1)
        yield "2"


# For each domain, what its server sends instead of the usual reply to a command. None closes the connection.
REPLIES = {
    "friend.test": {},
    "next.test": {},
    "endless.test": {"EHLO": lambda: itertools.repeat("250-more\r\n" * 100)},
    "long.test": {"MAIL": lambda: itertools.repeat("2" * 1000)},
    "drip.test": {"EHLO": drip},
    "inject.test": {"EHLO": lambda: ["250-hello\r\n250 STARTTLS\r\n"], "STAR": lambda: ["220 go\r\n" + "250 injected\r\n" * 5, None]},
    "cut.test": {"DATA": lambda: [None]},
    "shout.test": {"EHLO": lambda: ["421 ``` <!channel>\r\n", None]},
    "refuse.test": {"RCPT": lambda: ["550 5.1.1 no\x1b[2J\0 such user\r\n"]},
}
SERVERS = {}
# The alerts that the operators have got.
CHAT = []


class Session(socketserver.BaseRequestHandler):
    def handle(self):
        peer = Connection(self.request)
        peer.send("220 ready\r\n")
        while (line := peer.line()) not in (CLOSED, "QUIT"):
            if line == "DATA":
                peer.send("354 go on\r\n")
                self.server.messages.append(peer.expect(r"\.", skip=r"(?!\.$)"))
            with contextlib.suppress(ConnectionError):
                for piece in self.server.replies.get(line[:4], lambda: ["250 taken\r\n"])():
                    if piece is None:
                        return
                    self.request.sendall(piece.encode())


class Chat(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        CHAT.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response_only(204)
        self.end_headers()


def serve_chat():
    server = http.server.HTTPServer(("127.0.0.1", 0), Chat)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def serve(name):
    """Starts the server of a domain, and returns the list to which it adds its messages."""
    threading.Thread(target=SERVERS[name].serve_forever, daemon=True).start()
    return SERVERS[name].messages


def start():
    """Returns the settings that lead to these servers. The honest clients start that of friend.test."""
    port = 0
    for host, (name, replies) in enumerate(REPLIES.items(), 1):
        server = SERVERS[name] = socketserver.ThreadingTCPServer((f"127.0.25.{host}", port), Session)
        server.daemon_threads, server.replies, server.messages = True, replies, []
        address, port = server.server_address
        RECORDS[name, A] = [socket.inet_aton(address)]
        if name != "friend.test":
            serve(name)
    return [f"outbound.port={port}", "outbound.dns=" + serve_dns(lambda *question: RECORDS.get(question, []))]
