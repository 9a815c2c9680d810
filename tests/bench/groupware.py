"""CalDAV with 10,000 events, durable PUTs by wrk on 64 connections, and ActiveSync Pings that wait."""

import base64
import http.client
import os
import re
import statistics
import subprocess
import time

from servers import PASSWORD, USERS, milliseconds

# Events in a calendar, and waiting Pings.
COUNT = int(os.environ.get("BENCH_COUNT", 10_000))
SECONDS = 3
# An account has at most so many devices.
DEVICES = 30
CHEAP_PASSWORDS = ["auth.argon2_memory=64KiB", "auth.argon2_iterations=1"]

EVENT = (
    "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Angarium//Bench//EN\r\nBEGIN:VEVENT\r\nUID:%s\r\nDTSTAMP:20260101T000000Z\r\n"
    "DTSTART:20260302T100000Z\r\nDTEND:20260302T110000Z\r\nSUMMARY:Weekly planning\r\nLOCATION:Room 1\r\n"
    f"DESCRIPTION:{'An item of the agenda. ' * 12}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
)
QUERY = """<calendar-query xmlns="urn:ietf:params:xml:ns:caldav" xmlns:d="DAV:"><d:prop><d:getetag/><calendar-data/></d:prop>
<filter><comp-filter name="VCALENDAR"><comp-filter name="VEVENT"/></comp-filter></filter></calendar-query>"""
SYNC = '<sync-collection xmlns="DAV:"><sync-token>%s</sync-token><sync-level>1</sync-level><prop><getetag/></prop></sync-collection>'
PUTS = """local n = 0
request = function()
  n = n + 1
  return wrk.format("PUT", wrk.path .. n .. ".ics", nil, (string.format([[%s]], n):gsub("\\n", "\\r\\n")))
end"""


def authorization(user):
    return "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


class Client:
    """One connection of a user."""

    def __init__(self, server, user):
        self.connection = http.client.HTTPConnection("127.0.0.1", server.ports["web"], timeout=120)
        self.fields, self.calendar = {"Authorization": authorization(user)}, f"/dav/calendars/{user}/calendar/"

    def answer(self):
        response = self.connection.getresponse()
        body = response.read()
        assert response.status < 300, (response.status, body)
        return body

    def put(self, name):
        self.connection.request("PUT", f"{self.calendar}{name}.ics", EVENT % name, self.fields | {"Content-Type": "text/calendar"})
        self.answer()

    def report(self, xml, depth):
        self.connection.request("REPORT", self.calendar, xml, self.fields | {"Content-Type": "text/xml", "Depth": depth})
        return self.answer()


def median_ms(times, action, *arguments):
    return statistics.median(milliseconds(action, *arguments) for _ in range(times))


def calendars(server):
    client = Client(server, USERS[0])
    for number in range(COUNT):
        client.put(number)
    assert client.report(QUERY, "1").count(b"BEGIN:VEVENT") == COUNT
    yield f"{COUNT:,} events with their data by REPORT, ms", median_ms(9, client.report, QUERY, "1")
    token, is_truncated = "", True
    while is_truncated:
        answer = client.report(SYNC % token, "0").decode()
        token, is_truncated = re.search(r"sync-token>([^<]+)<", answer)[1], "HTTP/1.1 507" in answer
    yield "an unchanged calendar by sync token, ms", median_ms(201, client.report, SYNC % token, "0")

    writer, script = Client(server, USERS[1]), server.directory / "put.lua"
    writer.put("first")
    script.write_text(PUTS % EVENT.replace("\r", ""))
    fields = ["-H", f"Authorization: {authorization(USERS[1])}", "-H", "Content-Type: text/calendar"]
    url = f"http://127.0.0.1:{server.ports['web']}{writer.calendar}"
    report = subprocess.check_output(["wrk", "-t1", "-c64", f"-d{SECONDS}", "-s", script, *fields, url], text=True)
    assert "Non-2xx" not in report, report
    yield "durable PUTs/s", int(re.search(r"Requests/sec: +(\d+)", report)[1])

    phone = Phone(server, USERS[2], "phone")
    writer = Client(server, USERS[2])
    yield "from sending a PUT to the answer of a waiting Ping, ms", statistics.median(wake(phone, writer, n) for n in range(9))


def element(token, *content):
    """WBXML, written here because the codec of the other tests starts a program for each request."""
    parts = (b"\3%s\0" % part.encode() if isinstance(part, str) else part for part in content)
    return bytes([token | 0x40]) + b"".join(parts) + b"\1"


def text(token, answer):
    return re.search(re.escape(bytes([token | 0x40, 3])) + b"([^\0]*)", answer)[1].decode()


class Phone(Client):
    """A device that has accepted the policy and knows its calendar."""

    def __init__(self, server, user, device):
        super().__init__(server, user)
        self.query = f"User={user}&DeviceId={device}&DeviceType=Bench"
        self.fields |= {"MS-ASProtocolVersion": "16.1", "Content-Type": "application/vnd.ms-sync.wbxml"}
        accepted = []
        for _ in range(2):
            policy = element(0x07, element(0x08, "MS-EAS-Provisioning-WBXML"), *accepted)
            self.begin("Provision", 14, element(0x05, element(0x06, policy)))
            self.fields["X-MS-PolicyKey"] = text(0x09, self.answer())
            accepted = [element(0x09, self.fields["X-MS-PolicyKey"]), element(0x0B, "1")]
        self.begin("FolderSync", 7, element(0x16, element(0x12, "0")))
        self.folder = next(text(0x08, add) for add in self.answer().split(b"\1\1\x4f") if text(0x0A, add) == "8")
        self.key = "0"
        self.sync()
        self.sync()

    def begin(self, command, page, root):
        path = f"/Microsoft-Server-ActiveSync?Cmd={command}&{self.query}"
        self.connection.request("POST", path, bytes([3, 1, 106, 0, 0, page]) + root, self.fields)

    def sync(self):
        self.begin("Sync", 0, element(0x05, element(0x1C, element(0x0F, element(0x0B, self.key), element(0x12, self.folder)))))
        if answer := self.answer():
            self.key = text(0x0B, answer)

    def ping(self):
        folder = element(0x0A, element(0x0B, self.folder), element(0x0C, "Calendar"))
        self.begin("Ping", 13, element(0x05, element(0x08, "3000"), element(0x09, folder)))
        return self

    def woken(self):
        assert text(0x07, self.answer()) == "2"


def wake(phone, writer, number):
    phone.ping()
    time.sleep(0.2)
    took = milliseconds(lambda: (writer.put(number), phone.woken()))
    phone.sync()
    return took


def pings(server):
    users = [f"p{number}@bench.test" for number in range(COUNT // DEVICES + 2)]
    for user in users:
        server.server.shell("account", "add", user, input=PASSWORD + "\n")
    phones = [Phone(server, users[number // DEVICES], f"phone{number % DEVICES}") for number in range(DEVICES + COUNT)]
    for phone in phones:
        phone.connection.close()
    # So that the memory of these connections is not used again.
    server.restart()
    for phone in phones:
        phone.connection.port = server.ports["web"]
    # The first ones pay for what all share. Few log-ins of one address may wait for a hash at once.
    for user in users:
        Client(server, user).report(QUERY, "1")
    # A server that has started reports changes until a Sync has told it what the device has.
    for phone in phones[:DEVICES]:
        phone.sync()
        phone.ping()
    server.settle()
    before = server.memory_mib("Pss_Anon")
    for phone in phones[DEVICES:]:
        phone.sync()
        phone.ping()
        # Phones do not all begin at the same moment.
        time.sleep(0.001)
    server.settle()
    yield f"each of {COUNT:,} waiting Pings, KiB", (server.memory_mib("Pss_Anon") - before) * 1024 / COUNT
    for user in users:
        Client(server, user).put("new")
    for phone in phones:
        phone.woken()
