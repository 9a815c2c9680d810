#!/usr/bin/env python3
"""Kills angarium adopt, or the server, at each stage of a copy and of a switch under load. The same command must do the rest.

Usage, as root: adoption_faults.py PROGRAM
ledger must be beside the program.
"""

import imaplib
import itertools
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from lib import ldap_servers, old_site
from lib.ldap_servers import is_open
from lib.old_site import PEOPLE, WAIVERS, Load, NewServer, NextHop, OldSite, deliver, letter
from server import run_checks, until

ALICE, BOB, *_, FRANK = PEOPLE
LARGE = 1500
WAITING = [f"waits {number}" for number in range(40)]


def is_listening(port):
    """Does not connect: quick probes fill the server's backlog, and the next one then waits for longer than the ports are closed."""
    with open("/proc/net/tcp") as sockets:
        next(sockets)
        # Listening sockets come first, and have the state 0A.
        listening = itertools.takewhile(lambda fields: fields[3] == "0A", map(str.split, sockets))
        return any(fields[1].endswith(f":{port:04X}") for fields in listening)


class Story:
    def __init__(self, program, directory):
        self.old = OldSite(directory, more=Load.ACCOUNTS)
        self.new = NewServer(program, directory)
        self.inbox = self.old.directory / "vmail/example.net/frank/Maildir"
        for number in range(LARGE):
            path = self.inbox / f"cur/{1700000000 + number}.M1P1.mail:2,S"
            path.write_text(letter(f"number {number}").replace("\r", ""))
            os.chown(path, 5000, 5000)

        for subject in WAITING:
            deliver("office@branch.example", subject)
        self.before = {address: old_site.view(address) for address in PEOPLE}
        self.load = Load(program, directory)
        self.new.start_for(self.old)

    def interrupt(self, stage, has_come, victim):
        """Runs a stage, and kills the command or the server as soon as something has come about."""
        command = self.new.command("adopt", *self.old.options, stage, *WAIVERS)
        adopt = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        while not has_come():
            assert adopt.poll() is None, f"it has ended first, with {adopt.returncode}: {adopt.stdout.read()[-1500:]}"
            time.sleep(0.002)

        if victim == "command":
            adopt.kill()
        else:
            self.new.stop(signal.SIGKILL)
        output = adopt.communicate(timeout=300)[0]
        if victim == "server":
            self.new.start()
        assert adopt.returncode != 0, output

    def copied(self):
        return self.new.run(f"account show {FRANK}")["messages"]

    def journal(self):
        return json.loads((self.new.directory / "data/adoption.json").read_text())

    def manager_is_suspended(self):
        return "T" in old_site.run("ps", "-eo", "state=,comm=").partition(" qmgr")[0][-1:]

    def has_new_ports(self):
        return "enabled = true" in self.new.config.read_text()


def a_copy_is_killed_while_it_makes_accounts(story):
    story.interrupt("--copy", lambda: story.new.run("account list"), "command")


def a_copy_is_killed_among_the_messages(story):
    story.interrupt("--copy", lambda: story.journal()["steps"].get(f"account {FRANK}", {}).get("done") and story.copied(), "command")
    first = story.copied()
    story.interrupt("--copy", lambda: story.copied() > first, "server")
    assert story.copied() < LARGE


def a_message_that_cannot_be_read_stops_the_switch(story):
    unreadable = next((story.old.directory / "vmail/example.org/bob/Maildir/.Spam/cur").iterdir())
    unreadable.chmod(0)
    with old_site.imap(BOB, story.new.ports["preview"]) as client:
        client.delete("Spam")

    outcome = story.new.ask("adopt", *story.old.options, "--switch", *WAIVERS, fails=True)
    unreadable.chmod(0o600)
    assert old_site.impossible(outcome) == [f"mail:{BOB}/Spam, UID 1"], outcome["items"][-9:]


def a_switch_is_killed_while_deliveries_are_paused(story):
    story.interrupt("--switch", story.manager_is_suspended, "command")
    assert is_open(25)


def a_dovecot_that_was_not_closed_is_not_reloaded(story):
    """A reload ends sessions, and Postfix then repeats deliveries that Dovecot has stored."""
    with old_site.imap(BOB) as client:
        story.new.ask("adopt", *story.old.options, "--copy")
        story.load.wait_for_more()
        assert client.noop()[0] == "OK"


def a_delivery_that_ends_during_the_pause_does_not_hold_the_switch_up(story):
    with socket.create_server(("127.0.0.1", 2527)) as silent:
        silent.settimeout(120)
        old_site.run("postqueue", "-c", story.old.directory / "etc/postfix", "-f")
        delivery, _ = silent.accept()

    def has_closed_the_ports():
        if story.manager_is_suspended():
            delivery.close()
        return not is_listening(143)

    story.interrupt("--switch", has_closed_the_ports, "command")
    story.new.ask("adopt", *story.old.options, "--copy")
    until("Dovecot", lambda: is_open(143))


def a_switch_is_killed_while_the_ports_are_closed(story):
    story.interrupt("--switch", lambda: not is_listening(143), "command")

    # A copy opens the old site again, too.
    story.new.ask("adopt", *story.old.options, "--copy")
    until("Dovecot", lambda: is_open(143))
    story.load.wait_for_more()


def the_old_site_opens_again_when_the_server_dies(story):
    story.interrupt("--switch", lambda: not is_listening(25), "server")

    until("Dovecot", lambda: is_open(143))
    assert b"Dovecot" in imaplib.IMAP4("127.0.0.1").welcome
    story.load.wait_for_more()


def a_switch_is_killed_when_it_opens_the_ports(story):
    story.interrupt("--switch", story.has_new_ports, "command")


def a_switch_is_killed_while_it_takes_over_the_queue(story):
    story.branch = NextHop(2527)
    story.interrupt("--switch", lambda: story.branch.taken, "command")


def the_same_command_completes_it(story):
    story.new.ask("adopt", *story.old.options, "--switch", *WAIVERS)
    for address in PEOPLE:
        old_site.assert_same(story.before[address], old_site.view(address), address)

    story.load.wait_for_more()
    story.load.check()
    until("an empty queue", lambda: not story.new.run("queue list")["items"])
    assert [len(story.branch.messages(subject)) for subject in WAITING] == [1] * len(WAITING)


def a_copy_after_the_switch_is_refused(story):
    assert "was switched" in old_site.run(*story.new.command("adopt", *story.old.options, "--copy"), fails=True)


CHECKS = [
    a_copy_is_killed_while_it_makes_accounts,
    a_copy_is_killed_among_the_messages,
    a_message_that_cannot_be_read_stops_the_switch,
    a_switch_is_killed_while_deliveries_are_paused,
    a_dovecot_that_was_not_closed_is_not_reloaded,
    a_delivery_that_ends_during_the_pause_does_not_hold_the_switch_up,
    a_switch_is_killed_while_the_ports_are_closed,
    the_old_site_opens_again_when_the_server_dies,
    a_switch_is_killed_when_it_opens_the_ports,
    a_switch_is_killed_while_it_takes_over_the_queue,
    the_same_command_completes_it,
    a_copy_after_the_switch_is_refused,
]

if __name__ == "__main__":
    ldap_servers.enter_namespace()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        sys.exit(run_checks(CHECKS, Story(sys.argv[1], pathlib.Path(name))))
