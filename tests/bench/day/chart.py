"""Draws the figures of all sites as small bar charts, each with its own scale. Its colours can be read on white and on black."""

import html

from report import number

# The name of a figure, and the title of its panel.
PANELS = {
    "CPU time, s": "CPU time with the start, s",
    "peak memory, MiB": "peak memory, MiB",
    "on disk, MiB": "disk space, MiB",
    "written, MiB": "written, MiB",
    "read from disk, MiB": "read from disk, MiB",
    "reply to the final dot, p99, ms": "accept a message, ms",
    "submission, from connecting, p99, ms": "send a message, ms",
    "from the final dot until the idling client knows, p99, ms": "announce new mail, ms",
    "sync new mail, p99, ms": "sync new mail, ms",
    "open an old message, p99, ms": "open old mail, ms",
    "search, p99, ms": "search, ms",
    "set a flag, p99, ms": "set a flag, ms",
    "move, p99, ms": "move, ms",
    "login, p99, ms": "log in, ms",
    "login with a password hash, p99, ms": "log in with a hash, ms",
}
TITLE = "A real day: what each server needs"
SUBTITLE = "Shorter is better. Times in ms are the 99th percentile."
TEXT, OURS, THEIRS = "#737b86", "#2f81f7", "#8b949e"
COLUMNS = 3
# In pixels: the room for the names of the sites, a panel, its longest bar, the room for the titles, and a row.
LEFT, PANEL, LONGEST_BAR, TOP, ROW = 180, 200, 135, 72, 17


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y}" {attributes}>{html.escape(content)}</text>'


def style(site):
    return f'fill="{OURS}" font-weight="600"' if site == "Angarium" else ""


def panel(x, y, title, values):
    """`values` has a figure for each site, or None."""
    yield text(x, y + 12, title, 'font-weight="600"')
    largest = max(filter(None, values.values()), default=1)

    for row, (site, value) in enumerate(values.items(), 1):
        if value is None:
            continue
        top = y + 3 + ROW * row
        length = max(LONGEST_BAR * value / largest, 1)
        yield f'<rect x="{x}" y="{top}" width="{length:.1f}" height="12" rx="2" fill="{OURS if site == "Angarium" else THEIRS}"/>'
        yield text(x + length + 5, top + 11, number(value), style(site))


def chart(figures, remarks):
    """`figures` has the medians of each site. The remarks go below the title."""
    panel_height = ROW * (len(figures) + 2)
    width = LEFT + PANEL * COLUMNS
    height = TOP + panel_height * len(PANELS) // COLUMNS

    yield f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img"'
    yield f'  font-family="system-ui, sans-serif" font-size="13" fill="{TEXT}">'
    yield f"<title>{TITLE}</title>"
    yield text(4, 18, TITLE, 'font-size="16" font-weight="600"')
    yield text(4, 38, SUBTITLE)
    yield text(4, 55, " ".join(remarks))

    for place, (name, title) in enumerate(PANELS.items()):
        line, column = divmod(place, COLUMNS)
        y = TOP + panel_height * line
        if column == 0:
            for row, site in enumerate(figures, 1):
                yield text(LEFT - 10, y + 14 + ROW * row, site, f'text-anchor="end" {style(site)}')
        yield from panel(LEFT + PANEL * column, y, title, {site: medians.get(name) for site, medians in figures.items()})
    yield "</svg>\n"
