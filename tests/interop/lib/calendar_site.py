"""A server for the tests of invitations, reminders and feeds."""

import contextlib
import email.policy
import pathlib
import sys
import tempfile

from jmap import Jmap
from nameserver import TXT, strings
from scheduling import HONEST, Scheduling
from server import believe_next_clock, moved_clock, run_checks, until

from lib.outside import Sending

ALICE, BOB, CYD = (f"{name}@example.org" for name in ("alice", "bob", "cyd"))


class CalendarSite(Sending, Scheduling):
    """Mail that `receive` sends passes SPF for every domain below .test, and for gmail.com and apple.com."""

    def __init__(self, program, directory):
        super().__init__(program, directory)
        self.add("cyd")
        self.usual += 'listeners.mx.xclient_from = ["127.0.0.0/8"]\n'
        self.configure()

    def lookup(self, name, kind):
        if kind == TXT and name.endswith((".test", "gmail.com", "apple.com")) and not name.startswith("_"):
            return [strings(f"v=spf1 ip4:{HONEST} -all")]
        return super().lookup(name, kind)

    def jmap(self, user=ALICE):
        return Jmap(self.ports["web"], user)

    def restart(self, later="+0"):
        """Kills the server, and starts it so much later than the true time. A return to the true time is a jump of its clock."""
        self.process.kill()
        self.process.wait()
        if later != "+0":
            believe_next_clock(self.data)
        with moved_clock(FAKETIME=later):
            self.serve()

    def settle(self):
        until("an empty queue", lambda: not self.run("queue list")["items"])

    def left(self):
        """The sender and the subject's first word of each mail that has left since the last call."""
        self.settle()
        mails, self.mx.taken = self.mx.taken, []
        parsed = [email.message_from_bytes(it.text, policy=email.policy.default) for it in mails]
        return [(it["From"].addresses[0].addr_spec, it["Subject"].split()[0].rstrip(":")) for it in parsed]


def run_each_on_a_new_site(checks, site_class=CalendarSite):
    failed = 0
    for check in checks:
        if sys.argv[2:] and check.__name__ not in sys.argv[2:]:
            continue
        with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
            site = site_class(sys.argv[1], pathlib.Path(directory))
            site.stack = stack
            stack.callback(site.end)
            failed |= run_checks([check], site)
            site.run("check store")
    return failed
