#!/usr/bin/env python3
"""Runs all attacks against a server on loopback while honest clients use it. See docs/development/testing.md."""

import argparse
import concurrent.futures
import multiprocessing
import pathlib
import random
import re
import resource
import socket
import sys
import tempfile
import time
import traceback

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "interop"))

import honest
import on_activesync, on_dav, on_filters, on_imap, on_jmap, on_lists, on_operations, on_outbound, on_smtp, on_web  # noqa: F401 (they fill ATTACKS)
import peers
from client import ATTACKS, Client, observed
from server import PASSWORD, Server

# Attacks that run at the same time.
PARALLEL = 16
SCOPES = ["accounts:read", "accounts:write", "passwords:write", "tokens:write", "queue:read", "trails:read", "mail:read", "mail:write"]
SETTINGS = [
    # Other loopback addresses are strangers, with rate limits, bans and sender checks.
    "limits.allow=127.0.0.1,127.0.0.2",
    "inbound.trusted=127.0.0.1",
    # The honest account sends more than a person would.
    *(f"limits.{limit}=0" for limit in ["messages_per_account", "sent_per_account", "sent_per_tenant"]),
    *(f"limits.recipients_per_{each}=0" for each in ["account", "tenant"]),
    # Most attacks add an account.
    "auth.argon2_memory=1MiB",
    "auth.scram_iterations=4096",
    # So that the attacks on these limits end soon.
    "smtp.max_message_size=12MiB",
    "smtp.command_timeout=40s",
    "web.timeout=40s",
    "scanners.silent.timeout=1s",
    "scanners.silent.protocol=milter",
    "listeners.scanned.protocol=smtp",
    "listeners.scanned.scanners=silent",
    "listeners.mx.scanners=[]",
    "listeners.strict.protocol=submission",
    "listeners.strict.plaintext_auth=never",
    "listeners.https.protocol=web",
    "web.url=https://localhost",
    "web.proxies=127.0.0.3",
]


def add_tenants(server):
    server.operator = Client(server, "127.0.0.1")
    server.operator.token = server.shell("token", "add", "operator", "--expires=1d", *(f"--scope={scope}" for scope in SCOPES))["token"]
    for tenant, domain in ("hostile", "example.org"), ("honest", "honest.test"):
        server.shell("tenant", "add", tenant, "--tier=enterprise")
        server.shell("domain", "add", domain, "--tenant", tenant)
        server.shell("archive", "keep", "1d", "--tenant", tenant)
    server.administrator = server.shell("token", "add", "administrator", "--tenant=hostile")["token"]
    server.shell("hold", "add", "case", "--tenant=honest")
    # The transcripts write to alice and bob.
    for address in "alice@example.org", "bob@example.org", honest.USER:
        server.shell("account", "add", address, input=PASSWORD + "\n")


def run_attack(server, name, crowd):
    """Returns whether the answer was the expected one, and what happened: what the attack says, or else the server's first refusals."""
    observed.answers, began = [], time.monotonic()
    try:
        with Client(server, crowd=crowd) as client:
            said = ATTACKS[name](client)
    except Exception as error:
        print(f"FAILED: {name}\n{traceback.format_exc()}", file=sys.stderr, flush=True)
        return False, f"**FAILED** {error!r:.100}", time.monotonic() - began
    answers = [said] if isinstance(said, str) else list(dict.fromkeys(observed.answers))[:3]
    shown = (re.sub(r"[^ -~]|[|`]", "?", answer[:90]) for answer in answers)
    return True, "; ".join(f"`{answer}`" for answer in shown) or "answered without an error", time.monotonic() - began


def run_attacks(server, options):
    """Returns the names of those that got a wrong answer."""
    names = [name for name in ATTACKS if re.search(options.only, name)]
    assert names, "no attack has such a name"
    # Those that wait for a timeout begin first.
    order = lambda name: ("slow" not in name, random.random())
    names = [name for _ in range(options.rounds) for name in sorted(names, key=order)]
    with concurrent.futures.ThreadPoolExecutor(PARALLEL) as pool:
        results = list(zip(names, pool.map(lambda name: run_attack(server, name, options.crowd), names)))
    print("| attack | what happened | seconds |\n|---|---|---:|")
    for name in sorted(set(names), key=lambda name: [int(it) if it.isdigit() else it for it in re.split(r"^(\d+)", name)]):
        # Of several rounds: a failure, or else the slowest.
        _, outcome, seconds = min((result for other, result in results if other == name), key=lambda it: (it[0], -it[2]))
        print(f"| {name} | {outcome} | {seconds:.1f} |")
    failed = [name for name, (has_passed, *_) in results if not has_passed]
    print(f"\n{len(names) - len(failed)} of {len(names)} attacks got the expected answer", flush=True)
    return failed


def check_server(server, *options):
    """Stops it, and returns what is wrong with it."""
    status = pathlib.Path(f"/proc/{server.process.pid}/status").read_text()
    peak, now = (int(re.search(rf"{field}:\s*(\d+)", status)[1]) >> 10 for field in ("VmHWM", "VmRSS"))
    print(f"memory: {peak} MiB at the peak, {now} MiB at the end")
    faults = [f"crash: {crash}" for crash in server.shell("crash", "list")]
    if code := server.end():
        faults.append(f"the server ended with code {code}")
    server.shell("check", "store", *options)
    return faults + [f"log: {line:.300}" for line in server.log_path.open() if re.search("panicked| ERROR ", line)]


def main(options, directory):
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    silent = socket.create_server(("127.0.0.1", 0))
    outbound = peers.start()
    settings = [*SETTINGS, *outbound, f"scanners.silent.address=127.0.0.1:{silent.getsockname()[1]}"]
    server = Server(options.program, directory, [], *settings, listeners=("mx", "pop3", "scanned", "strict", "https"))
    servers = [server]
    try:
        server.node = on_operations.start_node(options.program, pathlib.Path(directory, "node"), outbound)
        servers.append(server.node)
        server.node.shell("encryption", "enable")
        add_tenants(server)
        # In a process of its own, so that its latencies do not include waits for Python's global lock.
        processes = multiprocessing.get_context("fork")
        stop = processes.Event()
        load = processes.Process(target=honest.run, args=(server, stop), daemon=True)
        load.start()
        faults = run_attacks(server, options)
        stop.set()
        load.join()
        faults += ["the honest clients"] * bool(load.exitcode)
        return faults + check_server(server) + check_server(server.node, "--set", on_operations.ENCRYPTION)
    finally:
        for it in servers:
            it.process.kill()
            it.process.wait()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the path of angarium")
    parser.add_argument("--rounds", type=int, default=1, help="how often each attack runs (1)")
    parser.add_argument("--crowd", type=int, default=16, help="how many connections repeat an expensive request (16, at most 200)")
    parser.add_argument("--only", default="", metavar="REGEX", help="only the attacks with such a name")
    with tempfile.TemporaryDirectory() as directory:
        sys.exit("\n".join(f"FAILED: {fault}" for fault in main(parser.parse_args(), directory)) or None)
