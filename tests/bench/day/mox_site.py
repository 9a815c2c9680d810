"""mox as a site."""

import imaplib
import shutil

import mox
from clients import PASSWORD, TLS
from mail import DOMAIN
from measuring import disk_usage
from network import IMAP_PORT, SINK_PORT
from sites import Site, fingerprint


class Mox(Site):
    name = "mox"
    key = "mox"
    # It also scores a message if it has learned too little, and then says "(not significant)" before the comma.
    VERDICT = rb"content:\s+(not\s+)?junk,\s+spamscore"
    ERRORS = r"l=(warn|error|fatal) "
    NOTES = [
        mox.SYNCS,
        "mox has no full-text index, and does not compress. Its hash is bcrypt, and it remembers passwords for up to 15 minutes.",
        "mox has a spam filter for each account. Those that get mail have copies of one trained filter, which do not count as disk space.",
        "mox's delay for first-time senders is off. Its limits for an address are fixed, and the clients of the day stay below them.",
    ]

    def __init__(self, program):
        self.program = program
        self.stamp = fingerprint(program, *sorted(mox.CONFIGURATION.iterdir()))

    @property
    def installation(self):
        return mox.Installation(self.program, self.directory)

    def create(self):
        self.installation.create()

    def start(self):
        self.installation.configure(
            self.plan.accounts, signatures=["rsa", "ed25519"], has_filter=True, sink_port=SINK_PORT, sink_has_tls=True, log_level="info"
        )
        # Go does not know the limit of its control group, and would let its heap grow to twice what is in use.
        limit = [f"GOMEMLIMIT={self.memory * 8 // 10}"] if self.memory else []
        self.spawn("env", *limit, *self.installation.command, "serve")

        if self.is_new:
            self.wait_for_port(IMAP_PORT)
            self.installation.set_passwords(self.plan.accounts, PASSWORD)

    def train(self, kind, paths):
        with imaplib.IMAP4_SSL("127.0.0.1", IMAP_PORT, ssl_context=TLS) as session:
            session.login(f"postmaster@{DOMAIN}", PASSWORD)
            for path in paths:
                status, reply = session.append("INBOX", "$Junk" if kind == "spam" else "$NotJunk", None, path.read_bytes())
                assert status == "OK", reply

    def finish_loading(self):
        recipients = {account for letter in self.plan.incoming for account in letter.recipients}
        self.installation.copy_from_model("junkfilter.db", recipients)
        shutil.rmtree(self.installation.data / "accounts/postmaster")

    def disk_usage(self):
        return disk_usage([self.installation.data], "junkfilter.*")
