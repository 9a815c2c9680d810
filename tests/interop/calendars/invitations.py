#!/usr/bin/env python3
"""Who may change a meeting, and meetings in shared calendars and with groups: tests/interop/calendars/invitations.py PROGRAM [CHECK...]"""

import email.message
import pathlib
import smtplib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import MethodError
from lib.calendar_site import ALICE, BOB, CYD, run_each_on_a_new_site
from scheduling import EVE, FAY, answered, attendee, event, unfolded
from server import PASSWORD

RELAY = "noreply@relay.test"


def request(uid, sequence, *attendees, method="REQUEST"):
    """Each version is an hour later."""
    return event(uid, FAY, *attendees or [ALICE], start=f"20900102T1{sequence}0000", more=f"SEQUENCE:{sequence}", method=method)


def in_app(site, method, mail=0, **arguments):
    """Calls a method for one of Alice's mails, counted from the newest."""
    client = site.jmap()
    mails = client.call("Email/query", sort=[{"property": "receivedAt", "isAscending": False}])["ids"]
    try:
        return client.call(f"Email/{method}Invitation", id=mails[mail], **arguments)
    except MethodError as error:
        return error.error


def a_stranger_changes_nothing_until_the_user_enters_it(site):
    site.receive(RELAY, ALICE, request("a", 0))
    assert in_app(site, "get")["invitation"]["calendar"] == "absent"
    assert in_app(site, "answer", status="accepted")["isSent"] and site.left() == [(ALICE, "Accepted")]
    assert not in_app(site, "answer", status="accepted")["isSent"]

    forged = request("a", 1).replace("ORGANIZER", f'ORGANIZER;EMAIL={EVE};SENT-BY="mailto:{EVE}"')
    assert "not the organizer" in site.receive(EVE, ALICE, forged)
    shown = in_app(site, "get")["invitation"]
    assert (shown["calendar"], shown["status"]) == ("otherSender", "needs-action")
    assert "nothing was answered" in str(in_app(site, "answer", status="tentative"))
    assert "T100000" in site.copy(ALICE, "a")[1] and site.left() == []

    assert in_app(site, "enter")["invitation"]["calendar"] == "entered"
    assert "nothing was answered" in str(in_app(site, "answer", mail=1, status="accepted"))
    assert "update was entered" in site.receive(EVE, ALICE, request("a", 2))


def only_an_undisputed_sender_is_followed(site):
    for uid, senders, is_followed in ("one", [RELAY], True), ("two", [RELAY, FAY], False), ("forwarded", [EVE], False):
        for sender in senders:
            site.receive(sender, ALICE, request(uid, 0, ALICE, EVE))
        site.create(ALICE, request(uid, 0, (ALICE, "ACCEPTED"), EVE, method=None))
        assert ("update was entered" in site.receive(senders[0], ALICE, request(uid, 1, ALICE, EVE))) == is_followed, uid


def an_unproven_invitation_disputes_a_stranger(site):
    versions = [request("a", sequence).replace(FAY, "fay@no-spf.example") for sequence in range(2)]
    assert "not proven" in site.receive("fay@no-spf.example", ALICE, versions[0])
    site.receive(RELAY, ALICE, versions[0])
    site.create(ALICE, versions[0])
    assert "not the organizer" in site.receive(RELAY, ALICE, versions[1])


def a_forwarder_gains_no_say(site):
    site.receive(RELAY, ALICE, request("a", 0))
    in_app(site, "answer", status="accepted")
    assert "update was entered" in site.receive(FAY, ALICE, request("a", 1, ALICE, RELAY))
    assert "not the organizer" in site.receive(RELAY, ALICE, request("a", 2))

    site.receive(RELAY, ALICE, request("local", 0).replace(FAY, BOB))
    in_app(site, "answer", status="accepted")
    assert "not the organizer" in site.receive(RELAY, ALICE, request("local", 1).replace(FAY, BOB))


def a_reply_reaches_only_the_organizer_and_can_be_changed(site):
    path = site.create(ALICE, event("a", ALICE, FAY))
    for year in "2099", "2098":
        reply = event("a", ALICE, (FAY, "DECLINED"), method="REPLY").replace("DTSTAMP:2025", f"DTSTAMP:{year}")
        assert "answer was entered" in site.receive(FAY, ALICE, reply)

    site.dav(ALICE, "DELETE", path)
    site.run(f"collection share {CYD} Calendar {ALICE} write")
    site.create(CYD, event("a", ALICE, FAY))
    assert "not in the calendar" in site.receive(FAY, ALICE, reply)


def a_group_reveals_no_outside_address_and_multiplies_no_text(site):
    site.run(f"group add board@example.org {BOB} {FAY}")
    site.create(ALICE, event("a", ALICE, "board@example.org"))
    assert FAY not in site.copy(ALICE, "a")[1] + site.sees(BOB, "a")[1] and site.left() == [(ALICE, "Invitation")]

    site.run(f"group add staff@example.org {BOB} {CYD}")
    site.create(ALICE, event("long", ALICE, ("staff@example.org", "NEEDS-ACTION;ROLE=" + "X" * 9000)))
    assert len(site.copy(ALICE, "long")[1]) < 9000


def an_invitation_through_a_list_is_followed(site):
    site.configure("inbound.signals = false")
    site.receive(FAY, ALICE, request("a", 0, "all@lists.test"))
    in_app(site, "answer", status="accepted")
    assert "update was entered" in site.receive(FAY, ALICE, request("a", 1, "all@lists.test"))
    assert "cancellation was entered" in site.receive(FAY, ALICE, request("a", 2, "all@lists.test", method="CANCEL"))


def assistants_and_aliases_answer(site):
    card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:f\r\nFN:Fay\r\nEMAIL:{FAY}\r\nEMAIL:fay@home.test\r\nEND:VCARD\r\n"
    site.put(ALICE, f"/dav/contacts/{ALICE}/contacts/fay.vcf", card)
    cases = [
        # Who was invited, who sends, whom the reply names, whether it has SENT-BY, and whether it counts.
        (FAY, "office@far.test", FAY, True, True),
        (FAY, "fay@home.test", FAY, False, True),
        (FAY, "fay@home.test", "fay@home.test", False, True),
        ("gus+work@far.test", "gus@far.test", "gus@far.test", False, True),
        ("ida@me.com", "noreply@email.apple.com", "ida@me.com", False, True),
        (FAY, "noreply@email.apple.com", FAY, False, False),
        (FAY, "office@far.test", FAY, False, False),
        (FAY, EVE, FAY, True, False),
        (FAY, EVE.replace("@", "+x@"), FAY, True, False),
        (FAY, "office@other.test", FAY, True, False),
        ("one@gmail.com", "other@gmail.com", "one@gmail.com", True, False),
        (FAY, "friend@far.test", "friend@far.test", False, False),
    ]
    for number, (invited, sender, named, has_sent_by, counts) in enumerate(cases):
        site.create(ALICE, event(f"a{number}", ALICE, invited, EVE))
        answer = "ACCEPTED" + has_sent_by * f';SENT-BY="mailto:{sender}"'
        site.receive(sender, ALICE, event(f"a{number}", ALICE, (named, answer), method="REPLY"))
        assert ("ACCEPTED" in attendee(site.copy(ALICE, f"a{number}")[1], invited)) == counts, cases[number]
        assert in_app(site, "get")["invitation"]["calendar"] == ("entered" if counts else "otherSender"), cases[number]

    in_app(site, "enter")
    assert "ACCEPTED" in attendee(site.copy(ALICE, f"a{number}")[1], "friend@far.test")


def an_early_answer_overwrites_nothing(site):
    original = site.create(ALICE, event("a", ALICE, BOB, CYD))
    path, seen = site.sees(BOB, "a")
    etag = site.dav(BOB, "GET", path).headers["ETag"]
    site.put(ALICE, original, event("a", ALICE, BOB, CYD, more="LOCATION:Hall"))
    site.sees(BOB, "a", "Hall")

    site.put(BOB, path, seen, [412], If_Match=etag)
    site.put(BOB, path, answered(seen, BOB, "ACCEPTED"), If_Match=etag)
    assert "Hall" in site.sees(BOB, "a", "ACCEPTED")[1]
    site.put(BOB, path, answered(seen, BOB, "DECLINED"), [412], If_Match=etag)

    site.put(ALICE, original, event("a", ALICE, BOB, CYD, start="20900103T100000"))
    moved = site.sees(CYD, "a", "20900103")[1]
    site.create(CYD, answered(seen, CYD, "ACCEPTED"), status=[409])
    site.dav(CYD, "MKCALENDAR", f"/dav/calendars/{CYD}/work/")
    site.put(CYD, f"/dav/calendars/{CYD}/work/a.ics", answered(moved, CYD, "ACCEPTED"))
    assert site.copy(CYD, "a") == (None, None) and site.sees(ALICE, "a", "ACCEPTED.*cyd")


def whoever_writes_in_a_group_calendar_schedules_in_their_own_name(site):
    site.run(f"group add desk@example.org {ALICE} {BOB} --calendar")
    for uid, organizer in ("own", BOB), ("group", "desk@example.org"):
        of_alice, of_bob = (f"/dav/calendars/{user}/desk@example.org~calendar/{uid}.ics" for user in (ALICE, BOB))
        site.put(BOB, of_bob, event(uid, organizer, CYD, FAY))
        site.answer(CYD, uid, "ACCEPTED")
        assert site.left() == [(BOB, "Invitation")]
        text = unfolded(site.dav(ALICE, "GET", of_alice).text)
        assert "ACCEPTED" in attendee(text, CYD)

        site.put(ALICE, of_alice, text.replace("T100000", "T150000"))
        assert site.left() == [(ALICE, "Updated")] and site.sees(CYD, uid, "T150000")
        site.dav(ALICE, "DELETE", of_alice)
        assert site.left() == [(ALICE, "Cancelled")] and site.sees(CYD, uid, "CANCELLED")

    site.put(BOB, of_bob.replace(uid, "member"), event("member", BOB, ALICE))
    site.sees(ALICE, "member")
    for row, answer in zip(site.run(f"event list {ALICE} --start 2090-01-01"), ["accepted", "tentative"], strict=True):
        assert site.run(f"event answer {ALICE} {row['id']} {answer}")["reply_sent"]

    site.put(ALICE, of_alice, event("posing", BOB, FAY, more="CLASS:PRIVATE"))
    assert site.left() == []
    assert "Café" in site.dav(ALICE, "GET", of_alice).text and "Café" not in site.dav(BOB, "GET", of_bob).text


def nobody_cancels_the_private_meeting_of_a_colleague(site):
    site.run(f"group add desk@example.org {ALICE} {BOB} --calendar")
    of_alice, of_bob = (f"/dav/calendars/{user}/desk@example.org~calendar/a.ics" for user in (ALICE, BOB))
    site.put(BOB, of_bob, event("a", BOB, CYD, more="CLASS:PRIVATE"))
    site.sees(CYD, "a")

    assert site.dav(ALICE, "DELETE", of_alice).status == 403
    mail = email.message.EmailMessage()
    mail["From"], mail["To"] = ALICE, CYD
    mail.set_content(event("a", BOB, CYD, more="SEQUENCE:4", method="CANCEL"), "calendar")
    with smtplib.SMTP("127.0.0.1", site.ports["submission"]) as smtp:
        smtp.starttls()
        smtp.login(ALICE, PASSWORD)
        smtp.send_message(mail)
    site.settle()
    assert "CANCELLED" not in site.copy(CYD, "a")[1]


def a_group_is_invited_once(site):
    site.run(f"group add staff@example.org {ALICE} {BOB} {CYD}")
    path = site.create(ALICE, event("a", ALICE, "staff@example.org", BOB))
    site.answer(CYD, "a", "ACCEPTED")
    site.sees(BOB, "a", "ACCEPTED.*cyd")
    site.settle()

    # A phone still has the group.
    site.put(ALICE, path, event("a", ALICE, "staff@example.org", BOB))
    site.settle()
    assert site.sees(ALICE, "a", "ACCEPTED.*cyd") and [len(site.subjects(name)) for name in ("alice", "bob", "cyd")] == [1, 1, 1]

    site.send(FAY, "hello")
    assert "invitation was entered" in site.receive(FAY, ALICE, request("outside", 0, "staff@example.org"))


def an_answer_about_the_past_is_not_reported_as_sent(site):
    site.receive(FAY, ALICE, event("a", FAY, ALICE, start="20190102T100000", method="REQUEST"))
    assert not in_app(site, "answer", status="accepted")["isSent"]
    [row] = site.run(f"event list {ALICE} --start 2019-01-01")
    assert site.run(f"event answer {ALICE} {row['id']} declined")["reply_sent"] is False and site.left() == []


CHECKS = [
    a_stranger_changes_nothing_until_the_user_enters_it,
    only_an_undisputed_sender_is_followed,
    an_unproven_invitation_disputes_a_stranger,
    a_forwarder_gains_no_say,
    a_reply_reaches_only_the_organizer_and_can_be_changed,
    a_group_reveals_no_outside_address_and_multiplies_no_text,
    an_invitation_through_a_list_is_followed,
    assistants_and_aliases_answer,
    an_early_answer_overwrites_nothing,
    whoever_writes_in_a_group_calendar_schedules_in_their_own_name,
    nobody_cancels_the_private_meeting_of_a_colleague,
    a_group_is_invited_once,
    an_answer_about_the_past_is_not_reported_as_sent,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
