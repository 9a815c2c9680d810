#!/usr/bin/env python3
"""A phone's day over ActiveSync, with the WBXML of libwbxml, and the same with the client pyactivesync.

Usage: activesync.py PROGRAM. Needs libwbxml2-utils and pyactivesync.
"""

import base64
import email
import email.message
import email.policy
import imaplib
import os
import pathlib
import re
import select
import struct
import sys
import tempfile
import time

import eas
import pyactivesync
from eas import Phone, show
from server import PASSWORD, Server, run_checks, until

SETTINGS = ["listeners.https.protocol=web", "auth.argon2_memory=1MiB", "auth.scram_iterations=4096"]
PLAIN = "<base:BodyPreference><Type>1</Type></base:BodyPreference>"
MIME = "<MIMESupport>2</MIMESupport><base:BodyPreference><Type>4</Type></base:BodyPreference>"
FILE = bytes(range(256)) * 20


def letter(subject, text="Hello.\n", sender="anna@client.example", to="somebody@example.org", html=None, file=None):
    message = email.message.EmailMessage(policy=email.policy.SMTP)
    message["From"], message["To"], message["Subject"] = sender, to, subject
    message["Message-ID"] = f"<{time.time_ns()}@client.example>"
    message.set_content(text)
    if html:
        message.add_alternative(html, subtype="html")
    if file:
        message.add_attachment(file, maintype="application", subtype="pdf", filename="Übersicht.pdf")
    return message


class Site:
    def __init__(self, program, directory):
        self.program, self.directory, self.users = program, directory, 0
        self.start()

    def start(self):
        self.server = Server(self.program, self.directory, [], *SETTINGS, listeners=("mx", "pop3", "https"))

    def user(self):
        self.users += 1
        if self.users == 1:
            self.server.shell("domain", "add", "example.org")
        return User(self, f"user{self.users}@example.org")


class User:
    """An account with a phone, and an IMAP session that sees and makes the changes of others."""

    def __init__(self, site, address):
        self.site, self.address = site, address
        site.server.shell("account", "add", address, input=PASSWORD + "\n")
        self.phone = self.new_phone()
        self.inbox, self.ids = self.phone.folder(2), self.phone.folders()
        self.connect()

    def connect(self):
        self.phone.port = self.site.server.ports["web"]
        self.imap = imaplib.IMAP4("127.0.0.1", self.site.server.ports["imap"])
        self.imap.login(self.address, PASSWORD)

    def new_phone(self, password=PASSWORD, **options):
        phone = Phone(self.site.server.ports["web"], self.address, password, **options)
        phone.provision()
        return phone

    def append(self, subject, days=0, mailbox="INBOX", **content):
        date = imaplib.Time2Internaldate(time.time() - days * 86400)
        assert self.imap.append(mailbox, None, date, letter(subject, **content).as_bytes())[0] == "OK"

    def uid(self, *command, mailbox="INBOX"):
        assert self.imap.select(mailbox)[0] == "OK"
        status, answer = self.imap.uid(*command)
        assert status == "OK", answer
        return answer

    def messages(self, mailbox="INBOX"):
        found = self.uid("FETCH", "1:*", "BODY.PEEK[]", mailbox=mailbox)
        return [email.message_from_bytes(it[1], policy=email.policy.default) for it in found if isinstance(it, tuple)]

    def delivered(self, count):
        return until("a delivery", lambda: len(found := self.messages()) >= count and found)

    def flags(self, uid, mailbox="INBOX"):
        return set(re.search(r"FLAGS \((.*?)\)", self.uid("FETCH", str(uid), "FLAGS", mailbox=mailbox)[0].decode())[1].split()) - {"\\Recent"}

    def folder_command(self, command, **fields):
        fields = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        answer = self.phone.command(command, f"<{command}><SyncKey>{self.phone.folder_key}</SyncKey>{fields}</{command}>")
        self.phone.folder_key = answer.findtext("SyncKey", self.phone.folder_key)
        return answer


def same(found, expected):
    assert found == expected, f"{found!r} instead of {expected!r}"


def steps(collection):
    """Such as "Add 3" for the item with the UID 3."""
    return [f"{it.tag} {it.findtext('ServerId').split(':')[1]}" for it in collection.findall("Commands/*")]


def statuses(collection):
    return [it.findtext("Status") for it in collection.findall("Responses/*")]


def change(folder, uid, data):
    return f"<Change><ServerId>{folder}:{uid}</ServerId><ApplicationData>{data}</ApplicationData></Change>"


def delete(folder, uid):
    return f"<Delete><ServerId>{folder}:{uid}</ServerId></Delete>"


def waiting(phone, begin):
    """Returns a request that waits on the server. Of two requests of a device, the one that came first is ended by the other."""
    both = [begin(), begin()]
    ended = select.select([it.sock for it in both], [], [], 120)[0]
    first, second = both if ended[0] is both[0].sock else both[::-1]
    answer = phone.finish(first)
    assert answer is None or answer.findtext("Status") == "1", show(answer)
    return second


def code_pages(_):
    """libwbxml gives each of our tokens the same name. It does not know what 16.1 has added; pyactivesync knows Find."""
    source = (pathlib.Path(__file__).parents[2] / "crates/activesync/src/tags.rs").read_text()
    newer = {"ProposedStartTime", "ProposedEndTime", "AccountOnlyRemoteWipe"}
    pages = re.findall(r'(\d+) (\w+) "\w+" \{([^}]*)\}', source)
    same(len(pages), 25)
    for page, module, tags in pages[:-1]:
        tags = [(int(token, 16), name) for token, name in re.findall(r"0x(..) (\w+)", tags) if name not in newer]
        octets = bytes([3, 1, 106, 0, 0x45, *([0, int(page)] if page != "0" else []), *(token for token, _ in tags), 1])
        same([it.tag for it in eas.decode(octets)], [name for _, name in tags])
        same(eas.encode("<Sync>" + "".join(f"<{module}:{name}/>" for _, name in tags) + "</Sync>"), octets)


def setting_up(site):
    user = site.user()
    phone = Phone(site.server.ports["web"], user.address, PASSWORD, "14.1", "new")
    offer = phone.post("", b"", method="OPTIONS")
    same(offer.headers["MS-ASProtocolVersions"], "14.0,14.1,16.0,16.1")
    first = "<FolderSync><SyncKey>0</SyncKey></FolderSync>"
    same(phone.command("FolderSync", first).findtext("Status"), "142")
    phone.policy_key = user.phone.policy_key
    same(phone.command("FolderSync", first).findtext("Status"), "144")
    same([(it.tag, it.text) for it in phone.provision().find(".//EASProvisionDoc")], [("DevicePasswordEnabled", "0")])
    phone.folder_sync()
    same(sorted(int(it.findtext("Type")) for it in phone.known.values()), [2, 3, 4, 5, 7, 8, 9, 10, 12, 12])
    query = base64.b64encode(bytes([141, 9, 9, 4, 3]) + b"new\4" + struct.pack("<I", int(phone.policy_key)) + b"\4Test").decode()
    answer = phone.post("", first, {"MS-ASProtocolVersion": "", "X-MS-PolicyKey": ""}, query=query)
    same(eas.decode(answer.data).findtext("SyncKey"), phone.folder_key)
    same(phone.post("FolderSync", first, {"MS-ASProtocolVersion": "2.5"}).status, 400)
    same(Phone(phone.port, user.address, "wrong").post("FolderSync", first).status, 401)
    site.server.shell("alias", "add", "other.name@example.org", user.address)
    answer = phone.command("Settings", "<Settings><UserInformation><Get/></UserInformation></Settings>")
    same([it.text for it in answer.find(".//EmailAddresses")], [user.address, "other.name@example.org", user.address])


def folders(site):
    user = site.user()
    phone, changes = user.phone, lambda: [(it.tag, it.findtext("DisplayName")) for it in user.phone.folder_sync().find("Changes")[1:]]
    work = user.folder_command("FolderCreate", ParentId=0, DisplayName="Work", Type=12).findtext("ServerId")
    user.imap.create("Other")
    below = user.folder_command("FolderCreate", ParentId=work, DisplayName="Bücher", Type=12).findtext("ServerId")
    same(user.imap.select("Work/B&APw-cher")[0], "OK")
    same(user.folder_command("FolderCreate", ParentId=0, DisplayName="Work", Type=12).findtext("Status"), "2")
    lost = phone.folder_key
    same(changes(), [("Add", "Other")])
    phone.folder_key = lost
    same(changes(), [("Add", "Other")])
    same(user.folder_command("FolderUpdate", ServerId=work, ParentId=user.inbox, DisplayName="Job").findtext("Status"), "1")
    same(user.imap.select("INBOX/Job/B&APw-cher")[0], "OK")
    user.imap.select("INBOX")
    user.imap.rename("Other", "Flat")
    same(changes(), [("Update", "Flat")])
    same(user.folder_command("FolderDelete", ServerId=user.ids["Trash"]).findtext("Status"), "3")
    same(user.folder_command("FolderDelete", ServerId=work).findtext("Status"), "1")
    same(phone.sync_once(phone.collection(below)).findtext("Status"), "12")
    sport = user.folder_command("FolderCreate", ParentId=0, DisplayName="Sport", Type=13).findtext("ServerId")
    user.folder_command("FolderUpdate", ServerId=sport, ParentId=0, DisplayName="Tennis")
    same(user.new_phone(device="second").folders()["Tennis"], sport)
    same(user.folder_command("FolderDelete", ServerId=sport).findtext("Status"), "1")
    user.imap.delete("Flat")
    same(changes(), [("Delete", None)])
    phone.folder_key = "unknown"
    same(user.folder_command("FolderSync").findtext("Status"), "9")


def windows_and_filters(site):
    user = site.user()
    phone, inbox, two = user.phone, user.inbox, "<WindowSize>2</WindowSize>"
    for days in 40, 10, 0, 0, 0:
        user.append("old", days)
    first = phone.sync(inbox, options="<FilterType>2</FilterType>", more=two)
    same((steps(first), first.find("MoreAvailable") is not None), (["Add 5", "Add 4"], True))
    user.uid("STORE", "1:*", "+FLAGS", "\\Flagged")
    user.append("new")
    estimate = f"<Collection><airsync:SyncKey>{phone.keys[inbox]}</airsync:SyncKey><CollectionId>{inbox}</CollectionId></Collection>"
    same(phone.command("GetItemEstimate", f"<GetItemEstimate><Collections>{estimate}</Collections></GetItemEstimate>").findtext(".//Estimate"), "4")
    lost = phone.keys[inbox]
    same(steps(phone.sync(inbox, more=two)), ["Change 4", "Change 5"])
    phone.keys[inbox] = lost
    same(steps(phone.sync(inbox)), ["Change 4", "Change 5", "Add 6", "Add 3"])
    same(steps(phone.sync(inbox, options="<FilterType>0</FilterType>")), ["Add 2", "Add 1"])
    user.uid("MOVE", "3", "Archive")
    same(steps(phone.sync(inbox, options="<FilterType>5</FilterType>")), ["Delete 3", "SoftDelete 1"])
    same(len(phone.sync(inbox)), 0)
    phone.keys[inbox] = phone.keys[inbox][::-1]
    same(phone.sync(inbox).findtext("Status"), "3")


def reading(site):
    user = site.user()
    phone, inbox = user.phone, user.inbox
    user.append("Re: Grüße", text="Schöne Grüße\naus Köln\n", html="<p>Schöne <b>Grüße</b></p>", file=FILE, sender="Jörg <j@client.example>")
    user.append("only HTML", text="x")
    preference = "<base:BodyPreference><Type>1</Type><TruncationSize>4</TruncationSize><Preview>16</Preview></base:BodyPreference>"
    data = phone.sync(inbox, options=preference).findall("Commands/Add/ApplicationData")[1]
    fields = ["From", "Subject", "ThreadTopic", "Read", "Body/Data", "Body/Truncated", "Body/Preview", "NativeBodyType", "Attachments/*/DisplayName"]
    same([data.findtext(it) for it in fields], ['"Jörg" <j@client.example>', "Re: Grüße", "Grüße", "0", "Sch", "1", "Schöne Grüße aus", "2", "Übersicht.pdf"])
    whole = phone.sync(inbox, f"<Fetch><ServerId>{inbox}:1</ServerId></Fetch>", MIME).findtext("Responses/Fetch/ApplicationData/Body/Data")
    same(whole.replace("\r", ""), user.uid("FETCH", "1", "BODY.PEEK[]")[0][1].decode().replace("\r", ""))
    fetch = "<ItemOperations><Fetch><Store>Mailbox</Store>{}</Fetch></ItemOperations>"
    html = f"<airsync:CollectionId>{inbox}</airsync:CollectionId><airsync:ServerId>{inbox}:1</airsync:ServerId><Options>{PLAIN.replace('1', '2')}</Options>"
    same(phone.command("ItemOperations", fetch.format(html)).findtext(".//Body/Data").strip(), "<p>Schöne <b>Grüße</b></p>")
    reference = f"<base:FileReference>{data.findtext('.//FileReference')}</base:FileReference>"
    piece = phone.command("ItemOperations", fetch.format(reference + "<Options><Range>5000-9999</Range></Options>"))
    same((base64.b64decode(piece.findtext(".//Data")), piece.findtext(".//Range")), (FILE[5000:], "5000-5119"))
    parts = phone.post("ItemOperations", fetch.format(reference), {"MS-ASAcceptMultiPart": "T"}).data
    count, start, length, file_start, file_length = struct.unpack_from("<5I", parts)
    same((count, eas.decode(parts[start : start + length]).findtext(".//Part"), parts[file_start:], file_length), (2, "1", FILE, len(FILE)))
    search = "<Search><Store><Name>Mailbox</Name><Query><And><FreeText>{}</FreeText></And></Query></Store></Search>"
    same([it.text for it in phone.command("Search", search.format("köln jörg")).iter("LongId")], [f"{inbox}:1"])
    same(phone.command("Search", search.format("köln bonn")).findtext(".//Total"), "0")
    same(user.flags(1), set())


def changing(site):
    user = site.user()
    phone, inbox = user.phone, user.inbox
    for _ in range(5):
        user.append("news")
    user.uid("STORE", "1", "+FLAGS", "$Label1")
    phone.sync(inbox)
    user.uid("STORE", "2", "+FLAGS", "\\Flagged")
    marks = "<email:Read>1</email:Read><email:Flag><Status>2</Status></email:Flag><email:Categories><Category>Für später</Category></email:Categories>"
    answer = phone.sync(inbox, change(inbox, 1, marks) + change(inbox, 2, "<email:Read>1</email:Read>") + delete(inbox, 3) + delete(inbox, 99))
    same((steps(answer), statuses(answer)), (["Change 2"], ["8"]))
    same((user.flags(1), user.flags(2)), ({"\\Seen", "\\Flagged", "$Label1", "F&APw-r_sp&AOQ-ter"}, {"\\Seen", "\\Flagged"}))
    same([it.text for it in user.new_phone(device="second").sync(inbox).iter("Category")], ["Für später"])
    phone.sync(inbox, delete(inbox, 4), more="<DeletesAsMoves>0</DeletesAsMoves>")
    same((len(user.messages()), len(user.messages("Trash"))), (3, 1))
    move = f"<Move><SrcMsgId>{inbox}:5</SrcMsgId><SrcFldId>{inbox}</SrcFldId><DstFldId>{user.ids['Junk']}</DstFldId></Move>"
    answer = phone.command("MoveItems", f"<MoveItems>{move}{move}</MoveItems>")
    same([(it.findtext("Status"), it.findtext("DstMsgId")) for it in answer], [("3", user.ids["Junk"] + ":1"), ("1", None)])
    same(steps(phone.sync(inbox)), ["Delete 5"])
    same(site.server.shell("filter", "show", user.address)["spam"], 1)
    empty = f"<EmptyFolderContents><airsync:CollectionId>{user.ids['Trash']}</airsync:CollectionId></EmptyFolderContents>"
    phone.command("ItemOperations", f"<ItemOperations>{empty}</ItemOperations>")
    same(user.messages("Trash"), [])


def shared_mailbox(site):
    owner, reader = site.user(), site.user()
    owner.append("shared")
    owner.imap.setacl("INBOX", reader.address, "lr")
    phone, inbox = reader.phone, owner.inbox
    same(phone.folders()[f"Inbox ({owner.address})"], inbox)
    same(steps(phone.sync(inbox)), ["Add 1"])
    refused = phone.sync(inbox, change(inbox, 1, "<email:Read>1</email:Read>"))
    same((statuses(refused), refused.findtext("Commands/Change/ApplicationData/Read")), (["7"], "0"))
    same(steps(phone.sync(inbox, delete(inbox, 1) * 3)), ["Add 1"])
    same(owner.flags(1), set())
    owner.append("large", file=FILE * 700)
    same(phone.sync(inbox, delete(inbox, 2) + delete(inbox, 3), MIME).findtext("Status"), "3")
    owner.imap.deleteacl("INBOX", reader.address)
    same(phone.sync(inbox).findtext("Status"), "12")


def shared_calendar(site):
    """The same engine for a collection: what a key cannot know is sent as Delete and Add."""
    user, guest = site.user(), site.user()
    one, two, calendar = user.phone, user.new_phone(device="second"), user.phone.folder(8)
    times = lambda year: f"<calendar:StartTime>{year}0101T100000Z</calendar:StartTime><calendar:EndTime>{year}0101T110000Z</calendar:EndTime>"
    add = lambda year: f"<Add><ClientId>{year}</ClientId><ApplicationData>{times(year)}</ApplicationData></Add>"
    rename = lambda uid, name: change(calendar, uid, f"<calendar:Subject>{name}</calendar:Subject>")
    same(steps(one.sync(calendar, add(2001) + add(2091))), [])
    same(steps(two.sync(calendar, options="<FilterType>4</FilterType>")), ["Add 2"])
    one.sync(calendar, change(calendar, 1, times(2092)) + change(calendar, 2, times(2002)))
    same(steps(two.sync(calendar)), ["Delete 1", "Add 1", "SoftDelete 2"])
    two.sync(calendar, add(2093))
    one.sync(calendar, add(2094), more="<GetChanges>0</GetChanges>")
    same(steps(one.sync(calendar)), ["Delete 3", "Add 3", "Delete 4", "Add 4"])
    same(steps(two.sync(calendar, rename(3, "first"))), ["Add 4"])
    late = one.sync(calendar, rename(3, "second"))
    same((statuses(late), steps(late), late.findtext(".//Subject")), (["7"], ["Change 3"], "first"))
    lost = one.keys[calendar]
    one.sync(calendar, add(2096))
    two.sync(calendar), two.sync(calendar, rename(5, "changed meanwhile"))
    one.keys[calendar] = lost
    same([steps(one.sync(calendar, add(2096))), steps(one.sync(calendar))], [[], ["Delete 5", "Add 5"]])
    site.server.shell("collection", "share", user.address, calendar, guest.address, "read")
    same(len(steps(guest.phone.sync(calendar))), 5)
    refused = guest.phone.sync(calendar, rename(3, "third") + delete(calendar, 4) + add(2095))
    same((statuses(refused), steps(refused), steps(one.sync(calendar))), (["7", "7", "6"], ["Change 3", "Add 4"], []))


def sending(site):
    user, friend = site.user(), site.user()
    phone, mine = user.phone, dict(sender=user.address, to=friend.address)
    message = letter("once", **mine)
    message["Bcc"] = user.address
    same([phone.send(message.as_bytes(), client_id="one") for _ in range(2)], [None, "118"])
    same((friend.delivered(1)[0]["Bcc"], len(user.delivered(1)), [it["Bcc"] for it in user.messages("Sent")]), (None, 1, [user.address]))
    same(phone.send(letter("forged", sender=friend.address, to=friend.address).as_bytes()), "120")
    same(phone.send(letter("lost", sender=user.address, to="nobody@example.org").as_bytes()), "116")
    user.append("original", text="The question.\n", file=FILE)
    source = f"<Source><FolderId>{user.inbox}</FolderId><ItemId>{user.inbox}:2</ItemId></Source>"
    same(phone.send(letter("Re", "The answer.\n", **mine).as_bytes(), "SmartReply", more=source), None)
    reply = friend.delivered(2)[1]
    same((reply.get_content().splitlines(), reply["In-Reply-To"]), (["The answer.", "> The question."], user.messages()[1]["Message-ID"]))
    same(phone.send(letter("Fwd", html="<p>Look.</p>", **mine).as_bytes(), "SmartForward", more=source), None)
    forward = friend.delivered(3)[2]
    assert re.search("Look.*The question", forward.get_body(["html"]).get_content(), re.S)
    same([it.get_content() for it in forward.iter_attachments()], [FILE])
    same((user.flags(2), len(user.messages("Sent"))), ({"\\Answered", "$Forwarded"}, 1))


def drafts(site):
    user, friend = site.user(), site.user()
    phone, drafts = user.phone, user.ids["Drafts"]
    phone.sync(drafts)
    file = f"<Add><ClientId>f</ClientId><Method>1</Method><Content>{base64.b64encode(FILE).decode()}</Content><DisplayName>ä.bin</DisplayName></Add>"
    data = f'<email:To>"Müller; Jo" &lt;{friend.address}&gt;</email:To><email:Subject>Plan</email:Subject>'
    data += f"<base:Attachments>{file}</base:Attachments><base:Body><Type>1</Type><Data>First</Data></base:Body>"
    lost, add = phone.keys[drafts], f"<Add><ClientId>1</ClientId><ApplicationData>{data}</ApplicationData></Add>"
    for uid, request in (1, add.replace("Plan", "Edited after a lost answer")), (2, add):
        phone.keys[drafts] = lost
        added = phone.sync(drafts, request)
        same((steps(added), added.findtext(".//ServerId"), added.findtext(".//FileReference")), ([], f"{drafts}:{uid}", f"{drafts}:{uid}:2"))
    same([it["Subject"] for it in user.messages("Drafts")], ["Plan"])
    changed = phone.sync(drafts, change(drafts, 2, "<base:Body><Type>1</Type><Data>Second</Data></base:Body>"))
    same((steps(changed), changed.findtext(".//IsDraft")), (["Delete 2", "Add 3"], "1"))
    phone.sync(drafts, f"<Change><ServerId>{drafts}:3</ServerId><email2:Send/></Change>")
    [sent] = friend.delivered(1)
    same((sent["Subject"], sent["To"].addresses[0].display_name, sent.get_body().get_content().strip()), ("Plan", "Müller; Jo", "Second"))
    same([(it.get_filename(), it.get_content()) for it in sent.iter_attachments()], [("ä.bin", FILE)])
    same((user.messages("Drafts"), len(user.messages("Sent"))), ([], 1))


def pushing(site):
    user = site.user()
    phone, inbox, junk = user.phone, user.inbox, user.ids["Junk"]
    same([phone.command(command, "").findtext("Status") for command in ("Ping", "Sync")], ["3", "13"])
    same([phone.ping([inbox], seconds).findtext("HeartbeatInterval") for seconds in (1, 9999)], ["60", "3540"])
    same(phone.ping([inbox] * 201).findtext("MaxFolders"), "200")
    phone.sync(inbox), phone.sync(junk)
    ping = waiting(phone, lambda: phone.begin_ping([inbox, junk], 600))
    user.append("elsewhere", mailbox="Archive")
    user.append("new")
    same([it.text for it in phone.finish(ping).iter("Folder")], [inbox])
    same(phone.command("Ping", "").findtext("Status"), "2")
    phone.sync(inbox)
    ping = waiting(phone, lambda: phone.begin("Ping", ""))
    user.imap.create("New")
    same(phone.finish(ping).findtext("Status"), "7")
    phone.folder_sync()
    both = f"<Sync><Collections>{phone.collection(inbox)}{phone.collection(junk)}</Collections><Wait>10</Wait></Sync>"
    sync = waiting(phone, lambda: phone.begin("Sync", both))
    user.append("spam", mailbox="Junk")
    [answer] = phone.finish(sync).find("Collections")
    same((answer.findtext("CollectionId"), steps(answer)), (junk, ["Add 1"]))
    same(phone.command("Sync", "").findtext("Status"), "13")
    phone.keys[junk] = answer.findtext("SyncKey")
    sync = waiting(phone, lambda: phone.begin("Sync", f"<Sync><Collections>{phone.collection(junk)}</Collections><Partial/></Sync>"))
    user.append("newer")
    same(steps(phone.finish(sync).find("Collections/Collection")), ["Add 2"])


def connection_after_waiting(site):
    """A connection is still usable after a Ping, also for what was sent while that waited."""
    user = site.user()
    user.phone.sync(user.inbox)
    ping = waiting(user.phone, lambda: user.phone.begin_ping([user.inbox], 600))
    ping.sock.sendall(b"GET /api/v1/accounts HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
    user.append("new")
    same(re.findall(rb"HTTP/1.1 (\d+)", ping.sock.makefile("rb").read()), [b"200", b"401"])


def out_of_office(site):
    user, friend = site.user(), site.user()
    oof = lambda xml: user.phone.command("Settings", f"<Settings><Oof>{xml}</Oof></Settings>").find("Oof")
    message = "<OofMessage><AppliesTo{}/><Enabled>{}</Enabled><ReplyMessage>Away</ReplyMessage><BodyType>Text</BodyType></OofMessage>"
    times = "<StartTime>2020-01-01T15:30:00.000Z</StartTime><EndTime>2099-07-15T15:30:00.000Z</EndTime>"
    wanted = f"<OofState>2</OofState>{times}{message.format('Internal', 1)}"
    same(oof(f"<Set>{wanted}{message.format('ExternalUnknown', 0)}</Set>").findtext("Status"), "5")
    same(oof(f"<Set>{wanted}</Set>").findtext("Status"), "1")
    same([it.text for it in oof("<Get><BodyType>Text</BodyType></Get>").find("Get")[:3]], ["2", *re.findall(r">(20.*?)<", times)])
    friend.phone.send(letter("there?", sender=friend.address, to=user.address).as_bytes())
    same(friend.delivered(1)[0].get_content().strip(), "Away")
    oof("<Set><OofState>0</OofState></Set>")
    same(site.server.shell("vacation", "show", user.address)["enabled"], False)


def lost_phones(site):
    user, shell = site.user(), site.server.shell
    phone, status = user.phone, lambda it: it.command("FolderSync", "<FolderSync><SyncKey>0</SyncKey></FolderSync>").findtext("Status")
    states = lambda: {it["id"]: it["state"] for it in shell("device", "list", user.address)}
    same(shell("device", "list", user.address)[0]["model"], "Test 1")
    phone.sync(user.inbox)
    ping = waiting(phone, lambda: phone.begin_ping([user.inbox], 600))
    shell("device", "block", user.address, "phone1")
    same((phone.finish(ping).findtext("Status"), status(phone)), ("1", "129"))
    shell("device", "unblock", user.address, "phone1")
    same(status(phone), "1")
    shell("device", "wipe", user.address, "phone1")
    same(status(phone), "140")
    # Provision with Status 1 and AccountOnlyRemoteWipe, which libwbxml does not know; then its acknowledgement.
    same(phone.post("Provision", "<Provision/>").data, b"\3\1\x6a\0\0\x0e\x45\x4b\x031\0\1\x3b\1")
    phone.post("Provision", b"\3\1\x6a\0\0\x0e\x45\x7b\x4b\x031\0\1\1\1")
    old = user.new_phone(shell("account", "app-password", "add", user.address, "old")["app_password"], version="14.1", device="old")
    assert "data may remain" in str(shell("device", "wipe", user.address, "old"))
    same((states(), status(phone), old.post("Ping", "").status), ({"phone1": "wiped", "old": "blocked"}, "129", 401))
    for number in range(30):
        Phone(phone.port, user.address, PASSWORD, device=f"start{number}").post("Ping", "")
    same((len(states()), states()["old"]), (30, "blocked"))


def restarting(site):
    user = site.user()
    phone, inbox, message = user.phone, user.inbox, letter("once", sender=user.address, to=user.address).as_bytes()
    phone.sync(inbox, options="<base:BodyPreference><Type>1</Type><TruncationSize>2</TruncationSize></base:BodyPreference>")
    ping = waiting(phone, lambda: phone.begin_ping([inbox], 600))
    same((site.server.end(), phone.finish(ping).findtext("Status")), (0, "1"))
    site.start(), user.connect()
    same(phone.send(message, client_id="before the kill"), None)
    site.server.process.kill(), site.server.process.wait()
    site.start(), user.connect()
    same(phone.send(message, client_id="before the kill"), "118")
    same((len(user.delivered(1)), len(user.messages("Sent"))), (1, 1))
    same(phone.folder_sync().findtext("Changes/Count"), "0")
    # Twice, in case that the first answer is lost; then a device that does not synchronise must wait.
    same([phone.ping([inbox]).findtext("Status") for _ in range(2)], ["2", "2"])
    waiting(phone, lambda: phone.begin_ping([inbox], 600)).close()
    answer = phone.sync(inbox)
    same((steps(answer), answer.findtext(".//Body/Data")), (["Add 1"], "He"))


def with_pyactivesync(site):
    user = site.user()
    user.append("Report", text="Quarterly figures\n", file=FILE)
    os.environ["REQUESTS_CA_BUNDLE"] = str(site.server.data / "development-certificate.pem")
    client = pyactivesync.Client(f"localhost:{site.server.ports['https']}", user.address, PASSWORD, device_id="py")
    ids = {it.name: it.id for it in client.list_folders()}
    inbox = ids["Inbox"]
    key = client.sync_folder(inbox).sync_key
    same(client.get_item_estimate(inbox, key), 1)
    synced = client.sync_folder(inbox, key)
    [item] = synced.added
    fetched = client.fetch_item(inbox, item.server_id)
    assert "Quarterly figures" in fetched.body.data
    same(client.fetch_attachment(fetched.attachments[0].file_reference), FILE)
    changed = client.apply_email_changes(inbox, synced.sync_key, [pyactivesync.EmailChange(item.server_id, read=True, flagged=True)])
    same(user.flags(1), {"\\Seen", "\\Flagged"})
    same(client.sync_folder(inbox, changed.sync_key).added, [])
    for query, count in ('subject:"nothing" OR "quarterly figures"', 1), ("from:anna quarterly", 1), ("to:anna", 0):
        same([it.server_id for it in client.find_mailbox(query).items], [item.server_id] * count)
    same(len(client.search_mailbox(inbox, date_received_after="2020-01-01T00:00:00.000Z")), 1)
    client.send_mail(letter("To myself", sender=user.address, to=user.address))
    same(list(client.ping(inbox, heartbeat=60).changed_folder_ids), [inbox])
    folder = client.create_folder("Kept")
    client.move_item(item.server_id, inbox, folder.id)
    client.update_folder(folder.id, "Filed")
    same([it["Subject"] for it in user.messages("Filed")], ["Report"])
    client.delete_folder(folder.id)
    client.create_email_draft(ids["Drafts"], client.sync_folder(ids["Drafts"]).sync_key, letter("Later", sender=user.address))
    same([it["Subject"] for it in user.messages("Drafts")], ["Later"])
    client.set_oof(pyactivesync.OofState.ENABLED, reply_message="Away")
    same(client.get_oof().messages[0].reply_message, "Away")


CHECKS = [code_pages, setting_up, folders, windows_and_filters, reading, changing, shared_mailbox, shared_calendar, sending, drafts, pushing]
CHECKS += [connection_after_waiting, out_of_office, lost_phones, with_pyactivesync, restarting]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        site = Site(sys.argv[1], directory)
        try:
            sys.exit(run_checks([it for it in CHECKS if it.__name__ in sys.argv[2:] or not sys.argv[2:]], site))
        finally:
            site.server.process.kill()
