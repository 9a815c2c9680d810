#!/usr/bin/env python3
"""Every kind of credential meets every event that can end it, in every protocol: tests/interop/access/revocation.py PROGRAM [CHECK...]

Each pair of a kind and an event is one person with an account. All people open all that their credentials can hold, and then the
events happen. revocation_table.py says which holders must end and which must go on. Needs cryptography and websockets.

One node tries the whole table. The other installations need several times its CPU time, so they try the pairs in which something
ends, and one event that must end nothing. With REVOCATION_PAIRS=all they try the whole table, too.
"""

import collections
import contextlib
import dataclasses
import itertools
import os
import pathlib
import re
import resource
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from revocation_events import EVENTS, TENANTS
from revocation_holders import HOLDERS, Connection, DavPush, Holder, Listener, ScheduledMail, Subscription
from revocation_kinds import KINDS, Person
from revocation_peers import DAY
from revocation_sites import DOMAINS, BehindRelay, Cluster, OneNode, OnPostgres, SharedDatabase, rest
from revocation_table import FATES, Fate
from server import run_checks

# How long a busy machine may take for what should happen within seconds. A run that passes does not wait for it.
PATIENCE = 90

# Events begin during the first seconds of an outage. The link comes back when the events are done, or else after the longest outage:
# a node of a cluster closes all its connections once it has been without a leader, or behind, for five seconds.
OUTAGE = 1.5
LONGEST_OUTAGE = 2.5

# A busy machine can make a node fall five seconds behind. Then the table says nothing about the node's connections, and is tried again.
ATTEMPTS = 3

# The first life of a credential that is to expire, in seconds. Its holders must be open by then.
SHORT_LIFE = 8

# An event that changes the passwords of an account, and must end nothing.
CONTROL = "other_app_passwords"


@dataclasses.dataclass
class Pair:
    event: str
    kind: str
    person: Person
    holders: list[Holder] = dataclasses.field(default_factory=list)

    def fate(self, holder):
        return FATES[holder.purpose][self.event, self.kind]


def holders_of(kind):
    return [holder for holder in HOLDERS if holder.way in KINDS[kind].ways]


def for_each(function, items):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


def wait_for_all(check, items, seconds=PATIENCE):
    """Returns the items that have not passed the check in time."""
    deadline = time.monotonic() + seconds
    while (items := [it for it in items if not check(it)]) and time.monotonic() < deadline:
        time.sleep(0.2)
    return items


def all_cells():
    """The events and kinds that can meet."""
    return [cell for cell in itertools.product(EVENTS, KINDS) if FATES["live"][cell] is not Fate.IMPOSSIBLE]


def chosen_cells():
    if os.environ.get("REVOCATION_PAIRS") == "all":
        return all_cells()
    return [cell for cell in all_cells() if cell[0] == CONTROL or any(fates.get(cell) is Fate.ENDS for fates in FATES.values())]


def bring_people(site, cells):
    """Returns a pair for each event and kind, with its holders open."""
    pairs = [Pair(event, kind, KINDS[kind](site, f"{event}.{kind}", DOMAINS[TENANTS.get(event, "default")])) for event, kind in cells]

    # `Scram` says why it comes first.
    for wave in [pair for pair in pairs if pair.kind == "scram"], [pair for pair in pairs if pair.kind != "scram"]:
        for_each(lambda pair: pair.person.add_account(), wave)
        site.synchronise(*DOMAINS)
        for_each(open_holders, wave)
    return pairs


def open_holders(pair):
    """If the credential expires too soon for a busy machine, the person begins again with one that lasts twice as long."""
    seconds = SHORT_LIFE if pair.event == "expiry" else 7 * DAY
    while True:
        # Times are cut to whole seconds, and the credential is made a moment after this one.
        earliest_end = time.time() + seconds - 1
        try:
            pair.person.get_credential(seconds)
            pair.person.expires = time.time() + seconds + 1
            pair.holders = [holder(pair.person.site, pair.person) for holder in holders_of(pair.kind)]
            return
        except Exception as error:
            if time.time() < earliest_end or seconds > PATIENCE:
                error.add_note(f"while {pair.person.name} opened its holders")
                raise
        seconds *= 2


def finish_for_a_while(events):
    """Returns the events for which there was no time."""
    deadline = time.monotonic() + OUTAGE

    def finish(event):
        if time.monotonic() > deadline:
            return event
        return next(event, None)

    return [event for event in for_each(finish, events) if event]


def let_events_happen(site, pairs):
    """If there is a link, every event happens while it is down."""
    events = [EVENTS[pair.event](site, pair.person) for pair in pairs]
    for_each(next, events)

    while events:
        site.wait_until_whole()
        with ThreadPoolExecutor(1) as pool, site.link.down() if site.link else contextlib.nullcontext():
            unfinished = pool.submit(finish_for_a_while, events)
            wait([unfinished], LONGEST_OUTAGE)
        events = unfinished.result()
    site.wait_until_whole()

    # The short-lived credentials expire by themselves.
    time.sleep(max([0, *(pair.person.expires - time.time() for pair in pairs if pair.event == "expiry")]))


def make_news(site, listeners):
    """Sends mail to the people of these listeners, and changes the calendars that they watch."""
    listeners = [listener for listener in listeners if not listener.person.is_deleted]
    people = {listener.person for listener in listeners}
    with site.back.smtp() as client:
        for domain in DOMAINS.values():
            if addresses := [person.address for person in people if person.address.endswith(domain)]:
                refused = client.sendmail("a@client.example", addresses, "From: <a@client.example>\r\nSubject: News\r\n\r\nHello\r\n")
                assert not refused, refused

    def add_event(listener):
        event = {"title": "News", "start": "2030-01-07T09:00:00Z"}
        rest(site.back, "POST", f"{listener.person.path}/events", site.assistant, event)

    for_each(add_event, [it for it in listeners if isinstance(it, DavPush)])


def observe(site, fates):
    """Returns what is wrong with each holder that does not meet its fate."""

    def select(holder_class, fate=None):
        return [holder for holder in fates if isinstance(holder, holder_class) and fate in (None, fates[holder])]

    def works(holder):
        return holder.works()

    faults = dict.fromkeys(wait_for_all(lambda it: it.is_closed(), select(Connection, Fate.ENDS)), "stays open")

    for listener in select(Listener):
        listener.forget_news()
    make_news(site, select(Listener))
    wait_for_all(works, select(Listener, Fate.GOES_ON))

    # Listeners come last, so that news for those that should have ended has had the most time to arrive.
    others = [holder for holder in fates if not isinstance(holder, Listener | ScheduledMail)]
    results = dict(zip(others, for_each(works, others), strict=True))
    results |= {listener: listener.works() for listener in select(Listener)}

    # Scheduled mail is due after a day. What should not leave gets a moment more than all that should.
    site.restart(later="+25h")
    wait_for_all(works, select(ScheduledMail, Fate.GOES_ON))
    wait_for_all(works, select(ScheduledMail, Fate.ENDS), seconds=2)
    results |= {mail: mail.works() for mail in select(ScheduledMail)}

    for holder, has_worked in results.items():
        if has_worked != (fates[holder] is Fate.GOES_ON):
            faults[holder] = "still works" if has_worked else "has ended"
    return faults


def report(pairs, faults):
    """Fails with a line for each pair and fault."""
    lines = collections.defaultdict(list)
    for pair in pairs:
        for holder in filter(faults.get, pair.holders):
            lines[f"{pair.event}, {pair.kind}: {faults[holder]}"].append(type(holder).__name__)

    count = sum(len(pair.holders) for pair in pairs)
    details = "".join(f"\n{fault}: {' '.join(names)}" for fault, names in lines.items())
    assert not faults, f"{len(faults)} of {count} holders differ from the table{details}"
    print(f"{count} holders of {len(pairs)} pairs")


def try_the_table(site_class, program, cells):
    for _ in range(ATTEMPTS):
        with site_class(program) as site:
            site.start()
            begun_at = len(site.front.log())
            pairs = bring_people(site, cells)
            let_events_happen(site, pairs)
            faults = observe(site, {holder: pair.fate(holder) for pair in pairs for holder in pair.holders})

        lapses = re.findall(r"state changed node=front state=(?!ready).*", site.log_before_restart[begun_at:])
        if not lapses or set(faults.values()) != {"has ended"}:
            break
        print(f"the node has closed all its connections, as it must after this: {lapses[0]}")
    report(pairs, faults)


def cut_off(site):
    """Nothing happens to the credentials, but `front` cannot know that."""
    with site:
        pairs = bring_people(site.start(), [(CONTROL, kind) for kind in KINDS])
        holders = [holder for pair in pairs for holder in pair.holders]

        site.wait_until_whole()
        with site.link.down():
            still_open = wait_for_all(lambda it: it.is_closed(), [it for it in holders if isinstance(it, Connection)], 30 + PATIENCE)
        faults = dict.fromkeys(still_open, "stays open")

        # The outage has ended only the connections.
        site.wait_until_whole()
        others = [it for it in holders if not isinstance(it, Connection | Subscription | ScheduledMail)]
        faults |= {holder: "has ended" for holder in others if not holder.works()}
    report(pairs, faults)


def the_table_has_every_pair(_):
    for purpose, fates in FATES.items():
        kinds = [kind for kind in KINDS if any(holder.purpose == purpose for holder in holders_of(kind))]
        missing = set(itertools.product(EVENTS, kinds)) - set(fates)
        unknown = set(fates) - set(itertools.product(EVENTS, KINDS))
        assert not missing and not unknown, f"the table {purpose} lacks {sorted(missing)}, and has the unknown {sorted(unknown)}"

        for pair, fate in fates.items():
            assert (fate is Fate.IMPOSSIBLE) == (FATES["live"][pair] is Fate.IMPOSSIBLE), (purpose, pair)


def on_one_node(program):
    try_the_table(OneNode, program, all_cells())


def in_a_cluster(program):
    try_the_table(Cluster, program, chosen_cells())


def on_postgres(program):
    try_the_table(OnPostgres, program, chosen_cells())


def on_a_shared_database(program):
    try_the_table(SharedDatabase, program, chosen_cells())


def without_a_leader(program):
    cut_off(Cluster(program))


def without_the_database(program):
    cut_off(BehindRelay(program))


CHECKS = [the_table_has_every_pair, on_one_node, in_a_cluster, on_postgres, on_a_shared_database, without_a_leader, without_the_database]


def main(program, *names):
    checks = {check.__name__: check for check in CHECKS}
    program = os.path.abspath(program)

    # There are a few thousand connections.
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        return run_checks([checks[name] for name in names or checks], program)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
