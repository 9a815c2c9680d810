#!/usr/bin/env python3
"""Access ends when it should, and nobody gets it by the way: tests/interop/access/end_of_access.py PROGRAM"""

import hashlib
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from jmap import Jmap
from lib.organisation import at, run_in_organisation
from server import PASSWORD, until


def kill_during(site, line, has_begun):
    command = subprocess.Popen([site.program, *line.split(), "--data", site.data], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    while command.poll() is None and not has_begun():
        pass
    site.process.kill()
    site.process.wait()
    command.wait()
    site.serve()


def what_a_thief_has_left_is_ended_or_listed_with_a_command_that_works(site):
    site.add("victim", "thief")
    victim = at("victim")
    changes = {"bcc": [{"email": "copy@outside.example"}], "replyTo": [{"email": "answers@outside.example"}]}
    Jmap(site.ports["web"], victim).call("Identity/set", update={"I0": changes})
    site.run(f"collection share {victim} Contacts {at('thief')} read")
    site.run(f"mailbox share {victim} {at('thief')}")
    site.run(f"account sender deny {victim} bank.example")

    assert "shared mail" in str(site.run(f"account suspend {victim}")["notes"])
    site.run(f"account resume {victim}")
    found = site.run(f"account secure {victim}")["found"]
    assert {it["kind"] for it in found if not it["by_hand"]} == {"always Bcc", "Reply-To"}, found
    assert {it["kind"] for it in found if it["by_hand"]} == {"sender rules", "shared mail", "shared calendar, contacts or files"}

    for it in found:
        if it["by_hand"]:
            site.run(it["by_hand"])
    assert {it["kind"] for it in site.run(f"account exposure {victim}")} == {"sender rules", "invitation"}
    site.run(f"account password {victim}")
    identity = Jmap(site.ports["web"], victim).call("Identity/get")["list"][0]
    assert (identity["bcc"], identity["replyTo"]) == (None, None)

    site.run(f"account leave {victim} --forward {at('admin')}")
    assert [it["while_suspended"] for it in site.run(f"account exposure {victim}") if it["kind"] == "forwarding"] == ["continues"]


def the_next_holder_of_an_address_inherits_nothing(site):
    site.add("assistant", "other")
    ways = {
        "added": ["account delete {}", "account add {}"],
        "invited": ["account delete {}", "account invite {}"],
        "imported": ["account delete {}", "account import"],
        "renamed": ["account delete {}", f"account rename {at('other')} {{}}"],
        "purged": ["account delete {}", "account purge {}", "account add {}"],
        "final": ["account delete {} --now", "account add {}"],
    }
    for name, lines in ways.items():
        site.add(name)
        site.run(f"alias add {at('ceo')} {at(name)}")
        site.run(f"alias add {at('board-' + name)} {at(name)} {at('admin')}")
        site.run(f"domain catch-all example.org {at(name)}")
        site.run(f"account identity add {at('assistant')} {at(name)}")
        for line in lines:
            site.run(line.format(at(name)), f"address\n{at(name)}" if "import" in line else PASSWORD)

        assert site.refusal("ceo") == 550, name
        assert f"'{at(name)}" not in str(site.run(f"alias show {at('board-' + name)}")), name
        assert site.run(f"account show {at('assistant')}")["identities"] == 0, name


def an_alias_of_both_holders_follows_the_new_one(site):
    ways = {"moved": ["account rename {} {}"], "returned": ["account delete {}", "account undelete {} --new-address {}"]}
    for name, lines in ways.items():
        former = at("before-" + name)
        site.add(name, former)
        site.run(f"alias add {at('both-' + name)} {at(name)} {former}")
        site.run(f"account delete {former}")
        for line in lines:
            site.run(line.format(at(name), former))

        site.deliver("both-" + name, "for both")
        site.gets(former, "for both")


def an_account_that_comes_back_keeps_its_aliases(site):
    site.add("back")
    site.run(f"account delete {at('back')}")
    site.add("back")
    site.run(f"alias add {at('front')} {at('back')}")
    site.run(f"account delete {at('back')}")
    site.run(f"account undelete {at('back')}")
    assert site.refusal("front") == 250

    site.run(f"account delete {at('back')}")
    site.run(f"account undelete {at('back')} --new-address {at('moved')}")
    assert site.refusal("front") == 250
    site.run(f"account delete {at('moved')}")
    site.run("account import", f"User principal name,aliases\n{at('moved')},front")
    assert site.refusal("front") == 250


def an_alias_stays_if_its_target_lives_elsewhere(site):
    site.add("twice", "twice@example.com")
    site.run("domain alias example.com example.org")
    site.run(f"alias add {at('info')} twice@example.com")
    site.run("account delete twice@example.com --now")
    assert site.refusal("info") == 250

    site.run(f"account delete {at('twice')}")
    site.add("twice")
    assert site.refusal("info") == 550


def a_new_account_is_told_of_the_aliases_of_its_own_tenant_alone(site):
    site.run("tenant add acme")
    site.run("domain add acme.example --tenant acme")
    site.run(f"alias add {at('vacant')} {at('admin')}")
    for alias in at("office"), "secret@acme.example":
        site.run(f"alias add {alias} {at('vacant')}")
    site.run(f"alias delete {at('vacant')}")
    assert site.run(f"account add {at('vacant')}")["notes"] == [f"it gets the mail of {at('office')}"]


def a_restore_is_for_the_same_person_and_can_be_repeated(site):
    site.add("first")
    for number in range(20):
        site.deliver("first", f"Private {number}")
    until("the mail", lambda: len(site.subjects("first")) == 20)
    site.run(f"account profile set {at('first')} --title Chef")
    site.run(f"backup {site.data.parent}/backups")
    restore = f"restore {site.data.parent}/backups --account {at('first')}"

    site.run(f"account rename {at('first')} {at('married')}")
    site.run(restore)
    assert site.refusal("first") == 550

    site.run(f"account delete {at('married')} --now")
    kill_during(site, restore, lambda: site.refusal("first") == 250)
    site.run(restore)
    assert len(site.subjects("first")) == 20
    assert site.run(f"account profile show {at('first')}")["title"] == "Chef"

    site.run(f"account delete {at('first')}")
    site.add("first")
    assert "another account" in site.fails(restore) and site.subjects("first") == []
    site.run(restore + " --into-other-account")
    assert len(site.subjects("first")) == 20


def an_account_that_is_back_after_a_kill_is_on_all_its_lists(site):
    site.add("reader")
    operator = site.bearer()
    paths = [f"/api/v1/lists/{at(f'list{number}')}/members" for number in range(60)]
    for path in paths:
        site.http("POST", "/api/v1/lists", {"address": path.split("/")[4]}, operator)
        site.http("POST", path, {"members": [at("reader")]}, operator)

    site.run(f"account delete {at('reader')}")
    kill_during(site, f"account undelete {at('reader')}", lambda: site.refusal("reader") == 250)
    assert all(at("reader") in str(site.http("GET", path, None, operator)[1]) for path in paths)


def a_repetition_completes_a_group_and_changes_no_other(site):
    # This is what a kill after the first write leaves.
    site.run(f"group add {at('half')} --mailbox")
    whole = f"group add {at('half')} {at('admin')} guest@outside.example"
    assert "is taken" in site.fails(whole)

    site.run(whole + " --mailbox")
    assert site.run(f"group show {at('half')}")["members"] == [at("admin"), "guest@outside.example"]
    assert "is taken" in site.fails(whole + " --mailbox")
    assert "is taken" in site.fails(f"{whole} {at('reader')} --mailbox")


def groups_and_imports_pass_no_scope_and_no_rank(site):
    site.add("chief", "nosy")
    for line in "plain@example.org", "inner@example.org", "desk@example.org inner@example.org --mailbox", "readers@example.org":
        site.run(f"group add {line}")
    site.run(f"mailbox share {at('chief')} {at('readers')}")

    def join(group, token):
        return site.http("POST", f"/api/v1/groups/{at(group)}/add-members", {"members": [at("nosy")]}, token)[0]

    weak, strong = site.bearer("--tenant default --scope accounts:write"), site.bearer("--tenant default")
    assert [join(group, weak) for group in ("plain", "inner", "desk", "readers")] == [201, 403, 403, 403]
    assert site.http("PATCH", f"/api/v1/groups/{at('plain')}", {"mailbox": "on"}, weak)[0] == 403
    assert site.http("POST", "/api/v1/groups", {"address": at("readers"), "members": [at("nosy")]}, weak)[0] == 403

    site.run(f"role set {at('chief')} operator")
    assert [join(group, strong) for group in ("desk", "readers")] == [201, 403]
    site.http("POST", "/api/v1/account-imports", {"file": f"address,quota\n{at('chief')},1KiB\n{at('nosy')},1KiB\n"}, strong)
    assert [site.run(f"account show {at(name)}")["limit_size"] for name in ("chief", "nosy")] == [None, 1024]
    site.http("POST", "/api/v1/account-imports", {"file": f"address,groups\n{at('nosy')},readers\n"}, strong)
    assert site.run(f"group show {at('readers')}")["members"] == []


def an_import_sets_no_password_that_nobody_chose(site):
    digest = hashlib.sha1(b"plum tractor").hexdigest()
    file = f"""Email Address [Required],Password [Required],Password Hash Function [UPLOAD ONLY],Status [READ ONLY]
{at("masked")},****,,Active
{at("left")},velvet anchor plum,,Suspended
{at("twin")},velvet anchor plum,,Active
{at("weak")},123456,,Active
{at("hashed")},{digest},SHA-1,Active"""
    masked, weak, repeated = site.run("account import", file)["notes"]
    assert masked.endswith(": " + at("masked")) and weak.endswith(": " + at("weak")), (masked, weak)
    assert repeated.endswith(f": {at('left')} {at('twin')}"), repeated

    assert not site.logs_in("masked", "****") and not site.logs_in("left", "velvet anchor plum")
    assert not site.logs_in("hashed", digest) and site.logs_in("hashed", "plum tractor")
    site.run("account import", file.replace("Suspended", "Active"))
    assert f"{at('left')},,,,,,suspended" in site.run("account csv")["csv"]


def today_names_a_placeholder_until_it_is_replaced(site):
    def named():
        return [it for it in site.run("today")["problems"] if it["kind"] == "password"]

    site.run(f"account add {at('open')}", "****")
    [problem] = until("the problem", named)
    assert problem["object"] == at("open")
    site.run(problem["command"])
    assert named() == []

    site.run(f"account password {at('open')}", "****")
    site.run("account import", f"address,password,status\n{at('open')},****,PASSWORD_EXPIRED")
    assert not site.logs_in("open", "****")


def a_start_does_not_test_passwords_again(site):
    """`today` tests at most 16 passwords while it waits, and says if more are left."""

    def restart():
        site.process.kill()
        site.process.wait()
        site.serve()

    def named(report):
        return [it["object"] for it in report["problems"] if it["kind"] == "password"]

    def is_unfinished(report):
        return any(it["name"] == "Placeholders" for it in report["checks"])

    site.run("account import", "address,password\n" + "".join(f"{at(f'many{number}')},velvet anchor {number}\n" for number in range(20)))
    site.run(f"account add {at('starred')}", "****")
    site.run("check routine")
    restart()
    report = site.run("today")
    assert named(report) == [at("starred")] and not is_unfinished(report), report

    # A verdict belongs to a hash, and not to an account.
    site.run(f"account password {at('starred')}", "velvet anchor plum")
    site.run(f"account password {at('many0')}", "****")
    restart()
    assert named(site.run("today")) == [at("many0")]

    (site.data / "password-checks").unlink()
    restart()
    assert is_unfinished(site.run("today"))
    assert named(site.run("check routine")) == [at("many0")]

    size = (site.data / "password-checks").stat().st_size
    removals = (f"--command=account password {at(f'many{number}')} --no-password" for number in range(20))
    subprocess.run([site.program, "shell", *removals, "--data", site.data], stdout=subprocess.DEVNULL, check=True)
    site.run("check routine")
    assert (site.data / "password-checks").stat().st_size == size - 20 * 16


def the_store_is_whole_afterwards(site):
    site.run("check store")


CHECKS = [
    what_a_thief_has_left_is_ended_or_listed_with_a_command_that_works,
    the_next_holder_of_an_address_inherits_nothing,
    an_alias_of_both_holders_follows_the_new_one,
    an_account_that_comes_back_keeps_its_aliases,
    an_alias_stays_if_its_target_lives_elsewhere,
    a_new_account_is_told_of_the_aliases_of_its_own_tenant_alone,
    a_restore_is_for_the_same_person_and_can_be_repeated,
    an_account_that_is_back_after_a_kill_is_on_all_its_lists,
    a_repetition_completes_a_group_and_changes_no_other,
    groups_and_imports_pass_no_scope_and_no_rank,
    an_import_sets_no_password_that_nobody_chose,
    today_names_a_placeholder_until_it_is_replaced,
    a_start_does_not_test_passwords_again,
    the_store_is_whole_afterwards,
]

if __name__ == "__main__":
    sys.exit(run_in_organisation(CHECKS, sys.argv[1]))
