"""A mail server for test scripts, which takes everything and notes how it was encrypted."""

import contextlib
import pathlib
import socket
import ssl
import subprocess
import threading


def self_signed(directory: pathlib.Path) -> pathlib.Path:
    """A file with a key and its certificate, made as old instructions say: OpenSSL before 3.2 makes one of version 1."""

    def openssl(words: str) -> bytes:
        return subprocess.run(["openssl", *words.split()], cwd=directory, check=True, capture_output=True).stdout

    openssl("req -new -newkey rsa:2048 -nodes -keyout key.pem -out request.pem -subj /CN=mx")
    certificate = openssl("x509 -req -in request.pem -signkey key.pem -days 2")

    path = directory / "mx.pem"
    path.write_bytes(certificate + (directory / "key.pem").read_bytes())
    return path


class Sink:
    """`received` has the version of TLS, or "clear", for each recipient, and `messages` each return path with its text.
    `refusals` has the reply to RCPT for the recipients that it does not take."""

    def __init__(self, address: tuple[str, int], tls: ssl.SSLContext | None = None) -> None:
        self.tls = tls
        self.received: dict[str, str] = {}
        self.messages: list[tuple[str, bytes]] = []
        self.refusals: dict[str, bytes] = {}
        self.listener = socket.create_server(address)
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            threading.Thread(target=self.session, args=[self.listener.accept()[0]], daemon=True).start()

    def session(self, peer: socket.socket) -> None:
        security = "clear"
        sender = recipient = ""
        with contextlib.suppress(OSError):
            lines = peer.makefile("rb")
            peer.sendall(b"220 mx ESMTP\r\n")
            while line := lines.readline():
                reply = b"250 Ok\r\n"
                if line.startswith(b"EHLO") and security == "clear" and self.tls:
                    reply = b"250-mx\r\n250 STARTTLS\r\n"
                elif line.startswith(b"STARTTLS") and self.tls:
                    peer.sendall(b"220 Go ahead\r\n")
                    peer = self.tls.wrap_socket(peer, server_side=True)
                    lines = peer.makefile("rb")
                    security = str(peer.version())
                    continue
                elif line.startswith(b"MAIL"):
                    sender = line.decode().partition("<")[2].partition(">")[0]
                elif line.startswith(b"RCPT"):
                    recipient = line.decode().partition("<")[2].partition(">")[0]
                    reply = self.refusals.get(recipient, reply)
                elif line.startswith(b"DATA"):
                    peer.sendall(b"354 Go ahead\r\n")
                    text = b""
                    while (line := lines.readline()) not in (b".\r\n", b""):
                        text += line
                    if line:
                        self.messages.append((sender, text))
                        self.received[recipient] = security
                peer.sendall(reply)
        peer.close()
