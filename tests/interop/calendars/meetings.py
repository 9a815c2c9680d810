#!/usr/bin/env python3
"""Series of meetings between people with different programs: tests/interop/calendars/meetings.py PROGRAM [RANDOM-STEPS]

After each step all calendars must agree, and each person must have had exactly the right mail. The random steps follow TEST_SEED.
"""

import collections
import contextlib
import itertools
import pathlib
import random
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import meeting_people as people
from lib.outside import Sending
from meeting_series import HOUR, Series, answers_in
from nameserver import TXT, strings
from server import run_checks, until

ANSWERS = ["ACCEPTED", "TENTATIVE", "DECLINED"]


class Meetings:
    def __init__(self, site):
        self.site = site
        self.users = [
            people.WithThunderbird(site, "tina"),
            people.WithPythonCaldav(site, "paul"),
            people.WithApp(site, "anna"),
            people.WithActiveSync(site, "erik"),
            people.WithSynchronizer(site, "sven"),
        ]
        self.outsiders = [
            people.WithOutlook(site, "olga@office.example"),
            people.WithGoogle(site, "gil@workspace.example"),
            people.WithICloud(site, "ida@cloud.example"),
        ]
        self.everybody = self.users + self.outsiders
        self.series = []
        self.numbers = itertools.count(1)
        self.steps = []

    def new_series(self, organizer, **details):
        # Mail between outsiders would not pass this server.
        guests = [person for person in (self.everybody if organizer in self.users else self.users) if person is not organizer]
        number = next(self.numbers)
        self.series.append(Series(f"Meeting {number}", f"uid-{number}-x", organizer, dict.fromkeys(guests, "NEEDS-ACTION"), **details))
        return self.series[-1]

    def invite(self, organizer):
        series = self.new_series(organizer)
        organizer.invite(series)
        self.check_mail(f"{organizer} invites", series.answers, ("REQUEST", series.title))
        self.answer_early(series)
        return series

    def answer_early(self, series):
        """Before any client has synchronised. A stranger's invitation is in the calendar only after that."""
        series.uid = str(next(iter(series.answers)).invitations[series.title][0].walk("VEVENT")[0]["uid"])
        for person in series.answers:
            if series.organizer in self.outsiders or random.random() < 0.5:
                self.answer(series, person)

    def answer(self, series, person):
        answer = random.choice([it for it in ANSWERS if it != series.answers[person]])
        person.answer(series, answer)
        series.answers[person] = answer
        self.check_mail(f"{person} answers {answer}", [series.organizer], ("REPLY", series.title))

    def answer_several(self, series):
        """The later ones have not seen the answers of the earlier."""
        for person in random.sample(list(series.answers), 3):
            self.answer(series, person)

    def move(self, series):
        if candidates := sorted(set(range(series.count // 2)) - series.moved):
            number = random.choice(candidates)
            series.moved.add(number)
            series.organizer.move(series, number)
            self.check_mail(f"{series.organizer} moves instance {number}", series.answers, ("REQUEST", series.title))

    def split(self, series):
        if candidates := range(max({1, *series.moved}) + 1, series.count - 1):
            number = random.choice(candidates)
            rest = self.new_series(series.organizer, first=series.original(number) + HOUR, count=series.count - number)
            series.count = number
            series.organizer.split(series, rest)
            self.check_mail(f"{series.organizer} splits at {number}", series.answers, ("REQUEST", series.title), ("REQUEST", rest.title))
            self.answer_early(rest)

    def undo_deletion(self, series):
        """The organizer deletes the series by CalDAV, and stores it again as it was. One attendee has tidied it away meanwhile."""
        if series.organizer not in self.users:
            return
        undo = series.organizer.delete(series)
        self.check_mail(f"{series.organizer} deletes", series.answers, ("CANCEL", series.title))
        tidy = random.choice([user for user in self.users if user in series.answers])
        tidy.delete(series)
        series.notes.pop(tidy, None)

        undo()
        series.answers = dict.fromkeys(series.answers, "NEEDS-ACTION")
        self.check_mail(f"{series.organizer} undoes that", series.answers, ("REQUEST", series.title))
        self.answer_early(series)

    def take_notes(self, series):
        for user in self.users:
            if user in series.answers:
                series.notes[user] = f"Note {next(self.numbers)}"
                user.take_note(series)
        self.check_mail("the attendees take notes", [])

    def cancel(self, series):
        series.organizer.cancel(series)
        self.series.remove(series)
        self.check_mail(f"{series.organizer} cancels", series.answers, ("CANCEL", series.title))

        # Tidying a cancelled meeting away tells nobody.
        self.check_calendars()
        for user in set(series.answers) & set(self.users):
            user.stored(series).delete()
        self.check_mail("the attendees delete it", [])

    def check_mail(self, step, recipients, *messages):
        self.steps.append(f"{step}: {messages}")
        until("an empty queue", lambda: not self.site.run("queue list")["items"])
        for person in self.everybody:
            found = person.read_mail()
            assert found == sorted(messages if person in recipients else []), f"{person} has got {found} after {self.steps[-8:]}"

    def check_calendars(self):
        for person in self.everybody:
            own = [series for series in self.series if person is series.organizer or person in series.answers]
            difference = collections.Counter(person.instances())
            difference.subtract(instance for series in own for instance in series.instances())
            assert not any(difference.values()), f"{person} also has {+difference}, and lacks {-difference}, after {self.steps[-8:]}"
            for series in own:
                self.check_answers(person, series)

    def check_answers(self, person, series):
        if person is series.organizer or {person, series.organizer} <= set(self.users):
            known = series.answers
        else:
            known = [person] if person in self.users else []
        master = person.master(series)
        assert master.get("X-NOTE") == series.notes.get(person), f"{person} has lost a note after {self.steps[-8:]}"
        found = answers_in(master)
        for other in known:
            assert found[other.address] == series.answers[other], f"{person} sees {found} after {self.steps[-8:]}"


def everybody_organizes_a_series(meetings):
    for organizer in meetings.everybody:
        series = meetings.invite(organizer)
        for step in meetings.answer_several, meetings.take_notes, meetings.move, meetings.undo_deletion, meetings.split, meetings.cancel:
            meetings.check_calendars()
            step(series)
        meetings.cancel(meetings.series[0])


def calendars_agree_after_random_steps(meetings):
    for _ in range(int(sys.argv[2]) if sys.argv[2:] else 20):
        if len(meetings.series) < 2:
            meetings.invite(random.choice(meetings.everybody))
        else:
            steps = [meetings.answer_several, meetings.answer_several, meetings.move, meetings.split, meetings.cancel]
            steps += [meetings.take_notes, meetings.undo_deletion]
            random.choice(steps)(random.choice(meetings.series))
        meetings.check_calendars()


def main():
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory, contextlib.ExitStack() as stack:
        site = Sending(sys.argv[1], pathlib.Path(directory))
        site.stack = stack
        stack.callback(site.end)
        site.configure('listeners.mx.xclient_from = ["127.0.0.0/8"]')
        # None of them has a DMARC record.
        for domain in "office.example", "workspace.example", "cloud.example", "email.cloud.example":
            site.records[domain, TXT] = [strings(f"v=spf1 ip4:{people.HONEST} -all")]
        return run_checks([everybody_organizes_a_series, calendars_agree_after_random_steps], Meetings(site))


if __name__ == "__main__":
    sys.exit(main())
