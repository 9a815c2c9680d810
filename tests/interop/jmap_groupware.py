#!/usr/bin/env python3
"""A client follows the changes of contacts over JMAP, while CardDAV changes them at random.

Usage: jmap_groupware.py PROGRAM
"""

import random
import sys
import tempfile

from jmap import Jmap
from server import Server, run_checks


def lines(*all):
    return "".join(line + "\r\n" for line in all)


def card(uid, *more):
    return lines("BEGIN:VCARD", "VERSION:3.0", *([f"UID:{uid}"] if uid else []), *more, "END:VCARD")


class User(Jmap):
    def __init__(self, server, name):
        super().__init__(server.ports["web"], f"{name}@example.org")
        self.books, self.book = f"/dav/contacts/{name}@example.org", self.call("AddressBook/get")["list"][0]["id"]

    def dav(self, method, path, body=None, **headers):
        status, _, text = self.http(method, path, body and body.encode(), headers)
        assert status < 300, (method, path, status, text)


def followers_of_changes_know_what_carddav_has(server):
    cyd, dice = User(server, "cyd"), random.Random(1)
    books, places, known = ["contacts", "second"], {}, {}
    kind = "<resourcetype><collection/><addressbook xmlns='urn:ietf:params:xml:ns:carddav'/></resourcetype>"
    state, query = cyd.call("ContactCard/get", ids=[])["state"], cyd.call("ContactCard/query")
    cyd.dav("MKCOL", f"{cyd.books}/second/", f"<mkcol xmlns='DAV:'><set><prop>{kind}</prop></set></mkcol>")
    for round in range(8):
        for _ in range(50 if round == 0 else 8):
            uid, book, action = f"u{dice.randrange(60)}", dice.choice(books), dice.choice(["put", "put", "move", "delete"])
            path = f"{cyd.books}/{places.get(uid, (book,))[0]}/{uid}.vcf"
            if action == "put" or uid not in places:
                places[uid] = path.split("/")[-2], f"N{dice.randrange(10**6):06}"
                cyd.dav("PUT", path, card(uid, f"FN:{places[uid][1]}"))
            elif action == "move" and book != places[uid][0]:
                cyd.dav("MOVE", path, Destination=f"{cyd.books}/{book}/{uid}.vcf")
                places[uid] = book, places[uid][1]
            else:
                cyd.dav("DELETE", path)
                del places[uid]
        limit, more = (5 if round % 2 else 500), True
        while more:
            changes = cyd.call("ContactCard/changes", sinceState=state, maxChanges=limit)
            assert sum(len(changes[it]) for it in ("created", "updated", "destroyed")) <= limit
            assert limit == 5 or (set(changes["updated"]) <= set(known) and not set(changes["created"]) & set(known)), changes
            known = {id: it for id, it in known.items() if id not in changes["destroyed"]}
            known |= {it["id"]: it for it in cyd.call("ContactCard/get", ids=changes["created"] + changes["updated"])["list"]}
            state, more = changes["newState"], changes["hasMoreChanges"]
        assert state == cyd.call("ContactCard/get", ids=[])["state"]
        seen = {it["uid"]: (books[cyd.book not in it["addressBookIds"]], it["name"]["full"]) for it in known.values()}
        assert seen == places
        changes = cyd.call("ContactCard/queryChanges", sinceQueryState=query["queryState"])
        ids = [id for id in query["ids"] if id not in changes["removed"]]
        for added in changes["added"]:
            ids.insert(added["index"], added["id"])
        query = cyd.call("ContactCard/query")
        assert ids == query["ids"] == sorted(known, key=lambda id: known[id]["name"]["full"])


CHECKS = [
    followers_of_changes_know_what_carddav_has,
]

if __name__ == "__main__":
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    with tempfile.TemporaryDirectory() as directory:
        server = Server(sys.argv[1], directory, ["cyd@example.org"])
        try:
            sys.exit(run_checks(CHECKS, server))
        finally:
            server.end()
