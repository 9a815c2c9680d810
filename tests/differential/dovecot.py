"""A private Dovecot with IMAP and POP3 on loopback ports. Every user name exists and has the same password."""

import pathlib
import shutil
import socket
import subprocess

from server import PASSWORD, free_port, until

CONFIGURATION = """
base_dir = {directory}/run
state_dir = {directory}/state
log_path = {directory}/log
listen = 127.0.0.1
protocols = imap pop3
ssl = no
auth_mechanisms = plain login
auth_failure_delay = 0
mail_max_userip_connections = 100
mail_location = sdbox:~/mail
mail_fsync = never
passdb {{
  driver = static
  args = password={password}
}}
userdb {{
  driver = static
  args = uid=65534 gid=65534 home={directory}/mail/%n
}}
service anvil {{
  # Without this socket a failed login does not delay the following ones.
  unix_listener anvil-auth-penalty {{
    mode = 0
  }}
}}
service imap-login {{
  service_count = 0
  inet_listener imap {{
    port = {imap}
  }}
}}
service pop3-login {{
  service_count = 0
  inet_listener pop3 {{
    port = {pop3}
  }}
}}
namespace inbox {{
  inbox = yes
  separator = /
}}
"""


class Dovecot:
    """A running Dovecot; `ports` has the ports of imap and pop3. Its users must be able to reach `directory`."""

    def __init__(self, directory: pathlib.Path) -> None:
        if not shutil.which("dovecot") or not pathlib.Path("/usr/lib/dovecot/pop3").exists():
            raise SystemExit("dovecot-imapd and dovecot-pop3d must be installed")

        (directory / "mail").mkdir(parents=True)
        shutil.chown(directory / "mail", 65534, 65534)
        self.ports = {"imap": free_port(), "pop3": free_port()}
        while self.ports["pop3"] == self.ports["imap"]:
            self.ports["pop3"] = free_port()

        configuration = directory / "dovecot.conf"
        configuration.write_text(CONFIGURATION.format(directory=directory, password=PASSWORD, **self.ports))
        self.process = subprocess.Popen(["dovecot", "-F", "-c", configuration])
        until("Dovecot listens", self.listens)

    def listens(self) -> bool:
        if self.process.poll() is not None:
            raise SystemExit("Dovecot did not start")
        for port in self.ports.values():
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) != 0:
                    return False
        return True

    def end(self) -> None:
        self.process.terminate()
        self.process.wait(60)
