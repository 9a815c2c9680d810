"""Draws Angarium's figures as shares of those of the other site. Its colours can be read on white and on black."""

import html

ROWS = {
    "CPU time, s": "CPU time",
    "peak memory, MiB": "peak memory",
    "on disk, MiB": "disk space",
    "written, MiB": "bytes written",
    "reply to the final dot, p99, ms": "accept a message, p99",
    "submission, from connecting, p99, ms": "send a message, p99",
    "from the final dot until the idling client knows, p99, ms": "announce new mail, p99",
    "sync new mail, p99, ms": "sync new mail, p99",
    "open an old message, p99, ms": "open old mail, p99",
    "search, p99, ms": "search, p99",
    "set a flag, p99, ms": "set a flag, p99",
    "move, p99, ms": "move, p99",
    "login, p99, ms": "log in, p99",
}
TEXT, BETTER, WORSE = "#79818c", "#2f81f7", "#d9730d"
WIDTH, LEFT, BARS, TOP, ROW = 660, 190, 400, 56, 22
# Longer bars are cut off, so that one of them does not shrink all others.
LARGEST_RATIO = 2


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y}" {attributes}>{html.escape(content)}</text>'


def chart(ours, theirs, their_name):
    ratios = {label: ours[name] / theirs[name] for name, label in ROWS.items() if theirs.get(name)}
    unit = BARS / min(max(1, *ratios.values()), LARGEST_RATIO)
    bottom = TOP + ROW * len(ratios)
    title = "A real day: what Angarium needs (shorter is better)"

    yield f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 8}" viewBox="0 0 {WIDTH} {bottom + 8}" role="img"'
    yield f'  font-family="system-ui, sans-serif" font-size="13" fill="{TEXT}">'
    yield f"<title>{title}</title>"
    yield text(4, 18, title, 'font-size="15" font-weight="600"')
    yield text(LEFT + unit, TOP - 10, f"{their_name} = 100 %", f'text-anchor="{"end" if unit > 0.8 * BARS else "middle"}"')

    for row, (label, ratio) in enumerate(ratios.items()):
        y = TOP + ROW * row
        length = min(ratio * unit, BARS)
        yield text(LEFT - 10, y + 12, label, 'text-anchor="end"')
        yield f'<rect x="{LEFT}" y="{y}" width="{unit:.1f}" height="15" rx="2" opacity="0.18"/>'
        yield f'<rect x="{LEFT}" y="{y}" width="{length:.1f}" height="15" rx="2" fill="{BETTER if ratio <= 1 else WORSE}"/>'
        yield text(LEFT + length + 6, y + 12, f"{100 * ratio:.{0 if ratio >= 0.1 else 1}f} %", 'font-weight="600"')
    yield "</svg>\n"
