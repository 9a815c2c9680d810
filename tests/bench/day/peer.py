"""Postfix, Dovecot, rspamd and its Redis as one site, with the configuration in peers/day/. It touches nothing in /etc or /var."""

import contextlib
import pathlib
import re
import shutil
import subprocess

from clients import PASSWORD, PASSWORD_HASH
from corpus import new_rsa_key
from sites import Site, fingerprint, run

CONFIGURATION = pathlib.Path(__file__).resolve().parents[1] / "peers" / "day"
INOTIFY_LIMIT = pathlib.Path("/proc/sys/fs/inotify/max_user_instances")
REDIS_PORT, CONTROLLER_PORT = 6379, 11334
# These modules of rspamd ask services on the Internet, or download lists.
REMOTE_MODULES = ["asn", "fuzzy_check", "mid", "multimap", "rbl", "rspamd_update", "whitelist"]
# These work without their lists.
REMOTE_LISTS = {"mime_types": "file = [];", "phishing": "exceptions {} phishtank_enabled = false;"}


class Postfix(Site):
    name = "Postfix, Dovecot, rspamd"
    key = "postfix"
    STORE = ["mail", "spool", "redis"]
    VERDICT = rb"BAYES_(HAM|SPAM)"
    ERRORS = r"(Error|Fatal|Panic|Warning|fatal|warning):|status=(deferred|bounced)"
    NOTES = ["Postfix and Dovecot sync mail before they accept it. Dovecot has its default mail_fsync=optimized, and does not sync flags."]
    UNSYNCED = "Dovecot does not sync flags."

    def __init__(self):
        self.stamp = fingerprint(CONFIGURATION / "dovecot.conf")

    def create(self):
        for name in "mail", "sieve", "spool", "postfix", "postfix-data", "redis", "rspamd", "rspamd/local.d", "rspamd/override.d":
            (self.directory / name).mkdir()

        searching = set(self.plan.searching)
        users = (f"{account}:::::::{'userdb_fts_autoindex=yes' if account in searching else ''}\n" for account in self.plan.accounts)
        (self.directory / "users").write_text("".join(users))
        (self.directory / "mailboxes").write_text("".join(f"{account} {account}\n" for account in self.plan.accounts))

        (self.directory / "rspamd/rsa.key").write_bytes(new_rsa_key())
        run("rspamadm", "dkim_keygen", "--type", "ed25519", "--privkey", self.directory / "rspamd/ed25519.key")
        for name, owner in {"mail": "nobody", "postfix-data": "postfix", "rspamd": "_rspamd"}.items():
            run("chown", "-R", owner, self.directory / name)

    def template(self, name):
        # Loading is not measured, and is faster without hashes.
        password = f"{{PLAIN}}{PASSWORD}" if self.is_new else f"{{ARGON2ID}}{PASSWORD_HASH}"
        return (CONFIGURATION / name).read_text().replace("@directory@", str(self.directory)).replace("@hash@", password)

    @contextlib.contextmanager
    def running(self, directory, plan, memory=None):
        """Dovecot needs an inotify instance for each idling client. The limit is that of the machine, and is put back afterwards."""
        before = INOTIFY_LIMIT.read_text()
        INOTIFY_LIMIT.write_text(str(max(int(before), 65536)))
        try:
            with super().running(directory, plan, memory):
                yield
        finally:
            INOTIFY_LIMIT.write_text(before)

    def start(self):
        self.start_rspamd()
        self.start_dovecot()
        self.start_postfix()

    def start_rspamd(self):
        home = self.directory / "rspamd"
        for name, text in re.findall(r"(?ms)^\[(\S+)\]\n(.*?)\n$", self.template("rspamd.ini")):
            (home / name).write_text(text + "\n")
        for module, text in (dict.fromkeys(REMOTE_MODULES, "enabled = false;") | REMOTE_LISTS).items():
            (home / "override.d" / f"{module}.conf").write_text(text + "\n")

        self.spawn("redis-server", "--bind", "127.0.0.1", "--port", str(REDIS_PORT), "--dir", self.directory / "redis")
        self.wait_for_port(REDIS_PORT)
        paths = [f"--var={variable}={home}" for variable in ("LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR")]
        self.spawn("rspamd", "--no-fork", "--user=_rspamd", "--group=_rspamd", *paths)
        self.wait_for_port(CONTROLLER_PORT)

    def start_dovecot(self):
        for name in "dovecot.conf", "passdb.lua":
            (self.directory / name).write_text(self.template(name))
        shutil.copy(CONFIGURATION / "junk.sieve", self.directory / "sieve")
        run("sievec", "-c", self.directory / "dovecot.conf", self.directory / "sieve/junk.sieve")
        self.spawn("dovecot", "-F", "-c", self.directory / "dovecot.conf")

    def start_postfix(self):
        home = self.directory / "postfix"
        for name in "main.cf", "master.cf":
            (home / name).write_text(self.template(name))
        run("postmap", "-c", home, self.directory / "mailboxes")
        run(*self.group.command("postfix", "-c", home, "start"))

    def stop(self):
        subprocess.run(["postfix", "-c", self.directory / "postfix", "stop"], capture_output=True)
        super().stop()

    def train(self, kind, paths):
        run("rspamc", "--connect", f"127.0.0.1:{CONTROLLER_PORT}", "--timeout", "120", f"learn_{kind}", *paths)

    def index(self, accounts):
        for account in accounts:
            run("doveadm", "-c", self.directory / "dovecot.conf", "index", "-q", "-u", account, "*")
