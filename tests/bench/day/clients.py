"""Small clients for SMTP and IMAP over TLS, and the server that takes relayed mail. No TLS session is resumed."""

import asyncio
import base64
import contextlib
import re
import ssl
import time

from isolation import SINK_ADDRESS
from network import HOSTNAME, IMAP_PORT, MX_PORT, SINK_PORT, SUBMISSION_PORT

# Some servers refuse a short one.
PASSWORD = "plum-kettle-orbit-47"
# With the cost that OWASP recommends, and that Angarium and Stalwart use.
PASSWORD_HASH = "$argon2id$v=19$m=19456,t=2,p=1$YSBkYXkgb2YgbWFpbC4uLg$t6W666ZvpgXq1k9aMiPczQ9HT0zNYC/qcbAyctog94s"


def tls_context(side):
    """Uses X25519 as most software does, whatever this machine prefers. The Python of Debian 12 does not know that name."""
    context = ssl.SSLContext(side)
    with contextlib.suppress(ssl.SSLError):
        context.set_ecdh_curve("X25519")
    return context


TLS = tls_context(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE


def connect(port, source, tls):
    options = {"ssl": TLS, "server_hostname": HOSTNAME} if tls else {}
    return asyncio.open_connection("127.0.0.1", port, local_addr=(source, 0), limit=1 << 20, **options)


class Smtp:
    @classmethod
    async def to_mx(cls, source, name):
        session = cls(*await connect(MX_PORT, source, tls=False))
        await session.reply()
        await session.ask(f"EHLO {name}")
        await session.ask("STARTTLS")
        await session.writer.start_tls(TLS, server_hostname=HOSTNAME)
        await session.ask(f"EHLO {name}")
        return session

    @classmethod
    async def as_user(cls, source, account):
        session = cls(*await connect(SUBMISSION_PORT, source, tls=True))
        await session.reply()
        await session.ask(f"EHLO [{source}]")
        await session.ask("AUTH PLAIN " + base64.b64encode(f"\0{account}\0{PASSWORD}".encode()).decode())
        return session

    def __init__(self, reader, writer):
        self.reader = reader
        self.writer = writer

    async def reply(self):
        while (line := await self.reader.readline())[3:4] == b"-":
            pass
        assert line[:1] in (b"2", b"3"), line

    async def ask(self, command):
        self.writer.write(f"{command}\r\n".encode())
        await self.reply()

    async def send(self, letter, message):
        """Returns after the final dot, without waiting for the reply."""
        await self.ask(f"MAIL FROM:<{letter.sender}>")
        for recipient in letter.recipients:
            await self.ask(f"RCPT TO:<{recipient}>")
        await self.ask("DATA")
        self.writer.write(message.replace(b"\r\n.", b"\r\n..") + b".\r\n")
        await self.writer.drain()

    async def quit(self):
        await self.ask("QUIT")
        self.writer.close()


class Imap:
    """`announced` is called with the time for each message that comes into the selected mailbox."""

    @classmethod
    async def log_in(cls, source, account):
        session = cls(*await connect(IMAP_PORT, source, tls=True))
        await session.ask(f"LOGIN {account} {PASSWORD}")
        return session

    def __init__(self, reader, writer):
        self.reader = reader
        self.writer = writer
        self.exists = 0
        self.announced = lambda time: None
        self.untagged = []
        self.replies = asyncio.Queue()
        self.reading = asyncio.create_task(self.read())

    async def read(self):
        try:
            while response := await self.response():
                if response.startswith(b"* "):
                    self.note(response)
                else:
                    self.replies.put_nowait(response)
        finally:
            self.replies.put_nowait(b"the connection was closed")

    async def response(self):
        pieces = [await self.reader.readline()]
        while literal := re.search(rb"\{(\d+)\}\r\n\Z", pieces[-1]):
            pieces.append(await self.reader.readexactly(int(literal[1])))
            pieces.append(await self.reader.readline())
        return b"".join(pieces)

    def note(self, response):
        self.untagged.append(response)
        if count := re.match(rb"\* (\d+) EXISTS", response):
            for _ in range(self.exists, int(count[1])):
                self.announced(time.monotonic())
            self.exists = int(count[1])
        elif re.match(rb"\* \d+ EXPUNGE", response):
            self.exists -= 1

    async def exchange(self, data, expected=b"a OK"):
        self.untagged = []
        self.writer.write(data + b"\r\n")
        reply = await self.replies.get()
        assert reply.startswith(expected), (data[:60], reply, self.untagged[-1:])
        return self.untagged

    async def ask(self, command):
        """Returns the untagged responses, each with its literals."""
        return await self.exchange(f"a {command}".encode())

    async def append(self, mailbox, messages):
        literals = b"".join(b" (\\Seen) {%d+}\r\n%s" % (len(message), message) for message in messages)
        await self.exchange(b"a APPEND " + mailbox.encode() + literals)

    async def idle(self):
        await self.exchange(b"a IDLE", b"+")

    async def end_idle(self):
        await self.exchange(b"DONE")

    async def log_out(self):
        await self.ask("LOGOUT")
        self.close()

    def close(self):
        self.reading.cancel()
        self.writer.close()


class Sink:
    """The next server for mail from users. It keeps the header of each message."""

    def __init__(self, certificate, key):
        self.headers = []
        self.tls = tls_context(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(certificate, key)
        self.tls.num_tickets = 0

    def listen(self):
        return asyncio.start_server(self.serve, ["127.0.0.1", SINK_ADDRESS], SINK_PORT, limit=1 << 26)

    async def serve(self, reader, writer):
        # A site may keep its connection until after the day.
        with contextlib.suppress(asyncio.CancelledError, ConnectionError), contextlib.closing(writer):
            await self.converse(reader, writer)

    async def converse(self, reader, writer):
        writer.write(b"220 sink.test\r\n")
        while (command := (await reader.readline())[:4].upper()) not in (b"", b"QUIT"):
            if command == b"EHLO":
                starttls = b"" if writer.get_extra_info("ssl_object") else b"250-STARTTLS\r\n"
                writer.write(b"250-sink.test\r\n" + starttls + b"250-PIPELINING\r\n250 8BITMIME\r\n")
            elif command == b"STAR":
                writer.write(b"220 ready\r\n")
                await writer.start_tls(self.tls)
            elif command == b"DATA":
                writer.write(b"354 ready\r\n")
                self.headers.append((await reader.readuntil(b"\r\n.\r\n")).split(b"\r\n\r\n", 1)[0])
                writer.write(b"250 taken\r\n")
            else:
                writer.write(b"250 ok\r\n")
        writer.write(b"221 bye\r\n")
