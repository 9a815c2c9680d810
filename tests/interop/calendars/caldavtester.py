#!/usr/bin/env python3
"""The scheduling files of apple/ccs-caldavtester: caldavtester.py PROGRAM SUITE PYCALENDAR [FILE...]

SUITE and PYCALENDAR are checkouts of apple/ccs-caldavtester and apple/ccs-pycalendar. They need Python 2.7: PYTHON2 names it, if
that is not `python2.7`. A FILE is a name such as implicitcancels. With RESULTS, the checks are kept in that directory.

The suite describes Apple's server, so a difference need not be a fault. This script sorts the differences into the kinds of
caldavtester_kinds.py, and fails if one belongs to none."""

import collections
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as ET

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from caldavtester_kinds import kind_of
from nameserver import serve_dns
from server import PASSWORD, Server

FILES = ("implicit*.xml", "schedule*.xml", "freebusy*.xml")
# The files and tests for Apple's other extensions are skipped. Time zones are not compared.
FEATURES = ["caldav", "implicit-scheduling", "auto-accept", "proxy", "COPY Method", "MOVE Method", "timezones-by-reference"]
SUBSTITUTIONS = {
    "$userid%d:": "user%02d@example.com",
    "$userguid%d:": "$userid%d:",
    "$email%d:": "$userid%d:",
    "$cuaddrurn%d:": "$cuaddr%d:",
    "$cuaddr2:": "mailto:$email2:",
    "$pswd%d:": PASSWORD,
    "$pswdadmin:": PASSWORD,
    "$resourceid%d:": "resource%02d@example.com",
    "$resourceguid%d:": "$resourceid%d:",
    "$rcuaddrurn%d:": "mailto:$resourceid%d:",
    "$principalcollection:": "/dav/principals/",
    "$principals_uids:": "/dav/principals/",
    "$principals_users:": "/dav/principals/",
    "$principals_resources:": "/dav/principals/",
    "$calendars_uids:": "/dav/calendars/",
    "$calendars_users:": "/dav/calendars/",
}


def start(program, directory):
    """No mail leaves: that for the suite's outside organizer is discarded, and no other name can be resolved."""
    dns = serve_dns(lambda name, kind: [])
    return Server(program, directory, [], 'routes."example.org".kind=discard', f"outbound.dns={dns}", "limits.sent_per_account=100000")


def add_people(program, directory):
    """Makes the data with which each file begins, and returns a token that reads the queue."""
    server = start(program, directory)
    try:
        for number in range(1, 41):
            server.shell("account", "add", f"user{number:02}@example.com", input=PASSWORD + "\n")
        for number in range(1, 12):
            resource = f"resource{number:02}@example.com"
            server.shell("account", "add", resource, input=PASSWORD + "\n")
            server.shell("resource", "set", resource, "resource")
        server.shell("collection", "share", "resource01@example.com", "Calendar", "user01@example.com", "write")
        return server.shell("token", "add", "queue", "--expires=1d", "--scope=queue:read")["token"]
    finally:
        server.end()


def write_server_info(suite, port, path):
    """Writes the suite's description of Apple's server, changed to describe ours."""
    tree = ET.parse(suite / "scripts/server/serverinfo.xml")
    for name, value in ("host", "127.0.0.1"), ("nonsslport", str(port)), ("waitcount", "1"), ("waitdelay", "0"):
        tree.find(name).text = value

    features = tree.find("features")
    features.clear()
    for name in FEATURES:
        ET.SubElement(features, "feature").text = name

    for substitution in tree.iter("substitution"):
        value = substitution.find("value")
        value.text = SUBSTITUTIONS.get(substitution.findtext("key"), value.text)
    tree.write(path, encoding="utf-8")


def run_file(program, suite, pycalendar, people, token, file):
    """Runs a file against a new server, and returns what the driver prints."""
    with tempfile.TemporaryDirectory() as directory:
        shutil.copytree(f"{people}/data", f"{directory}/data")
        server = start(program, directory)
        try:
            port = server.ports["web"]
            write_server_info(suite, port, f"{directory}/serverinfo.xml")
            driver = pathlib.Path(__file__).resolve().with_name("caldavtester_driver.py")
            command = [os.environ.get("PYTHON2", "python2.7"), driver, f"{directory}/serverinfo.xml", file]
            queue = f"http://127.0.0.1:{port}/api/v1/queue"
            variables = {"PYTHONPATH": f"{suite}:{pycalendar}/src", "QUEUE_URL": queue, "QUEUE_TOKEN": token}
            return subprocess.run(command, cwd=suite, env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=True).stdout
        finally:
            server.end()


def facts(calendar):
    """The values in a calendar by entry, and by names such as SUMMARY, `ATTENDEE user02` and `ATTENDEE;PARTSTAT user02`."""
    entries = {}
    for _, entry in re.findall(r"BEGIN:(VEVENT|VTODO)\r\n(.*?)END:\1", calendar.replace("\r\n ", ""), re.S):
        values = collections.defaultdict(list)
        for line in entry.splitlines():
            name, parameters, value = re.match(r'([^;:]+)((?:"[^"]*"|[^:"])*):(.*)', line).groups()
            if name not in ("ATTENDEE", "ORGANIZER"):
                values[name].append(parameters + value)
                continue
            person = value.lower().removeprefix("mailto:").split("@")[0]
            values[f"{name} {person}"].append("present")
            for parameter, text in re.findall(r';([^=]+)=((?:"[^"]*"|[^;"])*)', parameters):
                values[f"{name};{parameter} {person}"].append(text)
        entries["".join(values.get("RECURRENCE-ID", []))] = {name: ",".join(texts) for name, texts in values.items()}
    return entries


def differences(check):
    """What is wrong in a failed check. Of two calendars, each value that differs, as `NAME: expected > found`."""
    if not check["calendars"]:
        return [f"status {check['status']}: " + " ".join(check["problem"].split())]

    expected, found = (facts(calendar) for calendar in check["calendars"])
    listed = []
    for entry in sorted({*expected, *found}):
        if entry not in expected or entry not in found:
            listed.append("entry: present > none" if entry in expected else "entry: none > present")
            continue
        for name in sorted({*expected[entry], *found[entry]}):
            wanted, got = expected[entry].get(name, "none"), found[entry].get(name, "none")
            if wanted != got:
                listed.append(f"{name}: {wanted} > {got}")
    return listed or ["the calendars differ outside of their entries"]


def summarize(checks):
    """Prints the differences of no known kind, and the counts. Returns the exit code."""
    counts = collections.Counter()
    unexplained = 0
    failed = [check for check in checks if check["problem"]]
    for check in failed:
        kinds = {difference: kind_of(check["test"], difference) for difference in differences(check)}
        counts.update({kind for kind in kinds.values() if kind})
        if unknown := [difference for difference, kind in kinds.items() if not kind]:
            unexplained += 1
            print("FAILED", check["test"], "|", "; ".join(unknown)[:400])

    for kind, count in counts.most_common():
        print(f"{count:6} {kind}")
    agreeing = len(checks) - len(failed)
    print(f"{len(checks)} checks: {agreeing} agree, {len(failed) - unexplained} differ in known ways, {unexplained} otherwise")
    return 1 if unexplained or not checks else 0


def main():
    program, suite, pycalendar = (pathlib.Path(argument).resolve() for argument in sys.argv[1:4])
    patterns = [f"{name}.xml" for name in sys.argv[4:]] or FILES
    files = sorted(file for pattern in patterns for file in (suite / "scripts/tests/CalDAV").glob(pattern))

    checks = []
    with tempfile.TemporaryDirectory() as people:
        token = add_people(program, people)
        for file in files:
            printed = run_file(program, suite, pycalendar, people, token, file)
            if results := os.environ.get("RESULTS"):
                pathlib.Path(results, file.stem).write_text(printed)
            checks += [json.loads(line) for line in printed.splitlines()]
    return summarize(checks)


if __name__ == "__main__":
    sys.exit(main())
