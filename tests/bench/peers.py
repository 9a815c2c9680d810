"""The other servers, with the configurations in peers/. They need root, and touch nothing in /etc or /var.

Postfix and Dovecot are as Debian installs them. Stalwart and mox ask the DNS and listen on the standard ports, so they need `isolate`.
"""

import base64
import hashlib
import imaplib
import os
import pwd
import re
import shutil
import socket
import subprocess

import isolation
import mox
import stalwart
from nameserver import MX, A, domain
from servers import HERE, PEER_PORT, SINK_PORT, USERS, MeasuredServer, until, wait_for_port

OWNER = pwd.getpwnam("nobody")
CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mx.bench.test -keyout key.pem -out certificate.pem"


def isolate():
    """Starts this program again in a network without a way out. The domain of the load generator's sender exists there."""
    isolation.enter_namespace()
    isolation.start_name_server({("peer.test", MX): b"\0\x0a" + domain("peer.test"), ("peer.test", A): socket.inet_aton("127.0.0.1")})


class Peer(MeasuredServer):
    def configure(self, *files, **values):
        (self.directory / "mail").mkdir()
        os.chown(self.directory / "mail", OWNER.pw_uid, OWNER.pw_gid)
        subprocess.run(CERTIFICATE.split(), cwd=self.directory, check=True, capture_output=True)
        values |= {"directory": self.directory, "uid": OWNER.pw_uid, "gid": OWNER.pw_gid, **self.ports}
        for file in files:
            (self.directory / file).write_text((HERE / "peers" / file).read_text().format(**values))


class Postfix(Peer):
    name, ports = "Postfix", {"mx": PEER_PORT}
    SYNCS = "Postfix syncs each queue file before it answers, and each file in a Maildir."
    VARIANTS = {
        "maildir": "virtual_mailbox_domains = bench.test",
        "discard": "virtual_mailbox_domains = bench.test\nvirtual_transport = discard:",
        "relay": f"relay_domains = bench.test\nrelay_transport = relay:[127.0.0.1]:{SINK_PORT}",
    }

    def __init__(self, variant):
        self.settings = self.VARIANTS[variant]

    def start(self):
        self.configure("main.cf", "master.cf", settings=self.settings)
        (self.directory / "mailboxes").write_text("".join(f"{user} {user}/\n" for user in USERS))
        for name in "spool", "data":
            (self.directory / name).mkdir()
        shutil.chown(self.directory / "data", "postfix")
        subprocess.run(["postfix", "-c", self.directory, "start"], check=True, capture_output=True)
        self.pid = int((self.directory / "spool/pid/master.pid").read_text())
        wait_for_port(PEER_PORT)

    def stop(self):
        subprocess.run(["postfix", "-c", self.directory, "stop"], check=True, capture_output=True)

    def delivered(self):
        return sum(len(os.listdir(folder)) for folder in self.directory.glob("mail/*/new"))


class Dovecot(Peer):
    ports = {"imap": PEER_PORT, "pop3": PEER_PORT + 1}
    SYNCS = "Dovecot has mail_fsync=always: it syncs each message and each change, flags included."

    def __init__(self, variant):
        self.name, self.variant = f"Dovecot, {variant}", variant

    def start(self):
        self.configure("dovecot.conf", variant=self.variant, password=self.password)
        self.process = subprocess.Popen(["dovecot", "-F", "-c", self.directory / "dovecot.conf"])
        self.pid = self.process.pid
        wait_for_port(PEER_PORT)

    def stop(self):
        self.process.terminate()
        self.process.wait()


class GivenProgram(MeasuredServer):
    """A server whose program is named on the command line. Subclasses have `create`, `command` and `add_accounts`."""

    # They refuse a short one.
    password = "plum-kettle-orbit-47"

    def __init__(self, variant=None):
        self.variant = variant
        self.program = None

    def start(self):
        subprocess.run(CERTIFICATE.split(), cwd=self.directory, check=True, capture_output=True)
        self.watchers = []
        self.create()
        self.serve()
        try:
            self.add_accounts()
        except BaseException:
            self.stop()
            raise

    def serve(self):
        with (self.directory / "log").open("a") as log:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.pid = self.process.pid
        for port in self.ports.values():
            wait_for_port(port)

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def restart(self):
        self.stop()
        self.serve()

    def memory_mib(self, kind="Pss"):
        summaries = [(process / "smaps_rollup").read_text() for process, _ in self.processes()]
        return sum(int(re.search(rf"{kind}: +(\d+)", summary)[1]) for summary in summaries) / 1024

    def delivered(self):
        """The sessions stay open, as those of users do. Without one, mox would open an account's database for each message."""
        if not self.watchers:
            self.watchers = [imaplib.IMAP4("127.0.0.1", self.ports["imap"]) for _ in USERS]
            for session, user in zip(self.watchers, USERS):
                session.login(user, self.password)
        replies = [session.status("INBOX", "(MESSAGES)")[1][0] for session in self.watchers]
        return sum(int(re.search(rb"MESSAGES (\d+)", reply)[1]) for reply in replies)


class Mox(GivenProgram):
    name, ports = "mox", {"mx": 25, "submission": 587, "imap": 143}
    load_options = "-m"
    SYNCS = mox.SYNCS
    SOURCES = "mox's limits for an address are fixed (30 connections, 300 new ones a minute), so its clients come from many addresses."
    QUEUE = (
        "mox's own limit sets its rate: it sends one message at a time to a domain, each on a new connection, and to 10 domains at once."
        " So it gets 1,000 messages for 20 domains."
    )
    NOTES = {
        "delivery": [SOURCES, "mox cannot leave out SPF, DMARC and the reverse lookup, which the others do not do here."],
        "relay": [SOURCES, QUEUE, "mox relays only for a user who has logged in, so this is submission without a signature."],
        "signing": [SOURCES, QUEUE],
        "commands": [SOURCES, "mox has no POP3. It opens an account's database, with a sync, for a login if the account has no other session."],
        "listing": ["mox has no full-text index."],
        "small": ["mox has two processes. The one that keeps root's rights only waits for the other."],
    }

    def command(self):
        return [*self.installation.command, "serve"]

    def create(self):
        self.installation = mox.Installation(self.program, self.directory)
        self.installation.create()
        signatures = ["rsa"] if self.variant == "signing" else []
        self.installation.configure(USERS, signatures=signatures, has_filter=False, sink_port=SINK_PORT, sink_has_tls=False, log_level="error")

    def add_accounts(self):
        self.installation.set_passwords(USERS, self.password)


class Stalwart(GivenProgram):
    name, ports = "Stalwart", {"mx": 25, "submission": 587, "imap": 143, "pop3": 110, "web": stalwart.WEB_PORT}
    sink_address = isolation.SINK_ADDRESS
    SYNCS = stalwart.SYNCS
    QUEUE = "Stalwart sends each message on a new connection, 50 at once."
    INDEX = "Stalwart indexes all mail in the background as it arrives, which counts in its CPU time but not in its rate."
    NOTES = {
        "intake": ["Stalwart queues each message, and a Sieve script of the account discards it."],
        "delivery": [INDEX],
        "relay": [QUEUE],
        "signing": [QUEUE],
        "commands": ["Stalwart verifies the password at each login, so it has a fast hash here. With its default, each costs an Argon2id hash."],
        "listing": ["Stalwart has built its index before the first search. Angarium builds it after the first search."],
        "jmap": ["Both have built their index before the first search: Stalwart as the mail arrived, and Angarium after the first list."],
        "small": ["Stalwart has the default sizes of its caches, and no spam filter, web interface or tables of networks."],
    }

    def command(self):
        return self.installation.command()

    def create(self):
        # Mail for a domain of its own is not relayed.
        domain = "other.test" if self.variant == "relay" else "bench.test"
        signatures = ["rsa"] if self.variant == "signing" else []
        self.installation = stalwart.Installation(self.program, self.directory)
        self.installation.create(["first.conf", "unchecked.conf"], domain=domain, signatures=signatures, sink_port=SINK_PORT, log_level="warn")

    def add_accounts(self):
        fast_hash = "{SHA256}" + base64.b64encode(hashlib.sha256(self.password.encode()).digest()).decode()
        stalwart.add_accounts(USERS, self.password if self.variant == "argon2id" else fast_hash)
        if self.variant == "discard":
            for user in USERS:
                stalwart.activate_script(f"{user}:{self.password}", b"discard;\r\n")

    def settle(self, seconds=0.25):
        """Its queue and its indexer can pause with work left."""
        super().settle(seconds)
        until("an empty queue", lambda: not stalwart.has_queued_mail(), 600)
        stalwart.wait_for_tasks("IndexDocument")
        return super().settle()

    def delivered(self):
        """Asking for the mailboxes while they fill would slow it down."""
        until("an empty queue", lambda: not stalwart.has_queued_mail(), 600)
        return super().delivered()
