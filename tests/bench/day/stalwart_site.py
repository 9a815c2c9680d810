"""Stalwart as a site."""

import stalwart
from clients import PASSWORD_HASH
from mail import DOMAIN
from measuring import MIB
from network import SINK_PORT
from sites import Site, fingerprint

# Each is half of the default, with which the two would take 256 of the site's 768 MiB.
STORE_MEMORY = {"cacheSize": 64 * MIB, "bufferSize": 64 * MIB}


class Stalwart(Site):
    name = "Stalwart"
    key = "stalwart"
    STORE = ["data"]
    VERDICT = rb"PROB_(HAM|SPAM)_"
    ERRORS = r" (WARN|ERROR) "
    NOTES = [
        stalwart.SYNCS,
        "Stalwart does not remember passwords for IMAP and SMTP: each login costs an Argon2id hash, those of phones and submission too.",
        "Stalwart has a full-text index for all accounts. Its spam filter has its makers' rules, without those that ask the Internet.",
        "Stalwart's limits of rates are off, and its block cache and write buffers have 64 MiB each.",
    ]
    UNSYNCED = "Stalwart does not sync before it answers."

    def __init__(self, program, rules):
        self.program = program
        self.rules = rules
        self.stamp = fingerprint(program, rules, stalwart.CONFIGURATION / "first.conf")

    @property
    def installation(self):
        return stalwart.Installation(self.program, self.directory)

    def create(self):
        self.installation.create(
            ["first.conf"], domain=DOMAIN, signatures=["rsa", "ed25519"], sink_port=SINK_PORT, log_level="info", rules=self.rules
        )

    def start(self):
        self.spawn(*self.installation.command(**STORE_MEMORY))
        if self.is_new:
            stalwart.add_accounts(self.plan.accounts, PASSWORD_HASH)

    def train(self, kind, paths):
        for path in paths:
            _, blob = stalwart.upload(path.read_bytes(), "message/rfc822")
            stalwart.create("SpamTrainingSample", {"blobId": blob, "isSpam": kind == "spam"})

    def index(self, accounts):
        """It has been indexing all mail by itself. Its filter learns in batches, so this also starts one."""
        stalwart.wait_for_tasks("IndexDocument")
        stalwart.update("SpamSettings", {"enable": True})
        stalwart.create("Action", {"@type": "ReloadSettings"})

        at_once = {"@type": "Pending", "due": "2020-01-01T00:00:00Z"}
        stalwart.create("Task", {"@type": "SpamFilterMaintenance", "maintenanceType": "train", "status": at_once})
        stalwart.wait_for_tasks("SpamFilterMaintenance", 300)
