"""Describes the day, and prints the figures of the sites as a Markdown table."""

import collections
import statistics

from measuring import MIB


def number(value):
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def latencies(milliseconds):
    for what, values in sorted(milliseconds.items()):
        for percent in 50, 99:
            yield f"{what}, p{percent}, ms", sorted(values)[len(values) * percent // 100]


def describe_mail(title, letters, corpus):
    sizes = [corpus.size(letter) for letter in letters]
    files = collections.Counter(file for letter in letters for file in (letter.attachment, letter.logo) if file)
    file_bytes = sum(file.size * count for file, count in files.items())
    repeated = sum(file.size * (count - 1) for file, count in files.items())
    return (
        f"- {title}: {len(sizes):,} messages, {sum(sizes) / MIB:,.0f} MiB; median {statistics.median(sizes) / 1024:.1f} KiB, "
        f"mean {statistics.mean(sizes) / 1024:.1f} KiB, largest {max(sizes) / MIB:.1f} MiB. Attachments and images are "
        f"{1.37 * file_bytes / sum(sizes):.0%} of the bytes, and {repeated / max(file_bytes, 1):.0%} of their bytes are repetitions."
    )


def description(plan, corpus, sites, options):
    events = collections.Counter(event.action for event in plan.events)
    deliveries = sum(len(letter.recipients) for letter in plan.incoming)
    spam = sum(letter.kind == "spam" for letter in plan.incoming)
    indexed = sum(len(plan.old[account]) for account in plan.searching)

    yield f"Seed {plan.seed}: {len(plan.accounts):,} accounts, {plan.seconds / options.pace:.0f} s, {options.memory} MiB for a site.\n"
    yield describe_mail("Old mail", plan.old_letters(), corpus)
    yield describe_mail("Incoming", plan.incoming, corpus) + f" {spam} are spam, and there are {deliveries:,} recipients."
    yield describe_mail("Submitted", plan.outgoing, corpus)
    yield (
        f"- Users open {events['open']:,} old messages, move {events['move']} and search {events['search']} times. Phones log in "
        f"{events['visit']} times. {len(plan.late)} clients connect during the day and cost a password hash; the others idle already."
    )
    yield (
        f"- In Angarium and Dovecot, only the {len(plan.searching)} accounts that search have a full-text index, with their "
        f"{indexed:,} old messages."
    )
    for note in dict.fromkeys(note for site in sites for note in site.NOTES):
        yield f"- {note}"
    yield "- The CPU time includes one start of the loaded site, until it is idle, but not the logins of the clients that idle already."
    yield "- Memory is anonymous and shared memory, sampled 20 times a second: no page cache, no program code, nothing of the kernel."
    yield "- Written are the bytes of files that the processes have made dirty, logs included. Disk space is without logs."


def medians(rounds):
    return {name: statistics.median(figures[name] for figures in rounds if name in figures) for name in rounds[0]}


def cell(rounds, name):
    values = [figures[name] for figures in rounds if name in figures]
    if len(values) > 1:
        return f"{number(statistics.median(values))} ({number(min(values))}–{number(max(values))})"
    return number(values[0]) if values else ""


def table(results):
    """`results` has the rounds of each site. A cell has the median, and the range if there were several rounds."""
    columns = {site: medians(rounds) for site, rounds in results.items()}
    ours = columns.get("Angarium")
    others = [site for site in results if site != "Angarium"] if ours else []
    titles = [*results, *(f"ratio to {site}" for site in others)]
    yield f"| | {' | '.join(titles)} |\n|---|{'--:|' * len(titles)}"

    for name in dict.fromkeys(name for column in columns.values() for name in column):
        cells = [cell(rounds, name) for rounds in results.values()]
        for site in others:
            theirs = columns[site].get(name)
            cells.append(f"{ours[name] / theirs:.3f}" if theirs and name in ours else "")
        yield f"| {name} | {' | '.join(cells)} |"
