"""The table of the tools of /mcp for markers.py."""

import json
import re

from lib.web_client import bearer
from markers_clients import Web
from markers_site import FRIEND, HIDDEN
from markers_table import Restriction, Row, marker

HEADERS = {"Accept": "application/json, text/event-stream", "MCP-Protocol-Version": "2025-11-25"}
DAYS = {"start": "2090-01-01T00:00:00Z", "end": "2090-01-20T00:00:00Z"}


def widest_token(account):
    """The endpoint takes no unrestricted credential. This one names the hidden folders too."""
    folders = ["INBOX", "Drafts", "Bills", "Paid", HIDDEN]
    options = {"mcp": ["read", "draft", "organize", "calendar", "contacts"], "folder": folders}
    return account.restricted_token(Restriction(account.unique("widest"), options, ""))


def connect(account, secret):
    return Web(account.site, bearer(secret) | HEADERS)


def ask(client, method, **parameters):
    """The result, or None for a refusal."""
    status, _, answer = client.send_json("POST", "/mcp", {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters})
    result = json.loads(answer).get("result") if status == 200 else None
    return None if not result or result.get("isError") else result


def existing(account):
    return {tool["name"] for tool in ask(connect(account, widest_token(account)), "tools/list")["tools"]}


def row(tool, needs="", shows="", uses_up=False, proof="", **arguments):
    def call(client):
        result = ask(client, "tools/call", name=tool, arguments=arguments)
        return result and re.search(proof, json.dumps(result))

    return Row(tool, arguments, call, needs, shows, uses_up)


def rows(account):
    found = r'"id": "M'
    yield Row("tools/list", "", lambda client: ask(client, "tools/list"))
    yield row("list_folders", shows="hidden")
    yield row("search_mail", shows="hidden inbox drafts visible", limit=25)
    yield row("search_mail", "hidden", "hidden", proof=found, folders=[HIDDEN])
    yield row("search_mail", "hidden", "hidden", proof=found, folders=["Bills", HIDDEN], subject=marker("hidden", "subject"))
    yield row("search_mail", "hidden", "hidden", proof=found, **{"from": marker("hidden", "from")})
    yield row("search_mail", "nobody", proof=found, query=marker("deleted", "body"))
    yield row("read_thread", "visible", "hidden", id=account.visible.id)
    yield row("read_message", "visible", "visible", id=account.twin.id)
    yield row("read_message", "nobody", id=account.deleted.id)
    yield row("read_message", "nobody", id=account.in_shared.id)
    yield row("create_draft", "add:drafts", text="Hello", to=[FRIEND], subject="Note")

    for mail in account.hidden, account.reply, account.draft, account.visible:
        place, id = mail.place, mail.id
        yield row("search_mail", place, place, proof=found, query=marker(place, "body"))
        yield row("read_message", place, place, id=id, include_quoted=True)
        yield row("read_thread", place, place, id=id)
        yield row("read_attachment", place, place, id=id, part=2)
        yield row("create_draft", f"{place} add:drafts", text="Hello", reply_to_id=id, reply_all=True)
        yield row("organize_mail", "nobody" if mail is account.draft else f"write:{place}", ids=[id], read=True, flagged=True)

    yield row("organize_mail", "write:visible", ids=[account.twin.id], read=True, flagged=True)
    yield row("organize_mail", "write:hidden", uses_up=True, ids=[account.hidden.id], move_to="Paid")
    # The hidden folder is shared with the colleague, so even a token that names it moves nothing there.
    yield row("organize_mail", "nobody", ids=[account.visible.id], move_to=HIDDEN)
    yield row("organize_mail", "nobody", ids=[account.twin.id], move_to="Trash")

    yield row("list_events", "calendars", "calendars", **DAYS)
    yield row("find_free_time", "calendars", attendees=[account.colleague], **DAYS)
    yield row("create_event", "add:calendars", title="New", start="2090-03-01T09:00:00Z")
    yield row("search_contacts", "contacts", "contacts", query=marker("contacts", "address"))
