"""An IMAP server with one inbox that imitates Yahoo, as far as Yahoo describes itself.

One command handles only the newest LIMIT of its messages (RFC 9738). Until a client enables UIDONLY (RFC 9586), it sees only the
newest LIMIT messages of the inbox, and cannot tell that there are more.

The Dovecot of `lib/providers.py` cannot stand in: the checks need Yahoo's limits, and choose how the server reports a cut answer.
"""

import contextlib
import enum
import pathlib
import socket
import ssl
import threading
from collections import Counter
from dataclasses import dataclass

LIMIT = 4


class CutNotice(enum.Enum):
    """How the server says that a command has not handled all of its messages."""

    TAGGED = "{tag} OK [MESSAGELIMIT {limit} {uid}] partial"
    UNTAGGED = "* NO [MESSAGELIMIT {limit} {uid}] partial\r\n{tag} OK done"
    WITHOUT_UID = "{tag} OK [MESSAGELIMIT {limit}] partial"
    SILENT = "{tag} OK done"


@dataclass
class Session:
    is_uid_only: bool = False


class LimitedProvider:
    """Uses the certificate in `directory`, and accepts any password."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.messages: dict[int, bytes] = {}
        self.marked: set[int] = set()
        # These UIDs are counted, but never listed.
        self.withheld: set[int] = set()
        # The replies to the next logins.
        self.refusals: list[str] = []
        self.downloads: Counter[int] = Counter()
        self.cut_notice = CutNotice.TAGGED
        self.announces_limit = True
        self.offers_uid_only = True
        self.enables_uid_only = True

        self.last_uid = 0
        self.lock = threading.Lock()
        self.connections: list[ssl.SSLSocket] = []
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(directory / "certificate.pem", directory / "key.pem")
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def add(self, *texts: bytes) -> None:
        with self.lock:
            for text in texts:
                # The gaps are too wide for a client that walks through the UIDs in steps of LIMIT.
                self.last_uid += 1_000_000
                self.messages[self.last_uid] = text

    def hang_up(self) -> None:
        ending, self.connections = self.connections, []
        for connection in ending:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connection, socket.SHUT_RDWR)

    def accept(self) -> None:
        while True:
            threading.Thread(target=self.talk, args=(self.listener.accept()[0],), daemon=True).start()

    def talk(self, plain: socket.socket) -> None:
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        session = Session()
        with contextlib.suppress(OSError), self.tls.wrap_socket(plain, server_side=True) as connection:
            self.connections.append(connection)
            connection.sendall(b"* OK ready\r\n")
            for line in connection.makefile("rb"):
                tag, *words = line.decode().split()
                with self.lock:
                    answer = self.answer(session, tag, words)
                connection.sendall(answer.encode() + b"\r\n")

    def visible(self, session: Session) -> list[int]:
        return list(self.messages) if session.is_uid_only else list(self.messages)[-LIMIT:]

    def answer(self, session: Session, tag: str, words: list[str]) -> str:
        done = f"{tag} OK done"
        match words:
            case ["CAPABILITY"]:
                uid_only = " UIDONLY" if self.offers_uid_only else ""
                limit = f" MESSAGELIMIT={LIMIT}" if self.announces_limit else ""
                return f"* CAPABILITY IMAP4rev1 ENABLE UIDPLUS{limit}{uid_only}\r\n{done}"
            case ["LOGIN", *_]:
                return f"{tag} {self.refusals.pop(0)}" if self.refusals else done
            case ["ENABLE", "UIDONLY"] if self.enables_uid_only:
                session.is_uid_only = True
                return f"* ENABLED UIDONLY\r\n{done}"
            case ["LIST" | "LSUB" as name, *_]:
                return f'* {name} () "/" INBOX\r\n{done}'
            case ["SELECT" | "EXAMINE" | "NOOP", *_]:
                return f"* {len(self.visible(session))} EXISTS\r\n* OK [UIDVALIDITY 1] ok\r\n{done}"
            case ["UID", name, uid_set, *items]:
                uids = self.matching(session, uid_set)
                if len(uids) > LIMIT:
                    uids = uids[-LIMIT:]
                    done = self.cut_notice.value.format(tag=tag, limit=LIMIT, uid=uids[0])
                return "".join(self.handle(session, name, uid, " ".join(items)) for uid in uids) + done
            case ["LOGOUT"]:
                return done
        return f"{tag} BAD unknown command"

    def matching(self, session: Session, uid_set: str) -> list[int]:
        uids = [uid for uid in self.visible(session) if uid not in self.withheld]
        parts = uid_set.replace("*", str(max(uids, default=0))).split(",")
        ranges = [[int(end) for end in part.split(":")] for part in parts]
        return [uid for uid in uids if any(min(ends) <= uid <= max(ends) for ends in ranges)]

    def handle(self, session: Session, name: str, uid: int, items: str) -> str:
        if name == "STORE":
            self.marked.add(uid)
            return ""
        if name == "EXPUNGE":
            if uid not in self.marked:
                return ""
            del self.messages[uid]
            return f"* VANISHED {uid}\r\n"

        text = self.messages[uid]
        values = [] if session.is_uid_only else [f"UID {uid}"]
        if "RFC822.SIZE" in items:
            flags = "\\Deleted" if uid in self.marked else ""
            values.append(f'FLAGS ({flags}) INTERNALDATE "02-Mar-2020 10:00:00 +0000" RFC822.SIZE {len(text)}')
        if "BODY" in items:
            self.downloads[uid] += 1
            values.append(f"BODY[] {{{len(text)}}}\r\n{text.decode()}")
        beginning = f"{uid} UIDFETCH" if session.is_uid_only else f"{self.visible(session).index(uid) + 1} FETCH"
        return f"* {beginning} ({' '.join(values) or f'UID {uid}'})\r\n"
