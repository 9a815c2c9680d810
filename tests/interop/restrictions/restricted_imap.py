#!/usr/bin/env python3
"""Restricted app passwords in IMAP, with mbsync, curl and plain commands: tests/interop/restrictions/restricted_imap.py PROGRAM

Every check has its own account, in which the folder Private is hidden from most passwords.
"""

import imaplib
import itertools
import pathlib
import re
import smtplib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from server import PASSWORD, Server, run_checks, until

COLLEAGUE = "colleague@example.org"
# The flags of the messages in each folder.
FOLDERS = {
    "INBOX": ["", r"\Seen", r"\Flagged $Work", r"\Deleted"],
    "Bills": ["", r"\Seen \Answered"],
    "Bills/Private": [""],
    "Private": [""],
    "Drafts": [r"\Draft"],
}
# Without AuthMechs, mbsync chooses SCRAM, which works with no app password.
MBSYNC = """FSync no

IMAPStore far
Host localhost
Port {port}
User {user}
Pass {password}
AuthMechs LOGIN
CertificateFile {certificate}

MaildirStore near
Path {directory}/
Inbox {directory}/INBOX
SubFolders Verbatim

Channel backup
Far :far:
Near :near:
Patterns *
Create Near
SyncState *
{options}
"""


def message(subject):
    return f"From: a@example.net\r\nSubject: {subject}\r\n\r\nAbout {subject}.\r\n"


def literal(text):
    return f"{{{len(text)}+}}\r\n{text}"


class Session:
    """Sends commands as they are written, and returns the whole reply."""

    def __init__(self, server, user, password):
        self.client = imaplib.IMAP4_SSL("localhost", server.ports["imaps"], ssl_context=server.tls, timeout=60)
        self.client.login(user, password)

    def __call__(self, command, expected="OK"):
        self.client.send(f"t {command}\r\n".encode())
        lines = []
        while not lines or not lines[-1].startswith("t "):
            lines.append(self.client.readline().decode())
            assert lines[-1], f"the connection ended after {command}"
        assert lines[-1].startswith(f"t {expected}"), f"{command}: {lines}"
        return "".join(lines)

    def names(self, command='LIST "" *'):
        return set(re.findall(r'^\* \w+ \(.*\) "/" "?([^"\r]*)', self(command), re.MULTILINE))


class Account:
    numbers = itertools.count()

    def __init__(self, server):
        self.server, self.user = server, f"user{next(self.numbers)}@example.org"
        server.shell("account", "add", self.user, input=PASSWORD + "\n")
        server.shell("account", "limit", self.user, "--size", "10MiB")
        self.owner = Session(server, self.user, PASSWORD)
        for folder, messages in FOLDERS.items():
            if folder not in ("INBOX", "Drafts"):
                self.owner(f"CREATE {folder}")
                self.owner(f"SUBSCRIBE {folder}")
            for number, flags in enumerate(messages):
                self.owner(f"APPEND {folder} ({flags}) {literal(message(f'{folder} {number}'))}")

    def password(self, options):
        added = self.server.shell("account", "app-password", "add", self.user, f"program{next(self.numbers)}", *options.split())
        return added["app_password"]

    def session(self, options):
        return Session(self.server, self.user, self.password(options))

    def state(self):
        """All folders with their counters and flags. Any change of a flag raises HIGHESTMODSEQ."""
        state = self.owner('LIST "" * RETURN (SUBSCRIBED STATUS (MESSAGES RECENT UNSEEN UIDNEXT HIGHESTMODSEQ))')
        for folder in FOLDERS:
            self.owner(f"EXAMINE {folder}")
            state += self.owner("UID FETCH 1:* FLAGS")
            self.owner("UNSELECT")
        return state

    def mbsync(self, password, directory, options):
        """Returns the exit code, and the files of the messages by their subject."""
        certificate = self.server.data / "development-certificate.pem"
        settings = {"port": self.server.ports["imap"], "user": self.user, "password": password, "certificate": certificate}
        (directory / "rc").write_text(MBSYNC.format(directory=directory, options=options, **settings))
        done = subprocess.run(["mbsync", "--config", directory / "rc", "backup"], capture_output=True, text=True, timeout=120)
        print(done.stderr, end="")
        files = [*directory.glob("**/cur/*"), *directory.glob("**/new/*")]
        return done.returncode, {re.search("Subject: (.*)", file.read_text())[1]: file for file in files}


def mbsync_backs_up_and_changes_no_flag(server):
    account = Account(server)
    password = account.password("--read-only")
    before = account.state()

    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        status, files = account.mbsync(password, directory, "Sync Pull")
        assert status == 0
        assert set(files) == {f"{folder} {number}" for folder, messages in FOLDERS.items() for number in range(len(messages))}, files
        assert all(file.read_text().endswith(f"About {subject}.\n") for subject, file in files.items())
        assert [files[f"INBOX {number}"].name.split(":2,")[1] for number in range(4)] == ["", "S", "F", "T"], files
        assert account.state() == before

        # A backup that is set up to work both ways, and whose copy is read, damaged and added to.
        files["INBOX 0"].rename(directory / "INBOX/cur" / (files["INBOX 0"].name + "FS"))
        files["Bills 0"].unlink()
        (directory / "INBOX/new/local").write_text(message("local"))
        account.mbsync(password, directory, "Sync All\nExpunge Both")
        assert account.state() == before

        # The same run with the account's password shows that mbsync would have changed something.
        files["Bills 1"].unlink()
        assert account.mbsync(PASSWORD, directory, "Sync All\nExpunge Both")[0] == 0
        assert account.state() != before


def mbsync_gets_only_named_folders(server):
    account = Account(server)
    with tempfile.TemporaryDirectory() as name:
        status, files = account.mbsync(account.password("--folder Bills"), pathlib.Path(name), "Sync All")
    assert (status, set(files)) == (0, {"Bills 0", "Bills 1"})


def read_only_changes_nothing(server):
    account = Account(server)
    reader = account.session("--read-only")
    before = account.state()

    assert "MYRIGHTS INBOX lr\r" in reader("MYRIGHTS INBOX")
    assert "[PERMANENTFLAGS ()]" in reader("SELECT INBOX", "OK [READ-ONLY]")
    for item in ["BODY[]", "RFC822", "RFC822.TEXT", "BINARY[1]"]:
        assert "About INBOX 0" in reader(f"FETCH 1 {item}")
    assert "* SEARCH 3\r" in reader('SEARCH TEXT "INBOX 2"')
    assert "* SORT 4 3 2 1\r" in reader("SORT (REVERSE SUBJECT) UTF-8 ALL")
    assert "* THREAD (" in reader("THREAD REFERENCES UTF-8 ALL")

    new = literal(message("new"))
    changes = [r"STORE 1 +FLAGS \Seen", "STORE 3 FLAGS ()", "UID STORE 3 -FLAGS $Work", "EXPUNGE", "UID EXPUNGE 4"]
    for command in [*changes, "COPY 1 Bills", "MOVE 1 Trash", f"APPEND INBOX {new}", f"REPLACE 1 INBOX {new}"]:
        reader(command, "NO [NOPERM]")
    reader("CLOSE")
    assert account.state() == before


def named_folders_can_be_worked_in(server):
    account = Account(server)
    sorter = account.session("--folder INBOX --folder Bills")

    sorter("SELECT INBOX", "OK [READ-WRITE]")
    assert r"\Seen" in sorter("FETCH 1 BODY[]")
    assert "$Paid" in sorter("STORE 1 +FLAGS $Paid")
    sorter("COPY 2 Bills", "OK [COPYUID")
    sorter("UID MOVE 1 Bills")
    sorter("EXPUNGE")
    sorter(f"APPEND Bills {literal(message('scan'))}", "OK [APPENDUID")
    assert "MESSAGES 2" in account.owner("STATUS INBOX (MESSAGES)")
    assert "MESSAGES 5" in account.owner("STATUS Bills (MESSAGES)")

    # Junk would train the filter.
    sorter("MOVE 1 Junk", "NO [TRYCREATE]")

    # The password names a folder, not its name.
    account.owner("RENAME Bills Paid")
    account.owner("RENAME Private Bills")
    assert sorter.names() == {"INBOX", "Paid"}
    sorter("SELECT Bills", "NO [NONEXISTENT]")


def drafts_can_be_added_but_not_read(server):
    account = Account(server)
    password = account.password("--drafts")
    writer = Session(server, account.user, password)

    assert re.fullmatch(r'\* LIST \(.*\\Drafts\) "/" Drafts\r\nt OK completed\r\n', writer('LIST "" * RETURN (STATUS (MESSAGES))'))
    assert writer.client.append("Drafts", r"\Draft \Seen", None, message("by imaplib").encode()) == ("OK", [b"completed"])
    with tempfile.NamedTemporaryFile("w") as draft:
        print(message("by curl"), end="", file=draft, flush=True)
        url = f"imaps://localhost:{server.ports['imaps']}/Drafts"
        options = ["--noproxy", "*", "--cacert", server.data / "development-certificate.pem", "--user", f"{account.user}:{password}"]
        subprocess.run(["curl", "-sS", *options, "--upload-file", draft.name, url], check=True, timeout=60)

    for command in ["SELECT Drafts", "EXAMINE Drafts", "STATUS Drafts (MESSAGES)", "GETMETADATA Drafts /private/comment"]:
        writer(command, "NO [NOPERM]")
    writer('APPEND Drafts CATENATE (URL "/Drafts/;UID=1")', "NO [BADURL")
    writer(f"APPEND INBOX {literal(message('forged'))}", "NO [NOPERM]")

    account.owner("EXAMINE Drafts")
    assert "* SEARCH 2\r" in account.owner('SEARCH DRAFT SEEN SUBJECT "by imaplib"')
    assert "* SEARCH 3\r" in account.owner('SEARCH SUBJECT "by curl"')


def version(subject, message_id):
    return f"Message-ID: <{message_id}@example.net>\r\n{message(subject)}"


def deleted_mail_stays_restorable(server):
    def deleted():
        return str(server.shell("mail", "deleted", account.user))

    def delete(session, folder, subject):
        session(f"SELECT {folder}")
        number = re.search(r"SEARCH (\d+)", session(f"SEARCH SUBJECT {subject}"))[1]
        session(rf"STORE {number} +FLAGS (\Draft \Deleted)")
        session("EXPUNGE")

    account = Account(server)
    owner, password = account.owner, account.password("--folder Bills --folder INBOX --drafts")
    program, jmap = Session(server, account.user, password), Jmap(server.ports["web"], account.user, password)
    for subject in ["Contract", "Lease", "Offer"]:
        owner(f"APPEND Bills {literal(version(subject, subject))}")
    for subject in ["Plan", "Autosave"]:
        owner(rf"APPEND Drafts (\Draft) {literal(version(subject, subject))}")
        delete(owner, "Drafts", subject)

    # Namesakes by IMAP, by JMAP and by delivery.
    for subject in ["Contract", "Plan"]:
        program(rf"APPEND Drafts (\Draft) {literal(version('other', subject))}")
    [drafts] = [it["id"] for it in jmap.call("Mailbox/get")["list"] if it["role"] == "drafts"]
    blob = jmap.upload(version("other", "Lease").encode())["blobId"]
    assert jmap.call("Email/import", emails={"a": {"blobId": blob, "mailboxIds": {drafts: True}}})["created"]
    with smtplib.SMTP("127.0.0.1", server.ports["submission"], "client.example", 60) as smtp:
        smtp.login(COLLEAGUE, PASSWORD)
        smtp.sendmail(COLLEAGUE, account.user, version("other", "Offer").replace("a@example.net", COLLEAGUE))
    until("the delivery", lambda: "5 EXISTS" in program("SELECT INBOX"))
    program("MOVE 5 Drafts")
    for subject in ["Contract", "Lease", "Offer"]:
        delete(program, "Bills", subject)

    assert "Autosave" in deleted()
    owner(rf"APPEND Drafts (\Draft) {literal(version('other', 'Autosave'))}")
    assert {it for it in ["Contract", "Lease", "Offer", "Plan", "Autosave"] if it not in deleted()} == {"Autosave"}


def a_later_draft_of_the_owner_does_not_replace_what_a_program_deleted(server):
    account = Account(server)
    owner, password = account.owner, account.password("--folder Drafts")
    program, jmap = Session(server, account.user, password), Jmap(server.ports["web"], account.user, password)
    subjects = ["Contract", "Lease", "Offer"]

    owner(rf"APPEND Drafts (\Draft) {literal(version('Contract', 'Contract'))}")
    assert jmap.call("Email/set", destroy=jmap.call("Email/query", filter={"subject": "Contract"})["ids"])["destroyed"]
    for subject in ["Lease", "Offer"]:
        owner(rf"APPEND Drafts (\Draft) {literal(version(subject, subject))}")
    program("SELECT Drafts")
    program(rf"REPLACE * Drafts (\Draft) {literal(version('other', 'Offer'))}")
    program(r"STORE 1:* +FLAGS (\Deleted)")
    program("EXPUNGE")

    for subject in subjects:
        owner(rf"APPEND Drafts (\Draft) {literal(version('other', subject))}")
    deleted = str(server.shell("mail", "deleted", account.user))
    assert all(subject in deleted for subject in subjects), deleted


def replace_keeps_mail_but_no_earlier_draft(server):
    account = Account(server)
    owner = account.owner
    for folder, subject in [("Bills", "Contract"), ("Drafts", "Autosave")]:
        owner(f"APPEND {folder} {literal(message(subject))}")
        owner(f"SELECT {folder}")
        owner(f"REPLACE * {folder} {literal(message('other'))}")

    deleted = str(server.shell("mail", "deleted", account.user))
    assert "Contract" in deleted and "Autosave" not in deleted, deleted


def the_marks_of_the_app_cannot_be_forged(server):
    account = Account(server)
    password = account.password("--folder Drafts")
    program, jmap = Session(server, account.user, password), Jmap(server.ports["web"], account.user, password)
    forged = f"X-Draft-Files: a\r\nX-Draft-Links: b\r\nx-draft-version: c\r\n{message('forged')}"

    program(rf"APPEND Drafts (\Draft $Assistant $Work) {literal(forged)}")
    program("SELECT Drafts")
    for change in ["+FLAGS", "FLAGS"]:
        program(f"STORE 1 {change} ($ASSISTANT)", "NO [NOPERM]")

    email = {"blobId": jmap.upload(forged.encode())["blobId"], "mailboxIds": {jmap.call("Mailbox/get")["list"][0]["id"]: True}}
    imported = jmap.call("Email/import", emails={"plain": email, "marked": {**email, "keywords": {"$assistant": True}}})
    assert imported["notCreated"]["marked"]["type"] == "forbidden"
    plain = imported["created"]["plain"]["id"]
    assert jmap.call("Email/set", update={plain: {"keywords/$assistant": True}})["notUpdated"][plain]["type"] == "forbidden"

    account.owner("EXAMINE Drafts")
    stored = account.owner("FETCH 1:* (FLAGS BODY.PEEK[])").lower()
    assert "$work" in stored and stored.count("subject: forged") == 2
    assert not re.search(r"\$assistant|x-draft-(files|links|version)", stored), stored


def a_hidden_folder_answers_like_a_missing_one(server):
    account = Account(server)
    account.owner('SETMETADATA Private (/private/comment "hidden")')
    colleague = Session(server, COLLEAGUE, PASSWORD)
    colleague(f"SETACL INBOX {account.user} lrswite")
    shared = f"Other Users/{COLLEAGUE}/"
    pairs = [("Private", "Missing"), ("Bills/Private", "Bills/Missing"), (shared + "INBOX", shared + "Missing")]
    before = account.state()

    new = literal(message("new"))
    commands = [
        *(f'{name} "?"' for name in "SELECT EXAMINE CREATE DELETE SUBSCRIBE UNSUBSCRIBE GETACL MYRIGHTS GETQUOTAROOT GETQUOTA".split()),
        *(f'{name} "" "?"' for name in ["LIST", "LSUB", "XLIST", "LIST (SUBSCRIBED RECURSIVEMATCH)"]),
        *(f'{name} 1 "?"' for name in ["COPY", "MOVE", "UID COPY", "UID MOVE"]),
        'LIST "" "?" RETURN (CHILDREN SUBSCRIBED STATUS (MESSAGES))',
        'STATUS "?" (MESSAGES)',
        'CREATE "?/Child"',
        'RENAME "?" Other',
        'RENAME Bills "?"',
        'SETACL "?" anyone lr',
        'DELETEACL "?" anyone',
        'LISTRIGHTS "?" anyone',
        'GETMETADATA "?" /private/comment',
        'SETMETADATA "?" (/private/comment "new")',
        'NOTIFY SET STATUS (MAILBOXES "?" (MessageNew MessageExpunge))',
        f'APPEND "?" {new}',
        f'REPLACE 1 "?" {new}',
        'APPEND Bills CATENATE (URL "/?/;UID=1")',
    ]
    for options in ["--folder Bills", "--folder Bills --read-only", "--drafts", f"--send-from {account.user}"]:
        session = account.session(options)

        def answer(command, name, session=session):
            session("SELECT Bills", "")
            return session(command.replace("?", name), "").replace(name, "?").replace(name.replace(" ", "%20"), "?")

        for hidden, missing in pairs:
            for command in commands:
                assert answer(command, hidden) == answer(command, missing), (options, command, hidden)

    # Selecting Bills with the right to write has taken its \Recent.
    assert re.sub(r"RECENT \d+| ?\\Recent", "", account.state()) == re.sub(r"RECENT \d+| ?\\Recent", "", before)


def an_empty_inbox_stands_in_for_a_hidden_one(server):
    account = Account(server)
    account.owner('SETMETADATA INBOX (/private/comment "hidden")')
    new = literal(message("new"))
    reading = ["EXAMINE INBOX", "SELECT inbox (QRESYNC (404 1))"]
    reading += ["STATUS INBOX (MESSAGES RECENT UNSEEN SIZE UIDNEXT HIGHESTMODSEQ MAILBOXID)"]
    reading += ["FETCH 1:* BODY[]", "UID FETCH 1:4 FLAGS (CHANGEDSINCE 1 VANISHED)", "SEARCH TEXT About", "SORT (DATE) UTF-8 ALL"]
    reading += ["THREAD REFERENCES UTF-8 ALL", "MYRIGHTS INBOX", "GETQUOTAROOT INBOX"]
    changing = [r"UID STORE 1:4 +FLAGS (\Deleted)", "EXPUNGE", "UID EXPUNGE 4", "CLOSE"]

    def answers(session):
        session("ENABLE QRESYNC")
        return [session(command) for command in reading + changing]

    # The answers must not depend on the account, nor on what its INBOX holds.
    other = Account(server)
    other.owner(f"APPEND INBOX {new}")
    expected = answers(other.session("--folder Bills"))
    assert "* 0 EXISTS" in expected[1] and "OK [READ-WRITE]" in expected[1], expected
    before = account.state()
    for options in ["--folder Bills", "--folder Bills --read-only", "--drafts", f"--send-from {account.user}"]:
        assert answers(account.session(options)) == expected, options

    session = account.session("--folder Bills")
    session("SELECT INBOX")
    session("GETMETADATA INBOX /private/comment", "NO [NOPERM]")
    session("UID COPY 1:4 Bills")
    session("UID MOVE 1:4 Bills")
    session(f"UID REPLACE 1 Bills {new}", "NO")
    session('APPEND Bills CATENATE (URL "/INBOX/;UID=1")', "NO [BADURL")
    session(f"APPEND INBOX {new}", "NO [NOPERM]")
    assert account.state() == before

    session("NOTIFY SET STATUS (SELECTED (MessageNew MessageExpunge)) (INBOXES (MessageNew MessageExpunge))")
    account.owner(f"APPEND INBOX {new}")
    assert session("NOOP") == "t OK completed\r\n"

    session("SELECT Bills")
    for command in ["COPY 1 INBOX", "MOVE 1 INBOX", f"REPLACE 1 INBOX {new}"]:
        session(command, "NO [NOPERM]")
    assert session.names() == {"Bills"}

    # This is how imap-tools logs in. imaplib raises an error if the answer is READ-ONLY.
    assert session.client.select("INBOX") == ("OK", [b"0"])


def lists_name_only_visible_folders(server):
    account = Account(server)
    account.owner("SUBSCRIBE Gone")
    session = account.session("--folder Bills")
    for command in ['LIST "" *', 'LSUB "" *', 'LSUB "" %', 'XLIST "" *', 'LIST (SUBSCRIBED RECURSIVEMATCH) "" %']:
        assert session.names(command) == {"Bills"}, command
    assert r"\HasNoChildren" in session('LIST "" Bills')
    assert session.names('LIST (SPECIAL-USE) "" *') == set()

    # A hidden parent is a level of the name, without a STATUS.
    listed = account.session("--folder Bills/Private")('LIST "" * RETURN (STATUS (MESSAGES))')
    assert re.search(r'\\Noselect \\HasChildren\) "/" Bills\r', listed) and "STATUS Bills " not in listed, listed


def shared_folders_are_read_only_too(server):
    account = Account(server)
    colleague = Session(server, COLLEAGUE, PASSWORD)
    colleague(f"SETACL Archive {account.user} lrswitekxa")
    colleague(f"SETACL Sent {account.user} li")
    reader = account.session("--read-only")

    reader(f'SELECT "Other Users/{COLLEAGUE}/Archive"', "OK [READ-ONLY]")
    reader(f'APPEND "Other Users/{COLLEAGUE}/Archive" {literal(message("new"))}', "NO [NOPERM]")
    reader(f'SELECT "Other Users/{COLLEAGUE}/Sent"', "NO [NOPERM]")


def the_account_as_a_whole_is_withheld(server):
    account = Account(server)
    account.owner('SETMETADATA "" (/private/comment "of the account")')
    account.owner('SETMETADATA Bills (/private/comment "of the folder")')
    assert "STORAGE" in account.owner("GETQUOTAROOT Bills")

    session = account.session("--read-only")
    assert session("GETQUOTAROOT Bills") == "* QUOTAROOT Bills\r\nt OK completed\r\n"
    session('GETQUOTA ""', "NO [NONEXISTENT]")
    assert "/private/comment NIL" in session('GETMETADATA "" /private/comment')
    assert "of the folder" in session("GETMETADATA Bills /private/comment")


def notify_reports_only_visible_folders(server):
    account = Account(server)
    session = account.session("--folder Bills")
    events = "MessageNew MessageExpunge FlagChange MailboxName SubscriptionChange MailboxMetadataChange ServerMetadataChange"
    assert re.findall(r"\* STATUS (\S+)", session(f"NOTIFY SET STATUS (PERSONAL ({events}))")) == ["Bills"]

    hidden_changes = ["CREATE Secret", "SUBSCRIBE Secret", "RENAME Private Moved", "UNSUBSCRIBE Bills/Private", "DELETE Secret"]
    hidden_changes += [f"APPEND Moved {literal(message('new'))}", 'SETMETADATA Moved (/private/a "b")', 'SETMETADATA "" (/private/a "b")']
    for command in hidden_changes:
        account.owner(command)
        assert session("NOOP") == "t OK completed\r\n", command

    account.owner(f"APPEND Bills {literal(message('new'))}")
    assert "* STATUS Bills (MESSAGES 3" in session("NOOP")


def other_commands_are_refused(server):
    account = Account(server)
    session = account.session("--folder Bills")
    folders = ["CREATE New", "CREATE Bills/New", "RENAME Bills New", "DELETE Bills", "SUBSCRIBE Bills", "UNSUBSCRIBE Bills"]
    properties = ["GETACL Bills", "SETACL Bills anyone lr", 'SETMETADATA Bills (/private/a "b")', 'SETMETADATA "" (/private/a "b")']
    # The server does not have these, and they must stay refused if it gets them.
    unlisted = ["UNAUTHENTICATE", "ESEARCH IN (PERSONAL) ALL", 'GENURLAUTH "imap://x/Private/;UID=1" INTERNAL']
    for command in folders + properties + unlisted:
        session(command, "NO [NOPERM] this command is not possible with a restricted password")

    session(f"LOGIN {account.user} {PASSWORD}", "BAD")
    assert session.names() == {"Bills"}


def the_restriction_outlives_a_crash(server):
    def sessions():
        return {actor["path"]: actor["restarts"] for actor in server.shell("tree") if actor["class"] == "imap_session"}

    account = Account(server)
    others = sessions()
    session = account.session("--folder Bills")
    [path] = sessions().keys() - others.keys()

    server.shell("actor", "kill", path)
    until("the restart", lambda: sessions().get(path) == 1)
    assert session.names() == {"Bills"}
    session("CREATE New", "NO [NOPERM]")


CHECKS = [
    mbsync_backs_up_and_changes_no_flag,
    mbsync_gets_only_named_folders,
    read_only_changes_nothing,
    named_folders_can_be_worked_in,
    drafts_can_be_added_but_not_read,
    deleted_mail_stays_restorable,
    a_later_draft_of_the_owner_does_not_replace_what_a_program_deleted,
    replace_keeps_mail_but_no_earlier_draft,
    the_marks_of_the_app_cannot_be_forged,
    a_hidden_folder_answers_like_a_missing_one,
    an_empty_inbox_stands_in_for_a_hidden_one,
    lists_name_only_visible_folders,
    shared_folders_are_read_only_too,
    the_account_as_a_whole_is_withheld,
    notify_reports_only_visible_folders,
    other_commands_are_refused,
    the_restriction_outlives_a_crash,
]

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        server = Server(sys.argv[1], directory, [COLLEAGUE])
        try:
            sys.exit(run_checks(CHECKS, server))
        finally:
            server.end()
