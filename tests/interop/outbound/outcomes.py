#!/usr/bin/env python3
"""Good mail arrives, its sender learns what has happened, and nobody learns more: tests/interop/outbound/outcomes.py PROGRAM"""

import http.server
import imaplib
import json
import pathlib
import smtplib
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.organisation import at
from lib.outside import arrives, route, run_each_on_a_new_server
from lib.scripted_server import ScriptedServer, answers
from nameserver import TXT, strings
from server import until

CAROL, DAVE = "carol@near.example", "dave@far.example"
STRANGER = "127.0.0.99"


def report(site, header, recipient, source, to="alice", action="failed", status="5.1.1", helo="stranger.example", top=None, why="gone"):
    """Sends a delivery status notification, and waits until it is delivered."""
    top = top or f"From: mailer-daemon@{helo}"
    text = (
        f"{top}\nSubject: Returned\nContent-Type: multipart/report; report-type=delivery-status; boundary=b\n\n"
        "--b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; relay.example\n\n"
        f"Final-Recipient: rfc822; {recipient}\nAction: {action}\nStatus: {status}\nDiagnostic-Code: smtp; 550 {status} {why}\n\n"
        f"--b\nContent-Type: text/rfc822-headers\n\n{header}\n--b--\n"
    )
    with smtplib.SMTP("127.0.0.1", site.ports["mx"], helo, source_address=(source, 0)) as client:
        client.ehlo()
        client.mail("")
        client.rcpt(at(to))
        site.trail_says(client.data(text)[1].split()[-1].decode(), "Delivered to")


def sent(site, to, subject):
    """The id and the header of a message that all its servers have taken."""
    message = site.send(to, subject)
    until("the delivery", lambda: site.run(f"trail {message}")["state"] == "delivered")
    return message, site.mx.with_text(subject)[0].text.decode()


def suppressed(site):
    return [it["address"] for it in site.run("suppression list")["items"]]


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.events.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response_only(204)
        self.end_headers()


def a_late_bounce_changes_the_trail_the_status_the_events_and_the_suppressions(site):
    relay, web = ScriptedServer(), http.server.HTTPServer(("127.0.0.1", 0), Webhook)
    web.events = []
    threading.Thread(target=web.serve_forever, daemon=True).start()
    site.run(f"webhook add http://127.0.0.1:{web.server_port}/ --private --events message.bounced")
    site.configure(route("*", relay))
    site.run(f"sieve put {at('alice')} main --activate", "discard;")

    submission = site.compose("alice", subject="late", to=[{"email": CAROL}, {"email": DAVE}])
    until("the delivery", lambda: site.run("find late")["items"][0]["state"] == "delivered")
    client = Jmap(site.ports["web"], at("alice"))
    before = client.call("EmailSubmission/get", ids=[])["state"]
    for _ in range(2):
        report(site, relay.taken[0].text.decode(), DAVE, relay.host)

    status = client.call("EmailSubmission/get", ids=[submission])["list"][0]["deliveryStatus"]
    assert (status[CAROL]["delivered"], status[DAVE]["delivered"]) == ("unknown", "no")
    assert status[DAVE]["smtpReply"].startswith("550 5.1.1 gone")
    assert client.call("EmailSubmission/changes", sinceState=before)["updated"] == [submission]
    assert suppressed(site) == [DAVE]

    until("the webhook", lambda: not site.run("queue list")["items"])
    [event] = web.events
    assert (event["data"]["to"], event["data"]["subject"]) == ([DAVE], "late")
    assert site.run("trail " + event["data"]["message"])["result"] == f"Could not be delivered to {DAVE}. Delivered to {CAROL}."


def a_forged_bounce_changes_nothing(site):
    site.configure("inbound.trusted = []")
    site.records["mx.near.example", TXT] = site.records["out.far.example", TXT] = [strings("v=spf1 +all")]
    message, header = sent(site, f"{CAROL} {DAVE} bob", "forged")

    report(site, header, DAVE, STRANGER)
    report(site, header, DAVE, STRANGER, helo="mx.near.example")
    report(site, header, DAVE, STRANGER, helo="out.far.example", top="From: colleague@far.example")
    report(site, header, DAVE, STRANGER, helo="out.far.example", top="From: postmaster@customer.example")
    report(site, header, DAVE, site.mx.host, top="Received: from a ([192.0.2.9]) by gateway\nFrom: postmaster@far.example")
    report(site, header, DAVE, site.mx.host, to="bob")
    report(site, header, DAVE, site.mx.host, action="delayed")
    report(site, header, at("bob"), site.mx.host)
    report(site, header, "other@far.example", site.mx.host)
    report(site, "Message-ID: <forged@example.org>", DAVE, site.mx.host)
    report(site, f"References: <{message}@mail.example.org>", DAVE, site.mx.host)
    assert (site.run(f"trail {message}")["state"], suppressed(site)) == ("delivered", [])

    report(site, header, DAVE, STRANGER, helo="out.far.example")
    assert (site.run(f"trail {message}")["state"], suppressed(site)) == ("bounced", [DAVE])


def only_a_known_server_suppresses_and_only_a_dead_address(site):
    site.configure("inbound.trusted = []")
    for subject, source, status, why in [
        ("unknown", STRANGER, "5.1.1", "gone"),
        ("policy", site.mx.host, "5.7.1", "gone"),
        ("full", site.mx.host, "5.1.1", "Recipient overquota"),
        ("busy", site.mx.host, "5.2.1", "This user gets too much mail at the moment"),
        ("sender", site.mx.host, "5.1.1", f"<{at('alice')}>... User unknown"),
    ]:
        message, header = sent(site, DAVE, subject)
        report(site, header, DAVE, source, status=status, why=why)
        assert (site.run(f"trail {message}")["state"], suppressed(site)) == ("bounced", [])


def a_refusal_of_the_sender_or_this_server_suppresses_no_recipient(site):
    relay = ScriptedServer()
    site.configure(route("*", relay))
    for reply, expected in [
        (f"550 5.1.1 <{at('alice')}>... User unknown", []),
        (f"550 5.1.1 Verification failed for <{at('alice')}>: Unrouteable address", []),
        ("550 5.1.2 <mail.example.org>: Helo command rejected: Host not found", []),
        ("550 5.1.1 Relaying disabled", []),
        (f"550 5.1.1 <{DAVE}>... User unknown, from <{at('alice')}>", [DAVE]),
    ]:
        relay.rules = [answers("RCPT", reply)]
        message = site.send(DAVE, "refused")
        until("the bounce", lambda message=message: site.run(f"trail {message}")["state"] == "bounced")
        assert suppressed(site) == expected, reply


def a_late_bounce_does_not_bring_an_invitation_into_the_trail(site):
    code = "0123456789abcdef" * 4
    message, header = sent(site, DAVE, "invitation")
    report(site, header, DAVE, site.mx.host, why=f"gone: https://mail.example.org/account#invitation={code[:32]}\n {code[32:]}")

    shown = str([site.run(f"trace {message}"), site.run("suppression list")])
    assert suppressed(site) == [DAVE] and "5.1.1 (text not shown" in shown and code[:16] not in shown, shown


def the_queue_id_stands_in_for_a_removed_received_field(site):
    site.mx.rules = [answers("text", "250 Ok: queued as 4F2A91C07B")]
    message, _ = sent(site, DAVE, "stripped")
    report(site, "Received: by relay id 4F2A91C07B\nMessage-ID: <stripped@example.org>", DAVE, site.mx.host)
    assert site.run(f"trail {message}")["state"] == "bounced"


def the_bounce_of_forwarded_mail_counts_on_its_way_back(site):
    site.run(f"alias add {at('moved')} {DAVE}")
    site.deliver("moved", "forwarded", CAROL)
    forwarded = arrives(site.mx, "forwarded")
    until("the delivery", lambda: not site.run("queue list")["items"])
    report(site, forwarded.text.decode(), DAVE, site.mx.host, to=forwarded.sender)
    assert site.run("find forwarded")["items"][0]["state"] == "bounced"


def a_link_to_a_recovery_address_cannot_be_rerouted(site):
    site.configure("auth.password_reset = true")
    site.mx.rules = [answers("RCPT", "451 4.7.1 greylisted")]
    site.run(f"account recovery set {at('alice')} {DAVE}")
    until("the first attempt", lambda: "greylisted" in str(site.run("queue list")))
    assert "nothing to" in site.fails(f"queue reroute --recipient {DAVE} near.example")


def international_domains_need_no_smtputf8(site):
    eva, other = "eva@bücher.example", "max@müller.example"
    site.add(eva)
    for number, fields in enumerate(
        [
            {"cc": [{"name": "Mäx", "email": other}], "replyTo": [{"email": eva}]},
            {"messageId": ["1@bücher.example"], "references": ["ö@müller.example"]},
            {"header:List-Help:asURLs": ["https://bücher.example/ü"]},
            {"header:Disposition-Notification-To": f" <{eva}>"},
        ]
    ):
        site.compose(eva, subject=f"form-{number}", to=[{"email": DAVE}], **fields)
    site.run(f"mail send {eva} --to {other} --subject by-api --headers 'Disposition-Notification-To: {eva}'")

    assert b"Notification-To: eva@xn--bcher-kva.example" in arrives(site.mx, "by-api").text
    until("all copies", lambda: len(site.mx.taken) == 6, 60)
    assert all(it.text.isascii() for it in site.mx.taken)


def a_full_account_deletes_mail_by_copying_it_to_trash(site):
    imap = site.imap("alice")
    imap.create('"Deleted Messages"')
    for _ in range(6):
        imap.append("INBOX", None, None, b"Subject: old\r\n\r\ntext\r\n")
    imap.select()

    for limit, trash in [(6, "Trash"), (1, '"Deleted Messages"')]:
        site.run(f"account limit {at('alice')} --messages {limit}")
        assert b"OVERQUOTA" in imap.copy("1:2", "Archive")[1][0]
        assert imap.copy("1:2", trash)[0] == "OK"
        imap.store("1:2", "+FLAGS", "\\Deleted")
        imap.expunge()
    assert [imap.copy("1", "Trash")[0] for _ in range(2)] == ["OK", "NO"]

    # Only the replacement of a last copy frees its space.
    imaplib.Commands["REPLACE"] = ("SELECTED",)
    for number, expected in [("1", "NO"), ("2", "OK")]:
        imap.literal = b"Subject: new\r\n\r\n"
        assert imap.xatom("REPLACE", number, "INBOX")[0] == expected


def a_full_account_stops_only_its_own_copy(site):
    site.deliver("bob", "first")
    site.gets("bob", "first")
    site.run(f"account limit {at('bob')} --messages 1")
    assert site.refusal("bob") == 452

    site.compose("alice", subject="from-app", to=[{"email": DAVE}], cc=[{"email": at("bob")}])
    arrives(site.mx, "from-app")
    site.trail_says(site.send(f"bob {DAVE}", "submitted"), f"Will be tried again for {at('bob')}. Delivered to {DAVE}.")

    site.run(f"forwarding set {at('bob')} {CAROL} --no-copy")
    site.deliver("bob", "forwarded")
    arrives(site.mx, "forwarded")


def recipients_learn_where_a_user_is_only_if_the_operator_wants_it(site):
    message, header = sent(site, DAVE, "private")
    assert "127.0.0.77" not in header and "laptop" not in header
    site.trail_says(message, "laptop.example [127.0.0.77]")
    site.compose("alice", subject="from-app", to=[{"email": DAVE}])
    assert b"127.0.0." not in arrives(site.mx, "from-app").text

    site.configure("smtp.reveal_clients = true")
    assert "from laptop.example ([127.0.0.77])" in sent(site, DAVE, "revealed")[1]


def a_rejection_does_not_reveal_the_members_of_an_alias(site):
    site.run(f"alias add {at('team')} {at('alice')} {at('bob')}")
    for action in ["reject", "ereject"]:
        site.run("sieve global put all --stage before", f'require "{action}"; {action} "not wanted";')
        site.deliver("team", f"by-{action}", DAVE)
        until("all deliveries", lambda: not site.run("queue list")["items"])
        text = arrives(site.mx, f"by-{action}").text
        assert b"team@" in text and b"alice@" not in text and b"bob@" not in text

    site.run("sieve global put all --stage before", "if false { stop; }")
    site.run(f"forwarding set {at('bob')} typo-private@far.example")
    site.run(f"mail send {at('admin')} --to {at('team')} --subject redirected")
    # Bob has the message, so only he learns that it was not forwarded.
    until("all deliveries", lambda: not site.run("queue list")["items"])
    imap = site.imap("bob")
    imap.select()
    assert imap.search(None, 'SUBJECT "could not be forwarded" BODY "typo-private@"')[1] != [b""]
    assert site.imap("admin").select()[1] == [b"0"]


def a_source_route_does_not_reveal_the_target_of_an_alias(site):
    site.run(f"alias add {at('sales')} {at('alice')}")
    site.run("sieve global put all --stage before", 'require "ereject"; ereject "not wanted";')
    with smtplib.SMTP("127.0.0.1", site.ports["mx"], "mx.outside.example") as client:
        client.ehlo()
        client.mail(DAVE)
        # smtplib's rcpt() would remove the route.
        assert client.docmd(f"RCPT TO:<@one.example,@two.example:{at('sales')}>")[0] == 250
        client.data(f"From: {DAVE}\nSubject: routed\n\nHello\n")

    text = arrives(site.mx, "routed").text
    assert b"sales@" in text and b"alice@" not in text, text


CHECKS = [
    a_late_bounce_changes_the_trail_the_status_the_events_and_the_suppressions,
    a_forged_bounce_changes_nothing,
    only_a_known_server_suppresses_and_only_a_dead_address,
    a_refusal_of_the_sender_or_this_server_suppresses_no_recipient,
    a_late_bounce_does_not_bring_an_invitation_into_the_trail,
    the_queue_id_stands_in_for_a_removed_received_field,
    the_bounce_of_forwarded_mail_counts_on_its_way_back,
    a_link_to_a_recovery_address_cannot_be_rerouted,
    international_domains_need_no_smtputf8,
    a_full_account_deletes_mail_by_copying_it_to_trash,
    a_full_account_stops_only_its_own_copy,
    recipients_learn_where_a_user_is_only_if_the_operator_wants_it,
    a_rejection_does_not_reveal_the_members_of_an_alias,
    a_source_route_does_not_reveal_the_target_of_an_alias,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_server(CHECKS, sys.argv[1]))
