"""What the tables of markers.py have in common: the marker words, the kinds of restriction, and the rules for a row."""

import base64
import collections
import dataclasses
import functools
import io
import pathlib
import quopri
import re
import urllib.parse
import zipfile
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parents[3]

# A marker names the place where it is planted. These places are folders, and "hidden" stands for several.
FOLDERS = "inbox visible hidden drafts shared"
MARKER = re.compile(rb"zq([a-z]+)0[a-z]+qz")


def marker(place, part):
    return f"zq{place}0{part}qz"


def spellings(octets):
    """The text as it is, and with each encoding undone that could hide a word in it."""
    yield octets
    yield urllib.parse.unquote_to_bytes(octets)
    yield octets.replace(b"\0", b"")

    lines = octets.replace(rb"\r", b"\r").replace(rb"\n", b"\n").replace(b"&#13;", b"\r")
    yield quopri.decodestring(lines)

    unfolded = re.sub(rb"\r?\n[ \t]?", b"", lines)
    yield unfolded
    for run in re.findall(rb"[A-Za-z0-9+/_-]{16,}", unfolded):
        # The encoded part may begin anywhere in the run. The letters at the end complete its last group.
        for start in range(4):
            yield base64.urlsafe_b64decode(run[start:] + b"A" * (-(len(run) - start) % 4))

    if (start := octets.find(b"PK\3\4")) >= 0 and zipfile.is_zipfile(file := io.BytesIO(octets[start:])):
        archive = zipfile.ZipFile(file)
        for name in archive.namelist():
            yield from spellings(archive.read(name))


@functools.cache
def words_in(text):
    """The markers of a text with their places, and its words that could be ids. Most answers come once for each restriction."""
    markers = {it[0].decode(): it[1].decode() for spelling in spellings(text) for it in MARKER.finditer(spelling.lower())}
    # An id of REST joins that of a folder to a number.
    return markers, {word for pattern in (r"\w{8,}", r"[\w-]{8,}") for word in re.findall(pattern, text.decode("latin-1"))}


def markers_in(texts, ids):
    """The place of each marker in the texts. `ids` has the places of ids, which count like markers."""
    found = {}
    for markers, words in map(words_in, texts):
        found |= markers | {word: ids[word] for word in words if word in ids}
    return found


@dataclasses.dataclass
class Restriction:
    """`options` are the JSON that makes it. `allows` has a place if it may read that, "add:PLACE", "write:PLACE" and "send"."""

    name: str
    options: dict
    allows: str


def restrictions(sender):
    named = {"folder": ["Bills", "Paid"]}
    changes_named = "visible add:visible write:visible"
    changes_calendars = "calendars add:calendars write:calendars"
    return [
        Restriction("read-only", {"read_only": True}, FOLDERS),
        Restriction("read-only folders", named | {"read_only": True}, "visible"),
        Restriction("folders", named, changes_named),
        Restriction("drafts", {"drafts": True}, "add:drafts"),
        Restriction("sending", {"send_from": [sender]}, "send"),
        Restriction("reading calendars", {"calendars": "read"}, "calendars"),
        Restriction("reading contacts", {"contacts": "read"}, "contacts"),
        Restriction("changing calendars", {"calendars": "write"}, changes_calendars),
        Restriction("changing contacts", {"contacts": "write"}, "contacts add:contacts write:contacts"),
        Restriction(
            "combined",
            named | {"drafts": True, "send_from": [sender], "calendars": "write"},
            f"{changes_named} add:drafts send {changes_calendars}",
        ),
    ]


def restrictions_for_mcp():
    named = {"folder": ["Bills", "Paid"]}
    return [
        Restriction("MCP, reading all", {"mcp": ["read"], "all_folders": True}, FOLDERS),
        Restriction("MCP, reading", named | {"mcp": ["read"]}, "visible"),
        Restriction("MCP, organising", named | {"mcp": ["read", "organize", "draft"]}, "visible add:visible write:visible add:drafts"),
        Restriction("MCP, drafts", {"mcp": ["draft"]}, "add:drafts"),
        Restriction("MCP, calendar", {"mcp": ["calendar"]}, "calendars add:calendars"),
        Restriction("MCP, contacts", {"mcp": ["contacts"]}, "contacts"),
    ]


@dataclasses.dataclass
class Row:
    """One use of a command, method, route or tool. `call` gets a client, and returns whether the use has worked.

    It must work for the owner, and must not work for a restriction that lacks a word of `needs`. No restriction has "owner"; with
    "nobody", it must fail for the owner too. The owner's answer must have a marker of each place in `shows`. A row that `uses_up`
    a planted thing comes last, and is left out for the restrictions that allow it.
    """

    name: str
    detail: object
    call: Callable
    needs: str = ""
    shows: str = ""
    uses_up: bool = False


class Client:
    """Notes all that a row sends and receives."""

    def __init__(self):
        self.sent, self.received = [], []

    def disclosed(self, ids):
        """The markers that it has received. An answer may repeat what the request has named: there `needs` finds a leak."""
        received = markers_in(self.received, ids)
        named = markers_in(self.sent, ids) if received else {}
        return {word: place for word, place in received.items() if word not in named}


def in_source(path, pattern):
    """All matches in the Rust files at a path, outside of their tests."""
    files = sorted((ROOT / path).rglob("*.rs")) or [ROOT / path]
    found = {match for file in files for match in re.findall(pattern, file.read_text().split("#[cfg(test)]")[0])}
    assert found, f"{path} has nothing like {pattern}"
    return found


def play(account, table, secret, allows=None):
    """Makes all calls of a table. Returns the faults, and the places whose markers it has seen. The owner's `allows` is None."""
    faults, seen = [], set()

    for row in sorted(table.rows(account), key=lambda row: row.uses_up):
        needs = set(row.needs.split())
        is_allowed = "nobody" not in needs if allows is None else needs <= allows
        if row.uses_up and is_allowed and allows is not None:
            continue

        client = table.connect(account, secret)
        has_worked = row.call(client)
        disclosed = client.disclosed(account.ids)
        places = {place for word, place in disclosed.items() if word not in account.ids}
        seen |= places

        found = []
        if has_worked and not is_allowed:
            found.append(f"works without {' '.join(sorted(needs - (allows or set())))}")
        if allows is not None and (leaked := sorted(word for word, place in disclosed.items() if place not in allows)):
            found.append(f"LEAKS {' '.join(leaked)}")
        if allows is None and is_allowed and not has_worked:
            found.append("does not work, so it proves nothing")
        if allows is None and (missing := set(row.shows.split()) - set(disclosed.values())):
            found.append(f"shows no marker of {' '.join(sorted(missing))}, so it proves nothing")

        answer = b"".join(client.received[-1:])[:400]
        faults += [f"{row.name} {row.detail!s:.200}: {fault}\n        {answer!r}" for fault in found]

    return faults, seen


def check_table(account, table, credentials, control):
    """Plays a table with each restricted credential, and then with `control`, which proves that its rows can find something.

    A table has `existing(account)`, the names that need a row; `rows(account)`; and `connect(account, secret)`, a client.
    """
    named = [row.name for row in table.rows(account)]
    existing = table.existing(account)
    assert existing <= set(named), f"these need a row: {sorted(existing - set(named))}"

    faults, seen = collections.defaultdict(list), {}
    before = account.contents()
    for restriction, secret in credentials:
        allows = set(restriction.allows.split())
        faults[restriction.name], seen[restriction.name] = play(account, table, secret, allows)

        after = account.contents()
        faults[restriction.name] += account.forbidden_changes(before, after, allows)
        before = after

    faults["the owner"], within_reach = play(account, table, control)
    if not account.forbidden_changes(before, account.contents(), set()):
        faults["the owner"].append("no change is noticed")

    # A credential that cannot even log in would pass all of the above.
    for restriction, _ in credentials:
        if missed := (set(restriction.allows.split()) & within_reach) - seen[restriction.name]:
            faults[restriction.name].append(f"sees nothing of {' '.join(sorted(missed))}, which it may read")

    report = [f"    {name}: {fault}" for name, found in faults.items() for fault in found]
    assert not report, "\n" + "\n".join(report)
    print(f"       {len(existing)} names, {len(named)} rows, {len(credentials)} restrictions")
