"""Plays one day of mail against Angarium, Postfix with Dovecot and rspamd, Stalwart and mox, and compares what they use.

plan.py says what happens in the day. Each site is loaded with the old mail once. For a round, a copy of it is started with limited
memory, its clients connect, and its files are dropped from the page cache. What follows is measured, until the site is idle again. The CPU
time also includes the start, with the background work that it causes, but not the first logins of the clients.

It needs root, 8 GB and 4 more for each site, and these Debian packages: iproute2 python3-cryptography postfix dovecot-imapd
dovecot-lmtpd dovecot-sieve dovecot-auth-lua dovecot-fts-xapian rspamd redis-server. Stalwart and mox take part if their programs are
given, which other users must be able to run. Everything runs in a network namespace without a way out.

Loading takes longer than a round. With --state, --sites and --load-only, each site can be loaded in a run of its own.
"""

import argparse
import asyncio
import contextlib
import hashlib
import os
import pathlib
import resource
import shutil
import signal
import sys
import tempfile
import time
import traceback

# The day shares modules with the other benchmarks and with the tests.
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("bench", "interop"))

import isolation
import network
import report
from chart import chart
from clients import PASSWORD
from corpus import Corpus
from day import Day, load_old_mail
from measuring import MIB, drop_page_cache, measured, profiled
from mox_site import Mox
from peer import Postfix
from plan import Plan
from sites import Angarium, run
from stalwart_site import Stalwart

HERE = pathlib.Path(__file__).resolve().parent
SITES = ["angarium", "before", "postfix", "stalwart", "mox"]


@contextlib.contextmanager
def step(title):
    started = time.monotonic()
    yield
    print(f"{title}: {time.monotonic() - started:.0f} s", file=sys.stderr, flush=True)


def load(site, plan, corpus, state):
    """Leaves the site with its old mail in the directory of its key, unless it is there already."""
    directory = state / site.key
    stamp_file = directory / "stamp"
    stamp = f"{corpus.stamp} {site.stamp} {PASSWORD}"
    if stamp_file.exists() and stamp_file.read_text() == stamp:
        return

    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    with site.running(directory, plan):
        with step(f"{site.name}: loading"):
            asyncio.run(load_old_mail(plan, corpus))
        with step(f"{site.name}: training and indexing"):
            for kind, letters in plan.lessons.items():
                site.train(kind, [corpus.path(letter) for letter in letters])
            site.index(plan.searching)
            site.finish_starting()
            site.group.settle()
    site.finish_loading()

    for log in directory.glob("*.log"):
        log.rename(log.with_suffix(".loading"))
    stamp_file.write_text(stamp)


async def play(day, options, figures):
    site = day.site
    with step(f"{site.name}: connecting"):
        await day.connect_early_users()
        await asyncio.to_thread(site.group.settle)
        drop_page_cache(site.directory)

    is_profiled = options.profile and site.name == "Angarium"
    profile = profiled(site.processes[0].pid, options.profile) if is_profiled else contextlib.nullcontext()
    with step(f"{site.name}: the day"), measured(site.group, site.directory, figures), profile:
        await day.play(options.pace)

    errors = site.errors()
    figures["warnings and errors in the logs"] = len(errors)
    for line in errors[-5:]:
        print(f"{site.name}: {line}", file=sys.stderr)

    # The checks wake many clients at once, for which Dovecot needs more memory than for the day.
    site.group.lift_limit()
    await day.verify()
    day.disconnect()


def measure(site, plan, corpus, options):
    """Returns the figures of one round. The site and its logs stay in `running` until the next one."""
    directory = options.state / "running"
    shutil.rmtree(directory, ignore_errors=True)
    run("cp", "-a", options.state / ("before" if options.same_store else site.key), directory)
    # Pages that the copying has left in the cache would not count against the limit of the site.
    drop_page_cache(directory)

    figures = {}
    with site.running(directory, plan, options.memory * MIB):
        site.finish_starting()
        site.group.settle()
        start_seconds = site.group.cpu_seconds()

        day = Day(plan, corpus, site)
        asyncio.run(play(day, options, figures))

    total_seconds = start_seconds + figures["CPU time without the start, s"]
    figures = {"CPU time, s": total_seconds, "CPU time of the start, s": start_seconds, **figures}
    figures["on disk, MiB"] = site.disk_usage() / MIB

    figures.update(report.latencies(day.milliseconds))
    figures["deliveries with a verdict of the learned filter"] = day.counts["judged"]
    figures["spam in the inbox"] = day.counts["spam", "INBOX"]
    figures["good mail in Junk"] = day.counts["ham", "Junk"]
    return figures


def chosen_sites(options):
    """Returns them in the order of SITES. A name whose program was not given has no site."""
    sites = [Angarium("Angarium", options.program, options.setting)]
    if options.before:
        sites.append(Angarium("before", options.before, options.setting))
    sites.append(Postfix())
    if options.stalwart:
        sites.append(Stalwart(options.stalwart, options.stalwart_rules))
    if options.mox:
        sites.append(Mox(options.mox))

    if options.sites:
        return [site for site in sites if site.key in options.sites]
    if options.alone:
        return sites[:1]
    return sites[:2] if options.before else sites


def compare(sites, options):
    with step("writing the mail"):
        plan = Plan(options.seed, options.scale)
        source = b"".join((HERE / name).read_bytes() for name in ("mail.py", "plan.py", "corpus.py"))
        corpus = Corpus(plan, options.state / "mail", f"{options.seed} {options.scale} {hashlib.sha256(source).hexdigest()}")
    isolation.start_name_server(network.zone(plan, corpus))
    # SIGTERM too stops the sites and removes their groups.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    for site in sites:
        if site.key == "before" or not options.same_store:
            load(site, plan, corpus, options.state)
    if options.load_only:
        return

    # A site that fails has no figures, but those of the others are still printed.
    results = {site.name: [] for site in sites}
    for site in sites * options.rounds:
        try:
            if site.name in results:
                results[site.name].append(measure(site, plan, corpus, options))
        except Exception:
            traceback.print_exc()
            del results[site.name]

    print(*report.description(plan, corpus, sites, options), "", *report.table(results), sep="\n")
    if failed := [site.name for site in sites if site.name not in results]:
        sys.exit(f"failed: {'; '.join(failed)}")
    if options.chart:
        medians = {name: report.medians(rounds) for name, rounds in results.items()}
        options.chart.write_text("\n".join(chart(medians, [site.UNSYNCED for site in sites if site.UNSYNCED])))


def main():
    parser = argparse.ArgumentParser(prog="tests/bench/day", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="a build of Angarium")
    other = parser.add_mutually_exclusive_group()
    other.add_argument("--before", type=os.path.abspath, metavar="PROGRAM", help="compare with this build instead of the other servers")
    other.add_argument("--alone", action="store_true", help="measure only Angarium")
    # What the loading happens to leave in the journal is in memory after a start: between nothing and 20 MiB.
    parser.add_argument("--same-store", action="store_true", help="both builds begin with the store of --before; use it to compare memory")
    parser.add_argument("--stalwart", type=os.path.abspath, metavar="PROGRAM", help="also compare with this build of Stalwart")
    parser.add_argument("--stalwart-rules", type=os.path.abspath, metavar="FILE", help="its spam-filter-rules.json.gz")
    parser.add_argument("--mox", type=os.path.abspath, metavar="PROGRAM", help="also compare with this build of mox")
    parser.add_argument("--sites", nargs="+", choices=SITES, metavar="NAME", help=f"only these: {' '.join(SITES)}")
    parser.add_argument("--load-only", action="store_true", help="load the sites into --state, and measure nothing")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--scale", type=float, default=1.0, help="a factor for the accounts, the old mail and the length of the day")
    parser.add_argument("--pace", type=float, default=1.0, help="play the same day this many times as fast")
    # With 2,000 TLS connections the other servers take nearly 500 MiB. With 640, the kernel has killed a process of Dovecot.
    parser.add_argument("--memory", type=int, default=768, metavar="MIB", help="what a site may use, with its page cache")
    parser.add_argument("--setting", action="append", default=[], metavar="KEY=VALUE", help="a setting of Angarium; may be repeated")
    parser.add_argument("--profile", type=os.path.abspath, metavar="FILE", help="record Angarium's day with perf")
    parser.add_argument("--chart", type=pathlib.Path, metavar="FILE.svg", help="draw the figures of all sites")
    parser.add_argument("--state", metavar="DIRECTORY", help="keep the mail and the loaded sites there; other users must be able to enter")
    options = parser.parse_args()
    if options.stalwart and not options.stalwart_rules:
        parser.error("--stalwart needs --stalwart-rules: without them its spam filter gives no score")
    sites = chosen_sites(options)
    for key in set(options.sites or []) - {site.key for site in sites}:
        parser.error(f"the site {key} needs --{key} PROGRAM")
    if options.same_store and [site.key for site in sites] != ["angarium", "before"]:
        parser.error("--same-store needs --before, and no other sites")
    if options.chart and len(sites) < 2:
        parser.error("--chart needs two sites")
    if options.load_only and not options.state:
        parser.error("--load-only needs --state")

    network.enter_namespace()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    os.umask(0o022)

    with contextlib.nullcontext(options.state) if options.state else tempfile.TemporaryDirectory() as state:
        if not options.state:
            os.chmod(state, 0o755)
        options.state = pathlib.Path(state).resolve()
        options.state.mkdir(parents=True, exist_ok=True)
        compare(sites, options)


main()
