#!/usr/bin/env python3
"""Retention, reminders, feeds, snoozes and logins under a wrong clock: tests/interop/wrong_clock/wrong_clock_timers.py PROGRAM [CHECK...]

A check that something is not done early also has a thing that is really due. When that one is done, the server has looked."""

import base64
import datetime
import hmac
import http.server
import pathlib
import re
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib.calendar_site import ALICE, BOB, CYD
from lib.web_client import basic, send_request
from server import PASSWORD, until
from wrong_clock_site import DAY, HOUR, MINUTE, YEAR, run_each_on_a_new_site

STRONG_PASSWORD = "plover-anvil-quartz-lantern"


def calendar(*lines):
    return "\r\n".join(["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:VEVENT", *lines, "END:VEVENT", "END:VCALENDAR", ""])


def append(client, folder, subject):
    assert client.append(folder, None, None, f"Subject: {subject}\r\n\r\nHello\r\n".encode())[0] == "OK"


def throw_away(site, subject, account):
    """Starts three retention periods: of a deleted mail, of a mail in Trash, and of a deleted account."""
    with site.imap("alice") as client:
        append(client, "Trash", subject)
        append(client, "INBOX", subject)
        client.select("INBOX")
        client.store("1", "+FLAGS", r"(\Deleted)")
        client.expunge()
    site.run(f"account delete {account}")


def kept(site):
    deleted_mail = [row["subject"] for row in site.run(f"mail deleted {ALICE}")]
    deleted_accounts = [row["address"] for row in site.run("account deleted")]
    return [sorted(deleted_mail), site.subjects("alice", "Trash"), sorted(deleted_accounts)]


def start_with_expired_data(site):
    site.configure('imap.trash_retention = "30d"')
    throw_away(site, "old", CYD)
    site.pass_time_to(40 * DAY)


def assert_that_only_expired_data_goes(site):
    def old_data_is_gone():
        deleted_mail, trash, deleted_accounts = kept(site)
        return "old" not in deleted_mail + trash and CYD not in deleted_accounts

    until("the removal of what has expired", old_data_is_gone, 60)
    assert kept(site) == [["recent"], ["recent"], [BOB]], kept(site)


def a_clock_that_is_ahead_deletes_nothing_early(site):
    start_with_expired_data(site)
    throw_away(site, "recent", BOB)
    site.restart(clock=YEAR)
    assert_that_only_expired_data_goes(site)

    site.run("clock accept")
    site.restart()
    until("the removal of the rest", lambda: kept(site) == [[], [], []], 60)


def a_clock_that_was_behind_shortens_no_retention(site):
    start_with_expired_data(site)
    site.set_clock(-100 * DAY)
    throw_away(site, "recent", BOB)
    site.restart(clock=40 * DAY)
    assert_that_only_expired_data_goes(site)


def a_command_on_the_stopped_server_shortens_no_retention(site):
    site.run(f"account delete {CYD}")
    site.pass_time_to(40 * DAY)
    site.set_clock(-YEAR)
    site.end()
    site.run(f"account delete {BOB}")

    site.set_clock(40 * DAY)
    site.serve()
    until("the removal of the account that has expired", lambda: CYD not in kept(site)[2], 60)
    assert kept(site)[2] == [BOB]


def mail_that_was_just_deleted_is_found_while_the_clock_is_ahead(site):
    throw_away(site, "recent", BOB)
    site.set_clock(YEAR)
    assert [row["subject"] for row in site.run(f"mail deleted {ALICE} --within 2h")] == ["recent"]


def a_clock_that_was_ahead_dates_no_rule_and_no_key_in_the_future(site):
    site.set_clock(3 * YEAR)
    assert "clock has jumped" in site.fails("second-factor require --grace 1d")
    site.run("domain key add example.org")
    site.set_clock(0)
    site.run("second-factor require --grace 1d")

    years_of_keys = re.findall(r"(\d{4})-\d\d-\d\d", str(site.run("domain key list example.org")))
    assert max(map(int, years_of_keys)) <= time.gmtime().tm_year, years_of_keys

    site.pass_time_to(2 * DAY)
    assert site.http("GET", "/api/v1/session", headers=log_in(site))[1]["totp_overdue"]


def a_login_under_a_clock_that_is_ahead_removes_nothing_from_the_history(site):
    def history():
        return [row["what"] for row in site.run(f"account history {ALICE}")]

    site.imap("alice").logout()
    [first] = until("the first entry", history, 60)
    site.set_clock(YEAR)
    log_in(site)
    until("the second entry", lambda: set(history()) - {first}, 60)
    site.set_clock(0)
    assert first in history()


def a_jump_ends_no_lock(site):
    def request(method, body):
        headers = basic(ALICE, PASSWORD) | {"timeout": "Second-3600"}
        return send_request(("127.0.0.1", site.ports["web"]), method, f"/dav/files/{ALICE}/report.txt", body, headers).status

    assert request("PUT", "first") == 201
    assert request("LOCK", '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>') == 200
    for error in 2 * HOUR, -DAY:
        site.set_clock(error)
        assert request("PUT", "second") == 423

    site.pass_time_to(2 * HOUR)
    assert request("PUT", "third") == 204


def the_trail_of_mail_outlasts_a_clock_that_was_behind(site):
    def has_trail(message):
        done = subprocess.run([site.program, "trail", message, "--data", site.data], capture_output=True, timeout=180)
        return done.returncode == 0

    old = site.send(BOB, "old")
    until("the delivery", lambda: site.subjects("bob") == ["old"])
    assert has_trail(old)
    site.pass_time_to(40 * DAY)
    site.set_clock(-100 * DAY)
    recent = site.send(BOB, "recent")
    until("the delivery", lambda: len(site.subjects("bob")) == 2)

    site.restart(clock=40 * DAY)
    until("the removal of the old trail", lambda: not has_trail(old), 60)
    assert has_trail(recent)


def add_series(site, title, first_start, days):
    start = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(first_start))
    alarm = ["BEGIN:VALARM", "ACTION:EMAIL", "TRIGGER:-PT30M", "END:VALARM"]
    site.create(ALICE, calendar(f"UID:{title}", f"SUMMARY:{title}", f"DTSTART:{start}", f"RRULE:FREQ=DAILY;COUNT={days}", *alarm))


def set_clock_and_wake_timers(site, seconds):
    """The timers sleep for up to a minute. A change in another person's calendar spares the check that wait."""
    site.set_clock(seconds)
    site.run(f"event add {CYD} other 2090-01-01")


def reminders_come_on_time_after_the_clock_was_ahead(site):
    def reminders():
        return site.subjects("alice").count("Reminder: standup")

    add_series(site, "standup", time.time() + DAY, days=3)
    set_clock_and_wake_timers(site, 3 * DAY - 20 * MINUTE)
    until("the last reminder, by the wrong clock", lambda: reminders() == 1, 60)

    # A reminder that came two days early is no use, so it comes again.
    set_clock_and_wake_timers(site, DAY - 20 * MINUTE)
    until("the reminder of the first day", lambda: reminders() == 2, 60)
    set_clock_and_wake_timers(site, 3 * DAY - 20 * MINUTE)
    until("the last reminder, on time", lambda: reminders() == 3, 60)


class FeedRequest(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(calendar("UID:holiday", f"SUMMARY:{self.server.title}", "DTSTART;VALUE=DATE:20900101").encode())


def feeds_go_on_after_the_clock_was_ahead(site):
    feed = http.server.ThreadingHTTPServer(("127.0.0.1", 0), FeedRequest)
    site.stack.callback(feed.server_close)
    threading.Thread(target=feed.serve_forever, daemon=True).start()
    site.stack.callback(feed.shutdown)

    def is_shown():
        # The time of the update is written last.
        [updated] = [row["updated"] for row in site.run(f"collection list {ALICE}") if row.get("feed")]
        is_recent = abs(datetime.datetime.fromisoformat(updated).timestamp() - site.now()) < DAY
        return is_recent and [row["title"] for row in site.run(f"event list {ALICE} --start 2090-01-01")] == [feed.title]

    def is_refreshed_after(change_of_clock, seconds):
        feed.title += " and more"
        change_of_clock(seconds)
        until(f"the feed at {seconds} seconds", is_shown, 60)

    feed.title = "Holiday"
    site.run(f"collection subscribe {ALICE} http://127.0.0.1:{feed.server_port}/holidays.ics --private")
    for seconds in YEAR, 0, YEAR:
        is_refreshed_after(lambda seconds: set_clock_and_wake_timers(site, seconds), seconds)
    is_refreshed_after(site.restart, 0)


def a_snooze_outlasts_a_clock_that_is_ahead(site):
    with site.imap("alice") as client:
        append(client, "INBOX", "due")
        append(client, "INBOX", "next week")

    jmap = site.jmap()
    for email in jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]:
        end = site.now() + (HOUR if email["subject"] == "due" else 7 * DAY)
        snooze = {"emailId": email["id"], "until": time.strftime("%FT%TZ", time.gmtime(end))}
        assert jmap.call("Snooze/set", create={"a": snooze})["created"]

    site.pass_time_to(2 * HOUR)
    site.restart(clock=YEAR)
    site.gets("alice", "due")
    assert len(site.jmap().call("Snooze/get")["list"]) == 1
    assert site.subjects("alice") == ["due"]


def log_in(site, **more):
    """Returns the header of a new session."""
    status, answer, header = site.http("POST", "/api/v1/session", {"address": ALICE, "password": PASSWORD, **more})
    assert status == 200 and header["set-cookie"], answer
    return {"cookie": header["set-cookie"].partition(";")[0]}


def has_session(site, browser):
    return site.http("GET", "/api/v1/session", headers=browser)[0] == 200


def sessions_and_invitations_from_the_future_are_refused(site):
    def invite(name):
        return site.run(f"account invite {name}@example.org")["link"].partition("#invitation=")[2]

    def accept(invitation):
        return site.http("POST", "/api/v1/session/invitation", {"invitation": invitation, "password": STRONG_PASSWORD})[0]

    browser, invitation = log_in(site), invite("dora")
    site.set_clock(YEAR)
    future_browser, future_invitation = log_in(site), invite("emil")
    assert has_session(site, future_browser)

    site.set_clock(0)
    assert (has_session(site, browser), has_session(site, future_browser)) == (True, False)
    assert accept(future_invitation) == 401

    site.set_clock(-100 * DAY)
    assert has_session(site, browser)
    assert accept(invitation) == 200


def one_time_code(secret, seconds):
    """RFC 6238"""
    mac = hmac.digest(base64.b32decode(secret), int(seconds // 30).to_bytes(8, "big"), "sha1")
    number = int.from_bytes(mac[mac[-1] % 16 :][:4], "big") & 0x7FFF_FFFF
    return f"{number % 1_000_000:06}"


def a_code_from_the_future_locks_nobody_out(site):
    site.set_clock(YEAR)
    browser = log_in(site)
    secret = site.http("POST", "/api/v1/session/totp", headers=browser)[1]["secret"]
    factor = {"password": PASSWORD, "secret": secret, "code": one_time_code(secret, site.now())}
    assert site.http("PUT", "/api/v1/session/totp", factor, browser)[0] == 200

    site.set_clock(0)
    used_at = site.now()
    code = one_time_code(secret, used_at)
    assert has_session(site, log_in(site, code=code))

    # A clock that jumps back does not make a used code valid again.
    site.pass_time_to(HOUR)
    assert has_session(site, log_in(site, code=one_time_code(secret, site.now())))
    site.set_clock(used_at - time.time())
    assert site.http("POST", "/api/v1/session", {"address": ALICE, "password": PASSWORD, "code": code})[0] == 401


CHECKS = [
    a_clock_that_is_ahead_deletes_nothing_early,
    a_clock_that_was_behind_shortens_no_retention,
    a_command_on_the_stopped_server_shortens_no_retention,
    mail_that_was_just_deleted_is_found_while_the_clock_is_ahead,
    a_clock_that_was_ahead_dates_no_rule_and_no_key_in_the_future,
    a_login_under_a_clock_that_is_ahead_removes_nothing_from_the_history,
    a_jump_ends_no_lock,
    the_trail_of_mail_outlasts_a_clock_that_was_behind,
    reminders_come_on_time_after_the_clock_was_ahead,
    feeds_go_on_after_the_clock_was_ahead,
    a_snooze_outlasts_a_clock_that_is_ahead,
    sessions_and_invitations_from_the_future_are_refused,
    a_code_from_the_future_locks_nobody_out,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
