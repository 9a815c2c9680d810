"""Attacks on mailing lists, and on the other addresses and links that need only a token."""

import re

from client import attack, attacks
from on_web import fetch
from server import until

AUTHOR = "a@client.example"
BOUNCE = "From: a@next.test\r\nContent-Type: message/delivery-status\r\n\r\nAction: failed\r\nStatus: 5.1.1\r\n"


def new_list(client, policy="everybody"):
    """Its members are the client's account and somebody on another server."""
    address = f"list{client.number}@example.org"
    client.operator("POST", "/lists", {"address": address, "policy": policy, "moderators": [client.user]}, 201)
    client.operator("POST", f"/lists/{address}/members", {"members": [client.user, "fay@next.test"]}, 201)
    return address


def received(client, pattern):
    """Waits for a message with the pattern, and returns the match."""
    imap = client.imap()
    return until(pattern, lambda: imap.imap("NOOP") and re.search(pattern, imap.imap("UID FETCH 1:* BODY.PEEK[]")))


def post(client, address, fields=""):
    return client.smtp().envelope(AUTHOR, address).data(f"From: {AUTHOR}\r\n{fields}\r\nText")


def members(client, address):
    return client.operator("GET", f"/lists/{address}/members")["items"]


def forged(token):
    return token[:-1] + "01"[token[-1] == "0"]


POSTS = [
    ("lists: a post of a stranger", "members", f"From: {AUTHOR}", "550 5.7.2"),
    ("lists: the forged address of a member", "members", "From: fay@next.test", "550 5.7.2"),
    ("lists: a signature for a forged author", "everybody", "From: alice@example.org", "550 5.7.2"),
    ("lists: an automatic reply", "everybody", f"From: {AUTHOR}\r\nAuto-Submitted: auto-replied", "550 5.7.2"),
    ("lists: a loop", "everybody", f"From: {AUTHOR}\r\nX-Loop: LIST", "550 5.4.6"),
]


@attacks(POSTS)
def refused_post(client, policy, header, reply):
    address = new_list(client, policy)
    client.smtp().envelope(AUTHOR, address).data(header.replace("LIST", address) + "\r\n", reply)


@attack("lists: the author's own List-Unsubscribe")
def own_fields(client):
    post(client, new_list(client), "List-Unsubscribe: <https://evil.test/>\r\n")
    assert "evil.test" not in received(client, "List-Unsubscribe").string
    return "the field is replaced"


@attack("lists: forged, misused and prefetched tokens")
def tokens(client):
    post(client, address := new_list(client))
    leave, bounce = (received(client, rf"\+{kind}-(\w+)@")[1] for kind in "ub")
    for token in forged(leave), bounce:
        fetch(client, f"POST /list/{address}/{token}", 404, "List-Unsubscribe=One-Click")
    fetch(client, f"GET /list/{address}/{leave}", 200)
    for tag in f"u-{forged(leave)}", f"u-{bounce}", f"b-{forged(bounce)}", f"b-{leave}":
        client.trail(client.smtp().envelope("", address.replace("@", f"+{tag}@")).data(BOUNCE), "the token in the address is forged")
    assert [it["last_bounce"] for it in members(client, address)] == [None, None]


@attack("lists: a script for the moderator, and one approval for two posts")
def moderation(client):
    address = new_list(client, "moderated")
    post(client, address, "Subject: <script>\r\n")
    link, held = received(client, r"(/list/\S+/\w+/)(\w+)").groups()
    assert "&lt;script>" in fetch(client, f"GET {link}{held}", 200)
    post(client, address)
    both = until("two posts", lambda: len(found := client.operator("GET", f"/lists/{address}/held")["items"]) == 2 and found)
    [other] = {it["message"] for it in both} - {held}
    fetch(client, f"POST {link}{other}", 404, "decision=approve")


@attack("srs: relaying through a forged return path")
def srs(client):
    for sender in "", AUTHOR:
        smtp = client.smtp()
        smtp.ask(f"MAIL FROM:<{sender}>", "250")
        smtp.ask("RCPT TO:<SRS0=AAAAAA=AA=next.test=a@example.org>", "550")
