"""What every format since 3 stores: accounts, mail, the queue and bans."""

import re
import signal
import subprocess

from server import until
from writer import ALICE, BOB, FRIEND, Writer, letter

SWEEPER = "/store/sweeper"


def accounts(writer: Writer) -> None:
    """Works on a stopped server, so that its first start makes no account of its own."""
    for name in ["alice", "bob", "postmaster", "full", "away", "leaver"]:
        writer.run(f"account add {name}@example.org")
    writer.run_all(f"""
        domain add example.net
        domain catch-all example.net {BOB}
        alias add sales@example.org {ALICE} {BOB}
        account identity add {ALICE} sales@example.org
        account identity add {ALICE} @example.net
        account limit full@example.org --messages 1
        account suspend away@example.org --refuse-mail
        tenant limit default --size 1GiB
    """)
    writer.facts["app_password"] = writer.run(f"account app-password add {ALICE} laptop --protocol pop3")["app_password"]


def mail(writer: Writer) -> None:
    writer.deliver(ALICE, letter("Deleted"))
    writer.deliver("sales@example.org", letter("Shared by two"))
    writer.deliver(ALICE, letter("Several chunks", lines=12_000))
    writer.deliver("anybody@example.net", letter("Caught"))
    writer.submit(BOB, ALICE, "Submitted")
    writer.wait_for_mail(ALICE, 4)

    client = writer.pop3(ALICE)
    client.retr(2)
    client.dele(1)
    client.quit()


def queue(writer: Writer) -> None:
    """Both messages are accepted before the first fills the mailbox, so the second must wait."""
    with writer.smtp() as first, writer.smtp() as second:
        for client in (first, second):
            client.ehlo()
            client.mail(FRIEND)
            assert client.rcpt("full@example.org")[0] == 250
        first.data(letter("Fits"))
        writer.wait_for_mail("full@example.org", 1)
        assert second.data(letter("Waits for room"))[0] == 250
    writer.wait_for("queue list", "quota")


def bans(writer: Writer) -> None:
    writer.run("ban add 198.51.100.0/24 --for 30d")

    def offend() -> bool:
        try:
            with writer.smtp("192.0.2.66") as client:
                client.docmd("NONSENSE")
        except OSError:
            pass  # The ban may have begun.
        return "192.0.2.66" in str(writer.run("ban list"))

    until("a client is banned", offend)


def mail_to_delete(writer: Writer) -> None:
    """Must arrive before there is an archive, which would keep its data."""
    writer.deliver("leaver@example.org", letter("Left behind"))
    writer.deliver("postmaster@example.org", letter("Large and deleted", lines=40_000))
    writer.wait_for_mail("leaver@example.org", 1)
    writer.wait_for_mail("postmaster@example.org", 1)


def unswept_deletions(writer: Writer) -> None:
    """Leaves tombstones for a backup. The sweeper stays suspended until the server shuts down."""
    writer.run(f"actor suspend {SWEEPER}")
    writer.run("account delete leaver@example.org")
    client = writer.pop3("postmaster@example.org")
    client.dele(1)
    client.quit()


def kill_at_work(writer: Writer) -> None:
    """Kills the server while it receives a large message and checks its store."""
    writer.start("store.maintenance_pace=64KiB")
    unfinished = writer.smtp()
    unfinished.ehlo()
    unfinished.mail(FRIEND)
    unfinished.rcpt(ALICE)
    unfinished.docmd("DATA")
    unfinished.send(letter("Never finished", lines=20_000))

    writer.deliver(ALICE, letter("Just before the kill"))
    writer.wait_for_mail(ALICE, 4)
    writer.note_inboxes(ALICE, BOB)

    with subprocess.Popen(writer.command("check store"), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as check:
        try:
            until("the check runs", lambda: re.search("check (started|begins)", writer.log.read_text()))
        finally:
            writer.stop(signal.SIGKILL)
    assert check.returncode != 0, "the check has ended before the kill"
