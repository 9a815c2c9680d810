"""Runs of `ledger` at the same time, one for each way that mail takes."""

import collections
import imaplib
import json
import pathlib
import re
import subprocess
import threading
import time

from server import PASSWORD


class Flow:
    """Mail from the first of some users to the others. Each flow has its own book and its own mailboxes."""

    def __init__(self, program, name, users):
        self.ledger = pathlib.Path(program).with_name("ledger")
        self.name, self.users, self.accepted = name, users, 0
        self.users_file = pathlib.Path(f"{name}.users")
        self.users_file.write_text("".join(f"{user} {PASSWORD}\n" for user in users))

    def command(self, verb, *options):
        return [self.ledger, verb, f"--book={self.name}.book", f"--users={self.users_file}", "--insecure", *options]

    def start(self, stack, *options):
        command = self.command("send", "--progress=50ms", "--max-size=1M", "--readers=1", *options)
        with open(f"{self.name}.log", "w") as log:
            self.sender = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log)
        stack.callback(self.sender.kill)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        for line in self.sender.stdout:
            self.accepted = json.loads(line)["accepted"]

    def log(self):
        return pathlib.Path(f"{self.name}.log").read_text()

    def stop(self):
        self.sender.terminate()
        assert self.sender.wait() == 0, f"ledger send has failed for {self.name}: {self.log()[-2000:]}"

    def check(self, imap, *options):
        """No fault lasts, so a bounce or a permanent refusal fails the check too."""
        command = self.command("check", f"--imap={imap}", "--late=5s", "--timeout=3m", "--json", *options)
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True)
        assert done.returncode == 0, f"{self.name}: {done.stdout}"

        report = json.loads(done.stdout)
        assert report["bounced"] == 0, f"{self.name}: {report}"
        refusals = re.findall(r"SMTP \S+: 5\d\d .*", self.log())
        assert not refusals, f"{self.name}: {refusals[:5]}"
        counts = [f"{report[name]} {name.replace('_', ' ')}" for name in ["accepted", "delivered_once", "late", "refused", "no_reply"]]
        print(f"ok     {self.name}: {', '.join(counts)}, {report['findings']['doubled']} doubled", flush=True)
        return report


class OutgoingFlow(Flow):
    """Its recipients are on another server."""

    def check_at(self, server, empty_account, interruptions):
        """SMTP must repeat a message if its sender is interrupted between the final dot and the record of the reply (RFC 1047).

        So a copy may be followed by another one only if it arrived in one of the `interruptions`: a name, a start and an end.
        """
        # That server has no mailbox of the sender, so a bounced message counts as lost.
        self.users_file.write_text(self.users_file.read_text().replace("\n", f" {empty_account}\n", 1))
        report = self.check("{}:{}".format(*server.addresses["imap"]), "--allow=doubled")

        causes = {}
        for user in self.users[1:]:
            for number, times in arrivals(server, user).items():
                for arrival in times[:-1]:
                    # IMAP has whole seconds, and the fault may begin just after the arrival.
                    names = [name for name, start, end in interruptions if start - 2 <= arrival <= end]
                    assert names, f"message {number} for {user} came again without an interruption: {times}"
                    causes[number] = names[-1]
        assert len(causes) == report["findings"]["doubled"], report
        for name, count in collections.Counter(causes.values()).most_common():
            print(f"{count} messages were sent again after {name}")


def arrivals(server, user):
    """The times of the copies of each message, by its number."""
    times = collections.defaultdict(list)
    with server.imap(user) as client:
        if client.select()[1] == [b"0"]:
            return times
        for item in client.fetch("1:*", "(INTERNALDATE BODY.PEEK[HEADER.FIELDS (X-Ledger)])")[1]:
            if isinstance(item, tuple):
                times[int(item[1].split()[2])].append(time.mktime(imaplib.Internaldate2tuple(item[0])))
    return times
