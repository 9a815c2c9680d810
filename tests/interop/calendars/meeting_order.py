#!/usr/bin/env python3
"""Messages about a meeting that arrive out of order, or are forged: tests/interop/calendars/meeting_order.py PROGRAM [CHECK...]"""

import email
import email.policy
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import icalendar
from lib.calendar_site import ALICE, BOB, run_each_on_a_new_site
from meeting_record import change, delete
from proposals import card, newest
from scheduling import EVE, FAY, attendee, event, unfolded

WEEKLY = "RRULE:FREQ=WEEKLY;COUNT=4"
SECOND = "RECURRENCE-ID;TZID=Europe/Berlin:20900109T100000"
FAR_AHEAD = "20990101T000000Z"


def at(time):
    return f"20250102T{time}00Z"


def series(uid, sequence, stamp, method="REQUEST", organizer=FAY):
    text = event(uid, organizer, ALICE, more=f"SEQUENCE:{sequence} {WEEKLY}", method=method)
    return text.replace("20250101T000000Z", stamp)


def instance(uid, sequence, stamp, hour=12, method="REQUEST"):
    """The second instance of the series, moved to an hour."""
    text = event(uid, FAY, ALICE, start=f"20900109T{hour}0000", more=f"SEQUENCE:{sequence} {SECOND}", method=method)
    return text.replace("20250101T000000Z", stamp)


def joined(first, second):
    return first.replace("END:VCALENDAR\r\n", second[second.index("BEGIN:VEVENT") :])


def know_senders(site):
    for sender in (FAY, EVE):
        site.run(f"contact add {ALICE} --emails {sender}")


def receive(site, *messages, sender=FAY):
    for message in messages:
        site.receive(sender, ALICE, message)
        site.settle()


def live_hours(site, uid):
    """The hours at which the entries of Alice's copy begin that are not cancelled. The series begins at 10."""
    text = site.copy(ALICE, uid)[1]
    entries = icalendar.Calendar.from_ical(text).walk("VEVENT") if text else []
    return sorted(entry["dtstart"].dt.hour for entry in entries if entry.get("status") != "CANCELLED")


def a_cancellation_of_the_series_reaches_a_copy_of_one_instance(site):
    know_senders(site)
    receive(site, instance("a", 1, at("1100")), series("a", 2, at("1200"), "CANCEL"), series("a", 0, at("1000")))
    assert live_hours(site, "a") == []
    assert card(site)["obstacle"] == "notNewer"

    receive(site, instance("a", 1, at("1130"), hour=13))
    assert live_hours(site, "a") == []
    receive(site, series("a", 3, at("1300")))
    assert live_hours(site, "a") == [10]

    # The cancellation of the instance alone says nothing about the series.
    receive(site, instance("b", 1, at("1100")), instance("b", 2, at("1200"), method="CANCEL"), series("b", 0, at("1000")))
    assert live_hours(site, "b") == [10]


def a_higher_sequence_wins_against_a_later_stamp(site):
    know_senders(site)
    for uid, last, expected in [
        ("a", series("a", 2, at("1200"), "CANCEL"), []),
        ("b", joined(series("b", 2, at("1200")), instance("b", 2, at("1200"), hour=17)), [10, 17]),
        ("c", series("c", 2, at("1200")), [10]),
    ]:
        receive(site, series(uid, 0, at("1000")), instance(uid, 1, at("1205")), last)
        assert live_hours(site, uid) == expected, uid


def an_instance_that_counts_apart_is_ordered_by_its_stamp(site):
    know_senders(site)
    for uid, method, expected in [("a", "CANCEL", [13]), ("b", "REQUEST", [10, 13])]:
        invitation = joined(series(uid, 3, at("1000")), instance(uid, 1, at("1000")))
        receive(site, invitation, instance(uid, 2, at("1205"), hour=13), series(uid, 4, at("1200"), method))
        assert live_hours(site, uid) == expected, uid


def repair_forgery(site, invitation, forgery):
    """Alice enters Eve's forgery, and then Fay's invitation again."""
    receive(site, invitation)
    real = site.jmap().call("Email/query", sort=[{"property": "receivedAt", "isAscending": False}])["ids"][0]
    receive(site, forgery, sender=EVE)
    newest(site, ALICE, "enterInvitation")

    assert site.jmap().call("Email/getInvitation", id=real)["invitation"]["canEnter"]
    assert site.jmap().call("Email/enterInvitation", id=real)["invitation"]["calendar"] == "entered"


def the_real_invitation_undoes_a_forged_instance(site):
    know_senders(site)
    of_google = series("b", 0, at("1000")).replace("PRODID:test", "PRODID:-//Google Inc//Google Calendar 70.9054//EN")
    for uid, invitation in [("a", series("a", 0, at("1000"))), ("b", of_google)]:
        repair_forgery(site, invitation, instance(uid, 50, FAR_AHEAD, hour=23))
        assert live_hours(site, uid) == [10], uid

        receive(site, instance(uid, 60, FAR_AHEAD, hour=22), sender=EVE)
        receive(site, instance(uid, 1, at("1100")))
        assert live_hours(site, uid) == [10, 12], uid


def a_repaired_forgery_shuts_out_no_update_after_a_deletion(site):
    know_senders(site)
    for uid, forgery in [("a", series("a", 50, FAR_AHEAD).replace("T100000", "T230000")), ("b", instance("b", 50, FAR_AHEAD))]:
        repair_forgery(site, series(uid, 0, at("1000")), forgery)
        delete(site, ALICE, uid)
        receive(site, series(uid, 0, at("1100")))
        assert live_hours(site, uid) == [10], uid


def each_organizers_early_cancellation_counts(site):
    know_senders(site)
    for uid, senders in [("a", (EVE, FAY)), ("b", (FAY, EVE))]:
        for sender in senders:
            receive(site, series(uid, 9 if sender == EVE else 1, at("1100"), "CANCEL", sender), sender=sender)
        receive(site, series(uid, 0, at("1000")))
        assert live_hours(site, uid) == [], uid
        assert card(site)["obstacle"] == "notNewer"

        receive(site, series(uid, 2, at("1200")))
        assert live_hours(site, uid) == [10], uid


def an_answer_outlives_its_calendar_when_an_instance_returns_first(site):
    site.create(ALICE, event("a", ALICE, BOB, more=WEEKLY))
    site.answer(BOB, "a", "ACCEPTED")
    site.sees(ALICE, "a", "ACCEPTED")
    site.run(f"collection add {BOB} calendar Work")
    site.run(f"collection change {BOB} Work --default")
    site.run(f"collection delete {BOB} Calendar")

    second = site.run(f"event list {ALICE} --start 2090-01-01 --end 2090-06-01")[1]
    site.run(f"event change {ALICE} {second['id']} --instance {second['instance']} --location Hall")
    site.settle()
    change(site, ALICE, "a", "Café", "Tea")
    instances = site.run(f"event list {BOB} --start 2090-01-01 --end 2090-06-01")
    assert [it["answer"] for it in instances] == ["accepted"] * 4, instances


def a_guest_of_one_instance_answers_the_series_in_person(site):
    know_senders(site)
    receive(site, instance("a", 0, at("1000")))
    site.answer(ALICE, "a", "TENTATIVE")
    claimed = event("a", FAY, (ALICE, "ACCEPTED"), more=WEEKLY, method="REQUEST").replace("20250101T000000Z", at("1100"))
    receive(site, claimed)
    assert "NEEDS-ACTION" in attendee(site.copy(ALICE, "a")[1], ALICE)


def personal_properties_of_jmap_stay_with_the_attendee(site):
    know_senders(site)
    receive(site, series("a", 0, at("1000")))
    personal = {"useDefaultAlerts": True, "categories": {"http://x.test/Boring": True}}
    [stored] = site.jmap().call("CalendarEvent/get")["list"]
    assert site.jmap().call("CalendarEvent/set", update={stored["id"]: personal})["updated"]

    receive(site, series("a", 0, at("1100")).replace("Café", "Tea"))
    [updated] = site.jmap().call("CalendarEvent/get")["list"]
    assert "Tea" in updated["title"] and personal.items() <= updated.items(), updated

    site.answer(ALICE, "a", "ACCEPTED")
    site.settle()
    [mail] = site.mx.taken
    parts = email.message_from_bytes(mail.text, policy=email.policy.default).walk()
    reply = unfolded(next(part for part in parts if part.get_content_type() == "text/calendar").get_content())
    assert "ACCEPTED" in reply and "Boring" not in reply and "useDefaultAlerts" not in reply, reply


CHECKS = [
    a_cancellation_of_the_series_reaches_a_copy_of_one_instance,
    a_higher_sequence_wins_against_a_later_stamp,
    an_instance_that_counts_apart_is_ordered_by_its_stamp,
    the_real_invitation_undoes_a_forged_instance,
    a_repaired_forgery_shuts_out_no_update_after_a_deletion,
    each_organizers_early_cancellation_counts,
    an_answer_outlives_its_calendar_when_an_instance_returns_first,
    a_guest_of_one_instance_answers_the_series_in_person,
    personal_properties_of_jmap_stay_with_the_attendee,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
