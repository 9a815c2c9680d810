"""Attacks on ActiveSync. The WBXML is written by hand: no encoder would make most of it."""

import contextlib
import http.client
import re

from client import TIMEOUT, attack, attacks, b64, literal
from server import PASSWORD

HEADER = b"\3\1\x6a\0"
MESSAGE = "Subject: private\r\n\r\nsecret"


def element(token, *content):
    return bytes([token | 0x40, *b"".join(it if isinstance(it, bytes) else b"\3" + it.encode() + b"\0" for it in content), 1])


def texts(answer, token):
    return [it.decode() for it in re.findall(re.escape(bytes([token | 0x40, 3])) + b"(.*?)\0", answer)]


class Device:
    def __init__(self, client, name="one", user=None):
        self.client, self.name, self.user, self.key = client, name, user or client.user, "0"
        policy = lambda *more: HEADER + b"\0\x0e" + element(5, element(6, element(7, element(8, "MS-EAS-Provisioning-WBXML"), *more)))
        offered = texts(self.post("Provision", policy()), 9)[0]
        self.key = texts(self.post("Provision", policy(element(9, offered), element(0x0B, "1"))), 9)[0]

    def post(self, command, body, status=200, query=None):
        headers = {"Authorization": "Basic " + b64(f"{self.user}:{PASSWORD}"), "MS-ASProtocolVersion": "16.1", "X-MS-PolicyKey": self.key}
        web = http.client.HTTPConnection("127.0.0.1", self.client.server.ports["web"], TIMEOUT, (self.client.address, 0))
        with contextlib.closing(web):
            query = query or f"Cmd={command}&DeviceId={self.name}&DeviceType=Test"
            web.request("POST", f"/Microsoft-Server-ActiveSync?{query}", body, headers)
            response = web.getresponse()
            answer = response.read()
        assert response.status == status, f"{command}: {response.status} {answer[:300]}"
        return answer

    def inbox(self):
        folders = self.post("FolderSync", HEADER + b"\0\7" + element(0x16, element(0x12, "0")))
        return dict(zip(texts(folders, 0x07), texts(folders, 0x08)))["Inbox"]

    def sync(self, folder, key):
        """The status, and the new key."""
        answer = self.post("Sync", HEADER + element(5, element(0x1C, element(0x0F, element(0x0B, key), element(0x12, folder)))))
        return texts(answer, 0x0E)[0], texts(answer, 0x0B)[0]


DOCUMENTS = [
    ("activesync: deep nesting", "Sync", HEADER + b"\x45" * 500_000, 400),
    ("activesync: a million elements", "Sync", HEADER + element(5, b"\5" * 1_000_000), 400),
    ("activesync: a string table", "Sync", b"\3\1\x6a\x8f\xff\xff\xff\x7f\5", 400),
    ("activesync: an index into a missing string table", "Sync", HEADER + element(5, b"\x83\x8f\xff\xff\xff\x7f"), 400),
    ("activesync: data of 4 GiB", "SendMail", HEADER + b"\0\x15" + element(5, element(0x10, b"\xc3\x8f\xff\xff\xff\x7f")), 400),
    ("activesync: a length without end", "Sync", HEADER + element(5, b"\xc3" + b"\xff" * 100_000), 400),
    ("activesync: an unknown code page", "Sync", HEADER + b"\0\xff\5", 400),
    ("activesync: a large text", "Sync", HEADER + element(5, "a" * 2_000_000), 400),
    ("activesync: a large body", "Ping", HEADER + b"\0" * 1_100_000, 413),
    ("activesync: a wrong length in the query", "Sync", b"", 400, "oQAJBP8"),
    ("activesync: a path as the device", "Sync", b"", 400, "Cmd=Sync&DeviceId=../other&DeviceType=Test"),
]


@attacks(DOCUMENTS)
def refused(client, *request):
    Device(client).post(*request)


@attack("activesync: sync keys and folders of others")
def keys_of_others(client):
    client.imap().imap(f"APPEND INBOX {literal(MESSAGE)}")
    own, second, stranger = Device(client), Device(client, "two"), Device(client, user=client.enter_context(type(client)(client.server)).user)
    inbox = own.inbox()
    _, key = own.sync(inbox, "0")
    attempts = [(own, inbox, key), (second, inbox, key), (stranger, stranger.inbox(), key), (stranger, inbox, key), (stranger, inbox, "0")]
    assert [device.sync(*request)[0] for device, *request in attempts] == ["1", "3", "3", "12", "12"]
    fetch = HEADER + b"\0\x14" + element(5, element(6, element(7, "Mailbox"), b"\0\0", element(0x0D, f"{inbox}:1")))
    assert [b"secret" in device.post("ItemOperations", fetch) for device in (own, stranger)] == [True, False]


@attack("activesync: wild ranges and numbers of parts")
def wild_numbers(client):
    client.imap().imap(f"APPEND INBOX {literal(MESSAGE)}")
    device, huge = Device(client), str(2**64 - 1)
    inbox = device.inbox()
    for part, wanted, status in ("1", f"0-{huge}", "1"), ("1", f"{huge}-{huge}", "8"), ("1", "5-1", "8"), (huge, "0-1", "15"), ("0", "0-1", "15"):
        reference = b"\0\x11" + element(0x11, f"{inbox}:1:{part}") + b"\0\x14"
        fetch = element(5, element(6, element(7, "Mailbox"), reference, element(8, element(9, wanted))))
        assert texts(device.post("ItemOperations", HEADER + b"\0\x14" + fetch), 0x0D) == ["1", status]
    for text, wanted, status in ("a " * 10_000, "0-9", "8"), ("secret", f"{huge}-{huge}", "1"):
        store = element(7, element(8, "Mailbox"), element(9, element(0x13, element(0x15, text))), element(0x0A, element(0x0B, wanted)))
        assert texts(device.post("Search", HEADER + b"\0\x0f" + element(5, store)), 0x0C) == ["1", status]
