#!/usr/bin/env python3
"""A wrong clock neither sends nor returns mail early, and the queue goes on by itself after a correction. Also what becomes of the
scheduled mail of a renamed or deleted account.

    wrong_clock_queue.py PROGRAM [CHECK...]

A running queue looks for due mail every 30 seconds and a new one at once, so most checks restart the server after a jump.
"""

import datetime
import pathlib
import smtplib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.calendar_site import ALICE, BOB
from lib.outside import arrives
from lib.scripted_server import HANG_UP, answers
from server import PASSWORD, until
from wrong_clock_site import DAY, HOUR, MINUTE, YEAR, run_each_on_a_new_site

WEEK = 7 * DAY
FAY = "fay@far.test"
DEFERS = answers("RCPT", "450 4.2.0 try again later")


def in_a_week():
    """By the true time, which the user's own device has."""
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=WEEK)).strftime("%Y-%m-%dT%H:%M:%SZ")


def hold_by_smtp(site, subject, hold, to=FAY):
    return site.send(to, subject, options=[hold])


def hold_by_jmap(site, subject, hold):
    client = site.jmap()
    identity = client.call("Identity/get")["list"][0]["id"]
    drafts = client.call("Mailbox/query", filter={"role": "drafts"})["ids"][0]
    draft = {"mailboxIds": {drafts: True}, "from": [{"email": ALICE}], "to": [{"email": FAY}], "subject": subject}
    email = client.call("Email/set", create={"e": draft})["created"]["e"]["id"]

    name, value = hold.split("=")
    envelope = {"mailFrom": {"email": ALICE, "parameters": {name: value}}, "rcptTo": [{"email": FAY}]}
    answer = client.call("EmailSubmission/set", create={"s": {"identityId": identity, "emailId": email, "envelope": envelope}})
    assert answer["created"], answer


def schedule_in_all_ways(site, word):
    """Schedules five messages for next week. Returns the subjects of the four that go to another server."""
    subjects = []
    for hold in f"HOLDFOR={WEEK}", f"HOLDUNTIL={in_a_week()}":
        for schedule in hold_by_smtp, hold_by_jmap:
            subjects.append(f"{word}-{len(subjects)}")
            schedule(site, subjects[-1], hold)
    hold_by_smtp(site, f"{word}-local", f"HOLDFOR={WEEK}", to=BOB)
    return subjects


def restart_gently(site):
    """A kill could make a message that is on its way arrive twice."""
    site.end()
    site.serve()


def queued(site):
    return site.run("queue list")["items"]


def subjects(site, user):
    client = site.jmap(user)
    emails = client.call("Email/get", ids=client.call("Email/query")["ids"], properties=["subject"])
    return [email["subject"] for email in emails["list"]]


def assert_still_waiting(site, count):
    """New mail passes both queues, and so many scheduled messages stay."""
    word = f"new-{time.monotonic_ns()}"
    site.send(f"{FAY} {BOB}", word)
    arrives(site.mx, word)
    until("the new mail to leave the queue", lambda: len(queued(site)) <= count, 60)
    time.sleep(0.5)
    assert len(queued(site)) == count, queued(site)


def attempts(site, message):
    """The recorded attempts of a message that is still in the queue."""
    rows = [row for row in queued(site) if row["message"] == message]
    assert rows, site.run(f"trail {message}")
    return rows[0]["attempts"]


def wait_for_attempt(site, message, number):
    until(f"attempt {number}", lambda: attempts(site, message) >= number, 60)


def scheduled_mail_waits_for_its_time(site):
    scheduled = schedule_in_all_ways(site, "later")
    for error in -5 * MINUTE, -YEAR, YEAR, 0:
        site.restart(clock=error)
        assert_still_waiting(site, 5)

    site.pass_time_to(WEEK + HOUR)
    restart_gently(site)
    site.settle()
    assert [len(site.mx.with_text(subject)) for subject in scheduled] == [1] * 4
    assert subjects(site, BOB).count("later-local") == 1


def a_hold_made_under_a_wrong_clock_ends_on_time(site):
    for word, error in ("ahead", YEAR), ("behind", -YEAR):
        site.set_clock(error)
        hold_by_smtp(site, f"{word}-smtp", "HOLDFOR=1")
        hold_by_jmap(site, f"{word}-undo", "HOLDFOR=1")
        arrives(site.mx, f"{word}-undo")
        restart_gently(site)
        arrives(site.mx, f"{word}-smtp")
        schedule_in_all_ways(site, word)

    site.pass_time_to(WEEK - HOUR)
    restart_gently(site)
    assert_still_waiting(site, 10)

    site.pass_time_to(WEEK + HOUR)
    restart_gently(site)
    site.settle()
    assert len(site.mx.with_text("Subject: ahead-")) == len(site.mx.with_text("Subject: behind-")) == 6


def a_hold_ends_on_time_after_an_earlier_time_was_accepted(site):
    site.pass_time_to(YEAR)
    for schedule in hold_by_smtp, hold_by_jmap:
        schedule(site, f"held-{schedule.__name__}", f"HOLDFOR={WEEK}")
    site.pass_time_to(0)

    site.pass_time_to(WEEK - HOUR)
    restart_gently(site)
    assert_still_waiting(site, 2)

    site.pass_time_to(WEEK + HOUR)
    restart_gently(site)
    site.settle()
    assert len(site.mx.with_text("Subject: held-")) == 2


def a_clock_that_is_ahead_does_not_end_the_credential_of_scheduled_mail(site):
    app_password = site.run(f"account app-password add {ALICE} phone --expires 30d")["app_password"]
    with smtplib.SMTP("127.0.0.1", site.ports["submission"]) as client:
        client.starttls()
        client.login(ALICE, app_password)
        client.sendmail(ALICE, FAY, f"From: {ALICE}\nSubject: by-phone\n\nHello\n", ["HOLDFOR=3"])

    site.set_clock(YEAR)
    until("the mail or its hold", lambda: site.mx.with_text("by-phone") or site.run("queue list --held")["items"], 90)
    assert site.mx.with_text("by-phone"), queued(site)


def a_clock_that_is_ahead_makes_no_queued_mail_old(site):
    site.mx.rules = [DEFERS]
    wait_for_attempt(site, site.send(FAY, "young"), 1)

    site.set_clock(YEAR)
    assert site.run("queue list --older-than 30d")["items"] == []
    assert len(site.run("queue list --older-than 0s")["items"]) == 1
    assert "waiting" not in [problem["kind"] for problem in site.run("today")["problems"]]


def a_clock_that_is_ahead_begins_no_vacation(site):
    def write_to_bob():
        with smtplib.SMTP("127.0.0.1", site.ports["submission"]) as client:
            client.starttls()
            client.login(ALICE, PASSWORD)
            client.sendmail(ALICE, BOB, f"From: {ALICE}\nTo: {BOB}\nSubject: Lunch\n\nHello\n")
        site.settle()

    first_day = datetime.datetime.now(datetime.UTC).date() + datetime.timedelta(days=30)
    site.run(f"vacation set {BOB} Away --first-day {first_day}")

    site.set_clock(YEAR)
    write_to_bob()
    assert subjects(site, ALICE) == []

    site.run("clock accept")
    write_to_bob()
    until("the reply", lambda: subjects(site, ALICE), 60)


def an_administrator_can_send_scheduled_mail_while_the_clock_is_ahead(site):
    message = hold_by_smtp(site, "released", f"HOLDFOR={WEEK}")
    site.restart(clock=YEAR)
    assert "wants it to be sent later" in str(site.run(f"queue why {message}"))
    site.run(f"queue release {message}")
    arrives(site.mx, "released")


def deferred_mail_outlasts_a_clock_that_is_ahead(site):
    for error in YEAR, 12 * HOUR:
        site.mx.rules = [DEFERS]
        message = site.send(FAY, f"deferred-{error}")
        wait_for_attempt(site, message, 1)
        site.restart(clock=error)
        wait_for_attempt(site, message, 2)

        site.mx.rules = []
        site.restart(clock=0)
        arrives(site.mx, f"deferred-{error}")
        site.settle()
        assert subjects(site, ALICE) == []
        assert site.run(f"trail {message}")["steps"][-1]["kind"] == "delivered", site.run(f"trail {message}")


def a_pause_planned_by_a_clock_that_is_ahead_ends_with_the_correction(site):
    def is_paused_after(seconds):
        ends = [row["next_attempt"] for row in site.run("queue domains")["items"] if row["state"] == "paused"]
        return any(datetime.datetime.fromisoformat(end).timestamp() > time.time() + seconds for end in ends)

    site.mx.rules = [answers("greeting", HANG_UP)]
    site.send(FAY, "paused")
    until("a pause", lambda: is_paused_after(0), 60)
    site.restart(clock=12 * HOUR)
    until("another pause", lambda: is_paused_after(11 * HOUR), 60)

    site.mx.rules = []
    site.restart(clock=0)
    arrives(site.mx, "paused")


def mail_accepted_while_the_clock_is_behind_has_its_whole_life(site):
    site.mx.rules = [DEFERS]
    site.set_clock(-6 * DAY)
    message = site.send(FAY, "young")
    wait_for_attempt(site, message, 1)
    site.restart(clock=0)
    wait_for_attempt(site, message, 2)
    assert subjects(site, ALICE) == []

    site.pass_time_to(5 * DAY + HOUR)
    restart_gently(site)
    until("the bounce", lambda: subjects(site, ALICE) == ["Your message could not be delivered"], 60)


def mail_that_the_server_makes_while_the_clock_is_behind_has_its_whole_life(site):
    site.mx.rules = [DEFERS]
    site.set_clock(-6 * DAY)
    site.run(f"event add {ALICE} Lunch {in_a_week()} --attendees {FAY}")
    message = until("the invitation", lambda: queued(site), 60)[0]["message"]
    wait_for_attempt(site, message, 1)

    site.restart(clock=0)
    wait_for_attempt(site, message, 2)


def mail_with_an_impossible_age_expires_by_its_attempts(site):
    """As after a first start with a wrong clock: the server has no doubt about the wrong time, and later learns the right one."""
    site.configure('queue.retry = ["1d"]')
    site.mx.rules = [DEFERS]
    for error in -YEAR, YEAR:
        site.pass_time_to(error)
        message = site.send(FAY, f"misdated{error}")
        wait_for_attempt(site, message, 1)

        # The waits after five attempts add up to outbound.expire.
        for attempt in 2, 3, 4, 5:
            site.pass_time_to((attempt - 2) * 2 * DAY)
            restart_gently(site)
            wait_for_attempt(site, message, attempt)
        site.pass_time_to(8 * DAY)
        restart_gently(site)
        site.trail_says(message, "outbound.expire")


def a_suppression_made_while_the_clock_is_ahead_lasts_a_day(site):
    site.set_clock(YEAR)
    site.mx.rules = [answers("RCPT", "550 5.1.1 no such user")]
    site.send(FAY, "refused")
    until("the suppression", lambda: site.run("suppression list")["items"], 60)

    site.mx.rules = []
    site.pass_time_to(DAY + HOUR)
    site.send(FAY, "again")
    arrives(site.mx, "again")


def scheduled_mail_does_not_leave_from_an_address_of_before_a_rename(site):
    site.run(f"alias add sales@example.org {ALICE}")
    first = hold_by_smtp(site, "old-envelope", f"HOLDFOR={WEEK}")
    hold_by_jmap(site, "old-jmap", f"HOLDFOR={WEEK}")
    with smtplib.SMTP("127.0.0.1", site.ports["submission"]) as client:
        client.starttls()
        client.login(ALICE, PASSWORD)
        client.sendmail("sales@example.org", FAY, f"From: {ALICE}\nSubject: old-author\n\nHello\n", [f"HOLDFOR={WEEK}"])

    site.run(f"account rename {ALICE} ann@example.org")
    site.add("alice")
    site.pass_time_to(WEEK + HOUR)
    restart_gently(site)
    expected = {"Not sent: old-envelope", "Not sent: old-jmap", "Not sent: old-author"}
    until("three notices", lambda: site.mx.taken or expected <= set(subjects(site, "ann@example.org")), 60)
    assert not site.mx.taken

    until("the hold", lambda: attempts(site, first) == 1, 60)
    site.run(f"queue bounce {first}")
    bounce = "Your message could not be delivered"
    until("the bounce", lambda: bounce in subjects(site, "ann@example.org") + subjects(site, ALICE), 60)
    assert subjects(site, ALICE) == []


def scheduled_mail_goes_when_its_account_is_deleted_for_good(site):
    kept = site.send(FAY, "restorable", sender="bob", name="bob", options=["HOLDFOR=3600"])
    gone = hold_by_smtp(site, "orphan", "HOLDFOR=3600")
    site.run(f"account delete {BOB}")
    site.run(f"account delete {ALICE} --now")
    site.pass_time_to(2 * HOUR)
    restart_gently(site)
    for message in kept, gone:
        site.trail_says(message, "its sender was deleted")

    # The sweeper runs at the start.
    restart_gently(site)
    until("the removal", lambda: [row["message"] for row in queued(site)] == [kept], 60)
    assert not site.mx.taken


if __name__ == "__main__":
    sys.exit(
        run_each_on_a_new_site(
            [
                scheduled_mail_waits_for_its_time,
                a_hold_made_under_a_wrong_clock_ends_on_time,
                a_hold_ends_on_time_after_an_earlier_time_was_accepted,
                a_clock_that_is_ahead_does_not_end_the_credential_of_scheduled_mail,
                a_clock_that_is_ahead_makes_no_queued_mail_old,
                a_clock_that_is_ahead_begins_no_vacation,
                an_administrator_can_send_scheduled_mail_while_the_clock_is_ahead,
                deferred_mail_outlasts_a_clock_that_is_ahead,
                a_pause_planned_by_a_clock_that_is_ahead_ends_with_the_correction,
                mail_accepted_while_the_clock_is_behind_has_its_whole_life,
                mail_that_the_server_makes_while_the_clock_is_behind_has_its_whole_life,
                mail_with_an_impossible_age_expires_by_its_attempts,
                a_suppression_made_while_the_clock_is_ahead_lasts_a_day,
                scheduled_mail_does_not_leave_from_an_address_of_before_a_rename,
                scheduled_mail_goes_when_its_account_is_deleted_for_good,
            ]
        )
    )
