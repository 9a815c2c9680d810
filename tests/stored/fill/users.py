"""What users and their clients leave on the server."""

import json
import pathlib
import re
import time
from typing import Any

import eas
import neighbours
from server import PASSWORD, until
from writer import ALICE, BOB, FRIEND, Writer, basic, letter

CALENDAR = f"/dav/calendars/{ALICE}/calendar/"
FILES = f"/dav/files/{ALICE}/"
XML = {"content-type": "application/xml"}
NAMESPACES = 'xmlns="DAV:" xmlns:p="https://bitfire.at/webdav-push"'

SCRIPT = """require ["fileinto", "duplicate"];
if header :contains "subject" "receipt" {
    if duplicate :uniqueid "receipt" { fileinto "Trash"; } else { fileinto "Archive"; }
}
"""
# The public key and the authentication secret of the example in RFC 8291 §5.
PUSH_KEY = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4"
PUSH_SECRET = "BTBZMqHH6r4Tts7J_aSIgg"


def filters(writer: Writer) -> None:
    writer.run(f"sieve put {ALICE} main --activate", SCRIPT)
    writer.run(f"rule add {BOB} subject invoice folder Bills")
    writer.run("vacation set help-desk@example.org 'Back on Monday.'")
    writer.deliver(ALICE, letter("A receipt"))
    writer.wait_for(f"mail list {ALICE} --mailbox Archive", "A receipt")

    pathlib.Path("junk").write_text(letter("You have won a prize", "lottery@strangers.example"))
    writer.run(f"filter learn spam junk --account {ALICE}")


def folders(writer: Writer) -> None:
    with writer.imap(ALICE) as client:

        def ok(command: str, *arguments: Any) -> None:
            status, answer = client.xatom(command, *arguments)
            assert status == "OK", answer

        ok("CREATE", "Projects/Tower")
        ok("SUBSCRIBE", "Projects/Tower")
        ok("SETACL", "Projects/Tower", BOB, "lr")
        ok("SETMETADATA", "Projects/Tower", '(/shared/comment "Plans of the tower")')
        ok("SETMETADATA", '""', '(/private/comment "About the account")')
        for subject in ["Expunged", "Labelled", "Unwanted"]:
            client.append("Projects/Tower", "", '"01-Feb-2020 10:00:00 +0000"', letter(subject).encode())

        client.select("Projects/Tower")
        ok("STORE", "2", "+FLAGS", r"(\Flagged Urgent)")
        ok("COPY", "2", "Archive")
        ok("MOVE", "3", "Junk")
        ok("STORE", "1", "+FLAGS", r"(\Deleted)")
        ok("EXPUNGE")
        ok("SEARCH", "BODY", "Labelled")
        writer.facts["uid_validity"] = int(client.response("UIDVALIDITY")[1][0])

    # Reading a message teaches the spam filter, too.
    with writer.imap(BOB) as client:
        client.select("INBOX")
        client.store("1:*", "+FLAGS", r"(\Seen)")


def groupware(writer: Writer) -> None:
    writer.run_all(f"""
        account add room@example.org
        resource set room@example.org room
        account add projector@example.org
        resource set projector@example.org resource
        event add {ALICE} Planning 2030-03-04T09:30 --zone Europe/Berlin --repeat FREQ=WEEKLY --attendees {BOB}
        collection share {ALICE} Calendar {BOB} read
        collection add {ALICE} notes Ideas
        collection add {ALICE} calendar Obsolete
        event add {ALICE} Cancelled 2030-03-05T09:30 --collection Obsolete
        contact add {ALICE} --first-name Friend --emails {FRIEND}
        task add {ALICE} Taxes
    """)
    writer.facts["published_calendar"] = re.findall(r"/dav/public/[^\"]+", json.dumps(writer.run(f"collection publish {ALICE} Calendar")))[
        0
    ]


def dav(writer: Writer) -> None:
    alice = basic(ALICE)
    writer.http("MKCOL", FILES + "plans/", alice)
    writer.http("PUT", FILES + "plans/large.txt", alice, "A line of a large file.\n" * 1000)
    writer.http("PUT", FILES + "removed.txt", alice, "Soon gone.")
    writer.http("DELETE", FILES + "removed.txt", alice)
    lock = f"<lockinfo {NAMESPACES}><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>"
    header, _ = writer.http("LOCK", FILES + "plans/large.txt", alice | XML, lock)
    writer.facts["lock_token"] = header["lock-token"]

    subscription = f"""<p:push-register {NAMESPACES}><p:subscription><p:web-push-subscription>
        <p:push-resource>http://{neighbours.WEB}/dav</p:push-resource><p:content-encoding>aes128gcm</p:content-encoding>
        <p:subscription-public-key>{PUSH_KEY}</p:subscription-public-key><p:auth-secret>{PUSH_SECRET}</p:auth-secret>
        </p:web-push-subscription></p:subscription></p:push-register>"""
    writer.http("POST", CALENDAR, alice | XML, subscription)

    query = f"<propfind {NAMESPACES}><prop><sync-token/><p:transports/></prop></propfind>"
    _, found = writer.http("PROPFIND", CALENDAR, alice | XML | {"depth": "0"}, query)
    writer.facts["sync_token"] = re.findall(r"sync-token>([^<]+)", found)[0]
    writer.facts["vapid_key"] = re.findall(r"vapid-public-key[^>]*>([^<]+)", found)[0]


class Jmap:
    def __init__(self, writer: Writer, address: str) -> None:
        self.writer = writer
        self.headers = basic(address)
        session = writer.json("GET", "/.well-known/jmap", self.headers)
        self.using = list(session["capabilities"])
        self.account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"]

    def call(self, method: str, **arguments: Any) -> Any:
        if not method.startswith("PushSubscription"):
            arguments["accountId"] = self.account
        request = {"using": self.using, "methodCalls": [[method, arguments, "0"]]}
        name, result, _ = self.writer.json("POST", "/jmap/api", self.headers, request)["methodResponses"][0]
        assert name == method and not result.get("notCreated") and not result.get("notUpdated"), result
        return result

    def create(self, kind: str, properties: dict[str, Any]) -> str:
        return self.call(f"{kind}/set", create={"new": properties})["created"]["new"]["id"]

    def upload(self, text: str) -> str:
        return self.writer.json("POST", f"/jmap/upload/{self.account}/", self.headers, text)["blobId"]

    def add_email(self, role: str, text: str) -> str:
        mailbox = self.call("Mailbox/query", filter={"role": role})["ids"][0]
        email = {"blobId": self.upload(text), "mailboxIds": {mailbox: True}}
        return self.call("Email/import", emails={"new": email})["created"]["new"]["id"]

    def submit(self, subject: str, parameters: dict[str, str]) -> str:
        draft = self.add_email("drafts", letter(subject, ALICE, FRIEND))
        envelope = {"mailFrom": {"email": ALICE, "parameters": parameters}, "rcptTo": [{"email": FRIEND}]}
        return self.create("EmailSubmission", {"identityId": "I0", "emailId": draft, "envelope": envelope})


def jmap(writer: Writer) -> None:
    alice = Jmap(writer, ALICE)
    alice.call("Identity/set", update={"I0": {"textSignature": "Sent from the tower"}})
    alice.submit("Sent at once", {})
    cancelled = alice.submit("Cancelled", {"HOLDFOR": "3600"})
    alice.call("EmailSubmission/set", update={cancelled: {"undoStatus": "canceled"}})
    alice.submit("Scheduled", {"HOLDFOR": "86400"})

    tomorrow = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 86400))
    alice.create("Snooze", {"emailId": alice.add_email("inbox", letter("Snoozed")), "until": tomorrow})

    subscription = alice.create("PushSubscription", {"deviceClientId": "tablet", "url": f"http://{neighbours.WEB}/jmap"})
    code = json.loads(until("a push message", lambda: neighbours.POSTED.get("/jmap")))["verificationCode"]
    alice.call("PushSubscription/set", update={subscription: {"verificationCode": code}})
    writer.facts["jmap"] = {"account": alice.account, "upload": alice.upload("An upload that is not used yet.")}


def devices(writer: Writer) -> None:
    for device, change in [("lost", "wipe"), ("blocked", "block")]:
        eas.Phone(writer.ports["web"], ALICE, PASSWORD, device=device).provision()
        writer.run(f"device {change} {ALICE} {device}")


def sync_states(writer: Writer) -> None:
    """Synchronises a phone and a JMAP client, and notes what they would send next."""
    phone = eas.Phone(writer.ports["web"], ALICE, PASSWORD, device="phone")
    phone.provision()
    inbox = phone.folder(2)
    assert phone.sync(inbox).findall("Commands/Add")
    writer.facts["phone"] = {
        "policy_key": phone.policy_key,
        "FolderSync": eas.encode(f"<FolderSync><SyncKey>{phone.folder_key}</SyncKey></FolderSync>").hex(),
        "Sync": eas.encode(f"<Sync><Collections>{phone.collection(inbox)}</Collections></Sync>").hex(),
    }
    writer.facts["jmap"]["state"] = Jmap(writer, ALICE).call("Email/get", ids=[])["state"]
