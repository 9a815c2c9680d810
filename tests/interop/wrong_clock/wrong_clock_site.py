"""A server whose wall clock can be set while it runs, as a wrong time server or an administrator does. Needs libfaketime."""

import time

from lib import calendar_site
from lib.calendar_site import CalendarSite
from server import PASSWORD, moved_clock

MINUTE, HOUR, DAY = 60, 3600, 86400
YEAR = 365 * DAY


class WrongClockSite(CalendarSite):
    """Has the accounts admin, alice, bob and cyd, and mail for other domains goes to `mx`. Commands have the server's clock."""

    def __init__(self, program, directory):
        self.clock_file = directory / "clock-offset"
        self.set_clock(0)
        super().__init__(program, directory)

    def set_clock(self, seconds):
        """Makes the wall clock jump to so many seconds from the true time. The server takes that for a fault."""
        self.offset = int(seconds)
        new = self.clock_file.with_suffix(".new")
        new.write_text(f"{self.offset:+}\n")
        new.replace(self.clock_file)

    def pass_time_to(self, seconds):
        """Sets the clock likewise, and tells the server that the new time is right."""
        self.set_clock(seconds)
        self.run("clock accept")

    def now(self):
        """What the server's wall clock says, in seconds since 1970."""
        return time.time() + self.offset

    def with_its_clock(self):
        return moved_clock(FAKETIME_TIMESTAMP_FILE=str(self.clock_file), FAKETIME_NO_CACHE="1")

    def serve(self):
        with self.with_its_clock():
            super().serve()

    def shell(self, *words, **options):
        with self.with_its_clock():
            return super().shell(*words, **options)

    def fails(self, line, text=PASSWORD):
        with self.with_its_clock():
            return super().fails(line, text)

    def restart(self, clock=None):
        """Kills the server and starts it again. In between, the clock is set to `clock`, if that is given."""
        self.process.kill()
        self.process.wait()
        if clock is not None:
            self.set_clock(clock)
        self.serve()


def run_each_on_a_new_site(checks):
    """Runs the checks that the command line names, or all: SCRIPT PROGRAM [CHECK...]. Returns the exit code."""
    return calendar_site.run_each_on_a_new_site(checks, WrongClockSite)
