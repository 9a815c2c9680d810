#!/usr/bin/env python3
"""Backups and the audit log keep the order in which they were made, whatever the clock has said.

tests/interop/wrong_clock/wrong_clock_backups.py target/debug/angarium [CHECK...]
"""

import contextlib
import os
import pathlib
import re
import secrets
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from server import until
from wrong_clock_site import DAY, YEAR, run_each_on_a_new_site

NAME = re.compile(r"backup (\d+-\d+)")


def back_up(site, options="", directory="backups"):
    """Returns the name of the new backup."""
    return NAME.search(site.run(f"backup {site.directory / directory} {options}")["result"])[1]


def listed(site, directory="backups"):
    return [it["name"] for it in site.run(f"backup list {site.directory / directory}")["items"]]


def on_other_store(site, data, *words):
    """Runs a command on a data directory that has no server, and returns what it prints."""
    done = subprocess.run([site.program, *words, "--data", data], capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def restore(site, *options):
    """Restores into a new data directory. Returns that directory and what the command prints."""
    data = tempfile.mkdtemp(dir=site.directory)
    return data, on_other_store(site, data, "restore", site.directory / "backups", *options)


def assert_newest(site, name):
    """Returns what `restore` prints."""
    backups = site.directory / "backups"
    assert listed(site)[-1] == name
    verified = site.run(f"backup verify {backups}")["result"]
    assert f"backup {name} " in verified and "; but" not in verified, verified
    _, said = restore(site)
    assert f"restore backup {name} " in said, said
    return said


@contextlib.contextmanager
def as_earlier_version(site):
    """Backups in this context leave the file `order` as it was, because earlier versions do not know that file."""
    order = site.directory / "backups/order"
    before = order.read_bytes() if order.exists() else None
    yield
    order.unlink(missing_ok=True)
    if before:
        order.write_bytes(before)


def the_backup_that_was_made_last_is_the_newest(site):
    made = []
    for clock in 0, YEAR, 0, -YEAR:
        site.set_clock(clock)
        site.deliver("alice", f"letter{len(made)}")
        site.gets("alice", f"letter{len(made)}")
        made.append(back_up(site, "--keep 3"))
        assert listed(site) == made[-3:]

    site.set_clock(0)
    assert f"{made[1]} was passed over" in assert_newest(site, made[-1])
    assert made[-1] in str(site.run(f"restore {site.directory}/backups --account alice@example.org"))

    # A copy that lacks the last manifest is noticed, although that backup has the earliest date.
    shutil.copytree(site.directory / "backups", site.directory / "copy")
    (site.directory / "copy/manifests" / made[-1]).unlink()
    assert f"the newer backup {made[-1]} is damaged" in site.run(f"backup verify {site.directory}/copy")["result"]

    last = back_up(site, "--keep 1")
    assert listed(site) == [last]


def a_backup_of_a_restored_store_is_the_newest(site):
    first = back_up(site)
    site.add(*(f"user{number}" for number in range(8)))
    site.set_clock(YEAR)
    abandoned = back_up(site)
    site.set_clock(0)

    data, _ = restore(site, "--name", first)
    newest = NAME.search(on_other_store(site, data, "backup", site.directory / "backups", "--keep", "2"))[1]
    assert int(newest.split("-")[1]) < int(abandoned.split("-")[1]), "the sequence has not gone back"
    assert listed(site) == [abandoned, newest]
    assert "has the highest sequence" not in assert_newest(site, newest)


def backups_of_earlier_versions_find_their_place(site):
    made = []
    with as_earlier_version(site):
        for clock in 0, YEAR, 0:
            site.set_clock(clock)
            made.append(back_up(site))
    assert listed(site) == made
    assert_newest(site, made[-1])

    made.append(back_up(site))
    with as_earlier_version(site):
        site.set_clock(-YEAR)
        made.append(back_up(site))
    site.set_clock(0)
    assert_newest(site, made[-1])

    made.append(back_up(site, "--keep 3"))
    assert listed(site) == made[-3:]


def an_old_backup_of_another_store_does_not_become_the_newest(site):
    site.add(*(f"user{number}" for number in range(8)))
    former = back_up(site, directory="copy")

    # The server is set up anew, and its backups are copied over those of the former server.
    data = site.directory / "new-data"
    on_other_store(site, data, "domain", "add", "example.net")
    newest = NAME.search(on_other_store(site, data, "backup", site.directory / "backups"))[1]
    assert int(newest.split("-")[1]) < int(former.split("-")[1]), "the new store has the higher sequence"
    shutil.copytree(site.directory / "backups", site.directory / "copy", dirs_exist_ok=True)
    assert listed(site, "copy") == [former, newest]


def a_damaged_order_is_reported_and_written_anew(site):
    first = back_up(site)
    (site.directory / "backups/order").write_text("damaged")

    for command in "list", "verify":
        assert "backups/order" in site.fails(f"backup {command} {site.directory}/backups")
    _, said = restore(site)
    assert f"restore backup {first} " in said and "order is damaged" in said, said

    result = site.run(f"backup {site.directory}/backups")["result"]
    assert "order was damaged" in result, result
    assert listed(site) == [first, NAME.search(result)[1]]


def saved_keys_expire_by_the_true_time_and_the_last_master_key_opens_all_backups(site):
    master = site.directory / "master"
    master.write_text(secrets.token_hex())
    site.usual += f'encryption.master_key = "file:{master}"\n'
    site.write_settings("")
    site.restart()
    site.run("encryption enable")
    site.deliver("alice", "sealed")
    site.gets("alice", "sealed")
    until("old data is encrypted", lambda: site.run("encryption status")["old_data"] == "encrypted")

    def saved_keys():
        return set(os.listdir(site.directory / "backups/keys"))

    made = []
    for clock in 0, YEAR, -YEAR, 0:
        site.set_clock(clock)
        made.append(back_up(site))
        assert saved_keys() == set(made)

    master.write_text(secrets.token_hex())
    site.run("encryption rotate")
    made.append(back_up(site))
    for name in made[1], made[-1]:
        assert site.run(f"backup verify {site.directory}/backups --name {name}")["findings"] == []

    site.pass_time_to(8 * DAY)
    last = back_up(site)
    assert saved_keys() == {last}


def today_tells_of_the_backup_that_was_made_last(site):
    def problems():
        done = subprocess.run([site.program, "today", "--data", site.data], capture_output=True, text=True, timeout=180)
        return re.findall("The last backup (was not completed|is dated in the future|is .* old)", done.stdout)

    site.set_clock(YEAR)
    back_up(site)
    site.set_clock(0)
    assert problems() == ["is dated in the future"]

    site.fails(f"backup {site.log_path}")
    assert problems() == ["was not completed"]
    back_up(site)
    assert problems() == []
    site.set_clock(YEAR)
    assert problems() == []


def a_restored_server_knows_of_a_jump_that_the_one_before_it_has_seen(site):
    back_up(site)
    site.set_clock(YEAR)
    site.end()
    site.data.rename(f"{site.data}.old")

    site.run(f"restore {site.directory / 'backups'}")
    site.serve()
    assert site.run("clock status")["state"] == "ahead"


def a_salvaged_server_knows_of_a_jump(site):
    site.set_clock(YEAR)
    site.end()
    salvaged = site.directory / "salvaged"
    site.run(f"salvage --to {salvaged}")

    shutil.rmtree(site.data)
    salvaged.rename(site.data)
    site.serve()
    assert site.run("clock status")["state"] == "ahead"


def audited_names(site, limit=1000):
    """The accounts NAME@example.org whose addition is in the audit log, the oldest first."""
    names, after = [], ""
    while True:
        page = site.run(f"audit list --limit {limit} {after}")
        names += [found[1] for it in page["items"] if (found := re.search(r"(\w+)@example\.org", it["what"]))]
        if not page.get("next"):
            return names[::-1]
        after = f"--after {page['next']}"


def the_audit_log_keeps_its_order_also_across_a_restart(site):
    for name, clock in ("ahead", 10 * YEAR), ("right", 0), ("behind", -10 * YEAR):
        site.set_clock(clock)
        site.add(name)
    site.restart(clock=0)
    site.add("restarted")
    assert audited_names(site, limit=3)[-4:] == ["ahead", "right", "behind", "restarted"]

    for command, what in ("reload", "reload"), (f"backup {site.directory}/backups", "back up"):
        site.run(command)
        [newest] = site.run("audit list --limit 1")["items"]
        assert newest["what"].startswith(what), newest


def a_wrong_date_neither_blocks_nor_hastens_the_expiry_of_audit_entries(site):
    site.set_clock(10 * YEAR)
    site.add("ahead")
    site.set_clock(0)
    site.add("old")
    site.pass_time_to(100 * DAY)
    site.add("young")
    site.set_clock(-10 * YEAR)
    site.add("behind")

    site.pass_time_to(401 * DAY)
    site.run("actor restart /store/sweeper")
    until("the old entry has expired", lambda: "old" not in audited_names(site), 60)
    assert audited_names(site) == ["young", "behind"]


CHECKS = [
    the_backup_that_was_made_last_is_the_newest,
    a_backup_of_a_restored_store_is_the_newest,
    backups_of_earlier_versions_find_their_place,
    an_old_backup_of_another_store_does_not_become_the_newest,
    a_damaged_order_is_reported_and_written_anew,
    saved_keys_expire_by_the_true_time_and_the_last_master_key_opens_all_backups,
    today_tells_of_the_backup_that_was_made_last,
    a_restored_server_knows_of_a_jump_that_the_one_before_it_has_seen,
    a_salvaged_server_knows_of_a_jump,
    the_audit_log_keeps_its_order_also_across_a_restart,
    a_wrong_date_neither_blocks_nor_hastens_the_expiry_of_audit_entries,
]

if __name__ == "__main__":
    sys.exit(run_each_on_a_new_site(CHECKS))
