#!/usr/bin/env python3
"""PHP, git send-email, s-nail and BSD mailx send through sendmail, as users without accounts; also while the server is down.

Usage, as root: sendmail.py PROGRAM
Needs php, git-email, s-nail, bsd-mailx, and the users daemon, www-data and backup."""

import imaplib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from server import PASSWORD, Server, run_checks, until

ALICE = "alice@example.org"


class Machine:
    """A server that runs as the user daemon, and its sendmail."""

    def __init__(self, program, directory):
        self.directory = pathlib.Path(directory)
        self.directory.chmod(0o755)
        shutil.chown(directory, "daemon", "daemon")
        shutil.copy(program, self.directory / "angarium")
        self.sendmail, self.socket = self.directory / "sendmail", self.directory / "sendmail.sock"
        self.sendmail.symlink_to("angarium")
        self.starter = self.directory / "as-daemon"
        self.starter.write_text(f'#!/bin/sh\nexec setpriv --reuid daemon --regid daemon --clear-groups {directory}/angarium "$@"\n')
        self.starter.chmod(0o755)
        self.start([ALICE])
        self.server.shell("alias", "add", "root@example.org", ALICE)

    def start(self, accounts=()):
        settings = f"server.sendmail={self.socket}", "server.hostname=mail.example.org", "auth.default_domain=example.org"
        self.server = Server(self.starter, self.directory, accounts, *settings)

    def run(self, user, *words, input="", code=0):
        environment = {"PATH": os.environ["PATH"], "HOME": "/nonexistent", "ANGARIUM__SERVER__SENDMAIL": str(self.socket)}
        options = {"user": user, "group": user, "extra_groups": [], "env": environment, "cwd": "/"}
        done = subprocess.run(words, input=input, text=True, capture_output=True, timeout=180, **options)
        assert done.returncode == code, done
        return done.stdout

    def mail(self, subject):
        """Waits for Alice's only message with a subject."""
        with imaplib.IMAP4("127.0.0.1", self.server.ports["imap"]) as imap:
            imap.login(ALICE, PASSWORD)
            found = until(subject, lambda: imap.select() and imap.search(None, "SUBJECT", f'"{subject}"')[1][0].split())
            assert len(found) == 1, found
            # News about other messages may come before the answer.
            (text,) = [it[1] for it in imap.fetch(found[0], "BODY.PEEK[]")[1] if isinstance(it, tuple)]
            return text.decode()


def cron_calls_itself_root_for_every_user(machine):
    text = "From: root (Cron Daemon)\nTo: backup\nSubject: Cron <backup@mail> job\n\n10%\r100%\n"
    machine.run("backup", machine.sendmail, "-FCronDaemon", "-i", "-B8BITMIME", "-oem", "backup", input=text)
    assert 'From: "CronDaemon" <backup@mail.example.org>' in machine.mail("Cron")


def php_mail(machine):
    script = """exit(mail("Alice <alice@example.org>, root", "From PHP", "a\\n.\\nb", ["From" => "Shop, Inc. <shop@example.org>"], "-fshop@example.org") ? 0 : 1);"""
    machine.run("www-data", "php", "-d", f"sendmail_path={machine.sendmail} -t -i", "-r", script)
    mail = machine.mail("From PHP")
    assert "Return-Path: <shop@example.org>" in mail and "a\r\n.\r\nb" in mail, mail


def git_send_email(machine):
    patch = machine.directory / "0001.patch"
    patch.write_text("From 0123abc Mon Sep 17 00:00:00 2001\nFrom: Zoe <zoe@example.org>\nSubject: [PATCH] A patch\n\nText\n---\n+.\n")
    patch.chmod(0o644)
    options = f"--sendmail-cmd={machine.sendmail}", "--from=Zoe <zoe@example.org>", "--envelope-sender=auto", "--confirm=never"
    identity = "-c", "user.name=Zoe", "-c", "user.email=zoe@example.org"
    machine.run("backup", "git", *identity, "send-email", *options, "--suppress-cc=all", f"--to={ALICE}", patch)
    assert "From: Zoe <zoe@example.org>" in machine.mail("A patch")


def mailx(machine):
    machine.run("backup", "s-nail", "-:/", "-S", f"mta={machine.sendmail}", "-S", "sendwait", "-s", "From s-nail", "root", input="Text\n")
    assert "To: root@example.org" in machine.mail("From s-nail")
    settings = machine.directory / "mailrc"
    settings.write_text(f"set sendmail={machine.sendmail}\n")
    settings.chmod(0o644)
    machine.run("backup", "env", f"MAILRC={settings}", "bsd-mailx", "-v", "-s", "From BSD", "root@localhost", input="Text\n")
    assert "To: root@example.org" in machine.mail("From BSD")


def mail_waits_unseen_and_keeps_its_owner(machine):
    machine.server.end()
    machine.run("www-data", machine.sendmail, "root", input="Subject: While down\n\nText\n")
    machine.run("www-data", machine.sendmail, "root", input=f"From: {ALICE}\nSubject: As Alice\n\nText\n")
    spool = pathlib.Path(f"{machine.socket}.spool")
    machine.run("backup", "ls", spool, code=2)
    for file in spool.iterdir():
        machine.run("backup", "cat", file, code=1)
        machine.run("backup", "rm", "-f", file, code=1)

    machine.start()
    assert "From: \"www-data\" <www-data@mail.example.org>" in machine.mail("While down")
    assert "550 5.7.1" in machine.mail("Undelivered mail")
    until("an empty spool", lambda: not list(spool.iterdir()))
    until("an empty queue", lambda: machine.run("backup", machine.sendmail, "-bp") == "Mail queue is empty\n")


def main():
    checks = [cron_calls_itself_root_for_every_user, php_mail, git_send_email, mailx, mail_waits_unseen_and_keeps_its_owner]
    with tempfile.TemporaryDirectory() as directory:
        machine = Machine(sys.argv[1], directory)
        try:
            return run_checks(checks, machine)
        finally:
            machine.server.end()


if __name__ == "__main__":
    sys.exit(main())
