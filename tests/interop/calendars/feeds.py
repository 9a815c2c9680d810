#!/usr/bin/env python3
"""Subscriptions to calendars, from Radicale and from a server that fails: tests/interop/calendars/feeds.py PROGRAM [CHECK...]"""

import contextlib
import http.server
import os
import pathlib
import shutil
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import caldav
from eas import Phone
from lib.calendar_site import ALICE, BOB, run_each_on_a_new_site
from lib.ldap_servers import is_open
from lib.web_client import send_request
from scheduling import FAY, event
from server import PASSWORD, free_port, own_loopback, until


class FeedRequest(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests += 1
        status, text = self.server.answer
        self.send_response_only(status)
        if status == 302:
            self.send_header("Location", text)
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(text.encode())


def serve(text, host="127.0.0.1"):
    feed = http.server.ThreadingHTTPServer((host, 0), FeedRequest)
    feed.answer, feed.requests, feed.url = (200, text), 0, f"http://{host}:{feed.server_port}/token.ics"
    threading.Thread(target=feed.serve_forever, daemon=True).start()
    return feed


def titles(site):
    return sorted(row["title"] for row in site.run(f"event list {ALICE} --start 2090-01-01"))


def club(site, user=ALICE):
    return next(row for row in site.run(f"collection list {user}") if row["name"] == "Club")


def over_caldav(site):
    client = caldav.DAVClient(f"http://127.0.0.1:{site.ports['web']}/dav/", username=ALICE, password=PASSWORD)
    return client.principal().calendar(name="Club")


def change_in_radicale(port, method, path, body=""):
    answer = send_request(("127.0.0.1", port), method, path, body.encode(), {})
    assert answer.status < 300, (method, path, answer.status, answer.body)


def a_feed_of_radicale_stays_fresh_for_all_clients(site):
    port = free_port()
    (site.directory / "rights").write_text("[all]\nuser: .*\ncollection: .*\npermissions: RrWw\n")
    options = f"--server-hosts=127.0.0.1:{port} --auth-type=none --rights-type=from_file --rights-file=rights"
    command = ["radicale", "--config=", "--storage-filesystem-folder=radicale", *options.split()]
    site.stack.callback(subprocess.Popen(command, cwd=site.directory, env={**os.environ, "PYTHONPATH": ""}).kill)
    until("Radicale", lambda: is_open(port))
    url = f"http://127.0.0.1:{port}/Club/"
    change_in_radicale(port, "MKCALENDAR", "/Club/")
    for uid in "one", "two":
        change_in_radicale(port, "PUT", f"/Club/{uid}.ics", event(uid, ALICE, FAY))

    assert site.run(f"collection subscribe {ALICE} {url} --private --name Club")["events"] == 2
    assert "subscribed calendar" in str(site.run(f"account exposure {ALICE}"))
    calendar = over_caldav(site)
    assert [site.dav(ALICE, "DELETE", it.url.path).status for it in calendar.events()] == [403, 403]
    assert [it["myRights"]["mayWriteAll"] for it in site.jmap().call("Calendar/get")["list"] if it["name"] == "Club"] == [False]
    phone = Phone(site.ports["web"], ALICE, PASSWORD)
    phone.provision()
    assert len(phone.sync(phone.folders()["Club"]).findall("Commands/Add")) == 2

    change_in_radicale(port, "DELETE", "/Club/one.ics")
    change_in_radicale(port, "PUT", "/Club/two.ics", event("two", ALICE, FAY).replace("Café", "Tea"))
    site.restart("+2h")
    until("the new events", lambda: titles(site) == ["Tea two"])
    assert site.left() == []


def a_failure_changes_nothing_and_says_why(site):
    good = event("one", FAY) + event("two", FAY)
    feed, inside = serve(good), serve(event("internal", FAY), own_loopback())
    site.run(f"collection subscribe {ALICE} {feed.url} --private --name Club")
    before = sorted(it.data for it in over_caldav(site).events())

    empty = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nEND:VCALENDAR\r\n"
    many = empty.replace("END:", "".join(f"BEGIN:VEVENT\nUID:{it}\nDTSTART:20900101\nEND:VEVENT\n" for it in range(20_001)) + "END:")
    for answer, cause in [
        ((503, good), "503"),
        ((200, "<html>Please log in</html>"), "web page"),
        ((200, good[:-60]), "cut off"),
        ((200, good + "x" * (17 << 20)), "16 MiB"),
        ((200, many), "20000 events"),
        ((302, feed.url), "too often"),
        ((302, inside.url), "private"),
        ((302, serve(good).url), "private"),
        ((200, empty), "no events"),
    ]:
        feed.answer = answer
        assert cause in (said := site.fails(f"collection refresh {ALICE} Club")) and cause in club(site)["problem"], said
        assert titles(site) == ["Café one", "Café two"] and inside.requests == 0

    # New stamps alone are no change.
    feed.answer = 200, good.replace("DTSTAMP:2025", "DTSTAMP:2026")
    site.run(f"collection refresh {ALICE} Club")
    assert club(site)["problem"] is None and sorted(it.data for it in over_caldav(site).events()) == before

    feed.answer = 200, empty
    site.fails(f"collection refresh {ALICE} Club")
    assert site.run(f"collection refresh {ALICE} Club")["events"] == 0
    assert site.run(f"collection subscribe {ALICE} {inside.url} --private --name Club")["name"] == "Club 2"


def only_an_operator_reaches_a_private_address_and_only_the_owner_sees_it(site):
    feed = serve(event("one", FAY))
    cookie = site.http("POST", "/api/v1/session", {"address": ALICE, "password": PASSWORD})[2]["Set-Cookie"].partition(";")[0]
    for is_private in False, True:
        body = {"url": feed.url, "private": is_private}
        status, answer, _ = site.http("POST", f"/api/v1/accounts/{ALICE}/calendar-subscriptions", body, {"cookie": cookie})
        assert status >= 400 and "private" in answer["detail"] and feed.requests == 0

    site.run(f"collection subscribe {ALICE} {feed.url} --private --name Club")
    site.run(f"collection share {ALICE} Club {BOB} write")
    assert club(site)["feed"] == feed.url and "token.ics" not in str([club(site, BOB), site.run("audit list")])
    assert "read-only" in site.fails(f"event add {BOB} Mine 2090-01-01 --collection Club")


def a_subscription_outlives_a_kill_and_a_restore(site):
    feed = serve(event("one", FAY))
    site.run(f"collection subscribe {ALICE} {feed.url} --private --name Club")
    site.run(f"backup {site.directory}/backups")

    feed.answer = 200, "".join(event(number, FAY) for number in range(300))
    site.restart("+2h")
    until("the refresh to begin", lambda: feed.requests > 1)
    site.restart("+4h")
    until("the new events", lambda: len(over_caldav(site).events()) == 300)

    site.process.kill()
    site.process.wait()
    shutil.rmtree(site.data)
    subprocess.run([site.program, "restore", site.directory / "backups", "--data", site.data], check=True, capture_output=True)
    feed.answer = 200, event("two", FAY)
    site.restart("+6h")
    until("a refresh of the restored calendar", lambda: titles(site) == ["Café two"])


CHECKS = [
    a_subscription_outlives_a_kill_and_a_restore,
    a_feed_of_radicale_stays_fresh_for_all_clients,
    a_failure_changes_nothing_and_says_why,
    only_an_operator_reaches_a_private_address_and_only_the_owner_sees_it,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
