#!/usr/bin/env python3
"""Replays the requests of real ActiveSync clients that github.com/toteph42/syncgw has recorded in test/traces.

Usage: activesync_replay.py PROGRAM CHECKOUT. Needs libwbxml2-utils. The recordings are under the GPL and are not part of this
repository, so no step of CI runs this script.

A request keeps its bytes and header fields, except for what the other server had chosen: logins, addresses, keys and ids.
Each recording gets a new account. Many begin in the middle of a session, so what they refer to is made first.
"""

import base64
import collections
import dataclasses
import email.message
import http.client
import imaplib
import pathlib
import re
import struct
import sys
import tempfile
import xml.etree.ElementTree as ET
import zipfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import eas
from server import PASSWORD, Server

SETTINGS = ["auth.argon2_memory=1MiB", "auth.scram_iterations=4096", "web.url=https://mail.example.org"]
COLLEAGUE = "colleague@example.org"
ATTACHMENT = b"content"
INBOX, SENT = 2, 5
MAILBOXES = {INBOX: "INBOX", SENT: "Sent"}
# The first letter of a recorded id tells the type of its folder.
FOLDER_TYPES = {"M": INBOX, "T": 7, "C": 8, "A": 9, "N": 10}
ITEMS = {
    7: "<tasks:Subject>Task</tasks:Subject>",
    8: "<calendar:StartTime>20900101T100000Z</calendar:StartTime><calendar:EndTime>20900101T110000Z</calendar:EndTime>",
    9: "<contacts:FirstName>Contact</contacts:FirstName>",
    10: "<notes:Subject>Note</notes:Subject>",
}
# Tokens of WBXML.
SWITCH_PAGE, END, STRING, OPAQUE = 0x00, 0x01, 0x03, 0xC3

WELL = "answered well"
OLD_VERSION = "refused as documented: version 12.0"
NO_RIGHTS_MANAGEMENT = "refused as documented: rights management"


@dataclasses.dataclass
class Request:
    method: str
    target: str
    headers: dict
    body: bytes


def requests_in(path):
    """A record of a request has the letter R, a time, PHP's server variables in serialised form, and the body."""
    with zipfile.ZipFile(path) as archive:
        records = [archive.read(name) for name in sorted(archive.namelist(), key=lambda name: int(name[1:]))]

    for record in records:
        if not record.startswith(b"R\x01"):
            continue
        head, _, body = record.partition(b"}\x01")
        variables = dict(re.findall(r's:\d+:"(\w+)";s:\d+:"(.*?)";', head.decode("latin-1")))
        names = [name for name in variables if re.fullmatch(r"HTTP_(?!HOST|AUTHORIZATION|CONTENT_LENGTH).*|CONTENT_TYPE", name)]
        headers = {name.removeprefix("HTTP_").replace("_", "-"): variables[name] for name in names}
        if re.match(f"{eas.PATH}|/autodiscover/", variables["REQUEST_URI"], re.IGNORECASE):
            yield Request(variables["REQUEST_METHOD"], variables["REQUEST_URI"], headers, body)


def rewritten(body, replace):
    """The WBXML with `replace(element, content)` for the content of each element, and all else as it was."""
    elements = eas.decode(body).iter()
    element = None
    result, at = body[:4], 4
    while at < len(body):
        token = body[at]
        if token == STRING:
            end = body.index(0, at)
            result += bytes([STRING]) + replace(element, body[at + 1 : end]) + b"\0"
            at = end + 1
        elif token == OPAQUE:
            length, at = read_number(body, at + 1)
            content = replace(element, body[at : at + length])
            result += bytes([OPAQUE]) + written_number(len(content)) + content
            at += length
        else:
            length = 2 if token == SWITCH_PAGE else 1
            if token not in (SWITCH_PAGE, END):
                element = next(elements)
            result += body[at : at + length]
            at += length
    return result


def read_number(data, at):
    number = 0
    while True:
        number = number << 7 | data[at] & 0x7F
        at += 1
        if data[at - 1] < 0x80:
            return number, at


def written_number(number):
    digits = [number & 0x7F]
    while number := number >> 7:
        digits.insert(0, number & 0x7F | 0x80)
    return bytes(digits)


class Replay:
    """The account of one recording. `phone` is the recorded device, and `other` makes the items that the recording refers to."""

    def __init__(self, server, user):
        server.shell("account", "add", user, input=PASSWORD + "\n")
        self.server, self.user, self.items = server, user, 0
        self.phone, self.other = (eas.Phone(server.ports["web"], user, PASSWORD, device=name) for name in ("recorded", "other"))
        for phone in self.phone, self.other:
            phone.provision()
            phone.folder_sync()
        self.offered_key = None
        self.add_item(INBOX)

    def folder_type(self, recorded_id):
        # A Ping names two mail folders.
        return SENT if recorded_id == "M7" else FOLDER_TYPES[recorded_id[0]]

    def folder(self, recorded_id):
        kind = str(self.folder_type(recorded_id))
        return next(id for id, folder in self.phone.known.items() if folder.findtext("Type") == kind)

    def add_item(self, kind):
        if kind in ITEMS:
            self.items += 1
            add = f"<Add><ClientId>{self.items}</ClientId><ApplicationData>{ITEMS[kind]}</ApplicationData></Add>"
            assert self.other.sync(self.other.folder(kind), add).findtext("Responses/Add/Status") == "1"
            return

        message = email.message.EmailMessage()
        message["From"], message["To"], message["Subject"] = COLLEAGUE, self.user, "First"
        message.add_attachment(ATTACHMENT, maintype="application", subtype="pdf", filename="a.pdf")
        with imaplib.IMAP4_SSL("localhost", self.server.ports["imaps"], ssl_context=self.server.tls) as client:
            client.login(self.user, PASSWORD)
            assert client.append(MAILBOXES[kind], None, None, message.as_bytes())[0] == "OK"

    def new_item(self, recorded_id):
        """The Add element with which the recorded device gets a new item in the folder of this id."""
        self.add_item(self.folder_type(recorded_id))
        return self.phone.sync(self.folder(recorded_id)).findall("Commands/Add")[-1]

    def translate(self, body):
        root = eas.decode(body)
        # Items come first: fetching them changes the sync key.
        new = {it: self.new_item(it.text).findtext("ServerId") for it in root.iter("ServerId")}
        new |= {it: self.new_item("M1").findtext(".//FileReference") for it in root.iter("FileReference")}
        new |= {it: self.folder(it.text) for it in [*root.iter("CollectionId"), *root.iter("Id")]}
        new |= {it: self.offered_key for it in root.iter("PolicyKey")}
        for watched in root.iter("Id"):
            self.phone.sync(new[watched])
        for collection in root.iter("Collection"):
            if collection.findtext("SyncKey") != "0":
                folder = new[collection.find("CollectionId")]
                if folder not in self.phone.keys:
                    self.phone.sync_once(self.phone.collection(folder))
                new[collection.find("SyncKey")] = self.phone.keys[folder]
        if root.findtext("SyncKey", "0") != "0":
            new[root.find("SyncKey")] = self.phone.folder_key

        by_content = {(it.tag, it.text.encode()): text.encode() for it, text in new.items()}

        def replace(element, content):
            if element.tag == "Mime":
                content = re.sub(rb"(?im)^(To|Cc|Bcc): .*?\r$", rf"\1: {COLLEAGUE}\r".encode(), content)
            return by_content.get((element.tag, content)) or self.with_own_address(content)

        return rewritten(body, replace)

    def with_own_address(self, text):
        return re.sub(rb"\bt1(@|%40)[\w.]+", self.user.encode(), text)

    def translate_target(self, target):
        path, _, query = target.partition("?")
        if not query or "&" in query:
            return re.sub(r"User=[^&]*", f"User={self.user}", re.sub(r"DeviceId=[^&]*", f"DeviceId={self.phone.device}", target))

        # Windows packs the query: four bytes, and then the device and the policy key, each after its length. MS-ASHTTP §2.2.1.1.1.1
        packed = base64.b64decode(query)
        key_at = 5 + packed[4]
        rest = packed[key_at + 1 + packed[key_at] :]
        device, key = self.phone.device.encode(), int(self.phone.policy_key).to_bytes(4, "little")
        return f"{path}?" + base64.b64encode(packed[:4] + bytes([len(device)]) + device + b"\4" + key + rest).decode()

    def play(self, request):
        """Sends a recorded request, and returns one of the known results, or what is wrong.

        `lib/web_client.py` cannot send the request: a Ping needs a change in its folder between the request and the answer.
        """
        is_wbxml = request.body.startswith(b"\x03\x01j")
        is_old = request.headers.get("MS-ASPROTOCOLVERSION") == "12.0"
        body = self.translate(request.body) if is_wbxml else self.with_own_address(request.body)
        target = self.translate_target(request.target)
        headers = request.headers | {"Authorization": "Basic " + base64.b64encode(f"{self.user}:{PASSWORD}".encode()).decode()}
        headers.pop("ACCEPT-ENCODING", None)
        if "Cmd=Provision" not in target or headers.get("X-MS-POLICYKEY") != "0":
            headers["X-MS-POLICYKEY"] = self.phone.policy_key

        connection = http.client.HTTPConnection("127.0.0.1", self.server.ports["web"], timeout=120)
        connection.request(request.method, target, body, headers)
        if "Cmd=Ping" in target:
            self.add_item(self.folder_type(eas.decode(request.body).findtext(".//Id")))
        response = eas.Phone.response(connection)

        if is_old and response.status == 400:
            return OLD_VERSION
        if response.status != 200:
            return f"HTTP {response.status}: {response.data[:200]}"
        if request.method == "OPTIONS":
            return WELL if "16.1" in response.headers["MS-ASProtocolVersions"] else "no version 16.1"
        if not is_wbxml:
            expected = ".//{*}ErrorCode" if not body else ".//{*}Url" if b"mobilesync" in body else ".//{*}Protocol"
            return WELL if ET.fromstring(response.data).find(expected) is not None else str(response.data)
        if not response.data:
            return WELL if re.search("Cmd=(SendMail|Sync)", target) else "an empty answer"
        if response.headers["Content-Type"] == "application/vnd.ms-sync.multipart":
            # The number of parts, and the place and length of each. MS-ASCMD §2.2.1.10.1
            _, start, length = struct.unpack_from("<3I", response.data)
            if not response.data.endswith(ATTACHMENT):
                return "the last part is not the attachment"
            return self.judge(eas.decode(response.data[start : start + length]))
        return self.judge(eas.decode(response.data))

    def judge(self, answer):
        """Also keeps the keys that the answer has."""
        if answer.tag == "FolderSync":
            self.phone.folder_key = answer.findtext("SyncKey")
        for collection in answer.iterfind("Collections/Collection[SyncKey]"):
            self.phone.keys[collection.findtext("CollectionId")] = collection.findtext("SyncKey")
        if answer.find(".//Policy/Data") is not None:
            self.offered_key = answer.findtext(".//PolicyKey")
        elif answer.tag == "Provision":
            self.phone.policy_key = answer.findtext(".//PolicyKey")

        if answer.findtext("RightsManagementInformation/Status") == "168":
            return NO_RIGHTS_MANAGEMENT
        # A Ping reports the change that has ended it.
        success = "2" if answer.tag == "Ping" else "1"
        return WELL if {it.text for it in answer.iter("Status")} == {success} else eas.show(answer)[:600]


def replay_all(server, traces):
    results = collections.Counter()
    for path in sorted(traces.glob("*.zip")):
        requests = list(requests_in(path))
        replay = Replay(server, f"user{path.stem}@example.org") if requests else None
        for number, request in enumerate(requests, 1):
            result = replay.play(request)
            if result not in (WELL, OLD_VERSION, NO_RIGHTS_MANAGEMENT):
                print(f"{path.name}, request {number}, {request.target}: {result}")
                result = "failed"
            results[result] += 1
    return results


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as directory:
        server = Server(sys.argv[1], directory, [], *SETTINGS)
        try:
            server.shell("domain", "add", "example.org")
            server.shell("account", "add", COLLEAGUE, input=PASSWORD + "\n")
            results = replay_all(server, pathlib.Path(sys.argv[2], "test", "traces"))
        finally:
            server.process.kill()
    print(f"{results.total()} requests:", ", ".join(f"{count} {result}" for result, count in results.most_common()))
    sys.exit(1 if results["failed"] or not results else 0)
