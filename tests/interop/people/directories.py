#!/usr/bin/env python3
"""Synchronisation with OpenLDAP and with a Samba domain controller: tests/interop/people/directories.py PROGRAM"""

import imaplib
import os
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import ldap_servers
from lib.ldap_servers import BASE, SECRET, OpenLdap, Samba, person
from lib.organisation import Organisation, at
from server import PASSWORD, run_checks, until

# More than one page, and more than slapd sends by default.
CROWD = 600

ENTRIES = (
    person("alice", "displayName: Alice Miller", f"mail: {at('alice')}", f"mail: {at('a.m')}", "description: 2G", "userPassword: apples")
    + person("bob", f"mail: {at('bob')}", "userPassword: bananas", "title: Intern", "telephoneNumber: 555 0100")
    + "".join(person(f"p{number}", f"mail: {at(f'p{number}')}") for number in range(CROWD))
    + f"dn: cn=sales,{BASE}\nobjectClass: groupOfNames\nobjectClass: extensibleObject\ncn: sales\nmail: {at('sales')}\n"
    + f"member: UID=Alice, {BASE}\nmember: cn=interns,{BASE}\n\n"
    + f"dn: cn=interns,{BASE}\nobjectClass: posixGroup\ncn: interns\ngidNumber: 7\nmemberUid: bob\n\n"
)


def suspended(site):
    return [row["address"] for row in site.run("account list") if row["suspended"]]


def delete(*uids):
    return "".join(f"dn: uid={uid},{BASE}\nchangetype: delete\n\n" for uid in uids)


def people_and_groups_arrive_by_themselves(site):
    until("the first synchronisation", lambda: any(row["name"] == "staff" and row["result"] for row in site.run("directory status")))
    shown = site.run(f"account show {at('alice')}")
    assert (shown["name"], shown["limit_size"], shown["directory"]) == ("Alice Miller", 2 << 30, "staff"), shown
    assert site.run(f"group show {at('sales')}")["members"] == [at("alice"), at("bob")]
    profile = site.run(f"account profile show {at('bob')}")
    assert (profile["title"], profile["phone"]) == ("Intern", "555 0100"), profile
    site.deliver("a.m", "By the alias")
    site.gets("alice", "By the alias")


def an_unchanged_directory_changes_nothing(site):
    report = site.run("directory sync staff")
    assert (report["changes"], report["unchanged"]) == ([], CROWD + 3), report


def passwords_are_checked_in_the_directory(site):
    assert site.logs_in("alice", "apples") and not site.logs_in("alice", "bananas")
    assert not site.logs_in("alice", ""), "slapd takes an empty password as an anonymous bind"
    assert "in the directory staff" in site.fails(f"account password {at('alice')}")
    assert "in the directory staff" in site.fails(f"account recovery set {at('alice')} alice@private.example")
    assert site.logs_in("admin")


def a_password_of_the_directory_is_no_second_factor(site):
    site.run("second-factor require --grace 0s")
    assert at("alice") in [row["address"] for row in site.run("second-factor list")]
    assert not site.logs_in("alice", "apples")
    site.run("second-factor lift")
    assert site.logs_in("alice", "apples")


def text_stays_text_in_a_filter(site):
    assert site.run("directory test alice --name staff")["synchronised"]
    for user in ["*", "a*", "x)(uid=alice"]:
        assert "has no" in site.fails(f"directory test '{user}' --name staff")


def a_new_address_is_a_rename(site):
    site.openldap.change(f"dn: uid=alice,{BASE}\nchangetype: modify\nreplace: mail\nmail: {at('a.m')}\nmail: {at('alice')}\n")
    assert len(site.run("directory sync staff --dry-run")["changes"]) == 1
    assert site.run(f"account show {at('alice')}")["address"] == at("alice")

    site.run("directory sync staff")
    assert site.subjects("a.m") == ["By the alias"] and site.logs_in("alice", "apples")
    assert site.run("directory sync staff")["changes"] == []


def a_group_with_a_mistyped_address_keeps_its_members(site):
    change = f"dn: cn=sales,{BASE}\nchangetype: modify\nreplace: mail\nmail: "
    site.openldap.change(change + "sales example.org\n")
    assert "is not an address" in site.fails("directory sync staff")
    assert site.run(f"group show {at('sales')}")["size"] == 2 and suspended(site) == []
    site.openldap.change(change + at("sales") + "\n")


def a_partial_answer_suspends_nobody(site):
    site.openldap.change(delete("p0"))
    site.openldap.start(limit=500)
    assert "partial" in site.fails("directory sync staff --force")
    assert suspended(site) == [] and "not fully synchronised" in str(site.run("today"))

    site.openldap.start()
    site.run("directory sync staff")
    assert suspended(site) == [at("p0")]


def a_newcomer_does_not_get_the_mail_of_a_leaver(site):
    site.openldap.change(person("newcomer", f"mail: {at('p0')}", "userPassword: new"))
    assert "directory release" in site.fails("directory sync staff") and not site.logs_in("p0", "new")

    site.run(f"directory release {at('p0')}")
    site.run(f"account resume {at('p0')}")
    site.run("directory sync staff")
    assert site.logs_in("p0", "new")


def the_session_of_a_local_password_ends_when_the_directory_takes_over(site):
    site.run(f"account add {at('dora')}")
    status, _, headers = site.http("POST", "/api/v1/session", {"address": at("dora"), "password": PASSWORD, "remember": True})
    assert status == 200
    cookie = {"cookie": headers["set-cookie"].split(";")[0]}
    assert site.http("GET", "/api/v1/session", headers=cookie)[0] == 200

    site.openldap.change(person("dora", f"mail: {at('dora')}", "userPassword: dates"))
    site.run("directory sync staff")
    assert site.logs_in("dora", "dates")
    assert site.http("GET", "/api/v1/session", headers=cookie)[0] == 401


def many_leavers_at_once_need_force(site):
    site.openldap.change(delete(*(f"p{number}" for number in range(1, 101))))
    assert "100 of" in site.fails("directory sync staff") and suspended(site) == []
    assert site.run("directory sync staff --force")["suspended"] == 100


def mail_flows_while_the_directory_is_down(site):
    site.openldap.stop()
    site.deliver("sales", "Meanwhile")
    site.gets("bob", "Meanwhile")
    assert "cannot connect" in site.fails("directory sync staff")
    try:
        site.imap("bob", "bananas")
        raise AssertionError("a password was accepted without the directory")
    except imaplib.IMAP4.error as why:
        assert "UNAVAILABLE" in str(why), why

    site.openldap.start()
    assert site.logs_in("bob", "bananas")


def active_directory_has_proxies_nested_groups_and_disabled_users(site):
    samba, carol = site.samba, "carol@corp.example"
    samba.tool("user", "add", "carol", SECRET, "--given-name=Carol", "--surname=Núñez", "--mail-address=old@corp.example")
    samba.tool("group", "add", "inner")
    samba.tool("group", "add", "outer", "--mail-address=outer@corp.example")
    samba.tool("group", "addmembers", "inner", "carol")
    samba.tool("group", "addmembers", "outer", "inner")
    proxies = "".join(f"proxyAddresses: {it}\n" for it in ["smtp:c.n@corp.example", f"SMTP:{carol}", "X500:/o=Corp"])
    samba.change(f"dn: CN=Carol Núñez,CN=Users,{samba.BASE}\nchangetype: modify\nadd: proxyAddresses\n{proxies}")

    site.run("domain add corp.example")
    site.run("directory sync corp")
    shown = site.run(f"account show {carol}")
    assert (shown["name"], shown["groups"]) == ("Carol Núñez", ["outer@corp.example"]), shown
    assert site.refusal("c.n@corp.example") == 250
    assert site.logs_in(carol, SECRET) and not site.logs_in(carol, "wrong")

    for verb, works in [("disable", False), ("enable", True)]:
        samba.tool("user", verb, "carol")
        site.run("directory sync corp")
        assert site.logs_in(carol, SECRET) == works
    assert site.run("directory sync corp")["changes"] == []


def replace(samba, name, attribute, value):
    samba.change(f"dn: CN={name},CN=Users,{samba.BASE}\nchangetype: modify\nreplace: {attribute}\n{attribute}: {value}\n")


def active_directory_has_primary_groups_and_contacts(site):
    samba, group = site.samba, "all@corp.example"
    replace(samba, "Domain Users", "mail", group)
    contact = f"CN=Lawyer,CN=Users,{samba.BASE}"
    samba.change(f"dn: {contact}\nobjectClass: contact\nmail: lawyer@outside.example\n")
    replace(samba, "Domain Users", "member", contact)
    site.run("directory sync corp")
    assert site.run(f"group show {group}")["members"] == ["carol@corp.example", "lawyer@outside.example"]
    assert site.run("directory sync corp")["changes"] == []

    site.run(f"group member add {group} guest@outside.example")
    samba.change(f"dn: {contact}\nchangetype: delete\n")
    site.run("directory sync corp")
    assert site.run(f"group show {group}")["members"] == ["carol@corp.example", "guest@outside.example"]


def active_directory_locks_out_and_lets_expire(site):
    samba, dan = site.samba, "dan@corp.example"
    samba.tool("domain", "passwordsettings", "set", "--account-lockout-threshold=1")
    samba.tool("user", "add", "dan", SECRET, f"--mail-address={dan}")
    site.run("directory sync corp")
    assert not site.logs_in(dan, "wrong") and not site.logs_in(dan, SECRET)
    assert site.run("directory sync corp")["changes"] == [], "anybody can cause a lockout"
    replace(samba, "dan", "lockoutTime", 0)
    assert site.logs_in(dan, SECRET)

    phone = site.run(f"account app-password add {dan} phone")["app_password"]
    for end, works in [(132223104000000000, False), (0, True)]:
        replace(samba, "dan", "accountExpires", end)
        site.run("directory sync corp")
        assert site.logs_in(dan, phone) == works


def the_store_is_whole(site):
    site.run("check store")


CHECKS = [
    people_and_groups_arrive_by_themselves,
    an_unchanged_directory_changes_nothing,
    passwords_are_checked_in_the_directory,
    a_password_of_the_directory_is_no_second_factor,
    text_stays_text_in_a_filter,
    a_new_address_is_a_rename,
    a_group_with_a_mistyped_address_keeps_its_members,
    a_partial_answer_suspends_nobody,
    a_newcomer_does_not_get_the_mail_of_a_leaver,
    the_session_of_a_local_password_ends_when_the_directory_takes_over,
    many_leavers_at_once_need_force,
    mail_flows_while_the_directory_is_down,
    the_store_is_whole,
]

if __name__ == "__main__":
    is_root = os.environ.setdefault("ANGARIUM_TEST_UID", str(os.getuid())) == "0"
    ldap_servers.enter_namespace()
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        ldap_servers.make_certificates(directory)
        openldap, samba = OpenLdap(directory, ENTRIES), Samba(directory) if is_root else None
        openldap.start()
        if samba:
            CHECKS.insert(-1, active_directory_has_proxies_nested_groups_and_disabled_users)
            CHECKS.insert(-1, active_directory_has_primary_groups_and_contacts)
            CHECKS.insert(-1, active_directory_locks_out_and_lets_expire)
        else:
            print("SKIPPED: Samba, which needs root")

        organisation = Organisation(sys.argv[1], directory, *openldap.settings(), *(samba.settings() if samba else []))
        organisation.openldap, organisation.samba = openldap, samba
        try:
            sys.exit(run_checks(CHECKS, organisation))
        finally:
            organisation.end()
