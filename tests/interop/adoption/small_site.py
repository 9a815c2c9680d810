"""A small Postfix and Dovecot on the usual ports, whose users, maps and filters a test chooses. Dovecot may be 2.3 or 2.4."""

import contextlib
import imaplib
import os
import pathlib
import shutil
import smtplib
import subprocess
import tempfile

from lib.ldap_servers import is_open
from lib.old_site import FRIEND, OUTSIDE, NewServer, NextHop, OldSite, count, deliver, imap, impossible, letter, password_of, run
from server import until

MAIN = """compatibility_level = 3.6
queue_directory = HERE/spool
data_directory = HERE/data
maillog_file = HERE/postfix.log
maillog_file_prefixes = HERE
myhostname = mail.example.org
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mynetworks = 127.0.0.1/32
smtpd_peername_lookup = no
relayhost = [127.0.0.1]:2526
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = private/auth
smtpd_relay_restrictions = permit_mynetworks, permit_sasl_authenticated, permit_auth_destination, reject
virtual_transport = lmtp:unix:private/dovecot-lmtp
alias_maps =
"""

MASTER = """25 inet n - n - - smtpd
587 inet n - n - - smtpd -o smtpd_relay_restrictions=permit_sasl_authenticated,reject_unauth_destination
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
showq unix n - n - - showq
local unix - n n - - local
postlog unix-dgram n - n - 1 postlogd
"""
MASTER += "".join(f"{name} unix - - n - 0 bounce\n" for name in ("bounce", "defer", "trace"))
MASTER += "".join(f"{name} unix - - n - 1 {name}\n" for name in ("anvil", "scache"))
MASTER += "".join(f"{name} unix - - n - - {name}\n" for name in ("proxymap", "smtp", "error", "lmtp"))

DOVECOT = """base_dir = HERE/run
state_dir = HERE/state
log_path = HERE/dovecot.log
listen = 127.0.0.1
protocols = imap pop3 lmtp
ssl = no
auth_failure_delay = 0
mail_uid = 65534
mail_gid = 65534
service lmtp {\nunix_listener HERE/spool/private/dovecot-lmtp {\nmode = 0666\n}\n}
service auth {\nunix_listener HERE/spool/private/auth {\nmode = 0666\n}\n}
service anvil {\nunix_listener anvil-auth-penalty {\nmode = 0\n}\n}
"""
OF_2_3 = "mail_home = HERE/mail/%n\nmail_location = maildir:~/Maildir\n"
OF_2_4 = """dovecot_config_version = 2.4.0
dovecot_storage_version = 2.4.0
auth_allow_cleartext = yes
auth_allow_weak_schemes = yes
mail_home = HERE/mail/%{user | username}
mail_driver = maildir
mail_path = ~/Maildir
"""


def is_2_4():
    return run("dovecot", "--version").startswith("2.4")


def bare_hash(login, scheme):
    return run("doveadm", "-O", "pw", "-s", scheme, "-p", password_of(login)).strip().partition("}")[2]


def logs_in(login, password=None):
    with contextlib.suppress(imaplib.IMAP4.error), imap(login, password=password):
        return True
    return False


class SmallSite(OldSite, contextlib.ExitStack):
    """In its texts, HERE/ stands for its directory."""

    def __init__(self, program):
        contextlib.ExitStack.__init__(self)
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.directory.chmod(0o755)
        for name, owner in ("spool/private", "postfix"), ("data", "postfix"), ("mail", 65534):
            (self.directory / name).mkdir(parents=True)
            shutil.chown(self.directory / name, owner)

        self.postfix, self.dovecot = self.directory / "postfix", self.directory / "dovecot.conf"
        self.options = ["--postfix", self.postfix, "--dovecot", self.dovecot]
        self.new = NewServer(program, self.directory, f'sendmail = "{self.directory}/sendmail.sock"\n')
        self.hop = self.enter_context(contextlib.closing(NextHop(2526)))
        self.sent = 0
        self.dovecot_base = DOVECOT

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace("HERE/", f"{self.directory}/").replace("= HERE\n", f"= {self.directory}\n"))
        # Postfix waits for a file that has just been changed.
        os.utime(path, (1e9, 1e9))
        return path

    def mount(self, source, target):
        run("mount", "--bind", source, target)
        self.callback(run, "umount", "--lazy", target)

    def daemon(self, port, *command):
        log = self.directory / f"{port}.log"
        with log.open("w") as file:
            process = self.enter_context(subprocess.Popen(command, stdout=file, stderr=file))
        self.callback(process.terminate)
        until(command[0], lambda: is_open(port) or process.poll() is not None)
        assert process.poll() is None, log.read_text()

    def start(self, main, dovecot, master=""):
        self.write("postfix/main.cf", MAIN + main)
        self.write("postfix/master.cf", MASTER + master)
        self.write("dovecot.conf", (OF_2_4 if is_2_4() else OF_2_3) + self.dovecot_base + dovecot)
        self.callback(self.stop)
        self.callback(self.new.stop)
        run("doveconf", "-n", "-c", self.dovecot)
        self.start_dovecot()
        self.start_postfix()

    def plan(self, *options):
        return self.new.ask("adopt", *self.options, *options)

    def switch(self, *losses):
        """Exactly these must need a waiver. Returns the details of the plan by name."""
        plan = self.plan()
        assert impossible(plan) == sorted(losses), [item for item in plan["items"] if item["verdict"] == "not-possible"]
        self.new.start_for(self)
        self.plan("--switch", *(f"--waive={name}" for name in losses))
        assert b"Dovecot" not in imaplib.IMAP4("127.0.0.1").welcome
        return {item["name"]: item["detail"] for item in plan["items"]}

    def subject(self):
        self.sent += 1
        return f"letter{self.sent}x"

    def expect_mail(self, routes):
        """For each address, the logins and other addresses that get its mail. With none it is refused."""
        for address, places in routes.items():
            subject = self.subject()
            try:
                deliver(address, subject)
            except smtplib.SMTPRecipientsRefused as refusal:
                assert not places and refusal.recipients[address][0] >= 500, refusal
                continue

            assert places, f"{address} was accepted"
            for place in places:
                if place.endswith("outside.example"):
                    assert self.hop.gets(subject)[0] == [place]
                else:
                    until(f"{address} reaches {place}", lambda place=place, subject=subject: count(place, subject), 60)

    def submit(self, address):
        """Returns what the next server gets."""
        subject = self.subject()
        with smtplib.SMTP("127.0.0.1", 587, "client.example.org", source_address=(OUTSIDE, 0)) as client:
            client.login(address, password_of(address))
            client.sendmail(address, FRIEND, letter(subject, address))
        return self.hop.gets(subject)[1]
