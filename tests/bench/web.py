"""Authenticated REST reads of an account with its mailboxes, by wrk on 32 connections."""

import re
import subprocess

from servers import USERS, Load

SETTINGS = ["web.token_rate=1000000", "web.tenant_rate=1000000"]
SECONDS = 2


def rest(server):
    token = server.command("token", "add", "bench", "--tenant=default")["token"]

    def reads(case):
        url = f"http://127.0.0.1:{server.ports['web']}/api/v1/accounts/{USERS[0]}"
        wrk = ["wrk", "-t1", "-c32", f"-d{SECONDS}", "--latency", "-H", f"Authorization: Bearer {token}", url]
        report = subprocess.check_output(wrk, text=True)
        assert "Non-2xx" not in report, report
        p99, unit, rate = re.search(r"(?s)\n +99% +([\d.]+)(\w+).*Requests/sec: +(\d+)", report).groups()
        return [(f"{case}: reads/s", int(rate)), (f"{case}: p99, ms", float(p99) * {"us": 0.001, "ms": 1, "s": 1000}[unit])]

    yield from reads("alone")
    peak = server.send(f"-s 200 -D {SECONDS}")["rate"]
    # The generator cannot be given a rate, so it gets more sessions until it reaches half of the peak.
    for sessions in 30, 45, 70, 100, 150, 200:
        mail = Load("smtp", server.ports["mx"], f"-s {sessions} -D {SECONDS}")
        figures = reads("while mail flows")
        if (share := mail.result()["rate"] / peak) >= 0.5:
            break
    yield from figures
    yield "the rate of that mail, % of its peak", 100 * share
