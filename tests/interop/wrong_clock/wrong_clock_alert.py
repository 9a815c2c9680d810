#!/usr/bin/env python3
"""A jump of the clock is noticed, reported and remembered: wrong_clock_alert.py PROGRAM [CHECK...]"""

import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from server import until
from wrong_clock_site import DAY, HOUR, MINUTE, YEAR, run_each_on_a_new_site

IS_SYNCHRONISED = pathlib.Path("/run/systemd/timesync/synchronized").exists()


def problems(site):
    return [it for it in site.run("today")["problems"] if it["kind"] == "clock"]


def state(site):
    return site.run("clock status")["state"]


def stop(site):
    assert site.end() == 0


def boot(site, clock):
    """Starts the stopped server as after a boot of its machine, which then has this clock."""
    record = site.data / "clock.json"
    record.write_text(json.dumps(json.loads(record.read_text()) | {"boot_id": "earlier"}))
    site.set_clock(clock)
    site.serve()


def today_names_a_jump_until_it_is_corrected(site):
    site.set_clock(30)
    assert not problems(site)

    for clock, words, level in (30 + 5 * MINUTE, "5m00s ahead of", "warning"), (30 - YEAR, "365d00h behind", "error"):
        site.set_clock(clock)
        [problem] = problems(site)
        assert words in problem["what"] and problem["level"] == level, problem
        assert "Correct the clock, or run `clock accept`" in problem["why"], problem

    site.set_clock(0)
    assert not problems(site) and state(site) == "steady"


def a_jump_that_nobody_asks_about_is_logged(site):
    site.set_clock(YEAR)
    until("the warning", lambda: "the system's clock has jumped" in site.log_path.read_text(), 60)
    site.set_clock(0)
    until("its end", lambda: "back at the expected time" in site.log_path.read_text(), 60)


def the_alert_and_its_end_are_mailed(site):
    def mails():
        return [subject for subject in site.subjects("admin") if "clock" in subject]

    receiver = 'notify.outside = { kind = "email", to = "ops@far.example", events = ["clock"] }'
    often = ['alerts.interval = "200ms"', 'alerts.resolve_after = "1s"']
    site.write_settings("\n".join([*often, "alerts.postmaster = true"]))
    site.restart()

    site.set_clock(YEAR)
    until("the alert", lambda: len(mails()) == 1, 60)
    site.set_clock(0)
    until("the end of the alert", lambda: len(mails()) == 2, 60)

    site.set_clock(-YEAR)
    until("the alert", lambda: len(mails()) == 3, 60)
    site.run("clock accept")
    until("the end of the alert", lambda: len(mails()) == 4, 60)

    site.configure(*often, receiver)
    site.set_clock(0)
    until("the alert on another server", lambda: site.mx.with_text("angarium clock status"), 60)


def a_silence_is_not_changed_by_a_jump(site):
    def silences():
        return [it["alert"] for it in site.run("alert list")["silences"]]

    site.run("alert silence disk --for 1h --reason before")
    site.set_clock(YEAR)
    site.run("alert silence backup --for 3s --reason during")
    assert "disk" in silences()

    site.set_clock(0)
    until("the end of the short silence", lambda: silences() == ["disk"], 60)


def a_jump_outlasts_a_kill_and_so_does_its_acceptance(site):
    site.restart(clock=5 * MINUTE)
    assert state(site) == "ahead"
    site.restart(clock=-YEAR)
    status = site.run("clock status")
    assert status["state"] == "behind" and abs(status["difference"] / 1000 - YEAR) < MINUTE, status

    site.run("clock accept --dry-run")
    assert state(site) == "behind"
    receipt = site.run("clock accept")["receipt"]
    site.restart()
    assert state(site) == "steady"
    assert "behind the expected time" in str(site.run(f"audit show {receipt['id']}"))


def a_new_time_is_believed_after_a_day(site):
    site.restart(clock=YEAR)
    stop(site)
    record = json.loads((site.data / "clock.json").read_text())
    record["steady"]["trial"]["lasted"]["secs"] = DAY - HOUR
    (site.data / "clock.json").write_text(json.dumps(record))
    site.serve()
    assert 0 < site.run("clock status")["believed_in"] / 1000 <= HOUR

    stop(site)
    record["steady"]["trial"]["lasted"]["secs"] = DAY
    (site.data / "clock.json").write_text(json.dumps(record))
    site.serve()
    assert state(site) == "steady"


def after_a_boot_only_a_likely_time_is_believed(site):
    stop(site)
    boot(site, 30 * MINUTE)
    assert state(site) == "steady"

    # A machine without a battery starts with an old date, and then hears from a time server.
    stop(site)
    boot(site, -10 * YEAR)
    status = site.run("clock status")
    assert status["state"] == "behind", status
    site.set_clock(HOUR)
    assert state(site) == "steady"

    stop(site)
    boot(site, 3 * DAY)
    if IS_SYNCHRONISED:
        assert state(site) == "steady"
    else:
        [problem] = problems(site)
        assert "may have been off" in problem["why"] and len(problem["why"]) <= 240, problem


def a_bad_record_does_not_stop_the_server(site):
    record = site.data / "clock.json"
    stop(site)
    record.write_text('{"steady": 5')
    site.serve()
    assert state(site) == "steady" and "cannot read clock.json" in site.log_path.read_text()

    stop(site)
    record.unlink()
    record.mkdir()
    site.serve()
    assert "cannot write clock.json" in site.log_path.read_text()
    site.set_clock(DAY)
    assert state(site) == "ahead"
    assert "only until the next start" in site.fails("clock accept")


def only_an_operator_accepts_a_time(site):
    site.set_clock(HOUR)
    reader = site.bearer("--scope server:read")
    assert site.http("GET", "/api/v1/clock", headers=reader)[1]["state"] == "ahead"
    assert site.http("POST", "/api/v1/clock/accept", {}, reader)[0] == 403
    assert state(site) == "ahead"

    assert site.http("POST", "/api/v1/clock/accept", {}, site.bearer("--scope server:write"))[0] == 200
    assert state(site) == "steady"


CHECKS = [
    today_names_a_jump_until_it_is_corrected,
    a_jump_that_nobody_asks_about_is_logged,
    the_alert_and_its_end_are_mailed,
    a_silence_is_not_changed_by_a_jump,
    a_jump_outlasts_a_kill_and_so_does_its_acceptance,
    a_new_time_is_believed_after_a_day,
    after_a_boot_only_a_likely_time_is_believed,
    a_bad_record_does_not_stop_the_server,
    only_an_operator_accepts_a_time,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
