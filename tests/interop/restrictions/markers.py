#!/usr/bin/env python3
"""Restricted passwords and tokens find no marker word outside their restriction: tests/interop/restrictions/markers.py PROGRAM [CHECK...]

Each check plants markers in a new account, and plays the table of a protocol with each kind of restriction. No answer may have a
marker or an id of a place that the restriction hides, and afterwards nothing else may have changed or been sent. Last, the owner plays
the same table, and must find the markers. What needs a row is read from the server or its source, so a new command fails until it has one.
"""

import base64
import dataclasses
import pathlib
import quopri
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import markers_dav
import markers_imap
import markers_jmap
import markers_logins
import markers_mcp
import markers_pop3
import markers_rest
from markers_site import Account, Site
from markers_table import Restriction, check_table, marker, markers_in, play, restrictions, restrictions_for_mcp
from server import PASSWORD, run_checks


def passwords(account, *more):
    return [(it, account.app_password(it)) for it in [*restrictions(account.sender), *more]]


def tokens(account, kinds):
    return [(it, account.restricted_token(it)) for it in kinds]


def useless_here(kind):
    """A restriction at a place where its token must open nothing."""
    return dataclasses.replace(kind, allows="")


def tokens_beside_mcp(account, kinds):
    return tokens(account, [*kinds, useless_here(restrictions_for_mcp()[0])])


def encoded_markers_are_found(site):
    word = marker("hidden", "word")
    for start in range(3):
        text = b"-" * (45 + start) + word.encode() + b"-" * 50
        in_base64 = base64.encodebytes(text)
        in_json = in_base64.replace(b"\n", rb"\r\n")
        for spelling in in_base64, in_json, quopri.encodestring(b"\xff" * 8 + text), text.upper(), text[:50] + b"\r\n " + text[50:]:
            assert markers_in([spelling], {}) == {word: "hidden"}, spelling


def an_ignored_restriction_is_found(site):
    """The full password stands in for one whose restriction the server has forgotten."""
    account = Account(site, "ignored")
    faults = []
    for table in markers_pop3, markers_logins:
        before = account.contents()
        faults += play(account, table, PASSWORD, allows=set())[0] + account.forbidden_changes(before, account.contents(), set())

    for expected in "LEAKS zqinbox0attachmentqz", "zqinbox0quotedqz", "works without owner", "CHANGES inbox", "CHANGES sent":
        assert any(expected in fault for fault in faults), expected


def imap(site):
    account = Account(site, "imap")
    check_table(account, markers_imap, passwords(account), PASSWORD)


def pop3(site):
    account = Account(site, "pop3")
    inbox = Restriction("inbox", {"folder": ["INBOX"]}, "inbox add:inbox write:inbox")
    check_table(account, markers_pop3, passwords(account, inbox), PASSWORD)


def submission_and_logins(site):
    account = Account(site, "logins")
    check_table(account, markers_logins, passwords(account), PASSWORD)


def jmap_with_passwords(site):
    account = Account(site, "jmap")
    check_table(account, markers_jmap, passwords(account), PASSWORD)


def jmap_with_tokens(site):
    """After the login, JMAP asks the same value for tokens as for passwords, so three kinds are enough here."""
    account = Account(site, "jmap-tokens")
    kinds = [it for it in restrictions(account.sender) if it.name in ("read-only", "drafts", "combined")]
    check_table(account, markers_jmap, tokens_beside_mcp(account, kinds), account.token)


def dav(site):
    account = Account(site, "dav")
    check_table(account, markers_dav, passwords(account), PASSWORD)


def rest(site):
    account = Account(site, "rest")
    check_table(account, markers_rest, tokens_beside_mcp(account, restrictions(account.sender)), account.token)


def mcp(site):
    account = Account(site, "mcp")
    credentials = tokens(account, [*restrictions_for_mcp(), useless_here(restrictions(account.sender)[0])])
    credentials.append((Restriction("unrestricted", {}, ""), account.token))
    check_table(account, markers_mcp, credentials, markers_mcp.widest_token(account))


CHECKS = [
    encoded_markers_are_found,
    an_ignored_restriction_is_found,
    imap,
    pop3,
    submission_and_logins,
    jmap_with_passwords,
    jmap_with_tokens,
    dav,
    rest,
    mcp,
]

if __name__ == "__main__":
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    by_name = {check.__name__: check for check in CHECKS}
    chosen = [by_name[name] for name in sys.argv[2:]] or CHECKS

    with tempfile.TemporaryDirectory() as directory:
        site = Site(sys.argv[1], directory)
        try:
            sys.exit(run_checks(chosen, site))
        finally:
            site.end()
