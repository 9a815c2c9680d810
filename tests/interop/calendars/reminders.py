#!/usr/bin/env python3
"""Reminders by Web Push and by mail, with no client running: tests/interop/calendars/reminders.py PROGRAM [CHECK...]"""

import base64
import datetime
import email.policy
import http.server
import json
import os
import pathlib
import sys
import threading
import time
import zoneinfo

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import http_ece
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from jmap import Jmap
from lib.calendar_site import ALICE, run_each_on_a_new_site
from lib.outside import certificate
from scheduling import FAY, event
from server import PASSWORD, until


class PushRequest(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        browser, status = self.server, self.server.status
        body = self.rfile.read(int(self.headers["content-length"]))
        message = json.loads(http_ece.decrypt(body, private_key=browser.key, auth_secret=browser.secret))
        message["headers"] = {name: self.headers[name] for name in ("urgency", "ttl", "topic")}
        (browser.messages if status == 201 else browser.refused).append(message)
        self.send_response_only(status)
        self.end_headers()


class Browser(http.server.ThreadingHTTPServer):
    """A push service with the subscription of one session."""

    def __init__(self, site, types=("Reminder",)):
        super().__init__(("127.0.0.1", 0), PushRequest)
        certificate(site, "ca", "DNS:ca.example")
        self.socket = certificate(site, "push", "IP:127.0.0.1", "ca").wrap_socket(self.socket, server_side=True)
        self.key, self.secret = ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
        self.status, self.messages, self.refused = 201, [], []
        threading.Thread(target=self.serve_forever, daemon=True).start()
        site.configure('webhooks.allowed_networks = ["127.0.0.1"]', f'webhooks.ca_file = "{site.directory}/ca.pem"')

        cookie = site.http("POST", "/api/v1/session", {"address": ALICE, "password": PASSWORD})[2]["Set-Cookie"]
        client = Jmap(site.ports["web"], headers={"Cookie": cookie.partition(";")[0], "Sec-Fetch-Site": "same-origin"})
        public = self.key.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
        keys = {name: base64.urlsafe_b64encode(value).decode() for name, value in (("p256dh", public), ("auth", self.secret))}
        new = {"deviceClientId": "a", "url": f"https://127.0.0.1:{self.server_port}/", "keys": keys, "types": types}
        client.call("PushSubscription/set", create={"a": new})
        check = until("the verification", lambda: self.messages).pop()
        client.call("PushSubscription/set", update={check["pushSubscriptionId"]: {"verificationCode": check["verificationCode"]}})

    def has_shown(self, *titles):
        until(titles, lambda: len(self.messages) >= len(titles))
        assert [message["title"] for message in self.messages] == list(titles), self.messages


def add(site, title, due_in=0):
    """Its reminder is due in so many seconds, half an hour before its start."""
    start = time.strftime("%FT%TZ", time.gmtime(time.time() + 1800 + due_in))
    site.run(f"event add {ALICE} {title} {start} --reminders 30")


def choose(site, **preferences):
    site.jmap().call("Preferences/set", update={"singleton": preferences})


def each_comes_at_its_time_and_once(site):
    browser = Browser(site)
    choose(site, reminderMail="always")
    add(site, "later", 1000)
    due = int(time.time()) + 5
    add(site, "soon", 5)
    browser.has_shown("soon")
    assert time.time() >= due
    assert browser.messages[0]["headers"]["urgency"] == "high"
    site.gets("alice", "Reminder: soon")

    site.restart("+20m")
    site.gets("alice", "Reminder: later")
    site.run("actor kill /reminders")
    add(site, "last")
    site.gets("alice", "Reminder: last")
    browser.has_shown("soon", "later", "last")
    assert len(site.subjects("alice")) == 3


def a_failed_push_is_repeated_or_mailed(site):
    browser = Browser(site)
    browser.status = 503
    add(site, "repeated")
    until("the attempt", lambda: browser.refused)
    browser.status = 201
    browser.has_shown("repeated")

    choose(site, reminderMail="fallback")
    browser.status = 410
    add(site, "mailed")
    site.gets("alice", "mailed")
    assert site.subjects("alice") == ["Reminder: mailed"]


def an_idle_session_gets_no_titles_and_an_ended_one_nothing(site):
    browser = Browser(site)
    choose(site, reminderMail="fallback")
    add(site, "morning", 14 * 3600)
    site.restart("+14h")
    browser.has_shown(None)

    site.run(f"account password {ALICE}", "another long secret")
    add(site, "afterwards", 14 * 3600)
    site.gets("alice", "afterwards")
    browser.has_shown(None)


def a_snoozed_reminder_comes_back(site):
    browser = Browser(site)
    add(site, "snoozed")
    browser.has_shown("snoozed")

    first = browser.messages[0]
    start = int(datetime.datetime.fromisoformat(first["utcStart"]).timestamp())
    due = int(time.time()) + 5
    choose(site, snoozedReminders={
        "right": {"uid": first["uid"], "start": start * 1000, "until": due * 1000},
        "moved": {"uid": first["uid"], "start": (start + 60) * 1000, "until": (due - 4) * 1000},
        "damaged": {"uid": 1},
    })
    browser.has_shown("snoozed", "snoozed")
    assert datetime.datetime.fromisoformat(browser.messages[1]["at"]).timestamp() == due <= time.time()


def only_news_of_mail_is_urgent(site):
    browser = Browser(site, ["Preferences", "EmailDelivery"])
    choose(site, theme="dark")
    assert until("the change", lambda: browser.messages).pop()["headers"]["urgency"] == "normal"

    choose(site, reminderMail="always")
    add(site, "mailed")
    arrival = until("the mail", lambda: [it for it in browser.messages if "EmailDelivery" in str(it["changed"])])
    assert arrival[0]["headers"]["urgency"] == "high"


def an_alarm_that_asks_for_mail_goes_only_to_the_owner(site):
    start = time.strftime("%Y%m%dT%H%M%S", time.gmtime(time.time() + 6 * 3600))
    alarm = f"BEGIN:VALARM ACTION:EMAIL TRIGGER:-P1D ATTENDEE:mailto:{FAY} END:VALARM"
    for uid, answer, more in [
        ("declined", "DECLINED", alarm),
        ("cancelled", "ACCEPTED", f"STATUS:CANCELLED {alarm}"),
        ("dismissed", "ACCEPTED", f"X-MOZ-LASTACK:{start}Z {alarm}"),
        ("dense", "ACCEPTED", f"RRULE:FREQ=SECONDLY;COUNT=5000 {alarm}"),
        ("stale", "ACCEPTED", alarm.replace("P1D", "P9D")),
        ("shown", "ACCEPTED", alarm.replace("EMAIL", "DISPLAY")),
        ("wanted", "ACCEPTED", f"{alarm} {alarm.replace('P1D', 'P2D')}"),
    ]:
        site.create(ALICE, event(uid, FAY, (ALICE, answer), start=start, more=more), Schedule_Reply="F")
    site.gets("alice", "wanted")
    assert site.left() == [] and site.subjects("alice") == ["Reminder: Café wanted"]


def the_mail_has_the_language_and_zone_of_the_app(site):
    start = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=20)
    there = start.astimezone(zoneinfo.ZoneInfo("Asia/Kathmandu"))
    hours_12 = f"{there:%-I:%M} {'AM' if there.hour < 12 else 'PM'}"
    for number, (preferences, language, subject, text) in enumerate([
        ({"timeZone": "Asia/Kathmandu", "shownLocale": "de-AT"}, "de", "Erinnerung", f"{there:%Y, %H:%M}"),
        ({"shownLocale": "en-Latn-US"}, "en", "Reminder", f"{there:%A, %B %-d, %Y}, {hours_12}"),
        ({"region": "GB"}, "en", "Reminder", f"{there:%A, %-d %B %Y, %H:%M}"),
        ({"language": "ja"}, "ja", "リマインダー", f"{there:%Y年%-m月%-d日}"),
        ({"language": "de", "hourCycle": "h12"}, "de", "Erinnerung", hours_12),
    ], 1):
        choose(site, reminderMail="always", **preferences)
        site.run(f"event add {ALICE} E{number} {start:%FT%TZ} --reminders 30")
        site.gets("alice", f"{subject}: E{number}")
        with site.imap("alice") as client:
            client.select()
            mail = email.message_from_bytes(client.fetch(str(number), "BODY[]")[1][0][1], policy=email.policy.default)
        assert mail["Content-Language"] == language, mail
        assert text in mail.get_content() and "(Asia/Kathmandu)" in mail.get_content(), mail.get_content()


CHECKS = [
    each_comes_at_its_time_and_once,
    a_failed_push_is_repeated_or_mailed,
    an_idle_session_gets_no_titles_and_an_ended_one_nothing,
    a_snoozed_reminder_comes_back,
    only_news_of_mail_is_urgent,
    an_alarm_that_asks_for_mail_goes_only_to_the_owner,
    the_mail_has_the_language_and_zone_of_the_app,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
