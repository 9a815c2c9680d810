#!/usr/bin/env python3
"""How long angarium adopt takes for a Postfix and Dovecot site, beside doveadm backup, and how long its ports are closed.

    tests/bench/adoption.py PROGRAM [ACCOUNTS [MESSAGES-OF-EACH]]

Run it as root. The targets are to be as fast as doveadm backup, in bounded memory, with the ports closed for at most 10 s.
"""

import base64
import concurrent.futures
import os
import pathlib
import random
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))

from lib import ldap_servers
from lib.old_site import WAIVERS, NewServer, OldSite, deliver

# adopt copies so many accounts at a time.
PARALLEL = 4
ATTACHMENT = "Content-Type: image/jpeg\nContent-Transfer-Encoding: base64\n\n"
FOLDERS = ["", "", "", ".Sent", ".Archive"]


def write_mail(site, accounts, messages):
    """Texts of about 3 KB, and an attachment of 100 KB in one message of 20. Returns the bytes."""
    chance = random.Random(58)
    words = ["".join(chance.choices("etaoinshrdlucmfw", k=chance.randint(2, 9))) for _ in range(5000)]
    lines = [" ".join(chance.choices(words, k=10)) + "\n" for _ in range(20000)]
    total = 0

    for address in accounts:
        home = site.directory / "vmail/example.org" / address.split("@")[0]
        for folder in set(FOLDERS):
            for part in ("cur", "new", "tmp"):
                (home / "Maildir" / folder / part).mkdir(parents=True, exist_ok=True)
        for number in range(messages):
            header = f"From: friend@outside.example\nTo: {address}\nSubject: {chance.choice(lines)}Message-ID: <{number}.{address}>\n"
            text = "".join(chance.choices(lines, k=45))
            if number % 20 == 0:
                header += "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=part\n"
                attachment = ATTACHMENT + base64.encodebytes(chance.randbytes(75000)).decode()
                text = f"--part\n\n{text}--part\n{attachment}--part--\n"

            content = f"{header}\n{text}"
            sizes = f"S={len(content)},W={len(content) + content.count(chr(10))}"
            name = f"cur/{1700000000 + number}.M{number}P1.mail,{sizes}:2,S"
            total += (home / "Maildir" / FOLDERS[number % 5] / name).write_text(content)

    subprocess.run(["chown", "-R", "5000:5000", site.directory / "vmail"], check=True)
    # A site in use has its indexes.
    site.doveadm("mailbox", "status", "-A", "messages vsize highestmodseq", "*")
    return total


def timed(name, work):
    """With the time that the disk needs for what is left in the page cache."""
    os.sync()
    start = time.monotonic()
    result = work()
    os.sync()
    print(f"{name}: {time.monotonic() - start:.1f} s", flush=True)
    return result


def back_up(site, accounts, storage):
    def one(address):
        site.doveadm("backup", "-u", address, f"{storage}:~/backup-{storage}")

    with concurrent.futures.ThreadPoolExecutor(PARALLEL) as pool:
        list(pool.map(one, accounts))


def adopt(site, server, stage):
    """Returns the peak memory of the command in MiB."""
    process = subprocess.Popen(server.command("adopt", *site.options, stage, *WAIVERS), stdout=subprocess.PIPE, text=True)
    output = process.stdout.read()
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, output
    print("\n".join(line for line in output.splitlines() if line.startswith("done:")))
    return usage.ru_maxrss // 1024


def greets(port):
    """During the last rehearsal the ports are open, and turn clients away."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=5) as client:
            return client.recv(100).startswith((b"220", b"* OK"))
    except OSError:
        return False


def longest_outage(has_ended, result):
    """As a client sees it that tries SMTP and IMAP all the time."""
    last_open = time.monotonic()
    while not has_ended.wait(0.1):
        if greets(25) and greets(143):
            result.append(time.monotonic() - last_open)
            last_open = time.monotonic()


def main(program, count="200", messages="1000"):
    with tempfile.TemporaryDirectory(dir="/var/tmp", ignore_cleanup_errors=True) as name:
        accounts = [f"user{number}@example.org" for number in range(int(count))]
        site = OldSite(pathlib.Path(name), more=accounts)
        print(f"{count} accounts with {messages} messages each, {write_mail(site, accounts, int(messages)) >> 20} MiB", flush=True)
        server = NewServer(program, pathlib.Path(name))
        server.start_for(site)

        timed("plan", lambda: server.ask("adopt", *site.options))
        of_command = timed("adopt --copy", lambda: adopt(site, server, "--copy"))
        of_server = int(re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{server.process.pid}/status").read_text())[1]) // 1024
        print(f"peak memory: {of_command} MiB of the command or its largest child, {of_server} MiB of the server")
        for storage in ("maildir", "mdbox"):
            timed(f"doveadm backup to {storage}", lambda storage=storage: back_up(site, accounts, storage))

        for address in accounts:
            deliver(address, "new")
        timed("adopt --copy, with one new message for each account", lambda: adopt(site, server, "--copy"))

        has_ended = threading.Event()
        outages = []
        threading.Thread(target=longest_outage, args=(has_ended, outages), daemon=True).start()
        timed("adopt --switch", lambda: adopt(site, server, "--switch"))
        has_ended.wait(0.5)
        has_ended.set()
        print(f"a client has found a port closed for {max(outages):.1f} s")
        server.stop()


if __name__ == "__main__":
    ldap_servers.enter_namespace()
    main(*sys.argv[1:])
