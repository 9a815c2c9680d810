#!/usr/bin/env python3
"""What the server remembers of a meeting apart from its copies: tests/interop/calendars/meeting_record.py PROGRAM [CHECK...]"""

import email
import email.policy
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from invitations import in_app
from lib.calendar_site import ALICE, BOB, CYD, run_each_on_a_new_site
from proposals import NOON, card, mailed
from scheduling import EVE, FAY, answered, attendee, event, unfolded

NEW = "new.name@example.org"


def left(site):
    """The method, SEQUENCE and ORGANIZER of each message that has left since the last call."""
    site.settle()
    mails, site.mx.taken = site.mx.taken, []
    found = []
    for mail in mails:
        parts = email.message_from_bytes(mail.text, policy=email.policy.default).walk()
        text = unfolded(next(part for part in parts if part.get_content_type() == "text/calendar").get_content())
        sequence = re.search(r"SEQUENCE:(\d+)", text)
        found.append((re.search(r"METHOD:(\w+)", text)[1], int(sequence[1]) if sequence else 0, re.search(r"ORGANIZER.*:(\S+)", text)[1]))
    return found


def from_fay(uid, sequence, to=ALICE, method="REQUEST"):
    """Each version is an hour later."""
    return event(uid, FAY, to, start=f"20900102T1{sequence}0000", more=f"SEQUENCE:{sequence}", method=method)


def change(site, user, uid, old, new):
    path, text = site.copy(user, uid)
    assert old in text, text
    site.put(user, path, text.replace(old, new))
    site.settle()


def delete(site, user, uid):
    """Returns the path and the text that Undo stores again."""
    path, text = site.copy(user, uid)
    assert site.dav(user, "DELETE", path).status == 204
    site.settle()
    return path, text


def import_event(site, user, text):
    """An imported meeting has no record, like one of an earlier release."""
    file = site.directory / "meeting.ics"
    file.write_text(text, newline="")
    site.run(f"collection import file {user} Calendar {file}")


def the_organizer_undoes_a_deletion(site):
    site.create(ALICE, event("a", ALICE, BOB, CYD, FAY))
    site.answer(BOB, "a", "ACCEPTED")
    site.sees(ALICE, "a", "ACCEPTED")
    path, text = delete(site, ALICE, "a")
    delete(site, CYD, "a")

    site.restart()
    site.put(ALICE, path, text)
    assert left(site) == [("REQUEST", 0, ALICE), ("CANCEL", 1, ALICE), ("REQUEST", 2, ALICE)]
    for user in ALICE, BOB, CYD:
        copy = site.copy(user, "a")[1]
        assert "CANCELLED" not in copy and "NEEDS-ACTION" in attendee(copy, BOB), copy


def the_sequence_outlives_a_calendar_and_an_import(site):
    work = f"/dav/calendars/{ALICE}/work/"
    site.dav(ALICE, "MKCALENDAR", work)
    site.put(ALICE, work + "a.ics", event("a", ALICE, FAY, more="SEQUENCE:5"))
    assert site.dav(ALICE, "DELETE", work).status == 204

    import_event(site, ALICE, event("a", ALICE, FAY))
    assert left(site) == [("REQUEST", 5, ALICE)]
    change(site, ALICE, "a", "Café", "Tea")
    assert left(site) == [("REQUEST", 6, ALICE)]


def an_attendee_undoes_a_deletion(site):
    site.create(ALICE, event("a", ALICE, BOB))
    site.settle()
    for answer in "NEEDS-ACTION", "TENTATIVE", "ACCEPTED":
        site.answer(BOB, "a", answer)
        path, text = delete(site, BOB, "a")
        assert "DECLINED" in attendee(site.copy(ALICE, "a")[1], BOB)
        site.put(BOB, path, text)
        site.settle()
        assert answer in attendee(site.copy(ALICE, "a")[1], BOB)


def each_reply_is_stamped_after_the_last(site):
    def stamp():
        return re.search(r"DTSTAMP:(\w+)", mailed(site)[1])[1]

    site.send(FAY, "hello")
    site.receive(FAY, ALICE, from_fay("a", 0))
    site.left()
    site.restart(later="+600")
    site.answer(ALICE, "a", "ACCEPTED")
    stamps = [stamp()]

    # With the clock set back, every later step is as quick as within one second.
    site.restart()
    path, text = delete(site, ALICE, "a")
    stamps.append(stamp())
    site.receive(FAY, ALICE, from_fay("a", 0).replace("20250101", "20250102"))
    site.put(ALICE, path, text)
    stamps.append(stamp())

    delete(site, ALICE, "a")
    stamps.append(stamp())
    in_app(site, "answer", status="tentative")
    stamps.append(stamp())
    assert stamps == sorted(set(stamps)), stamps


def an_answer_outlives_its_calendar(site):
    site.send(FAY, "hello")
    site.create(BOB, event("colleague", BOB, ALICE))
    for uid in "outside", "moved", "unanswered":
        site.receive(FAY, ALICE, from_fay(uid, 0))
    for uid in "colleague", "outside", "moved":
        site.answer(ALICE, uid, "ACCEPTED")
    site.sees(BOB, "colleague", "ACCEPTED")
    site.run(f"collection add {ALICE} calendar Work")
    site.run(f"collection change {ALICE} Work --default")
    site.run(f"collection delete {ALICE} Calendar")

    change(site, BOB, "colleague", "Café", "Tea")
    for uid, sequence in ("outside", 0), ("moved", 1), ("unanswered", 0):
        site.receive(FAY, ALICE, answered(from_fay(uid, sequence), ALICE, "ACCEPTED").replace("20250101", "20250102"))
    events = site.jmap(ALICE).call("CalendarEvent/get")["list"]
    people = {it["uid"]: it["participants"].values() for it in events}
    answers = {uid: next(it for it in people[uid] if ALICE in str(it)).get("participationStatus", "needs-action") for uid in people}
    assert answers == {"colleague": "accepted", "outside": "accepted", "moved": "needs-action", "unanswered": "needs-action"}, events


def an_answer_leaves_out_what_is_personal(site):
    site.send(FAY, "hello")
    site.receive(FAY, ALICE, from_fay("a", 0))
    personal = ["CLASS:PRIVATE", "COLOR:red", "CATEGORIES:Dull", "TRANSP:TRANSPARENT", "X-APPLE-TRAVEL-DURATION:PT1H"]
    change(site, ALICE, "a", "END:VEVENT", "\r\n".join([*personal, "END:VEVENT"]))
    site.left()

    for method, proposal in ("REPLY", {}), ("COUNTER", NOON):
        in_app(site, "answer", status="tentative", **proposal)
        text = mailed(site)[1]
        assert f"METHOD:{method}" in text and not any(line in text for line in personal), text
    assert all(line in site.copy(ALICE, "a")[1] for line in personal)


def only_the_organizer_revives_a_cancelled_meeting(site):
    site.send(FAY, "hello")
    for uid, is_deleted_first in ("tidied", False), ("declined", True):
        site.receive(FAY, ALICE, from_fay(uid, 0))
        if is_deleted_first:
            delete(site, ALICE, uid)
        site.receive(FAY, ALICE, from_fay(uid, 2, method="CANCEL"))
        if not is_deleted_first:
            delete(site, ALICE, uid)

        for late in range(3):
            assert "older than" in site.receive(FAY, ALICE, from_fay(uid, late)), (uid, late)
        assert "invitation was entered" in site.receive(FAY, ALICE, from_fay(uid, 3))


def a_cancellation_overtakes_its_invitation(site):
    site.send(FAY, "hello")
    site.send(EVE, "hello")
    site.receive(FAY, ALICE, from_fay("a", 1, method="CANCEL"))
    site.receive(EVE, ALICE, from_fay("a", 9, method="CANCEL").replace(FAY, EVE))
    site.restart()
    assert "older than" in site.receive(FAY, ALICE, from_fay("a", 0)) and site.copy(ALICE, "a") == (None, None)
    assert "invitation was entered" in site.receive(FAY, ALICE, from_fay("a", 2))

    # Nobody else can shut out an invitation.
    for uid, organizer in ("named", f":mailto:{FAY}"), ("own", f":mailto:{EVE}"), ("claimed", f';SENT-BY="mailto:{EVE}":mailto:{FAY}'):
        site.receive(EVE, ALICE, from_fay(uid, 9, method="CANCEL").replace(f":mailto:{FAY}", organizer))
        assert "invitation was entered" in site.receive(FAY, ALICE, from_fay(uid, 0)), uid

    # A stranger's cancellation leaves no record.
    site.receive(FAY, BOB, from_fay("b", 1, BOB, "CANCEL"))
    assert "not in the contacts" in site.receive(FAY, BOB, from_fay("b", 0, BOB))


def a_deleted_meeting_stays_its_organizers(site):
    site.send(FAY, "hello")
    site.send(EVE, "hello")
    site.receive(FAY, ALICE, from_fay("a", 0))
    delete(site, ALICE, "a")
    site.create(ALICE, event("own", ALICE, EVE))
    delete(site, ALICE, "own")

    own, claimed = f":mailto:{EVE}", f';SENT-BY="mailto:{EVE}":mailto:{FAY}'
    for uid, organizer, obstacle in ("a", own, "newOrganizer"), ("a", claimed, "otherSender"), ("own", own, "newOrganizer"):
        assert "was not its organizer" in site.receive(EVE, ALICE, from_fay(uid, 9).replace(f":mailto:{FAY}", organizer))
        assert card(site)["obstacle"] == obstacle and site.copy(ALICE, uid) == (None, None)

    assert in_app(site, "enter")["invitation"]["calendar"] == "entered"
    assert "invitation was entered" in site.receive(FAY, ALICE, from_fay("a", 1))


def a_confirmed_takeover_ends_the_former_organizers_say(site):
    site.send(FAY, "hello")
    site.receive(FAY, ALICE, from_fay("a", 0))
    site.receive(EVE, ALICE, from_fay("a", 1).replace(FAY, EVE))
    in_app(site, "enter")

    for method in "REQUEST", "CANCEL":
        for organizer in FAY, EVE:
            message = from_fay("a", 5, method=method).replace(FAY, organizer)
            assert "was not changed" in site.receive(FAY, ALICE, message), message
    assert "update was entered" in site.receive(EVE, ALICE, from_fay("a", 2).replace(FAY, EVE))

    # An organizer who moves the meeting to another calendar goes on sending its updates.
    site.receive(FAY, ALICE, from_fay("moved", 0))
    for sequence in 1, 2:
        assert "update was entered" in site.receive(FAY, ALICE, from_fay("moved", sequence).replace(FAY, "abc@group.calendar.far.test"))


def the_sequence_stays_an_integer(site):
    largest = 2**31 - 1
    site.create(ALICE, event("a", ALICE, BOB, FAY, more=f"SEQUENCE:{largest}"))
    site.settle()
    change(site, ALICE, "a", "T100000", "T150000")
    assert "T150000" in site.copy(BOB, "a")[1]

    client = site.jmap(ALICE)
    [found] = client.call("CalendarEvent/get")["list"]
    assert client.call("CalendarEvent/set", update={found["id"]: {"title": "Tea"}}, sendSchedulingMessages=True).get("updated")
    site.sees(BOB, "a", "Tea")

    path, text = delete(site, ALICE, "a")
    assert "CANCELLED" in site.copy(BOB, "a")[1]
    site.put(ALICE, path, text)
    assert [sequence for _, sequence, _ in left(site)] == [largest] * 5
    assert "CANCELLED" not in site.copy(BOB, "a")[1]


def a_client_that_counts_its_saves_shuts_out_no_update(site):
    site.send(FAY, "hello")
    site.receive(FAY, ALICE, from_fay("a", 0))
    change(site, ALICE, "a", "ORGANIZER", "X-MOZ-LASTACK:20270101T000000Z\r\nORGANIZER;SCHEDULE-AGENT=CLIENT")
    change(site, ALICE, "a", "SEQUENCE:0", "SEQUENCE:5")
    assert "update was entered" in site.receive(FAY, ALICE, from_fay("a", 1))

    path, text = delete(site, ALICE, "a")
    site.put(ALICE, path, text.replace("SEQUENCE:1", "SEQUENCE:7"))
    assert "not newer" in site.receive(FAY, ALICE, from_fay("a", 0))
    assert "cancellation was entered" in site.receive(FAY, ALICE, from_fay("a", 2, method="CANCEL"))
    assert "X-MOZ-LASTACK" in site.copy(ALICE, "a")[1]


def a_meeting_follows_its_renamed_organizer(site):
    site.create(ALICE, event("a", ALICE, BOB, FAY))
    stale = site.copy(ALICE, "a")[1]
    left(site)
    site.run(f"account rename {ALICE} {NEW}")
    site.add("alice")
    path, _ = site.sees(NEW, "a", f"ORGANIZER.*:{NEW}")
    assert left(site) == []

    site.answer(BOB, "a", "ACCEPTED")
    site.sees(NEW, "a", "ACCEPTED")
    assert "renamed account" in site.receive(FAY, ALICE, event("a", ALICE, (FAY, "TENTATIVE"), method="REPLY"))
    assert "TENTATIVE" in site.copy(NEW, "a")[1] and len(site.subjects("alice")) == 1

    # A client that has not synchronised still has the former address.
    site.put(NEW, path, answered(stale, BOB, "ACCEPTED").replace("Café", "Tea"))
    assert left(site) == [("REQUEST", 1, NEW)]
    assert "ACCEPTED" in attendee(site.sees(BOB, "a", "Tea")[1], BOB)

    # The next holder of the address has no say.
    site.create(ALICE, event("a", ALICE, BOB, more="SEQUENCE:9"))
    site.settle()
    assert "Tea" in site.copy(BOB, "a")[1]


def a_meeting_follows_its_renamed_attendee(site):
    site.send(FAY, "hello", "bob", "bob")
    site.create(ALICE, event("colleague", ALICE, BOB))
    site.answer(BOB, "colleague", "ACCEPTED")
    site.sees(ALICE, "colleague", "ACCEPTED")
    site.receive(FAY, BOB, from_fay("outside", 0, BOB))
    site.run(f"account rename {BOB} {NEW}")
    site.add("bob")
    site.send(FAY, "again", "bob", "bob")

    change(site, ALICE, "colleague", "Café", "Tea")
    assert "ACCEPTED" in attendee(site.sees(NEW, "colleague", "Tea")[1], NEW)
    assert site.subjects("bob") == []

    for sequence in 1, 2:
        assert "renamed account" in site.receive(FAY, BOB, from_fay("outside", sequence, BOB))
        assert f"T1{sequence}0000" in site.copy(NEW, "outside")[1] and site.copy(BOB, "outside") == (None, None)
    site.left()
    site.answer(NEW, "outside", "ACCEPTED")
    assert site.left() == [(NEW, "Accepted")]

    # The organizer can still invite the next holder on purpose.
    change(site, ALICE, "colleague", "END:VEVENT", f"ATTENDEE:mailto:{BOB}\r\nEND:VEVENT")
    change(site, ALICE, "colleague", "Tea", "Lunch")
    assert all("Lunch" in site.copy(user, "colleague")[1] for user in (BOB, NEW))


def both_holders_of_an_address_are_invited_at_once(site):
    site.create(ALICE, event("a", ALICE, BOB))
    site.answer(BOB, "a", "ACCEPTED")
    site.sees(ALICE, "a", "ACCEPTED")
    site.run(f"account rename {BOB} {NEW}")
    site.add("bob")

    change(site, ALICE, "a", "END:VEVENT", f"ATTENDEE:mailto:{NEW}\r\nEND:VEVENT")
    text = site.copy(ALICE, "a")[1]
    assert "NEEDS-ACTION" in attendee(text, BOB) and "ACCEPTED" in attendee(text, NEW), text
    assert "NEEDS-ACTION" in attendee(site.copy(BOB, "a")[1], BOB)


def a_meeting_without_a_record_follows_when_the_alias_goes(site):
    for user in ALICE, BOB:
        import_event(site, user, event("a", ALICE, BOB))
    site.run(f"account rename {BOB} {NEW} --keep-alias")
    site.run(f"alias delete {BOB}")
    site.add("bob")

    site.sees(NEW, "a", f"mailto:{NEW}")
    change(site, ALICE, "a", "Café", "Tea")
    assert "Tea" in site.copy(NEW, "a")[1] and site.subjects("bob") == []


def an_alias_stands_for_whoever_has_it(site):
    site.run(f"alias add sales@example.org {BOB}")
    site.create(ALICE, event("a", ALICE, "sales@example.org"))
    site.settle()
    site.run("alias delete sales@example.org")
    site.run(f"alias add sales@example.org {CYD}")
    change(site, ALICE, "a", "Café", "Tea")
    assert "Tea" in site.copy(CYD, "a")[1]


def plan_with_bob(site):
    """Bob organizes one meeting, and is a guest of Alice and of Fay."""
    site.create(BOB, event("own", BOB, ALICE))
    site.create(ALICE, event("guest", ALICE, BOB, CYD))
    site.send(FAY, "hello", "bob", "bob")
    site.receive(FAY, BOB, from_fay("outside", 0, BOB))
    site.settle()


def the_next_holder_inherits_no_meeting_of_a_deleted_account(site):
    plan_with_bob(site)
    import_event(site, ALICE, event("imported", ALICE, BOB))
    site.run(f"account delete {BOB}")
    site.add("bob")

    site.answer(ALICE, "own", "DECLINED")
    for uid in "guest", "imported", "guest":
        change(site, ALICE, uid, "SUMMARY:", "SUMMARY:New ")
        assert "SCHEDULE-STATUS=3.7" in attendee(site.copy(ALICE, uid)[1], BOB)
    assert site.subjects("bob") == [] and "New New" in site.copy(CYD, "guest")[1]

    site.send(FAY, "again", "bob", "bob")
    assert "deleted account" in site.receive(FAY, BOB, from_fay("outside", 1, BOB))
    assert site.copy(BOB, "outside") == (None, None)

    # Knowing a UID gives no say, and shows nobody's answer.
    site.create(BOB, event("own", BOB, ALICE, start="20900102T160000", more="SEQUENCE:9"))
    delete(site, BOB, "own")
    assert not re.search("T160000|CANCELLED", site.copy(ALICE, "own")[1])
    site.create(BOB, event("guest", ALICE, (BOB, "DECLINED"), CYD))
    site.answer(CYD, "guest", "ACCEPTED")
    assert "DECLINED" not in site.sees(ALICE, "guest", "ACCEPTED")[1]
    site.settle()
    assert "ACCEPTED" not in site.copy(BOB, "guest")[1]

    # The organizer invites the next holder by removing the address and adding it again.
    change(site, ALICE, "imported", attendee(site.copy(ALICE, "imported")[1], BOB), "COMMENT:removed")
    assert not any("imported" in subject for subject in site.subjects("bob"))
    change(site, ALICE, "imported", "END:VEVENT", f"ATTENDEE:mailto:{BOB}\r\nEND:VEVENT")
    site.answer(BOB, "imported", "ACCEPTED")
    site.sees(ALICE, "imported", "ACCEPTED")


def an_account_that_was_renamed_and_deleted_leaves_no_meeting(site):
    plan_with_bob(site)
    site.run(f"account rename {BOB} {NEW}")
    site.run(f"account delete {NEW}")
    site.add("bob")
    change(site, ALICE, "guest", "Café", "Tea")
    site.answer(ALICE, "own", "DECLINED")
    site.settle()
    assert site.subjects("bob") == []


def is_back_in_the_meetings(site, bob):
    change(site, ALICE, "guest", "Tea", "Lunch")
    assert "Lunch" in site.copy(bob, "guest")[1]
    assert "SCHEDULE-STATUS=3.7" not in site.copy(ALICE, "guest")[1]
    site.answer(ALICE, "own", "ACCEPTED")
    site.sees(bob, "own", "ACCEPTED")
    change(site, bob, "own", "Café", "Dinner")
    assert "Dinner" in site.copy(ALICE, "own")[1]


def an_undeleted_account_has_its_meetings_again(site):
    plan_with_bob(site)
    site.run(f"account delete {BOB}")
    change(site, ALICE, "guest", "Café", "Tea")
    site.run(f"account undelete {BOB}")
    is_back_in_the_meetings(site, BOB)


def meetings_follow_an_account_that_is_undeleted_under_another_address(site):
    plan_with_bob(site)
    site.run(f"account delete {BOB}")
    site.add("bob")
    change(site, ALICE, "guest", "Café", "Tea")
    site.run(f"account undelete {BOB} --new-address {NEW}")
    site.sees(NEW, "own", f"ORGANIZER.*:{NEW}")
    is_back_in_the_meetings(site, NEW)
    assert site.subjects("bob") == []


def a_restored_account_has_its_meetings_and_their_records(site):
    plan_with_bob(site)
    site.mx.taken = []
    site.create(BOB, event("deleted", BOB, FAY, more="SEQUENCE:4"))
    path, text = delete(site, BOB, "deleted")
    assert ("CANCEL", 5, BOB) in left(site)
    site.run(f"backup {site.directory}/backup")
    site.run(f"account delete {BOB} --now")
    change(site, ALICE, "guest", "Café", "Tea")

    site.run(f"account restore {BOB} {site.directory}/backup")
    site.put(BOB, path, text)
    assert left(site) == [("REQUEST", 6, BOB)]
    is_back_in_the_meetings(site, BOB)

    # A second restore does not put the records back to those of the backup.
    delete(site, BOB, "deleted")
    site.run(f"account restore {BOB} {site.directory}/backup")
    site.put(BOB, path, text)
    assert sorted(left(site)) == [("CANCEL", 7, BOB), ("REQUEST", 8, BOB)]


def a_task_stays_assigned(site):
    task = event("a", ALICE, BOB).replace("VEVENT", "VTODO")
    path = f"/dav/calendars/{ALICE}/tasks/a.ics"
    site.put(ALICE, path, task)
    site.settle()
    [of_bob] = re.findall(r">(/dav/[^<]*\.ics)<", site.dav(BOB, "PROPFIND", f"/dav/calendars/{BOB}/tasks/", Depth="1").text)
    bare = re.sub(r"(ORGANIZER|ATTENDEE).*\n", "", task)

    site.put(ALICE, path, bare.replace("END:VTODO", "PRIORITY:1\r\nEND:VTODO"))
    site.put(BOB, of_bob, bare.replace("END:VTODO", "STATUS:COMPLETED\r\nEND:VTODO"))
    site.settle()
    assert "CANCELLED" not in site.dav(BOB, "GET", of_bob).text
    assert "COMPLETED" in attendee(unfolded(site.dav(ALICE, "GET", path).text), BOB)


CHECKS = [
    the_organizer_undoes_a_deletion,
    the_sequence_outlives_a_calendar_and_an_import,
    an_attendee_undoes_a_deletion,
    each_reply_is_stamped_after_the_last,
    an_answer_outlives_its_calendar,
    an_answer_leaves_out_what_is_personal,
    only_the_organizer_revives_a_cancelled_meeting,
    a_cancellation_overtakes_its_invitation,
    a_deleted_meeting_stays_its_organizers,
    a_confirmed_takeover_ends_the_former_organizers_say,
    the_sequence_stays_an_integer,
    a_client_that_counts_its_saves_shuts_out_no_update,
    a_meeting_follows_its_renamed_organizer,
    a_meeting_follows_its_renamed_attendee,
    both_holders_of_an_address_are_invited_at_once,
    a_meeting_without_a_record_follows_when_the_alias_goes,
    an_alias_stands_for_whoever_has_it,
    the_next_holder_inherits_no_meeting_of_a_deleted_account,
    an_account_that_was_renamed_and_deleted_leaves_no_meeting,
    an_undeleted_account_has_its_meetings_again,
    meetings_follow_an_account_that_is_undeleted_under_another_address,
    a_restored_account_has_its_meetings_and_their_records,
    a_task_stays_assigned,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
