"""A server that may have to wait for its database, so that starting it does not block."""

import contextlib
import http.server
import imaplib
import json
import os
import pathlib
import re
import select
import smtplib
import subprocess
import tempfile
import threading

from server import PASSWORD, until

ALICE = "alice@example.org"
SETTINGS = ["auth.argon2_memory=64KiB", "auth.argon2_iterations=1", "server.hostname=example.org"]
SETTINGS += [f"listeners.{name}.bind=127.0.0.1:0" for name in "mx pop3 imap imaps sieve submission submissions web".split()]


def has_older_store_format(program: str) -> bool:
    """Whether an earlier release writes another format than this version. Only then is a store converted, and refused by it."""
    version = subprocess.run([program, "--version"], check=True, capture_output=True, text=True).stdout
    return version.split()[1] == "1.0.0"


class Node(contextlib.AbstractContextManager):
    """It has a new data directory below the current one. Without a URL, its store is there."""

    def __init__(self, program, url, *settings):
        self.program, self.url, self.settings, self.process = program, url, settings, None
        self.directory = pathlib.Path(tempfile.mkdtemp(dir=".")).resolve()

    def __exit__(self, failure, *_):
        if self.process:
            self.kill()
            if failure:
                print("\n".join([line for line in self.log().splitlines() if "INFO" not in line][-20:]))

    def command(self, *words):
        settings = [*SETTINGS, *self.settings, *([f"store.postgres={self.url}"] if self.url else [])]
        return [self.program, *words, "--data", self.directory / "data", *(f"--set={setting}" for setting in settings)]

    def shell(self, *words):
        done = subprocess.run(self.command(*words, "--json"), input=PASSWORD + "\n", capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return json.loads(done.stdout)

    def refuses(self, words, why):
        done = subprocess.run(self.command(*words.split()), capture_output=True, text=True, timeout=180)
        assert done.returncode != 0 and why in done.stdout + done.stderr, f"{words}: {done.stdout}{done.stderr}"

    def spawn(self):
        with open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen(self.command("serve"), stdout=subprocess.PIPE, stderr=log, text=True)
        return self

    def wait_until_ready(self):
        assert select.select([self.process.stdout], [], [], 180)[0], self.log()
        ports = re.findall(r"(\w+)=127\.0\.0\.1:(\d+)", self.process.stdout.readline())
        assert ports, self.log()
        self.addresses = {name: ("127.0.0.1", int(port)) for name, port in ports}
        return self

    def start(self):
        return self.spawn().wait_until_ready()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(180) == 0, self.log()

    def log(self):
        return (self.directory / "log").read_text()

    def logs(self, text):
        until(f"the log has {text!r}", lambda: text in self.log())

    def smtp(self):
        return smtplib.SMTP(*self.addresses["mx"], local_hostname="client.example", timeout=180)

    def send(self, subject, body="text", client=None, to=ALICE):
        (client or self.smtp()).sendmail("a@client.example", to, f"From: <a@client.example>\nSubject: {subject}\n\n{body}\n")

    def submission(self, user):
        client = smtplib.SMTP(*self.addresses["submission"], local_hostname="client.example", timeout=180)
        client.starttls()
        client.login(user, PASSWORD)
        return client

    def imap(self, user=ALICE):
        client = imaplib.IMAP4(*self.addresses["imap"], timeout=180)
        client.login(user, PASSWORD)
        return client

    def inbox(self, count, user=ALICE):
        """Waits for so many messages, and returns UIDVALIDITY and all of them with their UIDs and flags."""
        with self.imap(user) as client:
            until(f"{count} messages", lambda: int(client.select()[1][0]) == count)
            client.select()
            result, data = client.fetch("1:*", "(UID FLAGS BODY.PEEK[])")
            assert result == "OK", data
            return client.response("UIDVALIDITY")[1], [item for item in data if isinstance(item, tuple)]


class Alerts(http.server.HTTPServer):
    """Stands for Slack."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.server.received += self.rfile.read(int(self.headers["Content-Length"]))
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\nok")

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.received = b""
        os.environ["CHAT_URL"] = f"http://127.0.0.1:{self.server_port}/"
        self.settings = ["alerts.interval=500ms", "notify.chat.kind=slack", "notify.chat.url=env:CHAT_URL"]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()


def smtp_code(action, *arguments):
    try:
        action(*arguments)
    except smtplib.SMTPResponseException as error:
        return error.smtp_code
    except smtplib.SMTPServerDisconnected:
        return None
    return 250
