"""Writes `store`, `backup` and `seen.json` into the current directory, which must be empty.

Usage: make.py PROGRAM, where PROGRAM is built from commit 7957ae25.
"""

import hashlib
import json
import poplib
import re
import smtplib
import subprocess
import sys
import time
from pathlib import Path

PASSWORD = "pw-long-enough"
CONFIGURATION = """\
[server]
profile = "development"
hostname = "example.org"
data = "store"
[auth]
argon2_memory = "64KiB"
argon2_iterations = 1
[store]
reserve_file = "0B"
[listeners.mx]
bind = "127.0.0.1:0"
[listeners.pop3]
bind = "127.0.0.1:0"
[listeners.submission]
bind = "127.0.0.1:0"
[listeners.submissions]
enabled = false
"""


def run(line: str, stdin: str = "") -> str:
    command = [sys.argv[1], *line.split(), "--config", "angarium.toml"]
    return subprocess.run(command, input=stdin, text=True, check=True, stdout=subprocess.PIPE).stdout


def serve(*options: str) -> tuple[subprocess.Popen[str], dict[str, int]]:
    command = [sys.argv[1], "serve", "--config", "angarium.toml", *options]
    server = subprocess.Popen(command, text=True, stdout=subprocess.PIPE)
    assert server.stdout
    ports = re.findall(r"(\w+)=127\.0\.0\.1:(\d+)", server.stdout.readline())
    return server, {name: int(port) for name, port in ports}


def await_output(line: str, expected: str) -> None:
    while expected not in run(line):
        time.sleep(1)


def text(subject: str, lines: int = 1) -> bytes:
    return f"Subject: {subject}\r\n\r\n".encode() + "A line with Grüße.\r\n".encode() * lines


def send_too_much(client: smtplib.SMTP, sender: str, recipient: str, subject: str) -> None:
    """Without SIZE, so that the quota is noticed only in the queue."""
    client.ehlo()
    client.mail(sender, ["BODY=8BITMIME"])
    client.rcpt(recipient)
    client.data(text(subject, 300))


def mailbox(port: int, name: str) -> poplib.POP3:
    client = poplib.POP3("127.0.0.1", port)
    client.user(name)
    client.pass_(PASSWORD)
    return client


def seen(port: int, name: str) -> list[list[str]]:
    client = mailbox(port, name)
    rows = [line.decode().split() for line in client.uidl()[1]]
    found = [[uid, hashlib.sha256(b"\n".join(client.retr(number)[1])).hexdigest()] for number, uid in rows]
    client.quit()
    return found


def add_directory() -> str:
    """Returns the application password."""
    run("domain add example.org")
    run("domain add example.net")
    for name in ["alice", "bob", "carol", "dave"]:
        run(f"account add {name}@example.org", PASSWORD + "\n")

    run("alias add info@example.org alice@example.org bob@example.org")
    run("domain catch-all example.net alice@example.org")
    run("account identity add alice@example.org sales@example.net")
    run("account limit bob@example.org --size 4KiB")
    run("account limit dave@example.org --size 1KiB")
    run("account suspend carol@example.org --refuse-mail")
    run("tenant limit default --accounts 50")
    run("ban add 192.0.2.0/24 --reason spam")
    run("ban add 127.0.0.9")
    return run("account app-password add alice@example.org phone --protocol pop3").split()[0]


def main() -> None:
    Path("angarium.toml").write_text(CONFIGURATION)
    app_password = add_directory()

    # This server gives up on a full mailbox after a minute, and holds the message.
    server, ports = serve("--set", "queue.retry_for=1m", "--set", "queue.retry_longest=35s")
    with smtplib.SMTP("127.0.0.1", ports["mx"], "client.example") as client:
        client.sendmail("sender@client.example", "alice@example.org", text("first"))
        client.sendmail("sender@client.example", "alice@example.org", text("deleted"))
        client.sendmail("sender@client.example", "info@example.org", text("for both"))
        client.sendmail("", "anyone@example.net", text("three chunks", 15_000))
        send_too_much(client, "sender@client.example", "bob@example.org", "held")
    await_output("queue list --held", "bob@example.org")
    client = mailbox(ports["pop3"], "alice@example.org")
    client.dele(2)
    client.quit()
    run("backup backup")
    server.terminate()
    server.wait()

    server, ports = serve()
    with smtplib.SMTP("127.0.0.1", ports["mx"], "client.example") as client:
        send_too_much(client, "", "dave@example.org", "deferred")
    await_output("queue list", "quota")
    accounts = {name: seen(ports["pop3"], name) for name in ["alice@example.org", "bob@example.org"]}
    Path("seen.json").write_text(json.dumps({"app password": app_password, **accounts}, indent=1) + "\n")
    run("backup backup")
    server.terminate()
    server.wait()

    # Opening the store removes the preallocated end of its journal.
    print(run("check store"))


if __name__ == "__main__":
    main()
