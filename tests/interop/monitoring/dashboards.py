#!/usr/bin/env python3
"""The dashboards show true numbers: N messages are N, by the queries in docs/dashboards.

Usage: dashboards.py PROGRAM. Needs npm's statsd (found by NODE_PATH), and Debian's graphite-carbon, graphite-web and prometheus.
StatsD and carbon have the settings of docs/graphite. Grafana is not run: this script fills in the variables of the queries itself.
"""

import configparser
import contextlib
import json
import pathlib
import re
import shutil
import signal
import smtplib
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from server import Server, free_port, run_checks, until
from statsd import ROOT, Daemon, drive_all, server_to_drive

DASHBOARDS = ROOT / "docs/dashboards"
SETTINGS = ROOT / "docs/graphite"
DEBIANS_SETTINGS = pathlib.Path("/etc/carbon")

# With all unused metrics, a node has about 1,500 series.
MAX_IDLE_SERIES = 500

# A time that Graphite answers from each archive of storage-schemas.conf, with the seconds of its step.
ARCHIVES = {"-6h": 10, "-7d": 300, "-90d": 3600}

GRAPHITE_VARIABLES = {"stats": "stats", "prefix": "angarium", "node": "*", "class": "*"}
PROMETHEUS_VARIABLES = {"job": "angarium", "node": ".*", "class": ".*", "__range": "6h", "__rate_interval": "15m"}


def filled_in(query, variables):
    return re.sub(r"\$(\w+)", lambda found: variables[found[1]], query)


def first_target(board, title):
    [panel] = [panel for panel in json.loads((DASHBOARDS / board).read_text())["panels"] if panel["title"] == title]
    return panel["targets"][0]


def send(server, count):
    """Sends the messages in one connection."""
    with smtplib.SMTP("127.0.0.1", server.ports["mx"], "client.example", timeout=120) as client:
        for _ in range(count):
            client.sendmail("a@client.example", "bob@example.org", "From: a@client.example\r\nSubject: x\r\n\r\nText\r\n")


def kill(process):
    process.kill()
    process.wait()


def is_listening(port):
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


class Carbon:
    """Debian's carbon, with the files of docs/graphite added to its own as the manual says."""

    def __init__(self, directory):
        self.port = free_port()
        self.whisper = directory / "whisper"

        schemas = (SETTINGS / "storage-schemas.conf").read_text() + (DEBIANS_SETTINGS / "storage-schemas.conf").read_text()
        (directory / "storage-schemas.conf").write_text(schemas)
        shutil.copy(SETTINGS / "storage-aggregation.conf", directory)

        settings = configparser.ConfigParser()
        settings.optionxform = str
        settings.read([DEBIANS_SETTINGS / "carbon.conf", SETTINGS / "carbon.conf"])
        cache = settings["cache"]
        cache.update({name: str(directory) for name in ("STORAGE_DIR", "CONF_DIR", "LOG_DIR", "PID_DIR")})
        cache.update(LOCAL_DATA_DIR=str(self.whisper), USER="", PICKLE_RECEIVER_PORT="0")
        cache.update(LINE_RECEIVER_INTERFACE="127.0.0.1", LINE_RECEIVER_PORT=str(self.port))
        cache.update(CACHE_QUERY_INTERFACE="127.0.0.1", CACHE_QUERY_PORT=str(free_port()))
        # Carbon would report each new series to a graphite-web on port 80.
        cache.update(ENABLE_TAGS="False")
        with open(directory / "carbon.conf", "w") as file:
            settings.write(file)

        command = ["/usr/bin/carbon-cache", f"--config={directory}/carbon.conf", "--nodaemon", "start"]
        self.process = subprocess.Popen(command, env={"PYTHONWARNINGS": "ignore"}, stdout=subprocess.DEVNULL)

    def series(self):
        return list(self.whisper.glob("stats/*/angarium/**/*.wsp"))

    def render(self, *requests):
        """For each request, the points of each series that has data, by its name."""
        asked = json.dumps({"whisper": str(self.whisper), "targets": requests})
        printed = subprocess.check_output([ROOT / "tests/interop/graphite_web.py"], input=asked, text=True, env={})
        return [{series["target"]: series["datapoints"] for series in answer} for answer in json.loads(printed)]

    def number(self, board, title, since="-6h", width=1000):
        """What a panel with one number shows: the last value. `width` is in pixels."""
        target = filled_in(first_target(board, title)["target"], GRAPHITE_VARIABLES)
        [answer] = self.render({"target": target, "from": since, "maxDataPoints": width})
        values = [value for points in answer.values() for value, _ in points if value is not None]
        return values[-1] if values else None

    def events(self, board, title, legend, since="-6h"):
        """The area below a line of events per minute. Graphite rounds each of its points."""
        target = filled_in(first_target(board, title)["target"], GRAPHITE_VARIABLES)
        [answer] = self.render({"target": target, "from": since, "maxDataPoints": 10_000})
        points = answer.get(legend, [])
        assert not points or points[1][1] - points[0][1] == ARCHIVES[since], "Graphite has read another archive"
        return round(sum(value or 0 for value, _ in points) * ARCHIVES[since] / 60, 2)


def until_graphite(what, check):
    """Waits for a value, and asks less often than `until`: each question starts Graphite, and StatsD flushes only every ten seconds."""

    def after_a_pause():
        time.sleep(3)
        return check()

    until(what, after_a_pause, 300)


def messages_are_counted_in_each_archive_of_graphite(program):
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        carbon = Carbon(directory)
        stack.callback(kill, carbon.process)
        until("carbon", lambda: is_listening(carbon.port))

        # StatsD flushes at multiples of ten seconds after its start. Early in Graphite's step, a late flush still falls into its own.
        time.sleep(10 - time.time() % 10)
        daemon = Daemon(directory, carbon.port)
        stack.callback(kill, daemon.process)
        until("the first flush", lambda: (carbon.whisper / "stats").exists())
        assert carbon.number("mail-flow.json", "Accepted") is None, "without a server, the panel must not say 0"

        server = Server(program, directory, ["bob@example.org"], f"statsd.address=127.0.0.1:{daemon.port}")
        stack.callback(kill, server.process)
        until_graphite("half a minute", lambda: (carbon.number("health.json", "Uptime") or 0) >= 30)
        print(f"       an idle server has {len(carbon.series())} series")
        assert len(carbon.series()) <= MAX_IDLE_SERIES
        assert carbon.number("mail-flow.json", "Accepted") == 0

        send(server, 7)
        until_graphite("7 deliveries", lambda: carbon.number("mail-flow.json", "Delivered") == 7)
        until_graphite("the session", lambda: carbon.events("actors.json", "Started", "smtp_session") == 1)

        # The server stops before its next interval.
        send(server, 12)
        assert server.end() == 0
        until_graphite("19 messages in the last archive", lambda: carbon.number("mail-flow.json", "Accepted", "-90d") == 19)

        uptime = filled_in(first_target("health.json", "Uptime")["target"], GRAPHITE_VARIABLES)
        until_graphite("the end of the gauges", lambda: carbon.render({"target": uptime, "from": "-30s"}) == [{}])

        for since in ARCHIVES:
            for width in (100, 1000):
                assert carbon.number("mail-flow.json", "Accepted", since, width) == 19, (since, width)
            assert carbon.events("mail-flow.json", "Messages", "accepted", since) == 19, since


class Prometheus:
    def __init__(self, directory, server):
        self.port = free_port()
        job = {"job_name": "angarium", "static_configs": [{"targets": [f"127.0.0.1:{server.ports['http']}"]}]}
        (directory / "prometheus.yml").write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": [job]}))

        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address=127.0.0.1:{self.port}"]
        self.process = subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL)

    def values(self, query):
        """Fails if Prometheus refuses the query."""
        form = urllib.parse.urlencode({"query": filled_in(query, PROMETHEUS_VARIABLES)}).encode()
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/api/v1/query", form, timeout=120) as answer:
                return [(series["metric"], float(series["value"][1])) for series in json.load(answer)["data"]["result"]]
        except urllib.error.HTTPError as error:
            assert error.code == 503, f"{query}: {error.read()}"
            return []

    def number(self, board, title):
        values = self.values(first_target(f"prometheus/{board}", title)["expr"])
        return values[0][1] if values else None


def check_query(prometheus, target):
    query = target["expr"]
    for selector in re.findall(r"angarium_\w+\{[^}]*\}", query):
        assert prometheus.values(selector), f"the server has no {selector}"

    # A panel with a line for each reason, class or rule leaves out those that are zero. Without that filter it has lines.
    unfiltered = query.removesuffix(" > 0")
    prometheus.values(query)
    series = until(f"a value of {unfiltered}", lambda: prometheus.values(unfiltered), 60)

    labels = re.findall(r"\{\{(\w+)\}\}", target["legendFormat"])
    legends = {tuple(found[label] for label in labels) for found, _ in series}
    assert len(legends) == len(series), f"{query}: not every series has a name of its own"


def prometheus_counts_the_messages_and_answers_each_query(program):
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        server = server_to_drive(program, directory)
        stack.callback(kill, server.process)
        prometheus = Prometheus(directory, server)
        stack.callback(kill, prometheus.process)
        until("Prometheus", lambda: is_listening(prometheus.port))

        # Prometheus would miss the first events of a counter that did not begin at zero.
        until("no messages", lambda: prometheus.number("mail-flow.json", "Accepted") == 0)
        send(server, 19)
        until("19 deliveries", lambda: prometheus.number("mail-flow.json", "Delivered") == 19)
        until("19 messages", lambda: prometheus.number("mail-flow.json", "Accepted") == 19)

        drive_all(server)
        server.process.send_signal(signal.SIGHUP)
        boards = [json.loads(path.read_text()) for path in DASHBOARDS.glob("prometheus/*.json")]
        targets = [target for board in boards for panel in board["panels"] for target in panel.get("targets", [])]
        assert len(targets) > 200
        for target in targets:
            check_query(prometheus, target)
        print(f"       {len(targets)} queries have values")

        for variable in [variable for board in boards for variable in board["templating"]["list"] if variable["type"] == "query"]:
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            assert any(label in found for found, _ in prometheus.values(selector)), variable


def the_check_of_the_generator_notices_faults(_program):
    faults = [
        ("dashboards/queue.json", '"Oldest"', '"Edited"', "queue.json is out of date"),
        ("reference/metrics.md", "`smtp.messages.accepted`", "`smtp.messages.taken`", "smtp.messages.accepted"),
        ("reference/metrics.md", "`smtp.connections.open` |", "`smtp.connections.open` | `angarium_new` | counter |  |", "names the gauge"),
        ("reference/metrics.md", "## statsd\n", "| `new.things.made` | `angarium_new` | counter |  |\n", "the area new"),
    ]
    for name, old, new, complaint in faults:
        with tempfile.TemporaryDirectory() as directory:
            copy = pathlib.Path(directory)
            for folder in ("dashboards", "reference"):
                shutil.copytree(ROOT / "docs" / folder, copy / folder)
            (copy / name).write_text((copy / name).read_text().replace(old, new))

            done = subprocess.run([copy / "dashboards/source/generate.py", "--check"], capture_output=True, text=True)
            assert done.returncode == 1 and complaint in done.stderr, (name, done.stderr)


CHECKS = [
    messages_are_counted_in_each_archive_of_graphite,
    prometheus_counts_the_messages_and_answers_each_query,
    the_check_of_the_generator_notices_faults,
]

if __name__ == "__main__":
    sys.exit(run_checks([check for check in CHECKS if check.__name__ in sys.argv[2:] or not sys.argv[2:]], sys.argv[1]))
