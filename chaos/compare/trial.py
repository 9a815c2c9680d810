"""One server under one kind of fault: `trial.py SERVER FAULT SEED COUNT` writes result.json. run.py starts it."""

import json
import os
import pathlib
import random
import socket
import subprocess
import sys
import threading

from machine import Machine, shell, until
from servers import SERVERS

CONTROL = "cut-without-syncs"
FAULTS = {"none": "none", "kill": "SIGKILL", "cut": "power cut", "full": "full disk", CONTROL: "power cut, syncs ignored"}

SEND = "send --book book --users users --smtp 127.0.0.1:25 --imap 127.0.0.1:143 --rate 200 --max-size 5M"
# ledger must not give up before PATIENCE_SECONDS: a server that hangs would look like an error of these scripts.
SEND += " --readers 1 --pause 300ms --progress 20ms --give-up 1h"
CHECK = "check --book book --users users --imap 127.0.0.1:143 --late 5s --timeout 5m --json"
# For a start, for the next messages and for the queue. Dovecot waits two minutes for a lock that may be stale.
PATIENCE_SECONDS = 900


class ServerFailure(Exception):
    """An outcome of the trial, in contrast to an error of these scripts."""


def schedule(seed, count):
    """For each fault: the messages that are accepted before it, and how many seconds a full disk stays full."""
    generator = random.Random(seed)
    return [(generator.randint(1, 200), generator.uniform(0.2, 2)) for _ in range(count)]


def listening():
    for port in (25, 143):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)):
                return False
    return True


class Trial:
    def __init__(self, server):
        self.server, self.machine = server, Machine()
        self.accepted = self.visits = self.faults = self.exits = 0
        names, password = os.environ["NAMES"].split(), os.environ["PASSWORD"]
        pathlib.Path("users").write_text("".join(f"{name}@example.org {password}\n" for name in names))
        shell(server.install)
        # The installation and what the first start creates are on the disk before any fault.
        self.start()
        self.machine.kill()
        self.machine.remount()

    def start(self):
        self.machine.start(self.server.start)
        if not until(listening, PATIENCE_SECONDS, 0.05):
            raise ServerFailure("does not start")

    def wait(self, condition, failure, pause):
        """Meanwhile a server that has exited is started again, as a service manager would."""

        def check():
            if not listening():
                self.exits += 1
                self.machine.kill()
                self.start()
            return until(condition, 1, pause)

        if not until(check, PATIENCE_SECONDS):
            raise ServerFailure(failure)

    def send(self, fault, seed, count):
        command = [os.environ["LEDGER"], *SEND.split(), "--seed", str(seed)]
        sender = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=open("log/ledger", "w"))
        threading.Thread(target=self.follow, args=[sender.stdout], daemon=True).start()
        # ledger fails if it has never read a mailbox, and a short trial can end before that.
        self.wait(lambda: self.visits or sender.poll() is not None, "shows no mailbox", 0.01)
        for messages, seconds in schedule(seed, count):
            self.wait_for_messages(messages, sender)
            self.inject(fault, seconds)
        self.wait_for_messages(20, sender)
        sender.terminate()
        assert sender.wait() == 0, "ledger send has failed"

    def follow(self, progress):
        for counts in map(json.loads, progress):
            self.accepted, self.visits = counts["accepted"], counts["visits"]

    def wait_for_messages(self, messages, sender):
        goal = self.accepted + messages
        self.wait(lambda: self.accepted >= goal or sender.poll() is not None, "accepts no more mail", 0.01)
        assert sender.poll() is None, "ledger send has ended"

    def inject(self, fault, seconds):
        if fault == "none":
            return
        self.faults += 1
        if fault == "full":
            return self.machine.fill_disk(seconds)
        if fault == "kill":
            self.machine.kill()
        else:
            self.machine.cut_power()
        self.start()

    def is_drained(self):
        # Some servers report an error if there is nothing to try.
        subprocess.run(["sh", "-c", self.server.flush], capture_output=True)
        # Twice, because a listing can miss a message that moves.
        return until(lambda: not shell(self.server.queued) and not shell(self.server.queued), 3, 1)

    def check(self):
        """Only with an empty queue is a missing message lost and not late, and has every duplicate arrived."""
        self.wait(self.is_drained, "does not empty its queue", 0)
        if (result := ledger_check())["findings"]["lost"] and self.server.repair:
            shell(self.server.repair)
            return ledger_check()
        return result


def ledger_check():
    done = subprocess.run([os.environ["LEDGER"], *CHECK.split()], stdout=subprocess.PIPE)
    assert done.returncode in (0, 1), "ledger check has failed"
    return json.loads(done.stdout)


def main(name, fault, seed, count):
    trial = Trial(SERVERS[name])
    if fault == CONTROL:
        # Not LD_PRELOAD, which Postfix and Dovecot remove from the environment.
        pathlib.Path("/etc/ld.so.preload").write_text(os.environ["EATMYDATA"] + "\n")
    try:
        trial.start()
        trial.send(fault, int(seed), 1 if fault == CONTROL else int(count))
        result = trial.check()
    except ServerFailure as failure:
        result = {"accepted": trial.accepted, "failure": f"{failure} after fault {trial.faults}", "findings": {}}
    trial.machine.kill()
    pathlib.Path("result.new").write_text(json.dumps({**result, "faults": trial.faults, "exits": trial.exits}, indent=1))
    os.rename("result.new", "result.json")


if __name__ == "__main__":
    main(*sys.argv[1:])
