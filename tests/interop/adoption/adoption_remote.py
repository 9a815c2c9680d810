#!/usr/bin/env python3
"""Adopts accounts over the network: from Dovecot with a master user and with a file of logins, and calendars and contacts from Radicale.

Usage, as root: adoption_remote.py PROGRAM
"""

import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import ldap_servers, old_site
from lib.ldap_servers import is_open
from lib.old_site import PEOPLE, NewServer, OldSite, deliver, imap, letter, password_of
from lib.web_client import basic, send_request
from server import run_checks, until

ALICE, BOB, *_ = PEOPLE
RADICALE_PORT = 5232
SETTINGS = """hostname = "new.example.org"
[listeners.own]
protocol = "imap"
bind = "127.0.0.1:0"
tls = "none"
plaintext_auth = "loopback"
"""
EVENT = """BEGIN:VCALENDAR\r
VERSION:2.0\r
PRODID:-//Test//EN\r
BEGIN:VEVENT\r
UID:{uid}\r
DTSTAMP:20260101T000000Z\r
DTSTART:20270104T090000Z\r
SUMMARY:{text}\r
END:VEVENT\r
END:VCALENDAR\r
"""
CARD = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\nFN:{text}\r\nN:{text};;;;\r\nEND:VCARD\r\n"
ADDRESS_BOOK = """<mkcol xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:carddav"><set><prop>
<resourcetype><collection/><C:addressbook/></resourcetype><displayname>Friends</displayname></prop></set></mkcol>"""
CALENDAR = """<C:mkcalendar xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav"><set><prop>
<displayname>Work</displayname></prop></set></C:mkcalendar>"""


class Story:
    def __init__(self, program, directory):
        self.program = program
        self.directory = directory
        self.old = OldSite(directory)
        self.logins = directory / "logins.csv"

    def new_server(self, name):
        (self.directory / name).mkdir()
        self.new = NewServer(self.program, self.directory / name, SETTINGS)
        self.new.start()

    def adopt(self, *options, **others):
        source = ["--imap", "localhost", "--certificate", self.old.directory / "etc/tls/cert.pem", "--logins", self.logins]
        return self.new.ask("adopt", *source, *options, **others)

    def view(self, address):
        return old_site.view(address, self.new.ports["own"])


def a_master_user_copies_all_accounts_with_their_uids(story):
    story.new_server("master")
    lines = [line.split(":") for line in story.old.users.read_text().splitlines() if line.split(":")[0] in [*PEOPLE, "info@example.org"]]
    # As a German Excel saves it.
    story.logins.write_text("E-Mail;Hash\r\n" + "".join(f"{line[0]};{line[1]}\r\n" for line in lines), encoding="utf-8-sig")

    assert old_site.impossible(story.adopt("--master-user=master", text="master-secret\n")) == []
    assert story.new.run("account list") == []
    outcome = story.adopt("--master-user=master", "--copy", text="master-secret\n")

    details = {item["name"]: item["detail"] for item in outcome["items"]}
    assert "BOUNCES" in details["aliases"] and "example.net, example.org" in details["dkim"] and ALICE in details["shared:seen"]

    for address in PEOPLE:
        old_site.assert_same(old_site.view(address), story.view(address), address)
    assert "master-secret" not in str(story.new.run("audit list --limit 1000"))


def a_wrong_password_costs_only_its_account(story):
    story.new.stop()
    story.new_server("logins")
    story.logins.write_text(f"address,password\n{ALICE},{password_of(ALICE)}\n{BOB},wrong\n")

    assert f"copy:{BOB}" in old_site.impossible(story.adopt("--copy", fails=True))
    assert story.view(ALICE)["folders"]["INBOX"] == old_site.view(ALICE)["folders"]["INBOX"]
    assert f"copy:{BOB}" in old_site.impossible(story.adopt("--switch", "--waive=*", fails=True))


def dav(method, path, body=""):
    """Sends a request to Radicale as Alice. The request must succeed."""
    login = basic(ALICE, password_of(ALICE))
    answer = send_request(("127.0.0.1", RADICALE_PORT), method, f"/{ALICE}/{path}", body.encode(), login, timeout=60)
    assert answer.status < 300, (method, path, answer.status, answer.body)


def calendars_and_contacts_are_mirrored(story):
    story.logins.write_text(f"address,password\n{ALICE},{password_of(ALICE)}\n{BOB},{password_of(BOB)}\n")
    options = ["--config=", "--auth-type=none", "--rights-type=owner_only", f"--storage-filesystem-folder={story.directory}/radicale"]
    subprocess.Popen(["/usr/bin/radicale", *options, f"--server-hosts=127.0.0.1:{RADICALE_PORT}"], stderr=subprocess.DEVNULL, env={})
    until("Radicale", lambda: is_open(RADICALE_PORT))
    dav("MKCALENDAR", "work/", CALENDAR)
    dav("MKCOL", "friends/", ADDRESS_BOOK)
    for uid in ("one", "two"):
        dav("PUT", f"work/{uid}.ics", EVENT.format(uid=uid, text=f"Meeting {uid}"))
        dav("PUT", f"friends/{uid}.vcf", CARD.format(uid=uid, text=f"Friend {uid}"))

    def items():
        story.adopt("--copy", f"--dav=http://127.0.0.1:{RADICALE_PORT}")
        exported = pathlib.Path(tempfile.mkdtemp(dir=story.directory))
        for name in ("Work", "Friends"):
            story.new.run(f"collection export {ALICE} {name} {exported / name}")
        texts = [path.read_text() for path in exported.iterdir()]
        return sorted(line.partition(":")[2] for line in "".join(texts).splitlines() if line.startswith(("SUMMARY:", "FN:")))

    assert (found := items()) == ["Friend one", "Friend two", "Meeting one", "Meeting two"], found
    dav("PUT", "work/one.ics", EVENT.format(uid="one", text="Moved"))
    dav("DELETE", "work/two.ics")
    dav("DELETE", "friends/one.vcf")
    assert (found := items()) == ["Friend two", "Moved"], found


def after_the_switch_late_mail_is_added_and_nothing_is_undone(story):
    story.adopt("--switch", "--waive=mail:*")
    with imap(ALICE, story.new.ports["own"]) as client:
        client.select()
        client.uid("STORE", "3", "+FLAGS", r"(\Deleted)")
        client.expunge()
        client.append("INBOX", "", "", letter("written here").encode())
    before = story.view(ALICE)["folders"]["INBOX"]["messages"]
    deliver(ALICE, "comes late")
    until("the late message", lambda: old_site.count(ALICE, "comes late"))

    for _ in range(2):
        story.adopt("--switch", "--waive=mail:*")

    after = story.view(ALICE)["folders"]["INBOX"]["messages"]
    assert b"comes late" in after.pop(max(after))["text"]
    assert after == before


CHECKS = [
    a_master_user_copies_all_accounts_with_their_uids,
    a_wrong_password_costs_only_its_account,
    calendars_and_contacts_are_mirrored,
    after_the_switch_late_mail_is_added_and_nothing_is_undone,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        sys.exit(run_checks(CHECKS, Story(sys.argv[1], pathlib.Path(name))))
