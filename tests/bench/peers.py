"""Postfix and Dovecot as Debian installs them, with the configurations in peers/. They need root, and touch nothing in /etc or /var."""

import os
import pwd
import shutil
import subprocess

from servers import HERE, PEER_PORT, SINK_PORT, USERS, MeasuredServer, wait_for_port

OWNER = pwd.getpwnam("nobody")
CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mx.bench.test -keyout key.pem -out certificate.pem"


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
