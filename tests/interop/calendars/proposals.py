#!/usr/bin/env python3
"""Proposals of another time, and messages that the user enters by hand: tests/interop/calendars/proposals.py PROGRAM [CHECK...]"""

import email
import email.policy
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from invitations import RELAY, in_app, request
from jmap import MethodError
from lib.calendar_site import ALICE, BOB, CYD, run_each_on_a_new_site
from scheduling import EVE, FAY, attendee, event, unfolded

GUS = "gus@far.test"
WEEKLY = "RRULE:FREQ=WEEKLY;COUNT=4"
SECOND = "RECURRENCE-ID;TZID=Europe/Berlin:20900109T100000"
NOON = {"proposedStart": "2090-01-02T11:00:00Z", "proposedEnd": "2090-01-02T12:00:00Z"}


def newest(site, user, method, **arguments):
    site.settle()
    client = site.jmap(user)
    mail = client.call("Email/query", sort=[{"property": "receivedAt", "isAscending": False}])["ids"][0]
    return client.call(f"Email/{method}", id=mail, **arguments)


def card(site, user=ALICE):
    return newest(site, user, "getInvitation")["invitation"]


def mailed(site):
    """The only mail that has left since the last call, and its calendar."""
    site.settle()
    [taken], site.mx.taken = site.mx.taken, []
    mail = email.message_from_bytes(taken.text, policy=email.policy.default)
    [part] = (it for it in mail.walk() if it.get_content_type() == "text/calendar")
    assert f"METHOD:{part.get_param('method')}" in part.get_content().splitlines()
    return mail, unfolded(part.get_content())


def counter(uid, *attendees, start="20900102T120000", more=""):
    return event(uid, ALICE, *attendees, start=start, more=more, method="COUNTER")


def cancel(uid, *attendees, more=""):
    return event(uid, FAY, *attendees, more=f"SEQUENCE:6 {more}", method="CANCEL")


def moved(uid, organizer=FAY, sequence=6):
    return event(uid, organizer, ALICE, start="20900102T150000", more=f"SEQUENCE:{sequence}", method="REQUEST")


def the_answer_in_a_proposal_is_entered(site):
    original = "X-MS-OLK-ORIGINALSTART;TZID=Europe/Berlin:20900102T100000 X-MS-OLK-ORIGINALEND;TZID=Europe/Berlin:20900102T110000"
    forms = {
        "google": (counter("google", (FAY, "TENTATIVE;X-RESPONSE-COMMENT=Later")), "TENTATIVE"),
        "outlook": (counter("outlook", (FAY, "DECLINED"), more=f"{original} COMMENT;LANGUAGE=en-US:Later\\n"), "DECLINED"),
        # RFC 5546 §4.2.4 lists all attendees, and has no answer.
        "rfc": (counter("rfc", (EVE, "DECLINED"), FAY, more="COMMENT:Later"), "ACCEPTED"),
    }
    for uid, (message, answer) in forms.items():
        site.create(ALICE, event(uid, ALICE, (FAY, "ACCEPTED"), EVE))
        assert "proposal was entered" in site.receive(FAY, ALICE, message)
        text = site.copy(ALICE, uid)[1]
        assert answer in attendee(text, FAY) and "NEEDS-ACTION" in attendee(text, EVE) and "20900102T100000" in text, text
        shown = card(site)
        assert (shown["kind"], shown["calendar"], shown["proposal"], shown["comment"]) == ("counter", "entered", "open", "Later"), shown
        assert (shown["start"], shown["stored"]["start"]) == ("2090-01-02T11:00:00Z", "2090-01-02T09:00:00Z")

    site.receive(FAY, ALICE, event("rfc", ALICE, (FAY, "ACCEPTED"), method="REPLY"))
    assert "PROPOSED" not in site.copy(ALICE, "rfc")[1]

    site.receive(GUS, ALICE, counter("rfc", (FAY, "DECLINED")))
    assert card(site)["obstacle"] == "otherSender" and "ACCEPTED" in attendee(site.copy(ALICE, "rfc")[1], FAY)


def a_doubtful_proposal_comes_with_a_warning(site):
    unproven = "fay@no-spf.example"
    site.create(ALICE, event("a", ALICE, (unproven, "TENTATIVE")))
    site.receive(unproven, ALICE, counter("a", (unproven, "TENTATIVE")))
    assert (card(site)["calendar"], card(site)["obstacle"], card(site)["proposal"]) == ("notEntered", "unconfirmed", "open"), card(site)

    site.create(ALICE, event("b", ALICE, FAY))
    site.receive(GUS, ALICE, counter("b", (GUS, "TENTATIVE")))
    assert (card(site)["obstacle"], card(site)["proposal"]) == ("otherSender", None), card(site)
    for method in "acceptProposal", "declineProposal":
        try:
            newest(site, ALICE, method)
        except MethodError as refusal:
            assert "not from an attendee" in refusal.error["description"], refusal.error
        else:
            raise AssertionError(f"{method} took the proposal of somebody who is not invited")
    assert "T100000" in site.copy(ALICE, "b")[1]

    assert in_app(site, "enter")["invitation"]["proposal"] == "open"
    assert newest(site, ALICE, "acceptProposal")["invitation"]["proposal"] == "accepted"


def the_organizer_declines_or_moves_one_instance(site):
    site.create(ALICE, event("a", ALICE, FAY, more=WEEKLY))
    site.left()
    site.receive(FAY, ALICE, counter("a", (FAY, "TENTATIVE"), start="20900109T150000", more=f"{SECOND} LOCATION:Bar"))

    declined = newest(site, ALICE, "declineProposal", comment="No room")
    assert declined["isSent"] and declined["invitation"]["proposal"] == "declined"
    mail, text = mailed(site)
    assert mail["Subject"] == "Proposal declined: Café a" and "No room" in mail.get_body(["plain"]).get_content()
    assert "METHOD:DECLINECOUNTER" in text and SECOND in text and "X-PROPOSED" not in text, text

    assert newest(site, ALICE, "acceptProposal")["invitation"]["proposal"] == "accepted"
    text = mailed(site)[1]
    assert "METHOD:REQUEST" in text and "DTSTART;TZID=Europe/Berlin:20900109T150000" in text and "Bar" not in text, text
    starts = [row["start"][5:13] for row in site.run(f"event list {ALICE} --start 2090-01-01")]
    assert starts == ["01-02T09", "01-09T14", "01-16T09", "01-23T09"] and "PROPOSED" not in site.copy(ALICE, "a")[1]

    site.receive(FAY, ALICE, counter("a", (FAY, "TENTATIVE"), more=WEEKLY))
    assert card(site)["proposal"] == "forSeries"


def a_proposal_leaves_as_outlook_writes_it(site):
    site.receive(FAY, ALICE, request("a", 0, ALICE, EVE))
    backwards = NOON | {"proposedEnd": "2090-01-02T10:00:00Z"}
    assert "ends before" in str(in_app(site, "answer", status="tentative", **backwards))
    assert "two days" in str(in_app(site, "answer", status="tentative", proposedStart="2090-01-02"))

    assert in_app(site, "answer", status="tentative", comment="Noon?", **NOON)["isSent"]
    mail, text = mailed(site)
    assert mail["Subject"] == "New time proposed: Café a" and "12:00 to 13:00" in mail.get_body(["plain"]).get_content()
    for line in "METHOD:COUNTER", "DTSTART;TZID=Europe/Berlin:20900102T120000", "X-MS-OLK-ORIGINALSTART;TZID=Europe/Berlin:20900102T100000":
        assert line in text, text
    assert "TENTATIVE" in attendee(text, ALICE) and "COMMENT:Noon?" in text and EVE not in text and "X-PROPOSED" not in text
    assert "20900102T100000" in site.copy(ALICE, "a")[1]

    # A refusal needs no time, and only the organizer can send it.
    refusal = re.sub(r"(DTSTART|DURATION).*\n", "", request("a", 0, method="DECLINECOUNTER"))
    assert "not the organizer" in site.receive(EVE, ALICE, refusal)
    assert not card(site)["ownProposal"]["isDeclined"]
    assert "refusal of the proposal was entered" in site.receive(FAY, ALICE, refusal)
    assert (card(site)["kind"], card(site)["ownProposal"]["isDeclined"]) == ("declinecounter", True)

    site.receive(FAY, ALICE, event("b", FAY, ALICE, more="X-MICROSOFT-DISALLOW-COUNTER:TRUE", method="REQUEST"))
    assert not card(site)["canPropose"] and "does not allow" in str(in_app(site, "answer", status="tentative", **NOON))


def colleagues_agree_on_another_time(site):
    site.create(ALICE, event("a", ALICE, BOB, CYD, more=WEEKLY))
    site.sees(BOB, "a")
    row = site.run(f"event list {BOB} --start 2090-01-01")[1]
    instance = f"{BOB} {row['id']} --instance {row['instance']}"
    propose = f"event answer {instance} tentative --proposed-start 2090-01-09T14:00Z --proposed-end 2090-01-09T15:00Z"

    assert site.run(propose)["reply_sent"]
    newest(site, ALICE, "declineProposal")
    assert card(site, BOB)["calendar"] == "entered" and site.run(f"event show {instance}")["proposal"]["declined"]
    assert "PROPOSED" not in site.copy(CYD, "a")[1]

    assert site.run(propose)["reply_sent"]
    assert card(site)["proposal"] == "open"
    newest(site, ALICE, "acceptProposal")
    site.settle()
    for user in ALICE, BOB, CYD:
        assert site.run(f"event list {user} --start 2090-01-01")[1]["start"].startswith("2090-01-09T14"), user
    assert site.run(f"event show {instance}")["proposal"] is None


def each_obstacle_is_named_and_can_be_overruled(site):
    unproven = "fay@no-spf.example"
    cases = [
        # The obstacle, the first organizer, the sender, the message, and what the copy has afterwards.
        ("unconfirmed", unproven, unproven, moved("unconfirmed", unproven), "T150000"),
        ("otherSender", FAY, RELAY, moved("otherSender"), "T150000"),
        ("newOrganizer", FAY, GUS, moved("newOrganizer", GUS), f"mailto:{GUS}"),
        ("notNewer", FAY, FAY, moved("notNewer", sequence=2), "T150000"),
        ("notInvited", FAY, FAY, cancel("notInvited", EVE), "STATUS:CANCELLED"),
        ("range", FAY, FAY, cancel("range", ALICE, more=SECOND.replace(";", ";RANGE=THISANDFUTURE;")), "COUNT=1|UNTIL"),
    ]
    for obstacle, organizer, sender, message, after in cases:
        site.create(ALICE, event(obstacle, organizer, ALICE, more=f"SEQUENCE:5 {WEEKLY}"))
        before = site.copy(ALICE, obstacle)
        assert "was not changed" in site.receive(sender, ALICE, message) and site.copy(ALICE, obstacle) == before
        assert (card(site)["obstacle"], card(site)["canEnter"]) == (obstacle, True), card(site)
        assert in_app(site, "enter")["invitation"]["calendar"] == "entered", obstacle
        site.sees(ALICE, obstacle, after)

    assert site.left() == []
    assert "update was entered" in site.receive(FAY, ALICE, request("notNewer", 3))
    assert "update was entered" in site.receive(RELAY, ALICE, request("otherSender", 7))
    assert "update was entered" in site.receive(GUS, ALICE, request("newOrganizer", 7).replace(FAY, GUS))
    assert "was not changed" in site.receive(GUS, ALICE, request("otherSender", 8).replace(FAY, GUS))


def a_new_invitation_says_why_it_waits(site):
    for obstacle, sender, invited in ("unknownSender", FAY, ALICE), ("otherSender", RELAY, ALICE), ("notInvited", FAY, "all@lists.test"):
        site.receive(sender, ALICE, request(obstacle, 0, invited))
        assert (card(site)["calendar"], card(site)["obstacle"]) == ("absent", obstacle)
        assert in_app(site, "enter")["invitation"]["calendar"] == "entered"
        assert "update was entered" in site.receive(sender, ALICE, request(obstacle, 1, invited))
    assert site.left() == []


def an_answer_follows_a_new_organizer_but_no_stranger_unwarned(site):
    group = "abc@group.calendar.far.test"
    site.send(FAY, "hello")
    site.receive(FAY, ALICE, request("a", 0, ALICE, GUS))
    site.left()

    # Google names the calendar to which the organizer has moved the meeting.
    assert "update was entered" in site.receive(FAY, ALICE, request("a", 1, ALICE, GUS).replace(FAY, group))

    site.receive(GUS, ALICE, request("a", 2).replace(FAY, GUS))
    assert card(site)["obstacle"] == "newOrganizer"
    assert in_app(site, "answer", status="accepted")["isSent"] and mailed(site)[0]["To"] == GUS

    site.receive(EVE, ALICE, request("a", 9).replace(FAY, EVE))
    assert "nothing was answered" in str(in_app(site, "answer", status="accepted"))
    assert "T120000" in site.copy(ALICE, "a")[1] and site.left() == []
    assert in_app(site, "answer", status="accepted", overrule=True)["isSent"] and mailed(site)[0]["To"] == EVE

    # The user has been fooled, and goes back to the real organizer's mail.
    assert in_app(site, "enter", mail=1)["invitation"]["calendar"] == "entered"
    assert "was not changed" in site.receive(EVE, ALICE, request("a", 8).replace(FAY, EVE))
    assert "update was entered" in site.receive(GUS, ALICE, request("a", 3).replace(FAY, GUS))


def only_the_organizer_changes_an_own_meeting_unless_it_is_taken_over(site):
    site.create(ALICE, event("a", ALICE, FAY))
    site.left()
    site.receive(FAY, ALICE, request("a", 1, EVE).replace(FAY, ALICE))
    assert (card(site)["obstacle"], card(site)["canEnter"]) == ("ownMeeting", False)

    site.receive(FAY, ALICE, request("a", 1))
    assert card(site)["obstacle"] == "newOrganizer" and "nothing was answered" in str(in_app(site, "answer", status="accepted"))
    in_app(site, "enter")
    assert f"ORGANIZER:mailto:{FAY}" in site.copy(ALICE, "a")[1] and site.left() == []


CHECKS = [
    the_answer_in_a_proposal_is_entered,
    a_doubtful_proposal_comes_with_a_warning,
    the_organizer_declines_or_moves_one_instance,
    a_proposal_leaves_as_outlook_writes_it,
    colleagues_agree_on_another_time,
    each_obstacle_is_named_and_can_be_overruled,
    a_new_invitation_says_why_it_waits,
    an_answer_follows_a_new_organizer_but_no_stranger_unwarned,
    only_the_organizer_changes_an_own_meeting_unless_it_is_taken_over,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
