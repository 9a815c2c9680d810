#!/usr/bin/env python3
"""Junk is not forwarded, and forwarded mail that is refused is kept and reported: kept_forwards.py PROGRAM"""

import contextlib
import email.utils
import imaplib
import os
import pathlib
import smtplib
import sys
import tarfile
import tempfile
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.scripted_server import HANG_UP, ScriptedServer, answers
from nameserver import TXT, serve_dns, strings
from server import PASSWORD, Server, run_checks, until

FRIEND, FORGED, BANK = "fay@friend.test", "boss@forged.test", "noreply@bank.test"
RECORDS = {
    "friend.test": "v=spf1 ip4:192.0.2.1 -all",
    "bank.test": "v=spf1 ip4:192.0.2.1 -all",
    "_dmarc.bank.test": "v=DMARC1; p=reject",
    "forged.test": "v=spf1 -all",
    "_dmarc.forged.test": "v=DMARC1; p=quarantine",
}
REFUSAL = "550 5.7.1 This message is not wanted"
NOTICE = "Subject: A message could not be forwarded"
STORED = pathlib.Path(__file__).resolve().parents[2] / "stored/format-5/forwards.tar.gz"
ACCOUNTS = ["ann", "bob", "cleo", "dan", "eva", "finn", "gil", "hugo", "ida", "jo", "kim", "lea", "max", "ned"]


def answer(name, kind):
    return [strings(RECORDS[name])] if kind == TXT and name in RECORDS else []


class Site:
    """The server, and the one other server to which it sends everything."""

    def __init__(self, server, other):
        self.server, self.other = server, other

    def run(self, command, text=""):
        return self.server.shell(*command.split(), input=text)

    def receive(self, author, to, subject, body="Lunch is at noon.", sender=None):
        header = f"From: Fay Field <{author}>\r\nTo: <{to}>\r\nSubject: {subject}\r\nDate: {email.utils.formatdate()}\r\n"
        with smtplib.SMTP("localhost", self.server.ports["mx"]) as smtp:
            smtp.ehlo()
            smtp.docmd("XCLIENT ADDR=192.0.2.1 NAME=mail.friend.test")
            smtp.ehlo("mail.friend.test")
            text = f"{header}Message-ID: {email.utils.make_msgid(domain='friend.test')}\r\n\r\n{body}\r\n"
            smtp.sendmail(author if sender is None else sender, to, text)

    def mailbox(self, name, folder="INBOX"):
        with imaplib.IMAP4_SSL("localhost", self.server.ports["imaps"], ssl_context=self.server.tls) as imap:
            imap.login(f"{name}@example.org", PASSWORD)
            status, [count] = imap.select(folder)
            if status != "OK" or count == b"0":
                return []
            return [it[1].decode() for it in imap.fetch("1:*", "BODY.PEEK[]")[1] if isinstance(it, tuple)]

    def settled(self):
        """Waits until only held mail is queued, and returns that."""
        until("the end of all attempts", lambda: all(it["state"] == "held" for it in self.run("queue list")["items"]))
        return self.run("queue list")["items"]

    def sent_to(self, address):
        return [it.text.decode() for it in self.other.taken if address in it.recipients]

    def begin(self, *rules):
        """Forgets the mail of the last check."""
        for message in {it["message"] for it in self.settled()}:
            self.run(f"queue delete {message}")
        self.other.taken.clear()
        self.other.rules = list(rules)


def having(texts, words):
    return [it for it in texts if words in it]


def author_of(text):
    return email.utils.parseaddr(email.message_from_string(text)["From"])[1]


# Notices and bounces have no return path, and pass.
REFUSES_FORWARDS = answers("text", REFUSAL, lambda session: session.sender != "")
REFUSES_ALL = answers("text", REFUSAL)


def junk_for_aliases_waits_in_quarantine(site):
    site.begin()
    site.run("alias add sales@example.org ann@example.org sales@next.test")
    site.run("alias add partner@example.org desk@other.example")
    for to in "sales@example.org", "any@moved.example", "partner@example.org":
        site.receive(FORGED, to, "forged")
    site.receive(FORGED, "sales@example.org", "forged too", sender="")
    fraud = "Dear friend, I am a barrister with an inheritance of 25 million dollars. You have won a prize. Write to me@gmail.com."
    site.receive("nobody@unknown.top", "any@moved.example", "URGENT REPLY NEEDED!!!", fraud)
    site.receive(FRIEND, "any@moved.example", "honest")

    held = site.settled()
    assert sorted(it["address"] for it in held) == ["desk@next.test", *["rest@next.test"] * 2, *["sales@next.test"] * 2], held
    assert all(it["why"] == "quarantined" for it in held), held
    assert len(site.other.taken) == 1 and site.other.with_text("honest")
    assert len(site.mailbox("ann", "Junk")) == 2
    listed = site.run("quarantine list")
    assert len(listed) == 5 and all("outbound.forward_junk" in it["why"] for it in listed), listed

    # Released junk stays released, also if its first attempt is deferred.
    [message] = [it["message"] for it in held if it["address"] == "desk@next.test"]
    site.other.rules = [answers("RCPT", "451 4.3.0 Later")]
    site.run(f"queue release {message}")
    until("the deferral", lambda: "Later" in str(site.run("queue list")))
    site.other.rules = []
    site.run(f"queue retry {message}")
    until("the released junk", lambda: site.sent_to("desk@next.test"))


def junk_for_scripts_and_lists_stays_here(site):
    site.begin()
    site.run("sieve put bob@example.org main --activate", 'redirect "bob@next.test";')
    mask = site.run("mask add bob@example.org")["mask"]
    for to in "bob@example.org", mask, "talk@example.org":
        site.receive(FORGED, to, "forged")

    [post] = site.settled()
    assert post["address"] == "talk@example.org" and "junk" in post["last_error"], post
    assert len(site.mailbox("bob", "Junk")) == 2
    assert not site.other.taken


def an_alias_holds_refused_mail_and_tells_its_target_once(site):
    site.begin(REFUSES_FORWARDS)
    site.run("alias add shop@example.org private@next.test")
    for number in range(3):
        site.receive(FRIEND, "shop@example.org", f"order {number}")

    held = site.settled()
    assert [(it["address"], it["why"]) for it in held] == [("private@next.test", "refused")] * 3, held
    [notice] = site.sent_to("private@next.test")
    assert NOTICE in notice and REFUSAL in notice and "DKIM-Signature" in notice and "order" not in notice, notice
    bounces = site.sent_to(FRIEND)
    assert len(having(bounces, "shop@example.org")) == 3 and not having(bounces, "private"), bounces

    # Another refusal causes no second bounce.
    site.run("queue release --why refused")
    assert len(site.settled()) == 3 and len(site.sent_to(FRIEND)) == 3

    site.other.rules = []
    site.run("queue release --why refused")
    assert not site.settled() and len(having(site.sent_to("private@next.test"), "Subject: order")) == 3


def mail_without_a_return_path_or_through_another_tenant_is_held(site):
    site.begin(REFUSES_ALL)
    site.run("alias add abroad@example.org desk@other.example")
    site.receive(FRIEND, "any@moved.example", "receipt", sender="")
    site.receive(FRIEND, "abroad@example.org", "offer")

    # The notices and the bounce are refused too, and are given up.
    assert sorted(it["address"] for it in site.settled()) == ["desk@next.test", "rest@next.test"]


def an_unknown_target_gets_no_notice(site):
    site.begin()
    site.run("alias add former@example.org typo@next.test")
    site.receive(FRIEND, "former@example.org", "hello again")

    assert len(site.settled()) == 1 and len(site.sent_to(FRIEND)) == 1
    assert len(having(site.other.commands, "typo@next.test")) == 1


def an_account_gets_refused_mail_back(site):
    site.begin(REFUSES_FORWARDS)
    site.run("forwarding set cleo@example.org cleo@next.test --no-copy")
    site.receive(FRIEND, "cleo@example.org", "invoice 1", "A line of a message with several chunks\r\n" * 9000 + "The end")
    site.receive(FRIEND, "cleo@example.org", "invoice 2")

    assert not site.settled()
    kept = site.mailbox("cleo")
    assert len(kept) == 2 and having(kept, "The end") and having(kept, "Subject: invoice 2")
    [notice] = site.sent_to("cleo@next.test")
    assert NOTICE in notice and "being returned to your account" in notice, notice
    assert not site.sent_to(FRIEND)


def a_refused_notice_ends_in_the_account_and_no_copy_is_doubled(site):
    site.begin(REFUSES_ALL)
    site.run("forwarding set dan@example.org dan@next.test")
    site.receive(FRIEND, "dan@example.org", "with a copy")

    assert not site.settled()
    kept = site.mailbox("dan")
    assert len(kept) == 2 and having(kept, NOTICE) and having(kept, "Subject: with a copy"), kept


def mail_for_a_mask_returns_to_the_mask_whatever_the_script_does(site):
    site.begin(REFUSES_ALL)
    script = 'if exists "X-Sieve-Redirected-From" { discard; } elsif header :is "Subject" "masked" { redirect "eva@next.test"; }'
    site.run("sieve put eva@example.org main --activate", script)
    mask = site.run("mask add eva@example.org")["mask"]
    site.other.commands.clear()
    site.receive(FRIEND, mask, "masked")

    assert not site.settled()
    [kept] = having(site.mailbox("eva"), "Subject: masked")
    assert f"X-Original-To: {mask}" in kept, kept
    assert not having(site.other.commands, FRIEND)


def a_list_holds_a_refused_copy_and_tells_its_moderator(site):
    site.begin(REFUSES_ALL)
    site.run("mailing-list set talk@example.org --moderators finn@example.org")
    site.receive(FRIEND, "talk@example.org", "agenda")

    assert [it["address"] for it in site.settled()] == ["member@next.test"]
    [notice] = site.mailbox("finn")
    assert NOTICE in notice and "member@next.test" in notice, notice


def two_refused_redirects_return_one_copy(site):
    site.begin(REFUSES_FORWARDS)
    site.run("sieve put ida@example.org main --activate", 'redirect "one@next.test"; redirect "two@next.test";')
    for subject in "first", "second":
        site.receive(FRIEND, "ida@example.org", subject)

    assert not site.settled()
    kept = site.mailbox("ida")
    assert len(having(kept, "Subject: first")) == len(having(kept, "Subject: second")) == 1, kept


def forward_after_a_wait(site, name, change, *rules):
    """Lets a forward of the account wait, until `change` has freed its address and a new account has got that."""
    site.begin()
    site.other.rules = [answers("text", "451 4.3.0 Later")]
    site.run(f"forwarding set {name}@example.org {name}@next.test --no-copy")
    site.receive(BANK, f"{name}@example.org", "waiting")
    until("the deferral", lambda: "Later" in str(site.run("queue list")))
    site.run(change)
    site.run(f"account add {name}@example.org", PASSWORD)
    site.other.rules = list(rules)
    site.run("queue retry --domain next.test")

    assert not site.settled() and not site.mailbox(name)
    return site.sent_to(f"{name}@next.test")


def the_next_holder_of_an_address_is_neither_named_nor_told(site):
    [sent] = forward_after_a_wait(site, "jo", "account rename jo@example.org joan@example.org")
    assert author_of(sent) == "joan@example.org", sent

    [sent] = forward_after_a_wait(site, "kim", "account delete kim@example.org")
    assert author_of(sent) == "postmaster@example.org", sent

    [notice] = forward_after_a_wait(site, "lea", "account rename lea@example.org leah@example.org", REFUSES_FORWARDS)
    assert "To: <leah@example.org>" in notice and having(site.mailbox("leah"), "Subject: waiting"), notice


def the_next_holder_of_an_alias_is_not_named(site):
    site.begin()
    site.other.rules = [answers("text", "451 4.3.0 Later")]
    site.run("alias add noa@example.org noa@next.test")
    site.receive(BANK, "noa@example.org", "waiting")
    until("the deferral", lambda: "Later" in str(site.run("queue list")))
    site.run("alias delete noa@example.org")
    site.run("account add noa@example.org", PASSWORD)
    site.other.rules = []
    site.run("queue retry --domain next.test")

    assert not site.settled()
    [sent] = site.sent_to("noa@next.test")
    assert author_of(sent) == "postmaster@example.org", sent


def the_alias_of_another_tenant_is_the_new_author(site):
    site.begin()
    site.run("alias add branch@example.org desk@other.example")
    site.receive(BANK, "branch@example.org", "offer")

    assert not site.settled()
    [sent] = site.sent_to("desk@next.test")
    assert author_of(sent) == "desk@other.example", sent


def a_full_account_is_not_said_to_have_the_message(site):
    site.begin()
    site.other.rules = [answers("text", "451 4.3.0 Later")]
    site.run("forwarding set max@example.org max@next.test --no-copy")
    site.receive(FRIEND, "max@example.org", "too much")
    until("the deferral", lambda: "Later" in str(site.run("queue list")))
    site.run("account limit max@example.org --size 100B")
    site.other.rules = [REFUSES_FORWARDS]
    site.run("queue retry --domain next.test")

    until("the waiting copy", lambda: site.run("queue list --why mailbox-full")["items"])
    until("the notice", lambda: site.sent_to("max@next.test"))
    [notice] = site.sent_to("max@next.test")
    assert "stays in that server's queue" in notice and not site.mailbox("max"), notice

    site.run("account limit max@example.org --size 100MB")
    site.run("queue release --why mailbox-full")
    assert not site.settled() and having(site.mailbox("max"), "Subject: too much")


def a_forward_of_an_erased_account_is_held_under_its_address(site):
    site.begin(answers("text", "451 4.3.0 Later"))
    site.run("forwarding set ned@example.org ned@next.test --no-copy")
    site.receive(FRIEND, "ned@example.org", "waiting")
    until("the deferral", lambda: "Later" in str(site.run("queue list")))
    assert "in the queue" in str(site.run("account erase ned@example.org")["stays"])
    site.other.rules = [REFUSES_FORWARDS]
    site.run("queue retry --domain next.test")

    assert [it["address"] for it in site.settled()] == ["ned@example.org"]
    assert not site.sent_to("ned@next.test") and not having(site.sent_to(FRIEND), "ned@next.test")
    site.run("queue delete --recipient ned@example.org")
    assert not site.settled()


def a_notice_under_a_wrong_clock_holds_back_no_later_one(site):
    [faketime] = pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    site.run("alias add early@example.org early@next.test")
    for clock in dict(LD_PRELOAD=str(faketime), FAKETIME="+365d", FAKETIME_DONT_FAKE_MONOTONIC="1"), {}:
        site.begin(REFUSES_FORWARDS)
        site.server.end()
        with mock.patch.dict(os.environ, clock):
            site.server.serve()
        site.receive(FRIEND, "early@example.org", "order")

        assert len(site.settled()) == 1 and len(having(site.sent_to("early@next.test"), NOTICE)) == 1


def a_kill_at_the_refusal_loses_nothing(site):
    def kill(session, _):
        if session.phase != "text":
            return None
        site.other.rules = [REFUSES_FORWARDS]
        session.peer.sendall(f"{REFUSAL}\r\n".encode())
        site.server.process.kill()
        return HANG_UP

    site.begin(kill)
    site.run("forwarding set gil@example.org gil@next.test --no-copy")
    # The kill may come before the reply to QUIT.
    with contextlib.suppress(OSError):
        site.receive(FRIEND, "gil@example.org", "contract")
    site.server.process.wait(180)
    site.server.serve()

    assert not site.settled()
    assert len(having(site.mailbox("gil"), "Subject: contract")) == 1
    assert len(having(site.sent_to("gil@next.test"), NOTICE)) == 1


def the_setting_lets_junk_leave(site):
    site.begin()
    site.server.end()
    site.server.serve_command.append("--set=outbound.forward_junk=true")
    site.server.serve()
    site.run("sieve put hugo@example.org main --activate", 'redirect "hugo@next.test";')
    for to in "any@moved.example", "hugo@example.org":
        site.receive(FORGED, to, "forged")

    assert not site.settled()
    assert site.sent_to("rest@next.test") and site.sent_to("hugo@next.test")


def stored_forwards_keep_their_marks(site):
    site.begin(REFUSES_FORWARDS)
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        with tarfile.open(STORED) as archive:
            archive.extractall(directory, filter="data")
        stored = Site(Server(site.server.program, directory, [], *settings_for(site.other)), site.other)
        stack.callback(stored.server.end)

        # Only the mark knows the account after this.
        stored.run("account rename alice@example.org alicia@example.org")
        stored.run("account limit full@example.org --size 100MB --messages 10")
        stored.run("queue release --older-than 0s")

        assert not stored.settled()
        assert len(having(stored.mailbox("alicia"), "Subject: Without a copy")) == 1
        assert len(having(stored.mailbox("bob"), "Subject: With a copy")) == 1
        assert len(having(stored.mailbox("full"), "Subject: Returned")) == 1
        stored.run("check store")


CHECKS = [
    stored_forwards_keep_their_marks,
    junk_for_aliases_waits_in_quarantine,
    junk_for_scripts_and_lists_stays_here,
    an_alias_holds_refused_mail_and_tells_its_target_once,
    mail_without_a_return_path_or_through_another_tenant_is_held,
    an_unknown_target_gets_no_notice,
    an_account_gets_refused_mail_back,
    a_refused_notice_ends_in_the_account_and_no_copy_is_doubled,
    mail_for_a_mask_returns_to_the_mask_whatever_the_script_does,
    a_list_holds_a_refused_copy_and_tells_its_moderator,
    two_refused_redirects_return_one_copy,
    the_next_holder_of_an_address_is_neither_named_nor_told,
    the_next_holder_of_an_alias_is_not_named,
    the_alias_of_another_tenant_is_the_new_author,
    a_full_account_is_not_said_to_have_the_message,
    a_forward_of_an_erased_account_is_held_under_its_address,
    a_kill_at_the_refusal_loses_nothing,
    the_setting_lets_junk_leave,
    a_notice_under_a_wrong_clock_holds_back_no_later_one,
]


def settings_for(other):
    settings = [f"outbound.dns={serve_dns(answer)}", "listeners.mx.xclient_from=127.0.0.0/8"]
    return settings + [f'routes."*".{it}' for it in ("host=127.0.0.1", f"port={other.port}", "tls=none")]


def main():
    other = ScriptedServer()
    settings = settings_for(other)

    with tempfile.TemporaryDirectory() as directory:
        server = Server(sys.argv[1], directory, [f"{name}@example.org" for name in ACCOUNTS], *settings)
        site = Site(server, other)
        try:
            site.run("domain key add example.org")
            site.run("domain add moved.example")
            site.run("domain catch-all moved.example rest@next.test")
            site.run("tenant add other")
            site.run("domain add other.example --tenant other")
            site.run("alias add desk@other.example desk@next.test")
            site.run("mailing-list add talk@example.org --policy everybody")
            site.run("mailing-list member add talk@example.org member@next.test")
            return run_checks(CHECKS, site)
        finally:
            server.end()


if __name__ == "__main__":
    sys.exit(main())
