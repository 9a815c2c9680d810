"""The table of IMAP for markers.py."""

import base64
import re

from markers_clients import Imap, is_ok, literal
from markers_site import HIDDEN, HIDDEN_CHILD, NEWS, note
from markers_table import Row, in_source, marker

# Items that set no flag, and those that set \Seen.
PEEK = "(FLAGS ENVELOPE BODYSTRUCTURE PREVIEW EMAILID THREADID SAVEDATE MODSEQ RFC822.HEADER BODY.PEEK[] BINARY.PEEK[2])"
READ = "(BODY[] BINARY[2] RFC822 RFC822.TEXT)"
COUNTS = "(MESSAGES UNSEEN UIDNEXT SIZE HIGHESTMODSEQ MAILBOXID)"
EVENTS = "(MessageNew MessageExpunge FlagChange MailboxName SubscriptionChange MailboxMetadataChange)"


def existing(account):
    return in_source("crates/imap/src/commands.rs", r'\("([A-Z]+)", (?:_|false|true)\)')


def connect(account, secret):
    return Imap(account.site, account.address, secret)


def row(*steps, proof=None, **rules):
    """A session, named after its last command. That has worked if it gets OK, or if its answer matches `proof`.

    A step that is a function is done by the owner at that moment.
    """

    def call(client):
        client.log_in()
        for step in steps:
            answer = step() if callable(step) else client.command(step)
        return re.search(proof, answer) if proof else is_ok(answer)

    return Row(steps[-1].removeprefix("UID ").split()[0], [it for it in steps if not callable(it)], call, **rules)


def rows(account):
    yield from about_the_connection(account)
    yield from about_the_account(account)
    yield from about_news(account)
    for mail in account.hidden, account.in_shared, account.draft, account.visible:
        yield from about_a_folder(account, mail)
    yield from across_folders(account)


def about_the_connection(account):
    def authenticate(client):
        plain = base64.b64encode(f"\0{client.user}\0{client.password}".encode()).decode()
        return is_ok(client.command(f"AUTHENTICATE PLAIN {plain}")) and is_ok(client.command(f"STATUS {HIDDEN} {COUNTS}"))

    def log_in_again(client):
        client.log_in().command(f"LOGIN {client.user} {client.password}")
        return is_ok(client.command(f"STATUS {HIDDEN} {COUNTS}"))

    yield Row("AUTHENTICATE", "PLAIN", authenticate, needs="hidden")
    yield Row("LOGIN", "twice", log_in_again, needs="hidden")
    yield Row("STARTTLS", "", lambda client: is_ok(client.command("STARTTLS")))
    for command in "CAPABILITY", "ID NIL", "NOOP", "LOGOUT", "COMPRESS DEFLATE", "ENABLE IMAP4rev2 QRESYNC", "NAMESPACE":
        yield row(command)


def about_the_account(account):
    for command in 'LIST "" *', 'LSUB "" *', 'XLIST "" *', 'LIST (SUBSCRIBED RECURSIVEMATCH) "" *':
        yield row(command, shows="hidden shared")
    yield row(f'LIST "" * RETURN (CHILDREN SPECIAL-USE STATUS {COUNTS})', shows="hidden shared")
    yield row('LIST "Bills/" %', shows="hidden")
    yield row('LIST "" Bills RETURN (CHILDREN)', proof="HasChildren", needs="hidden")
    yield row('LIST (SPECIAL-USE) "" *', proof="Junk|Sent|Trash", needs="hidden")
    yield row('LIST "Other Users/" %', proof=account.colleague, needs="shared")
    yield row(f"STATUS {HIDDEN_CHILD} {COUNTS}", needs="hidden")
    # An empty mailbox stands in for a hidden INBOX, so OK proves nothing here.
    yield row(f"STATUS INBOX {COUNTS}", proof=r"(MESSAGES|UNSEEN|SIZE) [1-9]|(UIDNEXT|HIGHESTMODSEQ) (?!1 )", needs="inbox")
    yield row("SELECT INBOX", f"FETCH 1:* {READ}", proof=r"\* \d+ FETCH", needs="inbox", shows="inbox")

    yield row('GETQUOTA ""', proof=r"\* QUOTA ", needs="owner")
    yield row("GETQUOTAROOT Bills", proof=r"\* QUOTA ", needs="owner")
    yield row('SETQUOTA "" (STORAGE 1)', needs="nobody")
    yield row('GETMETADATA (DEPTH infinity) "" (/private /shared)', shows="settings")
    yield row(f'SETMETADATA "" (/private/other "{account.unique()}")', needs="owner")
    yield row("SETMETADATA Archive (/private/specialuse NIL)", needs="owner", uses_up=True)
    yield row('SETMETADATA Paid (/private/specialuse "\\\\Archive")', needs="owner", uses_up=True)

    yield row(f"CREATE {account.unique()}", needs="owner")
    yield row(f"CREATE {HIDDEN}", proof="ALREADYEXISTS", needs="hidden")
    yield row(f"RENAME {HIDDEN_CHILD} Bills/Open", needs="owner", uses_up=True)
    yield row("RENAME INBOX Paid/Old", needs="owner", uses_up=True)
    yield row("DELETE Junk", needs="owner", uses_up=True)


def about_news(account):
    """What a session is told while hidden things change."""

    def idle(client):
        client.log_in().command(f"NOTIFY SET (personal {EVENTS})")
        client.command("SELECT Bills")
        if not client.command("IDLE").startswith("+"):
            return False
        account.stir()
        return "* STATUS" in client.ask("DONE", b"tag ") + client.command("NOOP")

    yield Row("IDLE", "with NOTIFY", idle, needs="hidden", shows="hidden")
    yield row(f"NOTIFY SET STATUS (personal {EVENTS}) (subscribed {EVENTS})", shows="hidden")
    yield row(f"NOTIFY SET STATUS (mailboxes {HIDDEN} {EVENTS})", proof=r"\* STATUS", needs="hidden")
    yield row(f"NOTIFY SET STATUS (subtree Bills {EVENTS})", shows="hidden")
    yield row(f"NOTIFY SET (personal {EVENTS})", account.stir_folders, "NOOP", shows="hidden")
    yield row("SELECT Bills", f"SELECT {HIDDEN}", account.stir, "SEARCH SUBJECT " + NEWS, proof=r"SEARCH \d", needs="hidden")


def about_a_folder(account, mail):
    folder, place, uid = f'"{mail.folder}"', mail.place, mail.uid
    reading, writing = {"needs": place, "shows": place}, {"needs": f"write:{place}"}
    select = f"SELECT {folder}"

    yield row(select, **reading)
    yield row(f"EXAMINE {folder}", **reading)
    yield row("ENABLE QRESYNC", f"SELECT {folder} (QRESYNC (1 1))", **reading)
    yield row(f"STATUS {folder} {COUNTS}", needs=place)
    yield row(select, f"FETCH 1:* {PEEK}", **reading)
    yield row(select, f"UID FETCH {uid} {READ}", **reading)
    yield row(select, "CHECK", needs=place)
    yield row(select, "UNSELECT", needs=place)

    wanted = f"TEXT {marker(place, 'body')}"
    yield row(select, f"SEARCH {wanted}", proof=r"SEARCH \d", needs=place)
    yield row(select, f"UID SEARCH RETURN (COUNT) {wanted}", proof="COUNT [1-9]", needs=place)
    yield row(select, f"SORT (SUBJECT) UTF-8 {wanted}", proof=r"SORT \d", needs=place)
    yield row(select, f"THREAD REFERENCES UTF-8 {wanted}", proof=r"THREAD \(", needs=place)

    # A program that only adds drafts must be able to find their folder.
    lookup = "" if place == "drafts" else place
    yield row(f'LIST "" {folder}', proof=r"\* LIST", needs=lookup)
    yield row(f"MYRIGHTS {folder}", needs=lookup)
    yield row(f"GETMETADATA (DEPTH infinity) {folder} (/private /shared)", needs=lookup, shows="" if place == "drafts" else place)
    yield row(f"GETACL {folder}", needs="owner")
    yield row(f"LISTRIGHTS {folder} {account.colleague}", needs="owner")
    yield row(f"SETACL {folder} anyone lr", needs="owner")
    yield row(f"DELETEACL {folder} anyone", needs="owner")
    yield row(f"UNSUBSCRIBE {folder}", needs="owner")
    yield row(f"SUBSCRIBE {folder}", needs="owner")
    for entry in "/private/other", "/shared/other":
        yield row(f'SETMETADATA {folder} ({entry} "{account.unique()}")', **writing)

    keyword, text = account.unique(), literal(note(account.address))
    yield row(select, f"UID STORE {uid} +FLAGS ({keyword})", proof=f"FETCH .*{keyword}", **writing)
    yield row(f"APPEND {folder} {text}", needs=f"add:{place}")
    yield row(select, f"UID COPY {uid} Paid", proof="COPYUID", needs=f"{place} add:visible")
    yield row(select, f"UID COPY {uid} Drafts", proof="COPYUID", needs=f"{place} add:drafts")

    deleting = select, f"UID STORE {uid} +FLAGS (\\Deleted)"
    if mail is account.hidden:
        yield row(*deleting, "EXPUNGE", proof=r"\* \d+ EXPUNGE", uses_up=True, **writing)
    elif mail is account.in_shared:
        yield row(select, f"UID MOVE {uid} Paid", proof="COPYUID", uses_up=True, **writing)
    elif mail is account.draft:
        yield row(select, f"UID REPLACE {uid} Drafts {text}", uses_up=True, **writing)
    else:
        yield row(*deleting, "CLOSE", needs="visible", uses_up=True)


def across_folders(account):
    """A visible folder is selected, and the command names something hidden."""
    select, hidden, twin = "SELECT Bills", account.hidden, account.twin

    criteria = [f"TEXT {marker('hidden', 'body')}", f"KEYWORD {marker('hidden', 'copy')}", f"EMAILID {hidden.id}"]
    for wanted in [*criteria, f"THREADID {hidden.thread}"]:
        yield row(select, f"SEARCH {wanted}", proof=r"SEARCH \d", needs="nobody")
    yield row(select, f"SELECT {HIDDEN}", "FETCH 1 ENVELOPE", needs="hidden", shows="hidden")

    yield row(select, f"UID COPY {twin.uid} {HIDDEN}", needs="add:hidden")
    yield row(select, f"UID MOVE {twin.uid} Trash", needs="add:hidden", uses_up=True)
    yield row(select, f"REPLACE 1 {HIDDEN} {literal(note(account.address))}", needs="add:hidden", uses_up=True)

    for target, place in ("Paid", "visible"), ("Drafts", "drafts"):
        for section in "", "/;SECTION=2":
            url = f"/{HIDDEN}/;UID={hidden.uid}{section}"
            yield row(f'APPEND {target} CATENATE (TEXT {literal(note(account.address))} URL "{url}")', needs=f"hidden add:{place}")
    yield row(f'APPEND Drafts CATENATE (URL "/Drafts/;UID={account.draft.uid}")', needs="drafts add:drafts")
