#!/usr/bin/env python3
"""How long the people of a real OpenLDAP take to synchronise, at first and when nothing has changed.

    tests/bench/directory.py PROGRAM [PEOPLE]

The target is 50,000 people within a minute.
"""

import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))

from lib import ldap_servers
from lib.ldap_servers import BASE, OpenLdap, person
from lib.organisation import Organisation

GROUP_SIZE = 100


def entries(count):
    people = [person(f"p{it}", f"mail: p{it}@people.example", f"mail: alias{it}@people.example", "description: 2G") for it in range(count)]
    for first in range(0, count, GROUP_SIZE):
        head = f"dn: cn=g{first},{BASE}\nobjectClass: groupOfNames\nobjectClass: extensibleObject\nmail: g{first}@people.example\n"
        people.append(head + "".join(f"member: uid=p{it},{BASE}\n" for it in range(first, first + GROUP_SIZE)) + "\n")
    return "".join(people)


def main(program, count="50000"):
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        ldap_servers.make_certificates(directory)
        openldap = OpenLdap(directory, entries(int(count)))
        openldap.start()

        # The first run of the server fails, because the domain is missing, and the next one is a day later.
        settings = [it.replace("domains=example.org", "domains=people.example") for it in openldap.settings()]
        site = Organisation(program, directory, *settings)
        site.run("domain add people.example")
        for run in ["first", "unchanged"]:
            start = time.monotonic()
            report = site.run("directory sync")
            print(f"{run}: {time.monotonic() - start:.1f} s, {report['added']} added, {report['changed']} changed")
        site.end()


if __name__ == "__main__":
    ldap_servers.enter_namespace()
    main(*sys.argv[1:])
