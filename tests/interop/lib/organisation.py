"""A server with a few people, and their mail programs: for the tests of chores, directories and SCIM."""

import email.message
import imaplib
import json
import shlex
import smtplib
import subprocess
import tempfile

from server import PASSWORD, Server, run_checks, until

from lib.web_client import send_json

FRIEND = "friend@outside.example"


def at(name):
    return name if "@" in name else f"{name}@example.org"


class Organisation(Server):
    def __init__(self, program, directory, *settings):
        usual = ['routes."outside.example".kind=discard', "limits.auth_failures=1000"]
        super().__init__(program, directory, [at("admin")], *usual, *settings)

    def run(self, line, text=PASSWORD):
        return self.shell(*shlex.split(line), input=text + "\n")

    def fails(self, line, text=PASSWORD):
        """Runs a command that must fail, and returns all that it prints."""
        command = [self.program, *shlex.split(line), "--data", self.data]
        done = subprocess.run(command, input=text + "\n", capture_output=True, text=True, timeout=180)
        assert done.returncode != 0, f"{line}: {done.stdout}"
        return done.stdout + done.stderr

    def add(self, *names):
        for name in names:
            self.run(f"account add {at(name)}")

    def imap(self, name, password=PASSWORD):
        client = imaplib.IMAP4("127.0.0.1", self.ports["imap"], timeout=60)
        client.login(at(name), password)
        return client

    def logs_in(self, name, password=PASSWORD):
        try:
            self.imap(name, password).logout()
        except imaplib.IMAP4.error:
            return False
        return True

    def deliver(self, to, subject, sender=FRIEND):
        with smtplib.SMTP("127.0.0.1", self.ports["mx"], "mx.outside.example") as client:
            client.send_message(letter(sender, at(to), subject))

    def refusal(self, to, sender=FRIEND):
        """The code with which mail is refused, or 250."""
        with smtplib.SMTP("127.0.0.1", self.ports["mx"], "mx.outside.example") as client:
            client.ehlo()
            client.mail(sender)
            return client.rcpt(at(to))[0]

    def submit(self, name, sender, to, subject, options=()):
        with smtplib.SMTP("127.0.0.1", self.ports["submission"], "client.example.org") as client:
            client.starttls()
            client.login(at(name), PASSWORD)
            client.send_message(letter(at(sender), at(to), subject), mail_options=list(options))

    def subjects(self, name, folder="INBOX"):
        found = self.run(f"mail list {at(name)} --mailbox {shlex.quote(folder)}")
        return sorted(row["subject"] for row in (found["items"] if isinstance(found, dict) else found))

    def gets(self, name, subject, folder="INBOX"):
        until(f"{subject} for {name}", lambda: any(subject in it for it in self.subjects(name, folder)), 60)

    def bearer(self, options=""):
        """The header field for a new token."""
        return {"authorization": "Bearer " + self.run(f"token add test --expires 1d {options}")["token"]}

    def http(self, method, path, body=None, headers=None):
        """Returns the status, the JSON if there is any, and the header."""
        answer = send_json(("127.0.0.1", self.ports["web"]), method, path, body, headers, timeout=60)
        is_json = "json" in answer.headers.get("content-type", "")
        return answer.status, json.loads(answer.body) if is_json else None, answer.headers


def run_in_organisation(checks, program, *settings, **attributes):
    """Runs the checks on a new server, which gets these attributes. Returns the exit code."""
    with tempfile.TemporaryDirectory() as directory:
        site = Organisation(program, directory, *settings)
        vars(site).update(attributes)
        try:
            return run_checks(checks, site)
        finally:
            site.end()


def letter(sender, to, subject):
    message = email.message.EmailMessage()
    message["From"], message["To"], message["Subject"] = sender, to, subject
    message.set_content("Hello\n")
    return message
