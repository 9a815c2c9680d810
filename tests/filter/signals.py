#!/usr/bin/env python3
"""Fits and measures the built-in signals on the corpora of corpora.py (docs/spam-accuracy.md).

    cargo build --release -p spam-signals -p spam-classifier --examples
    tests/filter/signals.py target/release/examples CORPORA [PART...]

Parts: table (the points of the source), fit (new points), apart (each corpus with points fitted on the others), young (young models),
peers (SpamAssassin and rspamd on a sample, without network), speed. Without any: table and apart.
"""

import collections
import json
import math
import pathlib
import random
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request

JUNK, SUSPICIOUS, MOST, MOST_FORMAL = 5.0, 3.0, 3.0, 4.5
LAST_FORMAL = "bad-date"
FIRST_WARNING = "dangerous-file"
# These are never fitted on.
RESERVED = {"openbmc", "parcels", "bounces"}
LISTS = {"nvdimm", "jailhouse", "usrp", "openbmc", "talk"}
# How much worse it is to lose a good message than to miss a spam, in a list and in bulk mail, of which the corpora have little.
COST_OF_LIST, COST_OF_BULK = 6, 40
# A signal that the corpora do not show keeps about so many points.
PRIOR, PRIOR_STRENGTH = 1.5, 0.7
# Scripts and printers get these wrong, and the corpora have none of their mail.
LOW_PRIORS = dict.fromkeys(["no-author", "bad-date", "no-subject"], 0.5)
# Private mail has these more often than the corpora show: a party invitation in Bcc with the subject "Hello" must pass.
CEILINGS = {
    "no-author": 1.0, "bad-date": 1.0, "no-subject": 1.9,
    "hidden-recipients": 2.0, "subject-greets": 1.9, "short-html": 1.9, "subject-in-capitals": 2.4, "subject-of-trade": 2.0,
    "subject-of-payment": 1.9, "messenger": 1.9, "reply-elsewhere": 2.0, "name-in-capitals": 1.5, "nameless-free-mail": 1.5,
    "no-proof": 1.5, "greets-nobody": 1.9, "title-in-name": 1.5, "high-priority": 1.5,
}  # fmt: skip
# The corpora have too little of such spam to fit these.
FLOORS = dict.fromkeys(["order", "prize", "extortion", "drugs", "recipient-in-link"], 1.5)
MODEL_THRESHOLD = 0.5

Mail = collections.namedtuple("Mail", "corpus is_spam path points micros signals")


def ask(program, lines):
    text = "".join(f"{line}\n" for line in lines)
    return subprocess.run([PROGRAMS / program], input=text, capture_output=True, text=True, check=True).stdout.splitlines()


def read(corpora):
    paths = sorted(corpora.glob("*/*.eml"))
    for path, line in zip(paths, ask("signals", paths), strict=True):
        points, micros, *signals = line.split()
        corpus, label = path.parent.name.split("-")
        yield Mail(corpus, label == "spam", path, float(points), int(micros), frozenset(signals))


def total(signals, points):
    formal = sum(points[name] for name in signals if name in FORMAL)
    return round(min(formal, MOST_FORMAL) + sum(points[name] for name in signals if name not in FORMAL), 1)


def fitted(mails):
    """A logistic regression whose weights are from 0 to 3, and whose threshold is 5. Each corpus of spam weighs the same."""
    mails = [mail for mail in mails if mail.corpus not in RESERVED]
    sizes = collections.Counter(mail.corpus for mail in mails if mail.is_spam)
    cases = collections.Counter()
    for mail in mails:
        cost = 400 / sizes[mail.corpus] if mail.is_spam else COST_OF_LIST if mail.corpus in LISTS else COST_OF_BULK
        cases[mail.is_spam, mail.signals] += cost

    points = {name: PRIOR if name in FREE else TABLE[name] for name in TABLE}
    for _ in range(150):
        slope = {name: PRIOR_STRENGTH * (points[name] - LOW_PRIORS.get(name, PRIOR)) for name in FREE}
        curve = dict.fromkeys(FREE, PRIOR_STRENGTH)
        for (is_spam, signals), cost in cases.items():
            chance = 1 / (1 + math.exp(1.5 * (JUNK - 0.3 - total(signals, points))))
            for name in signals & FREE:
                slope[name] += cost * (chance - is_spam)
                curve[name] += cost * len(signals) * max(chance * (1 - chance), 0.03)
        for name in FREE:
            points[name] = min(CEILINGS.get(name, MOST), max(FLOORS.get(name, 0.0), points[name] - 0.5 * slope[name] / curve[name]))
    return {name: round(value, 1) for name, value in points.items()}


def groups(mails):
    found = collections.defaultdict(list)
    for mail in mails:
        found[mail.corpus, mail.is_spam].append(mail)
    return dict(sorted(found.items(), key=lambda item: (not item[0][1], item[0][0] not in LISTS, item[0][0])))


def show(title, mails, is_junk):
    cells = []
    for (corpus, is_spam), group in groups(mails).items():
        junk = sum(map(is_junk, group))
        cells.append(f"{corpus} {100 * junk / len(group):.0f} % of {len(group)}" if is_spam else f"good {corpus} {junk} of {len(group)}")
    print(f"{title}:", ", ".join(cells), flush=True)


def table(mails):
    show("the points of the source", mails, lambda mail: mail.points >= JUNK)


def fit(mails):
    good = [mail for mail in mails if not mail.is_spam]
    kinds = [[it for it in mails if it.is_spam], [it for it in good if it.corpus in LISTS], [it for it in good if it.corpus not in LISTS]]
    for name, value in fitted(mails).items():
        shares = [100 * statistics.mean(name in mail.signals for mail in kind) for kind in kinds]
        print(f"{name:24} {value:.1f}   in % of spam, lists and bulk: {shares[0]:5.1f} {shares[1]:5.1f} {shares[2]:5.1f}")


def points_apart(mails):
    """The points of each message, with a table that was fitted without its corpus."""
    tables = {corpus: fitted([mail for mail in mails if mail.corpus != corpus]) for corpus in {mail.corpus for mail in mails}}
    return {mail.path: total(mail.signals, tables[mail.corpus]) for mail in mails}


def apart(mails):
    points = points_apart(mails)
    show("fitted on the other corpora", mails, lambda mail: points[mail.path] >= JUNK)


def young(mails):
    """An account that has learned from nvdimm, and so has seen no newsletter."""
    points = points_apart(mails)
    of_list = groups(mails)
    for good, spam, seed in [(30, 10, 1), (30, 10, 2), (30, 10, 3), (400, 200, 1)]:
        chance = random.Random(seed)
        learned = chance.sample(of_list["nvdimm", False], good) + chance.sample(of_list["nvdimm", True], spam)
        known = set(learned)
        tested = [mail for mail in mails if mail.corpus == "nvdimm" or not mail.is_spam and mail.corpus not in LISTS]
        tested = [mail for mail in tested if mail not in known]
        lines = [f"{'spam' if mail.is_spam else 'ham'} {mail.path}" for mail in learned] + [f"score {mail.path}" for mail in tested]
        scores = dict(zip(tested, map(float, ask("classify", lines)[len(learned) :]), strict=True))

        def is_junk(mail, scores=scores):
            return points[mail.path] >= (SUSPICIOUS if scores[mail] > MODEL_THRESHOLD else JUNK)

        show(f"after {good} + {spam} messages", tested, is_junk)


def spamassassin(mails, directory):
    script = r"""
        my $sa = Mail::SpamAssassin->new({local_tests_only => 1, dont_copy_prefs => 1, userstate_dir => $ARGV[0],
            post_config_text => "use_bayes 0\nscore UNPARSEABLE_RELAY 0\n"});
        while (<STDIN>) {
            chomp;
            open my $file, '<', $_ or die;
            my $status = $sa->check($sa->parse([<$file>]));
            print $status->get_score, "\n";
            $status->finish;
        }
    """
    paths = "".join(f"{mail.path}\n" for mail in mails)
    command = ["perl", "-MMail::SpamAssassin", "-e", script, directory]
    done = subprocess.run(command, input=paths, capture_output=True, text=True, check=True)
    return map(float, done.stdout.split())


def rspamd(mails, directory):
    """Without its modules that need DNS or Redis, and without its rule for old dates, which all these messages have."""
    directory.chmod(0o777)
    local = directory / "local.d"
    local.mkdir()
    (local / "worker-normal.inc").write_text('bind_socket = "127.0.0.1:11333"; count = 1;')
    (local / "options.inc").write_text('dns { nameserver = ["127.0.0.1:9"]; timeout = 0.01s; retransmits = 0; }')
    for name in "worker-controller.inc worker-proxy.inc worker-fuzzy.inc".split():
        (local / name).write_text("enabled = false;")
    for name in "arc asn dkim dmarc fuzzy_check greylist hfilter rbl spf surbl".split():
        (local / f"{name}.conf").write_text("enabled = false;")
    places = [f"--var={name}={directory}" for name in ("LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR")]
    command = ["rspamd", "-f", "-u", "_rspamd", "-g", "_rspamd", *places]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        while socket.socket().connect_ex(("127.0.0.1", 11333)) and process.poll() is None:
            time.sleep(0.2)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for mail in mails:
            symbols = json.load(opener.open("http://127.0.0.1:11333/checkv2", mail.path.read_bytes(), 300))["symbols"]
            yield sum(symbol["score"] for name, symbol in symbols.items() if name != "DATE_IN_PAST")
    finally:
        process.terminate()


def peers(mails):
    """Run it in a network namespace, where rspamd's port is free and nothing can be reached."""
    chance = random.Random(1)
    points = points_apart(mails)
    sample = []
    for group in groups(mails).values():
        sample += chance.sample(group, min(len(group), 100 if group[0].is_spam else 50))
    results = [("Angarium", JUNK, [points[mail.path] for mail in sample])]
    for peer, threshold in [(spamassassin, 5), (rspamd, 6)]:
        with tempfile.TemporaryDirectory() as directory:
            results.append((peer.__name__, threshold, list(peer(sample, pathlib.Path(directory)))))

    for name, threshold, values in results:
        scores = dict(zip(sample, values, strict=True))
        show(f"{name}, {threshold} points", sample, lambda mail, scores=scores, threshold=threshold: scores[mail] >= threshold)
        third = sorted(score for mail, score in scores.items() if not mail.is_spam)[-3]
        spam = [mail for mail in sample if mail.is_spam]
        show(f"    losing at most 2, above {third:.1f}", spam, lambda mail, scores=scores, third=third: scores[mail] > third)


def speed(mails):
    times = [mail.micros for mail in mails if 8000 < mail.path.stat().st_size < 12000]
    print(f"about 10 KiB: median {statistics.median(times):.0f} µs of {len(times)} messages")


if __name__ == "__main__":
    PARTS = {part.__name__: part for part in (table, fit, apart, young, peers, speed)}
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(PARTS):
        sys.exit(__doc__)
    PROGRAMS = pathlib.Path(sys.argv[1])
    TABLE = {name: float(points) for name, points in map(str.split, ask("signals", []))}
    NAMES = list(TABLE)
    FORMAL = set(NAMES[: NAMES.index(LAST_FORMAL) + 1])
    FREE = set(NAMES[: NAMES.index(FIRST_WARNING)])
    MAILS = list(read(pathlib.Path(sys.argv[2])))
    for part in sys.argv[3:] or ["table", "apart"]:
        PARTS[part](MAILS)
