#!/usr/bin/env python3
"""Meetings reach the right people after a split, a restore or a wrong clock: meeting_accounts.py PROGRAM [CHECK...]"""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.calendar_site import ALICE, BOB, CYD, run_each_on_a_new_site
from meeting_record import NEW, change, delete, import_event, left
from scheduling import FAY, attendee, event

WEEKLY = "RRULE:FREQ=WEEKLY;COUNT=4"


def plan(site, organizer, *guests, more=""):
    site.create(organizer, event("a", organizer, *guests, more=more))
    site.settle()


def instances(site, user):
    site.settle()
    return site.run(f"event list {user} --start 2090-01-01 --end 2090-06-01")


def places(site, user):
    return [row["location"] or None for row in instances(site, user)]


def change_instance(site, user, index, options):
    row = instances(site, user)[index]
    site.run(f"event change {user} {row['id']} --instance {row['instance']} {options}")
    site.settle()


def give_away_addresses(site):
    """Renames Bob and deletes Cyd. Two new people get their addresses."""
    site.run(f"account rename {BOB} {NEW}")
    site.run(f"account delete {CYD}")
    site.add("bob")
    site.add("cyd")


def next_holders_have_nothing(site):
    site.settle()
    assert site.subjects("bob") == site.subjects("cyd") == []
    assert instances(site, BOB) == instances(site, CYD) == []


def back_up(site, name):
    site.run(f"backup {site.directory}/{name}")


def delete_and_restore(site, user, name):
    site.run(f"account delete {user} --now")
    site.run(f"account restore {user} {site.directory}/{name}")


def the_rest_of_a_series_keeps_its_guests(site):
    plan(site, ALICE, BOB, CYD, more=WEEKLY)
    give_away_addresses(site)

    change_instance(site, ALICE, 2, "--following --location Hall")
    assert places(site, NEW) == [None, None, "Hall", "Hall"]
    change_instance(site, ALICE, 3, "--following --location Roof")
    assert places(site, NEW) == [None, None, "Hall", "Roof"]
    next_holders_have_nothing(site)


def the_rest_of_a_series_without_a_record_keeps_its_guests(site):
    import_event(site, ALICE, event("a", ALICE, BOB, CYD, more=WEEKLY))
    give_away_addresses(site)

    change_instance(site, ALICE, 2, "--following --location Hall")
    assert places(site, NEW)[-2:] == ["Hall", "Hall"]
    next_holders_have_nothing(site)


def a_series_that_names_its_earlier_part_keeps_its_guests(site):
    plan(site, ALICE, BOB, CYD, more=WEEKLY)
    give_away_addresses(site)

    site.create(ALICE, event("caldav", ALICE, BOB, CYD, start="20900116T100000", more=f"{WEEKLY} RELATED-TO;RELTYPE=SIBLING:a"))
    site.sees(NEW, "caldav")

    client = site.jmap(ALICE)
    [first] = [found for found in client.call("CalendarEvent/get")["list"] if found["uid"] == "a"]
    kept = ("calendarIds", "title", "timeZone", "duration", "recurrenceRule", "participants", "organizerCalendarAddress")
    rest = {name: first[name] for name in kept}
    rest |= {"uid": "jmap", "start": "2090-03-06T10:00:00", "relatedTo": {"a": {"relation": {"first": True}}}}
    answer = client.call("CalendarEvent/set", create={"rest": rest}, sendSchedulingMessages=True)
    assert answer.get("created"), answer
    site.sees(NEW, "jmap")
    next_holders_have_nothing(site)

    # A single event is no part of a series, so its addresses mean those who have them now.
    site.create(ALICE, event("single", ALICE, BOB, more="RELATED-TO:a"))
    site.sees(BOB, "single")


def a_guest_is_restored_again_and_again(site):
    plan(site, ALICE, BOB)
    back_up(site, "first")
    delete_and_restore(site, BOB, "first")
    back_up(site, "second")

    title = "Café"
    for backup, new_title in ("second", "Tea"), ("second", "Lunch"), ("first", "Dinner"):
        delete_and_restore(site, BOB, backup)
        change(site, ALICE, "a", title, new_title)
        site.sees(BOB, "a", new_title)
        title = new_title

    site.run(f"account delete {BOB} --now")
    site.add("bob")
    change(site, ALICE, "a", title, "Supper")
    assert "SCHEDULE-STATUS=3.7" in attendee(site.copy(ALICE, "a")[1], BOB)
    assert site.subjects("bob") == []


def a_restored_organizer_supersedes_what_was_sent_after_the_backup(site):
    plan(site, BOB, ALICE, FAY)
    back_up(site, "backup")
    change(site, BOB, "a", "T100000", "T110000")
    change(site, BOB, "a", "T110000", "T120000")
    highest = max(sequence for _, sequence, _ in left(site))

    delete_and_restore(site, BOB, "backup")
    change(site, BOB, "a", "T100000", "T160000")
    site.sees(ALICE, "a", "T160000")
    [(_, sequence, _)] = left(site)
    assert sequence > highest, (sequence, highest)

    site.answer(ALICE, "a", "ACCEPTED")
    site.sees(BOB, "a", "ACCEPTED")


def a_restored_organizer_supersedes_a_later_instance(site):
    plan(site, BOB, ALICE, more=WEEKLY)
    back_up(site, "backup")
    change_instance(site, BOB, 1, "--start 2090-01-09T12:00:00Z")
    change_instance(site, BOB, 1, "--start 2090-01-09T13:00:00Z")

    delete_and_restore(site, BOB, "backup")
    change_instance(site, BOB, 1, "--start 2090-01-09T15:00:00Z")
    assert instances(site, ALICE)[1]["start"] == "2090-01-09T15:00:00+00:00"


def updates_arrive_after_the_clock_is_put_back(site):
    site.restart("+2d")
    plan(site, ALICE, BOB, more=WEEKLY)
    site.answer(BOB, "a", "ACCEPTED")
    change_instance(site, ALICE, 1, "--location Hall")

    site.restart()
    site.answer(BOB, "a", "DECLINED")
    site.sees(ALICE, "a", "DECLINED")
    change(site, ALICE, "a", "Café", "Tea")
    assert [row["title"] for row in instances(site, BOB)] == ["Tea a"] * 4
    delete(site, ALICE, "a")
    assert all(row["cancelled"] for row in instances(site, BOB))


def only_a_valid_sequence_is_mailed(site):
    largest = 2**31 - 1
    for uid, written, sent in ("a", 2**32 - 1, [largest] * 3), ("b", 2**40, [0, 1, 2]):
        site.create(ALICE, event(uid, ALICE, BOB, FAY, more=f"SEQUENCE:{written}"))
        site.settle()
        change(site, ALICE, uid, "T100000", "T150000")
        site.sees(BOB, uid, "T150000")
        delete(site, ALICE, uid)
        assert [sequence for _, sequence, _ in left(site)] == sent

    site.create(ALICE, event("negative", ALICE, BOB, more="SEQUENCE:-1"))
    assert "SEQUENCE:0" in site.sees(BOB, "negative")[1]


CHECKS = [
    the_rest_of_a_series_keeps_its_guests,
    the_rest_of_a_series_without_a_record_keeps_its_guests,
    a_series_that_names_its_earlier_part_keeps_its_guests,
    a_guest_is_restored_again_and_again,
    a_restored_organizer_supersedes_what_was_sent_after_the_backup,
    a_restored_organizer_supersedes_a_later_instance,
    updates_arrive_after_the_clock_is_put_back,
    only_a_valid_sequence_is_mailed,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
