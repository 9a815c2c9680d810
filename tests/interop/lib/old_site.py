"""The Postfix and Dovecot of old_site.sh, on the usual ports of a network namespace, and the Angarium that adopts them."""

import contextlib
import csv
import hashlib
import imaplib
import json
import os
import pathlib
import poplib
import re
import shlex
import signal
import smtplib
import ssl
import subprocess
import time

import nameserver
from server import until

from lib.ldap_servers import is_open
from lib.scripted_server import ScriptedServer

HERE = pathlib.Path(__file__).resolve().parent
PEOPLE = ["alice@example.org", "bob@example.org", "carol@example.net", "dave@example.org", "erin@example.org", "frank@example.net"]
FRIEND = "friend@outside.example"
# An address that is not in mynetworks.
OUTSIDE = "127.0.9.1"
# What the site has that no server could take over by itself: a command, a rewriting, and a copy that only one address gets.
IMPOSSIBLE = [
    "aliases:tickets",
    "postfix:smtp_generic_maps",
    "routing:info@example.com",
    "routing:invoice-1@example.org",
]
WAIVERS = [f"--waive={name}" for name in IMPOSSIBLE]
TLS = ssl.create_default_context()
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE


def run(*command, text="", fails=False, **options):
    """Returns all that the command has printed."""
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "errors": "replace"}
    done = subprocess.run(command, input=text, timeout=1500, check=False, **output, **options)
    assert (done.returncode != 0) == fails, f"{command}: {done.returncode}\n{done.stdout}"
    return done.stdout


def password_of(address):
    return address.split("@")[0] + "-secret"


def letter(subject, sender=FRIEND, header=""):
    identifier = hashlib.md5(subject.encode()).hexdigest()
    return f"From: {sender}\r\nSubject: {subject}\r\nMessage-ID: <{identifier}@test.example>\r\n{header}\r\nText\r\n"


def imap(address, port=143, password=None):
    client = imaplib.IMAP4("127.0.0.1", port, timeout=120)
    client.login(address, password or password_of(address))
    return client


def deliver(to, subject, sender=FRIEND, source=OUTSIDE, header=""):
    with smtplib.SMTP("127.0.0.1", 25, "mx.outside.example", source_address=(source, 0)) as client:
        client.sendmail(sender, to, letter(subject, sender, header))


def submit(address, sender, to, subject):
    with smtplib.SMTP("127.0.0.1", 587, "client.example.org", source_address=(OUTSIDE, 0)) as client:
        client.starttls(context=TLS)
        client.login(address, password_of(address))
        client.sendmail(sender, to, letter(subject, sender))


def count(address, subject, folder="INBOX"):
    with imap(address) as client:
        if client.select(f'"{folder}"', readonly=True)[0] != "OK":
            return 0
        return len(client.search(None, "SUBJECT", f'"{subject}"')[1][0].split())


def names(lines):
    """The attributes of the folders in an answer to LIST or LSUB, by their names."""
    found = [re.fullmatch(r'\((.*)\) "." "?(.*?)"?', line.decode()).groups() for line in lines if line]
    return {name: set(attributes.split()) for attributes, name in found}


def folders(client):
    return sorted(name for name, attributes in names(client.list()[1]).items() if "\\Noselect" not in attributes)


def flags(response):
    return sorted(set(re.search(r"FLAGS \((.*?)\)", response)[1].split()) - {"\\Recent"})


def content(client, folder):
    """All that a client may have in its cache of a folder."""
    status, [exists] = client.select(f'"{folder}"', readonly=True)
    assert status == "OK", (folder, exists)
    found = {key: int(client.response(key)[1][0]) for key in ("UIDVALIDITY", "UIDNEXT")} | {"messages": {}}
    if exists == b"0":
        return found

    parts = client.uid("FETCH", "1:*", "(FLAGS INTERNALDATE RFC822.SIZE BODY.PEEK[])")[1]
    for (start, text), end in zip(parts[::2], parts[1::2], strict=True):
        fields = (start + end).decode()
        found["messages"][int(re.search(r"UID (\d+)", fields)[1])] = {
            "flags": flags(fields),
            "received": int(time.mktime(imaplib.Internaldate2tuple(start + end))),
            "size": int(re.search(r"RFC822.SIZE (\d+)", fields)[1]),
            "text": text,
        }
    return found


def view(address, port=143):
    """All that a user sees over IMAP."""
    with imap(address, port) as client:
        seen = {folder: content(client, folder) for folder in folders(client)}
        for folder, found in seen.items():
            found["rights"] = set(client.myrights(f'"{folder}"')[1][0].decode().split()[-1].strip('"')) - set("cd")
        subscribed = {name for name, attributes in names(client.lsub()[1]).items() if "\\Noselect" not in attributes}
        return {"folders": seen, "subscribed": subscribed, "namespaces": client.namespace()[1]}


def assert_same(before, after, path=""):
    """Names the first place at which two views differ."""
    if isinstance(before, dict) and before.keys() == after.keys():
        for key in before:
            assert_same(before[key], after[key], f"{path}/{key}")
    elif isinstance(before, dict):
        raise AssertionError(f"{path}: {before.keys() - after.keys()} has gone, {after.keys() - before.keys()} has come")
    assert before == after, f"{path}: {before} became {after}"


def unique_ids(address):
    client = poplib.POP3("127.0.0.1", 110, timeout=120)
    client.user(address)
    client.pass_(password_of(address))
    found = [line.decode().split()[1] for line in client.uidl()[1]]
    client.quit()
    return found


class NextHop(ScriptedServer):
    """A smart host, or the mail server of another domain, on a fixed port."""

    def __init__(self, port):
        super().__init__(address=("127.0.0.1", port), extensions=())

    def messages(self, subject):
        """The recipients and the text of each message with this subject."""
        return [(message.recipients, message.text) for message in self.with_text(f"Subject: {subject}\r\n")]

    def gets(self, subject):
        return until(f"{subject} at the next hop", lambda: self.messages(subject), 60)[0]

    def close(self):
        self.end()


class OldSite:
    """With mdbox, the separator is a slash. `more` are further accounts."""

    def __init__(self, directory, storage="maildir", more=()):
        directory.chmod(0o755)
        self.directory = directory / "old"
        self.separator = "." if storage == "maildir" else "/"
        run(HERE / "old_site.sh", self.directory, env=os.environ | {"BASE": "0", "SEPARATOR": self.separator})
        self.postfix = self.directory / "etc/postfix"
        self.dovecot = self.directory / "etc/dovecot/dovecot.conf"
        self.users = self.directory / "etc/dovecot/users"
        self.options = ["--postfix", self.postfix, "--dovecot", self.dovecot, "--opendkim", self.directory / "etc/opendkim.conf"]

        self.append("etc/dovecot/users", "".join(f"{address}:{{PLAIN}}{password_of(address)}::::::\n" for address in more))
        self.append("etc/postfix/vmailbox", "".join(f"{address} OK\n" for address in more))
        self.append("etc/postfix/sender_login", "".join(f"{address} {address}\n" for address in more))
        self.run_postfix("postmap", self.postfix / "vmailbox", self.postfix / "sender_login")
        # Dovecot would wait after each failed login, and allow few sessions.
        self.append("etc/dovecot/dovecot.conf", "protocols = $protocols sieve\nauth_failure_delay = 0\nmail_max_userip_connections = 100\n")

        self.start_dovecot()
        if storage == "mdbox":
            self.convert_to_mdbox()
        self.start_postfix()

    def append(self, name, text):
        with (self.directory / name).open("a") as file:
            file.write(text)

    def doveadm(self, *words, **options):
        return run("doveadm", "-c", self.dovecot, *words, **options)

    def run_postfix(self, program, *words, **options):
        return run(program, "-c", self.postfix, *words, env=os.environ | {"MAIL_CONFIG": str(self.postfix)}, **options)

    def start_dovecot(self):
        subprocess.run(["dovecot", "-c", self.dovecot], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
        until("Dovecot", lambda: is_open(143))

    def start_postfix(self):
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, "env": os.environ | {"MAIL_CONFIG": str(self.postfix)}}
        subprocess.run(["postfix", "-c", self.postfix, "start"], check=True, **quiet)
        until("Postfix", lambda: is_open(25))

    def convert_to_mdbox(self):
        for address in self.doveadm("user", "*").split():
            self.doveadm("backup", "-u", address, "mdbox:~/mdbox")
        text = self.dovecot.read_text().replace("maildir:~/Maildir", "mdbox:~/mdbox").replace("maildir:%%h/Maildir", "mdbox:%%h/mdbox")
        self.dovecot.write_text(text.replace("quota = maildir:", "quota_vsizes = yes\n  quota = count:"))
        run("rm", "-r", *self.directory.glob("vmail/*/*/Maildir"))
        self.stop()
        self.start_dovecot()

    def stop(self):
        for name in ("run/master.pid", "spool/pid/master.pid"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                master = int((self.directory / name).read_text())
                os.kill(master, signal.SIGTERM)
                until("the end of the old site", lambda master=master: not is_alive(master))

    def expected(self):
        with (self.directory / "expected.tsv").open() as file:
            return list(csv.DictReader(file, delimiter="\t"))

    def files(self):
        """The content of its settings and of its mail, except that of ledger."""
        paths = [path for part in ("etc", "vmail") for path in (self.directory / part).rglob("*")]
        paths = [path for path in paths if not re.search(r"/load\d/", str(path)) and path.is_file()]
        return {str(path.relative_to(self.directory)): path.read_bytes() for path in paths}


def is_alive(process):
    try:
        return pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class NewServer:
    """Its configuration file has only what a network without DNS and a quick test need; adopt writes the rest."""

    def __init__(self, program, directory, settings=""):
        self.program = program
        self.directory = directory / "new"
        self.config = self.directory / "angarium.toml"
        self.process = None
        self.ports = {}

        self.directory.mkdir()
        dns = nameserver.serve_dns(lambda name, kind: [])
        quick = 'argon2_memory = "64KiB"\nargon2_iterations = 1\nscram_iterations = 4096'
        # An alert for the postmaster would be a message that the old site lacks.
        quiet = "[alerts]\npostmaster = false\n"
        self.config.write_text(quiet + f'[outbound]\ndns = "{dns}"\n[auth]\n{quick}\n[server]\ndata = "{self.directory}/data"\n{settings}')

    def start(self):
        with (self.directory / "log").open("a") as log:
            self.process = subprocess.Popen([self.program, "serve", "--config", self.config], stdout=subprocess.PIPE, stderr=log, text=True)
        ready = self.process.stdout.readline()
        assert ready.startswith("ready"), (self.directory / "log").read_text()[-3000:]
        self.ports = {name: int(port) for name, port in re.findall(r"([\w-]+)=127\.0\.0\.1:(\d+)", ready)}

    def start_for(self, site):
        """Without systemd, the first copy writes the configuration and asks for the server."""
        assert "angarium serve --config" in run(*self.command("adopt", *site.options, "--copy"), fails=True)
        self.start()

    def stop(self, how=signal.SIGTERM):
        if self.process:
            self.process.send_signal(how)
            self.process.wait(120)
            self.process = None

    def command(self, *words):
        return [self.program, *words, "--config", self.config]

    def ask(self, *words, text="", fails=False):
        done = subprocess.run(self.command(*words, "--json"), input=text, capture_output=True, text=True, timeout=1500, check=False)
        assert (done.returncode != 0) == fails, f"{words}: {done.stderr}{obstacles(done.stdout)}"
        return json.loads(done.stdout or "null")

    def run(self, line, text=""):
        return self.ask(*shlex.split(line), text=text)


def obstacles(output):
    with contextlib.suppress(ValueError, KeyError, TypeError):
        return [item for item in json.loads(output)["items"] if item["verdict"] == "not-possible"]
    return output


def impossible(outcome):
    return sorted(item["name"] for item in outcome["items"] if item["verdict"] == "not-possible")


class Load:
    """ledger sends to accounts of its own, reads, flags and deletes, and afterwards accounts for every message."""

    ACCOUNTS = [f"load{number}@example.org" for number in range(4)]

    def __init__(self, program, directory):
        users = directory / "ledger-users"
        users.write_text("".join(f"{address} {password_of(address)}\n" for address in self.ACCOUNTS))
        self.program = pathlib.Path(program).with_name("ledger")
        self.options = ["--book", directory / "book", "--users", users, "--imap", "127.0.0.1:143"]
        self.log = directory / "ledger.log"

        pace = ["--rate=8", "--sessions=2", "--max-size=200k", "--max-recipients=3", "--hold=1s", "--seed=58"]
        with self.log.open("w") as log:
            self.process = subprocess.Popen([self.program, "send", *self.options, "--smtp=127.0.0.1:25", *pace], stdout=log, stderr=log)
        self.wait_for_more()

    def wait_for_more(self):
        """Returns when the server that has the ports has delivered some more."""

        def next_uid():
            with imap(self.ACCOUNTS[1]) as client:
                return int(re.search(rb"UIDNEXT (\d+)", client.status("INBOX", "(UIDNEXT)")[1][0])[1])

        first = next_uid()
        until("mail of ledger", lambda: next_uid() >= first + 5)

    def check(self):
        self.process.terminate()
        assert self.process.wait(120) == 0, self.log.read_text()
        return run(self.program, "check", *self.options, "--late=60s")
