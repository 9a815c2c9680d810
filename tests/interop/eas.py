"""A small ActiveSync client for test scripts. Its WBXML is that of the programs of libwbxml2-utils, not ours.

Requests are XML with the names of MS-ASWBXML. An element is in the code page of its parent unless it has a prefix, such as
`<base:Body>`; the root is in the page of its command. Answers are ElementTree elements without namespaces.
"""

import base64
import http.client
import subprocess
import uuid
import xml.etree.ElementTree as ET
from xml.sax.saxutils import escape

PATH = "/Microsoft-Server-ActiveSync"
DOCTYPE = '<?xml version="1.0"?><!DOCTYPE ActiveSync PUBLIC "-//MICROSOFT//DTD ActiveSync//EN" "http://www.microsoft.com/">'
PAGES = {
    "airsync": "AirSync", "contacts": "Contacts", "email": "Email", "calendar": "Calendar", "moves": "Move",
    "estimate": "GetItemEstimate", "hierarchy": "FolderHierarchy", "meeting": "MeetingResponse", "tasks": "Tasks",
    "resolve": "ResolveRecipients", "validate": "ValidateCert", "contacts2": "Contacts2", "ping": "Ping",
    "provision": "Provision", "search": "Search", "gal": "Gal", "base": "AirSyncBase", "settings": "Settings",
    "documents": "DocumentLibrary", "operations": "ItemOperations", "compose": "ComposeMail", "email2": "Email2",
    "notes": "Notes", "rights": "RightsManagement",
}  # fmt: skip
ROOTS = {"Sync": "AirSync", "MoveItems": "Move"}
ROOTS |= {name: "ComposeMail" for name in ("SendMail", "SmartReply", "SmartForward")}
ROOTS |= {"Folder" + name: "FolderHierarchy" for name in ("Sync", "Create", "Update", "Delete")}

RULE = ["Type", "Until", "Occurrences", "Interval", "DayOfWeek", "DayOfMonth", "WeekOfMonth", "MonthOfYear"]
RULE = {name: "Recurrence_" + name for name in [*RULE, "Start", "Regenerate", "DeadOccur"]}
# The names that libwbxml has instead of those of the specification.
RENAMED = {
    "Contacts": {"AssistantPhoneNumber": "AssistantTelephoneNumber"} | {
        f"{place}Address{part}": place + part
        for place in ("Business", "Home", "Other") for part in ("City", "Country", "PostalCode", "State", "Street")
    },
    "Email": RULE | {"ReplyTo": "Reply-To", "DtStamp": "DTStamp", "Status": "FlagStatus"},
    "Calendar": RULE | {
        "Timezone": "TimeZone", "Email": "Attendee_Email", "Name": "Attendee_Name", "DtStamp": "DTStamp",
        "Deleted": "Exception_Deleted", "ExceptionStartTime": "Exception_StartTime", "OrganizerEmail": "Organizer_Email",
        "OrganizerName": "Organizer_Name", "AttendeeStatus": "Attendee_Status", "AttendeeType": "Attendee_Type",
    },
    "Tasks": RULE | {"UtcDueDate": "UTCDueDate", "UtcStartDate": "UTCStartDate"},
    "Provision": {"RequireStorageCardEncryption": "DeviceEncryptionEnabled"},
    "Settings": {"SMTPAddress": "SmtpAddress", "RightsManagementInformation": "ihsManagementInformation"},
    "ComposeMail": {"Mime": "MIME", "Name": "ForwardeeName", "Email": "ForwardeeEmail"},
    "RightsManagement": {"Owner": "RMOwner", "RemoveRightsManagementProtection": "RemoveRightsManagementDistribution"},
}  # fmt: skip


def convert(command, data):
    done = subprocess.run([*command, "-k", "-o", "-", "-"], input=data, capture_output=True, timeout=60)
    assert done.stdout and b"succeeded" in done.stderr, (done.stderr, data[:2000])
    return done.stdout


def encode(xml):
    """The text of `Mime` is base64."""

    def write(element, page):
        prefix, _, name = element.tag.lstrip("{").rpartition("}")
        page = prefix or page or ROOTS.get(name, name)
        name = RENAMED.get(page, {}).get(name, name)
        content = "".join(write(child, page) for child in element) or escape(element.text or "", {"\r": "&#13;"})
        return f'<{name} xmlns="{page}:">{content}</{name}>'

    prefixes = " ".join(f'xmlns:{prefix}="{page}"' for prefix, page in PAGES.items())
    root = ET.fromstring(f"<all {prefixes}>{xml}</all>")[0]
    return convert(["xml2wbxml", "-n", "-a", "-v", "1.3"], (DOCTYPE + write(root, None)).encode())


def decode(octets):
    """Each element has its code page in the attribute `page`."""
    root = ET.fromstring(convert(["wbxml2xml", "-l", "ACTIVESYNC", "-m", "0"], octets))
    for element in root.iter():
        page, name = element.tag[1:].split(":}")
        element.tag = {theirs: ours for ours, theirs in RENAMED.get(page, {}).items()}.get(name, name)
        element.set("page", page)
    return root


def show(element):
    return "(empty)" if element is None else ET.tostring(element, encoding="unicode")


class Phone:
    """A device of an account. `tls` is an SSLContext, if the port of `host` has TLS."""

    def __init__(self, port, user, password, version="16.1", device="phone1", tls=None, host="localhost"):
        self.host = host
        self.port, self.user, self.version, self.device, self.tls = port, user, version, device, tls
        self.authorization = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()
        self.policy_key, self.folder_key = "0", "0"
        # By the id of a folder: its sync key, and its Add or Update element.
        self.keys, self.known = {}, {}

    def begin(self, command, body, headers=(), query=None, method="POST"):
        """Sends a request, and returns the connection."""
        if self.tls:
            connection = http.client.HTTPSConnection(self.host, self.port, timeout=120, context=self.tls)
        else:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        fields = {
            "Authorization": self.authorization,
            "Content-Type": "application/vnd.ms-sync.wbxml",
            "MS-ASProtocolVersion": self.version,
            "X-MS-PolicyKey": self.policy_key,
            "User-Agent": "Test/1",
        }
        query = query or f"Cmd={command}&User={self.user}&DeviceId={self.device}&DeviceType=Test"
        body = encode(body) if isinstance(body, str) and body else body
        connection.request(method, f"{PATH}?{query}", body, fields | dict(headers))
        return connection

    @staticmethod
    def response(connection):
        response = connection.getresponse()
        response.data = response.read()
        connection.close()
        return response

    def finish(self, connection):
        """The answer to a request that has begun; None if it is empty."""
        response = self.response(connection)
        assert response.status == 200, (response.status, response.data)
        return decode(response.data) if response.data else None

    def command(self, command, xml):
        """`xml` is the whole request with its root, or empty."""
        return self.finish(self.begin(command, xml))

    def provision(self):
        policy = "<Policies><Policy><PolicyType>MS-EAS-Provisioning-WBXML</PolicyType>{}</Policy></Policies>"
        device = "<settings:DeviceInformation><Set><Model>Test 1</Model></Set></settings:DeviceInformation>"
        offered = self.command("Provision", f"<Provision>{device}{policy.format('')}</Provision>")
        accepted = f"<PolicyKey>{offered.findtext('.//PolicyKey')}</PolicyKey><Status>1</Status>"
        self.policy_key = self.command("Provision", f"<Provision>{policy.format(accepted)}</Provision>").findtext(".//PolicyKey")
        return offered

    def folder_sync(self):
        answer = self.command("FolderSync", f"<FolderSync><SyncKey>{self.folder_key}</SyncKey></FolderSync>")
        assert answer.findtext("Status") == "1", show(answer)
        self.folder_key = answer.findtext("SyncKey")
        for change in answer.find("Changes")[1:]:
            self.known[change.findtext("ServerId")] = change
            if change.tag == "Delete":
                del self.known[change.findtext("ServerId")]
        return answer

    def folders(self):
        """The ids of the folders by their names."""
        self.folder_sync()
        return {folder.findtext("DisplayName"): id for id, folder in self.known.items()}

    def folder(self, kind):
        """The id of the folder of a type: 2 inbox, 3 drafts, 4 trash, 5 sent, 7 tasks, 8 calendar, 9 contacts, 10 notes."""
        self.folder_sync()
        return next(id for id, folder in self.known.items() if folder.findtext("Type") == str(kind))

    def collection(self, id, commands="", options="", more=""):
        """A Collection element of a request. `more` has its other children, such as WindowSize."""
        options = options and f"<Options>{options}</Options>"
        commands = commands and f"<Commands>{commands}</Commands>"
        key = self.keys.get(id, "0")
        return f"<Collection><SyncKey>{key}</SyncKey><CollectionId>{id}</CollectionId>{more}{options}{commands}</Collection>"

    def sync(self, id, commands="", options="", more="", supported=""):
        """The Collection of the answer, which is empty if nothing has changed. Asks for the first key if there is none."""
        if id not in self.keys:
            self.sync_once(self.collection(id, more=supported and f"<Supported>{supported}</Supported>"))
        return self.sync_once(self.collection(id, commands, options, more))

    def sync_once(self, collection):
        answer = self.command("Sync", f"<Sync><Collections>{collection}</Collections></Sync>")
        if answer is None:
            return ET.Element("Collection")
        found = answer.find("Collections/Collection")
        assert found is not None, show(answer)
        if found.findtext("Status") == "1":
            self.keys[found.findtext("CollectionId")] = found.findtext("SyncKey")
        return found

    def begin_ping(self, ids, seconds=60):
        folders = "".join(f"<Folder><Id>{id}</Id><Class>Email</Class></Folder>" for id in ids)
        return self.begin("Ping", f"<Ping><HeartbeatInterval>{seconds}</HeartbeatInterval><Folders>{folders}</Folders></Ping>")

    def send(self, message, command="SendMail", client_id=None, more="<SaveInSentItems/>"):
        """None, or the status of a refusal."""
        mime = f"<Mime>{base64.b64encode(message).decode()}</Mime>"
        answer = self.command(command, f"<{command}><ClientId>{client_id or uuid.uuid4()}</ClientId>{more}{mime}</{command}>")
        return None if answer is None else answer.findtext("Status")
