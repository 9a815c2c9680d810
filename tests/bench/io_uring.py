#!/usr/bin/env python3
"""Reads an account whose mail is not in the page cache, with and without store.io_uring, in alternating rounds.

20 accounts get their mail in turn, so that the messages of one are scattered. Each has some text and an attachment, 32 KiB in all.
"""

import argparse
import base64
import collections
import concurrent.futures
import os
import random
import shutil
import statistics

import imap
import smtp
from run import number
from servers import USERS, Angarium, milliseconds, until

MESSAGES_PER_ACCOUNT = 1000
UNPACED = "store.maintenance_pace=64GiB"
PARTS = "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n{}\r\n--b\r\n{}\r\n{}--b--"
IMAGE_FIELDS = "Content-Type: image/jpeg\r\nContent-Transfer-Encoding: base64\r\n"


def message():
    text = "\r\n".join(" ".join(random.choices(imap.WORDS, k=9)) for _ in range(30))
    image = base64.encodebytes(random.randbytes(22_000)).decode().replace("\n", "\r\n")
    return "From: a@peer.test\r\nSubject: Photo\r\n" + PARTS.format(text, IMAGE_FIELDS, image)


def fill(server):
    def send(user):
        session = smtp.Session(server.ports["mx"])
        for _ in range(MESSAGES_PER_ACCOUNT):
            for line in "MAIL FROM:<a@peer.test>", f"RCPT TO:<{user}>", "DATA", f"{message()}\r\n.":
                session.ask(line)

    with concurrent.futures.ThreadPoolExecutor(len(USERS)) as pool:
        list(pool.map(send, USERS))
    until("all messages are delivered", lambda: server.delivered() == MESSAGES_PER_ACCOUNT * len(USERS))
    # A start would read the journal into memory.
    server.command("space", "reclaim")


def over_imap(server, command):
    session = imap.Session(server)
    session.ask("EXAMINE INBOX")
    return milliseconds(session.ask, command)


def into_directory(server, *words):
    target = server.directory / "written"
    elapsed = milliseconds(server.command, *words, target)
    shutil.rmtree(target)
    return elapsed


READS = {
    "FETCH 1:* BODY[]": lambda server: over_imap(server, "FETCH 1:* BODY.PEEK[]"),
    "the first SEARCH BODY": lambda server: over_imap(server, "SEARCH BODY absentword"),
    "export to Maildir": lambda server: into_directory(server, "mailbox", "export", USERS[0]),
    "backup of all accounts": lambda server: into_directory(server, "backup"),
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--before", type=os.path.abspath, metavar="PROGRAM", help="also measure this build")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()

    variants = {"system calls": (options.program, ["store.io_uring=false"]), "io_uring": (options.program, ["store.io_uring=true"])}
    if options.before:
        variants["before"] = (options.before, [])

    figures = collections.defaultdict(list)
    with Angarium("Angarium", options.program, []).running() as server:
        fill(server)
        for name, read in READS.items():
            for variant in list(variants) * options.rounds:
                server.program, settings = variants[variant]
                server.settings = [UNPACED, *settings]
                shutil.rmtree(server.server.data / "search", ignore_errors=True)
                server.restart(cold=True)
                assert "cannot use io_uring" not in server.server.log_path.read_text(), "this machine forbids io_uring"
                figures[name, variant].append(read(server))

    print("| ms | " + " | ".join(variants) + " |\n|---|" + "--:|" * len(variants))
    for name in READS:
        rounds = [figures[name, variant] for variant in variants]
        cells = [f"{number(statistics.median(times))} ({number(min(times))}–{number(max(times))})" for times in rounds]
        print(f"| {name} | " + " | ".join(cells) + " |")


if __name__ == "__main__":
    main()
