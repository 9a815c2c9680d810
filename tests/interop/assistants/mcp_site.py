"""Accounts with mail, and assistants that call tools, for mcp_tools.py and mcp_clients.py."""

import itertools
import json
from email.message import EmailMessage

from jmap import Jmap
from lib.web_client import send_request
from server import PASSWORD

LEGACY = "2025-11-25"
MODERN = "2026-07-28"
SCOPES = ("read", "draft", "organize", "calendar", "contacts")
TOOLS = [
    "list_folders",
    "search_mail",
    "read_message",
    "read_thread",
    "read_attachment",
    "create_draft",
    "organize_mail",
    "list_events",
    "find_free_time",
    "create_event",
    "search_contacts",
]
# The limit that docs/reference/mcp.md states for the text and for the JSON of a result.
MAX_RESULT_BYTES = 32_000
NUMBERS = itertools.count()


def mail(subject, text="Hello", **fields):
    """A message. `In_Reply_To` stands for In-Reply-To."""
    message = EmailMessage()
    usual = {"From": "Ann Lee <ann@example.net>", "Subject": subject, "Message_ID": f"<{next(NUMBERS)}@example.net>"}
    for name, value in (usual | fields).items():
        message[name.replace("_", "-")] = value
    message.set_content(text)
    return message


class Owner(Jmap):
    """A new account with the further folders Work, Done and Private. `folders` has the ids of all folders by name."""

    def __init__(self, server):
        self.server, self.address = server, f"user{next(NUMBERS)}@example.org"
        server.shell("account", "add", self.address, input=PASSWORD + "\n")
        super().__init__(server.ports["web"], self.address)
        self.call("Mailbox/set", create={name: {"name": name} for name in ("Work", "Done", "Private")})
        self.folders = {("INBOX" if it["role"] == "inbox" else it["name"]): it["id"] for it in self.call("Mailbox/get")["list"]}

    def add(self, message, folder="Work", day=1):
        """Stores a message that was received on this day of March 2026, and returns its id."""
        blob = self.upload(message.as_bytes(policy=message.policy.clone(linesep="\r\n")))["blobId"]
        new = {"blobId": blob, "mailboxIds": {self.folders[folder]: True}, "receivedAt": f"2026-03-{day:02}T12:00:00Z"}
        return self.call("Email/import", emails={"a": new})["created"]["a"]["id"]

    def email(self, id, *properties):
        return self.call("Email/get", ids=[id], properties=properties, fetchTextBodyValues=True)["list"][0]

    def assistant(self, scopes=SCOPES, folders=("INBOX", "Work", "Done"), name=None):
        options = [f"--mcp={scope}" for scope in scopes] + [f"--folder={folder}" for folder in folders if "read" in scopes]
        name = name or f"assistant{next(NUMBERS)}"
        added = self.server.shell("token", "add", name, "--account", self.address, "--expires=1d", *options)
        return Assistant(self.server, added["token"], added["id"])

    def reads(self, *options):
        return self.server.shell("assistant", "reads", self.address, *options)


class Assistant:
    """A client without a library, in the older version of the protocol."""

    def __init__(self, server, token, id=None):
        self.server, self.token, self.id = server, token, id

    def post(self, message, method="POST", **fields):
        """The status, the header fields and the body of the response. A field that is None is left out."""
        usual = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
            "MCP-Protocol-Version": LEGACY,
        }
        fields = usual | {name.replace("_", "-"): value for name, value in fields.items()}
        headers = {name: value for name, value in fields.items() if value is not None}
        body = message if isinstance(message, bytes) else json.dumps({"jsonrpc": "2.0", "id": 1} | message)
        answer = send_request(("127.0.0.1", self.server.ports["web"]), method, "/mcp", body, headers, timeout=120)
        return answer.status, answer.headers, answer.body

    def result(self, tool, **arguments):
        status, _, body = self.post({"method": "tools/call", "params": {"name": tool, "arguments": arguments}})
        assert status == 200, (status, body)
        result = json.loads(body)["result"]

        as_json = json.dumps(result.get("structuredContent"), ensure_ascii=False, separators=(",", ":"))
        assert len(as_json.encode()) <= MAX_RESULT_BYTES
        assert len(result["content"][0]["text"].encode()) <= MAX_RESULT_BYTES
        return result

    def call(self, tool, **arguments):
        result = self.result(tool, **arguments)
        assert not result["isError"], result
        return result["structuredContent"]

    def error(self, tool, **arguments):
        result = self.result(tool, **arguments)
        assert result["isError"], result
        return result["content"][0]["text"]

    def pages(self, tool, name, **arguments):
        """The items of each page."""
        pages = [self.call(tool, **arguments)]
        while "next_cursor" in pages[-1]:
            pages.append(self.call(tool, **arguments, cursor=pages[-1]["next_cursor"]))
        return [page[name] for page in pages]

    def found(self, **arguments):
        """The ids of all messages that a search finds."""
        return [it["id"] for page in self.pages("search_mail", "messages", **arguments) for it in page]
