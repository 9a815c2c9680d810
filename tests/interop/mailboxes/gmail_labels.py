#!/usr/bin/env python3
"""Imports with `--labels`, from a Takeout file and from a server that answers as Gmail does. Usage: gmail_labels.py PROGRAM"""

import imaplib
import pathlib
import re
import socketserver
import sys
import tempfile
import threading
import zipfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from server import PASSWORD, Server, run_checks

TAKEOUT, COPIES, MANY, REMOTE, HIDDEN, MEMBER = ACCOUNTS = [
    f"{name}@localhost" for name in ("takeout", "copies", "many", "remote", "hidden", "member")
]

# By subject, as IMAP writes them.
GMAIL_LABELS = {"Offer": ["\\Inbox", "Work/Clients", "B&APw-ro"], "Bill": ["B&APw-ro", "To do"], "Answer": ["\\Sent", "To do"], "Plain": []}
TAKEOUT_LABELS = {"Offer": "Inbox,Work/Clients,Büro", "Bill": "Archived,Büro,To do", "Answer": "Sent,To do", "Plain": "Archived"}
IMPORTED = [
    ("Answer", ["Sent"], ["To do"]),
    ("Bill", ["Archive"], ["Büro", "To do"]),
    ("Offer", ["Inbox"], ["Büro", "Work/Clients"]),
    ("Plain", ["Archive"], []),
]


def text_of(subject):
    return f"Subject: {subject}\r\nMessage-ID: <{subject}@post.example>\r\n\r\nHello.\r\n"


class Gmail(socketserver.StreamRequestHandler):
    """Each label is a folder. As at Gmail, X-GM-LABELS leaves out the label of the open folder.

    Dovecot has no X-GM-EXT-1, and `LimitedProvider` imitates Yahoo with one folder, so neither can stand in for Gmail.
    """

    def handle(self):
        self.wfile.write(b"* OK ready\r\n")
        for line in self.rfile:
            tag, command = line.decode().strip().split(" ", 1)
            self.wfile.write(f"{self.answer(command)}{tag} OK done\r\n".encode())

    def answer(self, command):
        if command == "CAPABILITY":
            return "* CAPABILITY IMAP4rev1 X-GM-EXT-1\r\n"
        if command.startswith("LIST"):
            return "".join(f'* LIST ({use}) "/" "{name}"\r\n' for name, (use, _) in self.server.folders.items())
        if command.startswith("EXAMINE"):
            self.label = self.server.folders[command.split('"')[1]][1]
            self.subjects = [subject for subject, labels in GMAIL_LABELS.items() if self.label in [None, *labels]]
            return f"* {len(self.subjects)} EXISTS\r\n* OK [UIDVALIDITY 1] valid\r\n"
        if command.startswith("UID FETCH"):
            uids = command.split()[2]
            uids = range(1, len(self.subjects) + 1) if ":" in uids else map(int, uids.split(","))
            return "".join(f"* {uid} FETCH (UID {uid} {self.items(self.subjects[uid - 1], command)})\r\n" for uid in uids)
        return ""

    def items(self, subject, command):
        text = text_of(subject)
        if "BODY" in command:
            return f"BODY[] {{{len(text)}}}\r\n{text}"
        labels = " ".join('"' + label.replace("\\", "\\\\") + '"' for label in GMAIL_LABELS[subject] if label != self.label)
        number = list(GMAIL_LABELS).index(subject)
        return f'FLAGS () INTERNALDATE "01-Jan-2026 10:00:00 +0000" RFC822.SIZE {len(text)} X-GM-MSGID {number} X-GM-LABELS ({labels})'


def import_from_gmail(server, account, *options, has_all_mail=True):
    with socketserver.TCPServer(("127.0.0.1", 0), Gmail) as gmail:
        gmail.folders = {"INBOX": ("", "\\Inbox"), "[Gmail]/Sent Mail": ("\\Sent", "\\Sent")}
        gmail.folders |= {name: ("", name) for name in ("Work", "Work/Clients", "B&APw-ro", "To do")}
        if has_all_mail:
            gmail.folders["[Gmail]/All Mail"] = ("\\All", None)
        threading.Thread(target=gmail.handle_request, daemon=True).start()
        where = ["127.0.0.1", "--port", str(gmail.server_address[1]), "--tls", "none"]
        return server.shell("mailbox", "import", "imap", account, *where, *options, input="secret\n")


def takeout(server, labels_by_subject):
    path = pathlib.Path(server.data).parent / "All mail.mbox"
    with path.open("w", encoding="utf-8") as file:
        for number, (subject, labels) in enumerate(labels_by_subject.items()):
            file.write(
                f"From {number}@xxx Thu Jan 01 10:00:00 +0000 2026\nX-GM-THRID: {number}\nX-Gmail-Labels: {labels}\n{text_of(subject)}\n"
            )
    return path


def labels_of(server, account):
    preferences = Jmap(server.ports["web"], account).call("Preferences/get")["list"][0]
    return {keyword: label["name"] for keyword, label in preferences.get("labels", {}).items()}


def contents(server, account):
    """The subject, the folders and the names of the labels of each email."""
    jmap = Jmap(server.ports["web"], account)
    folders = {folder["id"]: folder["name"] for folder in jmap.call("Mailbox/get")["list"]}
    names = labels_of(server, account)
    emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject", "mailboxIds", "keywords"])["list"]
    return sorted(
        (
            email["subject"],
            sorted(folders[id] for id in email["mailboxIds"]),
            sorted(names[word] for word in email["keywords"] if word[0] != "$"),
        )
        for email in emails
    )


def a_takeout_gets_labels_once(server):
    path = takeout(server, TAKEOUT_LABELS)
    server.shell("import", TAKEOUT, path, "--labels", "--dry-run")
    assert labels_of(server, TAKEOUT) == {}

    for _ in range(2):
        server.shell("import", TAKEOUT, path, "--labels")
        assert contents(server, TAKEOUT) == IMPORTED
    assert sorted(labels_of(server, TAKEOUT).values()) == ["Büro", "To do", "Work", "Work/Clients"]

    with imaplib.IMAP4("127.0.0.1", server.ports["imap"]) as imap:
        imap.login(TAKEOUT, PASSWORD)
        imap.select("Archive")
        assert imap.search(None, "KEYWORD", "to_do")[1] == [b"1"]


def new_mail_gets_the_label_that_was_renamed(server):
    Jmap(server.ports["web"], TAKEOUT).call("Preferences/set", update={"singleton": {"labels/to_do/name": "Urgent"}})
    server.shell("mailbox", "import", "mbox", TAKEOUT, takeout(server, {**TAKEOUT_LABELS, "Zoo": "Inbox,To do"}), "--labels")
    assert contents(server, TAKEOUT)[4:] == [("Zoo", ["Inbox"], ["Urgent"])]
    assert len(labels_of(server, TAKEOUT)) == 4


def without_the_option_labels_are_folders(server):
    path = takeout(server, TAKEOUT_LABELS)
    server.shell("import", COPIES, path)
    copies = contents(server, COPIES)
    assert copies[2] == ("Offer", ["Büro", "Inbox", "Work/Clients"], [])

    assert "were here already" in str(server.shell("import", COPIES, path, "--labels"))
    assert contents(server, COPIES) == copies


def a_message_in_the_files_of_two_labels_comes_once(server):
    account, path = "selected@localhost", pathlib.Path(server.data).parent / "takeout.zip"
    server.shell("account", "add", account, input=PASSWORD + "\n")
    with zipfile.ZipFile(path, "w") as archive:
        for label in ("Inbox", "Work"):
            archive.write(takeout(server, {"Offer": "Inbox,Work"}), f"Takeout/Mail/{label}.mbox")

    for _ in range(2):
        server.shell("import", account, path, "--labels")
        assert contents(server, account) == [("Offer", ["Inbox"], ["Work"])]


def a_message_that_was_archived_between_two_takeouts_comes_once(server):
    account = "twice@localhost"
    server.shell("account", "add", account, input=PASSWORD + "\n")
    newer = takeout(server, {"Offer": "Archived,Work", "Bill": "Trash"})
    newer = newer.rename(newer.with_name("newer.mbox"))
    older = takeout(server, {"Offer": "Inbox,Work", "Bill": "Inbox"})

    assert "were here already" in str(server.shell("import", account, newer, older, "--labels"))
    places = [(subject, folder) for subject, folders, _ in contents(server, account) for folder in folders]
    # The copy in Trash will expire, so it does not stand for the one in the inbox.
    assert sorted(places) == [("Bill", "Inbox"), ("Bill", "Trash"), ("Offer", "Archive")]


def odd_names_are_tidied_and_mark_no_mail_as_junk(server):
    account = "odd@localhost"
    server.shell("account", "add", account, input=PASSWORD + "\n")
    server.shell("import", account, takeout(server, {"Offer": "Inbox,Junk,Work / Clients/"}), "--labels")

    labels = labels_of(server, account)
    assert sorted(labels.values()) == ["Junk", "Work", "Work/Clients"]
    assert "junk" not in labels


def too_many_labels_cost_no_mail(server):
    labels = {f"Mail{number}": f"Inbox,Label {number}" for number in range(300)}
    crowded = ",".join(f"Label {number}" for number in range(70))
    report = str(server.shell("import", MANY, takeout(server, {**labels, "Crowded": f"Inbox,{crowded}"}), "--labels"))
    assert len(re.findall("the label Label \\d+ was left out", report)) == 100
    assert "more than 50 labels" in report

    emails = contents(server, MANY)
    assert (len(emails), len(emails[0][2]), len(labels_of(server, MANY))) == (301, 50, 200)


def gmail_gives_its_labels_over_imap(server):
    for _ in range(2):
        import_from_gmail(server, REMOTE, "--labels")
        assert contents(server, REMOTE) == IMPORTED
    assert "Büro" not in [folder["name"] for folder in Jmap(server.ports["web"], REMOTE).call("Mailbox/get")["list"]]


def labelled_mail_comes_without_all_mail(server):
    import_from_gmail(server, HIDDEN, "--labels", "--exclude", "Work/Clients", has_all_mail=False)
    assert contents(server, HIDDEN) == [*IMPORTED[:2], ("Offer", ["Inbox"], ["Büro"])]


def the_labels_of_a_group_are_for_its_members(server):
    server.shell("group", "add", "desk@localhost", MEMBER, "--mailbox")
    server.shell("import", "desk@localhost", takeout(server, TAKEOUT_LABELS), "--labels")
    jmap = Jmap(server.ports["web"], MEMBER)
    [desk] = set(jmap.session["accounts"]) - {jmap.account}
    assert sorted(label["name"] for label in jmap.call("SharedLabel/get", accountId=desk)["list"]) == [
        "Büro",
        "To do",
        "Work",
        "Work/Clients",
    ]


def a_shared_label_cannot_mark_mail_as_junk(server):
    labels = {keyword: {"keyword": keyword, "name": keyword, "colour": "#3b78d8"} for keyword in ("junk", "nonjunk", "junkyard")}
    answer = Jmap(server.ports["web"], MEMBER).call("SharedLabel/set", create=labels)
    assert (list(answer["created"]), sorted(answer["notCreated"])) == (["junkyard"], ["junk", "nonjunk"])


CHECKS = [
    a_takeout_gets_labels_once,
    new_mail_gets_the_label_that_was_renamed,
    without_the_option_labels_are_folders,
    a_message_in_the_files_of_two_labels_comes_once,
    a_message_that_was_archived_between_two_takeouts_comes_once,
    odd_names_are_tidied_and_mark_no_mail_as_junk,
    too_many_labels_cost_no_mail,
    gmail_gives_its_labels_over_imap,
    labelled_mail_comes_without_all_mail,
    the_labels_of_a_group_are_for_its_members,
    a_shared_label_cannot_mark_mail_as_junk,
]

with tempfile.TemporaryDirectory() as directory:
    server = Server(sys.argv[1], directory, ACCOUNTS)
    try:
        sys.exit(run_checks(CHECKS, server))
    finally:
        server.end()
